//! The authorizer's audit log (`kafka.authorizer.logger`) and its counters, per core.
//!
//! Requests are authorized through a shared reference to the node, so decisions wait in cells until the end
//! of the pass.
//!
//! Invariant: every denial is logged or counted as suppressed, unless it duplicates the previous one in the
//! same pass. Only a logged decision allocates.

use std::cell::Cell;

use metadata::authorizer::{Action, Decision, java_text};
use protocol::enums::{AclOperation, PatternType};
use protocol::logging::{Counter, Window};
use protocol::{ApiKey, Mono};

use crate::messages::audit::{AuditEntry, Decisions};
use crate::messages::effect::Effects;
use crate::messages::log::Level;
use crate::metrics::AuthorizerCounts;

const DENIED: &str = "authorization denied";
const WINDOW_MS: i64 = 10_000;
/// The most denials that a core logs per window.
const DENIALS_COUNT_MAX: u64 = 100;
/// Longer names are truncated in the log, since a client can send a name of 32 KiB.
const NAME_SIZE_MAX: usize = 256;

/// Which outcomes of a check are logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logged {
    Both,
    /// Only grants are logged, for checks whose denial just filters a list or is followed by another check.
    Grants,
    /// The result is only reported to the client.
    Neither,
}

/// One core's pending audit lines and counts.
#[derive(Default)]
pub struct Audit {
    counts: Cell<AuthorizerCounts>,
    pending: Cell<Vec<AuditEntry>>,
    denials: Window<Cell<Counter>>,
    /// Entries are pending or a window is open.
    is_active: Cell<bool>,
}

impl Audit {
    #[must_use]
    pub fn counts(&self) -> AuthorizerCounts {
        self.counts.get()
    }

    pub fn count(&self, is_allowed: bool) {
        let AuthorizerCounts { allowed, denied } = self.counts.get();
        let allowed = allowed + u64::from(is_allowed);
        let denied = denied + u64::from(!is_allowed);
        self.counts.set(AuthorizerCounts { allowed, denied });
    }

    /// Queues a decision for the log.
    #[cold]
    pub fn record(&self, action: &Action<'_>, decision: Decision<'_>, request: Option<ApiKey>) {
        let Action { principal, address, operation, resource, name } = *action;
        let is_allowed = decision.is_allowed();
        let name = cut(name);
        let mut pending = self.pending.take();
        // A request is often checked once for each partition of a topic.
        let is_repeated = pending.last().is_some_and(|last| {
            (last.is_allowed, last.address, last.operation, last.resource, last.request)
                == (is_allowed, address, operation, resource, request)
                && (&*last.principal, &*last.name) == (principal, name)
        });
        if !is_repeated && (is_allowed || self.admit_denial()) {
            let principal = principal.to_owned();
            let name = name.to_owned();
            let rule = rule(decision);
            pending.push(AuditEntry {
                is_allowed,
                principal,
                address,
                operation,
                resource,
                name,
                request,
                rule,
            });
        }
        self.pending.set(pending);
        self.is_active.set(true);
    }

    /// Removes the decisions that were made on a snapshot.
    pub fn take(&self) -> Decisions {
        let AuthorizerCounts { allowed, denied } = self.counts.take();
        Decisions {
            allowed_count: allowed,
            denied_count: denied,
            entries: self.pending.take(),
            suppressed_count: self.denials.counts.take().suppressed,
        }
    }

    /// Adds the decisions that were made on a snapshot. They count towards this core's limit of denials.
    pub fn add(&mut self, decisions: Decisions) {
        let Decisions { allowed_count, denied_count, mut entries, suppressed_count } = decisions;
        self.counts.get_mut().allowed += allowed_count;
        self.counts.get_mut().denied += denied_count;
        if !entries.is_empty() {
            entries.retain(|entry| entry.is_allowed || self.admit_denial());
            self.pending.get_mut().append(&mut entries);
            self.denials.counts.get_mut().suppressed += suppressed_count;
            self.is_active.set(true);
        }
    }

    fn admit_denial(&self) -> bool {
        let mut counter = self.denials.counts.get();
        let is_admitted = counter.admit(DENIALS_COUNT_MAX);
        self.denials.counts.set(counter);
        is_admitted
    }

    /// Logs the decisions of this pass, and the suppressed count of a window that has ended.
    #[inline]
    pub fn flush(&mut self, now: Mono, effects: &mut Effects) {
        if self.is_active.get() {
            self.write(now, effects);
        }
    }

    #[cold]
    fn write(&mut self, now: Mono, effects: &mut Effects) {
        for entry in self.pending.take() {
            let fields = vec![
                ("principal", entry.principal),
                ("host", java_text(entry.address)),
                ("operation", entry.operation.name().to_owned()),
                ("resource", format!("{}:{}", entry.resource.name(), entry.name)),
                ("request", entry.request.map_or("", |key| key.name()).to_owned()),
                ("rule", entry.rule),
            ];
            match entry.is_allowed {
                true => effects.log(Level::Debug, "authorization granted", fields),
                false => effects.log(Level::Info, DENIED, fields),
            }
        }
        self.denials.open(now, WINDOW_MS);
        let Some(counter) = self.denials.maybe_close(now) else { return };
        let suppressed = counter.get().suppressed;
        if suppressed > 0 {
            let fields = vec![("event", DENIED.to_owned()), ("count", suppressed.to_string())];
            effects.log(Level::Info, "suppressed repeated log messages", fields);
        }
        self.is_active.set(false);
    }
}

fn cut(name: &str) -> &str {
    let end = (0..=name.len().min(NAME_SIZE_MAX)).rfind(|end| name.is_char_boundary(*end));
    &name[..end.unwrap_or(0)]
}

/// Kafka's name of the rule.
fn rule(decision: Decision<'_>) -> String {
    match decision {
        Decision::SuperUser => "SuperUser".to_owned(),
        Decision::NotReady => "AuthorizerNotReady".to_owned(),
        Decision::DefaultAllow => "DefaultAllow".to_owned(),
        Decision::DefaultDeny => "DefaultDeny".to_owned(),
        Decision::Allow(acl) | Decision::Deny(acl) => {
            let operation = AclOperation::try_from(acl.operation).unwrap_or(AclOperation::Unknown).name();
            let pattern = PatternType::try_from(acl.pattern_type).unwrap_or(PatternType::Unknown).name();
            format!("MatchingAcl({} {} {operation} {pattern}:{})", acl.principal, acl.host, acl.resource_name)
        }
    }
}
