//! The standalone JMX exporter reads a node's JMX port with each file of `tests/compat/rules`. Its output
//! must equal that of the node's own exporter port with the same file.
//!
//! Both read one file, which is rewritten for each style, so both must also reload it.

use crate::here;
use crate::report::Report;
use client::{Connection, ProduceOptions};
use it::http::{call, get};
use it::node::{Node, free_ports};
use it::process::Process;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};
use std::time::Duration;

const FILES: [&str; 5] =
    ["by-kind.yml", "by-domain.yml", "default-format.yml", "cached.json", "java-syntax.yml"];
/// A value may change and change back between two scrapes, so only a difference in every round counts.
const ROUNDS_COUNT: usize = 3;

/// The values of series, and the texts of `# TYPE NAME` and `# HELP NAME`.
type Lines = BTreeMap<String, String>;

/// `jar` is the standalone exporter.
pub fn check(report: &mut Report, jar: &str) {
    let [jmx, own, standalone] = free_ports().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let mut node = Node::format("exporter-rules", &[]);
    let file = node.folder().file("rules.yml", &format!("hostPort: {jmx}\n"));
    let options = format!(
        "-javaagent:jmx_prometheus_javaagent-1.0.1.jar={own}:{} -Dcom.sun.management.jmxremote.port={} \
         -Dcom.sun.management.jmxremote.host=127.0.0.1 -Djava.rmi.server.hostname=127.0.0.1 \
         -Dcom.sun.management.jmxremote.authenticate=false -Dcom.sun.management.jmxremote.ssl=false",
        file.display(),
        jmx.port(),
    );
    node.start_with(|command| _ = command.env("KAFKA_OPTS", &options));
    let mut java = Command::new("java");
    java.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-jar", jar, &standalone.to_string()])
        .arg(&file);
    let _exporter = Process::start(java.stdout(Stdio::null()));
    node.tool("topics --create --topic orders --partitions 2");
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp::NONE, None, Some(b"value"), []);
    let batch = batch.finish();
    node.wait_for_leaders("orders", 2);
    let mut producer =
        Connection::connect(node.address(), "rules", Duration::from_secs(30)).expect("it listens");
    producer.produce("orders", 1, &batch, &ProduceOptions::default()).expect("the produce succeeds");
    node.wait_until("the exporter listens", |_| call(standalone, "GET", "/-/healthy", "").is_ok());
    for name in FILES {
        report.check(&format!("the exporter's port equals the standalone exporter with {name}"), || {
            let rules =
                std::fs::read_to_string(here().join("rules").join(name)).map_err(|e| e.to_string())?;
            let rules = match rules.strip_prefix('{') {
                Some(rest) => format!("{{\"hostPort\": \"{jmx}\", {rest}"),
                None => format!("hostPort: {jmx}\n{rules}"),
            };
            std::fs::write(&file, rules).map_err(|e| e.to_string())?;
            compare(own, standalone)
        });
    }
}

fn compare(own: SocketAddr, standalone: SocketAddr) -> Result<String, String> {
    let mut lasting: Option<BTreeMap<String, String>> = None;
    for _ in 0..ROUNDS_COUNT {
        let before = scrape(own)?;
        let theirs = scrape(standalone)?;
        let after = scrape(own)?;
        let keys: BTreeSet<&String> = before.keys().chain(theirs.keys()).collect();
        let mut differences = BTreeMap::new();
        let mut equal_count = 0;
        for key in keys {
            let [first, expected, last] = [&before, &theirs, &after].map(|lines| lines.get(key));
            let has_changed = first != last && expected.is_some();
            equal_count += usize::from(first == expected && !key.starts_with('#'));
            if first != expected && !has_changed && lasting.as_ref().is_none_or(|it| it.contains_key(key)) {
                differences.insert(key.clone(), format!("{key}: {first:?}, the exporter {expected:?}"));
            }
        }
        if differences.is_empty() {
            let count = theirs.keys().filter(|key| !key.starts_with('#')).count();
            let text = format!("{count} series, {equal_count} with the same value, the others changing");
            return if equal_count >= 10 { Ok(text) } else { Err(text) };
        }
        lasting = Some(differences);
    }
    let lasting: Vec<String> = lasting.unwrap_or_default().into_values().collect();
    Err(format!("{} lines differ:\n{}", lasting.len(), lasting[..lasting.len().min(20)].join("\n")))
}

/// Leaves out the series about the exporter and its process. A family of several series gets its help text
/// from any of them, so only that of a single series is kept.
fn scrape(address: SocketAddr) -> Result<Lines, String> {
    let text = get(address, "/metrics");
    if !text.lines().any(|line| ["jmx_scrape_error 0", "jmx_scrape_error 0.0"].contains(&line)) {
        return Err(format!("the scrape of {address} has failed"));
    }
    let mut lines = Lines::new();
    let mut counts = BTreeMap::new();
    for line in text.lines() {
        let prefix = ["# TYPE ", "# HELP "].into_iter().find(|it| line.starts_with(it)).unwrap_or("");
        let name = line[prefix.len()..].split([' ', '{']).next().unwrap_or_default();
        let end = if prefix.is_empty() { line.rfind(' ').unwrap_or(0) } else { prefix.len() + name.len() };
        if !["jmx_", "jvm_", "process_"].iter().any(|it| name.starts_with(it)) {
            *counts.entry(name).or_insert(0) += usize::from(prefix.is_empty());
            // The two kinds of scrape use different numbers of descriptors and threads.
            let is_of_scrape = ["OpenFileDescriptorCount", "ThreadCount"].iter().any(|it| name.ends_with(it));
            let value = if is_of_scrape && prefix.is_empty() { "" } else { &line[end..] };
            if lines.insert(line[..end].to_owned(), value.to_owned()).is_some() {
                return Err(format!("{address} has {line} twice"));
            }
        }
    }
    lines.retain(|key, _| key.strip_prefix("# HELP ").is_none_or(|name| counts[name] == 1));
    Ok(lines)
}
