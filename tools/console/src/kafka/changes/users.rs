//! Creates and deletes SCRAM users, and sets their passwords. Each credential needs a request of its own,
//! because the controller rejects one that names a user twice.
//!
//! Invariants:
//! - a new password replaces all credentials of its user, so the old one works with no mechanism;
//! - no message contains a password.

use super::{check_unpadded, wait_until};
use crate::api::access::SetUser;
use crate::api::field::{self, given};
use crate::api::lists::{ConfirmedName, Empty};
use crate::call::{Call, Failure};
use crate::kafka::context::Context;
use crate::kafka::principals::scram_users;
use crate::login::checked_field;
use kafka_client::admin::scram;
use protocol::client::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion,
};
use protocol::enums::ScramMechanism;
use security::sasl::scram::ITERATIONS;
use std::collections::BTreeMap;

pub fn set(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let request: SetUser = field::read(&call.body);
    let user = &request.name.name("name")?;
    let password = &request.password.name("password")?;
    if user.is_empty() || password.is_empty() {
        return Err(Failure::invalid("The name and the password must not be empty."));
    }
    checked_field("password", password)?;
    let mechanism = mechanism(request.mechanism.valid().as_deref())?;
    let iterations = given(request.iterations).within("iterations", ITERATIONS)?;
    let mut wanted = credentials(context, user)?;
    if wanted.is_empty() {
        check_unpadded(user)?;
        checked_field("name", user)?;
    } else if given(request.confirm).confirm("user's name", user).is_err() {
        return Err(Failure::conflict(format!("The user {user:.300} exists. Change its password instead.")));
    }
    wanted.entry(mechanism.code()).or_insert(scram::ITERATIONS_MIN);
    let mut requests = Vec::new();
    for (&mechanism, count) in &mut wanted {
        *count = iterations.unwrap_or(*count);
        let upsertions = vec![scram::upsertion(user, mechanism, password, *count)?];
        requests.push(AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions });
    }
    alter(context, requests)?;
    wait_until(|| Ok(credentials(context, user)? == wanted));
    Ok(Empty {})
}

pub fn delete(call: &Call, context: &mut Context<'_>) -> Result<Empty, Failure> {
    let request: ConfirmedName = field::read(&call.body);
    let user = &request.name.name("name")?;
    request.confirm.confirm("user's name", user)?;
    let stored = credentials(context, user)?;
    if stored.is_empty() {
        return Err(Failure::not_found(format!("The user {user:.300} does not exist.")));
    }
    let requests = stored.into_keys().map(|mechanism| AlterUserScramCredentialsRequest {
        deletions: vec![ScramCredentialDeletion { name: user.into(), mechanism }],
        upsertions: Vec::new(),
    });
    alter(context, requests.collect())?;
    wait_until(|| Ok(credentials(context, user)?.is_empty()));
    Ok(Empty {})
}

fn mechanism(name: Option<&str>) -> Result<ScramMechanism, Failure> {
    ScramMechanism::ALL.iter().copied().find(|it| name == Some(it.name())).ok_or_else(|| {
        let names = Vec::from_iter(ScramMechanism::ALL.iter().map(|it| it.name()));
        Failure::invalid(format!("mechanism must be one of: {}.", names.join(", ")))
    })
}

fn alter(
    context: &mut Context<'_>,
    requests: Vec<AlterUserScramCredentialsRequest<'_>>,
) -> Result<(), Failure> {
    for (index, request) in requests.iter().enumerate() {
        scram::alter(context.cluster(), request).map_err(|exception| match index {
            0 => Failure::from(exception),
            _ => Failure::from(exception).noting("The old password may still work with one mechanism."),
        })?;
    }
    Ok(())
}

/// The iterations of each of the user's mechanisms.
fn credentials(context: &mut Context<'_>, name: &str) -> Result<BTreeMap<i8, i32>, Failure> {
    let users = scram_users(context.cluster())?.into_iter().filter(|user| user.user == name);
    Ok(users.flat_map(|user| user.credential_infos).map(|info| (info.mechanism, info.iterations)).collect())
}
