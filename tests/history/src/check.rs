//! The checks. Each goes over the events once, or over the state that `Checker` has gathered from them.
//!
//! Invariant: a violation names its records, so that the events in question can be found.

use crate::{Decision, Event, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A broken guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Violation {
    /// An acknowledged record is missing, although any transaction around it committed.
    Lost { value: Value, partition: u32 },
    /// Only some records of a transaction are visible, after a commit that succeeded or got no response.
    Torn { transaction: u32, there: Value, missing: Value },
    /// One record at two offsets.
    Duplicate { value: Value, offsets: [i64; 2] },
    /// Two records at one offset.
    TwoAtOneOffset { partition: u32, offset: i64, values: [Value; 2] },
    /// A producer's records are stored out of order.
    Reordered { partition: u32, first: Value, later: Value },
    /// A record of an aborted transaction was read.
    AbortedRead { value: Value, transaction: u32 },
    /// A record was read before the commit of its transaction was requested.
    EarlyRead { value: Value, transaction: u32 },
    /// A consumer's offsets went backwards, or it read a record twice.
    WentBack { reader: u32, partition: u32, offset: i64 },
    /// A consumer skipped a committed record.
    Skipped { reader: u32, partition: u32, value: Value },
    /// No producer sent the record to this partition.
    Unknown { value: Value, partition: u32 },
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

struct Write {
    partition: u32,
    producer: u32,
    transaction: Option<u32>,
    is_acknowledged: bool,
    /// The index among all writes.
    nth: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TransactionState {
    /// No commit was requested, so the transaction can only abort: by EndTxn, fencing or timeout.
    Open,
    /// The commit got no response.
    CommitRequested,
    Ended(Decision),
}

#[derive(Default)]
struct Checker {
    writes: BTreeMap<Value, Write>,
    states: BTreeMap<u32, TransactionState>,
    /// The record at each partition and offset, from all responses and reads.
    values: BTreeMap<(u32, i64), Value>,
    offsets: BTreeMap<Value, i64>,
    /// The final contents of each partition.
    drained: BTreeMap<u32, BTreeMap<i64, Value>>,
    found: Vec<Violation>,
}

/// All violations in a history.
pub fn check(events: &[Event]) -> Vec<Violation> {
    let mut checker = Checker::default();
    for event in events {
        checker.on_event(event);
    }
    checker.check_lost();
    checker.check_atomicity();
    checker.check_order();
    checker.check_aborted_reads(events);
    checker.check_readers(events);
    checker.found
}

impl Checker {
    fn on_event(&mut self, event: &Event) {
        match event {
            Event::Write { value, partition, producer, transaction } => {
                let partition = *partition;
                let producer = *producer;
                let transaction = *transaction;
                let nth = self.writes.len();
                let write = Write { partition, producer, transaction, is_acknowledged: false, nth };
                assert!(self.writes.insert(*value, write).is_none(), "{value} was given to two records");
                if let Some(transaction) = transaction {
                    self.states.entry(transaction).or_insert(TransactionState::Open);
                }
            }
            Event::Written { value, offset } => {
                let write = self.writes.get_mut(value).expect("an answer is to something that was sent");
                write.is_acknowledged = true;
                let partition = write.partition;
                self.record_offset(partition, *offset, *value);
            }
            Event::End { transaction, decision: Decision::Commit } => {
                let state = self.states.entry(*transaction).or_insert(TransactionState::Open);
                if *state == TransactionState::Open {
                    *state = TransactionState::CommitRequested;
                }
            }
            Event::End { .. } => {}
            Event::Ended { transaction, decision } => {
                self.states.insert(*transaction, TransactionState::Ended(*decision));
            }
            Event::Read { partition, records, .. } => self.on_read(*partition, records),
            Event::Drained { partition, records } => {
                self.on_read(*partition, records);
                self.drained.entry(*partition).or_default().extend(records.iter().copied());
            }
        }
    }

    fn on_read(&mut self, partition: u32, records: &[(i64, Value)]) {
        for &(offset, value) in records {
            let write = self.writes.get(&value);
            if write.is_some_and(|write| write.partition == partition) {
                self.record_offset(partition, offset, value);
            } else {
                self.found.push(Violation::Unknown { value, partition });
            }
        }
    }

    fn record_offset(&mut self, partition: u32, offset: i64, value: Value) {
        let there = *self.values.entry((partition, offset)).or_insert(value);
        if there != value {
            self.found.push(Violation::TwoAtOneOffset { partition, offset, values: [there, value] });
        }
        let known = *self.offsets.entry(value).or_insert(offset);
        if known != offset {
            self.found.push(Violation::Duplicate { value, offsets: [known, offset] });
        }
    }

    fn is_there(&self, value: Value, partition: u32) -> bool {
        let at = self.offsets.get(&value);
        at.is_some_and(|at| self.drained.get(&partition).is_some_and(|all| all.contains_key(at)))
    }

    /// Finds acknowledged writes that must be visible but are missing.
    fn check_lost(&mut self) {
        let mut found = Vec::new();
        for (&value, write) in self.writes.iter().filter(|(_, write)| write.is_acknowledged) {
            let has_to = write.transaction.is_none_or(|transaction| {
                self.states[&transaction] == TransactionState::Ended(Decision::Commit)
            });
            if has_to && !self.is_there(value, write.partition) {
                found.push(Violation::Lost { value, partition: write.partition });
            }
        }
        self.found.extend(found);
    }

    /// A commit is requested only after all writes are acknowledged, so all or none must be visible.
    fn check_atomicity(&mut self) {
        let mut parts: BTreeMap<u32, [Option<Value>; 2]> = BTreeMap::new();
        for (&value, write) in self.writes.iter().filter(|(_, write)| write.is_acknowledged) {
            let Some(transaction) = write.transaction else { continue };
            let is_there = self.is_there(value, write.partition);
            parts.entry(transaction).or_default()[usize::from(is_there)].get_or_insert(value);
        }
        for (transaction, part) in parts {
            if let [Some(missing), Some(there)] = part {
                self.found.push(Violation::Torn { transaction, there, missing });
            }
        }
    }

    fn check_order(&mut self) {
        for (&partition, records) in &self.drained {
            let mut newest: BTreeMap<u32, (usize, Value)> = BTreeMap::new();
            for &value in records.values() {
                let Some(write) = self.writes.get(&value) else { continue };
                let before = newest.insert(write.producer, (write.nth, value));
                if let Some((_, later)) = before.filter(|(nth, _)| *nth > write.nth) {
                    self.found.push(Violation::Reordered { partition, first: value, later });
                }
            }
        }
    }

    /// Finds reads of records that were aborted, or whose commit was not yet requested.
    fn check_aborted_reads(&mut self, events: &[Event]) {
        let mut requested = BTreeSet::new();
        for event in events {
            let records = match event {
                Event::End { transaction, decision: Decision::Commit } => {
                    requested.insert(*transaction);
                    continue;
                }
                Event::Read { records, .. } | Event::Drained { records, .. } => records,
                _ => continue,
            };
            for &(_, value) in records {
                let Some(transaction) = self.writes.get(&value).and_then(|write| write.transaction) else {
                    continue;
                };
                if matches!(
                    self.states[&transaction],
                    TransactionState::Open | TransactionState::Ended(Decision::Abort)
                ) {
                    self.found.push(Violation::AbortedRead { value, transaction });
                } else if !requested.contains(&transaction) {
                    self.found.push(Violation::EarlyRead { value, transaction });
                }
            }
        }
    }

    /// Checks that no consumer rewinds or skips a committed record.
    fn check_readers(&mut self, events: &[Event]) {
        let mut next: BTreeMap<(u32, u32), i64> = BTreeMap::new();
        for event in events {
            let Event::Read { reader, partition, records } = event else { continue };
            let reader = *reader;
            let partition = *partition;
            for &(offset, _) in records {
                let at = next.insert((reader, partition), offset + 1);
                let Some(at) = at else { continue };
                if offset < at {
                    self.found.push(Violation::WentBack { reader, partition, offset });
                    continue;
                }
                let between = self.drained.get(&partition).map(|all| all.range(at..offset));
                if let Some((_, &value)) = between.and_then(|mut between| between.next()) {
                    self.found.push(Violation::Skipped { reader, partition, value });
                }
            }
        }
    }
}
