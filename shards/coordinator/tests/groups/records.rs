//! Records as Apache Kafka 4.4.0 has written them, byte for byte.

use coordinator::Record;
use expect_test::expect;

use crate::short::short;

type Written = (&'static [u8], Option<&'static [u8]>);

/// Kafka's records for joins, leaves, commits and group deletions.
const WRITTEN: [Written; 7] = [
    (
        b"\0\x02\0\x02st",
        Some(b"\0\x03\0\0\0\0\0\0\xff\xff\xff\xff\0\0\x01\xa2\x84\x12\x72\xe5\0\0\0\0"),
    ),
    (
        b"\0\x02\0\x02st",
        Some(
            b"\0\x03\0\x08consumer\0\0\0\x01\0\x05range\0&x-71c8f0d2-0f6e-4a39-9d4b-5a0c3c9f7e11\0\0\x01\xa2\x84\x12\x72\xe9\0\0\0\x01\
            \0&x-71c8f0d2-0f6e-4a39-9d4b-5a0c3c9f7e11\0\x01x\0\x01a\0\n/127.0.0.1\0\0\x13\x88\0\0'\x10\
            \0\0\0\x13\0\0\0\0\0\x01\0\x07probe-t\xff\xff\xff\xff\0\0\0\x02AA",
        ),
    ),
    (
        b"\0\x02\0\x02st",
        Some(b"\0\x03\0\x08consumer\0\0\0\x02\xff\xff\xff\xff\0\0\x01\xa2\x84\x12sM\0\0\0\0"),
    ),
    (b"\0\x02\0\x02st", None),
    (
        b"\0\x01\0\x02st\0\x07probe-t\0\0\0\x01",
        Some(
            b"\0\x04\0\0\0\0\0\0\0\x06\0\0\0\x03\x02m\0\0\x01\xa2\x84\x12s,\
            \x01\0\x10\x99\xc5\x0e\xd95\xb0@{\xbc\x8d\x1c4\x9342\x11",
        ),
    ),
    // A commit with a retention time, from a client before Kafka 2.1.
    (
        b"\0\x01\0\x03old\0\x07probe-t\0\0\0\0",
        Some(b"\0\x01\0\0\0\0\0\0\0\x05\0\x01m\0\0\x01\xa2\x84\x12s8\0\0\x01\xa2\x898\xcf8"),
    ),
    (b"\0\x01\0\x03old\0\x07probe-t\0\0\0\0", None),
];

fn read((key, value): Written) -> Record {
    Record::decode(key, value).expect("Kafka has written it").expect("it is about a group")
}

#[test]
fn kafkas_group_metadata_and_offset_commit_records_round_trip_byte_for_byte() {
    let mut shown = String::new();
    for written in WRITTEN {
        let record = read(written);
        let mut key = Vec::new();
        let mut value = Vec::new();
        let has_value = record.encode(&mut key, &mut value).expect("it fits");
        assert_eq!((&*key, has_value.then_some(&*value)), written);
        shown += &format!("{}\n", short(&record));
    }
    expect![[r#"
        GroupMetadata (group=st) (current_state_timestamp=1797512131301)
        GroupMetadata (group=st) (protocol_type=consumer generation=1 protocol=range leader=x-71c8f0d2-0f6e-4a39-9d4b-5a0c3c9f7e11 current_state_timestamp=1797512131305 members=[(member_id=x-71c8f0d2-0f6e-4a39-9d4b-5a0c3c9f7e11 group_instance_id=x client_id=a client_host=/127.0.0.1 rebalance_timeout=5000 session_timeout=10000 subscription=probe-t assignment=AA)])
        GroupMetadata (group=st) (protocol_type=consumer generation=2 current_state_timestamp=1797512131405)
        GroupMetadata (group=st) None
        OffsetCommit (group=st topic=probe-t partition=1) (offset=6 leader_epoch=3 metadata=m commit_timestamp=1797512131372 expire_timestamp=-1 topic_id=mcUO2TWwQHu8jRw0kzQyEQ)
        OffsetCommit (group=old topic=probe-t) (offset=5 leader_epoch=-1 metadata=m commit_timestamp=1797512131384 expire_timestamp=1797598531384)
        OffsetCommit (group=old topic=probe-t) None
    "#]].assert_eq(&shown);
}

#[test]
fn offsets_of_kafka_0_8_are_read() {
    let record =
        read((b"\0\0\0\x01g\0\x01t\0\0\0\x02", Some(b"\0\0\0\0\0\0\0\0\0\x05\0\x01m\0\0\0\0\0\0\0\x09")));
    expect!["OffsetCommit (group=g topic=t partition=2) (offset=5 leader_epoch=-1 metadata=m commit_timestamp=9 expire_timestamp=-1)"].assert_eq(&short(&record));
}

#[test]
fn unknown_record_types_are_skipped() {
    // Record types that no release has written, and malformed keys.
    for key in [&b"\0\x12\0\x01g"[..], b"\x01\0\0\x01g", b"\0\x63", b"\0", b""] {
        assert_eq!(Record::decode(key, None), Ok(None), "{key:?}");
    }
    assert!(Record::decode(b"\0\x01\0\x09g", None).is_err(), "a key that ends too early");
}
