//! A client that changes its own topic, ACL, quota and user through any broker, and uses each change at once
//! on any of its connections to that broker.
//!
//! V1: the broker's next responses show the change, unless it has counted an expired wait for its metadata.
//! V2: a new partition that it leads serves every request, unless it has counted an expired wait for a log,
//! or the replica is out of service for a reason that the node reports.

use std::fmt::Debug;

use broker::report::{CoreReport, Report, ReportRequest};
use protocol::client::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use protocol::client::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use protocol::client::create_acls::{AclCreation, CreateAclsRequest};
use protocol::client::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use protocol::client::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use protocol::client::delete_topics::DeleteTopicsRequest;
use protocol::client::describe_acls::DescribeAclsRequest;
use protocol::client::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};
use protocol::client::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use protocol::client::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use protocol::client::describe_producers::{DescribeProducersRequest, TopicRequest};
use protocol::client::describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{ErrorCode, Message, Offset, PartitionIndex, Request, Uuid};
use sim::client::Link;
use sim::notes;
use sim::offset_checker::list_offsets;

use super::{Client, LOOSE, WAIT_MS};
use crate::plan::pick;

/// A client's other connections to each broker, which are on random shards.
const SPARE_LINKS_COUNT: usize = 3;

/// What the client has changed under one name, which is that of its topic and of its user.
#[derive(Default)]
struct Subject {
    name: String,
    /// The id and the partition count.
    topic: Option<(Uuid, i32)>,
    has_acl: bool,
    /// The value of the latest config, quota or credential.
    value: i32,
}

/// A broker, before a change.
#[derive(Clone, Copy)]
struct Witness {
    broker: i32,
    run: u32,
    /// Its expired waits for the metadata, and for new logs.
    expired: (u64, u64),
}

impl Client {
    pub async fn use_own_changes(mut self) {
        self.links.resize_with(self.links.len() * (1 + SPARE_LINKS_COUNT), Link::default);
        // A change without a response may still take effect, so the next one has a new name.
        for generation in 0.. {
            let mut subject =
                Subject { name: format!("{LOOSE}-{}-{generation}", self.me), ..Default::default() };
            while self.goes_on() && self.change_and_use(&mut subject).await.is_some() {
                self.sleep(100).await;
            }
            if !self.goes_on() {
                return;
            }
            self.back_off().await;
        }
    }

    /// Returns whether the broker has acknowledged the creation of a topic.
    pub async fn create_through(&mut self, broker: i32, name: &str, validate_only: bool) -> bool {
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: WAIT_MS, validate_only };
        self.error_of(broker, 7, &request).await.expect("the broker responds") == ErrorCode::None
    }

    async fn change_and_use(&mut self, subject: &mut Subject) -> Option<()> {
        let broker = self.any_broker();
        let witness = self.witness(broker)?;
        subject.value += 1;
        match (self.rng.below(8), subject.topic) {
            (0, _) => self.change_acl(witness, subject).await,
            (1, _) => self.change_quota(witness, subject).await,
            (2, _) => self.change_user(witness, subject).await,
            (_, None) => self.create_topic(witness, subject).await,
            (3, _) => self.change_config(witness, subject).await,
            (4, Some((id, count))) => self.add_partitions(witness, subject, id, count).await,
            (kind, _) => {
                let topic_names = vec![subject.name.as_str().into()];
                let request = DeleteTopicsRequest { topic_names, timeout_ms: WAIT_MS, ..Default::default() };
                self.change(broker, 5, &request).await?;
                subject.topic = None;
                if kind == 5 {
                    self.use_topic(witness, subject, 0).await
                } else {
                    self.create_topic(witness, subject).await
                }
            }
        }
    }

    async fn create_topic(&mut self, witness: Witness, subject: &mut Subject) -> Option<()> {
        let factor_max = self.world().cluster.plan.replication_factor() as u64;
        let num_partitions = 1 + self.rng.below(6) as i32;
        let replication_factor = 1 + self.rng.below(factor_max) as i16;
        let name = subject.name.as_str().into();
        let topics = vec![CreatableTopic { name, num_partitions, replication_factor, ..Default::default() }];
        let request = CreateTopicsRequest { topics, timeout_ms: WAIT_MS, validate_only: false };
        let created = self.request(witness.broker, 7, &request, |_, response| {
            (response.topics[0].error_code == 0).then_some(response.topics[0].topic_id)
        });
        subject.topic = Some((created.await??, num_partitions));
        self.use_topic(witness, subject, 0).await
    }

    async fn add_partitions(
        &mut self,
        witness: Witness,
        subject: &mut Subject,
        id: Uuid,
        old: i32,
    ) -> Option<()> {
        let count = old + 1 + self.rng.below(3) as i32;
        let topics =
            vec![CreatePartitionsTopic { name: subject.name.as_str().into(), count, assignments: None }];
        let request = CreatePartitionsRequest { topics, timeout_ms: WAIT_MS, validate_only: false };
        self.change(witness.broker, 3, &request).await?;
        subject.topic = Some((id, count));
        self.use_topic(witness, subject, old).await
    }

    /// The partitions from `first_new` on are new. Their requests need not follow a Metadata.
    async fn use_topic(&mut self, witness: Witness, subject: &Subject, first_new: i32) -> Option<()> {
        if let Some((id, count)) = subject.topic.filter(|_| !self.rng.one_in(4)) {
            for index in first_new..count {
                self.use_partition(witness, &subject.name, id, index).await?;
            }
        }
        self.switch_link(witness.broker);
        let topics = Some(vec![MetadataRequestTopic {
            name: Some(subject.name.as_str().into()),
            ..Default::default()
        }]);
        let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
        let shown = self.request(witness.broker, 12, &request, |_, response| {
            let topic = &response.topics[0];
            (topic.error_code == 0).then_some((topic.topic_id, topic.partitions.len() as i32))
        });
        let shown = shown.await?;
        self.expect_shown(witness, "a topic is used at once", shown, subject.topic)
    }

    async fn use_partition(&mut self, witness: Witness, name: &str, id: Uuid, index: i32) -> Option<()> {
        let broker = witness.broker;
        let partition = PartitionIndex(index);
        let is_first_leader =
            |it: &metadata::topics::Partition| it.leader.0 == broker && it.leader_epoch.0 == 0;
        if !self.world().cluster.audit.image.partition(id, partition).is_some_and(|it| is_first_leader(it)) {
            return Some(());
        }
        self.switch_link(broker);
        let kind = self.rng.below(7);
        let error = self.send_to_partition(broker, kind, name, index).await?;
        // DeleteRecords waits for the followers.
        if matches!(error, ErrorCode::None | ErrorCode::RequestTimedOut) {
            self.mark("a new partition is used at once");
            return Some(());
        }
        let now = self.witness(broker).filter(|now| now.run == witness.run)?;
        let reports = self.reports(broker);
        let has_moved = |report: &CoreReport| {
            report.image.partition(id, partition).is_some_and(|it| !is_first_leader(it))
        };
        let is_out_of_service = {
            let host = &self.world().cluster.hosts[broker as usize];
            let node = host.node.as_ref().expect("it runs");
            host.is_stopping
                || host.disk.faults_met() > 0
                || node.seen.has_had_stuck_shard
                || reports.iter().any(has_moved)
        };
        let is_known = !matches!(error, ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId);
        let is_excused = now.expired.0 > witness.expired.0
            || (is_known && (now.expired.1 > witness.expired.1 || is_out_of_service));
        assert!(
            is_excused,
            "V2 a new partition fails: {name}-{index} on {broker}, request {kind}, {error:?}"
        );
        self.mark("a new partition fails on a sick broker");
        Some(())
    }

    async fn send_to_partition(
        &mut self,
        broker: i32,
        kind: u64,
        name: &str,
        index: i32,
    ) -> Option<ErrorCode> {
        match kind {
            0 => self.error_of(broker, 7, &list_offsets(name, index, -1)).await,
            1 => {
                let mut batch = BatchBuilder::new(Offset(0));
                batch.append(self.world().cluster.queue.clocks().wall, None, Some(b"value"), []);
                let partition_data =
                    vec![PartitionProduceData { index, records: Some(batch.finish().into()) }];
                let topic_data =
                    vec![TopicProduceData { name: name.into(), partition_data, ..Default::default() }];
                let request =
                    ProduceRequest { acks: 1, timeout_ms: WAIT_MS, topic_data, ..Default::default() };
                self.error_of(broker, 9, &request).await
            }
            2 => {
                let partitions =
                    vec![FetchPartition { partition: index, partition_max_bytes: 999, ..Default::default() }];
                let topics = vec![FetchTopic { topic: name.into(), partitions, ..Default::default() }];
                let max_wait_ms = pick(&mut self.rng, &[0, 20]);
                self.error_of(
                    broker,
                    12,
                    &FetchRequest { max_wait_ms, min_bytes: 1, topics, ..Default::default() },
                )
                .await
            }
            3 => {
                let partitions = vec![OffsetForLeaderPartition { partition: index, ..Default::default() }];
                let topics = vec![OffsetForLeaderTopic { topic: name.into(), partitions }];
                self.error_of(broker, 4, &OffsetForLeaderEpochRequest { replica_id: -1, topics }).await
            }
            4 => {
                let topics = vec![TopicRequest { name: name.into(), partition_indexes: vec![index] }];
                self.error_of(broker, 0, &DescribeProducersRequest { topics }).await
            }
            5 => {
                let partitions = vec![DeleteRecordsPartition { partition_index: index, offset: 0 }];
                let topics = vec![DeleteRecordsTopic { name: name.into(), partitions }];
                self.error_of(broker, 2, &DeleteRecordsRequest { topics, timeout_ms: WAIT_MS }).await
            }
            _ => {
                let topics =
                    Some(vec![DescribableLogDirTopic { topic: name.into(), partitions: vec![index] }]);
                self.request(
                    broker,
                    4,
                    &DescribeLogDirsRequest { topics, ..Default::default() },
                    |_, response| {
                        let mut topics = response.results.iter().flat_map(|dir| &dir.topics);
                        let is_listed = topics.any(|topic| !topic.partitions.is_empty());
                        if is_listed { ErrorCode::None } else { ErrorCode::ReplicaNotAvailable }
                    },
                )
                .await
            }
        }
    }

    async fn change_config(&mut self, witness: Witness, subject: &Subject) -> Option<()> {
        let name = subject.name.as_str();
        let key = "retention.ms";
        let value = (9_000_000 + subject.value).to_string();
        let configs = vec![AlterableConfig {
            name: key.into(),
            config_operation: 0,
            value: Some(value.as_str().into()),
        }];
        let resources = vec![AlterConfigsResource { resource_type: 2, resource_name: name.into(), configs }];
        self.change(witness.broker, 1, &IncrementalAlterConfigsRequest { resources, validate_only: false })
            .await?;
        let configuration_keys = Some(vec![key.into()]);
        let resources = vec![DescribeConfigsResource {
            resource_type: 2,
            resource_name: name.into(),
            configuration_keys,
        }];
        let request = DescribeConfigsRequest { resources, ..Default::default() };
        let shown = self.request(witness.broker, 4, &request, |_, response| {
            Some(response.results[0].configs.first()?.value.as_deref()?.to_owned())
        });
        let shown = shown.await?;
        self.expect_shown(witness, "a config is used at once", shown, Some(value))
    }

    async fn change_acl(&mut self, witness: Witness, subject: &mut Subject) -> Option<()> {
        // Any ACL of the topic with this name.
        let filter = DeleteAclsFilter {
            resource_type_filter: 2,
            resource_name_filter: Some(subject.name.as_str().into()),
            pattern_type_filter: 3,
            principal_filter: None,
            host_filter: None,
            operation: 1,
            permission_type: 1,
        };
        if subject.has_acl {
            self.change(witness.broker, 3, &DeleteAclsRequest { filters: vec![filter.clone()] }).await?;
        } else {
            let creation = AclCreation {
                resource_type: 2,
                resource_name: subject.name.as_str().into(),
                resource_pattern_type: 3,
                principal: "User:reader".into(),
                host: "*".into(),
                operation: 3,
                permission_type: 3,
            };
            self.change(witness.broker, 3, &CreateAclsRequest { creations: vec![creation] }).await?;
        }
        subject.has_acl = !subject.has_acl;
        let request = DescribeAclsRequest {
            resource_type_filter: filter.resource_type_filter,
            resource_name_filter: filter.resource_name_filter,
            pattern_type_filter: filter.pattern_type_filter,
            principal_filter: None,
            host_filter: None,
            operation: filter.operation,
            permission_type: filter.permission_type,
        };
        let shown = self.request(witness.broker, 3, &request, |_, it| !it.resources.is_empty()).await?;
        self.expect_shown(witness, "an ACL is used at once", shown, subject.has_acl)
    }

    async fn change_quota(&mut self, witness: Witness, subject: &Subject) -> Option<()> {
        let name = subject.name.as_str();
        let value = f64::from(1_000 + subject.value);
        let entity = vec![EntityData { entity_type: "user".into(), entity_name: Some(name.into()) }];
        let ops = vec![OpData { key: "producer_byte_rate".into(), value, remove: false }];
        let entries = vec![RequestEntryData { entity, ops }];
        self.change(witness.broker, 1, &AlterClientQuotasRequest { entries, validate_only: false }).await?;
        let components =
            vec![ComponentData { entity_type: "user".into(), match_type: 0, match_: Some(name.into()) }];
        let request = DescribeClientQuotasRequest { components, strict: true };
        let shown =
            self.request(witness.broker, 1, &request, |_, it| Some(it.entries?.first()?.values[0].value));
        let shown = shown.await?;
        self.expect_shown(witness, "a quota is used at once", shown, Some(value))
    }

    async fn change_user(&mut self, witness: Witness, subject: &Subject) -> Option<()> {
        let name = subject.name.as_str();
        let iterations = 4_096 + subject.value;
        let upsertion = ScramCredentialUpsertion {
            name: name.into(),
            mechanism: 1,
            iterations,
            salt: b"salt".to_vec().into(),
            salted_password: vec![7; 32].into(),
        };
        let request = AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions: vec![upsertion] };
        self.change(witness.broker, 0, &request).await?;
        let request =
            DescribeUserScramCredentialsRequest { users: Some(vec![UserName { name: name.into() }]) };
        let shown = self.request(witness.broker, 0, &request, |_, response| {
            Some(response.results.first()?.credential_infos.first()?.iterations)
        });
        let shown = shown.await?;
        self.expect_shown(witness, "a user is used at once", shown, Some(iterations))
    }

    /// Returns `Some` if the broker has acknowledged the change. The next request may use another connection.
    async fn change<'m, Q: Request<'m>>(&mut self, broker: i32, version: i16, request: &Q) -> Option<()> {
        let error = self.error_of(broker, version, request).await?;
        self.switch_link(broker);
        (error == ErrorCode::None).then_some(())
    }

    /// An error of the response, if it has any.
    async fn error_of<'m, Q: Request<'m>>(
        &mut self,
        broker: i32,
        version: i16,
        request: &Q,
    ) -> Option<ErrorCode> {
        let mut worst = 0;
        let read = |_: &mut Self, response: Q::Response<'_>| {
            response.each_error_code(&mut |code| worst = if code == 0 { worst } else { code });
        };
        self.request(broker, version, request, read).await?;
        self.log(format_args!("{:?} at {broker}: {:?}", Q::KEY, notes::code(worst)));
        Some(notes::code(worst))
    }

    fn switch_link(&mut self, broker: i32) {
        let hosts_count = self.links.len() / (1 + SPARE_LINKS_COUNT);
        let other = self.rng.below(1 + SPARE_LINKS_COUNT as u64) as usize * hosts_count + broker as usize;
        self.links.swap(broker as usize, other);
    }

    fn expect_shown<T: PartialEq + Debug>(
        &self,
        witness: Witness,
        what: &'static str,
        shown: T,
        changed: T,
    ) -> Option<()> {
        let now = self.witness(witness.broker).filter(|now| now.run == witness.run)?;
        if now.expired.0 > witness.expired.0 {
            self.mark("a wait for the metadata expires");
        } else {
            assert_eq!(shown, changed, "V1 broker {} lacks its own change: {what}", witness.broker);
            self.mark(what);
        }
        Some(())
    }

    /// `None` unless the broker runs.
    fn witness(&self, broker: i32) -> Option<Witness> {
        let run = self.world().cluster.hosts[broker as usize].node.as_ref()?.run;
        Some(Witness { broker, run, expired: self.expired_waits(broker) })
    }

    /// The broker's expired waits for the metadata, and for new logs.
    pub fn expired_waits(&self, broker: i32) -> (u64, u64) {
        let counts = self.reports(broker).into_iter().map(|report| report.expired);
        counts.fold((0, 0), |sum, it| (sum.0 + it.metadata, sum.1 + it.new_log))
    }

    fn reports(&self, broker: i32) -> Vec<CoreReport> {
        let world = self.world();
        let Some(node) = &world.cluster.hosts[broker as usize].node else { return Vec::new() };
        let reports = (0..=node.shards()).filter_map(|core| match node.look(core, &ReportRequest::Core)? {
            Report::Core(report) => Some(*report),
            _ => None,
        });
        reports.collect()
    }
}
