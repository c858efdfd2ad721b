//! What a step of the driver reports.

use crate::health::problems::WAY_OUT;
use planner::Move;
use std::fmt;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub state: State,
    /// What has happened since the last status.
    pub events: Vec<Event>,
    pub in_flight: Vec<MoveStatus>,
    /// The goals that are out of reach.
    pub problems: Vec<String>,
    /// The load that stays above the margin or is not measured yet, although no goal is missed.
    pub imbalances: Vec<String>,
    pub completed_count: usize,
    /// The moves that have not started.
    pub pending_count: usize,
    pub copied_bytes: u64,
    pub remaining_bytes: u64,
    /// At the average rate so far.
    pub remaining_ms: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum State {
    #[default]
    Moving,
    /// Every move in flight is stalled.
    Stalled,
    /// Says what for: another driver, another tool's reassignment, or the cluster's health.
    Waiting(String),
    /// The brokers to decommission are empty, and these are still running.
    AwaitingStop(Vec<i32>),
    Done,
    /// Nothing more can be done, for the reasons in `Status::problems`.
    Incomplete,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MoveStatus {
    pub planned: Move,
    pub copied_bytes: u64,
    pub remaining_bytes: u64,
    pub stall: Option<Stall>,
}

/// Why a move does not finish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    TargetDown(i32),
    TargetFull(i32),
    TargetDirFailed(i32),
    NoLeader,
    /// The new replicas are in sync, and the controller waits for this old one.
    OutOfSync(i32),
    /// The leader has a hole, whose records this stopped broker may have.
    Hole(i32),
    /// The copy grows, but no faster than the partition.
    TooSlow,
    NothingCopied,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    Started(Move),
    Completed(Move),
    Stalled(Move, Stall),
    /// The move was cancelled, rejected or overtaken, for this reason.
    Abandoned(Move, String),
    Unregistered(i32),
    Notice(String),
}

impl State {
    /// Whether the run has ended. A further step begins a new one.
    #[must_use]
    pub fn is_final(&self) -> bool {
        matches!(self, Self::Done | Self::Incomplete)
    }
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TargetDown(broker) => write!(f, "target broker {broker} is down"),
            Self::TargetFull(broker) => write!(f, "the disk of target broker {broker} is above the limit"),
            Self::TargetDirFailed(broker) => write!(f, "a log dir of target broker {broker} has failed"),
            Self::NoLeader => f.write_str("the partition has no leader to copy from"),
            Self::OutOfSync(broker) => write!(f, "the replica on broker {broker} is out of sync"),
            Self::Hole(broker) => write!(f, "its hole waits for broker {broker}. {WAY_OUT}"),
            Self::TooSlow => f.write_str("the partition grows as fast as it is copied; raise the throttle"),
            Self::NothingCopied => {
                f.write_str("nothing is being copied; check the throttle and the target's log")
            }
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |planned: &Move| format!("{}-{}", planned.topic, planned.partition);
        match self {
            Self::Started(planned) if planned.from == planned.to => {
                write!(f, "Moving {} to another log dir, to {}", name(planned), planned.reason)
            }
            Self::Started(planned @ Move { from, to, reason, .. }) => {
                write!(f, "Moving {} from {from:?} to {to:?}, to {reason}", name(planned))
            }
            Self::Completed(planned) => write!(f, "Moved {}", name(planned)),
            Self::Stalled(planned, cause) => write!(f, "The move of {} is stalled: {cause}", name(planned)),
            Self::Abandoned(planned, why) => write!(f, "The move of {} is cancelled: {why}", name(planned)),
            Self::Unregistered(broker) => write!(f, "Broker {broker} is no longer registered"),
            Self::Notice(text) => f.write_str(text),
        }
    }
}
