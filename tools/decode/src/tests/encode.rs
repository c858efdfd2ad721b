//! The types of events, and JSON that is encoded again as it is shown.

use super::*;

const EVENTS: &str = r#"[
    {"type": "record", "name": "shop.Placed", "fields": [{"name": "order", "type": "long"}]},
    {"type": "record", "name": "shop.Cancelled", "fields": [{"name": "order", "type": "long"}]}]"#;

fn encode(schema: &Schema, json: &str) -> Result<Vec<u8>, String> {
    schema.encode(json).map(|it| [it.indexes, it.body].concat())
}

/// The payload is shown as `json`, which encodes to the same bytes.
#[track_caller]
fn assert_round_trip(schema: &Schema, payload: &[u8], json: &str) {
    let reading = schema.read(payload).unwrap();
    assert_eq!(reading.typed_json.unwrap_or(reading.json), json);
    assert_eq!(encode(schema, json).unwrap(), payload, "{json}");
}

#[track_caller]
fn assert_misfit(schema: &Schema, json: &str, cause: &str) {
    let error = schema.encode(json).unwrap_err();
    assert!(error.contains(cause), "{json:.80}: {error}");
}

#[test]
fn avro_branches_that_look_alike_are_labelled() {
    let schema = parse(Format::Avro, EVENTS);
    let reading = schema.read(&[2, 14]).unwrap();
    assert_eq!((&*reading.json, reading.type_name.as_deref()), (r#"{"order":7}"#, Some("shop.Cancelled")));
    assert_round_trip(&schema, &[2, 14], r#"{"@type":"shop.Cancelled","order":7}"#);
    assert_eq!(encode(&schema, r#"{"order": 7, "@type": "Placed"}"#).unwrap(), [0, 14]);
    assert_misfit(&schema, r#"{"order": 7}"#, "fits both shop.Placed and shop.Cancelled");
    assert_misfit(&schema, r#"{"@type": "Paid", "order": 7}"#, "fits none");

    let nested = parse(Format::Avro, &format!(r#"{{"type": "array", "items": {EVENTS}}}"#));
    assert_round_trip(&nested, &[2, 0, 14, 0], r#"[{"@type":"shop.Placed","order":7}]"#);
    let scalars =
        parse(Format::Avro, r#"{"type": "array", "items": ["double", "string", "bytes", "int", "long"]}"#);
    let json = r#"["YQ==",{"@type":"bytes","value":"YQ=="},1,{"@type":"long","value":1}]"#;
    assert_round_trip(&scalars, b"\x08\x02\x08YQ==\x04\x02a\x06\x02\x08\x02\0", json);
}

#[test]
fn avro_values_of_every_type_encode_as_they_are_shown() {
    let schema = parse(Format::Avro, avro::SCHEMA);
    let json = schema.decode(avro::PAYLOAD, Style::Plain).unwrap();
    assert_eq!(schema.decode(&encode(&schema, &json).unwrap(), Style::Plain).unwrap(), json);
    let decimal = r#""logicalType": "decimal", "precision": 30, "scale": 2"#;
    for (kind, json) in [
        (r#""type": "long""#, "-9223372036854775808"),
        (r#""type": "double""#, "1.0E-7"),
        (r#""type": "bytes""#, r#""AP8=""#),
        (r#""type": "map", "values": "int""#, r#"{"b":1,"a":2}"#),
        (r#""type": "int", "logicalType": "time-millis""#, r#""23:59:59.001""#),
        (r#""type": "int", "logicalType": "date""#, r#""1969-12-31""#),
        (r#""type": "long", "logicalType": "local-timestamp-nanos""#, r#""1969-01-02T03:04:05.000000006""#),
        (r#""type": "long", "logicalType": "timestamp-millis""#, "9223372036854775807"),
        (
            r#""type": "fixed", "name": "U", "size": 16, "logicalType": "uuid""#,
            r#""abababab-abab-abab-abab-abababababab""#,
        ),
        (&format!(r#""type": "bytes", {decimal}"#), "1234567890123456789012345678.90"),
        (&format!(r#""type": "fixed", "name": "D", "size": 16, {decimal}"#), "-0.01"),
    ] {
        let schema = parse(Format::Avro, &format!("{{{kind}}}"));
        assert_eq!(schema.decode(&encode(&schema, json).unwrap(), Style::Plain).unwrap(), json);
    }
}

#[test]
fn avro_fills_in_defaults_and_drops_nothing() {
    let text = r#"{"type": "record", "name": "R", "fields": [{"name": "n", "type": "int"},
        {"name": "b", "type": ["bytes", "null"], "default": "\u00ff"},
        {"name": "t", "type": {"type": "long", "logicalType": "timestamp-millis"}, "default": 1},
        {"name": "d", "type": {"type": "bytes", "logicalType": "decimal", "precision": 2, "scale": 1}, "default": ""}]}"#;
    let schema = parse(Format::Avro, text);
    assert_eq!(encode(&schema, r#"{"n": 1}"#).unwrap(), [2, 0, 2, 0xff, 2, 0]);
    for (json, cause) in [
        ("n=1", "not JSON"),
        ("{}", "at n, the field is missing"),
        (r#"{"n": 2147483648}"#, "at n, expected a value of type int"),
        (r#"{"n": 1.5}"#, "at n, expected"),
        (r#"{"n": 1, "n": 2}"#, "twice"),
        (r#"{"n": 1, "x": 2}"#, "R has no field \"x\""),
        (r#"{"n": 1, "b": "?"}"#, "at b, expected Base64"),
        (r#"{"n": 1, "t": "2024-01-01T00:00:00.0001Z"}"#, "at t, expected"),
        (r#"{"n": 1, "d": 0.15}"#, "at most 2 digits"),
        (r#"{"n": 1, "d": 10}"#, "at most 2 digits"),
    ] {
        assert_misfit(&schema, json, cause);
    }
}

#[test]
fn encoding_is_bounded_in_depth_and_time() {
    let endless = r#"{"type": "record", "name": "R", "fields": [{"name": "r", "type": "R", "default": {}}]}"#;
    assert_misfit(&parse(Format::Avro, endless), "{}", "nested too deeply");
    assert_misfit(
        &parse(Format::Avro, endless),
        &("[".repeat(10_000) + &"]".repeat(10_000)),
        "nested too deeply",
    );
    assert_misfit(&parse(Format::JsonSchema, r##"{"$ref": "#"}"##), "1", "nested too deeply");
    let forking = r#"[{"type": "record", "name": "A", "fields": [{"name": "a", "type": ["A", "B"]}]},
        {"type": "record", "name": "B", "fields": [{"name": "a", "type": ["A", "B"]}]}]"#;
    assert_misfit(
        &parse(Format::Avro, forking),
        &(r#"{"a":"#.repeat(90) + "1" + &"}".repeat(90)),
        "too large",
    );
}

#[test]
fn long_names_constants_and_patterns_count_against_the_budget() {
    let long = "x".repeat(500_000);
    let object = format!(r#"{{"{long}": 1}}"#);
    let all = |item: fn(usize) -> String| (0..100).map(item);
    let records = all(|n| format!(r#"{{"type": "record", "name": "R{n}", "fields": []}}"#));
    let union = parse(Format::Avro, &format!("[{}]", Vec::from_iter(records).join(",")));
    assert_misfit(&union, &object, "too large");
    let messages = String::from_iter(all(|n| format!("message M{n} {{}} ")));
    assert_misfit(&parse(Format::Protobuf, &messages), &object, "too large");

    let references = Vec::from_iter(all(|_| r##"{"$ref": "#/it"}"##.into())).join(",");
    for it in [format!(r#"{{"const": {object}}}"#), r#"{"properties": {}}"#.into()] {
        let schema = parse(Format::JsonSchema, &format!(r#"{{"allOf": [{references}], "it": {it}}}"#));
        assert_misfit(&schema, &object, "too large");
    }
    let classes = parse(Format::JsonSchema, &format!(r#"{{"pattern": "{}"}}"#, r"\\pL".repeat(20_000)));
    assert_misfit(&classes, r#""""#, "too large");
}

#[test]
fn protobuf_messages_are_named_and_keep_their_indexes() {
    let text = "syntax = 'proto3'; package shop; message Placed { int64 order = 1; map<bool, Item> items = 2;
        message Note { string text = 1; } } message Cancelled { int64 order = 1; } message Item { int32 n = 1; }";
    let schema = parse(Format::Protobuf, text);
    assert_eq!(schema.read(b"\x02\x02\x08\x07").unwrap().type_name.unwrap(), "shop.Cancelled");
    assert_round_trip(&schema, b"\x02\x02\x08\x07", r#"{"@type":"shop.Cancelled","order":7}"#);
    assert_round_trip(&schema, b"\x04\0\0\x0a\x01x", r#"{"@type":"shop.Placed.Note","text":"x"}"#);
    assert_eq!(encode(&schema, r#"{"items": {"true": {}}}"#).unwrap(), b"\0\x12\x04\x08\x01\x12\0");
    assert_misfit(&schema, r#"{"order": 7}"#, "fits both");
    assert_misfit(&schema, r#"{"n": 7}"#, "fits none");
}

#[test]
fn protobuf_values_of_every_type_encode_as_they_are_shown() {
    let schema = parse(Format::Protobuf, protobuf::SCHEMA);
    let shown = schema.decode(protobuf::PAYLOAD, Style::Plain).unwrap();
    assert_misfit(&schema, &shown, "has no field \"15\"");
    let known = shown.replace(r#","15":9"#, "");
    assert_eq!(schema.decode(&encode(&schema, &known).unwrap(), Style::Plain).unwrap(), known);
    assert_eq!(
        encode(&schema, r#"{"bigId": "-2", "list": [1, 2], "next": null}"#).unwrap(),
        b"\0\x08\x03\x12\x02\x01\x02"
    );
    assert_misfit(&schema, r#"{"a": "x", "b": true}"#, "only one of");
    assert_misfit(
        &schema,
        r#"{"next": {"list": [1, 2147483648]}}"#,
        "at next.list.1, expected a value of type int32",
    );
    for (kind, json) in [
        ("int32", "-1"),
        ("uint64", "18446744073709551615"),
        ("sfixed32", "-2"),
        ("fixed64", "3"),
        ("float", r#""-Infinity""#),
        ("bytes", r#""AA==""#),
        ("google.protobuf.Timestamp", r#""1969-12-31T23:59:59.500Z""#),
        ("google.protobuf.Duration", r#""-1.500s""#),
        ("google.protobuf.FieldMask", r#""aB.c,d""#),
        ("google.protobuf.Int64Value", "0"),
        ("google.protobuf.Struct", r#"{"a":[null,1.5,"x",false,{}]}"#),
        ("google.protobuf.Any", r#"{"@type":"h/google.protobuf.BoolValue","value":true}"#),
        ("google.protobuf.Any", r#"{"type_url":"h/Unknown","value":"AA=="}"#),
    ] {
        let schema = parse(Format::Protobuf, &format!("syntax = 'proto3'; message M {{ {kind} f = 1; }}"));
        let json = format!(r#"{{"f":{json}}}"#);
        assert_eq!(schema.decode(&encode(&schema, &json).unwrap(), Style::Plain).unwrap(), json);
    }
    let group = parse(Format::Protobuf, "message M { optional group G = 1 { required int32 x = 2; } }");
    assert_round_trip(&group, b"\0\x0b\x10\0\x0c", r#"{"g":{"x":0}}"#);
    assert_misfit(&group, r#"{"g": {}}"#, "at g.x, the field is missing");
}

#[test]
fn json_is_checked_against_its_schema_and_gets_the_title_of_its_alternative() {
    let placed = r##"{"title": "Placed", "type": "object", "required": ["order"], "additionalProperties": false,
        "properties": {"order": {"type": "integer", "minimum": 1}, "tags": {"items": {"$ref": "#/$defs/tag"}}},
        "$defs": {"tag": {"type": "string", "pattern": "^\\w+$", "maxLength": 3}}}"##;
    let schema = parse(Format::JsonSchema, placed);
    assert_round_trip(&schema, br#"{"tags":["a"],"order":7}"#, r#"{"tags":["a"],"order":7}"#);
    for (json, cause) in [
        ("{}", "at order, the field is missing"),
        (r#"{"order": "7"}"#, r#"at order, it violates "type": "integer""#),
        (r#"{"order": 0}"#, "minimum"),
        (r#"{"order": 1, "x": 1}"#, "at x, the schema allows no such member"),
        (r#"{"order": 1, "tags": ["a", "-"]}"#, "at tags.1, it violates \"pattern\""),
        (r#"{"order": 1, "tags": ["abcd"]}"#, "maxLength"),
    ] {
        assert_misfit(&schema, json, cause);
    }
    let events =
        r#"{"title": "Event", "oneOf": [{"$ref": "placed.json"}, {"title": "Paid", "required": ["cents"]}]}"#;
    assert_misfit(&parse(Format::JsonSchema, events), "{}", "$ref \"placed.json\" cannot be checked");
    assert_misfit(&parse(Format::JsonSchema, r#"{"multipleOf": 2}"#), "4", "multipleOf cannot be checked");
    let references = [Source { name: "placed.json".into(), text: placed.into() }];
    let schema = Schema::parse(Format::JsonSchema, events, &references).unwrap();
    let titles = [r#"{"order":7}"#, r#"{"cents":1}"#, "{}"]
        .map(|it| schema.read(it.as_bytes()).unwrap().type_name.unwrap());
    assert_eq!(titles, ["Placed", "Paid", "Event"]);
}
