//! The expected state: the topics, the records sent, and the offset at which each was seen.
//!
//! The model learns from responses and log files, and panics at the first contradiction. Invariants:
//! - a record is only in the partition it was sent to: once if idempotent, otherwise at most once per send;
//! - the record at an offset never changes;
//! - offsets are dense, and the records of one connection or idempotent producer stay in order;
//! - a process crash loses no observed record; a power loss leaves a prefix without a hole, at least up to
//!   the first record that was not durable;
//! - the log start advances only as retention allows, and never decreases while the node runs;
//! - no producer id is allocated twice;
//! - a created topic exists until its deletion is requested, and is gone once that is acknowledged.

use std::collections::BTreeMap;

use protocol::records::Batches;
use protocol::{Map, Set, Uuid};

use crate::disk::Files;
use crate::limits::{Configs, Limits};
use crate::logfile::{LogSeen, log_of};
use crate::payload::{Found, records_of};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TopicState {
    /// Creation was requested, so the topic may exist.
    Creating,
    /// Creation was acknowledged.
    Live,
    /// Deletion was requested, so the topic may still exist.
    Deleting,
    /// Deletion was acknowledged.
    Deleted,
}

/// A recreated topic gets a new entry.
pub struct Topic {
    pub name: String,
    /// The topic id, or zero until it is known.
    pub id: Uuid,
    pub state: TopicState,
    /// The configs at creation.
    pub configs: Configs,
    /// The bounds that the configs guarantee.
    pub limits: Limits,
    /// Only test coordinators write to the topic, and they hold its content.
    pub is_coordinated: bool,
    /// An earlier topic had this name, and requests by name may still reach it.
    pub has_namesake: bool,
    pub parts: Vec<Part>,
}

/// The offset below which all records must survive a power loss, by topic and partition.
pub type Least = BTreeMap<(usize, i32), i64>;

/// A partition.
#[derive(Default)]
pub struct Part {
    /// For each offset: the record id and, once seen, its leader epoch.
    pub known: BTreeMap<i64, (u64, Option<i32>)>,
    /// The highest log start seen. No later record may be missing.
    pub start: i64,
    /// An observed log start that only size-based retention can explain.
    by_size: Option<i64>,
    /// The offset after the last acknowledged record.
    pub acked_end: i64,
    /// The number of power losses that lost records.
    pub losses: u32,
}

/// A record that was sent.
struct Sent {
    topic: usize,
    part: i32,
    /// The connection or idempotent producer, whose records must be in id order.
    lane: u64,
    attempts: u32,
    /// The record's timestamp.
    at: i64,
    /// For an idempotent producer: the record may appear once per producer identity that sent it.
    once: Option<u32>,
    places: u32,
}

#[derive(Default)]
pub struct Model {
    /// All topics, including deleted topics.
    pub topics: Vec<Topic>,
    /// Topic names are reused, so an in-flight request by name may reach a recreated topic.
    pub names_come_again: bool,
    sent: Map<u64, Sent>,
    /// Acknowledged records.
    pub acked_count: u64,
    /// Records read by consumers.
    pub read_count: u64,
    /// Audits of the log files.
    pub audits: u32,
    /// The allocated producer ids.
    producers: Set<i64>,
    next_id: u64,
    next_lane: u64,
}

impl Model {
    /// Allocates a record id.
    pub fn next_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    /// Allocates an ordering id for a connection or an idempotent producer.
    pub fn next_lane(&mut self) -> u64 {
        self.next_lane += 1;
        self.next_lane
    }

    /// Records a send or a retry.
    pub fn sends(&mut self, id: u64, at: i64, (topic, part): (usize, i32), lane: u64, once: bool) {
        let once = once.then_some(1);
        let sent =
            self.sent.entry(id).or_insert(Sent { topic, part, lane, attempts: 0, at, once, places: 0 });
        sent.attempts += 1;
        sent.lane = lane;
    }

    /// Allows one more copy of a record, because its producer resends it with a new producer id or epoch.
    pub fn resend_with_new_id(&mut self, id: u64) {
        if let Some(once) = self.sent.get_mut(&id).and_then(|sent| sent.once.as_mut()) {
            *once += 1;
        }
    }

    /// The timestamp of a record that was sent.
    #[must_use]
    pub fn time_of(&self, id: u64) -> Option<i64> {
        self.sent.get(&id).map(|sent| sent.at)
    }

    /// Checks that a producer id was not allocated before.
    pub fn gives_producer(&mut self, id: i64) {
        assert!(id >= 0 && self.producers.insert(id), "producer id {id} was given out before");
    }

    /// The topics that clients may write to, through test coordinators or directly.
    #[must_use]
    pub fn topics_written(&self, through_coordinators: bool) -> Vec<usize> {
        let mut topics = self.live_topics();
        topics.retain(|topic| self.topics[*topic].is_coordinated == through_coordinators);
        topics
    }

    /// Checks a coordinator's numbers right after an audit. Returns how many are in the log.
    pub fn coordinates(&self, topic: usize, part: i32, numbers: &BTreeMap<i64, u64>) -> usize {
        let Topic { name, parts, .. } = &self.topics[topic];
        let known = &parts[part as usize].known;
        let end = numbers.last_key_value().map_or(0, |(offset, _)| offset + 1);
        let kept: BTreeMap<i64, u64> = known.range(..end).map(|(offset, (id, _))| (*offset, *id)).collect();
        assert_eq!(*numbers, kept, "{name}-{part}: what the coordinator has and what is in the log");
        known.len()
    }

    /// Topics that clients may use.
    #[must_use]
    pub fn live_topics(&self) -> Vec<usize> {
        (0..self.topics.len()).filter(|topic| self.topics[*topic].state == TopicState::Live).collect()
    }

    /// Records the offsets of an acknowledged batch.
    pub fn acked(&mut self, topic: usize, part: i32, base: i64, ids: &[u64]) {
        for (offset, id) in (base..).zip(ids) {
            self.learn(topic, part, (offset, *id), None, "acknowledged");
        }
        self.acked_count += ids.len() as u64;
        let part = &mut self.topics[topic].parts[part as usize];
        part.acked_end = part.acked_end.max(base + ids.len() as i64);
    }

    /// Records a record's offset, with its content unless only an acknowledgement was seen.
    fn learn(&mut self, topic: usize, part: i32, (offset, id): (i64, u64), found: Option<&Found>, how: &str) {
        let Topic { name, parts, limits, .. } = &mut self.topics[topic];
        let Some(sent) = self.sent.get_mut(&id) else {
            panic!("{name}-{part} offset {offset}: record {id} {how} was never sent");
        };
        assert!(
            (sent.topic, sent.part) == (topic, part),
            "{name}-{part} offset {offset}: record {id} {how} was sent to topic {} partition {}",
            sent.topic,
            sent.part
        );
        if let Some(found) = found.filter(|_| !limits.stamps) {
            assert_eq!(
                found.at, sent.at,
                "{name}-{part} offset {offset}: the timestamp of record {id} {how}"
            );
        }
        let part_state = &mut parts[part as usize];
        if offset < part_state.start {
            return;
        }
        let known = &mut part_state.known;
        match known.get(&offset) {
            Some((other, _)) => assert!(
                *other == id,
                "{name}-{part} offset {offset}: record {id} {how}, but it held record {other}"
            ),
            None => {
                sent.places += 1;
                let most = sent.once.unwrap_or(sent.attempts);
                if sent.places > most {
                    let places: Vec<i64> = known
                        .iter()
                        .filter(|(_, (other, _))| *other == id)
                        .map(|(offset, _)| *offset)
                        .collect();
                    panic!("{name}-{part} offset {offset}: record {id} {how} is also at {places:?}");
                }
                known.insert(offset, (id, None));
            }
        }
        if let Some(found) = found {
            let before = known.range(..offset).next_back().and_then(|(_, (_, epoch))| *epoch);
            let after = known.range(offset + 1..).next().and_then(|(_, (_, epoch))| *epoch);
            let epoch = found.epoch;
            assert!(
                before.is_none_or(|before| before <= epoch) && after.is_none_or(|after| epoch <= after),
                "{name}-{part} offset {offset}: epoch {epoch} stands between {before:?} and {after:?}"
            );
            let entry = known.get_mut(&offset).expect("it is there since a few lines");
            let other = *entry.1.get_or_insert(epoch);
            assert_eq!(epoch, other, "{name}-{part} offset {offset}: the epoch of record {id} {how}");
        }
    }

    /// Checks a log start observed at time `wall`. Earlier records must have expired, unless size-based
    /// retention applies.
    pub fn log_starts(&mut self, topic: usize, part: i32, start: i64, wall: i64) {
        let Topic { name, parts, limits, .. } = &mut self.topics[topic];
        let entry = &mut parts[part as usize];
        if start <= entry.start {
            return;
        }
        assert!(limits.trims(), "{name}-{part}: the log starts at {start}, though nothing may go");
        let kept = entry.known.split_off(&start);
        for (offset, (id, _)) in std::mem::replace(&mut entry.known, kept) {
            let sent = self.sent.get_mut(&id).expect("known records were sent");
            sent.places -= 1;
            if limits.retention_ms.is_none_or(|ms| wall - sent.at <= ms) {
                assert!(
                    limits.retention_bytes.is_some(),
                    "{name}-{part}: the log starts at {start}, the record at {offset} is {} ms old",
                    wall - sent.at
                );
                // Timestamps are not ordered, so a later segment may have expired in the same check.
                if limits.retention_ms.is_none() || offset + 1 == start {
                    entry.by_size = Some(start);
                }
            }
        }
        entry.start = start;
    }

    /// Checks batches fetched at `from`, up to the first partial batch. Returns the next fetch offset.
    pub fn read(&mut self, topic: usize, part: i32, from: i64, hw: i64, bytes: &[u8]) -> i64 {
        let mut next = from;
        for (number, batch) in Batches::new(bytes).map_while(Result::ok).enumerate() {
            let name = self.topics[topic].name.clone();
            batch.check_crc().unwrap_or_else(|error| panic!("{name}-{part} at {next}: {error:?}"));
            let base = batch.base_offset().0;
            assert!(
                if number == 0 { base <= from && batch.last_offset().0 >= from } else { base == next },
                "{name}-{part}: a batch at {base} where {next} comes next"
            );
            for found in records_of(&batch) {
                let Found { offset, id, .. } = found;
                if offset >= from {
                    assert!(offset < hw, "{name}-{part}: a record at {offset}, the high watermark is {hw}");
                    self.read_count += 1;
                }
                self.learn(topic, part, (offset, id), Some(&found), "was read");
            }
            next = batch.next_offset().0;
        }
        next
    }

    /// The records that must survive a power loss.
    #[must_use]
    pub fn durable(&self, files: &Files) -> Least {
        let mut least = Least::new();
        for topic in self.live_topics() {
            let entry = &self.topics[topic];
            for part in 0..entry.parts.len() as i32 {
                let seen = log_of(files, entry, part);
                let mut end = seen.dense_end;
                if entry.limits.durable {
                    end = end.max(entry.parts[part as usize].acked_end);
                }
                least.insert((topic, part), end);
            }
        }
        least
    }

    /// Checks the log files against the model. After a power loss, `least` lists the records that had to
    /// survive. Otherwise all known records must exist.
    pub fn audit(&mut self, files: &Files, least: Option<&Least>, wall: i64) {
        self.audits += 1;
        for topic in self.live_topics() {
            for part in 0..self.topics[topic].parts.len() as i32 {
                let log = log_of(files, &self.topics[topic], part);
                self.audit_partition(topic, part, log, least, wall);
            }
        }
    }

    fn audit_partition(&mut self, topic: usize, part: i32, log: LogSeen, least: Option<&Least>, wall: i64) {
        let name = format!("{}-{part}", self.topics[topic].name);
        self.audit_start(topic, part, &log, least, wall);
        assert!(log.holes.is_empty(), "{name}: a torn tail was kept, with the holes {:?}", log.holes);
        let mut lanes: Map<u64, u64> = Map::default();
        for (offset, found) in &log.records {
            let id = &found.id;
            self.learn(topic, part, (*offset, *id), Some(found), "is in the log");
            let sent = &self.sent[id];
            if sent.once == Some(1) || (sent.once.is_none() && sent.attempts == 1) {
                let last = lanes.entry(sent.lane).or_default();
                assert!(*last < *id, "{name} offset {offset}: record {id} stands behind record {last}");
                *last = *id;
            }
        }
        let entry = &mut self.topics[topic].parts[part as usize];
        let missing: Vec<i64> =
            entry.known.keys().filter(|offset| !log.records.contains_key(offset)).copied().collect();
        let Some(least) = least else {
            if let Some(first) = missing.first() {
                panic!("{name}: the record at {first} is gone, the log ends at {}", log.end);
            }
            return;
        };
        let least = least.get(&(topic, part)).copied().unwrap_or(0);
        let first = missing.iter().find(|offset| **offset < least);
        assert!(first.is_none(), "{name}: the record at {first:?} is gone, {least} was durable");
        entry.acked_end = entry.acked_end.min(log.end);
        entry.losses += u32::from(!missing.is_empty());
        for offset in missing {
            let (id, _) = entry.known.remove(&offset).expect("it was there a line ago");
            self.sent.get_mut(&id).expect("known records were sent").places -= 1;
        }
    }

    /// Checks that the records before the first segment were eligible for deletion.
    fn audit_start(&mut self, topic: usize, part: i32, log: &LogSeen, least: Option<&Least>, wall: i64) {
        // A power loss may drop unsynced records regardless of retention.
        let sure = least.map_or(i64::MAX, |least| least.get(&(topic, part)).copied().unwrap_or(0));
        self.log_starts(topic, part, log.start.min(sure), wall);
        let Topic { name, parts, limits, .. } = &mut self.topics[topic];
        let entry = &mut parts[part as usize];
        if entry.by_size.take().is_some_and(|start| start == log.start && least.is_none()) {
            let keep = limits.retention_bytes.unwrap_or(0);
            assert!(log.size as i64 >= keep, "{name}-{part}: {} bytes are left of {keep}", log.size);
        }
        // Files are deleted after the log start advances, and may reappear.
        entry.start = log.start;
    }
}
