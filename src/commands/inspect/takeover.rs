//! `corelog inspect --takeover DIR...`: reports whether a node can start on these log dirs, which changes
//! startup would make, and which records would be unavailable.
//!
//! It runs the same checks as a start (`shards::examine`), with the settings that the directories imply.
//! `corelog config check` covers the other settings.

use super::overlay::{Change, Overlay};
use super::{of, quorum_faults};
use crate::commands::migrate;
use crate::format::log_dirs::LogDirs;
use crate::os;
use crate::settings;
use crate::settings::verdict::{self, Dynamic, Host};
use metadata::config::Props;
use metadata::config::dynamic::Layers;
use metadata::config::static_config::{Notices, StaticConfig};
use metadata::config::topic::TopicConfig;
use metadata::config::unsupported::{self, Verdict};
use metadata::image::Image;
use protocol::{BrokerId, Mono, Now, Offset, Rng, Uuid};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use storage::jobs::dir::{LockedDir, LogDir, PartitionDir, open_log_dir};
use storage::jobs::disk::StdDisk;
use storage::jobs::log_start;
use storage::jobs::open::{OpenReport, OpenRules, open_log};
use storage::log::Loaded;
use storage::meta_properties::MetaProperties;
use storage::names::{self, DirKind, DirName};
use storage::{Disk, Log, LogConfig};

const METADATA_DIR: &str = "__cluster_metadata-0";
const TIERED_STORAGE_KEY: &str = "remote.log.storage.system.enable";

/// The lines of the report, by section.
#[derive(Default)]
struct Findings {
    errors: Vec<String>,
    /// Settings without which a start fails.
    required: Vec<String>,
    /// Records that a start would remove.
    truncations: Vec<String>,
    changes: Vec<String>,
    /// What clients of an older Kafka will notice.
    upgrade: Vec<String>,
}

/// The report, and the exit code.
pub fn report(dirs: &[&Path]) -> (String, u8) {
    let mut found = Findings::default();
    if let Err(why) = scan(dirs, &mut found) {
        found.errors.push(why);
    }
    let mut text = String::new();
    if !found.errors.is_empty() {
        found.changes.clear();
        found.truncations.clear();
    }
    for (what, lines) in [
        ("A node would not start", &found.errors),
        ("What a broker needs in its server.properties", &found.required),
        ("What a start changes", &found.changes),
        ("Warning: a takeover of Kafka 3 is also an upgrade to Kafka 4.4", &found.upgrade),
        ("Warning: a start would truncate records. Copy these directories first", &found.truncations),
    ] {
        if !lines.is_empty() {
            let _ = writeln!(text, "{what}:\n  {}", lines.join("\n  "));
        }
    }
    let end = match found.errors.is_empty() {
        true => "A node may start here. Check its server.properties with `corelog config check FILE`.\n",
        false => "Nothing was changed.\n",
    };
    (text + end, u8::from(!found.errors.is_empty()))
}

fn scan(dirs: &[&Path], found: &mut Findings) -> Result<(), String> {
    let absolute = |dir: &&Path| dir.canonicalize().map_err(|error| format!("{}: {error}", dir.display()));
    let dirs = dirs.iter().map(absolute).collect::<Result<Vec<PathBuf>, String>>()?;
    let mut held: Vec<LockedDir> = Vec::new();
    let mut first: Option<MetaProperties> = None;
    for dir in &dirs {
        if LogDirs::is_in_use(dir) {
            found.errors.push(format!("{}: a broker runs on it; stop it first", dir.display()));
        }
        let none =
            || format!("{}: no meta.properties; it is not formatted, or not a log directory", dir.display());
        let meta = MetaProperties::read(dir)?.ok_or_else(none)?;
        let first = first.get_or_insert_with(|| meta.clone());
        meta.verify(dir, &first.cluster_id, first.node_id)?;
        if meta.directory_id.is_none() {
            found.changes.push(format!(
                "{}: meta.properties gets a directory id, as from Kafka 3.7 on",
                dir.display()
            ));
        }
        let id = meta.directory_id.unwrap_or(Uuid([held.len() as u8 + 1; 16]));
        if let Some(twin) = held.iter().find(|other| other.id == id) {
            return Err(format!(
                "Duplicate directory id {id} in {} and {}",
                twin.path.display(),
                dir.display()
            ));
        }
        held.push(LockedDir { path: dir.clone(), id, restarted: None });
    }
    let first = first.ok_or("no directory was named")?;
    let disk = Overlay::default();
    let now = os::wall_clock();
    let mut partitions = Vec::new();
    for dir in &dirs {
        let listed = open_log_dir(&StdDisk, dir).and_then(|mut listed| {
            log_start::recover(&StdDisk, dir, &mut listed)?;
            Ok(listed)
        });
        partitions.push(listed.map_err(|error| format!("{}: {error}", dir.display()))?);
    }
    let config = config(&dirs, &partitions, first.node_id)?;
    let examined = shards::examine::examine(config.clone(), first.cluster_id, held, &disk, now);
    found.errors.extend(examined.errors);
    found.changes.extend(examined.messages);
    let layers = dynamic_configs(&config, &examined.image, found);
    let mut names = examined.image.topics_from("").map(|topic| &topic.name);
    if let Some(name) = names.find(|name| log_config(name, &examined.image, &layers).tiering.is_some()) {
        found.required.push(format!("{TIERED_STORAGE_KEY}=true, because the topic {name} is tiered"));
    }
    if examined.image != Image::empty() {
        found.upgrade = migrate::takeover_notice(examined.image.features.metadata_version);
    }
    for (dir, log_dir) in dirs.iter().zip(&partitions) {
        changes(dir, log_dir, &examined.image, &layers, found);
    }
    missing(&examined.image, first.node_id, &partitions, found);
    Ok(())
}

/// Reports the dynamic configs that a start cannot honour, and applies the others.
fn dynamic_configs(config: &StaticConfig, image: &Image, found: &mut Findings) -> Layers {
    let none = Props::new();
    let id = config.node.id;
    let cluster = image.cluster_config().unwrap_or(&none);
    let layers = Dynamic { cluster, broker: image.broker_config(BrokerId(id)).unwrap_or(&none) };
    let all = verdict::of(config, &Notices::default(), Some(layers), Host::Other).dynamic;
    found.errors.extend(unsupported::error(&all, Verdict::StopStart, id));
    // The listeners of `config` are placeholders, so a conflict with them means nothing.
    for it in all.iter().filter(|it| it.verdict == Verdict::Warn && it.key != "listeners") {
        found.changes.push(format!("dynamic config {} is ignored: {}", it.key.escape_debug(), it.why));
    }
    Layers::resolve(config, layers.cluster, layers.broker)
}

fn log_config(topic: &str, image: &Image, layers: &Layers) -> LogConfig {
    let config = TopicConfig::effective(layers, topic, image.topic_config(topic).unwrap_or(&Props::new()));
    // Opening a log copies no segment.
    shards::examine::topic_log_config(topic, &config, false)
}

/// The settings that the directories imply.
fn config(dirs: &[PathBuf], found: &[LogDir], node_id: i32) -> Result<StaticConfig, String> {
    let metadata = dirs.iter().find(|dir| dir.join(METADATA_DIR).is_dir()).unwrap_or(&dirs[0]);
    let log = metadata.join(METADATA_DIR);
    let state = std::fs::read_to_string(log.join("quorum-state")).unwrap_or_default();
    let mut is_controller = true;
    let quorum = if state.contains("\"data_version\":1") || has_voters(&log) {
        ("controller.quorum.bootstrap.servers", "localhost:9093".to_owned())
    } else {
        // A static quorum's voters are set in the config, which is not available here, but `quorum-state`
        // lists them too.
        let voters = state.split("\"voterId\":").skip(1).filter_map(|rest| rest.split(['}', ',']).next());
        let mut voters: Vec<String> = voters.map(|id| format!("{}@localhost:9093", id.trim())).collect();
        let own = format!("{node_id}@localhost:9093");
        is_controller = voters.is_empty() || voters.contains(&own);
        if voters.is_empty() {
            voters.push(own);
        }
        ("controller.quorum.voters", voters.join(","))
    };
    // A dedicated metadata dir is not in `log.dirs`, and gets no clean shutdown marker.
    let holds_more =
        |found: &LogDir| found.partitions.iter().any(|at| at.name.topic != names::METADATA_TOPIC);
    let log_dirs = dirs.iter().zip(found).filter(|(dir, found)| *dir != metadata || holds_more(found));
    let mut log_dirs: Vec<String> = log_dirs.map(|(dir, _)| dir.display().to_string()).collect();
    if log_dirs.is_empty() {
        log_dirs.push(metadata.display().to_string());
    }
    log_dirs.iter().try_for_each(|dir| settings::check_list_item(Path::new(dir)))?;
    let (roles, listeners) = match is_controller {
        true => ("broker,controller", "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"),
        false => ("broker", "PLAINTEXT://localhost:9092"),
    };
    let props: Props = [
        ("node.id", node_id.to_string()),
        ("process.roles", roles.to_owned()),
        ("listeners", listeners.to_owned()),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("log.dirs", log_dirs.join(",")),
        ("metadata.log.dir", metadata.display().to_string()),
        // The report names this setting if a topic needs it.
        (TIERED_STORAGE_KEY, "true".to_owned()),
        quorum,
    ]
    .into_iter()
    .map(|(key, value)| (key.to_owned(), value))
    .collect();
    Ok(StaticConfig::load(props).map_err(|error| error.to_string())?.0)
}

/// Whether the voters of the quorum are in its log, and so in every snapshot.
fn has_voters(log: &Path) -> bool {
    let names = StdDisk.list(log).unwrap_or_default().into_iter().map(|entry| entry.name);
    let newest = names.filter(|name| name.ends_with(raft::snapshot::SUFFIX)).max();
    let bytes = newest.and_then(|name| std::fs::read(log.join(name)).ok()).unwrap_or_default();
    raft::snapshot::read(&bytes).is_ok_and(|contents| contents.kraft_version > 0)
}

/// Reports partitions that are assigned to this node but are in none of its log dirs.
fn missing(image: &Image, node_id: i32, dirs: &[LogDir], found: &mut Findings) {
    let is_here = |topic: &str, index| {
        let mut all = dirs.iter().flat_map(|dir| &dir.partitions).map(|partition| &partition.name);
        all.any(|name| name.kind == DirKind::Current && name.topic == topic && name.partition == index)
    };
    for (topic, index, partition) in image.partitions() {
        if partition.replicas.iter().any(|replica| replica.0 == node_id) && !is_here(&topic.name, index) {
            found.changes.push(format!(
                "{}-{index}: is in none of these directories, and is created empty",
                topic.name
            ));
        }
    }
}

/// Reports the changes that a start would make to a directory's logs.
fn changes(dir: &Path, found: &LogDir, image: &Image, layers: &Layers, out: &mut Findings) {
    let mut add_line = |partition: &PartitionDir, what: String| {
        let name = partition.path.file_name().unwrap_or_default().to_string_lossy();
        out.changes.push(format!("{name}: {what}"));
    };
    let mut whole = 0;
    let mut leftovers = 0;
    for partition in &found.partitions {
        let name = &partition.name;
        for fault in quorum_faults(partition) {
            add_line(partition, fault + "; a start ignores it");
        }
        match name.kind {
            DirKind::Delete => {
                add_line(partition, "marked for deletion, and is removed".to_owned());
                continue;
            }
            DirKind::Current if name.topic != names::METADATA_TOPIC => {}
            DirKind::Current => {
                out.truncations.extend(metadata_truncations(partition));
                continue;
            }
            _ => continue,
        }
        let topic =
            image.topic_named(&name.topic).filter(|topic| topic.partitions.get(&name.partition).is_some());
        let is_placed = topic.is_some_and(|topic| partition.topic_id.is_none_or(|id| id == topic.id));
        if !is_placed {
            add_line(
                partition,
                "the metadata has no such partition: renamed as a stray, its records are kept".to_owned(),
            );
            continue;
        }
        let mut config = log_config(&name.topic, image, layers);
        config.has_gaps |= of(&found.cleaner, name).is_some();
        let assignment = topic.and_then(|topic| topic.partitions.get(&name.partition));
        let rules = OpenRules {
            torn_from: torn_from(name, found, &config),
            config,
            now: os::wall_clock(),
            clean: found.clean_shutdown.is_some(),
            recovery_point: of(&found.recovery_points, name).unwrap_or(Offset::ZERO),
            log_start: of(&found.log_starts, name),
            holes_above_recovery_point: true,
            is_replicated: assignment.is_some_and(|it| it.replicas.len() > 1),
        };
        let disk = Overlay::default();
        match open_log(&disk, &partition.path, &rules) {
            Ok((loaded, report)) => {
                out.truncations.extend(truncations(partition, &loaded, &report));
                let ends = disk.changes();
                let is_leftover = |(path, change): &&(PathBuf, Change)| {
                    *change == Change::Removed
                        && [names::DELETED, names::CLEANED]
                            .iter()
                            .any(|ending| path.to_string_lossy().ends_with(ending))
                };
                leftovers += ends.iter().filter(is_leftover).count();
                let lines = log_changes(loaded, report, &rules);
                whole += usize::from(lines.is_empty());
                for line in lines {
                    add_line(partition, line);
                }
            }
            Err(error) => out.errors.push(format!("{}: {error}", partition.path.display())),
        }
    }
    let how = match found.clean_shutdown {
        Some(_) => "clean shutdown: batches not verified; omit --takeover to verify them",
        None => "unclean shutdown: verified from the recovery points on",
    };
    if whole > 0 {
        out.changes.push(format!("{}: {whole} partitions keep every record ({how})", dir.display()));
    }
    if leftovers > 0 {
        out.changes.push(format!(
            "{}: {leftovers} files that Kafka has marked for deletion are removed",
            dir.display()
        ));
    }
}

/// The holes and repairs of an opened log; empty if it is healthy.
fn log_changes(loaded: Loaded, report: OpenReport, rules: &OpenRules) -> Vec<String> {
    let mut report = OpenReport { recovered: Vec::new(), producers_from: None, ..report };
    let log = Log::new(loaded, rules.config.clone(), Now { mono: Mono(1), wall: rules.now }, Rng::new(1));
    let removed_end = log.removed_end();
    let mut lines = Vec::new();
    // The broker decides about these offsets once the log is open.
    if let Some(end) = removed_end {
        let from = report.removed_start.take().map_or(log.local_start(), |(from, _)| from);
        let gone = format!("the oldest segments are gone, offsets {from} to {}", end.0 - 1);
        if rules.config.tiering.is_some() {
            lines.push(gone + "; remote storage serves those that were copied");
        } else if rules.is_replicated {
            lines.push(gone + "; the log starts later unless they are fetched from another replica");
        } else {
            report.removed_start = Some((from, end));
        }
    }
    for hole in log.holes().iter().filter(|hole| Some(hole.end) > removed_end) {
        lines.push(format!(
            "offsets {} to {} cannot be read; the others are served",
            hole.from,
            hole.end.0 - 1
        ));
    }
    if report != OpenReport::default() {
        lines.push(report.to_string());
    }
    lines
}

/// One line for each range of a log that opening it has removed.
fn truncations(partition: &PartitionDir, loaded: &Loaded, report: &OpenReport) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some((from, bytes)) = report.cut {
        lines.push(format!("{bytes} bytes from offset {from} on, an incomplete or corrupt end of the log"));
    }
    if let Some(first) = report.dropped.first() {
        lines.push(format!("{} segments from offset {first} on, after a corrupt one", report.dropped.len()));
    }
    if report.lost_below_recovery_point {
        lines.push(format!("the log would end at offset {}, below its recovery point", loaded.end));
    }
    if report.restarted {
        lines.push(format!("all records: the log start offset {} is above the log end", loaded.log_start));
    } else if let Some((from, end)) = report.unconfirmed_start {
        lines.push(format!(
            "offsets {from} to {}, which are deleted only according to {}",
            end.0 - 1,
            names::LOG_STARTS
        ));
    }
    if let Some(end) = report.torn_end {
        lines.push(format!("offsets {} to {}, after a torn write", loaded.end, end.0 - 1));
    }
    lines.iter().map(|line| format!("{}: {line}", partition.path.display())).collect()
}

/// The truncations of the metadata log, where a start rejects or repairs any corruption but a torn tail.
fn metadata_truncations(partition: &PartitionDir) -> Vec<String> {
    let rules = OpenRules {
        config: LogConfig::default(),
        now: os::wall_clock(),
        clean: false,
        // Only the last segment is read.
        recovery_point: Offset(i64::MAX),
        log_start: None,
        holes_above_recovery_point: true,
        is_replicated: false,
        torn_from: None,
    };
    let Ok((loaded, report)) = open_log(&Overlay::default(), &partition.path, &rules) else {
        return Vec::new();
    };
    truncations(partition, &loaded, &OpenReport { cut: report.cut, ..OpenReport::default() })
}

/// The offset from which a start treats a new hole as a torn write, and truncates there.
fn torn_from(name: &DirName, found: &LogDir, config: &LogConfig) -> Option<Offset> {
    if found.clean_shutdown.is_some() || found.lacks_recovery_points {
        return None;
    }
    let recovery_point = of(&found.recovery_points, name).unwrap_or_default();
    if config.flush_messages != 1 {
        return Some(recovery_point);
    }
    let committed = of(&found.high_watermarks, name).unwrap_or_default();
    found.high_watermarks.is_some().then_some(committed.max(recovery_point))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_only_dir_is_in_log_dirs_only_if_it_is_the_sole_dir() {
        let root = std::env::temp_dir().join(format!("corelog-takeover-{}", std::process::id()));
        let dirs = ["metadata", "data"].map(|name| root.join(name));
        std::fs::create_dir_all(dirs[0].join(METADATA_DIR)).unwrap();
        let found = |names: &[&str]| LogDir {
            partitions: names
                .iter()
                .map(|name| PartitionDir {
                    path: name.into(),
                    name: DirName::parse(name).unwrap(),
                    topic_id: None,
                })
                .collect(),
            ..LogDir::default()
        };
        let log_dirs = |dirs: &[PathBuf], found: &[LogDir]| {
            config(dirs, found, 1).unwrap().node.log_dirs.iter().map(PathBuf::from).collect::<Vec<_>>()
        };
        let alone = found(&[METADATA_DIR]);
        assert_eq!(log_dirs(&dirs, &[alone.clone(), found(&[])]), dirs[1..]);
        assert_eq!(log_dirs(&dirs, &[found(&[METADATA_DIR, "t-0"]), found(&[])]), dirs);
        assert_eq!(log_dirs(&dirs[..1], &[alone]), dirs[..1]);
        assert!(config(&[root.join("a,b")], &[found(&[])], 1).is_err_and(|why| why.contains("has a comma")));
        std::fs::remove_dir_all(&root).unwrap();
    }
}
