//! Quotas of users, clients and addresses, and SCRAM credentials of users.

use super::Entities;
use crate::Streams;
use crate::cli::EarlyExit;
use kafka_client::admin::quotas::Quotas;
use kafka_client::admin::scram::{self, ITERATIONS_MIN, MECHANISMS};
use kafka_client::cluster::{Cluster, Route, checked};
use kafka_client::failure::Exception;
use kafka_client::hashed;
use metadata::config::{java, keys};
use protocol::ErrorCode;
use protocol::client::alter_client_quotas::{EntityData, OpData, RequestEntryData};
use protocol::client::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion,
};
use protocol::client::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};
use protocol::client::describe_user_scram_credentials::{DescribeUserScramCredentialsRequest, UserName};
use std::collections::BTreeMap;

/// The names of each entity type: on the command line, on the wire and in the output.
const NAMES: [(&str, &str, &str); 3] =
    [("users", "user", "user-principal"), ("clients", "client-id", "client-id"), ("ips", "ip", "ip")];

fn on_the_wire(kind: &str) -> &'static str {
    NAMES.iter().find(|(known, ..)| *known == kind).map_or("ip", |(_, wire, _)| wire)
}

/// The hash code of Java's `ClientQuotaEntity`.
fn hash(quotas: &Quotas) -> i32 {
    let part = |(kind, name): &(String, Option<String>)| {
        hashed::text(kind) ^ name.as_deref().map_or(0, hashed::text)
    };
    quotas.entity.iter().map(part).fold(31, i32::wrapping_add)
}

fn quotas(cluster: &mut Cluster, entities: &Entities<'_>) -> Result<Vec<Quotas>, Exception> {
    let types = &entities.types;
    let names = &entities.names;
    if names.len() > types.len() {
        return Err(Exception::argument("More entity names specified than entity types"));
    }
    let component = |(at, kind): (usize, &&str)| {
        let (match_type, name) = match names.get(at) {
            None => (2, None),
            Some(&"") => (1, None),
            Some(name) => (0, Some((*name).to_owned().into())),
        };
        ComponentData { entity_type: on_the_wire(kind).into(), match_type, match_: name }
    };
    let components = types.iter().enumerate().map(component).collect();
    let request = DescribeClientQuotasRequest { components, strict: true };
    let mut found = cluster.describe_quotas(&request).map_err(Exception::executed)?;
    let buckets = hashed::buckets_made_for(found.len());
    hashed::sort(&mut found, buckets, hash);
    for quotas in &mut found {
        let buckets = hashed::buckets_made_for(quotas.values.len());
        hashed::sort(&mut quotas.values, buckets, |(key, _)| hashed::text(key));
    }
    Ok(found)
}

pub(super) fn describe(
    cluster: &mut Cluster,
    entities: &Entities<'_>,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    for quotas in quotas(cluster, entities)? {
        let part = |(_, wire, shown): &(&str, &str, &str)| {
            let (_, name) = quotas.entity.iter().find(|(kind, _)| kind == wire)?;
            Some(match name.as_deref() {
                None | Some("") => format!("the default {shown}"),
                Some(name) => format!("{shown} '{name}'"),
            })
        };
        let entity: Vec<String> = NAMES.iter().filter_map(part).collect();
        let values: Vec<String> =
            quotas.values.iter().map(|(key, value)| format!("{key}={}", java::double_text(*value))).collect();
        writeln!(streams.out, "Quota configs for {} are {}", entity.join(", "), values.join(", "))?;
    }
    if entities.has_type(&["clients", "ips"]) || entities.names.contains(&"") {
        return Ok(());
    }
    const RESOURCE_NOT_FOUND: i16 = 91;
    let users = entities.names.iter().map(|name| UserName { name: (*name).into() });
    // A null list describes all users.
    let users = (!entities.names.is_empty()).then(|| users.collect());
    let request = DescribeUserScramCredentialsRequest { users };
    let lines: Vec<String> = cluster
        .call("describeUserScramCredentials", Route::Any, |connection| {
            let response = connection.call_highest(&request)?;
            checked(response.error_code, response.error_message.as_deref())?;
            let users = response.results.iter().filter(|user| user.error_code != RESOURCE_NOT_FOUND);
            let line = |user: &protocol::client::describe_user_scram_credentials::DescribeUserScramCredentialsResult<'_>| {
                if user.error_code != 0 {
                    let why = Exception::of_code(user.error_code, user.error_message.as_deref());
                    let why = format!("{}: {}", why.kind.java_name(), why.message());
                    return format!(
                        "Error retrieving SCRAM credential configs for user-principal '{}': {why}",
                        user.user
                    );
                }
                let infos = user.credential_infos.iter().map(|info| {
                    let name = MECHANISMS.iter().find(|(_, number)| *number == info.mechanism);
                    format!("{}=iterations={}", name.map_or("UNKNOWN", |(name, _)| name), info.iterations)
                });
                let infos = infos.collect::<Vec<_>>().join(", ");
                format!("SCRAM credential configs for user-principal '{}' are {infos}", user.user)
            };
            Ok(users.map(line).collect())
        })
        .map_err(Exception::executed)?;
    for line in lines {
        writeln!(streams.out, "{line}")?;
    }
    Ok(())
}

pub(super) fn alter(
    cluster: &mut Cluster,
    entities: &Entities<'_>,
    added: &BTreeMap<String, String>,
    deleted: &[String],
) -> Result<(), Exception> {
    let is_scram = |key: &str| MECHANISMS.iter().any(|(name, _)| *name == key);
    let is_quota = |key: &str| keys::CLIENT_QUOTA.get(key).is_some() && !is_scram(key);
    let unexpected = |verb: &str, kind: &str, what: &str, allowed: &dyn Fn(&str) -> bool, of: Vec<&str>| {
        let odd: Vec<&str> = of.into_iter().filter(|key| !allowed(key)).collect();
        if odd.is_empty() {
            return Ok(());
        }
        Err(Exception::argument(format!(
            "Only {what} configs can be {verb} for '{kind}' using --bootstrap-server. Unexpected config names: {}",
            odd.join(",")
        )))
    };
    let keys = |map: &BTreeMap<String, String>| map.keys().cloned().collect::<Vec<String>>();
    let added_keys = keys(added);
    let is_of_ips = entities.has_type(&["ips"]);
    let adds: Vec<&str> = added_keys.iter().map(String::as_str).collect();
    let deletes: Vec<&str> = deleted.iter().map(String::as_str).collect();
    if is_of_ips {
        let all = adds.into_iter().chain(deletes).collect::<Vec<_>>();
        let odd: Vec<&str> = all.into_iter().filter(|key| keys::IP_QUOTA.get(key).is_none()).collect();
        if !odd.is_empty() {
            return Err(Exception::argument(format!(
                "Only connection quota configs can be added for 'ips' using --bootstrap-server. Unexpected config names: {}",
                odd.join(", ")
            )));
        }
        return alter_quotas(cluster, entities, added, deleted);
    }
    if entities.has_type(&["clients"]) {
        unexpected("added", "clients", "quota", &is_quota, adds)?;
        unexpected("deleted", "clients", "quota", &is_quota, deletes)?;
        return alter_quotas(cluster, entities, added, deleted);
    }
    let is_either = |key: &str| is_quota(key) || is_scram(key);
    unexpected("added", "users", "quota and SCRAM credential", &is_either, adds.clone())?;
    unexpected("deleted", "users", "quota and SCRAM credential", &is_either, deletes.clone())?;
    let all = adds.iter().chain(&deletes);
    if !all.clone().any(|key| is_scram(key)) {
        return alter_quotas(cluster, entities, added, deleted);
    }
    if entities.names.contains(&"") {
        return Err(Exception::argument(
            "The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using \
             --bootstrap-server.",
        ));
    }
    if all.clone().any(|key| is_quota(key)) {
        return Err(Exception::argument(
            "Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server.",
        ));
    }
    alter_credentials(cluster, entities.names[0], added, deleted)
}

fn alter_quotas(
    cluster: &mut Cluster,
    entities: &Entities<'_>,
    added: &BTreeMap<String, String>,
    deleted: &[String],
) -> Result<(), Exception> {
    let known = quotas(cluster, entities)?;
    let is_known = |key: &String| known.first().is_some_and(|q| q.values.iter().any(|(name, _)| name == key));
    let unknown: Vec<&str> = deleted.iter().filter(|key| !is_known(key)).map(String::as_str).collect();
    if !unknown.is_empty() {
        let why = format!("Invalid config(s): {}", unknown.join(","));
        return Err(Exception::kafka(ErrorCode::InvalidConfig, why));
    }
    let mut ops = Vec::new();
    for (key, value) in added {
        let value = java::parse_double(value).ok_or_else(|| {
            Exception::argument(format!("Cannot parse quota configuration value for {key}: {value}"))
        })?;
        ops.push(OpData { key: key.as_str().into(), value, remove: false });
    }
    ops.extend(deleted.iter().map(|key| OpData { key: key.as_str().into(), value: 0.0, remove: true }));
    let part = |(kind, name): (&&str, &&str)| EntityData {
        entity_type: on_the_wire(kind).into(),
        entity_name: (!name.is_empty()).then(|| (*name).to_owned().into()),
    };
    let entity = entities.types.iter().zip(&entities.names).map(part).collect();
    cluster.alter_quotas(RequestEntryData { entity, ops }).map_err(Exception::executed)
}

fn alter_credentials(
    cluster: &mut Cluster,
    user: &str,
    added: &BTreeMap<String, String>,
    deleted: &[String],
) -> Result<(), Exception> {
    let number =
        |name: &str| MECHANISMS.iter().find(|(known, _)| *known == name).map_or(0, |(_, number)| *number);
    let mut upsertions = Vec::new();
    for (name, credential) in added {
        let (iterations, password) = credential_parts(name, credential)?;
        if password.is_empty() {
            let why = "Password must not be empty";
            return Err(Exception::kafka(ErrorCode::UnacceptableCredential, why).executed());
        }
        upsertions.push(scram::upsertion(user, number(name), password, iterations)?);
    }
    let deletions =
        deleted.iter().map(|name| ScramCredentialDeletion { name: user.into(), mechanism: number(name) });
    let request = AlterUserScramCredentialsRequest { deletions: deletions.collect(), upsertions };
    scram::alter(cluster, &request).map_err(Exception::executed)
}

/// `iterations=N,password=P`, or the password alone.
fn credential_parts<'a>(mechanism: &str, text: &'a str) -> Result<(i32, &'a str), Exception> {
    let shown = mechanism.replace('-', "_");
    let wrong = || Exception::argument(format!("Invalid credential property {shown}={text}"));
    let (iterations, rest) = match text.strip_prefix("iterations=") {
        Some(rest) => rest.split_once(',').ok_or_else(wrong)?,
        None => ("-1", text),
    };
    let password = rest.strip_prefix("password=").ok_or_else(wrong)?;
    let iterations = match iterations {
        "-1" => ITERATIONS_MIN,
        digits => digits.parse().map_err(|_| wrong())?,
    };
    if iterations < ITERATIONS_MIN {
        return Err(Exception::argument(format!(
            "Iterations {iterations} is less than the minimum {ITERATIONS_MIN} required for {mechanism}"
        )));
    }
    Ok((iterations, password))
}
