//! Kafka's storage tool: `format`, `info`, `version-mapping`, `feature-dependencies`, `random-uuid`.
//!
//! The output, streams and exit codes match Kafka's. Where Kafka prints a stack trace, only the message is
//! printed.

mod options;

pub use options::{HELPS, Storage, parse};

use crate::format::Plan;
use crate::settings::{self, Settings, config_warnings};
use crate::{os, output};
use protocol::Uuid;
use std::fmt::Write as _;
use storage::meta_properties::MetaProperties;
use tools::commands::features;

/// Runs one command and returns the exit code.
pub fn run(command: &Storage) -> u8 {
    let done = match command {
        Storage::RandomUuid => Ok((format!("{}\n", Uuid::random(&mut os::rng())), 0)),
        Storage::VersionMapping { release_version } => {
            features::version_mapping(release_version.as_deref()).map(|t| (t, 0))
        }
        Storage::FeatureDependencies { features } => features::feature_dependencies(features).map(|t| (t, 0)),
        Storage::Info { config } => settings::load(config, &[]).map(|s| info(&s)),
        Storage::Format(args) => settings::load(&args.config, &[]).and_then(|settings| {
            for warning in
                config_warnings::find(&settings).iter().filter(|one| config_warnings::is_path(&one.key))
            {
                output::print_error(&format!("Warning: {}: {}", warning.key, warning.reason));
            }
            let mut rng = os::rng();
            let plan = Plan::new(args, &settings, &mut rng)?;
            plan.run(&mut rng, os::wall_clock(), &mut std::io::stdout()).map(|()| (String::new(), 0))
        }),
    };
    match done {
        Ok((text, code)) => output::print(&text, code),
        Err(why) => {
            output::print_error(&why);
            1
        }
    }
}

fn info(settings: &Settings) -> (String, u8) {
    let mut found = Vec::new();
    let mut problems = Vec::new();
    let mut first: Option<MetaProperties> = None;
    for dir in &settings.all_dirs() {
        let shown = dir.display().to_string();
        if !dir.exists() {
            problems.push(format!("{shown} does not exist"));
            continue;
        }
        if !dir.is_dir() {
            problems.push(format!("{shown} is not a directory"));
            continue;
        }
        found.push(shown.clone());
        match MetaProperties::read(dir) {
            Err(why) => problems.push(why),
            Ok(None) => problems.push(format!("{shown} is not formatted.")),
            Ok(Some(meta)) => match &first {
                None => first = Some(meta),
                Some(other) if other.cluster_id != meta.cluster_id => {
                    problems.push("Mismatched cluster IDs between storage directories.".into());
                }
                Some(other) if other.node_id != meta.node_id => {
                    problems.push("Mismatched node IDs between storage directories.".into());
                }
                Some(_) => {}
            },
        }
    }
    let code = u8::from(!problems.is_empty());
    let mut out = section("Found log directory:", "Found log directories:", &found);
    if let Some(meta) = first {
        let _ = write!(out, "Found metadata: {}\n\n", meta.summary());
    }
    out += &section("Found problem:", "Found problems:", &problems);
    (out, code)
}

fn section(one: &str, many: &str, lines: &[String]) -> String {
    match lines {
        [] => String::new(),
        [line] => format!("{one}\n  {line}\n\n"),
        _ => format!("{many}\n  {}\n\n", lines.join("\n  ")),
    }
}
