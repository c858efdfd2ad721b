//! Produces whose writes are in flight when their partition loses its leader. An error for a batch that
//! stays in the log has it stored twice.

use std::sync::Arc;

use metadata::records::{Record, Resource};
use protocol::BrokerId;
use sim::rig::Rig;
use sim::rig::numbered::{code, produce_number};
use sim::rig::records::{broker, config, partition, partition_in, uuid};

const NOT_LEADER: i16 = 6;

/// Broker 1 is alone in the ISR in epoch 5, with a Produce of `acks=all` and one of `acks=1` pending.
/// Returns their error codes after the `change`, and after their writes.
fn codes(replicas: &[i32], settings: &[(&str, &str)], change: &[Record]) -> [Option<i16>; 2] {
    let mut rig = Rig::shards(&[]);
    let topic = Record::Topic { name: "t".into(), id: uuid(1) };
    rig.apply(&[broker(2, true), topic, partition(1, 0, replicas, &[1], 1)]);
    rig.hold().appends = true;
    let sent = [(0, -1), (1, 1)].map(|(sequence, acks)| produce_number(&mut rig, sequence, acks, 30_000));
    settings.iter().for_each(|(key, value)| rig.apply(&[config(Resource::topic("t"), key, value)]));
    change.iter().for_each(|record| rig.apply(std::slice::from_ref(record)));
    rig.close();
    let early = sent.map(|sent| code(&mut rig, sent));
    assert!(!early.contains(&Some(0)), "an unwritten batch is acknowledged");
    rig.release();
    [0, 1].map(|index| early[index].or_else(|| code(&mut rig, sent[index])))
}

fn without_leader(epoch: i32, replicas: &[i32], elr: &[i32]) -> Record {
    let mut record = partition_in(epoch, 1, 0, replicas, &[], -1);
    if let Record::Partition { partition, .. } = &mut record {
        Arc::make_mut(partition).elr = elr.iter().copied().map(BrokerId).collect();
    }
    record
}

#[test]
fn produces_complete_if_the_controller_elects_no_successor() {
    for replicas in [&[1][..], &[1, 2]] {
        for settings in [&[][..], &[("flush.messages", "1")]] {
            for change in [without_leader(6, replicas, &[1]), partition_in(6, 1, 0, replicas, &[1], -1)] {
                assert_eq!(
                    codes(replicas, settings, &[change.clone(), change]),
                    [Some(0); 2],
                    "{replicas:?}"
                );
            }
        }
    }
}

#[test]
fn produce_with_acks_all_fails_without_a_leader_if_it_needs_another_replica() {
    let expected = [Some(NOT_LEADER), Some(0)];
    assert_eq!(codes(&[1, 2], &[], &[without_leader(6, &[1, 2], &[1, 2])]), expected);
    assert_eq!(
        codes(&[1, 2], &[("min.insync.replicas", "2")], &[without_leader(6, &[1, 2], &[1])]),
        expected
    );
}

#[test]
fn produces_fail_without_a_leader_if_another_broker_may_lead_or_have_led() {
    let assumed = partition_in(5, 1, 0, &[1, 2], &[1], -1);
    let assumed_later = partition_in(6, 1, 0, &[1, 2], &[1, 2], -1);
    let unclean = [without_leader(6, &[1, 2], &[1]), partition_in(7, 1, 0, &[1, 2], &[2], 2)];
    for change in [&[assumed][..], &[assumed_later], &[without_leader(8, &[1, 2], &[2])], &unclean] {
        assert_eq!(codes(&[1, 2], &[], change), [Some(NOT_LEADER); 2]);
    }
}
