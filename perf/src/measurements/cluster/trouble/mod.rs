//! `perf trouble`: the latency of a steady Java producer while a node is sick, and during planned work.
//!
//! Each of Corelog's rounds has a new cluster, so that no probation carries over. One warmed Kafka serves all
//! of its rounds. The results are saved after every event, and an event that fails keeps its earlier figures.

pub mod background;
pub mod balance;
mod causes;
mod faults;
mod plot;
mod producer;
pub mod results;
mod round;
mod timeline;
mod topics;

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use kafka_client::signals;
use serde_json::{Value, json};

use super::Cluster;
use super::replicated::SMALL;
use crate::measurements::headline::hasten_deletion;
use crate::measurements::headline::loop_device::LoopDevice;
use crate::rig::baseline::Baseline;
use crate::rig::machine::{self, PageCache};
use crate::rig::servers::{KAFKA_VERSION, Server};
use crate::rig::workload::connect;
use crate::rig::{Setup, binary};
use crate::{clock, sys};
use faults::with_time_limit;
use producer::Producer;
use results::Results;
use round::Round;
use topics::Placed;

pub struct Run {
    pub setup: Setup,
    pub events: Vec<Event>,
    pub rounds: usize,
    /// The quiet interval of events that are judged by it, and the duration of a stutter or of scrubbing.
    pub seconds: f64,
    pub baseline: Baseline,
    /// The size of the partition that is rebuilt, moved or deleted.
    pub large_mib: u64,
    /// The folder of the results, if they are saved.
    pub out: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Stutter,
    Follower,
    Leader,
    Controller,
    Disk,
    DiskFast,
    Rebuild,
    Scrub,
    Reassign,
    Delete,
    Roll,
}

struct Rig<'a> {
    run: &'a Run,
    results: &'a mut Results,
    /// `None` at first and after a failure.
    producer: Option<Producer>,
    device: io::Result<LoopDevice>,
    cache: Option<PageCache>,
    failed: Vec<String>,
}

/// In the order of a run. The rolling restart comes last, because it leaves Kafka's JVMs cold.
pub const EVENTS: [Event; 11] = {
    use Event::*;
    [Stutter, Follower, Leader, Controller, Disk, DiskFast, Rebuild, Scrub, Reassign, Delete, Roll]
};
/// The node whose log dir is on the loop device in the events that are compared with Kafka.
const DISK_NODE: usize = 2;
const ROUND_SECONDS_MAX: f64 = 360.0;
const WARM_PASS_SECONDS: f64 = 8.0;
const PRODUCER_WARM_SECONDS: f64 = 3.0;

impl Event {
    #[must_use]
    pub fn name(self) -> String {
        if self == Self::DiskFast { "disk-fast".to_owned() } else { format!("{self:?}").to_lowercase() }
    }

    fn is_fast(self) -> bool {
        matches!(self, Self::Stutter | Self::Follower | Self::Leader | Self::Controller | Self::DiskFast)
    }

    /// Whether Kafka runs it too. The other events are judged by Corelog's own quiet latency.
    fn is_compared(self) -> bool {
        !matches!(self, Self::Rebuild | Self::Scrub | Self::Reassign | Self::Delete)
    }

    /// Kafka has no fast failover, so one hung disk serves both rows.
    fn on(self, server: Server) -> Self {
        if (self, server) == (Self::DiskFast, Server::Kafka) { Self::Disk } else { self }
    }
}

/// Adds this run's events to `results`. Returns the options that retake each failed one.
pub fn measure(run: &Run, results: &mut Results) -> io::Result<Vec<String>> {
    fs::create_dir_all(&run.setup.dir)?;
    sys::adopt_orphans()?;
    signals::watch();
    let device = LoopDevice::mount(&run.setup.dir, "ext4");
    if let Ok(Err(error)) = device.as_ref().map(LoopDevice::bypass_page_cache) {
        eprintln!("perf: the loop device has no direct I/O: {error}");
    }
    let cache = run.setup.page_cache()?;
    let mut rig = Rig { run, results, producer: None, device, cache, failed: Vec::new() };
    let result = run.setup.brokers().try_for_each(|server| match server {
        Server::Kafka => rig.measure_kafka(),
        _ => rig.measure_corelog(),
    });
    // A start that failed may have left a JVM.
    faults::kill_children();
    result.map(|()| rig.failed)
}

impl Rig<'_> {
    fn measure_corelog(&mut self) -> io::Result<()> {
        let corelog = &self.run.setup.corelog;
        let side = json!({ "version": binary::version(corelog)?, (binary::IS_DEVELOPMENT): binary::is_development(corelog) });
        for &event in &self.run.events {
            self.record(event, Server::Corelog, side.clone(), |rig| {
                let mut cluster = rig.start(Server::Corelog, event)?;
                rig.round(&mut cluster, event)
            })?;
        }
        Ok(())
    }

    fn measure_kafka(&mut self) -> io::Result<()> {
        let compared = self.run.events.iter().filter(|event| event.is_compared());
        let mut events: Vec<Event> = compared.map(|event| event.on(Server::Kafka)).collect();
        events.dedup();
        let Some(&first) = events.first() else { return Ok(()) };
        let start = |rig: &mut Self| {
            with_time_limit(rig.run.baseline.warm_seconds_max + ROUND_SECONDS_MAX, || {
                let cluster = rig.start(Server::Kafka, first)?;
                Ok((rig.warm_kafka(&cluster)?, cluster))
            })
        };
        let mut warmed = start(self);
        for event in events {
            // A round that ran out of time has killed the nodes.
            if warmed.as_ref().is_ok_and(|(_, cluster)| cluster.running().any(|it| connect(it.at).is_err())) {
                drop(warmed);
                warmed = start(self);
            }
            let baseline = warmed.as_ref().ok().map(|(baseline, _)| baseline);
            let side = json!({ "version": format!("Apache Kafka {KAFKA_VERSION}"), "baseline": baseline });
            self.record(event, Server::Kafka, side, |rig| match &mut warmed {
                Ok((_, cluster)) => rig.round(cluster, event),
                Err(error) => Err(io::Error::other(format!("Kafka's start or warm-up failed: {error}"))),
            })?;
        }
        Ok(())
    }

    /// The small requests make the request path hot sooner.
    fn warm_kafka(&mut self, cluster: &Cluster) -> io::Result<Value> {
        let baseline = self.run.baseline;
        let warmed = baseline.warm_on(&cluster.running().collect::<Vec<_>>(), || {
            if let Err(error) = SMALL.run(cluster, baseline.workload_seconds(2)) {
                println!("kafka    warm-up     the small requests failed: {error}");
            }
            self.producer = Some(self.load(cluster, WARM_PASS_SECONDS.min(baseline.warm_seconds_max))?);
            cluster.clear()
        })?;
        Ok(baseline.figures(warmed.warm_up().as_slice()))
    }

    /// Runs the load without measuring it.
    fn load(&mut self, cluster: &Cluster, seconds: f64) -> io::Result<Producer> {
        let mut producer = self.producer.take().map_or_else(|| Producer::start(&self.run.setup), Ok)?;
        producer.begin(cluster, &Placed::steady(cluster, None)?.topic)?;
        producer.run_for(seconds)?;
        producer.end().map(|_| producer)
    }

    /// Replaces the previous cluster's data.
    fn start(&self, server: Server, event: Event) -> io::Result<Cluster> {
        let setup = Setup { dir: self.run.setup.dir.join("nodes"), ..self.run.setup.clone() };
        let disk = self.device.as_ref().ok().map(|device| device.dir.join("data"));
        disk.iter().chain([&setup.dir]).filter(|dir| dir.exists()).try_for_each(fs::remove_dir_all)?;
        if let Some(disk) = disk.filter(|_| event.is_compared()) {
            let node = setup.dir.join(format!("{}-{DISK_NODE}", server.name()));
            [&disk, &node].into_iter().try_for_each(fs::create_dir_all)?;
            std::os::unix::fs::symlink(disk.canonicalize()?, node.join("data"))?;
        }
        Cluster::start_with(&setup, server, |plan| {
            self.run.baseline.tune(plan);
            hasten_deletion(plan);
            plan.settings.push(("metadata.log.dir", plan.dir.join("metadata").display().to_string()));
            if server == Server::Corelog {
                // Without a port, the round has no causes.
                let _ = plan.add_admin_listener();
            }
            if server == Server::Corelog && event.is_fast() {
                plan.settings.push(("corelog.failover", "fast".to_owned()));
            }
            if event == Event::Scrub {
                plan.settings.push(("corelog.scrub.interval.ms", "250".to_owned()));
            }
        })
    }

    fn round(&mut self, cluster: &mut Cluster, event: Event) -> io::Result<Value> {
        let mut producer =
            self.producer.take().map_or_else(|| self.load(cluster, PRODUCER_WARM_SECONDS), Ok)?;
        cluster.clear()?;
        sys::sync_filesystem(&File::open(&self.run.setup.dir)?)?;
        let device = &self.device;
        let cache = self.cache.as_mut();
        let run = self.run;
        let figures = Round { cluster, producer: &mut producer, device, cache, run }.measure(event)?;
        self.producer = Some(producer);
        Ok(figures)
    }

    /// Measures and saves an event. Fails only if the results cannot be saved, or after Ctrl-C.
    fn record(
        &mut self,
        event: Event,
        server: Server,
        mut side: Value,
        mut measure: impl FnMut(&mut Self) -> io::Result<Value>,
    ) -> io::Result<()> {
        // A second restart would be of cold JVMs.
        let count = if (event, server) == (Event::Roll, Server::Kafka) { 1 } else { self.run.rounds };
        let label = format!("{:<9}{:<11}", server.name(), event.name());
        let rounds = (0..count).map(|_| {
            let round = with_time_limit(ROUND_SECONDS_MAX, || measure(self))?;
            println!("{label} at {:.0} s: {}", clock::seconds_since(0), results::line(&round));
            Ok(round)
        });
        match rounds.collect::<io::Result<Vec<Value>>>() {
            Ok(rounds) => {
                side["rounds"] = json!(rounds);
                side["large_mib"] = json!(self.run.large_mib);
                side["environment"] = machine::environment(&self.run.setup.dir);
                self.results.set(event, server, side);
                self.run.out.iter().try_for_each(|folder| self.results.save(folder))
            }
            Err(error) if signals::is_stopped() => Err(error),
            Err(error) => {
                eprintln!("{label} failed: {error}");
                self.failed.push(format!("--servers {} --only {}", server.name(), event.name()));
                Ok(())
            }
        }
    }
}
