//! Builds a node's state machines from its configuration and log dirs, and starts them.
//!
//! This step turns the binary's configuration and directories into the identity (`broker::node::identity`)
//! that the state machines need.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use broker::machine::Machine;
use broker::messages::ids::{CoreId, ListenerId};
use broker::messages::log::{Level, LogLine};
use broker::node::identity::{self, LogDirError, Origin};
pub use broker::node::retention_hold::RetentionHold;
use broker::quorum::tiered;
use broker::report::{Report, ReportRequest};
use broker::timing::slow::Task;
use broker::timing::stalls::InlineWrite;
use broker::timing::trace::{Delay, Span, TurnEnd};
use broker::{Effects, Event, Quorum, Shard};
use metadata::config::Props;
use metadata::config::dynamic::Layers;
use metadata::config::static_config::StaticConfig;
use protocol::{Mono, Now, Rng};
use storage::Disk;
use storage::jobs::boot::BootNote;
use storage::jobs::dir::LockedDir;

use crate::cpus::{Layout, SHARDS_DEFAULT_MAX, Usable};
use crate::files::disk::{METADATA_DIR, RealDisk};
use crate::files::volume::Volume;
use crate::net::stores::{HttpsListener, Resolve, Stores};
use crate::net::{limits, listeners};
use crate::node::{Running, run};
use crate::notice::Notify;
use crate::observer::Observer;
use crate::remote_store;
use crate::setup::{CoreContext, LogDirSetup, Runtime, Setup, StartError};
use crate::sys;

/// The inputs for starting a node.
pub struct Parts {
    /// The validated `server.properties`.
    pub config: StaticConfig,
    /// `cluster.id`
    pub cluster: String,
    /// The locked log dirs, including the metadata log dir.
    pub dirs: Vec<LockedDir>,
    /// The locks of `dirs`.
    pub locks: Vec<BootNote>,
    /// The local host name, for listeners without a host.
    pub host: String,
    /// `corelog.runtime`
    pub runtime: Option<Runtime>,
    /// `corelog.appends.offload`
    pub offloads_appends: Option<bool>,
    /// `corelog.shards`
    pub shards: Option<u16>,
    /// `corelog.cpus`
    pub cpus: Option<Vec<usize>>,
    /// A random seed.
    pub seed: u64,
    /// A random seed that must stay secret.
    pub secret_seed: security::secret::Secret,
    /// `corelog.admin.tls` and `corelog.metrics.tls`
    pub https: Vec<HttpsListener>,
    pub retention_hold: RetentionHold,
    /// Resolves config providers in dynamic configs.
    pub resolve: Resolve,
    /// Receives log messages and lifecycle events.
    pub notify: Notify,
}

/// Why a node cannot be created.
#[derive(Debug)]
pub enum AssembleError {
    /// The log dirs cannot be used.
    Dirs(LogDirError),
    /// Tiered storage is off, but these topics have `remote.storage.enable=true`.
    Tiered(Vec<String>),
    /// A key store or trust store cannot be used.
    Tls(String),
    /// The remote store cannot be used.
    RemoteStore(String),
    /// The runtime failed to start.
    Start(StartError),
}

impl std::fmt::Display for AssembleError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Dirs(why) => write!(f, "{why}"),
            Self::Tiered(topics) => write!(
                f,
                "You have to delete all topics with the property remote.storage.enable=true before disabling tiered storage \
                 cluster-wide. To keep them, set remote.log.storage.system.enable=true. Nothing was changed. The topics are {}",
                topics.join(", ")
            ),
            Self::Tls(cause) | Self::RemoteStore(cause) => f.write_str(cause),
            Self::Start(error) => write!(f, "{error}"),
        }
    }
}

/// The state machine of a core.
enum Core {
    Shard(Box<Shard>),
    Quorum(Box<Quorum>),
}

impl Machine for Core {
    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        match self {
            Self::Shard(shard) => shard.handle(now, event, effects),
            Self::Quorum(quorum) => quorum.handle(now, event, effects),
        }
    }

    fn first_event(&mut self) -> Option<Event> {
        if let Self::Shard(shard) = self { shard.first_event() } else { None }
    }

    fn tick(&mut self, now: Now, effects: &mut Effects) {
        match self {
            Self::Shard(shard) => shard.tick(now, effects),
            Self::Quorum(quorum) => quorum.tick(now, effects),
        }
    }

    fn step(&mut self, now: Now, effects: &mut Effects) -> Option<Task> {
        match self {
            Self::Shard(shard) => shard.step(now, effects),
            Self::Quorum(quorum) => quorum.step(now, effects),
        }
    }

    fn finish(&mut self, now: Now, effects: &mut Effects) {
        match self {
            Self::Shard(shard) => shard.finish(now, effects),
            Self::Quorum(quorum) => quorum.finish(now, effects),
        }
    }

    fn is_timed(&self) -> bool {
        matches!(self, Self::Shard(shard) if shard.is_timed())
    }

    fn on_pass_timed(&mut self, now: Now, time: Duration) {
        if let Self::Shard(shard) = self {
            shard.on_pass_timed(now, time);
        }
    }

    fn on_turn(&mut self, began: Mono) {
        if let Self::Shard(shard) = self {
            shard.on_turn(began);
        }
    }

    fn on_pass_end(&mut self, pass: Span) {
        match self {
            Self::Shard(shard) => shard.on_pass_end(pass),
            Self::Quorum(quorum) => quorum.on_pass_end(pass),
        }
    }

    fn on_turn_end(&mut self, turn: &TurnEnd<'_>, effects: &mut Effects) {
        match self {
            Self::Shard(shard) => shard.on_turn_end(turn, effects),
            Self::Quorum(quorum) => quorum.on_turn_end(turn, effects),
        }
    }

    fn on_delay(&self, span: Span, delay: Delay<'_>) {
        match self {
            Self::Shard(shard) => shard.on_delay(span, delay),
            Self::Quorum(quorum) => quorum.on_delay(span, delay),
        }
    }

    fn inline_write(&self) -> Arc<InlineWrite> {
        if let Self::Shard(shard) = self { shard.inline_write() } else { Arc::default() }
    }

    fn report(&self, request: &ReportRequest) -> Option<Report> {
        match self {
            Self::Shard(shard) => shard.report(request),
            Self::Quorum(quorum) => quorum.report(request),
        }
    }

    fn deadline(&self) -> Mono {
        match self {
            Self::Shard(shard) => shard.deadline(),
            Self::Quorum(quorum) => quorum.deadline(),
        }
    }
}

/// Starts a broker, a controller or a combined node. The [`Observer`] gives access to its state.
pub fn start(parts: Parts) -> Result<(Running, Observer), AssembleError> {
    let disk = RealDisk::with(&parts.locks);
    for volume in disk.volumes().filter(|volume| !volume.can_allocate()) {
        (parts.notify)(CoreId(0), volume.no_allocation_warning().into());
    }
    disk.volumes().for_each(Volume::probe_refusal);
    let devices = disk.volumes().map(|volume| volume.device).collect();
    let real_disk = Arc::new(disk);
    let disk: Arc<dyn Disk> = real_disk.clone();
    let usable = sys::thread::usable();
    // A controller-only node keeps one shard, which sleeps until shutdown.
    let wanted = if parts.config.node.is_broker { parts.shards } else { Some(1) };
    let mut layout = Layout::of(&usable, wanted, parts.cpus.as_deref())
        .map_err(|cpu| AssembleError::Start(StartError::Cpu(cpu.0, usable.cpus.clone())))?;
    // A controller alone has no shard to keep away from, and may share its CPUs with a broker.
    if !parts.config.node.is_broker {
        layout = Layout { shards: 1, others: parts.cpus.clone().unwrap_or_default(), ..Layout::default() };
    }
    if wanted.is_none() {
        (parts.notify)(CoreId(0), default_shards_line(&usable, parts.cpus.as_deref(), layout.shards).into());
    }
    let mut setup = setup(&parts, Arc::clone(&disk));
    setup.devices = devices;
    let has_gate = parts.config.own.has_disk_gate;
    setup.gates = if has_gate { real_disk.gates() } else { Vec::new() };
    let tls = Stores::start(&parts.config, &parts.https, parts.resolve, &parts.notify);
    let tls = Arc::new(tls.map_err(AssembleError::Tls)?);
    setup.tls = Arc::clone(&tls);
    let shards = layout.shards;
    setup.shards = shards;
    setup.pinned = layout.pinned;
    setup.others = layout.others;
    setup.quorum_cpus = layout.quorum;
    // Those of the log, the signals and the key stores have started already.
    sys::thread::set_affinity_of_other_threads(&setup.thread_cpus().services);
    reject_tiered(&*disk, &parts.config)?;
    let for_store = Arc::new(std::sync::OnceLock::new());
    setup.remote_store = remote_store::start(&parts.config, &setup, Arc::clone(&for_store))
        .map_err(AssembleError::RemoteStore)?;
    let store_metrics = setup.remote_store.as_ref().map(|store| store.metrics());
    let origin = Origin {
        config: parts.config,
        cluster: parts.cluster,
        dirs: parts.dirs,
        host: parts.host,
        shards,
        seed: parts.seed,
        secret_seed: parts.secret_seed,
        memory_bytes: crate::memory::available(),
    };
    let notify = Arc::clone(&parts.notify);
    let mut log_line = |line: LogLine| notify(CoreId(0), line.into());
    let identity = identity::read(origin, &*disk, &mut log_line);
    let mut identity = identity.map_err(AssembleError::Dirs)?;
    identity.shared.retention_hold = parts.retention_hold;
    identity
        .dirs
        .iter()
        .for_each(|dir| real_disk.watch(&dir.path, &dir.activity, has_gate.then_some(&dir.budget)));
    let log_dirs = identity.dirs.iter().map(|dir| LogDirSetup {
        device: (!dir.is_lost()).then(|| disk.device_of(&dir.path)),
        activity: Arc::clone(&dir.activity),
    });
    setup.log_dirs = log_dirs.collect();
    let identity = Arc::clone(for_store.get_or_init(|| Arc::new(identity)));
    let for_machines = Arc::clone(&identity);
    let validator = Arc::clone(&tls);
    let machine = move |context: CoreContext| {
        let rng = Rng::new(context.seed);
        let identity = Arc::clone(&for_machines);
        if Some(context.core) == context.quorum {
            Core::Quorum(Box::new(Quorum::new(identity, rng)))
        } else {
            Core::Shard(Box::new(Shard::new(context.core, identity, rng).with_validator(validator.clone())))
        }
    };
    let running = run(setup, machine).map_err(AssembleError::Start)?;
    let observer = running.observer(identity, tls, store_metrics);
    Ok((running, observer))
}

fn default_shards_line(usable: &Usable, named: Option<&[usize]>, shards: u16) -> LogLine {
    let cpus = named.unwrap_or(&usable.cpus);
    let fields = vec![
        ("shards", shards.to_string()),
        ("physical_cores", usable.cores_count(cpus).to_string()),
        ("usable_cpus", usable.time.min(cpus.len()).to_string()),
        ("default_max", SHARDS_DEFAULT_MAX.to_string()),
    ];
    LogLine::new(Level::Info, "chose the number of shards; corelog.shards overrides it", fields)
}

/// The directory of the metadata log.
fn metadata_log(config: &StaticConfig) -> PathBuf {
    PathBuf::from(&config.node.metadata_log_dir).join(METADATA_DIR)
}

/// A broker without tiered storage must not open the logs of tiered topics.
pub(crate) fn reject_tiered(disk: &dyn Disk, config: &StaticConfig) -> Result<(), AssembleError> {
    if !config.node.is_broker || metadata::config::remote_log::is_enabled(config.settings()) {
        return Ok(());
    }
    let metadata_log = metadata_log(config);
    match tiered::topics(disk, &metadata_log) {
        Ok(topics) if topics.is_empty() => Ok(()),
        Ok(topics) => Err(AssembleError::Tiered(topics)),
        Err(error) => Err(AssembleError::Dirs(LogDirError::Unreadable(metadata_log, error))),
    }
}

fn setup(parts: &Parts, disk: Arc<dyn Disk>) -> Setup {
    let fixed = &parts.config.fixed;
    let settings = parts.config.settings();
    let node = &parts.config.node;
    let buffer = |key: &str| Some(settings.read::<i32>(key)).filter(|size| *size > 0);
    let mut setup = Setup::new(disk, Arc::clone(&parts.notify));
    setup.runtime = parts.runtime;
    setup.offloads_appends = parts.offloads_appends;
    setup.quorum = true;
    setup.listeners = listeners::of(node, &node.listeners);
    let inter_broker = node.listeners.iter().position(|listener| listener.name == node.inter_broker_listener);
    setup.inter_broker = inter_broker.map(|index| ListenerId(index as u16));
    // These are the static limits. Dynamic configs are applied with the first metadata update, before any
    // client is accepted.
    setup.connections =
        limits::of(&Layers::resolve(&parts.config, &Props::new(), &Props::new()), Vec::new(), Vec::new());
    setup.request_size_max = usize::try_from(settings.read::<i32>("socket.request.max.bytes")).unwrap_or(0);
    setup.idle = u64::try_from(fixed.connections_max_idle_ms).ok().map(Duration::from_millis);
    setup.send_buffer = buffer("socket.send.buffer.bytes");
    setup.receive_buffer = buffer("socket.receive.buffer.bytes");
    setup.backlog = listeners::backlog(&parts.config);
    // One request, or those of slow clients, may exceed the memory budget. A request's maximum size is
    // therefore subtracted from `queued.max.request.bytes`, but between a quarter and half of that limit.
    let allowed = fixed.queued_request_bytes_max();
    setup.queued_request_bytes_max =
        allowed.map(|max| max - (setup.request_size_max as u64).clamp(max / 4, max / 2));
    setup
}
