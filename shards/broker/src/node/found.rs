//! The partition directories found in all log dirs at startup.
//!
//! A directory name does not identify a topic. If a topic is deleted and recreated while a log dir is left
//! out, the old directory later reappears under the same name. So the topic id decides, if the directory has
//! one.

use std::path::PathBuf;

use protocol::{Map, Offset, PartitionIndex, Uuid};
use storage::Disk;
use storage::jobs::dir::{PartitionDir, reach};
use storage::names::DirKind;

use crate::messages::ids::PartitionKey;

/// The directories, indexed by kind and partition.
#[derive(Clone, Debug, Default)]
pub struct FoundPartitions {
    current: Map<(String, i32), Vec<FoundDir>>,
    /// Stray directories by topic id: log dir, directory name and path. Among several, the one whose log ends
    /// last.
    strays: Map<(Uuid, i32), ((u16, String), PathBuf)>,
    /// Future replicas: log dir and directory name.
    futures: Map<(Uuid, i32), (u16, String)>,
    /// Directories marked for deletion. Moves can leave several per partition; this is the one whose log ends
    /// last.
    deleted: Map<PartitionKey, PathBuf>,
}

/// One directory under a partition's name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FoundDir {
    /// An index into `log.dirs`.
    pub dir: u16,
    /// The topic id from `partition.metadata`; `None` if that is missing or unreadable.
    pub topic: Option<Uuid>,
    /// The directory has no topic id and no records, as after a crash during its creation. Any other of the
    /// same name takes precedence.
    pub is_blank: bool,
}

impl FoundDir {
    /// Whether the directory has this topic id or none.
    #[must_use]
    pub fn may_be_of(self, topic: Uuid) -> bool {
        self.topic.is_none_or(|own| own == topic)
    }

    /// Whether the directory may hold records of this topic.
    #[must_use]
    pub fn is_log_of(self, topic: Uuid) -> bool {
        self.may_be_of(topic) && !self.is_blank
    }
}

impl FoundPartitions {
    /// Adds a directory. Returns the log dir of a possible duplicate, in which case the broker cannot know
    /// which copy is valid.
    pub fn insert(&mut self, disk: &dyn Disk, dir: u16, found: &PartitionDir) -> Option<u16> {
        let partition = found.name.partition.0;
        let reaches_further = |other: &PathBuf| reach(disk, &found.path).ok() > reach(disk, other).ok();
        match found.name.kind {
            DirKind::Current => {
                let copies = self.current.entry((found.name.topic.clone(), partition)).or_default();
                let is_blank = found.topic_id.is_none()
                    && matches!(reach(disk, &found.path), Ok(None | Some((Offset::ZERO, 0))));
                let may_be_same =
                    |other: &&FoundDir| found.topic_id.is_none_or(|topic| other.may_be_of(topic));
                let twin = copies
                    .iter()
                    .filter(|other| !is_blank && !other.is_blank)
                    .find(may_be_same)
                    .map(|other| other.dir);
                copies.push(FoundDir { dir, topic: found.topic_id, is_blank });
                twin
            }
            DirKind::Stray | DirKind::Future => {
                let key = (found.topic_id?, partition);
                let place = (dir, found.path.file_name()?.to_string_lossy().into_owned());
                if found.name.kind == DirKind::Future {
                    self.futures.insert(key, place);
                } else if self.strays.get(&key).is_none_or(|(_, other)| reaches_further(other)) {
                    self.strays.insert(key, (place, found.path.clone()));
                }
                None
            }
            DirKind::Delete => {
                let key = PartitionKey { topic: found.topic_id?, partition: found.name.partition };
                if self.deleted.get(&key).is_none_or(reaches_further) {
                    self.deleted.insert(key, found.path.clone());
                }
                None
            }
        }
    }

    /// Finds a partition's directory by name, preferring the one with this topic id.
    #[must_use]
    pub fn dir_of(&self, name: &str, partition: PartitionIndex, topic: Uuid) -> Option<FoundDir> {
        let copies = self.current.get(&(name.to_owned(), partition.0))?;
        copies.iter().min_by_key(|copy| (copy.topic != Some(topic), copy.is_blank)).copied()
    }

    /// The partition's stray directory, if it has no current one. An earlier run renamed it while its
    /// metadata lacked the replica.
    #[must_use]
    pub fn stray_of(&self, name: &str, partition: PartitionIndex, topic: Uuid) -> Option<&(u16, String)> {
        let is_there = self.dir_of(name, partition, topic).is_some_and(|copy| copy.may_be_of(topic));
        self.strays.get(&(topic, partition.0)).filter(|_| !is_there).map(|(place, _)| place)
    }

    /// The partition's directory that an earlier run marked for deletion.
    #[must_use]
    pub fn deleted_of(&self, key: PartitionKey) -> Option<&PathBuf> {
        self.deleted.get(&key)
    }

    /// The log dir and directory name of a future replica from an earlier run.
    #[must_use]
    pub fn future_of(&self, topic: Uuid, partition: PartitionIndex) -> Option<&(u16, String)> {
        self.futures.get(&(topic, partition.0))
    }

    /// A future replica that is not the only copy, since the partition has its own directory too.
    #[must_use]
    pub fn spare_future_of(&self, name: &str, key: PartitionKey) -> Option<&(u16, String)> {
        let future = self.future_of(key.topic, key.partition)?;
        let own = self.dir_of(name, key.partition, key.topic)?;
        own.is_log_of(key.topic).then_some(future)
    }

    /// All future replicas, in no particular order.
    pub fn futures(&self) -> impl Iterator<Item = (Uuid, PartitionIndex, &(u16, String))> {
        self.futures.iter().map(|((topic, partition), copy)| (*topic, PartitionIndex(*partition), copy))
    }

    /// All current partition directories, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, PartitionIndex, FoundDir)> {
        self.current.iter().flat_map(|((name, partition), copies)| {
            copies.iter().map(|copy| (name.as_str(), PartitionIndex(*partition), *copy))
        })
    }
}
