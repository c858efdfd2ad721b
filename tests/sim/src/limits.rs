//! The topic configs that invariants depend on, over all values that may ever have applied.
//!
//! A value counts from the time it is requested. Each bound is checked against the loosest value so far.

use protocol::Rng;

/// The configs of a request. `None` resets a key to its default.
pub type Configs = Vec<(&'static str, Option<String>)>;

const BATCH_BYTES_DEFAULT: usize = 1_048_588;

#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The lowest `retention.ms`, or `None` without time-based retention.
    pub retention_ms: Option<i64>,
    /// The lowest `retention.bytes`.
    pub retention_bytes: Option<i64>,
    /// The lowest and highest `max.message.bytes`.
    pub batch_bytes: (usize, usize),
    /// The lowest `internal.segment.bytes`.
    pub segment_bytes: Option<usize>,
    /// `compression.type`: batches may be recompressed.
    pub repacks: bool,
    /// `message.timestamp.type`: the broker may replace record timestamps with the log append time.
    pub stamps: bool,
    /// The topic was created with `flush.messages=1`, so acknowledged records are durable.
    pub durable: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            retention_ms: None,
            retention_bytes: None,
            batch_bytes: (BATCH_BYTES_DEFAULT, BATCH_BYTES_DEFAULT),
            segment_bytes: None,
            repacks: false,
            stamps: false,
            durable: false,
        }
    }
}

impl Limits {
    /// The limits of a topic created with `configs`.
    #[must_use]
    pub fn of_new(configs: &Configs) -> Self {
        let mut limits = Self::default();
        for (key, value) in configs {
            if let (&"max.message.bytes", Some(Ok(bytes))) = (key, value.as_ref().map(|value| value.parse()))
            {
                limits.batch_bytes = (bytes, bytes);
            }
        }
        limits.widen(configs);
        limits.durable = configs.iter().any(|(key, _)| *key == "flush.messages");
        limits
    }

    /// Widens the limits to cover a requested config change.
    pub fn widen(&mut self, configs: &Configs) {
        for (key, value) in configs {
            let number = || value.as_ref().and_then(|value| value.parse::<i64>().ok());
            match (*key, number()) {
                ("retention.ms", Some(ms)) => {
                    self.retention_ms = Some(self.retention_ms.map_or(ms, |other| other.min(ms)));
                }
                ("retention.bytes", Some(bytes)) => {
                    self.retention_bytes = Some(self.retention_bytes.map_or(bytes, |other| other.min(bytes)));
                }
                ("max.message.bytes", bytes) => {
                    let bytes = bytes.map_or(BATCH_BYTES_DEFAULT, |bytes| bytes as usize);
                    self.batch_bytes = (self.batch_bytes.0.min(bytes), self.batch_bytes.1.max(bytes));
                }
                ("internal.segment.bytes", Some(bytes)) => {
                    let bytes = bytes as usize;
                    self.segment_bytes = Some(self.segment_bytes.map_or(bytes, |other| other.min(bytes)));
                }
                ("compression.type", _) => self.repacks |= value.is_some(),
                ("message.timestamp.type", _) => self.stamps |= value.is_some(),
                _ => {}
            }
        }
    }

    /// Whether retention may delete records.
    #[must_use]
    pub fn trims(&self) -> bool {
        self.retention_ms.is_some() || self.retention_bytes.is_some()
    }
}

/// Random configs for a new topic. A topic of test coordinators keeps all its records unchanged.
#[must_use]
pub fn for_new(rng: &mut Rng, is_coordinated: bool) -> Configs {
    let mut configs = Configs::new();
    if rng.one_in(2) {
        configs.push(("flush.messages", Some("1".to_owned())));
    }
    if rng.one_in(2) {
        configs.push(("segment.ms", Some((50 + rng.below(2000)).to_string())));
    }
    if rng.one_in(2) {
        configs.push(("index.interval.bytes", Some(rng.below(3000).to_string())));
    }
    if !is_coordinated && rng.one_in(3) {
        configs.extend(change(rng));
    }
    configs
}

/// A random config change.
#[must_use]
pub fn change(rng: &mut Rng) -> Configs {
    let codecs = ["gzip", "snappy", "lz4", "zstd", "uncompressed", "producer"];
    let (key, value) = match rng.below(7) {
        0 => ("retention.ms", (100 + rng.below(1500)).to_string()),
        1 => ("retention.bytes", rng.below(30_000).to_string()),
        2 => ("internal.segment.bytes", (1_000 + rng.below(40_000)).to_string()),
        3 => ("max.message.bytes", (300 + rng.below(9_000)).to_string()),
        4 => ("compression.type", codecs[rng.below(6) as usize].to_owned()),
        5 => ("message.timestamp.type", "LogAppendTime".to_owned()),
        _ => ("segment.ms", (50 + rng.below(2000)).to_string()),
    };
    vec![(key, Some(value))]
}
