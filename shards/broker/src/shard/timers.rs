//! Routes a shard's expired timers and other steps to their modules.

use protocol::Now;

use super::Shard;
use crate::api::waiting::Wake;
use crate::messages::effect::Effects;
use crate::messages::timer::Timer;
use crate::partitions::cx::Cx;
use crate::tiered::Tiered;
use crate::timing::slow::Task;

impl Shard {
    pub(super) fn on_timer(&mut self, now: Now, timer: Timer, effects: &mut Effects) {
        match timer {
            Timer::Request(request) => self.wake(now, request, Wake::Due, effects),
            Timer::WideFetch(request) => self.wake(now, request, Wake::Step, effects),
            Timer::WideProduce(request) => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.continue_produce(&mut turn, request);
            }
            Timer::WideRequests => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.continue_wide(&mut turn);
                self.finish_step(now, effects);
            }
            Timer::SlicedQueue => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.continue_sliced_queue(&mut turn);
                self.finish_step(now, effects);
            }
            Timer::AutoCreate => self.requests.continue_auto_creation(&mut self.node, effects),
            Timer::FetchResponse(token) => {
                let (replicas, mut turn) = self.replicas(now, effects);
                replicas.continue_response(&mut turn, token);
                self.finish_step(now, effects);
            }
            Timer::Wakeups => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.continue_wakeups(&mut turn);
                self.finish_step(now, effects);
            }
            Timer::RetryVerification => {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.retry_verifications(&mut turn);
                self.partitions.on_timer(&mut Cx { now, node: &mut self.node, effects }, timer);
            }
            Timer::VerificationResults => {
                self.partitions.continue_verifications(&mut Cx { now, node: &mut self.node, effects });
                self.finish_step(now, effects);
            }
            Timer::Unmute(conn) => {
                let (requests, mut turn) = self.requests(now, effects);
                requests.on_unmute_timer(&mut turn, conn);
            }
            // The end of this pass cancels the move.
            Timer::ConnectionMove => {}
            Timer::RetryShareState(number) => {
                self.coordinators.persister.attempt(now.mono, &mut self.node, number)
            }
            Timer::SharePartition(token) => {
                let (shares, mut turn) = self.shares(now, effects);
                shares.on_partition_due(&mut turn, token);
            }
            Timer::SharePartitions => {
                let (shares, mut turn) = self.shares(now, effects);
                shares.serve_slice(&mut turn);
            }
            Timer::CheckpointRetry(dir) => self.dirs.retry(now.mono, &mut self.node, dir, effects),
            Timer::ShareWait(holder) => {
                let (shares, mut turn) = self.shares(now, effects);
                shares.on_wait_due(&mut turn, holder);
            }
            Timer::ShareWatch(holder) => {
                let (shares, mut turn) = self.shares(now, effects);
                shares.on_watch_due(&mut turn, holder);
            }
            Timer::ShareFetch(id) => {
                let (shares, mut turn) = self.shares(now, effects);
                shares.on_fetch_due(&mut turn, id);
            }
            Timer::AlterPartitionResponse => {
                let (replicas, mut turn) = self.replicas(now, effects);
                replicas.continue_alter_partition(&mut turn);
                self.finish_step(now, effects);
            }
            Timer::StaleConfigs => {
                if let Some(id) = self.node.stale_topics.first(&self.node.image) {
                    self.partitions.refresh_config(&mut Cx { now, node: &mut self.node, effects }, id);
                }
                if !self.node.stale_topics.is_empty() {
                    self.node.steps.push_back(timer);
                }
            }
            Timer::Tiered => self.with_tiered(now, effects, Tiered::on_timer),
            Timer::PacedMessages => {
                self.node.continue_paced();
                self.finish_step(now, effects);
            }
            Timer::Listings => {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.continue_listings(&mut turn);
            }
            Timer::Coordinator(key) => {
                let (coordinators, mut turn) = self.coordinators(now, effects);
                coordinators.on_timer(&mut turn, key);
            }
            timer => self.partitions.on_timer(&mut Cx { now, node: &mut self.node, effects }, timer),
        }
    }

    /// Emits the responses and the writes that a step would leave to the end of the pass, so that the budget
    /// counts them.
    fn finish_step(&mut self, now: Now, effects: &mut Effects) {
        self.deliver(now, effects);
        self.resume_woken_fetches(now, effects);
        self.partitions.finish_step(&mut Cx { now, node: &mut self.node, effects });
    }
}

/// What a slow request names as its cause, if it has waited for this step.
pub(super) fn task_of(timer: Timer) -> Task {
    match timer {
        Timer::Coordinator(_) | Timer::Listings | Timer::PacedMessages => Task::Coordinators,
        Timer::AlterPartitionResponse | Timer::OpenedLogs | Timer::StaleConfigs | Timer::StaleReplicas => {
            Task::Metadata
        }
        Timer::Wakeups | Timer::WideFetch(_) | Timer::WideProduce(_) | Timer::WideRequests => Task::Requests,
        Timer::SlicedQueue | Timer::VerificationResults => Task::Requests,
        _ => Task::Timers,
    }
}
