//! The states of a replica, the data that each owns, and the table of transitions. The head of `lifecycle`
//! has the graph.

use std::path::PathBuf;
use std::sync::Arc;

use protocol::{BrokerId, Mono};

use crate::messages::ids::Requester;
use crate::messages::partition::PartitionRequest;
use crate::node::found::FoundDir;
use crate::partitions::partition::Partition;
use crate::partitions::partition::task_state::Availability;

/// A local replica, from its assignment until its last operation has completed.
pub struct Entry {
    /// The name is still needed after the topic is deleted.
    pub topic: Arc<str>,
    /// Operations that have not ended.
    pub in_flight: u32,
    /// The log dir in which the broker's `ReplicaCounts` has this replica.
    pub counted_dir: Option<u16>,
    /// The destination of a move, from its report to the controller until the log is there. No other log dir
    /// is reported for the replica meanwhile.
    pub reported_dir: Option<u16>,
    state: ReplicaState,
}

/// A `u8` counts the consecutive attempts that have failed in its state.
pub enum ReplicaState {
    /// The log is queued for opening, or backs off.
    Waiting(Box<Unopened>),
    /// A job recovers or creates the log.
    Opening(Box<Unopened>),
    Open(Box<Partition>),
    /// The log is being truncated (`truncation`), and reopens afterwards.
    Truncating(Box<Partition>, u8),
    /// The log could not be opened or truncated, and its log dir is offline.
    Offline(Box<Unopened>),
    /// The log is being closed for shutdown.
    Closing(Box<Partition>),
    /// The replica is no longer assigned here. Its directory is renamed once no operation is in flight.
    Leaving(PathBuf, u8),
}

pub(in crate::partitions) enum Transition {
    Attempt,
    Retry,
    Open(Box<Partition>),
    Fail,
    Truncate,
    Reopen,
    Close,
    Leave(PathBuf),
    Remove,
}

/// What is known of a log that this run has not opened.
#[derive(Default)]
pub struct Unopened {
    /// The node is not ready until this log has opened or failed to open.
    pub is_awaited: bool,
    /// The directory with this partition's name that was found at startup.
    pub found: Option<FoundDir>,
    /// A future replica was found at startup. Its move resumes when the log is open.
    pub has_future: bool,
    /// The quick open has failed, so the log needs a closer check.
    pub is_suspect: bool,
    /// An attempt has failed, for another reason than a deleted topic's directory.
    pub has_failed: bool,
    pub availability: Availability,
    /// For an emptied replica: a partition epoch, and the brokers that have reported an empty log in it.
    pub empty_replicas: (i32, Vec<BrokerId>),
    /// Consecutive attempts that found the directory blocked.
    pub tries_count: u8,
    pub early: Early,
}

/// After this many attempts a warning is logged, and DescribeLogDirs omits the replica.
pub(in crate::partitions) const SILENT_COUNT: u8 = 7;

/// The lifecycle stage of a shard's partitions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(in crate::partitions) enum Stage {
    /// No metadata has come.
    #[default]
    Blank,
    /// The logs of the first metadata image are being opened.
    Starting,
    Running,
    Closing,
    Closed,
}

/// What waits for one log.
#[derive(Default)]
pub struct Early {
    /// The first request's arrival, from which the deadlines count.
    pub since: Option<Mono>,
    /// The fetches to wake.
    pub watches: Vec<Requester>,
    /// In arrival order.
    pub(in crate::partitions) requests: Vec<EarlyRequest>,
}

pub(in crate::partitions) struct EarlyRequest {
    pub until: Mono,
    pub requester: Requester,
    pub request: PartitionRequest,
}

impl Entry {
    pub(in crate::partitions) fn new(topic: Arc<str>, log: Unopened) -> Self {
        let counted_dir = log.found.map(|copy| copy.dir);
        Self {
            topic,
            in_flight: 0,
            counted_dir,
            reported_dir: None,
            state: ReplicaState::Waiting(Box::new(log)),
        }
    }

    pub fn state(&self) -> &ReplicaState {
        &self.state
    }

    /// Returns false if the entry is to be removed. Only `Lifecycle::transition` calls this.
    pub(in crate::partitions) fn apply(&mut self, transition: Transition) -> bool {
        use {ReplicaState as S, Transition as T};
        let needs_files = matches!(transition, T::Truncate | T::Close | T::Remove);
        assert!(!needs_files || self.in_flight == 0, "no operation may still use the log's files");
        let state = std::mem::replace(&mut self.state, S::Leaving(PathBuf::new(), 0));
        self.state = match (state, transition) {
            (S::Waiting(log), T::Attempt) => S::Opening(log),
            (S::Opening(log), T::Retry) => S::Waiting(log),
            (S::Opening(_), T::Open(partition)) | (S::Truncating(partition, _), T::Reopen) => {
                S::Open(partition)
            }
            (S::Waiting(log) | S::Opening(log), T::Fail) => S::Offline(log),
            (S::Truncating(..), T::Fail) => S::Offline(Box::default()),
            (S::Open(partition), T::Truncate) => S::Truncating(partition, 0),
            (S::Open(partition), T::Close) => S::Closing(partition),
            (state, T::Leave(path)) if !matches!(state, S::Leaving(..)) => S::Leaving(path, 0),
            (S::Waiting(_) | S::Offline(_) | S::Closing(_) | S::Leaving(..), T::Remove) => return false,
            _ => unreachable!("a replica of {} takes a transition that its state lacks", self.topic),
        };
        true
    }

    /// The partition, if it serves requests. No operation may start on a log that is closing.
    pub fn open(&mut self) -> Option<&mut Partition> {
        let ReplicaState::Open(partition) = &mut self.state else { return None };
        Some(partition)
    }

    /// The partition, also while its log is being truncated.
    pub fn partition(&mut self) -> Option<&mut Partition> {
        use ReplicaState::{Open, Truncating};
        let (Open(partition) | Truncating(partition, _)) = &mut self.state else { return None };
        Some(partition)
    }

    /// A log that is still to be opened.
    pub fn pending(&self) -> Option<&Unopened> {
        let (ReplicaState::Waiting(log) | ReplicaState::Opening(log)) = &self.state else { return None };
        Some(log)
    }

    /// The log dir in which an empty log is about to be created, unless an attempt has failed.
    pub fn creation_dir(&self) -> Option<u16> {
        let log = self.pending()?;
        self.counted_dir
            .filter(|_| log.found.is_none() && !log.has_failed && log.availability.offline.is_none())
    }

    /// Whether its directory's name has been taken for longer than a deleted topic needs to free it.
    pub fn is_blocked(&self) -> bool {
        self.pending().is_some_and(|log| log.tries_count == SILENT_COUNT)
    }

    pub fn unopened(&mut self) -> Option<&mut Unopened> {
        use ReplicaState::{Offline, Opening, Waiting};
        let (Waiting(log) | Opening(log) | Offline(log)) = &mut self.state else { return None };
        Some(log)
    }

    /// The directory that a removed replica will rename.
    pub fn leaving_path(&mut self) -> Option<&mut PathBuf> {
        let ReplicaState::Leaving(path, _) = &mut self.state else { return None };
        Some(path)
    }

    pub(in crate::partitions) fn tries_count(&mut self) -> &mut u8 {
        match &mut self.state {
            ReplicaState::Waiting(log) => &mut log.tries_count,
            ReplicaState::Truncating(_, count) | ReplicaState::Leaving(_, count) => count,
            _ => unreachable!("a replica of {} backs off in a state that retries nothing", self.topic),
        }
    }

    pub fn availability(&self) -> Option<&Availability> {
        use ReplicaState::{Closing, Leaving, Offline, Open, Opening, Truncating, Waiting};
        match &self.state {
            Waiting(log) | Opening(log) | Offline(log) => Some(&log.availability),
            Open(partition) | Truncating(partition, _) | Closing(partition) => Some(&partition.availability),
            Leaving(..) => None,
        }
    }

    pub(in crate::partitions) fn availability_mut(&mut self) -> Option<&mut Availability> {
        match self.unopened().is_some() {
            true => self.unopened().map(|log| &mut log.availability),
            false => self.partition().map(|partition| &mut partition.availability),
        }
    }
}
