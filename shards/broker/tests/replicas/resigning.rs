//! Leadership handover by replicas that cannot write, have lost their log, or are removed by a reassignment.

use std::sync::Arc;

use broker::messages::ids::PartitionKey;
use broker::messages::mesh::Mesh;
use broker::{CoreId, Event};
use metadata::records::Record;
use metadata::topics::{Partition, directory};
use protocol::client::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, ResponseDirectoryData, ResponsePartitionData,
    ResponseTopicData,
};
use protocol::client::fetch::{FetchRequest, ReplicaState};
use protocol::records::BatchBuilder;
use protocol::{ApiKey, BrokerId, ErrorCode, Offset, PartitionIndex, Uuid};
use sim::assemble::Shape;
use sim::disk::Crash;
use sim::faults::{Kind, Reason};
use sim::rig::Rig;
use sim::rig::records::{feature, partition_in, uuid};
use storage::Disk;

use crate::script::{
    Pair, batches, broker_of, code, delete_records, deleted, fetch, isr, log, produce, proposed, row, send,
    set, write,
};

const NOT_LEADER: Option<i16> = Some(ErrorCode::NotLeaderOrFollower as i16);
const STORAGE_ERROR: Option<i16> = Some(ErrorCode::KafkaStorageError as i16);

fn ids(list: &[i32]) -> Vec<BrokerId> {
    list.iter().copied().map(BrokerId).collect()
}

/// A record for partition 0 with replicas 1 and 2 in this leader epoch, modified by `change`.
pub fn state(epoch: i32, isr: &[i32], leader: i32, change: impl FnOnce(&mut Partition)) -> Record {
    let mut record = partition_in(epoch, 1, 0, &[1, 2], isr, leader);
    if let Record::Partition { partition, .. } = &mut record {
        change(Arc::make_mut(partition));
    }
    record
}

fn own_dir(rig: &Rig) -> Uuid {
    rig.running().identity.dirs[0].id
}

fn acks_1(rig: &mut Rig) -> Option<i16> {
    let sent = send(rig, 0, 1, BatchBuilder::new(Offset(0)), &["v"]);
    code(rig, sent)
}

fn reach(rig: &mut Rig, replica_id: i32, offset: i64) {
    let replica_state = ReplicaState { replica_id, replica_epoch: replica_id.into() };
    row(rig, &FetchRequest { replica_state, ..fetch(offset) });
}

/// Lets time pass, and accepts every AssignReplicasToDirs. Returns the last directory that was reported for
/// partition 0.
pub fn reported(rig: &mut Rig, ms: u64) -> Option<Uuid> {
    let mut last = None;
    for _ in 0..=ms / 10 {
        rig.pass(10);
        for (pending, request) in rig.take_controller_requests() {
            if request.key != ApiKey::AssignReplicasToDirs.code() {
                continue;
            }
            let requested: AssignReplicasToDirsRequest =
                sim::rig::clients::decode(&request.body, request.version);
            let id = requested.directories[0].id;
            let partitions = vec![ResponsePartitionData::default()];
            let topics = vec![ResponseTopicData { topic_id: uuid(1), partitions }];
            let directories = vec![ResponseDirectoryData { id, topics }];
            rig.respond_as_controller(
                pending,
                0,
                &AssignReplicasToDirsResponse { directories, ..Default::default() },
            );
            last = Some(id);
        }
    }
    last
}

/// Broker 1, which leads with broker 2 in sync.
fn leader() -> Rig {
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 1);
    rig.register();
    reported(&mut rig, 50);
    rig
}

#[test]
fn a_leader_that_the_watchdog_suspends_neither_fails_nor_acknowledges_acks_1_until_it_is_reinstated() {
    let mut rig = leader();
    let set_suspended = |rig: &mut Rig, is_suspended| {
        let keys = vec![PartitionKey { topic: uuid(1), partition: PartitionIndex(0) }];
        rig.deliver(
            0,
            Event::Mesh { from: CoreId(1), message: Mesh::SuspendReplicas { keys, is_suspended } },
        );
    };
    rig.hold().appends = true;
    let pending = send(&mut rig, 0, 1, BatchBuilder::new(Offset(0)), &["v"]);
    set_suspended(&mut rig, true);
    rig.release();
    let new = send(&mut rig, 0, 1, BatchBuilder::new(Offset(0)), &["w"]);
    assert_eq!([pending, new].map(|sent| code(&mut rig, sent)), [None; 2]);
    set_suspended(&mut rig, false);
    assert_eq!([pending, new].map(|sent| code(&mut rig, sent)), [Some(0); 2]);
    assert_eq!(acks_1(&mut rig), Some(0));
}

#[test]
fn a_leader_with_a_full_disk_resigns_once_its_follower_has_every_acknowledged_record() {
    let mut rig = leader();
    write(&mut rig, "a");
    rig.fill();
    assert_eq!((acks_1(&mut rig), acks_1(&mut rig)), (STORAGE_ERROR, NOT_LEADER));
    assert_eq!(reported(&mut rig, 300), None);
    reach(&mut rig, 2, 1);
    assert_eq!(reported(&mut rig, 30), Some(directory::LOST));
    rig.apply(&[state(6, &[2], 2, |it| it.directories[0] = directory::LOST)]);
    assert_eq!(reported(&mut rig, 30), Some(own_dir(&rig)));
}

#[test]
fn a_leader_with_a_full_disk_removes_a_lagging_follower_from_the_isr_before_it_resigns() {
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2, 3], 1);
    rig.register();
    reported(&mut rig, 50);
    write(&mut rig, "a b");
    reach(&mut rig, 2, 1);
    reach(&mut rig, 3, 1);
    rig.fill();
    assert_eq!(acks_1(&mut rig), STORAGE_ERROR);
    assert_eq!(reported(&mut rig, 3_000), None, "no follower has both records");
    reach(&mut rig, 3, 2);
    rig.pass(1_000);
    assert_eq!(proposed(&mut rig).expect("a proposal").1, "1@1 3@3");
    assert_eq!(reported(&mut rig, 1_000), None);
    rig.apply(&[isr(&[1, 3])]);
    assert_eq!(reported(&mut rig, 30), Some(directory::LOST));
}

#[test]
fn a_failed_write_does_not_fail_the_produce_before_it() {
    let mut rig = leader();
    let written = produce(&mut rig, 0);
    rig.fill();
    assert_eq!(acks_1(&mut rig), STORAGE_ERROR);
    reach(&mut rig, 2, 1);
    assert_eq!(code(&mut rig, written), Some(0));
}

#[test]
fn an_unwritable_follower_is_truncated_only_after_its_queued_writes() {
    let mut pair = Pair::new(&[]);
    pair.apply(&[isr(&[1])]);
    pair.one.fail_always(Kind::Write, ".probe-0.tmp");
    pair.one.fail_always(Kind::Write, ".probe-1.tmp");
    pair.one.fail_next(Kind::Write, "t-0/00000000000000000000.log", Reason::NoRoom);
    assert_eq!(acks_1(&mut pair.one), STORAGE_ERROR);
    pair.one.hold().appends = true;
    assert_eq!((acks_1(&mut pair.one), acks_1(&mut pair.one)), (None, None));
    pair.elect(2, 6);
    write(&mut pair.two, "a b c d");
    delete_records(&mut pair.two, 3);
    pair.pass(100);
    assert_eq!(pair.one.lines("truncated log fully"), 1);
    pair.one.release();
    pair.one.heal();
    pair.pass(3_000);
    assert_eq!(batches(&log(&pair.one)), "3@6");
}

#[test]
fn a_leader_without_descriptors_resigns_only_to_a_follower_that_has_its_records() {
    let mut rig = leader();
    write(&mut rig, "a");
    rig.fail_always(Kind::NewFile, "");
    rig.fail_next(Kind::Write, "t-0", Reason::NoDescriptor);
    assert_eq!(acks_1(&mut rig), STORAGE_ERROR);
    assert_eq!(reported(&mut rig, 3_000), None);
    reach(&mut rig, 2, 1);
    assert_eq!(reported(&mut rig, 1_100), Some(directory::LOST));
}

#[test]
fn the_last_isr_member_keeps_leading_on_a_full_disk_until_another_replica_is_in_sync() {
    let mut rig = leader();
    rig.apply(&[isr(&[1])]);
    write(&mut rig, "a");
    rig.fill();
    assert_eq!((acks_1(&mut rig), acks_1(&mut rig)), (STORAGE_ERROR, STORAGE_ERROR));
    assert_eq!(reported(&mut rig, 3_000), None);
    assert_eq!(batches(&row(&mut rig, &fetch(0)).records.unwrap_or_default()), "0@5");
    reach(&mut rig, 2, 1);
    rig.apply(&[isr(&[1, 2])]);
    assert_eq!(reported(&mut rig, 30), Some(directory::LOST));
}

/// All replicas have resigned at once, by reporting the log dir `LOST`. Kafka's controller elects no leader
/// in the AssignReplicasToDirs request that restores the real log dir, so a second request is needed.
#[test]
fn a_replica_of_a_leaderless_partition_sends_assign_replicas_to_dirs_twice() {
    let mut rig = leader();
    let dir = own_dir(&rig);
    for named in [directory::LOST, dir] {
        rig.apply(&[state(6, &[1], -1, |it| it.directories[0] = named)]);
        assert_eq!(reported(&mut rig, 30), Some(dir));
    }
    assert_eq!(reported(&mut rig, 2_000), None);
}

/// One metadata update may contain both the replica's assignment to the log dir `LOST` and the assignment
/// back to its real log dir.
#[test]
fn a_replica_that_misses_its_lost_dir_assignment_still_triggers_an_election() {
    let mut rig = leader();
    let dir = own_dir(&rig);
    rig.apply(&[state(5, &[1, 2], 1, |it| it.directories[0] = dir)]);
    rig.apply(&[directory::LOST, dir].map(|named| state(6, &[1], -1, |it| it.directories[0] = named)));
    assert_eq!(reported(&mut rig, 30), Some(dir));
    assert_eq!(reported(&mut rig, 2_000), None);
}

#[test]
fn a_leader_that_cannot_create_its_log_resigns() {
    let mut rig = broker_of(1, Shape::with(&[]), &[1, 2], 0);
    rig.register();
    rig.fill();
    rig.apply(&[state(5, &[1, 2], 1, |_| {})]);
    assert_eq!(reported(&mut rig, 30), Some(directory::LOST));
    rig.apply(&[state(6, &[2], 2, |it| it.directories[0] = directory::LOST)]);
    assert_eq!(reported(&mut rig, 2_000), None);
    rig.heal();
    assert_eq!(reported(&mut rig, 1_100), Some(own_dir(&rig)));
}

#[test]
fn a_leader_with_a_full_disk_exits_if_the_metadata_version_lacks_directory_assignments() {
    let mut rig = broker_of(1, Shape::with(&[("log.dir.failure.timeout.ms", "3000")]), &[1, 2], 1);
    rig.apply(&[feature("metadata.version", 14)]);
    rig.fill();
    assert_eq!(acks_1(&mut rig), STORAGE_ERROR);
    rig.until("the broker exits", |rig| rig.running().fatal.is_some());
}

#[test]
fn a_follower_with_a_full_disk_leaves_the_isr_at_once_and_rejoins_only_when_it_can_write() {
    let mut pair = Pair::new(&[]);
    pair.apply(&[set("min.insync.replicas", "2")]);
    pair.two.fill();
    produce(&mut pair.one, 0);
    pair.pass(100);
    let (pending, members) = proposed(&mut pair.one).expect("a proposal");
    assert_eq!(members, "1@1");
    pair.apply(&[isr(&[1])]);
    pair.one.controller_fails(pending, broker::messages::peer::PeerError::Unreachable);
    // The high watermark equals the follower's log end offset, so a normal fetch would add it back to the
    // ISR.
    pair.pass(5_000);
    assert!(proposed(&mut pair.one).is_none());
    pair.two.heal();
    pair.agree_on("0@5");
    assert_eq!(proposed(&mut pair.one).expect("a proposal").1, "1@1 2@2");
    assert!(pair.two.names("").iter().all(|name| !name.contains("probe")));
}

#[test]
fn delete_records_completes_although_a_follower_has_a_full_disk() {
    let mut pair = Pair::new(&[("replica.fetch.backoff.ms", "100")]);
    write(&mut pair.one, "a b");
    pair.agree_on("0@5 1@5");
    pair.two.fill();
    write(&mut pair.one, "c");
    pair.pass(100);
    pair.apply(&[isr(&[1])]);
    let sent = delete_records(&mut pair.one, 2);
    pair.pass(500);
    assert_eq!(deleted(&mut pair.one, sent), Some((0, 2)));
}

/// Restarts broker 1 without its log. `before` sets the partition's metadata at that time.
fn emptied(is_whole_dir: bool, before: impl FnOnce(&mut Partition)) -> Rig {
    let mut rig = leader();
    rig.apply(&[isr(&[1])]);
    write(&mut rig, "a");
    rig.pass(6_000);
    let dir = own_dir(&rig);
    rig.apply(&[state(6, &[], -1, |it| {
        it.directories = vec![dir, uuid(77)];
        before(it);
    })]);
    rig.close();
    rig.disk().remove_dir_all(&rig.path("t-0")).expect("it is there");
    for name in rig.names("").iter().filter(|name| is_whole_dir && name.ends_with("checkpoint")) {
        rig.disk().remove_file(&rig.path(name)).expect("it is there");
    }
    rig.restart_after(Crash::Process);
    rig.register();
    rig
}

fn has_log(rig: &Rig) -> bool {
    rig.names("").contains(&"t-0".to_owned())
}

#[test]
fn a_last_known_leader_that_lost_its_log_is_offline_until_another_replica_leads() {
    for is_whole_dir in [true, false] {
        let mut rig = emptied(is_whole_dir, |it| it.last_known_elr = ids(&[1]));
        assert_eq!(reported(&mut rig, 500), Some(directory::LOST));
        assert!(!rig.running().logs_open, "it must not be unfenced yet");
        let lost = |it: &mut Partition| it.directories = vec![directory::LOST, uuid(77)];
        rig.apply(&[state(6, &[], -1, lost)]);
        for _ in 0..2 {
            reported(&mut rig, 2_000);
            assert!(rig.running().logs_open && !has_log(&rig));
            rig.restart();
            rig.register();
        }
        rig.apply(&[state(7, &[2], 2, lost)]);
        assert_eq!(reported(&mut rig, 1_100), Some(own_dir(&rig)));
        assert!(has_log(&rig));
    }
}

/// Another log in the log dir would make the next start mistake the lost replica for a new replica.
#[test]
fn a_wiped_log_dir_gets_no_new_log_until_the_controller_has_its_lost_replicas() {
    let others = |rig: &Rig| (1..5).filter(|index| rig.names("").contains(&format!("t-{index}"))).count();
    let mut rig = emptied(true, |it| it.last_known_elr = ids(&[1]));
    rig.apply(&[1, 2, 3, 4].map(|index| partition_in(6, 1, index, &[1, 2], &[2], 2)));
    for _ in 0..2 {
        rig.restart();
        rig.pass(6_000);
        assert_eq!((has_log(&rig), others(&rig), rig.running().logs_open), (false, 0, false));
    }
    rig.apply(&[state(6, &[], -1, |it| it.directories[0] = directory::LOST)]);
    rig.pass(1_100);
    assert_eq!((has_log(&rig), others(&rig), rig.running().logs_open), (false, 4, true));
}

/// The replica had just moved to a log dir that is gone now, and its old copy was not removed yet.
#[test]
fn a_replica_that_lost_its_log_does_not_restore_the_leftover_of_a_log_dir_move() {
    let mut rig = leader();
    write(&mut rig, "a");
    rig.close();
    rig.disk().rename(&rig.path("t-0"), &rig.path(&format!("t-0.{:032x}-delete", 1))).expect("it is there");
    rig.apply(&[state(6, &[1], -1, |it| it.directories[0] = uuid(78))]);
    rig.restart();
    rig.register();
    assert_eq!(reported(&mut rig, 100), Some(directory::LOST));
    rig.apply(&[state(6, &[1], -1, |it| it.directories[0] = directory::LOST)]);
    for _ in 0..2 {
        assert_eq!((reported(&mut rig, 2_000), has_log(&rig)), (None, false));
        rig.restart();
        rig.register();
    }
}

#[test]
fn a_last_known_leader_with_an_empty_partition_directory_reports_its_replica_as_lost() {
    let mut rig = emptied(false, |it| it.last_known_elr = ids(&[1]));
    rig.disk().create_dir(&rig.path("t-0")).expect("it is not there");
    rig.restart();
    rig.register();
    assert_eq!((reported(&mut rig, 100), rig.running().logs_open), (Some(directory::LOST), false));
}

/// Both replicas had a record and are `LOST`, and broker 1 is back without its log. Returns whether it
/// creates one, in order to lead, after `fault` has restarted broker 2.
fn leads_beside(fault: fn(&mut Rig)) -> bool {
    let mut pair = Pair::new(&[]);
    write(&mut pair.one, "a");
    pair.agree_on("0@5");
    pair.disconnect();
    pair.apply(&[state(6, &[], -1, |it| {
        (it.directories, it.elr) = (vec![directory::LOST; 2], ids(&[1, 2]))
    })]);
    restart_emptied(&mut pair.one);
    fault(&mut pair.two);
    pair.one.join();
    pair.two.join();
    pair.pass(5_000);
    has_log(&pair.one)
}

fn restart_emptied(rig: &mut Rig) {
    rig.close();
    rig.disk().remove_dir_all(&rig.path("t-0")).expect("it is there");
    rig.restart_after(Crash::Process);
}

#[test]
fn a_replica_that_lost_its_log_comes_online_if_all_replicas_lost_theirs() {
    assert!(leads_beside(restart_emptied));
}

#[test]
fn a_replica_that_lost_its_log_stays_offline_beside_a_lost_one_that_has_records() {
    assert!(!leads_beside(Rig::restart));
}

/// Offsets would begin at 0 again, below those of the groups and of remote storage.
#[test]
fn a_replica_that_lost_its_log_stays_offline_beside_one_whose_segments_have_expired() {
    assert!(!leads_beside(|rig| {
        rig.close();
        rig.disk().remove_file(&rig.path("t-0/00000000000000000000.log")).expect("it is there");
        rig.disk().write_atomic(&rig.path("t-0/00000000000000000001.log"), &[]).expect("a sound disk");
        rig.restart_after(Crash::Process);
    }));
}

#[test]
fn a_replica_that_lost_its_log_stays_offline_beside_one_whose_log_does_not_open() {
    assert!(!leads_beside(|rig| {
        rig.hold().jobs = true;
        rig.restart_unready();
    }));
}

#[test]
fn a_replica_that_lost_its_log_stays_offline_beside_a_broker_that_does_not_respond() {
    let mut rig = emptied(true, |it| (it.directories, it.elr) = (vec![directory::LOST; 2], ids(&[1, 2])));
    assert_eq!((reported(&mut rig, 5_000), has_log(&rig)), (None, false));
}

#[test]
fn an_elr_member_that_lost_its_log_stays_offline_until_it_rejoins_the_isr() {
    let mut rig = emptied(false, |it| (it.leader, it.isr, it.elr) = (BrokerId(2), ids(&[2]), ids(&[1])));
    assert_eq!(reported(&mut rig, 100), Some(directory::LOST));
    rig.apply(&[state(6, &[2], 2, |it| (it.directories[0], it.elr) = (directory::LOST, ids(&[1])))]);
    assert_eq!((reported(&mut rig, 2_000), has_log(&rig)), (None, true));
    rig.apply(&[state(6, &[1, 2], 2, |it| it.directories[0] = directory::LOST)]);
    assert_eq!(reported(&mut rig, 30), Some(own_dir(&rig)));
}

#[test]
fn a_replica_that_is_added_again_does_not_reuse_its_stray_directory() {
    let mut rig = leader();
    write(&mut rig, "a");
    rig.close();
    rig.disk().rename(&rig.path("t-0"), &rig.path(&format!("t-0.{:032x}-stray", 1))).expect("it is there");
    rig.apply(&[partition_in(6, 1, 0, &[2], &[2], 2)]);
    rig.restart();
    rig.apply(&[state(6, &[2], 2, |it| it.adding = ids(&[1]))]);
    assert_eq!((has_log(&rig), &*batches(&log(&rig))), (true, ""));
}

/// The directory may belong to a deleted topic with the same name and leader epochs.
#[test]
fn a_follower_does_not_adopt_a_directory_without_a_topic_id() {
    let mut rig = leader();
    write(&mut rig, "a");
    rig.apply(&[state(6, &[2], 2, |_| {})]);
    rig.write("t-0/partition.metadata", b"");
    rig.restart();
    assert_eq!(batches(&log(&rig)), "");
    assert!(rig.names("").iter().any(|name| name.ends_with("-stray")));
}

/// The only in-sync replica moves from broker 1 to broker 2, after two records.
fn moving(change: fn(&mut Partition)) -> Rig {
    let mut rig = broker_of(1, Shape::with(&[]), &[1], 1);
    write(&mut rig, "a b");
    let reassigned = state(5, &[1], 1, |it| {
        it.adding = ids(&[2]);
        it.removing = ids(&[1]);
        change(it);
    });
    rig.apply(&[set("min.insync.replicas", "2"), reassigned]);
    rig
}

fn add_lagging_replica(partition: &mut Partition) {
    partition.replicas = ids(&[1, 2, 3]);
    partition.directories.resize(3, directory::MIGRATING);
}

#[test]
fn the_move_of_a_sole_replica_keeps_acks_all_working_unless_an_elr_is_possible() {
    let acks_all = |change: fn(&mut Partition)| {
        let mut rig = moving(change);
        let sent = send(&mut rig, 0, -1, BatchBuilder::new(Offset(0)), &["v"]);
        code(&mut rig, sent)
    };
    let rejected = Some(ErrorCode::NotEnoughReplicas.code());
    assert_eq!(acks_all(|_| {}), Some(0));
    assert_eq!(acks_all(add_lagging_replica), rejected);
    assert_eq!(acks_all(|it| it.elr = ids(&[2])), rejected);
    assert_eq!(acks_all(|it| it.removing = ids(&[2])), rejected);
}

#[test]
fn a_reassignment_removes_the_leader_only_when_the_new_one_has_every_acks_1_record() {
    let mut rig = moving(add_lagging_replica);
    write(&mut rig, "c d");
    reach(&mut rig, 2, 2);
    assert!(proposed(&mut rig).is_none(), "the high watermark says nothing below min.insync.replicas");
    write(&mut rig, "e");
    reach(&mut rig, 2, 4);
    assert_eq!((proposed(&mut rig).is_none(), acks_1(&mut rig)), (true, NOT_LEADER));
    reach(&mut rig, 2, 5);
    assert_eq!(proposed(&mut rig).expect("a proposal").1, "1@1 2@2");
    rig.pass(5_000);
    assert_eq!(acks_1(&mut rig), NOT_LEADER);
}

#[test]
fn acks_1_produce_resumes_when_the_new_replica_stalls_during_a_leader_handover() {
    let mut rig = moving(add_lagging_replica);
    reach(&mut rig, 2, 0);
    write(&mut rig, "c");
    reach(&mut rig, 2, 2);
    assert_eq!(acks_1(&mut rig), NOT_LEADER);
    rig.pass(2_000);
    assert_eq!((acks_1(&mut rig), proposed(&mut rig).is_none()), (Some(0), true));
}
