//! A test coordinator on its own core, which reaches its partition only as an internal caller.

use metadata::records::Resource;
use protocol::client::produce::ProduceResponse;
use protocol::{ErrorCode, Uuid};
use sim::faults::Kind;
use sim::rig::Rig;
use sim::rig::clients::Sent;
use sim::rig::records::{config, partition_in, uuid};

const TOPIC: u8 = 1;

/// Two cores with a partition each.
fn two_cores() -> Rig {
    let mut rig = Rig::shards(&[]);
    rig.restart_with(2);
    rig.topic("t", TOPIC, 2);
    for index in [0, 1] {
        add(&mut rig, index, 0);
    }
    rig
}

/// Sends a number to a partition's coordinator. Returns its offset, the error, or `-` while pending.
fn add(rig: &mut Rig, index: i32, number: u64) -> String {
    let sent = rig.coordinate(topic(), index, number);
    outcome_of(rig, sent)
}

fn topic() -> Uuid {
    uuid(TOPIC)
}

fn outcome_of(rig: &mut Rig, sent: Sent<ProduceResponse<'static>>) -> String {
    let Some(response) = rig.take_response(sent) else { return "-".to_owned() };
    let row = &response.responses[0].partition_responses[0];
    match ErrorCode::try_from(row.error_code).expect("a known error") {
        ErrorCode::None => row.base_offset.to_string(),
        error => format!("{error:?}"),
    }
}

/// A coordinator's numbers, if it is loaded.
fn kept(rig: &Rig, index: i32) -> Option<Vec<u64>> {
    rig.running()
        .coordinator_host()
        .numbers(topic(), index)
        .map(|numbers| numbers.values().copied().collect())
}

/// Changes the leader of both partitions.
fn lead(rig: &mut Rig, leader: i32, epoch: i32) {
    rig.apply(&[0, 1].map(|index| partition_in(epoch, TOPIC, index, &[1, 2], &[leader], leader)));
}

#[test]
fn a_response_waits_until_its_record_is_committed() {
    let mut rig = two_cores();
    for index in [0, 1] {
        rig.hold().appends = true;
        let waiting = [7, 8].map(|number| rig.coordinate(topic(), index, number));
        assert_eq!(waiting.map(|sent| outcome_of(&mut rig, sent)), ["-", "-"]);
        assert_eq!(kept(&rig, index), Some(vec![]), "they are not committed yet");
        rig.release();
        assert_eq!(waiting.map(|sent| outcome_of(&mut rig, sent)), ["0", "1"]);
        assert_eq!(kept(&rig, index), Some(vec![7, 8]));
    }
}

#[test]
fn a_record_is_committed_after_the_sync_that_its_topic_requires() {
    let mut rig = two_cores();
    rig.apply(&[config(Resource::topic("t"), "flush.messages", "2")]);
    // The first sync is a job, as the file's name has to be made durable too.
    let first = [5, 6].map(|number| rig.coordinate(topic(), 0, number));
    rig.pass(100);
    assert_eq!(first.map(|sent| outcome_of(&mut rig, sent)), ["0", "1"]);
    rig.hold().syncs = true;
    let waiting = [7, 8, 9].map(|number| rig.coordinate(topic(), 0, number));
    assert_eq!(waiting.map(|sent| outcome_of(&mut rig, sent)), ["2", "-", "-"], "one may be lost");
    rig.release();
    assert_eq!([waiting[1], waiting[2]].map(|sent| outcome_of(&mut rig, sent)), ["3", "4"]);
}

#[test]
fn a_failed_write_rolls_back_later_appends() {
    let mut rig = two_cores();
    assert_eq!(add(&mut rig, 0, 7), "0");
    rig.hold().appends = true;
    let waiting = [8, 9].map(|number| rig.coordinate(topic(), 0, number));
    let other = rig.coordinate(topic(), 1, 10);
    rig.fail_always(Kind::Write, "t-0");
    rig.release();
    assert_eq!(waiting.map(|sent| outcome_of(&mut rig, sent)), ["NotLeaderOrFollower"; 2]);
    assert_eq!(outcome_of(&mut rig, other), "0");
    rig.heal();
    assert_eq!(add(&mut rig, 0, 11), "1", "the failed appends left no trace");
    assert_eq!((kept(&rig, 0), kept(&rig, 1)), (Some(vec![7, 11]), Some(vec![10])));
}

#[test]
fn a_coordinator_unloads_with_its_partition_and_reloads_from_the_log() {
    let mut rig = two_cores();
    let numbers: Vec<u64> = (1..2_000).collect();
    for number in &numbers {
        assert_eq!(add(&mut rig, 0, *number), (number - 1).to_string());
    }
    rig.hold().appends = true;
    let waiting = rig.coordinate(topic(), 0, 2_000);
    lead(&mut rig, 2, 6);
    assert_eq!(outcome_of(&mut rig, waiting), "NotEnoughReplicasAfterAppend", "the next leader decides");
    assert_eq!((kept(&rig, 0), kept(&rig, 1)), (None, None));
    assert_eq!(add(&mut rig, 0, 2_001), "NotLeaderOrFollower");
    // The write was already in flight, so the record is in the log when this broker leads again.
    lead(&mut rig, 1, 7);
    assert_eq!(kept(&rig, 0), None, "what the log ends with is not committed");
    rig.release();
    let all = || (1..=2_000).collect::<Vec<u64>>();
    assert_eq!((kept(&rig, 0), kept(&rig, 1)), (Some(all()), Some(vec![])));
    assert_eq!(add(&mut rig, 0, 2_001), "2000");
}

#[test]
fn a_coordinator_reloads_with_any_shard_count() {
    let mut rig = two_cores();
    for (number, shards) in (1..).zip([1, 3, 2, 8]) {
        for index in [0, 1] {
            assert_eq!(add(&mut rig, index, number), (number - 1).to_string());
        }
        rig.restart_with(shards);
        for index in [0, 1] {
            assert_eq!(add(&mut rig, index, 0), "NotLeaderOrFollower", "the first request loads it");
            assert_eq!(kept(&rig, index), Some((1..=number).collect()), "{shards} cores");
        }
    }
}
