//! The writes that the log has not committed yet, with the state before each: for rollbacks, and for reads as
//! of the high watermark.
//!
//! Reads that use this never wait for a write. As in Kafka, the members of a classic group are shown as they
//! are in memory: its record is written only once per generation.
//!
//! Invariant: `by_group` lists exactly the writes in `writes` that touch each group, oldest first.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use crate::groups::{Before, Group, Groups};
use crate::messages::WriteId;
use crate::modern::Recorded;
use crate::record::Record;
use crate::size::sum_upto;
use crate::{classic, consumer, share, streams};

#[derive(Default)]
pub struct Uncommitted {
    /// Oldest first.
    writes: VecDeque<(WriteId, Vec<Before>)>,
    by_group: BTreeMap<Arc<str>, VecDeque<WriteId>>,
}

/// A group as of the high watermark.
pub enum Committed<'a> {
    /// The group only has offsets.
    Simple,
    Classic(&'a classic::Group),
    Consumer(Cow<'a, consumer::Group>),
    Share(Cow<'a, share::Group>),
    Streams(Cow<'a, streams::Group>),
}

impl Uncommitted {
    pub fn push(&mut self, id: WriteId, undo: Vec<Before>) {
        for name in groups_of(&undo) {
            match self.by_group.get_mut(name) {
                Some(ids) if ids.back() == Some(&id) => {}
                Some(ids) => ids.push_back(id),
                None => _ = self.by_group.insert(name.into(), VecDeque::from([id])),
            }
        }
        self.writes.push_back((id, undo));
    }

    /// Notes that a write has created the group that it touches.
    pub fn mark_created(&mut self, id: WriteId, name: &str) {
        if let Ok(at) = self.writes.binary_search_by_key(&id, |(id, _)| *id) {
            self.writes[at].1.insert(0, Before::Absent(name.into()));
        }
    }

    /// Forgets the writes up to this one. Returns the earlier states that exceed `freed_count_max` entries.
    pub fn commit(&mut self, upto: WriteId, freed_count_max: usize) -> Vec<Vec<Before>> {
        let mut count = 0;
        let mut rest = Vec::new();
        while let Some((id, undo)) = self.writes.pop_front_if(|(id, _)| *id <= upto) {
            self.unlist(&undo, |ids| ids.pop_front_if(|first| *first == id));
            if count <= freed_count_max {
                count += sum_upto(freed_count_max, undo.iter().map(Before::entries_count));
            }
            if count > freed_count_max {
                rest.push(undo);
            }
        }
        rest
    }

    /// Takes out the newest write, if it is `from` or a later one.
    pub fn pop_from(&mut self, from: WriteId) -> Option<Vec<Before>> {
        let (id, undo) = self.writes.pop_back_if(|(id, _)| *id >= from)?;
        self.unlist(&undo, |ids| ids.pop_back_if(|last| *last == id));
        Some(undo)
    }

    /// The earlier states of a group, newest first.
    pub fn of_group<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Before> {
        let ids = self.by_group.get(name).into_iter().flatten().rev();
        let writes = ids.filter_map(|id| self.writes.binary_search_by_key(id, |(id, _)| *id).ok());
        writes.flat_map(|at| self.writes[at].1.iter().rev()).filter(move |before| before.group() == name)
    }

    fn unlist(&mut self, undo: &[Before], pop: impl Fn(&mut VecDeque<WriteId>) -> Option<WriteId>) {
        for name in groups_of(undo) {
            if self.by_group.get_mut(name).is_some_and(|ids| pop(ids).is_some() && ids.is_empty()) {
                self.by_group.remove(name);
            }
        }
    }
}

/// Only a transaction marker touches more than one group, and it does so in their order.
fn groups_of(undo: &[Before]) -> impl Iterator<Item = &str> {
    let undo = match undo {
        [first, .., last] if first.group() == last.group() => &undo[..1],
        _ => undo,
    };
    undo.chunk_by(|one, next| one.group() == next.group()).map(|run| run[0].group())
}

/// Undoes one record on a copy of the group, by applying the previous record of its key. Returns `None` if
/// the group had no records at that point.
fn undone<'a, G: Recorded>(group: Option<Cow<'a, G>>, record: &Record) -> Option<Cow<'a, G>> {
    let mut group = group.unwrap_or_else(|| Cow::Owned(G::default()));
    group.to_mut().apply(record.clone());
    (!group.is_gone()).then_some(group)
}

impl Groups {
    /// The group of that name as of the high watermark.
    pub(crate) fn committed_group<'a>(&'a self, name: &'a str) -> Option<Committed<'a>> {
        let mut found = self.held.get(name).map(|held| match &held.group {
            None => Committed::Simple,
            Some(Group::Classic(group)) => Committed::Classic(group),
            Some(Group::Consumer(group)) => Committed::Consumer(Cow::Borrowed(group)),
            Some(Group::Share(group)) => Committed::Share(Cow::Borrowed(group)),
            Some(Group::Streams(group)) => Committed::Streams(Cow::Borrowed(group)),
        });
        for before in self.uncommitted.of_group(name) {
            found = match (before, found) {
                (Before::Absent(_), _) => None,
                (Before::Offset(_) | Before::ClassicWrite(..), found) => found.or(Some(Committed::Simple)),
                (Before::Classic(_, group), _) => Some(Committed::Classic(group)),
                (Before::Record(Record::GroupMetadata(..)), _) => Some(Committed::Simple),
                (Before::Record(record), found) if record.is_of_share_group() => {
                    let group = if let Some(Committed::Share(group)) = found { Some(group) } else { None };
                    Some(undone(group, record).map_or(Committed::Simple, Committed::Share))
                }
                (Before::Record(record), found) if record.is_of_streams_group() => {
                    let group = if let Some(Committed::Streams(group)) = found { Some(group) } else { None };
                    Some(undone(group, record).map_or(Committed::Simple, Committed::Streams))
                }
                (Before::Record(record), found) => {
                    let mut group = match found {
                        Some(Committed::Consumer(group)) => group,
                        _ => Cow::Owned(consumer::Group::default()),
                    };
                    group.to_mut().apply(record.clone());
                    Some(if group.is_gone() { Committed::Simple } else { Committed::Consumer(group) })
                }
            };
        }
        found
    }

    /// The group ids after `after`, in order, that may exist as of the high watermark.
    pub(crate) fn names_after(&self, after: Option<&str>) -> impl Iterator<Item = &Arc<str>> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let mut held = self.held.range::<str, _>(range).map(|(name, _)| name).peekable();
        let mut changed = self.uncommitted.by_group.range::<str, _>(range).map(|(name, _)| name).peekable();
        std::iter::from_fn(move || {
            let name = held.peek().into_iter().chain(changed.peek()).min().copied()?;
            held.next_if_eq(&name);
            changed.next_if_eq(&name);
            Some(name)
        })
    }
}
