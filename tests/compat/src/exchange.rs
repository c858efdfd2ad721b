//! Corelog and Kafka take turns on one log dir. Each serves the other's records and respects its lock, and
//! `kafka-dump-log` finds no error in Corelog's files.

mod ledgers;

use crate::clients::{self, now_ms};
use crate::host::{Jvm, KAFKA_VERSION, kafka_server, kafka_tool, start_kafka};
use crate::report::Report;
use it::ledger::ProducerState;
use it::node::{Node, free_ports};
use it::{lacks, probe};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
const COUNT: u32 = 2_000;
/// Small segments force rolls, and the session of a killed broker expires quickly.
const SETTINGS: [(&str, &str); 4] = [
    ("log.segment.bytes", "1048576"),
    ("log.index.interval.bytes", "512"),
    ("broker.session.timeout.ms", "1500"),
    ("broker.heartbeat.interval.ms", "500"),
];

/// Output of `kafka-dump-log` that indicates a corrupt file.
const DUMP_ERRORS: [&str; 8] = [
    "isvalid: false",
    "mismatch",
    "Mismatch",
    "Non-consecutive",
    "not a valid",
    "invalid",
    "Exception",
    "out of order",
];

/// Runs with clean shutdowns and with kill -9. Real clients take part in the kills only if `is_full`. Returns
/// how many checks failed.
pub fn run(is_full: bool) -> u32 {
    let mut report = Report::new("exchange");
    if !report.check("programs are built", || clients::build(&["librdkafka", "java"])) {
        return report.close();
    }
    for is_clean in [true, false] {
        take_turns(&mut report, is_clean, is_clean || is_full);
    }
    // This needs a separate node. If the metadata log shares a log dir, Kafka writes to it before taking the
    // lock, even while another Kafka runs there.
    let node = Node::up("exchange", &[]);
    report.check("Kafka refuses a directory in use", || {
        let kafka = kafka_server(KAFKA_VERSION, Jvm::Small);
        check_lock_error(
            &node,
            Command::new("timeout").arg("60").arg(kafka.get_program()).args(kafka.get_args()),
        )
    });
    report.close()
}

/// Corelog, Kafka and Corelog again each read what is there, and then write until they are stopped or killed.
fn take_turns(report: &mut Report, is_clean: bool, has_clients: bool) {
    let how = if is_clean { "clean stop" } else { "kill -9" };
    let mut check = |title: &str, check: &mut dyn FnMut() -> Result<String, String>| {
        report.check(&format!("{how}: {title}"), check);
    };
    let time = now_ms();
    let by_clients = |step: fn(&Node, &str, i64) -> Result<String, String>, node: &Node, word: &str| {
        if has_clients { step(node, word, time).map(drop) } else { Ok(()) }
    };
    let mut node = Node::up("exchange", &SETTINGS);
    let mut ledgers = ledgers::open(&node);
    check("written here", &mut || {
        by_clients(write, &node, "here").and(ledgers::write(&mut ledgers, &mut node, is_clean))
    });
    let tail = if is_clean { Tail::Whole } else { Tail::MayBeTorn };
    check("the dump has no complaint", &mut || dump(&node, tail));
    // Creates the marker file that Corelog leaves for a hole, which is a corrupt offset range in a replica's
    // log.
    let mark = node.data().join("t-0/00000000000000000001.hole.deleted");
    std::fs::write(&mark, b"").expect("the folder is writable");

    start_kafka(KAFKA_VERSION, &mut node, |_| {});
    check("Kafka serves what was written here", &mut || {
        let read_back = ledgers::read(&mut ledgers, &node, ProducerState::SinceTheSnapshot);
        by_clients(read, &node, "here").and(read_back)
    });
    check("Kafka removes the mark of a hole", &mut || {
        if mark.exists() { Err("it is still there".into()) } else { Ok(String::new()) }
    });
    check("refuses a directory Kafka has", &mut || {
        check_lock_error(&node, Command::new(it::binary()).arg("start"))
    });
    check("written by Kafka", &mut || {
        by_clients(write, &node, "there").and(ledgers::write(&mut ledgers, &mut node, is_clean))
    });

    let kafkas_log_end = node.log().len();
    node.start();
    node.wait_until_it_serves();
    check("serves what Kafka wrote, and what it wrote itself", &mut || {
        let read_back = ledgers::read(&mut ledgers, &node, ProducerState::AllInFlight);
        by_clients(read, &node, "there").and(by_clients(read, &node, "here")).and(read_back)
    });
    check("goes on writing", &mut || {
        let again = by_clients(write, &node, "again").and_then(|()| by_clients(read, &node, "again"));
        again.and(ledgers::write(&mut ledgers, &mut node, true))
    });
    check("the dump still has no complaint", &mut || dump(&node, Tail::Whole));
    if is_clean {
        check("nothing had to be repaired", &mut || {
            let log = node.log().split_off(kafkas_log_end);
            let found = ["repaired log", "recovered log"].into_iter().find(|text| !lacks(&log, text));
            found.map_or(Ok(String::new()), |text| Err(text.to_owned()))
        });
    }
}

fn write(node: &Node, word: &str, time: i64) -> Result<String, String> {
    for codec in CODECS {
        clients::roundtrip(node, "librdkafka", &format!("{word}-{codec}"), COUNT, codec, "produce", time)?;
    }
    Ok(String::new())
}

fn read(node: &Node, word: &str, time: i64) -> Result<String, String> {
    for codec in CODECS {
        let topic = format!("{word}-{codec}");
        let end = settled_end(node, &topic);
        if end != Some(i64::from(COUNT)) {
            return Err(format!("{topic} ends at {end:?}"));
        }
        clients::roundtrip(node, "java", &topic, COUNT, codec, "consume", time)?;
    }
    Ok(String::new())
}

/// Returns the log end offset once the partition has a leader.
fn settled_end(node: &Node, topic: &str) -> Option<i64> {
    it::cluster::poll(Duration::from_secs(20), || probe::end_offset(node.address(), topic))
}

/// Returns stdout and stderr, as an error if the program failed.
pub fn output_text(output: Output) -> Result<String, String> {
    let text =
        format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    if output.status.success() { Ok(text) } else { Err(text) }
}

/// Starts a second broker with the same properties but other ports, and checks that it fails on the log dir
/// lock.
fn check_lock_error(node: &Node, broker: &mut Command) -> Result<String, String> {
    let [client, external, controller] = free_ports::<3>();
    let clients = format!("PLAINTEXT://127.0.0.1:{client},EXTERNAL://127.0.0.1:{external}");
    broker.arg(node.properties());
    broker.args(["--override", &format!("listeners={clients},CONTROLLER://127.0.0.1:{controller}")]);
    broker.args(["--override", &format!("advertised.listeners={clients}")]);
    match output_text(broker.output().map_err(|e| e.to_string())?) {
        Err(text) if text.contains("Failed to acquire lock on file .lock") => Ok(String::new()),
        // Kafka opens the metadata log before it takes the lock, and can fail there on a slow machine.
        Err(text) if text.contains("Encountered fatal fault") => Ok("over the metadata log".to_string()),
        Ok(text) | Err(text) => {
            let lines: Vec<&str> = text.lines().collect();
            Err(format!(
                "no word of the lock; it said at last:\n{}",
                lines[lines.len().saturating_sub(12)..].join("\n")
            ))
        }
    }
}

/// How the newest segment of a partition may end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tail {
    Whole,
    /// A kill can interrupt a write between two pages. The partial batch was never acknowledged, and recovery
    /// truncates it.
    MayBeTorn,
}

/// Runs `kafka-dump-log` on every segment, index and snapshot, including those of the metadata log.
fn dump(node: &Node, tail: Tail) -> Result<String, String> {
    dump_dirs(&[node.data()], tail, &[])
}

/// Dumps several log dirs. The `compacted` topics may have offset gaps.
pub fn dump_dirs(dirs: &[PathBuf], tail: Tail, compacted: &[&str]) -> Result<String, String> {
    let entries = |dir: &PathBuf| std::fs::read_dir(dir).expect("a directory").flatten().map(|e| e.path());
    let of_metadata =
        |p: &Path| p.extension().is_some_and(|e| e == "log" || e == "checkpoint") && is_filled(p);
    let mut files = Vec::new();
    let mut metadata = Vec::new();
    let mut newest = Vec::new();
    for folder in dirs.iter().flat_map(entries).filter(|folder| folder.is_dir()) {
        let is_metadata = folder.ends_with("__cluster_metadata-0");
        let mut requested: Vec<PathBuf> =
            entries(&folder).filter(|p| if is_metadata { of_metadata(p) } else { is_selected(p) }).collect();
        requested.sort();
        let logs = requested.iter().filter_map(|p| p.file_name()?.to_str()).filter(|n| n.ends_with(".log"));
        newest.extend(logs.max().map(str::to_owned));
        if is_metadata { &mut metadata } else { &mut files }.extend(requested);
    }
    let dump = |more: &[&str], files: &[PathBuf]| -> Result<String, String> {
        let list: Vec<String> = files.iter().map(|p| p.display().to_string()).collect();
        // An argument has at most 128 KiB.
        let texts = list.chunks(1000).map(|list| {
            let mut command = kafka_tool(KAFKA_VERSION);
            command.args(["dump-log", "--deep-iteration"]).args(more).args(["--files", &list.join(",")]);
            output_text(command.output().map_err(|e| e.to_string())?)
        });
        texts.collect()
    };
    let text =
        dump(&[], &files).and_then(|text| Ok(text + &dump(&["--cluster-metadata-decoder"], &metadata)?));
    let text = text.map_err(|text| last_lines(&text))?;
    // The tool reports a gap after -1 for every segment with a base offset above 0, even Kafka's own.
    let lines: Vec<&str> = text.lines().collect();
    let is_own = |at: usize| {
        lines[at].contains("Non-consecutive")
            && (lines.get(at + 1).is_some_and(|next| next.trim_start().starts_with("-1 is followed by"))
                || compacted.iter().any(|topic| lines[at].contains(topic)))
    };
    // `Found 67199 invalid bytes at the end of 00000000000000054607.log` names the file but not its
    // partition.
    let is_torn = |line: &str| {
        let of = line.split_once(" invalid bytes at the end of ").map(|(_, name)| name.trim());
        tail == Tail::MayBeTorn && of.is_some_and(|of| newest.iter().any(|name| name == of))
    };
    let mut printed =
        (0..lines.len()).filter(|at| !is_own(*at)).map(|at| lines[at]).filter(|line| !is_torn(line));
    match printed.find(|line| DUMP_ERRORS.iter().any(|word| line.contains(word))) {
        Some(line) => Err(line.to_string()),
        None => Ok(format!("{} files, {} lines", files.len() + metadata.len(), text.lines().count())),
    }
}

fn is_selected(path: &Path) -> bool {
    let name = path.file_name().and_then(|n| n.to_str()).unwrap_or_default();
    is_filled(path)
        && [".log", ".index", ".timeindex", ".txnindex", ".snapshot"].iter().any(|e| name.ends_with(e))
}

fn is_filled(path: &Path) -> bool {
    path.metadata().is_ok_and(|m| m.len() > 0)
}

pub fn last_lines(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(12)..].join("\n")
}
