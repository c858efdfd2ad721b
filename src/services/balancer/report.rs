//! The balancer's state on this broker, for the log, the metrics and the console.

use crate::log;
use crate::os::wall_clock;
use console::api::balancer::{Balancer, BalancerMove, BalancerState, MoveEvent, MoveEventKind, MoveInFlight};
use kafka_client::balance::{Event, MoveStatus, Status};
use planner::Move;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

const EVENTS_COUNT_MAX: usize = 100;

static REPORT: LazyLock<Mutex<Report>> = LazyLock::new(Mutex::default);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum State {
    #[default]
    Off,
    /// Another broker runs the balancer, or none does yet.
    Standby,
    Balanced,
    Moving,
    /// For a healthy cluster, a command, another tool's reassignment, or a move that is worth it.
    Waiting,
    /// It needs an operator.
    Stalled,
}

#[derive(Default)]
pub struct Report {
    pub state: State,
    pub active_broker: Option<i32>,
    /// The driver's last status, without its events.
    pub status: Status,
    /// Completed moves by reason, since the node started.
    pub completed_counts: BTreeMap<&'static str, u64>,
    /// The newest first.
    events: VecDeque<MoveEvent>,
}

pub fn current() -> MutexGuard<'static, Report> {
    REPORT.lock().unwrap_or_else(PoisonError::into_inner)
}

impl State {
    pub const ALL: [Self; 6] =
        [Self::Off, Self::Standby, Self::Balanced, Self::Moving, Self::Waiting, Self::Stalled];

    pub fn name(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Standby => "standby",
            Self::Balanced => "balanced",
            Self::Moving => "moving",
            Self::Waiting => "waiting",
            Self::Stalled => "stalled",
        }
    }
}

impl Report {
    /// Logs the events, and the state if it or the cause of a stall has changed.
    pub fn update(&mut self, state: State, mut status: Status) {
        for event in std::mem::take(&mut status.events) {
            self.add_event(&event);
        }
        // A count or a percentage that changes is no new cause.
        let causes = |status: &Status| status.problems.concat().replace(char::is_numeric, "");
        if state != self.state || state == State::Stalled && causes(&status) != causes(&self.status) {
            let log = if state == State::Stalled { log::warn } else { log::info };
            let name = state.name();
            let why = status.problems.join("; ");
            let mut fields: Vec<log::Field> = vec![("state", &name)];
            if !why.is_empty() {
                fields.push(("why", &why));
            }
            log("balancer state changed", &fields);
        }
        self.state = state;
        self.status = status;
    }

    /// `shows` is asked about the topic of each move, and with `None` about the problems, which can name any
    /// topic.
    pub fn for_viewer(&self, shows: impl Fn(Option<&str>) -> bool) -> Balancer {
        let status = &self.status;
        let moves = status.in_flight.iter().filter(|it| shows(Some(&it.planned.topic)));
        Balancer {
            state: match self.state {
                State::Off => BalancerState::Off,
                State::Standby => BalancerState::Standby,
                State::Balanced => BalancerState::Balanced,
                State::Moving => BalancerState::Moving,
                State::Waiting => BalancerState::Waiting,
                State::Stalled => BalancerState::Stalled,
            },
            active_broker: self.active_broker,
            problems: shows(None).then(|| status.problems.clone()),
            moves: moves.map(in_flight_row).collect(),
            completed_count: status.completed_count,
            pending_count: status.pending_count,
            copied_bytes: status.copied_bytes,
            remaining_bytes: status.remaining_bytes,
            remaining_ms: status.remaining_ms,
            events: self.events.iter().filter(|it| shows(Some(&it.planned.topic))).cloned().collect(),
        }
    }

    fn add_event(&mut self, event: &Event) {
        let (kind, planned, cause) = match event {
            Event::Started(planned) => (MoveEventKind::Started, planned, None),
            Event::Completed(planned) => {
                *self.completed_counts.entry(planned.reason.name()).or_default() += 1;
                (MoveEventKind::Completed, planned, None)
            }
            Event::Stalled(planned, cause) => (MoveEventKind::Stalled, planned, Some(cause.to_string())),
            Event::Abandoned(planned, why) => (MoveEventKind::Cancelled, planned, Some(why.clone())),
            Event::Unregistered(_) | Event::Notice(_) => {
                return log::info("balancer notice", &[("text", event)]);
            }
        };
        log_move(kind, planned, cause.as_deref());
        self.events.push_front(MoveEvent { planned: move_row(planned), time: wall_clock().0, kind, cause });
        self.events.truncate(EVENTS_COUNT_MAX);
    }
}

fn log_move(kind: MoveEventKind, planned: &Move, cause: Option<&str>) {
    let partition = format!("{}-{}", planned.topic, planned.partition);
    let [from, to] = [&planned.from, &planned.to].map(|ids| format!("{ids:?}").replace(' ', ""));
    let mut fields: Vec<log::Field> = vec![
        ("partition", &partition),
        ("from", &from),
        ("to", &to),
        ("bytes", &planned.bytes),
        ("reason", &planned.reason),
    ];
    if let Some(cause) = &cause {
        fields.push(("why", cause));
    }
    let log = if cause.is_some() { log::warn } else { log::info };
    let message = match kind {
        MoveEventKind::Started => "balancer move started",
        MoveEventKind::Completed => "balancer move completed",
        MoveEventKind::Stalled => "balancer move stalled",
        MoveEventKind::Cancelled => "balancer move cancelled",
    };
    log(message, &fields);
}

fn move_row(planned: &Move) -> BalancerMove {
    BalancerMove {
        topic: planned.topic.clone(),
        partition: planned.partition,
        from: planned.from.clone(),
        to: planned.to.clone(),
        reason: planned.reason.name().to_owned(),
        reason_text: planned.reason.to_string(),
    }
}

fn in_flight_row(status: &MoveStatus) -> MoveInFlight {
    MoveInFlight {
        planned: move_row(&status.planned),
        copied_bytes: status.copied_bytes,
        remaining_bytes: status.remaining_bytes,
        stall: status.stall.map(|cause| cause.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_console_sees_no_topic_that_acls_hide() {
        let moves = ["orders", "secret"].map(|topic| Move {
            topic: topic.into(),
            partition: 0,
            from: vec![1],
            to: vec![2],
            dirs: Vec::new(),
            bytes: 1,
            reason: planner::Reason::Replicas,
        });
        let status = Status {
            events: moves.clone().map(Event::Started).into(),
            in_flight: moves
                .map(|planned| MoveStatus { planned, copied_bytes: 0, remaining_bytes: 1, stall: None })
                .into(),
            problems: vec!["no space for secret-1".into()],
            ..Status::default()
        };
        let mut report = Report::default();
        report.update(State::Moving, status);
        let json = console::api::to_json(&report.for_viewer(|topic| topic == Some("orders"))).to_string();
        assert_eq!((json.matches("orders").count(), json.matches("secret").count()), (2, 0));
    }
}
