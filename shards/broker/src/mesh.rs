//! What cores say to one another.
//!
//! A request that touches partitions is taken apart on its connection's core into one `Ask` per partition, each for the
//! partition's owner, and put together again there from the `Answer`s. `part` is the row of the request throughout. Lanes
//! keep order per ordered pair of cores; a machine may always send, and what finds a lane full waits at its sender.

use std::sync::Arc;

use bytes::BytesMut;
use coordinator::Response;
use coordinator::ask::Marker;
use metadata::controller::Refusal;
use metadata::delta::Delta;
use metadata::image::Image;
use protocol::client::describe_producers::ProducerState;
use protocol::client::fetch::AbortedTransaction;
use protocol::client::produce::BatchIndexAndErrorMessage;
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Mono, Offset, PartitionIndex, Timestamp, Uuid};
use storage::batch::BatchInfo;
use storage::lookup::Outcome;
use storage::producers::Origin;
use storage::{ReadRange, SegmentId};

use crate::api::fetch::session::Loan;
use crate::coordinators::Question;
use crate::coordinators::remote::Errand;
use crate::event::{ConnId, CoreId, Token};
use crate::node::quotas::Used;
use crate::partitions::checkpoints::Entries;
use crate::partitions::reads::FetchAsk;
use crate::partitions::sizes::LogSize;

/// A partition, by its topic's id.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct PartitionKey {
    /// The topic's id.
    pub topic: Uuid,
    /// Which of its partitions.
    pub partition: PartitionIndex,
}

/// A request that waits for partitions, on the core that asks.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct RequestRef {
    /// The connection it came on.
    pub conn: ConnId,
    /// Which request of that connection, counted from 0.
    pub sequence: u32,
}

/// Who asks a partition something. The answer finds them, whoever they are and on whichever core.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Asker {
    /// What asks.
    pub who: Who,
    /// Which of its questions: the row of a request.
    pub row: u32,
    /// The core it is on.
    pub core: CoreId,
}

/// What can ask a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Who {
    /// A client's request: a [`RequestRef`], laid out to take less room.
    Request { conn: ConnId, sequence: u32 },
    /// Another guest of the core; the token names it.
    Guest(Token),
    /// A follower's fetch session, which asks nothing and has watches. `topic` is a number of its own, the row is the partition.
    Session { id: i32, topic: u64 },
}

const _: () = assert!(size_of::<Asker>() == 24);

impl Asker {
    /// A row of a client's request.
    #[must_use]
    pub fn row_of(core: CoreId, RequestRef { conn, sequence }: RequestRef, row: u32) -> Self {
        Self { who: Who::Request { conn, sequence }, row, core }
    }
}

/// A message between cores.
pub enum Mesh {
    /// A question about one partition, for its owner.
    Ask { asker: Asker, key: PartitionKey, ask: Ask },
    /// A question for the coordinator of a partition, on the core that owns that; an `Answer` comes for it too.
    Coordinate { asker: Asker, key: PartitionKey, question: Box<Question> },
    /// What a transaction needs of another broker, for the core that asks itself; an `Answer` comes for it too.
    Errand { asker: Asker, broker: BrokerId, errand: Box<Errand> },
    /// What do these logs of yours take in their log dirs, or all of them? An `Answer` comes for it too.
    Sizes { asker: Asker, wanted: Option<Vec<PartitionKey>> },
    /// The answer to an `Ask`; exactly one comes for each, and to `Ask::Follow` one more with every change.
    Answer { asker: Asker, answer: Answer },
    /// A watch that an `Ask::Fetch` left with the owner fired: ask again. A watch fires once.
    Fired(Asker),
    /// Whoever asked is over: drop its watch on this partition, or what it follows.
    Unwatch { asker: Asker, key: PartitionKey },
    /// A follower's fetch is over, and has told of this high watermark: its watch is its session's from now on.
    KeepWatch { asker: Asker, key: PartitionKey, session: Asker, hw: Offset },
    /// About a fetch session that a client goes on with from another core.
    Loan(Loan),
    /// The metadata log moved: one image for everybody and what changed since the one before.
    Published(Arc<Published>),
    /// What the checkpoint files of a log dir should say of a core's partitions, for the dir's owner.
    Checkpoint(Box<Entries>),
    /// The checkpoint files say what they were to say of a partition, or cannot be written; the token is its core's.
    Checkpointed { token: Token, is_durable: bool },
    /// The broker epoch of this run, for every shard.
    BrokerEpoch(Offset),
    /// The controlled shutdown has reached the point where partitions are to be closed.
    CloseLogs,
    /// All partitions of a core are closed. Goes to every core, behind the core's last entries for its log dirs.
    LogsClosed,
    /// All partitions of the node are closed: write the last checkpoints and the clean marker with this broker epoch.
    CloseDirs(Offset),
    /// The log dirs that a core owns are marked clean.
    DirsClosed,
    /// Everything is closed: stop.
    Stop,
    /// All partitions of a core named by the first image are open; how many.
    LogsOpen(u32),
    /// A partition lies in this log dir, not in the one that the metadata names.
    /// With the offset of the metadata that the sender has.
    Placed(PartitionKey, u16, Offset),
    /// Where partitions are to begin that are not here yet: by topic and number, the log dir.
    Prefer(Arc<[(Arc<str>, i32, u16)]>),
    /// What clients of a core have used of their quotas.
    Used(Vec<Used>),
    /// What throttled replicas of a core have sent as leaders, received as followers, and copied between log dirs.
    Throttled([u64; 3]),
    /// A logger has another level, or the root's.
    LogLevel { logger: u8, level: Option<u8> },
    /// A log dir is out of service; nothing from it is acknowledged any more.
    DirFailed(u16),
    /// A read of cold bytes has met a batch of a partition of yours: the reader's next fetch begins there.
    Learn { key: PartitionKey, outcome: Outcome },
    /// About whose turn it is to compact a log.
    Clean(CleanTurn),
}

const _: () = assert!(size_of::<Mesh>() <= 144);

/// One core at a time compacts a log. Core 0 says which.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CleanTurn {
    /// To core 0: there is a log to be compacted.
    Wanted,
    /// From core 0.
    Given,
    /// To core 0: the log is compacted, or is not going to be.
    Over,
}

/// The metadata at one offset of the metadata log, and what changed.
pub struct Published {
    /// After the change.
    pub image: Arc<Image>,
    /// From the image published before to this one; loading a snapshot is one too.
    pub delta: Delta,
    /// The last offset of the metadata log that the image contains.
    pub offset: Offset,
}

/// A question about one partition.
pub enum Ask {
    /// Append a validated batch. One of a transaction says whose; it waits where the transaction is not known to be open.
    Produce {
        records: BytesMut,
        info: BatchInfo,
        acks: Acks,
        /// How long the client gives the whole request.
        timeout_ms: i32,
        transaction: Option<Arc<Transactional>>,
    },
    /// Append a batch of this node's own, if the partition is still led in that epoch. Answered at once with where it is
    /// to lie; whether it is committed or taken back is told to whoever follows the partition.
    Append { records: BytesMut, epoch: LeaderEpoch, origin: Origin },
    /// Append the end of a transaction. Answered once it is committed.
    Mark { marker: Marker },
    /// Hear of everything that becomes of the partition from now on, whether it is here yet or not.
    Follow,
    /// A batch was refused before it came here; the answer says where the log starts.
    Refused { error: ErrorCode, why: Option<Box<Why>> },
    /// Where the bytes from an offset on lie.
    Fetch(FetchAsk),
    /// A fetch again: where the answer to it said, no sound batch was found. Measured first.
    Damaged { ask: FetchAsk, segment: SegmentId, position: u32 },
    /// ListOffsets: a timestamp or one of the special values.
    Offset {
        timestamp: Timestamp,
        /// What the latest offset is for whoever asks; nothing from there on is found.
        end: ReadEnd,
        /// Not only the leader may answer.
        any_replica: bool,
        leader_epoch: LeaderEpoch,
    },
    /// DeleteRecords: the log is to begin there, or at the high watermark for -1. Answered once that is durable and all live
    /// replicas have followed, or the deadline has passed.
    DeleteRecords { before: Offset, deadline: Mono },
    /// AlterReplicaLogDirs: the log is to lie in this log dir. Answered once a restart would go on with that.
    Move { to: u16 },
    /// OffsetForLeaderEpoch.
    EpochEnd { current: LeaderEpoch, epoch: LeaderEpoch },
    /// DescribeProducers.
    Producers,
}

/// A transactional id, and how its client speaks.
#[derive(PartialEq, Eq, Debug)]
pub struct Transactional {
    /// The id.
    pub id: String,
    /// The version of its Produce requests.
    pub version: i16,
}

impl Transactional {
    /// Whether a Produce itself has its partitions added to the transaction (KIP-890). Older clients have had that done.
    #[must_use]
    pub fn adds_partitions(&self) -> bool {
        self.version >= 12
    }
}

/// When a produce is answered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Acks {
    /// Once the leader has written it; so it is without an answer (`acks=0`) too.
    Leader,
    /// Once all replicas in sync have it, or after so long with REQUEST_TIMED_OUT.
    All { timeout_ms: i32 },
}

/// Up to where somebody may see.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReadEnd {
    /// Consumers that read committed.
    LastStable,
    /// Other consumers.
    HighWatermark,
    /// Replicas and tools.
    LogEnd,
}

/// An answer about one partition.
pub enum Answer {
    /// To `Ask::Produce`.
    Produced {
        error: ErrorCode,
        base_offset: Offset,
        log_append_time: Timestamp,
        log_start: Offset,
        /// What Kafka says beside the code.
        why: Option<Box<Why>>,
    },
    /// To `Ask::Append`: the end of the log behind the batch.
    Planned(Result<Offset, ErrorCode>),
    /// To `Ask::Mark`.
    Marked(ErrorCode),
    /// To whoever follows the partition.
    Changed(Change),
    /// A Produce named the partition again further on: only the later batch counts, and no row comes back for this one.
    Replaced,
    /// To `Ask::Fetch` and `Ask::Damaged`.
    Fetched(Fetched),
    /// To `Ask::Offset`.
    Offset { error: ErrorCode, timestamp: Timestamp, offset: Offset, leader_epoch: LeaderEpoch },
    /// To `Mesh::Coordinate`.
    Group(Box<Response>),
    /// To `Mesh::Sizes`.
    Sizes(Vec<LogSize>),
    /// To `Ask::DeleteRecords`: where the log begins now.
    Deleted { error: ErrorCode, log_start: Offset },
    /// To `Ask::Move`.
    Moved(ErrorCode),
    /// To `Ask::EpochEnd`.
    EpochEnd { error: ErrorCode, leader_epoch: LeaderEpoch, end_offset: Offset },
    /// To `Ask::Producers`. What Kafka says beside the code comes with it.
    Producers(Result<Vec<ProducerState>, Refusal>),
}

/// What becomes of a partition, in the order in which it happens.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change {
    /// This broker leads it, in this epoch; the log ends here.
    Leads { epoch: LeaderEpoch, end: Offset },
    /// This broker leads it no more, or its log is not here.
    Stopped,
    /// Everything before this offset is committed.
    Committed(Offset),
    /// A write has failed: nothing that was planned from this offset on is in the log.
    TakenBack(Offset),
}

/// What a Produce row says beside its code.
#[derive(Debug, Default)]
pub struct Why {
    /// In words.
    pub message: Option<String>,
    /// Records at fault.
    pub records: Vec<BatchIndexAndErrorMessage<'static>>,
}

/// The row of a Fetch answer, with a range of a file in place of records.
pub struct Fetched {
    /// 0 or why not.
    pub error: ErrorCode,
    /// The high watermark.
    pub hw: Offset,
    /// The last stable offset.
    pub lso: Offset,
    /// The log start offset.
    pub log_start: Offset,
    /// What to read, `None` when there is nothing (yet).
    pub plan: Option<ReadRange>,
    /// The client's log has diverged: (epoch, end offset) up to which both agree.
    pub diverging: Option<Box<(LeaderEpoch, Offset)>>,
    /// What it means for a fetch that is ready to wait.
    pub pace: Pace,
    /// Aborted transactions in the range, when the client reads committed.
    pub aborted: Option<Box<[AbortedTransaction]>>,
    /// The log end offset.
    pub end: Offset,
    /// The replica that the client is to read from instead (KIP-392), or -1.
    pub preferred: BrokerId,

    /// What is given of it counts against the leader's throttle.
    pub is_throttled: bool,
}

/// What a row means for a fetch that is ready to wait.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Pace {
    /// Its bytes count, and nothing more will be heard of it.
    Settled,
    /// A watch was left.
    Watching,
    /// It says something that is not to wait, records or not.
    Urgent,
}
