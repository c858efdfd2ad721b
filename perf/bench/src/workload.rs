//! A workload: the keys of a workload file, checked, and the workloads that are built in. The format extends
//! that of the OpenMessaging Benchmark; `docs/run/workloads.md` describes it.
//!
//! Invariant: every error names the file, the line where there is one, and the cause.

mod kind;

pub use kind::{Burst, KEY_SIZE, Kind};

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

/// The keys that no kind of topic has.
const TOP_LEVEL_KEYS: [&str; 6] = [
    "topicKinds",
    "notObserved",
    "consumerBacklogSizeGB",
    "backlogDrainRatio",
    "testDurationMinutes",
    "warmupDurationMinutes",
];

/// The values of `notObserved`, each with the client config that supplies it.
const UNOBSERVABLE: [(&str, &str); 3] =
    [("batching", "linger.ms"), ("acks", "acks"), ("idempotence", "enable.idempotence")];

/// Each client is a thread.
const CLIENTS_MAX: u64 = 10_000;
const PARTITIONS_MAX: u64 = 1_000_000;
const MESSAGE_SIZE_MAX: u64 = 100 << 20;
/// One payload of each size is kept in memory.
const SIZES_SUM_MAX: usize = 1 << 30;
const RATES_SUM_MIN: f64 = 0.000_001;
pub const RATE_MAX: u64 = 1_000_000_000;
pub const SECONDS_MAX: u64 = 365 * 86_400;

#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    pub name: String,
    /// Not empty. Topics, producers and consumers are numbered in this order.
    pub kinds: Vec<Kind>,
    /// Records a second over all producers, which the kinds share in proportion; 0 is the maximum.
    pub rate: u64,
    pub backlog_bytes: u64,
    pub backlog_drain_ratio: f64,
    /// The duration of the run. With a backlog, it starts once the backlog is drained. Without a backlog, 0
    /// means until a signal arrives.
    pub duration_s: u64,
    pub warmup_s: u64,
    pub client_config: Props,
    /// The entries of `UNOBSERVABLE` that the file names.
    pub not_observed: Vec<(&'static str, &'static str)>,
}

/// What one producer sends to.
#[derive(Clone, Copy, Debug)]
pub struct ProducerRole {
    pub kind: usize,
    pub topic: usize,
    /// Among the producers of its topic.
    pub index: u16,
    /// The number of its first record among those of its kind.
    pub first: u64,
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
            entries.retain(|entry| !replaces(key, entry));
            let value = if text.is_empty() { Value::Null } else { Value::Scalar(text.clone()) };
            entries.push(Entry { location: "--set".into(), key: key.clone(), value });
        }
        let fields = Fields { file, location: file.to_owned(), entries };
        fields.check_keys(&[&kind::INHERITED_KEYS[..], &kind::OWN_KEYS, &TOP_LEVEL_KEYS].concat())?;
        let client_config = fields.client_config(&TUNABLES, "a workload")?;
        let items = kind::items(&fields, overrides)?;
        let (kinds, rate) =
            if items.is_empty() { fields.only_kind()? } else { fields.kinds(&items, &client_config)? };
        let seconds = |key, default| {
            let minutes = fields.decimal(key, default, 0.0..=(SECONDS_MAX / 60) as f64)?;
            Ok::<_, String>(((minutes * 60.0).round() as u64).max(u64::from(minutes > 0.0)))
        };
        let stem = Path::new(file).file_stem().unwrap_or_default().to_string_lossy();
        let backlog_gib = fields.decimal("consumerBacklogSizeGB", Some(0.0), 0.0..=1e6)?;
        let workload = Self {
            name: fields.text("name")?.unwrap_or(&stem).to_owned(),
            kinds,
            rate,
            backlog_bytes: (backlog_gib * f64::from(1 << 30)) as u64,
            backlog_drain_ratio: fields.decimal("backlogDrainRatio", Some(1.0), 0.0..=1.0)?,
            duration_s: seconds("testDurationMinutes", None)?,
            warmup_s: seconds("warmupDurationMinutes", Some(1.0))?,
            client_config,
            not_observed: fields.not_observed()?,
        };
        workload.check_totals().map_err(|cause| {
            fields.error(if items.is_empty() { "topics" } else { "topicKinds" }, &format!("gives {cause}"))
        })?;
        if workload.backlog_bytes > 0 && (workload.rate == 0 || workload.subscriptions_mean() == 0.0) {
            return Err(fields.error("consumerBacklogSizeGB", "needs a producerRate above 0 and a consumer"));
        }
        Ok(workload)
    }

    fn check_totals(&self) -> Result<(), String> {
        let clients = self.producers() + self.consumers();
        let sizes = self.kinds.iter().flat_map(|kind| &kind.sizes).map(|(size, _)| size);
        if clients as u64 > CLIENTS_MAX {
            Err(format!(
                "{clients} producers and consumers, and one process runs at most {CLIENTS_MAX}; split it over \
                 several machines"
            ))
        } else if self.partitions() as u64 > PARTITIONS_MAX {
            Err(format!("{} partitions, and a run has at most {PARTITIONS_MAX}", self.partitions()))
        } else if sizes.sum::<usize>() > SIZES_SUM_MAX {
            Err("sizes that add up to more than 1 GiB".into())
        } else {
            Ok(())
        }
    }

    /// The workload settings that a result records.
    pub fn settings(&self) -> Props {
        let mut own = vec![
            ("workload", self.name.clone()),
            ("backlog, bytes", self.backlog_bytes.to_string()),
            ("warm-up, s", self.warmup_s.to_string()),
            ("producerRate", self.rate.to_string()),
            ("duration, s", self.duration_s.to_string()),
        ];
        let mut settings = Props::new();
        match &self.kinds[..] {
            [only] if only.producer_config.is_empty() => own.extend(only.settings()),
            kinds => {
                own.push(("topics", self.topics().to_string()));
                own.push(("partitions", self.partitions().to_string()));
                own.push(("messageSize", self.size_mean().to_string()));
                for (index, kind) in kinds.iter().enumerate() {
                    settings.insert(format!("kind {}", kind.name), kind.describe(self.share_of(index)));
                }
            }
        }
        settings.extend(own.into_iter().map(|(key, value)| (key.to_owned(), value)));
        settings
    }

    /// The warnings that every result of this workload carries. `given` are the client configs that are set.
    pub fn caveats(&self, given: &Props) -> Vec<String> {
        let is_unknown = |key: &str| {
            !given.contains_key(key) && self.kinds.iter().any(|kind| !kind.producer_config.contains_key(key))
        };
        let unknown = self.not_observed.iter().filter(|(_, key)| is_unknown(key));
        let unknown: Vec<String> = unknown
            .map(|&(name, key)| if name == key { name.to_owned() } else { format!("{name} ({key})") })
            .collect();
        let unchecked = self.kinds.iter().filter(|kind| kind.consumers() == 0);
        let unchecked: Vec<&str> = unchecked.map(|kind| kind.name.as_str()).collect();
        let mut caveats = Vec::new();
        if !unknown.is_empty() {
            caveats.push(format!(
                "The workload was taken from a cluster, where these were not observed: {}. The run has the defaults \
                 of Kafka's producer, so its latency may differ from yours. Pass your producers' configs with \
                 --command-config.",
                unknown.join(", ")
            ));
        }
        if !unchecked.is_empty() && self.consumers() > 0 {
            let names = unchecked.join(", ");
            caveats.push(format!("Loss was not checked in the kinds of topic without consumers: {names}."));
        }
        caveats
    }

    /// A kind's share of all records.
    pub fn share_of(&self, kind: usize) -> f64 {
        if self.kinds.len() == 1 { 1.0 } else { self.kinds[kind].rate / rates_sum(&self.kinds) }
    }

    /// A kind's records a second. Unless the total is changed, its rounding does not change the file's rates.
    pub fn rate_of(&self, kind: usize) -> f64 {
        let own = self.kinds[kind].rate;
        let sum = rates_sum(&self.kinds);
        if sum > 0.0 && self.rate == whole_rate(sum) {
            own
        } else if self.kinds.len() == 1 {
            self.rate as f64
        } else {
            own * self.rate as f64 / sum
        }
    }

    /// The kind of each topic.
    pub fn topic_kinds(&self) -> impl Iterator<Item = &Kind> {
        self.kinds.iter().flat_map(|kind| std::iter::repeat_n(kind, kind.topics))
    }

    /// The topic and the index of every partition.
    pub fn partition_indexes(&self) -> impl Iterator<Item = (usize, usize)> {
        let topics = self.topic_kinds().enumerate();
        topics.flat_map(|(topic, kind)| (0..kind.partitions_per_topic).map(move |index| (topic, index)))
    }

    pub fn kind_of(&self, topic: usize) -> &Kind {
        &self.kinds[self.locate(topic, |kind| kind.topics).0]
    }

    pub fn producer(&self, client: usize) -> ProducerRole {
        let (kind, within) = self.locate(client, Kind::producers);
        let topics = self.kinds[kind].topics;
        let topic = self.first_topic(kind) + within % topics;
        ProducerRole { kind, topic, index: (within / topics) as u16, first: within as u64 }
    }

    /// The topic and the subscription of consumer number `index`. The members of a group are consecutive.
    pub fn subscription_of(&self, index: usize) -> (usize, usize) {
        let (kind, within) = self.locate(index, Kind::consumers);
        let subscriptions = self.kinds[kind].subscriptions_per_topic;
        let group = within / self.kinds[kind].consumers_per_subscription;
        (self.first_topic(kind) + group / subscriptions, group % subscriptions)
    }

    /// The kind of the topic or client with this number, and its number within the kind.
    fn locate(&self, mut number: usize, count: impl Fn(&Kind) -> usize) -> (usize, usize) {
        let mut kind = 0;
        while let Some(rest) = number.checked_sub(count(&self.kinds[kind])) {
            number = rest;
            kind += 1;
        }
        (kind, number)
    }

    fn first_topic(&self, kind: usize) -> usize {
        self.kinds[..kind].iter().map(|kind| kind.topics).sum()
    }

    pub fn topics(&self) -> usize {
        self.first_topic(self.kinds.len())
    }

    pub fn partitions(&self) -> usize {
        self.kinds.iter().map(Kind::partitions).sum()
    }

    pub fn producers(&self) -> usize {
        self.kinds.iter().map(Kind::producers).sum()
    }

    pub fn consumers(&self) -> usize {
        self.kinds.iter().map(Kind::consumers).sum()
    }

    pub fn size_max(&self) -> usize {
        self.kinds.iter().map(Kind::size_max).max().unwrap_or(1)
    }

    pub fn size_mean(&self) -> u64 {
        (self.mean(Kind::size_mean) as u64).max(1)
    }

    /// The mean value, and what its key has beyond the default length.
    pub fn size_with_key_mean(&self) -> u64 {
        let key_size = |kind: &Kind| if kind.keys == Keys::None { 0 } else { kind.key_size };
        self.size_mean() + self.mean(|kind| key_size(kind).saturating_sub(KEY_SIZE) as f64).ceil() as u64
    }

    /// The longest period of bursts among the kinds with traffic; 0 if there is none.
    pub fn burst_period_ms_max(&self) -> u64 {
        let busy = self.kinds.iter().enumerate().filter(|(index, _)| self.share_of(*index) > 0.0);
        busy.filter_map(|(_, kind)| Some((kind.burst?.period_s * 1000.0).round() as u64)).max().unwrap_or(0)
    }

    /// How many groups read a record.
    pub fn subscriptions_mean(&self) -> f64 {
        self.mean(|kind| kind.subscriptions_per_topic as f64)
    }

    /// The length of the longest transactions; 0 if there are none.
    pub fn transaction_ms_max(&self) -> u64 {
        self.kinds.iter().filter_map(|kind| kind.transaction_ms).max().unwrap_or(0)
    }

    /// The mean over all records.
    fn mean(&self, figure: impl Fn(&Kind) -> f64) -> f64 {
        match &self.kinds[..] {
            [only] => figure(only),
            kinds => kinds.iter().map(|kind| kind.rate * figure(kind)).sum::<f64>() / rates_sum(kinds),
        }
    }
}

fn rates_sum(kinds: &[Kind]) -> f64 {
    kinds.iter().map(|kind| kind.rate).sum()
}

/// Not 0, which would mean the maximum.
fn whole_rate(rate: f64) -> u64 {
    (rate.round() as u64).max(1)
}

/// Whether `--set` of `key` takes the place of an entry of the file.
fn replaces(key: &str, entry: &Entry) -> bool {
    entry.key == key
        || (key == "messageSize" && entry.key == "messageSizeDistribution" && entry.location != "--set")
}

/// The entries of one mapping.
#[derive(Clone)]
struct Fields<'a> {
    file: &'a str,
    /// Where the mapping starts, for the error about a key that it lacks.
    location: String,
    entries: Vec<Entry>,
}

impl<'a> Fields<'a> {
    fn of_entries(&self, location: &str, entries: Vec<Entry>) -> Fields<'a> {
        Fields { file: self.file, location: location.to_owned(), entries }
    }

    fn check_keys(&self, known: &[&'static str]) -> Result<(), String> {
        match self.entries.iter().find(|entry| !known.contains(&&*entry.key)) {
            Some(Entry { key, .. }) if TOP_LEVEL_KEYS.contains(&&**key) => {
                Err(self.error(key, "belongs at the top level; is the line indented?"))
            }
            Some(Entry { location, key, .. }) => {
                Err(format!("{location}: unknown key {key:?}.{}", did_you_mean(key, known.iter().copied())))
            }
            None => Ok(()),
        }
    }

    /// The kind and the rate of a file without `topicKinds`.
    fn only_kind(&self) -> Result<(Vec<Kind>, u64), String> {
        let kind = Kind::of_top_level(self)?;
        let rate = self.whole("producerRate", None, 0..=RATE_MAX)?;
        Ok((vec![Kind { rate: rate as f64, ..kind }], rate))
    }

    /// The kinds of `topicKinds`, and the total rate.
    fn kinds(&self, items: &[Fields<'_>], client_config: &Props) -> Result<(Vec<Kind>, u64), String> {
        let mut kinds: Vec<Kind> = Vec::new();
        for item in items {
            let kind = Kind::of_item(item, kinds.len() + 1, &self.entries, client_config)?;
            if kinds.iter().any(|other| other.name == kind.name) {
                return Err(item.error("name", &format!("{:?} is already that of another kind", kind.name)));
            }
            kinds.push(kind);
        }
        let sum = rates_sum(&kinds);
        if !(RATES_SUM_MIN..=RATE_MAX as f64).contains(&sum) {
            let cause = format!("needs a sum of producerRate from {RATES_SUM_MIN} to {RATE_MAX}");
            return Err(self.error("topicKinds", &cause));
        }
        Ok((kinds, self.whole("producerRate", Some(whole_rate(sum)), 0..=RATE_MAX)?))
    }

    fn not_observed(&self) -> Result<Vec<(&'static str, &'static str)>, String> {
        const EXPECTED: &str = "a list of batching, acks and idempotence";
        let known = |item: &Entry| {
            let found =
                UNOBSERVABLE.into_iter().find(|(name, _)| item.value == Value::Scalar((*name).into()));
            found.ok_or_else(|| format!("{}: {} must be {EXPECTED}", item.location, item.key))
        };
        self.list("notObserved", EXPECTED)?.iter().map(known).collect()
    }

    fn get(&self, key: &str) -> Option<&Value> {
        self.entries.iter().find(|entry| entry.key == key).map(|entry| &entry.value)
    }

    fn location_of(&self, key: &str) -> &str {
        self.entries.iter().find(|entry| entry.key == key).map_or(&self.location, |entry| &entry.location)
    }

    fn error(&self, key: &str, cause: &str) -> String {
        format!("{}: {key} {cause}", self.location_of(key))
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
            Some(Value::List(_)) => Err(self.error(key, "must be a single value")),
        }
    }

    fn list(&self, key: &str, expected: &str) -> Result<&[Entry], String> {
        match self.get(key) {
            None | Some(Value::Null) => Ok(&[]),
            Some(Value::List(items)) => Ok(items),
            Some(_) => Err(self.error(key, &format!("must be {expected}"))),
        }
    }

    fn mapping(&self, key: &str) -> Result<Fields<'a>, String> {
        let entries = match self.get(key) {
            None | Some(Value::Null) => Vec::new(),
            Some(Value::Mapping(entries)) => entries.clone(),
            Some(Value::Scalar(_)) => return Err(self.invalid(key, "a mapping")),
            Some(Value::List(_)) => return Err(self.error(key, "must be a mapping, without `- `")),
        };
        Ok(self.of_entries(self.location_of(key), entries))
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

    fn decimal(&self, key: &str, default: Option<f64>, range: RangeInclusive<f64>) -> Result<f64, String> {
        let expected = format!("a number from {} to {}", range.start(), range.end());
        self.number(key, default, &expected, |text| text.parse().ok().filter(|number| range.contains(number)))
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
            let (min, max) = key.split_once('-').unwrap_or((key, key));
            let (min, max) = bytes(min)
                .zip(bytes(max))
                .filter(|(min, max)| min <= max)
                .ok_or_else(|| ranges.error(key, "must be a range such as 256-1KB or a size, up to 100MB"))?;
            sizes.push((min.midpoint(max).max(1) as usize, ranges.whole(key, None, 0..=u32::MAX.into())?));
        }
        sizes.retain(|(_, weight)| *weight > 0);
        if sizes.is_empty() || sizes.iter().map(|(size, _)| size).sum::<usize>() > SIZES_SUM_MAX {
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
        let ratio = self.decimal("randomBytesRatio", Some(0.0), 0.0..=1.0)?;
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

    fn client_config(&self, allowed: &[&'static str], owner: &str) -> Result<Props, String> {
        let configs = self.mapping("clientConfig")?;
        let pair = |Entry { key, .. }: &Entry| {
            if !allowed.contains(&key.as_str()) {
                let cause = format!(
                    "cannot be set in {owner}; use --command-config.{}",
                    did_you_mean(key, allowed.iter().copied())
                );
                return Err(configs.error(key, &cause));
            }
            Ok((key.clone(), configs.text(key)?.unwrap_or_default().to_owned()))
        };
        configs.entries.iter().map(pair).collect()
    }
}

#[cfg(test)]
pub mod tests {
    pub use super::kind::tests::shop;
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
        assert_eq!(Workload::load("smoke", &[("topics".into(), "7".into())]).unwrap().topics(), 7);
    }

    #[test]
    fn openmessaging_keys_are_read_with_their_units() {
        let more = "keyDistributor: \"RANDOM_NANO\"\nconsumerBacklogSizeGB:\u{a0}2 # GiB\nuseRandomizedPayloads: true\n\
                    randomBytesRatio: 0.25\nmessageSizeDistribution:\n  \"0-200\": 3\n  1KB-3KB: 1\n";
        let read = with(more).unwrap();
        assert_eq!((&*read.name, read.rate, read.duration_s, read.warmup_s), ("w", 50_000, 30, 60));
        assert_eq!((read.kinds[0].keys, read.backlog_bytes, read.size_mean()), (Keys::Random, 2 << 30, 587));
        assert_eq!(read.kinds[0].content, Content::Random { ratio: 0.25, pool_size: 1000 });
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
            let mut expected = with("").unwrap();
            expected.kinds[0].content = Content::File(b"12345678".to_vec());
            assert_eq!(Workload::load(&path, &[]).unwrap(), expected);
        }
        let error = Workload::load(&path, &[("messageSize".into(), "9".into())]).unwrap_err();
        assert!(error.contains("line 6") && error.ends_with("has 8 bytes, but messageSize is 9"), "{error}");
        std::fs::remove_dir_all(folder).unwrap();
    }
}
