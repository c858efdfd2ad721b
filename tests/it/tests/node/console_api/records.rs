//! The console's record browser, including transactional records.

use super::api::{Api, code, fields, table};
use super::{HOSTILE, connect, create, produce, start};
use client::{Connection, ProduceOptions};
use it::cluster::{BOTH, eventually};
use it::node::free_ports;
use it::tiered::{TOPIC, Tiered};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::compress::{Codec, Compression};
use protocol::records::{BatchBuilder, Header};
use protocol::{Offset, ProducerEpoch, ProducerId, Timestamp};
use serde_json::{Value, json};
use std::time::UNIX_EPOCH;

/// The entries of all pages.
fn read(api: &Api, query: &[(&str, &str)]) -> Value {
    let mut entries = Vec::new();
    let mut cursor = None::<String>;
    for _ in 0..1_000 {
        let own = cursor.as_deref().map(|cursor| ("cursor", cursor));
        let page = api.get("records", &[query, own.as_slice()].concat()).unwrap();
        entries.extend(page["entries"].as_array().unwrap().iter().cloned());
        cursor = page["cursor"].as_str().map(str::to_owned);
        if cursor.is_none() {
            return entries.into();
        }
    }
    panic!("the cursor never ends: {query:?}");
}

/// The timestamps of all pages, sorted.
fn times(api: &Api, query: &[(&str, &str)]) -> Vec<i64> {
    let entries = read(api, &[&[("topic", "t")], query].concat());
    let mut times: Vec<i64> =
        entries.as_array().unwrap().iter().map(|entry| entry["timestamp"].as_i64().unwrap()).collect();
    // A page that hits its time limit may be out of order with the next page.
    times.sort_unstable();
    times
}

#[test]
fn the_console_reads_records_by_offset_timestamp_or_live_tail_across_partitions() {
    let (node, api) = start(&[]);
    create(&node, "t", 4);
    let mut connection = connect(&node);
    for (partition, half) in (0..3).flat_map(|partition| [(partition, 0..30), (partition, 30..60)]) {
        produce(&mut connection, "t", partition, half.filter(|time| time % 3 == i64::from(partition)));
    }
    for (from, first) in [("newest", ["59", "58", "57", "56"]), ("oldest", ["0", "1", "2", "3"])] {
        let page = api.until("records", &[("topic", "t"), ("from", from), ("limit", "4")], |it| {
            it["stopped"] == "limit"
        });
        assert_eq!(table(&page["entries"], "value/data"), first);
        assert_eq!(times(&api, &[("from", from), ("limit", "7")]), (0..60).collect::<Vec<_>>());
    }
    assert_eq!(times(&api, &[("from", "time"), ("time", "56")]), [56, 57, 58, 59]);
    assert_eq!(times(&api, &[("from", "offset"), ("offset", "18"), ("partition", "1")]), [55, 58]);
    assert_eq!(times(&api, &[("from", "offset"), ("offset", "9223372036854775807")]), [0; 0]);
    assert_eq!(times(&api, &[("text", "7"), ("limit", "2")]), [7, 17, 27, 37, 47, 57]);

    let live = |cursor: &Value| {
        let query = [("topic", "t"), ("from", "live"), ("limit", "2"), ("cursor", cursor.as_str().unwrap())];
        api.until("records", &query, |it| it["warnings"] == json!([]))
    };
    let first = api.until("records", &[("topic", "t"), ("from", "live")], |it| it["warnings"] == json!([]));
    assert_eq!(first["entries"], json!([]));
    produce(&mut connection, "t", 3, [60]);
    let second = live(&first["cursor"]);
    assert_eq!(table(&second["entries"], "partition offset value/data"), ["3 0 60"]);
    produce(&mut connection, "t", 3, 100..200);
    let third = live(&second["cursor"]);
    assert_eq!(fields(&third, "skippedRecords entries/0/timestamp entries/1/timestamp"), "98 198 199");
}

#[test]
fn the_console_shows_binary_and_text_records_of_every_codec_unchanged() {
    let (node, api) = start(&[]);
    create(&node, "t", 3);
    let mut connection = connect(&node);
    for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let mut batch = BatchBuilder::new(Offset(0)).compression(Compression::new(codec));
        let headers =
            [Header { key: b"trace", value: Some(HOSTILE.as_bytes()) }, Header { key: b"none", value: None }];
        batch.append(Timestamp(1), Some(b"\xff\x00key"), Some(HOSTILE.as_bytes()), headers);
        batch.append(Timestamp(1), Some(b""), None, []);
        connection.produce("t", 0, &batch.finish(), &Default::default()).unwrap();
    }
    let find =
        |name, value| read(&api, &[("topic", "t"), ("partition", "0"), ("from", "oldest"), (name, value)]);
    let found = find("header", "trace=<script>");
    assert_eq!(table(&found, "compression"), ["none", "gzip", "snappy", "lz4", "zstd"]);
    assert_eq!(
        fields(&found[4], "key/encoding key/data headers/1/name headers/1/value"),
        "base64 /wBrZXk= none null"
    );
    assert_eq!([&found[4]["value"]["data"], &found[4]["headers"][0]["value"]["data"]], [HOSTILE; 2]);
    assert_eq!(
        [find("key", "key"), find("text", HOSTILE), find("header", "none")],
        [(); 3].map(|()| found.clone())
    );
    assert_eq!(
        [find("key", "script"), find("text", ".*"), find("header", "trac")],
        [(); 3].map(|()| json!([]))
    );
    assert_eq!(fields(&find("limit", "500")[1], "key/sizeBytes value"), "0 null");

    // Each batch is larger than a partition's share of a fetch.
    let large = json!({"encoding": "utf8", "data": "x".repeat(300_000) + "needle"});
    for partition in [1, 2, 1, 2, 1] {
        api.post("records/produce", json!({"topic": "t", "partition": partition, "value": large})).unwrap();
    }
    let large = read(&api, &[("topic", "t"), ("maxBytes", "3")]);
    let large = table(&large, "value/data value/sizeBytes value/truncated");
    assert_eq!((large.len(), large.iter().filter(|row| *row == "xxx 300006 true").count()), (15, 5));
    assert_eq!(
        table(&read(&api, &[("topic", "t"), ("partition", "2"), ("text", "needle")]), "offset"),
        ["1", "0"]
    );
}

#[test]
fn without_a_registry_records_are_decoded_as_far_as_their_bytes_allow() {
    let (node, api) = start(&[]);
    create(&node, "t", 1);
    let records: [(&[u8], &[u8]); 4] = [
        (&(-7_i32).to_be_bytes(), b"\0\0\0\0\x05{\"city\": \"Oslo\"}"),
        (&1_234_567_890_123_i64.to_be_bytes(), b"\0\0\0\0\x06\0\x08\x96\x01\x12\x04Oslo"),
        (&0x123e_4567_e89b_42d3_a456_4266_1417_4000_u128.to_be_bytes(), b"\0\0\0\0\x07\x08Oslo"),
        (b"text", br#"{"city": "OSLO"}"#),
    ];
    let mut batch = BatchBuilder::new(Offset(0));
    for (time, (key, value)) in (0..).zip(records) {
        batch.append(Timestamp(time), Some(key), Some(value), []);
    }
    connect(&node).produce("t", 0, &batch.finish(), &Default::default()).unwrap();
    let entries = read(&api, &[("topic", "t"), ("from", "oldest")]);
    assert_eq!(
        table(&entries, "key/decoded/json value/decoded/schemaId value/decoded/json")[..3],
        [
            r#"-7 5 {"city":"Oslo"}"#,
            r#"1234567890123 6 {"1":150,"2":"Oslo"}"#,
            r#""123e4567-e89b-42d3-a456-426614174000" 7 null"#
        ]
    );
    assert!(entries[3]["key"]["decoded"].is_null() && entries[3]["value"]["decoded"].is_null());
    let cut = read(&api, &[("topic", "t"), ("field", "1=150"), ("maxBytes", "8")]);
    assert_eq!(table(&cut, "value/decoded/json value/decoded/truncated"), [r#"{"1":150 true"#]);
    assert_eq!(times(&api, &[("key", "e89b-42d3")]), [2]);
    assert_eq!(times(&api, &[("text", "567890")]), [1]);
    assert_eq!(times(&api, &[("field", "city=Oslo")]), [0]);
    assert_eq!(times(&api, &[("field", "city=Oslo"), ("ignoreCase", "true")]), [0, 3]);
    assert_eq!(times(&api, &[("text", "oslo"), ("ignoreCase", "true")]), [0, 1, 2, 3]);
}

#[test]
fn a_search_finds_text_that_json_escapes() {
    let (node, api) = start(&[]);
    create(&node, "t", 1);
    let mut connection = connect(&node);
    for (time, json) in (0..).zip([r#"{"c": "Zürich"}"#, r#"{"c": "Z\u00fcrich"}"#, r#"{"c": "Malm\u00f6"}"#])
    {
        let mut batch = BatchBuilder::new(Offset(0));
        let bytes = Some(json.as_bytes());
        batch.append(Timestamp(time), bytes, bytes, [Header { key: b"h", value: bytes }]);
        connection.produce("t", 0, &batch.finish(), &Default::default()).unwrap();
    }
    for filter in [("text", "Zürich"), ("key", "ür"), ("header", "h=Zü"), ("field", "c=Zürich")] {
        assert_eq!(times(&api, &[filter]), [0, 1], "{filter:?}");
    }
    assert_eq!(times(&api, &[("text", "MALMÖ"), ("ignoreCase", "true")]), [2]);
}

#[test]
fn a_cursor_does_not_apply_its_offsets_to_a_new_topic_of_the_same_name() {
    let (node, api) = start(&[]);
    create(&node, "t", 2);
    produce(&mut connect(&node), "t", 0, 0..5);
    let [live, oldest] = ["live", "oldest"].map(|from| {
        let query = [("topic", "t"), ("from", from), ("limit", "2")];
        fields(&api.until("records", &query, |it| it["warnings"] == json!([])), "cursor")
    });
    api.post("topics/delete", json!({"name": "t", "confirm": "t"})).unwrap();
    create(&node, "t", 1);
    produce(&mut connect(&node), "t", 0, [7]);
    let query = [("topic", "t"), ("from", "live"), ("cursor", &live)];
    api.until_fields("records", &query, "isRecreated entries/0/value/data", "true 7");
    assert_eq!(
        code(api.get("records", &[("topic", "t"), ("from", "oldest"), ("cursor", &oldest)])),
        "conflict"
    );
}

#[test]
fn a_corrupt_range_is_an_error_between_the_records_around_it() {
    let (mut node, _) = start(&[]);
    create(&node, "t", 1);
    let mut connection = connect(&node);
    for first in [10, 20, 30] {
        produce(&mut connection, "t", 0, first..first + if first == 20 { 9 } else { 2 });
    }
    assert!(node.stop().success());
    let path = node.data().join("t-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 4;
    std::fs::write(&path, bytes).unwrap();
    node.start();
    node.wait_until("the broker is the leader", |node| it::probe::end_offset(node.address(), "t").is_some());
    let properties = std::fs::read_to_string(node.properties()).unwrap();
    let admin = properties.lines().find_map(|line| line.strip_prefix("corelog.admin.listener="));
    let api = Api::open(admin.unwrap().parse().unwrap());
    let mut expected = ["record 0 null", "record 1 null", "error 2 10", "record 11 null", "record 12 null"];
    for from in ["oldest", "newest"] {
        let page = api.until("records", &[("topic", "t"), ("from", from)], |it| it["cursor"].is_null());
        assert_eq!(table(&page["entries"], "type offset lastOffset"), expected, "{from}");
        expected.reverse();
    }
}

#[test]
fn records_in_remote_storage_are_read_in_both_directions() {
    let admin = format!("127.0.0.1:{}", free_ports::<1>()[0]);
    let settings = [("corelog.admin.listener", &*admin), ("corelog.console.enable", "true")];
    let mut tiered = Tiered::format("console-api", &[BOTH], &settings);
    tiered.cluster.start([1]);
    tiered.create_topic();
    tiered.write_and_tier();
    let api = Api::open(admin.parse().unwrap());
    let topic = api.until("topic", &[("name", TOPIC)], |it| it["warnings"] == json!([]));
    let offset = |name| fields(&topic["partitions"]["rows"][0], name).parse::<usize>().unwrap();
    assert!(offset("startOffset") == 0 && offset("localStartOffset") > 0);
    let all = |from| {
        let query =
            [("topic", TOPIC), ("from", from), ("uncommitted", "true"), ("limit", "5"), ("maxBytes", "0")];
        table(&read(&api, &query), "offset transaction")
    };
    let oldest = all("oldest");
    assert!(oldest.len() >= offset("endOffset") && oldest[0] == "0 aborted", "{oldest:?}");
    assert!(all("newest").iter().rev().take(oldest.len()).eq(&oldest));
}

/// Writes one record in a transaction, and ends it unless `commit` is `None`.
pub fn transact(connection: &mut Connection, id: &str, commit: Option<bool>) {
    let request = InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 600_000,
        ..Default::default()
    };
    let (producer_id, producer_epoch) = eventually("the coordinator serves", || {
        let find =
            FindCoordinatorRequest { key_type: 1, coordinator_keys: vec![id.into()], ..Default::default() };
        connection.call_highest(&find).unwrap();
        let response = connection.call_highest(&request).unwrap();
        (response.error_code == 0).then_some((response.producer_id, response.producer_epoch))
    });
    write(connection, id, (producer_id, producer_epoch), 0, 12, LONG_AGO);
    if let Some(committed) = commit {
        let end = connection.list_offset("t", 0, Timestamp(-1)).unwrap().0;
        let request = EndTxnRequest { transactional_id: id.into(), producer_id, producer_epoch, committed };
        assert_eq!(connection.call_highest(&request).unwrap().error_code, 0);
        eventually("the marker is written", || {
            (connection.list_offset("t", 0, Timestamp(-1)).unwrap().0 > end).then_some(())
        });
    }
}

/// With this timestamp, only the coordinator's state distinguishes an open transaction from a hanging
/// transaction.
const LONG_AGO: Timestamp = Timestamp(1_000);

fn write(
    connection: &mut Connection,
    id: &str,
    (producer, epoch): (i64, i16),
    partition: i32,
    version_max: i16,
    timestamp: Timestamp,
) {
    let mut batch = BatchBuilder::new(Offset(0))
        .producer(ProducerId(producer), ProducerEpoch(epoch), 0)
        .transactional(true);
    batch.append(timestamp, None, Some(id.as_bytes()), []);
    let options = ProduceOptions { transactional_id: Some(id), version_max, ..Default::default() };
    connection.produce("t", partition, &batch.finish(), &options).unwrap();
}

#[test]
fn transactions_are_shown_as_committed_aborted_open_or_hanging() {
    let (node, api) = start(&[("transaction.partition.verification.enable", "false")]);
    create(&node, "t", 2);
    let mut connection = connect(&node);
    transact(&mut connection, "kept", Some(true));
    transact(&mut connection, "dropped", Some(false));
    transact(&mut connection, HOSTILE, None);
    write(&mut connection, "ghost", (i64::MAX - 1, 0), 1, 9, LONG_AGO);

    let query = [("topic", "t"), ("partition", "0")];
    let page = api.until("records", &query, |it| it["cursor"].is_null() && it["unstableRecords"] == 1);
    assert_eq!(table(&page["entries"], "value/data transaction"), ["kept committed"]);
    let mut expected = ["committed", "commit_marker", "aborted", "abort_marker", "open"];
    for from in ["oldest", "newest"] {
        let all =
            read(&api, &[&query[..], &[("uncommitted", "true"), ("from", from), ("limit", "2")]].concat());
        assert_eq!(table(&all, "transaction"), expected);
        expected.reverse();
    }

    let transactions =
        api.until("transactions", &[], |it| it["warnings"] == json!([]) && it["open"]["total"] == 1);
    assert_eq!(
        table(&transactions["open"]["rows"], "id state topics/0/partitions"),
        [format!("{HOSTILE} Ongoing [0]")]
    );
    assert_eq!(
        table(&transactions["hanging"], "topic partition producerId startOffset"),
        ["t 1 9223372036854775806 0"]
    );
}

/// The overview drops an alert that the search does not confirm, so the search must not wait for the default
/// timeout of 15 minutes.
#[test]
fn a_hanging_transaction_is_found_once_it_alerts_under_a_lowered_transaction_max_timeout() {
    let (node, api) = start(&[
        ("transaction.partition.verification.enable", "false"),
        ("transaction.max.timeout.ms", "10000"),
    ]);
    create(&node, "t", 2);
    let mut connection = connect(&node);
    let now_ms = UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    write(&mut connection, "recent", (7000, 0), 0, 9, Timestamp(now_ms));
    write(&mut connection, "late", (7001, 0), 1, 9, Timestamp(now_ms - 10_000 - 5 * 60_000 - 1));

    api.until("overview", &[], |it| {
        table(&it["problems"], "kind").iter().any(|kind| kind == "hanging_transaction")
    });
    let transactions = api.until("transactions", &[], |it| it["warnings"] == json!([]));
    assert_eq!(table(&transactions["hanging"], "topic partition producerId"), ["t 1 7001"]);
}
