//! Loads `tests/compat/tools`, the recorded output of Kafka's tools on Kafka 4.4.0. Both Kafka's tools and
//! the built-in tools must reproduce it on Corelog.

use crate::folder::Folder;
use crate::members::Members;
use crate::node::{Node, SHARE_STATE_ON_ONE_NODE};
use crate::script::Word;
use std::path::{Path, PathBuf};

/// Settings of the node that show in the responses.
pub const NODE: [(&str, &str); 4] = [
    ("num.partitions", "4"),
    ("default.replication.factor", "1"),
    SHARE_STATE_ON_ONE_NODE[0],
    SHARE_STATE_ON_ONE_NODE[1],
];

/// A script for `sh -c` that takes the binary and a tool's arguments. It runs `cluster` through a
/// `kafka-cluster.sh` link, because `corelog cluster` has extra commands and a different usage text.
pub const DISPATCH: &str = r#"[ "$1" = cluster ] && shift && ln -sf "$0" kafka-cluster.sh && exec ./kafka-cluster.sh "$@"; exec "$0" "$@""#;

/// All scripts, in the order in which they are run on one node.
pub fn scripts() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/tools");
    let entries = std::fs::read_dir(folder).expect("the scripts are part of the repository");
    let mut files: Vec<PathBuf> = entries.filter_map(|entry| entry.ok().map(|entry| entry.path())).collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "txt"));
    files.sort();
    files
}

/// Starts the group members that a script describes, if any. They stay until the result is dropped.
pub fn members(script: &str, node: &Node) -> Option<Members> {
    (script == "9-streams-groups").then(|| Members::start(node))
}

/// Returns the placeholders for node-specific values.
pub fn words(node: &Node, folder: &Folder) -> Vec<Word> {
    vec![
        ("BOOT", node.address().to_string()),
        ("PORT", node.address().port().to_string()),
        ("EXTERNAL", node.external().port().to_string()),
        ("QUORUM", node.controller().port().to_string()),
        ("DATA", node.data().display().to_string()),
        ("DIR", folder.path().display().to_string()),
    ]
}

/// Masks the parts of a line that vary between runs. Returns `None` if the whole line varies.
pub fn plain(line: &str) -> Option<String> {
    if let Some(rest) = line.strip_prefix('[') {
        // Retries depend on the machine, and the client library's log is not tool output.
        let noise = ["reported a recoverable issue", "Got error produce response", "[AdminClient clientId="];
        if noise.iter().any(|text| rest.contains(text)) {
            return None;
        }
        // A line of the tool's log begins with its time.
        if let Some((_, text)) = rest.split_once("] ").filter(|(time, _)| time.starts_with("20")) {
            return Some(format!("[TIME] {text}"));
        }
    }
    // A tool without options prints its description, whose wording differs from Kafka's.
    if ["This tool ", "An interactive shell ", "Create, delete, ", "corelog "]
        .iter()
        .any(|start| line.starts_with(start))
    {
        return Some("DESCRIPTION".to_owned());
    }
    // Only Kafka's consumer advertises a protocol.
    if line.starts_with("The consumer rebalance protocol (KIP-848)") {
        return None;
    }
    // Only a run of at least five seconds prints this.
    if line == "In steady state." {
        return None;
    }
    if line.contains(" records sent, ") {
        let (count, rest) = line.split_once(" records sent, ")?;
        // Progress lines come every five seconds, so their count depends on the machine.
        return rest.contains("99.9th").then(|| format!("{count} records sent, {}", numbers(rest)));
    }
    // Masks the metadata log's offsets and fetch timestamps.
    if line.starts_with("HighWatermark:") || line.trim_end().ends_with("\tLeader") {
        return Some(line.split('\t').map(|cell| numbers(cell.trim())).collect::<Vec<_>>().join("\t"));
    }
    if is_measured(line) {
        return Some(numbers(line));
    }
    // The iteration order of some Java sets differs between processes.
    if let Some((text, options)) = line.split_once(" takes one of these options: ") {
        let mut options: Vec<&str> = options.split(", ").collect();
        options.sort_unstable();
        return Some(format!("{text} takes one of these options: {}", options.join(", ")));
    }
    if let Some((before, rest)) =
        line.split_once("\"offsets\":[").filter(|_| line.contains("offsets_acknowledged"))
    {
        let (offsets, after) = rest.split_once(']')?;
        let mut offsets: Vec<&str> = offsets.split(',').collect();
        offsets.sort_unstable();
        return Some(without_times(&format!("{before}\"offsets\":[{}]{after}", offsets.join(","))));
    }
    // Drops Corelog's own config keys, which test nodes set.
    if line.starts_with("  corelog.") {
        return None;
    }
    if let Some((feature, _)) = line.split_once("  Epoch: ") {
        return Some(format!("{feature}  Epoch: N"));
    }
    Some(without_times(&line.split('\t').map(stamp).collect::<Vec<_>>().join("\t")))
}

/// Whether a line reports throughput or latency.
fn is_measured(line: &str) -> bool {
    let is_latency = line.strip_prefix("0\t").is_some_and(|rest| rest.parse::<f64>().is_ok());
    (line.starts_with("20") && line.matches(", ").count() > 5)
        || line.starts_with("Share consumer ")
        || line.starts_with("Avg latency: ")
        || line.starts_with("Percentiles: ")
        || line.contains("\"avg_throughput\":")
        || is_latency
}

/// Replaces epoch milliseconds, as in the events of the verifiable clients, with `N`.
fn without_times(line: &str) -> String {
    const DIGITS: usize = 13;
    let mut out = String::new();
    let mut rest = line;
    while let Some(at) = rest.find('1') {
        out += &rest[..at];
        rest = &rest[at..];
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        out += if digits == DIGITS { "N" } else { &rest[..digits] };
        rest = &rest[digits..];
    }
    out + rest
}

fn stamp(word: &str) -> String {
    match word.strip_prefix("CreateTime:") {
        Some(digits) if digits.chars().all(|c| c.is_ascii_digit()) => "CreateTime:N".to_string(),
        _ => word.to_string(),
    }
}

/// Replaces every number with `N`, including the Infinity or NaN rate of a run under a millisecond.
fn numbers(text: &str) -> String {
    // JSON quotes these values.
    let text = text.replace("\"Infinity\"", "0").replace("\"NaN\"", "0");
    let text = text.replace("Infinity", "0").replace("NaN", "0");
    let mut out = String::new();
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        let is_named = out.ends_with("th") || out.ends_with(|c: char| c.is_alphabetic());
        if c.is_ascii_digit() && !is_named {
            while chars.peek().is_some_and(|c| c.is_ascii_digit() || matches!(c, '.' | ',')) {
                chars.next();
            }
            out.push('N');
        } else {
            out.push(c);
        }
    }
    out
}
