//! The current leaders and their endpoints, for a client that has sent a request to the wrong broker
//! (KIP-951).

use metadata::image::Image;
use protocol::{BrokerId, PartitionIndex, Uuid};

/// The leaders that one response names.
pub struct Leaders<'a> {
    image: &'a Image,
    named: Vec<BrokerId>,
}

impl<'a> Leaders<'a> {
    #[must_use]
    pub fn new(image: &'a Image) -> Self {
        Self { image, named: Vec::new() }
    }

    /// Returns a partition's leader and leader epoch, or -1 if unknown. Looks the topic up by id, then by
    /// name.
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

    /// Maps the id, host, port and rack of each returned leader that has this listener.
    pub fn endpoints<T>(
        self,
        listener: &str,
        endpoint: fn(i32, &'a str, i32, Option<&'a str>) -> T,
    ) -> Vec<T> {
        let of = |id: BrokerId| {
            let broker = self.image.brokers.get(&id)?;
            let at = self.image.endpoint(id, listener)?;
            Some(endpoint(id.0, &at.host, i32::from(at.port), broker.rack.as_deref()))
        };
        if self.named.is_empty() { Vec::new() } else { self.named.iter().copied().filter_map(of).collect() }
    }
}
