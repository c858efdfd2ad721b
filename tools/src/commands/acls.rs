//! `kafka-acls.sh`: adds, removes and lists ACLs.
//!
//! Kafka's tool prints in the order of hash sets, which changes from run to run; this one sorts.

use std::collections::BTreeSet;

use metadata::access::operations_of;
use protocol::enums::{AclOperation, AclPermissionType, PatternType, ResourceType};

use crate::cli::options::{COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::acls::{Acls, Entry, Pattern, create, delete, describe};
use kafka_client::cluster::{self, Cluster};
use kafka_client::failure::Exception;

pub static TOOL: Tool = Tool {
    name: "acls",
    script: "kafka-acls.sh",
    class: "AclCommand",
    description: "Add, remove and list ACLs.",
    examples: &[
        "--bootstrap-server localhost:9092 --add --allow-principal User:alice --producer --topic orders",
        "--bootstrap-server localhost:9092 --list --topic orders --resource-pattern-type match",
        "--bootstrap-server localhost:9092 --remove --topic orders --force",
    ],
    grammar: Grammar::Flat,
    options: &[
        Opt::text(&["bootstrap-server"], "host:port,...", "Brokers to connect to."),
        Opt::text(&["bootstrap-controller"], "host:port,...", "Controllers to connect to, instead of brokers."),
        COMMAND_CONFIG,
        Opt::flag(&["add"], "Create ACLs."),
        Opt::flag(&["remove"], "Delete ACLs; without a principal, all ACLs of the resources."),
        Opt::flag(&["list"], "Print the ACLs of the resources, or all ACLs."),
        Opt::text(&["topic"], "name", "A topic, or * for every topic.").repeated(),
        Opt::text(&["group"], "id", "A group, or * for every group.").repeated(),
        Opt::flag(&["cluster"], "The cluster resource."),
        Opt::text(&["transactional-id"], "id", "A transactional id, or * for every one.").repeated(),
        Opt::text(&["delegation-token"], "id", "A delegation token, or * for every one.").repeated(),
        Opt::text(&["user-principal"], "Type:name", "A user as the resource of CreateTokens and DescribeTokens.").repeated(),
        Opt::text(
            &["resource-pattern-type"],
            "type",
            "Either literal or prefixed; --list and --remove also take any (both types, by exact name) and match (every ACL that \
             applies to the name).",
        )
        .default("LITERAL"),
        Opt::text(&["allow-principal"], "Type:name", "Who is allowed; User:* is everyone.").repeated(),
        Opt::text(&["deny-principal"], "Type:name", "Who is denied, whatever other ACLs allow.").repeated(),
        Opt::text(&["allow-host"], "address", "IP address or CIDR range of the allowed principals; any if omitted.").repeated(),
        Opt::text(&["deny-host"], "address", "IP address or CIDR range of the denied principals; any if omitted.").repeated(),
        Opt::text(
            &["operation"],
            "name",
            "Read, Write, Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite, \
             CreateTokens, DescribeTokens, TwoPhaseCommit or All.",
        )
        .default("All")
        .repeated(),
        Opt::flag(&["producer"], "Short for Write, Describe and Create on the topics, and Write and Describe on the transactional ids."),
        Opt::flag(&["idempotent"], "With --producer: also IdempotentWrite on the cluster."),
        Opt::flag(&["consumer"], "Short for Read and Describe on the topics, and Read on the groups."),
        Opt::text(&["principal"], "Type:name", "With --list: only the ACLs of this principal.").repeated(),
        Opt::flag(&["force"], "Remove without asking for confirmation."),
    ],
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: false,
    run,
};

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    check(options)?;
    match act(options, streams) {
        Err(EarlyExit::Thrown(exception)) => {
            writeln!(
                streams.out,
                "Error while executing ACL command: {}\n{}",
                exception.message(),
                exception.trace()
            )?;
            Ok(1)
        }
        done => done.map(|()| 0),
    }
}

fn usage<T>(why: &str) -> Result<T, EarlyExit> {
    Err(EarlyExit::Usage(why.to_owned()))
}

fn check(options: &Options) -> Result<(), EarlyExit> {
    let has = |name: &str| options.has(name);
    match (has("bootstrap-server"), has("bootstrap-controller")) {
        (true, true) => {
            return usage("Only one of --bootstrap-server or --bootstrap-controller must be specified");
        }
        (false, false) => {
            return usage("One of --bootstrap-server or --bootstrap-controller must be specified");
        }
        _ => {}
    }
    if ["add", "remove", "list"].into_iter().filter(|action| has(action)).count() != 1 {
        return usage("Command must include exactly one action: --list, --add, --remove. ");
    }
    options.exclude(
        "list",
        &["producer", "consumer", "allow-host", "allow-principal", "deny-host", "deny-principal"],
    )?;
    for role in ["producer", "consumer"] {
        options.exclude(role, &["operation", "deny-principal", "deny-host"])?;
    }
    let has_producers_resource = !has("producer") && (has("cluster") || has("transactional-id"));
    if has("principal") && !has("list") {
        usage("The --principal option is only available if --list is set")
    } else if has("producer") && !has("topic") {
        usage("With --producer you must specify a --topic")
    } else if has("idempotent") && !has("producer") {
        usage("The --idempotent option is only available if --producer is set")
    } else if has("consumer") && (!has("topic") || !has("group") || has_producers_resource) {
        usage(
            "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should \
             be specified.",
        )
    } else {
        Ok(())
    }
}

fn act(options: &Options, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let patterns = patterns(options)?;
    let connect = || -> Result<Cluster, Exception> {
        let controllers = options.value("bootstrap-controller");
        let servers = controllers.or(options.value("bootstrap-server")).unwrap_or_default();
        Cluster::new(servers, controllers.is_some(), cluster::load(options.value("command-config"))?)
    };
    if options.has("list") {
        return list(&mut connect()?, &patterns, &principals(options, "principal")?, streams);
    }
    let acls = wanted(options, &patterns)?;
    if options.has("remove") {
        return remove(&mut connect()?, &acls, options.has("force"), streams);
    }
    if let Some(Pattern { kind, .. }) =
        patterns.iter().find(|it| matches!(it.kind, PatternType::Any | PatternType::Match))
    {
        return usage(&format!(
            "A '--resource-pattern-type' value of '{}' is not valid when adding acls.",
            kind.name()
        ));
    }
    if acls.values().any(BTreeSet::is_empty) {
        return usage(
            "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.",
        );
    }
    add(&mut connect()?, &acls, streams)
}

fn patterns(options: &Options) -> Result<Vec<Pattern>, EarlyExit> {
    let text = options.value("resource-pattern-type").unwrap_or_default();
    let Some(&kind) = PatternType::ALL[1..].iter().find(|kind| kind.name().eq_ignore_ascii_case(text)) else {
        return usage(&format!(
            "--resource-pattern-type must be literal, prefixed, any or match, not '{text}'"
        ));
    };
    let mut patterns = Vec::new();
    for (option, resource) in [
        ("topic", ResourceType::Topic),
        ("group", ResourceType::Group),
        ("transactional-id", ResourceType::TransactionalId),
        ("delegation-token", ResourceType::DelegationToken),
        ("user-principal", ResourceType::User),
    ] {
        for name in options.values(option) {
            let name = if resource == ResourceType::TransactionalId { name } else { name.trim() };
            patterns.push(Pattern { resource, name: name.to_owned(), kind });
        }
    }
    if options.has("idempotent") || (options.has("cluster") && kind == PatternType::Literal) {
        let name = "kafka-cluster".to_owned();
        patterns.push(Pattern { resource: ResourceType::Cluster, name, kind: PatternType::Literal });
    }
    Ok(patterns)
}

fn principals<'a>(options: &'a Options, option: &str) -> Result<Vec<&'a str>, Exception> {
    let principals: Vec<&str> = options.values(option).iter().map(|text| text.trim()).collect();
    match principals.iter().find(|text| !text.contains(':')) {
        Some(text) => Err(Exception::argument(format!(
            "expected a string in format principalType:principalName but got {text}"
        ))),
        None => Ok(principals),
    }
}

/// The entries that the command line gives for each pattern; none if it names no principal.
fn wanted(options: &Options, patterns: &[Pattern]) -> Result<Acls, EarlyExit> {
    use AclOperation::{All, Create, Describe, IdempotentWrite, Read, Write};
    if patterns.is_empty() {
        return usage(
            "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or --delegation-token \
             <Delegation Token ID>",
        );
    }
    let produces = options.has("producer");
    let consumes = options.has("consumer");
    let mut acls = Acls::new();
    for pattern in patterns {
        let mut operations: Vec<AclOperation> =
            options.values("operation").iter().map(|name| operation(name)).collect();
        match pattern.resource {
            _ if !produces && !consumes => operations.extend(operations.is_empty().then_some(All)),
            ResourceType::Topic => {
                operations.push(Describe);
                operations
                    .extend([Write, Create].into_iter().filter(|_| produces).chain(consumes.then_some(Read)));
            }
            ResourceType::TransactionalId if produces => operations.extend([Write, Describe]),
            ResourceType::Cluster if options.has("idempotent") => operations.push(IdempotentWrite),
            ResourceType::Group if consumes => operations.push(Read),
            _ => continue,
        }
        let valid = [operations_of(pattern.resource), &[All]].concat();
        if !operations.iter().all(|operation| valid.contains(operation)) {
            let names: Vec<_> = valid.iter().map(|operation| operation.name()).collect();
            return usage(&format!(
                "ResourceType {} only supports operations [{}]",
                pattern.resource.name(),
                names.join(", ")
            ));
        }
        let entries = acls.entry(pattern.clone()).or_default();
        for (permission, word) in [(AclPermissionType::Allow, "allow"), (AclPermissionType::Deny, "deny")] {
            let hosts = options.values(&format!("{word}-host"));
            let hosts: Vec<&str> =
                hosts.iter().map(|host| host.trim()).chain(hosts.is_empty().then_some("*")).collect();
            for principal in principals(options, &format!("{word}-principal"))? {
                for host in &hosts {
                    entries.extend(operations.iter().map(|&operation| Entry {
                        principal: principal.to_owned(),
                        host: (*host).to_owned(),
                        operation,
                        permission,
                    }));
                }
            }
        }
    }
    Ok(acls)
}

/// Accepts `DescribeConfigs` and `DESCRIBE_CONFIGS`, in any case.
fn operation(name: &str) -> AclOperation {
    let name = name.trim().replace('_', "");
    let is_named = |operation: &AclOperation| operation.name().replace('_', "").eq_ignore_ascii_case(&name);
    AclOperation::ALL.iter().copied().find(is_named).unwrap_or(AclOperation::Unknown)
}

fn add(cluster: &mut Cluster, acls: &Acls, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    for (pattern, entries) in acls {
        let existing = describe(cluster, Some(pattern))?.remove(pattern).unwrap_or_default();
        for entry in entries.intersection(&existing) {
            writeln!(streams.out, "Acl (pattern={pattern}, entry={entry}) already exists.")?;
        }
        let new = entries - &existing;
        if new.is_empty() {
            continue;
        }
        writeln!(streams.out, "Adding ACLs for resource `{pattern}`: \n {}\n", lines(&new))?;
        create(cluster, pattern, &new)?;
    }
    Ok(())
}

fn remove(
    cluster: &mut Cluster,
    acls: &Acls,
    is_forced: bool,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    for (pattern, entries) in acls {
        let action = match entries.is_empty() {
            true => format!("delete all ACLs for resource filter `{pattern}`"),
            false => format!("remove ACLs: \n {}\n from resource filter `{pattern}`", lines(entries)),
        };
        if !is_forced {
            writeln!(streams.out, "Are you sure you want to {action}? (y/n)")?;
            streams.out.flush()?;
            let mut reply = String::new();
            if streams.input.read_line(&mut reply).unwrap_or(0) == 0 {
                return Err(Exception::terse("no confirmation on standard input; use --force").into());
            }
            if !reply.trim().eq_ignore_ascii_case("y") {
                continue;
            }
        }
        delete(cluster, pattern, entries)?;
    }
    Ok(())
}

fn list(
    cluster: &mut Cluster,
    patterns: &[Pattern],
    principals: &[&str],
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let mut acls = Acls::new();
    for pattern in patterns.iter().map(Some).chain(patterns.is_empty().then_some(None)) {
        acls.extend(describe(cluster, pattern)?);
    }
    for principal in principals.iter().map(Some).chain(principals.is_empty().then_some(None)) {
        if let Some(principal) = principal {
            writeln!(streams.out, "ACLs for principal `{principal}`")?;
        }
        for (pattern, entries) in &acls {
            let lines =
                lines(entries.iter().filter(|entry| principal.is_none_or(|it| entry.principal == *it)));
            if !lines.is_empty() {
                writeln!(streams.out, "Current ACLs for resource `{pattern}`:\n{lines}\n")?;
            }
        }
    }
    Ok(())
}

fn lines<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> String {
    entries.into_iter().map(|entry| format!("\t{entry}")).collect::<Vec<_>>().join("\n")
}
