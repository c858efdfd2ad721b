//! Topics: the list, one topic, and changes.

use super::api::{code, fields, table};
use super::{HOSTILE, start};
use serde_json::json;

#[test]
fn a_topic_is_created_configured_written_and_deleted() {
    let (_node, api) = start(&[]);
    let new = json!({"name": "orders", "partitions": 3, "configs": {"segment.ms": "600000"}});
    assert_eq!(
        fields(&api.post("topics/create", new.clone()).unwrap(), "partitions replicationFactor"),
        "3 1"
    );
    assert_eq!(code(api.post("topics/create", new)), "conflict");
    api.post("topics/create", json!({"name": "audit"})).unwrap();
    api.until_fields("topics", &[], "total", "2");

    // Kafka's Java client sends this key to partition 0 of 3.
    let key = json!({"encoding": "utf8", "data": "abc"});
    let produced =
        api.post("records/produce", json!({"topic": "orders", "key": key, "value": null})).unwrap();
    assert_eq!(fields(&produced, "partition offset"), "0 0");
    let by_size = [("sort", "size"), ("order", "desc")];
    let expected = ["orders 3 1 71", "audit 1 0 0"];
    api.until_rows("topics", &by_size, "rows", "name partitionCount recordCount sizeBytes", &expected);
    let page = api.get("topics", &[("skip", "1"), ("limit", "1")]).unwrap();
    assert_eq!(fields(&page, "total rows/0/name"), "2 orders");
    assert_eq!(fields(&api.get("topics", &[("search", "AUD")]).unwrap(), "total rows/0/name"), "1 audit");

    let mut change = json!({"name": "orders", "configs": {"retention.bytes": "1000000", "segment.ms": null}, "partitions": 4});
    assert_eq!(code(api.post("topics/configure", change.clone())), "invalid");
    change["confirm"] = json!("orders");
    api.post("topics/configure", change).unwrap();
    let query = [("name", "orders"), ("limit", "2")];
    api.until_fields("topic", &query, "endOffsetSum partitionCount warnings", "1 4 []");
    let names = "partition leader isr startOffset localStartOffset endOffset";
    api.until_rows("topic", &query, "partitions/rows", names, &["0 1 [1] 0 0 1", "1 1 [1] 0 0 0"]);
    for config in ["retention.bytes 1000000 topic", "segment.ms 604800000 default", "retention.ms -1 static"]
    {
        api.until("topic", &query, |it| {
            table(&it["configs"], "name value source").contains(&config.to_owned())
        });
    }

    assert_eq!(code(api.post("topics/delete", json!({"name": "orders", "confirm": "Orders"}))), "invalid");
    api.post("topics/delete", json!({"name": "orders", "confirm": "orders"})).unwrap();
    api.until("topics", &[], |it| it["total"] == 1);
    assert_eq!(
        api.get("topic", &[("name", "orders")]).unwrap_err(),
        "not_found: The topic orders does not exist."
    );
}

#[test]
fn bad_input_is_rejected_and_changes_nothing() {
    let (_node, api) = start(&[]);
    api.post("topics/create", json!({"name": "t", "partitions": 2})).unwrap();
    api.until_fields("topics", &[], "total", "1");
    for (route, body) in [
        ("topics/create", json!({"name": HOSTILE})),
        ("topics/create", json!({"name": "x".repeat(40_000)})),
        ("topics/create", json!({"name": "u", "partitions": 0})),
        ("topics/create", json!({"name": "u", "partitions": 1.5})),
        ("topics/create", json!({"name": "u", "replicationFactor": 65_537})),
        ("topics/create", json!({"name": "u", "replicationFactor": 2})),
        ("topics/create", json!({"name": "u", "configs": {"no.such": "1"}})),
        ("topics/create", json!([])),
        ("topics/configure", json!({"name": "t", "configs": {"segment.ms": 5}})),
        ("topics/configure", json!({"name": "t", "configs": {"segment.ms": "soon"}})),
        ("topics/configure", json!({"name": "t", "partitions": 1, "confirm": "t"})),
        ("records/produce", json!({"topic": "t", "value": {"encoding": "base64", "data": "?"}})),
        ("records/produce", json!({"topic": "t", "value": "text"})),
        (
            "records/produce",
            json!({"topic": "t", "value": {"encoding": "utf8", "data": "x".repeat(1_100_000)}}),
        ),
        ("brokers/drain", json!({"broker": 1})),
    ] {
        assert_eq!(code(api.post(route, body.clone())), "invalid", "{:.200}", body.to_string());
    }
    assert_eq!(code(api.post("records/produce", json!({"topic": "t", "partition": 2}))), "not_found");
    assert_eq!(code(api.post("records/produce", json!({"topic": "absent"}))), "not_found");
    assert_eq!(code(api.post("brokers/restore", json!({"broker": 1}))), "conflict");
    for (name, value) in [("from", "x"), ("from", "time"), ("limit", "-1"), ("cursor", HOSTILE)] {
        assert_eq!(code(api.get("records", &[("topic", "t"), (name, value)])), "invalid", "{name}");
    }
    assert_eq!(code(api.get("records", &[("topic", "t"), ("from", "time"), ("time", "-2")])), "invalid");
    api.until_rows("topics", &[], "rows", "name partitionCount recordCount", &["t 2 0"]);
}

#[test]
fn the_node_need_not_reach_its_own_advertised_address() {
    // As in a container whose port is mapped to another.
    let [mapped, external] = it::node::free_ports();
    let advertised = format!("PLAINTEXT://127.0.0.1:{mapped},EXTERNAL://127.0.0.1:{external}");
    let (_node, api) = start(&[("advertised.listeners", &advertised)]);
    api.post("topics/create", json!({"name": "t"})).unwrap();
    api.until_fields("topics", &[], "total", "1");
    api.post("records/produce", json!({"topic": "t"})).unwrap();
    api.until("topics", &[], |it| it["rows"][0]["recordCount"] == "1");
}

#[test]
fn the_console_rejects_changes_to_internal_topics() {
    let (node, api) = start(&[]);
    for name in ["__remote_log_metadata", "__consumer_offsets"] {
        assert_eq!(code(api.post("topics/create", json!({"name": name}))), "invalid");
        super::create(&node, name, 2);
        for (route, body) in [
            ("topics/delete", json!({"name": name, "confirm": name})),
            ("topics/configure", json!({"name": name, "confirm": name, "partitions": 3})),
            ("topics/configure", json!({"name": name, "confirm": name, "configs": {"retention.ms": "1"}})),
            ("records/produce", json!({"topic": name})),
        ] {
            assert!(api.post(route, body).unwrap_err().contains("is an internal topic"), "{route}");
        }
    }
    api.until_rows("topics", &[("internal", "true")], "rows", "internal", &["true"; 2]);
}
