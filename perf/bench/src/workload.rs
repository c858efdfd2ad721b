//! A workload: the keys of an OpenMessaging Benchmark file, checked, and the workloads that are built in.
//!
//! Invariant: every error names the file, the line where there is one, and the cause.

use crate::Props;
use crate::yaml::{self, Entry, Value};
use kafka_client::warning::did_you_mean;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

pub const BUILT_IN: [(&str, &str); 6] = [
    ("smoke", include_str!("../workloads/smoke.yaml")),
    ("steady", include_str!("../workloads/steady.yaml")),
    ("throughput", include_str!("../workloads/throughput.yaml")),
    ("small-records", include_str!("../workloads/small-records.yaml")),
    ("fan-out", include_str!("../workloads/fan-out.yaml")),
    ("backlog", include_str!("../workloads/backlog.yaml")),
];

/// The client configs that a workload may set, and that a result records. None is a secret or an address.
pub const TUNABLES: [&str; 17] = [
    "acks",
    "batch.size",
    "buffer.memory",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "enable.idempotence",
    "fetch.max.bytes",
    "fetch.max.wait.ms",
    "fetch.min.bytes",
    "group.protocol",
    "linger.ms",
    "max.in.flight.requests.per.connection",
    "max.partition.fetch.bytes",
    "receive.buffer.bytes",
    "send.buffer.bytes",
];

const KEYS: [&str; 19] = [
    "name",
    "topics",
    "partitionsPerTopic",
    "keyDistributor",
    "messageSize",
    "messageSizeDistribution",
    "useRandomizedPayloads",
    "randomBytesRatio",
    "randomizedPayloadPoolSize",
    "payloadFile",
    "subscriptionsPerTopic",
    "producersPerTopic",
    "consumerPerSubscription",
    "producerRate",
    "consumerBacklogSizeGB",
    "backlogDrainRatio",
    "testDurationMinutes",
    "warmupDurationMinutes",
    "clientConfig",
];

/// Each client is a thread.
const CLIENTS_MAX: u64 = 10_000;
const MESSAGE_SIZE_MAX: u64 = 100 << 20;
pub const RATE_MAX: u64 = 1_000_000_000;
pub const SECONDS_MAX: u64 = 365 * 86_400;

#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    pub name: String,
    pub topics: usize,
    pub partitions_per_topic: usize,
    pub keys: Keys,
    /// Value sizes in bytes, each with a weight above zero.
    pub sizes: Vec<(usize, u64)>,
    pub content: Content,
    pub subscriptions_per_topic: usize,
    pub consumers_per_subscription: usize,
    pub producers_per_topic: usize,
    /// Records a second over all producers; 0 is the maximum.
    pub rate: u64,
    pub backlog_bytes: u64,
    pub backlog_drain_ratio: f64,
    /// The duration of the run. With a backlog, it starts once the backlog is drained. Without a backlog, 0
    /// means until a signal arrives.
    pub duration_s: u64,
    pub warmup_s: u64,
    pub client_config: Props,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    None,
    RoundRobin,
    Random,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    File(Vec<u8>),
    /// `ratio` of each payload is random and the rest is zeros.
    Random {
        ratio: f64,
        pool_size: usize,
    },
}

impl Workload {
    /// `source` is the name of a built-in workload or a path. `overrides` are those of `--set`.
    pub fn load(source: &str, overrides: &[(String, String)]) -> Result<Self, String> {
        if let Some((_, text)) = BUILT_IN.iter().find(|(name, _)| *name == source) {
            return Self::parse(source, text, overrides);
        }
        if !Path::new(source).exists() {
            let hint = did_you_mean(source, BUILT_IN.map(|(name, _)| name));
            return Err(format!("{source} is neither a file nor one of `corelog bench workloads`.{hint}"));
        }
        let text = kafka_client::files::text(source).map_err(|error| error.message().to_owned())?;
        if text.len() > 1 << 20 {
            return Err(format!("{source}: a workload file is at most 1 MiB"));
        }
        Self::parse(source, &text, overrides)
    }

    pub fn parse(file: &str, text: &str, overrides: &[(String, String)]) -> Result<Self, String> {
        let mut entries = yaml::entries(file, text)?;
        for (key, text) in overrides {
            entries.retain(|entry| entry.key != *key);
            let value = if text.is_empty() { Value::Null } else { Value::Scalar(text.clone()) };
            entries.push(Entry { location: "--set".into(), key: key.clone(), value });
        }
        if let Some(Entry { location, key, .. }) = entries.iter().find(|entry| !KEYS.contains(&&*entry.key)) {
            return Err(format!("{location}: unknown key {key:?}.{}", did_you_mean(key, KEYS)));
        }
        let fields = Fields { file, entries };
        let count = |key, default, min| fields.whole(key, default, min..=CLIENTS_MAX);
        let topics = count("topics", None, 1)?;
        let producers = count("producersPerTopic", Some(1), 1)?;
        let consumers = count("consumerPerSubscription", Some(1), 0)?;
        let subscriptions = count("subscriptionsPerTopic", Some(1), 0)? * consumers.min(1);
        let clients = topics * (producers + subscriptions * consumers);
        if clients > CLIENTS_MAX {
            let cause =
                format!("{clients} producers and consumers, and one process runs at most {CLIENTS_MAX}");
            return Err(fields.error("topics", &format!("gives {cause}; split it over several machines")));
        }
        let partitions = fields.whole("partitionsPerTopic", None, 1..=1_000_000 / topics)?;
        let seconds = |key, default| {
            let minutes = fields.decimal(key, default, (SECONDS_MAX / 60) as f64)?;
            Ok::<_, String>(((minutes * 60.0).round() as u64).max(u64::from(minutes > 0.0)))
        };
        let stem = Path::new(file).file_stem().unwrap_or_default().to_string_lossy();
        let sizes = fields.sizes()?;
        let workload = Self {
            name: fields.text("name")?.unwrap_or(&stem).to_owned(),
            topics: topics as usize,
            partitions_per_topic: partitions as usize,
            keys: match fields.text("keyDistributor")? {
                None | Some("NO_KEY") => Keys::None,
                Some("KEY_ROUND_ROBIN") => Keys::RoundRobin,
                Some("RANDOM_NANO") => Keys::Random,
                Some(_) => {
                    return Err(fields.invalid("keyDistributor", "NO_KEY, KEY_ROUND_ROBIN or RANDOM_NANO"));
                }
            },
            content: fields.content(&sizes)?,
            sizes,
            subscriptions_per_topic: subscriptions as usize,
            consumers_per_subscription: consumers as usize,
            producers_per_topic: producers as usize,
            rate: fields.whole("producerRate", None, 0..=RATE_MAX)?,
            backlog_bytes: (fields.decimal("consumerBacklogSizeGB", Some(0.0), 1e6)? * f64::from(1 << 30))
                as u64,
            backlog_drain_ratio: fields.decimal("backlogDrainRatio", Some(1.0), 1.0)?,
            duration_s: seconds("testDurationMinutes", None)?,
            warmup_s: seconds("warmupDurationMinutes", Some(1.0))?,
            client_config: fields.client_config()?,
        };
        if workload.backlog_bytes > 0 && (workload.rate == 0 || subscriptions == 0) {
            return Err(fields.error("consumerBacklogSizeGB", "needs a producerRate above 0 and a consumer"));
        }
        Ok(workload)
    }

    /// The workload settings that a result records.
    pub fn settings(&self) -> Props {
        let keys = match self.keys {
            Keys::None => "NO_KEY",
            Keys::RoundRobin => "KEY_ROUND_ROBIN",
            Keys::Random => "RANDOM_NANO",
        };
        let payload = match self.content {
            Content::File(_) => "from a file".into(),
            Content::Random { ratio, .. } => format!("{:.0} % random", ratio * 100.0),
        };
        let own = [
            ("workload", self.name.clone()),
            ("topics", self.topics.to_string()),
            ("partitionsPerTopic", self.partitions_per_topic.to_string()),
            ("messageSize", self.size_mean().to_string()),
            ("keyDistributor", keys.into()),
            ("payload", payload),
            ("producersPerTopic", self.producers_per_topic.to_string()),
            ("subscriptionsPerTopic", self.subscriptions_per_topic.to_string()),
            ("consumerPerSubscription", self.consumers_per_subscription.to_string()),
            ("backlog, bytes", self.backlog_bytes.to_string()),
            ("warm-up, s", self.warmup_s.to_string()),
            ("producerRate", self.rate.to_string()),
            ("duration, s", self.duration_s.to_string()),
        ];
        own.map(|(key, value)| (key.to_owned(), value)).into()
    }

    pub fn producers(&self) -> usize {
        self.topics * self.producers_per_topic
    }

    pub fn consumers(&self) -> usize {
        self.topics * self.subscriptions_per_topic * self.consumers_per_subscription
    }

    pub fn size_max(&self) -> usize {
        self.sizes.iter().map(|(size, _)| *size).max().unwrap_or(1)
    }

    pub fn size_mean(&self) -> u64 {
        let bytes: u128 = self.sizes.iter().map(|&(size, weight)| size as u128 * u128::from(weight)).sum();
        (bytes / self.sizes.iter().map(|&(_, weight)| u128::from(weight)).sum::<u128>()) as u64
    }
}

struct Fields<'a> {
    file: &'a str,
    entries: Vec<Entry>,
}

impl Fields<'_> {
    fn get(&self, key: &str) -> Option<&Value> {
        self.entries.iter().find(|entry| entry.key == key).map(|entry| &entry.value)
    }

    fn error(&self, key: &str, cause: &str) -> String {
        let location =
            self.entries.iter().find(|entry| entry.key == key).map_or(self.file, |entry| &entry.location);
        format!("{location}: {key} {cause}")
    }

    fn invalid(&self, key: &str, expected: &str) -> String {
        let found = self.text(key).ok().flatten().unwrap_or_default();
        self.error(key, &format!("must be {expected}, not {found:?}"))
    }

    fn text(&self, key: &str) -> Result<Option<&str>, String> {
        match self.get(key) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::Scalar(text)) => Ok(Some(text.trim())),
            Some(Value::Mapping(_)) => {
                Err(self.error(key, "must be a single value; is the next line indented?"))
            }
        }
    }

    fn mapping(&self, key: &str) -> Result<Fields<'_>, String> {
        let entries = match self.get(key) {
            None | Some(Value::Null) => Vec::new(),
            Some(Value::Mapping(entries)) => entries.clone(),
            Some(Value::Scalar(_)) => return Err(self.invalid(key, "a mapping")),
        };
        Ok(Fields { file: self.file, entries })
    }

    /// A key that is present without a value is a mistake, even where the key has a default.
    fn number<T>(
        &self,
        key: &str,
        default: Option<T>,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<T, String> {
        match (self.get(key), self.text(key)?) {
            (None, _) => default.ok_or_else(|| self.error(key, "is missing")),
            (_, text) => {
                parse(&text.unwrap_or_default().replace('_', "")).ok_or_else(|| self.invalid(key, expected))
            }
        }
    }

    fn whole(&self, key: &str, default: Option<u64>, range: RangeInclusive<u64>) -> Result<u64, String> {
        let expected = format!("a whole number from {} to {}", range.start(), range.end());
        self.number(key, default, &expected, |text| text.parse().ok().filter(|number| range.contains(number)))
    }

    fn decimal(&self, key: &str, default: Option<f64>, max: f64) -> Result<f64, String> {
        let expected = format!("a number from 0 to {max}");
        self.number(key, default, &expected, |text| {
            text.parse().ok().filter(|number| (0.0..=max).contains(number))
        })
    }

    /// Each range of a distribution is sent as its midpoint, as OpenMessaging's workers do.
    fn sizes(&self) -> Result<Vec<(usize, u64)>, String> {
        const KEY: &str = "messageSizeDistribution";
        let ranges = self.mapping(KEY)?;
        if ranges.entries.is_empty() {
            return Ok(vec![(self.whole("messageSize", None, 1..=MESSAGE_SIZE_MAX)? as usize, 1)]);
        }
        let bytes = |text: &str| {
            let text = text.trim().to_ascii_uppercase();
            let units = [("KB", 1 << 10), ("MB", 1 << 20), ("B", 1), ("", 1)];
            let (digits, unit) =
                units.iter().find_map(|(name, unit)| Some((text.strip_suffix(name)?, *unit)))?;
            digits.trim().parse::<u64>().ok()?.checked_mul(unit).filter(|size| *size <= MESSAGE_SIZE_MAX)
        };
        let mut sizes = Vec::new();
        for Entry { key, .. } in &ranges.entries {
            let range = key.split_once('-').and_then(|(min, max)| Some((bytes(min)?, bytes(max)?)));
            let (min, max) = range
                .filter(|(min, max)| min <= max)
                .ok_or_else(|| ranges.error(key, "must be a range such as 256-1KB, up to 100MB"))?;
            sizes.push((min.midpoint(max).max(1) as usize, ranges.whole(key, None, 0..=u32::MAX.into())?));
        }
        sizes.retain(|(_, weight)| *weight > 0);
        if sizes.is_empty() || sizes.iter().map(|(size, _)| size).sum::<usize>() > 1 << 30 {
            return Err(self.error(KEY, "needs a weight above 0, and sizes that add up to at most 1 GiB"));
        }
        Ok(sizes)
    }

    fn content(&self, sizes: &[(usize, u64)]) -> Result<Content, String> {
        const FILE: &str = "payloadFile";
        let is_randomized = match self.text("useRandomizedPayloads")?.map(str::to_ascii_lowercase).as_deref()
        {
            Some("true" | "yes" | "on") => true,
            None | Some("false" | "no" | "off") => false,
            Some(_) => return Err(self.invalid("useRandomizedPayloads", "true or false")),
        };
        let ratio = self.decimal("randomBytesRatio", Some(0.0), 1.0)?;
        let pool_size =
            self.whole("randomizedPayloadPoolSize", Some(1000), is_randomized.into()..=u32::MAX.into())?;
        let (name, size) = match (self.text(FILE)?, sizes) {
            _ if is_randomized => return Ok(Content::Random { ratio, pool_size: pool_size as usize }),
            (Some(name), [(size, _)]) => (name, *size as u64),
            _ => return Ok(Content::Random { ratio: 1.0, pool_size: 1000 }),
        };
        // OpenMessaging's files are in `workloads/` and name `payload/`, which is beside that folder.
        let folder = Path::new(self.file).parent().unwrap_or(Path::new(""));
        let bases = [PathBuf::new(), folder.to_owned(), folder.join("..")];
        let path = bases.iter().map(|base| base.join(name.replace('\\', "/"))).find(|path| path.is_file());
        let path = path.ok_or_else(|| {
            self.error(
                FILE,
                &format!("{name:?} is not in the current folder, the workload's or the one above it"),
            )
        })?;
        let unreadable = |error| self.error(FILE, &format!("{name:?} cannot be read: {error}"));
        match path.metadata().map_err(unreadable)?.len() {
            found if found == size => std::fs::read(&path).map(Content::File).map_err(unreadable),
            found => Err(self.error(FILE, &format!("{name:?} has {found} bytes, but messageSize is {size}"))),
        }
    }

    fn client_config(&self) -> Result<Props, String> {
        let configs = self.mapping("clientConfig")?;
        let pair = |Entry { key, .. }: &Entry| {
            if !TUNABLES.contains(&key.as_str()) {
                let cause = format!(
                    "cannot be set in a workload; use --command-config.{}",
                    did_you_mean(key, TUNABLES)
                );
                return Err(configs.error(key, &cause));
            }
            Ok((key.clone(), configs.text(key)?.unwrap_or_default().to_owned()))
        };
        configs.entries.iter().map(pair).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BASE: &str =
        "topics: 2\npartitionsPerTopic: 16\nmessageSize: 8\nproducerRate: 50_000\ntestDurationMinutes: 0.5\n";

    fn with(more: &str) -> Result<Workload, String> {
        Workload::parse("w.yaml", &format!("{BASE}{more}"), &[])
    }

    #[test]
    fn built_in_workloads_load_by_name() {
        for (name, _) in BUILT_IN {
            assert_eq!(Workload::load(name, &[]).unwrap().name, name);
        }
        assert!(Workload::load("stedy", &[]).unwrap_err().ends_with("Did you mean steady?"));
        assert_eq!(Workload::load("smoke", &[("topics".into(), "7".into())]).unwrap().topics, 7);
    }

    #[test]
    fn openmessaging_keys_are_read_with_their_units() {
        let more = "keyDistributor: \"RANDOM_NANO\"\nconsumerBacklogSizeGB:\u{a0}2 # GiB\nuseRandomizedPayloads: true\n\
                    randomBytesRatio: 0.25\nmessageSizeDistribution:\n  \"0-200\": 3\n  1KB-3KB: 1\n";
        let read = with(more).unwrap();
        assert_eq!((&*read.name, read.rate, read.duration_s, read.warmup_s), ("w", 50_000, 30, 60));
        assert_eq!((read.keys, read.backlog_bytes, read.size_mean()), (Keys::Random, 2 << 30, 587));
        assert_eq!(read.content, Content::Random { ratio: 0.25, pool_size: 1000 });
    }

    #[test]
    fn a_bad_file_gets_its_line_and_cause() {
        for (more, expected) in [
            ("producerrate: 1", "line 6: unknown key \"producerrate\". Did you mean producerRate?"),
            ("topics: 3", "line 6: topics is already set (w.yaml, line 1)"),
            (
                "\nproducersPerTopic: 1,000",
                "line 7: producersPerTopic must be a whole number from 1 to 10000, not \"1,000\"",
            ),
            ("producersPerTopic:", "line 6: producersPerTopic must be a whole number"),
            ("producersPerTopic: 9000", "line 1: topics gives 18002 producers and consumers"),
            ("randomBytesRatio: NaN", "line 6: randomBytesRatio must be a number from 0 to 1"),
            ("keyDistributor: ZIPF", "line 6: keyDistributor must be NO_KEY"),
            ("name: [a, b]", "line 6: name must be a single value"),
            ("name: a: b", "line 6: invalid YAML"),
            ("payloadFile: absent.data", "line 6: payloadFile \"absent.data\" is not in"),
            ("clientConfig:\n  sasl.jaas.config: x", "line 7: sasl.jaas.config cannot be set in a workload"),
            ("messageSizeDistribution:\n  9-1: 1", "line 7: 9-1 must be a range"),
            ("consumerBacklogSizeGB: 1\nsubscriptionsPerTopic: 0", "line 6: consumerBacklogSizeGB needs"),
            ("---\ntopics: 1", "line 7: a second YAML document"),
        ] {
            let error = with(more).unwrap_err();
            assert!(error.starts_with(&format!("w.yaml, {expected}")), "{error}");
        }
        assert_eq!(Workload::parse("w.yaml", "name: x", &[]).unwrap_err(), "w.yaml: topics is missing");
        assert_eq!(Workload::parse("w.yaml", "# x\n", &[]).unwrap_err(), "w.yaml: the file is empty");
    }

    #[test]
    fn a_file_saved_on_windows_finds_its_payload() {
        let folder = std::env::temp_dir().join(format!("corelog-workload-{}", std::process::id()));
        std::fs::create_dir_all(folder.join("workloads")).unwrap();
        std::fs::create_dir_all(folder.join("payload")).unwrap();
        std::fs::write(folder.join("payload/8b.data"), "12345678").unwrap();
        let text = format!("\u{feff}{BASE}payloadFile: payload\\8b.data\n").replace('\n', "\r\n");
        let path = folder.join("workloads/w.yaml").display().to_string();
        for bytes in [text.clone().into_bytes(), text.encode_utf16().flat_map(u16::to_le_bytes).collect()] {
            std::fs::write(&path, bytes).unwrap();
            let content = Content::File(b"12345678".to_vec());
            assert_eq!(Workload::load(&path, &[]).unwrap(), Workload { content, ..with("").unwrap() });
        }
        let error = Workload::load(&path, &[("messageSize".into(), "9".into())]).unwrap_err();
        assert!(error.contains("line 6") && error.ends_with("has 8 bytes, but messageSize is 9"), "{error}");
        std::fs::remove_dir_all(folder).unwrap();
    }
}
