//! The admin client. It creates the topics, then reassigns, elects, moves replicas between log dirs, deletes
//! records and a topic, changes voters and lists offsets. Each request goes once to any broker, and the audit
//! checks the outcome.

use std::collections::BTreeMap;

use protocol::Request;
use protocol::client::add_raft_voter::{AddRaftVoterRequest, Listener};
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use protocol::client::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use protocol::client::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::client::delete_topics::DeleteTopicsRequest;
use protocol::client::elect_leaders::ElectLeadersRequest;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::remove_raft_voter::RemoveRaftVoterRequest;
use sim::assemble::CLUSTER;
use sim::groups::TOPICS;
use sim::notes::Verdict;
use sim::offset_checker::list_offsets;

use super::{Client, DEAD_LETTERS, KEPT, LOOSE, TRIMMED, WAIT_MS, judge, partitions_of};
use crate::plan::{CONTROLLER_PORT, below_any, host_of, pick};

/// The name and partition count of every topic.
const ALL: [(&str, i32); 5] =
    [TOPICS[0], TOPICS[1], (LOOSE, 1), ("__consumer_offsets", 2), ("__transaction_state", 2)];

impl Client {
    pub async fn make_topics(mut self) {
        let id =
            |client: &Self, name| client.world().cluster.audit.image.topic_named(name).map(|topic| topic.id);
        for (name, count) in ALL {
            while id(&self, name).is_none() {
                self.make_topic(name, count).await;
                self.sleep(50).await;
            }
        }
        self.world().expected.ids = TOPICS.map(|(name, _)| id(&self, name).expect("it was made"));
    }

    pub(super) async fn administer(&mut self, kinds: u64) {
        let mut ends = BTreeMap::new();
        while self.goes_on() {
            self.is_stale = true;
            match self.rng.below(10) {
                kind if kinds >> kind & 1 == 0 => {}
                0 | 1 => self.reassign().await,
                2 | 3 => {
                    self.send_to_any_broker(
                        2,
                        &ElectLeadersRequest { topic_partitions: None, ..Default::default() },
                    )
                    .await
                }
                4 | 5 => drop(self.delete_records().await),
                6 => self.make_topic_again().await,
                7 => self.change_voters().await,
                8 => self.move_replica().await,
                _ => drop(self.query_end_offset(&mut ends).await),
            }
            self.pause(150).await;
        }
    }

    pub(super) async fn send_to_any_broker<'m, Q: Request<'m> + std::fmt::Debug>(
        &mut self,
        version: i16,
        request: &Q,
    ) {
        let broker = self.any_broker();
        self.log(format_args!("tells {broker} {request:?}"));
        self.request(broker, version, request, |_, _| ()).await;
    }

    fn any_partition(&mut self) -> (&'static str, i32) {
        let (name, count) = pick(&mut self.rng, &ALL);
        (name, self.rng.below(count as u64) as i32)
    }

    /// Creates a topic with segments of a few batches.
    pub(super) async fn make_topic(&mut self, name: &'static str, num_partitions: i32) {
        let min_isr = if name == LOOSE { 1 } else { self.world().cluster.plan.min_isr() }.to_string();
        let mut configs = vec![("internal.segment.bytes", "4000"), ("min.insync.replicas", &min_isr)];
        // Startup scans a segment from its last index entry.
        configs.push(("index.interval.bytes", pick(&mut self.rng, &["100", "4096"])));
        match name {
            KEPT | TRIMMED => {}
            DEAD_LETTERS => configs.push(("errors.deadletterqueue.group.enable", "true")),
            LOOSE => configs.push(("unclean.leader.election.enable", "true")),
            _ => configs.extend([("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0.01")]),
        }
        if self.world().cluster.plan.loses_remote_metadata() {
            configs.push(("flush.messages", "1"));
        }
        let tiers = self.world().cluster.plan.tiers.filter(|_| [KEPT, TRIMMED, LOOSE].contains(&name));
        if let Some(tiers) = tiers {
            configs.retain(|(key, _)| *key != "internal.segment.bytes");
            configs.extend(tiers.topic_configs(name));
        }
        let configs = configs
            .into_iter()
            .map(|(key, value)| CreatableTopicConfig { name: key.into(), value: Some(value.into()) });
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions,
            replication_factor: self.world().cluster.plan.replication_factor() as i16,
            configs: configs.collect(),
            ..Default::default()
        };
        self.send_to_any_broker(7, &CreateTopicsRequest { topics: vec![topic], ..Default::default() }).await;
    }

    pub async fn delete_loose_topic(&mut self) {
        self.send_to_any_broker(
            5,
            &DeleteTopicsRequest {
                topic_names: vec![LOOSE.into()],
                timeout_ms: WAIT_MS,
                ..Default::default()
            },
        )
        .await;
    }

    async fn make_topic_again(&mut self) {
        self.delete_loose_topic().await;
        self.make_topic(LOOSE, 1).await;
    }

    /// Reassigns to two or more brokers, or occasionally cancels a reassignment.
    async fn reassign(&mut self) {
        let (name, partition_index) = self.any_partition();
        let mut brokers = self.world().cluster.plan.brokers.clone();
        brokers.sort_by_cached_key(|_| self.rng.next_u64());
        brokers.truncate(pick(&mut self.rng, &[2, 3, 3, 4]));
        let replicas = (!self.rng.one_in(6)).then_some(brokers);
        self.reassign_to(name, partition_index, replicas).await;
    }

    pub async fn reassign_to(
        &mut self,
        name: &'static str,
        partition_index: i32,
        replicas: Option<Vec<i32>>,
    ) {
        let partitions = vec![ReassignablePartition { partition_index, replicas }];
        let topics = vec![ReassignableTopic { name: name.into(), partitions }];
        self.send_to_any_broker(0, &AlterPartitionReassignmentsRequest { topics, ..Default::default() })
            .await;
    }

    /// Has `broker` reassign partition 0, and then elect the preferred leaders.
    pub async fn replace_leader(mut self, broker: i32, name: &'static str, replicas: Vec<i32>) {
        let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(replicas) }];
        let topics = vec![ReassignableTopic { name: name.into(), partitions }];
        self.request(
            broker,
            0,
            &AlterPartitionReassignmentsRequest { topics, ..Default::default() },
            |_, _| (),
        )
        .await;
        let election = ElectLeadersRequest { topic_partitions: None, ..Default::default() };
        self.request(broker, 2, &election, |_, _| ()).await;
    }

    async fn move_replica(&mut self) {
        let (name, partition) = self.any_partition();
        let topics = vec![AlterReplicaLogDirTopic { name: name.into(), partitions: vec![partition] }];
        let dirs = vec![AlterReplicaLogDir { path: pick(&mut self.rng, &["/d0", "/d1"]).into(), topics }];
        self.send_to_any_broker(2, &AlterReplicaLogDirsRequest { dirs, ..Default::default() }).await;
    }

    /// Moves a broker's replica of partition 0 to the log dir of that index.
    pub async fn move_to(mut self, broker: i32, topic: &'static str, dir: u16) {
        let topics = vec![AlterReplicaLogDirTopic { name: topic.into(), partitions: vec![0] }];
        let dirs = vec![AlterReplicaLogDir { path: format!("/d{dir}").into(), topics }];
        self.request(broker, 2, &AlterReplicaLogDirsRequest { dirs, ..Default::default() }, |_, _| ()).await;
    }

    /// Retries until a broker has responded.
    pub async fn set_config(mut self, topic: &'static str, name: &'static str, value: &'static str) {
        let configs =
            vec![AlterableConfig { name: name.into(), config_operation: 0, value: Some(value.into()) }];
        let resources = vec![AlterConfigsResource { resource_type: 2, resource_name: topic.into(), configs }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        loop {
            let broker = self.any_broker();
            if let Some(code) =
                self.request(broker, 1, &request, |_, response| response.responses[0].error_code).await
            {
                return assert_eq!(code, 0);
            }
        }
    }

    async fn delete_records(&mut self) -> Option<()> {
        let partition_index = self.rng.below(partitions_of(TRIMMED) as u64) as i32;
        let route = self.route(TRIMMED, partition_index).await?;
        let kept = below_any(&mut self.rng, &[1, 30]) as i64;
        let offset = (self.world().cluster.audit.committed_end(route.key) - kept).max(0);
        self.world().cluster.audit.deletes(route.key, offset);
        let partitions = vec![DeleteRecordsPartition { partition_index, offset }];
        let request = DeleteRecordsRequest {
            topics: vec![DeleteRecordsTopic { name: TRIMMED.into(), partitions }],
            timeout_ms: WAIT_MS,
        };
        self.request(route.leader, 2, &request, |_, response| {
            let row = &response.topics[0].partitions[0];
            assert!(
                row.error_code != 0 || row.low_watermark >= offset,
                "P12 records are not deleted: {offset}, {row:?}"
            );
        })
        .await
    }

    /// A static quorum rejects both adding and removing a voter.
    async fn change_voters(&mut self) {
        let keys: Vec<_> = self.world().cluster.plan.voters.iter().map(|voter| voter.key).collect();
        let key = pick(&mut self.rng, &keys);
        let cluster_id = Some(CLUSTER.into());
        let voter_id = key.id.0;
        let voter_directory_id = key.directory;
        if self.rng.one_in(3) {
            return self
                .send_to_any_broker(0, &RemoveRaftVoterRequest { cluster_id, voter_id, voter_directory_id })
                .await;
        }
        let listeners = vec![Listener {
            name: "CONTROLLER".into(),
            host: host_of(voter_id).into(),
            port: CONTROLLER_PORT,
        }];
        let request = AddRaftVoterRequest {
            cluster_id,
            timeout_ms: WAIT_MS,
            voter_id,
            voter_directory_id,
            listeners,
            ..Default::default()
        };
        self.send_to_any_broker(0, &request).await;
    }

    /// Checks that no later leader returns a lower end offset (KIP-207).
    async fn query_end_offset(&mut self, ends: &mut BTreeMap<i32, i64>) -> Option<()> {
        for partition in 0..partitions_of(KEPT) {
            let route = self.route(KEPT, partition).await?;
            let mut request = list_offsets(KEPT, partition, -1);
            request.topics[0].partitions[0].current_leader_epoch = route.epoch;
            let row = self
                .request(route.leader, 7, &request, |_, response| response.topics[0].partitions[0])
                .await?;
            if judge(row.error_code) == Verdict::Good {
                let before = ends.insert(partition, row.offset).unwrap_or(0);
                assert!(
                    row.offset >= before,
                    "P6 the end that is told goes back: from {before}, {row:?} {route:?}"
                );
            }
        }
        Some(())
    }
}
