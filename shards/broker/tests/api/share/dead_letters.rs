//! Dead-letter topics (KIP-1191), on this broker and on another.

use protocol::ApiKey;
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::create_topics::CreateTopicsRequest;
use protocol::client::produce::{PartitionProduceResponse, ProduceResponse, TopicProduceResponse};
use protocol::client::write_share_group_state::{self as write, WriteShareGroupStateRequest};
use protocol::compress::{Codec, Compression};
use protocol::records::Header;
use sim::rig::clients::{decode, encode};
use sim::rig::records::{broker, partition_in};

use super::*;

const LETTERS: u8 = 3;

/// Group `g` has the dead-letter topic `dlq.g`, and member `a` has acquired a compressed batch with offsets 0
/// to 4.
fn holding(settings: &[(&'static str, &str)], value_size: usize) -> (Rig, Member) {
    let mut rig = started(settings);
    configure(&mut rig, "errors.deadletterqueue.topic.name", "dlq.g");
    let batch = BatchBuilder::new(Offset(0)).compression(Compression::new(Codec::Lz4));
    produce_with(&mut rig, 0, batch, 5, value_size);
    let mut member = Member::new(&mut rig, "a");
    assert_eq!(member.fetch(&mut rig), "0-4");
    (rig, member)
}

pub fn create_topic(rig: &mut Rig) {
    rig.topic("dlq.g", LETTERS, 1);
    rig.apply(&[config(Resource::topic("dlq.g"), "errors.deadletterqueue.group.enable", "true")]);
}

/// The key, value size and header values of each dead-letter record.
fn letters(bytes: &[u8]) -> Vec<String> {
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or(b"-")).into_owned();
    let mut letters = Vec::new();
    for batch in Batches::new(bytes) {
        for record in batch.expect("a batch").records().expect("it is not compressed") {
            let record = record.expect("a record");
            let headers: Vec<String> = record.headers().map(|header| text(header.value)).collect();
            letters.push(format!(
                "{} {} {}",
                text(record.key),
                record.value.map_or(0, <[u8]>::len),
                headers.join(" ")
            ));
        }
    }
    letters
}

pub fn written(rig: &mut Rig) -> Vec<String> {
    rig.pass(1_000);
    letters(&rig.read("dlq.g-0/00000000000000000000.log").unwrap_or_default())
}

#[test]
fn rejected_records_and_records_at_the_delivery_limit_are_dead_lettered() {
    let (mut rig, mut member) = holding(&[], 7);
    create_topic(&mut rig);
    configure(&mut rig, "share.delivery.count.limit", "2");
    assert_eq!(member.acknowledge(&mut rig, &[(0, 4, &[RELEASE, REJECT, GAP, ACCEPT, RELEASE])]), 0);
    assert_eq!(written(&mut rig), ["- 0 t 0 1 g 1 Offset rejected by client."]);
    configure(&mut rig, "errors.deadletterqueue.copy.record.enable", "true");
    assert_eq!(member.fetch(&mut rig), "0-0x2 4-4x2");
    rig.pass(30_000);
    let exhausted =
        [0, 4].map(|it| format!("k{it} 7 t 0 {it} g 2 Offset delivery count exceeded the threshold."));
    assert_eq!(written(&mut rig)[1..], exhausted);
    assert_eq!(stored(&mut rig), "0 0-0:4x2 1-2:4x1 3-3:2x1 4-4:4x2");
}

#[test]
fn a_copied_record_keeps_its_headers_unless_they_collide_or_do_not_fit() {
    let mut rig = started(&[]);
    configure(&mut rig, "errors.deadletterqueue.topic.name", "dlq.g");
    configure(&mut rig, "errors.deadletterqueue.copy.record.enable", "true");
    create_topic(&mut rig);
    rig.apply(&[config(Resource::topic("dlq.g"), "max.message.bytes", "2000")]);
    let mut batch = BatchBuilder::new(Offset(0)).compression(Compression::new(Codec::Lz4));
    let headers = [("a", Some("1")), ("__dlq.errors.topic", Some("old")), ("b", None), ("a", Some("2"))];
    let headers = headers.map(|(key, value)| Header { key: key.as_bytes(), value: value.map(str::as_bytes) });
    batch.append(rig.now().wall, Some(b"k"), Some(b"v"), headers);
    batch.append(rig.now().wall, Some(b"k"), Some(b"v"), [Header { key: b"a", value: Some(&[0; 3_000]) }]);
    produce_with(&mut rig, 0, batch, 0, 0);
    let mut member = Member::new(&mut rig, "a");
    assert_eq!(member.fetch(&mut rig), "0-1");
    assert_eq!(member.acknowledge(&mut rig, &[(0, 1, &[REJECT])]), 0);
    assert_eq!(
        written(&mut rig),
        ["k 1 1 - 2 t 0 0 g 1 Offset rejected by client.", "- 0 t 0 1 g 1 Offset rejected by client."]
    );
}

#[test]
fn a_corrupt_base_offset_puts_no_record_into_the_dead_letter_of_another() {
    for base in [3_i64, 0, 7] {
        let mut rig = started(&[]);
        configure(&mut rig, "errors.deadletterqueue.topic.name", "dlq.g");
        for value_size in [1, 2, 3] {
            produce_with(&mut rig, 0, BatchBuilder::new(Offset(0)), 5, value_size);
        }
        let mut member = Member::new(&mut rig, "a");
        assert_eq!(member.fetch(&mut rig), "0-14");
        create_topic(&mut rig);
        configure(&mut rig, "errors.deadletterqueue.copy.record.enable", "true");
        let log = "t-0/00000000000000000000.log";
        let mut bytes = rig.read(log).expect("a segment");
        let second = Batches::new(&bytes).next().expect("a batch").expect("a valid one").total_len();
        bytes[second..second + 8].copy_from_slice(&base.to_be_bytes());
        rig.write(log, &bytes);
        assert_eq!(member.acknowledge(&mut rig, &[(0, 14, &[REJECT])]), 0);
        let expected = (0..15).map(|offset| {
            let content = if offset / 5 == 1 {
                "- 0".to_owned()
            } else {
                format!("k{} {}", offset % 5, offset / 5 + 1)
            };
            format!("{content} t 0 {offset} g 1 Offset rejected by client.")
        });
        assert_eq!(written(&mut rig), Vec::from_iter(expected), "base offset {base}");
    }
}

#[test]
fn dead_letters_are_split_or_stripped_to_fit_max_message_bytes() {
    for (value_size, copied_size) in [(1_500, 1_500), (3_000, 0)] {
        let (mut rig, mut member) = holding(&[], value_size);
        create_topic(&mut rig);
        rig.apply(&[config(Resource::topic("dlq.g"), "max.message.bytes", "2000")]);
        configure(&mut rig, "errors.deadletterqueue.copy.record.enable", "true");
        assert_eq!(member.acknowledge(&mut rig, &[(0, 4, &[REJECT])]), 0);
        let written = written(&mut rig);
        assert_eq!(written.len(), 5);
        for (offset, letter) in written.iter().enumerate() {
            assert!(letter.contains(&format!(" {copied_size} t 0 {offset} g")), "{letter}");
        }
    }
}

#[test]
fn an_unusable_dead_letter_topic_does_not_block_the_group() {
    for (name, exists) in [("dlq.g", false), ("dlq.g", true), ("other", true)] {
        let (mut rig, mut member) = holding(&[], 7);
        configure(&mut rig, "errors.deadletterqueue.topic.name", name);
        if exists {
            rig.topic(name, LETTERS, 1);
        }
        assert_eq!(member.acknowledge(&mut rig, &[(0, 4, &[REJECT])]), 0);
        assert_eq!((written(&mut rig).len(), stored(&mut rig)), (0, "0 0-4:4x1".to_owned()));
        assert_eq!(rig.lines("cannot write to the dead-letter topic; archiving the records group=g"), 1);
    }
}

#[test]
fn dead_letters_that_await_topic_creation_survive_a_restart() {
    let (mut rig, mut member) = holding(&[("errors.deadletterqueue.auto.create.topics.enable", "true")], 7);
    assert_eq!(member.acknowledge(&mut rig, &[(0, 1, &[REJECT])]), 0);
    let (_, requested) = rig.take_controller_requests().pop().expect("a request to the controller");
    let request: CreateTopicsRequest<'_> = decode(&requested.body, requested.version);
    let topic = &request.topics[0];
    assert_eq!((&*topic.name, &*topic.configs[0].name), ("dlq.g", "errors.deadletterqueue.group.enable"));
    assert_eq!(stored(&mut rig), "0 0-1:3x1");
    rig.restart();
    assert_eq!(Member::new(&mut rig, "a").fetch(&mut rig), "2-4");
    create_topic(&mut rig);
    assert_eq!((written(&mut rig).len(), stored(&mut rig)), (2, "0 0-1:4x1".to_owned()));
}

#[test]
fn dead_letters_are_produced_to_a_remote_leader_with_retries() {
    let (mut rig, mut member) = holding(&[], 7);
    create_topic(&mut rig);
    rig.apply(&[broker(2, false), partition_in(6, LETTERS, 0, &[2], &[2], 2)]);
    rig.join();
    assert_eq!(member.acknowledge(&mut rig, &[(2, 2, &[REJECT])]), 0);
    for error_code in [19, 0] {
        assert_eq!(stored(&mut rig), "0 2-2:3x1");
        rig.pass(300);
        let mut call = rig.call().expect("a request");
        if call.key == ApiKey::ApiVersions {
            let api_keys = vec![ApiVersion { api_key: 0, min_version: 3, max_version: 13 }];
            rig.reply(
                &call,
                Some(&encode(call.version, &ApiVersionsResponse { api_keys, ..Default::default() })),
            );
            call = rig.call().expect("a Produce");
        }
        let request: ProduceRequest<'_> = decode(&call.body, call.version);
        let topic = &request.topic_data[0];
        assert_eq!((request.acks, topic.topic_id), (-1, uuid(LETTERS)));
        let records = topic.partition_data[0].records.as_deref().expect("records");
        assert_eq!(letters(records), ["- 0 t 0 2 g 1 Offset rejected by client."]);
        let partition_responses = vec![PartitionProduceResponse { error_code, ..Default::default() }];
        let responses = vec![TopicProduceResponse { partition_responses, ..Default::default() }];
        rig.reply(&call, Some(&encode(call.version, &ProduceResponse { responses, ..Default::default() })));
    }
    assert_eq!(stored(&mut rig), "0 2-2:4x1");
}

#[test]
fn a_transaction_marker_at_the_delivery_limit_is_not_dead_lettered() {
    // The transaction marker is at offset 3. It reaches the delivery count limit either alone, or together
    // with the records before and after it.
    let cases: [(&str, i8, &[&str]); 3] = [
        ("false", ACCEPT, &[]),
        ("false", RELEASE, &["- 0 t 0 2", "- 0 t 0 4"]),
        ("true", RELEASE, &["k2 5 t 0 2", "k0 5 t 0 4"]),
    ];
    for (copies, neighbours, expected) in cases {
        let mut rig = started(&[UNVERIFIED]);
        create_topic(&mut rig);
        configure(&mut rig, "errors.deadletterqueue.topic.name", "dlq.g");
        configure(&mut rig, "errors.deadletterqueue.copy.record.enable", copies);
        configure(&mut rig, "share.delivery.count.limit", "2");
        begin_transaction(&mut rig, 1);
        end_transaction(&mut rig, 1, true);
        produce(&mut rig, 0, 1);
        let mut member = Member::new(&mut rig, "a");
        assert_eq!(member.fetch(&mut rig), "0-4");
        assert_eq!(
            member.acknowledge(&mut rig, &[(0, 4, &[ACCEPT, ACCEPT, neighbours, RELEASE, neighbours])]),
            0
        );
        assert!(member.fetch(&mut rig).ends_with("x2"));
        rig.pass(30_000);
        let expected =
            expected.iter().map(|it| format!("{it} g 2 Offset delivery count exceeded the threshold."));
        assert_eq!(written(&mut rig), Vec::from_iter(expected));
        assert_eq!(stored(&mut rig), if neighbours == ACCEPT { "3 3-3:4x2 4-4:2x1" } else { "2 2-4:4x2" });
    }
}

#[test]
fn a_new_leader_dead_letters_a_rejected_record_once_its_high_watermark_has_caught_up() {
    let mut rig = started(&[]);
    create_topic(&mut rig);
    configure(&mut rig, "errors.deadletterqueue.topic.name", "dlq.g");
    configure(&mut rig, "errors.deadletterqueue.copy.record.enable", "true");
    rig.apply(&[broker(2, false), partition_in(6, TOPIC, 0, &[1, 2], &[1, 2], 1)]);
    produce(&mut rig, 0, 2);
    // The share state that the previous leader has written.
    let state_batches =
        vec![write::StateBatch { first_offset: 1, last_offset: 1, delivery_state: 3, delivery_count: 1 }];
    let partitions = vec![write::PartitionData { state_epoch: 1, state_batches, ..Default::default() }];
    let topics = vec![write::WriteStateData { topic_id: uuid(TOPIC), partitions }];
    rig.request_and_wait(1, &WriteShareGroupStateRequest { group_id: "g".into(), topics });
    assert_eq!(Member::new(&mut rig, "a").fetch(&mut rig), "");
    assert_eq!((written(&mut rig).len(), stored(&mut rig)), (0, "0 1-1:3x1".to_owned()));
    rig.apply(&[partition_in(7, TOPIC, 0, &[1, 2], &[1], 1)]);
    assert_eq!(Member::new(&mut rig, "a").fetch(&mut rig), "0-0");
    assert_eq!(written(&mut rig), ["k1 5 t 0 1 g 1 Offset rejected by client."]);
}

#[test]
fn a_leaderless_dead_letter_topic_blocks_no_delivery_and_drops_only_backlog_overflow() {
    for (batches_count, kept_counts) in [(3, 750..=750), (8, 1..=1_999)] {
        let mut rig = started(&[]);
        create_topic(&mut rig);
        configure(&mut rig, "errors.deadletterqueue.topic.name", "dlq.g");
        configure(&mut rig, "share.partition.max.record.locks", "100");
        rig.apply(&[partition_in(6, LETTERS, 0, &[1], &[1], -1)]);
        let mut member = Member::new(&mut rig, "a").with(|it| it.max_wait_ms = 20_000);
        for first in (0..batches_count).map(|index| index * 500) {
            produce(&mut rig, 0, 500);
            assert_eq!(member.fetch(&mut rig), format!("{first}-{}", first + 499));
            assert_eq!(
                member.acknowledge(&mut rig, &[(first, first + 499, &[REJECT, ACCEPT].repeat(250))]),
                0
            );
        }
        rig.apply(&[partition_in(7, LETTERS, 0, &[1], &[1], 1)]);
        let count = written(&mut rig).len();
        assert!(kept_counts.contains(&count), "{count}");
    }
}

#[test]
fn acquired_records_below_a_new_log_start_are_still_dead_lettered() {
    let (mut rig, mut member) = holding(&[], 7);
    create_topic(&mut rig);
    produce(&mut rig, 0, 5);
    delete_records(&mut rig, 7);
    assert_eq!(member.fetch(&mut rig), "7-9");
    assert_eq!(member.acknowledge(&mut rig, &[(0, 2, &[REJECT]), (3, 4, &[RELEASE])]), 0);
    assert_eq!((written(&mut rig).len(), member.fetch(&mut rig)), (3, String::new()));
    assert_eq!(stored(&mut rig), "7");
}

#[test]
fn a_dead_letter_in_a_compacted_topic_always_has_a_key() {
    let (mut rig, mut member) = holding(&[], 7);
    create_topic(&mut rig);
    rig.apply(&[config(Resource::topic("dlq.g"), "cleanup.policy", "compact")]);
    configure(&mut rig, "errors.deadletterqueue.copy.record.enable", "true");
    rig.produce("t", 0, rig.now().wall.0);
    assert_eq!(member.fetch(&mut rig), "5-5");
    assert_eq!(member.acknowledge(&mut rig, &[(4, 5, &[REJECT])]), 0);
    let written = written(&mut rig);
    assert_eq!(Vec::from_iter(written.iter().filter_map(|it| it.split(' ').next())), ["k4", "g:t:0:5"]);
}

#[test]
fn dead_letters_survive_a_long_outage_while_the_backlog_is_not_full() {
    let (mut rig, mut member) = holding(&[], 7);
    create_topic(&mut rig);
    rig.apply(&[partition_in(6, LETTERS, 0, &[1], &[1], -1)]);
    assert_eq!(member.acknowledge(&mut rig, &[(0, 4, &[REJECT])]), 0);
    (0..40).for_each(|_| rig.pass(10_000));
    assert_eq!(stored(&mut rig), "0 0-4:3x1");
    rig.apply(&[partition_in(7, LETTERS, 0, &[1], &[1], 1)]);
    rig.pass(5_000);
    assert_eq!((written(&mut rig).len(), stored(&mut rig)), (5, "0 0-4:4x1".to_owned()));
}

#[test]
fn dead_letter_topic_that_is_enabled_among_many_config_changes_is_used_at_once() {
    let mut rig = started(&[]);
    configure(&mut rig, "errors.deadletterqueue.topic.name", "dlq.g");
    rig.topic("dlq.g", LETTERS, 1);
    crate::stale_configs::add_other_topics(&mut rig);
    produce_with(&mut rig, 0, BatchBuilder::new(Offset(0)), 1, 7);
    let mut member = Member::new(&mut rig, "a");
    assert_eq!(member.fetch(&mut rig), "0-0");
    crate::stale_configs::set_among_many(&mut rig, "dlq.g", "errors.deadletterqueue.group.enable", "true");
    assert_eq!(member.acknowledge(&mut rig, &[(0, 0, &[REJECT])]), 0);
    assert_eq!(written(&mut rig), ["- 0 t 0 0 g 1 Offset rejected by client."]);
}
