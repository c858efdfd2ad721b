//! `kafka-configs.sh`: describes and alters the dynamic configs of topics, brokers, groups, client metrics,
//! users, clients and IP addresses.
//!
//! `resources.rs` handles config resources, and `clients.rs` quotas and SCRAM credentials. An empty name
//! means the default entity.

mod clients;
mod resources;

use crate::cli::options::{COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::cluster::{Cluster, load};
use kafka_client::failure::{ErrorKind, Exception};
use metadata::config::Props;
use protocol::ErrorCode;
use std::collections::BTreeMap;
use std::net::ToSocketAddrs;

pub static TOOL: Tool = Tool {
    name: "configs",
    script: "kafka-configs.sh",
    class: "ConfigCommand",
    description: "Describe and change dynamic configs, quotas and SCRAM credentials.\n\
                  Select the entity with --entity-type and --entity-name, or with a shorthand such as \
                  --topic or --broker.",
    examples: &[
        "--bootstrap-server localhost:9092 --describe --topic orders",
        "--bootstrap-server localhost:9092 --alter --topic orders --add-config retention.ms=86400000",
    ],
    grammar: Grammar::Flat,
    options: &[
        Opt::text(&["bootstrap-server"], "host:port,...", "Brokers to connect to."),
        Opt::text(
            &["bootstrap-controller"],
            "host:port,...",
            "Controllers to connect to, instead of brokers.",
        ),
        COMMAND_CONFIG,
        Opt::flag(&["alter"], "Set or remove configs of one entity."),
        Opt::flag(&["describe"], "Print the dynamic configs."),
        Opt::flag(&["all"], "With --describe: include static and default values."),
        Opt::text(
            &["entity-type"],
            "type",
            "One of topics, clients, users, brokers, broker-loggers, ips, client-metrics and groups. Give \
             users and clients together for a quota on both.",
        )
        .repeated(),
        Opt::text(&["entity-name"], "name", "Name or id of the entity, once per --entity-type.").repeated(),
        Opt::flag(&["entity-default"], "Select the default entity of clients, users, brokers or ips."),
        Opt::text(
            &["add-config"],
            "k1=v1,k2=[a,b]",
            "Configs to set. Put brackets around a value that contains commas.",
        ),
        Opt::text(&["add-config-file"], "file", "Properties file with the configs to set."),
        Opt::text(&["delete-config"], "k1,k2", "Config keys to remove.").repeated(),
        Opt::text(&["topic"], "name", "Select this topic."),
        Opt::text(&["client"], "id", "Select this client id."),
        Opt::flag(&["client-defaults"], "Select the default for all client ids."),
        Opt::text(&["user"], "name", "Select this user."),
        Opt::flag(&["user-defaults"], "Select the default for all users."),
        Opt::text(&["broker"], "id", "Select this broker."),
        Opt::flag(&["broker-defaults"], "Select the cluster-wide broker default."),
        Opt::text(&["broker-logger"], "id", "Select the log levels of this broker."),
        Opt::flag(&["ip-defaults"], "Select the default for all IP addresses."),
        Opt::text(&["ip"], "address", "Select this IP address."),
        Opt::text(&["group"], "id", "Select this group."),
        Opt::text(&["client-metrics"], "name", "Select this client metrics subscription."),
    ],
    uncaught: Uncaught::Message,
    runs_without_options: false,
    run,
};

const TYPES: [&str; 8] =
    ["broker-loggers", "topics", "clients", "users", "brokers", "ips", "client-metrics", "groups"];

/// Shorthand options for an entity type and name.
const ENTITIES: [(&str, &str); 8] = [
    ("topic", "topics"),
    ("client", "clients"),
    ("user", "users"),
    ("broker", "brokers"),
    ("broker-logger", "broker-loggers"),
    ("ip", "ips"),
    ("client-metrics", "client-metrics"),
    ("group", "groups"),
];

/// Shorthand options for the default entity of a type.
const DEFAULTS: [(&str, &str); 4] = [
    ("client-defaults", "clients"),
    ("user-defaults", "users"),
    ("broker-defaults", "brokers"),
    ("ip-defaults", "ips"),
];

/// The selected entity types and names.
struct Entities<'a> {
    types: Vec<&'a str>,
    names: Vec<&'a str>,
}

impl<'a> Entities<'a> {
    fn of(options: &'a Options) -> Self {
        let given = |table: &[(&'static str, &'static str)]| -> Vec<(&'static str, &'static str)> {
            table.iter().copied().filter(|(flag, _)| options.has(flag)).collect()
        };
        let entities = given(&ENTITIES);
        let defaults = given(&DEFAULTS);
        let mut types: Vec<&str> = options.values("entity-type").iter().map(String::as_str).collect();
        types.extend(entities.iter().chain(&defaults).map(|(_, kind)| *kind));
        let mut names = options.in_order(&["entity-name", "entity-default"]);
        names.extend(entities.iter().filter_map(|(flag, _)| options.value(flag)));
        names.extend(defaults.iter().map(|_| ""));
        Self { types, names }
    }

    fn has_type(&self, kinds: &[&str]) -> bool {
        self.types.iter().any(|kind| kinds.contains(kind))
    }
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let done = check(options).and_then(|entities| process(options, &entities, streams));
    let exception = match done {
        Err(EarlyExit::Thrown(exception)) => exception,
        done => return done.map(|()| 0),
    };
    let is_plain = exception.kind == ErrorKind::IllegalArgument
        || exception.is_option_error()
        || exception.is(ErrorCode::InvalidConfig)
        || exception.is(ErrorCode::UnsupportedVersion);
    Err(EarlyExit::Stopped(if is_plain {
        format!("{}\n", exception.message())
    } else {
        let args = options.args().join(" ");
        format!("Error while executing config command with args '{args}'\n{}", exception.trace())
    }))
}

fn check(options: &Options) -> Result<Entities<'_>, EarlyExit> {
    let wrong = |why: String| Err(Exception::argument(why).into());
    if options.has("alter") == options.has("describe") {
        return Err(EarlyExit::Usage(
            "Command must include exactly one action: --describe, --alter".to_owned(),
        ));
    }
    options.exclude("describe", &["add-config", "delete-config"])?;
    let entities = Entities::of(options);
    let types = &entities.types;
    let twice: Vec<&str> = types
        .iter()
        .enumerate()
        .filter(|(at, kind)| types[..*at].contains(kind))
        .map(|(_, kind)| *kind)
        .collect();
    if !twice.is_empty() {
        return wrong(format!("Duplicate entity type(s) specified: {}", twice.join(",")));
    }
    let server = options.has("bootstrap-server");
    let controller = options.has("bootstrap-controller");
    if !server && !controller {
        return wrong("Either --bootstrap-server or --bootstrap-controller must be specified.".to_owned());
    }
    if let Some(kind) = types.iter().find(|kind| !TYPES.contains(kind)) {
        return wrong(format!(
            "Invalid entity type {kind}, the entity type must be one of {} with a --bootstrap-server or --bootstrap-controller \
             argument",
            TYPES.join(", ")
        ));
    }
    let mut sorted = types.clone();
    sorted.sort_unstable();
    match sorted[..] {
        [] => return wrong("At least one entity type must be specified".to_owned()),
        [_] | ["clients", "users"] => {}
        _ => return wrong("Only 'users' and 'clients' entity types may be specified together".to_owned()),
    }
    let is_general = ["entity-name", "entity-type", "entity-default"].iter().any(|name| options.has(name));
    if is_general && ENTITIES.iter().chain(&DEFAULTS).any(|(flag, _)| options.has(flag)) {
        return wrong(
            "--entity-{type,name,default} should not be used in conjunction with specific entity flags"
                .to_owned(),
        );
    }
    if server && controller {
        return wrong("Only one of --bootstrap-server or --bootstrap-controller can be specified".to_owned());
    }
    check_names(options, &entities)?;
    Ok(entities)
}

fn check_names(options: &Options, entities: &Entities<'_>) -> Result<(), EarlyExit> {
    let wrong = |why: String| Err(Exception::argument(why).into());
    let types = &entities.types;
    let names = &entities.names;
    let has_name = names.iter().any(|n| !n.is_empty());
    let has_default = names.iter().any(|n| n.is_empty());
    for name in names.iter().filter(|name| !name.is_empty()) {
        if entities.has_type(&["brokers", "broker-loggers"]) && name.parse::<i32>().is_err() {
            return wrong(format!(
                "The entity name for {} must be a valid integer broker id, but it is: {name}",
                types[0]
            ));
        }
        if entities.has_type(&["ips"]) && (*name, 0).to_socket_addrs().is_err() {
            return wrong(format!(
                "The entity name for {} must be a valid IP or resolvable host, but it is: {name}",
                types[0]
            ));
        }
    }
    let have_defaults = entities.has_type(&["users", "clients", "brokers", "ips"]);
    let all = types.join(",");
    if options.has("describe") {
        if !have_defaults && options.has("entity-default") {
            return wrong(format!("--entity-default must not be specified with --describe of {all}"));
        }
        if entities.has_type(&["broker-loggers"]) && !has_name {
            return wrong(format!("An entity name must be specified with --describe of {all}"));
        }
        return Ok(());
    }
    if have_defaults && !has_name && !has_default {
        return wrong(
            "An entity-name or default entity must be specified with --alter of users, clients, brokers or ips".to_owned(),
        );
    }
    if !have_defaults && !has_name {
        return wrong(format!("An entity name must be specified with --alter of {all}"));
    }
    match (options.has("add-config"), options.has("add-config-file"), options.has("delete-config")) {
        (true, true, _) => wrong("Only one of --add-config or --add-config-file must be specified".to_owned()),
        (false, false, false) => wrong(
            "At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter".to_owned(),
        ),
        _ => Ok(()),
    }
}

fn process(options: &Options, entities: &Entities<'_>, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let config = load(options.value("command-config"))?;
    if options.has("alter") && entities.types.len() != entities.names.len() {
        return Err(Exception::argument("An entity name must be specified for every entity type").into());
    }
    let controllers = options.value("bootstrap-controller");
    let servers = controllers.or(options.value("bootstrap-server")).unwrap_or_default();
    let mut cluster = Cluster::new(servers, controllers.is_some(), config)?;
    let is_of_clients = entities.has_type(&["users", "clients", "ips"]);
    if options.has("describe") {
        return if is_of_clients {
            clients::describe(&mut cluster, entities, streams)
        } else {
            let name = entities.names.first().copied();
            resources::describe(&mut cluster, entities.types[0], name, options.has("all"), streams)
        };
    }
    let added = added(options)?;
    let deleted: Vec<String> = options
        .values("delete-config")
        .iter()
        .flat_map(|text| text.split(','))
        .map(|key| key.trim().to_owned())
        .filter(|key| !key.is_empty())
        .collect();
    if is_of_clients {
        clients::alter(&mut cluster, entities, &added, &deleted)?;
    } else {
        resources::alter(&mut cluster, entities.types[0], entities.names[0], &added, &deleted)?;
    }
    let kind = entities.types[0];
    let name = entities.names[0];
    if name.is_empty() {
        writeln!(streams.out, "Completed updating default config for {kind} in the cluster.")?;
    } else {
        writeln!(streams.out, "Completed updating config for {} {name}.", &kind[..kind.len() - 1])?;
    }
    Ok(())
}

/// The configs of `--add-config` and `--add-config-file`.
fn added(options: &Options) -> Result<BTreeMap<String, String>, Exception> {
    let mut out = options.value("add-config-file").map_or(Ok(Props::new()), kafka_client::files::props)?;
    let mut pairs = options.value("add-config").map_or_default(|text| split_outside_brackets(text, ','));
    while pairs.len() > 1 && pairs.last().is_some_and(|pair| pair.is_empty()) {
        pairs.pop();
    }
    for pair in pairs {
        let parts = split_outside_brackets(pair, '=');
        let [key, value] = parts[..] else {
            return Err(Exception::argument(
                "Invalid entity config: all configs to be added must be in the format \"key=val\" or  \"key=[val1,val2]\" to \
                 group values which contain commas.",
            ));
        };
        out.insert(key.trim().to_owned(), value.replace(['[', ']'], "").trim().to_owned());
    }
    let is_fine = |c: char| c.is_ascii_alphanumeric() || "$._-".contains(c);
    match out.keys().find(|key| !key.chars().all(is_fine)) {
        Some(key) => Err(Exception::argument(format!("Invalid character found for config key: {key}"))),
        None => Ok(out),
    }
}

/// A separator counts as inside brackets if the next bracket after it is a closing one.
fn split_outside_brackets(text: &str, at: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    for (index, letter) in text.match_indices(at) {
        let behind = index + letter.len();
        let bracket = text[behind..].find(['[', ']']).map(|found| text.as_bytes()[behind + found]);
        if bracket != Some(b']') {
            parts.push(&text[start..index]);
            start = behind;
        }
    }
    parts.push(&text[start..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_lists_are_not_split_at_commas_or_equals_signs_inside_brackets() {
        let pairs = split_outside_brackets("a=1,b=[x,y],c=[iterations=1,password=p]", ',');
        assert_eq!(pairs, ["a=1", "b=[x,y]", "c=[iterations=1,password=p]"]);
        assert_eq!(split_outside_brackets(pairs[2], '='), ["c", "[iterations=1,password=p]"]);
        assert_eq!(split_outside_brackets("a=1,b=x]", ','), ["a=1,b=x]"]);
    }
}
