//! The newest metadata, which the quorum offers to all shards at once.
//!
//! A message to each shard would let a request overtake the image that its sender has seen. So a shard looks
//! here after it has collected the events of a pass. The quorum's message only wakes it.
//!
//! Invariant: a shard handles no event with an older image than any shard had when the event was sent.

use std::sync::Arc;

use arc_swap::{ArcSwapOption, Cache};
use metadata::delta::Delta;
use metadata::image::Image;

use crate::messages::mesh::MetadataUpdate;

/// An update and its number, counted from 1.
type Numbered = (u64, Arc<MetadataUpdate>);
pub type Newest = Arc<ArcSwapOption<Numbered>>;

/// One shard's view of [`Newest`], and the number of the update that it took last.
pub struct Subscription(Cache<Newest, Option<Arc<Numbered>>>, u64);

impl Subscription {
    #[must_use]
    pub fn new(newest: &Newest) -> Self {
        Self(Cache::new(Arc::clone(newest)), 0)
    }

    /// The update from `shown` to the newest image, if the shard has not taken that yet.
    #[inline]
    pub fn take(&mut self, shown: &Image) -> Option<Arc<MetadataUpdate>> {
        let (number, update) = self.0.load().as_deref().filter(|it| it.0 != self.1)?;
        if std::mem::replace(&mut self.1, *number) + 1 == *number {
            return Some(Arc::clone(update));
        }
        let (image, delta) = (Arc::clone(&update.image), Delta::between(shown, &update.image));
        Some(Arc::new(MetadataUpdate { image, delta, offset: update.offset }))
    }
}
