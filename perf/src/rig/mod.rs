//! The test rig that all measurements share: server processes, Kafka's warm-up, CPU accounting and reports.

pub mod bare;
pub mod baseline;
pub(crate) mod binary;
pub mod machine;
pub(crate) mod memory_limit;
pub mod pairing;
pub mod pauses;
pub mod report;
pub mod results;
pub mod servers;
pub(crate) mod table;
pub mod workload;

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::rig::baseline::Compiler;
use crate::rig::machine::{CpuTime, PageCache};
use crate::rig::pauses::PauseProbe;
use crate::rig::report::Report;
use crate::rig::results::Figures;
use crate::rig::servers::{Plan, RunningServer, Server};
use crate::sys;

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
    /// Whether Kafka runs with ZGC in place of G1.
    pub has_zgc: bool,
}

impl Setup {
    /// The selected servers, without the bare server.
    pub fn brokers(&self) -> impl Iterator<Item = Server> {
        self.servers.iter().copied().filter(|server| *server != Server::Bare)
    }

    /// Creates the data directory, and begins a report whose files are named `stem`.
    pub fn begin(&self, stem: &'static str, title: &str, method: &str) -> io::Result<Report> {
        std::fs::create_dir_all(&self.dir)?;
        let mut report = Report::new(stem, title, method, &self.dir, &self.note);
        // Some measurements need no binary.
        if let Ok(version) = binary::version(&self.corelog) {
            report.fields["corelog"] = version.into();
            report.fields[binary::IS_DEVELOPMENT] = binary::is_development(&self.corelog).into();
        }
        Ok(report)
    }

    /// `None` with `--no-preheat`.
    pub fn page_cache(&self) -> io::Result<Option<PageCache>> {
        self.preheat.then(|| PageCache::new(&self.dir)).transpose()
    }

    /// Plans a server with its data in the subfolder `name`, pinned to `cpu` if that is given.
    pub fn plan(&self, name: &str, cpu: Option<usize>) -> io::Result<Plan> {
        Ok(Plan {
            corelog: self.corelog.clone(),
            kafka: self.kafka.clone(),
            dir: self.dir.join(name),
            port: free_port()?,
            tls_port: None,
            far_port: None,
            cpu,
            settings: Vec::new(),
            is_verbose: false,
            voters: Vec::new(),
            is_broker: true,
            has_zgc: self.has_zgc,
        })
    }
}

/// The shortest round of a row under load in a run that updates the summary.
pub const SUMMARY_SECONDS_MIN: f64 = 30.0;

/// The server's CPU and the generator's.
pub(crate) const SERVER_CPU: usize = 0;
pub(crate) const GENERATOR_CPU: usize = 1;

/// Each side with the number of its round, in an order that is reversed from round to round.
pub(crate) fn alternating<T: Copy>(rounds: usize, sides: &[T]) -> impl Iterator<Item = (usize, T)> {
    let index = |round: usize, at: usize| if round % 2 == 1 { sides.len() - 1 - at } else { at };
    (0..rounds).flat_map(move |round| (0..sides.len()).map(move |at| (round, sides[index(round, at)])))
}

/// Returns the body of the response to a GET from a node's admin listener.
pub(crate) fn http_get(admin: SocketAddr, path: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(admin)?;
    let mut response = String::new();
    stream.set_read_timeout(Some(Duration::from_mins(1)))?;
    stream.write_all(
        format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").as_bytes(),
    )?;
    stream.read_to_string(&mut response)?;
    match response.find("\r\n\r\n") {
        Some(end) if response.starts_with("HTTP/1.1 200") => Ok(response.split_off(end + 4)),
        _ => Err(io::Error::other(format!("{path}: {response}"))),
    }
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

/// [`with_cpu_time`], beside the probe.
pub(crate) fn with_cpu_time_and_probe(
    running: &RunningServer,
    load: impl FnOnce(&mut dyn FnMut(bool)) -> io::Result<Outcome>,
) -> io::Result<(Outcome, CpuTime)> {
    with_cpu_time(running, |on_cpu_window| {
        pauses::probed(|on_probe_window| {
            load(&mut |is_end| {
                on_cpu_window(is_end);
                on_probe_window(is_end);
            })
        })
    })
}

/// Adds the CPU usage in the measurement window to the figures of `load`.
pub(crate) fn with_usage(
    nodes: &[u32],
    client: u32,
    load: impl FnOnce(&mut dyn FnMut(bool)) -> io::Result<Figures>,
) -> io::Result<Figures> {
    let mut compiler = Compiler::of(nodes);
    let mut marks = [(0, CpuTime::default()); 2];
    let probe = PauseProbe::start_on_both();
    let mut figures = load(&mut compiler.wrap(&mut |is_end| {
        let server = nodes.iter().flat_map(|pid| sys::cpu_seconds(*pid)).sum();
        let cpu = CpuTime::now(client);
        marks[usize::from(is_end)] = (clock::now(), CpuTime { server, generator: cpu.server, ..cpu });
    }))?;
    let [(begin, before), (end, after)] = marks;
    figures.extend(pauses::beside(&probe.end().unwrap_or_default().during(begin..end), &figures));
    let seconds = (end - begin) as f64 / SECOND as f64;
    let cpu = after.since(&before);
    figures.extend([
        ("cpu_percent", 100.0 * cpu.server / seconds),
        ("clients_cpu_percent", 100.0 * cpu.generator / seconds),
        ("machine_percent", 100.0 * (cpu.busy + cpu.steal) / cpu.total),
        ("foreign_percent", 100.0 * (cpu.foreign_share() + cpu.steal_share())),
    ]);
    figures.extend(compiler.has_threads().then(|| ("compiler_percent", compiler.percent())));
    Ok(figures)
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
