//! Online migration (KIP-848). A classic group is upgraded when a KIP-848 member joins, and downgraded when
//! the last one leaves, as far as `group.consumer.migration.policy` allows.
//!
//! Members keep their ids and partitions. Pending requests to the old group get REBALANCE_IN_PROGRESS.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use protocol::ErrorCode;
use protocol::client::consumer_protocol_subscription::TopicPartition as Owned;
use protocol::client::join_group::JoinGroupRequestProtocol;
use protocol::group::consumer_group_member_metadata::{ClassicMemberMetadata, ClassicProtocol};
use protocol::group::group_metadata::{GroupMetadataKey, GroupMetadataValue, MemberMetadata};

use super::assignor::Partitions;
use super::group::Group;
use super::member::{self, Current, MemberInfo};
use super::subscription::Hashes;
use super::{Rejection, embedded, heartbeat, membership};
use crate::classic;
use crate::events::{self, CLASSIC, CONSUMER, Cause};
use crate::groups::{self, Groups, World};
use crate::messages::Output;
use crate::modern::Due;
use crate::record::Record;
use crate::settings::{Migration, Settings};
use crate::topics::{Topic, Topics};

/// The changes that convert a classic or simple group to a KIP-848 group.
pub struct Upgrade {
    records: Vec<Record>,
    /// Member ids and session timeouts.
    members: Vec<(String, i32)>,
    /// The classic group had partitions left to assign or to revoke, which the new group must do.
    pub is_rebalancing: bool,
}

/// Checks that a KIP-848 member may join the existing group, and plans the conversion.
pub fn plan_upgrade(
    groups: &Groups,
    world: &World<'_>,
    name: &str,
    instance: Option<&str>,
    id: &str,
) -> Result<Upgrade, Rejection> {
    let tombstone = Record::GroupMetadata(GroupMetadataKey { group: Cow::Owned(name.to_owned()) }, None);
    let group = match groups.group(name) {
        Some(groups::Group::Classic(group)) if !group.members.is_empty() => group,
        // Kafka writes a tombstone for an empty group even if it has no record.
        _ if groups.held.contains_key(name) => {
            return Ok(Upgrade { records: vec![tombstone], members: Vec::new(), is_rebalancing: false });
        }
        _ => return Ok(Upgrade { records: Vec::new(), members: Vec::new(), is_rebalancing: false }),
    };
    let reject = |why: &str| {
        let message = format!("Cannot upgrade classic group {name} to consumer group because {why}.");
        Err(Rejection::new(ErrorCode::GroupIdNotFound, message))
    };
    let max = usize::try_from(world.settings.consumer_members_count_max).unwrap_or(0);
    if !matches!(world.settings.consumer_migration, Migration::Upgrade | Migration::Both) {
        return reject("online upgrade is disabled");
    }
    if group.protocol_type.as_deref() != Some("consumer") {
        return reject("the group does not use the consumer embedded protocol");
    }
    if group.members.len() > max {
        return reject("the group size exceeds the consumer group maximum size");
    }
    let is_known =
        group.members.contains_key(id) || instance.is_some_and(|id| group.static_members.contains_key(id));
    heartbeat::check_capacity(group.members.len(), is_known, world.settings)?;
    if let Some((member, instance)) = group.members.get(id).zip(instance)
        && member.instance_id.as_deref() != Some(instance)
    {
        return Err(Rejection::other_instance(instance, id));
    }

    let mut infos = Vec::new();
    let mut targets = Vec::new();
    let mut claims = Vec::new();
    for (id, member) in &group.members {
        let target = match target(&member.assignment, world.topics) {
            Ok(target) => target,
            Err(Unusable::Malformed) => return reject("the embedded consumer protocol is malformed"),
            Err(Unusable::HasUserData) => {
                return reject(
                    "an unsupported custom assignor is in use. Please refer to the documentation or switch to a default \
                     assignor before re-attempting the upgrade",
                );
            }
        };
        let Some((info, claim)) = info(member, group.protocol.as_deref()) else {
            return reject("the embedded consumer protocol is malformed");
        };
        claims.push((targets.len(), claim));
        infos.push((id, info));
        targets.push((id, target));
    }
    // Kafka cannot load a group in which two members have the same partition in one epoch.
    let mut assigned = BTreeSet::new();
    let mut is_settled = group.state == classic::State::Stable;
    for (_, target) in &mut targets {
        target.retain(|topic, indexes| {
            let count = indexes.len();
            indexes.retain(|index| assigned.insert((*topic, *index)));
            is_settled &= indexes.len() == count;
            !indexes.is_empty()
        });
    }
    // A member owns the partitions from its JoinGroup until it gets an assignment. A cooperative member also
    // owns those that it must revoke, which are only reassigned in the next generation. A member that has
    // missed a generation also names partitions that others have by now.
    let mut taken = assigned.clone();
    claims.sort_by_key(|(_, claim)| Reverse(claim.generation));
    for (member, claim) in claims {
        for owned in claim.owned {
            let Some(topic) = world.topics.named(&owned.topic) else { continue };
            let existing = owned.partitions.into_iter().filter(|index| (0..topic.partitions).contains(index));
            for index in existing.filter(|index| taken.insert((topic.id, *index))) {
                targets[member].1.entry(topic.id).or_default().insert(index);
            }
        }
    }

    let generation = group.generation;
    let mut records = vec![tombstone];
    records.extend(infos.iter().map(|(id, info)| member::info_record(name, id, Some(info.clone()))));
    let mut upgraded = Group::default();
    for record in &records[1..] {
        upgraded.apply(record.clone());
    }
    let is_assigned =
        |topic: &Topic| (0..topic.partitions).all(|index| assigned.contains(&(topic.id, index)));
    let mut wanted = upgraded.subscribed_topics().filter_map(|name| world.topics.named(name));
    let is_rebalancing = !is_settled || !wanted.all(|topic| is_assigned(&topic));
    let hash = Hashes::default().of(upgraded.subscribed_topics(), world.topics);
    records.push(member::epoch_record(name, Some((generation, hash))));
    records.extend(targets.iter().map(|(id, target)| member::target_record(name, id, Some(target))));
    records.push(member::assignment_record(name, Some((generation, 0))));
    records.extend(targets.iter().map(|(id, target)| {
        let with_epochs =
            |partitions: &BTreeSet<i32>| partitions.iter().map(|index| (*index, generation)).collect();
        let current = Current {
            epoch: generation,
            previous_epoch: generation,
            assigned: target.iter().map(|(topic, partitions)| (*topic, with_epochs(partitions))).collect(),
            ..Current::JOINING
        };
        member::current_record(name, id, Some(&current))
    }));
    let members = group.members.iter().map(|(id, member)| (id.clone(), member.session_timeout_ms)).collect();
    Ok(Upgrade { records, members, is_rebalancing })
}

impl Upgrade {
    pub fn carry_out(self, groups: &mut Groups, world: &World<'_>, name: &str, out: &mut Vec<Output>) {
        if let Some(groups::Group::Classic(group)) = groups.group_mut(name) {
            group.reject_waiting(ErrorCode::RebalanceInProgress, out);
        }
        if !self.members.is_empty() {
            groups.log(events::group_converted(name, CLASSIC, CONSUMER));
        }
        for record in self.records {
            groups.put(record);
        }
        for (id, session_timeout_ms) in self.members {
            let end = world.now.mono.after_ms(i64::from(session_timeout_ms));
            membership::group_mut(groups, name).timers.set(Due::Session(id), end);
        }
    }
}

/// Why a classic assignment cannot be converted.
enum Unusable {
    Malformed,
    /// A custom assignor has stored user data, which no server-side assignor can interpret.
    HasUserData,
}

fn target(assignment: &[u8], topics: &dyn Topics) -> Result<Partitions, Unusable> {
    if assignment.is_empty() {
        return Ok(Partitions::new());
    }
    let assignment = embedded::assignment(assignment).ok_or(Unusable::Malformed)?;
    if assignment.user_data.is_some_and(|data| !data.is_empty()) {
        return Err(Unusable::HasUserData);
    }
    let topic = |topic: protocol::client::consumer_protocol_assignment::TopicPartition<'static>| {
        // The topic may have been created again with fewer partitions (KAFKA-21649).
        let known = topics.named(&topic.topic)?;
        let existing = topic.partitions.into_iter().filter(|index| (0..known.partitions).contains(index));
        Some((known.id, BTreeSet::from_iter(existing)))
    };
    Ok(assignment.assigned_partitions.into_iter().filter_map(topic).collect())
}

/// The partitions that a member says it owns, and as of which generation.
struct Claim {
    owned: Vec<Owned<'static>>,
    generation: i32,
}

/// A classic member's metadata and owned partitions, from its JoinGroup.
fn info(member: &classic::Member, protocol: Option<&str>) -> Option<(MemberInfo, Claim)> {
    // The member's SyncGroup names the selected protocol, and is compared with its first (KAFKA-21719). In a
    // rebalance the group may have selected none yet, or one that a new member lacks (KAFKA-21467).
    let mut classic = classic_metadata(member.session_timeout_ms, &member.protocols);
    classic.supported_protocols.sort_by_key(|known| protocol != Some(&*known.name));
    let subscription = embedded::subscription(&classic.supported_protocols.first()?.metadata)?;
    let info = MemberInfo {
        instance_id: member.instance_id.clone().map(Cow::Owned),
        rack_id: subscription.rack_id.filter(|rack| !rack.is_empty()),
        client_id: Cow::Owned(member.client_id.clone()),
        client_host: Cow::Owned(member.client_host.clone()),
        subscribed_topic_names: member::in_order(subscription.topics),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        classic_member_metadata: Some(classic),
        ..member::empty_info()
    };
    Some((info, Claim { owned: subscription.owned_partitions, generation: subscription.generation_id }))
}

pub fn classic_metadata(
    session_timeout_ms: i32,
    protocols: &[JoinGroupRequestProtocol<'static>],
) -> ClassicMemberMetadata<'static> {
    let protocol = |protocol: &JoinGroupRequestProtocol<'static>| ClassicProtocol {
        name: protocol.name.clone(),
        metadata: protocol.metadata.clone(),
    };
    ClassicMemberMetadata {
        session_timeout_ms,
        supported_protocols: protocols.iter().map(protocol).collect(),
    }
}

/// Whether to downgrade after `gone` leave and `joining_count` classic members join: only classic members
/// remain, and the settings allow it.
pub fn may_downgrade(
    group: &Group,
    gone: &BTreeSet<String>,
    joining_count: usize,
    settings: &Settings,
) -> bool {
    let is_classic =
        |id: &&String| group.member(id).is_some_and(|info| info.classic_member_metadata.is_some());
    // `gone` may include ids that only have orphaned records.
    let staying = group.members().len() - gone.iter().filter(|id| group.member(id).is_some()).count();
    let count = staying + joining_count;
    group.classic_members_count() - gone.iter().filter(is_classic).count() == staying
        && count > 0
        && !group.has_failed_downgrade
        && count <= usize::try_from(settings.members_count_max).unwrap_or(0)
        && matches!(settings.consumer_migration, Migration::Downgrade | Migration::Both)
}

/// Converts the remaining members to a classic group in that generation, which rebalances if a cause is
/// given.
pub fn downgrade(
    groups: &mut Groups,
    world: &World<'_>,
    name: &str,
    gone: &BTreeSet<String>,
    generation: i32,
    rebalance: Option<&Cause>,
    out: &mut Vec<Output>,
) {
    let group = membership::group(groups, name);
    let mut records = group.tombstones(name);
    records.push(classic_record(group, world, name, gone, generation, rebalance.is_some()));
    for record in records {
        groups.put(record);
    }
    groups.log(events::group_converted(name, CONSUMER, CLASSIC));
    groups.write(Vec::new(), out);
    classic::loaded(groups, world, name, rebalance, out);
}

fn classic_record(
    group: &Group,
    world: &World<'_>,
    name: &str,
    gone: &BTreeSet<String>,
    generation: i32,
    rebalances: bool,
) -> Record {
    let staying = || group.members().iter().filter(|(id, _)| !gone.contains(*id));
    let protocols =
        |info: &'_ MemberInfo| info.classic_member_metadata.clone().unwrap_or_default().supported_protocols;
    // Each member votes for its first protocol that all members support.
    let mut known = BTreeMap::<Cow<'static, str>, usize>::new();
    for protocol in staying().flat_map(|(_, info)| protocols(info)) {
        *known.entry(protocol.name).or_default() += 1;
    }
    let count = staying().count();
    let mut votes = BTreeMap::<Cow<'static, str>, usize>::new();
    for (_, info) in staying() {
        if let Some(vote) =
            protocols(info).into_iter().find(|protocol| known.get(&protocol.name) == Some(&count))
        {
            *votes.entry(vote.name).or_default() += 1;
        }
    }
    let protocol = votes.into_iter().max_by_key(|(_, votes)| *votes).map(|(protocol, _)| protocol);
    let member = |(id, info): (&String, &std::sync::Arc<MemberInfo>)| {
        let subscribed = protocols(info).into_iter().find(|known| Some(&known.name) == protocol.as_ref());
        let subscription = subscribed.map_or_default(|protocol| protocol.metadata);
        let version = embedded::version(&subscription).unwrap_or(0);
        // The next generation assigns the rest of the member's target.
        let mut owned = Partitions::new();
        for (topic, index) in group.current(id).owned() {
            owned.entry(topic).or_default().insert(index);
        }
        MemberMetadata {
            member_id: Cow::Owned(id.clone()),
            group_instance_id: info.instance_id.clone(),
            client_id: info.client_id.clone(),
            client_host: info.client_host.clone(),
            rebalance_timeout: info.rebalance_timeout_ms,
            session_timeout: info
                .classic_member_metadata
                .as_ref()
                .map_or(0, |classic| classic.session_timeout_ms),
            subscription,
            assignment: Cow::Owned(embedded::write_assignment(version, &owned, world.topics)),
        }
    };
    let members: Vec<_> = staying().map(member).collect();
    Record::GroupMetadata(
        GroupMetadataKey { group: Cow::Owned(name.to_owned()) },
        Some(GroupMetadataValue {
            protocol_type: Cow::Borrowed("consumer"),
            generation,
            protocol,
            // A record without a leader makes the group rebalance, even after a restart.
            leader: members.first().filter(|_| !rebalances).map(|member| member.member_id.clone()),
            current_state_timestamp: world.now.wall.0,
            members,
        }),
    )
}
