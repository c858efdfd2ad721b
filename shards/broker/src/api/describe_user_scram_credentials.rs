//! DescribeUserScramCredentials, version 0 (KIP-554).
//!
//! Returns each user's mechanisms and iteration counts, never a secret. Kafka lists the API on the controller
//! listener too, but has no handler there.

use std::borrow::Cow;
use std::collections::BTreeMap;

use metadata::access::ScramKey;
use metadata::image::Image;
use protocol::ErrorCode;
use protocol::client::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
};
use protocol::enums::AclOperation;
use protocol::wire::Reader;

use super::read_only::{Output, ReadCx};
use super::{NodeCx, Outcome};
use crate::messages::read_only::ReadOnlyError;

/// SCRAM-SHA-256 and SCRAM-SHA-512.
const MECHANISMS: [i8; 2] = [1, 2];

pub fn serve(cx: &ReadCx<'_>, out: &mut Output<'_>, body: &[u8]) -> Result<(), ReadOnlyError> {
    let request = DescribeUserScramCredentialsRequest::decode(&mut Reader::new(body), cx.version)?;
    out.charge(request.users.as_ref().map_or(0, Vec::len))?;
    if !cx.client.allows_cluster(cx.node, AclOperation::Describe) {
        // Kafka repeats the error for each user, without the name.
        let error_code = ErrorCode::ClusterAuthorizationFailed.code();
        let row =
            DescribeUserScramCredentialsResult { error_code, error_message: None, ..Default::default() };
        return out.respond(
            cx,
            DescribeUserScramCredentialsResponse {
                error_code,
                error_message: None,
                results: vec![row; request.users.map_or(0, |users| users.len())],
                ..Default::default()
            },
        );
    }
    let image = &cx.node.image;
    // Counts how often the request names each user. An empty list means all users.
    let mut users: BTreeMap<&str, usize> = BTreeMap::new();
    for user in request.users.iter().flatten() {
        *users.entry(&user.name).or_default() += 1;
    }
    if users.is_empty() {
        out.charge(image.scram.len())?;
        users.extend(image.scram.keys().map(|key| (&*key.user, 1)));
    }
    let results = users.into_iter().map(|(user, count)| describe(image, user, count > 1)).collect();
    out.respond(cx, DescribeUserScramCredentialsResponse { results, ..Default::default() })
}

/// Rejects a request on the controller listener.
pub fn reject(cx: &mut NodeCx<'_>, body: &[u8]) -> Outcome {
    let Ok(request) = DescribeUserScramCredentialsRequest::decode(&mut Reader::new(body), cx.head.version)
    else {
        return Outcome::MALFORMED;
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
    let reject = |code: ErrorCode, message: &'static str| DescribeUserScramCredentialsResult {
        user: Cow::Borrowed(user),
        error_code: code.code(),
        error_message: Some(format!("{message}: {user}").into()),
        ..Default::default()
    };
    if is_repeated {
        return reject(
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
        return reject(
            ErrorCode::ResourceNotFound,
            "Attempt to describe a user credential that does not exist",
        );
    }
    DescribeUserScramCredentialsResult { user: Cow::Borrowed(user), credential_infos, ..Default::default() }
}
