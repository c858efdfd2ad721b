//! Development mode: the settings and the welcome message of a node without a config file.
//!
//! The node listens on loopback only, and formats `./data` itself. A folder with other contents is never
//! touched.
//!
//! Invariant: a directory is formatted only when it is missing or empty.

use crate::format::{FormatArgs, InitialVoters, Plan, bootstrap};
use crate::settings::{self, Settings};
use crate::{os, output};
use metadata::config::Props;
use protocol::Uuid;
use std::path::Path;
use storage::meta_properties::{FILE, MetaProperties};

/// Relative to the working directory.
pub const LOG_DIR: &str = "data";

/// All other keys have Kafka's defaults.
const PRESETS: [(&str, &str); 13] = [
    ("process.roles", "broker,controller"),
    ("node.id", "1"),
    ("controller.listener.names", "CONTROLLER"),
    ("listeners", "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093"),
    ("controller.quorum.bootstrap.servers", "127.0.0.1:9093"),
    ("log.dirs", LOG_DIR),
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    (console::config::CHANGES, "true"),
];

/// If this key names a folder, `TIERED_PRESETS` are applied, so that one setting turns tiered storage on.
const REMOTE_DIR: &str = "rsm.config.dir";
const TIERED_PRESETS: [(&str, &str); 8] = [
    ("remote.log.storage.system.enable", "true"),
    ("remote.log.storage.manager.class.name", objects::LOCAL_CLASS),
    ("remote.log.manager.task.interval.ms", "1000"),
    ("log.retention.check.interval.ms", "1000"),
    ("log.initial.task.delay.ms", "1000"),
    ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
    ("rlmm.config.remote.log.metadata.topic.replication.factor", "1"),
    ("rlmm.config.remote.log.metadata.topic.min.isr", "1"),
];

/// The hint for a data directory that cannot be used.
const ELSEWHERE: &str = "Start in another folder, or name another place: corelog --override log.dirs=PATH";

/// Settings of development mode in a folder, which is not touched.
pub fn settings(overrides: &[(String, String)], folder: &Path) -> Result<Settings, String> {
    let tiered = TIERED_PRESETS.iter().filter(|_| overrides.iter().any(|(key, _)| key == REMOTE_DIR));
    let mut props: Props =
        PRESETS.iter().chain(tiered).map(|(k, v)| (k.to_string(), v.to_string())).collect();
    let check = |props: Props| {
        let mut settings = settings::from_props(props, overrides, None)
            .map_err(|e| settings::located("development mode", &[], &[], overrides, &e))?;
        // Only keys that the user has set cause a warning.
        settings.notices.without_authorizer.retain(|key| overrides.iter().any(|(own, _)| own == key));
        Ok(settings)
    };
    let settings: Settings = check(props.clone())?;
    let dirs = settings.all_dirs();
    let metas = dirs.iter().map(|dir| match folder.join(dir) {
        file if file.is_file() => Err(format!("{} is not a directory. {ELSEWHERE}", dir.display())),
        dir => MetaProperties::read(&dir),
    });
    let metas = metas.collect::<Result<Vec<_>, _>>()?;
    match metas.into_iter().flatten().last() {
        // An existing directory keeps its node id.
        Some(meta) if !overrides.iter().any(|(k, _)| k == "node.id") => {
            props.insert("node.id".to_string(), meta.node_id.to_string());
            check(props)
        }
        _ => Ok(settings),
    }
}

/// Returns the settings for the working directory, and formats the log dir if needed.
pub fn prepare(overrides: &[(String, String)]) -> Result<Settings, String> {
    let settings = settings(overrides, Path::new(""))?;
    let dirs = settings.all_dirs();
    let mut is_formatted = false;
    for dir in &dirs {
        if MetaProperties::read(dir)?.is_some() {
            is_formatted = true;
        } else if !is_free(dir)? {
            return Err(format!(
                "{} is not empty and is no Kafka directory (there is no {FILE} in it): nothing was touched. {ELSEWHERE}",
                dir.display()
            ));
        }
    }
    if !is_formatted {
        for dir in &dirs {
            std::fs::create_dir_all(dir)
                .map_err(|e| format!("{} cannot be made: {e}. {ELSEWHERE}", dir.display()))?;
        }
        let mut rng = os::rng();
        let args = FormatArgs {
            cluster_id: Uuid::random(&mut rng).to_string(),
            voters: InitialVoters::Standalone,
            ..FormatArgs::default()
        };
        let plan = Plan::new(&args, &settings, &mut rng)?;
        plan.run(&mut rng, os::wall_clock(), &mut std::io::sink())
            .map_err(|why| format!("{why}. {ELSEWHERE}"))?;
    }
    Ok(settings)
}

/// Whether a directory may be formatted: it is missing, empty, or has only an interrupted format's files.
fn is_free(dir: &Path) -> Result<bool, String> {
    let entries = match std::fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(true),
        Err(e) => return Err(format!("{}: {e}", dir.display())),
    };
    for entry in entries {
        let entry = entry.map_err(|e| format!("{}: {e}", dir.display()))?;
        let name = entry.file_name();
        let is_own_remnant = match name.to_str() {
            // An empty file system has `lost+found`.
            Some(".lock" | "meta.properties.tmp" | "lost+found") => true,
            Some(bootstrap::FOLDER) => holds_only_bootstrap(&entry.path()),
            _ => false,
        };
        if !is_own_remnant {
            return Ok(false);
        }
    }
    Ok(true)
}

pub fn holds_only_bootstrap(folder: &Path) -> bool {
    std::fs::read_dir(folder).is_ok_and(|mut entries| {
        entries.all(|e| {
            e.is_ok_and(|e| e.file_name().to_str().is_some_and(|name| name.starts_with(bootstrap::FILE)))
        })
    })
}

/// The welcome message with listeners, resources and commands to try; `None` outside development mode.
///
/// `uses` describes the shards, the runtime and the CPUs.
pub fn welcome(
    settings: &Settings,
    uses: &str,
    console_url: impl FnOnce() -> Option<String>,
) -> Option<String> {
    if settings.file.is_some() {
        return None;
    }
    let node = &settings.config.node;
    let addresses = |is_controller: bool, anywhere: &str| {
        let own = node.listeners.iter().filter(|l| node.is_controller_listener(&l.name) == is_controller);
        own.map(|l| match l.host.as_deref() {
            None | Some("" | "0.0.0.0" | "::") => format!("{anywhere}:{}", l.port),
            Some(host) if host.contains(':') => format!("[{host}]:{}", l.port),
            Some(host) => format!("{host}:{}", l.port),
        })
        .collect::<Vec<_>>()
    };
    // Clients cannot connect to a wildcard address, so the examples use loopback.
    let bootstrap_server = addresses(false, "127.0.0.1").into_iter().next().unwrap_or_default();
    let corelog = output::program();
    let web = console_url().map_or_default(|url| format!("console      {url}\n  "));
    Some(format!(
        "\nCorelog {} is ready, as Apache Kafka {}.\n\n  \
         listens on   {}   (controller: {})\n  \
         {web}data         {}\n  \
         uses         {uses}\n\n\
         Try:\n  \
         {corelog} topics --bootstrap-server {bootstrap_server} --create --if-not-exists --topic greetings\n  \
         echo hello | {corelog} console-producer --bootstrap-server {bootstrap_server} --topic greetings\n  \
         {corelog} console-consumer --bootstrap-server {bootstrap_server} --topic greetings --from-beginning --max-messages 1\n\n\
         Ctrl-C stops it.\n",
        env!("CARGO_PKG_VERSION"),
        crate::view::KAFKA_VERSION,
        addresses(false, "0.0.0.0").join(", "),
        addresses(true, "0.0.0.0").join(", "),
        node.log_dirs.join(", "),
    ))
}
