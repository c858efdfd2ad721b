//! The identity and the quota usage of a connection's client.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::Arc;

use protocol::Mono;
use protocol::wire::Str;

use crate::messages::client::{ANONYMOUS, Client, Traffic};
use crate::messages::ids::{ListenerId, PartitionKey};
use crate::messages::moves::Affinity;
use crate::messages::partition::Transactional;
use crate::messages::quota::QuotaKind;
use crate::messages::usage::Access;
use crate::node::Node;

/// Truncates names in log messages, since a client can send one of 32 KiB.
const LOGGED_CHARS_MAX: usize = 100;

impl Client {
    /// An unauthenticated client.
    #[must_use]
    pub fn new(listener: ListenerId, address: SocketAddr) -> Self {
        Self {
            principal: Cow::Borrowed(ANONYMOUS),
            address,
            listener,
            id: String::new(),
            software: (String::new(), String::new()),
            transaction: None,
            request: None,
            throttled_ms: 0,
            throttled_by: None,
            traffic: Traffic::default(),
            is_follower: false,
            needs_admission: false,
            is_token_authenticated: false,
            writable_topics: protocol::Set::default(),
            writable_generation: 0,
            share_tag: None,
            share_session: Default::default(),
            fetch_session: 0,
            window: None,
            was_fetch_emptied: false,
            affinity: Affinity::default(),
            usage: None,
        }
    }

    /// Must be called before a request has any effect on the partition (`messages/usage.rs`).
    #[inline]
    pub fn record_use(&self, key: PartitionKey, access: Access) {
        if let Some(usage) = &self.usage {
            usage.record(key, access);
        }
    }

    /// Whether a request of this API is a follower's fetch.
    #[must_use]
    pub fn replicates(&self, key: protocol::ApiKey) -> bool {
        self.is_follower && key == protocol::ApiKey::Fetch
    }

    /// Whether it is a follower that may keep several fetches in flight.
    #[must_use]
    pub fn is_pipelining(&self) -> bool {
        self.window.as_ref().is_some_and(|window| window.is_open())
    }

    /// Stores the client id of a request header.
    #[inline]
    pub fn set_id(&mut self, id: Option<Str<'_>>) {
        let id = id.map_or(&[][..], Str::as_bytes);
        if self.id.as_bytes() != id {
            self.id.clear();
            self.id.push_str(&String::from_utf8_lossy(id));
        }
    }

    /// Returns the transactional id of a Produce, reusing the previous allocation if it is unchanged.
    pub fn transaction(&mut self, id: Str<'_>, version: i16) -> Arc<Transactional> {
        let known = self.transaction.take();
        let known = known.filter(|last| last.id.as_bytes() == id.as_bytes() && last.version == version);
        let known = known.unwrap_or_else(|| {
            Arc::new(Transactional { id: id.to_lossy().into_owned(), version, partitions: Vec::new() })
        });
        Arc::clone(self.transaction.insert(known))
    }

    /// The throttle time for the next response.
    #[must_use]
    pub fn throttle_ms(&self) -> i32 {
        self.throttled_ms
    }

    /// Records quota usage and updates the throttle time. Returns whether the client is over its quota.
    pub fn charge(&mut self, node: &mut Node, kind: QuotaKind, now: Mono, amount: f64) -> bool {
        if !node.quotas.are_set(kind) {
            return false;
        }
        let wait_ms = self.record_usage(node, kind, now, amount);
        if wait_ms > self.throttled_ms {
            self.throttled_ms = wait_ms;
            self.throttled_by = Some(kind);
        }
        wait_ms > 0
    }

    /// Records quota usage and returns the throttle time in milliseconds, without applying it.
    pub fn record_usage(&self, node: &mut Node, kind: QuotaKind, now: Mono, amount: f64) -> i32 {
        node.quotas.charge(&node.image, kind, (self.user(), &self.id), now, amount)
    }

    /// The largest amount that the client can use at once without being throttled.
    #[must_use]
    pub fn burst_max(&self, node: &mut Node, kind: QuotaKind) -> f64 {
        node.quotas.burst_max(&node.image, kind, (self.user(), &self.id))
    }

    /// The principal's name without its type.
    pub(super) fn user(&self) -> &str {
        self.principal.split_once(':').map_or(&*self.principal, |(_, name)| name)
    }

    /// The log fields that identify the client.
    #[must_use]
    pub fn fields(&self) -> Vec<(&'static str, String)> {
        let cut = |name: &str| name.chars().take(LOGGED_CHARS_MAX).collect::<String>();
        let (name, version) = &self.software;
        vec![
            ("client", self.address.to_string()),
            ("id", cut(&self.id)),
            ("software", format!("{} {}", cut(name), cut(version))),
        ]
    }
}
