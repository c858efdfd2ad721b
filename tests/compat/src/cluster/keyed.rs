//! A topic of one partition whose batches each hold one record, for scenarios that compare its replicas.

use client::{FetchOptions, ProduceOptions};
use it::cluster::{Cluster, eventually, partitions, wait_until};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

pub struct KeyedTopic<'a> {
    cluster: &'a Cluster,
    name: &'static str,
    /// Advances by a second a record, so that a short `segment.ms` gives each its own segment.
    timestamp: Timestamp,
}

impl<'a> KeyedTopic<'a> {
    pub fn create(cluster: &'a Cluster, name: &'static str, replicas: [i32; 3], configs: &[&str]) -> Self {
        let replicas = replicas.map(|id| id.to_string()).join(":");
        let configs = [&["retention.ms=-1"], configs].concat().join(" --config ");
        let args = format!("--create --topic {name} --replica-assignment {replicas} --config {configs}");
        cluster.tool("topics", &args).expect("the topic is created");
        cluster.wait_for(name, "all are in sync", |partition| partition.isr.len() == 3);
        Self { cluster, name, timestamp: Timestamp(1_700_000_000_000) }
    }

    /// Writes a record per word: `key=value`, or a key alone for a tombstone.
    pub fn write(&mut self, leader: i32, acks: i16, words: &str) {
        for word in words.split(' ') {
            let mut parts = word.split('=').map(str::as_bytes);
            let mut batch = BatchBuilder::new(Offset::ZERO);
            self.timestamp.0 += 1_000;
            batch.append(self.timestamp, parts.next(), parts.next(), []);
            let batch = batch.finish();
            let options = ProduceOptions { acks, ..Default::default() };
            eventually("the record is written", || {
                self.cluster
                    .connect(self.cluster[leader].address())?
                    .produce(self.name, 0, &batch, &options)
                    .ok()
            });
        }
    }

    /// The keys that a replica serves to a consumer, concatenated. `None` after an error.
    pub fn keys(&self, id: i32) -> Option<String> {
        let (keys, error_code) = self.read(id, Offset::ZERO)?;
        error_code.is_none().then_some(keys)
    }

    /// The keys from `offset` on, and the error code if a Fetch fails before the high watermark. `None` if
    /// the connection fails.
    pub fn read(&self, id: i32, mut offset: Offset) -> Option<(String, Option<i16>)> {
        let mut connection = self.cluster.connect(self.cluster[id].address())?;
        let mut keys = Vec::new();
        let error_code = loop {
            let fetched = match connection.fetch(self.name, 0, offset, &FetchOptions::default()) {
                Ok(fetched) => fetched,
                Err(error) => break Some(error.code()?),
            };
            keys.extend(fetched.records.into_iter().filter_map(|record| record.key).flatten());
            if fetched.next_offset == offset || fetched.next_offset >= fetched.high_watermark {
                break None;
            }
            offset = fetched.next_offset;
        };
        Some((String::from_utf8(keys).ok()?, error_code))
    }

    /// Asks only that node, since another may be frozen.
    pub fn await_leader(&self, id: i32) {
        wait_until(&format!("node {id} leads {}", self.name), || {
            partitions(self.cluster[id].address(), self.name).is_some_and(|all| all[0].leader == id)
        });
    }
}
