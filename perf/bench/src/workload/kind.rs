//! A kind of topic: some topics with the same traffic, and their clients. An OpenMessaging file has one kind.

use super::{CLIENTS_MAX, Content, Fields, Keys, PARTITIONS_MAX, RATE_MAX};
use crate::yaml::{Entry, Value};
use crate::{Props, explain};
use kafka_client::producer::ProducerConfig;
use std::fmt::Write as _;

/// The keys that a kind takes from the top level of the file unless it has them itself.
pub const INHERITED_KEYS: [&str; 16] = [
    "topics",
    "partitionsPerTopic",
    "partitionPercents",
    "keyDistributor",
    "keySize",
    "messageSize",
    "messageSizeDistribution",
    "useRandomizedPayloads",
    "randomBytesRatio",
    "randomizedPayloadPoolSize",
    "payloadFile",
    "subscriptionsPerTopic",
    "producersPerTopic",
    "consumerPerSubscription",
    "burst",
    "transactionMs",
];
/// The keys that mean something else at the top level.
pub const OWN_KEYS: [&str; 3] = ["name", "producerRate", "clientConfig"];

const PRODUCER_TUNABLES: [&str; 9] = [
    "acks",
    "batch.size",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "enable.idempotence",
    "linger.ms",
    "max.in.flight.requests.per.connection",
];
const BURST_KEYS: [&str; 4] = ["everySeconds", "seconds", "percent", "afterSeconds"];
const BURST_SECONDS_MIN: f64 = 0.001;
const BURST_SECONDS_MAX: f64 = 86_400.0;
/// The length of the keys of the OpenMessaging Benchmark.
pub const KEY_SIZE: usize = 10;
const KEY_SIZE_MAX: u64 = 1 << 16;
/// Percentages that were rounded may miss 100 by this much.
const PERCENT_TOLERANCE: f64 = 1.0;

#[derive(Clone, Debug, PartialEq)]
pub struct Kind {
    pub name: String,
    pub topics: usize,
    pub partitions_per_topic: usize,
    /// Each partition's share of its topic's records, cumulated, so that the last is 1. Empty if the keys or
    /// the sticky partitioner choose.
    pub partition_ends: Vec<f64>,
    /// Records a second over all of its topics, as the file gives them. `Workload::rate` scales them.
    pub rate: f64,
    pub burst: Option<Burst>,
    pub keys: Keys,
    pub key_size: usize,
    /// Value sizes in bytes, each with a weight above zero.
    pub sizes: Vec<(usize, u64)>,
    pub content: Content,
    pub subscriptions_per_topic: usize,
    pub consumers_per_subscription: usize,
    pub producers_per_topic: usize,
    pub transaction_ms: Option<u64>,
    /// Wins over the workload's `client_config`.
    pub producer_config: Props,
}

/// In each period, `share` of the records is due within the burst. The rest is spread over the whole period.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Burst {
    pub period_s: f64,
    /// From the start of the period. `start_s + length_s` is at most `period_s`.
    pub start_s: f64,
    pub length_s: f64,
    pub share: f64,
}

impl Kind {
    /// The only kind of a file without `topicKinds`, without its rate.
    pub(super) fn of_top_level(top: &Fields<'_>) -> Result<Self, String> {
        Self::read(top, None, 0.0)
    }

    /// The item of `topicKinds` with this number, counted from 1. `inherited` are the top level's entries.
    pub(super) fn of_item(
        own: &Fields<'_>,
        number: usize,
        inherited: &[Entry],
        client_config: &Props,
    ) -> Result<Self, String> {
        own.check_keys(&[&INHERITED_KEYS[..], &OWN_KEYS].concat())?;
        let mut fields = own.clone();
        let is_inherited = |entry: &&Entry| {
            let is_replaced = entry.key == "messageSizeDistribution" && own.get("messageSize").is_some();
            INHERITED_KEYS.contains(&&*entry.key) && own.get(&entry.key).is_none() && !is_replaced
        };
        fields.entries.extend(inherited.iter().filter(is_inherited).cloned());
        let producer_config = own.client_config(&PRODUCER_TUNABLES, "a kind of topic")?;
        if !producer_config.is_empty() {
            let all = client_config.clone().into_iter().chain(producer_config.clone()).collect();
            ProducerConfig::new(&all)
                .map_err(|error| own.error("clientConfig", &format!("is invalid: {}", explain(&error))))?;
        }
        Ok(Self {
            name: own.text("name")?.map_or_else(|| number.to_string(), str::to_owned),
            producer_config,
            ..Self::read(&fields, Some(1), own.decimal("producerRate", None, 0.0..=RATE_MAX as f64)?)?
        })
    }

    fn read(fields: &Fields<'_>, topics_default: Option<u64>, rate: f64) -> Result<Self, String> {
        let count = |key, default, min| fields.whole(key, default, min..=CLIENTS_MAX);
        let topics = count("topics", topics_default, 1)?;
        let consumers = count("consumerPerSubscription", Some(1), 0)?;
        let partitions = fields.whole("partitionsPerTopic", None, 1..=PARTITIONS_MAX / topics)? as usize;
        let sizes = fields.sizes()?;
        Ok(Self {
            name: String::new(),
            topics: topics as usize,
            partitions_per_topic: partitions,
            partition_ends: partition_ends(fields, partitions)?,
            rate,
            burst: Burst::read(fields)?,
            keys: match fields.text("keyDistributor")? {
                None | Some("NO_KEY") => Keys::None,
                Some("KEY_ROUND_ROBIN") => Keys::RoundRobin,
                Some("RANDOM_NANO") => Keys::Random,
                Some(_) => {
                    return Err(fields.invalid("keyDistributor", "NO_KEY, KEY_ROUND_ROBIN or RANDOM_NANO"));
                }
            },
            key_size: fields.whole("keySize", Some(KEY_SIZE as u64), 1..=KEY_SIZE_MAX)? as usize,
            content: fields.content(&sizes)?,
            sizes,
            subscriptions_per_topic: (count("subscriptionsPerTopic", Some(1), 0)? * consumers.min(1))
                as usize,
            consumers_per_subscription: consumers as usize,
            producers_per_topic: count("producersPerTopic", Some(1), 1)? as usize,
            transaction_ms: Some(fields.whole("transactionMs", Some(0), 0..=900_000)?).filter(|ms| *ms > 0),
            producer_config: Props::new(),
        })
    }

    pub fn partitions(&self) -> usize {
        self.topics * self.partitions_per_topic
    }

    pub fn producers(&self) -> usize {
        self.topics * self.producers_per_topic
    }

    pub fn consumers(&self) -> usize {
        self.topics * self.subscriptions_per_topic * self.consumers_per_subscription
    }

    /// The largest value, and what its key has beyond the default length.
    pub fn size_max(&self) -> usize {
        self.sizes.iter().map(|(size, _)| *size).max().unwrap_or(1) + self.key_size.saturating_sub(KEY_SIZE)
    }

    pub fn size_mean(&self) -> f64 {
        let bytes: f64 = self.sizes.iter().map(|&(size, weight)| size as f64 * weight as f64).sum();
        bytes / self.sizes.iter().map(|&(_, weight)| weight as f64).sum::<f64>()
    }

    /// What a result records, but for the rate. Keys that OpenMessaging lacks are left out unless they are
    /// set, so that its files compare with the results of earlier releases.
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        let keys = match self.keys {
            Keys::None => "NO_KEY",
            Keys::RoundRobin => "KEY_ROUND_ROBIN",
            Keys::Random => "RANDOM_NANO",
        };
        let payload = match self.content {
            Content::File(_) => "from a file".into(),
            Content::Random { ratio, .. } => format!("{:.0} % random", ratio * 100.0),
        };
        let mut settings = vec![
            ("topics", self.topics.to_string()),
            ("partitionsPerTopic", self.partitions_per_topic.to_string()),
            ("messageSize", (self.size_mean() as u64).to_string()),
            ("keyDistributor", keys.into()),
            ("payload", payload),
            ("producersPerTopic", self.producers_per_topic.to_string()),
            ("subscriptionsPerTopic", self.subscriptions_per_topic.to_string()),
            ("consumerPerSubscription", self.consumers_per_subscription.to_string()),
        ];
        let shares =
            self.partition_ends.iter().scan(0.0, |start, end| Some(end - std::mem::replace(start, *end)));
        let optional = [
            ("busiest partition", shares.reduce(f64::max).map(|share| format!("{:.0} %", share * 100.0))),
            ("burst", self.burst.map(Burst::describe)),
            ("keySize", (self.key_size != KEY_SIZE).then(|| self.key_size.to_string())),
            ("transactionMs", self.transaction_ms.map(|ms| ms.to_string())),
        ];
        settings.extend(optional.into_iter().filter_map(|(key, value)| Some((key, value?))));
        settings
    }

    /// The settings in one line. `share` is the kind's share of all records.
    pub fn describe(&self, share: f64) -> String {
        let mut text = format!("{:.2} % of the records", share * 100.0);
        let configs = self.producer_config.iter().map(|(key, value)| (key.as_str(), value.clone()));
        for (key, value) in
            self.settings().into_iter().map(|(key, value)| (key as &str, value)).chain(configs)
        {
            let _ = write!(text, ", {key} {value}");
        }
        text
    }
}

impl Burst {
    fn read(fields: &Fields<'_>) -> Result<Option<Self>, String> {
        let burst = fields.mapping("burst")?;
        if burst.entries.is_empty() {
            return Ok(None);
        }
        burst.check_keys(&BURST_KEYS)?;
        let period_s = burst.decimal("everySeconds", None, BURST_SECONDS_MIN..=BURST_SECONDS_MAX)?;
        let length_s = burst.decimal("seconds", None, BURST_SECONDS_MIN..=period_s)?;
        let start_s = burst.decimal("afterSeconds", Some(0.0), 0.0..=period_s)?;
        if start_s + length_s > period_s + BURST_SECONDS_MIN / 2.0 {
            return Err(burst.error("afterSeconds", "plus seconds must not exceed everySeconds"));
        }
        Ok(Some(Self {
            period_s,
            start_s: start_s.min(period_s - length_s),
            length_s,
            share: burst.decimal("percent", Some(100.0), 0.0..=100.0)? / 100.0,
        }))
    }

    fn describe(self) -> String {
        format!("{:.0} % within {} s of every {} s", self.share * 100.0, self.length_s, self.period_s)
    }
}

/// The partitions that `partitionPercents` does not list share the rest evenly.
fn partition_ends(fields: &Fields<'_>, partitions: usize) -> Result<Vec<f64>, String> {
    const KEY: &str = "partitionPercents";
    let items = fields.list(KEY, "a list of percentages, such as [58, 20]")?;
    if items.is_empty() {
        return Ok(Vec::new());
    }
    let percent =
        |item: &Entry| fields.of_entries(&item.location, vec![item.clone()]).decimal(KEY, None, 0.0..=100.0);
    let mut percents = items.iter().map(percent).collect::<Result<Vec<f64>, _>>()?;
    let listed: f64 = percents.iter().sum();
    let Some(unlisted) = partitions.checked_sub(percents.len()) else {
        let cause = format!("has {} values, but partitionsPerTopic is {partitions}", percents.len());
        return Err(fields.error(KEY, &cause));
    };
    if listed > 100.0 + PERCENT_TOLERANCE || (unlisted == 0 && listed < 100.0 - PERCENT_TOLERANCE) {
        return Err(fields.error(KEY, &format!("adds up to {listed:.1}, and a topic has 100 %")));
    }
    percents.resize(partitions, (100.0 - listed).max(0.0) / unlisted.max(1) as f64);
    let total: f64 = percents.iter().sum();
    let ends = percents.iter().scan(0.0, |sum, percent| {
        *sum += percent;
        Some(*sum / total)
    });
    Ok(ends.collect())
}

/// The items of `topicKinds`, without the keys that `--set` has replaced for all kinds.
pub(super) fn items<'a>(top: &Fields<'a>, overrides: &[(String, String)]) -> Result<Vec<Fields<'a>>, String> {
    const EXPECTED: &str = "a list of kinds, each of which starts with `- `";
    let is_overridden = |entry: &Entry| {
        INHERITED_KEYS.contains(&&*entry.key) && overrides.iter().any(|(key, _)| super::replaces(key, entry))
    };
    let item = |Entry { location, value, .. }: &Entry| match value {
        Value::Mapping(entries) => {
            Ok(top.of_entries(location, entries.iter().filter(|it| !is_overridden(it)).cloned().collect()))
        }
        _ => Err(format!(
            "{location}: a kind of topic is a mapping of `key: value`, with a space after the colon"
        )),
    };
    let items = top.list("topicKinds", EXPECTED)?;
    if items.is_empty() && top.get("topicKinds").is_some() {
        return Err(top.error("topicKinds", &format!("must be {EXPECTED}")));
    }
    items.iter().map(item).collect()
}

#[cfg(test)]
pub mod tests {
    use super::super::Workload;
    use super::*;

    pub const SHOP: &str = "\
testDurationMinutes: 1
messageSize: 38
subscriptionsPerTopic: 2
topicKinds:
  - name: orders
    topics: 2
    partitionsPerTopic: 4
    producerRate: 40
    messageSizeDistribution: {100: 3, 400: 1}
    partitionPercents: [58, 22]
    burst:
      everySeconds: 4
      seconds: 0.5
      percent: 75
    clientConfig:
      compression.type: lz4
  - partitionsPerTopic: 3
    producerRate: 9.75
    producersPerTopic: 3
    subscriptionsPerTopic: 0
  - name: reports
    partitionsPerTopic: 1
    producerRate: 0.25
    messageSize: 80000
    transactionMs: 50
";

    pub fn shop(overrides: &[(&str, &str)]) -> Workload {
        let overrides: Vec<_> = overrides.iter().map(|&(key, value)| (key.into(), value.into())).collect();
        Workload::parse("w.yaml", SHOP, &overrides).unwrap()
    }

    #[test]
    fn kinds_take_their_defaults_from_the_top_level() {
        let shop = shop(&[]);
        assert_eq!((shop.rate, shop.size_mean(), shop.size_max()), (50, 547, 80_000));
        assert_eq!((shop.topics(), shop.partitions(), shop.producers(), shop.consumers()), (4, 12, 6, 6));
        let [orders, second, reports] = &shop.kinds[..] else { panic!() };
        let percents: Vec<f64> = orders.partition_ends.iter().map(|end| (end * 100.0).round()).collect();
        assert_eq!(percents, [58.0, 80.0, 90.0, 100.0]);
        assert_eq!(orders.burst, Some(Burst { period_s: 4.0, start_s: 0.0, length_s: 0.5, share: 0.75 }));
        assert_eq!(
            (&*second.name, &second.sizes[..], reports.transaction_ms),
            ("2", &[(38, 1)][..], Some(50))
        );
        let line = &shop.settings()["kind orders"];
        assert!(line.starts_with("80.00 % of the records, topics 2") && line.ends_with("type lz4"), "{line}");
    }

    #[test]
    fn the_total_rate_scales_all_kinds_and_set_replaces_a_key_in_all() {
        let rates = |workload: &Workload| [0, 1, 2].map(|kind| workload.rate_of(kind));
        assert_eq!(rates(&shop(&[])), [40.0, 9.75, 0.25]);
        assert_eq!(rates(&shop(&[("producerRate", "200")])), [160.0, 39.0, 1.0]);
        assert_eq!(rates(&Workload { rate: 200, ..shop(&[]) }), [160.0, 39.0, 1.0]);
        let changed = shop(&[("messageSize", "7"), ("burst", "")]);
        assert!(changed.kinds.iter().all(|kind| kind.sizes == [(7, 1)] && kind.burst.is_none()));
    }

    #[test]
    fn every_client_has_one_topic_of_its_kind() {
        let shop = shop(&[]);
        let producers = (0..6).map(|client| shop.producer(client)).map(|it| (it.kind, it.topic, it.index));
        assert_eq!(
            Vec::from_iter(producers),
            [(0, 0, 0), (0, 1, 0), (1, 2, 0), (1, 2, 1), (1, 2, 2), (2, 3, 0)]
        );
        let consumers = (0..6).map(|index| shop.subscription_of(index));
        assert_eq!(Vec::from_iter(consumers), [(0, 0), (0, 1), (1, 0), (1, 1), (3, 0), (3, 1)]);
    }

    #[test]
    fn a_bad_kind_gets_its_line_and_cause() {
        for (from, to, expected) in [
            ("topics: 2", "topic: 2", "line 6: unknown key \"topic\". Did you mean topics?"),
            ("topics: 2", "testDurationMinutes: 2", "line 6: testDurationMinutes belongs at the top level"),
            ("topics: 2", "topics: 9000", "line 4: topicKinds gives 27006 producers and consumers"),
            ("    producerRate: 9.75\n", "", "line 17: producerRate is missing"),
            ("9.75", "9,75", "line 18: producerRate must be a number from 0 to"),
            ("name: reports", "name: orders", "line 21: name \"orders\" is already that of another kind"),
            ("[58, 22]", "[58, 62]", "line 10: partitionPercents adds up to 120.0"),
            ("[58, 22]", "[5, 1, 1, 1]", "line 10: partitionPercents adds up to 8.0"),
            ("[58, 22]", "[1, 1, 1, 1, 96]", "line 10: partitionPercents has 5 values, but"),
            (
                "[58, 22]",
                "\n      - 58\n      - 22 %",
                "line 12: partitionPercents must be a number from 0 to 100",
            ),
            ("[58, 22]", "58", "line 10: partitionPercents must be a list"),
            ("seconds: 0.5", "seconds: 5", "line 13: seconds must be a number from 0.001 to 4"),
            ("      everySeconds: 4\n", "", "line 11: everySeconds is missing"),
            ("percent: 75", "afterSeconds: 3.9", "line 14: afterSeconds plus seconds must not exceed"),
            ("percent: 75", "percnt: 75", "line 14: unknown key \"percnt\". Did you mean percent?"),
            ("type: lz4", "type: lz5", "line 15: clientConfig is invalid"),
            ("compression.type", "fetch.min.bytes", "line 16: fetch.min.bytes cannot be set in a kind"),
            ("  - name: reports\n", "  - reports\n  - name: x\n", "line 21: a kind of topic is a mapping"),
            ("    topics: 2", "\ttopics: 2", "line 6: invalid YAML"),
            ("[58, 22]", "[[[[[1]]]]]", "line 10: partitionPercents is nested too deeply"),
        ] {
            let error = Workload::parse("w.yaml", &SHOP.replace(from, to), &[]).unwrap_err();
            assert!(error.starts_with(&format!("w.yaml, {expected}")), "{to}: {error}");
        }
        for (kinds, expected) in [
            ("", "line 2: topicKinds must be a list"),
            ("\n  name: a", "line 2: topicKinds must be a list"),
            ("\n- {partitionsPerTopic: 1, messageSize: 1, producerRate: 0}", "line 2: topicKinds needs a"),
        ] {
            let text = format!("testDurationMinutes: 1\ntopicKinds: {kinds}");
            let error = Workload::parse("w.yaml", &text, &[]).unwrap_err();
            assert!(error.starts_with(&format!("w.yaml, {expected}")), "{error}");
        }
    }

    #[test]
    fn kinds_saved_on_windows_read_like_clean_ones() {
        let folder = std::env::temp_dir().join(format!("corelog-kinds-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let path = folder.join("w.yaml").display().to_string();
        let text = format!("\u{feff}{SHOP}").replace('\n', " \r\n");
        for bytes in [text.clone().into_bytes(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
            std::fs::write(&path, bytes).unwrap();
            assert_eq!(Workload::load(&path, &[]).unwrap(), shop(&[]));
        }
        std::fs::write(&path, text.replace("9.75", "many")).unwrap();
        assert!(Workload::load(&path, &[]).unwrap_err().contains("line 18: producerRate"));
        std::fs::remove_dir_all(folder).unwrap();
    }

    #[test]
    fn a_run_names_what_was_not_observed_until_it_is_set() {
        let text = format!("{SHOP}notObserved: [batching, acks, idempotence]\n");
        let workload = Workload::parse("w.yaml", &text, &[]).unwrap();
        let caveats =
            |keys: &[&str]| workload.caveats(&keys.iter().map(|&key| (key.into(), "1".into())).collect());
        assert!(caveats(&[])[0].contains("batching (linger.ms), acks, idempotence (enable.idempotence)"));
        assert!(!caveats(&["linger.ms"])[0].contains("batching"));
        let rest = caveats(&["linger.ms", "acks", "enable.idempotence"]);
        assert_eq!(rest, ["Loss was not checked in the kinds of topic without consumers: 2."]);
        let error = Workload::parse("w.yaml", &text.replace("acks", "ack"), &[]).unwrap_err();
        assert!(error.starts_with("w.yaml, line 26: notObserved must be"), "{error}");
    }
}
