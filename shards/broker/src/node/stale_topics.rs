//! The topics whose cached entries still have earlier configs, after a change of many topics or of a default.
//!
//! Each step resolves one of them. An event for a replica resolves its topic first (`partitions/refresh.rs`),
//! and other readers use `Node::topic_config`, so none acts on an earlier config.

use metadata::image::Image;
use protocol::{Set, Uuid};

/// `None` while no topic is stale, which every request checks.
#[derive(Default)]
pub struct StaleTopics(Option<Box<Stale>>);

#[derive(Default)]
struct Stale {
    /// The topics whose own configs have changed.
    ids: Set<Uuid>,
    /// Has every element of `ids`, and those that were removed out of turn.
    order: Vec<Uuid>,
    /// After a change of a default, the image's topics from this id on are stale too.
    sweep_from: Option<Uuid>,
    /// The exceptions to `sweep_from`: topics that were removed since the sweep last moved past one.
    swept: Set<Uuid>,
}

impl StaleTopics {
    /// May be false until [`Self::first`] has found no more topics.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    #[must_use]
    pub fn contains(&self, id: Uuid) -> bool {
        self.0.as_ref().is_some_and(|stale| {
            stale.ids.contains(&id) || (stale.is_in_sweep(id) && !stale.swept.contains(&id))
        })
    }

    pub fn extend(&mut self, ids: Vec<Uuid>) {
        let stale = self.0.get_or_insert_default();
        stale.ids.reserve(ids.len());
        stale.order.extend(ids.into_iter().filter(|id| stale.ids.insert(*id)));
    }

    /// Makes all topics of the image stale, without visiting them.
    pub fn insert_all(&mut self, image: &Image) {
        let first = image.topics().iter().next().map(|(id, _)| *id);
        self.0 = first.map(|id| Box::new(Stale { sweep_from: Some(id), ..Stale::default() }));
    }

    /// The topic to resolve next.
    pub fn first(&mut self, image: &Image) -> Option<Uuid> {
        let stale = self.0.as_mut()?;
        while stale.order.pop_if(|id| !stale.ids.contains(id)).is_some() {}
        if let Some(from) = stale.sweep_from {
            let mut ids = image.topics().range_from(&from).map(|(id, _)| *id);
            stale.sweep_from = ids.find(|id| !stale.swept.remove(id));
        }
        let first = stale.order.last().copied().or(stale.sweep_from);
        if first.is_none() {
            self.0 = None;
        }
        first
    }

    /// Returns whether the topic was stale. The id must be of the metadata, or a client could fill `swept`.
    pub fn remove(&mut self, id: Uuid) -> bool {
        let Some(stale) = &mut self.0 else { return false };
        let was_listed = stale.ids.remove(&id);
        let was_in_sweep = stale.is_in_sweep(id) && stale.swept.insert(id);
        was_listed || was_in_sweep
    }
}

impl Stale {
    fn is_in_sweep(&self, id: Uuid) -> bool {
        self.sweep_from.is_some_and(|from| from <= id)
    }
}
