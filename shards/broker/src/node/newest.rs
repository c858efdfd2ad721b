//! The newest metadata, which the quorum offers to all shards at once.
//!
//! A message to each shard would let a request overtake the image that its sender has seen. So a shard looks
//! here after it has collected the events of a pass. The quorum's message only wakes it.
//!
//! Invariants:
//! - A shard handles no event with an older image than any shard had when the event was sent.
//! - All shards begin with the same image, since it decides who opens or renames a directory on the disk.

use std::sync::{Arc, Weak};

use arc_swap::{ArcSwapOption, Cache};
use metadata::delta::Delta;
use metadata::image::Image;

use crate::messages::mesh::MetadataUpdate;

/// An update's number, counted from 1, the update, and the first one. The quorum's message keeps the first
/// alive until a shard has taken it.
type Numbered = (u64, Arc<MetadataUpdate>, Weak<MetadataUpdate>);
pub type Newest = Arc<ArcSwapOption<Numbered>>;

pub fn offer(newest: &Newest, update: &Arc<MetadataUpdate>) {
    let next = newest.load().as_ref().map(|it| (it.0 + 1, it.2.clone()));
    let (number, first) = next.unwrap_or_else(|| (1, Arc::downgrade(update)));
    newest.store(Some(Arc::new((number, Arc::clone(update), first))));
}

/// One shard's view of [`Newest`], and the number of the update that it took last.
pub struct Subscription(Cache<Newest, Option<Arc<Numbered>>>, u64);

impl Subscription {
    #[must_use]
    pub fn new(newest: &Newest) -> Self {
        Self(Cache::new(Arc::clone(newest)), 0)
    }

    /// The update from `shown` to the first or else the newest image, if the shard has not taken that yet.
    #[inline]
    pub fn take(&mut self, shown: &Image) -> Option<Arc<MetadataUpdate>> {
        let (number, update, first) = self.0.load().as_deref().filter(|it| it.0 != self.1)?;
        if self.1 == 0 {
            self.1 = 1;
            return first.upgrade();
        }
        if std::mem::replace(&mut self.1, *number) + 1 == *number {
            return Some(Arc::clone(update));
        }
        let image = Arc::clone(&update.image);
        let delta = Delta::between(shown, &update.image);
        Some(Arc::new(MetadataUpdate { image, delta, offset: update.offset }))
    }
}

#[cfg(test)]
mod tests {
    use protocol::Offset;

    use super::*;

    #[test]
    fn a_late_shard_takes_the_first_image_and_then_the_newest() {
        let newest = Newest::default();
        let image = Arc::new(Image::empty());
        let messages = [1, 2, 3].map(|offset| {
            let delta = Delta::between(&image, &image);
            Arc::new(MetadataUpdate { image: Arc::clone(&image), delta, offset: Offset(offset) })
        });
        messages.iter().for_each(|update| offer(&newest, update));
        let mut shard = Subscription::new(&newest);
        assert_eq!([(); 3].map(|()| shard.take(&image).map(|it| it.offset.0)), [Some(1), Some(3), None]);
    }
}
