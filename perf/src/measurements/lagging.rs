//! `perf lagging`: one consumer catches up from a simulated cloud volume (`tests/volume`), with the old and
//! the new default read-ahead of Linux.
//!
//! Each row starts its own brokers, because the read-ahead is read when a file is opened or a node starts.

use std::fs::File;
use std::io;
use std::time::Duration;

use kafka_client::signals;
use volume::{FileSystem, Limits, Options, Volume};

use crate::clock::SECOND;
use crate::generator::produce;
use crate::generator::template::Batch;
use crate::measurements::beside::evict;
use crate::measurements::beside::load::{self, COLD_BATCH_SIZE, MixedLoad, Readers};
use crate::rig::Setup;
use crate::rig::baseline::Baseline;
use crate::rig::report::Bound::AtLeast;
use crate::rig::report::{Against, Report};
use crate::rig::servers::Server;
use crate::rig::workload::{self, connect, create_topic};
use crate::sys;

pub struct Run {
    pub setup: Setup,
    pub baseline: Baseline,
    pub rounds: usize,
    pub seconds: f64,
}

/// Each row's name and `read_ahead_kb`.
pub const ROWS: [(&str, u64); 2] = [("128 KiB", 128), ("8 MiB", 8192)];
const LATENCY: Duration = Duration::from_millis(2);
const MB_PER_SECOND: u64 = 300;
/// Keeps the device's gate at work, as on any broker with producers.
const PRODUCES_PER_SECOND: f64 = 4.0;
const WARM_PRODUCES_PER_SECOND: f64 = 2000.0;

pub fn compare(run: &Run) -> io::Result<Report> {
    let method = format!(
        "One broker has its log dir on a simulated cloud volume with ext4, {MB_PER_SECOND} MB/s and a latency of {LATENCY:?}. \
         One consumer reads one partition that is not in the page cache, with fetches of 1 MiB, beside {PRODUCES_PER_SECOND} \
         small produces a second. Rows are by the device's read-ahead. {} rounds of {} s.",
        run.rounds, run.seconds
    );
    let mut report = run.setup.begin("lagging", "A lagging consumer on a cloud volume", &method)?;
    report.baseline = Some(run.baseline);
    signals::watch();
    let size = (1.1 * run.seconds * 1e6) as usize * MB_PER_SECOND as usize;
    let options =
        Options { file_system: FileSystem::Ext4, size_mib: (size >> 20) + 512, is_preallocated: true };
    let volume = Volume::mount(&run.setup.dir.join("volume"), options)?;
    for (row, read_ahead_kb) in ROWS {
        volume.set_read_ahead(read_ahead_kb)?;
        report.set_seconds(row, run.seconds);
        report.goal(row, "read_mb_per_s", Against::Nothing, AtLeast(0.85 * MB_PER_SECOND as f64));
        for server in run.setup.brokers() {
            measure(run, &volume, (row, server), size, &mut report)?;
        }
    }
    Ok(report)
}

fn measure(
    run: &Run,
    volume: &Volume,
    (row, server): (&str, Server),
    size: usize,
    report: &mut Report,
) -> io::Result<()> {
    let mut plan = run.setup.plan(server.name(), None)?;
    plan.dir = volume.path().join(server.name());
    run.baseline.tune(&mut plan);
    let running = server.start(&plan)?;
    let mut connection = connect(running.at)?;
    let batch = Batch::of_size(COLD_BATCH_SIZE);
    let count = size / COLD_BATCH_SIZE;
    let topic = create_topic(&mut connection, "old", 1)?;
    let records = batch.record_count();
    workload::wait_for_end(&mut connection, &topic, 0)?;
    produce::fill(running.at, &topic, batch, count)?;
    let readers = Readers { topic, records, end: count as i64 * i64::from(records), pace: None };
    let small = create_topic(&mut connection, "small", 1)?;
    workload::wait_for_end(&mut connection, &small, 0)?;
    let time = (0, (run.seconds * SECOND as f64) as u64);
    let [load, busy] = [PRODUCES_PER_SECOND, WARM_PRODUCES_PER_SECOND].map(|rate| MixedLoad {
        readers: Some(readers.clone()),
        ..MixedLoad::small(running.at, small.clone(), rate, time)
    });
    let round = || {
        evict(&running.data())?;
        sys::sync_filesystem(&File::open(volume.path())?)?;
        volume.set_limits(Limits { latency: LATENCY, mb_per_second: MB_PER_SECOND, ..Limits::default() });
        let measured = load::run_until(&load, &mut |_| {}, &signals::is_stopped);
        volume.set_limits(Limits::default());
        if signals::is_stopped() { Err(io::ErrorKind::Interrupted.into()) } else { measured }
    };
    // A round alone has too few requests to warm a JVM.
    let pass = || {
        (0..4).try_for_each(|_| load::run_until(&busy, &mut |_| {}, &signals::is_stopped).map(drop))?;
        round().map(drop)
    };
    let mut warmed = run.baseline.warm_on(&[&running], pass)?;
    for _ in 0..run.rounds {
        report.add(row, server, &[("read_mb_per_s", warmed.during(round)?.read_rate / 1e6)]);
    }
    report.warm_ups.extend(warmed.warm_up());
    running.discard()
}
