//! Computations of a group that may take longer than a turn: a large target assignment, a regular expression
//! over all topics.
//!
//! A job owns its inputs and runs on a worker thread. The coordinator checks that the result is still valid.

use std::borrow::Cow;
use std::sync::Arc;

use protocol::group::consumer_group_regular_expression::ConsumerGroupRegularExpressionValue;

use crate::consumer::assignor::{Assignor, Partitions, Spec, Subscriber};
use crate::consumer::expression::Expression;
use crate::messages::RequestId;
use crate::streams::tasks::Tasks;
use crate::topics::Names;
use crate::{share, streams};

/// The topics that an expression matches, as a record value.
pub type Matched = ConsumerGroupRegularExpressionValue<'static>;

#[derive(Clone, PartialEq, Debug)]
pub struct Work {
    pub group: String,
    pub task: Task,
    /// The heartbeat that waits for the result.
    pub waiting: Option<RequestId>,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Task {
    /// Which of these topics each of these regular expressions matches.
    Match {
        expressions: Vec<String>,
        topics: Names,
        /// The version of the topic metadata.
        version: i64,
        /// When the regex resolution started, in milliseconds since 1970.
        timestamp: i64,
    },
    /// Computes a consumer group's target assignment for that epoch.
    Assign { assignor: Assignor, spec: Spec, epoch: i32, job: u64 },
    /// Computes a share group's target assignment.
    AssignShare { spec: share::assignor::Spec, epoch: i32, job: u64 },
    /// Computes a streams group's target assignment.
    AssignStreams { spec: streams::assignor::Spec, epoch: i32, job: u64 },
}

/// The result of a [`Work`].
#[derive(Clone, PartialEq, Debug)]
pub struct Computed {
    pub group: String,
    pub outcome: Outcome,
    pub waiting: Option<RequestId>,
}

/// The outcome of the task of the same name.
#[derive(Clone, PartialEq, Debug)]
pub enum Outcome {
    /// The topics that each expression matches.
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
    #[must_use]
    pub fn run(self) -> Computed {
        let outcome = match self.task {
            Task::Match { expressions, topics, version, timestamp } => {
                let mut topics = topics.read();
                topics.sort();
                let matched = |text: String| {
                    // An expression stored by a broker with another regex syntax may not compile, and then
                    // matches nothing.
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
