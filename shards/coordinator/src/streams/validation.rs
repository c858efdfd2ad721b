//! The validation of StreamsGroupHeartbeat that needs no group state: Kafka's checks in Kafka's order, then
//! Corelog's size limits.
//!
//! The host checks the names of topics.

use std::collections::BTreeSet;

use protocol::ErrorCode;
use protocol::client::streams_group_heartbeat::{StreamsGroupHeartbeatRequest, Topology};

use crate::modern::{self, AWAY, JOIN, Rejection};

type Request = StreamsGroupHeartbeatRequest<'static>;

/// The maximum total of subtopologies, topics, topic configs and copartition indexes in one topology. Fewer
/// than this fit in a record under the default `max.message.bytes`.
const TOPOLOGY_ENTRIES_COUNT_MAX: usize = 100_000;
/// Every task comparison reads the subtopology id, so its length is limited. Kafka Streams uses short numbers
/// as ids.
const SUBTOPOLOGY_ID_LEN_MAX: usize = 255;
const CLIENT_TAGS_COUNT_MAX: usize = 1_000;

pub fn check(request: &Request) -> Result<(), Rejection> {
    let require = |holds: bool, message: &str| if holds { Ok(()) } else { Err(Rejection::invalid(message)) };
    let mut subtopologies = request.topology.iter().flat_map(|topology| &topology.subtopologies);
    let has_no_pattern = subtopologies.all(|it| it.source_topic_regex.is_empty());
    require(has_no_pattern, "Regular expressions for source topics are not supported yet.")?;
    let instance = request.instance_id.as_deref();
    let rack = request.rack_id.as_deref();
    if let Some(wrong) = modern::blank_id(Some(&request.member_id), &request.group_id, instance, rack) {
        return Err(Rejection::invalid(wrong));
    }
    let epoch = request.member_epoch;
    let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    if epoch == JOIN {
        require(request.rebalance_timeout_ms != -1, "RebalanceTimeoutMs must be provided in first request.")?;
        for (list, role) in lists.into_iter().zip(["Active", "Standby", "Warmup"]) {
            if list.as_ref().is_none_or(|list| !list.is_empty()) {
                return Err(Rejection::invalid(format!("{role}Tasks must be empty when (re-)joining.")));
            }
        }
        let missing = || Rejection::invalid("Topology must be non-null when (re-)joining.");
        check_topology(request.topology.as_ref().ok_or_else(missing)?)?;
    }
    require(epoch != AWAY || instance.is_some(), "InstanceId can't be null.")?;
    if epoch < AWAY {
        return Err(Rejection::invalid(format!(
            "MemberEpoch is {epoch}, but must be greater than or equal to -2."
        )));
    }
    let is_uniform = lists.iter().all(|list| list.is_some() == lists[0].is_some());
    require(is_uniform, "If one task-type is non-null, all must be non-null.")?;
    require(epoch == JOIN || request.topology.is_none(), "Topology can only be provided when (re-)joining.")?;

    let entries = lists.into_iter().flatten().flatten();
    let offsets = [&request.task_offsets, &request.task_end_offsets].into_iter().flatten().flatten();
    let mut ids = entries.map(|it| &it.subtopology_id).chain(offsets.map(|it| &it.subtopology_id));
    require(ids.all(|id| id.len() <= SUBTOPOLOGY_ID_LEN_MAX), "A SubtopologyId is too long.")?;
    let tags_count = request.client_tags.as_ref().map_or(0, Vec::len);
    require(tags_count <= CLIENT_TAGS_COUNT_MAX, "ClientTags has too many entries.")
}

fn check_topology(topology: &Topology<'_>) -> Result<(), Rejection> {
    let invalid = |message| Err(Rejection::new(ErrorCode::StreamsInvalidTopology, message));
    if topology.epoch < 0 {
        return invalid("Topology epoch must be non-negative.".to_owned());
    }
    let mut ids = BTreeSet::new();
    let mut count = 0;
    for it in &topology.subtopologies {
        if let Some(topic) = it.state_changelog_topics.iter().find(|topic| topic.partitions != 0) {
            return invalid(format!(
                "Changelog topic {} must have an undefined partition count, but it is set to {}.",
                topic.name, topic.partitions
            ));
        }
        if let Some(topic) = it.repartition_source_topics.iter().find(|topic| topic.partitions < 0) {
            return invalid(format!("Repartition topic {} has a negative partition count.", topic.name));
        }
        if it.subtopology_id.len() > SUBTOPOLOGY_ID_LEN_MAX {
            return invalid(format!("A SubtopologyId is longer than {SUBTOPOLOGY_ID_LEN_MAX} bytes."));
        }
        if !ids.insert(&it.subtopology_id) {
            return invalid(format!("Subtopology {} is defined twice.", it.subtopology_id));
        }
        let internal = it.state_changelog_topics.iter().chain(&it.repartition_source_topics);
        let groups = it.copartition_groups.iter();
        count += 1 + it.source_topics.len() + it.repartition_sink_topics.len();
        count += internal.map(|topic| 1 + topic.topic_configs.len()).sum::<usize>();
        count +=
            groups.map(|it| 1 + it.source_topics.len() + it.repartition_source_topics.len()).sum::<usize>();
        if count > TOPOLOGY_ENTRIES_COUNT_MAX {
            return invalid(format!("The topology has more than {TOPOLOGY_ENTRIES_COUNT_MAX} entries."));
        }
    }
    Ok(())
}
