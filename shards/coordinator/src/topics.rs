//! A coordinator's view of the cluster's topics.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use protocol::Uuid;

/// A topic as groups see it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Topic {
    pub id: Uuid,
    pub name: String,
    /// The topic's partition count.
    pub partitions: i32,
}

/// The topics of the cluster, as the newest published metadata has them.
pub trait Topics {
    fn named(&self, name: &str) -> Option<Topic>;
    fn with_id(&self, id: Uuid) -> Option<Topic>;
    /// All names, internal topics included.
    fn names(&self) -> Names;
    /// The racks of a partition's replicas, skipping brokers without a rack.
    fn racks(&self, id: Uuid, partition: i32) -> Vec<String>;
    /// The metadata log offset of the last change to topics, partitions or racks. It is stored in records, so
    /// it must be stable across restarts.
    fn version(&self) -> u64;
    fn changes(&self) -> &TopicChanges;
}

/// The topics that have changed lately in their id, partition count or racks.
#[derive(Clone, Default)]
pub struct TopicChanges {
    /// The metadata version and topic name of each change, oldest first.
    recent: VecDeque<(u64, String)>,
    /// `recent` has every change after this version.
    complete_after: u64,
    /// The last version that created or deleted a topic.
    pub names_version: u64,
}

impl TopicChanges {
    const COUNT_MAX: usize = 4_096;

    pub fn record(&mut self, version: u64, name: &str) {
        self.recent.push_back((version, name.to_owned()));
        if self.recent.len() > Self::COUNT_MAX
            && let Some((dropped, _)) = self.recent.pop_front()
        {
            self.complete_after = dropped;
        }
    }

    /// Records a change that may affect every topic.
    pub fn record_all(&mut self, version: u64) {
        self.recent.clear();
        self.complete_after = version;
    }

    /// The topics that have changed after this metadata version; `None` if any topic may have.
    #[must_use]
    pub fn since(&self, version: u64) -> Option<impl Iterator<Item = &str>> {
        let newer = self.recent.iter().rev().take_while(move |(at, _)| *at > version);
        (version >= self.complete_after).then(|| newer.map(|(_, name)| name.as_str()))
    }

    /// Returns false only if the caller has seen a metadata version, and no topic that it uses has changed
    /// since.
    #[must_use]
    pub fn may_have_changed(&self, seen: Option<u64>, is_used: impl Fn(&str) -> bool) -> bool {
        seen.and_then(|version| self.since(version)).is_none_or(|mut names| names.any(is_used))
    }
}

/// A lazy list of all topic names, since there may be too many to collect on a shard.
#[derive(Clone)]
pub struct Names(Arc<dyn Fn() -> Vec<String> + Send + Sync>);

impl Names {
    /// `read` must return the names as of now, even if it is called later.
    #[must_use]
    pub fn new(read: impl Fn() -> Vec<String> + Send + Sync + 'static) -> Self {
        Self(Arc::new(read))
    }

    #[must_use]
    pub fn read(&self) -> Vec<String> {
        (self.0)()
    }
}

impl PartialEq for Names {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl fmt::Debug for Names {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Names")
    }
}

/// The topics that a client may describe.
#[derive(Clone)]
pub struct TopicFilter(Arc<dyn Fn(&str) -> bool + Send + Sync>);

impl TopicFilter {
    #[must_use]
    pub fn new(allows: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(allows))
    }

    /// The topic names that the client may describe. The filter runs lazily, when the names are read.
    #[must_use]
    pub fn apply(&self, names: Names) -> Names {
        let allows = Arc::clone(&self.0);
        Names::new(move || names.read().into_iter().filter(|name| allows(name)).collect())
    }
}

impl PartialEq for TopicFilter {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for TopicFilter {}

impl fmt::Debug for TopicFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TopicFilter")
    }
}
