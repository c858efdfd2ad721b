//! Formats the simulated log dirs and derives a node's identity from them, as the binary does at startup.
//!
//! Simulated values replace the machine's name and times.

use std::io;
use std::path::{Path, PathBuf};

use broker::node::Identity;
use broker::node::identity::{self, LogDirError, Origin};
use bytes::Bytes;
use metadata::config::Props;
use metadata::config::static_config::StaticConfig;
use metadata::features::{KRAFT_VERSION, MetadataVersion};
use protocol::{BrokerId, Now, Rng, Uuid};
use raft::{Endpoint, Endpoints, ReplicaKey, SnapshotId, Voter, VoterSet};
use storage::jobs::boot::{self, BootNote};
use storage::jobs::dir::{self, LockedDir};
use storage::meta_properties::MetaProperties;
use storage::{Disk, FileHandle, OpenMode, names};

/// The broker's listener.
pub const BROKER_LISTENER: u16 = 0;
/// The controller listener.
pub const CONTROLLER_LISTENER: u16 = 1;
/// A second broker listener with a different address.
pub const OTHER_LISTENER: u16 = 2;
pub const CLUSTER: &str = "simulated-cluster-aaaa";

/// The most log dirs that a node can grow to.
pub(crate) const DIRS_MAX: usize = 4;

/// The configuration of a simulated node.
#[derive(Clone, Debug)]
pub struct Shape {
    /// The shard count.
    pub shards: u16,
    /// The log dirs by their numbers, in the order of `log.dirs`.
    pub dirs: Vec<u16>,
    /// Whether the metadata log has a dir of its own. Otherwise it is in log dir 0.
    pub own_metadata_dir: bool,
    /// Omits `metadata.log.dir`, so it defaults to the first of `log.dirs`, even if the log is elsewhere.
    pub trusts_order: bool,
    /// Whether the voters are in the metadata log (`kraft.version` 1).
    pub dynamic: bool,
    /// The initial voters of a dynamic quorum. `None` means this node alone.
    pub voters: Option<Vec<Voter>>,
    /// Lines of `server.properties`.
    pub props: Vec<(&'static str, String)>,
    /// The machine's memory. With less memory the node reads from disk more often, and in smaller chunks.
    pub memory_bytes: u64,
    /// Overrides the metadata log's segment size, with a value below the config's minimum.
    pub metadata_segment_bytes: Option<u32>,
    /// Gives coordinators a tiny work budget per turn, so that they defer nearly all work to a later turn or
    /// a job.
    pub has_small_slices: bool,
}

impl Default for Shape {
    fn default() -> Self {
        Self {
            shards: 1,
            dirs: vec![0],
            own_metadata_dir: false,
            trusts_order: false,
            dynamic: false,
            voters: None,
            props: Vec::new(),
            memory_bytes: 64 << 20,
            metadata_segment_bytes: None,
            has_small_slices: false,
        }
    }
}

impl Shape {
    /// One shard and one log dir, with these lines of `server.properties`.
    #[must_use]
    pub fn with(settings: &[(&'static str, &str)]) -> Self {
        let props = settings.iter().map(|(key, value)| (*key, (*value).to_owned())).collect();
        Self { props, ..Self::default() }
    }

    #[must_use]
    pub fn log_dirs(&self) -> Vec<PathBuf> {
        self.dirs.iter().map(|dir| PathBuf::from(format!("/d{dir}"))).collect()
    }

    /// The configured directory of the metadata log.
    #[must_use]
    pub fn metadata_dir(&self) -> PathBuf {
        match self.own_metadata_dir {
            _ if self.trusts_order => self.log_dirs().swap_remove(0),
            true => PathBuf::from("/meta"),
            false => PathBuf::from("/d0"),
        }
    }

    fn all_dirs(&self) -> Vec<PathBuf> {
        let mut dirs = self.log_dirs();
        if !dirs.contains(&self.metadata_dir()) {
            dirs.push(self.metadata_dir());
        }
        dirs
    }

    /// Reconfigures the node for its next start: the shard count, an extra log dir, or the order of log dirs.
    pub fn change(&mut self, rng: &mut Rng) {
        match rng.below(4) {
            0 if self.dirs.len() < DIRS_MAX => {
                let place = rng.below(self.dirs.len() as u64 + 1) as usize;
                self.dirs.insert(place, self.dirs.len() as u16);
            }
            0 | 1 => {
                let places = self.dirs.len() as u64;
                self.dirs.rotate_left(rng.below(places) as usize);
            }
            _ => self.shards = [1, 2, 3, 4, 8][rng.below(5) as usize],
        }
    }

    /// Returns a misconfigured variant that looks for the metadata log in the wrong log dir, if such a
    /// variant exists.
    #[must_use]
    pub fn misled(&self) -> Option<Self> {
        let first = self.dirs.iter().position(|dir| self.own_metadata_dir || *dir != 0)?;
        let mut misled = Self { trusts_order: true, ..self.clone() };
        misled.dirs.rotate_left(first);
        Some(misled)
    }

    /// The validated `server.properties`.
    #[must_use]
    pub fn config(&self) -> StaticConfig {
        let names: Vec<String> = self.log_dirs().iter().map(|dir| dir.display().to_string()).collect();
        let mut props: Props = [
            ("node.id", "1"),
            ("process.roles", "broker,controller"),
            ("listeners", "PLAIN://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093,OTHER://127.0.0.1:9094"),
            ("listener.security.protocol.map", "PLAIN:PLAINTEXT,CONTROLLER:PLAINTEXT,OTHER:PLAINTEXT"),
            ("inter.broker.listener.name", "PLAIN"),
            ("controller.listener.names", "CONTROLLER"),
            ("offsets.topic.replication.factor", "1"),
        ]
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect();
        let quorum =
            if self.dynamic { "controller.quorum.bootstrap.servers" } else { "controller.quorum.voters" };
        let at = if self.dynamic { "127.0.0.1:9093" } else { "1@127.0.0.1:9093" };
        props.insert(quorum.to_owned(), at.to_owned());
        props.insert("log.dirs".to_owned(), names.join(","));
        if !self.trusts_order {
            props.insert("metadata.log.dir".to_owned(), self.metadata_dir().display().to_string());
        }
        for (key, value) in &self.props {
            props.insert((*key).to_owned(), value.clone());
        }
        StaticConfig::load(props).expect("the settings hold").0
    }

    /// Durably formats the missing directories, like the storage tool with `--ignore-formatted`.
    pub fn format(&self, disk: &dyn Disk, rng: &mut Rng, now: Now) -> io::Result<()> {
        for path in self.all_dirs() {
            if disk.open(&path.join(names::META_PROPERTIES), OpenMode::Read).is_ok() {
                continue;
            }
            // An earlier attempt may have been interrupted.
            if disk.list(&path).is_err() {
                disk.create_dir(&path)?;
            }
            let node = self.config().node;
            let mut id = Uuid::random(rng);
            if path == self.metadata_dir() && node.is_controller {
                let voter = self.voters.iter().flatten().find(|voter| voter.key.id.0 == node.id);
                id = voter.map_or(id, |voter| voter.key.directory);
                let folder = path.join("__cluster_metadata-0");
                disk.create_dir(&folder)?;
                let name = raft::snapshot::file_name(SnapshotId::BOOTSTRAP);
                disk.write_atomic(&folder.join(name), &self.bootstrap(id, now))?;
            }
            let meta =
                MetaProperties { cluster_id: CLUSTER.to_owned(), node_id: node.id, directory_id: Some(id) };
            dir::write_meta_properties(disk, &path, &meta, now.wall)?;
        }
        disk.sync_dir(Path::new("/"))
    }

    fn bootstrap(&self, directory_id: Uuid, now: Now) -> Vec<u8> {
        let kraft_version = i16::from(self.dynamic);
        let voter = Voter {
            key: ReplicaKey { id: BrokerId(1), directory: directory_id },
            endpoints: endpoints(),
            kraft_version_min: 0,
            kraft_version_max: 1,
        };
        let voters = self.dynamic.then(|| VoterSet::new(self.voters.clone().unwrap_or(vec![voter])));
        let mut writer =
            raft::snapshot::Writer::new(SnapshotId::BOOTSTRAP, now.wall, kraft_version, voters, 8 << 20, now);
        let version = MetadataVersion::LATEST;
        let overrides = [(KRAFT_VERSION.to_owned(), kraft_version)].into();
        let levels = metadata::bootstrap::levels(version, &overrides).expect("the levels go together");
        let values = metadata::bootstrap::records(&levels).into_iter().map(|record| {
            let mut value = Vec::new();
            record.encode(version, &mut value).expect("a level can be written");
            Bytes::from(value)
        });
        writer.append(now, values);
        writer.finish(now)
    }

    /// Reads the log dirs. Also returns whether each has a clean shutdown marker.
    pub fn identity(
        &self,
        disk: &dyn Disk,
        seed: u64,
        system_run: u32,
    ) -> Result<(Identity, bool), LogDirError> {
        let config = self.config();
        let mut dirs = Vec::new();
        let mut cluster = None;
        for path in self.all_dirs() {
            let unreadable = |error| LogDirError::Unreadable(path.clone(), error);
            let found = dir::open_log_dir(disk, &path).map_err(unreadable)?;
            let meta = found.meta.and_then(Result::ok).filter(|meta| meta.node_id == config.node.id);
            let ids = meta.and_then(|meta| Some((meta.directory_id?, meta.cluster_id)));
            let Some((id, of)) = ids else {
                // Only the binary reports the details.
                let error = io::Error::new(io::ErrorKind::InvalidData, "meta.properties is not this node's");
                return Err(LogDirError::Unreadable(path, error));
            };
            cluster.get_or_insert(of);
            let restarted = boot::restarted(disk, boot_note(&path, system_run)).map_err(unreadable)?;
            dirs.push(LockedDir { path, id, restarted });
        }
        let origin = Origin {
            secret_seed: Default::default(),
            config,
            cluster: cluster.expect("there is a log dir"),
            dirs,
            host: "127.0.0.1".to_owned(),
            shards: self.shards,
            seed,
            memory_bytes: self.memory_bytes,
        };
        let mut identity = identity::read(origin, disk, &mut |_| {})?;
        if let Some(bytes) = self.metadata_segment_bytes {
            identity.metadata_log.segment_bytes = bytes;
        }
        if self.has_small_slices {
            identity.slices = broker::node::Slices::SMALL;
        }
        let clean = identity.dirs.iter().all(|dir| dir.clean);
        Ok((identity, clean))
    }

    /// Removes the lock files after a clean shutdown, as the binary does.
    pub fn release(&self, disk: &dyn Disk, system_run: u32) -> io::Result<()> {
        for path in self.all_dirs() {
            let is_whole = if self.log_dirs().contains(&path) {
                disk.open(&path.join(names::CLEAN_SHUTDOWN), OpenMode::Read).is_ok()
            } else {
                !boot_note(&path, system_run).is_pending(disk)?
            };
            if is_whole {
                disk.remove_file(&path.join(names::LOCK))?;
            }
        }
        Ok(())
    }
}

fn boot_note(dir: &Path, system_run: u32) -> BootNote {
    BootNote::new(dir, FileHandle::new(dir.join(names::LOCK)), &format!("run-{system_run}"))
}

fn endpoints() -> Endpoints {
    Endpoints::new(vec![Endpoint { name: "CONTROLLER".to_owned(), host: "127.0.0.1".to_owned(), port: 9093 }])
}
