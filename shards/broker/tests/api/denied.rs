//! Authorization errors, compared with those of Kafka 4.4.0 with its `StandardAuthorizer`.

use std::fmt::Write;

use metadata::access::Acl;
use protocol::client::add_raft_voter::AddRaftVoterRequest;
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use protocol::client::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};
use protocol::client::describe_quorum::{self, DescribeQuorumRequest};
use protocol::client::describe_topic_partitions::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, TopicRequest,
};
use protocol::client::envelope::EnvelopeRequest;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, ReplicaState};
use protocol::client::fetch_snapshot::FetchSnapshotRequest;
use protocol::client::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use protocol::client::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use protocol::client::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use protocol::client::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::client::remove_raft_voter::RemoveRaftVoterRequest;
use protocol::client::vote::VoteRequest;
use protocol::enums::{AclOperation, ResourceType};
use protocol::records::BatchBuilder;
use protocol::wire::Reader;
use protocol::{ApiKey, Offset, Request, Timestamp, Uuid};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::acls::{self, ANYONE, allow, deny};
use sim::rig::clients::{CONTROLLER, PLAIN};

/// The permissions of the client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum May {
    /// Everything is allowed.
    All,
    /// The secret topics, group and transactional id are denied.
    NotSecret,
    /// Cluster operations and creating the topic `unmade` are denied.
    NotCluster,
    /// The denials of `NotSecret` and `NotCluster` both apply.
    Neither,
}

/// Sends a request body and returns the response body. The flag selects the controller listener.
pub type Exchange<'a> = &'a mut dyn FnMut(May, bool, ApiKey, i16, Vec<u8>) -> Vec<u8>;

#[test]
fn authorization_errors_match_kafkas() {
    let mut rig = Rig::node(Shape::default());
    let topic = |name: &'static str| CreatableTopic {
        name: name.into(),
        num_partitions: 2,
        replication_factor: 1,
        ..Default::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic("open"), topic("secret")],
        timeout_ms: 1000,
        validate_only: false,
    };
    assert!(rig.request(7, &request).topics.iter().all(|topic| topic.error_code == 0));
    let mut now = May::All;
    let responses = run(&mut |may, controller, key, version, body| {
        if may != now {
            now = may;
            acls::restart_with(&mut rig, &may.acls());
        }
        let conn = rig.connect(0, if controller { CONTROLLER } else { PLAIN });
        let sent = rig.send_body(conn, key, version, &body);
        let mut wait = || {
            rig.pass(1);
            rig.body(sent)
        };
        (0..1000).find_map(|_| wait()).expect("it is answered")
    });
    let kafkas = include_str!("denied.txt");
    for (ours, kafkas) in responses.lines().zip(kafkas.lines()) {
        assert_eq!(ours, kafkas);
    }
    assert_eq!(responses.lines().count(), kafkas.lines().count());
}

impl May {
    pub fn acls(self) -> Vec<Acl> {
        use ResourceType::{Cluster, Group, Topic, TransactionalId};
        let mut acls = Vec::new();
        for resource in [Topic, Group, TransactionalId] {
            acls.push(allow(ANYONE, AclOperation::All, resource, "*"));
            if matches!(self, Self::NotSecret | Self::Neither) {
                acls.extend(["secret", "hidden"].map(|name| deny(ANYONE, AclOperation::All, resource, name)));
            }
        }
        acls.push(match self {
            Self::All | Self::NotSecret => allow(ANYONE, AclOperation::All, Cluster, acls::CLUSTER),
            Self::NotCluster | Self::Neither => deny(ANYONE, AclOperation::Create, Topic, "unmade"),
        });
        acls
    }
}

const TOPICS: [&str; 3] = ["open", "secret", "hidden"];

/// Records one line per case, with its result.
pub struct Script<'a> {
    exchange: Exchange<'a>,
    pub out: String,
}

impl<'a> Script<'a> {
    pub fn new(exchange: Exchange<'a>) -> Self {
        Self { exchange, out: String::new() }
    }

    /// Sends a request, and records the response after the name of the case.
    pub fn case<'m, Q: Request<'m>>(
        &mut self,
        may: May,
        version: i16,
        request: &Q,
        text: impl FnOnce(Q::Response<'static>) -> String,
    ) {
        self.case_on(false, may, version, request, text);
    }

    fn case_on<'m, Q: Request<'m>>(
        &mut self,
        controller: bool,
        may: May,
        version: i16,
        request: &Q,
        text: impl FnOnce(Q::Response<'static>) -> String,
    ) {
        let mut body = Vec::new();
        request.encode(&mut body, version).expect("the request can be encoded");
        let response: &'static [u8] = (self.exchange)(may, controller, Q::KEY, version, body).leak();
        let response =
            <Q::Response<'static> as protocol::Message<'static>>::decode(&mut Reader::new(response), version);
        let text = text(response.expect("the answer can be decoded"));
        let at = if controller { " controller" } else { "" };
        writeln!(self.out, "{} {version}{at} {may:?}: {text}", Q::KEY.name())
            .expect("a string takes everything");
    }
}

impl Script<'_> {
    fn code<'m, Q: Request<'m>>(
        &mut self,
        may: May,
        request: &Q,
        version: i16,
        code: impl FnOnce(Q::Response<'static>) -> i16,
    ) {
        self.case_on(true, may, version, request, |response| code(response).to_string());
    }
}

/// Runs all cases and returns one line per case.
pub fn run(exchange: Exchange<'_>) -> String {
    let mut script = Script::new(exchange);
    let s = &mut script;
    let named = |names: &[&'static str]| MetadataRequest {
        topics: Some(
            names
                .iter()
                .map(|n| MetadataRequestTopic { name: Some((*n).into()), topic_id: Uuid::ZERO })
                .collect(),
        ),
        allow_auto_topic_creation: false,
        include_cluster_authorized_operations: false,
        include_topic_authorized_operations: true,
    };
    let topics = |response: MetadataResponse<'_>| {
        let mut list: Vec<String> = response
            .topics
            .iter()
            .map(|t| {
                let id = if t.topic_id == Uuid::ZERO { "" } else { "+id" };
                let name = t.name.as_deref().unwrap_or("-");
                format!(
                    "{name}{id}={}/{}/{}",
                    t.error_code,
                    t.partitions.len(),
                    t.topic_authorized_operations
                )
            })
            .collect();
        list.sort_unstable();
        format!("{} cluster {}", list.join(" "), response.cluster_authorized_operations)
    };
    for may in [May::NotSecret, May::NotCluster] {
        s.case(may, 12, &named(&TOPICS), topics);
        s.case(may, 12, &MetadataRequest { topics: None, ..named(&[]) }, topics);
        s.case(
            may,
            8,
            &MetadataRequest { include_cluster_authorized_operations: true, ..named(&[]) },
            topics,
        );
    }
    let make = MetadataRequest { allow_auto_topic_creation: true, ..named(&["unmade"]) };
    s.case(May::NotCluster, 8, &make, topics);
    let mut ids = Vec::new();
    s.case(May::All, 12, &named(&["secret"]), |response| {
        ids.push(response.topics[0].topic_id);
        String::new()
    });
    let secret = ids[0];
    let by_id = MetadataRequest {
        topics: Some(vec![MetadataRequestTopic { name: None, topic_id: secret }]),
        ..named(&[])
    };
    s.case(May::NotSecret, 12, &by_id, topics);

    let described = |response: DescribeTopicPartitionsResponse<'_>| {
        let topic =
            |t: &protocol::client::describe_topic_partitions::DescribeTopicPartitionsResponseTopic<'_>| {
                let id = if t.topic_id == Uuid::ZERO { "" } else { "+id" };
                let name = t.name.as_deref().unwrap_or("-");
                format!(
                    "{name}{id}={}/{}/{}",
                    t.error_code,
                    t.partitions.len(),
                    t.topic_authorized_operations
                )
            };
        response.topics.iter().map(topic).collect::<Vec<_>>().join(" ")
    };
    for names in [&["open", "secret"][..], &["hidden", "open"], &[]] {
        let request = DescribeTopicPartitionsRequest {
            topics: names.iter().map(|name| TopicRequest { name: (*name).into() }).collect(),
            response_partition_limit: 10,
            cursor: None,
        };
        s.case(May::NotSecret, 0, &request, described);
    }

    for may in [May::NotSecret, May::NotCluster] {
        for controller in [false, true] {
            let resource = |kind: i8, name: &'static str| DescribeConfigsResource {
                resource_type: kind,
                resource_name: name.into(),
                configuration_keys: Some(Vec::new()),
            };
            let request = DescribeConfigsRequest {
                resources: vec![
                    resource(2, "secret"),
                    resource(2, "open"),
                    resource(4, "1"),
                    resource(8, "1"),
                    resource(16, "metrics"),
                    resource(32, "secret"),
                ],
                include_synonyms: false,
                include_documentation: false,
            };
            s.case_on(controller, may, 4, &request, |response: DescribeConfigsResponse<'_>| {
                let result = |r: &protocol::client::describe_configs::DescribeConfigsResult<'_>| {
                    let text = r.error_message.as_deref().unwrap_or("-");
                    format!("{}:{}={} {text:?}", r.resource_type, r.resource_name, r.error_code)
                };
                response.results.iter().map(result).collect::<Vec<_>>().join(", ")
            });
            let request = DescribeClusterRequest {
                include_cluster_authorized_operations: true,
                endpoint_type: if controller { 2 } else { 1 },
                include_fenced_brokers: false,
            };
            s.case_on(controller, may, 1, &request, |response: DescribeClusterResponse<'_>| {
                let code = response.error_code;
                let count = response.brokers.len();
                format!("{code} {count} {}", response.cluster_authorized_operations)
            });
        }
    }

    for may in [May::NotSecret, May::NotCluster, May::Neither] {
        let partition = |_: &&str| ListOffsetsPartition { timestamp: -1, ..Default::default() };
        let request = ListOffsetsRequest {
            replica_id: -1,
            topics: TOPICS
                .iter()
                .map(|name| ListOffsetsTopic { name: (*name).into(), partitions: vec![partition(name)] })
                .collect(),
            ..Default::default()
        };
        s.case(may, 9, &request, |response: ListOffsetsResponse<'_>| {
            let topic = |t: &protocol::client::list_offsets::ListOffsetsTopicResponse<'_>| {
                format!("{}={}", t.name, t.partitions[0].error_code)
            };
            response.topics.iter().map(topic).collect::<Vec<_>>().join(" ")
        });
        let request = OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: TOPICS
                .iter()
                .map(|name| OffsetForLeaderTopic {
                    topic: (*name).into(),
                    partitions: vec![OffsetForLeaderPartition {
                        partition: 0,
                        current_leader_epoch: -1,
                        leader_epoch: 0,
                    }],
                })
                .collect(),
        };
        s.case(may, 4, &request, |response: OffsetForLeaderEpochResponse<'_>| {
            let topic = |t: &protocol::client::offset_for_leader_epoch::OffsetForLeaderTopicResult<'_>| {
                format!("{}={}", t.topic, t.partitions[0].error_code)
            };
            response.topics.iter().map(topic).collect::<Vec<_>>().join(" ")
        });
    }

    for (may, id) in [(May::NotSecret, Some("secret")), (May::NotSecret, None), (May::NotCluster, None)] {
        for producer_id in [-1, 5] {
            let request = InitProducerIdRequest {
                transactional_id: id.map(Into::into),
                transaction_timeout_ms: 1000,
                producer_id,
                producer_epoch: -1,
                ..Default::default()
            };
            s.case(may, 4, &request, |response: InitProducerIdResponse| {
                format!("{id:?} {producer_id}: {} {}", response.error_code, response.producer_epoch)
            });
        }
    }

    let share = format!("group:{}:0", Uuid([7; 16]));
    for (may, version, kind, key) in [
        (May::NotSecret, 3, 0, "secret"),
        (May::NotSecret, 6, 0, "secret"),
        (May::NotSecret, 6, 1, "secret"),
        (May::NotCluster, 6, 2, &share),
        (May::NotCluster, 6, 2, "odd"),
        (May::NotCluster, 5, 2, &share),
    ] {
        let request = FindCoordinatorRequest {
            key: if version < 4 { key.into() } else { "".into() },
            key_type: kind,
            coordinator_keys: if version < 4 { Vec::new() } else { vec![key.into()] },
        };
        s.case(may, version, &request, |response: FindCoordinatorResponse<'_>| {
            let one = |c: &protocol::client::find_coordinator::Coordinator<'_>| {
                format!("{}={} {:?} {}", c.key, c.error_code, c.error_message, c.port)
            };
            let all = response.coordinators.iter().map(one).collect::<Vec<_>>().join(" ");
            format!("{kind} {} {:?} {} [{all}]", response.error_code, response.error_message, response.port)
        });
    }

    let produce = |acks: i16, transactional: bool, id: Option<&'static str>| {
        let mut batch = BatchBuilder::new(Offset(0)).transactional(transactional);
        batch.append(Timestamp(-1), None, Some(b"value"), []);
        let records = batch.finish();
        ProduceRequest {
            transactional_id: id.map(Into::into),
            acks,
            timeout_ms: 1000,
            topic_data: TOPICS
                .iter()
                .map(|name| TopicProduceData {
                    name: (*name).into(),
                    topic_id: Uuid::ZERO,
                    partition_data: vec![PartitionProduceData {
                        index: 0,
                        records: Some(records.clone().into()),
                    }],
                })
                .collect(),
        }
    };
    let produced = |response: ProduceResponse<'_>| {
        let mut rows: Vec<String> = response
            .responses
            .iter()
            .flat_map(|t| t.partition_responses.iter().map(|p| format!("{}={}", t.name, p.error_code)))
            .collect();
        rows.sort_unstable();
        rows.join(" ")
    };
    for may in [May::NotSecret, May::NotCluster] {
        s.case(may, 9, &produce(1, false, None), produced);
        s.case(may, 9, &produce(5, false, None), produced);
    }
    s.case(May::NotSecret, 9, &produce(1, true, Some("secret")), produced);

    let fetch = |replica: i32, version: i16| FetchRequest {
        replica_id: if version < 15 { replica } else { -1 },
        replica_state: ReplicaState {
            replica_id: if version < 15 { -1 } else { replica },
            replica_epoch: -1,
        },
        max_bytes: 1 << 20,
        session_id: 0,
        session_epoch: -1,
        topics: TOPICS
            .iter()
            .map(|name| FetchTopic {
                topic: if version < 13 { (*name).into() } else { "".into() },
                topic_id: if version < 13 { Uuid::ZERO } else { secret },
                partitions: vec![FetchPartition { partition_max_bytes: 1 << 20, ..Default::default() }],
            })
            .take(if version < 13 { 3 } else { 1 })
            .collect(),
        ..Default::default()
    };
    let fetched = |response: FetchResponse<'_>| {
        let row = |t: &protocol::client::fetch::FetchableTopicResponse<'_>| {
            format!("{}={}", t.topic, t.partitions[0].error_code)
        };
        let rows = response.responses.iter().map(row).collect::<Vec<_>>().join(" ");
        format!("{} {rows}", response.error_code)
    };
    for may in [May::NotSecret, May::NotCluster] {
        for (replica, version) in [(-1, 12), (-1, 16), (1, 12)] {
            s.case(may, version, &fetch(replica, version), fetched);
        }
    }

    let alter = |kind: i8, name: &'static str, key: &'static str, value: &'static str| AlterConfigsResource {
        resource_type: kind,
        resource_name: name.into(),
        configs: vec![AlterableConfig { name: key.into(), config_operation: 0, value: Some(value.into()) }],
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![alter(8, "1", "root", "INFO"), alter(8, "9", "root", "INFO")],
        validate_only: true,
    };
    s.case(May::NotCluster, 1, &request, |response: IncrementalAlterConfigsResponse<'_>| {
        let row = |r: &protocol::client::incremental_alter_configs::AlterConfigsResourceResponse<'_>| {
            format!("{}:{}={} {:?}", r.resource_type, r.resource_name, r.error_code, r.error_message)
        };
        response.responses.iter().map(row).collect::<Vec<_>>().join(" ")
    });

    // For the quorum APIs on the controller listener, only the top-level error code is compared.
    for may in [May::NotSecret, May::NotCluster] {
        s.code(may, &DescribeQuorumRequest { topics: vec![quorum()] }, 2, |response| response.error_code);
        s.code(may, &VoteRequest { cluster_id: None, voter_id: 1, topics: Vec::new() }, 2, |response| {
            response.error_code
        });
        s.code(may, &EnvelopeRequest::default(), 0, |response| response.error_code);
    }
    s.code(May::NotCluster, &AddRaftVoterRequest::default(), 1, |response| response.error_code);
    s.code(May::NotCluster, &RemoveRaftVoterRequest::default(), 0, |response| response.error_code);
    s.code(May::NotCluster, &FetchRequest::default(), 18, |response| response.error_code);
    s.code(May::NotCluster, &FetchSnapshotRequest::default(), 1, |response| response.error_code);
    script.out
}

fn quorum() -> describe_quorum::RequestTopicData<'static> {
    let partitions = vec![describe_quorum::RequestPartitionData { partition_index: 0 }];
    describe_quorum::RequestTopicData { topic_name: "__cluster_metadata".into(), partitions }
}
