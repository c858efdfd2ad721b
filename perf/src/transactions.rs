//! Small transactions: one record each, by one producer and by many at once; how many a second, and how long a commit takes.
//!
//! Each producer does one thing after another, as a client library does: it writes a record in a transaction (which adds the
//! partition, KIP-890), and asks for the commit. Where the broker has answered before the transaction was over, the next
//! write is refused for the time being and sent again; that counts as part of the transaction it belongs to.

use std::fmt::Write;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::{Connection, Error, ProduceOptions};
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::records::BatchBuilder;
use protocol::{ErrorCode, Offset, ProducerEpoch, ProducerId, Timestamp};

use crate::baseline::{Baseline, WarmUp};
use crate::clock::{self, SECOND};
use crate::outcome::Outcome;
use crate::report::{self, Frame};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup};
use crate::servers::Server;
use crate::sys::Cpus;
use crate::work::{connect, create_topic};

/// What is run.
#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    /// How many producers at once, one load for each.
    pub producers: Vec<usize>,
    pub rounds: usize,
    /// How long each load lasts.
    pub seconds: f64,
    pub baseline: Baseline,
}

/// One load on one server.
#[derive(Clone, Debug)]
pub struct Seen {
    server: Server,
    producers: usize,
    /// Latencies of commits, from the request to its answer.
    commits: Outcome,
    /// Latencies of whole transactions.
    transactions: Outcome,
}

/// Everything that was measured.
#[derive(Clone, Debug)]
pub struct Report {
    frame: Frame,
    run: Run,
    seen: Vec<Seen>,
    warm_ups: Vec<WarmUp>,
}

const PARTITIONS: i32 = 16;
/// Between two tries of what is refused for the time being. Client libraries take 20 ms and more.
const PAUSE: Duration = Duration::from_millis(1);

/// Runs it on all servers, in alternating order.
pub fn compare(run: &Run) -> io::Result<Report> {
    let mut report =
        Report { frame: run.setup.begin()?, run: run.clone(), seen: Vec::new(), warm_ups: Vec::new() };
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
                let seconds = run.baseline.work_seconds(run.producers.len());
                run.producers.iter().try_for_each(|&count| load(running.at, &topic, count, seconds).map(drop))
            })?;
            for &producers in &run.producers {
                let (commits, transactions) =
                    warmed.during(|| load(running.at, &topic, producers, run.seconds))?;
                let seen = Seen { server, producers, commits, transactions };
                println!("{}", seen.line());
                report.seen.push(seen);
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

/// Many producers for some time: commits, and whole transactions.
pub(crate) fn load(
    at: SocketAddr,
    topic: &str,
    producers: usize,
    seconds: f64,
) -> io::Result<(Outcome, Outcome)> {
    let own = Cpus::current()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    let is_over = AtomicBool::new(false);
    let done: io::Result<Vec<_>> = std::thread::scope(|scope| {
        let is_over = &is_over;
        let begin = |number| scope.spawn(move || Producer::begin(at, topic, number)?.run(is_over));
        let threads: Vec<_> = (0..producers).map(begin).collect();
        std::thread::sleep(Duration::from_secs_f64(seconds));
        is_over.store(true, Ordering::Relaxed);
        threads.into_iter().map(|thread| thread.join().expect("a producer does not fall")).collect()
    });
    own.enter()?;
    let (mut commits, mut transactions) = (Outcome::default(), Outcome::default());
    for (commit, transaction) in done? {
        commits.add(&commit);
        transactions.add(&transaction);
    }
    Ok((commits, transactions))
}

struct Producer<'a> {
    topic: &'a str,
    connection: Connection,
    id: String,
    partition: i32,
    identity: (i64, i16),
    sequence: i32,
}

impl<'a> Producer<'a> {
    fn begin(at: SocketAddr, topic: &'a str, number: usize) -> io::Result<Self> {
        let id = format!("perf-{number}");
        let mut connection = connect(at)?;
        let find = FindCoordinatorRequest {
            key_type: 1,
            coordinator_keys: vec![id.as_str().into()],
            ..Default::default()
        };
        let init = InitProducerIdRequest {
            transactional_id: Some(id.as_str().into()),
            transaction_timeout_ms: 60_000,
            producer_id: -1,
            producer_epoch: -1,
            ..Default::default()
        };
        persist(|| of_code(connection.call_highest(&find)?.coordinators[0].error_code))?;
        let identity = persist(|| {
            let answer = connection.call(&init, 5)?;
            of_code(answer.error_code).map(|()| (answer.producer_id, answer.producer_epoch))
        })?;
        let partition = number as i32 % PARTITIONS;
        Ok(Self { topic, connection, id, partition, identity, sequence: 0 })
    }

    fn run(mut self, is_over: &AtomicBool) -> io::Result<(Outcome, Outcome)> {
        let (mut commits, mut transactions) = (Outcome::default(), Outcome::default());
        let begin = clock::now();
        while !is_over.load(Ordering::Relaxed) {
            let begun = clock::now();
            self.write()?;
            let asked = clock::now();
            self.commit()?;
            let now = clock::now();
            commits.count(1, 0, now - asked);
            transactions.count(1, 0, now - begun);
        }
        commits.elapsed = clock::now() - begin;
        transactions.elapsed = commits.elapsed;
        Ok((commits, transactions))
    }

    fn write(&mut self) -> io::Result<()> {
        let (id, epoch) = (ProducerId(self.identity.0), ProducerEpoch(self.identity.1));
        let mut batch = BatchBuilder::new(Offset(0)).producer(id, epoch, self.sequence).transactional(true);
        batch.append(Timestamp(clock::wall_ms()), None, Some(&[b'v'; 100]), []);
        let batch = batch.finish();
        let options = ProduceOptions { transactional_id: Some(&self.id), ..Default::default() };
        persist(|| self.connection.produce(self.topic, self.partition, &batch, &options))?;
        self.sequence += 1;
        Ok(())
    }

    fn commit(&mut self) -> io::Result<()> {
        let request = EndTxnRequest {
            transactional_id: self.id.as_str().into(),
            producer_id: self.identity.0,
            producer_epoch: self.identity.1,
            committed: true,
        };
        let identity = persist(|| {
            let answer = self.connection.call(&request, 5)?;
            of_code(answer.error_code).map(|()| (answer.producer_id, answer.producer_epoch))
        })?;
        if identity != self.identity {
            (self.identity, self.sequence) = (identity, 0);
        }
        Ok(())
    }
}

pub(crate) fn of_code(code: i16) -> Result<(), Error> {
    if code == 0 { Ok(()) } else { Err(Error::Kafka { code, message: None }) }
}

/// Asks again while the answer is that it is too early.
pub(crate) fn persist<T>(mut ask: impl FnMut() -> Result<T, Error>) -> io::Result<T> {
    const EARLY: [ErrorCode; 5] = [
        ErrorCode::ConcurrentTransactions,
        ErrorCode::CoordinatorLoadInProgress,
        ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotCoordinator,
        ErrorCode::UnknownTopicOrPartition,
    ];
    let end = clock::now() + 60 * SECOND;
    loop {
        match ask() {
            Err(Error::Kafka { code, .. })
                if EARLY.iter().any(|early| early.code() == code) && clock::now() < end =>
            {
                std::thread::sleep(PAUSE);
            }
            answer => return answer.map_err(io::Error::other),
        }
    }
}

impl Seen {
    /// One line for a person.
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

    fn frame(&self) -> &Frame {
        &self.frame
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        let Run { rounds, seconds, .. } = &self.run;
        writeln!(
            out,
            "One record of 100 bytes a transaction, each producer one after another; server on one CPU, producers on the other; \
             {rounds} rounds of {seconds} s in alternating order. A commit is the time from its request to the answer, a transaction \
             that from the first try to write. What is refused because the last transaction is not over is sent again after {PAUSE:?}.\n"
        )?;
        writeln!(
            out,
            "| server | producers | transactions/s | commit p50 | commit p99 | transaction p50 | transaction p99 |"
        )?;
        writeln!(out, "|---|---|---|---|---|---|---|")?;
        for seen in &self.seen {
            writeln!(
                out,
                "| {} | {} | {:.0} | {} us | {} us | {} us | {} us |",
                seen.server.name(),
                seen.producers,
                seen.transactions.requests_per_second(),
                seen.commits.quantile(0.5),
                seen.commits.quantile(0.99),
                seen.transactions.quantile(0.5),
                seen.transactions.quantile(0.99),
            )?;
        }
        self.run.baseline.put_section(out, &self.warm_ups)
    }
}
