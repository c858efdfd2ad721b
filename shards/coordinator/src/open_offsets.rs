//! Offsets that open transactions have written for one group.
//!
//! An offset takes effect when its transaction commits, unless a later record of the log has taken effect for
//! the partition: the newest in the log wins, however transactions overlap. Until the transaction ends, an
//! OffsetFetch that requires stable offsets has to retry.
//!
//! Removing all of a partition's offsets is the only operation whose cost grows with the number of producers
//! that have pending offsets.
//!
//! Invariants:
//! - `partitions` and `by_producer` hold the same entries, and neither has an empty level;
//! - `sequence` is not below any sequence in `partitions`.

use std::collections::{BTreeMap, BTreeSet};

use protocol::ProducerId;
use protocol::group::offset_commit::OffsetCommitValue;

#[derive(Default, Debug)]
pub struct OpenOffsets {
    partitions: BTreeMap<String, BTreeMap<i32, Partition>>,
    by_producer: BTreeMap<ProducerId, BTreeSet<(String, i32)>>,
    /// Numbers the offsets in the order of the log, from 1.
    sequence: u64,
}

#[derive(Default, Debug)]
struct Partition {
    open: BTreeMap<ProducerId, Open>,
    /// Pending offsets up to this sequence number are superseded by a later committed offset.
    superseded: u64,
}

#[derive(Debug)]
struct Open {
    sequence: u64,
    value: OffsetCommitValue<'static>,
}

/// Rolls back one change to one partition. Changes are rolled back in reverse order.
#[derive(Default, Debug)]
pub struct Undo {
    superseded: u64,
    /// The previous offset of each producer that the change has touched.
    open: Vec<(ProducerId, Option<Open>)>,
}

impl Undo {
    /// The producers whose pending transactional offsets the rollback restores.
    pub fn producers(&self) -> impl Iterator<Item = ProducerId> {
        self.open.iter().filter(|(_, open)| open.is_some()).map(|(producer, _)| *producer)
    }
}

impl OpenOffsets {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.partitions.is_empty()
    }

    /// Whether a transaction that has written to the partition is open.
    #[must_use]
    pub fn has(&self, topic: &str, partition: i32) -> bool {
        self.get(topic, partition).is_some()
    }

    /// The pending transactional offsets of a partition.
    pub fn values(&self, topic: &str, partition: i32) -> impl Iterator<Item = &OffsetCommitValue<'static>> {
        self.get(topic, partition).into_iter().flat_map(|it| it.open.values()).map(|open| &open.value)
    }

    /// The partitions that have pending transactional offsets.
    pub fn partitions(&self) -> impl Iterator<Item = (&str, i32)> {
        let topics = self.partitions.iter();
        topics.flat_map(|(topic, partitions)| partitions.keys().map(move |index| (topic.as_str(), *index)))
    }

    /// The partitions that a producer's transaction has written.
    #[must_use]
    pub fn of(&self, producer: ProducerId) -> Vec<(String, i32)> {
        self.by_producer.get(&producer).into_iter().flatten().cloned().collect()
    }

    /// How many partitions a producer's transaction has written.
    #[must_use]
    pub fn count_of(&self, producer: ProducerId) -> usize {
        self.by_producer.get(&producer).map_or(0, BTreeSet::len)
    }

    /// Adds a pending offset for the producer's transaction.
    pub fn insert(
        &mut self,
        producer: ProducerId,
        topic: &str,
        partition: i32,
        value: OffsetCommitValue<'static>,
    ) -> Undo {
        self.sequence += 1;
        let superseded = self.get(topic, partition).map_or(0, |it| it.superseded);
        let before = self.replace(producer, topic, partition, Some(Open { sequence: self.sequence, value }));
        Undo { superseded, open: vec![(producer, before)] }
    }

    /// Marks the partition's pending offsets as superseded by a non-transactional offset commit.
    pub fn supersede(&mut self, topic: &str, partition: i32) -> Undo {
        Undo { superseded: self.set_superseded(topic, partition, self.sequence), open: Vec::new() }
    }

    /// Removes all pending offsets of the partition, as its tombstone requires.
    pub fn remove(&mut self, topic: &str, partition: i32) -> Undo {
        let Some(Partition { open, superseded }) = self.get(topic, partition) else { return Undo::default() };
        let producers: Vec<ProducerId> = open.keys().copied().collect();
        let superseded = *superseded;
        let remove = |producer| (producer, self.replace(producer, topic, partition, None));
        Undo { superseded, open: producers.into_iter().map(remove).collect() }
    }

    /// Removes the producer's pending offset for one partition when its transaction ends. Returns the offset
    /// if it becomes the committed offset.
    pub fn end(
        &mut self,
        producer: ProducerId,
        topic: &str,
        partition: i32,
        is_committed: bool,
    ) -> (Option<OffsetCommitValue<'static>>, Undo) {
        let superseded = self.get(topic, partition).map_or(0, |it| it.superseded);
        let ended = self.replace(producer, topic, partition, None);
        let effective = ended.as_ref().filter(|open| is_committed && open.sequence > superseded);
        if let Some(open) = effective {
            self.set_superseded(topic, partition, open.sequence);
        }
        (effective.map(|open| open.value.clone()), Undo { superseded, open: vec![(producer, ended)] })
    }

    /// Rolls a change back. If the group was deleted since the change, `self` is a new instance, so
    /// `sequence` is raised to cover the restored offsets.
    pub fn restore(&mut self, topic: &str, partition: i32, undo: Undo) {
        self.sequence = self.sequence.max(undo.superseded);
        for (producer, open) in undo.open {
            self.sequence = self.sequence.max(open.as_ref().map_or(0, |open| open.sequence));
            self.replace(producer, topic, partition, open);
        }
        self.set_superseded(topic, partition, undo.superseded);
    }

    fn get(&self, topic: &str, partition: i32) -> Option<&Partition> {
        self.partitions.get(topic)?.get(&partition)
    }

    /// Returns the previous value.
    fn set_superseded(&mut self, topic: &str, partition: i32, sequence: u64) -> u64 {
        let partition = self.partitions.get_mut(topic).and_then(|partitions| partitions.get_mut(&partition));
        partition.map_or(0, |partition| std::mem::replace(&mut partition.superseded, sequence))
    }

    /// Sets or removes one producer's offset, and returns the previous one.
    fn replace(&mut self, producer: ProducerId, topic: &str, index: i32, open: Option<Open>) -> Option<Open> {
        let key = (topic.to_owned(), index);
        if let Some(open) = open {
            self.by_producer.entry(producer).or_default().insert(key);
            let partition = self.partitions.entry(topic.to_owned()).or_default().entry(index).or_default();
            return partition.open.insert(producer, open);
        }
        let partitions = self.partitions.get_mut(topic)?;
        let partition = partitions.get_mut(&index)?;
        let before = partition.open.remove(&producer)?;
        if partition.open.is_empty() {
            partitions.remove(&index);
        }
        if partitions.is_empty() {
            self.partitions.remove(topic);
        }
        let written = self.by_producer.get_mut(&producer).expect("both maps hold the same entries");
        written.remove(&key);
        if written.is_empty() {
            self.by_producer.remove(&producer);
        }
        Some(before)
    }
}

#[cfg(test)]
mod tests {
    use protocol::Rng;

    use super::*;

    fn value(offset: i64) -> OffsetCommitValue<'static> {
        OffsetCommitValue { offset, ..OffsetCommitValue::default() }
    }

    #[test]
    fn undo_of_a_change_holds_no_offset_of_another_producer() {
        let mut offsets = OpenOffsets::default();
        for producer in 0..100 {
            assert_eq!(offsets.insert(ProducerId(producer), "t", 0, value(producer)).open.len(), 1);
        }
        assert_eq!(offsets.end(ProducerId(50), "t", 0, true).1.open.len(), 1);
        assert!(offsets.supersede("t", 0).open.is_empty());
    }

    /// The reference model lists the pending offsets in log order, each with whether it is superseded. It
    /// rolls back by restoring a copy of the list.
    #[test]
    fn pending_transactional_offsets_match_a_model_under_random_changes_and_rollbacks() {
        let mut rng = Rng::new(1);
        let mut offsets = OpenOffsets::default();
        let mut model = Vec::<(ProducerId, i64, bool)>::new();
        let mut history = Vec::new();
        for offset in 0..5_000 {
            let producer = ProducerId(rng.below(4) as i64);
            let before = model.clone();
            let undo = match rng.below(12) {
                0..5 => {
                    model.retain(|open| open.0 != producer);
                    model.push((producer, offset, false));
                    offsets.insert(producer, "t", 0, value(offset))
                }
                5 => {
                    model.iter_mut().for_each(|open| open.2 = true);
                    offsets.supersede("t", 0)
                }
                6 => {
                    model.clear();
                    offsets.remove("t", 0)
                }
                7..10 => {
                    let is_committed = rng.below(3) > 0;
                    let mut expected = None;
                    if let Some(at) = model.iter().position(|open| open.0 == producer)
                        && let (_, offset, false) = model.remove(at)
                        && is_committed
                    {
                        model[..at].iter_mut().for_each(|open| open.2 = true);
                        expected = Some(value(offset));
                    }
                    let (effective, undo) = offsets.end(producer, "t", 0, is_committed);
                    assert_eq!(effective, expected);
                    undo
                }
                _ => {
                    for (undo, before) in (0..rng.below(4)).map_while(|_| history.pop()) {
                        if offsets.is_empty() {
                            offsets = OpenOffsets::default();
                        }
                        offsets.restore("t", 0, undo);
                        model = before;
                    }
                    continue;
                }
            };
            history.push((undo, before));
            assert_eq!(offsets.values("t", 0).count(), model.len());
            assert_eq!(offsets.by_producer.len(), model.len());
        }
    }
}
