//! Estimates the record size from the growth of the logs, for a user who may not read them.
//!
//! A log grows by its records and by one header per batch. No API without Read counts the batches, so their
//! share is inferred from steps: the growth from one poll to the next, which may hide any number of batches.

use super::{Growth, Records, Source};
use protocol::records::BATCH_OVERHEAD;
use std::collections::BTreeMap;

const HEADER: i64 = BATCH_OVERHEAD as i64;
/// Fewer steps may agree by chance.
const STEPS_MIN: usize = 4;

/// The offsets and bytes by which a log has grown from one poll to the next. Both are positive.
pub type Step = (i64, i64);
/// By topic. A topic that was polled in vain has an empty list.
pub type Steps = BTreeMap<String, Vec<Step>>;

/// By topic, without those of which the growth of no log is known. Topics that were not polled get the mean
/// share of headers of the others.
pub fn estimate(growths: &[Growth], steps: &Steps) -> BTreeMap<String, Records> {
    // By topic: its new offsets, and the offsets and bytes of the partitions whose growth is known.
    let mut topics: BTreeMap<&str, (f64, f64, f64)> = BTreeMap::new();
    for growth in growths {
        let sums = topics.entry(&growth.partition.0).or_default();
        sums.0 += growth.count();
        if let Some(bytes) = growth.bytes {
            sums.1 += growth.count();
            sums.2 += bytes as f64;
        }
    }
    // Each topic's stored bytes per offset, and the headers among them if it was polled.
    let mut means = Vec::new();
    // Sums over the offsets of the polled topics.
    let mut polled = 0.0;
    let mut least = 0.0;
    let mut most = 0.0;
    for (topic, (weight, offsets, bytes)) in topics {
        let steps = steps.get(topic);
        let of_steps = || steps?.iter().copied().reduce(|sum, it| (sum.0 + it.0, sum.1 + it.1));
        let mean = (offsets > 0.0).then(|| bytes / offsets);
        let Some(mean) = mean.or_else(|| of_steps().map(|sum| sum.1 as f64 / sum.0 as f64)) else { continue };
        let headers = steps.map(|steps| header_bytes(mean, steps));
        means.push((topic, mean, headers));
        if let Some((low, high)) = headers {
            polled += weight;
            least += weight * low;
            most += weight * high;
        }
    }
    let of_others = if polled > 0.0 { (least / polled, most / polled) } else { (0.0, HEADER as f64) };
    let records = means.into_iter().map(|(topic, mean, headers)| {
        let (least, most) = headers.unwrap_or(of_others);
        let size = |headers: f64| {
            let record = mean - headers;
            // A record has seven fields beside its data. Two are lengths, with a second byte from 64 on.
            (record - if record < 71.0 { 7.0 } else { 9.0 }).max(1.0)
        };
        let source = Source::Logs { size_min: Some(size(most)).filter(|min| min * 1.1 < size(least)) };
        (topic.to_owned(), Records { sizes: vec![(size(least), 1.0)], source, ..Records::default() })
    });
    records.collect()
}

/// The least and the most bytes per offset that are not records, in a topic with `mean` bytes per offset.
fn header_bytes(mean: f64, steps: &[Step]) -> (f64, f64) {
    let header = HEADER as f64;
    let singles: Vec<i64> = steps.iter().filter(|step| step.0 == 1).map(|step| step.1 - HEADER).collect();
    // A step has at least one batch.
    let least = header * steps.len() as f64 / steps.iter().map(|step| step.0).sum::<i64>().max(1) as f64;
    // In a topic of large batches, single records say little about the others.
    let has_singles = singles.len() >= STEPS_MIN && least >= header / 50.0;
    let known = match common_size(steps) {
        // Not clamped: `mean` is skewed if a slow broker reports sizes later than offsets.
        Some((size, share)) if share >= if has_singles { 0.75 } else { 0.33 } => mean - size as f64,
        _ if has_singles => {
            (mean - singles.iter().sum::<i64>() as f64 / singles.len() as f64).clamp(0.0, header)
        }
        _ => return (least, header),
    };
    (known, known)
}

/// The stored size of a record that explains the most steps, and their share.
///
/// With records of one size, a step is `offsets * size + batches * HEADER`, with 1 to `offsets` batches.
/// `HEADER` is prime, so that has one solution however long the step is, unless it divides `offsets`.
fn common_size(steps: &[Step]) -> Option<(i64, f64)> {
    // By size: the steps that it explains, and the greatest common divisor of their offsets.
    let mut sizes: BTreeMap<i64, (usize, i64)> = BTreeMap::new();
    for &(offsets, bytes) in steps {
        for size in (bytes / offsets - HEADER).max(1)..=bytes / offsets {
            let headers = bytes - offsets * size;
            if headers % HEADER == 0 && (1..=offsets).contains(&(headers / HEADER)) {
                let found = sizes.entry(size).or_default();
                *found = (found.0 + 1, gcd(found.1, offsets));
            }
        }
    }
    let (size, (count, divisor)) = sizes.into_iter().max_by_key(|(_, found)| found.0)?;
    // Multiples of one full batch agree on some size, whatever is in it.
    (count >= STEPS_MIN && divisor == 1).then(|| (size, count as f64 / steps.len() as f64))
}

fn gcd(a: i64, b: i64) -> i64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::{TopicTraffic, Traffic, file};
    use protocol::records::BatchBuilder;
    use protocol::{Offset, Timestamp};

    /// Polls a log of real batches after every `pause` of them. Both closures get a varying number.
    fn watch(pause: usize, records: fn(usize) -> usize, size: fn(usize) -> usize) -> (Growth, Steps) {
        let mut state = 1_u64;
        let mut next = || {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize
        };
        let mut steps = vec![(0, 0); 600 / pause];
        for step in &mut steps {
            for _ in 0..pause + next() % pause {
                let mut batch = BatchBuilder::new(Offset(0));
                let count = records(next());
                for _ in 0..count {
                    batch.append(Timestamp(0), None, Some(&[0; 200][..size(next())]), []);
                }
                *step = (step.0 + count as i64, step.1 + batch.finish().len() as i64);
            }
        }
        let offsets = steps.iter().map(|it| it.0).sum();
        let bytes = steps.iter().map(|it| it.1).sum();
        let growth = Growth {
            partition: ("t".to_owned(), 0),
            leader: 1,
            leader_epoch: 0,
            offsets: 0..offsets,
            bytes: Some(bytes),
        };
        (growth, [("t".to_owned(), steps)].into())
    }

    fn sizes((growth, steps): (Growth, Steps)) -> (f64, Option<f64>) {
        let records = &estimate(&[growth], &steps)["t"];
        let Source::Logs { size_min } = records.source else { panic!("{records:?}") };
        (records.size_mean().round(), size_min.map(f64::round))
    }

    #[test]
    fn records_of_one_size_are_exact_however_slow_the_polls_are() {
        for pause in [1, 3, 20, 75] {
            assert_eq!(sizes(watch(pause, |_| 1, |_| 100)), (100.0, None), "{pause}");
            assert_eq!(sizes(watch(pause, |it| 1 + it % 4, |_| 100)), (100.0, None), "{pause}");
            assert_eq!(sizes(watch(pause, |it| 1 + it % 4, |_| 20)), (20.0, None), "{pause}");
        }
    }

    #[test]
    fn retention_and_sizes_that_are_out_of_step_with_the_offsets_change_nothing() {
        for factor in [None, Some(2)] {
            let (mut growth, mut steps) = watch(1, |_| 1, |_| 100);
            growth.bytes = growth.bytes.zip(factor).map(|(bytes, factor)| bytes * factor);
            // Kafka writes a batch before it advances the end offset.
            steps.values_mut().flatten().step_by(8).for_each(|step| step.1 += 170);
            assert_eq!(sizes((growth, steps)), (100.0, None));
        }
    }

    #[test]
    fn varied_records_need_fast_polls_and_otherwise_the_file_has_the_range() {
        let varied = |it| 60 + it % 81;
        let (size, min) = sizes(watch(1, |it| 1 + it % 3, varied));
        assert!((95.0..=105.0).contains(&size) && min.is_none(), "{size} {min:?}");
        let (size, min) = sizes(watch(20, |it| 1 + it % 3, varied));
        assert!(min.unwrap() <= 100.0 && size >= 100.0, "{size} {min:?}");

        let (growth, _) = watch(20, |_| 1, |_| 100);
        let records = estimate(&[growth], &[("t".to_owned(), Vec::new())].into()).remove("t").unwrap();
        let topic =
            TopicTraffic { rate: 50.0, partition_counts: vec![1.0], records, ..TopicTraffic::default() };
        let file = file::to_yaml(&Traffic { topics: vec![topic], ..Traffic::default() });
        assert!(file.contains("may be as low as 100.\nmessageSize: 161\n"), "{file}");
    }

    #[test]
    fn equal_full_batches_are_not_taken_for_smaller_ones() {
        let (growth, mut steps) = watch(600, |_| 1, |_| 100);
        // The offset deltas from 64 on take a second byte.
        let batch = (100, HEADER + 100 * 109 + 36);
        steps.insert("t".to_owned(), (1..9).map(|it| (it * batch.0, it * batch.1)).collect());
        assert_eq!(sizes((Growth { offsets: 0..batch.0, bytes: Some(batch.1), ..growth }, steps)).0, 101.0);
    }
}
