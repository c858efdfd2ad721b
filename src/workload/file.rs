//! Groups the observed topics into kinds, and writes them as a workload file (`docs/run/workloads.md`).
//!
//! Invariant: however topics are grouped, the file has their records, their bytes and about their partitions.

use super::bursts::{Burst, Timeline};
use super::{Source, TopicTraffic, Traffic};
use std::collections::BTreeMap;

const KINDS_MAX: usize = 40;
/// `corelog bench` has a thread for each client. More topics become more partitions.
const TOPICS_MAX: usize = 100;
const CLIENTS_PER_TOPIC_MAX: f64 = 9.0;
/// Groups lose members to stay within this. No group is dropped, since each one reads all records.
const CONSUMERS_MAX: f64 = 300.0;
const PRODUCER_BYTES_PER_SECOND: f64 = 20e6;
const PRODUCER_RECORDS_PER_SECOND: f64 = 100e3;
/// The rate at the top level is a whole number, which is close enough from here on.
const WHOLE_RATE_MIN: f64 = 20.0;
/// The limits of a workload file.
const SIZE_MAX: f64 = (100 << 20) as f64;
const PERCENTS_MAX: usize = 1000;
/// The busiest partition has this many times its even share.
const SKEW_MIN: f64 = 1.25;

/// Topics with similar traffic, the busiest first.
struct Kind<'a> {
    topics: Vec<&'a TopicTraffic>,
    burst: Option<Burst>,
}

pub fn to_yaml(traffic: &Traffic) -> String {
    let kinds = kinds(traffic);
    let members_max = members_max(&kinds, traffic);
    let period_s = kinds.iter().filter_map(|kind| kind.burst).map(|burst| burst.period_s).fold(0.0, f64::max);
    let mut text = format!(
        "# What `corelog migrate check` saw in {:.0} s on {} topics with {} partitions:
# {} records a second, of {:.0} bytes on average.
name: observed
warmupDurationMinutes: 1
testDurationMinutes: {}
# Set your producers' linger.ms, batch.size, acks and enable.idempotence in clientConfig or --command-config.
notObserved: [batching, acks, idempotence]
useRandomizedPayloads: true
",
        traffic.times.last().unwrap_or(&0.0),
        traffic.topics.len(),
        traffic.partitions(),
        short(traffic.rate()),
        traffic.size_mean(),
        (period_s / 60.0).round().max(5.0),
    );
    if let [only] = &kinds[..]
        && only.rate() >= WHOLE_RATE_MIN
    {
        text.extend(
            only.lines(traffic, only.rate().round(), members_max).iter().map(|line| format!("{line}\n")),
        );
        return text;
    }
    text.push_str("topicKinds:\n");
    for kind in &kinds {
        let others = if kind.topics.len() > 1 {
            format!(" and {} more", kind.topics.len() - 1)
        } else {
            String::new()
        };
        text.push_str(&format!("  - name: {:?}\n", format!("{}{others}", kind.topics[0].name)));
        text.extend(
            kind.lines(traffic, short(kind.rate()), members_max).iter().map(|line| format!("    {line}\n")),
        );
    }
    text
}

/// Each topic is a kind if there are few. Otherwise topics count as similar by ever coarser measures.
fn kinds(traffic: &Traffic) -> Vec<Kind<'_>> {
    let mut topics: Vec<&TopicTraffic> = traffic.topics.iter().collect();
    topics.sort_by(|one, other| other.rate.total_cmp(&one.rate));
    let mut groups: Vec<Vec<&TopicTraffic>> = topics.iter().map(|topic| vec![*topic]).collect();
    let is_bursty =
        |topic: &TopicTraffic| Timeline { times: &traffic.times, counts: &topic.counts }.burst().is_some();
    let bursty: Vec<bool> = topics.iter().map(|topic| is_bursty(topic)).collect();
    // The factor within which rates and sizes are similar, and how many of the traits must agree.
    for (factor, traits_count) in [(2.0, 6), (2.0, 5), (4.0, 5), (16.0, 4), (16.0, 2), (256.0, 2), (256.0, 0)]
    {
        if groups.len() <= KINDS_MAX {
            break;
        }
        let mut similar: BTreeMap<_, Vec<&TopicTraffic>> = BTreeMap::new();
        for (topic, is_bursty) in topics.iter().zip(&bursty) {
            let records = &topic.records;
            let traits = [
                records.compression.map_or("none", |(codec, _)| codec).to_owned(),
                records.transaction_ms.is_some().to_string(),
                is_bursty.to_string(),
                records.key_size.is_some().to_string(),
                topic.groups.map_or(1.0, |(groups, _)| groups.round()).to_string(),
                topic.partition_counts.len().to_string(),
            ];
            let classes = [topic.rate, records.size_mean().max(1.0)].map(|it| it.log(factor).round() as i32);
            similar.entry((classes, traits[..traits_count].to_vec())).or_default().push(topic);
        }
        groups = similar.into_values().collect();
    }
    let mut kinds: Vec<Kind<'_>> =
        groups.into_iter().map(|topics| Kind::new(topics, &traffic.times)).collect();
    kinds.sort_by(|one, other| other.rate().total_cmp(&one.rate()));
    kinds
}

/// The most members of a group with which all kinds together stay within [`CONSUMERS_MAX`]; at least 1.
fn members_max(kinds: &[Kind<'_>], traffic: &Traffic) -> f64 {
    let consumers = |max: f64| -> f64 {
        let of_kind = |kind: &Kind<'_>| {
            let (topics, partitions) = kind.layout(traffic);
            topics as f64 * kind.groups() * kind.members(partitions).min(max)
        };
        kinds.iter().map(of_kind).sum()
    };
    let limits = (2..=CLIENTS_PER_TOPIC_MAX as u8).map(f64::from);
    limits.rev().find(|max| consumers(*max) <= CONSUMERS_MAX).unwrap_or(1.0)
}

fn clients(count: Option<f64>) -> f64 {
    count.unwrap_or(1.0).round().clamp(1.0, CLIENTS_PER_TOPIC_MAX)
}

impl<'a> Kind<'a> {
    fn new(topics: Vec<&'a TopicTraffic>, times: &[f64]) -> Self {
        let sum = |poll: usize| topics.iter().map(|topic| topic.counts[poll]).sum();
        let counts: Vec<f64> = (0..topics[0].counts.len()).map(sum).collect();
        Self { burst: Timeline { times, counts: &counts }.burst(), topics }
    }

    fn rate(&self) -> f64 {
        self.topics.iter().map(|topic| topic.rate).sum()
    }

    /// The mean over the records of the topics that have the figure; `None` unless most records have it.
    fn mean(&self, figure: impl Fn(&TopicTraffic) -> Option<f64>) -> Option<f64> {
        let known = self.topics.iter().filter_map(|topic| Some((topic.rate, topic.rate * figure(topic)?)));
        let (rate, sum) = known.reduce(|sum, it| (sum.0 + it.0, sum.1 + it.1))?;
        (rate >= self.rate() / 2.0).then(|| sum / rate)
    }

    fn groups(&self) -> f64 {
        clients(self.mean(|topic| Some(topic.groups?.0)))
    }

    fn members(&self, partitions: usize) -> f64 {
        clients(self.mean(|topic| Some(topic.groups?.1))).min(partitions as f64)
    }

    /// The number of topics in the file, and the partitions of each.
    fn layout(&self, traffic: &Traffic) -> (usize, usize) {
        let all_partitions: usize = self.topics.iter().map(|topic| topic.partition_counts.len()).sum();
        let topics = match traffic.topics.len() {
            ..=TOPICS_MAX => self.topics.len(),
            _ => self.topics.len().min(1 + (TOPICS_MAX - KINDS_MAX) * all_partitions / traffic.partitions()),
        };
        (topics, (all_partitions as f64 / topics as f64).round().max(1.0) as usize)
    }

    fn lines(&self, traffic: &Traffic, rate: f64, members_max: f64) -> Vec<String> {
        let (topics, partitions) = self.layout(traffic);
        let mut lines = vec![
            format!("topics: {topics}"),
            format!("partitionsPerTopic: {partitions}"),
            format!("producerRate: {rate}"),
        ];
        lines.extend(self.skew_lines(partitions));
        lines.extend(self.burst.into_iter().flat_map(burst_lines));
        lines.extend(self.size_lines());
        if let Some(size) = self.mean(|topic| topic.records.key_size) {
            lines.push("keyDistributor: RANDOM_NANO".into());
            lines.push(format!("keySize: {}", size.round().clamp(1.0, 65_536.0)));
        }
        lines.extend(
            self.mean(|it| it.records.transaction_ms)
                .map(|ms| format!("transactionMs: {}", ms.ceil().max(1.0))),
        );
        let size = self.mean(|topic| Some(topic.records.size_mean())).unwrap_or(0.0);
        let load =
            (size / PRODUCER_BYTES_PER_SECOND).max(1.0 / PRODUCER_RECORDS_PER_SECOND) * rate / topics as f64;
        let members = self.members(partitions).min(members_max);
        let ratio = self.mean(|topic| Some(topic.records.compression?.1));
        lines.extend(self.added_groups_comment());
        lines.extend([
            format!("subscriptionsPerTopic: {}", self.groups()),
            format!("consumerPerSubscription: {members}"),
            "# Not observed: enough producers for the rate.".into(),
            format!("producersPerTopic: {}", clients(Some(load.ceil()))),
            format!("randomBytesRatio: {:.2}", ratio.unwrap_or(1.0)),
        ]);
        if let Some((codec, _)) = ratio.and(self.topics.iter().find_map(|topic| topic.records.compression)) {
            lines.extend(["clientConfig:".into(), format!("  compression.type: {codec}")]);
        }
        lines
    }

    /// Every topic in the file has a group, since only a consumer can find a lost record.
    fn added_groups_comment(&self) -> Option<String> {
        match self.topics.iter().filter(|topic| topic.groups.is_none()).count() {
            0 => None,
            count if count == self.topics.len() => {
                Some("# No consumer group was seen. One is added, to check for lost records.".into())
            }
            count => Some(format!(
                "# No consumer group was seen on {count} of these topics, but all get the same."
            )),
        }
    }

    /// All partitions of the kind are ranked by their rate, and each of `partitions` stands for an equal
    /// number of them.
    fn skew_lines(&self, partitions: usize) -> Vec<String> {
        let mut rates = Vec::new();
        for topic in &self.topics {
            let total: f64 = topic.partition_counts.iter().sum();
            rates.extend(topic.partition_counts.iter().map(|count| topic.rate * count / total));
        }
        rates.sort_by(|one, other| other.total_cmp(one));
        let mut percents = vec![0.0; partitions];
        let total = self.rate();
        let step = partitions as f64 / rates.len() as f64;
        for (rank, rate) in rates.iter().enumerate() {
            // `step` is at most 1, so a rank overlaps at most two partitions.
            let start = rank as f64 * step;
            let within = ((start.floor() + 1.0 - start) / step).min(1.0);
            percents[start as usize] += 100.0 * within * rate / total;
            percents[(start as usize + 1).min(partitions - 1)] += 100.0 * (1.0 - within) * rate / total;
        }
        if percents[0] < SKEW_MIN * 100.0 / partitions as f64 {
            return Vec::new();
        }
        let percents: Vec<String> = percents
            .iter()
            .take(PERCENTS_MAX)
            .map(|it| short((it * 1e4).round() / 1e4).to_string())
            .collect();
        let rows: Vec<String> = percents.chunks(12).map(|row| row.join(", ")).collect();
        format!("partitionPercents: [{}]", rows.join(",\n  ")).lines().map(str::to_owned).collect()
    }

    /// One size for each power of two, which is the mean of the records there.
    fn size_lines(&self) -> Vec<String> {
        let rate = self.rate();
        let mut classes: BTreeMap<u32, (f64, f64)> = BTreeMap::new();
        for topic in &self.topics {
            for &(size, share) in topic.records.sizes.iter().filter(|(_, share)| *share > 0.0) {
                let size = size.round().clamp(1.0, SIZE_MAX);
                let share = share * topic.rate / rate;
                let class = classes.entry((size as u64).ilog2()).or_default();
                *class = (class.0 + share, class.1 + share * size);
            }
        }
        let comment = match self.topics[0].records.source {
            Source::Read => "Values and headers, before compression.".to_owned(),
            Source::Sampled => {
                "Values and headers of a sample, which may lack rare large records.".to_owned()
            }
            Source::Logs { size_min: None } => {
                "Estimated from the growth of the logs: with keys, after compression.".to_owned()
            }
            Source::Logs { size_min: Some(min) } => {
                format!("Estimated with an unknown share of batch headers: it may be as low as {min:.0}.")
            }
        };
        let mut lines = vec![format!("# {comment}")];
        let sizes: Vec<(f64, f64)> =
            classes.values().map(|(share, bytes)| ((bytes / share).round(), *share)).collect();
        if let [(size, _)] = sizes[..] {
            lines.push(format!("messageSize: {size}"));
            return lines;
        }
        // The rarest size gets a weight of at least 100, so that rounding changes little.
        let rarest = sizes.iter().map(|(_, share)| *share).fold(1.0, f64::min);
        let scale = 10_f64.powf((100.0 / rarest).log10().ceil()).min(1e9);
        lines.push("messageSizeDistribution:".into());
        lines.extend(sizes.iter().map(|(size, share)| format!("  {size}: {}", (share * scale).round())));
        lines
    }
}

fn burst_lines(burst: Burst) -> Vec<String> {
    let [period_ms, length_ms, start_ms] = [burst.period_s, burst.length_s, burst.start_s]
        .map(|seconds| ((seconds * 100.0).round() as u64).max(1) * 10);
    let period_ms = period_ms.min(86_400_000);
    let length_ms = length_ms.min(period_ms);
    let seconds = |ms: u64| ms as f64 / 1000.0;
    vec![
        format!("burst:{}", if burst.is_periodic { "" } else { " # Not seen to recur evenly." }),
        format!("  everySeconds: {}", seconds(period_ms)),
        format!("  seconds: {}", seconds(length_ms)),
        format!("  percent: {:.0}", burst.share * 100.0),
        format!("  afterSeconds: {}", seconds((start_ms % period_ms).min(period_ms - length_ms))),
    ]
}

/// Rounds to four significant digits.
pub fn short(number: f64) -> f64 {
    format!("{number:.3e}").parse().unwrap_or(number)
}

#[cfg(test)]
mod tests {
    use super::super::Records;
    use super::*;

    fn value(line: &str, key: &str) -> Option<f64> {
        line.trim().strip_prefix(key)?.strip_prefix(": ")?.parse().ok()
    }

    #[test]
    fn thousands_of_unlike_topics_keep_their_records_bytes_and_partitions() {
        let mut rng = protocol::Rng::new(9);
        let topic = |number: u32| {
            let rate = 0.02 * 1.5_f64.powi(rng.below(30) as i32);
            let records = Records {
                sizes: vec![(10.0 + rng.below(2000) as f64, 0.999), (1e5 + rng.below(900_000) as f64, 0.001)],
                key_size: rng.one_in(2).then_some(20.0),
                compression: rng.one_in(3).then_some(("zstd", 0.3)),
                transaction_ms: rng.one_in(9).then_some(30.0),
                ..Records::default()
            };
            let partition_counts = (0..=rng.below(12)).map(|_| 1.0 + rng.below(50) as f64).collect();
            TopicTraffic {
                name: format!("t{number}"),
                rate,
                counts: vec![rate],
                partition_counts,
                records,
                groups: None,
            }
        };
        let traffic =
            Traffic { times: vec![0.0, 1.0], topics: (0..5000).map(topic).collect(), ..Traffic::default() };
        let text = to_yaml(&traffic);
        let mut sums = [0.0; 4];
        for kind in text.split("  - name: ").skip(1) {
            let [topics, partitions, rate] = ["topics", "partitionsPerTopic", "producerRate"]
                .map(|key| kind.lines().find_map(|line| value(line, key)).unwrap());
            let sizes = kind.lines().filter_map(|line| {
                let (size, weight) = line.trim().split_once(": ")?;
                Some((size.parse::<f64>().ok()? * weight.parse::<f64>().ok()?, weight.parse::<f64>().ok()?))
            });
            let (bytes, weight) = sizes.reduce(|sum, it| (sum.0 + it.0, sum.1 + it.1)).unwrap();
            let own = [topics, topics * partitions, rate, rate * bytes / weight];
            sums.iter_mut().zip(own).for_each(|(sum, it)| *sum += it);
        }
        let known = [traffic.partitions() as f64, traffic.rate(), traffic.rate() * traffic.size_mean()];
        assert!(sums[1..].iter().zip(known).all(|(sum, known)| (sum / known - 1.0).abs() < 0.01), "{sums:?}");
        assert!(sums[0] <= TOPICS_MAX as f64 && text.contains("transactionMs: 30") && text.contains("zstd"));

        let file = std::env::temp_dir().join(format!("corelog-observed-{}.yaml", std::process::id()));
        std::fs::write(&file, text).unwrap();
        let code = bench::main(&["workloads".to_owned(), file.display().to_string()]);
        std::fs::remove_file(file).unwrap();
        assert_eq!(code, 0);
    }

    #[test]
    fn many_consumers_lose_members_and_keep_their_groups() {
        for (count, groups, members) in [(3, 9.0, 9.0), (30, 3.0, 3.0), (100, 9.0, 1.0)] {
            let topic = |number| TopicTraffic {
                name: format!("t{number}"),
                rate: 10.0,
                counts: vec![10.0],
                partition_counts: vec![1.0; 12],
                records: Records { sizes: vec![(100.0, 1.0)], ..Records::default() },
                groups: Some((groups, 12.0)),
            };
            let topics = (0..count).map(topic).collect();
            let text = to_yaml(&Traffic { times: vec![0.0, 1.0], topics, ..Traffic::default() });
            assert!(!text.contains("No consumer group"), "{text}");
            for (key, expected) in [("subscriptionsPerTopic", groups), ("consumerPerSubscription", members)] {
                let mut values: Vec<f64> = text.lines().filter_map(|line| value(line, key)).collect();
                values.dedup();
                assert_eq!(values, [expected], "{key} of {count} topics");
            }
        }
    }
}
