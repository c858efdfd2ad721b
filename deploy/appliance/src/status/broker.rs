//! The broker's present state, from the supervisor and from the broker's own reports, which
//! `src/node/state_reports.rs` at the top of the repository describes.
//!
//! Invariant: a thread of its own receives the reports, so the state is current while the supervisor waits.

use crate::os::{self, Context};
use crate::{log, management};
use fleet::message::{DOWN, NO_QUORUM, NOT_SERVING, READY, STARTING};
use fleet::server::lock;
use std::os::unix::net::UnixDatagram;
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

pub const SOCKET: &str = "/run/broker-state";
/// An election takes less.
const LEADER_GRACE: Duration = Duration::from_secs(5);
const SILENCE_MAX: Duration = Duration::from_secs(15);

static BROKER: LazyLock<Mutex<Broker>> = LazyLock::new(Mutex::default);

#[derive(Clone, Copy, Default, PartialEq)]
pub enum Process {
    #[default]
    Absent,
    Starting,
    /// It has reported once that it is ready.
    Ready,
    Killed,
}

#[derive(Default)]
struct Broker {
    process: Process,
    /// Why it is not started.
    error: String,
    /// How the last process ended, until one is ready.
    exit: Option<String>,
    report: Option<Report>,
}

struct Report {
    text: String,
    at: Instant,
    /// The last report with a leader, or else the first report.
    leader_at: Instant,
    had_leader: bool,
}

pub fn listen() -> Result<(), String> {
    let socket = UnixDatagram::bind(SOCKET).context(SOCKET)?;
    socket.set_read_timeout(Some(Duration::from_secs(2))).context(SOCKET)?;
    std::os::unix::fs::chown(SOCKET, Some(os::BROKER_ID), None).context(SOCKET)?;
    std::thread::spawn(move || {
        let mut buffer = vec![0; 16 << 10];
        loop {
            let text = socket.recv(&mut buffer).map(|size| String::from_utf8_lossy(&buffer[..size]).into());
            change(|broker| text.into_iter().for_each(|text| broker.on_report(text, Instant::now())));
        }
    });
    Ok(())
}

pub fn set_process(process: Process) {
    change(|broker| broker.set_process(process, Instant::now()));
}

pub fn set_error(error: &str) {
    change(|broker| broker.error = error.into());
}

pub fn on_exit(status: &str) {
    change(|broker| {
        broker.set_process(Process::Absent, Instant::now());
        broker.exit = Some(format!("the broker exited ({status})"));
    });
}

/// The state as a sentence in the past tense, or why the broker is not ready.
pub fn summary() -> String {
    match lock(&BROKER).state(Instant::now(), log::last_error()) {
        (READY, _) => "the broker was ready".into(),
        (DOWN, error) if error.is_empty() => "the broker had not been started".into(),
        (_, error) if error.is_empty() => "the broker was still starting".into(),
        (_, error) => error,
    }
}

/// What the broker has found wrong with the data disk of this UUID.
pub fn disk_fault(uuid: &str) -> Option<&'static str> {
    lock(&BROKER).disk_fault(uuid)
}

pub fn problems() -> Vec<String> {
    lock(&BROKER).facts("stuck-shard").map(|shard| format!("shard {shard} of the broker is stuck")).collect()
}

fn change(change: impl FnOnce(&mut Broker)) {
    let mut broker = lock(&BROKER);
    change(&mut broker);
    let now = Instant::now();
    let (state, error) = broker.state(now, log::last_error());
    management::set_broker(state, broker.has_leader(now), error);
}

impl Broker {
    fn set_process(&mut self, process: Process, now: Instant) {
        if std::mem::replace(&mut self.process, process) == process {
            return;
        }
        self.error.clear();
        if process == Process::Ready {
            self.exit = None;
            // It takes a leader to become ready.
            self.report.iter_mut().for_each(|report| (report.leader_at, report.had_leader) = (now, true));
        } else {
            self.report = None;
        }
    }

    fn on_report(&mut self, text: String, now: Instant) {
        if matches!(self.process, Process::Starting | Process::Ready) {
            let has_leader = text.lines().any(|line| line == "quorum-leader");
            let (leader_at, had_leader) = match &self.report {
                Some(previous) if !has_leader => (previous.leader_at, previous.had_leader),
                _ => (now, has_leader || self.process == Process::Ready),
            };
            self.report = Some(Report { text, at: now, leader_at, had_leader });
        }
    }

    /// The arguments of the last report's lines with this name.
    fn facts(&self, name: &str) -> impl Iterator<Item = &str> {
        let lines = self.report.iter().flat_map(|report| report.text.lines());
        let facts = lines.map(|line| line.split_once(' ').unwrap_or((line, "")));
        facts.filter(move |(it, _)| *it == name).map(|(_, argument)| argument)
    }

    fn has_leader(&self, now: Instant) -> Option<bool> {
        let report = self.report.as_ref().filter(|report| now - report.at <= SILENCE_MAX)?;
        if report.at - report.leader_at > LEADER_GRACE {
            Some(false)
        } else {
            report.had_leader.then_some(true)
        }
    }

    fn disk_fault(&self, uuid: &str) -> Option<&'static str> {
        let has = |name| self.facts(name).any(|dir| dir.contains(&format!("/{uuid}/")));
        let offline = "the broker has taken its log directory offline after an error, until it restarts";
        let stuck = "it does not respond to the broker";
        has("offline-dir").then_some(offline).or(has("stuck-dir").then_some(stuck))
    }

    /// The state, and the lines that say why it is not ready.
    fn state(&self, now: Instant, last_error: Option<String>) -> (&'static str, String) {
        let has = |name| self.facts(name).next().is_some();
        let is_silent = self.report.as_ref().is_some_and(|report| now - report.at > SILENCE_MAX);
        let no_leader = (self.has_leader(now) == Some(false))
            .then_some("the broker has no contact with a leader of the controller quorum");
        let (state, reason) = match self.process {
            Process::Absent => (DOWN, None),
            Process::Starting => (STARTING, no_leader),
            Process::Killed => (NOT_SERVING, Some("the broker has been killed, and has not exited yet")),
            Process::Ready if has("stopping") => (NOT_SERVING, Some("the broker is stopping")),
            Process::Ready if is_silent => (NOT_SERVING, Some("the broker does not respond")),
            Process::Ready if no_leader.is_some() => (NO_QUORUM, no_leader),
            Process::Ready if has("fenced") => (NOT_SERVING, Some("the controller has fenced the broker")),
            Process::Ready => return (READY, String::new()),
        };
        let error = Some(self.error.as_str()).filter(|error| !error.is_empty());
        let mut lines: Vec<&str> = [error, self.exit.as_deref(), reason].into_iter().flatten().collect();
        // A warning of a start that goes well explains nothing.
        if !lines.is_empty() {
            lines.extend(last_error.as_deref());
        }
        (state, lines.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ready(start: Instant) -> Broker {
        let mut broker = Broker::default();
        broker.set_process(Process::Starting, start);
        broker.on_report(String::new(), start);
        assert_eq!((broker.state(start, None).0, broker.has_leader(start)), (STARTING, None));
        broker.set_process(Process::Ready, start);
        broker
    }

    #[test]
    fn ready_ends_with_the_quorum_a_fencing_or_silence_and_outlasts_an_election() {
        let start = Instant::now();
        let mut broker = ready(start);
        for (second, report, expected, has_leader) in [
            (0, None, READY, Some(true)),
            (4, Some(""), READY, Some(true)),
            (6, Some(""), NO_QUORUM, Some(false)),
            (7, Some("quorum-leader\nfenced\n"), NOT_SERVING, Some(true)),
            (8, Some("quorum-leader\nlater-fact 1\n"), READY, Some(true)),
            (20, None, READY, Some(true)),
            (24, None, NOT_SERVING, None),
            (25, Some("quorum-leader\nstopping\n"), NOT_SERVING, Some(true)),
        ] {
            let now = start + Duration::from_secs(second);
            report.into_iter().for_each(|text| broker.on_report(text.into(), now));
            let (state, error) = broker.state(now, None);
            assert_eq!((state, broker.has_leader(now)), (expected, has_leader), "{second}");
            assert_eq!(error.is_empty(), state == READY);
        }
    }

    #[test]
    fn exit_and_last_error_are_shown_until_a_process_is_ready() {
        let now = Instant::now();
        let mut broker = ready(now);
        broker.on_report("offline-dir /data/ab/log\nstuck-dir /data/cd/log\n".into(), now);
        assert_eq!(["ab", "cd", "b"].map(|uuid| broker.disk_fault(uuid).is_some()), [true, true, false]);
        broker.set_process(Process::Absent, now);
        broker.exit = Some("exited".into());
        broker.error = "no disk".into();
        assert_eq!(broker.disk_fault("ab"), None);
        for (process, state, error) in [
            (Process::Absent, DOWN, "no disk\nexited\nlast"),
            (Process::Starting, STARTING, "exited\nlast"),
            (Process::Ready, READY, ""),
        ] {
            broker.set_process(process, now);
            assert_eq!(broker.state(now, Some("last".into())), (state, error.into()));
        }
    }
}
