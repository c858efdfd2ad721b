//! What a core tells whoever looks at the node: the admin plane, on a thread of its own.
//!
//! A [`ReportRequest`] is answered at once and changes nothing. What there may be much of is told in slices, each of which says where the
//! next one begins; so no look holds a core up, however many partitions, topics and groups it has.

use std::path::Path;
use std::sync::Arc;

pub use coordinator::positions;
use metadata::image::Image;
use protocol::{ApiKey, BrokerId, LeaderEpoch, Mono, Offset, Timestamp};
use security::sasl::client::Method;
use security::sasl::external::Mechanisms;

use crate::messages::ids::{ConnId, CoreId, PartitionKey};
use crate::messages::series::Series;
use crate::messages::telemetry::ClientAttributes;
use crate::metrics::{
    ApiCounts, FaultCounts, Histogram, LoadTimes, Metrics, RejectedCounts, ReplicationCounts, ShareCounts,
    TopicCounts,
};
pub use crate::node::group_events::GroupEvent;
use crate::node::{Identity, Node};

/// Rows that are told at once at most.
pub const SLICE_COUNT: usize = 256;

/// What a core can be asked.
#[derive(Clone, Debug)]
pub enum ReportRequest {
    /// Whether it takes its turns.
    Alive,
    /// Its counts, and how it stands.
    Core,
    /// What it has counted of topics, from this place on.
    Topics(usize),
    /// How these partitions of its stand, of which [`SLICE_COUNT`] are looked at.
    Partitions(Vec<PartitionKey>),
    /// How many groups there are in which state.
    Groups(GroupsFrom),
    /// What clients have told of themselves, behind that connection.
    Clients(Option<ConnId>),
    /// The recent log events of this group.
    GroupEvents(Arc<str>),
    /// The committed offsets and subscriptions of groups.
    Positions(PositionsFrom),
    /// How this broker reaches the others.
    Brokers,
}

/// The partition of `__consumer_offsets` at which a slice starts, and the place in it.
pub type PositionsFrom = Option<(PartitionKey, positions::Cursor)>;

/// Behind which group the next are counted: the partition of `__consumer_offsets`, and its name.
pub type GroupsFrom = Option<(PartitionKey, Option<Arc<str>>)>;

/// The answer.
pub enum Report {
    /// To `Alive`.
    Alive,
    /// To `Core`.
    Core(Box<CoreReport>),
    /// To `Topics`. The row without a name has what belongs to no topic that is there.
    Topics { rows: Vec<(Option<Arc<str>>, TopicCounts)>, next: Option<usize> },
    /// To `Partitions`: of those that are open, or cannot be.
    Partitions(Vec<PartitionReport>),
    /// To `Groups`; without `next` there are no more.
    Groups { rows: Vec<GroupCount>, offsets: u64, next: GroupsFrom },
    /// To `Clients`; without `next` there are no more.
    Clients { rows: Vec<ClientReport>, next: Option<ConnId> },
    /// To `GroupEvents`, from the oldest on.
    GroupEvents(Vec<GroupEvent>),
    /// To `Positions`; without `next` there are no more.
    Positions { slice: positions::Positions, next: PositionsFrom },
    /// To `Brokers`.
    Brokers(Box<BrokersReport>),
}

/// What a connection to another broker needs, apart from TLS.
pub struct BrokersReport {
    pub image: Arc<Image>,
    /// `inter.broker.listener.name`
    pub listener: String,
    /// `None` without SASL.
    pub login: Option<(Method, Mechanisms)>,
}

/// A core's counts, and how it stands.
pub struct CoreReport {
    /// By listener.
    pub authentications: Vec<crate::metrics::AuthenticationCounts>,
    /// Of the APIs that were asked for.
    pub apis: Vec<(ApiKey, ApiCounts)>,
    /// How long syncs of logs took, in microseconds.
    pub syncs: Histogram,
    /// See [`Metrics`].
    pub share_loads: Histogram,
    /// See [`Metrics`].
    pub fetches_expired: u64,
    /// See [`Metrics`].
    pub produces_expired: u64,
    /// Of leaders and followers.
    pub replication: ReplicationCounts,
    /// See [`Metrics`].
    pub follower_fetches: ApiCounts,
    /// See [`Metrics`].
    pub closed_without_response: u64,
    /// `None` without an authorizer.
    pub authorizer: Option<crate::metrics::AuthorizerCounts>,
    /// See [`Metrics`].
    pub faults: FaultCounts,
    /// See [`Metrics`].
    pub rejected: RejectedCounts,
    /// The log dirs that are out of service, by their places in `log.dirs`.
    pub failed_dirs: Vec<u16>,
    /// Those in which nothing new is to lie.
    pub cordoned_dirs: Vec<u16>,
    /// The metadata that it has.
    pub image: Arc<Image>,
    /// What only a shard has.
    pub shard: Option<ShardReport>,
    /// What only the quorum's core has.
    pub quorum: Option<QuorumReport>,
}

/// What only a shard has.
#[derive(Clone, Copy, Default, Debug)]
pub struct ShardReport {
    pub moves: crate::metrics::MoveCounts,
    /// Fetch sessions (KIP-227).
    pub fetch_sessions: u64,
    /// Partitions in them.
    pub fetch_session_partitions: u64,
    /// Sessions that gave way to others.
    pub fetch_session_evictions: u64,
    /// Clients that tell of themselves.
    pub telemetry_instances: u64,
    /// Messages of such clients for other subscriptions than those that hold.
    pub telemetry_unknown_subscriptions: u64,
    /// Series of theirs that are not shown: too many of one client, or nothing that can be shown.
    pub telemetry_left_out: u64,
    /// Others that were not kept, for want of room.
    pub telemetry_over_capacity: u64,
    /// Uses of a quota that were not counted, for want of room.
    pub quotas_uncounted: u64,
    /// What it has compacted.
    pub cleaner: CleanerReport,
    pub remote_reads: RemoteReadsReport,
    /// See [`Metrics`].
    pub loads: [LoadTimes; 3],
    pub share_writes: LoadTimes,
    /// Of consumer, share and streams groups.
    pub rebalances: [u64; 3],
    /// Share coordinators that are loading, and that are active.
    pub share_coordinators: [u64; 2],
    /// Of share sessions and share-partitions.
    pub share: ShareCounts,
    /// Bytes of throttled replicas: sent, received, and copied between log dirs.
    pub throttled_bytes: [u64; 3],
    /// `transaction.max.timeout.ms`
    pub transaction_timeout_ms_max: u64,
}

/// What a core has compacted.
#[derive(Clone, Copy, Default, Debug)]
pub struct CleanerReport {
    /// When it last began to look for something to be compacted.
    pub looked_at: Option<Timestamp>,
    /// What part of the dirtiest log it found then had not been compacted, of what may be.
    pub dirtiest_ratio: f64,
    /// Bytes that it has read and written for that, ever.
    pub moved_bytes: u64,
    /// Of the last log that was compacted: bytes of what was copied, and of the copies.
    pub last_before: u64,
    /// See above.
    pub last_after: u64,
    /// How long it took, in milliseconds, with the rests for what may be moved in a second.
    pub last_ms: u64,
    /// How full its keys have made the memory for them, in per cent.
    pub last_key_percent: u64,
}

/// What a client has told of itself.
pub struct ClientReport {
    /// Who it is.
    pub traits: Arc<ClientAttributes>,
    /// What it measures.
    pub series: Arc<Series>,
    /// When it has told that.
    pub pushed_at: Mono,
}

/// How the node stands in the quorum.
#[derive(Clone, Debug)]
pub struct QuorumReport {
    /// As `quorum-state` and DescribeQuorum have it.
    pub leader: Option<BrokerId>,
    /// The newest epoch.
    pub epoch: LeaderEpoch,
    /// Kafka's word for what this node is in it.
    pub state: &'static str,
    /// What is committed.
    pub high_watermark: Offset,
    /// Exclusive.
    pub log_end: Offset,
    /// Of the last batch.
    pub log_end_epoch: LeaderEpoch,
    /// Those that may vote.
    pub voters: u64,
    /// Whom it has voted for in this epoch: itself where it leads.
    pub vote: Option<BrokerId>,
    /// Whether the voters have changed, and that is not committed.
    pub has_uncommitted_voters: bool,
    /// The last snapshot that this run has written: when, and how many bytes.
    pub snapshot: Option<(Timestamp, u64)>,
    /// Snapshots that this run has read.
    pub snapshots_read: u64,
    /// How often the quorum has got a leader in this run, as far as this node has seen.
    pub leaders_seen: u64,
    /// Requests that the controller has refused since too much was uncommitted.
    pub backlog_refusals: u64,
    /// Whether the controller leads here.
    pub is_active: bool,
}

/// How a partition stands.
#[derive(Clone, Default, Debug)]
pub struct PartitionReport {
    /// Its topic's name.
    pub topic: Arc<str>,
    /// Its number.
    pub partition: i32,
    /// Its log dir, by its place in `log.dirs`.
    pub dir: u16,
    /// Where its log begins.
    pub log_start: Offset,
    /// Exclusive.
    pub log_end: Offset,
    pub high_watermark: Offset,
    /// How far the last stable offset is behind the high watermark.
    pub stable_lag: i64,
    /// When the producer of its oldest open transaction last wrote.
    pub oldest_transaction: Option<Timestamp>,
    /// Bytes of records.
    pub size_bytes: u64,
    /// Files of records.
    pub segments: u64,
    /// `retention.bytes`
    pub retention_bytes: i64,
    /// Whether this broker leads it.
    pub is_led: bool,
    /// Whether its log dir is out of service. Of a log that could not even be opened nothing else is known.
    pub is_offline: bool,
    /// How many replicas there are to be, without those that a reassignment is adding.
    pub replicas: i32,
    /// How many are in sync.
    pub isr: i32,
    /// How many have to be, as far as there are so many.
    pub min_isr: i32,
    /// Whether replicas are being added or removed.
    pub is_reassigned: bool,
    /// Of a follower: its leader, and how far its log ends before that one's high watermark.
    pub lag: Option<(i32, i64)>,
    /// Producers that are remembered.
    pub producers: u64,
    /// Producers that were forgotten for want of room.
    pub producers_dropped: u64,
    /// Ranges of its log that cannot be read.
    pub holes: u64,
    /// Bytes that were to be compacted, of a log that cannot be.
    pub uncleanable_bytes: Option<u64>,
    /// Of a tiered partition that this broker leads.
    pub remote: Option<RemoteReport>,
}

/// A partition's remote tier.
#[derive(Clone, Copy, Default, Debug)]
pub struct RemoteReport {
    /// Whether its metadata has been read to the end.
    pub is_loaded: bool,
    /// Those whose copy has finished.
    pub segments: u64,
    pub size_bytes: u64,
    pub copy_lag: Backlog,
    pub delete_lag: Backlog,
    /// Of the local segments after the last copied offset, the active one included.
    pub uncopied_bytes: u64,
    /// Negative for no limit.
    pub local_retention_bytes: i64,
}

/// Reads of one partition that wait for remote storage: fetches, and searches of ListOffsets.
#[derive(Clone, Copy, Default, Debug)]
pub struct RemoteReadsReport {
    pub pending_fetches: u64,
    pub pending_searches: u64,
    pub expired_fetches: u64,
    pub expired_searches: u64,
}

/// Segments that wait to be copied or deleted.
#[derive(Clone, Copy, Default, Debug)]
pub struct Backlog {
    pub segments: u64,
    pub bytes: u64,
}

/// From the sizes of the segments.
impl FromIterator<u32> for Backlog {
    fn from_iter<I: IntoIterator<Item = u32>>(sizes: I) -> Self {
        let add = |sum: Self, size| Self { segments: sum.segments + 1, bytes: sum.bytes + u64::from(size) };
        sizes.into_iter().fold(Self::default(), add)
    }
}

/// How many groups of a kind are in a state; both as ListGroups names them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GroupCount {
    /// `classic` or `consumer`.
    pub kind: &'static str,
    /// The state.
    pub state: &'static str,
    /// How many.
    pub count: u64,
}

impl CoreReport {
    /// What every core has.
    #[must_use]
    pub fn of(node: &Node) -> Box<Self> {
        let Metrics { syncs, fetches_expired, produces_expired, closed_without_response, .. } = &node.metrics;
        let dirs = 0..node.identity.dirs.len() as u16;
        Box::new(Self {
            apis: node.metrics.apis().map(|(key, api)| (key, node.metrics.whole(key, api))).collect(),
            syncs: syncs.clone(),
            share_loads: node.metrics.share_loads.clone(),
            fetches_expired: *fetches_expired,
            produces_expired: *produces_expired,
            replication: node.metrics.replication,
            follower_fetches: node.metrics.whole(ApiKey::Fetch, &node.metrics.follower_fetches),
            closed_without_response: *closed_without_response,
            authorizer: node.identity.config.authorizer.as_ref().map(|_| node.audit.counts()),
            authentications: node.metrics.authentications.clone(),
            faults: node.metrics.faults,
            rejected: node.metrics.rejected,
            failed_dirs: dirs.clone().filter(|dir| node.dirs.is_failed(*dir)).collect(),
            cordoned_dirs: dirs.filter(|dir| node.is_cordoned(*dir)).collect(),
            image: Arc::clone(&node.image),
            shard: None,
            quorum: None,
        })
    }
}

impl Report {
    /// What is counted of topics, from a place on.
    #[must_use]
    pub fn topics(node: &Node, from: usize) -> Self {
        let topics = &node.metrics.topics;
        let rows = topics.from(from, SLICE_COUNT).map(|(name, counts)| (name.cloned(), counts)).collect();
        let next = from + SLICE_COUNT;
        Self::Topics { rows, next: (next < topics.slots_count()).then_some(next) }
    }
}

/// A log dir as Kafka names it to clients and in metrics: absolute, and without a slash at its end.
#[must_use]
pub fn log_dir_name(path: &Path) -> String {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf());
    path.components().as_path().display().to_string()
}

/// The questions after all partitions of a broker, each for the core that owns them and with no more than a slice of them.
#[must_use]
pub fn partition_report_requests(image: &Image, identity: &Identity) -> Vec<(CoreId, ReportRequest)> {
    let mut slices: Vec<Vec<PartitionKey>> = vec![Vec::new(); usize::from(identity.shards)];
    let mut questions = Vec::new();
    let own = image.partitions().filter(|(_, _, partition)| partition.replicas.contains(&identity.id));
    for (topic, partition, _) in own {
        let key = PartitionKey { topic: topic.id, partition };
        // The quorum's image may have replicas that are not placed yet. No shard has them, and a lookup would place them by the hash.
        let Some(core) = identity.owners.assigned(key) else { continue };
        let slice = &mut slices[usize::from(core.0)];
        slice.push(key);
        if slice.len() == SLICE_COUNT {
            questions.push((core, ReportRequest::Partitions(std::mem::take(slice))));
        }
    }
    let rest = (0..).map(CoreId).zip(slices).filter(|(_, slice)| !slice.is_empty());
    questions.extend(rest.map(|(core, slice)| (core, ReportRequest::Partitions(slice))));
    questions
}
