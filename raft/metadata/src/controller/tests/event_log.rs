//! The log messages of the active controller.

use super::administration::changes;
use super::*;

impl Script {
    /// Commits the pending records and returns the log messages. Topic ids are random.
    fn logged(&mut self) -> String {
        self.committed();
        let line = |event: LogEvent| {
            let shown = |(name, value): &(&str, String)| match *name {
                "topic.id" => format!(" {name}=({} characters)", value.len()),
                _ => format!(" {name}={value}"),
            };
            format!("{}:{}\n", event.message, event.fields.iter().map(shown).collect::<String>())
        };
        self.events.drain(..).map(line).collect()
    }

    fn reassign_to(&mut self, replicas: Option<Vec<i32>>) -> &mut Self {
        let partitions = vec![ReassignablePartition { partition_index: 0, replicas }];
        let topics = vec![ReassignableTopic { name: "t".into(), partitions }];
        let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
        self.request(0, Request::AlterPartitionReassignments(&request))
    }

    fn propose_isr(&mut self, new_isr: Vec<i32>) -> &mut Self {
        let topic = Arc::clone(self.controller.state().unwrap().topic_named("t").unwrap());
        let now = topic.partitions.values().next().unwrap();
        let leader_epoch = now.leader_epoch.0;
        let partition_epoch = now.partition_epoch;
        let partitions =
            vec![RequestPartitionData { leader_epoch, partition_epoch, new_isr, ..Default::default() }];
        let request = AlterPartitionRequest {
            broker_id: now.leader.0,
            broker_epoch: self.broker(now.leader.0).epoch.0,
            topics: vec![RequestTopicData { topic_id: topic.id, partitions }],
        };
        self.request(2, Request::AlterPartition(&request))
    }
}

/// Three brokers, and the partition t-0 on brokers 2 and 3.
fn replicated() -> Script {
    let mut s = Script::with_brokers(3);
    let replicas = CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![2, 3] };
    s.create(&[CreatableTopic { assignments: vec![replicas], ..topic("t", -1, -1) }]).logged();
    s
}

#[test]
fn topic_creation_growth_and_deletion_are_logged_once_committed() {
    let mut s = replicated();
    s.is_own = false;
    let configs = vec![CreatableTopicConfig { name: "retention.ms".into(), value: Some("5".into()) }];
    s.create(&[CreatableTopic { configs, ..topic("a", 3, 2) }, topic("b", 1, 1), topic("t", 1, 1)]);
    let grow = |name: &'static str| CreatePartitionsTopic { name: name.into(), count: 5, assignments: None };
    let request =
        CreatePartitionsRequest { topics: vec![grow("a"), grow("b")], timeout_ms: 1, validate_only: false };
    s.request(3, Request::CreatePartitions(&request));
    let request = DeleteTopicsRequest { topic_names: vec!["a".into()], timeout_ms: 1, ..Default::default() };
    s.request(5, Request::DeleteTopics(&request));
    assert_eq!(s.events, []);
    expect![[r#"
        created topic: topic=a topic.id=(22 characters) partitions=3 replication.factor=2 reason=CreateTopics principal=User:a client.id=c
        set config: topic=a key=retention.ms value=5 reason=CreateTopics principal=User:a client.id=c
        created topic: topic=b topic.id=(22 characters) partitions=1 replication.factor=1 reason=CreateTopics principal=User:a client.id=c
        created partitions: topic=a topic.id=(22 characters) from=3 partitions=2 replication.factor=2 reason=CreatePartitions principal=User:a client.id=c
        created partitions: topic=b topic.id=(22 characters) from=1 partitions=4 replication.factor=1 reason=CreatePartitions principal=User:a client.id=c
        deleted topic: topic=a topic.id=(22 characters) partitions=5 reason=DeleteTopics principal=User:a client.id=c
    "#]].assert_eq(&s.logged());
}

#[test]
fn config_changes_are_logged_without_sensitive_or_unknown_values() {
    let mut s = replicated();
    let secrets = [
        ("listener.name.l.ssl.key.password", 0, Some("hunter2")),
        ("listener.name.l.plain.sasl.jaas.config", 0, Some("hunter2")),
        ("plugin.token", 0, Some("hunter2")),
    ];
    s.alter(vec![
        changes(2, "t", &[("retention.ms", 0, Some("1000"))]),
        changes(4, "", &[("log.retention.ms", 0, Some("7"))]),
        changes(4, "2", &secrets),
        changes(32, "g", &[("consumer.session.timeout.ms", 0, Some("50000"))]),
    ]);
    s.alter(vec![changes(2, "t", &[("retention.ms", 1, None)])]);
    let entity = vec![EntityData { entity_type: "user".into(), entity_name: Some("u".into()) }];
    let ops = vec![OpData { key: "producer_byte_rate".into(), value: 9.0, remove: false }];
    let request =
        AlterClientQuotasRequest { entries: vec![RequestEntryData { entity, ops }], validate_only: false };
    s.request(1, Request::AlterClientQuotas(&request));
    expect![[r#"
        set config: topic=t key=retention.ms value=1000 reason=IncrementalAlterConfigs
        set config: broker=<default> key=log.retention.ms value=7 reason=IncrementalAlterConfigs
        set config: broker=2 key=listener.name.l.ssl.key.password value=[hidden] reason=IncrementalAlterConfigs
        set config: broker=2 key=listener.name.l.plain.sasl.jaas.config value=[hidden] reason=IncrementalAlterConfigs
        set config: broker=2 key=plugin.token value=[hidden] reason=IncrementalAlterConfigs
        set config: group=g key=consumer.session.timeout.ms value=50000 reason=IncrementalAlterConfigs
        deleted config: topic=t key=retention.ms reason=IncrementalAlterConfigs
        set client quota: entity=user=u key=producer_byte_rate value=9 reason=AlterClientQuotas
    "#]].assert_eq(&s.logged());
}

#[test]
fn fencing_registration_and_elections_are_logged_with_their_reasons() {
    let mut s = replicated();
    assert!(s.register(4, 4, -1).logged().starts_with("registered new broker: broker=4 epoch="));
    s.wait(5_000).heartbeat(1, |_| {}).heartbeat(3, |_| {}).committed().wait(5_000);
    s.register(2, 9, -1).heartbeat(2, |_| {}).propose_isr(vec![3, 2]);
    s.heartbeat(3, |r| r.want_shut_down = true);
    let epoch = s.broker(2).epoch;
    s.event(Event::BrokerGone { id: BrokerId(2), epoch });
    s.register(2, 10, epoch.0).heartbeat(2, |_| {});
    s.request(0, Request::UnregisterBroker(&UnregisterBrokerRequest { broker_id: 3 }));
    expect![[r#"
        partition leader changed: partition=t-0 leader=3 leader.epoch=1 isr=3 previous.leader=2 previous.isr=2,3 election=clean reason=broker session timed out broker=2
        fenced broker: broker=2 epoch=9 partitions=1 reason=broker session timed out
        registered broker: broker=2 epoch=20 partitions=0 incarnation=CQkJCQkJCQkJCQkJCQkJCQ listeners=L://h:9092 reason=restart after an unclean shutdown
        unfenced broker: broker=2 epoch=20 partitions=0 reason=broker is ready
        partition ISR changed: partition=t-0 leader=3 leader.epoch=1 isr=3,2 previous.isr=3 reason=AlterPartition from the leader broker=3
        broker began controlled shutdown: broker=3 epoch=11 partitions=1 reason=controlled shutdown
        partition leader changed: partition=t-0 leader=2 leader.epoch=2 isr=2 previous.leader=3 previous.isr=3,2 election=clean reason=controlled shutdown broker=3
        partition leader changed: partition=t-0 leader=-1 leader.epoch=3 isr= elr=2 previous.leader=2 previous.isr=2 election=none reason=broker process has exited broker=2
        fenced broker: broker=2 epoch=20 partitions=1 reason=broker process has exited
        registered broker: broker=2 epoch=27 partitions=0 incarnation=CgoKCgoKCgoKCgoKCgoKCg listeners=L://h:9092 reason=restart after a clean shutdown
        unfenced broker: broker=2 epoch=27 partitions=1 reason=broker is ready
        partition leader changed: partition=t-0 leader=2 leader.epoch=4 isr=2 previous.leader=-1 previous.isr= election=elr reason=broker is ready broker=2
        unregistered broker: broker=3 epoch=11 partitions=0 reason=UnregisterBroker
    "#]].assert_eq(&s.logged());
}

#[test]
fn reassignment_start_cancellation_and_completion_are_logged() {
    let mut s = replicated();
    s.reassign_to(Some(vec![1, 3]))
        .reassign_to(None)
        .reassign_to(Some(vec![1, 3]))
        .propose_isr(vec![2, 3, 1]);
    expect![[r#"
        started partition reassignment: partition=t-0 leader=2 leader.epoch=0 isr=2,3 replicas=1,3,2 previous.replicas=2,3 adding=1 removing=2 reason=AlterPartitionReassignments
        cancelled partition reassignment: partition=t-0 leader=2 leader.epoch=1 isr=2,3 replicas=3,2 previous.replicas=1,3,2 reason=AlterPartitionReassignments
        started partition reassignment: partition=t-0 leader=2 leader.epoch=1 isr=2,3 replicas=1,3,2 previous.replicas=3,2 adding=1 removing=2 reason=AlterPartitionReassignments
        completed partition reassignment: partition=t-0 leader=1 leader.epoch=2 isr=3,1 replicas=1,3 previous.replicas=1,3,2 reason=AlterPartition from the leader broker=2
        partition leader changed: partition=t-0 leader=1 leader.epoch=2 isr=3,1 previous.leader=2 previous.isr=2,3 election=clean reason=AlterPartition from the leader broker=2
    "#]].assert_eq(&s.logged());
}

#[test]
fn the_election_that_completes_a_removal_is_logged_as_clean() {
    let mut s = replicated();
    let logged = s.propose_isr(vec![2]).reassign_to(Some(vec![3])).propose_isr(vec![2, 3]).logged();
    assert!(logged.contains("completed partition reassignment: partition=t-0 leader=3"), "{logged}");
    assert!(!logged.contains("election=unclean"), "{logged}");
}

#[test]
fn cancelling_a_reassignment_with_only_added_replicas_in_sync_is_logged_as_unclean() {
    for (fenced, leader) in [(None, 1), (Some(1), -1)] {
        let mut s = Script::with_brokers(3);
        let replicas = CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![1] };
        s.create(&[CreatableTopic { assignments: vec![replicas], ..topic("t", -1, -1) }]);
        s.alter(vec![changes(2, "t", &[("unclean.leader.election.enable", 0, Some("true"))])]);
        s.reassign_to(Some(vec![2, 3])).propose_isr(vec![1, 2]).heartbeat(1, |r| r.want_fence = true);
        if fenced.is_none() {
            s.heartbeat(1, |_| {});
        }
        s.logged();
        let logged = s.reassign_to(None).logged();
        assert!(logged.contains(&format!("leader changed: partition=t-0 leader={leader} ")), "{logged}");
        assert!(logged.contains("previous.isr=2 election=unclean"), "{logged}");
    }
}

/// A Kafka controller keeps a last known leader that is no longer a replica.
#[test]
fn elect_leaders_fails_if_it_would_only_drop_a_stale_last_known_leader() {
    let mut s = replicated();
    s.heartbeat(3, |r| r.want_fence = true).heartbeat(2, |r| r.want_fence = true).committed();
    let id = s.log.image().topic_named("t").unwrap().id;
    let mut change = PartitionChange::of(id, protocol::PartitionIndex(0));
    change.last_known_elr = Some(vec![BrokerId(1)]);
    s.log.apply(&Record::PartitionChange(Box::new(change))).unwrap();
    s.event(Event::Resigned);
    s.elected().committed().effects.clear();
    for election_type in [1, 0] {
        let topic_partitions = Some(vec![TopicPartitions { topic: "t".into(), partitions: vec![0] }]);
        let request = ElectLeadersRequest { election_type, topic_partitions, timeout_ms: 1000 };
        s.request(2, Request::ElectLeaders(&request));
    }
    let codes = s.committed().effects.iter().filter_map(|effect| match effect {
        Effect::Respond { response: Response::ElectLeaders(response), .. } => {
            Some(response.replica_election_results[0].partition_result[0].error_code)
        }
        _ => None,
    });
    let expected = [ErrorCode::EligibleLeadersNotAvailable, ErrorCode::PreferredLeaderNotAvailable];
    assert_eq!(Vec::from_iter(codes), expected.map(ErrorCode::code));
}

#[test]
fn fencing_a_broker_of_100_000_partitions_logs_a_bounded_number_of_messages() {
    let mut s = Script::with_brokers(2);
    for name in ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"] {
        s.create(&[topic(name, 9_092, 2)]).logged();
    }
    s.heartbeat(2, |r| r.want_fence = true);
    let logged = s.logged();
    assert_eq!(logged.lines().count(), 1_001);
    assert!(logged.ends_with("partitions=100012 reason=broker requested fencing\n"));
    s.event(Event::Resigned);
    expect![[r#"
        suppressed controller log messages: event=partition ISR changed suppressed=49506 reason=broker requested fencing
        suppressed controller log messages: event=partition leader changed suppressed=49506 reason=broker requested fencing
    "#]].assert_eq(&s.logged());
}

#[test]
fn suppressed_messages_are_summarised_when_their_minute_ends() {
    let mut s = replicated();
    for _ in 0..600 {
        s.alter(vec![changes(2, "t", &[("retention.ms", 0, Some("1"))])]);
        s.alter(vec![changes(2, "t", &[("retention.ms", 1, None)])]);
    }
    assert_eq!(s.logged().lines().count(), 1_000);
    assert!(
        s.wait(60_000).logged().contains("event=set config suppressed=100 reason=IncrementalAlterConfigs")
    );
    assert!(
        s.alter(vec![changes(2, "t", &[("retention.ms", 0, Some("1"))])]).logged().starts_with("set config")
    );
}

#[test]
fn heartbeats_log_nothing_and_a_resignation_marks_uncommitted_changes() {
    let mut s = replicated();
    assert_eq!(s.wait(1_000).heartbeat(2, |_| {}).logged(), "");
    s.create(&[topic("u", 1, 1)]).event(Event::Resigned);
    assert!(s.logged().ends_with("reason=CreateTopics committed=unknown\n"));
}
