//! The latency of established TLS connections, quiet and while other clients connect at a fixed rate.
//!
//! The probe shares the generator's CPU with the connecting clients. It sleeps between requests and runs at
//! real-time priority, so their cryptography does not count as the broker's latency.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;
use std::time::Duration;

use super::{Run, TestedBroker};
use serde_json::json;

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::Batch;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{self, Against, Report};
use crate::rig::results::{cpu_shares, latencies};
use crate::rig::servers::Server;
use crate::rig::workload::create_topic;
use crate::rig::{GENERATOR_CPU, SERVER_CPU, with_cpu_time_and_probe};
use crate::sys::{self, Cpus};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    Quiet,
    /// The handshake threads are not on the shard's CPU, as on a node with several cores.
    OtherCpu,
    /// The whole node has one CPU.
    SameCpu,
}

pub const CASES: [Case; 3] = [Case::Quiet, Case::OtherCpu, Case::SameCpu];
pub const PROBE_RATE: f64 = 2000.0;
pub const PROBE_CONNECTIONS: usize = 16;
/// Each client has at most one handshake in flight.
const CLIENTS_COUNT: usize = 16;
pub(super) const HANDSHAKE_THREAD: &str = "tls-handshakes";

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
pub(super) fn measure(run: &Run, subject: &TestedBroker, report: &mut Report) -> io::Result<()> {
    let at = subject.endpoint()?;
    let topic = create_topic(&mut at.connect()?, "probe", 4)?;
    let load = ProduceLoad::new(at, topic, Batch::new(1, 100), Until::seconds(run.seconds));
    let load = ProduceLoad { connections: PROBE_CONNECTIONS, rate: Some(PROBE_RATE), ..load };
    for _ in 0..run.rounds {
        for case in CASES {
            let cpu = if case == Case::OtherCpu { GENERATOR_CPU } else { SERVER_CPU };
            Cpus::one(cpu).pin_threads(subject.running.pid, HANDSHAKE_THREAD)?;
            round(case, subject, &load, run.handshake_rate, report)?;
        }
    }
    for case in [Case::OtherCpu, Case::SameCpu] {
        report.goal(case.name(), "p99_ms", Against::Row(Case::Quiet.name()), AtMost(2.0));
    }
    Ok(())
}

/// A handshake counts from the time its connection was due to its ApiVersions response.
fn round(
    case: Case,
    subject: &TestedBroker,
    load: &ProduceLoad,
    rate: f64,
    report: &mut Report,
) -> io::Result<()> {
    let clients_count = if case == Case::Quiet { 0 } else { CLIENTS_COUNT };
    let begin = clock::now();
    let is_over = &AtomicBool::new(false);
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
                with_cpu_time_and_probe(&subject.running, |on_window| {
                    produce::run_sleeping(load, on_window)
                })?,
            ))
        }));
        is_over.store(true, Ordering::Relaxed);
        let target_rate = (clients_count > 0).then_some(rate);
        let mut handshakes = Outcome { target_rate, elapsed: clock::now() - begin, ..Outcome::default() };
        for client in clients {
            handshakes.add(&join(client)?);
        }
        let (has_priority, (probe, cpu)) = probed?;
        let mut figures = latencies(&probe);
        let reached = handshakes.requests_per_second();
        if let Some(target) = target_rate {
            // The round holds its rate only if both the probe and the handshakes do.
            let held = figures.iter_mut().filter(|(name, _)| *name == "held_percent");
            held.for_each(|(_, percent)| *percent = percent.min(100.0 * reached / target));
            figures
                .extend([("handshakes_per_s", reached), ("handshake_p99_ms", handshakes.quantile_ms(0.99))]);
        }
        report.add(case.name(), Server::Corelog, &[figures, cpu_shares(&probe, &cpu)].concat());
        if !has_priority {
            report.note(
                "**The probe was denied real-time priority, so it also waited for the connecting clients.**",
            );
        }
        let mut sample = report::sample(&probe, &cpu);
        sample["case"] = json!(case.name());
        sample["handshakes_per_second"] = json!(reached);
        sample["probe_has_priority"] = json!(has_priority);
        report.push("storms", sample);
        Ok(())
    })
}

fn join<T>(thread: ScopedJoinHandle<'_, io::Result<T>>) -> io::Result<T> {
    thread.join().map_err(|_| io::Error::other("a thread of the generator has panicked"))?
}
