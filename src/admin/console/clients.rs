//! Groups a node's open connections into clients, and sorts them.
//!
//! Invariant: the clients that a viewer may not see are merged by software, without names or quotas.

use super::query::Query;
use super::readings::{self, INTERVAL_MIN, round, silent};
use crate::os::wall_clock;
use console::api::latency::{self, Clients, QuotaUse};
use console::call::Failure;
use protocol::Mono;
use shards::Observer;
use shards::report::{ConnectionReport, QuotaReport, Report, ReportRequest, RequestCounts};
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

const CLIENTS_COUNT_MAX: usize = 1000;
/// The rates of a new connection cover at least this time.
const PERIOD_S_MIN: f64 = 1.0;

#[derive(Default)]
pub struct Connections {
    /// By address, listener and time of connection, which stay the same when a connection moves to another
    /// shard.
    rows: BTreeMap<(SocketAddr, String, i64), ConnectionReport>,
    read_at: Mono,
    read_at_ms: i64,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key<'a> {
    /// The client id, principal and host; `None` if they are hidden.
    names: Option<(&'a str, &'a str, IpAddr)>,
    software: &'a str,
    version: &'a str,
    is_follower: bool,
}

#[derive(Default)]
struct Client<'a> {
    connections: u64,
    /// Since the connections were opened.
    totals: RequestCounts,
    /// Per second, recently.
    request_rate: f64,
    bytes_in_rate: f64,
    bytes_out_rate: f64,
    slow_requests: u64,
    throttled_ms: u64,
    /// By config key.
    quotas: BTreeMap<&'static str, &'a QuotaReport>,
}

impl Connections {
    /// Takes a new reading, unless the last one is recent.
    pub fn refresh<'a>(slot: &'a mut Option<Self>, observer: &Observer) -> Result<&'a Self, Failure> {
        let recent = slot.take().filter(|last| observer.now().since(last.read_at) < INTERVAL_MIN);
        Ok(slot.insert(recent.map_or_else(|| Self::read(observer), Ok)?))
    }

    fn read(observer: &Observer) -> Result<Self, Failure> {
        let mut all = Self::default();
        for core in 0..observer.cores_count() {
            let mut from = None;
            loop {
                let report = readings::query(observer, core, ReportRequest::Connections(from))?.report;
                let Report::Connections { rows, next } = report else { return Err(silent(core)) };
                all.extend(rows);
                if next.is_none() {
                    break;
                }
                from = next;
            }
        }
        Ok(Self { read_at: observer.now(), read_at_ms: wall_clock().0, ..all })
    }

    fn extend(&mut self, rows: impl IntoIterator<Item = ConnectionReport>) {
        self.rows
            .extend(rows.into_iter().map(|it| ((it.address, it.listener.clone(), it.connected_at.0), it)));
    }
}

impl Client<'_> {
    /// The largest fraction that it uses of a quota; negative without one.
    fn quota_used(&self) -> f64 {
        self.quotas.values().filter(|it| it.limit > 0.0).map(|it| it.rate / it.limit).fold(-1.0, f64::max)
    }
}

pub fn list(connections: &Connections, query: &Query, node_id: i32) -> Result<Clients, Failure> {
    let mut clients: BTreeMap<Key, Client> = BTreeMap::new();
    for it in connections.rows.values() {
        let is_shown = query.shows_client(&it.principal);
        let key = Key {
            names: is_shown.then(|| (&*it.client_id, &*it.principal, it.address.ip().to_canonical())),
            software: &it.software_name,
            version: &it.software_version,
            is_follower: it.is_follower,
        };
        let (recent, period) = it.volume.recent(connections.read_at);
        let age_s = connections.read_at_ms.saturating_sub(it.connected_at.0) as f64 / 1000.0;
        let period_s = period.as_secs_f64().min(age_s).max(PERIOD_S_MIN);
        let client = clients.entry(key).or_default();
        client.totals.requests += it.volume.totals.requests;
        client.totals.bytes_in += it.volume.totals.bytes_in;
        client.totals.bytes_out += it.volume.totals.bytes_out;
        client.request_rate += recent.requests as f64 / period_s;
        client.bytes_in_rate += recent.bytes_in as f64 / period_s;
        client.bytes_out_rate += recent.bytes_out as f64 / period_s;
        client.connections += 1;
        client.slow_requests += it.slow_requests;
        client.throttled_ms += it.throttled_ms;
        // Several principals may share a quota, and DescribeClientQuotas shows it only with this grant.
        client
            .quotas
            .extend(it.quotas.iter().filter(|_| query.shows_all_clients).map(|it| (it.kind.key(), it)));
    }
    let mut clients: Vec<_> = clients.into_iter().collect();
    let bytes =
        |it: &Client| (it.bytes_in_rate + it.bytes_out_rate, it.totals.bytes_in + it.totals.bytes_out);
    clients.sort_by(|(_, one), (_, other)| {
        let [one, other] = [one, other].map(bytes);
        other.0.total_cmp(&one.0).then(other.1.cmp(&one.1))
    });
    // The sorts are stable, so the loudest of equals stay first.
    match query.call.param("sort").unwrap_or("bytes") {
        "bytes" => {}
        "requests" => clients.sort_by(|(_, one), (_, other)| other.request_rate.total_cmp(&one.request_rate)),
        "quota" => clients.sort_by(|(_, one), (_, other)| other.quota_used().total_cmp(&one.quota_used())),
        "software" => clients.sort_by_key(|(key, _)| (key.software, key.version)),
        _ => return Err(Failure::invalid("The sort must be bytes, requests, quota or software.")),
    }
    let rows = clients.iter().take(CLIENTS_COUNT_MAX).map(|(key, client)| {
        let quotas = client.quotas.iter().map(|(name, quota)| QuotaUse {
            key: (*name).to_owned(),
            limit: quota.limit,
            rate: round(quota.rate, 1),
            throttle_ms: round(quota.throttle_ms, 1),
        });
        latency::Client {
            client_id: key.names.map(|(id, principal, _)| query.client_id(id, Some(principal)).to_owned()),
            principal: key.names.map(|(_, principal, _)| principal.to_owned()),
            host: key.names.map(|(.., host)| host.to_string()),
            software: key.software.to_owned(),
            version: key.version.to_owned(),
            is_follower: key.is_follower,
            connections: client.connections,
            requests: client.totals.requests,
            bytes_in: client.totals.bytes_in,
            bytes_out: client.totals.bytes_out,
            slow_requests: client.slow_requests,
            throttled_ms: client.throttled_ms,
            request_rate: round(client.request_rate, 1),
            bytes_in_rate: round(client.bytes_in_rate, 1),
            bytes_out_rate: round(client.bytes_out_rate, 1),
            quotas: quotas.collect(),
        }
    });
    Ok(Clients { node_id, count: clients.len(), clients: rows.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::Timestamp;
    use serde_json::{Value, json};
    use shards::report::{QuotaKind, Volume};

    const SENT_AT: Mono = Mono(100_000_000_000);

    /// A connection for each port, whose client id is the port. Each has sent one request, 4 s ago.
    fn connections(ports: std::ops::Range<u16>, bytes_in: impl Fn(u16) -> u32) -> Connections {
        let mut all =
            Connections { read_at: SENT_AT.after_ms(4000), read_at_ms: 60_000, ..Connections::default() };
        all.extend(ports.map(|port| {
            let mut volume = Volume::default();
            volume.add(SENT_AT, bytes_in(port), 0);
            ConnectionReport {
                client_id: format!("id-{port}"),
                principal: format!("User:{}", port % 2),
                address: ([192, 0, 2, 1], port).into(),
                listener: "EXTERNAL".into(),
                software_name: "librdkafka".into(),
                software_version: "2.6".into(),
                is_follower: false,
                connected_at: Timestamp(0),
                volume,
                slow_requests: 0,
                throttled_ms: 0,
                quotas: Vec::new(),
            }
        }));
        all
    }

    fn listed(connections: &Connections, grants: Value) -> Value {
        let query = Query::from_json(&Query::from_json(&grants).to_json());
        console::api::to_json(&list(connections, &query, 1).unwrap())
    }

    #[test]
    fn the_list_of_clients_is_bounded_and_starts_with_the_loudest() {
        let all = connections(0..1201, |port| [5, 9, 1 << 30][usize::from(port.saturating_sub(1198))]);
        let list = listed(&all, json!({"showsAllClients": true}));
        let rows = list["clients"].as_array().unwrap();
        assert_eq!((rows.len(), &list["count"]), (CLIENTS_COUNT_MAX, &json!(1201)));
        assert_eq!([&rows[0]["clientId"], &rows[1]["clientId"]], ["id-1200", "id-1199"]);
    }

    #[test]
    fn a_client_has_a_rate_between_its_bursts_which_covers_no_time_before_it_connected() {
        let mut all = connections(0..2, |_| 150_000);
        all.rows.values_mut().next().unwrap().connected_at = Timestamp(55_000);
        let list = listed(&all, json!({"showsAllClients": true}));
        assert_eq!([0, 1].map(|row| list["clients"][row]["bytesInRate"].clone()), [30_000.0, 10_000.0]);
    }

    #[test]
    fn clients_are_sorted_before_the_list_is_truncated() {
        for sort in ["requests", "quota", "software"] {
            let mut all = connections(0..1100, |port| u32::from(port.min(1)));
            let quiet = all.rows.values_mut().next().unwrap();
            quiet.client_id = "producer-pay".into();
            quiet.software_name = "a".into();
            quiet.volume.add(SENT_AT, 0, 0);
            quiet.quotas.push(QuotaReport {
                kind: QuotaKind::Produce,
                user: String::new(),
                client_id: String::new(),
                limit: 1.0,
                rate: 1.0,
                throttle_ms: 5.0,
            });
            let list = listed(&all, json!({"showsAllClients": true, "params": {"sort": sort}}));
            assert_eq!(list["clients"][0]["clientId"], "producer-(hidden)", "{sort}");
        }
    }

    #[test]
    fn the_clients_of_other_principals_are_merged_without_names() {
        let list = listed(&connections(0..3, |_| 1), json!({"principal": "User:1"}));
        let fields = |row: &Value| format!("{} {} {}", row["clientId"], row["host"], row["connections"]);
        let rows: Vec<String> = list["clients"].as_array().unwrap().iter().map(fields).collect();
        assert_eq!(rows, ["null null 2", r#""id-1" "192.0.2.1" 1"#]);
        assert!(!list.to_string().contains("User:0"));
    }
}
