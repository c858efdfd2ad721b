//! Corrupts one file at rest: a flipped bit, a lost page or a lost tail. Random positions seldom hit batch
//! framing, so extra cases target it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use protocol::Rng;
use protocol::records::Batches;
use sim::disk::{Crash, Moment, SimDisk};
use sim::rig::Rig;
use storage::jobs::dir::Checkpoint;
use storage::{Disk, names};

use super::expected::{Goes, Topic};
use super::simulation::{self, BRIEF, Scale, Simulation};
use super::{Counts, EACH, promises, reader};

const PAGE_BYTES: usize = 4096;
const STARTS_LATER: &str = "the oldest segment files were removed or emptied";

/// Runs the corruption cases of one seed and counts them.
pub fn damage_often(seed: u64) -> Counts {
    let simulation = simulation::run(seed, Scale { segment_bytes: 12_000, value_bytes: 3_000 });
    let mut rng = Rng::new(seed);
    let stopped = Moment {
        operation: u64::MAX,
        path: PathBuf::new(),
        wall: simulation.wall,
        disk: simulation.disk.fork(seed),
    };
    let mut counts = Counts::new();
    for number in 0..EACH + EACH / 2 {
        let place = simulation.moments.len() - 1 - rng.below(simulation.moments.len() as u64 / 4) as usize;
        let moment = if rng.one_in(2) { &stopped } else { &simulation.moments[place] };
        *counts.entry(damage(&simulation, moment, number >= EACH, &mut rng)).or_default() += 1;
    }
    counts
}

/// Collects the non-empty files below a directory, by kind.
fn files(disk: &SimDisk, dir: &Path, found: &mut BTreeMap<String, Vec<PathBuf>>) {
    for entry in disk.list(dir).expect("it is there") {
        let path = dir.join(&entry.name);
        if entry.is_dir {
            files(disk, &path, found);
        } else if entry.len > 0 {
            let kind = path.extension().map_or(entry.name, |kind| kind.to_string_lossy().into_owned());
            let is_metadata = path.to_string_lossy().contains(names::METADATA_TOPIC);
            found.entry(format!("{kind} {is_metadata}")).or_default().push(path);
        }
    }
}

/// Corrupts a file. Returns the kind of corruption and the changed range.
fn change(disk: &SimDisk, path: &Path, rng: &mut Rng) -> (&'static str, Range<usize>) {
    let mut changed = ("", 0..0);
    disk.rot(path, |bytes| {
        let at = rng.below(bytes.len() as u64) as usize;
        changed = match rng.below(3) {
            0 => {
                bytes[at] ^= 1 << rng.below(8);
                ("a bit", at..at + 1)
            }
            1 => {
                let from = at / PAGE_BYTES * PAGE_BYTES;
                let page = from..bytes.len().min(from + PAGE_BYTES);
                match rng.one_in(2) {
                    true => bytes[page.clone()].fill(0),
                    false => rng.fill(&mut bytes[page.clone()]),
                }
                ("a page", page)
            }
            _ => {
                bytes.truncate(at);
                ("the end", at..usize::MAX)
            }
        };
    });
    changed
}

/// Flips a bit in the base offset, length, magic or last offset delta of a batch without an offset gap on
/// either side, if there is such a batch. Next to a gap, a corrupt base offset may look valid.
fn change_header(
    disk: &SimDisk,
    path: &Path,
    bytes: &[u8],
    rng: &mut Rng,
) -> Option<(&'static str, Range<usize>)> {
    const PLACES: [usize; 10] = [5, 6, 7, 7, 7, 9, 10, 11, 16, 26];
    let batches: Vec<_> = Batches::new(bytes).map_while(Result::ok).collect();
    let mut end = names::offset_of(path.file_name()?.to_str()?, names::LOG)?;
    let mut starts = Vec::new();
    let mut start = 0;
    let mut is_dense = true;
    for pair in batches.windows(2) {
        let follows = pair[0].base_offset() == end;
        end = pair[0].next_offset();
        if is_dense && follows && pair[1].base_offset() == end {
            starts.push(start);
        }
        start += pair[0].total_len();
        is_dense = follows;
    }
    let start = starts.get(rng.below(starts.len().max(1) as u64) as usize)?;
    let at = start + PLACES[rng.below(PLACES.len() as u64) as usize];
    disk.rot(path, |bytes| bytes[at] ^= 1 << rng.below(8));
    Some(("a header", at..at + 1))
}

/// The offsets of the batches that overlap the corrupted byte range.
fn touched(bytes: &[u8], changed: &Range<usize>) -> BTreeSet<i64> {
    let mut at = 0;
    let mut offsets = BTreeSet::new();
    for batch in Batches::new(bytes).map_while(Result::ok) {
        let end = at + batch.total_len();
        if at < changed.end && changed.start < end {
            offsets.extend(batch.base_offset().0..batch.next_offset().0);
        }
        at = end;
    }
    offsets
}

/// The offsets that a log's last batch claims, if its base offset was raised. That is indistinguishable from
/// an offset gap (`storage/FORMAT.md`), so its records are served there.
fn moved_last(before: &[u8], after: &[u8]) -> Range<i64> {
    let [old, new] = [before, after].map(|bytes| Batches::new(bytes).map_while(Result::ok).last());
    let raised =
        old.zip(new).filter(|(old, new)| old.base_offset() < new.base_offset() && new.check_crc().is_ok());
    raised.map_or(0..0, |(_, new)| new.base_offset().0..new.next_offset().0)
}

fn damage(simulation: &Simulation, moment: &Moment, is_aimed: bool, rng: &mut Rng) -> &'static str {
    let disk = moment.disk.fork(rng.next_u64());
    disk.crash(Crash::Process);
    let mut kinds = BTreeMap::new();
    files(&disk, Path::new("/"), &mut kinds);
    let kind = kinds.values().nth(rng.below(kinds.len() as u64) as usize).expect("there are some");
    let kind = if is_aimed { &kinds["log false"] } else { kind };
    let path = kind[rng.below(kind.len() as u64) as usize].clone();
    let before = disk.read_all(&path, u64::MAX).expect("it is there");
    let aimed = if is_aimed { change_header(&disk, &path, &before, rng) } else { None };
    let (what, changed) = aimed.unwrap_or_else(|| change(&disk, &path, rng));
    let after = disk.read_all(&path, u64::MAX).expect("it is there");
    let shown = format!("{what} of {} at {changed:?}, {} operations", path.display(), moment.operation);
    if std::env::var_os("SIM_LOG").is_some() {
        eprintln!("{shown}");
    }
    let mut rig = match Rig::try_on(disk, simulation.shape.clone(), moment.wall, (1, 1)) {
        Ok(rig) => rig,
        Err(why) => {
            let is_of_node = path.ends_with(names::META_PROPERTIES)
                || path.to_string_lossy().contains(names::METADATA_TOPIC);
            assert!(is_of_node && !why.is_empty(), "{shown}: {why}");
            return "refused";
        }
    };
    // A compacted segment is part of the log as soon as it is renamed to `.swap`.
    let mut touched = if [".log", ".log.swap"].iter().any(|end| path.to_string_lossy().ends_with(end)) {
        touched(&before, &changed)
    } else {
        BTreeSet::new()
    };
    if !touched.is_empty() && kind.iter().all(|other| other.parent() != path.parent() || *other <= path) {
        touched.extend(moved_last(&before, &after));
    }
    for topic in simulation.topics.iter().filter(|topic| topic.name != BRIEF) {
        if !reader::is_there(&mut rig, topic.name) {
            let is_told =
                rig.lines("partition is not assigned to this broker; renaming its directory as stray") > 0;
            assert!(
                is_told && path.to_string_lossy().contains(names::METADATA_TOPIC),
                "{shown}: {}",
                topic.name
            );
            continue;
        }
        let is_here = path.parent().is_some_and(|dir| dir.ends_with(format!("{}-0", topic.name)));
        let nothing = BTreeSet::new();
        check(topic, moment, if is_here { &touched } else { &nothing }, &mut rig, &path, &shown);
    }
    "served"
}

fn check(topic: &Topic, moment: &Moment, touched: &BTreeSet<i64>, rig: &mut Rig, path: &Path, shown: &str) {
    let seen = reader::read(rig, topic.name, false);
    let name = topic.name;
    for (offset, found) in seen.records.iter().filter(|(offset, _)| !touched.contains(offset)) {
        let known = topic.records.get(offset).map(|record| record.id);
        assert_eq!(known, Some(found.id), "{shown}: {name} at {offset}");
    }
    let mut required = topic.required(moment, Crash::Process);
    if topic.goes == Goes::Older {
        // Each key's newest record is required, unless a newer unacknowledged record exists.
        let all: BTreeSet<i64> = required.iter().chain(seen.records.keys()).chain(touched).copied().collect();
        let newest: BTreeMap<u64, i64> =
            all.iter().filter_map(|offset| Some((topic.records.get(offset)?.key, *offset))).collect();
        required = newest.into_values().collect();
    }
    if path.ends_with(Checkpoint::LogStart.file_name()) && topic.goes == Goes::Deleted {
        // The log start offset checkpoint has no checksum. A corrupt value that is too low loses nothing, and
        // a value that is too high must be logged.
        let is_logged = rig.lines("raised log start offset to its checkpoint") > 0;
        let highest = topic.starts_at(moment).pop_last();
        assert!(Some(seen.start) <= highest || is_logged, "{shown}: {name} starts at {}", seen.start);
    } else if touched.last().is_some_and(|last| *last < seen.start) && rig.lines(STARTS_LATER) > 0 {
        // The oldest file was emptied. The log starts after it, and keeps all other records.
        let skipped =
            required.iter().filter(|offset| Some(*offset) > touched.last() && **offset < seen.start);
        assert_eq!(skipped.count(), 0, "{shown}: {name} starts at {}", seen.start);
    } else {
        promises::check_start(topic, moment, &seen);
    }
    required.retain(|offset| *offset >= seen.start && !touched.contains(offset));
    // After a kill, corruption above the recovery point truncates the log, as in Kafka.
    let is_torn =
        |first: &&i64| moment.operation != u64::MAX && **first >= recovery_point(moment, path, name);
    if let Some(first) = touched.first().filter(is_torn) {
        required.retain(|offset| offset < first);
    }
    let lost: Vec<_> = required.iter().filter(|offset| !seen.records.contains_key(offset)).collect();
    assert!(lost.is_empty(), "{shown}: {name}: {lost:?} are gone, {:?} refused", seen.rejected);
}

/// The checkpointed recovery point of the topic whose segment is at `path`.
fn recovery_point(moment: &Moment, path: &Path, topic: &str) -> i64 {
    let log_dir = path.ancestors().nth(2).expect("a segment is in a log dir");
    let text = moment.disk.read_all(&log_dir.join(Checkpoint::RecoveryPoint.file_name()), u64::MAX);
    let text = String::from_utf8(text.unwrap_or_default()).expect("it is text");
    let prefix = format!("{topic} 0 ");
    text.lines().find_map(|line| line.strip_prefix(&prefix)?.parse().ok()).unwrap_or(0)
}
