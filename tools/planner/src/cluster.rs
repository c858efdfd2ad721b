//! The planner's input: a description of the cluster, and the goals. Any values are accepted.

use std::collections::BTreeSet;

use crate::plan::Reason;

/// As in the Admin API.
pub type BrokerId = i32;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// A broker that only a partition names counts as fenced and unregistered.
    pub brokers: Vec<Broker>,
    pub topics: Vec<Topic>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Broker {
    pub id: BrokerId,
    /// The brokers without a rack count as one rack. Rack repair waits until every target has a rack.
    pub rack: Option<String>,
    pub state: BrokerState,
    /// Its online log dirs. If there are none, its space is unknown and sets no limit.
    pub dirs: Vec<LogDir>,
    /// For how long it has had a failed log dir. It then gets replicas only as a repair, since the dir may
    /// return with those that were rebuilt elsewhere.
    pub failed_dir_for_ms: Option<u64>,
    /// All its log dirs are cordoned, so controllers reject a replica list that names it (KIP-1066).
    pub cordoned: bool,
    /// Controllers reject a replica list that names it, and it is in no rack.
    pub unregistered: bool,
}

/// Only an active broker gets replicas and leaderships, and only active brokers are evened out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BrokerState {
    #[default]
    Active,
    /// It has handed over its leaderships for maintenance.
    Drained,
    /// It is stopped or shutting down.
    Fenced { for_ms: u64 },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogDir {
    pub path: String,
    /// Of the volume. 0 means unknown, and sets no limit.
    pub total_bytes: u64,
    pub usable_bytes: u64,
    /// It gets no replicas (KIP-1066). A broker whose dirs are all cordoned is not evened out.
    pub cordoned: bool,
    /// The used space that is no replica's and is not about to be freed, such as strays or another program's.
    pub other_bytes: u64,
    /// Its volume also holds another log dir, so a move between the two would not change how full it is.
    pub shares_volume: bool,
    /// The log dirs of a broker that seem to share a volume all have the index of one of them.
    pub volume: Option<usize>,
}

/// From this disk limit on, `LogDir::volume` is ignored. Unlike 100, it still cancels a move to a full disk.
pub const SEPARATE_DISKS_PERCENT: u8 = 99;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    pub internal: bool,
    /// ACLs forbid the throttle of its moves, so none of its replicas is copied.
    pub forbidden: bool,
    pub partitions: Vec<Partition>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    pub index: i32,
    /// `None` if the partition is offline.
    pub leader: Option<BrokerId>,
    /// In the order of the metadata, so with those that a reassignment adds and removes.
    pub replicas: Vec<Replica>,
    /// A partition with a reassignment in flight is never moved, and counts as if it had finished.
    pub adding: Vec<BrokerId>,
    pub removing: Vec<BrokerId>,
    /// What each replica writes, if it has been measured.
    pub bytes_per_second: Option<u64>,
    /// What a burst adds to that. A plan shows it, and no move is made for it.
    pub burst_bytes_per_second: u64,
    /// The part of a replica that retention does not give back by itself. `None` is all of it. Bytes are
    /// levelled by this, and space is counted by the whole size.
    pub retained_bytes: Option<u64>,
    /// It has moved recently. It does not move for load, and is the last choice for evening out counts.
    pub pinned: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replica {
    pub broker: BrokerId,
    pub in_sync: bool,
    /// It is in a failed log dir of a running broker.
    pub offline: bool,
    /// Local bytes, or 0 if unknown. A new replica is expected to grow to the partition's largest.
    pub size_bytes: u64,
    /// An index into the broker's `dirs`.
    pub dir: Option<usize>,
    /// A move to another log dir that is in flight. It is treated like a reassignment in flight.
    pub future: Option<FutureReplica>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FutureReplica {
    pub dir: usize,
    pub size_bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Goals {
    /// The brokers to empty.
    pub leaving: Vec<BrokerId>,
    /// Replaces the replicas of a broker that has been fenced for this long.
    pub replace_fenced_after_ms: Option<u64>,
    /// Replaces the replicas in a log dir that failed this long ago.
    pub replace_offline_after_ms: Option<u64>,
    /// A running broker is emptied even if partitions are then in fewer racks.
    pub allow_rack_loss: bool,
    /// Levels load when a broker or log dir is this far above the mean. `None` evens out only counts.
    pub load_margin_percent: Option<u16>,
    /// The reasons of the moves that are left of an earlier plan. This one finishes levelling those kinds of
    /// load, although the margin is kept by now.
    pub unfinished: BTreeSet<Reason>,
    /// No move fills a disk past this, and a disk above it is relieved.
    pub disk_percent_max: u8,
    /// What a full disk is relieved to. Evening out fills no disk past this.
    pub disk_percent_target: u8,
    pub scope: Scope,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Every rule.
    All,
    /// Copies only replicas of leaving and dead brokers and of failed log dirs, then evens out leaders.
    Evacuate,
    /// Copies replicas only to this broker, until it has its share, then evens out leaders. It skips
    /// under-replicated partitions instead of waiting for them.
    Fill(BrokerId),
}

impl Default for Goals {
    fn default() -> Self {
        Self {
            leaving: Vec::new(),
            replace_fenced_after_ms: None,
            replace_offline_after_ms: Some(0),
            allow_rack_loss: false,
            load_margin_percent: Some(20),
            unfinished: BTreeSet::new(),
            disk_percent_max: 80,
            disk_percent_target: 75,
            scope: Scope::All,
        }
    }
}
