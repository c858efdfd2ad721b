//! `kafka-client-metrics.sh`: subscriptions to metrics of clients.

use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::configs::{Op, Resource};
use kafka_client::calendar;
use kafka_client::cluster::Cluster;
use kafka_client::failure::Exception;
use protocol::{Rng, Uuid};

pub static TOOL: Tool = Tool {
    name: "client-metrics",
    script: "kafka-client-metrics.sh",
    class: "ClientMetricsCommand",
    description: "Manage client telemetry subscriptions (KIP-714).",
    examples: &[
        "--bootstrap-server localhost:9092 --alter --name producers --metrics org.apache.kafka.producer. \
         --interval 60000",
    ],
    grammar: Grammar::Flat,
    options: &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Opt::flag(&["alter"], "Create or change a subscription."),
        Opt::flag(&["delete"], "Delete a subscription."),
        Opt::flag(&["describe"], "Print subscriptions with their configs."),
        Opt::flag(&["list"], "Print subscription names."),
        Opt::text(&["name"], "name", "Name of the subscription."),
        Opt::flag(&["generate-name"], "With --alter: use a random id as the name."),
        Opt::text(
            &["interval"],
            "ms",
            "How often clients push metrics. An empty value restores the default.",
        ),
        Opt::text(
            &["match"],
            "k1=v1,k2=v2",
            "Select clients by client_id, client_instance_id, client_software_name, \
             client_software_version, client_source_address or client_source_port.",
        )
        .repeated(),
        Opt::text(&["metrics"], "a,b,...", "Prefixes of the metric names to collect.").repeated(),
    ],
    uncaught: Uncaught::Usage,
    runs_without_options: false,
    run,
};

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    check(options)?;
    let done = options.cluster().and_then(|mut cluster| act(options, &mut cluster, streams));
    match done {
        Err(EarlyExit::Thrown(exception)) => {
            writeln!(streams.out, "Error while executing client metrics command : {}", exception.message())?;
            streams.log("ERROR", TOOL.class, &exception.trace());
            Ok(1)
        }
        done => done.map(|()| 0),
    }
}

fn check(options: &Options) -> Result<(), EarlyExit> {
    let wrong = |why: &str| Err(Exception::argument(why).into());
    if ["alter", "delete", "describe", "list"].iter().filter(|action| options.has(action)).count() != 1 {
        return Err(EarlyExit::Usage(
            "Command must include exactly one action: --alter, --delete, --describe or --list.".to_owned(),
        ));
    }
    if !options.has("bootstrap-server") {
        return wrong("--bootstrap-server must be specified.");
    }
    let settings = ["generate-name", "interval", "match", "metrics"];
    options.exclude("delete", &settings)?;
    options.exclude("describe", &settings)?;
    options.exclude("list", &["name", "generate-name", "interval", "match", "metrics"])?;
    if options.has("alter") {
        if options.has("name") == options.has("generate-name") {
            return wrong("One of --name or --generate-name must be specified with --alter.");
        }
        let interval = options.value("interval").filter(|text| !text.is_empty());
        if interval.is_some_and(|text| text.parse::<i32>().is_err()) {
            return wrong("Invalid interval value. Enter an integer, or leave empty to reset.");
        }
    }
    if options.has("delete") && !options.has("name") {
        return wrong("A client metrics resource name must be specified with --delete.");
    }
    Ok(())
}

fn act(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    let resource = Resource::ClientMetrics;
    let name = options.value("name").map(str::to_owned);
    if options.has("list") {
        return Ok(writeln!(streams.out, "{}", cluster.config_resources(resource)?.join("\n"))?);
    }
    if options.has("describe") {
        let all = cluster.config_resources(resource)?;
        let names = match name {
            Some(name) if !all.contains(&name) => {
                let line = format!(
                    "The client metric resource {name} doesn't exist and doesn't have dynamic config."
                );
                return Ok(writeln!(streams.out, "{line}")?);
            }
            Some(name) => vec![name],
            None => all,
        };
        let configs = cluster.describe_configs_of_each(resource, &names, false);
        for name in &names {
            writeln!(streams.out, "Client metrics configs for {name} are:")?;
            for entry in configs[name].clone()? {
                writeln!(streams.out, "  {}={}", entry.name, entry.value.as_deref().unwrap_or("null"))?;
            }
        }
        return Ok(());
    }
    if options.has("delete") {
        let name = name.unwrap_or_default();
        let entries = cluster.describe_configs(resource, &name, false)?;
        let changes: Vec<_> =
            entries.into_iter().map(|entry| (entry.name, Op::Delete, entry.value)).collect();
        cluster.alter_configs(resource, &name, &changes)?;
        return Ok(writeln!(streams.out, "Deleted client metrics config for {name}.")?);
    }
    let name = name.unwrap_or_else(|| Uuid::random(&mut Rng::new(calendar::now() as u64)).to_string());
    // Splits the values at commas and rejoins them without the empty items.
    let listed = |option: &str| {
        let parts = options.values(option).iter().flat_map(|text| text.split(','));
        parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(",")
    };
    let settings = [("interval", "interval.ms"), ("metrics", "metrics"), ("match", "match")];
    let changes: Vec<_> = settings
        .into_iter()
        .filter(|(option, _)| options.has(option))
        .map(|(option, key)| {
            let value = listed(option);
            let op = if value.is_empty() { Op::Delete } else { Op::Set };
            (key.to_owned(), op, Some(value))
        })
        .collect();
    cluster.alter_configs(resource, &name, &changes)?;
    Ok(writeln!(streams.out, "Altered client metrics config for {name}.")?)
}
