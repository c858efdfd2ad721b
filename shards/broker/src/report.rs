//! The reports that a core sends to the admin server, which runs on its own thread.
//!
//! A [`ReportRequest`] is read-only and completes at once. Large results come in slices with a cursor, so no
//! report stalls a core, however many partitions, topics and groups it has.

use std::net::SocketAddr;
use std::sync::Arc;

pub use coordinator::groups::RebalanceCounts;
pub use coordinator::positions;
use metadata::image::Image;
use protocol::{ApiKey, BrokerId, LeaderEpoch, Mono, Offset, Timestamp};
use security::sasl::client::Method;
use security::sasl::external::Mechanisms;

use crate::messages::ids::{ConnId, CoreId, PartitionKey};
pub use crate::messages::quota::{QuotaKind, QuotaReport};
use crate::messages::series::Series;
use crate::messages::telemetry::ClientAttributes;
pub use crate::messages::volume::{RequestCounts, Volume};
use crate::metrics::{
    ApiCounts, FaultCounts, Histogram, LoadTimes, Metrics, RejectedCounts, ReplicationCounts, ShareCounts,
    TopicCounts,
};
pub use crate::node::group_events::GroupEvent;
pub use crate::node::log_dirs::log_dir_name;
use crate::node::{Identity, Node};
pub use crate::timing::cause::{OngoingStall, PendingRequest};
pub use crate::timing::slow::{
    Cause, DiskOperation, EventLoop, NAME_SIZE_MAX, SlowRequest, Stage, Task, Times, Work,
};
pub use coordinator::log::EventKind as GroupEventKind;

/// The most entries in one slice, which is one step of a turn (`budget.rs`).
pub const SLICE_COUNT: usize = 256;
/// The most quota entities in all slices together.
const QUOTAS_COUNT_MAX: usize = 4096;

/// A query from the admin server to a core.
#[derive(Clone, Debug)]
pub enum ReportRequest {
    /// A liveness check of the event loop.
    Alive,
    /// The core's metrics and state.
    Core,
    /// Topic metrics, starting at this slot.
    Topics(usize),
    /// The state of these partitions, at most [`SLICE_COUNT`] of them.
    Partitions(Vec<PartitionKey>),
    /// Group counts by type and state.
    Groups(GroupsFrom),
    /// Client telemetry, starting after this connection.
    Clients(Option<ConnId>),
    /// The recent log events of this group.
    GroupEvents(Arc<str>),
    /// The committed offsets and subscriptions of groups.
    Positions(PositionsFrom),
    /// How this broker reaches the others.
    Brokers,
    /// The worst requests of the last seconds whose `number` is above this one.
    SlowRequests(u64),
    /// The requests that are slow at this time and have not ended.
    PendingRequests(Mono),
    /// The operations that the shard has in flight at this time for these partitions, and for checkpoints.
    OngoingStalls(Mono, Vec<PartitionKey>),
    /// The open connections, starting after this one.
    Connections(Option<ConnId>),
    /// The usage of quotas, starting at this entity. It is the node's, so every shard reports the same.
    Quotas(usize),
}

/// The partition of `__consumer_offsets` at which a slice starts, and the cursor in it.
pub type PositionsFrom = Option<(PartitionKey, positions::Cursor)>;

/// The cursor for counting groups: a partition of `__consumer_offsets` and the last counted group id.
pub type GroupsFrom = Option<(PartitionKey, Option<Arc<str>>)>;

/// Each variant responds to the [`ReportRequest`] of the same name.
pub enum Report {
    Alive,
    Core(Box<CoreReport>),
    /// The entry without a name has the counts of deleted and unknown topics.
    Topics {
        rows: Vec<(Option<Arc<str>>, TopicCounts)>,
        next: Option<usize>,
    },
    /// Includes only open and offline partitions.
    Partitions(Vec<PartitionReport>),
    /// `next` is `None` in the last slice.
    Groups {
        rows: Vec<GroupCount>,
        offsets: u64,
        next: GroupsFrom,
    },
    /// `next` is `None` in the last slice.
    Clients {
        rows: Vec<ClientReport>,
        next: Option<ConnId>,
    },
    /// Oldest first.
    GroupEvents(Vec<GroupEvent>),
    /// `next` is `None` in the last slice.
    Positions {
        slice: positions::Positions,
        next: PositionsFrom,
    },
    Brokers(Box<BrokersReport>),
    /// The first slice, by number.
    SlowRequests(Vec<Arc<SlowRequest>>),
    /// `count` includes those that are not listed.
    PendingRequests {
        rows: Vec<PendingRequest>,
        count: usize,
    },
    OngoingStalls(Vec<OngoingStall>),
    /// `next` is `None` in the last slice.
    Connections {
        rows: Vec<ConnectionReport>,
        next: Option<ConnId>,
    },
    /// `next` is `None` in the last slice.
    Quotas {
        rows: Vec<QuotaReport>,
        next: Option<usize>,
    },
}

/// An open connection of a client or of another node.
#[derive(Clone, Debug)]
pub struct ConnectionReport {
    pub client_id: String,
    pub principal: String,
    pub address: SocketAddr,
    pub listener: String,
    /// Empty if the client has sent none.
    pub software_name: String,
    pub software_version: String,
    pub is_follower: bool,
    pub connected_at: Timestamp,
    /// This and the following are totals since `connected_at`.
    pub volume: Volume,
    /// Includes the responses that have been unread for too long.
    pub slow_requests: u64,
    pub throttled_ms: u64,
    /// The quotas that apply to it, with the usage of their whole entities.
    pub quotas: Vec<QuotaReport>,
}

/// What a connection to another broker needs, apart from TLS.
pub struct BrokersReport {
    pub image: Arc<Image>,
    /// `inter.broker.listener.name`
    pub listener: String,
    /// `None` without SASL.
    pub login: Option<(Method, Mechanisms)>,
}

/// A core's metrics and state.
#[derive(Clone)]
pub struct CoreReport {
    /// By listener.
    pub authentications: Vec<crate::metrics::AuthenticationCounts>,
    /// Only the APIs that have received a request.
    pub apis: Vec<(ApiKey, ApiCounts)>,
    /// How long syncs of logs took, in microseconds.
    pub syncs: Histogram,
    /// See [`Metrics`].
    pub share_loads: Histogram,
    /// From the quorum leader's append to the commit.
    pub commit_times_us: Histogram,
    /// The replica fetchers' requests to each leader that this shard follows.
    pub fetches_by_leader: Vec<(BrokerId, u64)>,
    /// The fetches that each open window allows, by the broker at its other end: a leader or a follower.
    pub windows: Vec<(BrokerId, usize)>,
    /// See [`Metrics`].
    pub fetches_expired: u64,
    /// See [`Metrics`].
    pub produces_expired: u64,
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
    pub expired: crate::metrics::ExpiredWaits,
    pub latency: crate::metrics::LatencyCounts,
    /// `corelog.slow.request.ms`
    pub slow_request_ms: i64,
    /// The offline log dirs, as indexes into `log.dirs`.
    pub failed_dirs: Vec<u16>,
    /// The cordoned log dirs, as indexes into `log.dirs`.
    pub cordoned_dirs: Vec<u16>,
    /// For each log dir, what waits at its device's gate.
    pub device_loads: Vec<crate::node::disk_budget::DeviceLoad>,
    /// The core's current metadata.
    pub image: Arc<Image>,
    pub shard: Option<ShardReport>,
    pub quorum: Option<QuorumReport>,
    /// Set on the quorum's core, if the watchdog is on.
    pub watchdog: Option<WatchdogReport>,
}

#[derive(Clone, Debug)]
pub struct WatchdogReport {
    pub shards: Vec<UnitReport>,
    /// In the order of `log.dirs`.
    pub dirs: Vec<UnitReport>,
    /// The replicas that it keeps out of the ISR.
    pub suspended_count: usize,
    pub resignations_count: u64,
}

/// The health of a shard or a log dir.
#[derive(Clone, Copy, Debug)]
pub struct UnitReport {
    pub is_stuck: bool,
    pub is_on_probation: bool,
}

/// How long the coordinators of each kind took to load their partitions.
#[derive(Clone, Copy, Default, Debug)]
pub struct CoordinatorLoads {
    pub transaction: LoadTimes,
    pub group: LoadTimes,
    pub share: LoadTimes,
}

/// A shard's coordinators of one kind, by state.
#[derive(Clone, Copy, Default, Debug)]
pub struct CoordinatorCounts {
    pub loading: u64,
    pub active: u64,
}

/// The replicated bytes of throttled replicas.
#[derive(Clone, Copy, Default, Debug)]
pub struct ThrottledBytes {
    pub sent: u64,
    pub received: u64,
}

/// The metrics that only shards have.
#[derive(Clone, Copy, Default, Debug)]
pub struct ShardReport {
    pub tail: crate::metrics::TailCounts,
    pub scrub: crate::metrics::ScrubCounts,
    pub moves: crate::metrics::MoveCounts,
    /// Fetch sessions (KIP-227).
    pub fetch_sessions: u64,
    /// Partitions cached in fetch sessions.
    pub fetch_session_partitions: u64,
    /// Fetch sessions evicted from the cache.
    pub fetch_session_evictions: u64,
    /// Fetches that were served without a session for their number of partitions.
    pub fetch_session_limit_excesses: u64,
    /// Snapshots of idle partitions that did not fit in their cache.
    pub idle_partition_drops: u64,
    /// Client instances with a telemetry subscription (KIP-714).
    pub telemetry_instances: u64,
    /// Pushes rejected with UNKNOWN_SUBSCRIPTION_ID.
    pub telemetry_unknown_subscriptions: u64,
    /// Series dropped because one client had too many, or because they cannot be exported.
    pub telemetry_left_out: u64,
    /// Series dropped because the memory budget was exhausted.
    pub telemetry_over_capacity: u64,
    /// How often quota usage went untracked because the meter limit was reached.
    pub quotas_uncounted: u64,
    pub cleaner: CleanerReport,
    pub remote_reads: RemoteReadsReport,
    pub loads: CoordinatorLoads,
    pub share_writes: LoadTimes,
    pub rebalances: RebalanceCounts,
    pub share_coordinators: CoordinatorCounts,
    /// The metrics of share sessions and share-partitions.
    pub share: ShareCounts,
    pub throttled_bytes: ThrottledBytes,
    /// `transaction.max.timeout.ms`
    pub transaction_timeout_ms_max: u64,
    /// Followed partitions with a lasting fetch error.
    pub failed_partitions: u64,
}

/// A shard's log cleaner metrics.
#[derive(Clone, Copy, Default, Debug)]
pub struct CleanerReport {
    /// When the cleaner last began to search for a log to compact.
    pub looked_at: Option<Timestamp>,
    /// The highest dirty ratio that this search found.
    pub dirtiest_ratio: f64,
    /// The total bytes that the cleaner has read and written.
    pub moved_bytes: u64,
    /// The input size of the last compaction, in bytes.
    pub last_before: u64,
    /// The output size of the last compaction, in bytes.
    pub last_after: u64,
    /// The duration of the last compaction, including throttling.
    pub last_ms: u64,
    /// The offset map utilization of the last compaction.
    pub last_key_percent: u64,
}

/// A client's latest telemetry.
pub struct ClientReport {
    pub traits: Arc<ClientAttributes>,
    pub series: Arc<Series>,
    /// The time of the last PushTelemetry.
    pub pushed_at: Mono,
}

/// This node's view of the metadata quorum.
#[derive(Clone, Debug)]
pub struct QuorumReport {
    /// As `quorum-state` and DescribeQuorum have it.
    pub leader: Option<BrokerId>,
    /// When a fetch from a leader last succeeded. `leader` names a dead one until another is elected.
    pub leader_contact: Option<Mono>,
    /// The newest epoch.
    pub epoch: LeaderEpoch,
    /// The node's Raft role, as Kafka's metrics name it.
    pub state: &'static str,
    /// The exclusive end of the committed records.
    pub high_watermark: Offset,
    /// Exclusive.
    pub log_end: Offset,
    /// The leader epoch of the last batch.
    pub log_end_epoch: LeaderEpoch,
    /// The count of voters.
    pub voters: u64,
    /// The candidate that this node voted for in this epoch. A leader has voted for itself.
    pub vote: Option<BrokerId>,
    /// Whether a voter change is uncommitted.
    pub has_uncommitted_voters: bool,
    /// The last snapshot that this run has written: when, and how many bytes.
    pub snapshot: Option<(Timestamp, u64)>,
    /// Snapshots that this run has read.
    pub snapshots_read: u64,
    /// The count of new leaders observed in this run.
    pub leaders_seen: u64,
    /// Requests that the controller has rejected because of its backlog of uncommitted records.
    pub backlog_rejections: u64,
    /// Brokers whose short session has timed out at this controller.
    pub early_fencings: u64,
    /// Whether this node is the active controller.
    pub is_active: bool,
    pub counts: RaftCounts,
}

/// Totals of this run for the metadata log, and for the Raft requests that this node sends.
#[derive(Clone, Copy, Default, Debug)]
pub struct RaftCounts {
    /// Records appended as the leader.
    pub appended_records: u64,
    /// Records appended as a follower or an observer.
    pub fetched_records: u64,
    /// Batches that were appended as the leader and then committed, and the sum of the times in between.
    pub commits: u64,
    pub commit_time_us: u64,
    /// The times for which no leader was known, and the start of the current one.
    pub elections: LoadTimes,
    pub leaderless_since: Option<Mono>,
    pub requests: u64,
    pub responses: u64,
    /// Both sizes exclude headers.
    pub request_bytes: u64,
    pub response_bytes: u64,
}

/// The state of one replica.
#[derive(Clone, Default, Debug)]
pub struct PartitionReport {
    pub topic: Arc<str>,
    pub partition: i32,
    /// An index into `log.dirs`.
    pub dir: u16,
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
    /// The count of log segments.
    pub segments: u64,
    /// `retention.bytes`
    pub retention_bytes: i64,
    /// Whether this broker is the leader.
    pub is_led: bool,
    /// Whether the log dir is offline. If the log could not be opened, nothing else is known about it.
    pub is_offline: bool,
    /// The replica count, without those that a reassignment is adding.
    pub replicas: i32,
    /// The size of the ISR.
    pub isr: i32,
    /// `min.insync.replicas`, capped at the replica count.
    pub min_isr: i32,
    /// Whether replicas are being added or removed.
    pub is_reassigned: bool,
    /// For a follower: the leader's id, and the lag behind the leader's high watermark.
    pub lag: Option<(i32, i64)>,
    /// The count of producer state entries.
    pub producers: u64,
    /// Producer state entries evicted at `corelog.producers.max`.
    pub producers_dropped: u64,
    /// The count of corrupt ranges in the log.
    pub holes: u64,
    /// The dirty bytes, if the log is uncleanable.
    pub uncleanable_bytes: Option<u64>,
    /// Set for a tiered partition that this broker leads.
    pub remote: Option<RemoteReport>,
}

/// A partition's remote tier.
#[derive(Clone, Copy, Default, Debug)]
pub struct RemoteReport {
    /// Whether its metadata has been read to the end.
    pub is_loaded: bool,
    /// The segments whose copy has finished.
    pub segments: u64,
    pub size_bytes: u64,
    pub copy_lag: Backlog,
    pub delete_lag: Backlog,
    /// The size of the local segments after the last copied offset, including the active one.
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

/// The count of groups with one type and state, both named as in ListGroups.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GroupCount {
    /// `classic` or `consumer`.
    pub kind: &'static str,
    pub state: &'static str,
    pub count: u64,
}

impl CoreReport {
    /// Fills in the fields that all cores have.
    #[must_use]
    pub fn of(node: &Node) -> Box<Self> {
        let Metrics { syncs, fetches_expired, produces_expired, closed_without_response, .. } = &node.metrics;
        let dirs = 0..node.identity.dirs.len() as u16;
        Box::new(Self {
            apis: node.metrics.apis().map(|(key, api)| (key, node.metrics.whole(key, api))).collect(),
            syncs: syncs.clone(),
            share_loads: node.metrics.share_loads.clone(),
            commit_times_us: node.metrics.commit_times_us.clone(),
            fetches_by_leader: Vec::new(),
            windows: Vec::new(),
            fetches_expired: *fetches_expired,
            produces_expired: *produces_expired,
            replication: node.metrics.replication,
            follower_fetches: node.metrics.whole(ApiKey::Fetch, &node.metrics.follower_fetches),
            closed_without_response: *closed_without_response,
            authorizer: node.identity.config.authorizer.as_ref().map(|_| node.audit.counts()),
            authentications: node.metrics.authentications.clone(),
            faults: node.metrics.faults,
            rejected: node.metrics.rejected,
            expired: node.metrics.expired,
            latency: node.metrics.latency,
            slow_request_ms: (node.slow_request_ns / 1_000_000) as i64,
            failed_dirs: dirs.clone().filter(|dir| node.dirs.is_failed(*dir)).collect(),
            device_loads: node.identity.dirs.iter().map(|dir| dir.budget.load()).collect(),
            cordoned_dirs: dirs.filter(|dir| node.is_cordoned(*dir)).collect(),
            image: Arc::clone(&node.image),
            shard: None,
            quorum: None,
            watchdog: None,
        })
    }
}

impl Report {
    /// One slice of a shard's quota entities, starting at `from`.
    #[must_use]
    pub fn quotas(node: &Node, from: usize) -> Self {
        let now = node.identity.shared.loads.turn_began(node.core).unwrap_or_default();
        let rows: Vec<_> = node.quotas.report(now, from).take(SLICE_COUNT).collect();
        let next =
            Some(from + SLICE_COUNT).filter(|next| rows.len() == SLICE_COUNT && *next < QUOTAS_COUNT_MAX);
        Self::Quotas { rows: rows.into_iter().flatten().collect(), next }
    }

    /// One slice of topic metrics, starting at slot `from`.
    #[must_use]
    pub fn topics(node: &Node, from: usize) -> Self {
        let topics = &node.metrics.topics;
        let rows = topics.from(from, SLICE_COUNT).map(|(name, counts)| (name.cloned(), counts)).collect();
        let next = from + SLICE_COUNT;
        Self::Topics { rows, next: (next < topics.slots_count()).then_some(next) }
    }
}

/// Builds the report requests for all replicas of this broker, grouped by owning shard and split into slices.
#[must_use]
pub fn partition_report_requests(image: &Image, identity: &Identity) -> Vec<(CoreId, ReportRequest)> {
    let mut slices: Vec<Vec<PartitionKey>> = vec![Vec::new(); usize::from(identity.shards)];
    let mut requests = Vec::new();
    let own = image.partitions().filter(|(_, _, partition)| partition.replicas.contains(&identity.id));
    for (topic, partition, _) in own {
        let key = PartitionKey { topic: topic.id, partition };
        // The quorum's image may have replicas that are not placed yet. No shard has them, and a lookup would
        // place them by the hash.
        let Some(core) = identity.shared.owners.assigned(key) else { continue };
        let slice = &mut slices[usize::from(core.0)];
        slice.push(key);
        if slice.len() == SLICE_COUNT {
            requests.push((core, ReportRequest::Partitions(std::mem::take(slice))));
        }
    }
    let rest = (0..).map(CoreId).zip(slices).filter(|(_, slice)| !slice.is_empty());
    requests.extend(rest.map(|(core, slice)| (core, ReportRequest::Partitions(slice))));
    requests
}
