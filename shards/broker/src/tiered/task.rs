//! What the two tasks of a tiered partition, its copier and its expirer, have in common: each is a state
//! machine that returns its next step and receives the outcome. `Tiered` performs the steps, and schedules
//! the tasks.

use std::sync::Arc;

use protocol::{ErrorCode, Mono, Offset};
use storage::jobs::copy::{CheckResult, SegmentCheck};
use storage::log::ClosedSegment;
use storage::names::DirName;
use storage::remote::RemoteLog;
use storage::remote::records::Change;
use storage::store::{SegmentCopy, StoreError, StoreRequest, StoreResult, StoredSegment};

use crate::messages::ids::PartitionKey;
use crate::messages::io::IoResult;
use crate::messages::log::Level;
use crate::metrics::{TopicCounts, TopicSlot};
use crate::turn::Turn;

pub enum Step {
    /// Checks the next part of a segment's batches in a job.
    Check(Box<SegmentCheck>),
    /// Gathers a segment's files in a job.
    Prepare(ClosedSegment, StoredSegment),
    /// Produces to `__remote_log_metadata`, and waits until the index has the changes.
    Write(Vec<Change>),
    /// Sends one or more requests to the remote store. The outcome arrives when all have completed.
    Store(Vec<StoreRequest>),
    /// Raises the log start, durably and on the live followers.
    RaiseLogStart(Offset),
    /// The task has more to do, and yields to other partitions.
    Again,
    /// Nothing to do until the next interval.
    Idle,
    NotBefore(Mono),
    /// Logged, and retried with back-off.
    Failed(String),
}

/// The result of a [`Step`].
pub enum Outcome {
    Checked(IoResult<CheckResult>),
    Prepared(IoResult<SegmentCopy>),
    Written(Result<(), ErrorCode>),
    /// In the order of the requests.
    Stored(Vec<StoreResult>),
    LogStartRaised(ErrorCode),
}

/// A tiered partition, for the duration of one step.
pub struct Context<'a, 't> {
    pub turn: &'a mut Turn<'t>,
    pub key: PartitionKey,
    pub topic: &'a Arc<str>,
    /// This broker's copies that will never be finished. The copier adds them, and the expirer deletes them.
    pub abandoned: &'a mut Vec<StoredSegment>,
}

impl Context<'_, '_> {
    pub fn index(&self) -> &RemoteLog {
        &self.turn.partitions.table.remote_logs[&self.key]
    }

    pub fn counts(&mut self) -> &mut TopicCounts {
        let place =
            self.turn.node.topic(self.key.topic).map_or_else(TopicSlot::default, |topic| topic.metrics_slot);
        self.turn.node.metrics.topics.of(place)
    }

    /// Logs with the partition as the first field. Rate-limited, since many partitions may log the same
    /// message.
    #[track_caller]
    pub fn log(&mut self, level: Level, message: &'static str, fields: &[(&'static str, String)]) {
        let partition = ("partition", DirName::current(self.topic, self.key.partition));
        let fields = || std::iter::once(partition).chain(fields.iter().cloned()).collect();
        self.turn.node.log_limiter.log(self.turn.now.mono, self.turn.effects, level, message, fields);
    }
}

impl Step {
    pub fn write_failed(error: ErrorCode) -> Self {
        Self::Failed(format!("cannot write to __remote_log_metadata: {}", error.name()))
    }

    /// The store has logged the cause.
    pub fn store_failed(error: StoreError) -> Self {
        let reason = match error {
            StoreError::Unavailable | StoreError::Throttled => "the remote store is unavailable",
            StoreError::NotFound => "the remote store lacks an object",
            StoreError::Corrupt | StoreError::CorruptBatch => "an object is corrupt",
            StoreError::Abandoned => "the segment was deleted or cannot be read",
        };
        Self::Failed(reason.to_owned())
    }
}
