//! Tells from the metadata which requests need not wait for a stuck shard any longer.
//!
//! A decision to resign is not enough: the controller may never hear of it.

use std::sync::{Arc, Weak};

use metadata::image::Image;

use crate::messages::ids::PartitionKey;
use crate::messages::usage::Handover;
use crate::node::Node;

/// The result of [`Node::handover`] for the last image, since it walks every partition of the cluster.
#[derive(Default)]
pub(super) struct HandoverCache {
    image: Weak<Image>,
    handover: Option<Arc<Handover>>,
}

impl HandoverCache {
    pub fn get(
        &mut self,
        image: &Arc<Image>,
        compute: impl FnOnce() -> Option<Handover>,
    ) -> Option<Arc<Handover>> {
        if self.image.as_ptr() != Arc::as_ptr(image) {
            *self = Self { image: Arc::downgrade(image), handover: compute().map(Arc::new) };
        }
        self.handover.clone()
    }
}

impl Node {
    /// Whether the partition's owner is stuck, and another broker is its leader. What the owner does with a
    /// request when it runs again is then truncated. Without a leader it is not: this broker may be the next.
    #[must_use]
    pub fn is_abandoned(&self, key: PartitionKey) -> bool {
        self.identity.shared.owners.assigned(key).is_some_and(|owner| self.is_stuck(owner))
            && self
                .image
                .partition(key.topic, key.partition)
                .is_none_or(|it| it.leader.0 >= 0 && it.leader != self.identity.id)
    }

    /// `None` while no other broker has taken this one's place in any partition.
    #[must_use]
    pub fn handover(&self) -> Option<Handover> {
        let own = self.identity.id;
        let handover = Handover::default();
        for (topic, index, partition) in self.image.partitions() {
            let key = PartitionKey { topic: topic.id, partition: index };
            if partition.leader == own {
                handover.kept.insert(key);
            } else if partition.leader.0 >= 0
                && partition.replicas.contains(&own)
                && !partition.isr.contains(&own)
            {
                handover.moved.insert(key);
            }
        }
        (!handover.moved.is_empty()).then_some(handover)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handover_is_computed_once_for_each_image() {
        let mut cache = HandoverCache::default();
        let mut count = 0;
        for has_moved in [false, true, false] {
            let image = Arc::new(Image::empty());
            for _ in 0..3 {
                let handover = cache.get(&image, || {
                    count += 1;
                    has_moved.then(Handover::default)
                });
                assert_eq!(handover.is_some(), has_moved);
            }
        }
        assert_eq!(count, 3);
    }
}
