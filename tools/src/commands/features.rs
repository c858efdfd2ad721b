//! `kafka-features.sh`: describes, upgrades, downgrades and disables features.
//!
//! `kafka-storage.sh` shares the output of `version-mapping` and `feature-dependencies`.

use crate::cli::options::{Command, Opt, Options};
use crate::cli::{EarlyExit, Outcome};
use crate::{Grammar, Streams, Tool, Uncaught};
use kafka_client::admin::entry_result;
use kafka_client::cluster::{Cluster, Route, checked, load};
use kafka_client::failure::{ErrorKind, Exception};
use kafka_client::health::broker_configs::{BrokerConfigs, MIN_ISR, min_isr_command};
use metadata::features::{
    ELR_VERSION, FEATURES, Feature, KRAFT_VERSION, METADATA_VERSION, MetadataVersion, VOTERS_PENDING,
};
use protocol::client::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use protocol::client::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::{Duration, Instant};

const UNSAFE: Opt = Opt::flag(&["unsafe"], "Go ahead even if metadata may be lost.");
const DRY_RUN: Opt = Opt::flag(&["dry-run"], "Validate the change without applying it.");
const METADATA: Opt =
    Opt::text(&["metadata"], "", "Deprecated. The target metadata.version, such as 3.3-IV3.");
const RELEASE: Opt =
    Opt::text(&["release-version"], "", "Use the feature levels of this Kafka release, such as 4.0.");
const FEATURE: Opt =
    Opt::text(&["feature"], "", "A feature and its target level, as NAME=LEVEL. Repeatable.").repeated();

pub static TOOL: Tool = Tool {
    name: "features",
    script: "kafka-features.sh",
    class: "FeatureCommand",
    description: "Describe, upgrade and downgrade feature levels such as metadata.version.",
    examples: &[
        "--bootstrap-server localhost:9092 describe",
        "--bootstrap-server localhost:9092 upgrade --release-version 4.4 --dry-run",
    ],
    grammar: Grammar::Nested(&[
        Command {
            name: "describe",
            help: "Print the supported and finalized level of each feature.",
            options: &[Opt::number(&["node-id"], "Integer", "", "Query this node instead of any.")],
        },
        Command {
            name: "upgrade",
            help: "Raise feature levels. Most raises of metadata.version, and that of kraft.version, cannot be undone.",
            options: &[METADATA, RELEASE, FEATURE, DRY_RUN],
        },
        Command {
            name: "downgrade",
            help: "Lower feature levels.",
            options: &[METADATA, RELEASE, FEATURE, UNSAFE, DRY_RUN],
        },
        Command {
            name: "disable",
            help: "Set features to level 0.",
            options: &[
                Opt::text(&["feature"], "", "Name of a feature. Repeatable.").repeated(),
                UNSAFE,
                DRY_RUN,
            ],
        },
        Command {
            name: "version-mapping",
            help: "Print the feature levels of a Kafka release.",
            options: &[RELEASE],
        },
        Command {
            name: "feature-dependencies",
            help: "Print what a feature level requires.",
            options: &[Opt::text(&["feature"], "", "A feature and level, as NAME=LEVEL. Repeatable.")
                .repeated()
                .required()],
        },
    ]),
    options: &[
        Opt::text(&["bootstrap-server"], "", "Brokers to connect to.").one_of('a'),
        Opt::text(&["bootstrap-controller"], "", "Controllers to connect to, instead of brokers.")
            .one_of('a'),
        Opt::text(&["command-config"], "", "Properties file with client configs."),
    ],
    uncaught: Uncaught::Plain,
    runs_without_options: true,
    run,
};

/// Features in the order in which they are listed.
const ORDER: [&str; 6] =
    [KRAFT_VERSION, "transaction.version", "group.version", ELR_VERSION, "share.version", "streams.version"];

const VOTERS_TIMEOUT: Duration = Duration::from_secs(15);
const VOTERS_BACKOFF: Duration = Duration::from_millis(250);
/// A broker that does not respond must not hold up an upgrade.
const CONFIGS_TIMEOUT: Duration = Duration::from_secs(5);

/// The first unstable `metadata.version`, which has a name too.
const NEWEST: MetadataVersion = MetadataVersion(MetadataVersion::LATEST.0 + 1);

fn feature(name: &str) -> Option<&'static Feature> {
    FEATURES.iter().find(|feature| feature.name == name)
}

/// A release by name, up to `highest`.
pub fn parse_release(name: &str, highest: MetadataVersion) -> Result<MetadataVersion, String> {
    // Kafka skips a patch number, as in 3.9.1.
    let release = name.match_indices('.').nth(1).map_or(name, |(at, _)| &name[..at]);
    MetadataVersion::parse(release).filter(|version| *version <= highest).ok_or_else(|| {
        let all: Vec<String> =
            (MetadataVersion::MIN.0..=highest.0).map(|level| MetadataVersion(level).to_string()).collect();
        format!("Unknown metadata.version '{name}'. Supported metadata.version are: {}", all.join(", "))
    })
}

/// The feature levels of a release, by default the latest.
pub fn version_mapping(name: Option<&str>) -> Result<String, String> {
    let latest = MetadataVersion::LATEST.to_string();
    let name = name.unwrap_or(&latest);
    let version = parse_release(name, NEWEST)?;
    let mut out = format!("{METADATA_VERSION}={} ({name})\n", version.0);
    for feature in ORDER.iter().filter_map(|name| feature(name)) {
        let _ = writeln!(out, "{}={}", feature.name, feature.default_level(version));
    }
    Ok(out)
}

/// The dependencies of each `NAME=LEVEL`.
pub fn feature_dependencies(features: &[String]) -> Result<String, String> {
    let mut out = String::new();
    for text in features {
        let (name, level) = text.split_once('=').ok_or_else(|| format!("Invalid feature format: {text}"))?;
        let level: i16 =
            level.parse().map_err(|_| format!("Invalid version format: {level} for feature {name}"))?;
        if name == METADATA_VERSION {
            let version = MetadataVersion(level);
            if version < MetadataVersion::MIN || version > MetadataVersion::LATEST {
                return Err(format!("Unknown metadata.version {level}"));
            }
            let _ = writeln!(out, "{name}={level} ({version}) has no dependencies.");
            continue;
        }
        let feature = feature(name).ok_or_else(|| format!("Unknown feature: {name}"))?;
        if !(feature.min..=feature.max).contains(&level) {
            return Err(format!("Feature level {level} is not supported for feature {name}"));
        }
        let _ = match feature.needs(level) {
            None => writeln!(out, "{name}={level} has no dependencies."),
            Some(needed) => {
                writeln!(out, "{name}={level} requires:\n    {METADATA_VERSION}={} ({needed})", needed.0)
            }
        };
    }
    Ok(out)
}

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    let output = match options.command() {
        "version-mapping" => Some(version_mapping(options.value("release-version"))),
        "feature-dependencies" => {
            // This tool's message for a malformed pair takes precedence over the storage tool's.
            options.values("feature").iter().try_for_each(|text| pair(text).map(drop))?;
            Some(feature_dependencies(options.values("feature")))
        }
        _ => None,
    };
    if let Some(output) = output {
        write!(streams.out, "{}", output.map_err(Exception::terse)?)?;
        return Ok(0);
    }
    let config = load(options.value("command-config"))?;
    let controllers = options.value("bootstrap-controller");
    let Some(servers) = options.value("bootstrap-server").or(controllers) else {
        let why = "You must specify either --bootstrap-controller or --bootstrap-server.".to_owned();
        return Err(EarlyExit::ParseError { text: format!("{why}\n"), why, suggestion: String::new() });
    };
    let mut cluster = Cluster::new(servers, controllers.is_some(), config)?;
    if options.command() == "describe" {
        return describe(options, &mut cluster, streams);
    }
    let updates = wanted(options, streams)?;
    update(options, &mut cluster, &updates, streams)
}

fn shown(name: &str, level: i16) -> String {
    if name != METADATA_VERSION {
        return level.to_string();
    }
    let version = MetadataVersion(level);
    let is_known = (MetadataVersion::MIN..=NEWEST).contains(&version);
    if is_known { version.to_string() } else { format!("UNKNOWN {level}") }
}

fn describe_features(
    cluster: &mut Cluster,
    route: Route<'_>,
) -> Result<ApiVersionsResponse<'static>, Exception> {
    let request = ApiVersionsRequest {
        client_software_name: "corelog".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        ..Default::default()
    };
    cluster.call("describeFeatures", route, |connection| {
        let response = connection.call_highest(&request)?;
        checked(response.error_code, None).map(|()| response.into_owned())
    })
}

fn finalized_level(name: &str, features: &ApiVersionsResponse<'_>) -> i16 {
    let known = features.finalized_features.iter().find(|known| known.name == name);
    known.map_or(0, |known| known.max_version_level)
}

/// What to say of enabling ELR, unless it is known to lower no broker's `min.insync.replicas`. The brokers
/// must be read before the change.
fn min_isr_notice(cluster: &mut Cluster) -> Option<String> {
    let change = format!(
        "With {ELR_VERSION}, all brokers enforce one {MIN_ISR}: the cluster's dynamic default, or else the value in \
         the active controller's file."
    );
    let mut highest = 1;
    let nodes = if cluster.uses_controllers() { None } else { cluster.nodes().ok() };
    let is_known = nodes.is_some_and(|nodes| {
        nodes.iter().all(|node| {
            let configs = cluster.with_timeout(CONFIGS_TIMEOUT, |it| BrokerConfigs::load(it, node.id));
            let own = configs.as_ref().ok().filter(|it| !it.has_cluster_min_isr).and_then(|it| it.min_isr);
            highest = highest.max(own.unwrap_or(1));
            configs.is_ok()
        })
    });
    if highest > 1 {
        return Some(format!("{change} To keep the brokers' {highest}, run {}.", min_isr_command(highest)));
    }
    (!is_known).then(|| format!("{change} The values in the brokers' files then have no effect."))
}

/// What to say of a raise that cannot be undone. `before` has the levels before it.
fn irreversible(name: &str, level: i16, before: &ApiVersionsResponse<'_>) -> Option<String> {
    let from = finalized_level(name, before);
    let lowest = match name {
        KRAFT_VERSION => level,
        METADATA_VERSION => {
            let is_reachable =
                |lower: &i16| !MetadataVersion(level).metadata_changed_since(MetadataVersion(*lower));
            (from..=level).find(is_reachable)?
        }
        _ => return None,
    };
    let [from_name, to_name, lowest_name] = [from, level, lowest].map(|level| shown(name, level));
    (lowest > from).then(|| {
        format!(
            "Raising {name} from {from_name} to {to_name} cannot be undone: no downgrade goes below {lowest_name}, \
             and a release without that level cannot run in this cluster."
        )
    })
}

fn describe(options: &Options, cluster: &mut Cluster, streams: &mut Streams<'_>) -> Outcome {
    let node: Option<i32> = options.number("node-id")?;
    if let Some(id) = node.filter(|id| *id < 0) {
        return Err(Exception::argument(format!("Invalid node id {id}: must be non-negative.")).into());
    }
    let response =
        describe_features(cluster, node.map_or(Route::Any, Route::Broker)).map_err(Exception::executed)?;
    let epoch = response.finalized_features_epoch;
    let epoch = if epoch >= 0 { epoch.to_string() } else { "-".to_owned() };
    let mut supported = response.supported_features;
    supported.sort_by(|a, b| a.name.cmp(&b.name));
    for feature in supported {
        let name = &*feature.name;
        let level = response.finalized_features.iter().find(|known| known.name == feature.name);
        let level = shown(name, level.map_or(0, |known| known.max_version_level));
        let min = shown(name, feature.min_version);
        let max = shown(name, feature.max_version);
        writeln!(
            streams.out,
            "Feature: {name:40}  SupportedMinVersion: {min:15}  SupportedMaxVersion: {max:15}  FinalizedVersionLevel: \
             {level:15}  Epoch: {epoch}"
        )?;
    }
    Ok(0)
}

fn pair(text: &str) -> Result<(String, i16), Exception> {
    let wrong = |why: &str| {
        Exception::new(ErrorKind::Runtime, format!("Can't parse feature=level string {text}: {why}"))
    };
    let (name, level) = text.split_once('=').ok_or_else(|| wrong("equals sign not found."))?;
    let level = level.trim();
    let level = level.parse().map_err(|_| wrong(&format!("unable to parse {level} as a short.")))?;
    Ok((name.trim().to_owned(), level))
}

/// The requested level of each feature.
fn wanted(options: &Options, streams: &mut Streams<'_>) -> Result<BTreeMap<String, i16>, EarlyExit> {
    let mut updates = BTreeMap::new();
    let mut put = |(name, level): (String, i16)| match updates.insert(name.clone(), level) {
        None => Ok(()),
        Some(_) => {
            let why = format!("Feature {name} was specified more than once.");
            Err(Exception::new(ErrorKind::Runtime, why))
        }
    };
    if options.command() == "disable" {
        options.values("feature").iter().try_for_each(|name| put((name.clone(), 0)))?;
        return Ok(updates);
    }
    let release = options.value("release-version");
    let metadata = options.value("metadata");
    if let Some(release) = release {
        if metadata.is_some() || options.has("feature") {
            return Err(
                Exception::terse("Can not specify `release-version` with other feature flags.").into()
            );
        }
        let version = parse_release(release, NEWEST).map_err(Exception::terse)?;
        put((METADATA_VERSION.to_owned(), version.0))?;
        for feature in ORDER.iter().filter_map(|name| feature(name)) {
            let level = feature.default_level(version);
            // An upgrade skips features whose level is 0.
            if options.command() != "upgrade" || level > 0 {
                put((feature.name.to_owned(), level))?;
            }
        }
        return Ok(updates);
    }
    if let Some(metadata) = metadata {
        writeln!(streams.out, " `metadata` flag is deprecated and may be removed in a future release.")?;
        put((METADATA_VERSION.to_owned(), parse_release(metadata, NEWEST).map_err(Exception::terse)?.0))?;
    }
    for text in options.values("feature") {
        put(pair(text)?)?;
    }
    Ok(updates)
}

fn update(
    options: &Options,
    cluster: &mut Cluster,
    updates: &BTreeMap<String, i16>,
    streams: &mut Streams<'_>,
) -> Outcome {
    let verb = options.command();
    if updates.is_empty() {
        return Err(Exception::terse(format!("You must specify at least one feature to {verb}")).into());
    }
    let kind = match () {
        () if verb == "upgrade" => 1,
        () if options.has("unsafe") => 3,
        () => 2,
    };
    for level in updates.values() {
        if verb == "upgrade" && *level == 0 {
            return Err(Exception::terse(
                "The upgradeType flag should be set to SAFE_DOWNGRADE or UNSAFE_DOWNGRADE when the provided maxVersionLevel:0 is < 1.",
            )
            .into());
        }
        if *level < 0 {
            return Err(Exception::terse("Cannot specify a negative version level.").into());
        }
    }
    let is_dry = options.has("dry-run");
    let request = UpdateFeaturesRequest {
        timeout_ms: 30_000,
        feature_updates: updates
            .iter()
            .map(|(name, level)| FeatureUpdateKey {
                feature: name.as_str().into(),
                max_version_level: *level,
                upgrade_type: kind,
                ..Default::default()
            })
            .collect(),
        validate_only: is_dry,
    };
    let before = (verb == "upgrade").then(|| describe_features(cluster, Route::Any));
    let enables_elr = updates.contains_key(ELR_VERSION)
        && matches!(&before, Some(Ok(before)) if finalized_level(ELR_VERSION, before) == 0);
    let elr_notice = if enables_elr { min_isr_notice(cluster) } else { None };
    // From version 2 on the response has only a top-level error.
    let mut send = || -> Result<BTreeMap<String, Exception>, Exception> {
        cluster.call("updateFeatures", Route::Controller, |connection| {
            let response = connection.call_highest(&request)?;
            if let Err(exception) = entry_result(response.error_code, response.error_message.as_deref())? {
                return Ok(updates.keys().map(|name| (name.clone(), exception.clone())).collect());
            }
            let mut failed = BTreeMap::new();
            for result in &response.results {
                if let Err(exception) = entry_result(result.error_code, result.error_message.as_deref())? {
                    failed.insert(result.feature.to_string(), exception);
                }
            }
            Ok(failed)
        })
    };
    let deadline = Instant::now() + VOTERS_TIMEOUT;
    let failed = loop {
        let failed = match &before {
            Some(Err(exception)) => Err(exception.clone()),
            _ => send(),
        };
        let is_early =
            failed.iter().flat_map(BTreeMap::values).any(|it| it.message().ends_with(VOTERS_PENDING));
        if !is_early || Instant::now() > deadline {
            break failed;
        }
        std::thread::sleep(VOTERS_BACKOFF);
    };
    let failed = failed
        .unwrap_or_else(|exception| updates.keys().map(|name| (name.clone(), exception.clone())).collect());
    for (name, level) in updates {
        let is_off = verb == "disable";
        if let Some(exception) = failed.get(name) {
            let could = if is_dry { "Can not" } else { "Could not" };
            let to = if is_off { String::new() } else { format!(" to {level}") };
            writeln!(streams.out, "{could} {verb} {name}{to}. {}", exception.message())?;
        } else {
            let is = if is_dry { "can be" } else { "was" };
            let to = if is_off { String::new() } else { format!(" to {level}") };
            writeln!(streams.out, "{name} {is} {verb}d{to}.")?;
            // Standard output has only Kafka's lines.
            if let Some(Ok(before)) = &before
                && let Some(notice) = irreversible(name, *level, before)
            {
                writeln!(streams.err, "{notice}")?;
            }
            if let Some(notice) = elr_notice.as_ref().filter(|_| name == ELR_VERSION) {
                writeln!(streams.err, "{notice}")?;
            }
        }
    }
    if failed.is_empty() {
        return Ok(0);
    }
    let why = format!("{} out of {} operation(s) failed.", failed.len(), updates.len());
    Err(Exception::terse(why).into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::run_line;
    use kafka_client::stub::{self, Reply};
    use protocol::client::api_versions::{ApiVersion, FinalizedFeatureKey};
    use protocol::client::update_features::UpdateFeaturesResponse;
    use protocol::{ApiKey, ErrorCode};
    use std::sync::atomic::{AtomicUsize, Ordering};

    /// On a cluster at 4.0-IV3, whose first `early_count` updates come before the voters are known.
    fn upgrade(arguments: &str, early_count: usize) -> (u8, String, String) {
        let count = AtomicUsize::new(0);
        let servers = stub::brokers(1, &[0], move |request| match request.key {
            ApiKey::ApiVersions => {
                let api = |(api_key, max_version)| ApiVersion { api_key, min_version: 0, max_version };
                let name = METADATA_VERSION.into();
                request.reply(&ApiVersionsResponse {
                    api_keys: [(3, 12), (18, 3), (57, 2)].map(api).into(),
                    finalized_features: vec![FinalizedFeatureKey {
                        name,
                        max_version_level: 25,
                        min_version_level: 25,
                    }],
                    ..Default::default()
                })
            }
            ApiKey::UpdateFeatures if count.fetch_add(1, Ordering::Relaxed) < early_count => {
                request.reply(&UpdateFeaturesResponse {
                    error_code: ErrorCode::InvalidUpdateVersion.code(),
                    error_message: Some(VOTERS_PENDING.into()),
                    ..Default::default()
                })
            }
            ApiKey::UpdateFeatures => request.reply(&UpdateFeaturesResponse::default()),
            _ => Reply::Default,
        });
        run_line("features", &format!("--bootstrap-server {} upgrade {arguments}", servers[0]))
    }

    #[test]
    fn features_upgrade_names_only_the_raises_that_cannot_be_undone() {
        let (code, out, err) =
            upgrade("--feature metadata.version=31 --feature group.version=1 --dry-run", 0);
        assert_eq!(
            (code, &*out),
            (0, "group.version can be upgraded to 1.\nmetadata.version can be upgraded to 31.\n")
        );
        let notice =
            "metadata.version from 4.0-IV3 to 4.4-IV0 cannot be undone: no downgrade goes below 4.3-IV0,";
        assert!(err.contains(notice) && err.lines().count() == 1, "{err}");
        assert_eq!(upgrade("--feature metadata.version=29", 0).2, "");
    }

    #[test]
    fn features_upgrade_waits_until_the_leader_knows_the_voters() {
        let (code, out, err) = upgrade("--feature kraft.version=1", 2);
        assert_eq!((code, &*out), (0, "kraft.version was upgraded to 1.\n"));
        assert!(err.contains("kraft.version from 0 to 1 cannot be undone"), "{err}");
    }
}
