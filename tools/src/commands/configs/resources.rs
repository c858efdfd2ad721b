//! Configs of topics, brokers, their loggers, groups and client metrics.

use crate::Streams;
use crate::cli::EarlyExit;
use kafka_client::admin::configs::{Entry, Op, Resource, SOURCES};
use kafka_client::cluster::Cluster;
use kafka_client::failure::Exception;
use kafka_client::hashed;
use protocol::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};

/// The resource type of an entity type, and the config source of its dynamic configs.
fn resource(kind: &str, name: &str) -> (Resource, Option<&'static str>) {
    match kind {
        "topics" => (Resource::Topic, Some("DYNAMIC_TOPIC_CONFIG")),
        "brokers" if name.is_empty() => (Resource::Broker, Some("DYNAMIC_DEFAULT_BROKER_CONFIG")),
        "brokers" => (Resource::Broker, Some("DYNAMIC_BROKER_CONFIG")),
        "client-metrics" => (Resource::ClientMetrics, Some("DYNAMIC_CLIENT_METRICS_CONFIG")),
        "groups" => (Resource::Group, Some("DYNAMIC_GROUP_CONFIG")),
        _ => (Resource::BrokerLogger, None),
    }
}

fn source(number: i8) -> &'static str {
    usize::try_from(number).ok().and_then(|number| SOURCES.get(number)).unwrap_or(&SOURCES[0])
}

/// The dynamic configs among `entries`, sorted by name. `all` adds static and default values.
fn shown(mut entries: Vec<Entry>, kind: &str, name: &str, all: bool) -> Vec<Entry> {
    let (_, dynamic) = resource(kind, name);
    entries.retain(|entry| all || dynamic.is_none_or(|dynamic| source(entry.source) == dynamic));
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries
}

/// Rejects an invalid topic name.
fn check_topic(name: &str) -> Result<(), Exception> {
    let is_fine = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let why = match name {
        "" => "the empty string is not allowed".to_owned(),
        "." | ".." => format!("'{name}' is not allowed"),
        _ if name.len() > 249 => {
            format!("the length of '{name}' is longer than the max allowed length 249")
        }
        _ if !name.chars().all(is_fine) => {
            format!(
                "'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
            )
        }
        _ => return Ok(()),
    };
    Err(Exception::kafka(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {why}")))
}

/// Lists all entities of a type.
fn all(cluster: &mut Cluster, kind: &str) -> Result<Vec<String>, Exception> {
    // Groups that have configs but do not exist are listed last.
    let mut more = Vec::new();
    let mut names: Vec<String> = match kind {
        "topics" => cluster.topics(None)?.into_iter().map(|topic| topic.name).collect(),
        "brokers" | "broker-loggers" => cluster.nodes()?.iter().map(|node| node.id.to_string()).collect(),
        "client-metrics" => cluster.config_resources(Resource::ClientMetrics)?,
        _ => {
            let names: Vec<String> =
                cluster.list_groups(&[], &[])?.into_iter().map(|group| group.id).collect();
            match cluster.config_resources(Resource::Group) {
                Ok(others) => more = others,
                // Older brokers list client metrics alone.
                Err(exception)
                    if exception.is(ErrorCode::UnsupportedVersion)
                        || exception.is(ErrorCode::ClusterAuthorizationFailed) => {}
                Err(exception) => return Err(exception),
            }
            names
        }
    };
    names.sort();
    if matches!(kind, "topics" | "groups") {
        let buckets = hashed::buckets_grown_to(names.len());
        hashed::sort(&mut names, buckets, |name| hashed::text(name));
    }
    let listed = BTreeSet::from_iter(&names);
    more.retain(|name| !listed.contains(name));
    names.extend(more);
    Ok(names)
}

pub(super) fn describe(
    cluster: &mut Cluster,
    kind: &str,
    name: Option<&str>,
    with_all: bool,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let singular = &kind[..kind.len() - 1];
    let names = match name {
        None => {
            let mut names = all(cluster, kind).map_err(Exception::executed)?;
            if matches!(kind, "brokers" | "broker-loggers") {
                names.push(String::new());
            }
            names
        }
        Some(name) => {
            if !with_all && kind == "topics" {
                check_topic(name)?;
            }
            let is_known = with_all
                || (name.is_empty() && matches!(kind, "brokers" | "broker-loggers"))
                || all(cluster, kind).map_err(Exception::executed)?.iter().any(|known| known == name);
            if !is_known {
                let line = format!("The {singular} '{name}' doesn't exist and doesn't have dynamic config.");
                return Ok(writeln!(streams.out, "{line}")?);
            }
            vec![name.to_owned()]
        }
    };
    // Each broker describes itself.
    let (resource, _) = resource(kind, "");
    let is_batched = names.len() > 1 && !matches!(resource, Resource::Broker | Resource::BrokerLogger);
    let mut batched =
        cluster.describe_configs_of_each(resource, if is_batched { &names[..] } else { &[] }, true);
    for name in &names {
        if name.is_empty() {
            writeln!(streams.out, "Default configs for {kind} in the cluster are:")?;
        } else {
            let which = if with_all { "All" } else { "Dynamic" };
            writeln!(streams.out, "{which} configs for {singular} {name} are:")?;
        }
        if kind == "topics" {
            check_topic(name)?;
        }
        let entries = batched.remove(name).unwrap_or_else(|| cluster.describe_configs(resource, name, true));
        for entry in shown(entries.map_err(Exception::executed)?, kind, name, with_all) {
            let or_null = |value: &Option<String>| value.clone().unwrap_or_else(|| "null".to_owned());
            let synonyms: Vec<String> = entry
                .synonyms
                .iter()
                .map(|(name, value, number)| format!("{}:{name}={}", source(*number), or_null(value)))
                .collect();
            let name = &entry.name;
            let value = or_null(&entry.value);
            let sensitive = entry.is_sensitive;
            let synonyms = synonyms.join(", ");
            writeln!(streams.out, "  {name}={value} sensitive={sensitive} synonyms={{{synonyms}}}")?;
        }
    }
    Ok(())
}

pub(super) fn alter(
    cluster: &mut Cluster,
    kind: &str,
    name: &str,
    added: &BTreeMap<String, String>,
    deleted: &[String],
) -> Result<(), EarlyExit> {
    if kind == "broker-loggers" {
        let known =
            cluster.describe_configs(Resource::BrokerLogger, name, true).map_err(Exception::executed)?;
        let is_unknown = |key: &&String| !known.iter().any(|entry| entry.name == **key);
        let unknown: Vec<&str> =
            deleted.iter().chain(added.keys()).filter(is_unknown).map(String::as_str).collect();
        if !unknown.is_empty() {
            let why = format!("Invalid broker logger(s): {}", unknown.join(","));
            return Err(Exception::kafka(ErrorCode::InvalidConfig, why).into());
        }
    }
    let removals = deleted.iter().map(|key| (key.clone(), Op::Delete, Some(String::new())));
    let sets = added.iter().map(|(key, value)| (key.clone(), Op::Set, Some(value.clone())));
    let changes: Vec<_> = removals.chain(sets).collect();
    let (resource, _) = resource(kind, name);
    Ok(cluster.alter_configs(resource, name, &changes).map_err(Exception::executed)?)
}
