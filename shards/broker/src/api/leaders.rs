//! What a client is told that has asked the wrong broker: who leads, and where that one listens (KIP-951).

use metadata::image::Image;
use protocol::{BrokerId, PartitionIndex, Uuid};

/// The leaders that one response names.
pub struct Leaders<'a> {
    image: &'a Image,
    named: Vec<BrokerId>,
}

impl<'a> Leaders<'a> {
    /// None yet.
    #[must_use]
    pub fn new(image: &'a Image) -> Self {
        Self { image, named: Vec::new() }
    }

    /// Leader and leader epoch of a partition whose topic is known by its id or else by its name; -1 where they are not known.
    #[cold]
    pub fn name(&mut self, topic: &str, id: Uuid, partition: i32) -> (i32, i32) {
        let topic = self.image.topic(id).or_else(|| self.image.topic_named(topic));
        let Some(partition) = topic.and_then(|topic| topic.partitions.get(&PartitionIndex(partition))) else {
            return (-1, -1);
        };
        if !self.named.contains(&partition.leader) {
            self.named.push(partition.leader);
        }
        (partition.leader.0, partition.leader_epoch.0)
    }

    /// What `endpoint` makes of id, host, port and rack of each that was named and has this listener.
    pub fn endpoints<T>(
        self,
        listener: &str,
        endpoint: fn(i32, &'a str, i32, Option<&'a str>) -> T,
    ) -> Vec<T> {
        let of = |id: BrokerId| {
            let (broker, at) = (self.image.brokers.get(&id)?, self.image.endpoint(id, listener)?);
            Some(endpoint(id.0, &at.host, i32::from(at.port), broker.rack.as_deref()))
        };
        if self.named.is_empty() { Vec::new() } else { self.named.iter().copied().filter_map(of).collect() }
    }
}
