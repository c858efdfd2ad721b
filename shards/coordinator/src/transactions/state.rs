//! What the producer with a transactional id is at, and the steps from there to the next.
//!
//! A step is a value made of the one before; who holds it, and when it is written, is not known here. Kafka has two states more,
//! `Dead` and `PrepareEpochFence`, which no log has ever held: here the first is a tombstone and the second part of a step.
//!
//! ```text
//! Empty --add--> Ongoing --decide--> PrepareCommit or PrepareAbort --complete--> CompleteCommit or CompleteAbort
//!   ^  \                                  ^                                        |    |    |
//!   |   `--------decide (abort)-----------+----------------------------------------'    |    `--add--> Ongoing
//!   `--renew, rotate--------------------------------------------------------------------'
//! ```

use std::collections::{BTreeMap, BTreeSet};

use protocol::transaction::transaction_log::{PartitionsSchema, TransactionLogKey, TransactionLogValue};
use protocol::{ErrorCode, ProducerEpoch, ProducerId, Timestamp};

use super::Record;

/// From this epoch on, a producer id gets no further: the one above it is for fencing.
const EPOCH_LAST: ProducerEpoch = ProducerEpoch(i16::MAX - 1);

/// The timeout of who commits in two phases (KIP-939): there is none.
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

/// See the module's comment.
#[derive(Clone, PartialEq, Debug)]
pub struct Transaction {
    pub state: State,
    pub producer_id: ProducerId,
    /// The one before the last step. It differs for who has not heard yet that his id is used up.
    pub previous_producer_id: ProducerId,
    /// Takes the place of an id that is used up, when the transaction is complete.
    pub next_producer_id: ProducerId,
    /// -1 until it is given out.
    pub producer_epoch: ProducerEpoch,
    /// Before the newest one was asked for. Not in the log, as with Kafka.
    pub last_producer_epoch: ProducerEpoch,
    pub timeout_ms: i32,
    /// What the transaction has written to; once it is decided, what is still to be marked.
    pub partitions: BTreeMap<String, BTreeSet<i32>>,
    pub started: Timestamp,
    pub updated: Timestamp,
    /// `transaction.version` as the client has it: from 2 on every end has an epoch of its own (KIP-890).
    pub version: i16,
}

impl State {
    /// All of them, in the order of their numbers in the log.
    const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
    ];

    /// As Kafka names it.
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

    /// Whether it is decided how the transaction ends, and not all of its partitions may know.
    #[must_use]
    pub fn is_prepared(self) -> bool {
        matches!(self, Self::PrepareCommit | Self::PrepareAbort)
    }
}

impl Transaction {
    /// Of an id that nobody has used yet. It has no epoch until it is renewed.
    #[must_use]
    pub fn new(producer_id: ProducerId) -> Self {
        Self {
            state: State::Empty,
            producer_id,
            previous_producer_id: ProducerId::NONE,
            next_producer_id: ProducerId::NONE,
            producer_epoch: ProducerEpoch::NONE,
            last_producer_epoch: ProducerEpoch::NONE,
            timeout_ms: 0,
            partitions: BTreeMap::new(),
            started: Timestamp::NONE,
            updated: Timestamp::NONE,
            version: 0,
        }
    }

    /// Whether its producer id has no epoch left.
    #[must_use]
    pub fn is_exhausted(&self) -> bool {
        is_last(self.producer_epoch)
    }

    /// When its time is over, on the wall clock; never for one that is not under way, or has no timeout.
    #[must_use]
    pub fn expires(&self) -> Option<Timestamp> {
        let is_limited = self.state == State::Ongoing && self.timeout_ms != NO_TIMEOUT_MS;
        is_limited.then(|| Timestamp(self.started.0.saturating_add(self.timeout_ms.into())))
    }

    /// Whether its producer goes on under that id as soon as all partitions are marked. He may have heard of it before.
    #[must_use]
    pub fn rotates_to(&self, producer_id: ProducerId) -> bool {
        self.state.is_prepared() && producer_id != ProducerId::NONE && producer_id == self.next_producer_id
    }

    /// Whether it has written to that partition.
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
            updated: now,
            partitions: BTreeMap::new(),
            ..*self
        }
    }

    fn reinitialize(&self, timeout_ms: i32, now: Timestamp) -> Self {
        assert!(self.state.is_idle(), "a producer begins anew when its transaction is over");
        Self { timeout_ms, started: Timestamp::NONE, ..self.step_without_partitions(State::Empty, now) }
    }

    /// Gives out the next epoch. Whoever has had one says which (KIP-360): if it is the one before the newest, its answer was lost, and it
    /// gets the newest again.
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

    /// Goes on under another producer id.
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

    /// The transaction writes to these partitions too. The first ones begin it.
    #[must_use]
    pub fn with(&self, partitions: BTreeMap<String, BTreeSet<i32>>, version: i16, now: Timestamp) -> Self {
        assert!(!self.state.is_prepared(), "what is decided grows no more");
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

    /// It is decided how the transaction ends. One that has not begun can only be aborted.
    #[must_use]
    pub fn decided(
        &self,
        is_committed: bool,
        version: i16,
        next_producer_id: ProducerId,
        now: Timestamp,
    ) -> Self {
        assert!(!self.state.is_prepared(), "nothing is decided twice");
        assert!(self.state == State::Ongoing || !is_committed, "nothing is there to be committed");
        let mut step = self.step(if is_committed { State::PrepareCommit } else { State::PrepareAbort }, now);
        if self.state != State::Ongoing {
            step.started = now;
        }
        if version >= 2 {
            step.last_producer_epoch = self.producer_epoch;
            step.producer_epoch = next(self.producer_epoch);
        }
        Self { version, next_producer_id, ..step }
    }

    /// The same against the producer's will, who is fenced by it: whatever he sends comes with an epoch that is over.
    #[must_use]
    pub fn fenced(&self, version: i16, next_producer_id: ProducerId, now: Timestamp) -> Self {
        let mut step = self.decided(false, version, next_producer_id, now);
        if version < 2 {
            step.producer_epoch = next(self.producer_epoch);
            step.last_producer_epoch = ProducerEpoch::NONE;
        }
        step
    }

    /// All partitions know how it has ended.
    #[must_use]
    pub fn completed(&self, now: Timestamp) -> Self {
        let state = match self.state {
            State::PrepareCommit => State::CompleteCommit,
            State::PrepareAbort => State::CompleteAbort,
            _ => unreachable!("only what is decided can be completed"),
        };
        let mut step = self.step_without_partitions(state, now);
        if self.version >= 2 && self.next_producer_id != ProducerId::NONE {
            step.producer_id = self.next_producer_id;
            step.producer_epoch = ProducerEpoch(0);
        }
        Self { next_producer_id: ProducerId::NONE, ..step }
    }

    /// Reads it from its record; none where a state has a number that Kafka does not write.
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
            last_producer_epoch: ProducerEpoch::NONE,
            timeout_ms: value.transaction_timeout_ms,
            partitions,
            started: Timestamp(value.transaction_start_timestamp_ms),
            updated: Timestamp(value.transaction_last_update_timestamp_ms),
            version: value.client_transaction_version,
        })
    }

    /// As it is written where `transaction.version` is that. The older format knows one producer id only.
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
            value.client_transaction_version = self.version;
        }
        let key = TransactionLogKey { transactional_id: id.to_owned().into() };
        Record::Transaction(key, Some(value), version.clamp(0, 1))
    }
}

/// Whether a producer with that epoch needs another id to go on.
#[must_use]
pub fn is_last(epoch: ProducerEpoch) -> bool {
    epoch >= EPOCH_LAST
}

fn next(epoch: ProducerEpoch) -> ProducerEpoch {
    ProducerEpoch(epoch.0.saturating_add(1))
}
