//! Delegation tokens (KIP-48) as records: CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken,
//! and the sweep of expired tokens.
//!
//! Invariant: without `delegation.token.secret.key` no token is changed or removed.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::client::create_delegation_token::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use protocol::client::expire_delegation_token::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
};
use protocol::client::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};
use protocol::enums::{AclOperation, ResourceType};
use protocol::{ErrorCode, Mono, Now, Timestamp, Uuid};
use security::token::TokenKey;

use super::api::{Caller, Response, own};
use super::{Active, Effect, Outcome, Settings, Turn};
use crate::access::DelegationToken;
use crate::image::Image;
use crate::records::Record;

/// One step of a sweep checks this many tokens; the next follows in the next turn.
const SWEEP_COUNT_MAX: usize = 1_000;

/// The active controller's token index and expiry sweep state.
pub(super) struct Tokens {
    /// Token ids by the fingerprint of the token's HMAC, since requests identify a token by its HMAC.
    ids: BTreeMap<Vec<u8>, String>,
    pub(super) sweep_at: Mono,
    /// The id at which the sweep continues.
    sweep_from: String,
}

impl Tokens {
    pub(super) fn new(settings: &Settings, state: &Image, now: Mono) -> Self {
        let mut tokens = Self { ids: BTreeMap::new(), sweep_at: Mono::NEVER, sweep_from: String::new() };
        if settings.file.token_key.is_some() {
            tokens.sweep_at = now.after_ms(settings.file.fixed.delegation_token_expiry_check_interval_ms);
            state.tokens.keys().for_each(|id| tokens.insert(settings, id));
        }
        tokens
    }

    pub(super) fn insert(&mut self, settings: &Settings, id: &str) {
        if let Some(key) = &settings.file.token_key {
            self.ids.insert(key.fingerprint(key.hmac(id).expose()), id.to_owned());
        }
    }

    pub(super) fn remove(&mut self, settings: &Settings, id: &str) {
        if let Some(key) = &settings.file.token_key {
            self.ids.remove(&key.fingerprint(key.hmac(id).expose()));
        }
    }
}

impl Active {
    pub(super) fn maybe_sweep_tokens(&mut self, settings: &Settings, now: Now, effects: &mut Vec<Effect>) {
        if now.mono < self.tokens.sweep_at {
            return;
        }
        let mut rest = self.state.tokens.range_from(self.tokens.sweep_from.as_str());
        let expired = rest.by_ref().take(SWEEP_COUNT_MAX).filter(|(_, token)| token.is_expired(now.wall));
        let records = expired.map(|(id, _)| Record::RemoveDelegationToken { id: id.clone() }).collect();
        let next = rest.next().map(|(id, _)| id.clone());
        drop(rest);
        if next.is_none() {
            self.tokens.sweep_at =
                now.mono.after_ms(settings.file.fixed.delegation_token_expiry_check_interval_ms);
        }
        self.tokens.sweep_from = next.unwrap_or_default();
        self.propose_own(settings, records, None, effects);
    }
}

/// The response to a CreateDelegationToken that is rejected before the controller's state is read. Kafka
/// names the owner and the requester in every response.
#[must_use]
pub fn rejected_creation(
    request: &CreateDelegationTokenRequest<'_>,
    version: i16,
    principal: &str,
    code: ErrorCode,
) -> CreateDelegationTokenResponse<'static> {
    let requester = principal.split_once(':').unwrap_or(("User", principal));
    let named = request.owner_principal_name.as_deref().filter(|name| !name.is_empty());
    let owner =
        named.map_or(requester, |name| (request.owner_principal_type.as_deref().unwrap_or_default(), name));
    let requester = if version >= 3 { requester } else { ("", "") };
    CreateDelegationTokenResponse {
        error_code: code.code(),
        principal_type: own(owner.0),
        principal_name: own(owner.1),
        token_requester_principal_type: own(requester.0),
        token_requester_principal_name: own(requester.1),
        issue_timestamp_ms: -1,
        expiry_timestamp_ms: -1,
        max_timestamp_ms: -1,
        ..Default::default()
    }
}

impl Turn<'_> {
    pub(super) fn create_token(
        &mut self,
        caller: &Caller<'_>,
        request: &CreateDelegationTokenRequest<'_>,
    ) -> Outcome {
        let mut response = rejected_creation(request, caller.version, caller.principal, ErrorCode::None);
        let owner = format!("{}:{}", response.principal_type, response.principal_name);
        let created = if !caller.may_request_tokens {
            Err(ErrorCode::DelegationTokenRequestNotAllowed)
        } else if owner != caller.principal
            && !(caller.allows)(AclOperation::CreateTokens, ResourceType::User, &owner)
        {
            Err(ErrorCode::DelegationTokenAuthorizationFailed)
        } else if request.renewers.iter().any(|renewer| renewer.principal_type != "User") {
            Err(ErrorCode::InvalidPrincipalType)
        } else {
            response.issue_timestamp_ms = 0;
            response.expiry_timestamp_ms = 0;
            response.max_timestamp_ms = 0;
            self.token_key().cloned().map(|key| (self.new_token(owner, caller.principal, request), key))
        };
        let mut records = Vec::new();
        match created {
            Ok((token, key)) => {
                response.issue_timestamp_ms = token.issued.0;
                response.expiry_timestamp_ms = token.expires.0;
                response.max_timestamp_ms = token.max.0;
                response.token_id = own(&token.id);
                response.hmac = key.hmac(&token.id).expose().to_vec().into();
                records.push(Record::DelegationToken(Arc::new(token)));
            }
            Err(code) => response.error_code = code.code(),
        }
        Outcome { records, response: Response::CreateDelegationToken(response) }
    }

    pub(super) fn renew_token(
        &self,
        caller: &Caller<'_>,
        request: &RenewDelegationTokenRequest<'_>,
    ) -> Outcome {
        let renewed = self.find_token(caller, &request.hmac).and_then(|token| {
            if token.is_expired(self.now.wall) {
                return Err(ErrorCode::DelegationTokenExpired);
            }
            check_renewer(token, caller)?;
            let period_ms_max = self.settings.file.fixed.delegation_token_expiry_time_ms;
            Ok(self.with_expiry(token, limited(request.renew_period_ms, period_ms_max)))
        });
        let (records, error_code, expiry_timestamp_ms) = flatten(renewed);
        let response = RenewDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() };
        Outcome { records, response: Response::RenewDelegationToken(response) }
    }

    pub(super) fn expire_token(
        &self,
        caller: &Caller<'_>,
        request: &ExpireDelegationTokenRequest<'_>,
    ) -> Outcome {
        let changed = self.find_token(caller, &request.hmac).and_then(|token| {
            check_renewer(token, caller)?;
            match request.expiry_time_period_ms {
                ..0 => Ok((Record::RemoveDelegationToken { id: token.id.clone() }, self.now.wall)),
                _ if token.is_expired(self.now.wall) => Err(ErrorCode::DelegationTokenExpired),
                period_ms => Ok(self.with_expiry(token, period_ms)),
            }
        });
        let (records, error_code, expiry_timestamp_ms) = flatten(changed);
        let response =
            ExpireDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() };
        Outcome { records, response: Response::ExpireDelegationToken(response) }
    }

    fn token_key(&self) -> Result<&TokenKey, ErrorCode> {
        let key = self.settings.file.token_key.as_ref().ok_or(ErrorCode::DelegationTokenAuthDisabled)?;
        self.level().has_delegation_tokens().then_some(key).ok_or(ErrorCode::UnsupportedVersion)
    }

    fn new_token(
        &mut self,
        owner: String,
        requester: &str,
        request: &CreateDelegationTokenRequest<'_>,
    ) -> DelegationToken {
        let mut id = Uuid::random(self.rng).to_string();
        while self.state().tokens.contains_key(&id) {
            id = Uuid::random(self.rng).to_string();
        }
        let issued = self.now.wall;
        let fixed = &self.settings.file.fixed;
        let max = after(issued, limited(request.max_lifetime_ms, fixed.delegation_token_max_lifetime_ms));
        DelegationToken {
            owner,
            requester: requester.to_owned(),
            renewers: request
                .renewers
                .iter()
                .map(|renewer| format!("User:{}", renewer.principal_name))
                .collect(),
            issued,
            max,
            expires: max.min(after(issued, fixed.delegation_token_expiry_time_ms)),
            id,
        }
    }

    fn find_token(&self, caller: &Caller<'_>, hmac: &[u8]) -> Result<&DelegationToken, ErrorCode> {
        if !caller.may_request_tokens {
            return Err(ErrorCode::DelegationTokenRequestNotAllowed);
        }
        let id = self.active.tokens.ids.get(&self.token_key()?.fingerprint(hmac));
        let token = id.and_then(|id| self.state().tokens.get(id));
        token.map(|token| &**token).ok_or(ErrorCode::DelegationTokenNotFound)
    }

    fn with_expiry(&self, token: &DelegationToken, period_ms: i64) -> (Record, Timestamp) {
        let expires = token.max.min(after(self.now.wall, period_ms));
        (Record::DelegationToken(Arc::new(DelegationToken { expires, ..token.clone() })), expires)
    }
}

/// As in Kafka, the requester of another user's token may describe it, but neither renew nor expire it.
fn check_renewer(token: &DelegationToken, caller: &Caller<'_>) -> Result<(), ErrorCode> {
    let may_renew = token.owner == caller.principal || token.renewers.iter().any(|it| it == caller.principal);
    may_renew.then_some(()).ok_or(ErrorCode::DelegationTokenOwnerMismatch)
}

/// The records, the error code and the expiry timestamp.
fn flatten(result: Result<(Record, Timestamp), ErrorCode>) -> (Vec<Record>, i16, i64) {
    match result {
        Ok((record, expires)) => (vec![record], 0, expires.0),
        Err(code @ ErrorCode::DelegationTokenRequestNotAllowed) => (Vec::new(), code.code(), -1),
        Err(code) => (Vec::new(), code.code(), 0),
    }
}

/// A period that is not positive selects the maximum.
fn limited(period_ms: i64, period_ms_max: i64) -> i64 {
    if period_ms > 0 { period_ms.min(period_ms_max) } else { period_ms_max }
}

fn after(time: Timestamp, period_ms: i64) -> Timestamp {
    Timestamp(time.0.saturating_add(period_ms))
}
