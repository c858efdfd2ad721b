//! The real agents of the JMX exporter and Jolokia serve copies of a node's MBeans from a JVM. The node, with
//! the same jars in its options, must give the same series and the same responses.
//!
//! The node gets the jars under names without a version, so it has to read the version from them.

use crate::exchange::output_text;
use crate::here;
use crate::report::Report;
use client::Connection;
use it::cluster::poll;
use it::http::{encode, send};
use it::node::{Node, free_ports};
use it::process::Process;
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

const TOPICS_COUNT: usize = 2_000;
const TOPICS_PER_REQUEST: usize = 500;
/// The files of `tests/compat/rules` that are compared on one topic. Their labels hold no changing value.
const FILES: [&str; 4] = ["by-kind.yml", "by-domain.yml", "default-format.yml", "java-syntax.yml"];
/// The file for all topics. Its series keep their values while no client is connected.
const LARGE_FILE: &str = "many-topics.yml";
/// The series of the agents and of their JVM start like this.
const OF_PROCESS: [&str; 8] = ["com_sun_", "java_", "jdk_", "jmimpl", "jmx", "jolokia", "jvm_", "process_"];
const WAIT_MAX: Duration = Duration::from_mins(5);

/// The values of series, and the types of `# TYPE NAME`.
type Lines = BTreeMap<String, String>;

struct Agent {
    /// The jar's own name.
    title: String,
    jar: PathBuf,
    is_exporter: bool,
    own: SocketAddr,
    real: SocketAddr,
}

pub fn check(report: &mut Report) {
    let mut jars = String::new();
    let is_installed = report.check("the agents are installed", || {
        let output = Command::new(here().join("peer/clients")).arg("agents").output();
        jars = output_text(output.map_err(|error| error.to_string())?)?;
        Ok(String::new())
    });
    if !is_installed {
        return;
    }
    let [admin] = local();
    let mut node = Node::format("agents", &[("corelog.admin.listener", &admin.to_string())]);
    let agents: Vec<Agent> = jars
        .lines()
        .filter(|line| line.ends_with(".jar"))
        .enumerate()
        .map(|(at, jar)| Agent::new(&node, at, jar))
        .collect();
    let rules = node.folder().file("rules.yml", "rules: []");
    let options: Vec<String> = agents.iter().map(|agent| agent.option(agent.own, &rules)).collect();
    node.start_with(|command| _ = command.env("KAFKA_OPTS", options.join(" ")));
    node.wait_until_it_serves();
    let (exporters, jolokias): (Vec<&Agent>, Vec<&Agent>) = agents.iter().partition(|it| it.is_exporter);
    for (topics, files) in [(0..1, &FILES[..]), (1..TOPICS_COUNT, &[LARGE_FILE])] {
        let size = if topics.end == 1 { "one topic".to_owned() } else { format!("{} topics", topics.end) };
        let beans = node.folder().join("beans.tsv");
        let is_ready = report.check(&format!("the node has the MBeans of {size}"), || {
            add_topics(&node, topics).map_err(|error| error.to_string())?;
            dump(admin, &beans)
        });
        if !is_ready {
            return;
        }
        // Two releases of one agent cannot share a JVM.
        for (at, exporter) in exporters.iter().enumerate() {
            let jolokia = jolokias.get(at);
            let _jvm = mirror([exporter].into_iter().chain(jolokia).copied(), &beans, &rules);
            for file in files {
                report.check(&format!("{} with {file} on {size}", exporter.title), || {
                    std::fs::copy(here().join("rules").join(file), &rules).map_err(|it| it.to_string())?;
                    compare_series(exporter, *file == LARGE_FILE)
                });
            }
            if let Some(jolokia) = jolokia {
                report.check(&format!("{} on {size}", jolokia.title), || compare_responses(jolokia));
            }
        }
    }
}

impl Agent {
    fn new(node: &Node, index: usize, path: &str) -> Self {
        let title = path.rsplit('/').next().unwrap_or(path).to_owned();
        let is_exporter = title.contains("prometheus");
        let jar =
            node.folder().join(&format!("{}-{index}.jar", if is_exporter { "exporter" } else { "jolokia" }));
        std::fs::copy(path, &jar).expect("the jar is installed");
        let [own, real] = local();
        Self { title, jar, is_exporter, own, real }
    }

    fn option(&self, address: SocketAddr, rules: &Path) -> String {
        let arguments = match self.is_exporter {
            true => format!("{address}:{}", rules.display()),
            false => format!("host=127.0.0.1,port={},discoveryEnabled=false", address.port()),
        };
        format!("-javaagent:{}={arguments}", self.jar.display())
    }
}

fn local<const N: usize>() -> [SocketAddr; N] {
    free_ports().map(|port| (Ipv4Addr::LOCALHOST, port).into())
}

/// Creates topics with these numbers, and produces a record to each.
fn add_topics(node: &Node, numbers: Range<usize>) -> Result<(), client::Error> {
    let mut connection = Connection::connect(node.address(), "agents", WAIT_MAX)?;
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp::NONE, None, Some(b"value"), []);
    let batch = batch.finish();
    for names in Vec::from_iter(numbers.map(|number| format!("t{number}"))).chunks(TOPICS_PER_REQUEST) {
        let topics = names.iter().map(|name| CreatableTopic {
            name: name.as_str().into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        });
        let timeout_ms = WAIT_MAX.as_millis() as i32;
        connection.call_highest(&CreateTopicsRequest {
            topics: topics.collect(),
            timeout_ms,
            validate_only: false,
        })?;
        let topics = names.iter().map(|name| TopicProduceData {
            name: name.as_str().into(),
            partition_data: vec![PartitionProduceData { index: 0, records: Some(batch[..].into()) }],
            ..Default::default()
        });
        let request =
            ProduceRequest { acks: 1, timeout_ms, topic_data: topics.collect(), ..Default::default() };
        let written = poll(WAIT_MAX, || {
            let topics = connection.call(&request, 9).ok()?.responses;
            topics.iter().flat_map(|it| &it.partition_responses).all(|it| it.error_code == 0).then_some(())
        });
        written.ok_or(client::Error::Missing("leader"))?;
    }
    Ok(())
}

/// Writes the node's MBeans for `Mirror.java`, without those that a JVM has itself.
fn dump(admin: SocketAddr, file: &Path) -> Result<String, String> {
    let response =
        post(admin, &json!({ "type": "read", "mbean": "*:*", "config": { "canonicalNaming": false } }))?;
    let beans = response["value"].as_object().ok_or("no MBeans")?;
    let mut text = String::new();
    for (name, attributes) in beans.iter().filter(|(name, _)| !name.starts_with("java.lang:")) {
        for (attribute, value) in attributes.as_object().into_iter().flatten() {
            let (kind, value) = match value {
                Value::String(unit) if attribute.ends_with("Unit") => ("unit", unit.clone()),
                Value::String(text) => ("text", text.clone()),
                number => (if number.is_f64() { "double" } else { "long" }, number.to_string()),
            };
            let _ = writeln!(text, "{name}\t{attribute}\t{kind}\t{value}");
        }
    }
    std::fs::write(file, text).map_err(|error| error.to_string())?;
    Ok(format!("{} MBeans", beans.len()))
}

fn mirror<'a>(agents: impl Iterator<Item = &'a Agent>, beans: &Path, rules: &Path) -> Process {
    let ready = beans.with_extension("ready");
    let _ = std::fs::remove_file(&ready);
    // Exporter 1.x scrapes once while it starts.
    std::fs::write(rules, "whitelistObjectNames: ['a:b=c']").expect("a writable folder");
    let mut java = Command::new("java");
    java.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx1g"]);
    java.args(agents.map(|agent| agent.option(agent.real, rules)));
    java.arg(here().join("peer/jmx/Mirror.java")).arg(beans).arg(&ready);
    let jvm = Process::start(java.stdin(Stdio::piped()).stdout(Stdio::null()));
    poll(WAIT_MAX, || ready.exists().then_some(())).expect("the JVM registers the MBeans");
    jvm
}

fn compare_series(exporter: &Agent, has_steady_values: bool) -> Result<String, String> {
    let ours = scrape(exporter.own)?;
    let theirs = scrape(exporter.real)?;
    let differs = |key: &&String| match (ours.get(*key), theirs.get(*key)) {
        (Some(one), Some(other)) => one != other && (has_steady_values || key.starts_with('#')),
        _ => true,
    };
    let keys: BTreeSet<&String> = ours.keys().chain(theirs.keys()).filter(differs).collect();
    let lines =
        keys.iter().map(|key| format!("{key}: {:?}, the exporter {:?}", ours.get(*key), theirs.get(*key)));
    let count = theirs.keys().filter(|key| !key.starts_with('#')).count();
    match keys.len() {
        0 if count >= if has_steady_values { 5 * TOPICS_COUNT } else { 10 } => Ok(format!("{count} series")),
        0 => Err(format!("only {count} series")),
        count => Err(format!("{count} lines differ:\n{}", Vec::from_iter(lines.take(20)).join("\n"))),
    }
}

/// A scrape that times out leaves its work to the next one.
fn scrape(address: SocketAddr) -> Result<Lines, String> {
    let is_complete = |text: &String| text.contains("\njmx_scrape_error 0");
    let text = (0..5).find_map(|_| request(address, "GET", "/metrics", "").ok().filter(is_complete));
    let mut lines = Lines::new();
    for line in text.ok_or(format!("no scrape of {address} is complete"))?.lines() {
        let name = line.trim_start_matches("# TYPE ").to_ascii_lowercase();
        if name.starts_with('#') || OF_PROCESS.iter().any(|start| name.starts_with(start)) {
            continue;
        }
        let (key, value) = line.rsplit_once(' ').ok_or(format!("{address} has {line}"))?;
        // Exporter 0.x writes labels in the order of the rule, with a comma after each. No value here has
        // one.
        let key = match key.strip_suffix('}').and_then(|it| it.split_once('{')) {
            Some((name, labels)) => format!("{name}{:?}", BTreeSet::from_iter(labels.split_terminator(','))),
            None => key.to_owned(),
        };
        lines.entry(key).or_insert_with(|| value.to_owned());
    }
    Ok(lines)
}

/// The first three are the last ones of Telegraf's example for Kafka, which sends all in one request.
fn requests() -> Vec<Value> {
    const BYTES: &str = "kafka.server:type=BrokerTopicMetrics,name=BytesInPerSec,topic=t0";
    let read =
        |bean: &str, attribute: Value| json!({ "type": "read", "mbean": bean, "attribute": attribute });
    let with = |name: &str, value: bool| json!({ "type": "read", "mbean": "kafka.log:name=Size,topic=t0,*", "config": { name: value.to_string() } });
    vec![
        json!({ "type": "read", "mbean": "kafka.server:name=*,topic=*,type=BrokerTopicMetrics" }),
        json!({ "type": "read", "mbean": "kafka.log:name=*,partition=*,topic=*,type=Log" }),
        json!({ "type": "read", "mbean": "kafka.cluster:name=UnderReplicated,partition=*,topic=*,type=Partition" }),
        json!({ "type": "search", "mbean": "kafka.*:topic=*,*" }),
        json!({ "type": "search", "mbean": "kafka.server:type=Absent,*" }),
        read("kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec,topic=*", json!("Count")),
        read("kafka.log:name=LogDirectoryOffline,*", json!(["Value"])),
        read(BYTES, json!("Count")),
        read(BYTES, json!(["Count"])),
        read(BYTES, json!("Count,MeanRate")),
        read(BYTES, json!("")),
        read(BYTES, json!("Absent")),
        read("kafka.server:type=Absent", json!("Value")),
        read("kafka.server:type=Absent,*", json!("Value")),
        with("canonicalNaming", true),
        with("canonicalNaming", false),
    ]
}

fn compare_responses(jolokia: &Agent) -> Result<String, String> {
    let requests = requests();
    let body = Value::from(requests.clone());
    let ours = post(jolokia.own, &body)?;
    let theirs = post(jolokia.real, &body)?;
    let mut differences = String::new();
    for (at, request) in requests.iter().enumerate() {
        let [ours, theirs] = [&ours[at], &theirs[at]].map(|it| {
            json!([
                it["status"],
                it["error_type"],
                it["request"]["type"],
                it["request"]["mbean"],
                steady(&it["value"])
            ])
        });
        if ours != theirs {
            let [ours, theirs] = [ours, theirs].map(|it| it.to_string());
            let _ = write!(differences, "\n{request}\n  {ours:.400}\n  Jolokia: {theirs:.400}");
        }
    }
    let count = theirs[3]["value"].as_array().map_or(0, Vec::len);
    if differences.is_empty() && count > 0 {
        Ok(format!("{} responses, over {count} MBeans", requests.len()))
    } else {
        Err(differences)
    }
}

/// Without the values of rates, and with lists sorted.
fn steady(value: &Value) -> Value {
    match value {
        Value::Object(all) => all
            .iter()
            .map(|(name, it)| (name, if name.ends_with("Rate") { json!(it.is_f64()) } else { steady(it) }))
            .collect(),
        Value::Array(names) => json!(BTreeSet::from_iter(names.iter().map(Value::as_str))),
        other => other.clone(),
    }
}

fn post(address: SocketAddr, body: &Value) -> Result<Value, String> {
    let text = poll(WAIT_MAX, || request(address, "POST", "/jolokia/", &body.to_string()).ok());
    let text = text.ok_or(format!("{address} does not respond"))?;
    serde_json::from_str(&text).map_err(|error| format!("{address}: {error}: {text:.400}"))
}

/// In HTTP/1.0, whose responses have no chunks.
fn request(address: SocketAddr, method: &str, path: &str, body: &str) -> std::io::Result<String> {
    let request = encode(method, path, &[("host", "localhost"), ("content-type", "application/json")], body);
    send(address, &request.replacen("HTTP/1.1", "HTTP/1.0", 1), WAIT_MAX).map(|response| response.body)
}
