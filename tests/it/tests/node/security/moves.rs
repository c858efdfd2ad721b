//! Connections move between shards, with and without TLS and SASL, while their clients pipeline requests.

use std::net::SocketAddr;

use client::{Connection, FetchOptions, ProduceOptions};
use it::cluster::eventually;
use it::ports::free_ports;
use it::scrape::Scrape;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

use super::{PLAIN_MODULE, connect, data, login, started};

const SHARDS: i32 = 3;
const IN_FLIGHT: i64 = 5;
const BATCHES: i64 = 60;

/// Sizes vary so that moves meet partial frames, partial TLS records and unsent responses.
fn value(offset: i64) -> Vec<u8> {
    vec![offset as u8; [10, 40_000, 700, 9_000][offset as usize % 4]]
}

fn batch(offset: i64) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(1), None, Some(&value(offset)), []);
    batch.finish()
}

fn produce(connection: &mut Connection, index: i32) {
    for offset in 1..BATCHES + IN_FLIGHT {
        if offset < BATCHES {
            let partition_data = vec![PartitionProduceData { index, records: Some(batch(offset).into()) }];
            let topic_data =
                vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
            let request = ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data, ..Default::default() };
            connection.send(&request, 9).unwrap();
        }
        if offset > IN_FLIGHT {
            let response = connection.recv::<ProduceRequest<'_>>().unwrap();
            assert_eq!(response.responses[0].partition_responses[0].base_offset, offset - IN_FLIGHT);
        }
    }
}

fn consume(connection: &mut Connection, index: i32) {
    let options = FetchOptions { max_bytes: 1, ..Default::default() };
    for offset in 0..BATCHES {
        let fetched = connection.fetch("t", index, Offset(offset), &options).unwrap();
        assert!(fetched.records[0].value == Some(value(offset)), "offset {offset}");
    }
}

#[test]
fn client_connections_move_to_the_shard_of_their_partition_on_every_runtime() {
    let plain = format!("{PLAIN_MODULE} user_alice=\"alice-secret\";");
    let store = data("server.pem");
    let trust = data("ca.crt");
    let runtimes = ["ring", "epoll", "glommio"];
    for (runtime, protocol) in runtimes.into_iter().flat_map(|it| [(it, "PLAINTEXT"), (it, "SASL_SSL")]) {
        let admin = SocketAddr::from(([127, 0, 0, 1], free_ports::<1>()[0]));
        let settings = [
            ("corelog.runtime", runtime),
            ("corelog.shards", &SHARDS.to_string()),
            ("corelog.admin.listener", &admin.to_string()),
            ("ssl.keystore.location", &store),
            ("sasl.enabled.mechanisms", "PLAIN"),
            ("listener.name.external.plain.sasl.jaas.config", &plain),
            ("connections.max.reauth.ms", "3600000"),
            ("socket.send.buffer.bytes", "8192"),
        ];
        let mut node = started(super::node(protocol, &settings));
        let login = login("PLAIN", "alice", "alice-secret");
        let properties = format!("security.protocol={protocol}\nssl.truststore.location={trust}\n{login}");
        let mut connection = connect(&node, &properties).unwrap();
        connection.create_topic("t", SHARDS, 1, &[]).unwrap();
        for index in 0..SHARDS {
            let options = ProduceOptions::default();
            eventually("the partition has a leader", || {
                connection.produce("t", index, &batch(0), &options).ok()
            });
        }
        let mut connections = vec![connection];
        let mut work = |index: i32, work: fn(&mut Connection, i32)| {
            let mut connection = connect(&node, &properties).unwrap();
            work(&mut connection, index);
            connections.push(connection);
        };
        (0..SHARDS).rev().for_each(|index| work(index, produce));
        // New connections go to the shard with the fewest, so some start away from the partition's shard. A
        // busy shard accepts no moves.
        eventually("a consumer has moved", || {
            let moves =
                || Scrape::of(admin).sum("corelog_shards_connections_moves_total", &[("reason", "owner")]);
            let before = moves();
            work(0, consume);
            (moves() > before).then_some(())
        });
        (1..SHARDS).for_each(|index| work(index, consume));
        let count = "kafka_server_socket_server_metrics_connection_count";
        let is_counted =
            |wanted: usize| Scrape::of(admin).sum(count, &[("listener", "EXTERNAL")]) == wanted as f64;
        eventually("each connection is counted once", || is_counted(connections.len()).then_some(()));
        connections.truncate(2);
        eventually("the closed connections are gone", || is_counted(2).then_some(()));
        assert!(node.stop().success(), "{runtime} {protocol}");
    }
}
