//! A share group with one member, and a model of the records that it has yet to finish.

use std::collections::BTreeMap;

use it::cluster::eventually;
use protocol::client::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use protocol::client::delete_groups::DeleteGroupsRequest;
use protocol::client::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
};
use protocol::client::read_share_group_state::{self as read, ReadShareGroupStateRequest};
use protocol::client::share_acknowledge::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch, ShareAcknowledgeRequest,
};
use protocol::client::share_fetch::{FetchPartition, FetchTopic, ShareFetchRequest};
use protocol::client::share_group_describe::ShareGroupDescribeRequest;
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;

use super::fixture::{Fixture, TOPIC, is_handled};

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;

pub struct ShareGroup {
    name: String,
    member_number: u32,
    member_epoch: i32,
    assigned_count: usize,
    /// For each partition: the unfinished offsets with their delivery counts.
    open: [BTreeMap<i64, i16>; 2],
    /// The first offset that the model does not cover yet.
    end: i64,
}

impl ShareGroup {
    pub fn join(fixture: &Fixture, name: &str) -> Self {
        let config = format!(
            "--alter --entity-type groups --entity-name {name} --add-config share.auto.offset.reset=earliest"
        );
        fixture.cluster.tool("configs", &config).expect("the config is set");
        let mut group = Self {
            name: name.to_owned(),
            member_number: 0,
            member_epoch: 0,
            assigned_count: 0,
            open: Default::default(),
            end: 0,
        };
        group.heartbeat(fixture);
        group
    }

    /// Sends heartbeats until the member has both partitions. Panics if the coordinator has lost the member.
    pub fn heartbeat(&mut self, fixture: &Fixture) {
        fixture.at_coordinator(&self.name.clone(), "the member has both partitions", |connection| {
            let response = connection.call(&self.heartbeat_request(self.member_epoch), 1).ok()?;
            is_handled(response.error_code).then_some(())?;
            self.member_epoch = response.member_epoch;
            if let Some(assignment) = response.assignment {
                self.assigned_count =
                    assignment.topic_partitions.iter().map(|topic| topic.partitions.len()).sum();
            }
            (self.assigned_count == 2).then_some(())
        });
    }

    pub fn replace_member(&mut self, fixture: &Fixture) {
        self.leave(fixture);
        self.heartbeat(fixture);
    }

    /// Acquires exactly the open records, each with the next delivery count. Some are released, so that the
    /// stored state has gaps.
    pub fn consume(&mut self, fixture: &Fixture) {
        self.heartbeat(fixture);
        for partition in [0, 1] {
            self.open[partition as usize].extend((self.end..fixture.end).map(|offset| (offset, 0)));
            self.consume_partition(fixture, partition);
        }
        self.end = fixture.end;
        assert_eq!(
            Vec::from_iter(self.offsets(fixture).iter().map(|row| row.2)),
            self.open.each_ref().map(|open| open.len() as i64),
            "the lags of {}",
            self.name
        );
    }

    /// The group, its offsets, and the stored state of its partitions.
    pub fn describe(&self, fixture: &Fixture) -> String {
        let request =
            ShareGroupDescribeRequest { group_ids: vec![self.name.as_str().into()], ..Default::default() };
        let group = fixture.at_coordinator(&self.name, "it is described", |connection| {
            let mut group = connection.call(&request, 1).ok()?.groups.remove(0);
            for member in &mut group.members {
                member
                    .assignment
                    .topic_partitions
                    .iter_mut()
                    .for_each(|topic| topic.partitions.sort_unstable());
            }
            is_handled(group.error_code).then(|| format!("{group:?}"))
        });
        format!(
            "{group}\n{:?}\n{:?}",
            self.offsets(fixture),
            [0, 1].map(|partition| self.state(fixture, partition))
        )
    }

    /// Empties the group and sets its start offsets to five records before the log end.
    pub fn rewind(&mut self, fixture: &Fixture) {
        self.leave(fixture);
        self.open = Default::default();
        self.end = fixture.end - 5;
        let partition = |partition_index| AlterShareGroupOffsetsRequestPartition {
            partition_index,
            start_offset: self.end,
        };
        let topics = vec![AlterShareGroupOffsetsRequestTopic {
            topic_name: TOPIC.into(),
            partitions: [0, 1].map(partition).into(),
        }];
        let request = AlterShareGroupOffsetsRequest { group_id: self.name.as_str().into(), topics };
        fixture.at_coordinator(&self.name, "its offsets are altered", |connection| {
            let response = connection.call(&request, 0).ok()?;
            let mut rows = response.responses.iter().flat_map(|topic| &topic.partitions);
            (is_handled(response.error_code) && rows.all(|row| is_handled(row.error_code))).then_some(())
        });
    }

    /// Deletes the group and checks that its share state is gone.
    pub fn delete(mut self, fixture: &Fixture) {
        self.leave(fixture);
        let request = DeleteGroupsRequest { groups_names: vec![self.name.as_str().into()] };
        fixture.at_coordinator(&self.name, "it is deleted", |connection| {
            is_handled(connection.call(&request, 2).ok()?.results[0].error_code).then_some(())
        });
        assert_eq!([0, 1].map(|partition| self.state(fixture, partition)), [None, None]);
    }

    fn member_id(&self) -> String {
        format!("member-{}", self.member_number)
    }

    fn heartbeat_request(&self, member_epoch: i32) -> ShareGroupHeartbeatRequest<'static> {
        ShareGroupHeartbeatRequest {
            group_id: self.name.clone().into(),
            member_id: self.member_id().into(),
            member_epoch,
            subscribed_topic_names: (member_epoch == 0).then(|| vec![TOPIC.into()]),
            ..Default::default()
        }
    }

    fn leave(&mut self, fixture: &Fixture) {
        fixture.at_coordinator(&self.name, "the member leaves", |connection| {
            is_handled(connection.call(&self.heartbeat_request(-1), 1).ok()?.error_code).then_some(())
        });
        self.member_number += 1;
        self.member_epoch = 0;
        self.assigned_count = 0;
    }

    fn consume_partition(&mut self, fixture: &Fixture, partition: i32) {
        let mut connection = eventually("the leader listens", || fixture.connect(fixture.leader(partition)));
        let group_id = Some(self.name.clone().into());
        let member_id = Some(format!("{}-{partition}", self.member_id()).into());
        let partitions = vec![FetchPartition { partition_index: partition, ..Default::default() }];
        let mut fetch = ShareFetchRequest {
            group_id,
            member_id,
            max_wait_ms: 500,
            min_bytes: 1,
            max_records: 500,
            batch_size: 500,
            topics: vec![FetchTopic { topic_id: fixture.topic_id, partitions }],
            ..Default::default()
        };
        let open = &mut self.open[partition as usize];
        let mut acquired = BTreeMap::new();
        let at = format!("{} in partition {partition}", self.name);
        eventually(&format!("{at} acquires all open records"), || {
            let response = connection.call(&fetch, 2).expect("a response");
            assert_eq!(response.error_code, 0, "{at}");
            fetch.share_session_epoch += 1;
            let rows = response.responses.iter().flat_map(|topic| &topic.partitions);
            for range in rows.flat_map(|row| &row.acquired_records) {
                for offset in range.first_offset..=range.last_offset {
                    assert_eq!(open.get(&offset), Some(&(range.delivery_count - 1)), "{at}, offset {offset}");
                    assert_eq!(acquired.insert(offset, range.delivery_count), None, "{at}, offset {offset}");
                }
            }
            (acquired.len() == open.len()).then_some(())
        });
        open.clear();
        let mut acknowledgement_batches = Vec::new();
        for (offset, count) in acquired {
            let kind = match offset % 7 {
                2 | 3 if count < 3 => RELEASE,
                5 => REJECT,
                _ => ACCEPT,
            };
            open.extend((kind == RELEASE).then_some((offset, count)));
            acknowledgement_batches.push(AcknowledgementBatch {
                first_offset: offset,
                last_offset: offset,
                acknowledge_types: vec![kind],
            });
        }
        let partitions = vec![AcknowledgePartition { partition_index: partition, acknowledgement_batches }];
        let request = ShareAcknowledgeRequest {
            group_id: fetch.group_id.clone(),
            member_id: fetch.member_id.clone(),
            share_session_epoch: -1,
            is_renew_ack: false,
            topics: vec![AcknowledgeTopic { topic_id: fixture.topic_id, partitions }],
        };
        let response = connection.call(&request, 2).expect("a response");
        assert_eq!((response.error_code, response.responses[0].partitions[0].error_code), (0, 0), "{at}");
    }

    /// The partition, its start offset and its lag.
    fn offsets(&self, fixture: &Fixture) -> Vec<(i32, i64, i64)> {
        let groups =
            vec![DescribeShareGroupOffsetsRequestGroup { group_id: self.name.as_str().into(), topics: None }];
        let request = DescribeShareGroupOffsetsRequest { groups };
        fixture.at_coordinator(&self.name, "its offsets are described", |connection| {
            let group = &connection.call(&request, 1).ok()?.groups[0];
            let rows =
                group.topics.iter().flat_map(|topic| &topic.partitions).filter(|row| row.error_code == 0);
            let mut rows = Vec::from_iter(rows.map(|row| (row.partition_index, row.start_offset, row.lag)));
            rows.sort_unstable();
            (is_handled(group.error_code) && rows.len() == 2).then_some(rows)
        })
    }

    /// Returns the ReadShareGroupState result, or `None` without state.
    fn state(&self, fixture: &Fixture, partition: i32) -> Option<String> {
        eventually("the share state is read", || {
            let partitions =
                vec![read::PartitionData { partition, leader_epoch: fixture.leader_and_epoch(partition).1 }];
            let topics = vec![read::ReadStateData { topic_id: fixture.topic_id, partitions }];
            let request = ReadShareGroupStateRequest { group_id: self.name.as_str().into(), topics };
            let mut connection = fixture.connect(fixture.share_coordinator(&self.name, partition))?;
            let row = &connection.call(&request, 0).ok()?.results[0].partitions[0];
            if row.error_code == 42 {
                return Some(None);
            }
            is_handled(row.error_code)
                .then(|| Some(format!("{} {} {:?}", row.state_epoch, row.start_offset, row.state_batches)))
        })
    }
}
