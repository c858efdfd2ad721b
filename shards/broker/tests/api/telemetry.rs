//! Client telemetry (KIP-714): subscriptions, push intervals and limits.

use ::metadata::records::{Resource, ResourceKind};
use bodies::otlp::{self, gauge, sum};
use broker::report::{Report, ReportRequest};
use protocol::Uuid;
use protocol::client::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use protocol::client::push_telemetry::PushTelemetryRequest;
use protocol::compress::{Codec, Compression, compress};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::{ConnRef, PLAIN};
use sim::rig::records::{config, uuid};

fn subscription(name: &str, key: &str, value: &str) -> ::metadata::records::Record {
    config(Resource { kind: ResourceKind::CLIENT_METRICS, name: name.to_owned() }, key, value)
}

fn get_subscriptions(
    rig: &mut Rig,
    conn: ConnRef,
    client_instance_id: Uuid,
) -> GetTelemetrySubscriptionsResponse<'static> {
    let sent = rig.send_over(conn, 0, &GetTelemetrySubscriptionsRequest { client_instance_id });
    rig.take_response(sent).expect("it is answered at once")
}

fn push_with(rig: &mut Rig, conn: ConnRef, subscription_id: i32, more: PushTelemetryRequest<'static>) -> i16 {
    let request = PushTelemetryRequest { client_instance_id: uuid(1), subscription_id, ..more };
    let sent = rig.send_over(conn, 0, &request);
    rig.take_response(sent).expect("it is answered at once").error_code
}

#[test]
fn a_client_gets_the_union_of_its_matching_subscriptions() {
    let mut rig = Rig::shards(&[]);
    let conn = rig.connect(0, PLAIN);
    let none = get_subscriptions(&mut rig, conn, Uuid::ZERO);
    assert!(none.requested_metrics.is_empty() && !none.client_instance_id.is_zero());
    assert_eq!(none.push_interval_ms, 300_000);
    rig.apply(&[
        subscription("a", "metrics", "org.apache.kafka.producer"),
        subscription("a", "interval.ms", "60000"),
        subscription("b", "metrics", "org.apache.kafka.consumer"),
        subscription("b", "match", "client_id=r.g, client_source_address=.*"),
        subscription("c", "metrics", "*"),
        subscription("c", "match", "client_id=absent"),
    ]);
    let found = get_subscriptions(&mut rig, conn, uuid(1));
    assert_eq!(found.requested_metrics, ["org.apache.kafka.consumer", "org.apache.kafka.producer"]);
    assert_eq!((found.push_interval_ms, found.error_code), (60_000, 0));
    rig.apply(&[subscription("c", "match", "client_id=rig")]);
    let all = get_subscriptions(&mut rig, conn, uuid(1));
    assert_eq!(
        (all.requested_metrics, all.error_code),
        (vec!["*".into()], 0),
        "what has changed is told at once"
    );
    assert_ne!(all.subscription_id, found.subscription_id);
}

#[test]
fn early_telemetry_requests_are_throttled() {
    let mut rig = Rig::shards(&[]);
    let conn = rig.connect(0, PLAIN);
    let plain = PushTelemetryRequest::default;
    let id = get_subscriptions(&mut rig, conn, uuid(1)).subscription_id;
    assert_eq!(get_subscriptions(&mut rig, conn, uuid(1)).error_code, 89);
    assert_eq!(push_with(&mut rig, conn, id, plain()), 0, "the first one comes when it wants");
    assert_eq!(push_with(&mut rig, conn, id, plain()), 89);
    rig.pass(300_000);
    assert_eq!(push_with(&mut rig, conn, id + 1, plain()), 117);
    assert_eq!(get_subscriptions(&mut rig, conn, uuid(1)).subscription_id, id, "it has to ask again");
    assert_eq!(push_with(&mut rig, conn, id, plain()), 89, "and to wait as before");
    rig.pass(300_000);
    assert_eq!(push_with(&mut rig, conn, id, PushTelemetryRequest { compression_type: 9, ..plain() }), 76);
    rig.pass(300_000);
    let large = PushTelemetryRequest { metrics: vec![0; (1 << 20) + 1].into(), ..plain() };
    assert_eq!(push_with(&mut rig, conn, id, large), 118);
    assert_eq!(push_with(&mut rig, conn, id, PushTelemetryRequest { terminating: true, ..plain() }), 0);
    rig.pass(300_000);
    assert_eq!(push_with(&mut rig, conn, id, plain()), 42, "it has said that it is over");
}

fn measured(metrics: &[Vec<u8>]) -> Vec<u8> {
    otlp::metrics_data(&[("group_id", "g")], metrics)
}

/// The client metrics that the node exports.
fn shown(rig: &Rig) -> Vec<String> {
    let Some(Report::Clients { rows, next: None }) = rig.running().look(0, &ReportRequest::Clients(None))
    else {
        panic!("there are few clients");
    };
    let series = rows.iter().flat_map(|client| {
        assert_eq!(client.traits[1], ("client_id", "rig".to_owned()));
        client.series.rows().iter().map(|row| {
            let labels: Vec<_> = row.labels().map(|(name, value)| format!("{name}={value}")).collect();
            format!("{}{labels:?} {} {}", row.name(), row.is_total, row.value)
        })
    });
    series.collect()
}

/// The number of series that were omitted, and the number dropped for lack of memory.
fn dropped(rig: &Rig) -> (u64, u64) {
    let Some(Report::Core(core)) = rig.running().look(0, &ReportRequest::Core) else {
        panic!("it has a core")
    };
    let shard = core.shard.expect("it is a shard");
    (shard.telemetry_left_out, shard.telemetry_over_capacity)
}

/// A node that subscribes to all metrics, and a client that has fetched the subscription.
fn eager(memory_bytes: u64) -> (Rig, ConnRef, i32) {
    let settings = [("corelog.client.telemetry", "true"), ("telemetry.max.bytes", "400000")];
    let mut rig = Rig::shards_of(Shape { memory_bytes, ..Shape::with(&settings) });
    rig.apply(&[subscription("a", "metrics", "org.,com."), subscription("a", "interval.ms", "1000")]);
    let conn = rig.connect(0, PLAIN);
    let id = get_subscriptions(&mut rig, conn, uuid(1)).subscription_id;
    (rig, conn, id)
}

fn push(rig: &mut Rig, conn: ConnRef, id: i32, codec: Codec, data: &[u8]) -> i16 {
    let mut metrics = Vec::new();
    compress(Compression::new(codec), data, &mut metrics);
    rig.pass(1000);
    let compression_type = codec as i8;
    push_with(
        rig,
        conn,
        id,
        PushTelemetryRequest { compression_type, metrics: metrics.into(), ..Default::default() },
    )
}

#[test]
fn client_metrics_are_exported_while_the_client_is_connected() {
    let (mut rig, conn, id) = eager(64 << 20);
    let codecs = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];
    let first: &[_] = &[("node", "1")];
    let second: &[_] = &[("node", "2")];
    for (codec, times) in codecs.into_iter().zip(1..) {
        let data = measured(&[
            sum("org.sum", &[(first, 1.0)]),
            gauge("org.gauge", &[(second, f64::from(times)), (first, 0.5)]),
            gauge("net.unasked", &[(first, 1.0)]),
        ]);
        assert_eq!(push(&mut rig, conn, id, codec, &data), 0);
        let expected = [
            r#"org.gauge["node=1", "group_id=g"] false 0.5"#.to_owned(),
            format!(r#"org.gauge["node=2", "group_id=g"] false {times}"#),
            format!(r#"org.sum["node=1", "group_id=g"] true {times}"#),
        ];
        assert_eq!(shown(&rig), expected, "{codec:?}");
    }
    // A subscription for other clients does not affect this client.
    rig.apply(&[subscription("b", "match", "client_id=absent")]);
    assert_eq!(push(&mut rig, conn, id, Codec::None, &[]), 0);
    assert_eq!(shown(&rig).len(), 3);
    assert_eq!(push(&mut rig, conn, id, Codec::None, b"\x0a\x01"), 87, "a message that is cut");
    assert_eq!(shown(&rig).len(), 0);
    let data = measured(&[sum("org.sum", &[(&[], 1.0)])]);
    assert_eq!(push(&mut rig, conn, id, Codec::None, &data), 0);
    assert_eq!(shown(&rig), [r#"org.sum["group_id=g"] true 1"#], "the sum restarts");
    let last = rig.send_over(conn, 0, &GetTelemetrySubscriptionsRequest::default());
    rig.hang_up(last);
    assert_eq!(shown(&rig).len(), 0);
}

#[test]
fn a_hostile_client_stays_within_the_telemetry_memory_budget() {
    let (mut rig, conn, id) = eager(64 << 20);
    let bomb = vec![0; 400_001];
    assert_eq!(push(&mut rig, conn, id, Codec::Zstd, &bomb), 118);
    let long = "x".repeat(600);
    let odd: [otlp::Point<'_>; 3] = [(&[("a", "a\nb")], 1.0), (&[("a", &long)], 1.0), (&[], f64::NAN)];
    let data = measured(&[gauge("org.a", &odd), sum("org.b", &odd)]);
    assert_eq!(push(&mut rig, conn, id, Codec::Zstd, &data), 0);
    assert_eq!(shown(&rig), [r#"org.a["group_id=g"] false NaN"#, r#"org.b["group_id=g"] true 0"#]);
    assert_eq!(dropped(&rig), (4, 0));
    // The broker keeps series up to the limit per client, and always the same series.
    let mut names: Vec<_> = (0..3_000).map(|number| format!("org.{number:04}")).collect();
    let many = |names: &[String]| {
        let metrics: Vec<_> = names.iter().map(|name| gauge(name, &[(&[], 1.0)])).collect();
        measured(&metrics)
    };
    for _ in 0..2 {
        names.reverse();
        assert_eq!(push(&mut rig, conn, id, Codec::Zstd, &many(&names)), 0);
        let shown = shown(&rig);
        assert_eq!((shown.len(), &*shown[2047]), (2048, r#"org.2047["group_id=g"] false 1"#));
    }
    assert_eq!(dropped(&rig), (4 + 2 * 952, 0));

    let (mut rig, conn, id) = eager(64 << 10);
    for (names, is_shown) in [(&names[..10], true), (&names[..30], false), (&names[..10], true)] {
        assert_eq!(push(&mut rig, conn, id, Codec::None, &many(names)), 0);
        assert_eq!(!shown(&rig).is_empty(), is_shown);
    }
    assert_eq!(dropped(&rig), (0, 30));
    // A client that uses the whole budget yields memory to a smaller client, and does not regain it.
    let other = rig.connect(0, PLAIN);
    let other_id = get_subscriptions(&mut rig, other, uuid(1)).subscription_id;
    for (conn, id, pushed, expected) in
        [(conn, id, 19, 19), (other, other_id, 5, 5), (conn, id, 19, 5), (conn, id, 9, 14)]
    {
        assert_eq!(push(&mut rig, conn, id, Codec::None, &many(&names[..pushed])), 0);
        assert_eq!(shown(&rig).len(), expected);
    }
    assert_eq!(dropped(&rig), (0, 30 + 2 * 19));
}

#[test]
fn a_rejected_final_push_does_not_lock_the_client_out() {
    let last = || PushTelemetryRequest { terminating: true, ..Default::default() };
    let large = PushTelemetryRequest { metrics: vec![0; (1 << 20) + 1].into(), ..last() };
    let unreadable = PushTelemetryRequest { compression_type: 9, ..last() };
    for (id_change, request, code) in [(1, last(), 117), (0, unreadable, 76), (0, large, 118)] {
        let mut rig = Rig::shards(&[]);
        let conn = rig.connect(0, PLAIN);
        let id = get_subscriptions(&mut rig, conn, uuid(1)).subscription_id;
        assert_eq!(push_with(&mut rig, conn, id ^ id_change, request), code);
        assert_eq!(push_with(&mut rig, conn, id, last()), 0);
        assert_eq!(push_with(&mut rig, conn, id, last()), 42);
    }
}

#[test]
fn a_reserved_client_instance_id_gets_no_subscription() {
    let mut rig = Rig::shards(&[]);
    let conn = rig.connect(0, PLAIN);
    assert_eq!(get_subscriptions(&mut rig, conn, Uuid::METADATA_TOPIC).error_code, 42);
}
