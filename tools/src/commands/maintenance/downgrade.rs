//! `corelog cluster check-downgrade`: checks whether the feature levels can be downgraded to those of a
//! release, and names the features that prevent it. The controller's own error, like Kafka's, does not. The
//! command changes nothing.

use super::tool;
use crate::cli::Outcome;
use crate::cli::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, Opt, Options};
use crate::commands::features::parse_release;
use crate::{KAFKA_VERSION, Streams, Tool};
use kafka_client::cluster::{Route, checked};
use kafka_client::failure::Exception;
use metadata::features::{KRAFT_VERSION, METADATA_VERSION, MetadataVersion, feature};
use protocol::client::api_versions::ApiVersionsRequest;

pub static TOOL: Tool = tool(
    "cluster check-downgrade",
    "Check whether the feature levels can be lowered to those of an older release.\n\
     Changes nothing. The exit code is 1 if a feature cannot be lowered.",
    &["--bootstrap-server localhost:9092 --release-version 4.0"],
    &[
        BOOTSTRAP_SERVER,
        COMMAND_CONFIG,
        Opt::text(&["release-version"], "release", "Required. The target Kafka release, such as 4.0."),
    ],
    run,
);

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["bootstrap-server", "release-version"])?;
    let release = options.value("release-version").unwrap_or_default();
    let release = parse_release(release, MetadataVersion::LATEST).map_err(Exception::terse)?;
    let request = ApiVersionsRequest {
        client_software_name: "corelog".into(),
        client_software_version: KAFKA_VERSION.into(),
        ..Default::default()
    };
    let levels: Vec<(String, i16)> =
        options.cluster()?.call("describeFeatures", Route::Any, |connection| {
            let response = connection.call_highest(&request)?;
            checked(response.error_code, None)?;
            Ok(response
                .finalized_features
                .iter()
                .map(|row| (row.name.to_string(), row.max_version_level))
                .collect())
        })?;
    let mut is_forbidden = false;
    for (name, level) in &levels {
        let wanted = feature(name).map_or(0, |feature| feature.default_level(release));
        if *level > wanted {
            let obstacle = obstacle(name, *level, wanted);
            is_forbidden |= obstacle.is_some();
            let verdict =
                obstacle.map_or_else(|| "possible".to_owned(), |why| format!("not possible, {why}"));
            writeln!(streams.out, "{name} from {level} to {wanted}: {verdict}.")?;
        }
    }
    writeln!(
        streams.out,
        "The cluster {} go back to {release}.",
        if is_forbidden { "cannot" } else { "can" }
    )?;
    Ok(u8::from(is_forbidden))
}

fn obstacle(name: &str, level: i16, wanted: i16) -> Option<String> {
    match name {
        KRAFT_VERSION => Some("the voters stand in the metadata log for good".to_owned()),
        METADATA_VERSION => {
            let between = (wanted + 1..=level).map(MetadataVersion);
            let changed = between.filter(|level| level.metadata_changed_since(MetadataVersion(level.0 - 1)));
            let names: Vec<String> = changed.map(|level| level.to_string()).collect();
            (!names.is_empty())
                .then(|| format!("the metadata log's records have changed with {}", names.join(", ")))
        }
        _ => None,
    }
}
