//! A streams group of two members. Its topology repartitions the topic into a store: four tasks, two of them
//! with a standby.

use client::Connection;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use protocol::client::streams_group_describe::{self as describe, StreamsGroupDescribeRequest};
use protocol::client::streams_group_heartbeat::{
    Endpoint, StreamsGroupHeartbeatRequest, Subtopology, TaskIds, TopicInfo, Topology,
};

use super::fixture::{Fixture, TOPIC, is_handled};

pub struct StreamsGroup {
    name: String,
    /// The oldest first.
    members: Vec<Member>,
}

#[derive(Default)]
struct Member {
    number: u16,
    epoch: i32,
    active: Vec<TaskIds<'static>>,
    standby: Vec<TaskIds<'static>>,
}

impl StreamsGroup {
    /// The coordinator creates the internal topics.
    pub fn join(fixture: &Fixture, name: &str) -> Self {
        let members = vec![Member::default(), Member { number: 1, ..Member::default() }];
        let mut group = Self { name: name.to_owned(), members };
        group.settle(fixture);
        group
    }

    /// Sends heartbeats until the group is stable with evenly spread tasks. Panics if the coordinator has
    /// lost a member.
    pub fn settle(&mut self, fixture: &Fixture) {
        let Self { name, members } = self;
        fixture.at_coordinator(name, "the tasks are assigned", |connection| {
            for member in members.iter_mut() {
                member.heartbeat(connection, name, member.epoch)?;
            }
            let is_even = members
                .iter()
                .all(|member| (tasks(&member.active).len(), tasks(&member.standby).len()) == (2, 1));
            let request =
                StreamsGroupDescribeRequest { group_ids: vec![name.as_str().into()], ..Default::default() };
            (is_even && connection.call(&request, 1).ok()?.groups[0].group_state == "Stable").then_some(())
        });
        let mut active = Vec::from_iter(members.iter().flat_map(|member| tasks(&member.active)));
        active.sort_unstable();
        assert_eq!(active, [("0", 0), ("0", 1), ("1", 0), ("1", 1)]);
    }

    pub fn replace_member(&mut self, fixture: &Fixture) {
        let mut oldest = self.members.remove(0);
        fixture.at_coordinator(&self.name, "a member leaves", |connection| {
            oldest.heartbeat(connection, &self.name, -1)
        });
        self.members.push(Member { number: oldest.number + 2, ..Member::default() });
        self.settle(fixture);
    }

    /// Each member commits the end offsets of its input partitions.
    pub fn commit(&self, fixture: &Fixture) {
        for member in &self.members {
            let partitions = tasks(&member.active).into_iter().filter(|task| task.0 == "0").map(|task| {
                OffsetCommitRequestPartition {
                    partition_index: task.1,
                    committed_offset: fixture.end,
                    ..Default::default()
                }
            });
            let request = OffsetCommitRequest {
                group_id: self.name.as_str().into(),
                member_id: member.id().into(),
                generation_id_or_member_epoch: member.epoch,
                topics: vec![OffsetCommitRequestTopic {
                    name: TOPIC.into(),
                    partitions: partitions.collect(),
                    ..Default::default()
                }],
                ..Default::default()
            };
            fixture.at_coordinator(&self.name, "a member commits", |connection| {
                let response = connection.call(&request, 9).ok()?;
                let mut rows = response.topics.iter().flat_map(|topic| &topic.partitions);
                rows.all(|row| is_handled(row.error_code)).then_some(())
            });
        }
        assert_eq!(self.offsets(fixture), [fixture.end; 2]);
    }

    /// The group and its offsets, with all lists sorted.
    pub fn describe(&self, fixture: &Fixture) -> String {
        let request =
            StreamsGroupDescribeRequest { group_ids: vec![self.name.as_str().into()], ..Default::default() };
        let group = fixture.at_coordinator(&self.name, "it is described", |connection| {
            let mut group = connection.call(&request, 1).ok()?.groups.remove(0);
            group.members.sort_by_key(|member| member.member_id.to_string());
            for member in &mut group.members {
                [&mut member.assignment, &mut member.target_assignment].into_iter().for_each(sort);
            }
            if let Some(subtopologies) = group.topology.as_mut().and_then(|it| it.subtopologies.as_mut()) {
                subtopologies.sort_by_key(|it| it.subtopology_id.to_string());
                // These partition counts are not persisted, so Kafka reports 0 after a coordinator load.
                for it in subtopologies {
                    let topics =
                        it.state_changelog_topics.iter_mut().chain(&mut it.repartition_source_topics);
                    topics.for_each(|topic| topic.partitions = 0);
                }
            }
            is_handled(group.error_code).then(|| format!("{group:?}"))
        });
        format!("{group}\n{:?}", self.offsets(fixture))
    }

    fn offsets(&self, fixture: &Fixture) -> Vec<i64> {
        let groups = vec![OffsetFetchRequestGroup {
            group_id: self.name.as_str().into(),
            topics: None,
            ..Default::default()
        }];
        let request = OffsetFetchRequest { groups, ..Default::default() };
        fixture.at_coordinator(&self.name, "its offsets are fetched", |connection| {
            let group = &connection.call(&request, 9).ok()?.groups[0];
            let rows = group.topics.iter().flat_map(|topic| &topic.partitions);
            is_handled(group.error_code).then(|| rows.map(|row| row.committed_offset).collect())
        })
    }
}

impl Member {
    fn id(&self) -> String {
        format!("member-{}", self.number)
    }

    fn heartbeat(&mut self, connection: &mut Connection, group: &str, member_epoch: i32) -> Option<()> {
        let mut request = StreamsGroupHeartbeatRequest {
            group_id: group.into(),
            member_id: self.id().into(),
            member_epoch,
            active_tasks: Some(self.active.clone()),
            standby_tasks: Some(self.standby.clone()),
            warmup_tasks: Some(Vec::new()),
            user_endpoint: Some(Endpoint { host: "localhost".into(), port: 8000 + self.number }),
            ..Default::default()
        };
        if member_epoch == 0 {
            request.rebalance_timeout_ms = 600_000;
            request.process_id = Some(format!("process-{}", self.number).into());
            request.topology = Some(topology(group));
        }
        let response = connection.call(&request, 1).ok()?.into_owned();
        is_handled(response.error_code).then_some(())?;
        self.epoch = response.member_epoch;
        if let (Some(active), Some(standby)) = (response.active_tasks, response.standby_tasks) {
            self.active = active;
            self.standby = standby;
        }
        Some(())
    }
}

fn topology(group: &str) -> Topology<'static> {
    let topic = |suffix| TopicInfo {
        name: format!("{group}-{suffix}").into(),
        replication_factor: 1,
        ..Default::default()
    };
    let source = Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec![TOPIC.into()],
        repartition_sink_topics: vec![topic("repartition").name],
        ..Default::default()
    };
    let store = Subtopology {
        subtopology_id: "1".into(),
        repartition_source_topics: vec![topic("repartition")],
        state_changelog_topics: vec![topic("changelog")],
        ..Default::default()
    };
    Topology { epoch: 0, subtopologies: vec![source, store] }
}

fn tasks<'a>(ids: &'a [TaskIds<'_>]) -> Vec<(&'a str, i32)> {
    ids.iter()
        .flat_map(|ids| ids.partitions.iter().map(|partition| (&*ids.subtopology_id, *partition)))
        .collect()
}

fn sort(assignment: &mut describe::Assignment<'_>) {
    for tasks in [&mut assignment.active_tasks, &mut assignment.standby_tasks] {
        tasks.sort_by_key(|ids| ids.subtopology_id.to_string());
        tasks.iter_mut().for_each(|ids| ids.partitions.sort_unstable());
    }
}
