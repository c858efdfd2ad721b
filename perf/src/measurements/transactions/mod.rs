//! Measures the rate and the commit latency of single-record transactions, with one producer and with many.

mod producers;

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use client::Error;
use protocol::ErrorCode;

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::rig::baseline::Baseline;
use crate::rig::pauses;
use crate::rig::report::Report;
use crate::rig::results::tail;
use crate::rig::workload::{connect, create_topic};
use crate::rig::{SERVER_CPU, Setup, alternating};
pub(crate) use producers::load;

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    /// The number of concurrent producers in each load.
    pub producers: Vec<usize>,
    pub rounds: usize,
    /// How long each load lasts.
    pub seconds: f64,
    pub baseline: Baseline,
}

const PARTITIONS: i32 = 16;
/// The backoff after a retriable error. Client libraries use 20 ms or more.
const PAUSE: Duration = Duration::from_millis(1);
/// The timeout of a request including its retries, in nanoseconds.
const TIMEOUT: u64 = 60 * SECOND;

/// Measures each selected broker, in rounds of alternating order.
pub fn compare(run: &Run) -> io::Result<Report> {
    let Run { rounds, seconds, .. } = run;
    let method = format!(
        "One record of 100 bytes a transaction, each producer one after another; server on one CPU, all producers in one thread on \
         the other; {rounds} rounds of {seconds} s in alternating order. A commit lasts from its request to the response, a \
         transaction from the first attempt to write. What is rejected because the last transaction is not over is sent again \
         after {PAUSE:?}."
    );
    let mut report = run.setup.begin("transactions", "Small transactions", &method)?;
    report.baseline = Some(run.baseline);
    for (_, server) in alternating(*rounds, &run.setup.brokers().collect::<Vec<_>>()) {
        let mut plan = run.setup.plan(server.name(), Some(SERVER_CPU))?;
        run.baseline.tune(&mut plan);
        let running = server.start(&plan)?;
        let topic = prepare(running.at)?;
        let mut warmed = run.baseline.warm_on(&[&running], || {
            let seconds = run.baseline.workload_seconds(run.producers.len());
            run.producers.iter().try_for_each(|&count| load(running.at, &topic, count, seconds).map(drop))
        })?;
        for &producers in &run.producers {
            let mut commits = Outcome::default();
            let transactions = pauses::probed(|_| {
                let outcomes = warmed.during(|| load(running.at, &topic, producers, run.seconds))?;
                commits = outcomes.0;
                Ok(outcomes.1)
            })?;
            commits.probe = transactions.probe.clone();
            let figures = [
                vec![
                    ("transactions_per_s", transactions.requests_per_second()),
                    ("commit_p50_ms", commits.quantile_ms(0.5)),
                ],
                tail("commit_p99_ms", &commits, 0.99),
                vec![("p50_ms", transactions.quantile_ms(0.5))],
                tail("p99_ms", &transactions, 0.99),
            ];
            report.add(format!("producers: {producers}"), server, &figures.concat());
        }
        report.warm_ups.extend(warmed.warm_up());
        running.stop()?;
        fs::remove_dir_all(&plan.dir)?;
    }
    Ok(report)
}

/// Creates the topic, and has the server create the transaction log. Returns the topic's name.
pub(crate) fn prepare(at: SocketAddr) -> io::Result<String> {
    let topic = create_topic(&mut connect(at)?, "transactions", PARTITIONS)?.name;
    load(at, &topic, PARTITIONS as usize, 0.3)?;
    Ok(topic)
}

pub(crate) fn check_code(code: i16) -> Result<(), Error> {
    if code == 0 { Ok(()) } else { Err(Error::Kafka { code, message: None }) }
}

/// Whether an error code means that the request came too early.
fn is_retriable(code: i16) -> bool {
    const RETRIABLE: [ErrorCode; 5] = [
        ErrorCode::ConcurrentTransactions,
        ErrorCode::CoordinatorLoadInProgress,
        ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotCoordinator,
        ErrorCode::UnknownTopicOrPartition,
    ];
    RETRIABLE.iter().any(|error| error.code() == code)
}

/// Retries a request while it fails with a retriable error, for up to `TIMEOUT`.
pub(crate) fn retry<T>(mut send: impl FnMut() -> Result<T, Error>) -> io::Result<T> {
    let end = clock::now() + TIMEOUT;
    loop {
        match send() {
            Err(Error::Kafka { code, .. }) if is_retriable(code) && clock::now() < end => {
                std::thread::sleep(PAUSE);
            }
            result => return result.map_err(io::Error::other),
        }
    }
}
