//! The nodes' responses as one report, which is what `--json` prints.
//!
//! Invariant: scripts read these keys, so each stays, and is `null` where its value is unknown.

use super::nodes::Figures;
use super::{Options, Sort};
use console::api::latency::{self, CauseSummary, Client, SilentCore, SlowRequest, Stuck, WaitingRequest};
use serde::Serialize;

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SlowRequests {
    #[serde(flatten)]
    pub coverage: Coverage,
    pub count: u64,
    pub causes: Vec<OfNode<CauseSummary>>,
    pub requests: Vec<OfNode<SlowRequest>>,
    pub waiting: Vec<OfNode<WaitingRequest>>,
    pub waiting_count: usize,
    pub silent: Vec<OfNode<SilentCore>>,
    pub stuck: Vec<OfNode<Stuck>>,
}

#[derive(Serialize)]
pub struct Clients {
    #[serde(flatten)]
    pub coverage: Coverage,
    pub count: usize,
    pub clients: Vec<OfNode<Client>>,
}

#[derive(Default, Serialize)]
pub struct Coverage {
    pub nodes: Vec<i32>,
    pub unseen: Vec<Unseen>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Unseen {
    pub node_id: i32,
    pub reason: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct OfNode<Row> {
    pub node_id: i32,
    #[serde(flatten)]
    pub row: Row,
}

impl SlowRequests {
    pub fn new(figures: Figures<latency::SlowRequests>, options: &Options) -> Self {
        let mut all = Self { coverage: Coverage::of(&figures), ..Self::default() };
        for (id, node) in figures.seen {
            all.count = all.count.saturating_add(node.count);
            all.waiting_count = all.waiting_count.saturating_add(node.waiting_count);
            all.causes.extend(of_node(id, node.causes));
            all.requests.extend(of_node(id, node.requests));
            all.waiting.extend(of_node(id, node.waiting));
            all.silent.extend(of_node(id, node.silent));
            all.stuck.extend(of_node(id, node.stuck));
        }
        sort_descending(&mut all.causes, |it| it.count as f64);
        sort_descending(&mut all.requests, |it| it.request.delay_ms);
        sort_descending(&mut all.waiting, |it| it.delay_ms);
        all.requests.truncate(options.limit_or(20));
        all.waiting.truncate(options.limit_or(20));
        all
    }
}

impl Clients {
    pub fn new(figures: Figures<latency::Clients>, options: &Options) -> Self {
        let coverage = Coverage::of(&figures);
        let count = figures.seen.values().map(|node| node.count).fold(0, usize::saturating_add);
        let mut clients =
            Vec::from_iter(figures.seen.into_iter().flat_map(|(id, it)| of_node(id, it.clients)));
        // The sorts are stable, so the loudest of equals stay first.
        sort_descending(&mut clients, |it| it.bytes_in_rate + it.bytes_out_rate);
        match options.sort {
            Sort::Bytes => {}
            Sort::Requests => sort_descending(&mut clients, |it| it.request_rate),
            Sort::Quota => {
                sort_descending(&mut clients, |it| fullest_quota(it).map_or(-1.0, |(_, part)| part))
            }
            Sort::Software => {
                clients.sort_by_cached_key(|it| (it.row.software.clone(), it.row.version.clone()))
            }
        }
        clients.truncate(options.limit_or(50));
        Self { coverage, count, clients }
    }
}

impl Coverage {
    fn of<T>(figures: &Figures<T>) -> Self {
        let unseen = figures.unseen.iter().map(|(&node_id, why)| Unseen { node_id, reason: why.clone() });
        Self { nodes: figures.seen.keys().copied().collect(), unseen: unseen.collect() }
    }
}

/// The key of the quota of which a client uses most, and that fraction.
pub fn fullest_quota(client: &Client) -> Option<(&str, f64)> {
    let used = client.quotas.iter().filter(|it| it.limit > 0.0).map(|it| (&*it.key, it.rate / it.limit));
    used.max_by(|one, other| one.1.total_cmp(&other.1))
}

fn of_node<Row>(node_id: i32, rows: Vec<Row>) -> impl Iterator<Item = OfNode<Row>> {
    rows.into_iter().map(move |row| OfNode { node_id, row })
}

fn sort_descending<Row>(rows: &mut [OfNode<Row>], key: fn(&Row) -> f64) {
    rows.sort_by(|one, other| key(&other.row).total_cmp(&key(&one.row)));
}
