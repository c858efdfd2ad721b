//! The partition counts of repartition topics.
//!
//! If the topology sets no partition count, the topic gets the task count of the first subtopology that
//! writes to it, as in Kafka, unless a copartition group ties it to other topics. Release 7404ebe6 created
//! such a topic with the highest task count among the subtopologies that write to it, and that partition
//! count is still accepted.

use std::collections::{BTreeMap, BTreeSet};

use protocol::group::streams_group_topology::{CopartitionGroup, Subtopology};

use super::topology::{Counts, Fault, badly_partitioned, inputs};
use crate::order::sort_as_hash_map;
use crate::topics::Topics;

/// Computes the partition counts of the repartition topics, and returns them together with those of the
/// source topics.
pub(super) fn count<'a>(
    all: &'a [Subtopology<'static>],
    mut given: Counts<'a>,
    topics: &dyn Topics,
) -> Result<Counts<'a>, Fault> {
    let repartitioned = all.iter().flat_map(|it| &it.repartition_source_topics);
    let fixed: Counts<'a> =
        repartitioned.filter(|it| it.partitions > 0).map(|it| (&*it.name, it.partitions)).collect();
    given.extend(&fixed);
    let existing = |name: &str| topics.named(name).map(|topic| topic.partitions);

    let mut ordered: Vec<_> = all.iter().collect();
    sort_as_hash_map(&mut ordered, |it| &it.subtopology_id);
    let mut first = by_first_writer(&ordered, given.clone())?;
    for (subtopology, group) in ordered.into_iter().flat_map(groups) {
        copartition(subtopology, group, &fixed, existing, &mut first)?;
    }

    let differs = |name: &str, count: Option<i32>| existing(name).is_some_and(|it| Some(it) != count);
    let has_other_counts = |it: &&Subtopology<'static>| {
        let width = width(it, &first);
        it.repartition_source_topics.iter().any(|it| differs(&it.name, first.get(&*it.name).copied()))
            || it.state_changelog_topics.iter().any(|it| differs(&it.name, width))
    };
    let others: Vec<_> = all.iter().filter(has_other_counts).collect();
    if others.is_empty() {
        return Ok(first);
    }
    let mut widest = by_widest_writer(all, given);
    for (subtopology, group) in all.iter().flat_map(groups) {
        copartition(subtopology, group, &fixed, |_| None, &mut widest)?;
    }
    // These subtopologies have existing internal topics with other partition counts than Kafka's. Their
    // missing input topics also get the counts of `by_widest_writer`, to match the existing state.
    let mut mixed = first.clone();
    for name in others.into_iter().flat_map(inputs) {
        mixed.extend(widest.get(name).filter(|it| !differs(name, Some(**it))).map(|count| (name, *count)));
    }
    let is_copartitioned = all.iter().flat_map(groups).all(|(subtopology, group)| {
        let topic = |index: &i16| subtopology.repartition_source_topics.get(*index as usize);
        let names = || group.repartition_source_topics.iter().filter_map(topic).map(|it| &*it.name);
        [&first, &widest].iter().any(|counts| names().all(|name| mixed.get(name) == counts.get(name)))
    });
    Ok(if is_copartitioned { mixed } else { first })
}

fn groups<'a>(
    subtopology: &'a Subtopology<'static>,
) -> impl Iterator<Item = (&'a Subtopology<'static>, &'a CopartitionGroup)> {
    subtopology.copartition_groups.iter().map(move |group| (subtopology, group))
}

/// The subtopology's *width*: the highest partition count among its input topics whose count is known.
fn width(subtopology: &Subtopology<'static>, counts: &Counts<'_>) -> Option<i32> {
    inputs(subtopology).filter_map(|name| counts.get(name).copied()).max()
}

/// The indexes of the subtopologies that read each topic.
fn readers<'a>(all: impl Iterator<Item = &'a Subtopology<'static>>) -> BTreeMap<&'a str, Vec<usize>> {
    let mut readers = BTreeMap::<&str, Vec<usize>>::new();
    for (index, subtopology) in all.enumerate() {
        inputs(subtopology).for_each(|name| readers.entry(name).or_default().push(index));
    }
    readers
}

/// Kafka iterates over the subtopologies in rounds. As soon as the partition count of one input topic is
/// known, a subtopology passes its task count on to the repartition topics that it writes. A queue ordered by
/// round and index gives the same order without the quadratic cost.
fn by_first_writer<'a>(
    all: &[&'a Subtopology<'static>],
    mut counts: Counts<'a>,
) -> Result<Counts<'a>, Fault> {
    let readers = readers(all.iter().copied());
    let mut pending: BTreeSet<(usize, usize)> = (0..all.len()).map(|index| (0, index)).collect();
    let mut is_done = vec![false; all.len()];
    while let Some((round, index)) = pending.pop_first() {
        if is_done[index] {
            continue;
        }
        let Some(width) = width(all[index], &counts) else { continue };
        is_done[index] = true;
        for sink in &all[index].repartition_sink_topics {
            if !counts.contains_key(&**sink) {
                counts.insert(sink, width);
                let readers = readers.get(&**sink).into_iter().flatten();
                pending.extend(readers.map(|reader| (round + usize::from(*reader < index), *reader)));
            }
        }
    }
    let why = if readers.keys().all(|name| counts.contains_key(name)) {
        return Ok(counts);
    } else if all.iter().flat_map(|it| &it.repartition_sink_topics).any(|it| !counts.contains_key(&**it)) {
        ". There may be loops in the topology that cannot be resolved."
    } else {
        ", because a repartition source topic is never used as a sink topic."
    };
    Err(Fault::Invalid(format!("Failed to compute number of partitions for all repartition topics{why}")))
}

fn by_widest_writer<'a>(all: &'a [Subtopology<'static>], mut counts: Counts<'a>) -> Counts<'a> {
    let readers = readers(all.iter());
    let mut pending: Vec<_> =
        all.iter().enumerate().filter_map(|(index, it)| Some((width(it, &counts)?, index))).collect();
    // The highest partition count is propagated first, through all downstream subtopologies, so the first
    // count that reaches a subtopology is final.
    pending.sort_unstable();
    let mut is_visited = vec![false; all.len()];
    while let Some((width, index)) = pending.pop() {
        if std::mem::replace(&mut is_visited[index], true) {
            continue;
        }
        for sink in &all[index].repartition_sink_topics {
            if !counts.contains_key(&**sink) {
                counts.insert(sink, width);
                pending.extend(readers.get(&**sink).into_iter().flatten().map(|reader| (width, *reader)));
            }
        }
    }
    counts
}

/// Gives all topics of a copartition group the same partition count. Only repartition topics whose count the
/// topology does not set can be adjusted.
fn copartition<'a>(
    subtopology: &'a Subtopology<'static>,
    group: &CopartitionGroup,
    fixed: &Counts<'a>,
    existing: impl Fn(&str) -> Option<i32>,
    counts: &mut Counts<'a>,
) -> Result<(), Fault> {
    let counted = |name: Option<&'a str>| {
        let counted = name.and_then(|name| Some((name, *counts.get(name)?)));
        counted.ok_or_else(|| Fault::Invalid("A copartition group has an index out of range.".to_owned()))
    };
    let source = |index: &i16| subtopology.source_topics.get(*index as usize).map(|name| &**name);
    let internal =
        |index: &i16| subtopology.repartition_source_topics.get(*index as usize).map(|it| &*it.name);
    let sources: Counts<'a> =
        group.source_topics.iter().map(source).map(counted).collect::<Result<_, _>>()?;
    let internals: Counts<'a> =
        group.repartition_source_topics.iter().map(internal).map(counted).collect::<Result<_, _>>()?;
    let (rigid, flexible): (Counts<'a>, Counts<'a>) =
        internals.into_iter().partition(|(name, _)| fixed.contains_key(name));

    let leading = if sources.is_empty() { &rigid } else { &sources };
    let widest = || flexible.iter().map(|(name, count)| existing(name).unwrap_or(*count)).max();
    let Some(count) = leading.values().next().copied().or_else(widest) else { return Ok(()) };
    if leading.values().any(|other| *other != count) {
        let all: Vec<_> = leading.iter().map(|(name, count)| format!("{name}={count}")).collect();
        let all = all.join(", ");
        return Err(badly_partitioned(format!(
            "Following topics do not have the same number of partitions: [{{{all}}}]"
        )));
    }
    if let Some((name, own)) = rigid.iter().find(|(_, own)| **own != count) {
        return Err(badly_partitioned(format!(
            "Number of partitions [{own}] of repartition topic [{name}] doesn't match number of partitions [{count}] of the \
             source topic."
        )));
    }
    counts.extend(flexible.into_keys().map(|name| (name, count)));
    Ok(())
}
