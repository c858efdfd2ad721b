//! The running reassignments, between brokers and between the log directories of one broker.
//!
//! Kafka's APIs report no progress, so it is the size of each new log against that of the log it copies.

use super::context::Context;
use super::log_dirs::{Log, LogDirs};
use super::overview::with_short_timeout;
use super::page::{Page, sum};
use super::warnings::Warnings;
use crate::api::reassignments::{self as api, Places, Reassignments};
use crate::call::{Call, Failure};
use kafka_client::admin::topics::Reassignment;
use kafka_client::cluster::{Partition, Route};
use kafka_client::health::brokers::Registry;

struct Move<'a> {
    topic: &'a str,
    partition: &'a Partition,
    kind: MoveKind<'a>,
}

enum MoveKind<'a> {
    Brokers(&'a Reassignment),
    LogDirs { current: Log, future: Log },
}

#[derive(Clone, Copy)]
struct Progress {
    copied_bytes: i64,
    total_bytes: i64,
}

pub fn list(call: &Call, context: &mut Context<'_>) -> Result<Reassignments, Failure> {
    let page = Page::of(call)?;
    let broker = call.parsed::<i32>("broker")?;
    let running = with_short_timeout(context.cluster(), |it| it.reassignments_at(Route::Any, None));
    let mut warnings = Warnings::default();
    let running = warnings.ok("Reassignments between brokers are unknown", running.map_err(Failure::from));
    let brokers = context.brokers()?;
    let topics = context.topics()?;
    let dirs = context.log_dirs(&brokers)?;

    let between_brokers = running.iter().flatten().filter_map(|((topic, index), reassignment)| {
        Some(Move {
            topic,
            partition: topics.partition(topic, *index)?,
            kind: MoveKind::Brokers(reassignment),
        })
    });
    let between_dirs = dirs.future_logs.iter().filter_map(|((topic, index), future)| {
        let kind = MoveKind::LogDirs { current: dirs.log(future.broker, topic, *index)?, future: *future };
        Some(Move { topic, partition: topics.partition(topic, *index)?, kind })
    });
    let mut moves: Vec<_> = between_brokers.chain(between_dirs).collect();
    moves.retain(|it| page.matches(it.topic) && broker.is_none_or(|id| it.involves(id)));
    moves.sort_by_cached_key(|it| {
        (it.stall(&brokers.registry, &dirs).is_none(), it.topic, it.partition.index)
    });

    let remaining =
        moves.iter().map(|it| it.progress(&dirs).map(|it| it.total_bytes.saturating_sub(it.copied_bytes)));
    let remaining_bytes = sum(remaining);
    let page = page.rows(moves, |it| it.row(&brokers.registry, &dirs));
    Ok(Reassignments { page, remaining_bytes, warnings: warnings.list() })
}

impl Move<'_> {
    fn involves(&self, broker: i32) -> bool {
        match self.kind {
            MoveKind::Brokers(reassignment) => reassignment.replicas.contains(&broker),
            MoveKind::LogDirs { future, .. } => future.broker == broker,
        }
    }

    /// `None` if the source or a target has not reported its log.
    fn progress(&self, dirs: &LogDirs) -> Option<Progress> {
        let adding = match self.kind {
            MoveKind::Brokers(reassignment) => &reassignment.adding,
            MoveKind::LogDirs { current, future } => {
                let total_bytes = current.size_bytes;
                return Some(Progress { copied_bytes: future.size_bytes.min(total_bytes), total_bytes });
            }
        };
        let size_on = |id| dirs.log(id, self.topic, self.partition.index).map(|log| log.size_bytes);
        let source = size_on(self.partition.leader)?;
        // Compaction and tiering can leave a complete replica smaller than its leader.
        let copied_to = |id: &i32| {
            if self.partition.isr.contains(id) { Some(source) } else { Some(size_on(*id)?.min(source)) }
        };
        let total_bytes = source.saturating_mul(adding.len() as i64);
        Some(Progress { copied_bytes: sum(adding.iter().map(copied_to))?, total_bytes })
    }

    /// Why the move cannot complete, if the cause is certain.
    fn stall(&self, registry: &Registry, dirs: &LogDirs) -> Option<String> {
        let MoveKind::Brokers(Reassignment { replicas, adding, removing }) = self.kind else { return None };
        if self.partition.leader < 0 {
            return Some("The partition has no leader".to_owned());
        }
        // A replica that stays holds up the move only once there is nothing left to copy.
        let is_lagging = |id: &&i32| !self.partition.isr.contains(id) && !removing.contains(id);
        let awaited = if adding.iter().any(|id| is_lagging(&id)) { adding } else { replicas };
        awaited.iter().filter(is_lagging).find_map(|&id| {
            if !registry.is_unfenced(id) {
                return Some(format!("Broker {id} is down"));
            }
            (dirs.has_offline_dir(id) && dirs.log(id, self.topic, self.partition.index).is_none())
                .then(|| format!("A log directory of broker {id} is offline"))
        })
    }

    fn row(&self, registry: &Registry, dirs: &LogDirs) -> api::Reassignment {
        let places = match self.kind {
            MoveKind::Brokers(Reassignment { replicas, adding, removing }) => {
                let without = |ids: &[i32]| replicas.iter().copied().filter(|id| !ids.contains(id)).collect();
                Places::Brokers { from: without(adding), to: without(removing) }
            }
            MoveKind::LogDirs { current, future } => {
                let path = |log| dirs.path(log).map(str::to_owned);
                Places::LogDirs { broker: future.broker, from: path(current), to: path(future) }
            }
        };
        let progress = self.progress(dirs);
        api::Reassignment {
            topic: self.topic.to_owned(),
            partition: self.partition.index,
            copied_bytes: progress.map(|it| it.copied_bytes),
            total_bytes: progress.map(|it| it.total_bytes),
            stall: self.stall(registry, dirs),
            places,
        }
    }
}
