//! The times of a request, and the record of a slow one with its cause.
//!
//! Invariant: text that a client has chosen is at most [`NAME_SIZE_MAX`] bytes and has no control characters.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use protocol::{ApiKey, BrokerId, Timestamp};

pub const NAME_SIZE_MAX: usize = 128;

/// The parts of a request's time, as Kafka has them.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// In the socket, and behind earlier requests of the connection.
    Queue,
    /// Processing on any shard, and waits for the disk.
    Local,
    /// Waits for followers, records, a coordinator, the controller or the remote store.
    Remote,
    /// The throttle time of the response.
    Throttle,
    /// Behind earlier responses, and until the end of the turn.
    ResponseQueue,
    /// Until the socket has taken the last byte.
    Send,
}

/// The time of each [`Stage`], in nanoseconds.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Times(pub [u64; Stage::ALL.len()]);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskOperation {
    Write,
    Sync,
    Read,
}

/// What had the CPU of a busy shard.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Work {
    /// `api` is that of its largest request of the turn, if it had one.
    Client {
        id: Arc<str>,
        address: SocketAddr,
        api: Option<ApiKey>,
    },
    Task(Task),
}

/// The work of a shard that belongs to no one client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Task {
    /// Small requests, of which no connection had a large share.
    Requests,
    Responses,
    Replication,
    Metadata,
    Coordinators,
    Timers,
    Jobs,
    Reports,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EventLoop {
    Shard(u16),
    Quorum,
}

/// Why a request was slow.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Cause {
    /// `dir` is a log dir, named as in DescribeLogDirs.
    Disk {
        dir: Arc<str>,
        operation: DiskOperation,
    },
    /// The last replica that `acks=all`, a coordinator's write or a DeleteRecords waited for.
    Follower(BrokerId),
    /// Retransmissions to that replica.
    Network(BrokerId),
    BusyShard {
        shard: EventLoop,
        work: Work,
    },
    /// The shard was ready and did not run.
    Host {
        shard: EventLoop,
    },
    /// The quota's config key, or what else has throttled the client.
    Quota(&'static str),
    /// The client did not read its responses.
    Client,
    /// `group`, `transaction`, `share` or `controller`.
    Coordinator(&'static str),
    RemoteStore,
    /// The core has not come back from a turn. Why is known only once it does.
    SilentCore(u16),
    Unknown,
}

#[derive(Clone, PartialEq, Debug)]
pub struct SlowRequest {
    /// The core of its connection.
    pub shard: u16,
    /// Counts the slow requests of that core from 1.
    pub number: u64,
    pub ended_at: Timestamp,
    pub api: ApiKey,
    pub version: i16,
    pub client_id: String,
    pub principal: String,
    pub address: SocketAddr,
    pub listener: String,
    /// The partition that it waited for last. For a coordinator, that of the internal topic.
    pub partition: Option<(Arc<str>, i32)>,
    pub times: Times,
    /// The total without the waits that the client asked for, such as a fetch's wait for records.
    pub delay: Duration,
    pub cause: Cause,
}

/// A core's slow requests and long turns.
#[derive(Clone, Copy, Default, Debug)]
pub struct LatencyCounts {
    /// By [`Cause::index`].
    pub slow: [u64; Cause::NAMES.len()],
    /// The minute of the last turn, as its start by the wall clock.
    minute_ms: i64,
    /// In that minute, and in the one before it.
    longest_turns_ns: [u64; 2],
}

const MINUTE_MS: i64 = 60_000;

impl LatencyCounts {
    #[inline]
    pub(crate) fn record_turn(&mut self, now: Timestamp, ns: u64) {
        if now.0.wrapping_sub(self.minute_ms) as u64 >= MINUTE_MS as u64 {
            self.advance(now);
        }
        self.longest_turns_ns[0] = self.longest_turns_ns[0].max(ns);
    }

    /// The longest turn of this minute and the previous one.
    #[must_use]
    pub fn longest_turn(&self, now: Timestamp) -> Duration {
        let mut counts = *self;
        counts.advance(now.max(Timestamp(self.minute_ms)));
        Duration::from_nanos(counts.longest_turns_ns[0].max(counts.longest_turns_ns[1]))
    }

    #[cold]
    fn advance(&mut self, now: Timestamp) {
        let minute_ms = now.0 - now.0.rem_euclid(MINUTE_MS);
        self.longest_turns_ns =
            match minute_ms.saturating_sub(std::mem::replace(&mut self.minute_ms, minute_ms)) {
                0 => self.longest_turns_ns,
                MINUTE_MS => [0, self.longest_turns_ns[0]],
                _ => [0, 0],
            };
    }
}

impl Stage {
    pub const ALL: [Self; 6] =
        [Self::Queue, Self::Local, Self::Remote, Self::Throttle, Self::ResponseQueue, Self::Send];
}

impl Times {
    #[must_use]
    pub fn of(&self, stage: Stage) -> Duration {
        Duration::from_nanos(self.0[stage as usize])
    }

    #[must_use]
    pub fn total(&self) -> Duration {
        Duration::from_nanos(self.0.iter().sum())
    }
}

impl DiskOperation {
    pub const ALL: [Self; 3] = [Self::Write, Self::Sync, Self::Read];

    #[must_use]
    pub fn name(self) -> &'static str {
        ["write", "sync", "read"][self as usize]
    }
}

impl Task {
    pub const ALL: [Self; 8] = [
        Self::Requests,
        Self::Responses,
        Self::Replication,
        Self::Metadata,
        Self::Coordinators,
        Self::Timers,
        Self::Jobs,
        Self::Reports,
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Requests => "requests of many clients",
            Self::Responses => "sending responses",
            Self::Replication => "replication",
            Self::Metadata => "metadata update",
            Self::Coordinators => "coordinators",
            Self::Timers => "timers and log maintenance",
            Self::Jobs => "results of background jobs",
            Self::Reports => "metrics reports",
        }
    }
}

impl Cause {
    /// The names of the causes, by [`Self::index`].
    pub const NAMES: [&'static str; 10] = [
        "disk",
        "follower",
        "busy-shard",
        "host",
        "quota",
        "client",
        "coordinator",
        "remote-store",
        "network",
        "unknown",
    ];

    #[must_use]
    pub fn index(&self) -> usize {
        match self {
            Self::Disk { .. } => 0,
            Self::Follower(_) => 1,
            Self::BusyShard { .. } => 2,
            Self::Host { .. } => 3,
            Self::Quota(_) => 4,
            Self::Client => 5,
            Self::Coordinator(_) => 6,
            Self::RemoteStore => 7,
            Self::Network(_) => 8,
            Self::SilentCore(_) | Self::Unknown => 9,
        }
    }

    #[must_use]
    pub fn name(&self) -> &'static str {
        Self::NAMES[self.index()]
    }
}

impl fmt::Display for EventLoop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shard(shard) => write!(f, "shard {shard}"),
            Self::Quorum => f.write_str("the quorum's loop"),
        }
    }
}

/// Names the culprit.
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Disk { dir, operation } => write!(f, "{} in {dir}", operation.name()),
            Self::Follower(id) => write!(f, "broker {}", id.0),
            Self::Network(id) => write!(f, "retransmissions to broker {}", id.0),
            Self::BusyShard { shard, work: Work::Client { id, address, api } } => {
                api.iter().try_for_each(|api| write!(f, "{} of ", api.name()))?;
                write!(f, "client {id} ({address}) on {shard}")
            }
            Self::BusyShard { shard, work: Work::Task(task) } => {
                write!(f, "{} on {shard}", task.name())
            }
            Self::Host { shard } => write!(f, "{shard} was ready but not running"),
            Self::Quota(name) => f.write_str(name),
            Self::Client => f.write_str("the client does not read its responses"),
            Self::Coordinator("controller") => f.write_str("controller"),
            Self::Coordinator(kind) => write!(f, "{kind} coordinator"),
            Self::RemoteStore => f.write_str("read from the remote store"),
            Self::SilentCore(core) => write!(f, "core {core} does not respond"),
            Self::Unknown => f.write_str("unknown"),
        }
    }
}

/// Makes a name that a client has chosen fit for logs and reports.
#[must_use]
pub fn printable(name: &str) -> String {
    let mut text = String::new();
    for char in name.chars().map(|char| if char.is_control() { '?' } else { char }) {
        if text.len() + char.len_utf8() > NAME_SIZE_MAX {
            break;
        }
        text.push(char);
    }
    text
}
