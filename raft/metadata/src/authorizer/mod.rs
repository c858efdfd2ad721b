//! Kafka's `StandardAuthorizer` (KIP-801): decides one action from the node's settings and the ACLs of an
//! image.
//!
//! The order is Kafka's: super users, whether the ACLs are loaded, a matching DENY, a matching ALLOW, the
//! default. Logging and counting are the caller's job.
//!
//! Invariant: a decision allocates nothing.

mod host;
mod index;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::sync::Arc;

use protocol::enums::{AclOperation, ResourceType};

use crate::access::Acl;
use crate::config::Props;
use crate::config::error::ConfigError;
pub use host::{Host, java_text, parse_address};
pub use index::AclIndex;

/// The only value of `authorizer.class.name` that is implemented.
pub const CLASS: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
pub const SUPER_USERS: &str = "super.users";
pub const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";

/// The authorizer's settings, which are fixed while the node runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authorizer {
    super_users: Vec<String>,
    allows_everyone: bool,
}

/// An operation on a resource that needs authorization.
#[derive(Clone, Copy, Debug)]
pub struct Action<'a> {
    /// `Type:name`.
    pub principal: &'a str,
    pub address: IpAddr,
    pub operation: AclOperation,
    pub resource: ResourceType,
    pub name: &'a str,
}

/// The rule that decided an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision<'a> {
    SuperUser,
    /// The ACLs are not loaded yet.
    NotReady,
    Allow(&'a Arc<Acl>),
    Deny(&'a Arc<Acl>),
    /// No ACL names the resource, and `allow.everyone.if.no.acl.found` is set.
    DefaultAllow,
    DefaultDeny,
}

impl Decision<'_> {
    #[must_use]
    pub fn is_allowed(self) -> bool {
        matches!(self, Self::SuperUser | Self::Allow(_) | Self::DefaultAllow)
    }
}

impl Authorizer {
    /// `None` if `class` is empty. Any other class than [`CLASS`] is rejected by the key table; it never
    /// means "no authorizer".
    ///
    /// # Errors
    /// A super user is not of the form `Type:name`.
    pub fn read(class: &str, props: &Props) -> Result<Option<Self>, ConfigError> {
        if class.is_empty() {
            return Ok(None);
        }
        let users = props.get(SUPER_USERS).into_iter().flat_map(|text| text.split(';'));
        let super_users: Vec<String> =
            users.map(str::trim).filter(|user| !user.is_empty()).map(str::to_owned).collect();
        if let Some(user) = super_users.iter().find(|user| !user.contains(':')) {
            return Err(ConfigError::invalid_config(format!(
                "{SUPER_USERS}: expected principals such as User:admin, separated by semicolons, but got {user}"
            )));
        }
        let allows_everyone =
            props.get(ALLOW_EVERYONE).is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
        Ok(Some(Self { super_users, allows_everyone }))
    }

    #[must_use]
    pub fn is_super_user(&self, principal: &str) -> bool {
        self.super_users.iter().any(|user| user == principal)
    }

    /// `acls` is `None` until the node has loaded the metadata log.
    #[must_use]
    pub fn decide<'a>(&self, acls: Option<&'a AclIndex>, action: &Action<'_>) -> Decision<'a> {
        if self.is_super_user(action.principal) {
            return Decision::SuperUser;
        }
        let Some(acls) = acls else { return Decision::NotReady };
        match acls.find(action) {
            Some(decision) => decision,
            None if self.allows_everyone && !acls.covers(action.resource, action.name) => {
                Decision::DefaultAllow
            }
            None => Decision::DefaultDeny,
        }
    }

    /// Whether the principal may write to at least one topic, existing or not (KIP-679).
    #[must_use]
    pub fn decide_any_topic_write<'a>(
        &self,
        acls: Option<&'a AclIndex>,
        principal: &str,
        address: IpAddr,
    ) -> Decision<'a> {
        // Kafka first authorizes a write to the topic "hardcode", which covers super users and
        // `allow.everyone.if.no.acl.found`.
        let operation = AclOperation::Write;
        let resource = ResourceType::Topic;
        let name = "hardcode";
        let action = Action { principal, address, operation, resource, name };
        match (self.decide(acls, &action), acls) {
            (decision, Some(acls)) if !decision.is_allowed() => {
                acls.find_topic_write(&action).map_or(Decision::DefaultDeny, Decision::Allow)
            }
            (decision, _) => decision,
        }
    }
}
