//! `kafka-broker-api-versions.sh`: the APIs that each broker supports, and the version that a client would
//! use.

use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::cluster::{Cluster, Node, Route, exception_of};
use kafka_client::failure::Exception;
use protocol::ApiKey;
use protocol::client::api_versions::ApiVersionsRequest;

pub static TOOL: Tool = Tool {
    name: "broker-api-versions",
    script: "kafka-broker-api-versions.sh",
    class: "BrokerApiVersionsCommand",
    description: "Print the API versions that each broker supports.",
    examples: &["--bootstrap-server localhost:9092"],
    grammar: Grammar::Flat,
    options: &[COMMAND_CONFIG, BOOTSTRAP_SERVER],
    uncaught: Uncaught::MessageAndTrace,
    runs_without_options: false,
    run,
};

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server"])?;
    print(&mut options.cluster()?, streams)?;
    Ok(0)
}

/// Prints the API versions of each node.
pub fn print(cluster: &mut Cluster, streams: &mut Streams<'_>) -> Result<(), EarlyExit> {
    for node in cluster.nodes()? {
        let Node { id, host, port, rack } = &node;
        let rack = rack.as_deref().unwrap_or("null");
        let node = format!("{host}:{port} (id: {id} rack: {rack} isFenced: false)");
        match versions(cluster, *id) {
            Ok(rows) => writeln!(streams.out, "{node} -> (\n\t{}\n)", rows.join(",\n\t"))?,
            Err(exception) => writeln!(streams.out, "{node} -> ERROR: {exception}")?,
        }
    }
    Ok(())
}

fn versions(cluster: &mut Cluster, id: i32) -> Result<Vec<String>, Exception> {
    // The raw response is needed, because APIs that we do not know are listed too.
    let mut connection = cluster.connect(Route::Broker(id))?;
    let request = ApiVersionsRequest {
        client_software_name: "corelog".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    let response = connection.call(&request, 3).map_err(|error| exception_of(&error))?;
    let mut rows: Vec<(i16, String)> = response
        .api_keys
        .iter()
        .map(|api| (api.api_key, row(api.api_key, api.min_version, api.max_version)))
        .collect();
    let is_listed = |key: ApiKey| response.api_keys.iter().any(|api| api.api_key == key.code());
    let absent = ApiKey::all().iter().filter(|api| api.broker.is_some() && !is_listed(api.key));
    rows.extend(absent.map(|api| (api.key.code(), format!("{}({}): UNSUPPORTED", api.name, api.key.code()))));
    rows.sort();
    Ok(rows.into_iter().map(|(_, row)| row).collect())
}

fn row(code: i16, min: i16, max: i16) -> String {
    let range = if min == max { min.to_string() } else { format!("{min} to {max}") };
    let Some(api) = ApiKey::all().iter().find(|api| api.key.code() == code) else {
        return format!("UNKNOWN({code}): {range}");
    };
    let usable = match () {
        () if api.max < min => "unusable: node too new".to_owned(),
        () if max < api.min => "unusable: node too old".to_owned(),
        () => format!("usable: {}", api.max.min(max)),
    };
    format!("{}({code}): {range} [{usable}]", api.name)
}
