//! DeleteAcls, versions 1 to 3. A chunk of filters is sorted, and each ACL looks up those that may match it.
//! A request is matched in slices, one a turn, and heartbeats are served in between.
//!
//! Invariant: a request is matched against one snapshot of the ACLs. The matches that still exist are removed
//! atomically, in one batch.

use std::collections::BTreeSet;
use std::sync::Arc;

use protocol::client::delete_acls::{
    DeleteAclsFilter, DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest, DeleteAclsResponse,
};
use protocol::enums::PatternType;
use protocol::{ErrorCode, Mono, Uuid};

use super::api::{Request, Response, own};
use super::topics::too_large;
use super::{Active, ApiError, Effect, Outcome, RECORDS_PER_REQUEST_MAX, Settings, Token, Turn};
use crate::access::{Acl, AclFilter};
use crate::image::Image;
use crate::records::Record;
use crate::shared::SharedMap;

/// About the most comparisons of a filter with an ACL in one turn.
const SLICE_COUNT_MAX: usize = 4_096;
/// The most filters in one pass over the ACLs. They are sorted in one turn.
const CHUNK_COUNT_MAX: usize = 1_024;
/// The lookups for one ACL, counted as comparisons.
const LOOKUPS_COUNT: usize = 8;
/// The most DeleteAcls requests that may be pending. Further requests are rejected with a retriable error.
const PENDING_COUNT_MAX: usize = 64;
/// The most matches in one response, which lists an ACL once for each filter that matches it.
const MATCHES_COUNT_MAX: usize = 10 * RECORDS_PER_REQUEST_MAX;

/// A request whose matching has begun.
pub(super) struct AclDeletion {
    request: DeleteAclsRequest<'static>,
    acls: SharedMap<Uuid, Arc<Acl>>,
    /// The results of the completed chunks, and the current chunk's matches among the ids below `from`.
    results: Vec<DeleteAclsFilterResult<'static>>,
    /// The indexes of the current chunk's filters, sorted by [`key_of`].
    chunk: Vec<usize>,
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
            chunk: Vec::new(),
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
        let filters = &self.request.filters;
        let mut spent = 0;
        while !self.chunk.is_empty() || self.results.len() < filters.len() {
            if self.chunk.is_empty() {
                if spent >= SLICE_COUNT_MAX {
                    return None;
                }
                self.chunk.extend((self.results.len()..filters.len()).take(CHUNK_COUNT_MAX));
                self.chunk.sort_unstable_by_key(|at| key_of(&filters[*at]));
                let result =
                    DeleteAclsFilterResult { error_code: 0, error_message: None, matching_acls: Vec::new() };
                self.results.resize(self.results.len() + self.chunk.len(), result);
                spent += self.chunk.len() * LOOKUPS_COUNT;
            }
            for (id, acl) in self.acls.range_from(&self.from) {
                if spent >= SLICE_COUNT_MAX {
                    self.from = *id;
                    return None;
                }
                spent += LOOKUPS_COUNT;
                for at in candidates(filters, &self.chunk, acl) {
                    spent += 1;
                    if filter_of(&filters[at]).matches(acl) {
                        self.ids.insert(*id);
                        self.results[at].matching_acls.push(matching_acl(acl));
                        self.matches_count += 1;
                    }
                }
                if self.ids.len() > RECORDS_PER_REQUEST_MAX || self.matches_count > MATCHES_COUNT_MAX {
                    return Some(Err(too_large()));
                }
            }
            self.chunk.clear();
            self.from = Uuid::ZERO;
        }
        let existing = self.ids.iter().filter(|id| state.acls.contains_key(*id));
        let records = existing.map(|&id| Record::RemoveAcl { id }).collect();
        let response =
            DeleteAclsResponse { filter_results: std::mem::take(&mut self.results), ..Default::default() };
        Some(Ok(Outcome { records, response: Response::DeleteAcls(response) }))
    }
}

/// The principal, host and resource name that a filter asks for.
fn key_of<'a>(filter: &'a DeleteAclsFilter<'_>) -> [Option<&'a str>; 3] {
    [&filter.principal_filter, &filter.host_filter, &filter.resource_name_filter].map(Option::as_deref)
}

/// The filters of a sorted chunk whose key may match the ACL, each once.
fn candidates<'a>(
    filters: &'a [DeleteAclsFilter<'_>],
    chunk: &'a [usize],
    acl: &'a Acl,
) -> impl Iterator<Item = usize> + 'a {
    // A MATCH filter also finds the wildcard, and the prefixes of its name.
    let is_literal = acl.pattern_type == PatternType::Literal as i8;
    let is_wildcard = is_literal && acl.resource_name == "*";
    let prefix = if is_wildcard { "" } else { &*acl.resource_name };
    let has_prefix = move |name: &str| name.starts_with(prefix) && (is_wildcard || !is_literal);
    (0..LOOKUPS_COUNT).flat_map(move |bits| {
        let part = |bit: usize, text: &'a str| (bits & bit != 0).then_some(text);
        let first = [part(1, &acl.principal), part(2, &acl.host), part(4, prefix)];
        let from = chunk.partition_point(|at| key_of(&filters[*at]) < first);
        chunk[from..].iter().copied().take_while(move |at| {
            let key = key_of(&filters[*at]);
            key == first || (key[..2] == first[..2] && first[2].and(key[2]).is_some_and(has_prefix))
        })
    })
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

#[cfg(test)]
mod tests {
    use protocol::Rng;

    use super::*;

    fn deletion(acls: &[Acl], filters: Vec<DeleteAclsFilter<'static>>) -> AclDeletion {
        let mut all = SharedMap::new();
        for (number, acl) in (1u128..).zip(acls) {
            all.insert(Uuid(number.to_be_bytes()), Arc::new(acl.clone()));
        }
        AclDeletion {
            request: DeleteAclsRequest { filters },
            acls: all,
            results: Vec::new(),
            chunk: Vec::new(),
            from: Uuid::ZERO,
            ids: BTreeSet::new(),
            matches_count: 0,
            throttle_ms: 0,
        }
    }

    /// The number of slices, and the matches of each filter.
    fn run(mut deletion: AclDeletion) -> (usize, Vec<Vec<DeleteAclsMatchingAcl<'static>>>) {
        let mut slices = (1..).filter_map(|count| Some((count, deletion.advance(&Image::empty())?)));
        let Some((count, Ok(Outcome { response: Response::DeleteAcls(response), .. }))) = slices.next()
        else {
            panic!("the request has failed");
        };
        (count, response.filter_results.into_iter().map(|result| result.matching_acls).collect())
    }

    fn acl(name: &str, pattern_type: i8, principal: &str, host: &str) -> Acl {
        let [resource_name, principal, host] = [name, principal, host].map(str::to_owned);
        Acl { resource_type: 2, resource_name, pattern_type, principal, host, operation: 3, permission: 3 }
    }

    fn filter(pattern_type: i8, [name, principal, host]: [Option<&str>; 3]) -> DeleteAclsFilter<'static> {
        DeleteAclsFilter {
            resource_type_filter: 1,
            resource_name_filter: name.map(own),
            pattern_type_filter: pattern_type,
            principal_filter: principal.map(own),
            host_filter: host.map(own),
            operation: 1,
            permission_type: 1,
        }
    }

    #[test]
    fn delete_acls_finds_what_a_comparison_of_all_pairs_finds() {
        const TEXTS: [&str; 6] = ["*", "a", "ab", "abc", "b", ""];
        let mut rng = Rng::new(1);
        let mut pick = |count: u64| rng.below(count) as usize;
        let acls = Vec::from_iter(
            (0..60).map(|_| acl(TEXTS[pick(5)], 3 + pick(2) as i8, TEXTS[pick(3)], TEXTS[pick(3)])),
        );
        let filters = Vec::from_iter(
            (0..2_500).map(|_| filter(1 + pick(4) as i8, [(); 3].map(|()| TEXTS.get(pick(8)).copied()))),
        );
        let matches = |it| acls.iter().filter(|acl| filter_of(it).matches(acl)).map(matching_acl).collect();
        let expected: Vec<Vec<_>> = filters.iter().map(matches).collect();
        assert_eq!(run(deletion(&acls, filters.clone())).1, expected);
    }

    #[test]
    fn delete_acls_takes_about_as_many_slices_for_1000_filters_as_for_one() {
        let names = Vec::from_iter((0..5_000).map(|number| number.to_string()));
        let acls = Vec::from_iter(names.iter().map(|name| acl(name, 3, name, name)));
        for (pattern_type, field) in [(3, 0), (2, 0), (1, 1), (1, 2)] {
            let [one, many] = [1, 1_000].map(|count| {
                let filters = names[..count].iter().map(|name| {
                    filter(pattern_type, std::array::from_fn(|at| (at == field).then_some(name.as_str())))
                });
                run(deletion(&acls, filters.collect())).0
            });
            assert!(one > 1 && many <= one + 3, "{one} and {many}");
        }
    }
}
