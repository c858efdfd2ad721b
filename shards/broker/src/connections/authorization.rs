//! The authorization checks of all APIs. `metadata::authorizer` decides, and `node::audit` logs and counts.
//!
//! Invariant: a changed ACL applies to the next check on this core. Only a connection's grants to write to
//! topics are cached, and only for one `Node::acl_generation`.

use std::sync::Arc;

use coordinator::topics::TopicFilter;
use metadata::authorizer::{AclIndex, Action, Authorizer, Decision};
use protocol::enums::{AclOperation, ResourceType};

use crate::messages::client::{ANONYMOUS, Client};
use crate::node::audit::{Audit, Logged};
use crate::node::loggers::Loggers;
use crate::node::snapshot::Snapshot;
use crate::node::{Node, TopicEntry};

/// The name of the cluster resource.
const CLUSTER: &str = "kafka-cluster";
/// The most topics that a connection caches. Further ones are checked on every request.
const WRITABLE_TOPICS_COUNT_MAX: usize = 896;

/// What a check reads, and where it is audited: a node, or a snapshot of one.
pub trait Authority {
    fn authorizer(&self) -> Option<&Authorizer>;
    /// `None` until they are loaded.
    fn acls(&self) -> Option<&AclIndex>;
    fn audit(&self) -> &Audit;
    fn loggers(&self) -> &Loggers;
}

impl Authority for Node {
    #[inline]
    fn authorizer(&self) -> Option<&Authorizer> {
        self.identity.config.authorizer.as_ref()
    }

    fn acls(&self) -> Option<&AclIndex> {
        self.are_acls_loaded.then_some(&self.image.acl_index)
    }

    fn audit(&self) -> &Audit {
        &self.audit
    }

    fn loggers(&self) -> &Loggers {
        &self.loggers
    }
}

impl Authority for Snapshot {
    #[inline]
    fn authorizer(&self) -> Option<&Authorizer> {
        self.identity.config.authorizer.as_ref()
    }

    fn acls(&self) -> Option<&AclIndex> {
        self.are_acls_loaded.then_some(&self.image.acl_index)
    }

    fn audit(&self) -> &Audit {
        &self.audit
    }

    fn loggers(&self) -> &Loggers {
        &self.loggers
    }
}

impl Client {
    /// A copy for a job, without the state that belongs to the connection.
    #[must_use]
    pub fn detached(&self) -> Self {
        Self { window: None, usage: None, transaction: None, ..self.clone() }
    }

    /// Whether the client is authorized for the operation on the named resource.
    #[must_use]
    #[inline]
    pub fn allows(
        &self,
        node: &impl Authority,
        operation: AclOperation,
        resource: ResourceType,
        name: &str,
    ) -> bool {
        self.check(node, operation, resource, name, Logged::Both)
    }

    /// Like [`Self::allows`], but does not log a denial. For checks that filter a list or have a fallback.
    #[must_use]
    pub fn allows_quietly(
        &self,
        node: &impl Authority,
        operation: AclOperation,
        resource: ResourceType,
        name: &str,
    ) -> bool {
        self.check(node, operation, resource, name, Logged::Grants)
    }

    /// Whether the client is authorized for the operation on the cluster.
    #[must_use]
    pub fn allows_cluster(&self, node: &impl Authority, operation: AclOperation) -> bool {
        self.allows(node, operation, ResourceType::Cluster, CLUSTER)
    }

    /// See [`Self::allows_quietly`].
    #[must_use]
    pub fn allows_cluster_quietly(&self, node: &impl Authority, operation: AclOperation) -> bool {
        self.allows_quietly(node, operation, ResourceType::Cluster, CLUSTER)
    }

    /// Whether the client has Write on an existing topic.
    #[must_use]
    #[inline]
    pub fn allows_write(&mut self, node: &Node, topic: &TopicEntry) -> bool {
        node.identity.config.authorizer.is_none() || self.decide_write(node, topic)
    }

    /// Whether the client may use the delegation token APIs: it has authenticated, and not with a token.
    #[must_use]
    pub fn may_request_tokens(&self, node: &Node) -> bool {
        !self.is_token_authenticated
            && (self.principal != ANONYMOUS || node.listener(self.listener).protocol.has_sasl())
    }

    /// Whether the client has Write on at least one topic.
    #[must_use]
    pub fn allows_any_topic_write(&self, node: &Node) -> bool {
        let Some(authorizer) = &node.identity.config.authorizer else { return true };
        let decision = authorizer.decide_any_topic_write(node.acls(), &self.principal, self.address.ip());
        let action = self.action(AclOperation::Write, ResourceType::Topic, "(any)");
        self.audit(node, &action, decision, Logged::Both)
    }

    /// Whether the client is denied everything because the ACLs are not loaded yet. Kafka's
    /// `AuthorizerNotReadyException` has no error code of its own, so the response is UNKNOWN_SERVER_ERROR.
    #[must_use]
    pub fn is_too_early(&self, node: &impl Authority) -> bool {
        node.acls().is_none() && node.authorizer().is_some_and(|it| !it.is_super_user(&self.principal))
    }

    /// A snapshot of the client's Describe rights on topics, for use in a job; `None` without an authorizer.
    #[must_use]
    pub fn describable_topics(&self, node: &Node) -> Option<TopicFilter> {
        node.identity.config.authorizer.as_ref()?;
        let allows = self.detached_authorizer(node);
        Some(TopicFilter::new(move |name| allows(AclOperation::Describe, ResourceType::Topic, name)))
    }

    /// A snapshot of the client's rights, for use in a job. Its checks are neither logged nor counted.
    pub fn detached_authorizer(
        &self,
        node: &Node,
    ) -> impl Fn(AclOperation, ResourceType, &str) -> bool + Send + Sync + use<> {
        let identity = Arc::clone(&node.identity);
        let acls = node.acls().cloned();
        let principal = self.principal.to_string();
        let address = self.address.ip();
        move |operation, resource, name: &str| {
            let action = Action { principal: &principal, address, operation, resource, name };
            identity
                .config
                .authorizer
                .as_ref()
                .is_none_or(|it| it.decide(acls.as_ref(), &action).is_allowed())
        }
    }

    /// The authorized operations on the cluster as a bit field; 0 if the client lacks Describe.
    #[must_use]
    pub fn cluster_operations(&self, node: &impl Authority) -> i32 {
        match self.allows_cluster_quietly(node, AclOperation::Describe) {
            true => self.operations(node, ResourceType::Cluster, CLUSTER),
            false => 0,
        }
    }

    /// The authorized operations on the named resource as a bit field.
    #[must_use]
    pub fn operations(&self, node: &impl Authority, resource: ResourceType, name: &str) -> i32 {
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
        node: &impl Authority,
        operation: AclOperation,
        resource: ResourceType,
        name: &str,
        logged: Logged,
    ) -> bool {
        match node.authorizer() {
            None => true,
            Some(authorizer) => self.decide(node, authorizer, (operation, resource, name), logged),
        }
    }

    #[inline(never)]
    fn decide(
        &self,
        node: &impl Authority,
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

    fn audit(
        &self,
        node: &impl Authority,
        action: &Action<'_>,
        decision: Decision<'_>,
        logged: Logged,
    ) -> bool {
        let is_allowed = decision.is_allowed();
        node.audit().count(is_allowed);
        let is_logged = match is_allowed {
            true => logged != Logged::Neither && node.loggers().logs_grants(),
            false => logged == Logged::Both,
        };
        if is_logged {
            node.audit().record(action, decision, self.request);
        }
        is_allowed
    }
}
