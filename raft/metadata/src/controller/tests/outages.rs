//! Leader election when brokers restart with different log dirs, and records that Kafka has to be able to
//! replay.

use super::administration::changes;
use super::*;
use crate::topics::{Partition, directory};
use protocol::client::assign_replicas_to_dirs::RequestTopicData;

/// A partition on two brokers, both of which have to be in sync.
fn pair() -> Script {
    let mut s = Script::with_brokers(2);
    let replicas = CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![1, 2] };
    s.create(&[CreatableTopic { assignments: vec![replicas], ..topic("t", -1, -1) }]);
    s.alter(vec![changes(2, "t", &[("min.insync.replicas", 0, Some("2"))])]).committed();
    s
}

/// Both brokers have stopped cleanly, and broker 1 registers with these log dirs; the partition was in dir
/// 101.
fn restarted_with(dirs: &[u8]) -> Script {
    let mut s = pair();
    for id in [1, 2] {
        s.heartbeat(id, |r| (r.want_fence, r.want_shut_down) = (true, true));
    }
    let epoch = s.broker(1).epoch.0;
    s.register_with(1, 9, epoch, dirs).committed();
    s
}

fn partition(s: &Script) -> &Partition {
    s.controller.state().unwrap().topic_named("t").unwrap().partitions.values().next().unwrap()
}

/// Sends AssignReplicasToDirs for the topic's first partition.
fn place(s: &mut Script, topic: &str, broker_id: i32, dir: u8) {
    assign(s, topic, broker_id, Uuid([dir; 16]));
}

fn assign(s: &mut Script, topic: &str, broker_id: i32, id: Uuid) {
    let topic_id = s.controller.state().unwrap().topic_named(topic).unwrap().id;
    let topics = vec![RequestTopicData { topic_id, partitions: vec![Default::default()] }];
    let directories = vec![RequestDirectoryData { id, topics }];
    let broker_epoch = s.broker(broker_id).epoch.0;
    let request = AssignReplicasToDirsRequest { broker_id, broker_epoch, directories };
    s.request(0, Request::AssignReplicasToDirs(&request));
}

#[test]
fn removing_a_log_dir_drops_only_its_replicas_from_the_elr() {
    let mut s = restarted_with(&[101, 50]);
    s.heartbeat(1, |_| {}).create(&[topic("elsewhere", 1, 1)]);
    place(&mut s, "elsewhere", 1, 50);
    s.heartbeat(1, |r| (r.want_fence, r.want_shut_down) = (true, true));
    let epoch = s.broker(1).epoch.0;
    s.register_with(1, 10, epoch, &[101]).committed();
    let elsewhere = s.controller.state().unwrap().topic_named("elsewhere").unwrap();
    assert!(elsewhere.partitions.values().all(|p| p.elr.is_empty()));
    assert_eq!(partition(&s).elr, [BrokerId(1), BrokerId(2)]);
}

#[test]
fn a_removed_log_dir_counts_as_an_unclean_shutdown() {
    assert_eq!(partition(&restarted_with(&[101, 50])).elr, [BrokerId(1), BrokerId(2)]);
    assert_eq!(partition(&restarted_with(&[50])).elr, [BrokerId(2)]);
}

#[test]
fn a_heartbeat_does_not_elect_replicas_in_its_offline_log_dirs() {
    let mut s = restarted_with(&[101, 50]);
    for _ in 0..2 {
        s.heartbeat(1, |r| r.offline_log_dirs = vec![Uuid([101; 16])]);
    }
    assert_eq!((s.broker(1).fenced, partition(&s).leader), (false, BrokerId::NONE));
}

#[test]
fn metadata_log_stalls_extend_a_broker_session_only_by_their_duration() {
    let mut s = pair();
    for _ in 0..3 {
        assert!(!s.broker(2).fenced);
        s.wait(4_000).heartbeat(1, |_| {}).wait(1_500).committed();
    }
    assert!(s.broker(2).fenced);
}

#[test]
fn a_partition_is_reassigned_once_in_a_request() {
    let mut s = pair();
    let to = |replicas| ReassignablePartition { partition_index: 0, replicas: Some(replicas) };
    let topics = vec![ReassignableTopic { name: "t".into(), partitions: vec![to(vec![1]), to(vec![2, 1])] }];
    let request = AlterPartitionReassignmentsRequest { topics, ..Default::default() };
    s.request(0, Request::AlterPartitionReassignments(&request));
    assert_eq!(partition(&s).replicas, [BrokerId(1)]);
}

#[test]
fn a_migrating_partition_keeps_one_directory_per_replica() {
    let old = Partition { directories: vec![directory::MIGRATING; 2], ..partition(&pair()).clone() };
    let replicas = Some([1, 2, 3].map(BrokerId).to_vec());
    let change = PartitionChange { replicas, ..PartitionChange::of(Uuid::ZERO, protocol::PartitionIndex(0)) };
    assert_eq!(old.merge(&change).directories, [directory::MIGRATING; 3]);
}

#[test]
fn the_last_leader_is_not_elected_with_an_empty_disk() {
    let mut s = restarted_with(&[101]);
    s.wait(10_000).register(1, 10, -1).register_with(2, 11, -1, &[60]).committed();
    assert_eq!((&partition(&s).elr[..], &partition(&s).last_known_elr[..]), (&[][..], &[BrokerId(2)][..]));
    s.heartbeat(2, |_| {});
    place(&mut s, "t", 2, 60);
    s.heartbeat(1, |_| {});
    assert_eq!((partition(&s).directories[1], partition(&s).leader), (Uuid([60; 16]), BrokerId::NONE));
}

#[test]
fn the_last_leader_is_elected_when_every_replica_got_a_new_disk() {
    let mut s = restarted_with(&[101]);
    s.wait(10_000).register_with(1, 10, -1, &[50]).register_with(2, 11, -1, &[60]).committed();
    for id in [1, 2] {
        assign(&mut s, "t", id, directory::LOST);
        s.heartbeat(id, |_| {});
    }
    assert_eq!(
        (partition(&s).leader, &partition(&s).last_known_elr[..]),
        (BrokerId::NONE, &[BrokerId(2)][..])
    );
    place(&mut s, "t", 2, 60);
    assert_eq!(partition(&s).leader, BrokerId(2));
}

/// Both disks fill up at once, and broker 2 is killed before it has reverted its `LOST` assignment.
#[test]
fn the_last_leader_is_elected_once_its_replica_is_reassigned_from_lost_to_a_log_dir() {
    let mut s = pair();
    assign(&mut s, "t", 1, directory::LOST);
    assert_eq!((partition(&s).leader, &partition(&s).isr[..]), (BrokerId(2), &[BrokerId(2)][..]));
    assign(&mut s, "t", 2, directory::LOST);
    s.committed().wait(10_000).register(1, 10, -1).register_with(2, 11, -1, &[102]).committed();
    s.heartbeat(2, |_| {});
    assert_eq!(partition(&s).leader, BrokerId::NONE);
    place(&mut s, "t", 2, 102);
    assert_eq!(partition(&s).leader, BrokerId(2));
}

#[test]
fn reassignment_validates_replicas_before_it_rejects_a_replication_factor_change() {
    let mut s = pair();
    for (replicas, code) in [(vec![1, 2, 7], 39), (vec![], 39), (vec![1], 38), (vec![2, 1], 0)] {
        let partitions = vec![ReassignablePartition { partition_index: 0, replicas: Some(replicas) }];
        let request = AlterPartitionReassignmentsRequest {
            topics: vec![ReassignableTopic { name: "t".into(), partitions }],
            allow_replication_factor_change: false,
            ..Default::default()
        };
        s.request(1, Request::AlterPartitionReassignments(&request)).committed();
        let Some(Effect::Respond { response: Response::AlterPartitionReassignments(response), .. }) =
            s.effects.pop()
        else {
            panic!("no response");
        };
        assert_eq!(response.responses[0].partitions[0].error_code, code);
        assert!(!response.allow_replication_factor_change);
    }
}
