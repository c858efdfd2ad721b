//! Measures the rate and the commit latency of single-record transactions, with one producer and with many.

mod producers;

use std::fmt::Write;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use client::Error;
use protocol::ErrorCode;

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::rig::baseline::{Baseline, WarmUp};
use crate::rig::report::{self, RunInfo};
use crate::rig::servers::Server;
use crate::rig::table::{Table, cells};
use crate::rig::workload::{connect, create_topic};
use crate::rig::{SERVER_CPU, Setup};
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

/// One load on one server.
#[derive(Clone, Debug)]
pub struct Measurement {
    server: Server,
    producers: usize,
    /// Latencies of commits, from the EndTxn request to its response.
    commits: Outcome,
    /// Latencies of whole transactions.
    transactions: Outcome,
}

#[derive(Clone, Debug)]
pub struct Report {
    info: RunInfo,
    run: Run,
    results: Vec<Measurement>,
    warm_ups: Vec<WarmUp>,
}

const PARTITIONS: i32 = 16;
/// The backoff after a retriable error. Client libraries use 20 ms or more.
const PAUSE: Duration = Duration::from_millis(1);
/// The timeout of a request including its retries, in nanoseconds.
const TIMEOUT: u64 = 60 * SECOND;

/// Measures each selected broker, in rounds of alternating order.
pub fn compare(run: &Run) -> io::Result<Report> {
    let mut report =
        Report { info: run.setup.begin()?, run: run.clone(), results: Vec::new(), warm_ups: Vec::new() };
    for round in 0..run.rounds {
        let mut servers: Vec<Server> = run.setup.brokers().collect();
        if round % 2 == 1 {
            servers.reverse();
        }
        for server in servers {
            let mut plan = run.setup.plan(server.name(), Some(SERVER_CPU))?;
            run.baseline.tune(&mut plan);
            let running = server.start(&plan)?;
            let topic = prepare(running.at)?;
            let mut warmed = run.baseline.warm_on(&[&running], || {
                let seconds = run.baseline.workload_seconds(run.producers.len());
                run.producers.iter().try_for_each(|&count| load(running.at, &topic, count, seconds).map(drop))
            })?;
            for &producers in &run.producers {
                let (commits, transactions) =
                    warmed.during(|| load(running.at, &topic, producers, run.seconds))?;
                let result = Measurement { server, producers, commits, transactions };
                println!("{}", result.line());
                report.results.push(result);
            }
            report.warm_ups.extend(warmed.warm_up());
            running.stop()?;
            fs::remove_dir_all(&plan.dir)?;
        }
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

impl Measurement {
    #[must_use]
    pub fn line(&self) -> String {
        format!(
            "{:<8} {:>3} producers: {:>7.0} transactions/s, commit p50 {} us p99 {} us, transaction p50 {} us p99 {} us",
            self.server.name(),
            self.producers,
            self.transactions.requests_per_second(),
            self.commits.quantile(0.5),
            self.commits.quantile(0.99),
            self.transactions.quantile(0.5),
            self.transactions.quantile(0.99),
        )
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "Small transactions";
    const FILE_STEM: &'static str = "transactions";

    fn info(&self) -> &RunInfo {
        &self.info
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        let Run { rounds, seconds, .. } = &self.run;
        writeln!(
            out,
            "One record of 100 bytes a transaction, each producer one after another; server on one CPU, all producers in one thread on the other; \
             {rounds} rounds of {seconds} s in alternating order. A commit is the time from its request to the answer, a transaction \
             that from the first try to write. What is refused because the last transaction is not over is sent again after {PAUSE:?}.\n"
        )?;
        let mut table = Table::begin(
            out,
            cells![
                "server",
                "producers",
                "transactions/s",
                "commit p50",
                "commit p99",
                "transaction p50",
                "transaction p99"
            ],
        );
        for result in &self.results {
            table.push(cells![
                result.server.name(),
                result.producers,
                format!("{:.0}", result.transactions.requests_per_second()),
                format!("{} us", result.commits.quantile(0.5)),
                format!("{} us", result.commits.quantile(0.99)),
                format!("{} us", result.transactions.quantile(0.5)),
                format!("{} us", result.transactions.quantile(0.99))
            ]);
        }
        self.run.baseline.put_section(out, &self.warm_ups)
    }
}
