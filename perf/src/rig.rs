//! The comparison: every server in turn on the same work, several rounds in alternating order, one result.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::baseline::Baseline;
use crate::machine::{self, CpuTime, PageCache};
use crate::report::RunInfo;
use crate::servers::{Plan, RunningServer, Server};
use crate::side_by_side::{Report, Sample, Start};
use crate::sys::Cpus;
use crate::workload::{Shape, Workload};

/// The servers, binaries and directory of a measurement.
#[derive(Clone, Debug)]
pub struct Setup {
    pub servers: Vec<Server>,
    /// The temporary data directory.
    pub dir: PathBuf,
    /// Corelog's binary.
    pub corelog: PathBuf,
    /// The script that fetches and starts Kafka.
    pub kafka: PathBuf,
    /// Whether the page cache is filled first.
    pub preheat: bool,
    /// A note to include in the report.
    pub note: String,
}

impl Setup {
    /// The selected servers, without the bare server.
    pub fn brokers(&self) -> impl Iterator<Item = Server> {
        self.servers.iter().copied().filter(|server| *server != Server::Bare)
    }

    /// Creates the data directory, and records the time and the machine.
    pub fn begin(&self) -> io::Result<RunInfo> {
        std::fs::create_dir_all(&self.dir)?;
        Ok(RunInfo::new(&self.dir, &self.note))
    }

    /// Plans a server with its data in the subfolder `name`, pinned to `cpu` if that is given.
    pub fn plan(&self, name: &str, cpu: Option<usize>) -> io::Result<Plan> {
        Ok(Plan {
            corelog: self.corelog.clone(),
            kafka: self.kafka.clone(),
            dir: self.dir.join(name),
            port: free_port()?,
            tls_port: None,
            cpu,
            settings: Vec::new(),
            is_verbose: false,
            voters: Vec::new(),
            is_broker: true,
        })
    }
}

#[derive(Clone, Debug)]
pub struct Comparison {
    pub setup: Setup,
    pub workloads: Vec<Workload>,
    pub rounds: usize,
    /// How long each workload is measured.
    pub seconds: f64,
    pub baseline: Baseline,
}

/// The server's CPU and the generator's.
pub(crate) const SERVER_CPU: usize = 0;
pub(crate) const GENERATOR_CPU: usize = 1;
/// How long a server idles before its memory is measured.
const IDLE: Duration = Duration::from_secs(3);
/// The pause before a workload, in which the previous workload's requests in flight complete.
const PAUSE: Duration = Duration::from_millis(300);

/// Runs every workload on every server, in rounds of alternating order.
pub fn compare(comparison: &Comparison) -> io::Result<Report> {
    let setup = &comparison.setup;
    std::fs::create_dir_all(&setup.dir)?;
    let mut report = Report {
        info: RunInfo::new(&setup.dir, &setup.note),
        rounds: comparison.rounds,
        seconds: comparison.seconds,
        baseline: comparison.baseline,
        warm_ups: Vec::new(),
        samples: Vec::new(),
        starts: Vec::new(),
        failures: Vec::new(),
    };
    let mut cache = setup.preheat.then(|| PageCache::new(&setup.dir)).transpose()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    for round in 0..comparison.rounds {
        let mut servers = setup.servers.clone();
        if round % 2 == 1 {
            servers.reverse();
        }
        for server in servers {
            let mut plan = setup.plan(&format!("{}-{round}", server.name()), Some(SERVER_CPU))?;
            comparison.baseline.tune(&mut plan);
            if let Err(error) = measure_server(comparison, server, &plan, round, cache.as_mut(), &mut report)
            {
                println!("FAILED: {}: {error}", server.name());
                report.failures.push(format!("{}, round {}: {error}", server.name(), round + 1));
            }
            std::fs::remove_dir_all(&plan.dir)?;
        }
    }
    Ok(report)
}

fn measure_server(
    comparison: &Comparison,
    server: Server,
    plan: &Plan,
    round: usize,
    mut cache: Option<&mut PageCache>,
    report: &mut Report,
) -> io::Result<()> {
    if let Some(cache) = cache.as_deref_mut() {
        cache.fill()?;
    }
    let running = server.start(plan)?;
    std::thread::sleep(IDLE);
    let start = Start {
        server,
        round,
        first_response: running.first_response,
        first_metadata: running.first_metadata,
        resident_kib: machine::resident_kib(running.pid),
    };
    println!("{}", start.line());
    report.starts.push(start);
    let mut warmed = comparison.baseline.warm(&running, &running.at.into(), &comparison.workloads)?;
    for &workload in &comparison.workloads {
        if let Some(cache) = cache.as_deref_mut() {
            cache.fill()?;
        }
        std::thread::sleep(PAUSE);
        let load = |on_window: &mut dyn FnMut(bool)| {
            workload.run(running.at, comparison.seconds, &Shape::default(), &mut warmed.wrap(on_window))
        };
        match with_cpu_time(&running, load) {
            Ok((outcome, cpu)) => {
                let sample = Sample { server, workload, round, outcome, cpu };
                println!("{}", sample.line());
                report.samples.push(sample);
            }
            Err(error) => {
                // Continue, because the other workloads and servers still give results.
                let failure = format!("{}, {}, round {}: {error}", server.name(), workload.name(), round + 1);
                println!("FAILED: {failure}");
                let log = std::fs::read_to_string(&running.log).unwrap_or_default();
                let tail: Vec<&str> = log.lines().rev().take(10).collect();
                for line in tail.iter().rev() {
                    println!("    {line}");
                }
                report.failures.push(failure);
            }
        }
    }
    report.warm_ups.extend(warmed.warm_up());
    Ok(())
}

/// Runs `load`, and returns its result with the CPU time of its measurement window. The load calls its
/// argument with `false` when the window begins and with `true` when it ends.
pub(crate) fn with_cpu_time<T>(
    running: &RunningServer,
    load: impl FnOnce(&mut dyn FnMut(bool)) -> io::Result<T>,
) -> io::Result<(T, CpuTime)> {
    let mut before = CpuTime::default();
    let mut spent = CpuTime::default();
    let outcome = load(&mut |is_end| {
        let now = CpuTime::now(running.pid);
        if is_end {
            spent = now.since(&before);
        } else {
            before = now;
        }
    })?;
    Ok((outcome, spent))
}

/// Returns the first of two consecutive free ports, a new pair each time. They are below the ephemeral range,
/// so no outgoing connection can take them while their node is down.
pub(crate) fn free_port() -> io::Result<u16> {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    for _ in 0..100 {
        let pair = (std::process::id() * 16 + TAKEN.fetch_add(1, Ordering::Relaxed)) % 1000;
        let port = 7000 + 2 * pair as u16;
        if [port, port + 1].iter().all(|port| std::net::TcpListener::bind(("127.0.0.1", *port)).is_ok()) {
            return Ok(port);
        }
    }
    Err(io::Error::other("no two free ports beside each other"))
}

/// The root of the repository this was built from.
#[must_use]
pub fn repository() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}
