//! Client quotas across shards, and throttling.

use ::metadata::access::QuotaEntity;
use ::metadata::records::Record;
use protocol::client::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::fetch::{FetchRequest, FetchResponse};
use protocol::client::metadata::MetadataRequest;
use protocol::compress::{Codec, Compression};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use sim::assemble::Shape;
use sim::offset_checker::list_offsets;
use sim::queue::WALL_BEGIN;
use sim::rig::Rig;
use sim::rig::clients::{PLAIN, encode};
use sim::rig::quotas::{produce, quota, record};
use sim::rig::topic::fetch_from;

#[test]
fn a_producer_over_its_quota_is_muted_for_the_throttle_time() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    let conn = rig.connect(0, PLAIN);
    assert_eq!(produce(&mut rig, conn, 100_000), Some(0));
    rig.apply(&[quota("producer_byte_rate", 1000.0)]);
    assert_eq!(produce(&mut rig, conn, 9_000), Some(0));
    // 11 kB in a 10 s window exceed the quota of 1 kB/s by 10%.
    let waits = produce(&mut rig, conn, 2_000).expect("it is answered at once");
    assert!((1000..1500).contains(&waits), "{waits}");
    let sent = rig.send_over(conn, 9, &MetadataRequest::default());
    rig.pass(waits as u64 - 1);
    assert!(rig.take_response(sent).is_none());
    rig.pass(1);
    assert!(rig.take_response(sent).is_some());
}

#[test]
fn the_request_quota_counts_the_jobs_that_validate_or_search_a_batch() {
    let mut batch = BatchBuilder::new(Offset(0)).compression(Compression::new(Codec::Gzip));
    (1..=4).for_each(|ms| batch.append(Timestamp(WALL_BEGIN + ms), None, Some(&vec![b'v'; 200_000]), []));
    let mut large = record(0);
    large.topic_data[0].partition_data[0].records = Some(batch.finish().into());
    // One of the two shards owns the partition.
    for (shard, is_search) in [(0, false), (0, true), (1, true)] {
        let mut rig = Rig::shards(&[]);
        rig.restart_with(2);
        rig.topic("t", 1, 1);
        rig.request_and_wait(9, &large);
        rig.apply(&[quota("request_percentage", 0.001)]);
        let conn = rig.connect(shard, PLAIN);
        assert_eq!([0, 0].map(|size| produce(&mut rig, conn, size)), [Some(0); 2]);
        if is_search {
            rig.send_over(conn, 7, &list_offsets("t", 0, WALL_BEGIN + 3));
        } else {
            rig.send_over(conn, 9, &large);
        }
        rig.pass(2_000);
        assert!(produce(&mut rig, conn, 0) > Some(0), "shard {shard}, {is_search}");
    }
}

#[test]
fn a_consumer_over_its_quota_gets_no_records_while_throttled() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    (0..20).for_each(|_| rig.produce_sized("t", 0, 1_000));
    rig.apply(&[quota("consumer_byte_rate", 500.0)]);
    let conn = rig.connect(0, PLAIN);
    let mut fetch = |wait_ms, offset| {
        rig.pass(wait_ms);
        let request: FetchRequest<'_> = fetch_from(offset, 1 << 20);
        let sent = rig.send_over(conn, 11, &request);
        let response: FetchResponse<'_> = rig.take_response(sent).expect("it is answered at once");
        let size = response.responses[0].partitions[0].records.as_ref().map_or(0, |records| records.len());
        (size, response.throttle_time_ms as u64)
    };
    let (size, waits) = fetch(0, 0);
    assert!(size <= 5_000 && size > 3_000 && waits == 0, "{size} {waits}");
    let (size, waits) = fetch(0, 4);
    assert!(size == 0 && waits > 0, "{size} {waits}");
    let (size, waits) = fetch(waits.max(11_000), 4);
    assert!(size > 0 && waits == 0, "{size} {waits}");
}

/// An intended difference from Kafka 4.4 (KAFKA-21397), which never sends such a batch.
#[test]
fn a_batch_above_the_burst_of_the_fetch_quota_is_sent_and_then_throttled() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 1);
    (0..2).for_each(|_| rig.produce_sized("t", 0, 20_000));
    rig.apply(&[quota("consumer_byte_rate", 500.0)]);
    let mut fetch = |wait_ms, offset| {
        rig.pass(wait_ms);
        let conn = rig.connect(0, PLAIN);
        let sent = rig.send_over(conn, 11, &fetch_from(offset, 1 << 20));
        let response: FetchResponse<'_> = rig.take_response(sent).expect("it is answered at once");
        let size = response.responses[0].partitions[0].records.as_ref().map_or(0, |records| records.len());
        (size / 20_000, response.throttle_time_ms / 1_000)
    };
    assert_eq!(fetch(0, 0), (1, 30));
    assert_eq!(fetch(0, 1).0, 0, "the client is over its quota, also on a new connection");
    assert_eq!(fetch(31_000, 1), (1, 30));
}

/// The burst is 100 kB, and the other consumer leaves too little of it for either backlog.
#[test]
fn a_consumer_whose_fetch_the_quota_has_emptied_gets_one_batch_next() {
    for (batch_size, batches_count) in [(90_000, 1), (10_000, 9)] {
        let mut rig = Rig::shards(&[]);
        rig.topic("t", 1, 1);
        rig.produce_sized("t", 0, 20_000);
        (0..batches_count).for_each(|_| rig.produce_sized("t", 0, batch_size));
        rig.apply(&[quota("consumer_byte_rate", 10_000.0)]);
        let [other, own] = [0; 2].map(|core| rig.connect(core, PLAIN));
        let mut fetch = |conn, offset, max_bytes| {
            let sent = rig.send_over(conn, 11, &fetch_from(offset, max_bytes));
            let response: FetchResponse<'_> = rig.take_response(sent).expect("it is answered at once");
            rig.pass(response.throttle_time_ms as u64);
            let size = response.responses[0].partitions[0].records.as_ref().map_or(0, |it| it.len());
            (size / 10_000 * 10_000, response.throttle_time_ms > 0)
        };
        assert_eq!(fetch(other, 0, 1), (20_000, false));
        assert_eq!(fetch(own, 1, 1 << 20), (0, true));
        assert_eq!(fetch(own, 1, 1 << 20), (batch_size, true));
        assert_eq!(fetch(own, 1, 1 << 20), (0, true), "the exception is not repeated at once");
    }
}

/// A client produces continuously over four connections on different shards. After the first burst its rate
/// matches its quota.
#[test]
fn quota_usage_is_shared_between_shards() {
    let mut rig = Rig::node(Shape { shards: 4, ..Shape::default() });
    let topic =
        CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    rig.request(7, &CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000, validate_only: false });
    let ops = vec![OpData { key: "producer_byte_rate".into(), value: 10_000.0, remove: false }];
    let entity = vec![EntityData { entity_type: "client-id".into(), entity_name: Some("rig".into()) }];
    let entries = vec![RequestEntryData { entity, ops }];
    rig.request(1, &AlterClientQuotasRequest { entries, validate_only: false });
    rig.pass(1000);
    let request = record(1_000);
    let size = encode(9, &request).len() as f64;
    let mut clients = [0, 1, 2, 3].map(|core| {
        let conn = rig.connect(core, PLAIN);
        (conn, rig.send_over(conn, 9, &request))
    });
    let mut sizes = [0.0; 2];
    for (seconds, sent) in [20, 60].into_iter().zip(&mut sizes) {
        for _ in 0..seconds * 100 {
            for (conn, in_flight) in &mut clients {
                if rig.take_response(*in_flight).is_some() {
                    *sent += size;
                    *in_flight = rig.send_over(*conn, 9, &request);
                }
            }
            rig.pass(10);
        }
    }
    let rate = sizes[1] / 60.0;
    assert!((9_500.0..10_500.0).contains(&rate), "{rate} bytes a second");
}

#[test]
fn the_image_indexes_quotas_by_key_and_finds_those_of_addresses() {
    let mut image = ::metadata::image::Image::empty();
    let mut set = |kind: &str, name: Option<&str>, value| {
        let entity = QuotaEntity::new([(kind.to_owned(), name.map(str::to_owned))]);
        image.apply(&Record::ClientQuota { entity, key: format!("of {kind}"), value }).unwrap();
        (image.has_quota("of user"), image.quotas_of_addresses().count())
    };
    assert_eq!(set("client-id", Some("a"), Some(1.0)), (false, 0));
    assert_eq!([Some("::1"), None].map(|name| set("ip", name, Some(1.0))), [(false, 1), (false, 2)]);
    assert_eq!(["a", "a", "b"].map(|name| set("user", Some(name), Some(1.0))), [(true, 2); 3]);
    assert_eq!(["a", "a", "c", "b"].map(|name| set("user", Some(name), None).0), [true, true, true, false]);
}
