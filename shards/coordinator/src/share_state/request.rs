//! The requests to a share coordinator and its responses: one share-partition of the APIs 83 to 87.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use protocol::{ErrorCode, Uuid};

/// A partition as one share group consumes it.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct SharePartitionKey {
    pub group: Arc<str>,
    pub topic: Uuid,
    pub partition: i32,
}

impl SharePartitionKey {
    /// Reads the key of a FindCoordinator. The group id may contain colons.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.rsplitn(3, ':');
        let partition = parts.next()?.parse().ok()?;
        let topic = Uuid::parse(parts.next()?)?;
        let group = parts.next().filter(|group| !group.trim().is_empty())?;
        Some(Self { group: group.into(), topic, partition })
    }
}

/// The coordinator key, whose hash selects the partition of `__share_group_state`.
impl fmt::Display for SharePartitionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.group, self.topic, self.partition)
    }
}

/// A range of offsets with the same delivery state and delivery count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateBatch {
    pub first_offset: i64,
    pub last_offset: i64,
    /// 0 available, 2 acknowledged, 3 archiving, 4 archived. Acquired (1) is never stored.
    pub delivery_state: i8,
    pub delivery_count: i16,
}

impl StateBatch {
    /// Kafka's states are 0 (available) to 4 (archived). Its leaders cannot load a partition with another.
    pub(super) fn is_valid(&self) -> bool {
        (0..=self.last_offset).contains(&self.first_offset)
            && self.delivery_count >= 0
            && (0..=4).contains(&self.delivery_state)
    }
}

/// Maps a slice of state batches to a vector of another type with the same fields. Each message schema
/// generates its own state batch type.
#[macro_export]
macro_rules! state_batches {
    ($batches:expr => $($to:ident)::+) => {
        $batches
            .iter()
            .map(|batch| $($to)::+ {
                first_offset: batch.first_offset,
                last_offset: batch.last_offset,
                delivery_state: batch.delivery_state,
                delivery_count: batch.delivery_count,
            })
            .collect()
    };
}

/// The stored state of a share-partition, or a change of it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartitionState {
    pub state_epoch: i32,
    pub leader_epoch: i32,
    /// The share-partition start offset; -1 until the partition leader has determined it.
    pub start_offset: i64,
    /// How many offsets from `start_offset` on are acknowledged or archived; -1 if unknown.
    pub delivery_complete_count: i32,
    pub batches: Vec<StateBatch>,
}

impl Default for PartitionState {
    fn default() -> Self {
        Self {
            state_epoch: 0,
            leader_epoch: 0,
            start_offset: -1,
            delivery_complete_count: -1,
            batches: Vec::new(),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Request {
    pub key: SharePartitionKey,
    pub operation: Operation,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Operation {
    /// Replaces the state with an empty one.
    Initialize {
        state_epoch: i32,
        start_offset: i64,
    },
    /// Returns the state epoch, the start offset and the batches, and fences older leaders.
    Read {
        leader_epoch: i32,
    },
    /// Merges these batches into the state.
    Write(PartitionState),
    Delete,
    /// Returns the state without its batches, or the default if there is none.
    ReadSummary,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Response {
    pub error: ErrorCode,
    pub message: Option<Cow<'static, str>>,
    /// The default, except for a successful `Read` or `ReadSummary`.
    pub state: PartitionState,
}

impl Response {
    #[must_use]
    pub fn ok(state: PartitionState) -> Self {
        Self { error: ErrorCode::None, message: None, state }
    }

    #[must_use]
    pub fn error(error: ErrorCode) -> Self {
        let message = match error {
            ErrorCode::FencedLeaderEpoch => "The leader epoch is older than the stored one.",
            ErrorCode::FencedStateEpoch => "The state epoch is older than the stored one.",
            ErrorCode::UnknownTopicOrPartition => "The topic or the partition does not exist.",
            ErrorCode::NotCoordinator => "This broker is not the share coordinator of the partition.",
            ErrorCode::CoordinatorLoadInProgress => "The share coordinator is loading.",
            ErrorCode::CoordinatorNotAvailable => "The share coordinator is not available.",
            ErrorCode::ClusterAuthorizationFailed => "Cluster authorization failed.",
            _ => error.name(),
        };
        Self { error, message: Some(message.into()), state: PartitionState::default() }
    }

    pub(super) fn invalid(message: &'static str) -> Self {
        Self { message: Some(message.into()), ..Self::error(ErrorCode::InvalidRequest) }
    }
}
