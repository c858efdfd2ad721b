//! `kafka-cluster.sh`: prints the cluster id, endpoints and API versions, and unregisters nodes.

use crate::cli::options::{Command, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::commands::broker_api_versions;
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::entry_result;
use kafka_client::balance::{Admin, hidden_topics};
use kafka_client::cluster::{Cluster, Route, checked, load};
use kafka_client::failure::{ErrorKind, Exception};
use protocol::ErrorCode;
use protocol::client::describe_cluster::DescribeClusterRequest;
use protocol::client::unregister_controller::UnregisterControllerRequest;

const SERVER: Opt = Opt::text(&["bootstrap-server", "b"], "", "Brokers to connect to.").one_of('A');
const CONTROLLER: Opt =
    Opt::text(&["bootstrap-controller", "C"], "", "Controllers to connect to, instead of brokers.")
        .one_of('A');
const OLD_CONFIG: Opt = Opt::text(&["config"], "", "Deprecated name of --command-config.");
const CONFIG: Opt = Opt::text(&["command-config", "c"], "", "Properties file with client configs.");
const ID: Opt = Opt::number(&["id", "i"], "Integer", "", "Id of the node to unregister.").required();

pub static TOOL: Tool = Tool {
    name: "cluster",
    script: "kafka-cluster.sh",
    class: "ClusterTool",
    description: "Print the cluster id and endpoints, or unregister a node.",
    examples: &[
        "cluster-id --bootstrap-server localhost:9092",
        "unregister --bootstrap-server localhost:9092 --id 3",
    ],
    grammar: Grammar::Nested(&[
        Command {
            name: "cluster-id",
            help: "Print the cluster id.",
            options: &[SERVER, CONTROLLER, OLD_CONFIG, CONFIG],
        },
        Command {
            name: "unregister",
            help: "Remove the registration of a decommissioned broker.",
            options: &[SERVER, CONTROLLER, OLD_CONFIG, CONFIG, ID],
        },
        Command {
            name: "unregister-controller",
            help: "Remove the registration of a decommissioned controller.",
            options: &[SERVER, CONTROLLER, OLD_CONFIG, CONFIG, ID],
        },
        Command {
            name: "list-endpoints",
            help: "Print the host, port and rack of each node.",
            options: &[
                SERVER,
                CONTROLLER,
                OLD_CONFIG,
                CONFIG,
                Opt::flag(&["include-fenced-brokers"], "List fenced brokers too."),
            ],
        },
        Command {
            name: "api-versions",
            help: "Print the API versions that each node supports.",
            options: &[SERVER, CONTROLLER, OLD_CONFIG, CONFIG],
        },
    ]),
    options: &[],
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: true,
    run,
};

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let old = options.value("config");
    let new = options.value("command-config");
    if old.is_some() && new.is_some() {
        let why = "--config and --command-config cannot be specified together.";
        return Err(Exception::new(ErrorKind::ArgumentConflict, why).into());
    }
    if old.is_some() {
        writeln!(
            streams.out,
            "Option --config has been deprecated and will be removed in a future version. Use --command-config instead."
        )?;
    }
    let config = load(old.or(new))?;
    let controllers = options.value("bootstrap-controller");
    let servers = options.value("bootstrap-server").or(controllers).unwrap_or_default();
    let mut cluster = Cluster::new(servers, controllers.is_some(), config)?;
    match options.command() {
        "cluster-id" => {
            let id = cluster.id().map_err(Exception::executed)?;
            writeln!(streams.out, "Cluster ID: {id}")?;
        }
        "list-endpoints" => {
            let with_fenced = options.has("include-fenced-brokers");
            if with_fenced && controllers.is_some() {
                let why =
                    "The option --include-fenced-brokers is only supported with --bootstrap-server option";
                return Err(Exception::argument(why).into());
            }
            endpoints(&mut cluster, controllers.is_some(), with_fenced, streams)?;
        }
        "api-versions" => broker_api_versions::print(&mut cluster, streams)?,
        command => {
            let id: i32 = options.number("id")?.unwrap_or(-1);
            let kind = if command == "unregister" { "broker" } else { "controller" };
            match unregister(&mut cluster, kind, id) {
                Ok(()) => {
                    let who = if kind == "broker" { "Broker" } else { "Controller" };
                    writeln!(streams.out, "{who} {id} is no longer registered.")?;
                }
                Err(exception) if exception.is(ErrorCode::UnsupportedVersion) => {
                    writeln!(
                        streams.out,
                        "The target cluster does not support the {kind} unregistration API."
                    )?;
                }
                Err(exception) => return Err(exception.executed().into()),
            }
        }
    }
    Ok(0)
}

/// Unregisters a node. `kind` is `broker` or `controller`.
pub fn unregister(cluster: &mut Cluster, kind: &str, id: i32) -> Result<(), Exception> {
    if kind == "broker" {
        let warning = replicas_warning(cluster, id);
        cluster.unregister(id)?;
        warning.iter().for_each(|text| kafka_client::warning::warn(text));
        return Ok(());
    }
    cluster.call("unregisterController", Route::Controller, |connection| {
        let response = connection.call_highest(&UnregisterControllerRequest { controller_id: id })?;
        entry_result(response.error_code, response.error_message.as_deref())
    })?
}

/// A warning if the broker holds replicas, or if that cannot be seen. Kafka unregisters it either way.
fn replicas_warning(cluster: &mut Cluster, id: i32) -> Option<String> {
    let advice = format!("Run `corelog cluster decommission --broker {id}` to move them to other brokers.");
    let unchecked = |why| format!("Broker {id} may still hold replicas: {why}. {advice}");
    if cluster.uses_controllers() {
        return Some(unchecked("controllers do not list them"));
    }
    // An unreachable cluster must not double the time until the command fails.
    let topics = cluster.with_timeout(cluster.timeout() / 10, |cluster| cluster.topics(None));
    let Ok(topics) = topics else { return Some(unchecked("the topics could not be listed")) };
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    if let count @ 1.. = partitions.filter(|partition| partition.replicas.contains(&id)).count() {
        return Some(format!(
            "Broker {id} still holds {count} replicas, so their partitions stay under-replicated or offline. {advice}"
        ));
    }
    let names = cluster.topic_names().ok()?;
    let hidden = hidden_topics(cluster, &Vec::from_iter(names.iter().map(String::as_str))).ok()?;
    (!hidden.is_empty()).then(|| unchecked("you are not authorized to describe every topic"))
}

fn endpoints(
    cluster: &mut Cluster,
    uses_controllers: bool,
    with_fenced: bool,
    streams: &mut Streams<'_>,
) -> Result<(), EarlyExit> {
    let request = DescribeClusterRequest {
        endpoint_type: if uses_controllers { 2 } else { 1 },
        include_fenced_brokers: with_fenced,
        ..Default::default()
    };
    let response = cluster.call("describeCluster", Route::Any, |connection| {
        let response = connection.call_highest(&request)?;
        checked(response.error_code, response.error_message.as_deref()).map(|()| response.into_owned())
    });
    let mut nodes = match response {
        Err(exception) if exception.is(ErrorCode::UnsupportedVersion) => {
            return Ok(writeln!(streams.out, "{}", exception.message())?);
        }
        response => response.map_err(Exception::executed)?.brokers,
    };
    nodes.sort_by_key(|node| node.broker_id);
    let host = nodes.iter().map(|node| node.host.len()).max().unwrap_or(100);
    let rack = nodes.iter().filter_map(|node| node.rack.as_ref().map(|rack| rack.len())).max().unwrap_or(10);
    let mut line = |id: &str, name: &str, port: &str, of: &str, state: &str, kind: &str| {
        let state = if uses_controllers { String::new() } else { format!(" {state:10}") };
        writeln!(streams.out, "{id:10} {name:host$} {port:10} {of:rack$}{state} {kind:15}")
    };
    line("ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE")?;
    for node in &nodes {
        let id = node.broker_id.to_string();
        let port = node.port.to_string();
        let state = if node.is_fenced { "fenced" } else { "unfenced" };
        let kind = if uses_controllers { "controller" } else { "broker" };
        line(&id, &node.host, &port, node.rack.as_deref().unwrap_or("null"), state, kind)?;
    }
    Ok(())
}
