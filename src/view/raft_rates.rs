//! The rates of the metadata log between two views.

use shards::report::{CoreReport, RaftCounts};
use std::time::Duration;

#[derive(Clone, Copy, Default)]
pub struct RaftRates {
    /// Both are per second.
    pub appended_records: f64,
    pub fetched_records: f64,
    /// The mean; 0 without a commit.
    pub commit_latency_ms: f64,
    pub commit_latency_ms_max: f64,
}

impl RaftRates {
    pub fn between(before: Option<&CoreReport>, now: &CoreReport, time: Duration) -> Self {
        let commit_times = |report: &CoreReport| report.commit_times_us.clone();
        let recent = now.commit_times_us.since(&before.map_or_default(commit_times));
        let [before, now] = [before, Some(now)]
            .map(|report| report.and_then(|it| Some(it.quorum.as_ref()?.counts)).unwrap_or_default());
        let increase = |count: fn(RaftCounts) -> u64| count(now).saturating_sub(count(before)) as f64;
        let seconds = time.as_secs_f64().max(1e-3);
        Self {
            appended_records: increase(|it| it.appended_records) / seconds,
            fetched_records: increase(|it| it.fetched_records) / seconds,
            commit_latency_ms: increase(|it| it.commit_time_us) / 1e3 / increase(|it| it.commits).max(1.0),
            commit_latency_ms_max: recent.quantile(1.0) / 1e3,
        }
    }
}
