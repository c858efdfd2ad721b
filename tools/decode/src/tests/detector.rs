//! What is shown when the reader names no encoding.

use super::*;
use crate::{Decoded, Detector, Part, SchemaError, SchemaId, Schemas};
use protocol::records::Header;
use std::sync::Arc;

pub const OFFSET_KEY: &[u8] = b"\0\x01\0\x01g\0\x01t\0\0\0\x02";
pub const OFFSET_VALUE: &[u8] = b"\0\0\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\0\0\x08";

/// Has schema 1, and allows this many lookups.
struct Strings(usize);

impl Schemas for Strings {
    fn get(&mut self, id: SchemaId, _: &str) -> Result<Arc<Schema>, SchemaError> {
        self.0 = self.0.checked_sub(1).expect("too many lookups");
        (id == 1.into())
            .then(|| Arc::new(parse(Format::Avro, "\"string\"")))
            .ok_or(SchemaError::Missing("Missing.".into()))
    }
}

fn shown(decoded: Option<Decoded>) -> String {
    let Decoded { framing, content, error, .. } = decoded.unwrap_or_default();
    let schema_id = framing.and_then(|it| it.id.number());
    let content = content.map(|(encoding, json)| format!("{} {json}", encoding.name()));
    Vec::from_iter([schema_id.map(|id| format!("#{id}")), content, error].into_iter().flatten()).join(" ")
}

#[test]
fn keys_are_detected_without_a_registry() {
    for (bytes, expected) in [
        (&b"text"[..], ""),
        (b"\xff\xfe\xfd", ""),
        (&(-2_i32).to_be_bytes(), "int32 -2"),
        (
            &1_700_000_000_000_i64.to_be_bytes(),
            "#101327 int64 1700000000000 No schema registry is configured.",
        ),
        (&7_i64.to_be_bytes(), "int64 7"),
        (&[0xab; 16], "uuid \"abababab-abab-abab-abab-abababababab\""),
        (b"\x08\x01\x08\x02\x12\x03\x0a\x01x", r#"protobuf-fields {"1":[1,2],"2":{"1":"x"}}"#),
        (b"\0\0\0\0\x07{\"a\": 1}", r#"#7 json {"a":1} No schema registry is configured."#),
        (b"\0\0\0\0\x07\0\x0a\x01x", r#"#7 protobuf-fields {"1":"x"} No schema registry is configured."#),
        (b"\0\0\0\0\x07\x02x", "#7 No schema registry is configured."),
    ] {
        assert_eq!(shown(Detector::new("t", None).key(bytes)), expected);
    }
}

#[test]
fn long_keys_do_not_flood_the_registry() {
    let mut detector = Detector::new("t", Some(Box::new(Strings(10))));
    assert_eq!(shown(detector.key(b"\0\0\0\0\x01\x04ab")), "#1 avro \"ab\"");
    for key in (2..100_i64).map(|id| id << 24) {
        let id = key >> 24;
        let shown = shown(detector.key(&key.to_be_bytes()));
        let cause = if id < 10 { "Missing.".into() } else { format!("Schema {id} was not looked up") };
        assert!(shown.starts_with(&format!("#{id} int64 {key} {cause}")), "{shown}");
    }
    let truncated = shown(detector.value(None, b"\0\0\0\0\x01\x06ab"));
    assert_eq!(truncated, "#1 The bytes do not decode with schema 1: the data ends too early.");
}

#[test]
fn every_framed_key_of_eight_bytes_keeps_the_failure_of_its_schema() {
    let mut detector = Detector::new("t", Some(Box::new(Strings(100))));
    for _ in 0..20 {
        assert_eq!(shown(detector.key(b"\0\0\0\0\x05\x80\x80\x01")), "#5 int64 92307457 Missing.");
    }
    assert!(shown(detector.key(b"\0\0\0\0\x01\x06ab")).ends_with("the data ends too early."));
    assert_eq!(shown(detector.key(b"\0\0\0\0\x01\x04ab")), "#1 avro \"ab\"");
}

#[test]
fn offset_commit_is_decoded() {
    let mut detector = Detector::new("__consumer_offsets", None);
    let key = r#"internal {"type":"OffsetCommit","data":{"group":"g","topic":"t","partition":2}}"#;
    assert_eq!(shown(detector.key(OFFSET_KEY)), key);
    let value = r#"internal {"version":0,"data":{"offset":7,"metadata":"","commitTimestamp":8}}"#;
    assert_eq!(shown(detector.value(Some(OFFSET_KEY), OFFSET_VALUE)), value);
}

#[test]
fn last_header_names_the_schema_and_holds_the_message_indexes() {
    let check = |part, header: &[u8], bytes: &[u8]| {
        let headers = [b"\0\0\0\0\x02", header].map(|it| Header { key: b"__key_schema_id", value: Some(it) });
        shown(Detector::new("t", Some(Box::new(Strings(1)))).by_header(part, headers, bytes))
    };
    assert_eq!(check(Part::Key, b"\0\0\0\0\x01", b"\x02a"), "#1 avro \"a\"");
    assert_eq!(check(Part::Value, b"\0\0\0\0\x01", b"\x02a"), "");
    assert_eq!(check(Part::Key, &[1; 16], b"\x02a"), "");
    assert_eq!(
        check(Part::Key, &[&[1; 17][..], &[0]].concat(), b"\x08\x07"),
        r#"protobuf-fields {"1":7} Missing."#
    );
}
