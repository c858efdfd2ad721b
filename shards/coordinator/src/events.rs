//! The log messages of groups, so that all types use the same words and fields.
//!
//! Heartbeats and offset commits that change no membership log nothing.

use std::collections::BTreeSet;

use protocol::{ErrorCode, Mono};

use crate::log::{EventKind, LogEvent};
use crate::record::Record;

/// The group types, as ListGroups names them.
pub const CLASSIC: &str = "classic";
pub const CONSUMER: &str = "consumer";
pub const SHARE: &str = "share";
pub const STREAMS: &str = "streams";

/// The member that an event is about.
#[derive(Clone, Default, Debug)]
pub struct MemberFields {
    pub id: String,
    pub instance_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
}

/// Why a rebalance starts or a member is removed.
#[derive(Clone, Debug)]
pub struct Cause {
    reason: &'static str,
    member: Option<MemberFields>,
    /// The reason that the client gave in its JoinGroup or LeaveGroup (KIP-800). It may name topics.
    client_reason: Option<String>,
}

pub const JOINED: &str = "member joined";
pub const LEFT: &str = "member left";
pub const AWAY: &str = "static member left and keeps its assignment";
pub const REJOINED: &str = "static member rejoined";
pub const TOPICS_CHANGED: &str = "subscribed topics or their partitions changed";
pub const REMOVED: &str = "member removed by an administrator";
pub const SUBSCRIPTION_CHANGED: &str = "member changed its subscription";
pub const SESSION_TIMEOUT: &str = "no heartbeat within the session timeout";
pub const JOIN_TIMEOUT: &str = "no JoinGroup within the rebalance timeout";
pub const SYNC_TIMEOUT: &str = "no SyncGroup within the rebalance timeout";

impl Cause {
    pub fn new(reason: &'static str) -> Self {
        Self { reason, member: None, client_reason: None }
    }

    pub fn by(reason: &'static str, member: MemberFields) -> Self {
        Self { reason, member: Some(member), client_reason: None }
    }

    pub fn with_client_reason(mut self, reason: Option<&str>) -> Self {
        self.client_reason = reason.filter(|reason| !reason.is_empty()).map(str::to_owned);
        self
    }

    fn add_to(&self, event: LogEvent) -> LogEvent {
        let event = event.with("reason", self.reason);
        let event = match &self.member {
            Some(member) => member.add_to(event),
            None => event,
        };
        match &self.client_reason {
            Some(reason) => event.with_topics("client.reason", reason),
            None => event,
        }
    }
}

impl MemberFields {
    fn add_to(&self, event: LogEvent) -> LogEvent {
        event
            .with("member", &self.id)
            .maybe_with("instance.id", self.instance_id.as_ref())
            .with("client.id", &self.client_id)
            .with("client.host", &self.client_host)
    }
}

fn event(message: &'static str, group: &str) -> LogEvent {
    LogEvent::info(message).with("group", group)
}

/// `epoch` is the generation or the group epoch that the rebalance leads to.
pub fn rebalance_started(group: &str, kind: &'static str, epoch: i32, cause: &Cause) -> LogEvent {
    cause.add_to(
        event("group rebalance started", group)
            .of_kind(EventKind::RebalanceStarted)
            .with("type", kind)
            .with("epoch", epoch),
    )
}

pub fn rebalance_completed(
    group: &str,
    kind: &'static str,
    epoch: i32,
    members_count: usize,
    (began, now): (Mono, Mono),
) -> LogEvent {
    event("group rebalance completed", group)
        .of_kind(EventKind::RebalanceCompleted)
        .with("type", kind)
        .with("epoch", epoch)
        .with("members", members_count)
        .with("ms", now.since(began).as_millis())
}

pub fn member_left(group: &str, cause: &Cause) -> LogEvent {
    cause.add_to(event("member left the group", group))
}

pub fn member_expired(group: &str, cause: &Cause) -> LogEvent {
    cause.add_to(event("group member expired; removing it", group))
}

pub fn member_replaced(group: &str, old_id: &str, cause: &Cause) -> LogEvent {
    cause.add_to(event("static member replaced; fencing its old member id", group).with("old.member", old_id))
}

pub fn member_fenced(group: &str, member: &MemberFields, reason: &str) -> LogEvent {
    member.add_to(event("group member fenced; rejecting its heartbeat", group).with("reason", reason))
}

pub fn group_converted(group: &str, from: &'static str, to: &'static str) -> LogEvent {
    event("group converted to another protocol", group).with("from", from).with("to", to)
}

pub fn upgrade_rejected(group: &str, reason: Option<&String>) -> LogEvent {
    event("cannot upgrade the classic group; rejecting the KIP-848 member", group)
        .maybe_with("reason", reason)
}

pub fn group_deleted(group: &str, offsets_count: usize) -> LogEvent {
    event("group deleted", group).with("offsets", offsets_count)
}

pub fn group_expired(group: &str) -> LogEvent {
    event("empty group expired; deleting it", group)
}

pub fn share_state_failed(group: &str, partitions_count: usize, error: ErrorCode) -> LogEvent {
    LogEvent::warn("share coordinator did not initialize or delete the state of a share group")
        .with("group", group)
        .with("partitions", partitions_count)
        .with("error", error.name())
}

pub fn share_offsets_altered(group: &str, partitions_count: usize) -> LogEvent {
    event("share group offsets altered", group).with("partitions", partitions_count)
}

pub fn share_offsets_deleted(group: &str, topics: &BTreeSet<String>) -> LogEvent {
    let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
    event("share group offsets deleted", group).with_topics("topics", topics.join(","))
}

pub fn streams_group_not_ready(group: &str, reason: &str) -> LogEvent {
    event("streams group is not ready; assigning no tasks", group).with_topics("reason", reason)
}

pub fn streams_shutdown_requested(group: &str, member: &MemberFields) -> LogEvent {
    member.add_to(event("streams group member requested the shutdown of its application", group))
}

/// The log event for expired offsets; `None` if `tombstones` deletes no committed offset.
pub fn offsets_expired(group: &str, tombstones: &[Record]) -> Option<LogEvent> {
    with_offsets(event("committed offsets expired; deleting them", group), tombstones)
}

/// The log event for deleted offsets; `None` if `tombstones` deletes no committed offset.
pub fn offsets_deleted(group: &str, reason: &'static str, tombstones: &[Record]) -> Option<LogEvent> {
    with_offsets(event("committed offsets deleted", group).with("reason", reason), tombstones)
}

fn with_offsets(event: LogEvent, tombstones: &[Record]) -> Option<LogEvent> {
    let mut topics = BTreeSet::new();
    let mut count = 0;
    for record in tombstones {
        if let Record::OffsetCommit(key, _) = record {
            topics.insert(&*key.topic);
            count += 1;
        }
    }
    (count > 0).then(|| event.with("offsets", count).with_topics("topics", Vec::from_iter(topics).join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::Content;

    #[test]
    fn every_field_that_names_a_topic_says_so() {
        let key =
            protocol::group::offset_commit::OffsetCommitKey { topic: "private".into(), ..Default::default() };
        let tombstones = [Record::OffsetCommit(key, None)];
        let cause = Cause::new(JOINED).with_client_reason(Some("assigning private-0 failed"));
        for event in [
            rebalance_started("g", CLASSIC, 1, &cause),
            member_left("g", &cause),
            member_replaced("g", "old", &cause),
            streams_group_not_ready("g", "private is missing"),
            share_offsets_deleted("g", &["private".to_owned()].into()),
            offsets_expired("g", &tombstones).unwrap(),
            offsets_deleted("g", REMOVED, &tombstones).unwrap(),
        ] {
            let naming = event.fields.iter().filter(|field| field.value.contains("private"));
            assert_eq!(Vec::from_iter(naming.map(|field| field.content)), [Content::TopicNames], "{event}");
        }
    }
}
