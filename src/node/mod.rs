//! A node's lifecycle: locks the directories, starts the shards, waits for a signal, and shuts down.
//!
//! Invariants: directories are locked before they are read, and released after all writers have stopped. The
//! exit code is 0 only after a controlled shutdown.

pub mod daemon;
pub mod development;
mod pod;
mod remote_metadata;
mod retention_hold;
pub mod signal;
pub mod start_script;
mod state_reports;
pub mod supervisor;
mod systemd;
mod thread_dump;

use crate::format::log_dirs::LogDirs;
use crate::services::{self, Host};
use crate::settings::{Settings, config_warnings, environment};
use crate::view::{Facts, Lifecycle};
use crate::{admin, log, os, output};
use metadata::image::Image;
use shards::assemble::{self, Parts};
use shards::report::{Report, ReportRequest};
use shards::{Notice, Observer, Running};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// The 5 minutes of a controlled shutdown, and time to close the logs.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(330);

/// Runs a node until shutdown. `on_started` is called once the listeners are bound, before the logs are open.
pub fn run(
    settings: &Settings,
    is_script: bool,
    on_started: impl FnOnce(&Observer, &Lifecycle),
) -> Result<(), String> {
    report_ineffective(settings);
    let mut config = settings.check_supported()?;
    crate::settings::sasl::start(&mut config)?;
    let (events, seen) = channel();
    let signals = signal::listen().map_err(|e| format!("no thread for signals: {e}"))?;
    forward(signals, events.clone());
    let retention_hold = retention_hold::start()?;
    let mut rng = os::rng();
    protocol::map::seed_maps(rng.next_u64());
    let node = &settings.config.node;
    let how = settings.how_to_format();
    let dirs = LogDirs::open(&settings.all_dirs(), node, &how, &mut rng, os::wall_clock())?;
    log::info(
        "log directories are locked",
        &[("cluster", &dirs.cluster_id), ("node", &node.id), ("dirs", &dirs.dirs.len())],
    );
    remote_metadata::check_cluster(&config, &dirs.cluster_id)?;
    // Startup waits for DNS only if the host name is advertised.
    let mut advertised = node.advertised_broker.iter().chain(&node.advertised_controller);
    let needs_host_name = advertised.any(|listener| listener.host.is_none());
    let parts = Parts {
        config,
        cluster: dirs.cluster_id.clone(),
        dirs: dirs.dirs.clone(),
        locks: dirs.locks.clone(),
        host: if needs_host_name { os::host_name() } else { os::short_host_name() },
        runtime: settings.runtime,
        offloads_appends: settings.offloads_appends,
        shards: pod::shards_count(settings),
        cpus: settings.cpus.clone(),
        seed: rng.next_u64(),
        secret_seed: client::random_secret().map_err(|e| format!("/dev/urandom: {e}"))?,
        https: settings.https_listeners(),
        retention_hold,
        resolve: kafka_client::providers::resolve_dynamic,
        notify: Arc::new(move |core, notice| on_notice(&events, core.0, notice)),
    };
    let services = services::enabled(&settings.config, settings.cpus.as_deref());
    let (mut running, observer) = assemble::start(parts).map_err(|e| e.to_string())?;
    thread_dump::watch(observer.clone());
    let services = Host::new(services, observer.clone(), Facts::new(&settings.config, &dirs.cluster_id));
    let (lifecycle, console_url) =
        admin::start(settings.admin_server(), &settings.config, &dirs.cluster_id, observer.clone());
    state_reports::start(&observer, &lifecycle, Facts::new(&settings.config, &dirs.cluster_id));
    on_started(&observer, &lifecycle);
    if let Some(why) = running.fallback() {
        // The default seccomp profiles of container runtimes block io_uring.
        let write = if settings.container_notes.is_some() { log::info } else { log::warn };
        write("io_uring is refused; falling back to epoll", &[("why", &why)]);
    }
    let on_ready = || {
        supervisor::on_ready(&observer);
        if is_script || settings.container_notes.is_some() {
            start_script::announce(settings, newest_image(&observer).as_deref());
        }
    };
    let result = serve(settings, &mut running, services, &seen, &lifecycle, &console_url, on_ready);
    drop(running);
    if result.is_ok() {
        dirs.release(if node.is_broker { &node.log_dirs } else { &[] });
        log::info("stopped", &[]);
    }
    result
}

/// An event that wakes the main thread.
enum NodeEvent {
    Ready,
    Signal,
    Fatal(Box<str>),
}

fn serve(
    settings: &Settings,
    running: &mut Running,
    mut services: Host,
    seen: &Receiver<NodeEvent>,
    lifecycle: &Lifecycle,
    console_url: &Receiver<String>,
    on_ready: impl Fn(),
) -> Result<(), String> {
    loop {
        match seen.recv() {
            Ok(NodeEvent::Ready) => {
                lifecycle.ready();
                greet(settings, running, console_url);
                services.start();
                on_ready();
            }
            Ok(NodeEvent::Signal) => break,
            Ok(NodeEvent::Fatal(why)) => return Err(why.into()),
            Err(_) => break,
        }
    }
    drop(services);
    systemd::stopping();
    lifecycle.stopping();
    running.stopper().request();
    loop {
        if running.wait(Duration::from_millis(200)).is_ok() {
            return Ok(());
        }
        if let Ok(NodeEvent::Fatal(why)) = seen.try_recv() {
            return Err(why.into());
        }
    }
}

/// `None` if the quorum's loop does not respond.
fn newest_image(observer: &Observer) -> Option<Arc<Image>> {
    const TIMEOUT: Duration = Duration::from_secs(10);
    let (sender, receiver) = channel();
    let quorum = observer.cores_count() - 1;
    observer.request_report(quorum, ReportRequest::Core, move |seen| drop(sender.send(seen.report)));
    match receiver.recv_timeout(TIMEOUT) {
        Ok(Report::Core(report)) => Some(report.image),
        _ => None,
    }
}

fn greet(settings: &Settings, running: &Running, console_url: &Receiver<String>) {
    let count = running.stats().len().saturating_sub(1);
    let uses = format!("{count} shard{}, {}", if count == 1 { "" } else { "s" }, running.runtime().name());
    let cpus = match running.pinned() {
        [] => "any".to_string(),
        pinned => shards::cpus::list(pinned),
    };
    log::info("ready", &[("shards", &count), ("cpus", &cpus), ("runtime", &running.runtime().name())]);
    systemd::ready(running.pulse());
    // The admin listener opens on its own thread, and its port may be taken.
    let console_url = || console_url.recv_timeout(Duration::from_secs(2)).ok();
    if let Some(text) = development::welcome(settings, &uses, console_url) {
        output::print_in_background(text + "\n");
    }
}

fn on_notice(events: &Sender<NodeEvent>, core: u16, notice: Notice) {
    match notice {
        Notice::Log(line) => log::from_core(&line),
        Notice::LogLevel(level) => log::raise(level),
        // The receiver is gone if the node is already shutting down.
        Notice::Ready => drop(events.send(NodeEvent::Ready)),
        // The acceptor has already been notified.
        Notice::Configured(_) | Notice::Listening(_) => {}
        Notice::Fatal(why) => drop(events.send(NodeEvent::Fatal(why))),
        Notice::Stopped => log::debug("a core has stopped", &[("core", &core)]),
    }
}

fn forward(signals: Receiver<i32>, events: Sender<NodeEvent>) {
    std::thread::spawn(move || {
        while signals.recv().is_ok() {
            let _ = events.send(NodeEvent::Signal);
        }
    });
}

/// Logs every setting and environment variable that does not do what it seems to.
fn report_ineffective(settings: &Settings) {
    for unknown in settings.unknown_keys() {
        let key = &unknown.printable;
        match &unknown.hint {
            Some(hint) => log::warn("unknown setting", &[("key", key), ("hint", hint)]),
            None => log::warn("unknown setting", &[("key", key)]),
        }
    }
    for warning in config_warnings::find(settings) {
        log::warn("setting may not work as intended", &[("key", &warning.key), ("why", &warning.reason)]);
    }
    if !settings.notices.tuning.is_empty() {
        let keys = settings.notices.tuning.join(",");
        log::info("settings have no effect in Corelog", &[("keys", &keys)]);
    }
    if !settings.notices.without_authorizer.is_empty() {
        let keys = settings.notices.without_authorizer.join(",");
        log::warn(
            "settings have no effect: ACLs are not enforced because authorizer.class.name is unset",
            &[("keys", &keys)],
        );
    }
    environment::report(settings);
    crate::settings::network::report(settings.config.originals());
}
