//! The active controller's log messages: one for each change of a topic, partition, config or broker, with
//! its reason.
//!
//! Messages are derived from the proposed records, so every code path that changes the metadata is covered.
//!
//! Invariants:
//! - A message is emitted when its record is committed. If the controller resigns first, it carries
//!   `committed=unknown`.
//! - Each kind is limited to [`MESSAGES_PER_WINDOW_MAX`] messages a minute. The rest are counted, not
//!   formatted, and one summary follows at the end of the minute.
//! - The value of a password or of an unknown config key is never part of a message.

use std::collections::{BTreeMap, VecDeque};

use protocol::logging::{Counter, Window};
use protocol::{BrokerEpoch, BrokerId, Mono, Offset, PartitionIndex};

use super::Effect;
use super::api::{Caller, Request};
use crate::cluster::{Broker, BrokerChange};
use crate::config::keys;
use crate::image::Image;
use crate::records::{Record, Resource, ResourceKind};
use crate::topics::{LeaderRecovery, Partition, PartitionChange};

const MESSAGES_PER_WINDOW_MAX: u64 = 500;
/// Limits the log messages about new brokers, because any client of the controller listener can register
/// made-up broker ids. A real broker is also logged when it is unfenced.
const NEW_BROKERS_PER_WINDOW_MAX: u64 = 6;
const NEW_BROKER: &str = "registered new broker";
const WINDOW_MS: i64 = 60_000;
/// Longer text from a client is truncated.
const TEXT_CHARS_MAX: usize = 256;

type Fields = Vec<(&'static str, String)>;

/// A log message at level INFO.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEvent {
    /// What happened, without the values.
    pub message: &'static str,
    /// The ids and the reason, by name.
    pub fields: Fields,
}

/// Why records are proposed.
#[derive(Clone, Copy)]
pub(super) struct Cause<'a> {
    pub(super) reason: &'static str,
    /// The broker whose request or session timeout caused the records.
    pub(super) broker: Option<BrokerId>,
    /// Set for a client's request.
    pub(super) client: Option<&'a Caller<'a>>,
}

impl<'a> Cause<'a> {
    pub(super) fn new(reason: &'static str) -> Self {
        Self { reason, broker: None, client: None }
    }

    pub(super) fn of_broker(reason: &'static str, id: BrokerId) -> Self {
        Self { broker: Some(id), ..Self::new(reason) }
    }

    /// `state` is the image before the request's records.
    pub(super) fn of_request(request: Request<'_>, caller: &'a Caller<'a>, state: &Image) -> Self {
        let broker = |id| state.brokers.get(&BrokerId(id));
        let (reason, id) = match request {
            Request::BrokerRegistration(r) => match broker(r.broker_id) {
                None => ("first registration", r.broker_id),
                Some(old) if old.incarnation == r.incarnation_id => ("registration repeated", r.broker_id),
                Some(old) if old.epoch.0 == r.previous_broker_epoch => {
                    ("restart after a clean shutdown", r.broker_id)
                }
                Some(_) => ("restart after an unclean shutdown", r.broker_id),
            },
            Request::BrokerHeartbeat(r) => {
                let has_failed =
                    |old: &Broker| old.log_dirs.iter().any(|dir| r.offline_log_dirs.contains(dir));
                let reason = if r.want_shut_down {
                    "controlled shutdown"
                } else if r.want_fence {
                    "broker requested fencing"
                } else if broker(r.broker_id).is_some_and(|old| has_failed(old)) {
                    "log directory failed"
                } else {
                    "broker is ready"
                };
                (reason, r.broker_id)
            }
            Request::AlterPartition(r) => ("AlterPartition from the leader", r.broker_id),
            Request::AssignReplicasToDirs(r) => ("replica changed its log directory", r.broker_id),
            _ => return Self { client: Some(caller), ..Self::new(request.key().name()) },
        };
        Self::of_broker(reason, BrokerId(id))
    }
}

/// The counts of one kind of message.
#[derive(Default)]
struct Counts {
    total: Counter,
    /// The reason of the last suppressed message.
    reason: &'static str,
}

/// Messages that wait for their commit, and the rate limits.
#[derive(Default)]
pub(super) struct EventLog {
    /// Each message with the offset of its record.
    pending: VecDeque<(Offset, LogEvent)>,
    windows: BTreeMap<&'static str, Window<Counts>>,
}

impl EventLog {
    pub(super) fn on_committed(&mut self, end: Offset, effects: &mut Vec<Effect>) {
        while let Some((_, event)) = self.pending.pop_front_if(|(offset, _)| *offset < end) {
            effects.push(Effect::Log(event));
        }
    }

    /// Emits the pending messages with `committed=unknown`. The next controller commits or truncates their
    /// records, and logs neither outcome.
    pub(super) fn on_resigned(mut self, effects: &mut Vec<Effect>) {
        for (_, mut event) in self.pending.drain(..) {
            event.fields.push(("committed", "unknown".to_owned()));
            effects.push(Effect::Log(event));
        }
        self.tick(Mono::NEVER, effects);
    }

    /// When the next summary is due.
    pub(super) fn deadline(&self) -> Mono {
        let overrun = self.windows.values().filter(|window| window.counts.total.suppressed > 0);
        overrun.map(Window::end).min().unwrap_or(Mono::NEVER)
    }

    /// Closes the windows that have ended.
    pub(super) fn tick(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        for (message, window) in self.windows.extract_if(.., |_, window| window.end() <= now) {
            if window.counts.total.suppressed > 0 {
                let fields = vec![
                    ("event", message.to_owned()),
                    ("suppressed", window.counts.total.suppressed.to_string()),
                    ("reason", window.counts.reason.to_owned()),
                ];
                effects.push(Effect::Log(LogEvent { message: "suppressed controller log messages", fields }));
            }
        }
    }
}

/// Describes the records of one proposal.
pub(super) struct Describer<'a> {
    pub(super) log: &'a mut EventLog,
    pub(super) now: Mono,
    pub(super) cause: Cause<'a>,
    pub(super) records: &'a [Record],
    /// The offset of the first record.
    pub(super) base: Offset,
}

impl Describer<'_> {
    /// Queues the messages of `records[at]`. `state` holds all records before it.
    pub(super) fn describe(&mut self, at: usize, state: &Image) {
        let records = self.records;
        match &records[at] {
            Record::Topic { name, id } => self.push(at, "created topic", || {
                let mut fields = vec![("topic", name.to_string()), ("topic.id", id.to_string())];
                fields.extend(new_partitions(&records[at + 1..]));
                fields
            }),
            Record::Partition { topic, index, .. } => {
                let follows =
                    |before: &Record| matches!(before, Record::Partition { topic: id, .. } if id == topic);
                if index.0 > 0
                    && !records[..at].last().is_some_and(follows)
                    && let Some(topic) = state.topic(*topic)
                {
                    self.push(at, "created partitions", || {
                        let mut fields = vec![("topic", topic.name.to_string())];
                        fields.extend([("topic.id", topic.id.to_string()), ("from", index.to_string())]);
                        fields.extend(new_partitions(&records[at..]));
                        fields
                    });
                }
            }
            Record::RemoveTopic { id } => {
                let Some(topic) = state.topic(*id) else { return };
                self.push(at, "deleted topic", || {
                    let count = topic.partitions.len().to_string();
                    vec![
                        ("topic", topic.name.to_string()),
                        ("topic.id", id.to_string()),
                        ("partitions", count),
                    ]
                });
            }
            Record::Config { resource, key, value } => {
                let message = if value.is_some() { "set config" } else { "deleted config" };
                self.push(at, message, || config(resource, key, value.as_deref()));
            }
            Record::ClientQuota { entity, key, value } => {
                let message = if value.is_some() { "set client quota" } else { "deleted client quota" };
                self.push(at, message, || {
                    let part = |(kind, name): &(String, Option<String>)| {
                        format!("{kind}={}", name.as_deref().unwrap_or("<default>"))
                    };
                    let parts: Vec<String> = entity.parts().iter().map(part).collect();
                    let mut fields = vec![("entity", truncated(&parts.join(","))), ("key", truncated(key))];
                    fields.extend(value.map(|value| ("value", value.to_string())));
                    fields
                });
            }
            Record::FeatureLevel { name, level } => self.push(at, "changed feature level", || {
                let from = state.features.level(name).to_string();
                vec![("feature", truncated(name)), ("from", from), ("to", level.to_string())]
            }),
            Record::PartitionChange(change) => self.describe_partition(at, change, state),
            Record::RegisterBroker(broker) => {
                let message =
                    if state.brokers.contains_key(&broker.id) { "registered broker" } else { NEW_BROKER };
                self.push(at, message, || {
                    let listeners =
                        broker.endpoints.iter().map(|e| format!("{}://{}:{}", e.listener, e.host, e.port));
                    let mut fields = broker_fields(broker.id, broker.epoch, records);
                    fields.push(("incarnation", broker.incarnation.to_string()));
                    fields.push(("listeners", truncated(&listeners.collect::<Vec<_>>().join(","))));
                    fields
                });
            }
            Record::UnregisterBroker { id, epoch } => {
                self.push(at, "unregistered broker", || broker_fields(*id, *epoch, records));
            }
            Record::BrokerChange(change) => {
                let message = match **change {
                    BrokerChange { fenced: Some(true), .. } => "fenced broker",
                    BrokerChange { fenced: Some(false), .. } => "unfenced broker",
                    BrokerChange { in_controlled_shutdown: Some(true), .. } => {
                        "broker began controlled shutdown"
                    }
                    BrokerChange { log_dirs: Some(_), .. } => "took a broker's log directory offline",
                    _ => return,
                };
                self.push(at, message, || broker_fields(change.id, change.epoch, records));
            }
            _ => {}
        }
    }

    fn describe_partition(&mut self, at: usize, change: &PartitionChange, state: &Image) {
        // In a single-broker cluster every partition loses and regains its leader at each restart. The log
        // message about the broker has the partition count, so the partitions are not logged individually.
        if state.brokers.len() == 1 && self.cause.broker.is_some() {
            return;
        }
        let Some(topic) = state.topic(change.topic) else { return };
        let Some(before) = topic.partitions.get(&change.partition) else { return };
        let fields = |own: fn(&Partition, &Partition) -> Fields| {
            move || {
                let after = before.merge(change);
                partition_fields(&topic.name, change.partition, own(before, &after), &after)
            }
        };
        if let Some(message) = reassignment_step(before, change) {
            self.push(at, message, fields(replica_fields));
        }
        if change.leader.is_some_and(|leader| leader != before.leader) {
            self.push(at, "partition leader changed", fields(election_fields));
        } else if change.isr.as_ref().is_some_and(|isr| *isr != before.isr) {
            let own = |before: &Partition, after: &Partition| {
                let mut fields = vec![("previous.isr", ids(&before.isr))];
                fields
                    .extend(before.is_reverted_uncleanly(after).then(|| ("election", "unclean".to_owned())));
                fields
            };
            self.push(at, "partition ISR changed", fields(own));
        }
    }

    fn push(&mut self, at: usize, message: &'static str, fields: impl FnOnce() -> Fields) {
        let Cause { reason, broker, client } = self.cause;
        let counts = self.log.windows.entry(message).or_default().open(self.now, WINDOW_MS);
        let count_max =
            if message == NEW_BROKER { NEW_BROKERS_PER_WINDOW_MAX } else { MESSAGES_PER_WINDOW_MAX };
        if !counts.total.admit(count_max) {
            counts.reason = reason;
            return;
        }
        let mut fields = fields();
        fields.push(("reason", reason.to_owned()));
        if let Some(id) = broker.filter(|_| fields[0].0 != "broker") {
            fields.push(("broker", id.to_string()));
        }
        if let Some(client) = client.filter(|client| !client.is_own) {
            fields.extend([
                ("principal", truncated(client.principal)),
                ("client.id", truncated(client.client_id)),
            ]);
        }
        self.log.pending.push_back((self.base.plus(at as i64), LogEvent { message, fields }));
    }
}

/// The partition count and replication factor from the next consecutive PartitionRecords of one topic.
fn new_partitions(records: &[Record]) -> [(&'static str, String); 2] {
    let partitions = records.iter().skip_while(|record| !matches!(record, Record::Partition { .. }));
    let mut first = None;
    let run = partitions.take_while(|record| match record {
        Record::Partition { topic, partition, .. } => {
            first.get_or_insert((*topic, partition.replicas.len())).0 == *topic
        }
        _ => false,
    });
    let count = run.count();
    let replicas_count = first.map_or(0, |(_, count)| count);
    [("partitions", count.to_string()), ("replication.factor", replicas_count.to_string())]
}

fn config(resource: &Resource, key: &str, value: Option<&str>) -> Fields {
    let (kind, definition) = match resource.kind {
        ResourceKind::TOPIC => ("topic", keys::TOPIC.get(key)),
        ResourceKind::BROKER => ("broker", keys::broker_key(key)),
        ResourceKind::GROUP => ("group", keys::GROUP.get(key)),
        ResourceKind::CLIENT_METRICS => ("subscription", keys::CLIENT_METRICS.get(key)),
        _ => ("resource", None),
    };
    let name = if resource.name.is_empty() { "<default>" } else { &resource.name };
    let is_public = definition.is_some_and(|key| !key.is_secret());
    let mut fields = vec![(kind, truncated(name)), ("key", truncated(key))];
    fields.extend(value.map(|value| ("value", truncated(if is_public { value } else { "[hidden]" }))));
    fields
}

fn broker_fields(id: BrokerId, epoch: BrokerEpoch, records: &[Record]) -> Fields {
    let count = records.iter().filter(|record| matches!(record, Record::PartitionChange(_))).count();
    vec![("broker", id.to_string()), ("epoch", epoch.to_string()), ("partitions", count.to_string())]
}

fn reassignment_step(before: &Partition, change: &PartitionChange) -> Option<&'static str> {
    if change.replicas.is_none() && change.adding.is_none() && change.removing.is_none() {
        return None;
    }
    let after = before.merge(change);
    let without_added = before.replicas.iter().filter(|id| !before.adding.contains(id));
    Some(if after.is_reassigning() {
        "started partition reassignment"
    } else if before.is_reassigning() && without_added.eq(&after.replicas) {
        "cancelled partition reassignment"
    } else {
        "completed partition reassignment"
    })
}

fn replica_fields(before: &Partition, after: &Partition) -> Fields {
    let mut fields = vec![("replicas", ids(&after.replicas)), ("previous.replicas", ids(&before.replicas))];
    if after.is_reassigning() {
        fields.extend([("adding", ids(&after.adding)), ("removing", ids(&after.removing))]);
    }
    fields
}

fn election_fields(before: &Partition, after: &Partition) -> Fields {
    let election = match after.leader {
        _ if before.is_reverted_uncleanly(after) => "unclean",
        BrokerId::NONE => "none",
        leader if before.elr.contains(&leader) => "elr",
        leader if before.isr.contains(&leader) => "clean",
        // This election is clean too: the AlterPartition that completes a reassignment adds the new leader to
        // the ISR.
        leader
            if before.has_leader()
                && (before.adding.contains(&leader)
                    || (before.removing.contains(&before.leader)
                        && !before.adding.contains(&before.leader)))
                && after.recovery == LeaderRecovery::Recovered =>
        {
            "clean"
        }
        _ => "unclean",
    };
    vec![
        ("previous.leader", before.leader.to_string()),
        ("previous.isr", ids(&before.isr)),
        ("election", election.to_owned()),
    ]
}

fn partition_fields(topic: &str, index: PartitionIndex, own: Fields, after: &Partition) -> Fields {
    let mut fields = vec![
        ("partition", format!("{topic}-{index}")),
        ("leader", after.leader.to_string()),
        ("leader.epoch", after.leader_epoch.to_string()),
        ("isr", ids(&after.isr)),
    ];
    fields.extend((!after.elr.is_empty()).then(|| ("elr", ids(&after.elr))));
    fields.extend(own);
    fields
}

fn ids(list: &[BrokerId]) -> String {
    list.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

fn truncated(text: &str) -> String {
    match text.char_indices().nth(TEXT_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
