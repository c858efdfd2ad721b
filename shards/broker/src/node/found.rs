//! Partition directories that were there at the start, in all log dirs.
//!
//! A name alone does not say whose records lie in a directory: a topic deleted and made again while a log dir was left out
//! comes back with it under the same name. So the topic's id counts, as far as a directory says it.

use std::path::PathBuf;

use protocol::{Map, Offset, PartitionIndex, Uuid};
use storage::Disk;
use storage::jobs::dir::{PartitionDir, reach};
use storage::names::DirKind;

use crate::messages::ids::PartitionKey;

/// See the module's comment.
#[derive(Clone, Debug, Default)]
pub struct FoundPartitions {
    current: Map<(String, i32), Vec<FoundDir>>,
    /// Set aside earlier, by topic id: log dir and directory name. Of several, the one that reaches furthest, with its path.
    strays: Map<(Uuid, i32), ((u16, String), PathBuf)>,
    /// Copies that were to become the partition's log: log dir and directory name.
    futures: Map<(Uuid, i32), (u16, String)>,
    /// Directories that were to be removed. Moves leave several of one partition: the one that reaches furthest.
    deleted: Map<PartitionKey, PathBuf>,
}

/// One directory under a partition's name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FoundDir {
    /// The log dir it lies in, in the order of `log.dirs`.
    pub dir: u16,
    /// The topic it says it is of; none if it says nothing that can be read.
    pub topic: Option<Uuid>,
    /// It says nothing and holds nothing, as a crash leaves one that was being made. Any other of its name goes before it.
    pub is_blank: bool,
}

impl FoundDir {
    /// Whether it says that it is of the topic, or nothing at all.
    #[must_use]
    pub fn may_be_of(self, topic: Uuid) -> bool {
        self.topic.is_none_or(|own| own == topic)
    }
}

impl FoundPartitions {
    /// Takes in a directory. Returns the log dir of another one that may hold the same partition: nobody can tell then which
    /// records are the right ones.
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

    /// A partition's directory: the one of that topic, or else one that bears its name.
    #[must_use]
    pub fn dir_of(&self, name: &str, partition: PartitionIndex, topic: Uuid) -> Option<FoundDir> {
        let copies = self.current.get(&(name.to_owned(), partition.0))?;
        copies.iter().min_by_key(|copy| (copy.topic != Some(topic), copy.is_blank)).copied()
    }

    /// The directory that was set aside although it holds this partition, where no other does: it was found while the
    /// metadata that places it here was not.
    #[must_use]
    pub fn stray_of(&self, name: &str, partition: PartitionIndex, topic: Uuid) -> Option<&(u16, String)> {
        let is_there = self.dir_of(name, partition, topic).is_some_and(|copy| copy.may_be_of(topic));
        self.strays.get(&(topic, partition.0)).filter(|_| !is_there).map(|(place, _)| place)
    }

    /// The directory of a partition that an earlier run has left to be removed.
    #[must_use]
    pub fn deleted_of(&self, key: PartitionKey) -> Option<&PathBuf> {
        self.deleted.get(&key)
    }

    /// The copy that an earlier run was making of a partition: the log dir and the directory's name.
    #[must_use]
    pub fn future_of(&self, topic: Uuid, partition: PartitionIndex) -> Option<&(u16, String)> {
        self.futures.get(&(topic, partition.0))
    }

    /// All such copies, in no particular order.
    pub fn futures(&self) -> impl Iterator<Item = (Uuid, PartitionIndex, &(u16, String))> {
        self.futures.iter().map(|((topic, partition), copy)| (*topic, PartitionIndex(*partition), copy))
    }

    /// All directories that bear a partition's name, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, PartitionIndex, FoundDir)> {
        self.current.iter().flat_map(|((name, partition), copies)| {
            copies.iter().map(|copy| (name.as_str(), PartitionIndex(*partition), *copy))
        })
    }
}
