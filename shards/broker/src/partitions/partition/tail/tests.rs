//! The tail against a model of each log's file.

use protocol::{Offset, Rng};
use storage::SegmentId;

use super::*;

const NOW: Mono = Mono(0);
const BOUND: u64 = 8 << 20;

struct Model {
    log: LogTail,
    file: FileRef,
    content: Vec<u8>,
}

impl Model {
    fn new() -> Self {
        Self { log: LogTail::default(), file: FileHandle::new("log".into()), content: Vec::new() }
    }

    fn fetch_at_end(&mut self, tail: &mut Tail) {
        tail.on_fetch(NOW, &mut self.log, None, i32::MAX);
    }

    /// Returns the position of the write.
    fn write(&mut self, tail: &mut Tail, byte: u8, size: usize) -> usize {
        let buffers = [vec![byte; size / 2], vec![!byte; size - size / 2]].map(Bytes::from);
        tail.on_write(NOW, &mut self.log, &self.file, self.content.len() as u64, &buffers);
        buffers.iter().for_each(|buffer| self.content.extend_from_slice(buffer));
        self.content.len() - size
    }

    /// Panics if the tail returns other bytes than the file has.
    fn fetch(&mut self, tail: &mut Tail, position: usize, len: usize) -> Option<Bytes> {
        let plan = ReadRange {
            file: self.file.clone(),
            segment: SegmentId { base: Offset::ZERO, copy: 0 },
            position: position as u64,
            len: len as u32,
            first_len: len as u32,
            segment_span: u32::MAX,
            resident: true,
            is_checked: false,
            on_older_segment: false,
        };
        let bytes = tail.on_fetch(NOW, &mut self.log, Some(&plan), i32::MAX)?.slice(plan.position, plan.len);
        assert!(bytes == self.content[position..][..len]);
        Some(bytes)
    }

    fn round_trip(&mut self, tail: &mut Tail, size: usize) -> Option<Bytes> {
        self.fetch_at_end(tail);
        let position = self.write(tail, 1, size);
        self.fetch(tail, position, size)
    }
}

#[test]
fn tail_equals_the_file_through_truncations_and_replaced_files() {
    let mut tail = Tail::new(100_000);
    let mut rng = Rng::new(1);
    let mut below = |end: usize| rng.next_u64() as usize % end;
    let mut logs = [(); 5].map(|()| Model::new());
    for _ in 0..20_000 {
        let log = &mut logs[below(5)];
        let size = log.content.len();
        match below(40) {
            0 => log.content.truncate(size.saturating_sub(below(3_000))),
            1 => (log.file, log.content) = (FileHandle::new("log".into()), vec![7; size]),
            2 => _ = log.write(&mut tail, 3, 40_000),
            3..20 if size > 0 => {
                let rest = 1 + below(size.min(4_000));
                log.fetch(&mut tail, size - rest, 1 + below(rest));
            }
            _ => _ = log.write(&mut tail, below(256) as u8, 1 + below(2_000)),
        }
    }
    assert!(tail.hits > 3_000 && tail.misses > 500, "{:?}", tail.counts());
}

#[test]
fn tail_cache_stops_copying_appends_when_no_consumer_fetches_them() {
    let mut tail = Tail::new(BOUND);
    let mut log = Model::new();
    log.fetch_at_end(&mut tail);
    for _ in 0..1_000 {
        log.write(&mut tail, 1, 1024);
    }
    assert_eq!(tail.entries.len(), 64);
}

#[test]
fn tail_serves_10_000_busy_partitions_within_its_bound() {
    let mut tail = Tail::new(BOUND);
    let mut logs = Vec::from_iter((0..10_000).map(|_| Model::new()));
    for size in [70, 1024, 2048] {
        for log in &mut logs {
            assert!(log.round_trip(&mut tail, size).is_some());
            assert!(tail.counts().size <= BOUND);
        }
    }
    let chunks_count = tail.chunks.len();
    assert!(tail.expire(NOW.after_ms(EXPIRY_AGE_MS)));
    assert_eq!(tail.chunks.len(), chunks_count - 1, "a step frees one chunk");
    while tail.expire(NOW.after_ms(EXPIRY_AGE_MS)) {}
    assert_eq!((tail.counts().size, tail.entries.capacity(), tail.spare.capacity()), (0, 0, 0));
    assert_eq!(tail.next_expiry(NOW), None);
}

#[test]
fn unsent_responses_count_against_the_bound_of_the_tail() {
    let mut tail = Tail::new(BOUND);
    let mut log = Model::new();
    let unsent = Vec::from_iter((0..2_000).filter_map(|_| log.round_trip(&mut tail, 8192)));
    let held = unsent.len() as u64 * 8192;
    while tail.expire(NOW.after_ms(EXPIRY_AGE_MS)) {}
    assert!(BOUND / 2 < held && (held..=BOUND).contains(&tail.counts().size), "{held} bytes");
    assert!(log.round_trip(&mut tail, 100).is_none());
    drop(unsent);
    assert!(log.round_trip(&mut tail, 100).is_some());
    while tail.expire(NOW.after_ms(EXPIRY_AGE_MS)) {}
    assert_eq!(tail.counts().size, 0);
}
