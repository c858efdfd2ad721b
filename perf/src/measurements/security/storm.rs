//! The latency of established TLS connections, quiet and while other clients connect at a fixed rate.
//!
//! The probe shares the generator's CPU with the connecting clients. It sleeps between requests and runs at
//! real-time priority, so their cryptography does not count as the broker's latency.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::Duration;

use super::{Run, TestedBroker};
use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::Batch;
use crate::rig::machine::CpuTime;
use crate::rig::workload::create_topic;
use crate::rig::{GENERATOR_CPU, SERVER_CPU, with_cpu_time};
use crate::sys::{self, Cpus};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    Quiet,
    /// The handshake thread is not on the shard's CPU, as on a node with several cores.
    OtherCpu,
    /// The whole node has one CPU.
    SameCpu,
}

#[derive(Clone, Debug)]
pub struct Sample {
    pub case: Case,
    pub probe: Outcome,
    pub cpu: CpuTime,
    /// From the time a connection was due to its ApiVersions response.
    pub handshakes: Outcome,
    /// Whether the probe was granted real-time priority.
    pub has_priority: bool,
}

pub const CASES: [Case; 3] = [Case::Quiet, Case::OtherCpu, Case::SameCpu];
pub const PROBE_RATE: f64 = 2000.0;
pub const PROBE_CONNECTIONS: usize = 16;
/// Each client has at most one handshake in flight.
const CLIENTS_COUNT: usize = 16;
const HANDSHAKE_THREAD: &str = "tls-handshakes";

impl Case {
    pub fn name(self) -> &'static str {
        match self {
            Self::Quiet => "quiet",
            Self::OtherCpu => "handshakes on another CPU",
            Self::SameCpu => "handshakes on the shard's CPU",
        }
    }
}

/// Measures the latencies. Afterwards all threads of the node are pinned to the server's CPU.
pub(super) fn measure(run: &Run, subject: &TestedBroker) -> io::Result<Vec<Sample>> {
    let at = subject.endpoint()?;
    let counted = (run.seconds * SECOND as f64) as u64;
    let load = ProduceLoad {
        topic: create_topic(&mut at.connect()?, "probe", 4)?,
        at,
        batch: Batch::new(1, 100),
        connections: PROBE_CONNECTIONS,
        in_flight: 5,
        producers: Vec::new(),
        rate: Some(PROBE_RATE),
        until: Until::Time { warm: counted / 4, counted },
    };
    let mut samples = Vec::new();
    for _ in 0..run.rounds {
        for case in CASES {
            let cpu = if case == Case::OtherCpu { GENERATOR_CPU } else { SERVER_CPU };
            Cpus::one(cpu).pin_threads(subject.running.pid, HANDSHAKE_THREAD)?;
            let sample = sample(case, subject, &load, run.handshake_rate)?;
            let rate = sample.handshakes.requests_per_second();
            println!("corelog  {}, {rate:.0} handshakes/s: {}", case.name(), sample.probe.line());
            samples.push(sample);
        }
    }
    Ok(samples)
}

fn sample(case: Case, subject: &TestedBroker, load: &ProduceLoad, rate: f64) -> io::Result<Sample> {
    let clients_count = if case == Case::Quiet { 0 } else { CLIENTS_COUNT };
    let (begin, is_over) = (clock::now(), &AtomicBool::new(false));
    let client = move |first: usize| {
        let mut outcome = Outcome::default();
        for number in (first..).step_by(CLIENTS_COUNT) {
            let due = begin + (number as f64 * SECOND as f64 / rate) as u64;
            std::thread::sleep(Duration::from_nanos(due.saturating_sub(clock::now())));
            if is_over.load(Ordering::Relaxed) {
                break;
            }
            drop(subject.endpoint()?.connect()?);
            outcome.count(0, 0, clock::now().saturating_sub(due));
        }
        Ok(outcome)
    };
    std::thread::scope(|scope| {
        let clients: Vec<_> = (0..clients_count).map(|first| scope.spawn(move || client(first))).collect();
        let probed = join(scope.spawn(|| {
            let has_priority = sys::set_realtime_priority().is_ok();
            Ok((
                has_priority,
                with_cpu_time(&subject.running, |on_window| produce::run_sleeping(load, on_window))?,
            ))
        }));
        is_over.store(true, Ordering::Relaxed);
        let target_rate = (clients_count > 0).then_some(rate);
        let mut handshakes = Outcome { target_rate, elapsed: clock::now() - begin, ..Outcome::default() };
        for client in clients {
            handshakes.add(&join(client)?);
        }
        let (has_priority, (probe, cpu)) = probed?;
        Ok(Sample { case, probe, cpu, handshakes, has_priority })
    })
}

fn join<T>(thread: ScopedJoinHandle<'_, io::Result<T>>) -> io::Result<T> {
    thread.join().map_err(|_| io::Error::other("a thread of the generator has panicked"))?
}
