//! What a client may do. Every API asks here; `metadata::authorizer` decides, and `node::audit` logs and counts.
//!
//! Invariant: a changed ACL applies to the next check on this core. Only a connection's grants to write to topics are cached,
//! and only for one `Node::acl_generation`.

use std::sync::Arc;

use coordinator::topics::TopicFilter;
use metadata::authorizer::{Action, Authorizer, Decision};
use protocol::enums::{AclOperation, ResourceType};

use crate::messages::client::{ANONYMOUS, Client};
use crate::node::audit::Logged;
use crate::node::{Node, TopicEntry};

/// The name of the one resource of its type.
const CLUSTER: &str = "kafka-cluster";
/// A connection caches so many topics; further ones are checked each time.
const WRITABLE_TOPICS_COUNT_MAX: usize = 896;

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

    /// Whether it may write to a topic that exists.
    #[must_use]
    #[inline]
    pub fn allows_write(&mut self, node: &Node, topic: &TopicEntry) -> bool {
        node.identity.config.authorizer.is_none() || self.decide_write(node, topic)
    }

    /// Whether it may send requests about delegation tokens: it has authenticated, and not with a token.
    #[must_use]
    pub fn may_request_tokens(&self, node: &Node) -> bool {
        !self.is_token_authenticated
            && (self.principal != ANONYMOUS || node.listener(self.listener).protocol.has_sasl())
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
        let allows = self.detached_authorizer(node);
        Some(TopicFilter::new(move |name| allows(AclOperation::Describe, ResourceType::Topic, name)))
    }

    /// What it may do now, for a job to ask later. These checks are neither logged nor counted.
    pub fn detached_authorizer(
        &self,
        node: &Node,
    ) -> impl Fn(AclOperation, ResourceType, &str) -> bool + Send + Sync + use<> {
        let (identity, acls) = (Arc::clone(&node.identity), node.acls().cloned());
        let (principal, address) = (self.principal.to_string(), self.address.ip());
        move |operation, resource, name: &str| {
            let action = Action { principal: &principal, address, operation, resource, name };
            identity
                .config
                .authorizer
                .as_ref()
                .is_none_or(|it| it.decide(acls.as_ref(), &action).is_allowed())
        }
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

    #[inline(never)]
    fn decide_write(&mut self, node: &Node, topic: &TopicEntry) -> bool {
        if self.writable_generation != node.acl_generation {
            self.writable_topics.clear();
            self.writable_generation = node.acl_generation;
        } else if self.writable_topics.contains(&topic.id) && !node.loggers.logs_grants() {
            node.audit.count(true);
            return true;
        }
        let is_allowed = self.allows(node, AclOperation::Write, ResourceType::Topic, &topic.name);
        if is_allowed && self.writable_topics.len() < WRITABLE_TOPICS_COUNT_MAX {
            self.writable_topics.insert(topic.id);
        }
        is_allowed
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
