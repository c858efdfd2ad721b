//! How a ShareFetch acquires records from the shards that own its partitions, within one limit of records and
//! bytes.
//!
//! If one shard owns them all, the fetch waits there. Otherwise it visits the shards in turn with what is
//! left of its limits. If none has anything, it sends each a probe (a fetch that waits for records but
//! acquires none), and visits again from the shard that responds first. A partition that fails is left out,
//! and the fetch keeps waiting for the others (KAFKA-20736).
//!
//! Shards on which all the session's share-partitions are idle get no request. The fetch waits for all of
//! them on its own shard (`share/waits.rs`).
//!
//! Invariant: at most one shard at a time may acquire for a request.

use std::sync::Arc;

use protocol::{Mono, Set};

use super::{Row, send};
use crate::api::Cx;
use crate::messages::ids::{CoreId, PartitionKey, RequestRef, Requester};
use crate::messages::share::{
    Demand, FetchRequest, ShareMessage, ShareResponse, WAITING_ROWS_COUNT_MAX, WaitRequest,
};
use crate::messages::share_session::SharedSession;
use crate::node::Node;
use crate::node::moves::REQUEST_VOTES;

/// The first `Requester::row` for fetch requests to shards. Lower values identify acknowledgements.
const FIRST_ROW: u32 = 1 << 30;
/// Each retry uses new `Requester::row` values. If other fetches keep acquiring the records first, a fetch
/// stops waiting at this value, before the counter overflows.
const ROWS_END: u32 = 1 << 31;

pub struct Acquisition {
    demand: Demand,
    generation: u64,
    pub deadline: Mono,
    /// In the order of the visits.
    shards: Vec<Owner>,
    /// Set if the owners' watches apply: the fetch has all partitions of the session, on several shards.
    session: Option<Arc<SharedSession>>,
    /// The shards that have a request of this stage.
    in_flight: Vec<CoreId>,
    stage: Stage,
    /// The `row` of the first request of the stage. Responses with lower rows are from cancelled probes.
    first_row: u32,
    has_records: bool,
    /// It has waited, so it responds with the first records that it gets.
    has_waited: bool,
}

struct Owner {
    shard: CoreId,
    keys: Arc<[PartitionKey]>,
    /// A partition has failed, and is left out of `keys`.
    has_failure: bool,
}

#[derive(Clone, Copy)]
enum Stage {
    Visiting(usize),
    Probing,
}

impl Acquisition {
    pub fn new(demand: Demand, deadline: Mono) -> Self {
        let shards = Vec::new();
        let stage = Stage::Visiting(0);
        Self {
            demand,
            generation: 0,
            deadline,
            shards,
            session: None,
            in_flight: Vec::new(),
            stage,
            first_row: FIRST_ROW,
            has_records: false,
            has_waited: false,
        }
    }

    /// Returns false if the acquisition is complete already.
    pub fn start(
        &mut self,
        cx: &mut Cx<'_>,
        group: &Arc<str>,
        session: Arc<SharedSession>,
        keys: &[PartitionKey],
    ) -> bool {
        let identity = &cx.node.identity;
        let Some(first) = keys.first().map(|key| identity.owner(*key)) else { return false };
        self.demand.holder = session.holder;
        self.generation = session.generation;
        self.demand.bytes_min = self.demand.bytes_min.div_ceil(keys.len() as u32);
        let mut by_owner = vec![Vec::new(); usize::from(identity.shards)];
        keys.iter().for_each(|key| by_owner[usize::from(identity.owner(*key).0)].push(*key));
        for shard in (first.0..identity.shards).chain(0..first.0).map(CoreId) {
            let keys = &by_owner[usize::from(shard.0)][..];
            if !keys.is_empty() {
                self.shards.push(Owner { shard, keys: keys.into(), has_failure: false });
            }
        }
        self.session = Some(session).filter(|it| self.shards.len() > 1 && it.partitions.len() == keys.len());
        let Some(stage) = self.stage_from(cx.now.mono, 0) else { return false };
        self.enter(cx, group, stage);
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
        let now = cx.now.mono;
        let index = index as usize;
        if matches!(response, ShareResponse::WaitRejected) {
            self.session = None;
        }
        let is_ready = !matches!(response, ShareResponse::Fetched(_));
        let mut has_room = true;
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
                let responder = self.shards.get(index).map(|owner| owner.shard);
                self.in_flight.retain(|shard| Some(*shard) != responder);
                self.cancel(cx.node, cx.request);
                self.shards.rotate_left(index);
                self.remove(0, &failed);
                self.has_waited = true;
                let has_timed_out = !is_ready && failed.is_empty();
                if has_timed_out {
                    self.deadline = Mono(0);
                }
                // A timed-out probe has checked only its own shard for fewer than `MinBytes`, so the other
                // shards may still need a visit.
                self.stage_from(now, 0).filter(|_| !has_timed_out || self.demand.bytes_min > 1)
            }
            Stage::Visiting(_) if !has_room || (self.has_records && self.has_waited) => None,
            Stage::Visiting(at) => {
                let next = at + usize::from(self.remove(at, &failed));
                // If only one shard remains after the failed partitions are removed, the fetch waits on that
                // shard.
                let may_wait = !failed.is_empty() && !self.has_records && now < self.deadline;
                self.stage_from(now, next).or(may_wait.then_some(Stage::Visiting(0)))
            }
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

    /// The next stage: a visit to the first shard from `index` on that is not idle, or else probing. `None`
    /// if neither applies.
    fn stage_from(&self, now: Mono, index: usize) -> Option<Stage> {
        let visit = (index..self.shards.len()).find(|at| !self.is_idle(now, self.shards[*at].shard));
        let may_probe = self.shards.len() > 1 && !self.has_records && now < self.deadline;
        visit.map(Stage::Visiting).or(may_probe.then_some(Stage::Probing))
    }

    fn is_idle(&self, now: Mono, shard: CoreId) -> bool {
        self.shards.len() > 1 && self.session.as_ref().is_some_and(|it| now < it.status(shard).idle_until())
    }

    /// Removes the failed partitions of the shard at `index`. Returns whether that shard has partitions left.
    fn remove(&mut self, index: usize, failed: &Set<PartitionKey>) -> bool {
        let Owner { keys, has_failure, .. } = &mut self.shards[index];
        if !failed.is_empty() {
            *has_failure = true;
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
        if matches!(self.stage, Stage::Probing) {
            send(node, node.core, ShareMessage::CancelWait(self.demand.holder, (node.core, request)));
        }
        for shard in &self.in_flight {
            send(node, *shard, ShareMessage::CancelFetch((node.core, request)));
        }
    }

    fn enter(&mut self, cx: &mut Cx<'_>, group: &Arc<str>, stage: Stage) {
        self.stage = stage;
        // Each stage uses one `row` value per shard, and one more for the local wait for idle shards.
        self.first_row += self.shards.len() as u32 + 1;
        self.in_flight.clear();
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
        let id = (cx.node.core, cx.request);
        let mut idle = Vec::new();
        for (row, Owner { shard, keys, has_failure }) in (self.first_row..).zip(shards) {
            if is_probe && self.is_idle(cx.now.mono, *shard) {
                idle.push(*shard);
                continue;
            }
            self.in_flight.push(*shard);
            let group = Arc::clone(group);
            let partitions = Arc::clone(keys);
            let request = FetchRequest {
                id,
                group,
                generation: self.generation,
                partitions,
                demand: self.demand,
                deadline,
                is_probe,
                watcher: self.session.clone().filter(|_| !has_failure),
            };
            let requester = Requester::row_of(cx.node.core, cx.request, row);
            cx.vote(*shard, REQUEST_VOTES);
            send(cx.node, *shard, ShareMessage::Fetch(requester, request));
        }
        if let Some(session) = self.session.clone().filter(|_| !idle.is_empty()) {
            let requester = Requester::row_of(cx.node.core, cx.request, self.first_row + shards.len() as u32);
            let request = WaitRequest { id, session, shards: idle, deadline };
            send(cx.node, requester.core, ShareMessage::Wait(requester, request));
        }
    }
}
