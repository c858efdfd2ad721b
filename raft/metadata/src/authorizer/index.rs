//! The ACLs of an image, hashed for authorization. The image updates it record by record, and copies share
//! structure.
//!
//! An ACL is filed under its principal, pattern and host. Its *shape* says how to compute that key from a
//! request: literal, wildcard or a prefix of some length, and any host or a mask of some length. A check
//! makes one lookup for each distinct shape of the client's principal and of `User:*`, however many ACLs have
//! that shape or belong to other principals.
//!
//! Invariants:
//! - every count is the number of ACLs that its entry stands for, and no count is zero;
//! - a hash only finds candidates: each is compared in full, so a collision cannot change a decision.

use std::fmt;
use std::sync::Arc;

use protocol::enums::{AclOperation, AclPermissionType, PatternType, ResourceType};
use protocol::{Map, Uuid};

use super::host::{Host, Mask};
use super::{Action, Decision};
use crate::access::Acl;
use crate::shared::SharedMap;

const ANY_USER: &str = "User:*";
/// An ACL change copies one bucket, which has about 400 entries if there are 100,000 ACLs.
const BUCKETS_COUNT: usize = 256;
/// Limits how many bytes of a name are hashed, because a client can send a name of 32 KiB that is authorized
/// for each of many partitions.
const HASHED_SIZE_MAX: usize = 256;

/// ACLs by principal, pattern and host.
#[derive(Clone, Default)]
pub struct AclIndex {
    /// By principal, pattern and host.
    rules: Buckets<Rule>,
    /// The shapes of each principal's ACLs, with their counts. Principals with equal hashes share a list,
    /// which only costs extra lookups.
    shapes: Buckets<(Shape, u32)>,
    /// The number of ACLs for each resource pattern, across all principals and hosts. Any ACL with that
    /// pattern represents it.
    patterns: Buckets<(Pattern, u32)>,
    /// The shapes of `patterns`.
    pattern_shapes: Arc<Vec<(Shape, u32)>>,
    /// The ACLs that allow writing to topics, by the hash of their principal.
    topic_writes: SharedMap<(u64, Uuid), Rule>,
}

#[derive(Clone)]
struct Rule {
    id: Uuid,
    acl: Arc<Acl>,
    host: Host,
}

#[derive(Clone, Copy, PartialEq)]
struct Shape {
    resource: i8,
    name: NameShape,
    /// `None` for any host.
    mask: Option<Mask>,
}

#[derive(Clone, Copy, PartialEq)]
enum NameShape {
    Literal,
    Wildcard,
    Prefix(usize),
}

/// An ACL that is compared only by its resource pattern.
#[derive(Clone)]
struct Pattern(Arc<Acl>);

/// A resource type, a pattern type and a name.
type PatternKey<'a> = (i8, i8, &'a [u8]);

impl AclIndex {
    pub(crate) fn insert(&mut self, id: Uuid, acl: &Arc<Acl>) {
        let rule = Rule { id, acl: Arc::clone(acl), host: Host::parse(&acl.host) };
        if allows_topic_write(acl) {
            self.topic_writes.insert((hash(0, acl.principal.as_bytes()), id), rule.clone());
        }
        self.count(acl, rule.host, 1);
        self.rules.update(key_of(acl, rule.host), |rules| rules.push(rule));
    }

    pub(crate) fn remove(&mut self, id: Uuid, acl: &Arc<Acl>) {
        let host = Host::parse(&acl.host);
        self.topic_writes.remove(&(hash(0, acl.principal.as_bytes()), id));
        self.count(acl, host, -1);
        self.rules.update(key_of(acl, host), |rules| rules.retain(|rule| rule.id != id));
    }

    /// Whether an equal ACL exists.
    #[must_use]
    pub fn contains(&self, acl: &Acl) -> bool {
        self.rules.get(key_of(acl, Host::parse(&acl.host))).iter().any(|rule| *rule.acl == *acl)
    }

    /// The ACL that decides an action, if any matches. A DENY takes precedence.
    pub(super) fn find(&self, action: &Action<'_>) -> Option<Decision<'_>> {
        self.find_among(action, |_| true)
    }

    /// Whether any ACL applies to the resource, whatever its principal, host and operation.
    pub(super) fn covers(&self, resource: ResourceType, name: &str) -> bool {
        let mut keys = self.pattern_shapes.iter().filter_map(|(shape, _)| shape.pattern(resource, name));
        keys.any(|key| {
            self.patterns.get(hash_pattern(0, key)).iter().any(|(known, _)| pattern_of(&known.0) == key)
        })
    }

    /// Finds an ALLOW ACL that lets the action's client write to some topic, and that no DENY ACL overrides
    /// completely. The action's resource name is ignored.
    pub(super) fn find_topic_write(&self, action: &Action<'_>) -> Option<&Arc<Acl>> {
        let candidates = [action.principal, ANY_USER].into_iter().flat_map(|principal| {
            let key = hash(0, principal.as_bytes());
            let rules = self.topic_writes.range_from(&(key, Uuid::ZERO));
            let rules = rules.take_while(move |((other, _), _)| *other == key).map(|(_, rule)| rule);
            rules.filter(move |rule| rule.acl.principal == principal && rule.host.contains(action.address))
        });
        candidates.map(|rule| &rule.acl).find(|acl| {
            let allowed = name_shape(acl);
            let name = if allowed == NameShape::Wildcard { "" } else { &acl.resource_name };
            // A DENY for one literal name does not override a whole prefixed or wildcard ALLOW.
            let covering = |shape| shape != NameShape::Literal || allowed == NameShape::Literal;
            !matches!(self.find_among(&Action { name, ..*action }, covering), Some(Decision::Deny(_)))
        })
    }

    fn find_among(&self, action: &Action<'_>, counts: impl Fn(NameShape) -> bool) -> Option<Decision<'_>> {
        let mut allowed = None;
        for principal in [action.principal, ANY_USER] {
            let seed = hash(0, principal.as_bytes());
            for (shape, _) in self.shapes.get(seed).iter().filter(|(shape, _)| counts(shape.name)) {
                let Some(pattern) = shape.pattern(action.resource, action.name) else { continue };
                let host = shape.mask.map_or(Some(Host::Any), |mask| mask.around(action.address));
                let Some(host) = host else { continue };
                for Rule { acl, host: known, .. } in self.rules.get(hash_rule(seed, pattern, host)) {
                    if !applies(acl, action.operation)
                        || *known != host
                        || acl.principal != principal
                        || pattern_of(acl) != pattern
                    {
                        continue;
                    }
                    if acl.permission != AclPermissionType::Allow.code() {
                        return Some(Decision::Deny(acl));
                    }
                    allowed = Some(Decision::Allow(acl));
                }
            }
        }
        allowed
    }

    fn count(&mut self, acl: &Arc<Acl>, host: Host, change: i32) {
        let shape = Shape { resource: acl.resource_type, name: name_shape(acl), mask: None };
        count(Arc::make_mut(&mut self.pattern_shapes), shape, change);
        let pattern = Pattern(Arc::clone(acl));
        self.patterns.update(hash_pattern(0, pattern_of(acl)), |patterns| count(patterns, pattern, change));
        let shape = match host {
            Host::Any => shape,
            Host::Range { mask, .. } => Shape { mask: Some(mask), ..shape },
            Host::Unmatched => return,
        };
        self.shapes.update(hash(0, acl.principal.as_bytes()), |shapes| count(shapes, shape, change));
    }
}

impl fmt::Debug for AclIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AclIndex").finish_non_exhaustive()
    }
}

impl Shape {
    /// The one pattern of this shape that matches a resource.
    fn pattern(self, resource: ResourceType, name: &str) -> Option<PatternKey<'_>> {
        if self.resource != resource.code() {
            return None;
        }
        let (pattern, name) = match self.name {
            NameShape::Literal => (PatternType::Literal, name.as_bytes()),
            NameShape::Wildcard => (PatternType::Literal, &b"*"[..]),
            NameShape::Prefix(len) => (PatternType::Prefixed, name.as_bytes().get(..len)?),
        };
        Some((self.resource, pattern.code(), name))
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        pattern_of(&self.0) == pattern_of(&other.0)
    }
}

/// Whether an ACL applies to an operation. Only an ALLOW ACL implies further operations, as WRITE implies
/// DESCRIBE.
fn applies(acl: &Acl, operation: AclOperation) -> bool {
    use AclOperation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    let implying: &[AclOperation] = match operation {
        _ if acl.permission != AclPermissionType::Allow.code() => &[],
        Describe => &[Read, Write, Delete, Alter],
        DescribeConfigs => &[AlterConfigs],
        _ => &[],
    };
    [operation, All].iter().chain(implying).any(|operation| operation.code() == acl.operation)
}

fn allows_topic_write(acl: &Acl) -> bool {
    acl.resource_type == ResourceType::Topic.code()
        && acl.permission == AclPermissionType::Allow.code()
        && applies(acl, AclOperation::Write)
}

fn name_shape(acl: &Acl) -> NameShape {
    match &*acl.resource_name {
        name if acl.pattern_type == PatternType::Prefixed.code() => NameShape::Prefix(name.len()),
        "*" => NameShape::Wildcard,
        _ => NameShape::Literal,
    }
}

fn pattern_of(acl: &Acl) -> PatternKey<'_> {
    (acl.resource_type, acl.pattern_type, acl.resource_name.as_bytes())
}

fn count<T: PartialEq>(counts: &mut Vec<(T, u32)>, value: T, change: i32) {
    match counts.iter_mut().find(|(known, _)| *known == value) {
        Some((_, count)) => *count = count.saturating_add_signed(change),
        None => counts.push((value, 1)),
    }
    counts.retain(|(_, count)| *count > 0);
}

fn key_of(acl: &Acl, host: Host) -> u64 {
    let key = hash_rule(hash(0, acl.principal.as_bytes()), pattern_of(acl), host);
    if host == Host::Unmatched { hash(key, acl.host.as_bytes()) } else { key }
}

fn hash_rule(principal: u64, pattern: PatternKey<'_>, host: Host) -> u64 {
    let key = hash_pattern(principal, pattern);
    match host {
        Host::Range { network, .. } => mix(mix(key, (network >> 64) as u64), network as u64),
        Host::Any | Host::Unmatched => key,
    }
}

fn hash_pattern(seed: u64, (resource, pattern, name): PatternKey<'_>) -> u64 {
    hash(mix(seed, u64::from(resource as u8) << 8 | u64::from(pattern as u8)), name)
}

/// The hash needs no secret key, because only administrators can add the ACLs that are stored.
fn hash(seed: u64, bytes: &[u8]) -> u64 {
    let (words, rest) = bytes[..bytes.len().min(HASHED_SIZE_MAX)].as_chunks();
    let state =
        words.iter().fold(mix(seed, bytes.len() as u64), |state, word| mix(state, u64::from_le_bytes(*word)));
    mix(state, rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)))
}

fn mix(state: u64, word: u64) -> u64 {
    let product = u128::from(state ^ word ^ 0x243f_6a88_85a3_08d3) * 0x9e37_79b9_7f4a_7c15;
    product as u64 ^ (product >> 64) as u64
}

type Bucket<T> = Arc<Map<u64, Arc<Vec<T>>>>;

/// A hash table of lists whose copies share the buckets that did not change.
#[derive(Clone)]
struct Buckets<T>(Arc<Vec<Bucket<T>>>);

impl<T> Default for Buckets<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T: Clone> Buckets<T> {
    fn get(&self, key: u64) -> &[T] {
        let list = self.0.get(key as usize % BUCKETS_COUNT).and_then(|bucket| bucket.get(&key));
        list.map_or(&[], |list| list.as_slice())
    }

    fn update(&mut self, key: u64, change: impl FnOnce(&mut Vec<T>)) {
        let buckets = Arc::make_mut(&mut self.0);
        if buckets.is_empty() {
            buckets.resize(BUCKETS_COUNT, Arc::default());
        }
        let bucket = Arc::make_mut(&mut buckets[key as usize % BUCKETS_COUNT]);
        let list = Arc::make_mut(bucket.entry(key).or_default());
        change(list);
        if list.is_empty() {
            bucket.remove(&key);
        }
    }
}

#[cfg(test)]
impl AclIndex {
    /// How many shapes a check of this principal visits, and the most candidates that one lookup can return.
    pub(super) fn cost(&self, principal: &str) -> (usize, usize) {
        let shapes = [principal, ANY_USER].map(|it| self.shapes.get(hash(0, it.as_bytes())).len());
        let lists = self.rules.0.iter().flat_map(|bucket| bucket.values());
        (
            shapes.iter().sum::<usize>() + self.pattern_shapes.len(),
            lists.map(|list| list.len()).max().unwrap_or(0),
        )
    }
}
