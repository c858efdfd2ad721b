//! The invariants of a node that restarts after a crash at any point.
//!
//! - Records keep their offsets, without gaps (S1). Acknowledged records survive a kill. A power loss
//!   leaves no hole, and spares the records before the first that was not durable.
//! - Timestamp lookups match a scan (S2). A producer's last batch is deduplicated, and its next is accepted
//!   (S3).
//! - In a compacted log each key has its newest record or a newer one, and the active segment is complete
//!   (S8).
//! - Only the topic's policy deletes records (S9).
//! - A transaction is fully visible if committed, and otherwise invisible.

use std::collections::{BTreeMap, BTreeSet};

use protocol::records::BatchView;
use sim::disk::{Crash, Moment};
use sim::rig::Rig;
use storage::names;

use super::expected::{Goes, Topic};
use super::reader::{self, Seen};
use super::simulation::{self, BRIEF, Producer, Simulation};

/// The most waits for transaction markers, of 10 ms each.
const MARKER_WAITS: usize = 500;

/// The consumed content of each topic.
pub type All = BTreeMap<&'static str, Seen>;

/// Checks all data that a node serves against the acknowledgements.
pub fn check(simulation: &Simulation, moment: &Moment, crash: Crash, rig: &mut Rig) -> All {
    let mut all = All::new();
    for topic in &simulation.topics {
        if topic.name == BRIEF {
            let is_there = reader::is_there(rig, BRIEF);
            assert!(!(is_there && simulation.removal.holds_at(moment)), "a deleted topic is there again");
            assert!(is_there || simulation.removal.is_known_at(moment), "a topic is gone");
            if !is_there {
                continue;
            }
        }
        let seen = reader::read(rig, topic.name, false);
        check_records(topic, moment, crash, &seen);
        check_start(topic, moment, &seen);
        if !topic.is_transactional {
            check_times(rig, topic, &seen);
        }
        all.insert(topic.name, seen);
    }
    check_transactions(simulation, moment, rig);
    all
}

fn check_records(topic: &Topic, moment: &Moment, crash: Crash, seen: &Seen) {
    let name = topic.name;
    for (offset, found) in &seen.records {
        let known = topic.records.get(offset).unwrap_or_else(|| panic!("{name}: no client sent {found:?}"));
        assert_eq!((found.id, found.at), (known.id, known.timestamp), "{name} at {offset}");
    }
    assert!(seen.rejected.is_empty(), "{name}: a crash has left a hole at {:?}", seen.rejected);
    let mut required = topic.required(moment, crash);
    required.retain(|offset| *offset >= seen.start);
    let missing = |offset: &i64| !seen.records.contains_key(offset);
    if topic.goes == Goes::Older {
        return check_keys(topic, moment, &required, seen);
    }
    let lost: Vec<i64> = required.iter().copied().filter(missing).collect();
    assert!(lost.is_empty(), "{name}: {lost:?} are gone, of {}..{}", seen.start, seen.end);
    // A marker that the original run had not written may follow the last record.
    let last = seen.records.keys().next_back().filter(|_| topic.is_transactional);
    let end = last.map_or(seen.end, |last| last + 1);
    let between = topic.records.range(seen.start..end).map(|(offset, _)| *offset);
    let silent: Vec<i64> = between.filter(missing).collect();
    assert!(silent.is_empty(), "{name}: {silent:?} are passed over in silence");
}

fn check_keys(topic: &Topic, moment: &Moment, required: &BTreeSet<i64>, seen: &Seen) {
    let name = topic.name;
    let newest = |offsets: &mut dyn Iterator<Item = i64>| -> BTreeMap<u64, i64> {
        offsets.map(|offset| (topic.records[&offset].key, offset)).collect()
    };
    let there = newest(&mut seen.records.keys().copied());
    for (key, offset) in newest(&mut required.iter().copied()) {
        let newest = there.get(&key);
        assert!(newest >= Some(&offset), "{name}: of key {key} {offset} is gone, {newest:?} is there");
    }
    let files = moment.disk.files();
    let of_topic = files.keys().filter(|path| path.starts_with(format!("/d0/{name}-0")));
    let bases = of_topic.filter_map(|path| names::offset_of(path.file_name()?.to_str()?, names::LOG));
    let active = bases.max().map_or(0, |base| base.0);
    let lost: Vec<_> = required.range(active..).filter(|offset| !seen.records.contains_key(offset)).collect();
    assert!(lost.is_empty(), "{name}: {lost:?} are gone from the newest segment, which begins at {active}");
}

/// Checks that retention or DeleteRecords explains the log start offset.
pub fn check_start(topic: &Topic, moment: &Moment, seen: &Seen) {
    let name = topic.name;
    let start = seen.start;
    match topic.goes {
        Goes::Nothing | Goes::Older => assert_eq!(start, 0, "{name}"),
        Goes::BySize(least) => {
            let left = topic.bytes_from(start, moment);
            assert!(start == 0 || left >= least, "{name}: {left} bytes are left from {start} on");
            assert!(topic.batches.iter().any(|batch| batch.base == start), "{name}: {start} is in a segment");
        }
        Goes::Deleted => {
            let starts = topic.starts_at(moment);
            assert!(starts.contains(&start), "{name} begins at {start}, and not at {starts:?}");
        }
    }
}

/// Checks timestamp lookups against a scan of all records.
fn check_times(rig: &mut Rig, topic: &Topic, seen: &Seen) {
    let times: Vec<i64> = seen.records.values().map(|found| found.at).collect();
    for at in [times.first(), times.get(times.len() / 2), times.last()].into_iter().flatten() {
        for wanted in [*at, at + 1] {
            let walked = seen.records.values().find(|found| found.at >= wanted);
            let walked = walked.map_or((-1, -1), |found| (found.offset, found.at));
            assert_eq!(
                reader::offset_at(rig, topic.name, wanted, false),
                walked,
                "{} at {wanted}",
                topic.name
            );
        }
    }
}

fn check_transactions(simulation: &Simulation, moment: &Moment, rig: &mut Rig) {
    let topic = simulation.topics.iter().find(|topic| topic.is_transactional).expect("there is one");
    let committed = simulation.transactions.iter().filter(|one| one.commits);
    let required = committed.filter(|one| one.ended.is_some_and(|ended| ended.holds_at(moment)));
    let last = required.flat_map(|one| &one.offsets).max().copied();
    let mut seen = reader::read(rig, topic.name, true);
    for _ in 0..MARKER_WAITS {
        if last.is_none_or(|last| last < seen.end) {
            break;
        }
        rig.pass(10);
        seen = reader::read(rig, topic.name, true);
    }
    for one in &simulation.transactions {
        let count = one.offsets.iter().filter(|offset| seen.records.contains_key(offset)).count();
        let ended = one.ended.filter(|_| one.commits);
        let is_whole = count == one.offsets.len();
        let what = format!("of {:?} {count} are seen: {:?}", one.offsets, one.ended);
        match ended {
            Some(ended) if ended.holds_at(moment) => assert!(is_whole, "{what}"),
            Some(ended) if ended.is_known_at(moment) => assert!(is_whole || count == 0, "{what}"),
            _ => assert_eq!(count, 0, "{what}"),
        }
    }
}

/// Reads every topic that only clients change.
pub fn read(simulation: &Simulation, rig: &mut Rig) -> All {
    let kept = simulation.topics.iter().filter(|topic| is_kept(topic)).map(|topic| topic.name);
    let there: Vec<_> = kept.filter(|name| *name != BRIEF || reader::is_there(rig, name)).collect();
    there.into_iter().map(|name| (name, reader::read(rig, name, false))).collect()
}

fn is_kept(topic: &Topic) -> bool {
    matches!(topic.goes, Goes::Nothing | Goes::Deleted) && !topic.is_transactional
}

/// Checks that two recoveries gave the same result.
pub fn compare(simulation: &Simulation, one: &All, other: &All) {
    for topic in simulation.topics.iter().filter(|topic| is_kept(topic)) {
        let shown = |all: &All| all.get(topic.name).map(Seen::shown);
        assert_eq!(shown(one), shown(other), "{}", topic.name);
    }
}

/// Each producer resends its last batch, which must keep its offset, and then sends a new batch.
pub fn go_on(simulation: &Simulation, rig: &mut Rig, all: &mut All) {
    for topic in simulation.topics.iter().filter(|topic| !topic.is_transactional) {
        let Some(seen) = all.get_mut(topic.name) else { continue };
        let Some(offset) = seen.records.keys().next_back() else { continue };
        let last = &topic.batches[topic.records[offset].batch];
        let sent = simulation::send(rig, topic.name, false, &last.bytes);
        assert_eq!(sent, Ok(last.base), "{}: the last batch is sent again", topic.name);
        let view = BatchView::parse(&last.bytes).expect("it was sent");
        let sequence = view.last_sequence() + 1;
        let producer = Producer { id: view.producer_id().0, epoch: view.producer_epoch().0, sequence };
        let next = simulation::batch(producer, rig.now().wall, false, &[(0, Some(b"next".to_vec()))]);
        let sent = simulation::send(rig, topic.name, false, &next);
        assert_eq!(sent, Ok(seen.end), "{}: the next batch follows", topic.name);
        seen.end += 1;
    }
}
