//! Avro's types, references and limits.

use super::*;

pub const SCHEMA: &str = r#"{"type": "record", "name": "R", "namespace": "n", "fields": [
    {"name": "first-name", "type": ["null", "string"], "default": "not null"},
    {"name": "e", "type": ["null", {"type": "enum", "name": "E", "symbols": ["A", "B"]}]},
    {"name": "m", "type": {"type": "map", "values": {"type": "array", "items": "boolean"}}},
    {"name": "d", "type": {"type": "fixed", "name": "D", "size": 1, "logicalType": "decimal", "precision": 2, "scale": 2}},
    {"name": "t", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    {"name": "day", "type": {"type": "int", "logicalType": "date"}},
    {"name": "f", "type": "float"},
    {"name": "next", "type": ["null", "R"]}]}"#;
pub const PAYLOAD: &[u8] = b"\x02\x02\"\x02\x02\x02\x02k\x03\x04\x01\0\0\0\xfb\x01\x02\0\0\xc0\x7f\0";

#[test]
fn plain_style_unwraps_unions_and_converts_logical_types() {
    let schema = parse(Format::Avro, SCHEMA);
    assert_eq!(
        schema.decode(PAYLOAD, Style::Plain).unwrap(),
        r#"{"first-name":"\"","e":"B","m":{"k":[true,false]},"d":-0.05,"t":"1969-12-31T23:59:59.999Z","day":"1970-01-02","f":"NaN","next":null}"#
    );
    assert_eq!(
        schema.decode(PAYLOAD, STANDARD).unwrap(),
        r#"{"first-name":{"string":"\""},"e":{"n.E":"B"},"m":{"k":[true,false]},"d":"û","t":-1,"day":1,"f":"NaN","next":null}"#
    );
    assert!(
        (0..PAYLOAD.len()).all(|size| schema.decode(&PAYLOAD[..size], STANDARD) == Err(Error::Truncated))
    );
}

#[test]
fn top_level_union_resolves_its_references_and_has_no_wrapper() {
    let references = [Source { name: "n.R".into(), text: SCHEMA.into() }];
    let schema = Schema::parse(Format::Avro, r#"["n.R", "n.E"]"#, &references).unwrap();
    assert_eq!(schema.decode(&[2, 0], STANDARD).unwrap(), r#""A""#);
}

#[test]
fn values_without_bytes_cannot_recurse_or_repeat_forever() {
    let endless = r#"{"type": "record", "name": "R", "fields": [{"name": "r", "type": "R", "default": {}}]}"#;
    assert_eq!(parse(Format::Avro, endless).decode(&[], STANDARD), Err(Error::TooDeep));
    let nulls = parse(Format::Avro, r#"{"type": "array", "items": "null"}"#);
    assert_eq!(nulls.decode(b"\xfe\xff\xff\xff\xff\xff\xff\xff\x7f", STANDARD), Err(Error::TooLarge));
    let doubling =
        (1..40).fold(r#"{"type": "record", "name": "R0", "fields": []}"#.to_owned(), |inner, n| {
            let fields =
                format!(r#"[{{"name": "a", "type": {inner}}}, {{"name": "b", "type": "R{}"}}]"#, n - 1);
            format!(r#"{{"type": "record", "name": "R{n}", "fields": {fields}}}"#)
        });
    assert_eq!(parse(Format::Avro, &doubling).decode(&[], STANDARD), Err(Error::TooLarge));
}

#[test]
fn oversized_schema_is_rejected() {
    let nested = |depth| r#"{"type": "array", "items": "#.repeat(depth) + "\"int\"" + &"}".repeat(depth);
    parse(Format::Avro, &nested(1_000));
    assert_rejected(Format::Avro, &nested(10_000), "nested too deeply");
    assert_rejected(Format::Avro, &nested(100_000), "larger than 1 MiB");
    assert_rejected(Format::Avro, &SCHEMA.replace("\"E\"", &format!("{:?}", "x".repeat(600))), "too long");
    let names = Vec::from_iter((0..40_000).map(|n| format!("T{n}")));
    assert_rejected(Format::Avro, &format!("{names:?}"), "more than 30000 named types");
}

#[test]
fn names_outside_the_specification_are_accepted() {
    let text = r#"{"type": "record", "name": "Größe", "namespace": "db-1.2024", "fields": [
        {"name": "a", "type": {"type": "enum", "name": "E", "symbols": ["in-stock"]}},
        {"name": "b", "type": ["db-1.2024.E", "Größe"]}]}"#;
    let json = parse(Format::Avro, text).decode(&[0, 0, 0], STANDARD).unwrap();
    assert_eq!(json, r#"{"a":"in-stock","b":{"db-1.2024.E":"in-stock"}}"#);
    for name in ["", ".", "..", ".é", "é."] {
        parse(Format::Avro, &format!(r#"{{"type": "fixed", "name": "{name}", "size": 1}}"#));
    }
}

#[test]
fn schemas_that_java_reads_are_read() {
    let record = |name: &str, types: &[&str]| {
        let fields =
            types.iter().zip('a'..).map(|(it, name)| format!(r#"{{"name": "{name}", "type": {it}}}"#));
        format!(r#"{{"type": "record", "name": "{name}", "fields": [{}]}}"#, Vec::from_iter(fields).join(","))
    };
    let plain = record("X", &["\"int\""]);
    let namespaced = record("n.X", &["\"boolean\""]);
    let inner = record("n.Inner", &["\"X\""]);
    for (text, expected) in [
        (record("R", &[&plain, &inner]), r#"{"a":{"a":0},"b":{"a":{"a":0}}}"#),
        (
            record("R", &[&plain, &record("n.I", &[&namespaced, "\"X\""])]),
            r#"{"a":{"a":0},"b":{"a":{"a":false},"b":{"a":false}}}"#,
        ),
        (record("R", &["\"X\"", &plain]), r#"{"a":{"a":0},"b":{"a":0}}"#),
        (record("R", &[&plain, &plain]), r#"{"a":{"a":0},"b":{"a":0}}"#),
        (record("R", &[&record("map", &[]), "\"map\""]), r#"{"a":{},"b":{}}"#),
        (plain.replace("record", "error"), r#"{"a":0}"#),
        (format!("/* \" */ {plain} // end"), r#"{"a":0}"#),
        (r#"{"type": "int", "doc": "\" // /*", "logicalType": 7}"#.into(), "0"),
        (r#"{"type": "bytes", "logicalType": "decimal", "precision": "x"}"#.into(), r#""AAAA""#),
        (r#"{"type": "boolean", "logicalType": "date"}"#.into(), "false"),
    ] {
        let schema = parse(Format::Avro, &text);
        let json = (0..=3).rev().find_map(|size| schema.decode(&vec![0; size], Style::Plain).ok());
        assert_eq!(json.as_deref(), Some(expected), "{text}");
    }
    assert_rejected(Format::Avro, &inner, "the type n.X is not defined");
    assert_rejected(Format::Avro, r#"["null", {"type": ["int"]}]"#, "branch of a union");
}

#[test]
fn schema_with_thousands_of_deep_definitions_is_read() {
    let fields =
        Vec::from_iter((0..100).map(|n| format!(r#"{{"name": "f{n}", "type": ["null", "int"]}}"#))).join(",");
    let text = (0..60).fold("\"int\"".to_owned(), |inner, n| {
        format!(r#"{{"type": "record", "name": "R{n}", "fields": [{fields}, {{"name": "in", "type": ["null", {inner}]}}]}}"#)
    });
    assert!(parse(Format::Avro, &text).decode(&[0; 101], Style::Plain).unwrap().ends_with(r#""in":null}"#));
}

#[test]
fn top_level_decimal_has_no_length() {
    let text = r#"{"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 1}"#;
    assert_eq!(parse(Format::Avro, text).decode(&[1, 0], Style::Plain).unwrap(), "25.6");
}
