//! The memory of the index of remote segments. It is measured for the whole process, so this file holds one
//! test only.

use protocol::{LeaderEpoch, Offset, Rng, Timestamp, Uuid};
use storage::epochs::EpochStart;
use storage::remote::records::Change;
use storage::remote::{RemoteLog, RemoteSegment, SegmentState};

/// Includes allocator overhead.
fn resident_bytes() -> i64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    1024 * line.trim().trim_end_matches(" kB").parse::<i64>().unwrap()
}

/// The long test tier sets `REMOTE_SEGMENTS=1000000`. The memory per segment does not depend on the number of
/// segments.
#[test]
fn a_remote_segment_takes_at_most_300_bytes() {
    let count: i64 = std::env::var("REMOTE_SEGMENTS").map_or(100_000, |text| text.parse().unwrap());
    let mut rng = Rng::new(1);
    let mut log = RemoteLog::default();
    let before = resident_bytes();
    for number in 0..count {
        let mut id = Uuid::ZERO;
        let base = Offset(number * 100);
        rng.fill(&mut id.0);
        // Every tenth segment spans a change of leader, and each has custom metadata, as Aiven's size field.
        let starts = (0..=i64::from(number % 10 == 9)).map(|nth| EpochStart {
            epoch: LeaderEpoch((number / 10 + nth) as i32),
            start: base.plus(50 * nth),
        });
        let segment =
            RemoteSegment::new(id, base, base.plus(99), 1 << 30, Timestamp(number), true, starts.collect());
        log.apply(Change::Add(segment));
        log.apply(Change::Update { id, state: SegmentState::CopyFinished, custom_metadata: vec![7; 8] });
    }
    let each = (resident_bytes() - before) / count;
    println!("{each} bytes for each of {count} segments");
    assert_eq!(log.finished_size().0 as i64, count);
    assert!(each <= 300, "{each} bytes");
}
