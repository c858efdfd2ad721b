//! The tail in memory through changes of leader.

use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::PLAIN;
use sim::rig::records::partition_in;

use crate::script::{Pair, batches, fetch, log, row, write};

const SHARDS: u16 = 2;

fn elect(pair: &mut Pair, leader: i32, epoch: i32) {
    pair.disconnect();
    pair.apply(&[partition_in(epoch, 1, 0, &[1, 2], &[1, 2], leader)]);
}

/// Asserts that a consumer on each shard gets these bytes from the tail.
#[track_caller]
fn assert_served(rig: &mut Rig, offset: usize, expected: &[u8]) {
    for shard in 0..SHARDS {
        let conn = rig.connect(shard, PLAIN);
        let before = rig.seen().tail_ranges_count;
        let sent = rig.send_over(conn, 18, &fetch(offset as i64));
        let response = rig.take_response(sent).expect("there are records");
        assert_eq!(response.responses[0].partitions[0].records.as_deref(), Some(expected));
        assert_eq!(rig.seen().tail_ranges_count, before + 1);
    }
}

/// The new batches have the offsets and sizes of the lost ones. After a common batch the old leader rewinds;
/// without one it replaces its segment, so that they also have the same path and positions.
#[test]
fn a_replaced_leader_never_serves_its_truncated_records_from_the_tail() {
    for common in ["", "a"] {
        let shape = || Shape { shards: SHARDS, ..Shape::with(&[("corelog.failover", "fast")]) };
        let mut pair = Pair::of([shape(), shape()], 1);
        write(&mut pair.one, common);
        pair.pass(10);
        let offset = common.len();
        let size = log(&pair.one).len();
        let before = pair.one.seen().tail_ranges_count;
        write(&mut pair.one, "x y");
        assert_eq!(pair.one.seen().tail_ranges_count, before + 1, "a lost response has the first");

        elect(&mut pair, 2, 6);
        write(&mut pair.two, "b c");
        assert_eq!(batches(&row(&mut pair.one, &fetch(offset as i64)).records.unwrap_or_default()), "");
        pair.pass(1_500);
        assert_eq!(pair.one.lines("truncating log"), 1);
        let expected = log(&pair.two).split_off(size);
        assert_served(&mut pair.one, offset, &expected);
        elect(&mut pair, 1, 7);
        assert_served(&mut pair.one, offset, &expected);
    }
}
