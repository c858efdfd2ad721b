//! CreateDelegationToken and DescribeDelegationToken, versions 1 to 3, RenewDelegationToken and ExpireDelegationToken, versions 1
//! and 2 (KIP-48).
//!
//! Delegation tokens are not implemented, so the responses are those of a Kafka without `delegation.token.secret.key`.

use std::borrow::Cow;

use protocol::ErrorCode;
use protocol::client::create_delegation_token::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use protocol::client::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse,
};
use protocol::client::expire_delegation_token::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
};
use protocol::client::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};
use protocol::wire::Reader;

use super::{NodeCx, Outcome};
use crate::messages::client::ANONYMOUS;
use crate::node::ListenerKind;

fn error_code(cx: &NodeCx<'_>) -> i16 {
    let has_authenticated =
        cx.node.listener(cx.client.listener).protocol.has_sasl() || cx.client.principal != ANONYMOUS;
    if has_authenticated {
        ErrorCode::DelegationTokenAuthDisabled.code()
    } else {
        ErrorCode::DelegationTokenRequestNotAllowed.code()
    }
}

/// Answers a CreateDelegationToken.
pub fn create(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    let Ok(request) = CreateDelegationTokenRequest::decode(&mut Reader::new(body), cx.head.version) else {
        return Outcome::Close;
    };
    let error_code = error_code(cx);
    let requester = cx.client.principal.clone();
    let requester = requester.split_once(':').unwrap_or(("User", &requester));
    // Whose it would be: who asks, unless the request names another.
    let named = request.owner_principal_name.as_deref().filter(|name| !name.is_empty());
    let owner =
        named.map_or(requester, |name| (request.owner_principal_type.as_deref().unwrap_or_default(), name));
    // Only version 3 tells the two apart.
    let told = if cx.head.version >= 3 { requester } else { ("", "") };
    cx.answer(CreateDelegationTokenResponse {
        error_code,
        principal_type: Cow::Borrowed(owner.0),
        principal_name: Cow::Borrowed(owner.1),
        token_requester_principal_type: Cow::Borrowed(told.0),
        token_requester_principal_name: Cow::Borrowed(told.1),
        issue_timestamp_ms: -1,
        expiry_timestamp_ms: -1,
        max_timestamp_ms: -1,
        ..Default::default()
    })
}

/// Answers a RenewDelegationToken.
pub fn renew(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    let error_code = error_code(cx);
    match RenewDelegationTokenRequest::decode(&mut Reader::new(body), cx.head.version) {
        Ok(_) => cx.answer(RenewDelegationTokenResponse {
            error_code,
            expiry_timestamp_ms: -1,
            ..Default::default()
        }),
        Err(_) => Outcome::Close,
    }
}

/// Answers an ExpireDelegationToken.
pub fn expire(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    let error_code = error_code(cx);
    match ExpireDelegationTokenRequest::decode(&mut Reader::new(body), cx.head.version) {
        Ok(_) => cx.answer(ExpireDelegationTokenResponse {
            error_code,
            expiry_timestamp_ms: -1,
            ..Default::default()
        }),
        Err(_) => Outcome::Close,
    }
}

/// Answers a DescribeDelegationToken. Kafka lists it on the controller's listener too, and knows no answer there.
pub fn describe(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    if DescribeDelegationTokenRequest::decode(&mut Reader::new(body), cx.head.version).is_err() {
        return Outcome::Close;
    }
    let error_code = match cx.node.listener(cx.client.listener).kind {
        ListenerKind::Broker => error_code(cx),
        ListenerKind::Controller => ErrorCode::UnknownServerError.code(),
    };
    cx.answer(DescribeDelegationTokenResponse { error_code, ..Default::default() })
}
