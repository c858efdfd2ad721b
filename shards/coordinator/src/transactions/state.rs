//! The state of a transactional id, and its transitions.
//!
//! A transition returns a new value, which the caller stores and writes. Kafka also has the states `Dead` and
//! `PrepareEpochFence`, which never appear in a log: here the first is a tombstone and the second is part of
//! a transition.
//!
//! ```text
//! Empty --add--> Ongoing --decide--> PrepareCommit or PrepareAbort --complete--> Complete{Commit,Abort}
//!   ^  \                                  ^                                        |    |    |
//!   |   `--------decide (empty)-----------+----------------------------------------'    |    `-add-> Ongoing
//!   `--renew, rotate--------------------------------------------------------------------'
//! ```

use std::collections::{BTreeMap, BTreeSet};

use protocol::transaction::transaction_log::{PartitionsSchema, TransactionLogKey, TransactionLogValue};
use protocol::{ErrorCode, ProducerEpoch, ProducerId, Timestamp};

use super::Record;

/// A producer id is exhausted at this epoch. The next epoch is reserved for fencing.
const EPOCH_LAST: ProducerEpoch = ProducerEpoch(i16::MAX - 1);

/// Marks a two-phase commit transaction (KIP-939), which never times out.
pub const NO_TIMEOUT_MS: i32 = i32::MAX;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum State {
    Empty,
    Ongoing,
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
}

#[derive(Clone, PartialEq, Debug)]
pub struct Transaction {
    pub state: State,
    pub producer_id: ProducerId,
    /// The producer id before the last transition. A producer that missed a rotation still sends it.
    pub previous_producer_id: ProducerId,
    /// Replaces an exhausted producer id when the transaction completes.
    pub next_producer_id: ProducerId,
    /// -1 until the first InitProducerId.
    pub producer_epoch: ProducerEpoch,
    /// The epoch before the last bump. It is stored from `transaction.version` 1 on (KAFKA-20357).
    pub last_producer_epoch: ProducerEpoch,
    /// The producer's own EndTxn decided the last transaction. It is not stored in the log.
    pub is_ended_by_producer: bool,
    /// This state was read from the log, and no request of its producer has changed it since.
    pub is_loaded: bool,
    pub timeout_ms: i32,
    /// The transaction's partitions; once it is prepared, only those that still lack their marker.
    pub partitions: BTreeMap<String, BTreeSet<i32>>,
    pub started: Timestamp,
    pub updated: Timestamp,
    /// The client's transaction version. From 2 on, every EndTxn bumps the epoch (KIP-890).
    pub version: i16,
}

impl State {
    /// Indexed by the state's number in the log.
    const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// Kafka's name for the state.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
        }
    }

    /// Whether Kafka has a state of that name.
    #[must_use]
    pub fn is_known(name: &str) -> bool {
        matches!(name, "Dead" | "PrepareEpochFence") || Self::ALL.iter().any(|state| state.name() == name)
    }

    /// Whether there is no transaction.
    #[must_use]
    pub fn is_idle(self) -> bool {
        matches!(self, Self::Empty | Self::CompleteCommit | Self::CompleteAbort)
    }

    /// Whether the outcome is decided, while markers may still be pending.
    #[must_use]
    pub fn is_prepared(self) -> bool {
        matches!(self, Self::PrepareCommit | Self::PrepareAbort)
    }
}

impl Transaction {
    /// The state of a new transactional id. It has no epoch until [`Self::renewed`].
    #[must_use]
    pub fn new(producer_id: ProducerId) -> Self {
        Self {
            state: State::Empty,
            producer_id,
            previous_producer_id: ProducerId::NONE,
            next_producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
            last_producer_epoch: ProducerEpoch::NONE,
            is_ended_by_producer: false,
            is_loaded: false,
            timeout_ms: 0,
            partitions: BTreeMap::new(),
            started: Timestamp::NONE,
            updated: Timestamp::NONE,
            version: 0,
        }
    }

    /// Whether the epochs of the producer id are exhausted.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        is_last(self.producer_epoch)
    }

    /// The wall-clock deadline; `None` unless the transaction is ongoing and has a timeout.
    #[must_use]
    pub fn expires(&self) -> Option<Timestamp> {
        let is_limited = self.state == State::Ongoing && self.timeout_ms != NO_TIMEOUT_MS;
        is_limited.then(|| Timestamp(self.started.0.saturating_add(self.timeout_ms.into())))
    }

    /// Whether the producer rotates to this id once all markers are written. It may learn the id earlier.
    #[must_use]
    pub fn rotates_to(&self, producer_id: ProducerId) -> bool {
        self.state.is_prepared() && producer_id != ProducerId::NONE && producer_id == self.next_producer_id
    }

    /// Whether the partition is part of the transaction.
    #[must_use]
    pub fn has(&self, topic: &str, partition: i32) -> bool {
        self.partitions.get(topic).is_some_and(|partitions| partitions.contains(&partition))
    }

    fn step(&self, state: State, now: Timestamp) -> Self {
        Self { partitions: self.partitions.clone(), ..self.step_without_partitions(state, now) }
    }

    fn step_without_partitions(&self, state: State, now: Timestamp) -> Self {
        Self {
            state,
            previous_producer_id: self.producer_id,
            is_loaded: false,
            updated: now,
            partitions: BTreeMap::new(),
            ..*self
        }
    }

    fn reinitialize(&self, timeout_ms: i32, now: Timestamp) -> Self {
        assert!(self.state.is_idle(), "a producer is only reinitialized between transactions");
        Self { timeout_ms, started: Timestamp::NONE, ..self.step_without_partitions(State::Empty, now) }
    }

    /// Bumps the epoch. If the producer sends the previous epoch (KIP-360), it has missed a response and gets
    /// the current epoch again.
    pub fn renewed(
        &self,
        expected: Option<ProducerEpoch>,
        timeout_ms: i32,
        now: Timestamp,
    ) -> Result<Self, ErrorCode> {
        if self.is_exhausted() {
            return Err(ErrorCode::UnknownServerError);
        }
        let mut step = self.reinitialize(timeout_ms, now);
        match expected {
            Some(epoch) if epoch != self.producer_epoch && self.producer_epoch != ProducerEpoch::NONE => {
                if epoch != self.last_producer_epoch {
                    return Err(ErrorCode::ProducerFenced);
                }
            }
            _ => {
                step.producer_epoch = next(self.producer_epoch);
                step.last_producer_epoch = expected.map_or(ProducerEpoch::NONE, |_| self.producer_epoch);
            }
        }
        Ok(step)
    }

    /// Switches to a new producer id.
    #[must_use]
    pub fn rotated(
        &self,
        producer_id: ProducerId,
        expected: Option<ProducerEpoch>,
        timeout_ms: i32,
        now: Timestamp,
    ) -> Self {
        Self {
            producer_id,
            producer_epoch: ProducerEpoch(0),
            last_producer_epoch: expected.map_or(ProducerEpoch::NONE, |_| self.producer_epoch),
            ..self.reinitialize(timeout_ms, now)
        }
    }

    /// Adds partitions, and starts the transaction if it is not ongoing.
    #[must_use]
    pub fn with(&self, partitions: BTreeMap<String, BTreeSet<i32>>, version: i16, now: Timestamp) -> Self {
        assert!(!self.state.is_prepared(), "a prepared transaction cannot add partitions");
        let mut step = self.step(State::Ongoing, now);
        step.version = version;
        if self.state != State::Ongoing {
            step.started = now;
        }
        if step.partitions.is_empty() {
            return Self { partitions, ..step };
        }
        for (topic, added) in partitions {
            step.partitions.entry(topic).or_default().extend(added);
        }
        step
    }

    /// Moves to PrepareCommit or PrepareAbort. From version 2 on, the transaction may be empty.
    #[must_use]
    pub fn decided(
        &self,
        is_committed: bool,
        version: i16,
        next_producer_id: ProducerId,
        now: Timestamp,
    ) -> Self {
        assert!(!self.state.is_prepared(), "nothing is decided twice");
        assert!(self.state == State::Ongoing || version >= 2, "an empty transaction needs its own epoch");
        let mut step = self.step(if is_committed { State::PrepareCommit } else { State::PrepareAbort }, now);
        if self.state != State::Ongoing {
            step.started = now;
        }
        if version >= 2 {
            step.last_producer_epoch = self.producer_epoch;
            step.producer_epoch = next(self.producer_epoch);
        }
        Self { version, next_producer_id, is_ended_by_producer: true, ..step }
    }

    /// Moves to PrepareAbort and bumps the epoch, which fences the producer.
    #[must_use]
    pub fn fenced(&self, version: i16, next_producer_id: ProducerId, now: Timestamp) -> Self {
        let mut step = self.decided(false, version, next_producer_id, now);
        if version < 2 {
            step.producer_epoch = next(self.producer_epoch);
            step.last_producer_epoch = ProducerEpoch::NONE;
        }
        Self { is_ended_by_producer: false, is_loaded: self.is_loaded, ..step }
    }

    /// Moves to CompleteCommit or CompleteAbort, after all markers are written.
    #[must_use]
    pub fn completed(&self, now: Timestamp) -> Self {
        let state = match self.state {
            State::PrepareCommit => State::CompleteCommit,
            State::PrepareAbort => State::CompleteAbort,
            _ => unreachable!("only a prepared transaction can be completed"),
        };
        let mut step = self.step_without_partitions(state, now);
        if self.version >= 2 && self.next_producer_id != ProducerId::NONE {
            step.producer_id = self.next_producer_id;
            step.producer_epoch = ProducerEpoch(0);
        }
        Self { next_producer_id: ProducerId::NONE, is_loaded: self.is_loaded, ..step }
    }

    /// Returns `None` for a state number that Kafka does not write.
    #[must_use]
    pub fn from_value(value: TransactionLogValue<'static>) -> Option<Self> {
        let state = *State::ALL.get(usize::try_from(value.transaction_status).ok()?)?;
        let mut partitions = BTreeMap::<_, BTreeSet<_>>::new();
        let topics = value.transaction_partitions.into_iter().flatten();
        for topic in topics.filter(|topic| state != State::Empty && !topic.partition_ids.is_empty()) {
            partitions.entry(topic.topic.into_owned()).or_default().extend(topic.partition_ids);
        }
        Some(Self {
            state,
            producer_id: ProducerId(value.producer_id),
            previous_producer_id: ProducerId(value.previous_producer_id),
            next_producer_id: ProducerId(value.next_producer_id),
            producer_epoch: ProducerEpoch(value.producer_epoch),
            last_producer_epoch: ProducerEpoch(value.last_producer_epoch),
            is_ended_by_producer: false,
            is_loaded: true,
            timeout_ms: value.transaction_timeout_ms,
            partitions,
            started: Timestamp(value.transaction_start_timestamp_ms),
            updated: Timestamp(value.transaction_last_update_timestamp_ms),
            version: value.client_transaction_version,
        })
    }

    /// The record in the format for that `transaction.version`. The older format stores only one producer id.
    #[must_use]
    pub fn record(&self, id: &str, version: i16) -> Record {
        let partitions = self.partitions.iter().map(|(topic, partitions)| PartitionsSchema {
            topic: topic.clone().into(),
            partition_ids: partitions.iter().copied().collect(),
        });
        let mut value = TransactionLogValue {
            producer_id: self.producer_id.0,
            producer_epoch: self.producer_epoch.0,
            transaction_timeout_ms: self.timeout_ms,
            transaction_status: self.state as i8,
            transaction_partitions: (self.state != State::Empty).then(|| partitions.collect()),
            transaction_last_update_timestamp_ms: self.updated.0,
            transaction_start_timestamp_ms: self.started.0,
            ..TransactionLogValue::default()
        };
        if version >= 1 {
            value.previous_producer_id = self.previous_producer_id.0;
            value.next_producer_id = self.next_producer_id.0;
            value.last_producer_epoch = self.last_producer_epoch.0;
            value.client_transaction_version = self.version;
        }
        let key = TransactionLogKey { transactional_id: id.to_owned().into() };
        Record::Transaction(key, Some(value), version.clamp(0, 1))
    }
}

/// Whether a producer id is exhausted at this epoch.
#[must_use]
pub fn is_last(epoch: ProducerEpoch) -> bool {
    epoch >= EPOCH_LAST
}

fn next(epoch: ProducerEpoch) -> ProducerEpoch {
    ProducerEpoch(epoch.0.saturating_add(1))
}
