//! Reads the metrics topic by Cruise Control's format. It shares no code with the reporter.

use std::collections::BTreeMap;

use client::{Connection, FetchOptions, FetchedRecord};
use protocol::Offset;

/// A metric id, a topic and a partition.
pub type Key = (u8, Option<String>, Option<i32>);
pub type Round = BTreeMap<Key, f64>;

#[derive(Default)]
pub struct Reader {
    /// By broker and time.
    rounds: BTreeMap<i32, BTreeMap<i64, Round>>,
    next_offset: i64,
}

impl Reader {
    /// Reads on in partition 0.
    pub fn poll(&mut self, leader: &mut Connection, topic: &str) -> Option<()> {
        let fetched = leader.fetch(topic, 0, Offset(self.next_offset), &FetchOptions::default()).ok()?;
        self.next_offset = fetched.next_offset.0;
        fetched.records.iter().for_each(|record| self.add(record));
        Some(())
    }

    pub fn last(&self, broker: i32) -> Option<(i64, &Round)> {
        self.rounds.get(&broker)?.last_key_value().map(|(time, round)| (*time, round))
    }

    pub fn brokers(&self) -> Vec<i32> {
        self.rounds.keys().copied().collect()
    }

    pub fn rounds(&self, broker: i32) -> impl Iterator<Item = &Round> {
        self.rounds[&broker].values()
    }

    /// Integrates a rate over all rounds after the first.
    pub fn total(&self, broker: i32, id: u8, topic: Option<&str>) -> f64 {
        let rounds = &self.rounds[&broker];
        let key = (id, topic.map(str::to_owned), None);
        let intervals = rounds.keys().zip(rounds.iter().skip(1));
        intervals.map(|(from, (to, round))| round.get(&key).unwrap_or(&0.0) * (to - from) as f64 / 1e3).sum()
    }

    fn add(&mut self, record: &FetchedRecord) {
        let bytes = &mut record.value.as_deref().unwrap();
        let [class, version, id] = take(bytes);
        let time = i64::from_be_bytes(take(bytes));
        let broker = i32::from_be_bytes(take(bytes));
        let topic = (class > 0).then(|| {
            let size = i32::from_be_bytes(take(bytes)) as usize;
            String::from_utf8(bytes.split_off(..size).unwrap().to_vec()).unwrap()
        });
        let partition = (class == 2).then(|| i32::from_be_bytes(take(bytes)));
        let value = f64::from_be_bytes(take(bytes));

        assert_eq!((class, version, time, bytes.len()), (class_of(id), 0, record.timestamp.0, 0));
        let key = topic.clone().filter(|_| class == 1).unwrap_or(broker.to_string());
        assert_eq!(record.key.as_deref(), Some(key.as_bytes()));
        assert!(value.is_finite() && value >= 0.0, "metric {id} is {value}");
        let round = self.rounds.entry(broker).or_default().entry(time).or_default();
        assert_eq!(round.insert((id, topic, partition), value), None, "metric {id} is repeated");
    }
}

/// 0 for a metric of a broker, 1 of a topic, 2 of a partition.
pub fn class_of(id: u8) -> u8 {
    match id {
        0 | 1 | 5..=10 | 16..=62 => 0,
        2 | 3 | 11..=15 => 1,
        4 => 2,
        _ => panic!("Cruise Control has no metric {id}"),
    }
}

fn take<const N: usize>(bytes: &mut &[u8]) -> [u8; N] {
    bytes.split_off(..N).unwrap().try_into().unwrap()
}
