//! DescribeUserScramCredentials, version 0 (KIP-554).
//!
//! The mechanisms and iterations that are set for users: nothing that lets anybody in. Nobody logs in with them yet. Kafka lists it on
//! the controller's listener too, and knows no answer there.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::access::ScramKey;
use metadata::image::Image;
use protocol::ErrorCode;
use protocol::client::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;

use super::{NodeCx, Outcome};

/// SCRAM-SHA-256 and SCRAM-SHA-512.
const MECHANISMS: [i8; 2] = [1, 2];

/// Answers a request.
pub fn serve(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    let Ok(request) = DescribeUserScramCredentialsRequest::decode(&mut Reader::new(body), cx.head.version)
    else {
        return Outcome::Close;
    };
    if !cx.client.allows_cluster(cx.node, AclOperation::Describe) {
        // Kafka repeats the error for each user, without the name.
        let error_code = ErrorCode::ClusterAuthorizationFailed.code();
        let row =
            DescribeUserScramCredentialsResult { error_code, error_message: None, ..Default::default() };
        return cx.respond(DescribeUserScramCredentialsResponse {
            error_code,
            error_message: None,
            results: vec![row; request.users.map_or(0, |users| users.len())],
            ..Default::default()
        });
    }
    let image = Arc::clone(&cx.node.image);
    // Each user with how often it was asked for; without any, all that there are.
    let mut users: BTreeMap<&str, usize> = BTreeMap::new();
    for user in request.users.iter().flatten() {
        *users.entry(&user.name).or_default() += 1;
    }
    if users.is_empty() {
        users.extend(image.scram.keys().map(|key| (&*key.user, 1)));
    }
    let results = users.into_iter().map(|(user, count)| describe(&image, user, count > 1)).collect();
    cx.respond(DescribeUserScramCredentialsResponse { results, ..Default::default() })
}

/// Answers a request to the controller.
pub fn refuse(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    let Ok(request) = DescribeUserScramCredentialsRequest::decode(&mut Reader::new(body), cx.head.version)
    else {
        return Outcome::Close;
    };
    let error_code = ErrorCode::UnknownServerError.code();
    let row = DescribeUserScramCredentialsResult { error_code, error_message: None, ..Default::default() };
    let results = vec![row; request.users.map_or(0, |users| users.len())];
    cx.respond(DescribeUserScramCredentialsResponse {
        error_code,
        error_message: None,
        results,
        ..Default::default()
    })
}

fn describe<'a>(image: &Image, user: &'a str, is_repeated: bool) -> DescribeUserScramCredentialsResult<'a> {
    let refuse = |code: ErrorCode, message: &'static str| DescribeUserScramCredentialsResult {
        user: Cow::Borrowed(user),
        error_code: code.code(),
        error_message: Some(format!("{message}: {user}").into()),
        ..Default::default()
    };
    if is_repeated {
        return refuse(
            ErrorCode::DuplicateResource,
            "Cannot describe SCRAM credentials for the same user twice in a single request",
        );
    }
    let infos = MECHANISMS.iter().filter_map(|mechanism| {
        let key = ScramKey { mechanism: *mechanism, user: user.to_owned() };
        let credential = image.scram.get(&key)?;
        Some(CredentialInfo { mechanism: *mechanism, iterations: credential.iterations })
    });
    let credential_infos: Vec<_> = infos.collect();
    if credential_infos.is_empty() {
        return refuse(
            ErrorCode::ResourceNotFound,
            "Attempt to describe a user credential that does not exist",
        );
    }
    DescribeUserScramCredentialsResult { user: Cow::Borrowed(user), credential_infos, ..Default::default() }
}
