//! Measures the cost of TLS: throughput per core against a warmed Kafka, latency during a handshake storm,
//! and an idle connection's memory.
//!
//! Both brokers get the same RSA key, protocol version and cipher suite. Memory is measured first, because
//! the free heap of a node that has had load would hide it. Kafka starts last, so that it does not disturb
//! the latencies.

mod storm;
mod tables;

use std::fs;
use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use client::Connection;
use metadata::config::Props;

use crate::generator::endpoint::Endpoint;
use crate::generator::produce;
use crate::generator::template::{Batch, ProduceFrame};
use crate::measurements::side_by_side::Sample;
use crate::rig::baseline::{Baseline, REMOVAL, WarmUp, Warmed};
use crate::rig::machine::{self, PageCache};
use crate::rig::report::RunInfo;
use crate::rig::servers::{self, RunningServer, Server};
use crate::rig::workload::{self, Shape, Workload, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup, free_port, with_cpu_time};
use crate::sys::Cpus;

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
}

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    run: Run,
    /// `None` without Corelog.
    idle: Option<IdleMemory>,
    storms: Vec<storm::Sample>,
    /// `None` without Kafka.
    warm_up: Option<WarmUp>,
    samples: Vec<Sample>,
}

/// The growth of the resident memory in KiB, per connection.
#[derive(Clone, Copy, Debug)]
struct IdleMemory {
    after_handshake: f64,
    after_produce: f64,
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
const IDLE_PRODUCE_SIZE: usize = 64 << 10;
/// This many clients connect and produce before the measurement, and stay connected. They fill the shard's
/// pool of spare buffers, which does not grow with the number of connections.
const IDLE_WARMING_COUNT: usize = 100;

pub fn measure(run: &Run) -> io::Result<Report> {
    let setup = &run.setup;
    let info = setup.begin()?;
    let mut report =
        Report { info, run: run.clone(), idle: None, storms: Vec::new(), warm_up: None, samples: Vec::new() };
    let certificate = make_key_store(&setup.dir)?;
    let mut cache = setup.preheat.then(|| PageCache::new(&setup.dir)).transpose()?;
    Cpus::one(GENERATOR_CPU).enter()?;

    let mut subjects = Vec::new();
    if setup.servers.contains(&Server::Corelog) {
        let corelog = TestedBroker::start(run, Server::Corelog, &certificate)?;
        report.idle = Some(idle_memory(&corelog, run.idle_count)?);
        report.storms = storm::measure(run, &corelog)?;
        subjects.push(corelog);
    }
    if setup.servers.contains(&Server::Kafka) {
        subjects.push(TestedBroker::start(run, Server::Kafka, &certificate)?);
    }

    for round in 0..run.rounds {
        for subject in &mut subjects {
            let (running, at) = (&subject.running, subject.endpoint()?);
            let server = running.server();
            cache.as_mut().map_or(Ok(()), PageCache::fill)?;
            for workload in WORKLOADS {
                let (outcome, cpu) = with_cpu_time(running, |on_window| {
                    workload.run(&at, run.seconds, &Shape::default(), &mut subject.warmed.wrap(on_window))
                })?;
                let sample = Sample { server, workload, round, outcome, cpu };
                println!("{}", sample.line());
                report.samples.push(sample);
            }
            workload::delete_topics(running)?;
            std::thread::sleep(REMOVAL);
        }
        subjects.reverse();
    }
    for TestedBroker { running, warmed, .. } in subjects {
        report.warm_up = report.warm_up.or(warmed.warm_up());
        running.kill()?;
    }
    Ok(report)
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

fn idle_memory(subject: &TestedBroker, count: usize) -> io::Result<IdleMemory> {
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
    println!(
        "corelog  idle        {after_handshake:.1} KiB a connection, {after_produce:.1} KiB after a produce"
    );
    Ok(IdleMemory { after_handshake, after_produce })
}
