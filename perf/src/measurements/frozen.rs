//! Freezes one of a shard's two log dirs for a second, and measures the longest produce to the other.
//!
//! Invariant: a round counts only if a produce to the frozen log dir has waited for it.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use client::ProduceOptions;
use kafka_client::signals;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

use crate::clock::{self, SECOND};
use crate::measurements::headline::loop_device::LoopDevice;
use crate::measurements::many::produce_to_all;
use crate::rig::pauses::PauseProbe;
use crate::rig::report::Bound::AtMost;
use crate::rig::report::{Against, Report};
use crate::rig::results::Figures;
use crate::rig::servers::{Server, run};
use crate::rig::workload::{connect, create_topic};
use crate::rig::{GENERATOR_CPU, SERVER_CPU, Setup};
use crate::sys::Cpus;

const SETTING: &str = "corelog.appends.offload";
const FREEZE: Duration = Duration::from_secs(1);
/// The producers run for this long before and after the freeze.
const MARGIN: Duration = Duration::from_millis(200);
const LONGEST_MS_MAX: f64 = 50.0;

/// Measures each value of the setting on each file system. Needs root.
pub fn measure(setup: &Setup, rounds: usize) -> io::Result<Report> {
    let method = format!(
        "One shard with two log dirs. One is on a loop device, mounted with `noatime,lazytime`, and is frozen for 1 s. Each has \
         a producer that sends 100 B and then pauses for 1 ms. `max_ms` is the longest produce to the other log dir, and \
         `frozen_ms` that to the frozen one. Rows are by file system and `{SETTING}`. {rounds} rounds."
    );
    let mut report = setup.begin("frozen", "A frozen log dir", &method)?;
    // An interrupt must not leave the file system frozen.
    signals::watch();
    Cpus::one(GENERATOR_CPU).enter()?;
    for filesystem in ["xfs", "ext4"] {
        let device = LoopDevice::mount(&setup.dir, filesystem)?;
        run(Command::new("mount").args(["-o", "remount,noatime,lazytime"]).arg(&device.dir))?;
        for value in [None, Some("true"), Some("false")] {
            let row = format!("{filesystem}, {}", value.unwrap_or("not set"));
            for _ in 0..rounds {
                if signals::is_stopped() {
                    return Err(io::ErrorKind::Interrupted.into());
                }
                report.add(&row, Server::Corelog, &round(setup, &device.dir, value)?);
            }
            if value != Some("false") {
                report.goal(&row, "max_ms", Against::Nothing, AtMost(LONGEST_MS_MAX));
            }
        }
    }
    Ok(report)
}

fn round(setup: &Setup, mount: &Path, value: Option<&str>) -> io::Result<Figures> {
    let mut plan = setup.plan("node", Some(SERVER_CPU))?;
    let frozen_dir = mount.join("data");
    let dirs = format!("{},{}", plan.dir.join("data").display(), frozen_dir.display());
    plan.set([("log.dirs", dirs.as_str()), ("corelog.shards", "1")]);
    plan.set(value.map(|value| (SETTING, value)));
    let running = Server::Corelog.start(&plan)?;
    let at = running.at;
    let mut connection = connect(running.at)?;
    let topic = create_topic(&mut connection, "frozen", 2)?.name;
    produce_to_all(&mut connection, &topic, 2)?;
    let partitions = match [0, 1].map(|partition| frozen_dir.join(format!("{topic}-{partition}")).exists()) {
        [true, false] => [0, 1],
        [false, true] => [1, 0],
        _ => return Err(io::Error::other("both partitions are in one log dir")),
    };
    let probe = PauseProbe::start(&[SERVER_CPU, GENERATOR_CPU]);
    let topic = topic.as_str();
    let until = clock::now() + (FREEZE + 2 * MARGIN).as_nanos() as u64;
    let [frozen_ms, max_ms] = std::thread::scope(|scope| {
        let [frozen, other] = partitions.map(|it| scope.spawn(move || longest_ms(at, topic, it, until)));
        std::thread::sleep(MARGIN);
        run(Command::new("fsfreeze").arg("--freeze").arg(mount))?;
        std::thread::sleep(FREEZE);
        run(Command::new("fsfreeze").arg("--unfreeze").arg(mount))?;
        let [frozen, other] = [frozen, other].map(|it| it.join().expect("a producer does not panic"));
        io::Result::Ok([frozen?, other?])
    })?;
    let mut figures = vec![("max_ms", max_ms), ("frozen_ms", frozen_ms)];
    figures.extend(probe.end().map_or_default(|probe| probe.beside(&figures)));
    running.discard()?;
    std::fs::remove_dir_all(frozen_dir)?;
    if frozen_ms < FREEZE.as_millis() as f64 / 2.0 {
        return Err(io::Error::other("no produce has waited for the frozen log dir"));
    }
    Ok(figures)
}

fn longest_ms(at: SocketAddr, topic: &str, partition: i32, until: u64) -> io::Result<f64> {
    let mut connection = connect(at)?;
    let mut batch = BatchBuilder::new(Offset::ZERO);
    batch.append(Timestamp(clock::wall_ms()), None, Some(&[b'x'; 100][..]), []);
    let batch = batch.finish();
    let mut longest = 0;
    while clock::now() < until {
        let began = clock::now();
        connection.produce(topic, partition, &batch, &ProduceOptions::default()).map_err(io::Error::other)?;
        longest = longest.max(clock::now() - began);
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(longest as f64 * 1e3 / SECOND as f64)
}
