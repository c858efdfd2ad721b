//! One partition of a scan: what to fetch next, and the matches that wait to be merged. It does no I/O.
//!
//! Kafka reads only forwards. Going backwards, the scan fetches a window of offsets that ends at its
//! position. If the response stops short of the position, it is dropped and the window at least halves; a
//! window of one offset always fits.
//!
//! Invariant: every offset that `position` has passed is in `entries`, was returned, or does not match.

use super::Query;
use super::decode::{Batch, Decoder, Selection};
use super::entry::Entry;
use kafka_client::cluster::Partition;
use std::collections::VecDeque;
use std::ops::Range;

const FETCH_BYTES_MIN: usize = 16 << 10;
const FETCH_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
pub struct PartitionScan {
    /// The partition's index in the cursor.
    pub slot: usize,
    pub partition: i32,
    pub leader: i32,
    /// In the order of the scan.
    pub entries: VecDeque<Entry>,
    pub fetch_bytes: usize,
    /// The number of consecutive Fetch responses without a complete batch.
    pub miss_count: usize,
    /// The partition is left out of the rest of this scan.
    pub has_failed: bool,
    is_backward: bool,
    log: Range<i64>,
    last_stable_offset: i64,
    /// The next offset to scan; going backwards, the offset after it.
    position: i64,
    window: i64,
}

impl PartitionScan {
    pub fn new(
        slot: usize,
        partition: &Partition,
        log: Range<i64>,
        last_stable_offset: i64,
        position: i64,
        query: &Query,
        partition_count: usize,
    ) -> Self {
        let is_backward = query.is_backward();
        let share =
            if query.filter.is_empty() { FETCH_BYTES_MAX / 4 } else { FETCH_BYTES_MAX * 4 } / partition_count;
        Self {
            slot,
            partition: partition.index,
            leader: partition.leader,
            entries: VecDeque::new(),
            fetch_bytes: share.clamp(FETCH_BYTES_MIN, FETCH_BYTES_MAX),
            miss_count: 0,
            has_failed: false,
            is_backward,
            position: position.clamp(log.start, log.end),
            log,
            last_stable_offset,
            window: (query.limit / partition_count + 1) as i64,
        }
    }

    /// The offsets that are still to be scanned.
    pub fn unscanned(&self) -> Range<i64> {
        if self.is_backward { self.log.start..self.position } else { self.position..self.log.end }
    }

    pub fn remaining(&self) -> i64 {
        self.unscanned().end - self.unscanned().start
    }

    /// Returns how many offsets it skipped.
    pub fn skip_all_but(&mut self, count: i64) -> i64 {
        let skipped = (self.remaining() - count).max(0);
        self.position += skipped;
        skipped
    }

    pub fn is_done(&self) -> bool {
        self.entries.is_empty() && self.remaining() == 0
    }

    pub fn needs_fetch(&self) -> bool {
        self.entries.is_empty() && self.remaining() > 0 && !self.has_failed
    }

    /// The offset at which the next page resumes, so that it gets the entries that this scan has not
    /// returned.
    pub fn cursor(&self) -> i64 {
        match self.entries.front() {
            Some(entry) if self.is_backward => entry.offsets.end,
            Some(entry) => entry.offsets.start,
            None => self.position,
        }
    }

    /// The offset range of the next Fetch. It never crosses the last stable offset, because only
    /// `read_committed` returns the aborted transactions, and only `read_uncommitted` reads beyond that
    /// offset.
    pub fn fetch_range(&self) -> Range<i64> {
        let Range { mut start, end } = self.unscanned();
        if self.is_backward {
            start = start.max(end.saturating_sub(self.window));
        }
        match self.last_stable_offset {
            stable if stable <= start || stable >= end => start..end,
            stable if self.is_backward => stable..end,
            stable => start..stable,
        }
    }

    pub fn is_stable(&self) -> bool {
        self.fetch_range().start < self.last_stable_offset
    }

    /// Takes the batches of a fetch for `fetch_range`, as long as `has_budget`. Returns whether the position
    /// has moved.
    pub fn accept(
        &mut self,
        batches: &[Batch<'_>],
        decoder: &mut Decoder<'_>,
        has_budget: impl Fn(&Decoder<'_>) -> bool,
    ) -> bool {
        let (wanted, before) = (self.fetch_range(), self.position);
        self.fetch_bytes = (self.fetch_bytes * 4).min(FETCH_BYTES_MAX);
        let Some(last) = batches.last() else {
            self.miss_count += 1;
            return false;
        };
        self.miss_count = 0;
        if self.is_backward && last.end < wanted.end {
            self.window = (wanted.end - last.end).min(last.end - wanted.start).max(1);
            return false;
        }
        let count = batches.iter().take_while(|batch| batch.start < wanted.end).count();
        let mut is_complete = true;
        for at in 0..count {
            let batch = &batches[if self.is_backward { count - 1 - at } else { at }];
            if !self.scan(batch, &wanted, decoder) || (at + 1 < count && !has_budget(decoder)) {
                is_complete = false;
                break;
            }
        }
        // Compaction leaves offset gaps between batches.
        if is_complete && self.is_backward {
            self.position = self.position.min(wanted.start);
            self.window = self.window.saturating_mul(4);
        } else if is_complete && count < batches.len() {
            self.position = wanted.end;
        }
        self.position != before
    }

    /// Skips the offsets that the broker cannot read, from the start of `fetch_range` to `end`.
    pub fn accept_hole(&mut self, end: i64, message: &str) {
        let offsets = self.fetch_range().start..end;
        if self.is_backward && end < self.position {
            self.window = self.position - end;
            return;
        }
        self.position = if self.is_backward { offsets.start } else { offsets.end };
        self.window = self.window.saturating_mul(2);
        self.entries.push_back(Entry {
            partition: self.partition,
            offsets,
            content: Err(message.to_owned()),
        });
    }

    /// Returns whether more entries fit.
    fn scan(&mut self, batch: &Batch<'_>, wanted: &Range<i64>, decoder: &mut Decoder<'_>) -> bool {
        // Going backwards, the part of a batch before the window is scanned too, so that the batch is fetched
        // only once.
        let offsets = if self.is_backward { self.unscanned() } else { self.position..wanted.end };
        let passed = if self.is_backward { batch.start } else { batch.end }.clamp(offsets.start, offsets.end);
        let count_max = decoder.query.limit - self.entries.len();
        let (partition, last_stable_offset) = (self.partition, self.last_stable_offset);
        let entries = decoder.decode(batch, &Selection { partition, offsets, last_stable_offset, count_max });
        let is_full = entries.len() == count_max;
        if self.is_backward {
            self.position = entries.front().filter(|_| is_full).map_or(passed, |entry| entry.offsets.start);
            self.entries.extend(entries.into_iter().rev());
        } else {
            self.position = entries.back().filter(|_| is_full).map_or(passed, |entry| entry.offsets.end);
            self.entries.extend(entries);
        }
        !is_full
    }
}

#[cfg(test)]
mod tests {
    use super::super::decode::split;
    use super::super::{Filter, Start};
    use super::*;
    use protocol::compress::{Codec, Compression};
    use protocol::records::BatchBuilder;
    use protocol::{Offset, Rng, Timestamp};

    /// A batch and the offset after it.
    type Stored = (Vec<u8>, i64);

    fn batch(offsets: &[i64], codec: Codec, value: &[u8]) -> Stored {
        let mut builder = BatchBuilder::new(Offset(offsets[0])).compression(Compression::new(codec));
        for offset in offsets {
            builder.append_at((offset - offsets[0]) as i32, Timestamp(1), None, Some(value), []);
        }
        (builder.finish(), offsets[offsets.len() - 1] + 1)
    }

    /// Reads a log in pages, from a broker that returns few batches at a time. Returns the offsets read, with
    /// those of error entries negated.
    fn read(log: &[Stored], start: Start, rng: &mut Rng) -> Vec<i64> {
        let end = log[log.len() - 1].1;
        let limit = 1 + rng.below(9) as usize;
        let query =
            Query { start, limit, filter: Filter::default(), with_uncommitted: false, payload_bytes_max: 9 };
        let partition =
            Partition { index: 0, error_code: 0, leader: 1, leader_epoch: 0, replicas: vec![], isr: vec![] };
        let (mut position, mut offsets) = (if query.is_backward() { end } else { 0 }, Vec::new());
        loop {
            let mut scan = PartitionScan::new(0, &partition, 0..end, end, position, &query, 1);
            while scan.needs_fetch() {
                let from = scan.fetch_range().start;
                let batches = log.iter().filter(|(_, end)| *end > from).take(1 + rng.below(3) as usize);
                let bytes: Vec<u8> = batches.flat_map(|(bytes, _)| bytes).copied().collect();
                let has_budget = rng.below(2) == 0;
                scan.accept(&split(&bytes, from, Default::default()), &mut Decoder::new(&query), |_| {
                    has_budget
                });
            }
            if scan.is_done() {
                break;
            }
            for entry in scan.entries.drain(..=rng.below(scan.entries.len() as u64) as usize) {
                let sign = if entry.content.is_ok() { 1 } else { -1 };
                let mut own: Vec<i64> = entry.offsets.map(|offset| offset * sign).collect();
                if query.is_backward() {
                    own.reverse();
                }
                offsets.extend(own);
            }
            position = scan.cursor();
        }
        if query.is_backward() {
            offsets.reverse();
        }
        offsets
    }

    #[test]
    fn pages_of_a_compacted_log_have_every_record_once_in_both_directions() {
        for seed in 0..100 {
            let mut rng = Rng::new(seed);
            let mut offsets = vec![rng.below(3) as i64];
            for _ in 0..60 {
                let gap = [0, 0, 0, 2, 1_000][rng.below(5) as usize];
                offsets.push(offsets[offsets.len() - 1] + 1 + gap);
            }
            let chunks = offsets.chunks(1 + rng.below(12) as usize);
            let log: Vec<Stored> = chunks.map(|offsets| batch(offsets, Codec::None, b"v")).collect();
            assert_eq!(read(&log, Start::Offset(0), &mut rng), offsets, "seed {seed}");
            assert_eq!(read(&log, Start::Newest, &mut rng), offsets, "seed {seed}");
        }
    }

    #[test]
    fn a_corrupt_or_oversized_batch_is_an_error_between_the_other_records() {
        let mut corrupt = batch(&[2, 3], Codec::None, b"value");
        *corrupt.0.last_mut().unwrap() ^= 1;
        let oversized = batch(&[5], Codec::Snappy, &vec![0; 33 << 20]);
        let good = |offsets: &[i64]| batch(offsets, Codec::Gzip, b"v");
        let log = [good(&[0, 1]), corrupt, good(&[4]), oversized, good(&[6])];
        for start in [Start::Offset(0), Start::Newest] {
            assert_eq!(read(&log, start, &mut Rng::new(1)), [0, 1, -2, -3, 4, -5, 6]);
        }
    }
}
