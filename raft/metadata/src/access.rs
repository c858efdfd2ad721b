//! ACLs, SCRAM credentials, delegation tokens and client quota entities, as stored in the metadata image.
//!
//! The authorizer and the broker's quota code enforce them.

use crate::image::Image;
use protocol::Timestamp;
use protocol::enums::{AclOperation, ResourceType};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

/// One ACL. Enum fields hold their wire codes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// `ResourceType`.
    pub resource_type: i8,
    /// The resource's name or prefix.
    pub resource_name: String,
    /// `PatternType`: 3 literal, 4 prefixed.
    pub pattern_type: i8,
    /// `Type:name`.
    pub principal: String,
    /// A host, `*`, or from metadata.version 4.4-IV1 a CIDR range.
    pub host: String,
    /// `AclOperation`.
    pub operation: i8,
    /// `AclPermissionType`: 2 deny, 3 allow.
    pub permission: i8,
}

/// The ACL filter of a request. `None` and the ANY code match everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AclFilter<'a> {
    /// `ResourceType`; 1 any.
    pub resource_type: i8,
    /// The resource's name; what it matches depends on the pattern type.
    pub resource_name: Option<&'a str>,
    /// `PatternType`: 1 ANY, 2 MATCH (every ACL that applies to the name).
    pub pattern_type: i8,
    /// `Type:name`.
    pub principal: Option<&'a str>,
    pub host: Option<&'a str>,
    /// `AclOperation`; 1 any.
    pub operation: i8,
    /// `AclPermissionType`; 1 any.
    pub permission: i8,
}

/// "Unknown" in each of the enums.
const UNKNOWN: i8 = 0;
/// "Any" in each of the enums.
const ANY: i8 = 1;
/// The pattern type that stands for all entries that apply to a name.
const MATCH: i8 = 2;
/// The pattern type of an entry for one name.
const LITERAL: i8 = 3;

/// Whether no enum code of an ACL or filter is UNKNOWN. Kafka closes the connection if a request has such a
/// code.
#[must_use]
pub fn are_known(numbers: [i8; 4]) -> bool {
    numbers.iter().all(|number| *number != UNKNOWN)
}

/// The operations that are checked on a type of resource.
#[must_use]
pub fn operations_of(resource: ResourceType) -> &'static [AclOperation] {
    use AclOperation::{
        Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs,
        DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
    };
    match resource {
        ResourceType::Topic => &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::Cluster => {
            &[Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite]
        }
        ResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::TransactionalId => &[Write, Describe, TwoPhaseCommit],
        ResourceType::DelegationToken => &[Describe],
        ResourceType::User => &[CreateTokens, DescribeTokens],
        ResourceType::Unknown | ResourceType::Any => &[],
    }
}

impl AclFilter<'_> {
    #[must_use]
    pub fn matches(&self, acl: &Acl) -> bool {
        let same = |wanted: i8, found: i8| wanted == ANY || wanted == found;
        let equal = |wanted: Option<&str>, found: &str| wanted.is_none_or(|w| w == found);
        same(self.resource_type, acl.resource_type)
            && (self.pattern_type == MATCH || same(self.pattern_type, acl.pattern_type))
            && self.resource_name.is_none_or(|name| self.names(name, acl))
            && equal(self.principal, &acl.principal)
            && equal(self.host, &acl.host)
            && same(self.operation, acl.operation)
            && same(self.permission, acl.permission)
    }

    fn names(&self, name: &str, acl: &Acl) -> bool {
        if self.pattern_type != MATCH {
            name == acl.resource_name
        } else if acl.pattern_type == LITERAL {
            name == acl.resource_name || acl.resource_name == "*"
        } else {
            name.starts_with(&acl.resource_name)
        }
    }
}

/// A user's SCRAM credential for one mechanism.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub salt: Vec<u8>,
    /// Verifies the client's proof.
    pub stored_key: Vec<u8>,
    /// Computes the server's signature.
    pub server_key: Vec<u8>,
    /// Rounds of the key derivation.
    pub iterations: i32,
}

impl std::fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ScramCredential").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}

/// Identifies a SCRAM credential; orders as snapshots list them, mechanism first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScramKey {
    /// 1 SCRAM-SHA-256, 2 SCRAM-SHA-512.
    pub mechanism: i8,
    pub user: String,
}

/// A delegation token, without its secret, which is derived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegationToken {
    /// `Type:name`.
    pub owner: String,
    /// `Type:name`.
    pub requester: String,
    /// Each `Type:name`.
    pub renewers: Vec<String>,
    pub issued: Timestamp,
    /// The latest expiry time that a renewal can set.
    pub max: Timestamp,
    /// The token expires at this time unless it is renewed.
    pub expires: Timestamp,
    /// A random token id.
    pub id: String,
}

impl DelegationToken {
    #[must_use]
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expires.min(self.max) < now
    }

    /// The owner, the requester and the renewers.
    pub fn principals(&self) -> impl Iterator<Item = &str> {
        [&self.owner, &self.requester].into_iter().chain(&self.renewers).map(String::as_str)
    }
}

/// A client quota entity: entity types with their names, `None` for the default, sorted by type.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct QuotaEntity(Vec<(String, Option<String>)>);

impl QuotaEntity {
    /// Accepts pairs in any order. If a type is repeated, the last value wins, as in Kafka.
    #[must_use]
    pub fn new(parts: impl IntoIterator<Item = (String, Option<String>)>) -> Self {
        let sorted: std::collections::BTreeMap<_, _> = parts.into_iter().collect();
        Self(sorted.into_iter().collect())
    }

    /// The types with their names, sorted by type.
    #[must_use]
    pub fn parts(&self) -> &[(String, Option<String>)] {
        &self.0
    }

    /// The name under a type: `None` if the type is absent, `Some(None)` for its default.
    #[must_use]
    pub fn get(&self, entity_type: &str) -> Option<Option<&str>> {
        self.0.iter().find(|(t, _)| t == entity_type).map(|(_, name)| name.as_deref())
    }
}

/// Identifies the clients that share a quota: a user, a client id, or both. An unused part is empty.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Debug)]
pub struct QuotaKey {
    /// The principal's name without its type.
    pub user: Arc<str>,
    pub client_id: Arc<str>,
}

/// Returns the quota that applies to a client, if any, and the key under which it is shared. Precedence is
/// user with client id, then user, then client id. A name takes precedence over the default.
#[must_use]
pub fn quota_of(image: &Image, key: &str, user: &str, client_id: &str) -> Option<(QuotaKey, f64)> {
    let one = |name: &str| Some(Some(name.to_owned()));
    let any = Some(None);
    let candidates = [
        (one(user), one(client_id)),
        (one(user), any.clone()),
        (one(user), None),
        (any.clone(), one(client_id)),
        (any.clone(), any.clone()),
        (any.clone(), None),
        (None, one(client_id)),
        (None, any),
    ];
    // Client id quotas do not apply to an empty client id.
    let candidates =
        candidates.into_iter().filter(|(_, of_client)| of_client.is_none() || !client_id.is_empty());
    candidates.into_iter().find_map(|(of_user, of_client)| {
        let payer = QuotaKey {
            user: bounded_name(if of_user.is_some() { user } else { "" }),
            client_id: bounded_name(if of_client.is_some() { client_id } else { "" }),
        };
        let parts = [("user", of_user), ("client-id", of_client)];
        let parts = parts.into_iter().filter_map(|(part, name)| Some((part.to_owned(), name?)));
        Some((payer, *image.quotas.get(&QuotaEntity::new(parts))?.get(key)?))
    })
}

/// Replaces a long name by its hash, because a client can choose an id of up to 32 KiB.
fn bounded_name(name: &str) -> Arc<str> {
    match name.len() {
        ..=128 => name.into(),
        _ => format!("\0{:x}", BuildHasherDefault::<DefaultHasher>::new().hash_one(name)).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Record;

    /// An entity's types and names, and the expected sharing key.
    type Case<'a> = (&'a [(&'a str, Option<&'a str>)], &'a str);

    #[test]
    fn the_most_specific_client_quota_applies() {
        let all: [Case<'_>; 8] = [
            (&[("user", Some("u")), ("client-id", Some("c"))], "u c"),
            (&[("user", Some("u")), ("client-id", None)], "u c"),
            (&[("user", Some("u"))], "u "),
            (&[("user", None), ("client-id", Some("c"))], "u c"),
            (&[("user", None), ("client-id", None)], "u c"),
            (&[("user", None)], "u "),
            (&[("client-id", Some("c"))], " c"),
            (&[("client-id", None)], " c"),
        ];
        let mut image = Image::empty();
        assert_eq!(quota_of(&image, "k", "u", "c"), None);
        for (rank, (parts, shared)) in all.iter().enumerate().rev() {
            let parts = parts.iter().map(|(kind, name)| ((*kind).to_owned(), name.map(str::to_owned)));
            let key = "k".to_owned();
            let value = Some(rank as f64);
            image.apply(&Record::ClientQuota { entity: QuotaEntity::new(parts), key, value }).unwrap();
            let (payer, value) = quota_of(&image, "k", "u", "c").unwrap();
            assert_eq!(
                (format!("{} {}", payer.user, payer.client_id).as_str(), value),
                (*shared, rank as f64)
            );
        }
        assert_eq!(quota_of(&image, "other", "u", "c"), None);
        let without_client_id =
            quota_of(&image, "k", "u", "").map(|(payer, value)| (payer.client_id.to_string(), value));
        assert_eq!(without_client_id, Some((String::new(), 2.0)), "client id quotas skip an empty client id");
    }

    #[test]
    fn acl_filters_match_as_in_kafka() {
        let acl = |pattern_type, name: &str| Acl {
            resource_type: 2,
            resource_name: name.to_owned(),
            pattern_type,
            principal: "User:a".to_owned(),
            host: "*".to_owned(),
            operation: 3,
            permission: 3,
        };
        let all = AclFilter {
            resource_type: ANY,
            resource_name: None,
            pattern_type: ANY,
            principal: None,
            host: None,
            operation: ANY,
            permission: ANY,
        };
        let named = |pattern_type, name| AclFilter { pattern_type, resource_name: Some(name), ..all };
        for (filter, entry, expected) in [
            (all, acl(3, "t"), true),
            (named(MATCH, "topic"), acl(3, "topic"), true),
            (named(MATCH, "topic"), acl(3, "*"), true),
            (named(MATCH, "topic"), acl(4, "to"), true),
            (named(MATCH, "topic"), acl(4, "no"), false),
            (named(LITERAL, "to"), acl(4, "to"), false),
            (named(4, "to"), acl(4, "to"), true),
            (named(ANY, "topic"), acl(4, "to"), false),
            (AclFilter { principal: Some("User:b"), ..all }, acl(3, "t"), false),
            (AclFilter { operation: 4, ..all }, acl(3, "t"), false),
            (AclFilter { permission: 2, ..all }, acl(3, "t"), false),
            (AclFilter { resource_type: 3, ..all }, acl(3, "t"), false),
        ] {
            assert_eq!(filter.matches(&entry), expected, "{filter:?} {entry:?}");
        }
    }
}
