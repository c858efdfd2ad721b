//! Measures the cost of TLS: throughput per core against a warmed Kafka, latency during a handshake storm,
//! an idle connection's memory, and many clients that reconnect at once.
//!
//! Both brokers get the same RSA key, protocol version and cipher suite. Memory is measured first, because
//! the free heap of a node that has had load would hide it. Kafka starts last, so that it does not disturb
//! the latencies.

mod reconnect;
mod storm;

use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use client::Connection;
use metadata::config::Props;
use serde_json::{Value, json};

use crate::generator::endpoint::Endpoint;
use crate::generator::produce;
use crate::generator::template::{Batch, ProduceFrame};
use crate::measurements::side_by_side::add_workload;
use crate::rig::baseline::{Baseline, REMOVAL, Warmed};
use crate::rig::machine::{self, PageCache};
use crate::rig::report::Bound::{AtLeast, AtMost};
use crate::rig::report::{Against, Report};
use crate::rig::servers::{self, RunningServer, Server};
use crate::rig::workload::{self, Workload, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, free_port};
use crate::sys::Cpus;
use storm::{PROBE_CONNECTIONS, PROBE_RATE};

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    pub baseline: Baseline,
    pub rounds: usize,
    /// The duration of each measurement.
    pub seconds: f64,
    /// Full handshakes a second in the storm.
    pub handshake_rate: f64,
    pub idle_count: usize,
    /// Clients that connect at once; 0 leaves that row out.
    pub reconnects_count: usize,
}

/// A broker with a TLS listener.
struct TestedBroker {
    running: RunningServer,
    warmed: Warmed,
    address: String,
    /// The client's properties.
    props: Props,
}

const WORKLOADS: [Workload; 2] = [Workload::Large, Workload::Fetch];
const PROTOCOL: &str = "TLSv1.3";
/// The cipher suite that both Kafka and Corelog prefer.
const CIPHER_SUITE: &str = "TLS_AES_256_GCM_SHA384";
/// From this percentage on, a CPU limits the throughput.
const FULL_PERCENT: f64 = 90.0;
const IDLE_PRODUCE_SIZE: usize = 64 << 10;
/// This many clients connect and produce before the measurement, and stay connected. They fill the shard's
/// pool of spare buffers, which does not grow with the number of connections.
const IDLE_WARMING_COUNT: usize = 100;

pub fn measure(run: &Run) -> io::Result<Report> {
    let Run { setup, rounds, seconds, handshake_rate, idle_count, .. } = run;
    let method = format!(
        "{PROTOCOL} with `{CIPHER_SUITE}` and an RSA key of 2,048 bits, no client certificates. Broker on CPU 0, generator on \
         CPU 1, loopback. {rounds} rounds of {seconds} s in alternating order. Throughput per second of the broker's CPU time \
         also holds where the generator is the limit.\n\n{}\n\
         - `idle`: the growth of a new node's resident memory for each of {idle_count} connections beyond its first \
         {IDLE_WARMING_COUNT}, after the handshake and after a produce of {} KiB. The kernel's sockets are not in it\n\
         - The others: {PROBE_RATE} produces of one 100 B record a second over {PROBE_CONNECTIONS} established connections. \
         Meanwhile {handshake_rate} clients a second make a full handshake, send ApiVersions and close. The other CPU is the \
         generator's",
        Workload::legend(&WORKLOADS),
        IDLE_PRODUCE_SIZE >> 10
    );
    let mut report = setup.begin("security", "TLS", &method)?;
    report.baseline = Some(run.baseline);
    report.fields["seconds"] = json!(seconds);
    report.fields["idle_connection_kib"] = Value::Null;
    report.fields["storms"] = json!([]);
    let certificate = make_key_store(&setup.dir)?;
    if run.reconnects_count > 0 && setup.servers.contains(&Server::Corelog) {
        reconnect::measure(run, &certificate, &mut report)?;
    }
    let mut cache = setup.page_cache()?;
    Cpus::one(GENERATOR_CPU).enter()?;

    let mut subjects = Vec::new();
    if setup.servers.contains(&Server::Corelog) {
        let corelog = TestedBroker::start(run, Server::Corelog, &certificate)?;
        idle_memory(&corelog, run.idle_count, &mut report)?;
        storm::measure(run, &corelog, &mut report)?;
        subjects.push(corelog);
    }
    if setup.servers.contains(&Server::Kafka) {
        subjects.push(TestedBroker::start(run, Server::Kafka, &certificate)?);
    }

    for round in 0..run.rounds {
        for subject in &mut subjects {
            let running = &subject.running;
            let at = subject.endpoint()?;
            cache.as_mut().map_or(Ok(()), PageCache::fill)?;
            for workload in WORKLOADS {
                add_workload(&mut report, round, running, &mut subject.warmed, &at, workload, run.seconds)?;
            }
            workload::delete_topics(running)?;
            std::thread::sleep(REMOVAL);
        }
        subjects.reverse();
    }
    for TestedBroker { running, warmed, .. } in subjects {
        report.warm_ups.extend(warmed.warm_up());
        running.kill()?;
    }
    for workload in WORKLOADS {
        report.goal(workload.name(), "mb_per_cpu_s", Against::Kafka, AtLeast(3.0));
        note_limits(&mut report, workload.name());
    }
    Ok(report)
}

/// The generator encrypts too, and can fill its CPU before the broker does.
fn note_limits(report: &mut Report, row: &str) {
    for server in [Server::Corelog, Server::Kafka] {
        if report.median(row, server, "generator_percent") >= Some(FULL_PERCENT) {
            report.note(format!("**The generator was the limit of `{row}` on {server}.**"));
        }
    }
}

/// Writes a new key and its self-signed certificate to `server.pem`, and returns the certificate.
pub(crate) fn make_key_store(dir: &Path) -> io::Result<String> {
    let mut openssl = Command::new("openssl");
    openssl.args(["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=perf"]);
    openssl.args(["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "server.key", "-out", "server.crt"]);
    servers::run(openssl.current_dir(dir))
        .map_err(|error| io::Error::other(format!("cannot make a certificate with openssl: {error}")))?;
    let certificate = fs::read_to_string(dir.join("server.crt"))?;
    fs::write(dir.join("server.pem"), fs::read_to_string(dir.join("server.key"))? + &certificate)?;
    Ok(certificate)
}

impl TestedBroker {
    fn start(run: &Run, server: Server, certificate: &str) -> io::Result<Self> {
        let mut plan = run.setup.plan(server.name(), Some(SERVER_CPU))?;
        let port = free_port()?;
        plan.tls_port = Some(port);
        plan.settings.push(("ssl.keystore.type", "PEM".to_owned()));
        plan.settings.push(("ssl.keystore.location", run.setup.dir.join("server.pem").display().to_string()));
        run.baseline.tune(&mut plan);
        let props = [
            ("security.protocol", "SSL"),
            ("ssl.enabled.protocols", PROTOCOL),
            ("ssl.cipher.suites", CIPHER_SUITE),
            ("ssl.truststore.type", "PEM"),
            ("ssl.truststore.certificates", certificate),
        ];
        let running = server.start(&plan)?;
        let address = format!("127.0.0.1:{port}");
        let props: Props = props.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let warmed = run.baseline.warm(&running, &Endpoint::new(&address, &props)?, &WORKLOADS)?;
        Ok(Self { running, warmed, address, props })
    }

    /// Each endpoint has its own TLS session cache, so its first connection makes a full handshake.
    fn endpoint(&self) -> io::Result<Endpoint> {
        Endpoint::new(&self.address, &self.props)
    }
}

fn idle_memory(subject: &TestedBroker, count: usize, report: &mut Report) -> io::Result<()> {
    bench::raise_open_files_limit();
    let topic = create_topic(&mut subject.endpoint()?.connect()?, "idle", 1)?;
    let request = ProduceFrame::new(&topic, 0, &Batch::of_size(IDLE_PRODUCE_SIZE));
    let send = |connection: &mut Connection| {
        connection.send_bytes(request.bytes()).map_err(io::Error::other)?;
        produce::check(connection.recv_frame().map_err(io::Error::other)?, request.bytes())
    };
    let resident_kib = || {
        std::thread::sleep(Duration::from_millis(500));
        machine::resident_kib(subject.running.pid) as f64
    };
    let open = |count| (0..count).map(|_| subject.endpoint()?.connect()).collect::<io::Result<Vec<_>>>();
    let mut warming = open(IDLE_WARMING_COUNT)?;
    warming.iter_mut().try_for_each(send)?;
    let before = resident_kib();
    let mut connections = open(count)?;
    let after_handshake = (resident_kib() - before) / count as f64;
    connections.iter_mut().try_for_each(send)?;
    let after_produce = (resident_kib() - before) / count as f64;
    report.fields["idle_connection_kib"] =
        json!({ "after_handshake": after_handshake, "after_produce": after_produce });
    for (quantity, kib) in [("after_handshake_kib", after_handshake), ("after_produce_kib", after_produce)] {
        report.add("idle", Server::Corelog, &[(quantity, kib)]);
        report.goal("idle", quantity, Against::Nothing, AtMost(16.0));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_says_where_the_generator_was_the_limit() {
        let mut report = Report::default();
        report.add("large", Server::Corelog, &[("generator_percent", 95.0)]);
        report.add("large", Server::Kafka, &[("generator_percent", 40.0)]);
        note_limits(&mut report, "large");
        let text = report.markdown();
        assert!(text.contains("limit of `large` on corelog") && !text.contains("on kafka"), "{text}");
    }
}
