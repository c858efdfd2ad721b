//! The local segments of a tiered log with open transactions or holes.

use std::path::Path;

use protocol::{Offset, Timestamp};
use storage::jobs::open::open_log;
use storage::jobs::truncate::{RemoteStart, restart_tiered_log, skip_hole};
use storage::{Disk, LogConfig, names};

use crate::remote::{copied, tiered};
use crate::script::{DIR, path, write, written};
use crate::support::mem::MemDisk;
use crate::support::{fresh, log_of, now, options, perform};

/// A follower's disk is behind, and its leader has copied the segment.
#[test]
fn local_retention_waits_for_the_snapshot_after_a_segment_only_if_a_transaction_is_open_there() {
    let config = tiered(1);
    let remote = copied(&[(1, &[(0, 0)])]);
    for (before, after, counts) in [("p d1", "p", [0, 1]), ("p d1", "a1", [0, 1]), ("d1 a1", "d1", [1, 0])] {
        let disk = MemDisk::default();
        let mut log = fresh(&disk, &config);
        write(&mut log, &disk, before);
        assert!(log.roll(now(1_000_000)));
        write(&mut log, &disk, after);
        let first = log.delete_copied_segments(now(1_000_000), &remote).by_size;
        perform(&mut log, &disk).unwrap();
        assert_eq!([first, log.delete_copied_segments(now(1_000_000), &remote).by_size], counts, "{before}");
    }
}

#[test]
fn the_total_retention_of_a_tiered_log_waits_for_the_segment_after_a_hole() {
    let disk = written("p | d1 | c1 | d2 | c2");
    disk.remove_file(&path(1, names::LOG)).unwrap();
    let config = LogConfig { retention_ms: 1_000, ..tiered(-1) };
    let rules = options(&config, true, Offset(5));
    let mut loaded = open_log(&disk, Path::new(DIR), &rules).unwrap().0;
    for (segment, at) in loaded.segments.iter_mut().zip([1_000, 5_000, 9_000]) {
        segment.tip.max_timestamp = Timestamp(at);
    }
    let mut log = log_of(loaded, &config);
    log.on_high_watermark(log.end());
    let starts = [3_000, 7_000].map(|at| log.start_by_total_retention(now(at), None));
    assert_eq!(starts, [None, Some(Offset(3))]);
}

#[test]
fn a_tiered_log_that_is_restarted_forgets_its_holes() {
    let disk = written("p | p");
    let config = tiered(-1);
    let rules = options(&config, true, Offset(2));
    let (before, _) = skip_hole(&disk, Path::new(DIR), Offset(2), Offset(5), &rules).unwrap();
    assert_eq!(before.holes.len(), 1);
    disk.remove_file(&path(0, names::LOG)).unwrap();
    let snapshot = storage::snapshot::encode(&before.producers).into();
    let start = RemoteStart { log_start: Offset(0), epochs: before.epochs, snapshot };
    let (loaded, _) = restart_tiered_log(&disk, Path::new(DIR), Offset(50), &start, &rules).unwrap();
    let log = log_of(loaded, &config);
    assert_eq!((log.local_start(), log.holes()), (Offset(50), &[][..]));
}
