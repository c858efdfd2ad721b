//! Drains and restores a broker in the background, as `corelog cluster drain` and `restore` do.
//!
//! The original replica order is saved as by those commands: in the cluster, and in a file, which is in this
//! node's log directory.
//!
//! Invariants:
//! - a broker is `drained` only while current metadata shows that it leads nothing, whatever its task
//!   reported;
//! - the node runs one drain or restore at a time, across all users;
//! - all users share the tasks, so each gets only the messages whose topics that user may describe.

use crate::access::lock;
use crate::api::field::{self, Field, missing};
use crate::api::maintenance::{DrainBroker, Maintenance, MaintenanceList, MaintenanceState, RestoreBroker};
use crate::call::{Call, Failure};
use crate::kafka::context::{Context, Topics};
use crate::kafka::page::counted;
use crate::kafka::warnings::Warnings;
use kafka_client::calendar;
use kafka_client::drain::{self, Report, file_name};
use kafka_client::health::brokers::Registry;
use protocol::enums::AclOperation;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const TIME_MAX: Duration = Duration::from_mins(1);
const MESSAGES_COUNT_MAX: usize = 50;

/// The last task of each broker.
static TASKS: Mutex<BTreeMap<i32, Task>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Action {
    #[default]
    Drain,
    Restore,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    Running,
    #[default]
    Done,
    Failed,
}

#[derive(Clone, Debug, Default)]
struct Task {
    action: Action,
    stage: Stage,
    total: usize,
    remaining: usize,
    messages: Vec<String>,
    started_ms: Option<i64>,
    /// The topics of the user who started it, which an error may name.
    topics: Arc<Topics>,
    /// The task could not update the cluster's record.
    is_unrecorded: bool,
}

/// What a broker leads now.
#[derive(Clone, Copy, Debug)]
struct Leadership {
    /// In the topics that the user may describe.
    count: usize,
    /// Why the broker may lead more.
    doubt: Option<&'static str>,
}

pub fn list(context: &mut Context<'_>) -> Result<MaintenanceList, Failure> {
    let registry = context.brokers()?.registry;
    authorize(&registry, AclOperation::Describe)?;
    // Copied first, so that a task that ends meanwhile is not compared with an older state of the cluster.
    let tasks = lock(&TASKS).clone();
    let drained = drained(context, registry.brokers.keys().copied())?;
    let topics = if drained.is_empty() { context.topics()? } else { context.current_topics()? };
    let mut rows = Vec::new();
    for &broker in registry.brokers.keys() {
        let is_drained = drained.contains(&broker);
        let own = tasks.get(&broker).filter(|task| !task.is_superseded(is_drained));
        // The default stands for a drain that this process did not run.
        let Some(task) = own.cloned().or_else(|| is_drained.then(Task::default)) else { continue };
        let leadership = Leadership::read(context, broker, &topics, is_drained)?;
        rows.push(task.row(broker, &drained, leadership, &topics));
    }
    Ok(MaintenanceList { brokers: rows })
}

pub fn drain(call: &Call, context: &mut Context<'_>) -> Result<Maintenance, Failure> {
    let request: DrainBroker = field::read(&call.body);
    let (broker, registry) = broker(request.broker, context)?;
    request.confirm.confirm("broker's id", &broker.to_string())?;
    if !registry.is_unfenced(broker) {
        return Err(Failure::not_found(format!("No broker {broker} is running in this cluster.")));
    }
    start(context, broker, Action::Drain)
}

pub fn restore(call: &Call, context: &mut Context<'_>) -> Result<Maintenance, Failure> {
    let request: RestoreBroker = field::read(&call.body);
    let (broker, _) = broker(request.broker, context)?;
    if drained(context, [broker])?.is_empty() {
        return Err(Failure::conflict(format!(
            "No drain of broker {broker} was found on this node or in the cluster."
        )));
    }
    start(context, broker, Action::Restore)
}

pub fn drained(
    context: &mut Context<'_>,
    brokers: impl IntoIterator<Item = i32>,
) -> Result<BTreeSet<i32>, Failure> {
    let dir = context.access.user.home.data_dir.clone();
    Ok(drain::drained_brokers(context.cluster(), brokers, &dir)?)
}

/// Parses the broker id and checks for Alter on the cluster. The brokers authorize each request too, but only
/// after the drain file has been written.
fn broker(id: Field<i32>, context: &mut Context<'_>) -> Result<(i32, Registry), Failure> {
    let broker = id.within("broker", 0..=i32::MAX)?.ok_or_else(|| missing("broker"))?;
    let registry = Registry::load(context.cluster())?;
    authorize(&registry, AclOperation::Alter).map(|()| (broker, registry))
}

fn authorize(registry: &Registry, operation: AclOperation) -> Result<(), Failure> {
    if registry.allows(operation) {
        return Ok(());
    }
    Err(Failure::denied(format!("Broker maintenance needs the {operation:?} operation on the cluster.")))
}

fn start(context: &mut Context<'_>, broker: i32, action: Action) -> Result<Maintenance, Failure> {
    let topics = context.topics()?;
    let leadership = Leadership::read(context, broker, &topics, false)?;
    let mut cluster = context.cluster().fork(&[]);
    cluster.set_timeout(TIME_MAX / 2);
    let file = context.access.user.home.data_dir.join(file_name(broker)).to_string_lossy().into_owned();
    let mut tasks = lock(&TASKS);
    if let Some((other, _)) = tasks.iter().find(|(_, task)| task.stage == Stage::Running) {
        return Err(Failure::conflict(format!(
            "Broker {other} is being drained or restored. Wait until that has ended."
        )));
    }
    let thread = std::thread::Builder::new().name("console-drain".to_owned()).spawn(move || {
        let update = |change: &dyn Fn(&mut Task)| lock(&TASKS).get_mut(&broker).into_iter().for_each(change);
        let mut progress = |remaining| update(&|task| task.set_remaining(remaining));
        let run = if action == Action::Drain { drain::drain } else { drain::restore };
        let result =
            run(&mut cluster, broker, &file, Instant::now() + TIME_MAX, &mut progress).map_err(Failure::from);
        update(&|task| task.finish(&result));
    });
    thread
        .map_err(|error| Failure::unavailable(format!("The console could not start a thread: {error}.")))?;
    let started_ms = Some(calendar::now());
    let task = Task { action, stage: Stage::Running, started_ms, topics, ..Task::default() };
    let drained = BTreeSet::from_iter((action == Action::Restore).then_some(broker));
    let response = task.row(broker, &drained, leadership, &task.topics);
    tasks.insert(broker, task);
    Ok(response)
}

impl Leadership {
    /// Looks for a doubt only if the broker `is_drained`, since that takes further requests.
    fn read(
        context: &mut Context<'_>,
        broker: i32,
        topics: &Topics,
        is_drained: bool,
    ) -> Result<Self, Failure> {
        let count = topics.partitions().filter(|(_, partition)| partition.leader == broker).count();
        if !is_drained || count > 0 {
            return Ok(Self { count, doubt: None });
        }
        let brokers = context.brokers()?;
        let dirs = context.log_dirs(&brokers)?;
        // DescribeLogDirs ignores the ACLs of topics.
        let listed = topics.partitions().filter(|(topic, it)| dirs.log(broker, topic, it.index).is_some());
        let doubt = match dirs.brokers.get(&broker) {
            _ if !context.is_current(&dirs, &mut Warnings::default())? => {
                Some("no active controller responds")
            }
            // It is fenced.
            None => None,
            Some(Err(_)) => Some("it does not list its replicas"),
            Some(Ok(_)) => (dirs.log_count(broker) > listed.count())
                .then_some("it has replicas of topics that were just deleted, or that you may not describe"),
        };
        Ok(Self { count, doubt })
    }
}

impl Task {
    /// Whether the broker has since been drained or restored from elsewhere.
    fn is_superseded(&self, is_drained: bool) -> bool {
        match (self.action, self.stage) {
            (_, Stage::Running) => false,
            (Action::Restore, Stage::Done) => is_drained && !self.is_unrecorded,
            // The drain may have failed before it saved anything.
            (Action::Drain, Stage::Failed) if self.total == 0 => false,
            _ => !is_drained,
        }
    }

    fn set_remaining(&mut self, remaining: usize) {
        self.total = self.total.max(remaining);
        self.remaining = remaining;
    }

    fn finish(&mut self, result: &Result<Report, Failure>) {
        let Ok(report) = result else {
            self.stage = Stage::Failed;
            self.messages.extend(result.as_ref().err().map(|failure| failure.message.clone()));
            let doubt = "Some leaders may have moved, or may still move. Run it again to finish it.";
            self.messages.extend((self.total > 0).then(|| doubt.to_owned()));
            return;
        };
        self.set_remaining(report.remaining_count);
        self.stage = if report.is_complete { Stage::Done } else { Stage::Failed };
        self.messages = report.lines.iter().take(MESSAGES_COUNT_MAX).cloned().collect();
        if report.lines.len() > MESSAGES_COUNT_MAX {
            self.messages
                .push(format!("{} more lines are not shown.", report.lines.len() - MESSAGES_COUNT_MAX));
        }
        self.is_unrecorded = report.warning.is_some();
        self.messages.extend(report.warning.clone());
    }

    /// Whether a message names a topic that is not `visible`, alone or as `TOPIC-PARTITION`.
    fn reveals(&self, message: &str, visible: &Topics) -> bool {
        let words = message.split(|c: char| !c.is_ascii_alphanumeric() && !"._-/".contains(c));
        words.filter(|word| !word.contains('/')).map(|word| word.trim_end_matches('.')).any(|word| {
            let of_partition = word.rsplit_once('-').filter(|(_, index)| index.parse::<u32>().is_ok());
            let topics = [of_partition.map(|(topic, _)| topic), self.topics.get(word).map(|_| word)];
            topics.into_iter().flatten().any(|topic| visible.get(topic).is_none())
        })
    }

    /// The lines about the present, which follow the messages of a task that has succeeded.
    fn status(&self, broker: i32, drained: &BTreeSet<i32>, leadership: Leadership) -> Vec<String> {
        let partitions = counted(leadership.count, "partition");
        match (self.action, self.stage, leadership) {
            (_, Stage::Running | Stage::Failed, _) => Vec::new(),
            (Action::Restore, ..) => {
                let others = drained.iter().filter(|id| **id != broker);
                let lines = others.map(|id| format!("Broker {id} stays last until it is restored too."));
                lines.chain([format!("Broker {broker} leads {partitions}.")]).collect()
            }
            (_, _, Leadership { count: 1.., .. }) => {
                vec![format!("Broker {broker} still leads {partitions}. Drain it again before you stop it.")]
            }
            (_, _, Leadership { doubt: Some(doubt), .. }) => {
                vec![format!("Broker {broker} may still lead partitions: {doubt}.")]
            }
            _ => Vec::from_iter(self.started_ms.map(|_| format!("Broker {broker} leads nothing."))),
        }
    }

    fn row(
        &self,
        broker: i32,
        drained: &BTreeSet<i32>,
        leadership: Leadership,
        visible: &Topics,
    ) -> Maintenance {
        let (hidden, shown): (Vec<_>, Vec<_>) =
            self.messages.iter().partition(|it| self.reveals(it, visible));
        let state = match (self.action, self.stage) {
            (Action::Drain, Stage::Running) => MaintenanceState::Draining,
            (Action::Drain, Stage::Done) if leadership.count > 0 => MaintenanceState::Leading,
            (Action::Drain, Stage::Done) if leadership.doubt.is_some() => MaintenanceState::Unconfirmed,
            (Action::Drain, Stage::Done) => MaintenanceState::Drained,
            (Action::Drain, Stage::Failed) => MaintenanceState::DrainFailed,
            (Action::Restore, Stage::Running) => MaintenanceState::Restoring,
            (Action::Restore, Stage::Done) => MaintenanceState::Restored,
            (Action::Restore, Stage::Failed) => MaintenanceState::RestoreFailed,
        };
        let messages = shown.iter().map(|line| format!("{line:.1000}"));
        Maintenance {
            broker,
            state,
            total: self.total,
            remaining: self.remaining,
            messages: messages.chain(self.status(broker, drained, leadership)).collect(),
            hidden_messages: hidden.len(),
            started_ms: self.started_ms,
            restorable: drained.contains(&broker),
            leader_count: leadership.count,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_client::cluster::Topic;

    fn topics(names: &[&str]) -> Topics {
        let topic = |name: &&str| Topic {
            name: (*name).to_owned(),
            id: protocol::Uuid::ZERO,
            error_code: 0,
            is_internal: false,
            partitions: Vec::new(),
        };
        Topics(names.iter().map(topic).collect())
    }

    #[test]
    fn a_message_is_hidden_if_any_of_its_words_names_a_hidden_topic() {
        let task = Task { topics: topics(&["open", "open-1", "pay.eu"]).into(), ..Task::default() };
        for (message, expected) in [
            ("open-0 stays with broker 1: it has no other replica.", false),
            ("2 partitions are noted in /data/node-1/drained-1.json, for corelog cluster restore.", false),
            ("Broker 1 has not caught up with open-0, pay.eu-12.", true),
            ("open-1-0 was reassigned meanwhile, and stays as it is.", true),
            ("created-since-0 stays with broker 1: it has no other replica.", true),
            ("Not authorized to access topics: [pay.eu]", true),
        ] {
            assert_eq!(task.reveals(message, &topics(&["open"])), expected, "{message}");
        }
    }
}
