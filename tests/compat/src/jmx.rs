//! Unchanged JMX clients read a node's JMX port: Kafka's `JmxTool`, Datadog's JMXFetch, the standalone JMX
//! exporter, and the JDK's own client with the calls that those three do not make.

use crate::exchange::output_text;
use crate::here;
use crate::host::{KAFKA_VERSION, kafka_tool};
use crate::report::Report;
use client::{Connection, ProduceOptions};
use it::node::{Node, free_ports};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};
use std::time::Duration;

const RECORDS: usize = 17;
const MESSAGES: &str = "kafka.server:type=BrokerTopicMetrics,name=MessagesInPerSec,topic=counted";
const REMOTE: &str = "-Dcom.sun.management.jmxremote";
/// The password `hunter2`, as a JVM rewrites its file.
const HASHED: &str = "c2FsdA== 5TiWNWzZHRRZOLIW0Pr8BLdy8jqaBSsQL5hw7XUi0Bnoj/6S9o9+PC6swFUGfdZZzt8+QTtQucZuOTYuGqxxKQ== SHA3-512";
const WAIT_MAX: Duration = Duration::from_mins(2);

/// Returns how many checks failed.
pub fn run() -> u32 {
    let mut report = Report::new("jmx");
    let [open, single, registry, connector, web] = free_ports();
    let node = start(open, "ssl=false authenticate=false");
    report.check("JmxTool reads a bean", || has_count(&jmx_tool(open, &[], "")?));
    report.check("the JDK's client reads all values and changes none", || {
        let mut command = java();
        command.arg(here().join("peer/jmx/Probe.java")).args([&url(open), "monitor", "hunter2"]);
        Ok(output(command)?.trim().to_owned())
    });
    report.check("JMXFetch collects", || jmx_fetch(&node, open));
    report.check("the standalone exporter scrapes", || exporter(&node, open, web));
    drop(node);
    // Without the jar, the check above has failed.
    if let Ok(jar) = jar(1) {
        crate::exporter_rules::check(&mut report, &jar);
    }

    let data = here().join("../../protocol/security/tls/tests/data").display().to_string();
    let trust =
        format!("-Djavax.net.ssl.trustStore={data}/trust.p12 -Djavax.net.ssl.trustStorePassword=secret");
    let both =
        format!("{trust} -Djavax.net.ssl.keyStore={data}/server.p12 -Djavax.net.ssl.keyStorePassword=secret");
    let files = "password.file=FOLDER/passwords access.file=FOLDER/access";
    let node = start(single, &format!("{files} {both}"));
    report.check("JmxTool with the JDK's defaults: a plain registry, then TLS", || {
        has_count(&jmx_tool(single, &["--jmx-auth-prop", "monitor=hunter2"], &trust)?)
    });
    drop(node);

    let tls = "registry.ssl=true ssl.need.client.auth=true";
    let node = start(registry, &format!("rmi.port={connector} {files} {tls} {both}"));
    let secured = |user: &str, stores: &str| {
        jmx_tool(registry, &["--jmx-ssl-enable", "true", "--jmx-auth-prop", user], stores)
    };
    report.check("JmxTool with a password and TLS", || has_count(&secured("monitor=hunter2", &both)?));
    report.check("JmxTool with a wrong password", || {
        is_rejected(secured("monitor=hunter3", &both), "Authentication failed")
    });
    report.check("JmxTool without a client certificate", || {
        is_rejected(secured("monitor=hunter2", &trust), "Could not connect")
    });
    drop(node);
    crate::agents::check(&mut report);
    report.close()
}

pub fn run_agents() -> u32 {
    let mut report = Report::new("jmx");
    crate::agents::check(&mut report);
    report.close()
}

/// Starts a node that has taken [`RECORDS`] records. An option without `-D` is one of the JMX agent.
fn start(port: u16, options: &str) -> Node {
    let mut node = Node::format("jmx", &[]);
    write(&node, "passwords", &format!("monitor {HASHED}\n"));
    write(&node, "access", "monitor readonly\n");
    let options = format!("host=127.0.0.1 {options}").replace("FOLDER/", &path(&node, ""));
    let full = |word: &str| if word.starts_with("-D") { word.to_owned() } else { format!("{REMOTE}.{word}") };
    let options = Vec::from_iter(options.split(' ').map(full)).join(" ");
    node.start_with(|command| _ = command.env("JMX_PORT", port.to_string()).env("KAFKA_JMX_OPTS", options));
    node.wait_until_it_serves();
    let mut connection = Connection::connect(node.address(), "jmx", WAIT_MAX).expect("the node serves");
    connection.create_topic("counted", 1, 1, &[]).expect("a new name");
    node.wait_for_leaders("counted", 1);
    let mut batch = BatchBuilder::new(Offset(0));
    (0..RECORDS).for_each(|_| batch.append(Timestamp::NONE, None, Some(b"value"), []));
    connection.produce("counted", 0, &batch.finish(), &ProduceOptions::default()).expect("a leader");
    node
}

fn jmx_tool(port: u16, arguments: &[&str], java_options: &str) -> Result<String, String> {
    let mut command = kafka_tool(KAFKA_VERSION);
    command.env("JVM_OPTS", java_options).args(["jmx", "--jmx-url", &url(port), "--object-name", MESSAGES]);
    command.args(["--one-time", "true", "--report-format", "properties"]).args(arguments);
    output(command)
}

fn has_count(printed: &str) -> Result<String, String> {
    let has = |end: &str| printed.lines().any(|line| line.contains("topic=counted") && line.ends_with(end));
    if has(&format!(":Count={RECORDS}")) && has(":RateUnit=SECONDS") {
        Ok(String::new())
    } else {
        Err(printed.into())
    }
}

fn is_rejected(result: Result<String, String>, words: &str) -> Result<String, String> {
    match result {
        Err(printed) if printed.contains(words) => Ok(String::new()),
        Ok(printed) | Err(printed) => Err(printed),
    }
}

fn jmx_fetch(node: &Node, port: u16) -> Result<String, String> {
    let include =
        format!("{{bean: '{MESSAGES}', attribute: {{Count: {{metric_type: gauge, alias: records}}}}}}");
    let instance = format!("{{host: 127.0.0.1, port: {port}, conf: [include: {include}]}}");
    write(node, "kafka.yaml", &format!("init_config:\ninstances: [{instance}]\n"));
    let mut command = java();
    command.args(["-cp", &jar(0)?, "org.datadog.jmxfetch.App"]);
    command.args(["--conf_directory", &path(node, ""), "--check", "kafka.yaml"]);
    command.args(["--reporter", "console", "--log_level", "INFO"]);
    command.stdout(File::create(path(node, "fetch.log")).map_err(|error| error.to_string())?);
    let is_complete = |log: &str| {
        let has_records = |line: &str| line.contains("records[") && line.ends_with(&format!("= {RECORDS}.0"));
        log.lines().any(has_records) && log.contains("jvm.heap_memory[") && log.contains(" = OK")
    };
    command.arg("collect");
    let log = || std::fs::read_to_string(path(node, "fetch.log")).unwrap_or_default();
    while_running(command, || Some(log()).filter(|log| is_complete(log)))
        .map(|_| String::new())
        .ok_or_else(log)
}

fn exporter(node: &Node, port: u16, web: u16) -> Result<String, String> {
    write(node, "exporter.yaml", &format!("hostPort: 127.0.0.1:{port}\nrules: [pattern: '.*']\n"));
    let mut command = java();
    let web = SocketAddr::from((Ipv4Addr::LOCALHOST, web));
    command.args(["-jar", &jar(1)?, &web.to_string(), &path(node, "exporter.yaml")]).stdout(Stdio::null());
    let scraped = while_running(command, || it::http::call(web, "GET", "/metrics", "").ok());
    let (_, text) = scraped.ok_or("the exporter does not answer")?;
    let count = format!("name=\"MessagesInPerSec\",topic=\"counted\"}} {RECORDS}.0");
    let missing = [&*count, "jmx_scrape_error 0.0", "java_lang_Memory_HeapMemoryUsage_used"]
        .into_iter()
        .find(|series| !text.contains(series));
    let series_count = text.lines().filter(|line| !line.starts_with('#')).count();
    missing.map_or(Ok(format!("{series_count} series")), |series| Err(format!("no {series} in {text:.3000}")))
}

/// Runs a program that does not end by itself until `result` has one.
fn while_running<T>(mut command: Command, result: impl FnMut() -> Option<T>) -> Option<T> {
    let mut child = command.stderr(Stdio::null()).spawn().ok()?;
    let result = it::cluster::poll(WAIT_MAX, result);
    let _ = child.kill().and_then(|()| child.wait());
    result
}

fn java() -> Command {
    let mut command = Command::new("java");
    command.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx256m"]);
    command
}

/// The first is a wildcard for the jars of JMXFetch, and the second is the exporter's jar.
fn jar(index: usize) -> Result<String, String> {
    let mut command = Command::new(here().join("peer/clients"));
    command.arg("jmx");
    Ok(output(command)?.lines().nth(index).unwrap_or_default().to_owned())
}

fn output(mut command: Command) -> Result<String, String> {
    output_text(command.output().map_err(|error| error.to_string())?)
}

fn url(port: u16) -> String {
    format!("service:jmx:rmi:///jndi/rmi://127.0.0.1:{port}/jmxrmi")
}

fn path(node: &Node, name: &str) -> String {
    node.folder().join(name).display().to_string()
}

fn write(node: &Node, name: &str, text: &str) {
    std::fs::write(path(node, name), text).expect("a writable folder");
}
