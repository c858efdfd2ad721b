//! What the rooms of a core say to one another, and to other cores.
//!
//! Partitions never call whoever has asked them: they put their answers down, and `deliver` takes them where they belong, for as long as anything new
//! comes of it. What is for another core leaves as a message, and comes in there by `on_mesh`.
//!
//! Invariant: every `Mesh::Ask` that comes in is answered exactly once.

use std::sync::Arc;

use protocol::Now;

use super::Shard;
use crate::api::requests::Requests;
use crate::api::waiting::Wake;
use crate::coordinators;
use crate::effect::{Effect, Effects};
use crate::event::{ConnId, CoreId, Issuer};
use crate::mesh::{Answer, Asker, Mesh, RequestRef, Who};
use crate::turn::Turn;

/// For so many messages the outbox keeps its memory.
const OUTBOX_KEPT_MAX: usize = 64;

impl Shard {
    /// Something has happened to a client's connection.
    pub(super) fn tell_requests(
        &mut self,
        now: Now,
        effects: &mut Effects,
        conn: ConnId,
        what: fn(&mut Requests, &mut Turn<'_>, ConnId),
    ) {
        let (requests, mut turn) = self.requests(now, effects);
        what(requests, &mut turn, conn);
    }

    /// Takes away what the partitions have to say until they have nothing more to say.
    pub(super) fn deliver(&mut self, now: Now, effects: &mut Effects) {
        while !self.partitions.answers.is_empty()
            || !self.partitions.fired.is_empty()
            || !self.partitions.asks.is_empty()
            || !self.partitions.in_doubt.is_empty()
            || !self.node.outbox.is_empty()
        {
            self.post(now, effects);
            let mut answers = std::mem::take(&mut self.answers);
            std::mem::swap(&mut answers, &mut self.partitions.answers);
            for (asker, answer) in answers.drain(..) {
                if asker.core == self.node.core {
                    self.on_partition_answer(now, asker, answer, effects);
                } else {
                    effects.push(Effect::Mesh { to: asker.core, message: Mesh::Answer { asker, answer } });
                }
            }
            self.answers = answers;
            let mut fired = std::mem::take(&mut self.fired);
            std::mem::swap(&mut fired, &mut self.partitions.fired);
            for asker in fired.drain(..) {
                if asker.core == self.node.core {
                    self.fired(now, asker, effects);
                } else {
                    effects.push(Effect::Mesh { to: asker.core, message: Mesh::Fired(asker) });
                }
            }
            self.fired = fired;
            for (token, transaction) in std::mem::take(&mut self.partitions.asks) {
                let asker = Asker { who: Who::Guest(token), row: 0, core: self.node.core };
                coordinators::ask_transaction(&mut self.node, asker, transaction);
            }
            let in_doubt = std::mem::take(&mut self.partitions.in_doubt);
            if !in_doubt.is_empty() {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.resolve(&mut turn, in_doubt);
            }
        }
    }

    /// An answer about a partition finds whoever asked.
    fn on_partition_answer(&mut self, now: Now, asker: Asker, answer: Answer, effects: &mut Effects) {
        match asker.who {
            Who::Request { conn, sequence } => {
                self.wake(now, RequestRef { conn, sequence }, Wake::Answer(asker.row, answer), effects);
            }
            Who::Session { .. } => {}
            Who::Guest(token) if token.issuer() == Issuer::Partition => {
                self.partitions.coordinated(now, &mut self.node, token, answer);
            }
            Who::Guest(token) => {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.answered(&mut turn, token, asker.row, answer);
            }
        }
    }

    fn fired(&mut self, now: Now, asker: Asker, effects: &mut Effects) {
        match asker.who {
            Who::Request { conn, sequence } => {
                self.wake(now, RequestRef { conn, sequence }, Wake::Fired(asker.row), effects);
            }
            Who::Session { id, topic } => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.rouse(&mut turn, id, topic, asker.row as i32);
            }
            Who::Guest(_) => {}
        }
    }

    /// Sends what the node has to say to other cores; what it says to this one is heard at once.
    fn post(&mut self, now: Now, effects: &mut Effects) {
        for _ in 0..self.node.outbox.len() {
            let Some((to, message)) = self.node.outbox.pop_front() else { break };
            if to == self.node.core {
                self.on_mesh(now, to, message, effects);
            } else {
                effects.push(Effect::Mesh { to, message });
            }
        }
        if self.node.outbox.capacity() > OUTBOX_KEPT_MAX {
            self.node.outbox.shrink_to_fit();
        }
    }

    pub(super) fn on_mesh(&mut self, now: Now, from: CoreId, message: Mesh, effects: &mut Effects) {
        match message {
            Mesh::Ask { asker, key, ask } => {
                if let Some(answer) = self.partitions.ask(now, &mut self.node, asker, key, ask, effects) {
                    self.partitions.answers.push((asker, answer));
                }
            }
            Mesh::Coordinate { asker, key, question } => {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.ask(&mut turn, asker, key, *question);
            }
            Mesh::Errand { asker, broker, errand } => {
                self.coordinators.remote.push(&mut self.node, asker, broker, *errand);
            }
            Mesh::Sizes { asker, wanted } => {
                let answer = Answer::Sizes(self.partitions.sizes(wanted.as_deref()));
                effects.push(Effect::Mesh { to: from, message: Mesh::Answer { asker, answer } });
            }
            Mesh::Answer { asker, answer } => self.on_partition_answer(now, asker, answer, effects),
            Mesh::Fired(asker) => self.fired(now, asker, effects),
            Mesh::Unwatch { asker, key } => self.partitions.unwatch(asker, key),
            Mesh::KeepWatch { asker, key, session, hw } => {
                self.partitions.keep_watch(asker, key, session, hw)
            }
            Mesh::Loan(loan) => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_loan(&mut turn, from, loan);
            }
            Mesh::Published(published) => {
                let before = Arc::clone(&self.node.layers);
                self.partitions.publish(now, &mut self.node, &published, effects);
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.publish(&mut turn, &published);
                let (requests, mut turn) = self.requests(now, effects);
                requests.publish(&mut turn, &published.delta);
                if !published.delta.brokers.is_empty() {
                    self.links.on_brokers_changed(&self.node, effects);
                }
                if let Some(lifecycle) = &mut self.lifecycle {
                    lifecycle.published(now, &before, &self.node, &published.delta, effects);
                }
            }
            Mesh::Checkpointed { token, is_durable } => {
                self.partitions.checkpointed(now, &mut self.node, token, is_durable, effects);
            }
            Mesh::Prefer(wanted) => self.partitions.prefer(&wanted),
            Mesh::Checkpoint(entries) => self.dirs.merge(&mut self.node, *entries, effects),
            Mesh::BrokerEpoch(epoch) => self.node.broker_epoch = epoch,
            Mesh::CloseLogs => self.partitions.close_all(now, &mut self.node, effects),
            Mesh::CloseDirs(epoch) => self.dirs.close(&mut self.node, epoch, effects),
            Mesh::LogsClosed => {
                self.dirs.logs_closed(&mut self.node, effects);
                self.on_lifecycle(now, message, effects);
            }
            Mesh::DirsClosed | Mesh::LogsOpen(_) | Mesh::Placed(..) => {
                self.on_lifecycle(now, message, effects);
            }
            Mesh::Used(used) => self.node.quotas.heard(now.mono, used),
            Mesh::Throttled(bytes) => self.partitions.throttles.heard(now.mono, bytes),
            Mesh::LogLevel { logger, level } => self.node.loggers.set(logger, level),
            Mesh::Stop => effects.push(Effect::Stopped),
            Mesh::Learn { key, outcome } => self.partitions.learn(key, &outcome),
            Mesh::Clean(turn) => self.partitions.on_clean_turn(now, &mut self.node, from, turn, effects),
            Mesh::DirFailed(dir) => {
                self.node.dirs.fail(dir);
                self.partitions.dir_failed(dir);
                self.dirs.failed(&mut self.node, dir);
                if let Some(lifecycle) = &mut self.lifecycle {
                    lifecycle.dir_failed(now, &self.node, dir, effects);
                }
            }
        }
    }

    fn on_lifecycle(&mut self, now: Now, message: Mesh, effects: &mut Effects) {
        let Some(lifecycle) = &mut self.lifecycle else { return };
        match message {
            Mesh::LogsOpen(count) => lifecycle.logs_open(now, count, effects),
            Mesh::LogsClosed => lifecycle.logs_closed(&mut self.node),
            Mesh::DirsClosed => lifecycle.dirs_closed(&mut self.node),
            Mesh::Placed(key, dir, seen) => lifecycle.placed(key, dir, seen),
            _ => {}
        }
    }

    /// Tells the other cores what clients have used here of their quotas.
    pub(super) fn tell_used(&mut self, effects: &mut Effects) {
        let used = self.node.quotas.take_told();
        if used.is_empty() {
            return;
        }
        for to in (0..self.node.identity.shards).map(CoreId).filter(|core| *core != self.node.core) {
            effects.push(Effect::Mesh { to, message: Mesh::Used(used.clone()) });
        }
    }
}
