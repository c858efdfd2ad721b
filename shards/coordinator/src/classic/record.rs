//! Converts between a classic group and its GroupMetadata record.

use protocol::Timestamp;
use protocol::client::join_group::JoinGroupRequestProtocol;
use protocol::group::group_metadata::{GroupMetadataKey, GroupMetadataValue, MemberMetadata};

use super::{Group, Member, State};
use crate::record::Record;

impl Group {
    pub(super) fn record(&self, name: &str) -> Record {
        Record::GroupMetadata(GroupMetadataKey { group: name.to_owned().into() }, Some(self.value()))
    }

    /// Only the metadata of the selected protocol is stored.
    fn value(&self) -> GroupMetadataValue<'static> {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let members = self.members.iter().map(|(id, member)| MemberMetadata {
            member_id: id.clone().into(),
            group_instance_id: member.instance_id.clone().map(Into::into),
            client_id: member.client_id.clone().into(),
            client_host: member.client_host.clone().into(),
            rebalance_timeout: member.rebalance_timeout_ms,
            session_timeout: member.session_timeout_ms,
            subscription: member.metadata_for(protocol).to_vec().into(),
            assignment: member.assignment.clone().into(),
        });
        GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default().into(),
            generation: self.generation,
            protocol: self.protocol.clone().map(Into::into),
            leader: self.leader.clone().map(Into::into),
            current_state_timestamp: self.since.0,
            members: members.collect(),
        }
    }

    /// Builds a group from its record. A record with members but no leader comes from a downgrade and loads
    /// as PreparingRebalance; Kafka loads it as Stable.
    pub(super) fn from_value(mut value: GroupMetadataValue<'static>) -> Self {
        let protocol_type = String::from(value.protocol_type);
        let protocol: Option<String> = value.protocol.map(Into::into);
        if protocol.is_none() {
            // The record predates the first generation. Its members' protocols are unknown, so no new member
            // could join them.
            value.members.clear();
            value.leader = None;
        }
        let state = match value.leader {
            _ if value.members.is_empty() => State::Empty,
            Some(_) => State::Stable,
            None => State::PreparingRebalance,
        };
        let mut group = Self {
            state,
            since: Timestamp(value.current_state_timestamp),
            generation: value.generation,
            leader: value.leader.map(Into::into),
            protocol_type: (!protocol_type.is_empty()).then(|| protocol_type.clone()),
            ..Self::default()
        };
        for member in value.members {
            let supported = JoinGroupRequestProtocol {
                name: protocol.clone().unwrap_or_default().into(),
                metadata: member.subscription,
            };
            // Records of Kafka 0.10 and earlier have no rebalance timeout.
            let rebalance_timeout_ms = if member.rebalance_timeout == -1 {
                member.session_timeout
            } else {
                member.rebalance_timeout
            };
            let loaded = Member {
                instance_id: member.group_instance_id.map(Into::into),
                client_id: member.client_id.into(),
                client_host: member.client_host.into(),
                rebalance_timeout_ms,
                session_timeout_ms: member.session_timeout,
                protocols: vec![supported],
                assignment: member.assignment.into_owned(),
                ..Member::default()
            };
            group.add(member.member_id.into(), &protocol_type, loaded);
        }
        group.protocol = protocol;
        group.subscribed_topics = group.read_subscribed_topics();
        group
    }
}
