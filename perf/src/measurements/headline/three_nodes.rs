//! The headline measurements with replication factor 3. The three Kafka or Corelog nodes and the generator
//! share all CPUs.

use std::fs::{self, File};
use std::io;

use super::loop_device::LoopDevice;
use super::results::Recorder;
use super::{Row, Run, Stage};
use crate::generator::outcome::Outcome;
use crate::measurements::cluster::Cluster;
use crate::measurements::cluster::replicated::{LARGE, SMALL};
use crate::measurements::cluster::steady::{RATE, Steady, Window};
use crate::rig::Setup;
use crate::rig::baseline::{self, Baseline, Compiler};
use crate::rig::machine::PageCache;
use crate::rig::results::{Figures, latencies, tail};
use crate::rig::servers::Server;
use crate::sys;

/// The duration of all windows together.
pub(super) const STEADY_SECONDS: f64 = 300.0;
pub(super) const LOOP_DEVICE_SECONDS: f64 = 27.0;
pub(super) const QUICK_WINDOW_SECONDS: f64 = 1.0;
/// Without retention, three saturated replicas would fill 30 GB in a round.
const SATURATED_CONFIGS: [(&str, &str); 2] = [("segment.bytes", "67108864"), ("retention.bytes", "67108864")];

/// Kafka's saturated rounds come last and Corelog's first, so that they are close in time.
pub(super) fn measure(run: &Run, warm_seconds_max: f64, recorder: &mut Recorder) -> io::Result<()> {
    let mut rows = run.rows_of(Stage::ThreeNodes);
    let baseline = baseline(run, warm_seconds_max);
    let mut cache = run.setup.page_cache()?;
    for server in [Server::Kafka, Server::Corelog] {
        rows.reverse();
        if !run.has(server) {
            continue;
        }
        let setup = Setup { dir: run.setup.dir.join(server.name()), ..run.setup.clone() };
        let result = start(&setup, server, &baseline).and_then(|cluster| {
            let warmed = baseline
                .warm_on(&cluster.running().collect::<Vec<_>>(), || warm_pass(&cluster, &baseline))?;
            for &row in &rows {
                if server == Server::Kafka {
                    recorder.baseline(row, &baseline, &warmed);
                }
                let mut settle = || settle(&cluster, &setup, cache.as_mut());
                if row == Row::Saturated {
                    for _ in 0..run.rounds {
                        recorder.round(row, server, || {
                            settle().and_then(|()| saturated(&cluster, run.saturated_seconds))
                        });
                    }
                } else if let Err(error) =
                    settle().and_then(|()| steady(run, row, server, &cluster, STEADY_SECONDS, recorder))
                {
                    recorder.fail(row, server, &error);
                }
                if server == Server::Corelog {
                    recorder.end(row);
                }
            }
            Ok(())
        });
        if let Err(error) = result {
            rows.iter().for_each(|row| recorder.fail(*row, server, &error));
        }
        // The supervisor removes any remaining files.
        let _ = fs::remove_dir_all(&setup.dir);
    }
    rows.into_iter().for_each(|row| recorder.end(row));
    Ok(())
}

/// Measures only Corelog.
pub(super) fn measure_on_loop_devices(run: &Run, recorder: &mut Recorder) -> io::Result<()> {
    let mut cache = run.setup.page_cache()?;
    for row in run.rows_of(Stage::LoopDevices) {
        let filesystem = if matches!(row, Row::Ext4 | Row::SaturatedExt4) { "ext4" } else { "xfs" };
        let device = match LoopDevice::mount(&run.setup.dir, filesystem) {
            Ok(device) => device,
            Err(error) => {
                recorder.skip(row, &format!("cannot mount a loop device: {error}"));
                continue;
            }
        };
        if let Err(error) = device.bypass_page_cache() {
            recorder.note(row, &format!("the loop device has no direct I/O: {error}"));
        }
        let setup = Setup { dir: device.dir.clone(), ..run.setup.clone() };
        let result = start(&setup, Server::Corelog, &baseline(run, 0.0)).and_then(|cluster| {
            if matches!(row, Row::Ext4 | Row::Xfs) {
                return steady(run, row, Server::Corelog, &cluster, LOOP_DEVICE_SECONDS, recorder);
            }
            for _ in 0..run.rounds {
                recorder.round(row, Server::Corelog, || {
                    settle(&cluster, &setup, cache.as_mut())
                        .and_then(|()| saturated(&cluster, run.saturated_seconds))
                });
            }
            Ok(())
        });
        if let Err(error) = result {
            recorder.fail(row, Server::Corelog, &error);
        }
        recorder.end(row);
    }
    Ok(())
}

/// Keeps the files and the write-back of the previous round out of the next.
fn settle(cluster: &Cluster, setup: &Setup, cache: Option<&mut PageCache>) -> io::Result<()> {
    cluster.clear()?;
    sys::sync_filesystem(&File::open(&setup.dir)?)?;
    cache.map_or(Ok(()), PageCache::fill)
}

fn baseline(run: &Run, warm_seconds_max: f64) -> Baseline {
    Baseline { warm_seconds_max, tuning: if run.is_tuned { baseline::ALL_CORES } else { &[] } }
}

fn start(setup: &Setup, server: Server, baseline: &Baseline) -> io::Result<Cluster> {
    Cluster::start_with(setup, server, |plan| {
        baseline.tune(plan);
        super::hasten_deletion(plan);
    })
}

/// The small requests are not measured. They make the request path hot enough for the JIT compiler.
fn warm_pass(cluster: &Cluster, baseline: &Baseline) -> io::Result<()> {
    let seconds = baseline.workload_seconds(3);
    if let Err(error) = SMALL.run(cluster, seconds) {
        println!("kafka    warm-up     the small requests failed: {error}");
    }
    let results = [
        LARGE.run_with(cluster, seconds, &SATURATED_CONFIGS).map(drop),
        Steady::begin(cluster, seconds.max(QUICK_WINDOW_SECONDS), RATE)
            .and_then(|steady| steady.window())
            .map(drop),
    ];
    cluster.clear()?;
    baseline::any_succeeded(results)
}

fn saturated(cluster: &Cluster, seconds: f64) -> io::Result<Figures> {
    with_compiler(cluster, || {
        let (outcome, cpu) = LARGE.run_with(cluster, seconds, &SATURATED_CONFIGS)?;
        let mut figures = latencies(&outcome);
        figures.extend([
            ("mb_per_s", outcome.megabytes_per_second()),
            ("steal_percent", 100.0 * cpu.steal_share()),
        ]);
        Ok(figures)
    })
}

/// Measures one window per round, for `seconds` in total.
fn steady(
    run: &Run,
    row: Row,
    server: Server,
    cluster: &Cluster,
    seconds: f64,
    recorder: &mut Recorder,
) -> io::Result<()> {
    let steady = Steady::begin(
        cluster,
        if run.is_quick { QUICK_WINDOW_SECONDS } else { seconds / run.rounds as f64 },
        RATE,
    )?;
    let mut whole = Outcome::default();
    let mut has_always_rolled = true;
    for _ in 0..run.rounds {
        recorder.round(row, server, || {
            with_compiler(cluster, || {
                let Window { outcome, cpu, has_rolled } = steady.window()?;
                has_always_rolled &= has_rolled;
                whole.add(&outcome);
                let mut figures = latencies(&outcome);
                figures.push(("cpu_percent", 1e11 * cpu.server / outcome.elapsed as f64));
                figures.push(("steal_percent", 100.0 * cpu.steal_share()));
                Ok(figures)
            })
        });
    }
    if !has_always_rolled {
        recorder.note(row, &format!("{} rolled no segment in a window", server.name()));
    }
    if whole.requests > 0 {
        recorder.add(row, server, &tail("all_windows_p99_ms", &whole, 0.99));
    }
    Ok(())
}

/// Adds the CPU share of the busiest JIT compiler among the Kafka nodes to the figures.
fn with_compiler(cluster: &Cluster, measure: impl FnOnce() -> io::Result<Figures>) -> io::Result<Figures> {
    let kafkas = cluster.running().filter(|node| node.server() == Server::Kafka);
    let pids: Vec<u32> = kafkas.map(|node| node.pid).collect();
    let mut compiler = Compiler::of(&pids);
    let mut figures = compiler.during(measure)?;
    figures.extend((!pids.is_empty()).then(|| ("compiler_percent", compiler.percent())));
    Ok(figures)
}
