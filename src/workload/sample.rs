//! Measures the records that each topic got during the watch. No group is joined and no offset is committed.
//!
//! Quiet topics are read whole. Busy ones share the rest of `READ_BYTES`, in evenly spaced windows. Those may
//! miss rare large records, so their sizes are then corrected by the growth of the logs.

use super::{Growth, Records, Source};
use kafka_client::cluster::{Cluster, Route};
use kafka_client::consumer::Fetched;
use kafka_client::failure::Exception;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::compress::Codec;
use protocol::records::Batches;
use protocol::{ApiKey, Offset};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::{Duration, Instant};

const READ_BYTES: f64 = (128 << 20) as f64;
/// A broker returns whole batches, which may be far larger than the windows.
const FETCHED_BYTES_MAX: usize = 512 << 20;
const TIME_MAX: Duration = Duration::from_secs(60);
/// The guess for a log whose growth is unknown.
const OFFSET_BYTES: f64 = 1024.0;
const WINDOW_BYTES: f64 = (128 << 10) as f64;
const PARTITION_WINDOWS_MAX: f64 = 64.0;
const REQUEST_WINDOWS_MAX: usize = 500;
const REQUEST_BYTES_MAX: i32 = 8 << 20;
const PARTITION_BYTES_MIN: i32 = 16 << 10;
const PARTITION_BYTES_MAX: i32 = 1 << 20;
/// The last version that names topics.
const FETCH_VERSION_MAX: i16 = 12;
/// The fields of a record beside its key, value and headers.
const RECORD_OVERHEAD: f64 = 8.0;
/// Stands in if no transaction was seen from its first record to its marker.
const TRANSACTION_MS: f64 = 100.0;
/// A longer time is more likely a producer's own timestamps.
const TRANSACTION_MS_MAX: i64 = 60_000;

/// The batches for each window of a request; `None` for a partition with an error.
type Responses = Vec<Option<Vec<u8>>>;

/// Offsets that are still to be read.
struct Window<'a> {
    growth: &'a Growth,
    offsets: Range<i64>,
    fetch_bytes: i32,
}

/// The sums over what was read of one topic.
#[derive(Default)]
struct Sample {
    offsets: f64,
    /// A batch reached beyond its window, so it may count in the next one too.
    has_overlap: bool,
    markers: f64,
    transactional: f64,
    stored_bytes: f64,
    /// Without batch headers and markers, after compression.
    payload_bytes: f64,
    /// The offsets of each codec.
    codecs: BTreeMap<&'static str, f64>,
    /// By the logarithm of the size: records, and the bytes of their values and headers.
    sizes: BTreeMap<u32, (f64, f64)>,
    keys: f64,
    key_bytes: f64,
    transactions: f64,
    transactions_ms: f64,
}

/// By topic, without those of which no record could be read.
pub fn measure(cluster: &mut Cluster, topics: &[&[Growth]]) -> BTreeMap<String, Records> {
    let mut queues: BTreeMap<i32, VecDeque<Window<'_>>> = BTreeMap::new();
    for window in windows(topics, READ_BYTES) {
        queues.entry(window.growth.leader).or_default().push_back(window);
    }
    let mut samples: BTreeMap<&str, Sample> = BTreeMap::new();
    let mut fetched_bytes = 0;
    let began = Instant::now();
    while !queues.is_empty() && fetched_bytes < FETCHED_BYTES_MAX && began.elapsed() < TIME_MAX {
        queues.retain(|&leader, queue| {
            let windows = take_request(queue);
            // A dead broker costs one timeout.
            let Ok(responses) = fetch(cluster, leader, &windows) else { return false };
            let Some(responses) = responses else {
                windows.into_iter().rev().for_each(|window| queue.push_front(window));
                return true;
            };
            let mut unfinished = Vec::new();
            for (index, (mut window, bytes)) in windows.into_iter().zip(responses).enumerate() {
                let Some(bytes) = bytes else { continue };
                fetched_bytes += bytes.len();
                let from = window.offsets.start;
                window.offsets.start =
                    samples.entry(&window.growth.partition.0).or_default().add(&window, bytes);
                if window.offsets.start == from {
                    // Only the first partition of a request gets a batch that is above its limit.
                    if index == 0 {
                        continue;
                    }
                    window.fetch_bytes = (window.fetch_bytes * 8).min(REQUEST_BYTES_MAX);
                }
                unfinished.extend((!window.offsets.is_empty()).then_some(window));
            }
            // They go first: windows that end early would favour small records.
            unfinished.into_iter().rev().for_each(|window| queue.push_front(window));
            !queue.is_empty()
        });
    }
    let records = topics.iter().filter_map(|growths| {
        let name = &growths[0].partition.0;
        Some((name.clone(), samples.get(name.as_str())?.to_records(growths)?))
    });
    records.collect()
}

/// Every partition of a topic has the same share of its offsets in windows. Topics take turns in the result.
fn windows<'a>(topics: &[&'a [Growth]], budget_bytes: f64) -> Vec<Window<'a>> {
    let bytes_of = |growth: &Growth| growth.bytes.map_or(growth.count() * OFFSET_BYTES, |bytes| bytes as f64);
    let mut topics: Vec<(f64, &[Growth])> =
        topics.iter().map(|it| (it.iter().map(bytes_of).sum(), *it)).collect();
    topics.sort_by(|one, other| one.0.total_cmp(&other.0));
    let mut left_bytes = budget_bytes;
    let mut windows = Vec::new();
    for (done, &(bytes, growths)) in topics.iter().enumerate() {
        let share = (left_bytes / (topics.len() - done) as f64 / bytes).min(1.0);
        left_bytes -= share * bytes;
        let of_partition = |growth: &'a Growth| {
            let bytes = share * bytes_of(growth);
            let count = (bytes / WINDOW_BYTES).ceil().min(PARTITION_WINDOWS_MAX).min(growth.count());
            let count = if share < 1.0 { count.max(1.0) } else { 1.0 };
            let fetch_bytes = ((bytes / count) as i32).clamp(PARTITION_BYTES_MIN, PARTITION_BYTES_MAX);
            let stride = growth.count() / count;
            let length = (share * stride).round().max(1.0);
            (0..count as u32).map(move |index| {
                let start =
                    growth.offsets.start + (f64::from(index) * stride + (stride - length) / 2.0) as i64;
                (index, Window { growth, offsets: start..start + length as i64, fetch_bytes })
            })
        };
        let mut own: Vec<_> = growths.iter().flat_map(of_partition).collect();
        own.sort_by_key(|(index, _)| *index);
        windows.extend(own.into_iter().map(|(_, window)| window).enumerate());
    }
    windows.sort_by_key(|(turn, _)| *turn);
    windows.into_iter().map(|(_, window)| window).collect()
}

/// The next windows that fit into one Fetch, which has each partition once.
fn take_request<'a>(queue: &mut VecDeque<Window<'a>>) -> Vec<Window<'a>> {
    let mut partitions = BTreeSet::new();
    let mut bytes = 0;
    let mut fits = |window: &mut Window<'a>| {
        bytes += window.fetch_bytes;
        bytes <= REQUEST_BYTES_MAX && partitions.insert(&window.growth.partition)
    };
    std::iter::from_fn(|| queue.pop_front_if(&mut fits)).take(REQUEST_WINDOWS_MAX).collect()
}

/// `None` if a quota has emptied the response. The broker then delays the next request.
fn fetch(cluster: &mut Cluster, leader: i32, windows: &[Window<'_>]) -> Result<Option<Responses>, Exception> {
    let topics = windows.iter().map(|window| {
        let (topic, partition) = &window.growth.partition;
        let wanted = FetchPartition {
            partition: *partition,
            fetch_offset: window.offsets.start,
            partition_max_bytes: window.fetch_bytes,
            ..Default::default()
        };
        FetchTopic { topic: topic.as_str().into(), partitions: vec![wanted], ..Default::default() }
    });
    let request = FetchRequest {
        replica_id: -1,
        max_bytes: REQUEST_BYTES_MAX,
        topics: topics.collect(),
        ..Default::default()
    };
    cluster.call("fetch", Route::Live(leader), |connection| {
        let version = connection.version(ApiKey::Fetch, FETCH_VERSION_MAX)?;
        let response = connection.call(&request, version)?;
        let mut found = BTreeMap::new();
        for topic in &response.responses {
            for row in topic.partitions.iter().filter(|row| row.error_code == 0) {
                found
                    .insert((&*topic.topic, row.partition_index), row.records.as_deref().unwrap_or_default());
            }
        }
        let of_window = |window: &Window<'_>| {
            let (topic, partition) = &window.growth.partition;
            found.get(&(topic.as_str(), *partition)).map(|batches| batches.to_vec())
        };
        let is_throttled = response.throttle_time_ms > 0 && response.responses.is_empty();
        Ok((!is_throttled).then(|| windows.iter().map(of_window).collect()))
    })
}

impl Sample {
    /// Adds what a response has of the window, and returns the offset at which the window continues.
    fn add(&mut self, window: &Window<'_>, bytes: Vec<u8>) -> i64 {
        // Whole batches count, since a part of one has no stored size of its own.
        let Range { mut start, mut end } = window.offsets;
        for batch in Batches::new(&bytes).flatten().take_while(|it| it.base_offset().0 < window.offsets.end) {
            start = start.min(batch.base_offset().0);
            end = end.max(batch.next_offset().0);
        }
        self.has_overlap |= (start..end) != window.offsets;
        self.add_batches(end, &bytes);
        let (topic, index) = window.growth.partition.clone();
        let mut fetched = Fetched::new(topic, index, bytes, Offset(start), Vec::new());
        let next = fetched.end().0.min(end);
        while let Ok(Some(record)) = fetched.next_record()
            && record.offset < end
        {
            let headers =
                record.headers.into_iter().flatten().map(|it| it.key.len() + it.value.map_or(0, <[u8]>::len));
            let size = record.value.map_or(0, <[u8]>::len) + headers.sum::<usize>();
            let class = self.sizes.entry(size.max(1).ilog2()).or_default();
            *class = (class.0 + 1.0, class.1 + size as f64);
            self.keys += f64::from(record.key.is_some());
            self.key_bytes += record.key.map_or(0, <[u8]>::len) as f64;
        }
        self.offsets += (next - start) as f64;
        next
    }

    fn add_batches(&mut self, end: i64, bytes: &[u8]) {
        let mut begun_ms = BTreeMap::new();
        for batch in Batches::new(bytes).flatten().take_while(|it| it.base_offset().0 < end) {
            let count = f64::from(batch.last_offset_delta()) + 1.0;
            self.stored_bytes += batch.total_len() as f64;
            if batch.is_control() {
                self.markers += count;
                let length_ms = begun_ms
                    .remove(&batch.producer_id().0)
                    .map(|ms| batch.max_timestamp().0.saturating_sub(ms));
                if let Some(ms @ 0..=TRANSACTION_MS_MAX) = length_ms {
                    self.transactions += 1.0;
                    self.transactions_ms += ms as f64;
                }
                continue;
            }
            if batch.is_transactional() {
                self.transactional += count;
                begun_ms.entry(batch.producer_id().0).or_insert(batch.base_timestamp().0);
            }
            self.payload_bytes += batch.payload().len() as f64;
            let codec = match batch.codec() {
                Ok(Codec::Gzip) => "gzip",
                Ok(Codec::Snappy) => "snappy",
                Ok(Codec::Lz4) => "lz4",
                Ok(Codec::Zstd) => "zstd",
                _ => "none",
            };
            *self.codecs.entry(codec).or_default() += count;
        }
    }

    fn to_records(&self, growths: &[Growth]) -> Option<Records> {
        let count: f64 = self.sizes.values().map(|class| class.0).sum();
        let bytes: f64 = self.sizes.values().map(|class| class.1).sum();
        if count == 0.0 {
            return None;
        }
        let codec = self.codecs.iter().max_by(|one, other| one.1.total_cmp(other.1)).map(|(codec, _)| *codec);
        let ratio = (self.payload_bytes - self.key_bytes - RECORD_OVERHEAD * count) / bytes.max(1.0);
        let transaction_ms =
            if self.transactions > 0.0 { self.transactions_ms / self.transactions } else { TRANSACTION_MS };
        let mut records = Records {
            sizes: self.sizes.values().map(|class| (class.1 / class.0, class.0 / count)).collect(),
            source: Source::Read,
            marker_share: self.markers / self.offsets,
            key_size: (self.keys > count / 2.0).then(|| self.key_bytes / count),
            compression: codec.filter(|codec| *codec != "none").map(|codec| (codec, ratio.clamp(0.0, 1.0))),
            transaction_ms: (self.transactional > count / 2.0).then_some(transaction_ms),
        };
        if self.has_overlap || self.offsets < growths.iter().map(Growth::count).sum() {
            let known = growths.iter().filter_map(|growth| Some((growth.count(), growth.bytes? as f64)));
            match known.reduce(|sum, it| (sum.0 + it.0, sum.1 + it.1)) {
                Some((offsets, grown_bytes)) if self.stored_bytes > 0.0 => {
                    let missed_bytes = grown_bytes / offsets * self.offsets - self.stored_bytes;
                    let before_compression = ((bytes + self.key_bytes) / self.payload_bytes).max(1.0);
                    correct(&mut records, missed_bytes * before_compression / count);
                }
                _ => records.source = Source::Sampled,
            }
        }
        Some(records)
    }
}

/// Adds `missed_bytes`, which may be negative, to the mean size. The number of the rare large records is what
/// a sample gets wrong; if it has none, all sizes grow.
fn correct(records: &mut Records, missed_bytes: f64) {
    const TOLERANCE: f64 = 0.02;
    const LARGE_FACTOR: f64 = 8.0;
    let mean = records.size_mean();
    let mut shares = 0.0;
    let median = records.sizes.iter().find(|(_, share)| {
        shares += share;
        shares >= 0.5
    });
    let median = median.map_or(mean, |(size, _)| *size).max(1.0);
    // Compaction makes a log grow by less than was written, so the mean does not fall below the common size.
    let wanted = (mean + missed_bytes).max(mean.min(median));
    if (wanted - mean).abs() <= TOLERANCE * mean || mean == 0.0 {
        return;
    }
    let first_large = records.sizes.partition_point(|(size, _)| *size < LARGE_FACTOR * median);
    let (small, large) = records.sizes.split_at_mut(first_large);
    let share_of = |sizes: &[(f64, f64)]| sizes.iter().map(|(_, share)| share).sum::<f64>();
    let mean_of =
        |sizes: &[(f64, f64)]| sizes.iter().map(|(size, share)| size * share).sum::<f64>() / share_of(sizes);
    let large_share = (wanted - mean_of(small)) / (mean_of(large) - mean_of(small));
    if !large.is_empty() && (0.0..1.0).contains(&large_share) {
        for (sizes, share) in [(small, 1.0 - large_share), (large, large_share)] {
            let factor = share / share_of(sizes);
            sizes.iter_mut().for_each(|(_, share)| *share *= factor);
        }
    } else {
        records.sizes.iter_mut().for_each(|(size, _)| *size *= wanted / mean);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::Timestamp;
    use protocol::records::BatchBuilder;

    fn growth(topic: &str, offsets: Range<i64>, bytes: i64) -> Growth {
        Growth { partition: (topic.to_owned(), 0), leader: 1, leader_epoch: 0, offsets, bytes: Some(bytes) }
    }

    /// Samples a log of 20,000 records in batches of ten, within a budget.
    fn sampled(budget_bytes: f64, size: fn(i64) -> usize, compaction: i64) -> Records {
        let batch = |first: i64| {
            let mut batch = BatchBuilder::new(Offset(first));
            (first..first + 10).for_each(|it| batch.append(Timestamp(0), None, Some(&vec![7; size(it)]), []));
            batch.finish()
        };
        let log: Vec<Vec<u8>> = (0..20_000).step_by(10).map(batch).collect();
        let growths = [growth("t", 0..20_000, log.concat().len() as i64 / compaction)];
        let mut sample = Sample::default();
        for mut window in windows(&[&growths], budget_bytes) {
            while !window.offsets.is_empty() {
                window.offsets.start = sample.add(&window, log[window.offsets.start as usize / 10].clone());
            }
        }
        sample.to_records(&growths).unwrap()
    }

    #[test]
    fn rare_large_records_count_whether_or_not_a_window_has_one() {
        let size = |offset| if offset % 1999 == 3 { 800_000 } else { 100 };
        let whole = sampled(READ_BYTES, size, 1);
        assert_eq!(whole.sizes, [(100.0, 19_989.0 / 20_000.0), (800_000.0, 11.0 / 20_000.0)]);
        for budget_bytes in [1e4, 1e5, 1e6, 3e6, 6e6] {
            let mean = sampled(budget_bytes, size, 1).size_mean();
            assert!((mean / whole.size_mean() - 1.0).abs() < 0.03, "{budget_bytes}: {mean}");
        }
    }

    #[test]
    fn batches_that_are_in_two_windows_do_not_outweigh_single_large_records() {
        let batch = |first: i64, count: usize, size: usize| {
            let mut batch = BatchBuilder::new(Offset(first));
            (0..count).for_each(|_| batch.append(Timestamp(0), None, Some(&vec![7; size]), []));
            batch.finish()
        };
        let pair = |first| [batch(first, 100, 100), batch(first + 100, 1, 90_000)];
        let log: Vec<_> = (0..10_100).step_by(101).map(pair).collect();
        let bytes = log.iter().flatten().map(Vec::len).sum::<usize>();
        let growths = [growth("t", 0..10_100, bytes as i64)];
        let mut sample = Sample::default();
        for mut window in windows(&[&growths], 0.9 * bytes as f64) {
            while !window.offsets.is_empty() {
                let start = window.offsets.start as usize;
                window.offsets.start = sample.add(&window, log[start / 101][start % 101 / 100].clone());
            }
        }
        let mean = sample.to_records(&growths).unwrap().size_mean();
        assert!(sample.offsets > 10_100.0 && (mean / 990.0 - 1.0).abs() < 0.03, "{mean}");
    }

    #[test]
    fn a_compacted_log_does_not_shrink_the_records() {
        assert_eq!(sampled(1e4, |_| 100, 5).sizes, [(100.0, 1.0)]);
    }

    #[test]
    fn quiet_topics_are_read_whole_and_busy_ones_share_the_rest() {
        let topics = [[growth("busy", 0..1_000_000, 100_000_000)], [growth("quiet", 5..8, 240_000)]];
        let windows = windows(&[&topics[0], &topics[1]], 1_240_000.0);
        assert_eq!(windows[0].offsets, 5..8);
        assert_eq!(windows[1..].iter().map(|it| it.offsets.end - it.offsets.start).sum::<i64>(), 10_000);
        assert!(windows.len() > 5 && windows.last().unwrap().offsets.start > 900_000);
    }
}
