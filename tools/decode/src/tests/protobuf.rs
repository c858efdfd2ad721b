//! Protobuf's wire rules, well-known types and limits.

use super::*;
use prost_reflect::prost::encoding::bytes::encode;

pub const SCHEMA: &str = r#"syntax = "proto3"; package p; // {
    import "google/protobuf/any.proto"; import public "confluent/meta.proto";
    message M {
      sint64 big_id = 1 [(confluent.field_meta) = { doc: "} \x41" }];
      repeated int32 list = 2;
      map<int32, E> names = 3;
      oneof one { string a = 4; bool b = 5; }
      M next = 6;
      google.protobuf.Any any = 7;
      optional google.protobuf.Duration wait = 8;
      message Inner { double x = 1; reserved 2 to max; } /* { */
      enum E { option allow_alias = true; A = 0; B = 1; C = 1; }
    }
    service S { rpc Call (M) returns (stream M); }"#;
pub const PAYLOAD: &[u8] = b"\0\x08\x03\x12\x02\x01\x02\x10\x03\x1a\x04\x08\x07\x10\x01\x28\x01\x22\x01x\
    \x3a\x0d\x0a\x0bh/p.M.Inner\x42\x02\x08\x01\x42\x02\x10\x01\x78\x09";

fn field(number: u32, bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    encode(number, &bytes.to_vec(), &mut out);
    out
}

fn decode(schema: &str, message: &[u8]) -> Result<String, Error> {
    parse(Format::Protobuf, schema).decode(&[&[0], message].concat(), Style::Plain)
}

#[test]
fn repeated_occurrences_append_replace_or_merge() {
    let schema = parse(Format::Protobuf, SCHEMA);
    let same = r#""list":[1,2,3],"names":{"7":"B"},"a":"x","any":{"@type":"h/p.M.Inner","x":0.0},"wait":"1.000000001s""#;
    assert_eq!(schema.decode(PAYLOAD, STANDARD).unwrap(), format!(r#"{{"bigId":"-2",{same}}}"#));
    assert_eq!(schema.decode(PAYLOAD, Style::Plain).unwrap(), format!(r#"{{"big_id":-2,{same},"15":9}}"#));
}

#[test]
fn message_indexes_select_a_nested_type() {
    let schema = parse(Format::Protobuf, SCHEMA);
    assert_eq!(schema.decode(&[4, 0, 0], STANDARD).unwrap(), r#"{"x":0.0}"#);
    assert!(schema.decode(&[2, 2], STANDARD).is_err());
}

#[test]
fn groups_spelled_out_maps_and_implicit_imports_decode() {
    let group = "message M { optional group G = 1 { required int32 x = 2; } }";
    assert_eq!(decode(group, b"\x0b\x10\x05\x0c").unwrap(), r#"{"g":{"x":5}}"#);
    let map = "syntax = 'proto3'; message M { repeated E m = 1;
        message E { option map_entry = true; string key = 1; int32 value = 2; } }";
    assert_eq!(decode(map, b"\x0a\x03\x0a\x01k").unwrap(), r#"{"m":{"k":0}}"#);
    assert!(decode(&map.replace("= 2", "= 3"), b"\x0a\x00").is_err());
    let implicit = "import 'google/type/interval.proto'; import 'google/protobuf/descriptor.proto';
        message M { optional google.type.Interval i = 1; }";
    assert_eq!(
        decode(implicit, b"\x0a\x02\x0a\0").unwrap(),
        r#"{"i":{"start_time":"1970-01-01T00:00:00Z"}}"#
    );
}

#[test]
fn nesting_is_bounded_through_messages_any_values_and_groups() {
    let nest = |wrap: &dyn Fn(&[u8]) -> Vec<u8>| (0..1000).fold(Vec::new(), |inner, _| wrap(&inner));
    let any = |name: &str, inner: &[u8]| [field(1, name.as_bytes()), field(2, inner)].concat();
    for message in [
        nest(&|inner| field(6, inner)),
        nest(&|inner| field(99, inner)),
        field(7, &nest(&|inner| any("/google.protobuf.Any", inner))),
        field(7, &any("/google.protobuf.Value", &nest(&|inner| field(6, &field(1, inner))))),
        [[0x7b; 1000], [0x7c; 1000]].concat().iter().flat_map(|&tag| [tag, 8, 0]).collect(),
    ] {
        // Half of a thread's default stack.
        let thread = std::thread::Builder::new().stack_size(1 << 20).spawn(move || decode(SCHEMA, &message));
        assert_eq!(thread.unwrap().join().unwrap(), Err(Error::TooDeep));
    }
}

#[test]
fn oversized_schema_is_rejected() {
    for (text, cause) in [
        ("message M { /* } */".repeat(20_000), "nested too deeply"),
        ("message M { option (a = } ;".repeat(4_000), "expected"),
        ("message M {}".repeat(5_000), "too many definitions"),
        (format!("package {}a;", "a .".repeat(1_000)), "too long"),
        (format!("option a = '{}'; 1", "é".repeat(200_000)), "expected"),
        (format!("option a = '{}'; 1", "é".repeat(255)), "expected"),
        (format!("option a = {}; 1", "'a' ".repeat(20_000)), "expected"),
        (format!("option a = {{ {} }}; 1", "<[(".repeat(20_000)), "expected"),
        (format!("message M {{ {} }}", "map<".repeat(20_000)), "expected"),
        (" /**/\n".repeat(20_000) + "1", "expected"),
        ("package google; message protobuf { message Struct {} }".into(), "defined"),
    ] {
        assert_rejected(Format::Protobuf, &text, cause);
    }
}

#[test]
fn schema_may_redefine_the_options_that_mark_a_map() {
    let text = "syntax = 'proto3'; package google.protobuf;
        message M { map<string, bool> m = 1; } message MessageOptions { repeated bool packed = 7; }";
    assert_eq!(decode(text, b"\x0a\x03\x0a\x01k").unwrap(), r#"{"m":{"k":false}}"#);
}

#[test]
fn message_indexes_may_count_map_entries_or_not() {
    let nested = "message A { string a = 1; } message B { int32 b = 1; }";
    let short = "map<int32, int32> m = 1;";
    let long = "repeated E m = 1; message E { option map_entry = true; int32 key = 1; int32 value = 2; }";
    for (map, if_both_fit) in [(short, r#"{"b":0}"#), (long, r#"{"a":""}"#)] {
        let schema = parse(Format::Protobuf, &format!("syntax = 'proto3'; message M {{ {map} {nested} }}"));
        for (index, message, expected) in [
            (0, &b"\x0a\x01x"[..], r#"{"a":"x"}"#),
            (1, b"\x0a\x01x", r#"{"a":"x"}"#),
            (1, b"\x08\x07", r#"{"b":7}"#),
            (2, b"\x08\x07", r#"{"b":7}"#),
            (1, b"", if_both_fit),
        ] {
            let payload = [&[4, 0, 2 * index], message].concat();
            assert_eq!(schema.decode(&payload, STANDARD).unwrap(), expected, "{map} {index}");
        }
    }
}

#[test]
fn schema_of_one_public_import_stands_for_that_file() {
    let text = "import public 'google/type/datetime.proto';";
    assert!(decode(text, b"\x4a\x03\x0a\x01Z").unwrap().ends_with(r#""time_zone":{"id":"Z","version":""}}"#));
}
