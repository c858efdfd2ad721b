//! Resolves a topology against the cluster's topics: the partition count of each internal topic, the tasks of
//! each subtopology, and the missing topics.
//!
//! A subtopology's task count is the highest partition count of its input topics, and its changelog topics
//! have that many partitions. The work is linear in the size of the topology, apart from sorting.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::ErrorCode;
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig};
use protocol::client::streams_group_heartbeat::{self as request, Status};
use protocol::group::streams_group_topology::{
    CopartitionGroup, StreamsGroupTopologyValue, Subtopology, TopicConfig, TopicInfo,
};

use super::{StatusCode, repartition};
use crate::modern::Rejection;
use crate::topics::Topics;

pub type Topology = StreamsGroupTopologyValue<'static>;

/// The maximum total of input partitions over all subtopologies, which also bounds the task count. More tasks
/// would not fit in one member's assignment record.
pub const INPUT_PARTITIONS_COUNT_MAX: usize = 200_000;
/// The maximum number of topics named in a status detail. The remaining topics are only counted.
const NAMED_COUNT_MAX: usize = 3;

/// A topology, resolved against one version of the topic metadata.
#[derive(Clone, PartialEq, Default, Debug)]
pub struct Configured {
    /// Why the group is not ready; none if it is.
    pub problem: Option<Status<'static>>,
    /// The tasks of each subtopology, by subtopology id; empty unless the group is ready.
    pub subtopologies: BTreeMap<Arc<str>, Shape>,
    /// The total over all subtopologies.
    pub tasks_count: usize,
    /// The partition counts of source and internal topics; empty unless the group is ready.
    pub partitions: BTreeMap<String, i32>,
    /// The partition count and name of each subtopology's inputs; empty unless the group is ready.
    pub inputs: BTreeMap<String, BTreeSet<(i32, String)>>,
    pub missing_topics: Arc<[CreatableTopic<'static>]>,
}

/// The tasks of a subtopology.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Shape {
    pub tasks_count: i32,
    /// The subtopology has a changelog topic, from which a standby task can replicate its state.
    pub is_stateful: bool,
}

pub(super) enum Fault {
    /// The topology itself is invalid, so creating or changing topics cannot fix it.
    Invalid(String),
    NotReady(StatusCode, String),
}

pub(super) type Counts<'a> = BTreeMap<&'a str, i32>;

/// The source and repartition topics that a subtopology reads.
pub fn inputs<'a>(subtopology: &'a Subtopology<'static>) -> impl Iterator<Item = &'a str> {
    let repartitioned = subtopology.repartition_source_topics.iter().map(|topic| &*topic.name);
    subtopology.source_topics.iter().map(|name| &**name).chain(repartitioned)
}

/// The topics that have to exist, sorted.
pub(super) fn required_topics(topology: &Topology) -> BTreeSet<&str> {
    let changelogs = topology.subtopologies.iter().flat_map(|it| &it.state_changelog_topics);
    topology.subtopologies.iter().flat_map(inputs).chain(changelogs.map(|topic| &*topic.name)).collect()
}

/// The topology of a heartbeat, as it is stored.
pub(super) fn from_request(topology: &request::Topology<'static>) -> Topology {
    let infos = |topics: &[request::TopicInfo<'static>]| {
        let infos = topics.iter().map(|topic| TopicInfo {
            name: topic.name.clone(),
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            topic_configs: (topic.topic_configs.iter())
                .map(|config| TopicConfig { key: config.key.clone(), value: config.value.clone() })
                .collect(),
        });
        infos.collect()
    };
    let subtopologies = topology.subtopologies.iter().map(|it| Subtopology {
        subtopology_id: it.subtopology_id.clone(),
        source_topics: it.source_topics.clone(),
        source_topic_regex: it.source_topic_regex.clone(),
        state_changelog_topics: infos(&it.state_changelog_topics),
        repartition_sink_topics: it.repartition_sink_topics.clone(),
        repartition_source_topics: infos(&it.repartition_source_topics),
        copartition_groups: (it.copartition_groups.iter())
            .map(|group| CopartitionGroup {
                source_topics: group.source_topics.clone(),
                source_topic_regex: group.source_topic_regex.clone(),
                repartition_source_topics: group.repartition_source_topics.clone(),
            })
            .collect(),
    });
    Topology { epoch: topology.epoch, subtopologies: subtopologies.collect() }
}

/// The subtopologies in the order of their ids; their order in a request means nothing.
pub(super) fn sorted(topology: &Topology) -> Vec<&Subtopology<'static>> {
    let mut subtopologies: Vec<_> = topology.subtopologies.iter().collect();
    subtopologies.sort_by(|one, other| one.subtopology_id.cmp(&other.subtopology_id));
    subtopologies
}

/// A form that is equal for topologies that differ only in the order of their lists (KAFKA-21302).
pub(super) fn unordered(topology: &Topology) -> Vec<impl PartialEq> {
    Vec::from_iter(sorted(topology).into_iter().map(|it| {
        let names = [&it.source_topics, &it.repartition_sink_topics].map(BTreeSet::from_iter);
        let infos = [&it.repartition_source_topics, &it.state_changelog_topics].map(|topics| {
            BTreeSet::from_iter(topics.iter().map(|it| {
                let configs = BTreeMap::from_iter(it.topic_configs.iter().map(|it| (&it.key, &it.value)));
                (&it.name, it.partitions, it.replication_factor, configs)
            }))
        });
        let source = |at: &i16| it.source_topics.get(*at as usize);
        let internal = |at: &i16| it.repartition_source_topics.get(*at as usize).map(|it| &it.name);
        let groups = BTreeSet::from_iter(it.copartition_groups.iter().map(|it| {
            let sources = BTreeSet::from_iter(it.source_topics.iter().map(source));
            (sources, BTreeSet::from_iter(it.repartition_source_topics.iter().map(internal)))
        }));
        (&it.subtopology_id, names, infos, groups)
    }))
}

pub(super) fn configure(topology: &Topology, topics: &dyn Topics) -> Result<Configured, Rejection> {
    match try_configure(topology, topics) {
        Ok(configured) => Ok(configured),
        Err(Fault::Invalid(message)) => Err(Rejection::new(ErrorCode::StreamsInvalidTopology, message)),
        Err(Fault::NotReady(code, detail)) => {
            Ok(Configured { problem: Some(code.with(detail)), ..Configured::default() })
        }
    }
}

fn try_configure(topology: &Topology, topics: &dyn Topics) -> Result<Configured, Fault> {
    let all = &topology.subtopologies;
    let mut counts = Counts::new();
    let mut missing = BTreeSet::new();
    for name in all.iter().flat_map(|it| &it.source_topics) {
        match topics.named(name) {
            Some(topic) => _ = counts.insert(name, topic.partitions),
            None => _ = missing.insert(&**name),
        }
    }
    if !missing.is_empty() {
        let detail = format!("Source topics {} are missing.", summary(missing.into_iter()));
        return Err(Fault::NotReady(StatusCode::MissingSourceTopics, detail));
    }
    let repartitioned = || all.iter().flat_map(|it| &it.repartition_source_topics);
    let counts = repartition::count(all, counts, topics)?;

    let mut subtopologies = BTreeMap::new();
    let mut changelogs = Counts::new();
    let mut inputs_count = 0;
    for subtopology in all {
        let widths = || inputs(subtopology).filter_map(|name| counts.get(name).copied());
        let no_input = || Fault::Invalid("Subtopology does not contain any source topics".to_owned());
        let tasks_count = widths().max().ok_or_else(no_input)?;
        inputs_count += widths().map(|count| count as usize).sum::<usize>();
        for topic in &subtopology.state_changelog_topics {
            let count = changelogs.entry(&topic.name).or_default();
            *count = tasks_count.max(*count);
        }
        let is_stateful = !subtopology.state_changelog_topics.is_empty();
        subtopologies.insert(Arc::from(&*subtopology.subtopology_id), Shape { tasks_count, is_stateful });
    }
    if inputs_count > INPUT_PARTITIONS_COUNT_MAX {
        let max = INPUT_PARTITIONS_COUNT_MAX;
        return Err(Fault::Invalid(format!(
            "The topology reads {inputs_count} partitions; the limit is {max}."
        )));
    }

    let mut missing = BTreeMap::new();
    let logged = all.iter().flat_map(|it| &it.state_changelog_topics).map(|it| (it, changelogs[&*it.name]));
    for (info, count) in repartitioned().map(|it| (it, counts[&*it.name])).chain(logged) {
        match topics.named(&info.name) {
            Some(topic) if topic.partitions == count => {}
            Some(topic) => {
                return Err(badly_partitioned(format!(
                    "Existing topic {} has different number of partitions: expected {count}, found {}",
                    topic.name, topic.partitions
                )));
            }
            None => _ = missing.insert(&*info.name, creatable(info, count)),
        }
    }
    if !missing.is_empty() {
        let detail = format!("Internal topics are missing: {}", summary(missing.keys().copied()));
        return Ok(Configured {
            problem: Some(StatusCode::MissingInternalTopics.with(detail)),
            missing_topics: missing.into_values().collect(),
            ..Configured::default()
        });
    }
    let counted = |name: &str| Some((*counts.get(name)?, name.to_owned()));
    let inputs = all
        .iter()
        .map(|it| (it.subtopology_id.to_string(), inputs(it).filter_map(counted).collect()))
        .collect();
    let partitions = changelogs.into_iter().chain(counts).map(|(name, count)| (name.to_owned(), count));
    let tasks_count = subtopologies.values().map(|shape| shape.tasks_count as usize).sum();
    Ok(Configured {
        subtopologies,
        tasks_count,
        partitions: partitions.collect(),
        inputs,
        ..Configured::default()
    })
}

pub(super) fn badly_partitioned(mut detail: String) -> Fault {
    // A Kafka protocol string holds at most 32,767 bytes.
    detail.truncate(detail.floor_char_boundary(16_000));
    Fault::NotReady(StatusCode::IncorrectlyPartitionedTopics, detail)
}

fn creatable(info: &TopicInfo<'static>, num_partitions: i32) -> CreatableTopic<'static> {
    let configs = info.topic_configs.iter();
    CreatableTopic {
        name: info.name.clone(),
        num_partitions,
        replication_factor: if info.replication_factor == 0 { -1 } else { info.replication_factor },
        assignments: Vec::new(),
        configs: configs
            .map(|it| CreatableTopicConfig { name: it.key.clone(), value: Some(it.value.clone()) })
            .collect(),
    }
}

/// The first few names, and how many more there are.
pub fn summary<S: AsRef<str>>(names: impl ExactSizeIterator<Item = S>) -> String {
    let more = names.len().saturating_sub(NAMED_COUNT_MAX);
    let named: Vec<S> = names.take(NAMED_COUNT_MAX).collect();
    let named = named.iter().map(AsRef::as_ref).collect::<Vec<_>>().join(", ");
    if more == 0 { named } else { format!("{named} and {more} additional topics") }
}
