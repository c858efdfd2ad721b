//! DeleteAcls, versions 1 to 3. Every filter is compared with every ACL, so a request is matched in slices,
//! one a turn, and heartbeats are served in between.
//!
//! Invariant: a request is matched against one snapshot of the ACLs. The matches that still exist are removed
//! atomically, in one batch.

use std::collections::BTreeSet;
use std::sync::Arc;

use protocol::client::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest, DeleteAclsResponse,
};
use protocol::{ErrorCode, Mono, Uuid};

use super::api::{Request, Response, own};
use super::topics::too_large;
use super::{Active, ApiError, Effect, Outcome, RECORDS_PER_REQUEST_MAX, Settings, Token, Turn};
use crate::access::{Acl, AclFilter};
use crate::image::Image;
use crate::records::Record;
use crate::shared::SharedMap;

/// The most comparisons of a filter with an ACL in one turn.
const SLICE_COUNT_MAX: usize = 4_096;
/// The most DeleteAcls requests that may be pending. Further requests are rejected with a retriable error.
const PENDING_COUNT_MAX: usize = 64;
/// The most matches in one response, which lists an ACL once for each filter that matches it.
const MATCHES_COUNT_MAX: usize = 10 * RECORDS_PER_REQUEST_MAX;

/// A request whose matching has begun.
pub(super) struct AclDeletion {
    request: DeleteAclsRequest<'static>,
    acls: SharedMap<Uuid, Arc<Acl>>,
    /// The results of the completed filters.
    results: Vec<DeleteAclsFilterResult<'static>>,
    /// The current filter's matches among the ids below `from`.
    matching: Vec<DeleteAclsMatchingAcl<'static>>,
    from: Uuid,
    ids: BTreeSet<Uuid>,
    matches_count: usize,
    pub(super) throttle_ms: i32,
}

impl Turn<'_> {
    /// If one slice is not enough, sets `acl_deletion` and returns a placeholder outcome.
    pub(super) fn delete_acls(&mut self, request: &DeleteAclsRequest<'_>) -> Result<Outcome, ApiError> {
        self.check_authorizer()?;
        if self.active.acl_deletions.len() >= PENDING_COUNT_MAX {
            return Err(ApiError::new(
                ErrorCode::RequestTimedOut,
                "Too many DeleteAcls requests are pending.",
            ));
        }
        let mut deletion = AclDeletion {
            request: request.clone().into_owned(),
            acls: self.state().acls.clone(),
            results: Vec::new(),
            matching: Vec::new(),
            from: Uuid::ZERO,
            ids: BTreeSet::new(),
            matches_count: 0,
            throttle_ms: 0,
        };
        deletion.advance(self.state()).unwrap_or_else(|| {
            self.acl_deletion = Some(deletion);
            Ok(Outcome::read(Response::DeleteAcls(DeleteAclsResponse::default())))
        })
    }
}

impl Active {
    /// Matches one slice of the oldest pending request.
    pub(super) fn advance_acl_deletion(&mut self, settings: &Settings, now: Mono, effects: &mut Vec<Effect>) {
        let Some((token, mut deletion)) = self.acl_deletions.pop_front() else { return };
        let Some(outcome) = deletion.advance(&self.state) else {
            return self.acl_deletions.push_front((token, deletion));
        };
        let proposed = outcome.and_then(|Outcome { records, response }| {
            self.propose(settings, records, None, effects).map(|()| response)
        });
        let mut response = proposed.unwrap_or_else(|error| deletion.reject(&error));
        response.set_throttle_time_ms(deletion.throttle_ms);
        self.respond_when_committed(now, token, response, effects);
    }

    pub(super) fn abort_acl_deletions(&self, effects: &mut Vec<Effect>) {
        let error = ApiError::bare(ErrorCode::NotController);
        let abort = |(token, deletion): &(Token, AclDeletion)| Effect::Respond {
            token: *token,
            response: deletion.reject(&error),
        };
        effects.extend(self.acl_deletions.iter().map(abort));
    }
}

impl AclDeletion {
    fn reject(&self, error: &ApiError) -> Response {
        Request::DeleteAcls(&self.request).error_response(error)
    }

    /// Matches one slice; `None` if more remain.
    fn advance(&mut self, state: &Image) -> Option<Result<Outcome, ApiError>> {
        let mut budget = SLICE_COUNT_MAX;
        while let Some(filter) = self.request.filters.get(self.results.len()).map(filter_of) {
            for (id, acl) in self.acls.range_from(&self.from) {
                if budget == 0 {
                    self.from = *id;
                    return None;
                }
                budget -= 1;
                if filter.matches(acl) {
                    self.ids.insert(*id);
                    self.matching.push(matching_acl(acl));
                    self.matches_count += 1;
                }
                if self.ids.len() > RECORDS_PER_REQUEST_MAX || self.matches_count > MATCHES_COUNT_MAX {
                    return Some(Err(too_large()));
                }
            }
            let matching_acls = std::mem::take(&mut self.matching);
            self.results.push(DeleteAclsFilterResult { error_code: 0, error_message: None, matching_acls });
            self.from = Uuid::ZERO;
        }
        let existing = self.ids.iter().filter(|id| state.acls.contains_key(*id));
        let records = existing.map(|&id| Record::RemoveAcl { id }).collect();
        let response =
            DeleteAclsResponse { filter_results: std::mem::take(&mut self.results), ..Default::default() };
        Some(Ok(Outcome { records, response: Response::DeleteAcls(response) }))
    }
}

fn filter_of<'a>(filter: &'a DeleteAclsFilter<'_>) -> AclFilter<'a> {
    AclFilter {
        resource_type: filter.resource_type_filter,
        resource_name: filter.resource_name_filter.as_deref(),
        pattern_type: filter.pattern_type_filter,
        principal: filter.principal_filter.as_deref(),
        host: filter.host_filter.as_deref(),
        operation: filter.operation,
        permission: filter.permission_type,
    }
}

fn matching_acl(acl: &Acl) -> DeleteAclsMatchingAcl<'static> {
    DeleteAclsMatchingAcl {
        error_code: 0,
        error_message: None,
        resource_type: acl.resource_type,
        resource_name: own(&acl.resource_name),
        pattern_type: acl.pattern_type,
        principal: own(&acl.principal),
        host: own(&acl.host),
        operation: acl.operation,
        permission_type: acl.permission,
    }
}
