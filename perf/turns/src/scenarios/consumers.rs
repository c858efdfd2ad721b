//! Thousands of clients that wait for one partition, and that one event wakes together.

use broker::{ConnId, Event};
use metadata::access::QuotaEntity;
use metadata::records::Record;
use protocol::client::fetch::{FetchRequest, FetchResponse};
use protocol::records::BatchBuilder;
use protocol::{ErrorCode, Offset};

use super::logs::{self, filled_count};
use crate::cluster::{self, Topic};
use crate::host::{Host, Sent};

const TOPIC: Topic = Topic(2);
const WAIT_MS: u64 = 5_000;

pub fn run(host: &mut Host) {
    let conns = host.connect_many(host.size.consumers_count());
    fetches(host, &conns);
    produces(host, &conns[..host.size.of(2_000)]);
    quotas(host, &conns);
    conns.into_iter().for_each(|conn| host.deliver(Event::Closed { conn }));
}

/// Each consumer waits at the end of the first partition.
fn wait(host: &mut Host, conns: &[ConnId]) -> Vec<Sent<FetchResponse<'static>>> {
    let mut ends = logs::replicate(host, [TOPIC]);
    ends[0].1.truncate(1);
    let mut request = FetchRequest { max_wait_ms: WAIT_MS as i32, ..logs::fetch(&ends) };
    request.topics[0].partitions[0].current_leader_epoch = 0;
    let fetches = Vec::from_iter(conns.iter().map(|conn| host.send(*conn, &request)));
    assert!(fetches.iter().all(|sent| host.is_pending(sent)));
    fetches
}

fn fetches(host: &mut Host, conns: &[ConnId]) {
    let fetches = wait(host, conns);
    host.measure("record_wakes_all_consumers", |host| {
        logs::append(host, [TOPIC]);
        logs::replicate(host, [TOPIC]);
    });
    fetches.into_iter().for_each(|sent| assert_eq!(filled_count(&host.receive_now(0, sent)), 1));

    let fetches = wait(host, conns);
    host.measure("all_consumers_time_out", |host| host.skip(WAIT_MS + 1));
    fetches.into_iter().for_each(|sent| assert_eq!(filled_count(&host.receive_now(0, sent)), 0));

    let fetches = wait(host, conns);
    host.measure_change("leader_leaves_its_waiting_consumers", cluster::elect(host, [TOPIC], 2));
    for sent in fetches {
        host.receive_now(ErrorCode::FencedLeaderEpoch.code(), sent);
    }
    host.apply(cluster::elect(host, [TOPIC], 1));
}

fn produces(host: &mut Host, conns: &[ConnId]) {
    let batch = logs::batch(host, BatchBuilder::new(Offset::ZERO));
    let request = logs::produce([TOPIC], 1, &batch, -1);
    let produces = Vec::from_iter(conns.iter().map(|conn| host.send(*conn, &request)));
    host.measure("all_producers_time_out", |host| host.skip(request.timeout_ms as u64 + 1));
    for sent in produces {
        host.receive_now(ErrorCode::RequestTimedOut.code(), sent);
    }

    let produces = Vec::from_iter(conns.iter().map(|conn| host.send(*conn, &request)));
    assert!(produces.iter().all(|sent| host.is_pending(sent)));
    host.measure("follower_acknowledges_all_producers", |host| logs::replicate(host, [TOPIC]));
    for sent in produces {
        host.receive_now(0, sent);
    }
}

fn quotas(host: &mut Host, conns: &[ConnId]) {
    let quota = |value| {
        let entity = QuotaEntity::new([("client-id".to_owned(), None)]);
        Record::ClientQuota { entity, key: "producer_byte_rate".to_owned(), value }
    };
    host.measure_change("default_quota_is_set_for_all_clients", [quota(Some(host.size.of(10_000) as f64))]);

    let batch = logs::batch(host, BatchBuilder::new(Offset::ZERO));
    let request = logs::produce([TOPIC], 1, &batch, 1);
    let conns = &conns[..host.size.of(1_000)];
    let throttles = conns.iter().map(|conn| host.request_over(*conn, &request).throttle_time_ms);
    let throttle_ms = throttles.max().expect("there are clients");
    assert!(throttle_ms > 0);
    host.apply([quota(None)]);
    host.measure("throttled_clients_are_unmuted", |host| host.skip(throttle_ms as u64 + 1));
    let sent = host.send(conns[conns.len() - 1], &request);
    host.receive_now(0, sent);
    logs::replicate(host, [TOPIC]);
}
