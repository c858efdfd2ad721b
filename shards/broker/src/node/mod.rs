//! The state that every request can read on its core: the node's identity, its config and the metadata.
//!
//! Metadata arrives as an image with a delta. Each core also caches the id, partition count and resolved
//! config of each topic, and updates them from the deltas.

pub mod activity;
pub mod audit;
pub mod authentication;
pub mod bucket;
pub mod disk_budget;
pub mod found;
pub mod group_events;
pub mod identity;
pub mod kafka_followers;
pub mod log_dirs;
pub mod log_limiter;
mod logger_names;
pub mod loggers;
pub mod moves;
pub mod newest;
pub mod old_clients;
pub mod owners;
mod paced;
pub mod quotas;
pub mod reconfigure;
pub mod recovery_progress;
pub mod replica_counts;
pub mod retention_hold;
pub mod scrub;
pub mod shared;
pub mod slow_broker;
pub mod snapshot;
pub mod stale_topics;
mod timing;
pub mod token_credentials;

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
// `tests/races` compiles `slow_broker` with loom's atomics in place of these.
use std::sync::atomic;

pub use coordinator::settings::Slices;

use metadata::config::Props;
use metadata::config::dynamic::Layers;
use metadata::config::listener::{Endpoint, SecurityProtocol};
use metadata::config::relations::is_same_log_dir;
use metadata::config::static_config::StaticConfig;
use metadata::config::topic::TopicConfig;
use metadata::controller;
use metadata::delta::TopicChange;
use metadata::image::Image;
use metadata::records::{Resource, ResourceKind};
use metadata::topics::INTERNAL_TOPICS;
use protocol::compress::Compression;
use protocol::records::ValidateRules;
use protocol::{BrokerEpoch, BrokerId, Map, Mono, Offset, PartitionIndex, Rng, Timestamp, Uuid};
use storage::LogConfig;
use storage::checkpoint::PartitionOffset;
use storage::jobs::boot::BootNote;
use storage::jobs::dir as log_dir;
use storage::names::DirKind;

use crate::messages::ids::{CoreId, Issuer, ListenerId, PartitionKey, Token};
use crate::messages::mesh::{Mesh, MetadataUpdate};
use crate::messages::meter::Window;
use crate::messages::security::SecurityValidator;
use crate::messages::timer::{Timer, Wheel};
use crate::metrics::{Metrics, TopicSlot};
use crate::node::authentication::Authentication;
use crate::node::found::FoundPartitions;
use crate::node::log_dirs::LogDirs;
use crate::node::loggers::Loggers;
use crate::node::moves::PendingMove;
use crate::node::quotas::Quotas;
use crate::node::stale_topics::StaleTopics;
use crate::timing::slow_log::SlowDisk;

/// What a listener is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ListenerKind {
    /// Clients and brokers.
    Broker,
    /// The quorum.
    Controller,
}

/// One listener of this node.
#[derive(Clone, Debug)]
pub struct Listener {
    /// Its name, upper case as Kafka keeps it.
    pub name: String,
    pub kind: ListenerKind,
    pub protocol: SecurityProtocol,
    /// The advertised host and port, if any.
    pub advertised: Option<(String, u16)>,
}

/// One of `log.dirs`, as found at startup.
#[derive(Clone, Debug)]
pub struct LogDir {
    pub path: PathBuf,
    /// Its id in `meta.properties`.
    pub id: Uuid,
    /// Whether the last stop was clean.
    pub clean: bool,
    /// The last stop was unclean, and the recovery points are known. The records above them may have reached
    /// the disk in any order.
    pub may_be_torn: bool,
    /// Whether `replication-offset-checkpoint` was unreadable.
    pub lacks_high_watermarks: bool,
    /// It holds neither replicas nor checkpoints, as after formatting.
    pub is_blank: bool,
    /// Directories that the last run marked for deletion, with their partitions if known.
    pub leftovers: Vec<(Option<PartitionKey>, PathBuf)>,
    pub activity: Arc<activity::DirActivity>,
    /// Shared by the log dirs of one device.
    pub budget: Arc<disk_budget::DiskBudget>,
    recovery_points: Map<(String, i32), Offset>,
    log_starts: Map<(String, i32), Offset>,
    high_watermarks: Map<(String, i32), Offset>,
    /// The log cleaner's checkpoints.
    cleaned: Map<(String, i32), Offset>,
}

impl LogDir {
    /// Indexes the checkpoints and leftovers found in the log dir.
    #[must_use]
    pub fn new(path: PathBuf, id: Uuid, found: &log_dir::LogDir) -> Self {
        let table = |offsets: &Option<Vec<PartitionOffset>>| {
            let rows = offsets.iter().flatten();
            rows.map(|row| ((row.topic.clone(), row.partition.0), row.offset)).collect()
        };
        Self {
            path,
            id,
            clean: found.clean_shutdown.is_some(),
            may_be_torn: false,
            lacks_high_watermarks: found.high_watermarks.is_none(),
            is_blank: found.lacks_log_starts
                && found.partitions.iter().all(|dir| dir.name.topic == storage::names::METADATA_TOPIC),
            leftovers: found
                .partitions
                .iter()
                .filter(|partition| partition.name.kind == DirKind::Delete)
                .map(|dir| {
                    (
                        dir.topic_id.map(|topic| PartitionKey { topic, partition: dir.name.partition }),
                        dir.path.clone(),
                    )
                })
                .collect(),
            activity: Arc::default(),
            budget: Arc::default(),
            recovery_points: table(&found.recovery_points),
            log_starts: table(&found.log_starts),
            high_watermarks: table(&found.high_watermarks),
            cleaned: table(&found.cleaner),
        }
    }

    /// Whether the log dir was unusable at startup. It is offline and is not registered with the controller.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.id == metadata::topics::directory::LOST
    }

    /// From `recovery-point-offset-checkpoint`.
    #[must_use]
    pub fn recovery_point(&self, topic: &str, partition: PartitionIndex) -> Option<Offset> {
        self.recovery_points.get(&(topic.to_owned(), partition.0)).copied()
    }

    /// From `log-start-offset-checkpoint`.
    #[must_use]
    pub fn log_start(&self, topic: &str, partition: PartitionIndex) -> Option<Offset> {
        self.log_starts.get(&(topic.to_owned(), partition.0)).copied()
    }

    /// Whether `cleaner-offset-checkpoint` shows that the partition was ever compacted. Its cleanup policy
    /// may have changed since.
    #[must_use]
    pub fn was_compacted(&self, topic: &str, partition: PartitionIndex) -> bool {
        self.cleaned.contains_key(&(topic.to_owned(), partition.0))
    }

    /// From `replication-offset-checkpoint`.
    #[must_use]
    pub fn high_watermark(&self, topic: &str, partition: PartitionIndex) -> Option<Offset> {
        self.high_watermarks.get(&(topic.to_owned(), partition.0)).copied()
    }

    /// From `cleaner-offset-checkpoint`.
    #[must_use]
    pub fn cleaned(&self, topic: &str, partition: PartitionIndex) -> Option<Offset> {
        self.cleaned.get(&(topic.to_owned(), partition.0)).copied()
    }
}

/// The node's immutable settings. Only `shared` and the activity of the log dirs change.
pub struct Identity {
    /// `node.id`
    pub id: BrokerId,
    /// The cluster's id, as clients are shown it.
    pub cluster: String,
    /// The listeners of `server.properties`, in order. `Node::listener` also has those added at run time.
    pub listeners: Vec<Listener>,
    /// In the order of `log.dirs`.
    pub dirs: Vec<LogDir>,
    /// How many shards there are; the quorum's core has this number.
    pub shards: u16,
    /// The process's memory limit, including the page cache.
    pub memory_bytes: u64,
    /// `corelog.producers.max`: how many producers a partition remembers.
    pub producers_max: usize,
    /// `corelog.tail.bytes`, of which each shard gets an equal share.
    pub tail_size_max: u64,
    /// `server.properties`
    pub config: StaticConfig,
    /// The partition directories found at startup.
    pub found: FoundPartitions,
    /// The random id of this run of the broker.
    pub incarnation: Uuid,
    /// The random id of this run of the controller.
    pub controller_incarnation: Uuid,
    /// The broker epoch of the clean marker, -1 after an unclean stop.
    pub previous_epoch: BrokerEpoch,
    /// The path of `__cluster_metadata-0`.
    pub metadata_dir: PathBuf,
    /// The boot note to write after recovery, if the operating system has rebooted since the metadata log was
    /// last intact. Unsynced writes may then be missing in any order.
    pub metadata_restarted: Option<BootNote>,
    /// The config of the metadata log.
    pub metadata_log: LogConfig,
    /// `metadata.log.max.record.bytes.between.snapshots`
    pub snapshot_bytes_max: u64,
    /// `metadata.log.max.snapshot.interval.ms`
    pub snapshot_interval_ms: i64,
    /// The quorum's settings.
    pub raft: raft::RaftConfig,
    /// The controller's settings; its bootstrap records come from the directory.
    pub controller: controller::Settings,
    /// `corelog.client.telemetry`: the broker advertises the telemetry APIs (KIP-714).
    pub takes_telemetry: bool,
    /// Seeds the nonces of SASL.
    pub secret_seed: security::secret::Secret,
    pub slices: Slices,
    pub shared: shared::Shared,
}

impl Identity {
    /// How long the controller may reject a registration before the broker exits. After a kill, registrations
    /// are rejected until the old session expires, so this covers one session even if
    /// `initial.broker.registration.timeout.ms` is shorter.
    pub(crate) fn registration_timeout_ms(&self) -> i64 {
        let fixed = &self.config.fixed;
        let session_ms = i64::from(fixed.broker_session_timeout_ms);
        i64::from(fixed.initial_broker_registration_timeout_ms).max(session_ms + session_ms / 4)
    }

    /// The core of the quorum.
    #[must_use]
    pub fn quorum(&self) -> CoreId {
        CoreId(self.shards)
    }

    /// The shard that owns a partition.
    #[must_use]
    pub fn owner(&self, key: PartitionKey) -> CoreId {
        self.shared.owners.of(key)
    }

    /// The shard that owns the checkpoint files of a log dir.
    #[must_use]
    pub fn dir_owner(&self, dir: u16) -> CoreId {
        CoreId(dir % self.shards.max(1))
    }
}

/// The cached metadata of a topic.
#[derive(Debug)]
pub struct TopicEntry {
    pub name: Arc<str>,
    pub id: Uuid,
    /// The partition count.
    pub partitions: i32,
    /// The partition count when this run of the broker first saw the topic.
    pub initial_partitions: i32,
    /// All its configs, resolved.
    config: Arc<TopicConfig>,
    /// The validation rules for Produce, as old as `config`. Each request supplies the version and the time.
    pub rules: ValidateRules,
    /// The topic's slot in this core's metrics.
    pub metrics_slot: TopicSlot,
}

impl TopicEntry {
    /// The configs as of the topic's last refresh, for its logs. A decision needs [`Node::topic_config`].
    #[must_use]
    pub fn cached_config(&self) -> &Arc<TopicConfig> {
        &self.config
    }
}

/// One core's view of the node.
pub struct Node {
    pub core: CoreId,
    pub identity: Arc<Identity>,
    pub dirs: LogDirs,
    pub timers: Wheel<Timer>,
    /// The steps that wait for a turn's budget (`budget.rs`): expired timers, and work that continues at
    /// once.
    pub steps: VecDeque<Timer>,
    /// The newest metadata.
    pub image: Arc<Image>,
    /// The image has every ACL that was committed before this run began. Until then only super users are
    /// authorized.
    pub are_acls_loaded: bool,
    /// Grows whenever ACLs or topics change, which voids cached grants.
    pub acl_generation: u64,
    pub audit: audit::Audit,
    /// The last offset of the metadata log in `image`.
    pub metadata_offset: Offset,
    /// `image` is taken to have everything that was committed before this time. Set only with tiered storage.
    pub metadata_current_at: Option<Mono>,
    /// The offset at which features last changed.
    pub features_offset: Offset,
    /// The offset at which subscriptions to clients' metrics last changed.
    pub subscriptions_offset: Offset,
    /// The static config, overlaid with the cluster-wide and per-broker dynamic configs.
    pub layers: Arc<Layers>,
    /// `corelog.slow.request.ms` of `layers`, in nanoseconds.
    pub slow_request_ns: u64,
    /// Seeded at construction.
    pub rng: Rng,
    /// The broker epoch of this run, -1 before registration.
    pub broker_epoch: BrokerEpoch,
    /// Whether consumers are sent to a replica in their rack (`replica.selector.class`).
    pub selects_by_rack: bool,
    pub loggers: Loggers,
    pub authentication: Authentication,
    /// `None` on the quorum's core and in the simulator.
    pub validator: Option<Arc<dyn SecurityValidator>>,
    /// The last listener that the I/O layer has begun to open.
    opening: Option<Endpoint>,
    pub log_limiter: log_limiter::LogLimiter,
    pub slow_disk: SlowDisk,
    pub group_events: group_events::GroupEvents,
    /// Indexed by `ListenerId`: the static listeners, then those added at run time.
    listeners: Vec<Arc<Listener>>,
    pub quotas: Quotas,
    pub metrics: Metrics,
    /// Messages to other cores or to this one. The shard drains them after every event.
    pub outbox: VecDeque<(CoreId, Mesh)>,
    /// Messages that wait for a step (`paced.rs`).
    paced: VecDeque<(CoreId, Mesh)>,
    pub pending_moves: Vec<PendingMove>,
    pub scattered: moves::Scattered,
    /// The shards that the watchdog has found stuck. They get no requests.
    pub stuck_shards: Vec<CoreId>,
    by_name: Map<Arc<str>, Arc<TopicEntry>>,
    by_id: Map<Uuid, Arc<TopicEntry>>,
    /// The config shared by all topics without overrides, which is nearly all topics.
    plain_topic: Arc<TopicConfig>,
    pub stale_topics: StaleTopics,
    next_token: u64,
}

impl Node {
    /// A node that has seen no metadata.
    #[must_use]
    pub fn new(core: CoreId, identity: Arc<Identity>, rng: Rng) -> Self {
        let layers = Layers::resolve(&identity.config, &Props::new(), &Props::new());
        let plain_topic = Arc::new(TopicConfig::resolve(&layers, &Props::new()));
        Self {
            core,
            dirs: LogDirs::new(&identity.dirs),
            quotas: Quotas::new(
                core,
                Window::new(
                    layers.settings.read("quota.window.num"),
                    layers.settings.read("quota.window.size.seconds"),
                ),
                identity.config.quotas.clone(),
            ),
            timers: Wheel::default(),
            steps: VecDeque::new(),
            metadata_current_at: None,
            selects_by_rack: layers
                .settings
                .read::<Option<String>>("replica.selector.class")
                .is_some_and(|class| class.ends_with(".RackAwareReplicaSelector")),
            metrics: Metrics::default(),
            image: Arc::new(Image::empty()),
            are_acls_loaded: false,
            acl_generation: 0,
            audit: audit::Audit::default(),
            metadata_offset: Offset::NONE,
            features_offset: Offset::NONE,
            subscriptions_offset: Offset::NONE,
            slow_request_ns: slow_request_ns(&layers),
            layers: Arc::new(layers),
            listeners: identity.listeners.iter().cloned().map(Arc::new).collect(),
            rng,
            broker_epoch: BrokerEpoch::NONE,
            loggers: Loggers::default(),
            authentication: Authentication::new(core, &identity),
            validator: None,
            opening: None,
            log_limiter: log_limiter::LogLimiter::default(),
            slow_disk: SlowDisk::default(),
            group_events: group_events::GroupEvents::default(),
            outbox: VecDeque::new(),
            paced: VecDeque::new(),
            pending_moves: Vec::new(),
            scattered: moves::Scattered::default(),
            stuck_shards: Vec::new(),
            by_name: Map::default(),
            by_id: Map::default(),
            plain_topic,
            stale_topics: StaleTopics::default(),
            next_token: 0,
            identity,
        }
    }

    /// The listener that a connection came in on.
    #[must_use]
    pub fn listener(&self, id: ListenerId) -> &Arc<Listener> {
        &self.listeners[usize::from(id.0)]
    }

    /// Registers a listener that was opened at run time. It is advertised only if the static config has it.
    pub fn listens(&mut self, id: ListenerId, name: &str) {
        let of_file = self.identity.listeners.iter().find(|listener| listener.name == name);
        let opening = self.opening.as_ref().filter(|endpoint| endpoint.name == name);
        let listener = of_file.cloned().unwrap_or_else(|| Listener {
            name: name.to_owned(),
            kind: ListenerKind::Broker,
            protocol: opening.map_or(SecurityProtocol::Plaintext, |endpoint| endpoint.protocol),
            advertised: None,
        });
        let place = usize::from(id.0);
        assert!(place <= self.listeners.len(), "listener ids are consecutive");
        if place == self.listeners.len() {
            self.listeners.push(Arc::new(listener));
        } else {
            self.listeners[place] = Arc::new(listener);
        }
    }

    /// A token never given out before on this core.
    pub fn token(&mut self, issuer: Issuer) -> Token {
        self.next_token += 1;
        Token::new(issuer, self.next_token)
    }

    #[inline]
    #[must_use]
    pub fn is_stuck(&self, shard: CoreId) -> bool {
        !self.stuck_shards.is_empty() && self.stuck_shards.contains(&shard)
    }

    pub fn set_stuck(&mut self, shard: CoreId, is_stuck: bool) {
        self.stuck_shards.retain(|other| *other != shard);
        self.stuck_shards.extend(is_stuck.then_some(shard));
    }

    /// Queues a message for a core, which may be this one.
    pub fn send(&mut self, to: CoreId, message: Mesh) {
        self.outbox.push_back((to, message));
    }

    /// Whether the log dir accepts no new replicas (`cordoned.log.dirs`, KIP-1066). Always false for older
    /// metadata versions.
    #[must_use]
    pub fn is_cordoned(&self, dir: u16) -> bool {
        let is_known = self.image.metadata_version().has_cordoned_log_dirs();
        let path = &self.identity.dirs[usize::from(dir)].path;
        let names = || self.layers.settings.read::<Vec<String>>("cordoned.log.dirs");
        is_known && names().iter().any(|name| name == "*" || is_same_log_dir(path, name.as_ref()))
    }

    #[must_use]
    pub fn topic_named(&self, name: &str) -> Option<&Arc<TopicEntry>> {
        self.by_name.get(name)
    }

    #[must_use]
    pub fn topic(&self, id: Uuid) -> Option<&Arc<TopicEntry>> {
        self.by_id.get(&id)
    }

    /// A topic's configs in the current image, even if the topic is stale.
    #[must_use]
    pub fn topic_config(&self, id: Uuid) -> Option<Arc<TopicConfig>> {
        let topic = self.by_id.get(&id)?;
        Some(if self.stale_topics.contains(id) {
            self.config_of(&topic.name)
        } else {
            Arc::clone(&topic.config)
        })
    }

    /// Applies a metadata update. Returns the existing topics whose configs may have changed. If there are
    /// many, most of them are left in `stale_topics`.
    pub fn publish(&mut self, published: &MetadataUpdate) -> Vec<Arc<TopicEntry>> {
        self.image = Arc::clone(&published.image);
        let is_first = std::mem::replace(&mut self.metadata_offset, published.offset) == Offset::NONE;
        // A shard's first image already has all ACLs committed before startup. The quorum's core also sees
        // older images, so it sets this flag itself.
        self.are_acls_loaded |= self.core != self.identity.quorum();
        let delta = &published.delta;
        self.acl_generation += u64::from(!delta.acls.is_empty() || !delta.topics.is_empty());
        self.authentication.tokens.publish(&self.image, delta);
        if delta.features {
            self.features_offset = published.offset;
        }
        if !delta.quotas.is_empty() {
            self.quotas.changed(&self.image);
        }
        let mut all = false;
        let mut changed: Vec<Uuid> = Vec::new();
        for resource in &delta.configs {
            match resource.kind {
                ResourceKind::TOPIC => changed.extend(self.topic_named(&resource.name).map(|topic| topic.id)),
                ResourceKind::BROKER => all |= self.is_of_this_broker(resource),
                ResourceKind::CLIENT_METRICS => self.subscriptions_offset = published.offset,
                _ => {}
            }
        }
        if all {
            let expiration_ms = |node: &Self| node.layers.settings.read::<i32>("producer.id.expiration.ms");
            let before = (Arc::clone(&self.plain_topic), expiration_ms(self));
            self.layers = Arc::new(Layers::of_image(&self.identity.config, &self.image));
            self.slow_request_ns = slow_request_ns(&self.layers);
            self.plain_topic = Arc::new(TopicConfig::resolve(&self.layers, &Props::new()));
            if before != (Arc::clone(&self.plain_topic), expiration_ms(self)) {
                changed.clear();
                if self.by_id.len() > self.identity.slices.step_count {
                    self.stale_topics.insert_all(&self.image);
                } else {
                    changed.extend(self.by_id.keys());
                }
            }
            if is_first {
                self.configure_authentication();
            }
        }
        if changed.len() > self.identity.slices.step_count {
            self.stale_topics.extend(std::mem::take(&mut changed));
        }
        for topic in &delta.topics {
            if topic.kind == TopicChange::Deleted {
                if let Some(entry) = self.by_id.remove(&topic.topic.id) {
                    self.metrics.topics.leave(entry.metrics_slot);
                    self.stale_topics.remove(entry.id);
                }
                // A recreated topic may already have this name.
                if self.by_name.get(&topic.topic.name).is_some_and(|entry| entry.id == topic.topic.id) {
                    self.by_name.remove(&topic.topic.name);
                }
                continue;
            }
            // A change of leaders or replicas leaves the entry as it is.
            let partitions = topic.topic.partitions.len() as i32;
            if self.by_id.get(&topic.topic.id).is_none_or(|known| known.partitions != partitions) {
                let entry = self.entry(&topic.topic.name, topic.topic.id, partitions);
                self.insert(entry);
            }
        }
        if !self.stale_topics.is_empty() {
            // The coordinators read their topics' limits in this turn.
            let internal =
                INTERNAL_TOPICS.iter().filter_map(|name| self.by_name.get(*name)).map(|topic| topic.id);
            // A smaller ISR must be measured against the new `min.insync.replicas`.
            let urgent = internal.chain(delta.topics.iter().map(|topic| topic.topic.id));
            changed.extend(urgent.filter(|id| self.stale_topics.remove(*id)));
        }
        changed.into_iter().filter_map(|id| self.resolve(id)).collect()
    }

    /// Applies the current configs to a topic if it is stale. Returns its new entry.
    pub fn refresh(&mut self, id: Uuid) -> Option<Arc<TopicEntry>> {
        self.by_id.get(&id)?;
        self.stale_topics.remove(id).then(|| self.resolve(id))?
    }

    fn resolve(&mut self, id: Uuid) -> Option<Arc<TopicEntry>> {
        let old = self.by_id.get(&id)?;
        Some(self.insert(self.entry(&old.name, old.id, old.partitions)))
    }

    fn is_of_this_broker(&self, resource: &Resource) -> bool {
        resource.name.is_empty() || *resource == Resource::broker(self.identity.id)
    }

    fn config_of(&self, name: &str) -> Arc<TopicConfig> {
        match self.image.topic_config(name) {
            Some(own) => Arc::new(TopicConfig::effective(&self.layers, name, own)),
            None if name == metadata::topics::REMOTE_LOG_METADATA_TOPIC => {
                Arc::new(TopicConfig::effective(&self.layers, name, &Props::new()))
            }
            None => Arc::clone(&self.plain_topic),
        }
    }

    fn entry(&self, name: &Arc<str>, id: Uuid, partitions: i32) -> TopicEntry {
        let config = self.config_of(name);
        let target = config.codec().map(|codec| match config.codec_level(codec) {
            Some(level) => Compression::with_level(codec, level),
            None => Compression::new(codec),
        });
        let rules = ValidateRules {
            batch_size_max: config.max_message_bytes.max(0) as usize,
            record_size_max: config.max_decompressed_message_bytes,
            compacted: config.is_compacted(),
            timestamp_type: config.timestamp_type(),
            timestamp_before_ms_max: config.message_timestamp_before_max_ms,
            timestamp_after_ms_max: config.message_timestamp_after_max_ms,
            target,
            now: Timestamp(0),
            ..ValidateRules::default()
        };
        let metrics_slot = TopicSlot::default();
        let known = self.by_id.get(&id).map(|known| known.initial_partitions);
        let initial_partitions = known.filter(|count| *count > 0).unwrap_or(partitions);
        TopicEntry { name: Arc::clone(name), id, partitions, initial_partitions, config, rules, metrics_slot }
    }

    fn insert(&mut self, mut entry: TopicEntry) -> Arc<TopicEntry> {
        entry.metrics_slot = match self.by_id.get(&entry.id) {
            Some(known) => known.metrics_slot,
            None => self.metrics.topics.enter(&entry.name),
        };
        let entry = Arc::new(entry);
        self.by_id.insert(entry.id, Arc::clone(&entry));
        self.by_name.insert(Arc::clone(&entry.name), Arc::clone(&entry));
        entry
    }
}

fn slow_request_ns(layers: &Layers) -> u64 {
    Mono(0).after_ms(metadata::config::slow_requests::threshold_ms(&layers.originals)).0
}
