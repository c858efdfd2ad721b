//! Client libraries against the binary: every produced record is consumed unchanged, on every backend and
//! number of shards, and after kill -9.
//!
//! By default each client runs every codec once with few records, spread over the four runtime
//! configurations, and two clients run with a kill. With `--full` all do; it also produces `CLIENTS_RECORDS`
//! per language and codec with a kill in the middle, and 20,000 in every other combination.

use crate::here;
use crate::report::Report;
use it::folder::Folder;
use it::node::Node;
use it::probe;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
/// Number of shards and backend.
const RUNTIMES: [(&str, &str); 4] = [("1", "ring"), ("4", "epoll"), ("4", "ring"), ("1", "epoll")];
/// The clients that meet a kill without `--full`: one with idempotence, and one without.
const KILLED_BY_DEFAULT: [&str; 2] = ["java", "kafkajs"];

struct Client {
    name: &'static str,
    /// The client that consumes this client's records.
    reader: &'static str,
    is_idempotent: bool,
    /// Whether this client is the one of its programming language that does the long runs.
    is_of_language: bool,
}

const CLIENTS: [Client; 7] = [
    Client { name: "java", reader: "java", is_idempotent: true, is_of_language: true },
    Client { name: "librdkafka", reader: "librdkafka", is_idempotent: true, is_of_language: true },
    Client { name: "kafka-python", reader: "kafka-python", is_idempotent: true, is_of_language: true },
    Client { name: "franz", reader: "franz", is_idempotent: true, is_of_language: true },
    Client { name: "sarama", reader: "sarama", is_idempotent: false, is_of_language: false },
    Client { name: "kafkajs", reader: "franz", is_idempotent: false, is_of_language: true },
    Client { name: "platformatic", reader: "java", is_idempotent: false, is_of_language: false },
];

/// Runs the combinations of the named clients and codecs, all by default. Returns how many failed.
pub fn run(only: &[&str], is_full: bool) -> u32 {
    let mut report = Report::new("clients");
    let (codecs, names): (Vec<&str>, Vec<&str>) = only.iter().partition(|word| CODECS.contains(word));
    let is_selected = |codec: &str| codecs.is_empty() || codecs.contains(&codec);
    let chosen: Vec<&Client> =
        CLIENTS.iter().filter(|c| names.is_empty() || names.contains(&c.name)).collect();
    let mut needed: Vec<&str> = chosen.iter().flat_map(|c| [c.name, c.reader]).collect();
    needed.sort_unstable();
    needed.dedup();
    if !report.check("programs are built", || build(&needed)) {
        return report.close();
    }
    for (way, (shards, backend)) in RUNTIMES.iter().enumerate() {
        let mut node = up(shards, backend);
        for (at, client) in chosen.iter().enumerate() {
            for (nth, codec) in CODECS.iter().enumerate() {
                if !is_selected(codec) || (!is_full && (at + nth) % RUNTIMES.len() != way) {
                    continue;
                }
                let title = format!("{} {codec} {shards} shards {backend}", client.name);
                let count = if is_full { 20_000 } else { 3_000 };
                report.check(&title, || plain(&node, client, codec, count));
            }
            let is_killed =
                if is_full { is_selected("lz4") } else { KILLED_BY_DEFAULT.contains(&client.name) };
            if is_killed && at % RUNTIMES.len() == way {
                let title = format!("{} kill -9 {shards} shards {backend}", client.name);
                report.check(&title, || killed(&mut node, client, "lz4", 100_000_000, 20_000));
            }
        }
    }
    if is_full {
        let count = std::env::var("CLIENTS_RECORDS").map_or(1_000_000, |it| it.parse().expect("a number"));
        for client in chosen.iter().filter(|c| c.is_of_language) {
            for (nth, codec) in CODECS.iter().enumerate().filter(|(_, codec)| is_selected(codec)) {
                let (shards, backend) = RUNTIMES[nth % RUNTIMES.len()];
                let mut node = up(shards, backend);
                let title =
                    format!("{} {codec} {count} records, kill -9 {shards} shards {backend}", client.name);
                report.check(&title, || killed(&mut node, client, codec, count, i64::from(count) * 2 / 5));
            }
        }
    }
    report.close()
}

fn up(shards: &str, backend: &str) -> Node {
    Node::up("clients", &[("corelog.shards", shards), ("corelog.runtime", backend)])
}

pub fn build(names: &[&str]) -> Result<String, String> {
    let done = Command::new(here().join("clients/run"))
        .arg("build")
        .args(names)
        .output()
        .map_err(|e| e.to_string())?;
    if done.status.success() {
        Ok(String::new())
    } else {
        Err(String::from_utf8_lossy(&done.stderr).into_owned())
    }
}

/// Checks that every record is stored once, in order and without offset gaps.
fn plain(node: &Node, client: &Client, codec: &str, count: u32) -> Result<String, String> {
    let topic = format!("plain-{}-{codec}", client.name);
    let time = format!("time={}", now_ms() - i64::from(count));
    let task =
        |name: &str, phase: &str| start(node, name, &topic, count, codec, phase, &[&time]).and_then(finish);
    if client.reader == client.name {
        return task(client.name, "both");
    }
    let written = task(client.name, "produce")?;
    task(client.reader, "consume").map(|read| format!("{written} {read}"))
}

/// Kills and restarts the node at `kill_at` records. The client produces until the log has three times as
/// many, or until `count`. The log must then have every acknowledged record, and only records that were sent.
fn killed(node: &mut Node, client: &Client, codec: &str, count: u32, kill_at: i64) -> Result<String, String> {
    let topic = format!("killed-{}-{codec}", client.name);
    let folder = Folder::new("acked");
    let time = format!("time={}", now_ms());
    let [acked, stop] = ["acked", "stop"].map(|name| format!("{name}={}", folder.join(name).display()));
    let mut producer = start(node, client.name, &topic, count, codec, "produce", &[&time, &acked, &stop])?;
    if !produces_until(&mut producer, node, &topic, kill_at)? {
        let printed = finish(producer).unwrap_or_else(|why| why);
        return Err(format!("the producer ended before the kill: {printed}"));
    }
    node.kill();
    node.start();
    node.wait_until_it_serves();
    produces_until(&mut producer, node, &topic, 3 * kill_at)?;
    std::fs::write(folder.join("stop"), "").map_err(|e| e.to_string())?;
    let written = finish(producer)?;
    let read =
        start(node, client.reader, &topic, count, codec, "consume", &[&time, &acked]).and_then(finish)?;
    if client.is_idempotent {
        // With idempotence, record i is at offset i, even around the kill.
        let there = probe::end_offset(node.address(), &topic).ok_or("no end offset")?;
        let sent = field(&written, "sent").ok_or("no count of records sent")?;
        if there != sent {
            return Err(format!("{sent} records sent, {there} are there; {written}"));
        }
        start(
            node,
            client.reader,
            &topic,
            u32::try_from(sent).unwrap_or(u32::MAX),
            codec,
            "consume",
            &[&time],
        )
        .and_then(finish)?;
    }
    Ok(format!("{written} {read}"))
}

/// Waits until the log ends at `end` or later. False if the producer exits first.
fn produces_until(producer: &mut Child, node: &Node, topic: &str, end: i64) -> Result<bool, String> {
    let deadline = Instant::now() + Duration::from_mins(10);
    while probe::end_offset(node.address(), topic).unwrap_or(0) < end {
        if let Ok(Some(_)) = producer.try_wait() {
            return Ok(false);
        }
        if Instant::now() > deadline {
            let _ = producer.kill();
            return Err(format!("no {end} records after 600 s"));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(true)
}

/// Runs a client program on one topic until it exits.
pub fn roundtrip(
    node: &Node,
    name: &str,
    topic: &str,
    count: u32,
    codec: &str,
    phase: &str,
    time: i64,
) -> Result<String, String> {
    start(node, name, topic, count, codec, phase, &[&format!("time={time}")]).and_then(finish)
}

pub fn start(
    node: &Node,
    name: &str,
    topic: &str,
    count: u32,
    codec: &str,
    phase: &str,
    more: &[&str],
) -> Result<Child, String> {
    Command::new("timeout")
        .args(["-k", "5", "1800"])
        .arg(here().join("clients/run"))
        .args([name, &node.address().to_string(), topic, &count.to_string(), codec, phase])
        .args(more)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|e| e.to_string())
}

/// Waits for the program to exit and returns its result line, as an error if it failed.
pub fn finish(child: Child) -> Result<String, String> {
    let Output { status, stdout, stderr } = child.wait_with_output().map_err(|e| e.to_string())?;
    let line = String::from_utf8_lossy(&stdout).trim().to_string();
    if status.success() {
        return Ok(line);
    }
    let stderr = String::from_utf8_lossy(&stderr);
    let end: Vec<&str> = stderr.lines().rev().take(8).collect();
    Err(format!("{status} {line} {}", end.into_iter().rev().collect::<Vec<_>>().join("\n")))
}

/// Parses a numeric field of a result line.
pub fn field(line: &str, name: &str) -> Option<i64> {
    let rest = line.split_once(&format!("\"{name}\""))?.1.trim_start_matches([':', ' ']);
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

pub fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_parses_json_with_and_without_spaces() {
        assert_eq!(field("{\"client\": \"x\", \"sent\": 17, \"ok\": true}", "sent"), Some(17));
        assert_eq!(field("{\"acked\":3,\"sent\":17}", "acked"), Some(3));
        assert_eq!(field("{}", "sent"), None);
    }
}
