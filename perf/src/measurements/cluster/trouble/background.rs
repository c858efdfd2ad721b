//! `perf background`: a small producer's latency while a rebuild, a reassignment or a compaction uses a disk
//! that is the bottleneck, and how long that work takes.
//!
//! The first node has its log dir on a loop device, which the blkio controller of cgroup v1 limits. That
//! controller does not see the kernel's own write-back, so the work counts as done once its files are synced.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use kafka_client::signals;

use super::topics::Placed;
use crate::clock::{self, SECOND};
use crate::measurements::beside::load::{self, Measurement, MixedLoad};
use crate::measurements::cluster::Cluster;
use crate::measurements::compaction::{BACKOFF, INPUTS, Log};
use crate::measurements::headline::loop_device::LoopDevice;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::results::Figures;
use crate::rig::servers::{RunningServer, Server};
use crate::rig::workload::connect;
use crate::rig::{Setup, alternating};
use crate::sys;

pub struct Run {
    pub setup: Setup,
    pub rows: Vec<Row>,
    pub rounds: usize,
    pub quiet_seconds: f64,
    /// The size of each partition that is copied or compacted.
    pub mib: u64,
    /// The disk's limit, for reads and for writes.
    pub mb_per_second: u64,
    /// Whether the producer's topic has `flush.messages=1`.
    pub is_synced: bool,
    /// A second binary to compare with.
    pub before: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Row {
    /// The node gets a new replica.
    Rebuild,
    /// The node gets one partition, and gives away another that is not cached.
    Reassign,
    Compaction,
}

pub const ROWS: [Row; 3] = [Row::Rebuild, Row::Reassign, Row::Compaction];
/// Small produces a second.
const RATE: f64 = 500.0;
const WORK_SECONDS_MAX: u64 = 600;
const BLKIO: &str = "/sys/fs/cgroup/blkio";

/// A cgroup with this process and the nodes that it starts.
struct Limit {
    parent: PathBuf,
    dir: PathBuf,
    device: String,
}

impl Row {
    #[must_use]
    pub fn name(self) -> String {
        let name = match self {
            Self::Rebuild => "rebuild",
            Self::Reassign => "reassign",
            Self::Compaction => "compaction",
        };
        name.to_owned()
    }
}

pub fn measure(run: &Run) -> io::Result<Report> {
    let method = format!(
        "Two nodes share the CPUs. The first has its log dir on an ext4 loop device that reads and writes at most {} MB/s each, and \
         gets {RATE} produces of one small record a second{}. After {} quiet seconds it gets a replica of {} MiB (*rebuild*), swaps \
         such a partition with the other node (*reassign*), or compacts one. `took_s` ends when the files are synced.",
        run.mb_per_second,
        if run.is_synced { " with `flush.messages=1`" } else { "" },
        run.quiet_seconds,
        run.mib
    );
    let mut report =
        run.setup.begin("background", "Background work on a disk that is the bottleneck", &method)?;
    signals::watch();
    let device = LoopDevice::mount(&run.setup.dir, "ext4")?;
    device.bypass_page_cache()?;
    let limit = Limit::enter(&device.dir)?;
    let mut sides = vec![("corelog", &run.setup.corelog)];
    sides.extend(run.before.iter().map(|binary| ("baseline", binary)));
    for (_, (side, binary)) in alternating(run.rounds, &sides) {
        let setup = Setup { dir: run.setup.dir.join("nodes"), corelog: binary.clone(), ..run.setup.clone() };
        let cluster = Cluster::start_nodes(&setup, Server::Corelog, 2, |plan| {
            plan.set([BACKOFF, ("replica.high.watermark.checkpoint.interval.ms", "200")]);
            if plan.port + 1 == plan.voters[0] {
                plan.dir = device.dir.join("node");
            }
        })?;
        for row in &run.rows {
            report.add(row.name(), side, &measure_row(run, *row, &cluster, &limit)?);
        }
        drop(cluster);
        fs::remove_dir_all(device.dir.join("node"))?;
        fs::remove_dir_all(&setup.dir)?;
    }
    for row in &run.rows {
        report.goal(row.name(), "p99_times_quiet", Against::Nothing, AtMost(3.0));
        if run.before.is_some() {
            report.goal(row.name(), "took_s", Against::Side("baseline"), AtMost(1.5));
        }
    }
    Ok(report)
}

fn measure_row(run: &Run, row: Row, cluster: &Cluster, limit: &Limit) -> io::Result<Figures> {
    let (node, size) = (cluster.node(0)?, run.mib << 20);
    let on = |id| Placed::create(cluster, vec![vec![id]], ("min.insync.replicas", "1"));
    let flush = if run.is_synced { 1 } else { i64::MAX }.to_string();
    let small = Placed::create(cluster, vec![vec![0]; 2], ("flush.messages", &flush))?;
    let (mut local, mut remote) = (on(0)?, on(1)?);
    let log = Log::of(&local.topic.name, INPUTS[1], &node.data());
    match row {
        Row::Rebuild => {}
        Row::Reassign => local.append(cluster, size)?,
        Row::Compaction => log.append(&mut connect(node.at)?, local.topic.id, size as usize, 1)?,
    }
    if row != Row::Compaction {
        remote.append(cluster, size)?;
    }
    for_each_segment(node, &local, |file| file.sync_all().and_then(|()| sys::evict(file)))?;
    for node in cluster.running() {
        sys::sync_filesystem(&File::open(node.data())?)?;
    }

    limit.set(run.mb_per_second * 1_000_000)?;
    let load = |time| MixedLoad::small(node.at, small.topic.clone(), RATE, time);
    let quiet = load((SECOND / 4, (run.quiet_seconds * SECOND as f64) as u64));
    let quiet = load::run_with_window(&quiet, &mut |_| {})?;
    let (beside, took_s) = produce_during(&load((0, WORK_SECONDS_MAX * SECOND)), || {
        match row {
            Row::Rebuild => remote.reassign(cluster, vec![vec![1, 0]])?,
            Row::Reassign => {
                remote.reassign(cluster, vec![vec![0]])?;
                local.reassign(cluster, vec![vec![1]])?;
            }
            Row::Compaction => log.enable_compaction(&mut connect(node.at)?).and_then(|()| log.wait())?,
        }
        let other = cluster.node(1)?;
        let deadline = clock::now() + WORK_SECONDS_MAX * SECOND;
        while !(remote.is_in_sync(other) && local.is_in_sync(other)) {
            if clock::now() > deadline || signals::is_stopped() {
                return Err(io::Error::other("waited in vain until the replicas are in sync"));
            }
            // A Metadata request must not be the load.
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
        Ok(())
    })?;
    // This sync is not the broker's, so the producer does not run beside it.
    let began = clock::now();
    if row != Row::Compaction {
        for_each_segment(node, &remote, File::sync_all)?;
    }
    let took_s = took_s + clock::seconds_since(began);
    limit.set(0)?;
    cluster.clear()?;

    let (quiet_p99_ms, p99_ms) = (quiet.small.quantile_ms(0.99), beside.small.quantile_ms(0.99));
    let mut figures = vec![
        ("took_s", took_s),
        ("quiet_p50_ms", quiet.small.quantile_ms(0.5)),
        ("quiet_p99_ms", quiet_p99_ms),
        ("p50_ms", beside.small.quantile_ms(0.5)),
        ("p99_ms", p99_ms),
        ("p99_times_quiet", p99_ms / quiet_p99_ms),
        ("longest_ms", beside.small.quantile_ms(1.0)),
    ];
    figures.extend(beside.probe_p99_us.map(|late| ("probe_p99_ms", late as f64 / 1e3)));
    Ok(figures)
}

/// Runs `load` until `work` returns. Also returns the seconds that the work took.
fn produce_during(load: &MixedLoad, work: impl FnOnce() -> io::Result<()>) -> io::Result<(Measurement, f64)> {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let producer =
            scope.spawn(|| load::run_until(load, &mut |_| {}, &|| is_done.load(Ordering::Relaxed)));
        let began = clock::now();
        let took_s = work().map(|()| clock::seconds_since(began));
        is_done.store(true, Ordering::Relaxed);
        Ok((producer.join().expect("the load does not panic")?, took_s?))
    })
}

fn for_each_segment(
    node: &RunningServer,
    placed: &Placed,
    action: impl Fn(&File) -> io::Result<()>,
) -> io::Result<()> {
    let paths =
        fs::read_dir(node.data().join(format!("{}-0", placed.topic.name)))?.flatten().map(|it| it.path());
    paths
        .filter(|path| path.extension().is_some_and(|it| it == "log"))
        .try_for_each(|path| action(&File::open(path)?))
}

impl Limit {
    /// For the device that holds `dir`.
    fn enter(dir: &Path) -> io::Result<Self> {
        let cgroups = fs::read_to_string("/proc/self/cgroup")?;
        let own = cgroups.lines().find_map(|line| Some(line.split_once(":blkio:/")?.1));
        let own =
            own.ok_or_else(|| io::Error::other("limiting the disk needs cgroup v1's blkio controller"))?;
        let (parent, number) = (Path::new(BLKIO).join(own), fs::metadata(dir)?.dev());
        let limit = Self {
            dir: parent.join(format!("corelog-perf-{}", std::process::id())),
            parent,
            device: format!("{}:{}", libc::major(number), libc::minor(number)),
        };
        fs::create_dir(&limit.dir)?;
        fs::write(limit.dir.join("cgroup.procs"), std::process::id().to_string())?;
        Ok(limit)
    }

    /// 0 lifts the limit.
    fn set(&self, bytes_per_second: u64) -> io::Result<()> {
        ["read", "write"].into_iter().try_for_each(|direction| {
            let file = self.dir.join(format!("blkio.throttle.{direction}_bps_device"));
            fs::write(file, format!("{} {bytes_per_second}", self.device))
        })
    }
}

impl Drop for Limit {
    fn drop(&mut self) {
        let _ = fs::write(self.parent.join("cgroup.procs"), std::process::id().to_string());
        let _ = fs::remove_dir(&self.dir);
    }
}
