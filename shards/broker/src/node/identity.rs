//! Builds a node's identity from its config and its log dirs, before any core runs.
//!
//! By then `server.properties` is validated and the log dirs are locked and identified. `quorum/markers.rs`
//! handles the clean shutdown markers. This module opens no sockets.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use metadata::config::relations::NodeConfig;
use metadata::config::static_config::StaticConfig;
use metadata::controller;
use metadata::topics::directory::LOST;
use protocol::{BrokerEpoch, BrokerId, Rng, Uuid};
use raft::{Endpoint, Endpoints, RaftConfig, ReplicaKey, SnapshotId, Voter, VoterSet, snapshot};
use storage::file::DirEntry;
use storage::jobs::dir::{self, LockedDir, PartitionDir};
use storage::jobs::log_start;
use storage::names::{self, DirKind, DirName};
use storage::{Disk, LogConfig};

use crate::messages::log::{Level, LogLine};
use crate::node::found::FoundPartitions;
use crate::node::replica_counts::ReplicaCounts;
use crate::node::scrub::ScrubLimits;
use crate::node::shared::Shared;
use crate::node::{Identity, Listener, ListenerKind, LogDir};

/// The inputs for building an identity.
pub struct Origin {
    /// `server.properties`, checked.
    pub config: StaticConfig,
    /// `cluster.id`
    pub cluster: String,
    /// The locked log dirs; the metadata log's dir among them.
    pub dirs: Vec<LockedDir>,
    /// The name of this machine, for listeners without a host.
    pub host: String,
    pub shards: u16,
    /// Random.
    pub seed: u64,
    /// Random and secret.
    pub secret_seed: security::secret::Secret,
    /// The process's memory limit, including the page cache.
    pub memory_bytes: u64,
}

/// Why a node must not start on its log dirs. None of them was changed.
#[derive(Debug)]
pub enum LogDirError {
    /// A log dir cannot be read.
    Unreadable(PathBuf, io::Error),
    /// A metadata log exists outside the configured directory.
    MetadataElsewhere { found: (PathBuf, MetadataLog), named: (PathBuf, MetadataLog) },
    /// The metadata log is new although partitions exist, so their metadata log must be elsewhere.
    MetadataMissing { named: PathBuf, partitions: usize, first: PathBuf },
    /// A partition exists in two log dirs. `more` counts further such partitions.
    TwoCopies { name: String, dirs: [PathBuf; 2], more: usize },
}

/// The state of a metadata log on disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MetadataLog {
    Absent,
    /// The log has only been formatted.
    New,
    Used,
}

impl fmt::Display for LogDirError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable(path, error) => write!(f, "{}: {error}", path.display()),
            Self::MetadataElsewhere { found: (found, log), named: (named, other) } => {
                let found = found.display();
                let named = named.display();
                write!(
                    f,
                    "Found unexpected metadata location in data directory `{found}/{METADATA_DIR}` (the configured metadata \
                     directory is {named}). Nothing was changed. "
                )?;
                match (log, other) {
                    (MetadataLog::Used, MetadataLog::Absent) => {
                        write!(f, "This is the metadata log of the node: set metadata.log.dir={found}")
                    }
                    (MetadataLog::Used, MetadataLog::New) => write!(
                        f,
                        "This is the metadata log of the node: set metadata.log.dir={found}, and remove \
                         {named}/{METADATA_DIR}, which holds only what formatting wrote"
                    ),
                    (MetadataLog::Used, MetadataLog::Used) => {
                        f.write_str("Both have been in use: move the one away that is an old copy")
                    }
                    (MetadataLog::New | MetadataLog::Absent, _) => {
                        f.write_str("It holds no more than formatting writes: remove it")
                    }
                }
            }
            Self::MetadataMissing { named, partitions, first } => write!(
                f,
                "The metadata log in {} is new and knows no topic, but the log directories hold partitions, {partitions} in \
                 all, such as {}. Nothing was changed. Set metadata.log.dir to the directory of the metadata log that they \
                 belong to, which is the first of log.dirs unless it is set; to begin without their records, move them away",
                named.display(),
                first.display()
            ),
            Self::TwoCopies { name, dirs: [one, other], more } => {
                write!(
                    f,
                    "Duplicate log directories for {name} are found in both {} and {}",
                    one.display(),
                    other.display()
                )?;
                if *more > 0 {
                    write!(f, ", and so are those of {more} more partitions")?;
                }
                f.write_str(
                    ". Nothing was changed. One of them was begun while the other log directory was left out: move the \
                     copy away whose records you can do without, or leave its log directory out of log.dirs",
                )
            }
        }
    }
}

/// The directory of the metadata log.
const METADATA_DIR: &str = "__cluster_metadata-0";

/// Reads the log dirs and builds the identity. Warnings and errors go to the log callback.
pub fn read(
    origin: Origin,
    disk: &dyn Disk,
    log_message: &mut dyn FnMut(LogLine),
) -> Result<Identity, LogDirError> {
    let mut rng = Rng::new(origin.seed);
    let node = &origin.config.node;
    let metadata_path = PathBuf::from(&node.metadata_log_dir);
    let mut lost: Vec<&PathBuf> =
        origin.dirs.iter().filter(|dir| dir.id == LOST).map(|dir| &dir.path).collect();
    let mut all = Vec::new();
    for held in &origin.dirs {
        let found = (held.id != LOST).then(|| dir::open_log_dir(disk, &held.path)).transpose();
        let found = found
            .or_else(|error| mark_offline(node, &mut lost, &held.path, error, log_message).map(|()| None))?;
        all.push((&held.path, held, found.unwrap_or_default()));
    }
    let is_alone = is_only_voter(disk, &metadata_path, &raft_config(&origin, Uuid::ZERO));
    let found_partitions = check(disk, node, &metadata_path, &all, is_alone)?;
    let is_log_dir = |path: &Path| node.is_broker && node.log_dirs.iter().any(|name| path == Path::new(name));
    let metadata_dir = origin.dirs.iter().find(|dir| dir.path == metadata_path);
    let metadata_restarted = metadata_dir.and_then(|dir| dir.restarted.clone());
    let metadata_restarted = metadata_restarted.filter(|note| note.is_pending(disk).unwrap_or(true));
    let mut dirs: Vec<LogDir> = Vec::new();
    let mut previous_epoch = None;
    for (path, held, mut found) in all.into_iter().filter(|(path, ..)| is_log_dir(path)) {
        let epoch = found.clean_shutdown.unwrap_or(-1);
        previous_epoch = Some(previous_epoch.map_or(epoch, |other: i64| other.min(epoch)));
        let may_be_torn = found.clean_shutdown.is_none() && !found.lacks_recovery_points;
        let mut take_over = || {
            // A pending note of the metadata log's dir is written once that log is recovered.
            if let Some(note) = &held.restarted
                && (*path != metadata_path || metadata_restarted.is_none())
            {
                note.write(disk)?;
            }
            repair(disk, path, &mut found, log_message)
        };
        if !lost.contains(&path)
            && let Err(error) = take_over()
        {
            mark_offline(node, &mut lost, path, error, log_message)?;
        }
        let mut dir = LogDir::new(path.clone(), if lost.contains(&path) { LOST } else { held.id }, &found);
        dir.may_be_torn = may_be_torn;
        if let Some(other) = dirs.iter().find(|other| disk.device_of(&other.path) == disk.device_of(path)) {
            dir.budget = Arc::clone(&other.budget);
        }
        dirs.push(dir);
    }
    let listeners = node
        .listeners
        .iter()
        .map(|listener| {
            let is_controller = node.is_controller_listener(&listener.name);
            let advertised =
                if is_controller { &node.advertised_controller } else { &node.advertised_broker };
            let endpoint = advertised.iter().find(|other| other.name == listener.name);
            let endpoint = endpoint.map(|endpoint| {
                (endpoint.host.clone().unwrap_or_else(|| origin.host.clone()), endpoint.port)
            });
            Listener {
                name: listener.name.clone(),
                kind: if is_controller { ListenerKind::Controller } else { ListenerKind::Broker },
                protocol: listener.protocol,
                advertised: endpoint,
            }
        })
        .collect();
    let (metadata_log, snapshot) = metadata_log(&origin.config);
    let raft = raft_config(&origin, metadata_dir.map_or(Uuid::ZERO, |dir| dir.id));
    let controller = controller_settings(&origin);
    let replica_counts = ReplicaCounts::new(dirs.len(), &found_partitions);
    let shared = Shared::new(origin.shards, ScrubLimits::new(&origin.config), replica_counts);
    Ok(Identity {
        shared,
        id: BrokerId(node.id),
        listeners,
        dirs,
        shards: origin.shards,
        memory_bytes: origin.memory_bytes,
        producers_max: origin.config.own.producers_max.unwrap_or(LogConfig::default().producers_max),
        tail_size_max: tail_size_max(&origin.config, origin.memory_bytes, origin.shards),
        found: found_partitions,
        incarnation: Uuid::random(&mut rng),
        controller_incarnation: Uuid::random(&mut rng),
        previous_epoch: BrokerEpoch(previous_epoch.unwrap_or(-1)),
        metadata_dir: metadata_path.join(METADATA_DIR),
        metadata_restarted,
        metadata_log,
        snapshot_bytes_max: snapshot.0,
        snapshot_interval_ms: snapshot.1,
        raft,
        controller,
        secret_seed: origin.secret_seed,
        cluster: origin.cluster,
        takes_telemetry: origin.config.own.takes_telemetry,
        slices: super::Slices::DEFAULT,
        config: origin.config,
    })
}

/// Takes a failed log dir offline. Fails if it holds the metadata log or is the last one for partitions.
fn mark_offline<'a>(
    node: &NodeConfig,
    lost: &mut Vec<&'a PathBuf>,
    path: &'a PathBuf,
    error: io::Error,
    log_message: &mut dyn FnMut(LogLine),
) -> Result<(), LogDirError> {
    if !dir::is_failure(&error)
        || path == Path::new(&node.metadata_log_dir)
        || lost.len() + 1 >= node.log_dirs.len()
    {
        return Err(LogDirError::Unreadable(path.clone(), error));
    }
    let fields = vec![("dir", path.display().to_string()), ("error", error.to_string())];
    log_message(LogLine::new(Level::Error, "log dir failed; it is offline until restart", fields));
    lost.push(path);
    Ok(())
}

/// By default 8 MiB per shard, up to a 64th of the memory.
fn tail_size_max(config: &StaticConfig, memory_bytes: u64, shards: u16) -> u64 {
    config.own.tail_size_max.unwrap_or((u64::from(shards) * (8 << 20)).min(memory_bytes / 64))
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> LogDirError {
    let path = path.to_path_buf();
    move |error| LogDirError::Unreadable(path, error)
}

/// A log dir and its contents.
type Listed<'a> = (&'a PathBuf, &'a LockedDir, dir::LogDir);

/// Checks that the node may start on the configured log dirs, and returns their partitions.
fn check(
    disk: &dyn Disk,
    node: &NodeConfig,
    metadata_path: &Path,
    all: &[Listed<'_>],
    is_alone: bool,
) -> Result<FoundPartitions, LogDirError> {
    let state_of = |path: &Path| MetadataLog::of(disk, path).map_err(unreadable(path));
    let is_elsewhere = |(path, _, found): &&Listed<'_>| {
        *path != metadata_path && found.partitions.iter().any(|found| found.path.ends_with(METADATA_DIR))
    };
    if let Some((path, ..)) = all.iter().find(is_elsewhere) {
        return Err(LogDirError::MetadataElsewhere {
            found: (path.to_path_buf(), state_of(path)?),
            named: (metadata_path.to_path_buf(), state_of(metadata_path)?),
        });
    }
    let is_log_dir = |(path, ..): &&Listed<'_>| node.log_dirs.iter().any(|name| *path == Path::new(name));
    let dirs: Vec<&Listed<'_>> = all.iter().filter(is_log_dir).collect();
    let partitions = partitions(disk, &dirs)?;
    if is_alone
        && let Some(first) = dirs.iter().flat_map(|(.., found)| placed(found)).next()
        && state_of(metadata_path)? != MetadataLog::Used
    {
        return Err(LogDirError::MetadataMissing {
            named: metadata_path.to_path_buf(),
            partitions: dirs.iter().map(|(.., found)| placed(found).count()).sum(),
            first: first.path.clone(),
        });
    }
    // A controller leaves alone the partitions that it had as a combined node.
    Ok(if node.is_broker { partitions } else { FoundPartitions::default() })
}

/// Whether there is no other node from which a lost metadata log could be fetched.
fn is_only_voter(disk: &dyn Disk, metadata_path: &Path, config: &RaftConfig) -> bool {
    let path = metadata_path.join(METADATA_DIR).join(snapshot::file_name(SnapshotId::BOOTSTRAP));
    let formatted = disk.read_all(&path, 1 << 20).ok().and_then(|bytes| snapshot::read(&bytes).ok()?.voters);
    match formatted.as_ref().unwrap_or(&config.static_voters).list() {
        [] => !config.has_other_bootstrap_servers(),
        voters => voters.iter().all(|voter| voter.key.id == config.node_id),
    }
}

/// Current replicas, without the metadata log.
fn placed(found: &dir::LogDir) -> impl Iterator<Item = &PartitionDir> {
    let is_placed = |found: &&PartitionDir| {
        found.name.kind == DirKind::Current && found.name.topic != names::METADATA_TOPIC
    };
    found.partitions.iter().filter(is_placed)
}

/// Collects all partition directories. Fails if a partition exists in two log dirs.
fn partitions(disk: &dyn Disk, dirs: &[&Listed<'_>]) -> Result<FoundPartitions, LogDirError> {
    let mut partitions = FoundPartitions::default();
    let mut twin = None;
    let mut count = 0;
    for (place, (path, _, found)) in dirs.iter().enumerate() {
        for partition in &found.partitions {
            if let Some(other) = partitions.insert(disk, place as u16, partition) {
                count += 1;
                let name = DirName::current(&partition.name.topic, partition.name.partition);
                twin.get_or_insert((name, [dirs[usize::from(other)].0.clone(), path.to_path_buf()]));
            }
        }
    }
    match twin {
        Some((name, dirs)) => Err(LogDirError::TwoCopies { name, dirs, more: count - 1 }),
        None => Ok(partitions),
    }
}

impl MetadataLog {
    /// Inspects the metadata log in `log_dir`.
    fn of(disk: &dyn Disk, log_dir: &Path) -> io::Result<Self> {
        let entries = match disk.list(&log_dir.join(METADATA_DIR)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::Absent),
            entries => entries?,
        };
        let is_used = |entry: &DirEntry| match snapshot::parse_file_name(&entry.name) {
            Some((id, _)) => id != SnapshotId::BOOTSTRAP,
            None => entry.name.ends_with(names::LOG) && entry.len > 0,
        };
        Ok(if entries.iter().any(is_used) { Self::Used } else { Self::New })
    }
}

/// Warns about unexpected directories, and replaces corrupt checkpoint files, on which Kafka would not start,
/// with empty ones. Log start offsets are recovered from the logs, so that deleted records do not reappear.
fn repair(
    disk: &dyn Disk,
    path: &Path,
    found: &mut dir::LogDir,
    log_message: &mut dyn FnMut(LogLine),
) -> io::Result<()> {
    let mut warn = |message: &'static str, name: &str| {
        let fields = vec![("dir", path.display().to_string()), ("name", name.to_owned())];
        log_message(LogLine::new(Level::Warn, message, fields));
    };
    for name in &found.odd {
        warn("ignoring a directory that is not a partition", name);
    }
    let unreadable: Vec<_> = found.unreadable().collect();
    log_start::recover(disk, path, found)?;
    for file in unreadable {
        warn("checkpoint file is corrupt; rebuilding it", file.file_name());
        if file == dir::Checkpoint::RecoveryPoint {
            // An empty one would tell the next start that nothing is synced. The next checkpoint writes it.
            disk.remove_file(&path.join(file.file_name()))?;
            disk.sync_dir(path)?;
            continue;
        }
        let rows = found.log_starts.as_deref().filter(|_| file == dir::Checkpoint::LogStart);
        let rows = rows.unwrap_or_default();
        dir::write_checkpoint(
            disk,
            path,
            file,
            rows.iter().map(|row| (&*row.topic, row.partition, row.offset)),
        )?;
    }
    // After a power loss, a missing file then means a lost checkpoint, and not a log that is newer than any.
    if found.lacks_recovery_points && placed(found).next().is_none() {
        let written = dir::write_checkpoint(disk, path, dir::Checkpoint::RecoveryPoint, std::iter::empty());
        return written.or_else(|error| if dir::is_failure(&error) { Err(error) } else { Ok(()) });
    }
    Ok(())
}

fn metadata_log(config: &StaticConfig) -> (LogConfig, (u64, i64)) {
    let settings = config.settings();
    let log = LogConfig {
        segment_bytes: settings.read::<i32>("metadata.log.segment.bytes").max(1) as u32,
        segment_ms: settings.read("metadata.log.segment.ms"),
        retention_ms: -1,
        retention_bytes: -1,
        delete: false,
        ..LogConfig::default()
    };
    let bytes = settings.read::<i64>("metadata.log.max.record.bytes.between.snapshots");
    (log, (bytes.max(1) as u64, settings.read("metadata.log.max.snapshot.interval.ms")))
}

fn raft_config(origin: &Origin, directory_id: Uuid) -> RaftConfig {
    let node = &origin.config.node;
    let fixed = &origin.config.fixed;
    let endpoints = node.advertised_controller.iter().map(|endpoint| Endpoint {
        name: endpoint.name.clone(),
        host: endpoint.host.clone().unwrap_or_else(|| origin.host.clone()),
        port: endpoint.port,
    });
    let listener = node.controller_listener_names.first().cloned().unwrap_or_default();
    let voters = node.voters.iter().map(|voter| Voter {
        key: ReplicaKey::of(BrokerId(voter.id)),
        endpoints: Endpoints::new(vec![Endpoint {
            name: listener.clone(),
            host: voter.host.clone(),
            port: voter.port,
        }]),
        kraft_version_min: 0,
        kraft_version_max: 0,
    });
    RaftConfig {
        node_id: BrokerId(node.id),
        directory_id,
        cluster_id: origin.cluster.clone(),
        controller: node.is_controller,
        endpoints: Endpoints::new(endpoints.collect()),
        static_voters: VoterSet::new(voters.collect()),
        listener,
        bootstrap_servers: node.bootstrap_servers.clone(),
        auto_join: origin.config.settings().read("controller.quorum.auto.join.enable"),
        election_timeout_ms: i64::from(fixed.controller_quorum_election_timeout_ms),
        election_backoff_ms_max: i64::from(fixed.controller_quorum_election_backoff_max_ms),
        fetch_timeout_ms: i64::from(fixed.controller_quorum_fetch_timeout_ms),
        leader_silence_ms: origin.config.failover.leader_silence_ms(origin.config.originals()),
        request_timeout_ms: i64::from(fixed.controller_quorum_request_timeout_ms),
        retry_backoff_ms: i64::from(fixed.controller_quorum_retry_backoff_ms),
        fetch_bytes_max: fixed.controller_quorum_fetch_max_bytes,
        fetch_snapshot_bytes_max: fixed.controller_quorum_fetch_snapshot_max_bytes,
        batch_bytes_max: raft::BATCH_BYTES_MAX,
        kraft_version_min: 0,
        kraft_version_max: 1,
    }
}

fn controller_settings(origin: &Origin) -> controller::Settings {
    let node = &origin.config.node;
    let voters = match node.voters.is_empty() {
        true => vec![BrokerId(node.id)],
        false => node.voters.iter().map(|voter| BrokerId(voter.id)).collect(),
    };
    let file = Arc::new(origin.config.clone());
    controller::Settings::new(file, BrokerId(node.id), origin.cluster.clone(), voters, Vec::new())
}
