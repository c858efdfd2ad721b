//! File work that a client waits for passes the syncs of other partitions' rolled segments.

use broker::messages::file_order::FileOrder;
use broker::messages::job::JobQueue;
use metadata::records::Resource;
use protocol::client::describe_log_dirs::DescribeLogDirsRequest;
use sim::assemble::Shape;
use sim::rig::numbered::{code, produce_number};
use sim::rig::records::config;
use sim::rig::{Rig, delete_records};

const ROLLS_COUNT: i32 = 60;

fn finished_count(rig: &Rig) -> i32 {
    let is_finished = |index: &i32| rig.read(&format!("rolled-{index}/{:020}.snapshot", 1)).is_some();
    (0..ROLLS_COUNT).filter(is_finished).count() as i32
}

/// Runs `work` while the rolls of all partitions of another topic wait for a slow disk.
fn check_behind_rolls(prepare: impl FnOnce(&mut Rig), work: impl FnOnce(&mut Rig)) {
    let mut rig = Rig::shards_of(Shape { shards: 1, ..Shape::default() });
    rig.topic("rolled", 2, ROLLS_COUNT);
    rig.apply(&[config(Resource::topic("rolled"), "internal.segment.bytes", "160")]);
    prepare(&mut rig);
    (0..ROLLS_COUNT).for_each(|index| rig.produce_sized("rolled", index, 50));
    rig.slow_down_syncs(200);
    (0..ROLLS_COUNT).for_each(|index| rig.produce_sized("rolled", index, 50));
    // The periodic jobs of a checkpoint round are queued too.
    rig.pass(5_100);
    let before = finished_count(&rig);
    assert!(before < ROLLS_COUNT / 2);
    work(&mut rig);
    let waited_count = finished_count(&rig) - before;
    assert!(waited_count <= 3, "it has waited for {waited_count} rolls");
    rig.until("all rolls are finished", |rig| finished_count(rig) == ROLLS_COUNT);
}

fn produce_and_wait(rig: &mut Rig, sequence: i32) {
    let sent = produce_number(rig, sequence, -1, 60_000);
    let error = (0..6_000).find_map(|_| {
        rig.pass(10);
        code(rig, sent)
    });
    assert_eq!(error, Some(0));
}

#[test]
fn first_produce_to_a_new_topic_passes_rolls() {
    let work = |rig: &mut Rig| {
        rig.topic("t", 1, 1);
        produce_and_wait(rig, 0);
    };
    check_behind_rolls(|_| (), work);
}

#[test]
fn delete_records_passes_rolls() {
    check_behind_rolls(
        |_| (),
        |rig| {
            let response = rig.request_and_wait(2, &delete_records::request("rolled", &[(0, 1)]));
            assert_eq!(response.topics[0].partitions[0].error_code, 0);
        },
    );
}

#[test]
fn describe_log_dirs_passes_rolls() {
    check_behind_rolls(
        |_| (),
        |rig| {
            let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
            let response = rig.request_and_wait(4, &request);
            assert_eq!(response.results[0].topics[0].partitions.len(), ROLLS_COUNT as usize);
        },
    );
}

#[test]
fn roll_under_flush_messages_passes_the_rolls_of_other_logs() {
    let prepare = |rig: &mut Rig| {
        rig.topic("t", 1, 1);
        sim::rig::tiering::set(rig, &[("flush.messages", "1"), ("internal.segment.bytes", "100")]);
        produce_and_wait(rig, 0);
    };
    check_behind_rolls(prepare, |rig| (1..3).for_each(|sequence| produce_and_wait(rig, sequence)));
}

#[test]
fn delete_records_leaves_no_file_work_behind() {
    let mut rig = Rig::shards_of(Shape { shards: 1, ..Shape::default() });
    rig.topic("t", 1, 20);
    (0..40).for_each(|number| rig.produce_sized("t", number % 20, 50));
    rig.pass(100);
    rig.slow_down_syncs(2);
    let offsets = Vec::from_iter((0..20).map(|index| (index, 1)));
    let response = rig.request_and_wait(2, &delete_records::request("t", &offsets));
    for partition in &response.topics[0].partitions {
        assert_eq!(partition.error_code, 0);
        let epochs = rig.read(&format!("t-{}/leader-epoch-checkpoint", partition.partition_index)).unwrap();
        assert!(epochs.ends_with(b" 1\n"), "{}", partition.partition_index);
    }
}

#[test]
fn backlog_drains_under_steady_awaited_work() {
    const BACKLOG_COUNT: usize = 1_000;
    let mut order = FileOrder::default();
    (0..BACKLOG_COUNT).for_each(|_| order.push(JobQueue::BackgroundFile(None), true));
    let mut finished_count = 0;
    for _ in 0..BACKLOG_COUNT + 256 {
        order.push(JobQueue::AwaitedFile(None), false);
        finished_count += usize::from(order.pop().unwrap());
    }
    assert_eq!(finished_count, BACKLOG_COUNT);
}
