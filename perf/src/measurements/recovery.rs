//! Measures log recovery after kill -9, in seconds per GiB after the recovery point, from the page cache and
//! from disk. The reference is a raw scan of the same files just before.
//!
//! Both servers recover the same directory, which idempotent producers have filled. The recovery points and
//! producer snapshots of the previous recovery are removed before each start.

use std::fs;
use std::io::{self, Read};
use std::path::PathBuf;

use crate::clock;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::{Batch, Topic};
use crate::rig::machine::PageCache;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::servers::{Plan, Server};
use crate::rig::workload::{connect, create_topic, producer_id, wait_for_end};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup};
use crate::sys::{self, Cpus};

#[derive(Clone, Debug)]
pub struct Run {
    pub setup: Setup,
    /// Each partition has one nearly full segment.
    pub partitions: i32,
    pub batch_size: usize,
    pub rounds: usize,
    /// Kafka gets fewer rounds, because it takes long to start.
    pub kafka_rounds: usize,
}

/// The directory of a node that was killed.
struct Killed {
    plan: Plan,
    topic: Topic,
    /// The log end offset of each partition.
    end: i64,
}

const SEGMENT_MIB: usize = 1000;
const SCAN_READ_SIZE: usize = 1 << 20;

/// Measures each selected broker.
pub fn compare(run: &Run) -> io::Result<Report> {
    let Run { setup, partitions, batch_size, rounds, kafka_rounds } = run;
    let method = format!(
        "{partitions} partitions of {SEGMENT_MIB} MiB above the recovery point, in idempotent batches of {batch_size} bytes, after \
         kill -9; on one CPU. All of it is written back before: what is not costs its sync as well. Cold is evicted with \
         `POSIX_FADV_DONTNEED`. The raw scan, right before each start, reads 1 MiB at a time and computes the checksums. Of Corelog \
         the whole start counts, until every partition names its end. {rounds} rounds."
    );
    let mut report = setup.begin("recovery", "Recovery", &method)?;
    report.kafka_method =
        format!("Its {kafka_rounds} rounds count only what its log says that loading the logs took.");
    report.goal("warm", "of_scan_ratio", Against::Nothing, AtMost(2.0));
    report.goal("cold", "of_scan_ratio", Against::Nothing, AtMost(1.3));
    let gib = f64::from(*partitions) * SEGMENT_MIB as f64 / 1024.0;
    let mut cache = setup.page_cache()?;
    Cpus::one(GENERATOR_CPU).enter()?;
    let killed = Killed::fill(run)?;
    for server in setup.brokers() {
        for _ in 0..if server == Server::Kafka { run.kafka_rounds } else { run.rounds } {
            // The cold start loads the segments into the page cache for the warm start.
            for is_cold in [true, false] {
                killed.reset(is_cold, cache.as_mut())?;
                let scan = killed.scan(run.batch_size)?;
                killed.reset(is_cold, cache.as_mut())?;
                let (recovery, start) = killed.recover(server)?;
                let figures = [
                    ("s_per_gib", recovery / gib),
                    ("scan_s_per_gib", scan / gib),
                    ("of_scan_ratio", recovery / scan),
                    ("start_s", start),
                ];
                report.add(if is_cold { "cold" } else { "warm" }, server, &figures);
            }
        }
    }
    Ok(report)
}

impl Killed {
    fn fill(run: &Run) -> io::Result<Self> {
        let mut plan = run.setup.plan("killed", Some(SERVER_CPU))?;
        // Kafka waits until the session of its previous incarnation has expired.
        plan.settings.push(("broker.session.timeout.ms", "2000".to_owned()));
        plan.settings.push(("broker.heartbeat.interval.ms", "250".to_owned()));
        let running = Server::Corelog.start(&plan)?;
        let mut connection = connect(running.at)?;
        let topic = create_topic(&mut connection, "recovered", run.partitions)?;
        let until = Until::Count(((SEGMENT_MIB << 20) / run.batch_size) as u64);
        let load = ProduceLoad::new(running.at, topic.clone(), Batch::of_size(run.batch_size), until);
        let producers =
            (0..run.partitions).map(|_| producer_id(&mut connection)).collect::<io::Result<_>>()?;
        let filled = produce::run(&ProduceLoad { producers, ..load })?;
        running.kill()?;
        Ok(Self { plan, topic, end: filled.records as i64 / i64::from(run.partitions) })
    }

    fn files(&self, extension: &str) -> io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for partition in 0..self.topic.partitions {
            for file in fs::read_dir(self.plan.dir.join(format!("data/{}-{partition}", self.topic.name)))? {
                files.push(file?.path());
            }
        }
        files.retain(|path| path.extension().is_some_and(|found| found == extension));
        Ok(files)
    }

    /// Resets the recovery points to 0, deletes the producer snapshots and syncs the files.
    fn reset(&self, is_cold: bool, cache: Option<&mut PageCache>) -> io::Result<()> {
        fs::write(self.plan.dir.join("data/recovery-point-offset-checkpoint"), "0\n0\n")?;
        self.files("snapshot")?.iter().try_for_each(fs::remove_file)?;
        sys::sync_filesystem(&fs::File::open(&self.plan.dir)?)?;
        if is_cold {
            self.files("log")?.iter().try_for_each(|path| sys::evict(&fs::File::open(path)?))?;
            cache.map_or(Ok(()), PageCache::fill)?;
        }
        Ok(())
    }

    /// How long it takes the server's CPU to read the segments and to compute a checksum for each batch's
    /// worth of bytes.
    fn scan(&self, batch_size: usize) -> io::Result<f64> {
        Cpus::one(SERVER_CPU).enter()?;
        let mut buffer = vec![0; SCAN_READ_SIZE];
        let begin = clock::now();
        for path in self.files("log")? {
            let mut file = fs::File::open(path)?;
            while let size @ 1.. = file.read(&mut buffer)? {
                for batch in buffer[..size].chunks(batch_size) {
                    std::hint::black_box(crc32c::crc32c(batch));
                }
            }
        }
        let seconds = clock::seconds_since(begin);
        Cpus::one(GENERATOR_CPU).enter()?;
        Ok(seconds)
    }

    /// Starts a server and kills it again. Returns the seconds of the recovery and of the whole start.
    fn recover(&self, server: Server) -> io::Result<(f64, f64)> {
        let running =
            server.start_until(&self.plan, |at| wait_for_end(&mut connect(at)?, &self.topic, self.end))?;
        let start = running.first_use as f64 / 1e9;
        let recovery = match server {
            Server::Kafka => running.number_logged(" Loaded ", " logs in ")? / 1e3,
            Server::Bare | Server::Corelog => start,
        };
        running.kill()?;
        // Both brokers write a producer snapshot after recovering a log.
        if self.files("snapshot")?.len() < self.topic.partitions as usize {
            return Err(io::Error::other(format!("{} has not recovered every log", server.name())));
        }
        Ok((recovery, start))
    }
}
