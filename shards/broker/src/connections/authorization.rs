//! What a client may do. Every API asks here; `metadata::authorizer` decides, and `node::audit` logs and counts.
//!
//! Invariant: nothing is cached, so a changed ACL applies to the next check on this core.

use std::sync::Arc;

use coordinator::topics::TopicFilter;
use metadata::authorizer::{Action, Authorizer, Decision};
use protocol::enums::{AclOperation, ResourceType};

use crate::messages::client::Client;
use crate::node::Node;
use crate::node::audit::Logged;

/// The name of the one resource of its type.
const CLUSTER: &str = "kafka-cluster";

impl Client {
    /// Whether it may do this to the resource of that name.
    #[must_use]
    #[inline]
    pub fn allows(&self, node: &Node, operation: AclOperation, resource: ResourceType, name: &str) -> bool {
        self.check(node, operation, resource, name, Logged::Both)
    }

    /// The same, where a denial is not logged because it only filters a list, or because another check follows.
    #[must_use]
    pub fn allows_quietly(
        &self,
        node: &Node,
        operation: AclOperation,
        resource: ResourceType,
        name: &str,
    ) -> bool {
        self.check(node, operation, resource, name, Logged::Grants)
    }

    /// Whether it may do this to the cluster as a whole.
    #[must_use]
    pub fn allows_cluster(&self, node: &Node, operation: AclOperation) -> bool {
        self.allows(node, operation, ResourceType::Cluster, CLUSTER)
    }

    /// See [`Self::allows_quietly`].
    #[must_use]
    pub fn allows_cluster_quietly(&self, node: &Node, operation: AclOperation) -> bool {
        self.allows_quietly(node, operation, ResourceType::Cluster, CLUSTER)
    }

    /// Whether it may write to at least one topic.
    #[must_use]
    pub fn allows_any_topic_write(&self, node: &Node) -> bool {
        let Some(authorizer) = &node.identity.config.authorizer else { return true };
        let decision = authorizer.decide_any_topic_write(node.acls(), &self.principal, self.address.ip());
        let action = self.action(AclOperation::Write, ResourceType::Topic, "(any)");
        self.audit(node, &action, decision, Logged::Both)
    }

    /// Whether it is denied everything because the ACLs are not loaded yet. Kafka's `AuthorizerNotReadyException` has no error
    /// code of its own, so the response is UNKNOWN_SERVER_ERROR.
    #[must_use]
    pub fn is_too_early(&self, node: &Node) -> bool {
        let authorizer = node.identity.config.authorizer.as_ref();
        !node.are_acls_loaded && authorizer.is_some_and(|it| !it.is_super_user(&self.principal))
    }

    /// The topics that it may describe now, for a job to ask later; `None` without an authorizer.
    #[must_use]
    pub fn describable_topics(&self, node: &Node) -> Option<TopicFilter> {
        node.identity.config.authorizer.as_ref()?;
        let (identity, acls) = (Arc::clone(&node.identity), node.acls().cloned());
        let (principal, address) = (self.principal.to_string(), self.address.ip());
        Some(TopicFilter::new(move |name| {
            let (operation, resource) = (AclOperation::Describe, ResourceType::Topic);
            let action = Action { principal: &principal, address, operation, resource, name };
            identity
                .config
                .authorizer
                .as_ref()
                .is_some_and(|it| it.decide(acls.as_ref(), &action).is_allowed())
        }))
    }

    /// What it may do to the cluster, one bit per operation; nothing for who may not describe it.
    #[must_use]
    pub fn cluster_operations(&self, node: &Node) -> i32 {
        match self.allows_cluster_quietly(node, AclOperation::Describe) {
            true => self.operations(node, ResourceType::Cluster, CLUSTER),
            false => 0,
        }
    }

    /// What it may do to the resource of that name, one bit per operation.
    #[must_use]
    pub fn operations(&self, node: &Node, resource: ResourceType, name: &str) -> i32 {
        let all = metadata::access::operations_of(resource).iter();
        let allowed = all.filter(|operation| self.check(node, **operation, resource, name, Logged::Neither));
        allowed.fold(0, |bits, operation| bits | 1 << operation.code())
    }

    #[inline]
    fn check(
        &self,
        node: &Node,
        operation: AclOperation,
        resource: ResourceType,
        name: &str,
        logged: Logged,
    ) -> bool {
        match &node.identity.config.authorizer {
            None => true,
            Some(authorizer) => self.decide(node, authorizer, (operation, resource, name), logged),
        }
    }

    #[inline(never)]
    fn decide(
        &self,
        node: &Node,
        authorizer: &Authorizer,
        (operation, resource, name): (AclOperation, ResourceType, &str),
        logged: Logged,
    ) -> bool {
        let action = self.action(operation, resource, name);
        self.audit(node, &action, authorizer.decide(node.acls(), &action), logged)
    }

    fn action<'a>(&'a self, operation: AclOperation, resource: ResourceType, name: &'a str) -> Action<'a> {
        Action { principal: &self.principal, address: self.address.ip(), operation, resource, name }
    }

    fn audit(&self, node: &Node, action: &Action<'_>, decision: Decision<'_>, logged: Logged) -> bool {
        let is_allowed = decision.is_allowed();
        node.audit.count(is_allowed);
        let is_logged = match is_allowed {
            true => logged != Logged::Neither && node.loggers.logs_grants(),
            false => logged == Logged::Both,
        };
        if is_logged {
            node.audit.record(action, decision, self.request);
        }
        is_allowed
    }
}
