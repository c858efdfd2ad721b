//! Records that are not what a strict JSON parser or a schema registry would expect.

use super::api::{Api, fields, table};
use super::schemas::fill;
use super::start;
use serde_json::{Value, json};

fn search(api: &Api, topic: &str, condition: &str) -> Value {
    let query = [("topic", topic), ("from", "oldest"), ("field", condition)];
    api.until("records", &query, |it| it["cursor"].is_null())
}

#[test]
fn a_field_filter_compares_numbers_beyond_64_bits_exactly() {
    let (node, api) = start(&[]);
    let values: [&[u8]; 3] = [
        br#"{"wei":100000000000000000000}"#,
        br#"{"wei":100000000000000000001}"#,
        br#"{"wei":"100000000000000000000.5"}"#,
    ];
    fill(&node, "t", None, &values, &[]);
    for (condition, offsets) in [
        ("wei=100000000000000000000", "0"),
        ("wei=1e20", "0"),
        ("wei>100000000000000000000", "1 2"),
        ("wei!=100000000000000000000", "1 2"),
        ("wei<100000000000000000001", "0 2"),
        ("wei~00001", "1"),
    ] {
        assert_eq!(
            table(&search(&api, "t", condition)["entries"], "offset").join(" "),
            offsets,
            "{condition}"
        );
    }
}

#[test]
fn a_field_filter_finds_lenient_json_and_warns_of_json_that_it_cannot_read() {
    let (node, api) = start(&[]);
    fill(&node, "lenient", None, &[b"\xef\xbb\xbf{\"id\":1}", br#"{"id":1,"x":NaN}"#, b"text"], &[]);
    let found = search(&api, "lenient", "id=1");
    assert_eq!(table(&found["entries"], "offset"), ["0", "1"]);
    assert_eq!(found["decodeError"], Value::Null);
    let unreadable: [(&str, &[u8]); 3] =
        [("cut", br#"{"id":1,"x":"#), ("python", b"{'id': 1}"), ("utf16", b"\xff\xfe{\0}\0")];
    for (topic, value) in unreadable {
        fill(&node, topic, None, &[value], &[]);
        assert!(fields(&search(&api, topic, "id=1"), "decodeError").contains("starts like JSON"), "{topic}");
    }
}

#[test]
fn without_a_registry_one_binary_value_does_not_give_a_topic_a_schema() {
    let (node, api) = start(&[]);
    let binary: &[u8] = b"\0\0\0\0\x09\xff\xfe";
    fill(&node, "one", None, &[binary], &[]);
    fill(&node, "framed", None, &[binary, b"\0\0\0\0\x09\x02"], &[]);
    let produce = |topic| {
        api.post("records/produce", json!({"topic": topic, "value": {"encoding": "utf8", "data": "text"}}))
    };
    assert_eq!(produce("one").unwrap()["offset"], "1");
    let error = produce("framed").unwrap_err();
    assert!(error.contains("no registry is configured") && !error.contains("have a schema"), "{error}");
}
