//! The four views of `streams-groups --describe`, in the columns of Kafka's tool.

use super::{Group, KIND, describe_groups, is_read};
use crate::Streams;
use crate::cli::Outcome;
use crate::cli::options::Options;
use crate::commands::consumer_groups::print::or_dash;
use crate::commands::consumer_groups::print_error;
use crate::commands::group_tools::{self, columns};
use kafka_client::admin::batches::ByName;
use kafka_client::admin::groups::Commits;
use kafka_client::admin::offsets::{EARLIEST, LATEST, Offsets, PartitionName};
use kafka_client::admin::streams_groups::active_partitions;
use kafka_client::cluster::{Cluster, find_topic};
use kafka_client::failure::Exception;
use kafka_client::hashed;
use protocol::client::streams_group_describe::{
    Assignment, TopologyDescription, TopologyDescriptionNode, TopologyDescriptionSubtopology,
};
use std::collections::BTreeSet;

pub(super) fn run(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Outcome {
    const STATUS_ERROR: i8 = 2;
    let is_verbose = options.has("verbose");
    let mut code = 0;
    let ids = KIND.chosen(options, cluster)?;
    let groups = describe_groups(cluster, &ids, options.has("topology"));
    let has_offsets = !["topology", "state", "members"].iter().any(|view| options.has(view));
    let positions =
        Positions::load(cluster, &Vec::from_iter(groups.values().flatten().filter(|_| has_offsets)))?;
    for id in ids {
        let group = groups[&id].clone().map_err(Exception::executed)?;
        if group.group_state == "Empty" && !options.has("topology") {
            streams.note(&format!("\nStreams group '{id}' has no active members.\n"));
        }
        let text = if options.has("topology") {
            let Some(description) = &group.topology_description else {
                let why = match group.topology_description_status {
                    STATUS_ERROR => format!(
                        "The broker failed to fetch the topology description for streams group '{id}'. See the broker logs \
                         for details."
                    ),
                    _ => format!("No topology description is stored for streams group '{id}'."),
                };
                print_error(streams, &why)?;
                code = 1;
                continue;
            };
            graph(description) + "\n"
        } else if options.has("state") {
            state(&group, group_tools::coordinator(cluster, &id, " ")?, is_verbose)
        } else if has_offsets {
            offsets(cluster, &positions, &group, is_verbose)?
        } else if group.members.is_empty() {
            continue;
        } else {
            members(&group, is_verbose)
        };
        streams.out.write_all(text.as_bytes())?;
    }
    Ok(code)
}

fn state(group: &Group, coordinator: String, is_verbose: bool) -> String {
    let row = [
        group.group_id.to_string(),
        coordinator,
        group.assignor_name.as_deref().unwrap_or_default().to_owned(),
        group.group_state.to_string(),
        group.group_epoch.to_string(),
        group.assignment_epoch.to_string(),
        group.members.len().to_string(),
    ];
    let head = [
        ("GROUP", 15),
        ("COORDINATOR (ID)", 25),
        ("ASSIGNOR", 15),
        ("STATE", 25),
        ("GROUP-EPOCH", 15),
        ("TARGET-ASSIGNMENT-EPOCH", 25),
        ("#MEMBERS", 0),
    ];
    columns(head, if is_verbose { &[] } else { &["GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH"] }, [row])
}

fn members(group: &Group, is_verbose: bool) -> String {
    let rows = group.members.iter().map(|member| {
        let target = if is_verbose { tasks(&member.target_assignment, "TARGET-") } else { String::new() };
        [
            group.group_id.to_string(),
            group.assignment_epoch.to_string(),
            or_dash(group.topology.as_ref().map(|topology| topology.epoch)),
            member.member_id.to_string(),
            if member.is_classic { "classic" } else { "streams" }.to_owned(),
            member.member_epoch.to_string(),
            member.process_id.to_string(),
            member.client_id.to_string(),
            tasks(&member.assignment, "") + &target,
        ]
    });
    let head = [
        ("GROUP", 15),
        ("TARGET-ASSIGNMENT-EPOCH", 25),
        ("TOPOLOGY-EPOCH", 14),
        ("MEMBER", 15),
        ("MEMBER-PROTOCOL", 15),
        ("MEMBER-EPOCH", 15),
        ("PROCESS", 15),
        ("CLIENT-ID", 15),
        ("ASSIGNMENTS", 0),
    ];
    let details = ["TARGET-ASSIGNMENT-EPOCH", "TOPOLOGY-EPOCH", "MEMBER-PROTOCOL", "MEMBER-EPOCH"];
    columns(head, if is_verbose { &[] } else { &details }, rows)
}

/// `ACTIVE: 0:[0,1]; 1:[0]; STANDBY: 1:[1]; `.
fn tasks(assignment: &Assignment<'_>, prefix: &str) -> String {
    let roles = [
        ("ACTIVE", &assignment.active_tasks),
        ("STANDBY", &assignment.standby_tasks),
        ("WARMUP", &assignment.warmup_tasks),
    ];
    let mut text = String::new();
    for (role, tasks) in roles.into_iter().filter(|(_, tasks)| !tasks.is_empty()) {
        text += &format!("{prefix}{role}: ");
        for task in tasks {
            let partitions: Vec<String> = task.partitions.iter().map(ToString::to_string).collect();
            text += &format!("{}:[{}]; ", task.subtopology_id, partitions.join(","));
        }
    }
    text
}

/// The log start and end offsets of the existing partitions that groups read, and the groups' offsets.
#[derive(Default)]
struct Positions {
    starts: Offsets,
    ends: Offsets,
    committed: ByName<Commits>,
}

impl Positions {
    fn load(cluster: &mut Cluster, groups: &[&Group]) -> Result<Self, Exception> {
        if groups.is_empty() {
            return Ok(Self::default());
        }
        let committed =
            cluster.committed_of_each(&Vec::from_iter(groups.iter().map(|group| &group.group_id)));
        let mut partitions =
            BTreeSet::from_iter(groups.iter().flat_map(|group| read_partitions(group, &committed)));
        if partitions.is_empty() {
            return Ok(Self { committed, ..Self::default() });
        }
        let names = BTreeSet::from_iter(partitions.iter().map(|(topic, _)| topic.as_str()));
        let topics = cluster.topics(Some(&Vec::from_iter(names)))?;
        partitions.retain(|(name, index)| {
            find_topic(&topics, name).is_some_and(|it| it.partition(*index).is_some())
        });
        let mut at = |time: i64| {
            let wanted = Vec::from_iter(partitions.iter().map(|name| (name.clone(), time)));
            let failed =
                |error| partitions.iter().map(|name| (name.clone(), Err(Exception::clone(&error)))).collect();
            cluster.available_offsets(&wanted).unwrap_or_else(failed)
        };
        let starts = at(EARLIEST);
        let ends = at(LATEST);
        Ok(Self { starts, ends, committed })
    }
}

/// The partitions that an active task reads, and those of the topology with a committed offset (KAFKA-21591).
fn read_partitions(group: &Group, committed: &ByName<Commits>) -> BTreeSet<PartitionName> {
    let committed = committed[&*group.group_id].iter().flat_map(Commits::keys);
    let committed = committed.filter(|(topic, _)| is_read(group, topic)).cloned();
    group.members.iter().flat_map(|member| active_partitions(group, member)).chain(committed).collect()
}

/// A row for each partition that the group reads. Empty if there is none.
fn offsets(
    cluster: &mut Cluster,
    positions: &Positions,
    group: &Group,
    is_verbose: bool,
) -> Result<String, Exception> {
    let mut bounds = Vec::new();
    for name in read_partitions(group, &positions.committed) {
        let (Some(start), Some(end)) = (positions.starts.get(&name), positions.ends.get(&name)) else {
            continue;
        };
        // A partition without a leader delays only its own group.
        let mut or_retry = |known: &Result<i64, Exception>, time: i64| {
            let retry =
                |_| cluster.offsets(&[(name.clone(), time)])?.remove(&name).unwrap_or_else(|| known.clone());
            known.clone().or_else(retry).map_err(Exception::wrapped)
        };
        let start = or_retry(start, EARLIEST)?;
        let end = or_retry(end, LATEST)?;
        bounds.push((name, start, end));
    }
    let buckets = hashed::buckets_grown_to(bounds.len());
    hashed::sort(&mut bounds, buckets, |((topic, index), ..)| hashed::partition(topic, *index));
    let committed = positions.committed[&*group.group_id].clone().map_err(Exception::wrapped)?;
    if bounds.is_empty() {
        return Ok(String::new());
    }
    let rows = bounds.into_iter().map(|(name, start, end)| {
        let at = committed.get(&name);
        [
            group.group_id.to_string(),
            name.0,
            name.1.to_string(),
            or_dash(at.map(|at| at.offset)),
            or_dash(at.and_then(|at| at.leader_epoch)),
            end.to_string(),
            (end - at.map_or(start, |at| at.offset)).to_string(),
        ]
    });
    let head = [
        ("GROUP", 15),
        ("TOPIC", 15),
        ("PARTITION", 10),
        ("CURRENT-OFFSET", 15),
        ("LEADER-EPOCH", 15),
        ("LOG-END-OFFSET", 15),
        ("OFFSET-LAG", if is_verbose { 15 } else { 0 }),
    ];
    Ok(columns(
        head,
        if is_verbose { &[] } else { &["CURRENT-OFFSET", "LEADER-EPOCH", "LOG-END-OFFSET"] },
        rows,
    ))
}

/// The processor graph (KIP-1331), as `Topology.describe()` prints it. Only a Kafka broker with a plugin
/// stores one.
fn graph(description: &TopologyDescription<'_>) -> String {
    let mut text = "Topologies:\n".to_owned();
    let mut add = |title: String, nodes: &[&TopologyDescriptionNode<'_>]| {
        let lines: String = nodes.iter().map(|it| format!("    {}\n", node(it, nodes))).collect();
        text += &format!("   Sub-topology: {title}\n{lines}\n");
    };
    // Kafka Streams numbers subtopologies and global stores together, and sends only the former's numbers
    // (KAFKA-21251).
    let number =
        |subtopology: &TopologyDescriptionSubtopology<'_>| subtopology.subtopology_id.parse::<i32>().ok();
    let taken = BTreeSet::from_iter(description.subtopologies.iter().filter_map(number));
    let mut stores = (0..).filter(|id| !taken.contains(id)).zip(&description.global_stores).peekable();
    for subtopology in description.subtopologies.iter().map(Some).chain([None]) {
        let is_next = |id: i32| subtopology.is_none_or(|it| number(it).is_some_and(|own| id < own));
        while let Some((id, store)) = stores.next_if(|(id, _)| is_next(*id)) {
            add(
                format!("{id} for global store (will not generate tasks)"),
                &[&store.source, &store.processor],
            );
        }
        if let Some(subtopology) = subtopology {
            add(subtopology.subtopology_id.to_string(), &subtopology.nodes.iter().collect::<Vec<_>>());
        }
    }
    text
}

fn node(node: &TopologyDescriptionNode<'_>, all: &[&TopologyDescriptionNode<'_>]) -> String {
    const SOURCE: i8 = 1;
    const SINK: i8 = 3;
    let list = |names: &[std::borrow::Cow<'_, str>], none: &str| {
        let names: BTreeSet<&str> = names.iter().map(|name| &**name).collect();
        if names.is_empty() { none.to_owned() } else { names.into_iter().collect::<Vec<_>>().join(", ") }
    };
    let name = &node.name;
    let predecessors = all.iter().filter(|other| other.successors.iter().any(|next| next == name));
    let before = list(&predecessors.map(|other| other.name.clone()).collect::<Vec<_>>(), "none");
    let after = list(&node.successors, "none");
    match node.node_type {
        SOURCE => format!("Source: {name} (topics: [{}])\n      --> {after}", list(&node.source_topics, "")),
        SINK => format!(
            "Sink: {name} (topic: {})\n      <-- {before}",
            node.sink_topic.as_deref().unwrap_or("null")
        ),
        _ => format!(
            "Processor: {name} (stores: [{}])\n      --> {after}\n      <-- {before}",
            list(&node.stores, "")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::client::streams_group_describe::TopologyDescriptionGlobalStore;

    #[test]
    fn global_stores_get_the_numbers_that_no_subtopology_has() {
        let titles = |ids: &[&'static str], stores_count: usize| {
            let subtopology = |id: &&'static str| TopologyDescriptionSubtopology {
                subtopology_id: (*id).into(),
                nodes: Vec::new(),
            };
            let text = graph(&TopologyDescription {
                subtopologies: ids.iter().map(subtopology).collect(),
                global_stores: vec![TopologyDescriptionGlobalStore::default(); stores_count],
            });
            let titles = text.lines().filter_map(|line| line.strip_prefix("   Sub-topology: "));
            Vec::from_iter(titles).join(" ").replace(" for global store (will not generate tasks)", "g")
        };
        assert_eq!(titles(&["1"], 1), "0g 1");
        assert_eq!(titles(&["0", "2", "5"], 4), "0 1g 2 3g 4g 5 6g");
        assert_eq!(titles(&["named", "1"], 2), "named 0g 1 2g");
        assert_eq!(titles(&["0", "1"], 1), "0 1 2g");
    }

    #[test]
    fn topology_description_lists_the_predecessors_and_successors_of_each_node() {
        let node = |name: &'static str, node_type, successors: &[&'static str]| TopologyDescriptionNode {
            name: name.into(),
            node_type,
            source_topics: vec!["b".into(), "a".into()],
            successors: successors.iter().map(|name| (*name).into()).collect(),
            ..Default::default()
        };
        let nodes = vec![node("in", 1, &["map"]), node("map", 2, &["out"]), node("out", 3, &[])];
        let subtopologies = vec![TopologyDescriptionSubtopology { subtopology_id: "0".into(), nodes }];
        assert_eq!(
            graph(&TopologyDescription { subtopologies, global_stores: Vec::new() }),
            "Topologies:\n   Sub-topology: 0\n    Source: in (topics: [a, b])\n      --> map\n    Processor: map (stores: [])\n      \
             --> out\n      <-- in\n    Sink: out (topic: null)\n      <-- map\n\n"
        );
    }
}
