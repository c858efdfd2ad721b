//! The producer's metadata cache.
//!
//! The first send to a topic blocks for its metadata. Later refreshes run in the background.

use super::partition::Partition;
use super::{Producer, partitioner};
use crate::failure::Exception;
use crate::leaders::{self, Leaders, MetadataLookup};
use crate::signals;
use protocol::ErrorCode;
use std::collections::BTreeMap;
use std::time::Instant;

pub struct Topic<M> {
    pub name: String,
    pub partitions: Vec<Partition<M>>,
    /// The partition for records without a key, until it has received `batch.size` bytes.
    pub sticky: usize,
    pub sticky_size: usize,
    /// Records placed by the round-robin partitioner.
    pub placed_count: usize,
}

/// The broker addresses and the state of the metadata refresh.
pub struct Metadata {
    pub nodes: BTreeMap<i32, String>,
    /// An error has shown that the metadata needs a refresh.
    pub is_stale: bool,
    requested_at: Instant,
    lookup: Option<MetadataLookup>,
}

impl Metadata {
    pub fn new() -> Self {
        Self { nodes: BTreeMap::new(), is_stale: false, requested_at: Instant::now(), lookup: None }
    }

    #[must_use]
    pub fn is_in_flight(&self) -> bool {
        self.lookup.is_some()
    }
}

impl<M> Producer<M> {
    /// Returns the topic's index. On first use it fetches the metadata, which may auto-create the topic.
    pub(super) fn topic(&mut self, name: &str) -> Result<usize, Exception> {
        if let Some(position) = self.topics.iter().position(|topic| topic.name == name) {
            return Ok(position);
        }
        let deadline = Instant::now() + self.config.block_time_max;
        loop {
            let response = leaders::fetch(&mut self.cluster, &[name.to_owned()], self.may_create_topics)?;
            self.cluster.set_discovered(&response.nodes);
            self.metadata.nodes = response.nodes;
            let Some((_, found)) = response.topics.into_iter().next() else {
                return Err(Exception::of_code(ErrorCode::UnknownTopicOrPartition.code(), None));
            };
            let code = match found {
                Ok(leaders) => {
                    let partitions = leaders.iter().enumerate();
                    let partitions: Vec<Partition<M>> = partitions
                        .map(|(index, &leader)| Partition::new(index as i32, leader, self.identity))
                        .collect();
                    let sticky = partitioner::next_sticky(&partitions, &mut self.rng);
                    self.topics.push(Topic {
                        name: name.to_owned(),
                        partitions,
                        sticky,
                        sticky_size: 0,
                        placed_count: 0,
                    });
                    return Ok(self.topics.len() - 1);
                }
                Err(code) => code,
            };
            if code == ErrorCode::InvalidTopicException {
                let text = format!("Metadata response reported invalid topics [{name}]");
                self.log("ERROR", &text, "Metadata");
                return Err(Exception::kafka(
                    ErrorCode::InvalidTopicException,
                    format!("Invalid topics: [{name}]"),
                ));
            }
            if code == ErrorCode::TopicAuthorizationFailed {
                self.log("ERROR", &format!("Topic authorization failed for topics [{name}]"), "Metadata");
                return Err(Exception::unauthorized(&[name]));
            }
            if !code.retriable() {
                return Err(Exception::of_code(code.code(), None));
            }
            let text = format!(
                "The metadata response from the cluster reported a recoverable issue with correlation id {} : {{{name}={}}}",
                self.counts.requests,
                code.name()
            );
            self.log("WARN", &text, "NetworkClient");
            if signals::is_stopped() || Instant::now() + self.config.retry_backoff > deadline {
                let ms = self.config.block_time_max.as_millis();
                let why = format!("Topic {name} not present in metadata after {ms} ms.");
                return Err(Exception::kafka(ErrorCode::RequestTimedOut, why));
            }
            std::thread::sleep(self.config.retry_backoff);
        }
    }

    /// Applies a completed metadata lookup, and starts the next one if it is due.
    pub(super) fn refresh(&mut self, now: Instant) {
        match MetadataLookup::take_result(&mut self.metadata.lookup) {
            None => {}
            Some(Ok(response)) => self.on_metadata(response),
            Some(Err(_)) => self.metadata.is_stale = true,
        }
        let age =
            if self.metadata.is_stale { self.config.retry_backoff } else { self.config.metadata_age_max };
        if self.metadata.is_in_flight() || self.topics.is_empty() || now < self.metadata.requested_at + age {
            return;
        }
        self.metadata.is_stale = false;
        self.metadata.requested_at = now;
        // Connected brokers are tried first, since they are most likely alive.
        let up = self.links.iter().filter(|(_, link)| link.is_connected()).map(|(node, _)| node);
        let servers: Vec<String> = up.filter_map(|node| self.metadata.nodes.get(node).cloned()).collect();
        let mut cluster = self.cluster.fork(&servers);
        cluster.set_timeout(self.config.request_timeout);
        let names = self.topics.iter().map(|topic| topic.name.clone()).collect();
        self.metadata.lookup = Some(MetadataLookup::begin(cluster, names, self.may_create_topics));
    }

    /// The time of the next refresh, if the metadata is stale.
    pub(super) fn refresh_due(&self) -> Option<Instant> {
        let is_due = self.metadata.is_stale && !self.metadata.is_in_flight();
        is_due.then(|| self.metadata.requested_at + self.config.retry_backoff)
    }

    /// Updates the leaders and adds new partitions. Partitions are never removed.
    fn on_metadata(&mut self, response: Leaders) {
        self.cluster.set_discovered(&response.nodes);
        self.metadata.nodes = response.nodes;
        for topic in &mut self.topics {
            let found = response.topics.iter().find(|(name, _)| *name == topic.name);
            let Some((_, Ok(leaders))) = found else {
                self.metadata.is_stale = true;
                continue;
            };
            for (index, &leader) in leaders.iter().enumerate() {
                match topic.partitions.get_mut(index) {
                    Some(partition) => partition.leader = leader,
                    None => topic.partitions.push(Partition::new(index as i32, leader, self.identity)),
                }
            }
        }
    }
}
