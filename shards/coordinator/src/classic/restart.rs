//! The JoinGroups of static members that restart together. The group is written once for all of them.

use std::iter::Peekable;

use protocol::client::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};

use super::{Group, State, act, new_member_id};
use crate::checks;
use crate::groups::{self, Groups, World};
use crate::messages::{Client, Output, Request, RequestId};

/// Handles the leading requests that replace static members of one stable group, and cannot change its
/// protocol.
pub(crate) fn restart_members(
    groups: &mut Groups,
    world: &World<'_>,
    requests: &mut Peekable<impl Iterator<Item = (RequestId, Client, Request)>>,
    out: &mut Vec<Output>,
) {
    let Some((.., Request::Join(first))) = requests.peek() else { return };
    let name = first.group_id.to_string();
    let held = groups.held.get(&*name).filter(|held| !held.needs_resume);
    let Some(groups::Group::Classic(group)) = held.and_then(|held| held.group.as_ref()) else { return };
    if group.state != State::Stable || !group.members.values().all(|it| group.is_preferred(&it.protocols)) {
        return;
    }
    let mut rng = groups.rng.clone();
    act(groups, world, &name, out, |group, step| {
        let is_restart = |group: &Group, (_, client, request): &(RequestId, Client, Request)| {
            matches!(request, Request::Join(join) if join.group_id == name && group.is_restart(join))
                && checks::validation_error(client.version, world.settings, request).is_none()
        };
        while let Some((id, client, Request::Join(join))) = requests.next_if(|it| is_restart(group, it)) {
            let member_id = new_member_id(&mut rng, &client.id, join.group_instance_id.as_deref());
            group.join(id, &client, join, member_id, step);
        }
    });
    groups.rng = rng;
    groups.rearm(&name);
}

impl Group {
    /// Whether the first of these protocols is the group's.
    fn is_preferred(&self, protocols: &[JoinGroupRequestProtocol<'_>]) -> bool {
        protocols.first().is_some_and(|first| self.protocol.as_deref() == Some(&*first.name))
    }

    fn is_restart(&self, join: &JoinGroupRequest<'_>) -> bool {
        join.member_id.is_empty()
            && join.group_instance_id.as_deref().is_some_and(|id| self.static_members.contains_key(id))
            && self.is_preferred(&join.protocols)
    }
}
