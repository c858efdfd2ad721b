//! `kafka-dump-log.sh`: prints the files of a partition, and verifies the indexes against the log.
//!
//! It reads files and needs no broker. `segment` iterates over batches and records, `batches` prints them,
//! `decoder` formats keys and values, and `indexes` handles the other files of a segment.

mod batches;
mod decoder;
mod indexes;
mod segment;

use crate::cli::options::{Opt, Options};
use crate::cli::{EarlyExit, Outcome, given};
use crate::{Grammar, Streams, Tool, Uncaught};
use batches::{DumpOptions, Gaps};
use decode::internal::{CoordinatorRecords, Family, MetadataRecords};
use decoder::{Class, Decoder};
use indexes::{IndexMode, Mismatches, TimeFindings};
use kafka_client::failure::{ErrorKind, Exception};
use std::io::{self, Write};
use std::path::Path;

pub static TOOL: Tool = Tool {
    name: "dump-log",
    script: "kafka-dump-log.sh",
    class: "DumpLogSegments",
    description: "Print and verify log segments, indexes and snapshots on disk.\n\
                  Reads files only, so the broker need not be running.",
    examples: &["--files data/orders-0/00000000000000000000.log --print-data-log"],
    grammar: Grammar::Flat,
    options: OPTIONS,
    uncaught: Uncaught::Trace,
    runs_without_options: false,
    run,
};

const STRING_DECODER: &str = "org.apache.kafka.tools.api.StringDecoder";

static OPTIONS: &[Opt] = &[
    Opt::flag(&["print-data-log"], "Print keys and values. The decoder options imply it."),
    Opt::flag(&["verify-index-only"], "Check index entries against the log and print only mismatches."),
    Opt::flag(&["index-sanity-check"], "Run only the quick index check that a broker does at startup."),
    Opt::text(
        &["files"],
        "a,b,...",
        "Required. Paths of .log, .index, .timeindex, .txnindex, .snapshot or .checkpoint files.",
    ),
    Opt::number(
        &["max-message-size"],
        "Integer",
        "bytes",
        "How far to read for one batch while checking an index.",
    )
    .default("5242880"),
    Opt::number(&["max-bytes"], "Integer", "bytes", "Stop after this much of each .log file.")
        .default("2147483647"),
    Opt::flag(&["deep-iteration"], "Print a line per record as well as per batch."),
    Opt::text(
        &["value-decoder-class"],
        "class",
        "How values are printed: StringDecoder, IntegerDecoder, LongDecoder or DefaultDecoder of \
         org.apache.kafka.tools.api. Other classes cannot be loaded.",
    )
    .optional()
    .default(STRING_DECODER),
    Opt::text(
        &["key-decoder-class"],
        "class",
        "How keys are printed, with the choices of --value-decoder-class.",
    )
    .optional()
    .default(STRING_DECODER),
    Opt::flag(&["offsets-decoder"], "Decode records of __consumer_offsets."),
    Opt::flag(&["transaction-log-decoder"], "Decode records of __transaction_state."),
    Opt::flag(&["cluster-metadata-decoder"], "Decode records of __cluster_metadata."),
    Opt::flag(&["remote-log-metadata-decoder"], "Decode records of __remote_log_metadata."),
    Opt::flag(&["share-group-state-decoder"], "Decode records of __share_group_state."),
    Opt::flag(&["skip-record-metadata"], "Print only keys and values, and no control records."),
];

/// How many findings of a kind are kept for the end of a file's dump: a compacted log has a gap at every
/// other record.
const FINDINGS_MAX: usize = 1 << 20;

fn run(options: &Options, streams: &mut Streams<'_>) -> Outcome {
    options.require(&["files"])?;
    let mode = match (options.has("index-sanity-check"), options.has("verify-index-only")) {
        (true, _) => IndexMode::Sanity,
        (false, true) => IndexMode::Verify,
        (false, false) => IndexMode::Print,
    };
    let mut findings = Findings::default();
    for name in given::list(options.value("files").unwrap_or_default()) {
        let path = Path::new(name);
        writeln!(streams.out, "Dumping {name}")?;
        let title = indexes::absolute(path);
        let ending = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        match ending.rfind('.').map(|dot| &ending[dot..]) {
            Some(".log" | ".checkpoint") => {
                let mut gaps = Gaps::new();
                let done = batches::dump(path, &dump_options(options)?, &mut gaps, streams.out);
                findings.gaps.push((title, gaps));
                done?;
            }
            Some(".index") => {
                let size_max = options.number::<i32>("max-message-size")?.unwrap_or_default();
                let size_max = u64::try_from(size_max).unwrap_or_default();
                let mut mismatches = Mismatches::new();
                indexes::dump_offsets(path, mode, size_max, &mut mismatches, streams.out)?;
                findings.offsets.push((title, mismatches));
            }
            Some(".timeindex") => {
                let mut found = TimeFindings::default();
                indexes::dump_times(path, mode, &mut found, streams.out)?;
                findings.times.push((title, found));
            }
            Some(".snapshot") => {
                if let Err(why) = indexes::dump_producers(path, streams.out)? {
                    let _ = writeln!(streams.err, "{why}");
                }
            }
            Some(".txnindex") => indexes::dump_aborted(path, streams.out)?,
            _ => {
                let _ = writeln!(streams.err, "Ignoring unknown file {name}");
            }
        }
    }
    // A failed write to standard error does not fail the dump.
    let _ = findings.print(streams.err);
    Ok(0)
}

fn dump_options(options: &Options) -> Result<DumpOptions, EarlyExit> {
    let is_printing = [
        "print-data-log",
        "offsets-decoder",
        "transaction-log-decoder",
        "cluster-metadata-decoder",
        "remote-log-metadata-decoder",
        "value-decoder-class",
        "key-decoder-class",
        "share-group-state-decoder",
    ]
    .iter()
    .any(|name| options.has(name));
    let decoder = if options.has("offsets-decoder") {
        Decoder::of_group()
    } else if options.has("transaction-log-decoder") {
        Decoder::Coordinator(CoordinatorRecords::new(Family::Transaction))
    } else if options.has("cluster-metadata-decoder") {
        Decoder::Metadata(MetadataRecords::default())
    } else if options.has("remote-log-metadata-decoder") {
        Decoder::RemoteLog
    } else if options.has("share-group-state-decoder") {
        Decoder::Coordinator(CoordinatorRecords::new(Family::Share))
    } else {
        let class = |name| Class::named(options.value(name).unwrap_or(STRING_DECODER));
        Decoder::Classes { value: class("value-decoder-class")?, key: class("key-decoder-class")? }
    };
    let size_max = options.number::<i32>("max-bytes")?.unwrap_or(i32::MAX);
    Ok(DumpOptions {
        is_deep: is_printing || options.has("deep-iteration"),
        is_printing,
        is_skipping_metadata: options.has("skip-record-metadata"),
        size_max: (size_max != i32::MAX).then_some(u64::try_from(size_max).unwrap_or_default()),
        decoder,
    })
}

/// The errors by file, printed after the last file.
#[derive(Default)]
struct Findings {
    offsets: Vec<(String, Mismatches)>,
    times: Vec<(String, TimeFindings)>,
    gaps: Vec<(String, Gaps)>,
}

impl Findings {
    fn print(&self, err: &mut dyn Write) -> io::Result<()> {
        for (file, found) in self.offsets.iter().filter(|(_, found)| !found.is_empty()) {
            writeln!(err, "Mismatches in :{file}")?;
            for (std::cmp::Reverse(index), log) in found {
                writeln!(err, "  Index offset: {index}, log offset: {log}")?;
            }
        }
        for (file, found) in self.times.iter().filter(|(_, found)| !found.mismatches.is_empty()) {
            writeln!(err, "Found timestamp mismatch in :{file}")?;
            for (index, log) in &found.mismatches {
                writeln!(err, "  Index timestamp: {index}, log timestamp: {log}")?;
            }
        }
        for (file, found) in self.times.iter().filter(|(_, found)| !found.out_of_order.is_empty()) {
            writeln!(err, "Found out of order timestamp in :{file}")?;
            for (index, before) in &found.out_of_order {
                writeln!(err, "  Index timestamp: {index}, Previously indexed timestamp: {before}")?;
            }
        }
        for (file, found) in self.times.iter().filter(|(_, found)| !found.not_found.is_empty()) {
            writeln!(err, "The following indexed offsets are not found in :{file}")?;
            for (index, log) in &found.not_found {
                writeln!(err, "Indexed offset: {index}, found log offset: {log}")?;
            }
        }
        for (file, gaps) in self.gaps.iter().filter(|(_, gaps)| !gaps.is_empty()) {
            writeln!(err, "Non-consecutive offsets in {file}")?;
            for (offset, next) in gaps {
                writeln!(err, "  {offset} is followed by {next}")?;
            }
        }
        err.flush()
    }
}

/// A number in the name of a file.
fn number(text: &str) -> Result<i64, Exception> {
    text.parse().map_err(|_| Exception::new(ErrorKind::NumberFormat, format!("For input string: \"{text}\"")))
}

/// Java's exception for a file that cannot be read.
fn read_error(path: &Path, why: &io::Error) -> Exception {
    match why.kind() {
        io::ErrorKind::NotFound => Exception::new(ErrorKind::NoSuchFile, path.display().to_string()),
        io::ErrorKind::PermissionDenied => {
            Exception::new(ErrorKind::AccessDenied, path.display().to_string())
        }
        _ => Exception::new(ErrorKind::Io, format!("{}: {why}", path.display())),
    }
}

/// Java's exception for an index that cannot be opened.
fn not_found(path: &Path, why: &io::Error) -> Exception {
    let why = match why.kind() {
        io::ErrorKind::NotFound => "No such file or directory".to_owned(),
        io::ErrorKind::PermissionDenied => "Permission denied".to_owned(),
        _ => why.to_string(),
    };
    Exception::new(ErrorKind::CannotOpenFile, format!("{} ({why})", path.display()))
}

fn exception_without_message(kind: ErrorKind) -> Exception {
    Exception { message: None, ..Exception::new(kind, String::new()) }
}
