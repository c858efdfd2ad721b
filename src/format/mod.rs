//! Formats log directories as Kafka 4.4's storage tool does.
//!
//! `Plan::new` only validates; `run` writes. The error messages are Kafka's, because scripts match them.
//!
//! Invariant: a directory counts as formatted when its `meta.properties` exists; that file is written last.

pub mod add_scram;
pub mod bootstrap;
pub mod log_dirs;

use crate::settings::Settings;
use bootstrap::{Checkpoint, FILE, FOLDER, Voter};
use metadata::features::{FEATURES, Feature, KRAFT_VERSION, METADATA_VERSION, MetadataVersion};
use protocol::{Rng, Timestamp, Uuid};
use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use storage::meta_properties::MetaProperties;

/// Arguments of `storage format`.
#[derive(Debug, Default, PartialEq)]
pub struct FormatArgs {
    pub config: String,
    pub cluster_id: String,
    pub add_scram: Vec<String>,
    pub is_ignoring_formatted: bool,
    pub release_version: Option<String>,
    pub features: Vec<String>,
    pub voters: InitialVoters,
}

/// The mutually exclusive quorum options of `storage format`.
#[derive(Debug, Default, PartialEq)]
pub enum InitialVoters {
    #[default]
    Unspecified,
    Standalone,
    /// `--no-initial-controllers`: the node joins a quorum that others form.
    Absent,
    Given(String),
}

/// A validated format command.
#[derive(Debug)]
pub struct Plan {
    cluster_id: String,
    node_id: i32,
    dirs: Vec<PathBuf>,
    metadata_dir: PathBuf,
    is_controller: bool,
    listener: String,
    version: MetadataVersion,
    levels: BTreeMap<String, i16>,
    users: Vec<add_scram::User>,
    kraft_version: i16,
    /// The initial voters; `None` if this command does not bootstrap a dynamic quorum.
    voters: Option<Vec<Voter>>,
    is_ignoring_formatted: bool,
}

impl Plan {
    /// Checks arguments against settings.
    pub fn new(args: &FormatArgs, settings: &Settings, rng: &mut Rng) -> Result<Plan, String> {
        let node = &settings.config.node;
        let is_controller = node.is_controller;
        let has_static_voters = !node.voters.is_empty();
        let users = args.add_scram.iter().map(|text| add_scram::parse(text));
        let users: Vec<_> =
            users.collect::<Result<_, _>>().map_err(|cause| format!("--add-scram: {cause}"))?;
        let mut levels = parse_levels(&args.features)?;
        let highest = MetadataVersion::highest(settings.config.fixed.unstable_feature_versions_enable);
        let version = release(args.release_version.as_deref(), levels.remove(METADATA_VERSION), highest)?;
        if !users.is_empty() && !version.has_scram() {
            return Err(format!("--add-scram needs metadata.version 3.5-IV2 or later, not {version}."));
        }
        let listener = node.controller_listener_names.first().cloned().unwrap_or_default();
        let voters = match &args.voters {
            InitialVoters::Unspecified | InitialVoters::Absent => None,
            InitialVoters::Standalone if !is_controller => {
                return Err("You can only use --standalone on a controller.".into());
            }
            InitialVoters::Standalone | InitialVoters::Given(_) if has_static_voters => {
                return Err("You cannot specify controller.quorum.voters and format the node with --initial-controllers or \
                            --standalone. If you want to use dynamic quorum, please remove controller.quorum.voters and \
                            specify controller.quorum.bootstrap.servers instead."
                    .into());
            }
            InitialVoters::Standalone => {
                let own = node.advertised_controller.first().ok_or("No controller listeners found.")?;
                let host = own.host.clone().unwrap_or_else(|| "localhost".to_string());
                Some(vec![Voter { id: node.id, directory_id: Uuid::random(rng), host, port: own.port }])
            }
            InitialVoters::Given(text) => Some(parse_voters(text)?),
        };
        if is_controller && !has_static_voters && voters.is_none() && args.voters != InitialVoters::Absent {
            return Err("Because controller.quorum.voters is not set on this controller, you must specify one of the \
                        following: --standalone, --initial-controllers, or --no-initial-controllers."
                .into());
        }
        let is_dynamic = !has_static_voters && args.voters != InitialVoters::Unspecified;
        let kraft_version = kraft_level(levels.remove(KRAFT_VERSION), is_dynamic)?;
        let levels = effective_levels(version, levels)?;
        Ok(Plan {
            cluster_id: args.cluster_id.clone(),
            node_id: node.id,
            dirs: settings.all_dirs(),
            metadata_dir: PathBuf::from(&node.metadata_log_dir),
            is_controller,
            listener,
            version,
            levels,
            users,
            kraft_version,
            voters,
            is_ignoring_formatted: args.is_ignoring_formatted,
        })
    }

    /// Replaces the users of `--add-scram`.
    pub fn with_users(self, users: Vec<add_scram::User>) -> Plan {
        Plan { users, ..self }
    }

    /// Formats the directories, and prints progress to `out`.
    pub fn run(&self, rng: &mut Rng, now: Timestamp, out: &mut dyn Write) -> Result<(), String> {
        let mut formatted = Vec::new();
        let mut empty = Vec::new();
        for dir in &self.dirs {
            match MetaProperties::read(dir) {
                Ok(Some(meta)) => formatted.push((dir, meta)),
                Ok(None) => empty.push(dir),
                Err(_) => print_line(
                    out,
                    &format!("I/O error trying to read log directory {}. Ignoring...", dir.display()),
                )?,
            }
        }
        for (dir, meta) in &formatted {
            meta.verify(dir, &self.cluster_id, self.node_id)?;
        }
        if let (false, Some((dir, _))) = (self.is_ignoring_formatted, formatted.first()) {
            return Err(format!(
                "Log directory {} is already formatted. Use --ignore-formatted to ignore this directory and format the others.",
                dir.display()
            ));
        }
        if empty.is_empty() && formatted.is_empty() {
            return Err("No available log directories to format.".into());
        }
        if empty.is_empty() {
            return print_line(out, "All of the log directories are already formatted.");
        }
        print_line(out, &format!("Bootstrap metadata: {}", self.describe()))?;
        for dir in empty {
            print_line(
                out,
                &format!(
                    "Formatting {} {} with metadata.version {}.",
                    self.kind(dir),
                    dir.display(),
                    self.version
                ),
            )?;
            self.write(dir, rng, now)
                .map_err(|e| format!("Error while writing meta.properties file {}: {e}", dir.display()))?;
        }
        Ok(())
    }

    fn kind(&self, dir: &Path) -> &'static str {
        match &self.voters {
            _ if dir != self.metadata_dir => "data directory",
            None => "metadata directory",
            Some(voters) if voters.iter().any(|v| v.id == self.node_id) => "dynamic metadata voter directory",
            Some(_) => "dynamic metadata directory",
        }
    }

    fn write(&self, dir: &Path, rng: &mut Rng, now: Timestamp) -> std::io::Result<()> {
        fs::create_dir_all(dir)?;
        if dir == self.metadata_dir && self.is_controller {
            let levels = self.written_levels();
            let checkpoint = Checkpoint {
                levels: &levels,
                users: &self.users,
                kraft_version: self.kraft_version,
                voters: self.voters.as_deref().unwrap_or_default(),
                listener: &self.listener,
                now,
            };
            let bytes = checkpoint.encode().map_err(|e| std::io::Error::other(e.to_string()))?;
            let folder = dir.join(FOLDER);
            fs::create_dir_all(&folder)?;
            let temporary = folder.join(format!("{FILE}.part"));
            // An earlier attempt may have left a read-only file, which could not be opened for writing.
            let _ = fs::remove_file(&temporary);
            let mut file =
                fs::OpenOptions::new().write(true).create_new(true).mode(0o400).open(&temporary)?;
            file.write_all(&bytes)?;
            file.sync_all()?;
            fs::rename(&temporary, folder.join(FILE))?;
            fs::File::open(&folder)?.sync_all()?;
        }
        let ours = self.voters.iter().flatten().find(|v| v.id == self.node_id && dir == self.metadata_dir);
        let directory_id = ours.map_or_else(|| Uuid::random(rng), |v| v.directory_id);
        let meta = MetaProperties {
            cluster_id: self.cluster_id.clone(),
            node_id: self.node_id,
            directory_id: Some(directory_id),
        };
        meta.write(dir, now.0)
    }

    /// The levels that are recorded: those above 0, `metadata.version` first.
    fn written_levels(&self) -> Vec<(String, i16)> {
        let rest =
            self.levels.iter().filter(|(_, level)| **level > 0).map(|(name, level)| (name.clone(), *level));
        std::iter::once((METADATA_VERSION.to_string(), self.version.0)).chain(rest).collect()
    }

    /// The records as Java prints them.
    fn describe(&self) -> String {
        let records: Vec<String> = self
            .written_levels()
            .iter()
            .map(|(name, level)| {
                format!("ApiMessageAndVersion(FeatureLevelRecord(name='{name}', featureLevel={level}) at version 0)")
            })
            .collect();
        format!(
            "BootstrapMetadata(records=[{}], metadataVersionLevel={}, source=format command)",
            records.join(", "),
            self.version.0
        )
    }
}

fn print_line(out: &mut dyn Write, line: &str) -> Result<(), String> {
    writeln!(out, "{line}").map_err(|e| e.to_string())
}

/// `name=level` of each `--feature`.
fn parse_levels(features: &[String]) -> Result<BTreeMap<String, i16>, String> {
    let mut levels = BTreeMap::new();
    for text in features {
        let cannot = |why: &str| format!("Can't parse feature=level string {text}: {why}");
        let (name, level) = text.split_once('=').ok_or_else(|| cannot("equals sign not found."))?;
        let name = name.trim();
        let level = level.trim();
        let parsed = level.parse().map_err(|_| cannot(&format!("unable to parse {level} as a short.")))?;
        if name != METADATA_VERSION && feature(name).is_none() {
            let mut known: Vec<_> =
                FEATURES.iter().map(|f| f.name).filter(|n| *n != METADATA_VERSION).collect();
            known.sort_unstable();
            return Err(format!("Unsupported feature: {name}. Supported features are: {}", known.join(", ")));
        }
        levels.insert(name.to_string(), parsed);
    }
    Ok(levels)
}

pub fn feature(name: &str) -> Option<&'static Feature> {
    FEATURES.iter().find(|f| f.name == name)
}

fn release(
    named: Option<&str>,
    level: Option<i16>,
    highest: MetadataVersion,
) -> Result<MetadataVersion, String> {
    match (named, level) {
        (Some(_), Some(_)) => {
            Err("Use --release-version instead of --feature metadata.version=X to avoid ambiguity.".into())
        }
        (None, None) => Ok(highest),
        (Some(name), None) => tools::commands::features::parse_release(name, highest),
        (None, Some(level)) if (MetadataVersion::MIN.0..=highest.0).contains(&level) => {
            Ok(MetadataVersion(level))
        }
        (None, Some(level)) => Err(format!(
            "No MetadataVersion with feature level {level}. Valid feature levels are from {} to {}.",
            MetadataVersion::MIN.0,
            highest.0
        )),
    }
}

fn kraft_level(requested: Option<i16>, is_dynamic: bool) -> Result<i16, String> {
    const DYNAMIC: &str = "controller.quorum.voters is empty and one of the flags --standalone, --initial-controllers, or \
                           --no-initial-controllers is used.";
    match (requested, is_dynamic) {
        (None, _) => Ok(i16::from(is_dynamic)),
        (Some(0), true) => Err(format!(
            "Cannot set kraft.version to 0 if {DYNAMIC} For dynamic controllers support, try removing the --feature flag for \
             kraft.version."
        )),
        (Some(level), false) if level > 0 => Err(format!(
            "Cannot set kraft.version to {level} unless {DYNAMIC} For dynamic controllers support, try using one of \
             --standalone, --initial-controllers, or --no-initial-controllers and removing controller.quorum.voters."
        )),
        (Some(level @ (0 | 1)), _) => Ok(level),
        (Some(level), _) => Err(format!("No feature:kraft.version with feature level {level}")),
    }
}

fn effective_levels(
    version: MetadataVersion,
    requested: BTreeMap<String, i16>,
) -> Result<BTreeMap<String, i16>, String> {
    let mut levels = BTreeMap::new();
    for feature in FEATURES.iter().filter(|f| f.name != METADATA_VERSION && f.name != KRAFT_VERSION) {
        let level = requested.get(feature.name).copied().unwrap_or_else(|| feature.default_level(version));
        if !(feature.min..=feature.max).contains(&level) {
            return Err(format!("No feature:{} with feature level {level}", feature.name));
        }
        if let Some(needed) = feature.needs(level).filter(|needed| *needed > version) {
            return Err(format!(
                "{} could not be set to {level} because it depends on metadata.version level {}",
                feature.name, needed.0
            ));
        }
        levels.insert(feature.name.to_string(), level);
    }
    Ok(levels)
}

/// `id@host:port:directory-id,...`.
fn parse_voters(text: &str) -> Result<Vec<Voter>, String> {
    let mut voters: Vec<Voter> = Vec::new();
    for one in text.split(',').map(str::trim).filter(|one| !one.is_empty()) {
        let (id, rest) = one.split_once('@').ok_or("No @ found in dynamic voter string.")?;
        let id = id.parse().map_err(|_| "Failed to parse node id in dynamic voter string.")?;
        let (host, rest) = if let Some(bracketed) = rest.strip_prefix('[') {
            let (host, rest) = bracketed
                .split_once(']')
                .ok_or("Hostname began with left bracket, but no right bracket was found.")?;
            (host, rest.strip_prefix(':').ok_or("No colon following hostname could be found.")?)
        } else {
            rest.split_once(':').ok_or("No colon following hostname could be found.")?
        };
        let (port, directory) = rest.split_once(':').ok_or("No colon following port could be found.")?;
        let port = port.parse().map_err(|_| "Failed to parse port in dynamic voter string.")?;
        let directory_id =
            Uuid::parse(directory).ok_or("Failed to parse directory ID in dynamic voter string.")?;
        if voters.iter().any(|v| v.id == id) {
            return Err(format!("Node id {id} was specified more than once."));
        }
        voters.push(Voter { id, directory_id, host: host.to_string(), port });
    }
    if voters.is_empty() {
        return Err("No voters given.".into());
    }
    voters.sort_by_key(|v| v.id);
    Ok(voters)
}
