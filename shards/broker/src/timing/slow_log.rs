//! Keeps a core's worst slow requests of the last seconds, and logs a few.
//!
//! Each cause has its own limits, so that a throttled client cannot hide a slow disk. A request that is
//! neither kept nor logged allocates nothing here. The admin server collects the requests and keeps them
//! longer.

use std::cell::Cell;
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use protocol::logging::Window;
use protocol::{Mono, Now};

use super::request_log::milliseconds;
use super::slow::{Cause, DiskOperation, SlowRequest, Stage};
use crate::messages::effect::Effects;
use crate::messages::log::Level;

const PERIOD_MS: i64 = 5_000;
const PERIODS_COUNT: usize = 6;
/// Requests kept per cause and period.
const KEPT_COUNT_MAX: usize = 24;
const LOG_WINDOW_MS: i64 = 10_000;
/// Warnings per cause and window.
const LOGGED_COUNT_MAX: u64 = 2;

#[derive(Default)]
pub struct SlowLog {
    count: u64,
    /// The last periods that had a slow request, oldest first.
    periods: VecDeque<Period>,
    warnings: [Window; Cause::NAMES.len()],
}

/// Warns of slow appends and syncs, once in a window. A broker that only follows has no slow request that
/// would name its disk.
#[derive(Default)]
pub struct SlowDisk {
    /// The last of this turn: its end, log dir and nanoseconds.
    pending: Cell<Option<(Mono, String, DiskOperation, u64)>>,
    warnings: Window,
}

struct Period {
    end: Mono,
    /// By cause, the longest delay first.
    worst: [Vec<Arc<SlowRequest>>; Cause::NAMES.len()],
}

impl SlowLog {
    pub fn record(
        &mut self,
        now: Now,
        (cause, delay_ns): (&Cause, u64),
        describe: impl FnOnce() -> SlowRequest,
        effects: &mut Effects,
    ) {
        self.count += 1;
        if self.periods.back().is_none_or(|period| period.end <= now.mono) {
            self.periods.push_back(Period { end: now.mono.after_ms(PERIOD_MS), worst: Default::default() });
            self.periods.drain(..self.periods.len().saturating_sub(PERIODS_COUNT));
        }
        let worst = &mut self.periods.back_mut().expect("a period was added above").worst[cause.index()];
        let rank = worst.partition_point(|other| other.delay >= Duration::from_nanos(delay_ns));
        let suppressed = self.warnings[cause.index()].admit(now.mono, LOG_WINDOW_MS, LOGGED_COUNT_MAX);
        if rank == KEPT_COUNT_MAX && suppressed.is_none() {
            return;
        }
        let request =
            SlowRequest { number: self.count, ended_at: now.wall, cause: cause.clone(), ..describe() };
        if let Some(suppressed) = suppressed {
            effects.log(Level::Warn, "slow request", fields(&request, suppressed));
        }
        worst.insert(rank, Arc::new(request));
        worst.truncate(KEPT_COUNT_MAX);
    }

    /// The first requests whose number is above `after`.
    pub fn report(&self, after: u64, count_max: usize) -> Vec<Arc<SlowRequest>> {
        if after >= self.count {
            return Vec::new();
        }
        let all = self.periods.iter().flat_map(|period| period.worst.iter().flatten());
        let mut requests: Vec<_> = all.filter(|request| request.number > after).cloned().collect();
        requests.sort_unstable_by_key(|request| request.number);
        requests.truncate(count_max);
        requests
    }
}

impl SlowDisk {
    pub fn record(&self, ended_at: Mono, dir: &Path, operation: DiskOperation, latency_ns: u64) {
        self.pending.set(Some((ended_at, dir.display().to_string(), operation, latency_ns)));
    }

    #[inline]
    pub fn maybe_warn(&mut self, effects: &mut Effects) {
        if let Some((ended_at, dir, operation, latency_ns)) = self.pending.take()
            && let Some(suppressed) = self.warnings.admit(ended_at, LOG_WINDOW_MS, 1)
        {
            let mut fields = vec![
                ("dir", dir),
                ("operation", operation.name().to_owned()),
                ("total_ms", (latency_ns / 1_000_000).to_string()),
            ];
            fields.extend((suppressed > 0).then(|| ("suppressed", suppressed.to_string())));
            effects.log(Level::Warn, "slow disk operation", fields);
        }
    }
}

fn fields(request: &SlowRequest, suppressed: u64) -> Vec<(&'static str, String)> {
    const NAMES: [&str; 6] =
        ["queue_ms", "local_ms", "remote_ms", "throttle_ms", "response_queue_ms", "send_ms"];
    let mut fields = vec![
        ("cause", request.cause.name().to_owned()),
        ("culprit", request.cause.to_string()),
        ("api", request.api.name().to_owned()),
        ("id", request.client_id.clone()),
        ("principal", request.principal.clone()),
        ("client", request.address.to_string()),
    ];
    fields.extend(request.partition.iter().map(|(topic, index)| ("partition", format!("{topic}-{index}"))));
    fields.push(("total_ms", milliseconds(request.times.total())));
    fields.extend(NAMES.into_iter().zip(Stage::ALL.map(|stage| milliseconds(request.times.of(stage)))));
    fields.extend((suppressed > 0).then(|| ("suppressed", suppressed.to_string())));
    fields
}
