//! After a clean shutdown, a log's auxiliary files must match its records: a rebuild without them yields the
//! same segments, indexes, aborted transactions, producers and leader epochs (S2, S3).

use std::path::Path;

use protocol::Offset;
use sim::disk::SimDisk;
use storage::jobs::dir::open_log_dir;
use storage::jobs::open::{OpenRules, open_log};
use storage::names::{self, DirKind, METADATA_TOPIC};
use storage::{Disk, Loaded, LogConfig};

use super::simulation::INDEX_INTERVAL_BYTES;

/// All files of a log other than its records.
const SIDECARS: [&str; 5] =
    [names::INDEX, names::TIMEINDEX, names::TXNINDEX, names::SNAPSHOT, names::LEADER_EPOCHS];

/// Compares each log below `/d0` with its rebuild. Returns whether one has holes, all of them unreported.
pub fn check(disk: &SimDisk) -> bool {
    let mut has_hidden_hole = false;
    let log_dir = open_log_dir(disk, Path::new("/d0")).expect("a sound disk");
    for found in &log_dir.partitions {
        if found.name.kind != DirKind::Current || found.name.topic == METADATA_TOPIC {
            continue;
        }
        let starts = log_dir.log_starts.iter().flatten();
        let start =
            starts.filter(|row| (&row.topic, row.partition) == (&found.name.topic, found.name.partition));
        let start = start.map(|row| row.offset).next();
        has_hidden_hole |= check_log(disk, &found.path, start);
    }
    has_hidden_hole
}

fn check_log(disk: &SimDisk, dir: &Path, start: Option<Offset>) -> bool {
    let name = dir.display();
    let with = disk.fork(1);
    let without = disk.fork(2);
    for entry in without.list(dir).expect("it is there") {
        if SIDECARS.iter().any(|suffix| entry.name.ends_with(suffix)) {
            without.remove_file(&dir.join(&entry.name)).expect("it is there");
        }
    }
    let open = |disk: &SimDisk, clean, log_start| {
        let rules = OpenRules {
            config: LogConfig {
                has_gaps: true,
                index_interval_bytes: INDEX_INTERVAL_BYTES,
                ..LogConfig::default()
            },
            now: protocol::Timestamp(0),
            clean,
            recovery_point: Offset::ZERO,
            log_start,
            holes_above_recovery_point: true,
            is_replicated: false,
            torn_from: None,
        };
        open_log(disk, dir, &rules).expect("a sound disk")
    };
    let (kept, report) = open(&with, true, start);
    let (made, _) = open(&without, false, start);
    // A hole below the start offset is not reported, but its segment still needs recovery.
    if !report.recovered.is_empty() {
        let holes = open(&disk.fork(3), true, None).0.holes;
        let has_hole = |base: &Offset| holes.iter().any(|hole| hole.segment == *base);
        assert!(report.recovered.iter().all(has_hole), "{name}: a recovery without a hole: {report}");
    }
    assert_eq!((kept.log_start, kept.end), (made.log_start, made.end), "{name}");
    let segments = |loaded: &Loaded| -> Vec<_> {
        let segments = loaded.segments.iter().map(|segment| {
            let aborted = segment.aborted.iter().map(|txn| (txn.producer_id, txn.first, txn.last));
            (segment.base, segment.tip.size, segment.tip.max_timestamp, aborted.collect::<Vec<_>>())
        });
        segments.collect()
    };
    assert_eq!(segments(&kept), segments(&made), "{name}");
    for segment in &made.segments {
        let path = names::segment_path(dir, segment.base, names::INDEX);
        assert_eq!(bytes(&with, &path), bytes(&without, &path), "{}", path.display());
    }
    // A producer without remaining batches is only in the snapshots.
    for (id, entry) in made.producers.iter() {
        let known = kept.producers.get(id).unwrap_or_else(|| panic!("{name}: producer {id:?} is unknown"));
        let shown = |of: &storage::producers::ProducerEntry| (of.epoch, of.last_sequence(), of.txn_first);
        assert_eq!(shown(known), shown(entry), "{name}: producer {id:?}");
    }
    // If all records are deleted, only the rebuild still finds their last epoch.
    for epoch in made.epochs.entries().iter().filter(|epoch| epoch.start < made.end) {
        let end = |of: &Loaded| of.epochs.end_offset_for(epoch.epoch, of.end);
        assert_eq!(end(&kept), end(&made), "{name}: {epoch:?}");
    }
    !report.recovered.is_empty() && kept.holes.is_empty()
}

fn bytes(disk: &SimDisk, path: &Path) -> Vec<u8> {
    disk.read_all(path, u64::MAX).expect("it is there")
}

#[test]
#[should_panic(expected = "a recovery without a hole")]
fn a_recovery_without_a_hole_fails_the_audit() {
    let disk = SimDisk::new(0);
    let dir = Path::new("/t-0");
    disk.create_dir(dir).expect("a sound disk");
    for suffix in [names::LOG, names::HOLE] {
        let path = names::segment_path(dir, Offset::ZERO, suffix);
        disk.open(&path, storage::OpenMode::Create).expect("a sound disk");
    }
    check_log(&disk, dir, None);
}
