//! `perf background`: a small producer's latency while other work uses a disk that is the bottleneck, and how
//! long that work takes.
//!
//! The first of two nodes has its log dir on a simulated cloud volume (`tests/volume`). On each file system,
//! one warmed Kafka serves all of its rounds, and each of Corelog's rounds has a new cluster.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kafka_client::signals;
use volume::{FileSystem, Limits, Options, Volume};

use super::topics::{Placed, SEGMENT_SIZE};
use crate::clock::{self, SECOND};
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::Batch;
use crate::measurements::beside::load::{self, COLD_BATCH_SIZE, Measurement, MixedLoad, Readers};
use crate::measurements::cluster::Cluster;
use crate::measurements::compaction::{BACKOFF, INPUTS, Log};
use crate::measurements::headline::hasten_deletion;
use crate::rig::baseline::{Baseline, any_succeeded};
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::results::{Figures, tail};
use crate::rig::servers::{RunningServer, Server};
use crate::rig::workload::{self, connect};
use crate::rig::{Setup, alternating};
use crate::sys;

#[derive(Clone)]
pub struct Run {
    pub setup: Setup,
    pub baseline: Baseline,
    pub rows: Vec<Row>,
    pub rounds: usize,
    pub quiet_seconds: f64,
    /// How much each row writes in bursts, reads, copies or compacts.
    pub mib: u64,
    /// The volume's limit, for reads and writes together.
    pub mb_per_second: u64,
    /// Whether the producer's topic has `flush.messages=1` in the rows that allow it.
    pub is_synced: bool,
    /// A second binary to compare with.
    pub before: Option<PathBuf>,
}

#[derive(Clone, Copy)]
pub struct Row(Work, FileSystem);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Work {
    /// Twice the volume's bandwidth for one second in four.
    Bursts,
    /// Consumers read from the disk, beside a second producer.
    Readers,
    /// The node follows the partitions of both producers, and gets a new replica.
    Follower,
    /// The node gets a new replica.
    Rebuild,
    /// The node gets one partition, and gives away another that is not cached.
    Reassign,
    Compaction,
}

/// A cluster whose first node is on the volume.
#[derive(Clone, Copy)]
struct Rig<'a> {
    run: &'a Run,
    volume: &'a Volume,
    cluster: &'a Cluster,
}

const WORKS: [Work; 6] =
    [Work::Bursts, Work::Readers, Work::Follower, Work::Rebuild, Work::Reassign, Work::Compaction];
const FILE_SYSTEMS: [FileSystem; 2] = [FileSystem::Ext4, FileSystem::Xfs];
/// Small produces a second.
const RATE: f64 = 500.0;
const WORK_SECONDS_MAX: u64 = 600;
const LATENCY: Duration = Duration::from_micros(700);
const OPERATIONS_PER_SECOND: u64 = 3000;
/// From the start of the work. A round is shorter than the flusher's interval, and would otherwise miss it.
const FLUSH_DELAY: Duration = Duration::from_secs(5);
/// The kernel's own limit is a share of the memory, which only a much longer rebuild would reach.
const DIRTY_MIB: u64 = 400;
/// The work in Kafka's warm-up. A compaction needs more than one segment.
const WARM_MIB: u64 = (SEGMENT_SIZE >> 20) + 32;
/// The partitions of the bursts and of the readers.
const PARTITIONS_COUNT: usize = 4;
const BURST_BATCH_SIZE: usize = 200_000;
const BURST_INTERVAL: Duration = Duration::from_secs(4);

#[must_use]
pub fn rows() -> Vec<Row> {
    FILE_SYSTEMS.map(|it| WORKS.map(|work| Row(work, it))).concat()
}

impl Row {
    #[must_use]
    pub fn name(self) -> String {
        format!("{:?}{}", self.0, if self.1 == FileSystem::Xfs { "-xfs" } else { "" }).to_lowercase()
    }
}

impl Work {
    fn legend(self, is_synced: bool) -> String {
        let synced = if is_synced { ", which have `flush.messages=1`," } else { "" };
        let leads = format!("the node leads the small producer's partitions{synced} and");
        let work = match self {
            Self::Bursts => "bursts of twice the bandwidth, for one second in four".to_owned(),
            Self::Readers => format!(
                "{PARTITIONS_COUNT} readers fetch from the disk, while a second producer takes a sixth of the bandwidth"
            ),
            Self::Follower => format!(
                "a second producer takes a quarter of the bandwidth. The node follows both producers' partitions and gets \
                 another replica, and the kernel allows {DIRTY_MIB} MiB of dirty pages"
            ),
            Self::Rebuild => format!("{leads} gets a replica"),
            Self::Reassign => format!("{leads} swaps a partition with the other node"),
            Self::Compaction => format!("{leads} compacts a partition"),
        };
        format!("- `{}`: {work}", Row(self, FileSystem::Ext4).name())
    }

    /// The goal of a row whose produces are never synced. The others are judged by their quiet latency.
    fn p99_ms_max(self) -> Option<f64> {
        match self {
            Self::Bursts => Some(5.0),
            Self::Readers | Self::Follower => Some(15.0),
            Self::Rebuild | Self::Reassign | Self::Compaction => None,
        }
    }

    /// The part of the volume's bandwidth that a second producer takes.
    fn producer_share(self) -> Option<f64> {
        match self {
            Self::Readers => Some(1.0 / 6.0),
            Self::Follower => Some(1.0 / 4.0),
            _ => None,
        }
    }
}

pub fn measure(run: &Run) -> io::Result<Report> {
    let works = WORKS.into_iter().filter(|work| run.rows.iter().any(|row| row.0 == *work));
    let legend: Vec<_> = works.map(|work| work.legend(run.is_synced)).collect();
    let method = format!(
        "Two nodes share the CPUs. The first has its log dir on a simulated cloud volume with {} MB/s, {OPERATIONS_PER_SECOND} \
         operations a second and a latency of {LATENCY:?}. It has ext4, or XFS in the rows *-xfs*, with default mount options. A \
         producer sends {RATE} small records a second with `acks=all` over two connections. Like a Java producer with \
         `linger.ms=0`, it batches the records that wait behind five requests. After {} quiet seconds, work of {} MiB begins, and the \
         flusher runs {FLUSH_DELAY:?} later.\n\n\
         {}\n\n\
         `took_s` of a copy ends when its files are synced. `queue_kib` is the median of the volume's queue while it is busy.",
        run.mb_per_second,
        run.quiet_seconds,
        run.mib,
        legend.join("\n"),
    );
    let mut report =
        run.setup.begin("background", "Background work on a disk that is the bottleneck", &method)?;
    report.baseline = Some(run.baseline);
    report.kafka_method =
        "It has its default of one replica fetcher. Neither broker has a throttle.".to_owned();
    signals::watch();
    for file_system in FILE_SYSTEMS {
        let rows = Vec::from_iter(run.rows.iter().copied().filter(|row| row.1 == file_system));
        if rows.is_empty() {
            continue;
        }
        // Two partitions at once, and what XFS reserves beyond the ends of files.
        let size_mib = 3 * run.mib as usize + 1024;
        let options = Options { file_system, size_mib, is_preallocated: true };
        let volume = Volume::mount(&run.setup.dir.join(file_system.name()), options)?;
        for server in run.setup.brokers() {
            match server {
                Server::Kafka => measure_kafka(run, &volume, &rows, &mut report)?,
                _ => measure_corelog(run, &volume, &rows, &mut report)?,
            }
        }
    }
    for row in &run.rows {
        match row.0.p99_ms_max() {
            Some(limit) => report.goal(row.name(), "p99_ms", Against::Nothing, AtMost(limit)),
            None => report.goal(row.name(), "p99_times_quiet", Against::Nothing, AtMost(3.0)),
        }
        if run.before.is_some() {
            report.goal(row.name(), "took_s", Against::Side("baseline"), AtMost(1.5));
        }
    }
    Ok(report)
}

fn measure_corelog(run: &Run, volume: &Volume, rows: &[Row], report: &mut Report) -> io::Result<()> {
    let mut sides = vec![("corelog", &run.setup.corelog)];
    sides.extend(run.before.iter().map(|binary| ("baseline", binary)));
    alternating(run.rounds, &sides).try_for_each(|(_, (side, binary))| {
        let run = Run { setup: Setup { corelog: binary.clone(), ..run.setup.clone() }, ..run.clone() };
        with_cluster(&run, volume, Server::Corelog, |rig| {
            rows.iter().try_for_each(|row| rig.round(row.0).map(|it| report.add(row.name(), side, &it)))
        })
    })
}

/// A round that fails is left out, since a Kafka that waits for its disk can lose its leaderships.
fn measure_kafka(run: &Run, volume: &Volume, rows: &[Row], report: &mut Report) -> io::Result<()> {
    with_cluster(run, volume, Server::Kafka, |rig| {
        let short = Run { mib: run.mib.min(WARM_MIB), quiet_seconds: 0.25, ..run.clone() };
        let short = Rig { run: &short, ..rig };
        let mut warmed = run.baseline.warm_on(&Vec::from_iter(rig.cluster.running()), || {
            rig.flood(run.baseline.workload_seconds(2))?;
            any_succeeded(rows.iter().map(|row| short.round(row.0).map(drop)))
        })?;
        for row in (0..run.rounds).flat_map(|_| rows) {
            match warmed.during(|| rig.round(row.0)) {
                Ok(figures) => report.add(row.name(), Server::Kafka, &figures),
                Err(error) if signals::is_stopped() => return Err(error),
                Err(error) => report.note(format!("A round of Kafka in `{}` failed: {error}.", row.name())),
            }
        }
        report.warm_ups.extend(warmed.warm_up());
        Ok(())
    })
}

fn with_cluster(
    run: &Run,
    volume: &Volume,
    server: Server,
    work: impl FnOnce(Rig<'_>) -> io::Result<()>,
) -> io::Result<()> {
    let setup = Setup { dir: run.setup.dir.join("nodes"), ..run.setup.clone() };
    let on_volume = volume.path().join("node");
    let cluster = Cluster::start_nodes(&setup, server, 2, |plan| {
        plan.set([BACKOFF, ("replica.high.watermark.checkpoint.interval.ms", "200")]);
        // The records of the compaction have an old timestamp.
        plan.set([("log.retention.ms", "-1")]);
        hasten_deletion(plan);
        run.baseline.tune(plan);
        if plan.port + 1 == plan.voters[0] {
            plan.dir = on_volume.clone();
        }
    })?;
    work(Rig { run, volume, cluster: &cluster })?;
    drop(cluster);
    fs::remove_dir_all(on_volume).and_then(|()| fs::remove_dir_all(&setup.dir))
}

impl Rig<'_> {
    /// Leaves the volume without limits, and the cluster without topics.
    fn round(self, work: Work) -> io::Result<Figures> {
        let figures = self.measure(work);
        self.volume.set_limits(Limits::default());
        if work == Work::Follower {
            self.volume.set_dirty_limit(None)?;
        }
        let cleared = self.cluster.clear();
        figures.and_then(|figures| cleared.map(|()| figures))
    }

    fn measure(self, work: Work) -> io::Result<Figures> {
        let Self { run, volume, cluster } = self;
        let node = cluster.node(0)?;
        let size = run.mib << 20;
        let mut load = self.small_producer(work)?;
        let is_wide = matches!(work, Work::Bursts | Work::Readers);
        let mut local = self.topic(&[0], if is_wide { PARTITIONS_COUNT } else { 1 })?;
        let mut remote = self.topic(&[1], 1)?;
        let log = Log::of(&local.topic.name, INPUTS[1], &node.data());
        match work {
            Work::Bursts => {}
            Work::Readers => local.append(cluster, size / PARTITIONS_COUNT as u64)?,
            Work::Follower | Work::Rebuild => remote.append(cluster, size)?,
            Work::Reassign => local.append(cluster, size).and_then(|()| remote.append(cluster, size))?,
            Work::Compaction => log.append(&mut connect(node.at)?, local.topic.id, size as usize, 1)?,
        }
        for_each_segment(node, &local, |file| file.sync_all().and_then(|()| sys::evict(file)))?;
        for node in cluster.running() {
            sys::sync_filesystem(&File::open(node.data())?)?;
        }

        self.limit(work)?;
        let quiet = load::run_with_window(&MixedLoad { filler: None, ..load.clone() }, &mut |_| {})?;
        load.time = (0, WORK_SECONDS_MAX * SECOND);
        volume.take_usage();
        let began = clock::now();
        let beside = match work {
            Work::Bursts => produce_during(&load, || self.send_bursts(&local)),
            Work::Readers => {
                let records = Batch::of_size(COLD_BATCH_SIZE).record_count();
                let end = (size as usize / PARTITIONS_COUNT / COLD_BATCH_SIZE) as i64 * i64::from(records);
                load.readers = Some(Readers { topic: local.topic.clone(), records, end, pace: None });
                load::run_until(&load, &mut |_| {}, &signals::is_stopped)
            }
            Work::Follower | Work::Rebuild => produce_during(&load, || {
                remote.reassign(cluster, vec![vec![1, 0]])?;
                self.wait_until_in_sync(&remote)
            }),
            Work::Reassign => produce_during(&load, || {
                remote.reassign(cluster, vec![vec![0]])?;
                local.reassign(cluster, vec![vec![1]])?;
                self.wait_until_in_sync(&remote).and_then(|()| self.wait_until_in_sync(&local))
            }),
            Work::Compaction => produce_during(&load, || {
                log.enable_compaction(&mut connect(node.at)?).and_then(|()| log.wait())
            }),
        }?;
        let usage = volume.take_usage();
        // This sync is not the broker's, so the producer does not run beside it.
        if matches!(work, Work::Follower | Work::Rebuild | Work::Reassign) {
            for_each_segment(node, &remote, File::sync_all)?;
        }
        let took_s = clock::seconds_since(began);

        let small = &beside.small;
        let quiet_p99_ms = quiet.small.quantile_ms(0.99);
        let mut figures = vec![
            ("took_s", took_s),
            ("quiet_p50_ms", quiet.small.quantile_ms(0.5)),
            ("quiet_p99_ms", quiet_p99_ms),
            ("p50_ms", small.quantile_ms(0.5)),
        ];
        figures.extend([tail("p99_ms", small, 0.99), tail("p999_ms", small, 0.999)].concat());
        figures.extend([
            ("p99_times_quiet", small.quantile_ms(0.99) / quiet_p99_ms),
            ("longest_ms", small.quantile_ms(1.0)),
            ("held_percent", 100.0 * small.requests_per_second() / RATE),
            ("disk_mb_per_s", small.per_second(usage.read_bytes + usage.written_bytes) / 1e6),
            ("queue_kib", (usage.queue_bytes(0.5) >> 10) as f64),
        ]);
        figures.extend(load.readers.map(|_| ("read_mb_per_s", beside.read_rate / 1e6)));
        figures.extend(load.filler.map(|_| ("second_producer_mb_per_s", beside.fill_rate / 1e6)));
        Ok(figures)
    }

    fn topic(self, replicas: &[i32], partitions_count: usize) -> io::Result<Placed> {
        Placed::create(self.cluster, vec![replicas.to_vec(); partitions_count], ("min.insync.replicas", "1"))
    }

    /// Its load for the quiet interval, with the row's second producer.
    fn small_producer(self, work: Work) -> io::Result<MixedLoad> {
        let replicas: &[i32] = if work == Work::Follower { &[1, 0] } else { &[0] };
        let at = self.cluster.node(replicas[0] as usize)?.at;
        let set = |placed: &Placed, key, value: &str| {
            workload::set_config(&mut connect(at)?, (workload::TOPIC, &placed.topic.name), key, value)
        };
        let small = self.topic(replicas, 2)?;
        if self.run.is_synced && work.p99_ms_max().is_none() {
            set(&small, "flush.messages", "1")?;
        }
        let time = (SECOND / 4, (self.run.quiet_seconds * SECOND as f64) as u64);
        // Unbatched records would pile up on Kafka, which serves a connection's requests one by one.
        let mut load = MixedLoad { is_batching: true, ..MixedLoad::small(at, small.topic, RATE, time) };
        if let Some(share) = work.producer_share() {
            let second = self.topic(replicas, 1)?;
            set(&second, "retention.bytes", &SEGMENT_SIZE.to_string())?;
            load.filler = Some((second.topic, Some(share * self.run.mb_per_second as f64 * 1e6)));
        }
        Ok(load)
    }

    /// Is called at the start of the quiet interval.
    fn limit(self, work: Work) -> io::Result<()> {
        self.volume.set_limits(Limits {
            latency: LATENCY,
            mb_per_second: self.run.mb_per_second,
            operations_per_second: OPERATIONS_PER_SECOND,
            seek: Duration::ZERO,
        });
        self.volume.flush_after(Duration::from_secs_f64(self.run.quiet_seconds) + FLUSH_DELAY);
        if work == Work::Follower { self.volume.set_dirty_limit(Some(DIRTY_MIB << 20)) } else { Ok(()) }
    }

    /// A burst that takes longer than its second delays the next.
    fn send_bursts(self, placed: &Placed) -> io::Result<()> {
        let burst_size = 2 * self.run.mb_per_second * 1_000_000;
        let count = burst_size.div_ceil((BURST_BATCH_SIZE * PARTITIONS_COUNT) as u64);
        let at = self.cluster.node(0)?.at;
        let batch = Batch::of_size(BURST_BATCH_SIZE);
        let burst = ProduceLoad::new(at, placed.topic.clone(), batch, Until::Count(count));
        let burst = ProduceLoad { rate: Some(count as f64 * PARTITIONS_COUNT as f64), ..burst };
        for _ in 0..(self.run.mib << 20).div_ceil(burst_size) {
            produce::run_sleeping(&burst, &mut |_| {})?;
            std::thread::sleep(BURST_INTERVAL - Duration::from_secs(1));
        }
        Ok(())
    }

    /// Small requests to each node make Kafka's request path hot sooner.
    fn flood(self, seconds: f64) -> io::Result<()> {
        for replicas in [[0, 1], [1, 0]] {
            let at = self.cluster.node(replicas[0] as usize)?.at;
            let placed = self.topic(&replicas, 4)?;
            produce::run(&ProduceLoad::new(at, placed.topic, Batch::new(1, 100), Until::seconds(seconds)))?;
        }
        self.cluster.clear()
    }

    fn wait_until_in_sync(self, placed: &Placed) -> io::Result<()> {
        let deadline = clock::now() + WORK_SECONDS_MAX * SECOND;
        while !placed.is_in_sync(self.cluster.node(1)?) {
            if clock::now() > deadline || signals::is_stopped() {
                return Err(io::Error::other("waited in vain until the replicas are in sync"));
            }
            // A Metadata request must not be the load.
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }
}

/// Runs `load` until `work` returns.
fn produce_during(load: &MixedLoad, work: impl FnOnce() -> io::Result<()>) -> io::Result<Measurement> {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let producer =
            scope.spawn(|| load::run_until(load, &mut |_| {}, &|| is_done.load(Ordering::Relaxed)));
        let worked = work();
        is_done.store(true, Ordering::Relaxed);
        worked.and(producer.join().expect("the load does not panic"))
    })
}

fn for_each_segment(
    node: &RunningServer,
    placed: &Placed,
    action: impl Fn(&File) -> io::Result<()>,
) -> io::Result<()> {
    (0..placed.topic.partitions).try_for_each(|index| {
        let entries = fs::read_dir(node.data().join(format!("{}-{index}", placed.topic.name)))?;
        let paths = entries.flatten().map(|it| it.path());
        paths
            .filter(|path| path.extension().is_some_and(|it| it == "log"))
            .try_for_each(|path| action(&File::open(path)?))
    })
}
