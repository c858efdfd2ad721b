//! Computations of a group that may take longer than a turn: a large target assignment, a regular expression over
//! all topics.
//!
//! They own their inputs, run beside the core, and come back to the coordinator that sent them, who looks whether the answer still fits.

use std::borrow::Cow;
use std::sync::Arc;

use protocol::group::consumer_group_regular_expression::ConsumerGroupRegularExpressionValue;

use crate::consumer::assignor::{Assignor, Partitions, Spec, Subscriber};
use crate::consumer::expression::Expression;
use crate::messages::RequestId;
use crate::streams::tasks::Tasks;
use crate::topics::Names;
use crate::{share, streams};

/// What an expression matches, as it is written.
pub type Matched = ConsumerGroupRegularExpressionValue<'static>;

/// Something to be computed.
#[derive(Clone, PartialEq, Debug)]
pub struct Work {
    /// The group that it is for.
    pub group: String,
    pub task: Task,
    /// Who is answered when it is done.
    pub waiting: Option<RequestId>,
}

/// What is to be computed.
#[derive(Clone, PartialEq, Debug)]
pub enum Task {
    /// Which of these topics each of these regular expressions matches.
    Match {
        expressions: Vec<String>,
        topics: Names,
        /// Of the topics.
        version: i64,
        /// When this began, in milliseconds since 1970.
        timestamp: i64,
    },
    /// What each member is to own in that epoch.
    Assign { assignor: Assignor, spec: Spec, epoch: i32, job: u64 },
    /// The same for a share group.
    AssignShare { spec: share::assignor::Spec, epoch: i32, job: u64 },
    /// The same for a streams group.
    AssignStreams { spec: streams::assignor::Spec, epoch: i32, job: u64 },
}

/// What came of it.
#[derive(Clone, PartialEq, Debug)]
pub struct Computed {
    /// The group that it is for.
    pub group: String,
    pub outcome: Outcome,
    pub waiting: Option<RequestId>,
}

/// The outcome of the task of the same name.
#[derive(Clone, PartialEq, Debug)]
pub enum Outcome {
    /// What each expression matches.
    Match(Vec<(String, Matched)>),
    /// The target of each member.
    Assign {
        epoch: i32,
        job: u64,
        targets: Vec<(Subscriber, Arc<Partitions>)>,
    },
    AssignShare {
        epoch: i32,
        job: u64,
        targets: Vec<(String, Partitions)>,
    },
    AssignStreams {
        epoch: i32,
        job: u64,
        targets: Vec<(streams::assignor::Member, Tasks)>,
    },
}

impl Work {
    /// Computes it.
    #[must_use]
    pub fn run(self) -> Computed {
        let outcome = match self.task {
            Task::Match { expressions, topics, version, timestamp } => {
                let mut topics = topics.read();
                topics.sort();
                let matched = |text: String| {
                    // Written by a broker that reads expressions in another way: it matches nothing here.
                    let expression = Expression::new(&text).ok();
                    let matches = |topic: &&String| expression.as_ref().is_some_and(|it| it.matches(topic));
                    let topics =
                        topics.iter().filter(matches).map(|topic| Cow::Owned(topic.clone())).collect();
                    (text, Matched { topics, version, timestamp })
                };
                Outcome::Match(expressions.into_iter().map(matched).collect())
            }
            Task::Assign { assignor, spec, epoch, job } => {
                let targets = assignor.assign(&spec);
                Outcome::Assign { epoch, job, targets: spec.members.into_iter().zip(targets).collect() }
            }
            Task::AssignShare { spec, epoch, job } => {
                let targets = share::assignor::assign(&spec);
                let ids = spec.members.into_iter().map(|member| member.id);
                Outcome::AssignShare { epoch, job, targets: ids.zip(targets).collect() }
            }
            Task::AssignStreams { spec, epoch, job } => {
                let targets = streams::assignor::assign(&spec);
                Outcome::AssignStreams {
                    epoch,
                    job,
                    targets: spec.members.into_iter().zip(targets).collect(),
                }
            }
        };
        Computed { group: self.group, outcome, waiting: self.waiting }
    }
}
