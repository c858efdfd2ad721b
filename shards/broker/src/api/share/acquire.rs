//! How a ShareFetch acquires records from the shards that own its partitions, within one limit of records and
//! bytes.
//!
//! If one shard owns them all, the fetch waits there. Otherwise it visits the shards in turn with what is
//! left of its limits. If none has anything, it leaves a probe with each, and visits again from the shard
//! that responds first. A partition that fails is left out, and the fetch keeps waiting for the others
//! (KAFKA-20736).
//!
//! Invariant: at most one shard at a time may acquire for a request.

use std::sync::Arc;

use protocol::{Mono, Set};

use super::{Row, send};
use crate::api::Cx;
use crate::messages::ids::{CoreId, PartitionKey, RequestRef, Requester};
use crate::messages::share::{
    Demand, FetchRequest, SessionState, ShareMessage, ShareResponse, WAITING_ROWS_COUNT_MAX,
};
use crate::node::Node;
use crate::node::moves::REQUEST_VOTES;

/// Lower rows are those of acknowledgements.
const FIRST_ROW: u32 = 1 << 30;
/// A fetch that keeps losing its records to others stops waiting before its rows run out.
const ROWS_END: u32 = 1 << 31;

pub struct Acquisition {
    demand: Demand,
    generation: u64,
    deadline: Mono,
    /// In the order of the visits.
    shards: Vec<(CoreId, Arc<[PartitionKey]>)>,
    stage: Stage,
    /// The `row` of the first request of the stage. Responses with lower rows are from cancelled probes.
    first_row: u32,
    has_records: bool,
    /// It has waited, so it responds with the first records that it gets.
    has_waited: bool,
}

#[derive(Clone, Copy)]
enum Stage {
    Visiting(usize),
    Probing,
}

impl Acquisition {
    pub fn new(demand: Demand, deadline: Mono) -> Self {
        let (shards, stage) = (Vec::new(), Stage::Visiting(0));
        Self {
            demand,
            generation: 0,
            deadline,
            shards,
            stage,
            first_row: FIRST_ROW,
            has_records: false,
            has_waited: false,
        }
    }

    /// Returns false if there is no partition to fetch from.
    pub fn start(
        &mut self,
        cx: &mut Cx<'_>,
        group: &Arc<str>,
        session: &SessionState,
        mut keys: Vec<PartitionKey>,
    ) -> bool {
        let identity = &cx.node.identity;
        let Some(first) = keys.first().map(|key| identity.owner(*key)) else { return false };
        (self.demand.holder, self.generation) = (session.holder, session.generation);
        self.demand.bytes_min = self.demand.bytes_min.div_ceil(keys.len() as u32);
        keys.sort_by_key(|key| identity.owner(*key).0.wrapping_sub(first.0));
        let by_owner = keys.chunk_by(|a, b| identity.owner(*a) == identity.owner(*b));
        self.shards = by_owner.map(|keys| (identity.owner(keys[0]), keys.into())).collect();
        self.enter(cx, group, Stage::Visiting(0));
        true
    }

    /// Adds a shard's results to `rows` and continues. Returns whether the acquisition is complete.
    pub fn on_response(
        &mut self,
        cx: &mut Cx<'_>,
        group: &Arc<str>,
        row: u32,
        response: ShareResponse,
        rows: &mut Vec<Row>,
    ) -> bool {
        let Some(index) = row.checked_sub(self.first_row) else { return false };
        let (is_ready, mut has_room) = (matches!(response, ShareResponse::Ready), true);
        let mut failed = Set::default();
        if let ShareResponse::Fetched(results) = response {
            for (key, result) in results {
                has_room &= result.as_ref().map_or(true, |records| self.demand.subtract(records));
                self.has_records |= result.is_ok();
                failed.extend(result.is_err().then_some(key));
                rows.push(Row { fetched: Some(result), ..Row::new(key) });
            }
        }
        if rows.len() > WAITING_ROWS_COUNT_MAX {
            self.deadline = Mono(0);
        }
        let next = match self.stage {
            Stage::Probing => {
                self.cancel(cx.node, cx.request);
                self.shards.rotate_left(index as usize);
                self.remove(0, &failed);
                self.has_waited = true;
                let has_timed_out = !is_ready && failed.is_empty();
                if has_timed_out {
                    self.deadline = Mono(0);
                }
                // A probe that has timed out has ignored `MinBytes` on its own shard only.
                (!has_timed_out || self.demand.bytes_min > 1).then_some(Stage::Visiting(0))
            }
            Stage::Visiting(_) if !has_room || (self.has_records && self.has_waited) => None,
            Stage::Visiting(at) => match at + usize::from(self.remove(at, &failed)) {
                next if next < self.shards.len() => Some(Stage::Visiting(next)),
                _ if self.has_records || self.deadline <= cx.now.mono => None,
                _ if self.shards.len() > 1 => Some(Stage::Probing),
                _ => (!failed.is_empty()).then_some(Stage::Visiting(0)),
            },
        };
        let next = next.filter(|_| !self.shards.is_empty());
        if let Some(stage) = next {
            self.enter(cx, group, stage);
        }
        next.is_none()
    }

    pub fn expedite(&mut self, node: &mut Node, request: RequestRef) {
        self.deadline = Mono(0);
        self.cancel(node, request);
    }

    /// Leaves out partitions of the shard at `index`. Returns whether it has others.
    fn remove(&mut self, index: usize, failed: &Set<PartitionKey>) -> bool {
        let keys = &mut self.shards[index].1;
        if !failed.is_empty() {
            *keys = keys.iter().copied().filter(|key| !failed.contains(key)).collect();
        }
        let has_others = !keys.is_empty();
        if !has_others {
            self.shards.remove(index);
            self.first_row += 1;
        }
        has_others
    }

    fn cancel(&self, node: &mut Node, request: RequestRef) {
        for (shard, _) in &self.shards {
            send(node, *shard, ShareMessage::CancelFetch((node.core, request)));
        }
    }

    fn enter(&mut self, cx: &mut Cx<'_>, group: &Arc<str>, stage: Stage) {
        self.stage = stage;
        self.first_row += self.shards.len() as u32;
        if self.first_row >= ROWS_END {
            self.deadline = Mono(0);
        }
        if self.deadline <= cx.now.mono {
            self.demand.bytes_min = 0;
        }
        let (shards, is_probe) = match stage {
            Stage::Visiting(at) => (&self.shards[at..=at], false),
            Stage::Probing => (&self.shards[..], true),
        };
        let deadline = if is_probe || self.shards.len() == 1 { self.deadline } else { Mono(0) };
        for (row, (shard, keys)) in (self.first_row..).zip(shards) {
            let (id, group, partitions) = ((cx.node.core, cx.request), Arc::clone(group), Arc::clone(keys));
            let request = FetchRequest {
                id,
                group,
                generation: self.generation,
                partitions,
                demand: self.demand,
                deadline,
                is_probe,
            };
            let requester = Requester::row_of(cx.node.core, cx.request, row);
            cx.vote(*shard, REQUEST_VOTES);
            send(cx.node, *shard, ShareMessage::Fetch(requester, request));
        }
    }
}
