//! Compaction on an in-memory disk: retained records, concurrent reads and retention, and crashes at any file
//! operation.
//!
//! Logs are written as scripts: batches with spaces between them, `/` where a segment is rolled. `a=1` is a
//! record, `a=` a tombstone. `7.a=1` has a producer, `7!a=1` is part of its transaction, `7+` commits and
//! `7-` aborts that. The result is shown the same way, with offsets: `~` stands before a batch with a delete
//! horizon, `<3-4>` is one without records.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;
use std::path::Path;

use crate::support::mem::MemDisk;
use crate::support::{log_of, now, options, read};
use protocol::compress::{Codec, Compression, Scratch, decompress};
use protocol::records::{BatchBuilder, BatchView, EndTxnMarker, Records};
use protocol::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Rng, Timestamp};
use storage::batch::{BatchInfo, Header};
use storage::file::read_full;
use storage::jobs::clean::{CleanError, CleanedCopy, Cleaning, KeyBudget, Progress};
use storage::jobs::dir::create_partition;
use storage::jobs::open::open_log;
use storage::jobs::{perform, replace};
use storage::log::Hole;
use storage::log::clean::{CleanRules, Replaceable};
use storage::log::repair::Refill;
use storage::lookup::Outcome;
use storage::producers::Origin;
use storage::{Disk, Located, Log, LogConfig, OpenMode};

const DIR: &str = "/data/t-0";
const BEGIN: i64 = 1_000_000;
const RULES: CleanRules =
    CleanRules { dirty_ratio_min: 0.0, lag_ms_min: 0, lag_ms_max: i64::MAX, delete_retention_ms: 1000 };
const BUDGET: KeyBudget = KeyBudget { bytes: 1 << 20, load_factor: 0.9 };

fn config() -> LogConfig {
    LogConfig {
        has_gaps: true,
        delete: false,
        index_interval_bytes: 100,
        producer_expiration_ms: i64::MAX,
        ..LogConfig::default()
    }
}

struct World {
    disk: MemDisk,
    log: Log,
    clock: i64,
    sequences: BTreeMap<i64, i32>,
    codec: Codec,
}

impl World {
    fn new() -> Self {
        let disk = MemDisk::default();
        create_partition(&disk, Path::new(DIR), None, Offset(0)).unwrap();
        let (loaded, _) = open_log(&disk, Path::new(DIR), &options(&config(), false, Offset(0))).unwrap();
        let log = log_of(loaded, &config());
        Self { disk, log, clock: BEGIN, sequences: BTreeMap::new(), codec: Codec::None }
    }

    fn of(script: &str) -> Self {
        let mut world = Self::new();
        world.write(script);
        world
    }

    fn write(&mut self, script: &str) {
        for word in script.split_whitespace() {
            if word == "/" {
                self.log.roll(now(self.clock));
                crate::support::perform(&mut self.log, &self.disk).unwrap();
                continue;
            }
            let (origin, batch) = self.batch(word);
            self.append(origin, batch);
        }
    }

    fn append(&mut self, origin: Origin, mut batch: Vec<u8>) {
        let info = BatchInfo::parse(&batch).unwrap();
        let at = now(self.clock);
        let placement = self.log.plan_append(at, LeaderEpoch(3), origin, &mut batch, &info).unwrap();
        placement.file.get(&self.disk).unwrap().write_at(&batch, placement.position).unwrap();
        self.log.written(Offset(placement.last.0 + 1));
        self.log.on_high_watermark(self.log.end());
    }

    fn batch(&mut self, word: &str) -> (Origin, Vec<u8>) {
        let digits = word.find(|c: char| !c.is_ascii_digit()).unwrap_or(word.len());
        let id = word[..digits].parse().unwrap_or(-1);
        let rest = &word[digits..];
        let timestamp = Timestamp(self.clock);
        if rest == "+" || rest == "-" {
            let marker = EndTxnMarker { commit: rest == "+", coordinator_epoch: 0 };
            let batch = BatchBuilder::end_txn(timestamp, ProducerId(id), ProducerEpoch(0), marker);
            return (Origin::Coordinator, batch);
        }
        let records: Vec<&str> = rest.trim_start_matches(['.', '!']).split(',').collect();
        let mut builder = BatchBuilder::new(Offset(0)).compression(Compression::new(self.codec));
        if id >= 0 {
            let sequence = self.sequences.entry(id).or_default();
            builder = builder.producer(ProducerId(id), ProducerEpoch(0), *sequence);
            builder = builder.transactional(rest.starts_with('!'));
            *sequence += records.len() as i32;
        }
        for record in records {
            let (key, value) = record.split_once('=').unwrap();
            let value = (!value.is_empty()).then_some(value.as_bytes());
            builder.append(timestamp, Some(key.as_bytes()), value, []);
        }
        (Origin::Client, builder.finish())
    }

    /// Compacts the log as a broker does. Returns whether there was anything to clean.
    fn clean(&mut self, rules: &CleanRules, budget: KeyBudget) -> io::Result<bool> {
        let Some(mut cleaning) = self.begin(rules, budget) else { return Ok(false) };
        while let Some(copy) = self.next_copy(&mut cleaning)? {
            assert!(self.swap_in(&mut cleaning, copy)?, "nothing has changed");
        }
        Ok(true)
    }

    fn begin(&mut self, rules: &CleanRules, budget: KeyBudget) -> Option<Cleaning> {
        let plan = self.log.plan_cleaning(Timestamp(self.clock), rules)?;
        Some(Cleaning::new(plan, budget, &mut Rng::new(1)))
    }

    fn next_copy(&mut self, cleaning: &mut Cleaning) -> io::Result<Option<CleanedCopy>> {
        loop {
            match cleaning.step(&self.disk) {
                Ok(Progress::More) => {}
                Ok(Progress::Copied(copy)) => return Ok(Some(copy)),
                Ok(Progress::Done(end)) => {
                    self.log.set_cleaned(end);
                    return Ok(None);
                }
                Err(CleanError::Io(error)) => return Err(error),
                Err(error) => panic!("{error:?}"),
            }
        }
    }

    fn swap_in(&mut self, cleaning: &mut Cleaning, copy: CleanedCopy) -> io::Result<bool> {
        let Replaceable::Yes(work) = self.log.begin_replacement(&copy.old) else { return Ok(false) };
        replace::replace(&self.disk, &work)?;
        self.log.replaced(copy.segment, &copy.old, Timestamp(self.clock));
        cleaning.claim();
        perform::remove_deleted(&self.disk, &work.leftovers())?;
        Ok(true)
    }

    fn reopen(&mut self, is_clean: bool) {
        let cleaned = self.log.cleaned();
        let rules = options(&config(), is_clean, Offset(0));
        let (loaded, report) = open_log(&self.disk, Path::new(DIR), &rules).unwrap();
        assert!(report.is_harmless(), "{report}");
        self.log = log_of(loaded, &config());
        self.log.on_high_watermark(self.log.end());
        if let Some(cleaned) = cleaned {
            self.log.restore_cleaned(cleaned);
        }
    }

    fn batches(&mut self) -> Vec<Vec<u8>> {
        let mut offset = self.log.log_start();
        let mut batches = Vec::new();
        loop {
            let (bytes, _) = read(&mut self.log, &self.disk, offset, 1, true).unwrap();
            let Ok(header) = Header::parse(&bytes) else { return batches };
            assert!(header.crc_matches(&bytes[..header.size as usize]));
            batches.push(bytes[..header.size as usize].to_vec());
            offset = header.last.plus(1);
        }
    }

    fn shown(&mut self) -> String {
        let mut text = String::new();
        for bytes in self.batches() {
            let batch = BatchView::parse(&bytes).unwrap();
            let info = BatchInfo::parse(&bytes).unwrap();
            text.push_str(if text.is_empty() { "" } else { " " });
            text.push_str(if batch.delete_horizon().is_some() { "~" } else { "" });
            let first = batch.base_offset();
            let last = batch.last_offset();
            if batch.record_count() == 0 {
                assert_eq!(batch.base_timestamp(), Timestamp::NONE, "as Kafka leaves it");
                let _ = write!(text, "<{first}-{last}>");
            } else if let Some(marker) = info.marker {
                let sign = if marker.commit { '+' } else { '-' };
                let _ = write!(text, "{first}:{}{sign}", batch.producer_id());
            } else {
                let records: Vec<_> =
                    records(&batch).into_iter().map(|(o, k, v)| format!("{o}:{k}={v}")).collect();
                text.push_str(&records.join(","));
            }
        }
        text
    }

    /// The newest committed value of each key, as a read_committed consumer sees it.
    fn committed(&mut self) -> BTreeMap<String, String> {
        let end = self.log.last_stable_offset();
        let mut aborted: Vec<_> = self.log.aborted(self.log.log_start(), end).copied().collect();
        aborted.sort_by_key(|txn| txn.first);
        let mut aborting = Vec::new();
        let mut values = BTreeMap::new();
        for bytes in self.batches() {
            let batch = BatchView::parse(&bytes).unwrap();
            let info = BatchInfo::parse(&bytes).unwrap();
            while aborted.first().is_some_and(|txn| txn.first <= batch.last_offset()) {
                aborting.push(aborted.remove(0).producer_id);
            }
            if info.marker.is_some_and(|marker| !marker.commit) {
                aborting.retain(|id| *id != info.producer_id);
            }
            let counts = !(info.transactional && aborting.contains(&info.producer_id));
            if !info.control && counts && batch.last_offset() < end {
                for (_, key, value) in records(&batch) {
                    if value.is_empty() {
                        values.remove(&key)
                    } else {
                        values.insert(key, value)
                    };
                }
            }
        }
        values
    }
}

fn records(batch: &BatchView<'_>) -> Vec<(i64, String, String)> {
    let mut bytes = Vec::new();
    if batch.record_count() > 0 {
        let codec = batch.codec().unwrap();
        decompress(codec, 2, batch.payload(), 1 << 20, &mut Scratch::default(), &mut bytes).unwrap();
    }
    let text = |bytes: Option<&[u8]>| String::from_utf8(bytes.unwrap_or_default().to_vec()).unwrap();
    let records = Records::new(&bytes, batch.record_count()).map(Result::unwrap);
    let base = batch.base_offset().0;
    records.map(|r| (base + i64::from(r.offset_delta), text(r.key), text(r.value))).collect()
}

/// Writes a script and compacts it once per entry of `expected`. Between rounds the delete horizons pass and
/// `after` is appended.
fn check(script: &str, after: &str, expected: &[&str]) {
    let mut world = World::of(script);
    for (time, expected) in expected.iter().enumerate() {
        world.clean(&RULES, BUDGET).unwrap();
        assert_eq!(&world.shown(), expected, "cleaning {time} of {script}");
        let before = world.shown();
        crate::support::close(&mut world.log, &world.disk).unwrap();
        world.reopen(time % 2 == 0);
        assert_eq!(world.shown(), before, "after a restart");
        world.clock += 2000;
        world.write(after);
    }
}

/// Directories of Apache Kafka 4.4.0, stopped before and after its cleaner had run, twice: records with and
/// without headers and compression, tombstones, transactions of three producers. This cleaner leaves the same
/// batches, byte for byte except for the compressed payloads.
#[test]
fn compaction_output_matches_kafka() {
    for round in ["1", "2"] {
        let mut worlds = ["before", "after"].map(|state| recorded(&format!("{round}-{state}")));
        let [ours, kafkas] = &mut worlds;
        // Kafka's clock is derived from the delete horizons that it set.
        let headers = kafkas.batches();
        let horizons = headers.iter().filter_map(|bytes| BatchView::parse(bytes).unwrap().delete_horizon());
        ours.clock = horizons.max().expect("a horizon was set").0 - RULES.delete_retention_ms;
        assert!(ours.clean(&RULES, BUDGET).unwrap());
        assert_eq!(ours.shown(), kafkas.shown(), "{round}");
        let facts = |bytes: Vec<u8>| {
            let batch = BatchView::parse(&bytes).unwrap();
            let fields = bytes[21..].first_chunk::<40>().copied();
            (batch.leader_epoch(), fields, records(&batch))
        };
        let [ours_facts, kafkas_facts] = [&mut *ours, &mut *kafkas]
            .map(|world| world.batches().into_iter().map(facts).collect::<Vec<_>>());
        assert_eq!(ours_facts, kafkas_facts, "{round}");
        let all = |world: &World| world.log.aborted(Offset(0), world.log.end()).copied().collect::<Vec<_>>();
        assert_eq!(all(ours), all(kafkas), "{round}");
        assert_eq!(ours.log.cleaned(), kafkas.log.cleaned(), "{round}");
    }
}

fn recorded(name: &str) -> World {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/compacted").join(name);
    let mut world = World::new();
    world.disk = MemDisk::default();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        world.disk.put(&Path::new(DIR).join(path.file_name().unwrap()), std::fs::read(&path).unwrap());
    }
    let text =
        world.disk.files().remove(&Path::new(DIR).join("cleaner-offset-checkpoint")).unwrap_or_default();
    let cleaned = storage::checkpoint::decode_offsets(&text).unwrap().first().map(|row| row.offset);
    let rules = options(&config(), true, Offset(0));
    let (loaded, report) = open_log(&world.disk, Path::new(DIR), &rules).unwrap();
    assert!(report.is_harmless(), "{report}");
    world.log = log_of(loaded, &config());
    world.log.on_high_watermark(world.log.end());
    if let Some(cleaned) = cleaned {
        world.log.restore_cleaned(cleaned);
    }
    world
}

#[test]
fn compaction_retains_the_newest_record_of_each_key_at_its_offset() {
    check("a=1,b=1 a=2,c=1 / b=2 / d=1", "", &["2:a=2,3:c=1 4:b=2 5:d=1"]);
    check("a=1,b=1 / a=2 / a=3", "", &["1:b=1 2:a=2 3:a=3"]);
}

#[test]
fn a_tombstone_is_retained_until_its_delete_horizon_has_passed() {
    check(
        "a=1,b=1 a= / c=1 / d=1",
        "/ d=2",
        &["1:b=1 ~2:a= 3:c=1 4:d=1", "1:b=1 3:c=1 4:d=1 5:d=2", "1:b=1 3:c=1 5:d=2 6:d=2"],
    );
}

#[test]
fn compaction_removes_aborted_records_before_their_marker() {
    check(
        "7!a=1 8!b=1 7- 8+ c=1 / d=1",
        "/ d=2",
        &[
            // The first batch is producer 7's last, so it is retained empty.
            "<0-0> 1:b=1 2:7- 3:8+ 4:c=1 5:d=1",
            "<0-0> 1:b=1 2:7- 3:8+ 4:c=1 5:d=1 6:d=2",
        ],
    );
    check(
        "7!a=1 7- 7!b=1 7+ c=1 / d=1",
        "/ d=2",
        &[
            "1:7- 2:b=1 3:7+ 4:c=1 5:d=1",
            "~1:7- 2:b=1 3:7+ 4:c=1 5:d=1 6:d=2",
            "2:b=1 3:7+ 4:c=1 6:d=2 7:d=2",
        ],
    );
}

#[test]
fn compaction_retains_a_producers_last_batch_as_an_empty_batch() {
    let mut world = World::of("7.a=1 7.a=2,b=2 / a=3,b=3 / c=1");
    world.clean(&RULES, BUDGET).unwrap();
    assert_eq!(world.shown(), "<1-2> 3:a=3,4:b=3 5:c=1");
    crate::support::close(&mut world.log, &world.disk).unwrap();
    for name in
        world.disk.files().into_keys().filter(|path| path.extension().is_some_and(|e| e == "snapshot"))
    {
        storage::Disk::remove_file(&world.disk, &name).unwrap();
    }
    world.reopen(false);
    let entry = world.log.producers().get(ProducerId(7)).expect("the empty batch restores the producer");
    assert_eq!(entry.last_sequence(), 2);
}

#[test]
fn compaction_stops_at_min_lag_and_the_last_stable_offset() {
    let mut world = World::of("a=1 / a=2 / b=1 /");
    world.clock += 500;
    let lagging = CleanRules { lag_ms_min: 1000, ..RULES };
    assert!(!world.clean(&lagging, BUDGET).unwrap());
    world.clock += 500;
    assert!(world.clean(&lagging, BUDGET).unwrap());
    assert_eq!(world.shown(), "1:a=2 2:b=1");
    world.write("9!a=3 / a=4 / a=5 /");
    assert!(!world.clean(&RULES, BUDGET).unwrap(), "a transaction is open");
    world.write("9- /");
    assert!(world.clean(&RULES, BUDGET).unwrap());
    assert_eq!(world.shown(), "2:b=1 <3-3> 5:a=5 6:9-");
}

#[test]
fn max_compaction_lag_overrides_the_dirty_ratio() {
    let rules = CleanRules { dirty_ratio_min: 0.9, lag_ms_max: 10_000, ..RULES };
    let mut world = World::of("a=1,b=1,c=1,d=1,e=1 / a=2 /");
    assert!(world.clean(&rules, BUDGET).unwrap(), "all is dirty");
    world.write("b=2");
    world.clock += 10_000;
    assert!(!world.log.roll_for_cleaner(now(world.clock), &rules));
    world.clock += 1;
    assert!(world.log.roll_for_cleaner(now(world.clock), &rules), "no append would roll it");
    crate::support::perform(&mut world.log, &world.disk).unwrap();
    assert!(world.clean(&rules, BUDGET).unwrap());
    assert_eq!(world.shown(), "2:c=1,3:d=1,4:e=1 5:a=2 6:b=2");
}

#[test]
fn a_small_dedupe_buffer_gives_the_same_result_in_several_passes() {
    let mut script = String::new();
    for n in 0..400 {
        let _ = write!(script, "k{}={n} {}", n % 170, if n % 90 == 89 { "/ " } else { "" });
    }
    let mut world = World::of(&(script + "/"));
    let before = world.committed();
    let little = KeyBudget { bytes: 0, load_factor: 0.9 };
    let mut count = 0;
    while world.clean(&RULES, little).unwrap() {
        count += 1;
    }
    assert!(count > 3, "{count}");
    assert_eq!(world.committed(), before);
    assert_eq!(world.shown().split(' ').count(), 170);
}

#[test]
fn a_read_planned_before_a_swap_continues_in_the_old_file() {
    let mut world = World::of("a=1 b=1 a=2 b=2 / c=1");
    let locate_range = |world: &mut World| loop {
        match world.log.locate(Offset(2), 1 << 20, Offset(5), true).unwrap() {
            Located::Range(range) => return range,
            Located::Lookup(mut lookup) => {
                world.log.learn(&perform::run_lookup(&world.disk, &mut lookup).unwrap());
            }
            Located::Empty => panic!("there are records"),
        }
    };
    let range = locate_range(&mut world);
    let bytes_of = |world: &World, range: &storage::ReadRange| {
        let mut bytes = vec![0; range.len as usize];
        assert_eq!(
            read_full(range.file.get(&world.disk).unwrap(), &mut bytes, range.position).unwrap(),
            bytes.len()
        );
        bytes
    };
    world.clean(&RULES, BUDGET).unwrap();
    let old = bytes_of(&world, &range);
    assert_eq!(Header::parse(&old).unwrap().base, Offset(2));
    // Corruption found in the old file does not apply to the copy.
    let from = Offset(2);
    let position = range.position as u32;
    world.log.learn(&Outcome::Corrupt { segment: range.segment, position, from, target: from });
    assert!(world.log.scan_corruption(range.segment, position, from).is_none());
    let new = locate_range(&mut world);
    assert!(new.segment != range.segment && new.position == 0 && !new.resident);
    assert_eq!(bytes_of(&world, &new), old);
}

#[test]
fn a_corrupt_base_offset_does_not_supersede_a_newer_record() {
    for script in ["a=1 a=2 b=1 / c=1", "a=1 / a=2 b=1 / c=1"] {
        let mut world = World::of(script);
        let path = Path::new(DIR).join("00000000000000000000.log");
        let mut bytes = world.disk.files()[&path].clone();
        bytes[7] = 2;
        world.disk.put(&path, bytes);
        let step = world.begin(&RULES, BUDGET).unwrap().step(&world.disk);
        assert!(matches!(step, Err(CleanError::Unreadable(_, 0))), "{script}");
    }
}

#[test]
fn compaction_does_not_restore_a_segment_that_retention_deleted() {
    let mut world = World::of("a=1 / a=2 / b=1 / c=1");
    let mut cleaning = world.begin(&RULES, BUDGET).unwrap();
    let copy = world.next_copy(&mut cleaning).unwrap().unwrap();
    world.log.delete_records(Offset(1)).unwrap();
    world.log.delete_old_segments(now(world.clock));
    crate::support::perform(&mut world.log, &world.disk).unwrap();
    assert!(!world.swap_in(&mut cleaning, copy).unwrap(), "one of its segments is gone");
    cleaning.discard(&world.disk).unwrap();
    assert_eq!(world.shown(), "1:a=2 2:b=1 3:c=1");
    let left = crate::support::list(&world.disk, Path::new(DIR));
    assert!(left.iter().all(|(name, _)| !name.ends_with(".cleaned")), "{left:?}");
}

#[test]
fn retention_waits_for_a_segment_swap() {
    let mut world = World::of("a=1 / a=2 / b=1");
    let mut cleaning = world.begin(&RULES, BUDGET).unwrap();
    let copy = world.next_copy(&mut cleaning).unwrap().unwrap();
    let Replaceable::Yes(work) = world.log.begin_replacement(&copy.old) else {
        panic!("nothing has changed")
    };
    world.log.delete_records(Offset(2)).unwrap();
    assert_eq!(world.log.delete_old_segments(now(world.clock)).below_start, 0);
    replace::replace(&world.disk, &work).unwrap();
    world.log.replaced(copy.segment, &copy.old, Timestamp(world.clock));
    assert_eq!(world.log.delete_old_segments(now(world.clock)).below_start, 1);
    crate::support::perform(&mut world.log, &world.disk).unwrap();
    assert_eq!(world.shown(), "2:b=1");
}

#[test]
fn a_corrupt_batch_fails_compaction() {
    let mut world = World::of("a=1 a=2 / b=1");
    let log = Path::new(DIR).join("00000000000000000000.log");
    let mut bytes = world.disk.files()[&log].clone();
    let middle = bytes.len() / 2 + 40;
    bytes[middle] ^= 1;
    storage::Disk::open(&world.disk, &log, storage::OpenMode::Write).unwrap().write_at(&bytes, 0).unwrap();
    let mut cleaning = world.begin(&RULES, BUDGET).unwrap();
    assert!(matches!(cleaning.step(&world.disk), Err(CleanError::Unreadable(..))));
}

#[test]
fn a_batch_too_large_to_decompress_is_retained_with_the_tombstones_of_its_keys() {
    let mut world = World::of("a=1 b=1 /");
    let mut builder = BatchBuilder::new(Offset(0)).compression(Compression::new(Codec::Zstd));
    builder.append(Timestamp(world.clock), Some(b"c"), Some(&vec![0; (256 << 20) + 1]), []);
    builder.append(Timestamp(world.clock), Some(b"b"), Some(b"2"), []);
    world.append(Origin::Client, builder.finish());
    world.write("c= a= / d=1");
    // The large batch supersedes `b=1`. Of the tombstones, only that of `a` expires.
    for expected in [[3, 4, 5, 6], [3, 4, 6, 7]] {
        assert!(world.clean(&RULES, BUDGET).unwrap());
        let lasts =
            world.batches().iter().map(|bytes| Header::parse(bytes).unwrap().last.0).collect::<Vec<_>>();
        assert_eq!(lasts[..4], expected);
        world.clock += 2 * RULES.delete_retention_ms;
        world.write("/ e=1 /");
    }
}

/// After a kill or a power loss at any file operation, the log has the newest record of each key, and the
/// next compaction gives the same result as an uninterrupted one.
#[test]
fn a_crash_at_any_file_operation_loses_nothing() {
    let script = "a=1,b=1 7!a=2 7- / b=2 c=1 8.d=1 / 8.d=2 9!e=1 9+ / c= e=2 / f=1";
    let mut whole = World::of(script);
    let before = whole.committed();
    whole.clean(&RULES, BUDGET).unwrap();
    let expected = whole.shown().replace('~', "");
    let mut operations = 0;
    let mut is_over = false;
    while !is_over {
        for (power_loss, in_order) in [(false, true), (true, true), (true, false)] {
            let mut world = World::of(script);
            if let Some(plan) = world.log.sync_plan() {
                perform::sync(&world.disk, &plan).unwrap();
            }
            storage::Disk::sync_dir(&world.disk, Path::new(DIR)).unwrap();
            world.disk.stop_after(operations);
            is_over = world.clean(&RULES, BUDGET).is_ok();
            if power_loss {
                world.disk.keep_names_in_order(in_order);
                world.disk.crash(&mut Rng::new(operations + 1));
            } else {
                world.disk.kill();
            }
            world.reopen(false);
            assert_eq!(world.committed(), before, "stopped after {operations}, power loss: {power_loss}");
            let left = crate::support::list(&world.disk, Path::new(DIR));
            let is_odd = |name: &str| [".cleaned", ".swap", ".deleted"].iter().any(|odd| name.ends_with(odd));
            assert!(left.iter().all(|(name, _)| !is_odd(name)), "{left:?}");
            world.log.set_cleaned(Offset(0));
            world.clean(&RULES, BUDGET).unwrap();
            // The extra compaction sets the delete horizon of markers whose transactions have no batches
            // left.
            assert_eq!(
                world.shown().replace('~', ""),
                expected,
                "stopped after {operations}, power loss: {power_loss}"
            );
        }
        operations += 1;
    }
    assert!(operations > 15, "{operations}");
}

#[test]
fn random_logs_keep_their_newest_committed_values() {
    for seed in 0..40 {
        let mut rng = Rng::new(seed);
        let mut world = World::new();
        let mut open = Vec::new();
        for step in 0..120 {
            world.codec = [Codec::None, Codec::Lz4, Codec::Zstd, Codec::Gzip][rng.below(4) as usize];
            let id = 1 + rng.below(4) as i64;
            let mut word = String::new();
            match rng.below(12) {
                0 => word.push('/'),
                1 | 2 if !open.is_empty() => {
                    let id: i64 = open.swap_remove(rng.below(open.len() as u64) as usize);
                    let _ = write!(word, "{id}{}", if rng.one_in(2) { '+' } else { '-' });
                }
                3 => {
                    let before = world.committed();
                    let budget = KeyBudget { bytes: 24 * rng.below(200), load_factor: 0.9 };
                    world.clean(&RULES, budget).unwrap();
                    assert_eq!(world.committed(), before, "seed {seed}, step {step}");
                }
                4 => {
                    crate::support::perform(&mut world.log, &world.disk).unwrap();
                    let before = world.committed();
                    let is_clean = rng.one_in(2);
                    if is_clean {
                        crate::support::close(&mut world.log, &world.disk).unwrap();
                    }
                    world.reopen(is_clean);
                    assert_eq!(world.committed(), before, "seed {seed}, step {step}, after a restart");
                }
                kind => {
                    if kind < 8 {
                        let _ = write!(word, "{id}!");
                        if !open.contains(&id) {
                            open.push(id);
                        }
                    } else if kind < 10 && !open.contains(&id) {
                        let _ = write!(word, "{id}.");
                    }
                    for n in 0..=rng.below(3) {
                        let value = if rng.one_in(4) { String::new() } else { format!("{step}") };
                        let _ = write!(word, "{}k{}={value}", if n > 0 { "," } else { "" }, rng.below(12));
                    }
                }
            }
            world.clock += rng.below(400) as i64;
            world.write(&word);
        }
    }
}

#[test]
fn a_hole_found_during_a_swap_ends_with_its_segment() {
    let mut world = World::of("a=1 b=1 c=1 a=2 / z=1");
    let leaders = world.batches();
    let mut cleaning = world.begin(&RULES, BUDGET).unwrap();
    let copy = world.next_copy(&mut cleaning).unwrap().unwrap();
    let Replaceable::Yes(work) = world.log.begin_replacement(&copy.old) else { panic!("it is unchanged") };

    let position = leaders[0].len() as u32;
    let scan = world.log.scan_corruption(copy.old[0], position, Offset(1)).unwrap();
    let file = world.disk.open(scan.file.path(), OpenMode::Write).unwrap();
    file.write_at(b"x", u64::from(position) + 65).unwrap();
    let hole = perform::scan_corruption(&world.disk, &scan).unwrap().unwrap();
    world.log.mark_hole(hole);
    replace::replace(&world.disk, &work).unwrap();
    world.log.replaced(copy.segment, &copy.old, Timestamp(BEGIN));

    assert_eq!(world.log.holes(), [], "c=1 is at that position now");
    assert_eq!(world.batches(), leaders[1..]);
}

/// Corrupts the last byte of the segment at `base`, where the batch at `offset` ends.
fn lose(world: &mut World, base: i64, offset: i64) -> Hole {
    let path = storage::names::segment_path(Path::new(DIR), Offset(base), storage::names::LOG);
    let mut bytes = world.disk.read_all(&path, 1 << 20).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    world.disk.put(&path, bytes);
    world.disk.kill();
    let rules = options(&config(), false, Offset(0));
    let rules = storage::jobs::open::OpenRules { holes_above_recovery_point: true, ..rules };
    world.log = log_of(open_log(&world.disk, Path::new(DIR), &rules).unwrap().0, &config());
    world.log.on_high_watermark(world.log.end());
    *world.log.hole_at(Offset(offset)).unwrap()
}

#[test]
fn a_lost_abort_marker_does_not_abort_later_transactions() {
    let mut world = World::of("7!a=1 7- / 7!b=1 7+ 7!c=1 7- 7!d=1 7+ / z=1");
    let hole = lose(&mut world, 0, 1);
    world.log.set_lost(vec![hole]);
    assert!(world.clean(&RULES, BUDGET).unwrap());
    let files = world.disk.files();
    let logs = files.iter().filter(|(path, _)| path.extension().is_some_and(|it| it == "log"));
    let bytes = Vec::from_iter(logs.flat_map(|(_, bytes)| bytes.iter().copied()));
    let has = |key: u8| bytes.windows(4).any(|it| it == [2, key, 2, b'1']);
    assert_eq!(b"abcd".map(has), [false, true, false, true]);
}

#[test]
fn a_refilled_commit_marker_ends_its_transaction_despite_a_later_hole() {
    let mut intact = World::of("7!a=1 / b=1 7+ / c=1 / d=1 e=1 / f=1 / z=1");
    let marker = intact.batches().swap_remove(2);
    // A follower that has passed both holes has never seen the marker.
    let mut world = World::of("7!a=1 / b=1 x=1 / c=1 / d=1 e=1 / f=1 / z=1");
    lose(&mut world, 1, 2);
    lose(&mut world, 4, 5);
    assert_eq!((world.log.holes().len(), world.log.last_stable_offset()), (2, Offset(0)));
    crate::support::repair(&mut world.log, &world.disk, Refill::Partial, &marker).unwrap();
    assert_eq!((world.log.holes().len(), world.log.last_stable_offset()), (1, world.log.end()));
}
