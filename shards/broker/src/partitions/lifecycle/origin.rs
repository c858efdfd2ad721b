//! Chooses where a replica's log comes from, and by which rules it is recovered. Nothing here changes any
//! state: the choice follows from the metadata, the scan at startup and what this run has deleted.

use std::path::PathBuf;
use std::sync::Arc;

use metadata::topics::directory;
use protocol::{Offset, PartitionIndex, Timestamp};
use storage::jobs::create::NewPartition;
use storage::jobs::open::OpenRules;
use storage::names::{DirKind, DirName};

use super::deleted::{CheckpointState, Deleted};
use super::directory::{Creation, Opening, Unknown};
use crate::messages::ids::PartitionKey;
use crate::node::found::FoundDir;
use crate::node::{LogDir, Node, TopicEntry};
use crate::partitions::config::log_config;
use crate::partitions::table::placement::{absent_dir, is_electable, named_dir};
use crate::partitions::table::state::Unopened;

pub(super) enum Origin {
    /// The log may be in a log dir that was offline at startup, so it must not be created again.
    OfflineDir,
    New,
    /// A directory in this log dir.
    Existing(u16, Directory),
}

pub(super) enum Directory {
    /// It was found at startup, has the topic's id, and was closed cleanly.
    Clean,
    /// It has the partition's name, but needs recovery or belongs to another topic.
    Named,
    /// The future replica of a move that was interrupted between its two renames.
    Future(String),
    /// A deleted or stray directory. The checkpoint entries under the partition's name do not describe it.
    SetAside(String),
}

/// All that the choice depends on.
pub(super) struct Evidence<'a> {
    pub node: &'a Node,
    pub key: PartitionKey,
    pub topic: &'a TopicEntry,
    pub log: &'a Unopened,
    pub deleted: Option<&'a Deleted>,
}

impl Evidence<'_> {
    pub fn origin(&self) -> Origin {
        let Self { node, key, log, .. } = *self;
        if log.is_awaited && self.may_be_lost() {
            return Origin::OfflineDir;
        }
        if let Some((dir, name)) = self.abandoned_future() {
            return Origin::Existing(dir, Directory::Future(name));
        }
        // A replica that can catch up starts empty. A deleted directory may be partly removed, and a stray
        // one may lack tombstones that the leader has already compacted away.
        if is_electable(node, key)
            && !log.availability.is_emptied
            && let Some((dir, name)) = self.deleted_dir().or_else(|| self.stray_dir())
        {
            return Origin::Existing(dir, Directory::SetAside(name));
        }
        let Some(copy) = log.found else { return Origin::New };
        let is_clean = node.identity.dirs[usize::from(copy.dir)].clean && copy.topic == Some(key.topic);
        Origin::Existing(
            copy.dir,
            if is_clean && !log.is_suspect { Directory::Clean } else { Directory::Named },
        )
    }

    /// Whether the replica has lost its directory, as opposed to being newly assigned while the broker was
    /// down.
    pub fn was_emptied(&self) -> bool {
        let Self { node, key, topic, log, .. } = *self;
        if !log.is_awaited
            || self.own().is_some_and(|copy| !copy.is_blank)
            || !node.image.metadata_version().has_directory_assignment()
            || !self.is_replicated()
        {
            return false;
        }
        let had_records = |dir: &LogDir| {
            let name = &topic.name;
            let index = key.partition;
            dir.high_watermark(name, index).max(dir.recovery_point(name, index)) > Some(Offset::ZERO)
        };
        match named_dir(node, key) {
            Some(directory::LOST) => true,
            Some(id) if !directory::is_reserved(id) => {
                let dir = node.identity.dirs.iter().find(|dir| dir.id == id);
                dir.is_none_or(|dir| dir.is_blank || had_records(dir))
            }
            _ => false,
        }
    }

    pub fn creation(&self, now: Timestamp, dir: u16) -> Creation {
        let Self { node, key, topic, .. } = *self;
        let led = node.image.partition(key.topic, key.partition).filter(|it| it.leader == node.identity.id);
        let new =
            NewPartition { path: self.path(dir), topic_id: key.topic, epoch: led.map(|it| it.leader_epoch) };
        (new, (log_config(topic, node), now))
    }

    /// `salt` makes the new name of another topic's directory unique. A clean directory needs none.
    pub fn opening(&self, now: Timestamp, dir: u16, directory: Directory, salt: Option<u128>) -> Opening {
        let Self { node, key, topic, log, .. } = *self;
        let log_dir = &node.identity.dirs[usize::from(dir)];
        let rules = self.rules(now, log_dir, !matches!(directory, Directory::SetAside(_)));
        let unknown = salt.map(|salt| Unknown {
            topic_id: key.topic,
            was_found: log.found.is_some(),
            may_create: self.own().is_none_or(|copy| copy.is_blank) || log.availability.offline.is_none(),
            may_adopt: log.found.is_some_and(|copy| copy.is_blank)
                || is_electable(node, key)
                || node.image.partition(key.topic, key.partition).is_none_or(|it| !it.has_leader()),
            own_stray: match directory {
                Directory::Future(name) | Directory::SetAside(name) => Some(name),
                Directory::Clean | Directory::Named => None,
            },
            stray: DirName::marked(&topic.name, key.partition, salt, DirKind::Stray),
            progress: Arc::clone(&node.identity.shared.recovery),
        });
        Opening { path: self.path(dir), rules, unknown }
    }

    fn path(&self, dir: u16) -> PathBuf {
        let name = DirName::current(&self.topic.name, self.key.partition);
        self.node.identity.dirs[usize::from(dir)].path.join(name)
    }

    fn rules(&self, now: Timestamp, dir: &LogDir, has_checkpoints: bool) -> OpenRules {
        let name = &self.topic.name;
        let index = self.key.partition;
        let mut rules = OpenRules {
            config: log_config(self.topic, self.node),
            now,
            clean: dir.clean && has_checkpoints,
            recovery_point: dir
                .recovery_point(name, index)
                .filter(|_| has_checkpoints)
                .unwrap_or(Offset::ZERO),
            log_start: dir.log_start(name, index).filter(|_| has_checkpoints),
            holes_above_recovery_point: true,
            is_replicated: self.is_replicated(),
            torn_from: None,
        };
        rules.config.has_gaps |= dir.was_compacted(name, index);
        if let Some(known) = self.known() {
            rules.log_start = Some(known.log_start);
            rules.recovery_point = known.recovery_point.max(known.log_start);
            rules.config.has_gaps |= known.has_gaps;
        } else if has_checkpoints {
            rules.torn_from = unsynced_from(dir, name, index, &rules);
        }
        rules
    }

    /// The directory that was found at startup, unless it has another topic's id.
    fn own(&self) -> Option<FoundDir> {
        self.log.found.filter(|copy| copy.may_be_of(self.key.topic))
    }

    /// Set if the log has been open in this run, so that the scan at startup is stale.
    fn known(&self) -> Option<CheckpointState> {
        self.deleted?.known
    }

    fn is_replicated(&self) -> bool {
        self.node.image.partition(self.key.topic, self.key.partition).is_some_and(|it| it.replicas.len() > 1)
    }

    fn may_be_lost(&self) -> bool {
        let dirs = &self.node.identity.dirs;
        let named = named_dir(self.node, self.key);
        match self.own() {
            Some(own) => dirs[usize::from(own.dir)].is_lost(),
            None => {
                dirs.iter().any(LogDir::is_lost)
                    && dirs.iter().all(|dir| dir.is_lost() || Some(dir.id) != named)
            }
        }
    }

    /// The assignment in the metadata proves that a future replica is complete, since the controller is
    /// notified before the renames. A spare one was deleted with its partition.
    fn abandoned_future(&self) -> Option<(u16, String)> {
        let Self { node, key, topic, .. } = *self;
        let copy = node.identity.found.future_of(key.topic, key.partition)?;
        // Older metadata versions assign no log dir. The future replica is then the only copy left.
        let is_placed = !node.image.metadata_version().has_directory_assignment()
            || named_dir(node, key) == Some(node.identity.dirs[usize::from(copy.0)].id);
        let is_spare = node.identity.found.spare_future_of(&topic.name, key).is_some();
        (is_placed && self.own().is_none() && self.known().is_none() && !is_spare).then(|| copy.clone())
    }

    /// A deleted directory is stale if the assigned log dir is not configured. `LOST` no longer says in which
    /// log dir an emptied replica was, so its deleted directory may be the copy that a move left behind.
    fn deleted_dir(&self) -> Option<(u16, String)> {
        let Self { node, key, .. } = *self;
        let path = self.deleted?.path.as_ref()?;
        let dir = node.identity.dirs.iter().position(|dir| path.parent() == Some(&dir.path))?;
        let is_stale = absent_dir(node, key).is_some()
            || (self.was_emptied() && named_dir(node, key) == Some(directory::LOST));
        (self.own().is_none() && !is_stale).then_some((dir as u16, path.file_name()?.to_str()?.to_owned()))
    }

    fn stray_dir(&self) -> Option<(u16, String)> {
        let stray =
            self.node.identity.found.stray_of(&self.topic.name, self.key.partition, self.key.topic)?;
        let is_replaced = self.was_emptied() && self.log.found.is_none();
        (!is_replaced && self.known().is_none()).then(|| stray.clone())
    }
}

/// After an unclean stop: the offset from which a log may have reached the disk in any order. A hole there
/// would stop consumers, and fail the producer's retry of the torn batch.
fn unsynced_from(dir: &LogDir, topic: &str, partition: PartitionIndex, rules: &OpenRules) -> Option<Offset> {
    if !dir.may_be_torn {
        return None;
    }
    if rules.config.flush_messages != 1 {
        // The checkpointed high watermark runs ahead of the disk.
        return Some(rules.recovery_point);
    }
    let committed = dir.high_watermark(topic, partition).unwrap_or_default();
    (!dir.lacks_high_watermarks).then_some(committed.max(rules.recovery_point))
}
