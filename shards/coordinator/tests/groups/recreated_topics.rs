//! Offsets of a topic that is deleted and created again, while the removal of its old offsets has not reached
//! the group yet.

use coordinator::topics::{Topic, Topics};
use coordinator::{Record, Request};
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::offset_fetch::OffsetFetchRequestGroup;
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::group::offset_commit::{OffsetCommitKey, OffsetCommitValue};
use protocol::{ProducerId, Uuid};

use crate::script::{Entry, Host};

const OLD: Uuid = Uuid([9; 16]);
const GROUP: &str = "zebra";

fn offset(group: &str, topic_id: Uuid, offset: i64) -> Record {
    let key = OffsetCommitKey { group: group.to_owned().into(), topic: "t".into(), partition: 0 };
    let value = OffsetCommitValue { offset, topic_id, commit_timestamp: 10_000, ..Default::default() };
    Record::OffsetCommit(key, Some(value))
}

fn current_id() -> Uuid {
    Host::new(1).topics.named("t").expect("every topic exists").id
}

/// A coordinator that has loaded these entries, and has just begun to remove the offsets of `t` with the id
/// `deleted`.
fn deleting(deleted: Uuid, entries: Vec<Entry>) -> Host {
    let mut host = Host::new(1);
    host.log = (0..500).map(|number| Entry::Record(offset(&format!("g{number}"), OLD, 5))).collect();
    host.log.extend(entries);
    host.run("restart");
    host.wait(1);
    let topic = Topic { id: deleted, name: "t".to_owned(), partitions: 4 };
    host.act(|groups, world, out| groups.on_topics_deleted(world, &[topic], out));
    assert!(!host.shown().contains(GROUP), "the removal has not reached the group");
    host.now.wall.0 += 1;
    host
}

fn commit(host: &mut Host, topic_id: Uuid, committed_offset: i64) {
    let partitions = vec![OffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let topics = vec![OffsetCommitRequestTopic { name: "t".into(), topic_id, partitions }];
    let request = OffsetCommitRequest { group_id: GROUP.into(), topics, ..Default::default() };
    host.send_request("a", 9, Request::Commit(request));
}

fn commit_in_transaction(host: &mut Host, topic_id: Uuid, committed_offset: i64) {
    let partitions = vec![TxnOffsetCommitRequestPartition { committed_offset, ..Default::default() }];
    let topics = vec![TxnOffsetCommitRequestTopic { name: "t".into(), topic_id, partitions }];
    let request =
        TxnOffsetCommitRequest { group_id: GROUP.into(), producer_id: 7, topics, ..Default::default() };
    host.send_request("a", 6, Request::CommitInTransaction(request));
}

fn last_response(host: &Host) -> String {
    host.shown().lines().last().expect("a request was answered").to_owned()
}

/// Finishes the removal, ends producer 7's transaction, and checks the group's offset before and after a
/// reload.
fn check_offset(mut host: Host, end: &str, expected: i64) {
    host.wait(1);
    host.run(&format!("end 7 {end}"));
    for _ in 0..2 {
        host.run(&format!("a fetch {GROUP} stable=yes t:0"));
        let response = last_response(&host);
        assert!(response.contains(&format!("(committed_offset={expected} ")), "{response}");
        assert!(!response.contains("error_code"), "{response}");
        host.run("restart");
    }
}

#[test]
fn txn_offset_commit_to_a_recreated_topic_survives_the_removal_of_old_offsets() {
    for old_id in [OLD, Uuid::ZERO] {
        let old = offset(GROUP, old_id, 900);
        for old in [Entry::Record(old.clone()), Entry::Transactional(ProducerId(8), old)] {
            for (end, expected) in [("commit", 1), ("abort", -1)] {
                let mut host = deleting(OLD, vec![old.clone()]);
                commit_in_transaction(&mut host, current_id(), 1);
                check_offset(host, end, expected);
            }
        }
    }
}

#[test]
fn loaded_open_offset_of_a_recreated_topic_survives_the_removal_of_old_offsets() {
    let open = Entry::Transactional(ProducerId(7), offset(GROUP, current_id(), 1));
    check_offset(deleting(OLD, vec![Entry::Record(offset(GROUP, OLD, 900)), open]), "commit", 1);
}

#[test]
fn late_commit_to_a_deleted_topic_does_not_replace_an_offset_of_the_new_one() {
    let mut host = deleting(OLD, vec![Entry::Record(offset(GROUP, OLD, 900))]);
    commit(&mut host, current_id(), 1);
    commit(&mut host, OLD, 901);
    assert!(last_response(&host).contains("UNKNOWN_TOPIC_OR_PARTITION"));
    commit_in_transaction(&mut host, OLD, 902);
    assert!(last_response(&host).contains("UNKNOWN_TOPIC_ID"));
    check_offset(host, "commit", 1);
}

#[test]
fn commit_to_an_undeleted_topic_survives_the_removal_of_old_offsets() {
    for write in [commit, commit_in_transaction] {
        let mut host = deleting(current_id(), vec![Entry::Record(offset(GROUP, current_id(), 900))]);
        write(&mut host, current_id(), 1);
        check_offset(host, "commit", 1);
    }
}

/// The responses to an OffsetFetch of all topics: of stable offsets, and as of the high watermark.
fn fetch_all(host: &mut Host) -> [String; 2] {
    [true, false].map(|require_stable| {
        let group = OffsetFetchRequestGroup { group_id: GROUP.into(), topics: None, ..Default::default() };
        host.send_request("a", 9, Request::Fetch { group, require_stable });
        last_response(host)
    })
}

#[test]
fn offsets_of_a_deleted_topic_are_not_fetched_after_their_removal_was_interrupted() {
    for is_recreated in [true, false] {
        for interruption in ["restart", "hold\n wait 1\n fail"] {
            let mut host = deleting(OLD, vec![Entry::Record(offset(GROUP, OLD, 900))]);
            if !is_recreated {
                host.run("topic t 0");
            }
            host.run_all(interruption);
            host.run_all(&format!("a commit {GROUP} u:0=7\n wait 1"));
            // In the second iteration, the group has an uncommitted write in flight.
            for step in ["wait 1".to_owned(), format!("hold\n a commit {GROUP} u:1=8")] {
                host.run_all(&step);
                for response in fetch_all(&mut host) {
                    assert!(response.contains("committed_offset=7 "), "{response}");
                    assert!(!response.contains("name=t "), "{response}");
                }
                let response = host.run_all(&format!("a fetch {GROUP} t:0"));
                assert!(response.contains("committed_offset=-1 "), "{response}");
            }
        }
    }
}
