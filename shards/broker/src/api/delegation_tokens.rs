//! CreateDelegationToken and DescribeDelegationToken, versions 1 to 3, RenewDelegationToken and
//! ExpireDelegationToken, versions 1 and 2 (KIP-48). Version 3 adds tokens for other users (KIP-373).
//!
//! A broker describes tokens from its image and forwards the rest, unless the client may not request tokens
//! at all.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::BytesMut;
use metadata::access::DelegationToken;
use metadata::controller::tokens::rejected_creation;
use protocol::ErrorCode;
use protocol::client::create_delegation_token::CreateDelegationTokenRequest;
use protocol::client::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};
use protocol::client::expire_delegation_token::{
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
};
use protocol::client::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};
use protocol::enums::{AclOperation, ResourceType};
use protocol::wire::Reader;
use security::token::TokenKey;

use super::{Cx, NodeCx, Outcome, forward};
use crate::messages::job::JobQueue;

const NOT_ALLOWED: ErrorCode = ErrorCode::DelegationTokenRequestNotAllowed;

pub fn create(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    if cx.client.may_request_tokens(cx.node) {
        return forward::start(cx, body);
    }
    let version = cx.head.version;
    match CreateDelegationTokenRequest::decode(&mut Reader::new(&body), version) {
        Ok(request) => cx.respond(rejected_creation(&request, version, &cx.client.principal, NOT_ALLOWED)),
        Err(_) => Outcome::MALFORMED,
    }
}

pub fn renew(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    if cx.client.may_request_tokens(cx.node) {
        return forward::start(cx, body);
    }
    let error_code = NOT_ALLOWED.code();
    let expiry_timestamp_ms = -1;
    match RenewDelegationTokenRequest::decode(&mut Reader::new(&body), cx.head.version) {
        Ok(_) => {
            cx.respond(RenewDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() })
        }
        Err(_) => Outcome::MALFORMED,
    }
}

pub fn expire(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    if cx.client.may_request_tokens(cx.node) {
        return forward::start(cx, body);
    }
    let error_code = NOT_ALLOWED.code();
    let expiry_timestamp_ms = -1;
    match ExpireDelegationTokenRequest::decode(&mut Reader::new(&body), cx.head.version) {
        Ok(_) => cx.respond(ExpireDelegationTokenResponse {
            error_code,
            expiry_timestamp_ms,
            ..Default::default()
        }),
        Err(_) => Outcome::MALFORMED,
    }
}

/// A job writes the response, since each token costs an HMAC.
pub fn describe(cx: &mut Cx<'_>, body: BytesMut) -> Outcome {
    let Ok(request) = DescribeDelegationTokenRequest::decode(&mut Reader::new(&body), cx.head.version) else {
        return Outcome::MALFORMED;
    };
    let key = match cx.client.may_request_tokens(cx.node) {
        true => cx.node.identity.config.token_key.clone().ok_or(ErrorCode::DelegationTokenAuthDisabled),
        false => Err(NOT_ALLOWED),
    };
    let key = match key {
        Ok(key) => key,
        Err(code) => {
            return cx
                .respond(DescribeDelegationTokenResponse { error_code: code.code(), ..Default::default() });
        }
    };
    let image = Arc::clone(&cx.node.image);
    let allows = cx.client.detached_authorizer(cx.node);
    let principal = cx.client.principal.to_string();
    let throttle_time_ms = cx.client.throttle_ms();
    let request = request.into_owned();
    cx.respond_from_job(JobQueue::Large, move |_, out, version| {
        let owners: Option<BTreeSet<String>> = (request.owners.as_ref()).map(|owners| {
            owners.iter().map(|it| format!("{}:{}", it.principal_type, it.principal_name)).collect()
        });
        let tokens = image.tokens.values().filter(|token| {
            owners.as_ref().is_none_or(|owners| token.principals().any(|it| owners.contains(it)))
                && (token.principals().any(|it| it == principal)
                    || allows(AclOperation::Describe, ResourceType::DelegationToken, &token.id)
                    || allows(AclOperation::DescribeTokens, ResourceType::User, &token.owner))
        });
        let tokens = tokens.map(|token| described(token, &key, version)).collect();
        DescribeDelegationTokenResponse { error_code: 0, tokens, throttle_time_ms }.encode(out, version)
    })
}

/// Kafka lists DescribeDelegationToken on the controller's listener too, and has no handler there.
pub fn reject_describe(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    let error_code = ErrorCode::UnknownServerError.code();
    match DescribeDelegationTokenRequest::decode(&mut Reader::new(body), cx.head.version) {
        Ok(_) => cx.respond(DescribeDelegationTokenResponse { error_code, ..Default::default() }),
        Err(_) => Outcome::MALFORMED,
    }
}

fn described<'a>(token: &'a DelegationToken, key: &TokenKey, version: i16) -> DescribedDelegationToken<'a> {
    let split = |principal: &'a str| principal.split_once(':').unwrap_or(("User", principal));
    let owner = split(&token.owner);
    let requester = if version >= 3 { split(&token.requester) } else { ("", "") };
    let renewers = token.renewers.iter().map(|renewer| split(renewer)).map(|(kind, name)| {
        DescribedDelegationTokenRenewer { principal_type: kind.into(), principal_name: name.into() }
    });
    DescribedDelegationToken {
        principal_type: owner.0.into(),
        principal_name: owner.1.into(),
        token_requester_principal_type: requester.0.into(),
        token_requester_principal_name: requester.1.into(),
        issue_timestamp: token.issued.0,
        expiry_timestamp: token.expires.0,
        max_timestamp: token.max.0,
        token_id: token.id.as_str().into(),
        hmac: key.hmac(&token.id).expose().to_vec().into(),
        renewers: renewers.collect(),
    }
}
