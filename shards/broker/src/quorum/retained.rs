//! Keeps the updates and images that the shards have been sent, until no other thread refers to them.
//!
//! Freeing what a change has replaced takes about as long as building it. So the quorum's core, which has
//! built it, frees it, and a shard that keeps up never drops the last reference.

use std::sync::Arc;

use metadata::image::Image;

use crate::messages::mesh::MetadataUpdate;

/// A shard that is this far behind frees its updates itself.
const UPDATES_COUNT_MAX: usize = 1_024;

/// Each element is still in a channel, a shard, a job or a report, or was at the last update.
#[derive(Default)]
pub struct Retained {
    updates: Vec<Arc<MetadataUpdate>>,
    /// A shard keeps an image for longer than its update.
    images: Vec<Arc<Image>>,
}

impl Retained {
    /// Keeps an update that the shards are about to get, and frees the earlier ones that they have dropped.
    pub fn push(&mut self, update: &Arc<MetadataUpdate>) {
        // Without the watchdog, a stuck shard's channel keeps all updates, and each push would visit them.
        if self.updates.len() >= UPDATES_COUNT_MAX {
            *self = Self::default();
        }
        self.updates.retain(|it| Arc::strong_count(it) > 1);
        self.updates.push(Arc::clone(update));
        // Two references to one image would keep each other.
        self.images.retain(|it| Arc::strong_count(it) > 1 && !Arc::ptr_eq(it, &update.image));
        self.images.push(Arc::clone(&update.image));
    }
}
