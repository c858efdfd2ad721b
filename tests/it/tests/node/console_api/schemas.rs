//! Records with schemas from a mock registry: contexts, event types, filters, and producing them.

use super::api::{Api, fields, table};
use super::{connect, create, start};
use it::node::Node;
use protocol::records::{BatchBuilder, Header};
use protocol::{Offset, Timestamp};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::time::Duration;

/// Starts a node whose registry responds to these paths, and returns the registry's URL too. A path without a
/// query matches any, a number is a status, and `delay_ms` in a body delays it.
fn with_registry(routes: Vec<(&'static str, Value)>) -> (Node, Api, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut socket in listener.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&socket).lines().map_while(Result::ok);
            let head = Vec::from_iter(lines.take_while(|line| !line.is_empty())).join(" ");
            let path = head.split(' ').nth(1).unwrap_or_default();
            let route = routes.iter().find(|(own, _)| *own == path || path.split('?').next() == Some(own));
            let body = route.map_or(json!(404), |(_, body)| body.clone());
            std::thread::sleep(Duration::from_millis(body["delay_ms"].as_u64().unwrap_or(0)));
            let status = body.as_u64().unwrap_or(200);
            let body = body.to_string();
            let _ = write!(
                socket,
                "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
        }
    });
    let (node, api) = start(&[("corelog.console.schema.registry.url", &url)]);
    (node, api, url)
}

fn record(name: &str, field: &str) -> Value {
    json!({"type": "record", "name": name, "fields": [{"name": field, "type": "long"}]})
}

fn avro(schema: &Value) -> Value {
    json!({"schema": schema.to_string()})
}

fn framed(id: u8, payload: &[u8]) -> Vec<u8> {
    [&[0, 0, 0, 0, id], payload].concat()
}

pub fn fill(node: &Node, topic: &str, key: Option<&[u8]>, values: &[&[u8]], headers: &[Header<'_>]) {
    create(node, topic, 1);
    let mut batch = BatchBuilder::new(Offset(0));
    for value in values {
        batch.append(Timestamp(1), key, Some(value), headers.iter().copied());
    }
    connect(node).produce(topic, 0, &batch.finish(), &Default::default()).unwrap();
}

fn find(api: &Api, topic: &str, filter: (&str, &str), names: &str) -> Result<Vec<String>, String> {
    Ok(table(&api.get("records", &[("topic", topic), ("from", "oldest"), filter])?["entries"], names))
}

fn text(data: &str) -> Value {
    json!({"encoding": "utf8", "data": data})
}

/// Produces a record, and returns these fields of what was stored.
fn produce(api: &Api, topic: &str, key: &Value, value: &Value, names: &str) -> Result<String, String> {
    let produced = api.post("records/produce", json!({"topic": topic, "key": key, "value": value}))?;
    let at = fields(&produced, "partition offset").replace(' ', ":");
    Ok(fields(&api.get("record", &[("topic", topic), ("record", &at)]).unwrap(), names))
}

#[test]
fn schema_id_is_resolved_in_the_context_of_the_topics_subject() {
    let (node, api, url) = with_registry(vec![
        ("/schemas/ids/1?subject=orders-key", avro(&record("Key", "id"))),
        ("/schemas/ids/1?subject=orders-value", avro(&record("Order", "cents"))),
        ("/schemas/ids/1", avro(&record("Reading", "celsius"))),
    ]);
    let bytes = framed(1, &[14]);
    for (topic, expected) in
        [("readings", r#"{"celsius":7} {"celsius":7}"#), ("orders", r#"{"id":7} {"cents":7}"#)]
    {
        fill(&node, topic, Some(&bytes), &[&bytes], &[]);
        assert_eq!(
            find(&api, topic, ("text", ""), "key/decoded/json value/decoded/json").unwrap(),
            [expected]
        );
    }
    let printed = node.tool(&format!(
        "console-consumer --topic orders --partition 0 --offset 0 --max-messages 1 --formatter-property print.key=true \
         --formatter io.confluent.kafka.formatter.AvroMessageFormatter --formatter-property schema.registry.url={url}"
    ));
    assert!(printed.contains("{\"id\":7}\t{\"cents\":7}\n"), "{printed}");
}

#[test]
fn filters_tell_event_types_apart_compare_numbers_and_reject_other_syntax() {
    let (node, api, url) = with_registry(vec![
        ("/schemas/ids/1", avro(&json!([record("shop.Placed", "order"), record("shop.Cancelled", "order")]))),
        ("/schemas/ids/2", avro(&record("shop.Paid", "order"))),
        ("/schemas/ids/5", json!(403)),
    ]);
    let values = [framed(1, &[0, 14]), framed(1, &[2, 16]), framed(2, &[18]), br#"{"tags[0]":"a"}"#.to_vec()];
    fill(&node, "t", Some(&framed(5, &[0x80, 0x80, 1])), &values.each_ref().map(Vec::as_slice), &[]);
    assert_eq!(
        find(
            &api,
            "t",
            ("field", "order>7"),
            "value/decoded/type value/decoded/json value/decoded/typedJson"
        )
        .unwrap(),
        [
            r#"shop.Cancelled {"order":8} {"@type":"shop.Cancelled","order":8}"#,
            r#"shop.Paid {"order":9} null"#
        ]
    );
    for (filter, offset) in [
        (("field", "@type=shop.Placed"), "0"),
        (("field", "@type=Paid"), "2"),
        (("text", "Cancelled"), "1"),
        (("text", "Paid"), "2"),
        (("field", "tags[0]=a"), "3"),
    ] {
        assert_eq!(find(&api, "t", filter, "offset").unwrap(), [offset], "{filter:?}");
    }
    for filter in
        [("field", "$.order=7"), ("field", "order=7 and x=1"), ("field", "order>x"), ("header", "a!=1")]
    {
        let error = find(&api, "t", filter, "offset").unwrap_err();
        assert!(error.starts_with("invalid: The filter is not understood"), "{error}");
        let live = api.get("records", &[("topic", "t"), ("from", "live"), filter]).unwrap();
        assert_eq!(live["filterDoubt"].as_str(), error.strip_prefix("invalid: "));
    }
    assert_eq!(
        find(&api, "t", ("text", ""), "key/decoded/schemaId key/decoded/json key/decoded/error").unwrap()[0],
        format!(
            "5 92307457 Schema 5 cannot be used: the registry at {} returned HTTP 403.",
            url.trim_start_matches("http://")
        )
    );
}

#[test]
fn text_is_encoded_with_the_topics_schema_or_rejected() {
    const GUID: &str = "/schemas/guids/01010101-0101-0101-0101-010101010101";
    let proto = json!({"schemaType": "PROTOBUF", "schema": "syntax = 'proto3'; message M { int64 n = 1; }"});
    let (node, api, _) = with_registry(vec![
        ("/schemas/ids/1", avro(&record("Order", "order"))),
        ("/schemas/ids/2", avro(&record("Refund", "order"))),
        ("/schemas/ids/3", avro(&json!("string"))),
        ("/schemas/ids/4", json!({"schemaType": "JSON", "schema": r#"{"required": ["a"]}"#})),
        (GUID, proto),
        ("/subjects/empty-value/versions/latest", json!({"id": 4})),
        ("/subjects/stale-value/versions/latest", json!({"id": 4})),
        ("/subjects/denied-value/versions/latest", json!(403)),
        ("/subjects/down-value/versions/latest", json!(503)),
    ]);
    fill(&node, "orders", Some(&framed(3, b"\x02k")), &[&framed(1, &[14])], &[]);
    fill(&node, "events", None, &[&framed(1, &[14]), &framed(2, &[14])], &[]);
    fill(
        &node,
        "guids",
        None,
        &[b"\x08\x07"],
        &[Header { key: b"__value_schema_id", value: Some(&[&[1; 17][..], &[0]].concat()) }],
    );
    fill(&node, "lost", None, &[&framed(9, &[14])], &[]);
    fill(&node, "plain", Some(&1_700_000_000_000_i64.to_be_bytes()), &[b"text"], &[]);
    fill(&node, "stale", None, &[b"{}"], &[]);
    ["empty", "denied", "down"].iter().for_each(|topic| create(&node, topic, 1));

    let none = Value::Null;
    let order = text(r#"{"order": 8}"#);
    let chosen = |id: &str, data: &str| json!({"encoding": "utf8", "schema": id, "data": data});
    for (topic, key, value, cause) in [
        (
            "orders",
            &none,
            &text(r#"{"order": "8"}"#),
            "The value does not fit the topic's schema 1: at order,",
        ),
        ("orders", &text("k"), &none, "The key does not fit the topic's schema 3: it is not JSON"),
        ("orders", &none, &chosen("2", "{}"), "have no schema 2"),
        ("events", &none, &order, "fits the schemas 2 and 1"),
        ("lost", &none, &order, "has no schema 9"),
        ("empty", &none, &text("{}"), "at a, the field is missing"),
        ("stale", &none, &text(r#"{"a":1}"#), "the newest values have no schema id"),
    ] {
        let error = produce(&api, topic, key, value, "offset").unwrap_err();
        assert!(error.contains(cause), "{topic}: {error}");
    }
    let names = "offset key/decoded/json value/decoded/schemaId value/decoded/json";
    for (topic, key, value, stored) in [
        ("orders", &text("\"new\""), &order, r#"1 "new" 1 {"order":8}"#),
        ("events", &text("k"), &chosen("1", r#"{"order":8}"#), r#"2 null 1 {"order":8}"#),
        ("guids", &none, &text(r#"{"n":8}"#), r#"1 null null {"n":8}"#),
        ("empty", &none, &text(r#"{"a": 1.50}"#), r#"0 null 4 {"a":1.50}"#),
        ("stale", &none, &chosen("4", r#"{"a":1}"#), r#"1 null 4 {"a":1}"#),
    ] {
        assert_eq!(produce(&api, topic, key, value, names).unwrap(), stored);
    }
    for topic in ["denied", "down"] {
        let listed = api.get("records/schemas", &[("topic", topic)]).unwrap();
        assert!(listed["value"]["warning"].as_str().unwrap().contains("may have a schema"), "{listed}");
    }
    let search = api.get("records", &[("topic", "plain"), ("from", "oldest"), ("key", "absent")]).unwrap();
    assert_eq!(search["decodeError"], Value::Null);
    for (topic, encoding, data) in [
        ("plain", "utf8", "x"),
        ("denied", "utf8", "x"),
        ("down", "utf8", "x"),
        ("orders", "raw", "x"),
        ("orders", "base64", "eA=="),
    ] {
        let payload = json!({"encoding": encoding, "data": data});
        assert_eq!(produce(&api, topic, &payload, &payload, "key/data value/data").unwrap(), "x x");
    }
    let listed = api.get("records/schemas", &[("topic", "events")]).unwrap();
    assert_eq!(table(&listed["value"]["schemas"], "id format type"), ["1 avro Order", "2 avro Refund"]);
}

#[test]
fn one_binary_record_that_starts_with_zeros_gives_a_topic_of_text_no_schema() {
    let (node, api, _) = with_registry(Vec::new());
    for (node, api) in [(node, api), start(&[])] {
        fill(&node, "t", None, &[b"first", &framed(9, b"\xff\xfe"), b"second", &[0; 12]], &[]);
        assert_eq!(produce(&api, "t", &Value::Null, &text("third"), "value/data").unwrap(), "third");
    }
}

#[test]
fn text_is_not_written_beside_schema_records_while_the_registry_is_down() {
    let (node, api, _) = with_registry(vec![("/schemas/ids/1", json!(503))]);
    fill(&node, "t", None, &[b"first", &framed(1, &[14])], &[]);
    let error = produce(&api, "t", &Value::Null, &text("{}"), "offset").unwrap_err();
    assert!(error.contains("have a schema"), "{error}");
}

#[test]
fn a_schema_is_used_beside_plain_and_damaged_records_once_it_has_loaded() {
    let schema = record("Reading", "celsius");
    let slow = json!({"schema": schema.to_string(), "delay_ms": 4_000});
    let (node, api, _) = with_registry(vec![("/schemas/ids/1", avro(&schema)), ("/schemas/ids/2", slow)]);
    fill(&node, "damaged", None, &[b"first", b"second", &framed(1, &[14]), &framed(1, &[0x80])], &[]);
    fill(&node, "slow", None, &[b"first", &framed(2, &[14])], &[]);
    let write = |topic| produce(&api, topic, &Value::Null, &text(r#"{"celsius":8}"#), "value/decoded/type");
    assert_eq!(write("damaged").unwrap(), "Reading");
    let error = write("slow").unwrap_err();
    assert!(error.contains("did not return schema 2 in time"), "{error}");
    assert_eq!(write("slow").unwrap(), "Reading");
}

#[test]
fn a_schema_that_was_slow_to_load_keeps_its_id_in_the_header() {
    let slow = json!({"schema": record("Reading", "celsius").to_string(), "delay_ms": 4_000});
    let latest = ("/subjects/t-value/versions/latest", json!({"id": 2}));
    let (node, api, _) = with_registry(vec![("/schemas/ids/2", slow), latest]);
    fill(&node, "t", None, &[&[14]], &[Header { key: b"__value_schema_id", value: Some(&framed(2, &[])) }]);
    let value = json!({"encoding": "utf8", "schema": "2", "data": r#"{"celsius":32}"#});
    let write = || produce(&api, "t", &Value::Null, &value, "value/decoded/json value/data");
    // The first call may give up on the registry.
    assert_eq!(write().or_else(|_| write()).unwrap(), r#"{"celsius":32} @"#);
}

#[test]
fn a_newer_version_has_its_id_in_the_header_too() {
    let (node, api, _) = with_registry(vec![
        ("/schemas/ids/1", avro(&record("Reading", "fahrenheit"))),
        ("/schemas/ids/2", avro(&record("Reading", "celsius"))),
        ("/subjects/t-value/versions/latest", json!({"id": 2})),
    ]);
    fill(&node, "t", None, &[&[14]], &[Header { key: b"__value_schema_id", value: Some(&framed(1, &[])) }]);
    let names = "value/decoded/schemaId value/data";
    assert_eq!(produce(&api, "t", &Value::Null, &text(r#"{"celsius":32}"#), names).unwrap(), "2 @");
}

#[test]
fn tombstones_do_not_show_that_values_have_no_schema() {
    let (node, api, _) = with_registry(vec![("/subjects/t-value/versions/latest", json!(503))]);
    create(&node, "t", 1);
    produce(&api, "t", &text("k"), &Value::Null, "offset").unwrap();
    let listed = api.get("records/schemas", &[("topic", "t")]).unwrap();
    assert!(fields(&listed, "value/warning").contains("may have a schema"), "{listed}");
}
