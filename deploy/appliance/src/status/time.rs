//! The clock, its hold, and its offset from each time server.
//!
//! chronyd has no command port here, and leaves the kernel's offset at zero, so init queries the same
//! servers.

use super::Survey;
use crate::network::sntp::Failure;
use crate::network::{self, sntp};
use crate::os;
use fleet::server::lock;
use std::sync::Mutex;
use std::time::{Duration, Instant, UNIX_EPOCH};

/// chronyd's shortest regular interval.
const INTERVAL: Duration = Duration::from_secs(64);
const RETRY_INTERVAL: Duration = Duration::from_secs(16);
const SILENCE_MAX: Duration = Duration::from_mins(10);
const OFFSET_SECONDS_MAX: f64 = 10.0;

static TIME: Mutex<Time> = Mutex::new(Time { hold: None, samples: Vec::new(), silent_since: None });

struct Time {
    hold: Option<String>,
    /// By server, of the last query.
    samples: Vec<(String, Result<sntp::Sample, Failure>)>,
    silent_since: Option<Instant>,
}

pub fn set_hold(warning: Option<String>) {
    lock(&TIME).hold = warning;
}

pub fn follow_servers() {
    loop {
        let servers = network::time_servers();
        let samples: Vec<_> =
            servers.into_iter().map(|it| (it.clone(), sntp::sample(&it, sntp::PORT))).collect();
        let is_silent =
            !samples.is_empty() && samples.iter().all(|(_, sample)| matches!(sample, Err(Failure::Silent)));
        let pause = match samples.len() {
            0 => Duration::from_secs(2),
            _ if is_silent => RETRY_INTERVAL,
            _ => INTERVAL,
        };
        let mut time = lock(&TIME);
        time.silent_since = is_silent.then(|| time.silent_since.unwrap_or_else(Instant::now));
        time.samples = samples;
        drop(time);
        std::thread::sleep(pause);
    }
}

/// How far the median of the time servers is ahead of the clock.
pub fn offset_seconds() -> Option<f64> {
    median(&lock(&TIME).offsets())
}

pub fn survey() -> Survey {
    let time = lock(&TIME);
    let silence = time.silent_since.map_or(Duration::ZERO, |since| since.elapsed());
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as i64;
    describe(now, os::is_clock_synchronized(), time.hold.as_deref(), &time.offsets(), silence)
}

impl Time {
    fn offsets(&self) -> Vec<(&str, Result<f64, Failure>)> {
        self.samples.iter().map(|(server, it)| (server.as_str(), it.map(|it| it.offset_seconds()))).collect()
    }
}

fn median(offsets: &[(&str, Result<f64, Failure>)]) -> Option<f64> {
    let mut all: Vec<f64> = offsets.iter().filter_map(|(_, offset)| offset.ok()).collect();
    // Of two servers, the one that is nearer to the clock.
    all.sort_by(|one, other| one.abs().total_cmp(&other.abs()));
    all.get(all.len().checked_sub(1)? / 2).copied()
}

fn describe(
    now: i64,
    is_synchronized: bool,
    hold: Option<&str>,
    offsets: &[(&str, Result<f64, Failure>)],
    silence: Duration,
) -> Survey {
    let now = chrono::DateTime::from_timestamp(now, 0).unwrap_or_default();
    let source = match (is_synchronized, offsets.len()) {
        (true, _) => "synchronized by NTP",
        (false, 0) => "from the hardware clock, without a time server",
        (false, _) => "not synchronized",
    };
    let retention = if hold.is_some() { "; retention by time is on hold" } else { "" };
    let mut lines = vec![format!("clock: {now:?}, {source}{retention}")];
    lines.extend(offsets.iter().map(|(server, offset)| match offset {
        Ok(offset) => format!("time server: {server}, offset {offset:+.3} s"),
        Err(Failure::Silent) => format!("time server: {server}, no response"),
        Err(Failure::RateLimited) => format!("time server: {server}, asks for fewer queries"),
        Err(Failure::Denied) => format!("time server: {server}, denies access"),
    }));
    let mut problems: Vec<String> = hold.map(|warning| warning.replace('\n', "; ")).into_iter().collect();
    if let Some(offset) = median(offsets).filter(|offset| offset.abs() > OFFSET_SECONDS_MAX) {
        let side = if offset > 0.0 { "behind" } else { "ahead of" };
        problems.push(format!("the clock is {:.0} s {side} its time servers", offset.abs()));
    }
    if silence > SILENCE_MAX {
        problems.push(format!("no time server has responded for {} minutes", silence.as_secs() / 60));
    }
    let has_kiss = offsets.iter().any(|(_, offset)| offset.is_err_and(|it| it != Failure::Silent));
    if has_kiss && !is_synchronized && median(offsets).is_none() {
        problems.push("the clock is not synchronized, and a time server rejects queries".into());
    }
    Survey { lines, problems }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hold_large_offset_and_long_silence_are_problems_and_one_wrong_server_is_not() {
        let problems = |hold, offsets: &[Option<f64>], minutes: u64| {
            let offsets: Vec<_> = offsets.iter().map(|offset| ("a", offset.ok_or(Failure::Silent))).collect();
            describe(0, true, hold, &offsets, Duration::from_secs(minutes * 60)).problems.concat()
        };
        assert_eq!(problems(None, &[], 0), "");
        assert_eq!(problems(None, &[None], 9), "");
        assert_eq!(problems(None, &[Some(900.0), Some(0.1)], 0), "");
        assert_eq!(problems(Some("on\nhold"), &[], 0), "on; hold");
        assert_eq!(problems(None, &[None], 11), "no time server has responded for 11 minutes");
        let offsets = [Some(-60.0), Some(0.0), Some(-61.0)];
        assert_eq!(problems(None, &offsets, 0), "the clock is 60 s ahead of its time servers");
    }

    #[test]
    fn kiss_of_death_is_shown_and_is_a_problem_only_without_a_synchronized_clock() {
        let survey = |is_synchronized| {
            describe(0, is_synchronized, None, &[("a", Err(Failure::Denied))], Duration::ZERO)
        };
        assert_eq!(survey(true).lines[1], "time server: a, denies access");
        assert_eq!([true, false].map(|it| survey(it).problems.len()), [0, 1]);
    }

    #[test]
    fn status_names_the_source_of_the_time() {
        let survey = describe(
            86_400,
            false,
            Some(""),
            &[("a", Ok(0.25)), ("b", Err(Failure::Silent))],
            Duration::ZERO,
        );
        let expected = [
            "clock: 1970-01-02T00:00:00Z, not synchronized; retention by time is on hold",
            "time server: a, offset +0.250 s",
            "time server: b, no response",
        ];
        assert_eq!(survey.lines, expected);
    }
}
