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
use super::pace::SEARCH_FETCH_BYTES;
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
    pub fetch_count: usize,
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
            if query.is_search() { SEARCH_FETCH_BYTES } else { FETCH_BYTES_MAX / 4 } / partition_count;
        Self {
            slot,
            partition: partition.index,
            leader: partition.leader,
            entries: VecDeque::new(),
            fetch_bytes: share.max(FETCH_BYTES_MIN),
            fetch_count: 0,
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

    /// The number of offsets that are left for the next page.
    pub fn beyond_cursor(&self) -> i64 {
        if self.is_backward { self.cursor() - self.log.start } else { self.log.end - self.cursor() }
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
        let wanted = self.fetch_range();
        let before = self.position;
        let is_search = decoder.query.is_search();
        self.fetch_bytes =
            (self.fetch_bytes * 4).min(if is_search { SEARCH_FETCH_BYTES } else { FETCH_BYTES_MAX });
        self.fetch_count += 1;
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
            self.window = if is_search && count > 0 {
                fitting_window(batches, self.fetch_bytes)
            } else {
                self.window.saturating_mul(4)
            };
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

    /// Returns whether the scan can go on to the next batch.
    fn scan(&mut self, batch: &Batch<'_>, wanted: &Range<i64>, decoder: &mut Decoder<'_>) -> bool {
        // Going backwards, the part of a batch before the window is scanned too, so that the batch is fetched
        // only once.
        let offsets = if self.is_backward { self.unscanned() } else { self.position..wanted.end };
        let passed = if self.is_backward { batch.start } else { batch.end }.clamp(offsets.start, offsets.end);
        let count_max = decoder.query.limit - self.entries.len();
        let partition = self.partition;
        let last_stable_offset = self.last_stable_offset;
        let matches = decoder.decode(batch, &Selection { partition, offsets, last_stable_offset, count_max });
        self.position = matches.stopped_at.unwrap_or(passed);
        self.entries.extend(matches.entries);
        matches.stopped_at.is_none()
    }
}

/// The window that nearly fills a fetch, if the log goes on like `batches`. A larger one would be dropped,
/// and a smaller one would fetch the same bytes again.
fn fitting_window(batches: &[Batch<'_>], fetch_bytes: usize) -> i64 {
    const FILL: f64 = 0.95;
    let (Some(first), Some(last)) = (batches.first(), batches.last()) else { return 1 };
    let offsets = last.end.saturating_sub(first.start) as f64;
    let size = batches.iter().map(|batch| batch.size).sum::<usize>() as f64;
    // The response begins up to one batch before the window.
    ((offsets * (FILL * fetch_bytes as f64 / size - 1.0 / batches.len() as f64)) as i64).max(1)
}

#[cfg(test)]
mod tests {
    use super::super::decode::split;
    use super::super::{Filter, Start};
    use super::*;
    use crate::call::{Call, Method};
    use decode::Detector;
    use protocol::compress::{Codec, Compression};
    use protocol::records::BatchBuilder;
    use protocol::{Offset, Rng, Timestamp};
    use std::time::{Duration, Instant};

    /// A batch and the offset after it.
    type Stored = (Vec<u8>, i64);

    fn batch(offsets: &[i64], codec: Codec, value: &[u8]) -> Stored {
        let mut builder = BatchBuilder::new(Offset(offsets[0])).compression(Compression::new(codec));
        for offset in offsets {
            builder.append_at((offset - offsets[0]) as i32, Timestamp(1), None, Some(value), []);
        }
        (builder.finish(), offsets[offsets.len() - 1] + 1)
    }

    fn search(start: Start, limit: usize, text: &str) -> Query {
        let query = [("text".to_owned(), text.to_owned())].into();
        let call = Call { method: Method::Get, path: Vec::new(), query, body: Default::default() };
        Query {
            start,
            limit,
            filter: Filter::of(&call).unwrap(),
            with_uncommitted: false,
            payload_bytes_max: 9,
        }
    }

    fn scan_of(end: i64, position: i64, query: &Query) -> PartitionScan {
        let partition =
            Partition { index: 0, error_code: 0, leader: 1, leader_epoch: 0, replicas: vec![], isr: vec![] };
        PartitionScan::new(0, &partition, 0..end, end, position, query, 1)
    }

    fn decoder(query: &Query, has_time: bool) -> Decoder<'_> {
        let time = Duration::from_secs(if has_time { 3_600 } else { 0 });
        Decoder::new(query, Detector::new("t", None), Instant::now() + time)
    }

    /// Searches a whole log. Returns the offsets of the matches and the number of fetches.
    fn find(log: &[Stored], start: Start, text: &str, has_time: bool) -> (Vec<i64>, usize) {
        let query = search(start, 50, text);
        let end = log[log.len() - 1].1;
        let mut scan = scan_of(end, if query.is_backward() { end } else { 0 }, &query);
        let mut decoder = decoder(&query, has_time);
        while scan.remaining() > 0 {
            let from = scan.fetch_range().start;
            let batches: Vec<&[u8]> = log.iter().filter(|(_, end)| *end > from).map(|it| &it.0[..]).collect();
            let mut bytes = batches.concat();
            bytes.truncate(scan.fetch_bytes.max(batches[0].len()));
            scan.accept(&split(&bytes, from, Default::default()), &mut decoder, |_| has_time);
        }
        assert_eq!(decoder.scanned.records as i64, end);
        (scan.entries.iter().map(|entry| entry.offsets.start).collect(), scan.fetch_count)
    }

    /// Reads a log in pages, from a broker that returns few batches at a time. Returns the offsets read, with
    /// those of error entries negated.
    fn read(log: &[Stored], start: Start, rng: &mut Rng) -> Vec<i64> {
        let end = log[log.len() - 1].1;
        let query = search(start, 1 + rng.below(9) as usize, ["", "v"][rng.below(2) as usize]);
        let mut position = if query.is_backward() { end } else { 0 };
        let mut offsets = Vec::new();
        loop {
            let mut scan = scan_of(end, position, &query);
            while scan.needs_fetch() {
                let from = scan.fetch_range().start;
                let batches = log.iter().filter(|(_, end)| *end > from).take(1 + rng.below(3) as usize);
                let bytes: Vec<u8> = batches.flat_map(|(bytes, _)| bytes).copied().collect();
                let has_budget = rng.below(2) == 0;
                scan.accept(
                    &split(&bytes, from, Default::default()),
                    &mut decoder(&query, has_budget),
                    |_| has_budget,
                );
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
    fn a_search_resumes_inside_a_batch_when_it_runs_out_of_time_or_candidates() {
        let integers = |count: i32| {
            let mut builder = BatchBuilder::new(Offset(0));
            for number in 0..count {
                builder.append(Timestamp(1), Some(&number.to_be_bytes()), None, []);
            }
            [(builder.finish(), count.into())]
        };
        assert_eq!(find(&integers(20), Start::Offset(0), "7", false), (vec![7, 17], 20));
        assert_eq!(find(&integers(20), Start::Newest, "7", false), (vec![17, 7], 20));
        assert_eq!(find(&integers(20_000), Start::Offset(0), "6384", true), (vec![6_384, 16_384], 2));
        assert_eq!(find(&integers(20_000), Start::Newest, "3615", true), (vec![13_615, 3_615], 2));
    }

    #[test]
    fn a_backward_search_fetches_little_more_than_a_forward_one() {
        let offsets: Vec<i64> = (0..6_000).collect();
        let log: Vec<Stored> = offsets.chunks(15).map(|it| batch(it, Codec::None, &[b'v'; 1_000])).collect();
        let [forward, backward] = [Start::Offset(0), Start::Newest].map(|it| find(&log, it, "none", true).1);
        assert!(backward <= forward * 5 / 4, "{backward} fetches against {forward}");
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
