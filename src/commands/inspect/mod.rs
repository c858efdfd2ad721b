//! `corelog inspect DIR`: scans a log dir or a partition directory, Kafka's or ours, without changing it.
//!
//! It runs the startup recovery code on a copy-on-write disk (`overlay`). `takeover` reports the changes that
//! a start would make, and `remote` checks the store of tiered storage.
//!
//! Exit code: 0 if healthy, 1 if nothing can be read or a node would not start, 2 for corruption.

mod options;
mod overlay;
mod remote;
mod takeover;

pub use options::{HELP, Options, parse};

use crate::format::log_dirs::LogDirs;
use crate::{log, os, output};
use metadata::image::Image;
use metadata::records::ResourceKind;
use overlay::Overlay;
use protocol::Offset;
use std::fmt::Write as _;
use std::io;
use std::path::Path;
use storage::checkpoint::PartitionOffset;
use storage::jobs::dir::{LogDir, PartitionDir, open_log_dir};
use storage::jobs::disk::StdDisk;
use storage::jobs::open::{OpenReport, OpenRules, open_log};
use storage::log::Loaded;
use storage::meta_properties::MetaProperties;
use storage::names::{self, DirKind, DirName};
use storage::{Disk, LogConfig};

/// Prints the report and returns the exit code.
pub fn run(options: &Options) -> u8 {
    let (dirs, takes_over) = match options {
        Options::Dirs { dirs, takes_over } => (dirs, *takes_over),
        Options::Remote(options) => return remote::run(options),
    };
    shards::examine::raise_descriptor_limit();
    let dirs: Vec<&Path> = dirs.iter().map(Path::new).collect();
    let (text, code) = match takes_over {
        true => takeover::report(&dirs),
        false => match report(dirs[0]) {
            Ok(report) => report,
            Err(error) => {
                output::print_error(&format!("corelog: {}: {error}", dirs[0].display()));
                return 1;
            }
        },
    };
    output::print(&text, code)
}

fn report(dir: &Path) -> io::Result<(String, u8)> {
    let dir = dir.canonicalize()?;
    let is_partition = dir.file_name().and_then(|name| DirName::parse(name.to_str()?)).is_some()
        && StdDisk.list(&dir)?.iter().any(|entry| entry.name.ends_with(names::LOG));
    let log_dir = if is_partition { dir.parent().unwrap_or(&dir) } else { &dir };
    let found = open_log_dir(&StdDisk, log_dir)?;
    if found.partitions.is_empty() && matches!(MetaProperties::read(log_dir), Ok(None)) {
        return Err(io::Error::other("neither meta.properties nor partitions: it is not a log directory"));
    }
    let image = shards::examine::image(&StdDisk, log_dir);
    let mut out = String::new();
    if LogDirs::is_in_use(log_dir) {
        out += "A broker runs on it: writes in flight may look like corruption.\n";
    }
    let is_corrupt = if is_partition {
        let partition = found.partitions.iter().find(|partition| partition.path == dir);
        let partition = partition.ok_or(io::ErrorKind::NotFound)?;
        let scan = LogScan::at(partition, &found, &image)?;
        out += &describe_partition(partition, &found, &scan);
        !scan.faults().is_empty()
    } else {
        describe_log_dir(&dir, &found, &image, &mut out)
    };
    Ok((out, if is_corrupt { 2 } else { 0 }))
}

/// The result of a full scan of one log.
struct LogScan {
    loaded: Loaded,
    /// Faults outside the segments that a start after a clean shutdown would find. Empty after an unclean
    /// shutdown, which rebuilds the indexes.
    sidecars: OpenReport,
    whole: OpenReport,
    /// See [`quorum_faults`].
    of_quorum: Vec<String>,
}

impl LogScan {
    fn at(partition: &PartitionDir, found: &LogDir, image: &Image) -> io::Result<Self> {
        let rules = |clean| OpenRules {
            config: LogConfig {
                has_gaps: may_have_gaps(&partition.name, found, image),
                producer_expiration_ms: i64::MAX,
                ..LogConfig::default()
            },
            now: os::wall_clock(),
            clean,
            recovery_point: Offset::ZERO,
            log_start: of(&found.log_starts, &partition.name),
            holes_above_recovery_point: true,
            is_replicated: false,
            torn_from: None,
        };
        // Kafka does not trim the preallocated indexes of these logs.
        let is_padded =
            partition.name.kind != DirKind::Current || partition.name.topic == names::METADATA_TOPIC;
        let (mut loaded, whole) = open_log(&Overlay::default(), &partition.path, &rules(false))?;
        let mut sidecars = OpenReport::default();
        if !is_padded && found.clean_shutdown.is_some() {
            let (at_start, report) = open_log(&Overlay::default(), &partition.path, &rules(true))?;
            // The full scan assumes a crash, after which an offset gap may be a lost tail.
            loaded.holes.retain(|hole| hole.has_bytes() || at_start.holes.contains(hole));
            sidecars = report;
        }
        Ok(Self { loaded, sidecars, whole, of_quorum: quorum_faults(partition) })
    }

    /// One sentence per fault.
    fn faults(&self) -> Vec<String> {
        let mut faults = self.of_quorum.clone();
        for hole in &self.loaded.holes {
            let file = names::segment_file(hole.segment, names::LOG);
            faults.push(format!(
                "offsets {} to {} cannot be read: bytes {} to {} of {file}",
                hole.from,
                hole.end.0 - 1,
                hole.position,
                hole.position_end
            ));
        }
        if let Some((from, bytes)) = self.whole.cut {
            faults.push(format!(
                "{bytes} bytes at the end, from offset {from} on, are an incomplete or corrupt batch"
            ));
        }
        if !self.sidecars.distrusted.is_empty() {
            let segments: Vec<String> = self.sidecars.distrusted.iter().map(ToString::to_string).collect();
            faults.push(format!(
                "invalid indexes of the segments {}: a start rebuilds them",
                segments.join(" ")
            ));
        }
        if self.whole.epochs_rebuilt {
            faults.push("leader-epoch-checkpoint cannot be read: a start rebuilds it".to_owned());
        }
        faults
    }
}

/// Checks the files that only the metadata log has.
fn quorum_faults(partition: &PartitionDir) -> Vec<String> {
    if partition.name.topic != names::METADATA_TOPIC {
        return Vec::new();
    }
    let mut faults = Vec::new();
    for name in StdDisk.list(&partition.path).unwrap_or_default().into_iter().map(|entry| entry.name) {
        let bytes = || std::fs::read(partition.path.join(&name)).unwrap_or_default();
        if name == "quorum-state" && raft::quorum_state::read(&bytes()).is_err() {
            faults.push(format!("{name} cannot be read"));
        } else if name.ends_with(raft::snapshot::SUFFIX) && raft::snapshot::read(&bytes()).is_err() {
            faults.push(format!("the snapshot {name} is corrupt"));
        }
    }
    faults
}

/// Whether the log is known to have been compacted, by the cleaner checkpoint or the cleanup policy. The
/// policy in `server.properties` is unknown here, but the checkpoint covers that case.
fn may_have_gaps(name: &DirName, found: &LogDir, image: &Image) -> bool {
    let policy = || {
        image.topic_named(&name.topic)?;
        let own = image.topic_config(&name.topic).and_then(|config| config.get("cleanup.policy"));
        // The cluster's default comes first, and a broker's own wins over it.
        let brokers = image.configured(ResourceKind::BROKER);
        own.or_else(|| brokers.filter_map(|(_, config)| config.get("log.cleanup.policy")).last())
    };
    of(&found.cleaner, name).is_some() || policy().is_some_and(|policy| policy.contains("compact"))
}

/// A partition's offset in a checkpoint file.
fn of(offsets: &Option<Vec<PartitionOffset>>, name: &DirName) -> Option<Offset> {
    let is_it = |entry: &&PartitionOffset| entry.topic == name.topic && entry.partition == name.partition;
    offsets.iter().flatten().rfind(is_it).map(|entry| entry.offset)
}

/// Writes a line for each partition, followed by its faults. Returns whether there were faults.
fn describe_log_dir(dir: &Path, found: &LogDir, image: &Image, out: &mut String) -> bool {
    let identity = match MetaProperties::read(dir) {
        Ok(Some(meta)) => meta.summary(),
        Ok(None) => "no meta.properties: it is not formatted".to_owned(),
        Err(why) => why,
    };
    let stop = match found.clean_shutdown {
        Some(epoch) => format!("stopped cleanly, broker epoch {epoch}"),
        None => "no clean stop".to_owned(),
    };
    let _ = writeln!(out, "{}: {identity}; {stop}", dir.display());
    let mut is_corrupt = false;
    for file in found.unreadable() {
        let _ = writeln!(out, "  {} cannot be read: a start recreates it", file.file_name());
        is_corrupt = true;
    }
    for name in &found.odd {
        let _ = writeln!(
            out,
            "  {name}: not a partition directory; a start ignores it, and Kafka does not start"
        );
    }
    let name_of = |partition: &PartitionDir| {
        partition.path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    };
    let width = found.partitions.iter().map(|partition| name_of(partition).len()).max().unwrap_or(0).max(9);
    let _ = writeln!(
        out,
        "\n{:width$} {:>12} {:>12} {:>8} {:>14}",
        "PARTITION", "START", "END", "SEGMENTS", "BYTES"
    );
    for partition in &found.partitions {
        let name = name_of(partition);
        match LogScan::at(partition, found, image) {
            Ok(scan) => {
                let Loaded { log_start, end, segments, .. } = &scan.loaded;
                let bytes: u64 = segments.iter().map(|segment| u64::from(segment.tip.size)).sum();
                let start = log_start.to_string();
                let end = end.to_string();
                let _ =
                    writeln!(out, "{name:width$} {start:>12} {end:>12} {:>8} {bytes:>14}", segments.len());
                for fault in scan.faults() {
                    let _ = writeln!(out, "  {fault}");
                    is_corrupt = true;
                }
            }
            Err(error) => {
                let _ = writeln!(out, "{name:width$} cannot be read: {error}");
                is_corrupt = true;
            }
        }
    }
    is_corrupt
}

fn describe_partition(partition: &PartitionDir, found: &LogDir, scan: &LogScan) -> String {
    let loaded = &scan.loaded;
    let mut out = String::new();
    let id = partition.topic_id.map_or("that cannot be read".to_owned(), |id| id.to_string());
    let _ = writeln!(out, "{}: topic id {id}", partition.path.display());
    let _ = writeln!(
        out,
        "offsets {} to {}, {} producers",
        loaded.log_start,
        loaded.end,
        loaded.producers.count()
    );
    let checkpoints = [
        ("recovery point", &found.recovery_points),
        ("high watermark", &found.high_watermarks),
        ("log start", &found.log_starts),
        ("compacted up to", &found.cleaner),
    ];
    let values: Vec<String> = (checkpoints.iter())
        .filter_map(|(what, offsets)| Some(format!("{what} {}", of(offsets, &partition.name)?)))
        .collect();
    let _ = writeln!(
        out,
        "checkpoints: {}",
        if values.is_empty() { "nothing".to_owned() } else { values.join(", ") }
    );
    let epochs = loaded.epochs.entries().iter();
    let epochs: Vec<String> = epochs.map(|entry| format!("{} from {}", entry.epoch, entry.start)).collect();
    let _ = writeln!(out, "leader epochs: {}", epochs.join(", "));
    let files = StdDisk.list(&partition.path).unwrap_or_default();
    let snapshots = files.iter().filter_map(|file| names::offset_of(&file.name, names::SNAPSHOT));
    let snapshots: Vec<String> = snapshots.map(|at| at.to_string()).collect();
    let _ = writeln!(out, "producer snapshots at: {}", snapshots.join(", "));
    let _ = writeln!(
        out,
        "\n{:>20} {:>11} {:>8} {:>9} {:>8}  NEWEST RECORD",
        "SEGMENT", "BYTES", "INDEX", "TIMEINDEX", "ABORTED"
    );
    for segment in &loaded.segments {
        let tip = &segment.tip;
        let newest = if tip.max_timestamp.0 < 0 { "-".to_owned() } else { log::utc(tip.max_timestamp.0) };
        let _ = writeln!(
            out,
            "{:>20} {:>11} {:>8} {:>9} {:>8}  {newest}",
            segment.base.0,
            tip.size,
            tip.index_entries,
            tip.time_entries,
            segment.aborted.len()
        );
    }
    for fault in scan.faults() {
        let _ = writeln!(out, "{fault}");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata::records::{Record, Resource};
    use protocol::{PartitionIndex, Uuid};

    #[test]
    fn compact_policy_or_cleaner_checkpoint_allows_offset_gaps() {
        let mut image = Image::empty();
        let set = |resource, key: &str, value: &str| Record::Config {
            resource,
            key: key.to_owned(),
            value: Some(value.to_owned()),
        };
        for record in [
            Record::Topic { name: "own".into(), id: Uuid([1; 16]) },
            Record::Topic { name: "default".into(), id: Uuid([2; 16]) },
            set(Resource::topic("own"), "cleanup.policy", "delete"),
            set(Resource::cluster(), "log.cleanup.policy", "compact"),
        ] {
            image.apply(&record).unwrap();
        }
        let was_cleaned =
            PartitionOffset { topic: "own".to_owned(), partition: PartitionIndex(1), offset: Offset(9) };
        let found = LogDir { cleaner: Some(vec![was_cleaned]), ..LogDir::default() };
        let may = |name| may_have_gaps(&DirName::parse(name).unwrap(), &found, &image);
        assert_eq!(["own-0", "own-1", "default-0", "unknown-0"].map(may), [false, true, true, false]);
    }
}
