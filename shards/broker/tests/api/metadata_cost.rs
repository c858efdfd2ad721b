//! What a metadata change costs a shard that has many topics.

use std::process::Command;
use std::sync::Arc;

use ::metadata::records::{Record, Resource};
use protocol::client::produce::ProduceRequest;
use protocol::enums::{AclOperation, ResourceType};
use protocol::{BrokerEpoch, BrokerId, ErrorCode, Uuid};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::acls::{ANYONE, allow};
use sim::rig::callgrind::start_counting;
use sim::rig::clients::PLAIN;
use sim::rig::quotas::{quota, record};
use sim::rig::records::{broker, config, partition_in, uuid};

/// In a debug build, where resolving a topic's configs takes 300,000.
const INSTRUCTIONS_PER_TOPIC_MAX: u64 = 10_000;

fn id(number: u32) -> Uuid {
    Uuid(((7 << 120) + u128::from(number)).to_be_bytes())
}

/// Broker 1 leads it, and broker 2 follows.
fn partition(number: u32, epoch: i32, isr: &[i32]) -> Record {
    let mut record = partition_in(5, 0, 0, &[1, 2], isr, 1);
    if let Record::Partition { topic, partition, .. } = &mut record {
        *topic = id(number);
        Arc::make_mut(partition).partition_epoch = epoch;
    }
    record
}

fn topic(number: u32) -> [Record; 3] {
    let name = format!("t{number}");
    let retention = config(Resource::topic(&name), "retention.ms", &(86_400_000 + number).to_string());
    [Record::Topic { name: name.into(), id: id(number) }, partition(number, 5, &[1, 2]), retention]
}

fn with_topics(count: u32) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards: 1, ..Shape::default() });
    rig.apply(&Vec::from_iter([broker(2, false)].into_iter().chain((0..count).flat_map(topic))));
    rig
}

fn changes() -> Vec<(&'static str, Vec<Record>)> {
    let acl = Arc::new(allow(ANYONE, AclOperation::Read, ResourceType::Topic, "t1"));
    let own = Resource::broker(BrokerId(1));
    vec![
        ("a throttle", vec![config(own, "leader.replication.throttled.rate", "1000000")]),
        ("a cluster-wide config", vec![config(Resource::cluster(), "max.connections", "1000")]),
        ("a quota", vec![quota("producer_byte_rate", 1e6)]),
        ("an ACL", vec![Record::Acl { id: uuid(1), acl }]),
        ("a new topic", topic(1_000_000).into()),
        ("a deleted topic", vec![Record::RemoveTopic { id: id(0) }]),
        ("a topic's config", vec![config(Resource::topic("t1"), "retention.ms", "1000000")]),
        ("an ISR", vec![partition(1, 6, &[1])]),
        ("a registration", vec![broker(3, false)]),
        ("a fenced broker", vec![Record::FenceBroker { id: BrokerId(3), epoch: BrokerEpoch(3) }]),
    ]
}

/// Callgrind writes a profile after each call.
#[inline(never)]
fn apply_counted(rig: &mut Rig, records: &[Record]) {
    rig.apply(records);
}

/// The test runs itself under callgrind, which counts inside the shard only. No time passes, so work that is
/// sliced over later turns does not count. Both sizes fill a slice.
#[test]
fn the_turn_of_a_metadata_change_hardly_grows_with_the_topics() {
    const VARIABLE: &str = "CORELOG_COUNTED_TOPICS";
    if let Ok(count) = std::env::var(VARIABLE) {
        let mut rig = with_topics(count.parse().expect("a number"));
        start_counting();
        return changes().iter().for_each(|(_, records)| apply_counted(&mut rig, records));
    }
    if skips::is_missing("valgrind") {
        return;
    }
    let [few, many] = [130, 630].map(|count| {
        let path = std::env::temp_dir().join(format!("corelog-changes-{}-{count}", std::process::id()));
        let output = Command::new("valgrind")
            .args([
                "--tool=callgrind",
                "--instr-atstart=no",
                "--dump-after=api::metadata_cost::apply_counted",
            ])
            .args(
                ["handle", "tick", "finish"].map(|name| format!("--toggle-collect=<*::Shard as *>::{name}")),
            )
            .arg(format!("--callgrind-out-file={}", path.display()))
            .arg(std::env::current_exe().expect("the test has a path"))
            .args(["--exact", std::thread::current().name().expect("the thread is named after the test")])
            .env(VARIABLE, count.to_string())
            .output()
            .expect("valgrind can be started");
        assert!(output.status.success(), "{output:?}");
        std::fs::remove_file(&path).expect("the file is the test's");
        Vec::from_iter((1..=changes().len()).map(|number| {
            let path = path.with_extension(number.to_string());
            let profile = std::fs::read_to_string(&path).expect("callgrind writes a profile");
            std::fs::remove_file(path).expect("the file is the test's");
            let total = profile.lines().find_map(|line| line.strip_prefix("totals: ")?.parse::<u64>().ok());
            total.expect("the profile has a total")
        }))
    });
    let mut growing = Vec::new();
    for (((what, _), few), many) in changes().into_iter().zip(few).zip(many) {
        println!("{what}: {few} instructions with 130 topics, {many} with 630");
        assert!(few > 1_000, "callgrind did not find the shard");
        growing.extend((many > few + 500 * INSTRUCTIONS_PER_TOPIC_MAX).then_some(what));
    }
    assert!(growing.is_empty(), "{growing:?}");
}

fn produce(number: u32, acks: i16) -> ProduceRequest<'static> {
    let mut request = ProduceRequest { acks, ..record(1_000) };
    request.topic_data[0].name = format!("t{number}").into();
    request
}

#[test]
fn a_changed_topic_default_reaches_every_topic_over_several_turns() {
    let mut rig = with_topics(200);
    // The simulator's clock stands still in a turn, so all of these would fit in an ordinary budget.
    rig.shape.has_small_slices = true;
    rig.restart();
    rig.pass(100);
    rig.apply(&[config(Resource::cluster(), "message.max.bytes", "500"), Record::RemoveTopic { id: id(0) }]);
    let before = rig.running().turns;
    rig.pass(20);
    assert!(rig.running().turns - before >= 6, "{} more turns", rig.running().turns - before);
    for number in 1..200 {
        let response = rig.request(9, &produce(number, 1));
        assert_eq!(
            response.responses[0].partition_responses[0].error_code,
            ErrorCode::MessageTooLarge.code()
        );
    }
}

#[test]
fn a_smaller_isr_is_measured_against_the_default_min_isr_that_comes_with_it() {
    let mut rig = with_topics(60);
    let pending = Vec::from_iter((0..60).map(|number| {
        let conn = rig.connect(0, PLAIN);
        rig.send_over(conn, 9, &produce(number, -1))
    }));
    let shrunk = (0..60).map(|number| partition(number, 6, &[1]));
    rig.apply(&Vec::from_iter(shrunk.chain([config(Resource::cluster(), "min.insync.replicas", "2")])));
    rig.pass(2_000);
    for sent in pending {
        let response = rig.take_response(sent).expect("it has failed or timed out");
        assert_ne!(response.responses[0].partition_responses[0].error_code, 0);
    }
}
