//! StreamsGroupDescribe v0-1.
//!
//! No topology description (KIP-1331) is stored: Kafka needs a Java plugin for that.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::client::streams_group_describe::{
    self as described, Assignment, DescribedGroup, KeyValue, Member, TaskIds, TaskOffset,
};
use protocol::group::streams_group_topology::TopicInfo;

use super::assignor;
use super::group::Group;
use super::records::MemberInfo;
use super::tasks::{self, Role, TaskId};
use super::topology::{self, Topology};
use crate::events::STREAMS;
use crate::groups::{Groups, World};
use crate::messages::Response;
use crate::modern::{Rejection, owned};
use crate::order::sort_as_table;
use crate::uncommitted::Committed;

/// The `TopologyDescriptionStatus` NOT_STORED.
const DESCRIPTION_NOT_STORED: i8 = 1;

/// Describes one streams group, as of the high watermark.
pub fn describe(groups: &Groups, world: &World<'_>, name: &str, wants_description: bool) -> Response {
    let group_id = owned(name);
    let described = match groups.committed_group(name) {
        Some(Committed::Streams(group)) => {
            let mut members: Vec<_> =
                group.members().iter().map(|(id, info)| member(&group, id, info)).collect();
            sort_as_table(&mut members, group.members().len(), |member| &member.member_id);
            DescribedGroup {
                group_id,
                group_state: group.state().into(),
                group_epoch: group.epoch(),
                assignment_epoch: group.assignment_epoch(),
                topology: group.topology().map(|topology| describe_topology(&group, topology, world)),
                members,
                topology_description_status: if wants_description { DESCRIPTION_NOT_STORED } else { 0 },
                assignor_name: Some(assignor::NAME.into()),
                ..DescribedGroup::default()
            }
        }
        other => {
            let Rejection { error, message } = Rejection::no_group(STREAMS, name, other.is_some());
            let error_message = message.map(Cow::Owned);
            DescribedGroup { group_id, error_code: error.code(), error_message, ..DescribedGroup::default() }
        }
    };
    Response::StreamsDescribe(Box::new(described))
}

/// Internal topics have their partition counts once the group is ready.
fn describe_topology(group: &Group, topology: &Topology, world: &World<'_>) -> described::Topology<'static> {
    let configure = || topology::configure(topology, world.topics).ok().map(Arc::new);
    let configured = group.configured.clone().or_else(configure).unwrap_or_default();
    let names = |names: &[Cow<'static, str>]| BTreeSet::from_iter(names).into_iter().cloned().collect();
    let infos = |topics: &[TopicInfo<'static>]| {
        let topics: BTreeMap<&str, _> = topics.iter().map(|topic| (&*topic.name, topic)).collect();
        let infos = topics.into_values().map(|topic| described::TopicInfo {
            name: topic.name.clone(),
            partitions: configured.partitions.get(&*topic.name).copied().unwrap_or(topic.partitions),
            replication_factor: topic.replication_factor,
            topic_configs: (topic.topic_configs.iter())
                .map(|config| KeyValue { key: config.key.clone(), value: config.value.clone() })
                .collect(),
        });
        infos.collect()
    };
    let subtopologies = topology::sorted(topology).into_iter().map(|it| described::Subtopology {
        subtopology_id: it.subtopology_id.clone(),
        source_topics: names(&it.source_topics),
        repartition_sink_topics: names(&it.repartition_sink_topics),
        state_changelog_topics: infos(&it.state_changelog_topics),
        repartition_source_topics: infos(&it.repartition_source_topics),
    });
    described::Topology { epoch: topology.epoch, subtopologies: Some(subtopologies.collect()) }
}

fn member(group: &Group, id: &str, info: &MemberInfo) -> Member<'static> {
    let offsets = |offsets: &BTreeMap<TaskId, i64>| {
        let offsets = offsets.iter().map(|(task, offset)| TaskOffset {
            subtopology_id: owned(&task.subtopology),
            partition: task.partition,
            offset: *offset,
        });
        offsets.collect()
    };
    let current = group.current(id);
    // The member runs a task until it reports the revocation (KAFKA-21182).
    let running = BTreeSet::from_iter(current.assigned.keys().chain(current.revoking.keys()));
    let reported = group.task_offsets.get(id).cloned().unwrap_or_default();
    Member {
        member_id: owned(id),
        member_epoch: current.epoch,
        instance_id: info.instance_id.clone(),
        rack_id: info.rack_id.clone(),
        client_id: info.client_id.clone(),
        client_host: info.client_host.clone(),
        topology_epoch: info.topology_epoch,
        process_id: info.process_id.clone(),
        user_endpoint: (info.user_endpoint.as_ref())
            .map(|endpoint| described::Endpoint { host: endpoint.host.clone(), port: endpoint.port }),
        client_tags: (info.client_tags.iter())
            .map(|tag| KeyValue { key: tag.key.clone(), value: tag.value.clone() })
            .collect(),
        task_offsets: offsets(&reported.offsets),
        task_end_offsets: offsets(&reported.end_offsets),
        assignment: assignment(running.into_iter()),
        target_assignment: assignment(group.target(id).into_iter().flat_map(|target| target.iter())),
        is_classic: false,
    }
}

fn assignment<'a>(tasks: impl Iterator<Item = &'a (Role, TaskId)>) -> Assignment<'static> {
    let [active_tasks, standby_tasks, warmup_tasks] =
        tasks::lists(tasks, |subtopology_id, partitions| TaskIds { subtopology_id, partitions });
    Assignment { active_tasks, standby_tasks, warmup_tasks }
}
