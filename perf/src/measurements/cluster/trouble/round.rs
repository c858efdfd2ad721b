//! One round of an event: a new topic and producer, a quiet interval, the event, and the recovery.
//!
//! A freeze ends when the producer has caught up, or after [`FAULT_SECONDS_MAX`]. The round is then *capped*:
//! its times are lower bounds. It is *overloaded* if the producer had a backlog even before the event.

use std::io;

use serde_json::{Value, json};

use super::causes::{Causes, PHASES};
use super::faults::Frozen;
use super::producer::Producer;
use super::topics::{Placed, SEGMENT_SIZE};
use super::{Event, Run};
use crate::measurements::cluster::failover::produce_to_all;
use crate::measurements::cluster::{Cluster, NODES_COUNT};
use crate::measurements::headline::loop_device::LoopDevice;
use crate::rig::machine::PageCache;
use crate::rig::pauses::{self, PauseProbe};
use crate::rig::servers::{RunningServer, Server};
use crate::rig::workload;
use crate::sys;

pub struct Round<'a> {
    pub cluster: &'a mut Cluster,
    pub producer: &'a mut Producer,
    pub device: &'a io::Result<LoopDevice>,
    pub cache: Option<&'a mut PageCache>,
    pub run: &'a Run,
}

/// The plot begins this long before the event.
pub const PLOT_LEAD_SECONDS: f64 = 2.0;
pub const FAULT_SECONDS_MAX: f64 = 15.0;
const DISCOVERY_SECONDS: f64 = 5.0;
/// The load runs at least this long before the quiet interval.
const LEAD_SECONDS: f64 = 1.0;
/// The producer has caught up if no pending write is older.
const BACKLOG_SECONDS_MAX: f64 = 0.5;
/// The pause after each step of planned work.
const PAUSE_SECONDS: f64 = 1.0;

impl Round<'_> {
    /// Returns the round's figures, its latency over time as `series`, and its `causes`.
    pub fn measure(&mut self, event: Event) -> io::Result<Value> {
        let large = match event {
            _ if event.is_compared() => None,
            Event::Scrub => Some(Placed::large(self.cluster, NODES_COUNT, SEGMENT_SIZE, false)?),
            _ => Some(Placed::large(self.cluster, 1, self.run.large_mib << 20, event == Event::Delete)?),
        };
        // Evicting the large partition has freed its memory.
        self.cache.as_deref_mut().map_or(Ok(()), PageCache::fill)?;
        let victim = (self.cluster.quorum()?.0 + usize::from(event != Event::Controller)) % NODES_COUNT;
        let follower = matches!(event, Event::Stutter | Event::Follower).then_some(victim);
        let mut steady = Placed::steady(self.cluster, follower)?;
        let pid = self.cluster.node(victim)?.pid;
        let needs_quiet = large.is_some() || event == Event::Stutter;
        let mut causes = Causes::begin(self.cluster)?;
        let probe = PauseProbe::start_on_both();
        let [quiet, during, recovery] = PHASES.map(Some);
        self.producer.begin(self.cluster, &steady.topic)?;
        let is_overloaded = !self.catch_up(LEAD_SECONDS, FAULT_SECONDS_MAX)?;
        causes.end_phase(self.cluster, None);
        let quiet_from = self.producer.now();
        self.producer.run_for(if needs_quiet { self.run.seconds } else { PLOT_LEAD_SECONDS })?;
        if !steady.elect(self.cluster.node(victim)?) {
            return Err(io::Error::other("a leader or an ISR changed before the event"));
        }
        causes.end_phase(self.cluster, quiet);

        let begin = self.producer.now();
        let mut figures = json!({ "overloaded": is_overloaded });
        match (event, large) {
            (Event::Rebuild, Some(mut large)) => self.reassign(&mut large, vec![vec![0, 1]])?,
            (Event::Reassign, Some(mut large)) => self.move_replicas(&mut steady, &mut large)?,
            (Event::Delete, Some(large)) => self.delete(&large)?,
            (Event::Scrub, Some(full)) => figures["scrubbed_mib"] = json!(self.scrub(&full)? >> 20),
            (Event::Stutter, _) => self.stutter(pid)?,
            (Event::Roll, _) => self.roll(&steady, &mut causes)?,
            _ => {
                let _frozen = match (event, self.device) {
                    (Event::Disk | Event::DiskFast, Ok(device)) => Frozen::disk(device)?,
                    (Event::Disk | Event::DiskFast, Err(error)) => {
                        return Err(io::Error::other(format!("cannot mount a loop device: {error}")));
                    }
                    _ => Frozen::process(pid)?,
                };
                let frozen_at = self.producer.now();
                if matches!(event, Event::Leader | Event::Controller) {
                    produce_to_all(self.cluster, &steady.topic, Some(victim))?;
                    figures["elected_ms"] = json!(1e3 * (self.producer.now() - begin));
                }
                // After a late election the producer still needs time to find the new leader.
                let deadline = (begin + FAULT_SECONDS_MAX).max(self.producer.now() + DISCOVERY_SECONDS);
                self.catch_up(frozen_at + PAUSE_SECONDS, deadline)?;
                figures["capped"] = json!(!self.producer.timeline.has_passed(frozen_at + PAUSE_SECONDS));
            }
        }
        let end = self.producer.now();
        causes.end_phase(self.cluster, during);
        self.catch_up(end + PAUSE_SECONDS, end + FAULT_SECONDS_MAX)?;
        let timeline = self.producer.end()?;
        let probed = probe.end().unwrap_or_default();
        causes.end_phase(self.cluster, recovery);

        let quiet = quiet_from..begin - BACKLOG_SECONDS_MAX;
        if event == Event::Stutter {
            let settled_ms = timeline.settled_ms(begin..end, 2.0 * timeline.quantile_ms(quiet.clone(), 0.99));
            figures["capped"] = json!(settled_ms.is_none());
            figures["settled_ms"] = json!(settled_ms.unwrap_or(1e3 * (end - begin)));
        }
        let mut values = vec![
            ("seconds", end - begin),
            ("failed", timeline.writes.iter().filter(|write| write.has_failed).count() as f64),
            ("outage_ms", timeline.outage_ms(begin..end)),
            ("quiet_p50_ms", timeline.quantile_ms(quiet.clone(), 0.5)),
        ];
        for (name, interval, quantile) in [
            ("quiet_p99_ms", quiet, 0.99),
            ("p99_ms", begin..end, 0.99),
            ("p999_ms", begin..end, 0.999),
            // This includes the writes in flight when the event began, and those during the recovery.
            ("longest_ms", begin - BACKLOG_SECONDS_MAX..f64::INFINITY, 1.0),
        ] {
            let late = probed.during(self.producer.on_clock(interval.clone())).quantile_ms(quantile);
            values.push((name, timeline.quantile_ms(interval, quantile)));
            values.extend(late.map(|late| (pauses::name_beside(name), late)));
        }
        for (name, value) in values {
            figures[name] = json!((value * 1e3).round() / 1e3);
        }
        figures["causes"] = causes.phases;
        figures["series"] = json!(timeline.series(begin - PLOT_LEAD_SECONDS));
        Ok(figures)
    }

    /// Runs until the producer is past `time` and has no backlog. Returns false at `deadline`.
    fn catch_up(&mut self, time: f64, deadline: f64) -> io::Result<bool> {
        let is_current = |it: &Producer| it.timeline.has_passed(time.max(it.now() - BACKLOG_SECONDS_MAX));
        self.producer.run_until(deadline - self.producer.now(), is_current)
    }

    /// The node runs for 50 ms in every 500, so it never lags for long.
    fn stutter(&mut self, pid: u32) -> io::Result<()> {
        let _frozen = Frozen::process(pid)?;
        let end = self.producer.now() + self.run.seconds;
        while self.producer.now() < end {
            for (signal, ms) in [(libc::SIGSTOP, 450), (libc::SIGCONT, 50)] {
                sys::signal(pid, signal)?;
                std::thread::sleep(std::time::Duration::from_millis(ms));
            }
            self.producer.check()?;
        }
        Ok(())
    }

    fn roll(&mut self, steady: &Placed, causes: &mut Causes) -> io::Result<()> {
        for id in 0..NODES_COUNT {
            causes.read(self.cluster.node(id)?);
            self.cluster.nodes[id].take().map_or(Ok(()), stop)?;
            self.producer.run_for(PAUSE_SECONDS)?;
            self.cluster.start_stopped(|_| Ok(()))?;
            let other = self.cluster.node((id + 1) % NODES_COUNT)?;
            self.producer.run_until(f64::INFINITY, |_| steady.is_in_sync(other))?;
            self.producer.run_for(PAUSE_SECONDS)?;
            self.producer.run_until(f64::INFINITY, |_| steady.elect(other))?;
            let now = self.producer.now();
            self.catch_up(now + PAUSE_SECONDS, now + FAULT_SECONDS_MAX)?;
        }
        Ok(())
    }

    fn reassign(&mut self, placed: &mut Placed, replicas: Vec<Vec<i32>>) -> io::Result<()> {
        placed.reassign(self.cluster, replicas)?;
        let node = self.cluster.node(0)?;
        self.producer.run_until(f64::INFINITY, |_| placed.is_in_sync(node)).map(drop)
    }

    /// There is no fourth node to move the load's partitions to. So each loses its leader's replica, and
    /// then gets a new one on that node.
    fn move_replicas(&mut self, steady: &mut Placed, large: &mut Placed) -> io::Result<()> {
        let before = steady.replicas.clone();
        self.reassign(steady, before.iter().map(|replicas| replicas[1..].to_vec()).collect())?;
        self.producer.run_for(PAUSE_SECONDS)?;
        self.reassign(steady, before)?;
        self.reassign(large, vec![vec![1]])?;
        workload::wait_until_removed(self.cluster.node(0)?, &large.topic.name)
    }

    fn delete(&mut self, large: &Placed) -> io::Result<()> {
        self.cluster.delete(&large.topic)?;
        workload::wait_until_removed(self.cluster.node(0)?, &large.topic.name)?;
        // The blocks are freed when the last descriptor closes.
        self.producer.run_for(PAUSE_SECONDS)
    }

    /// Rolls a full segment, which gives the nodes their first closed one. Returns the bytes that a node has
    /// then read from the disk.
    fn scrub(&mut self, full: &Placed) -> io::Result<u64> {
        let node = self.cluster.node(0)?;
        let before = read_bytes(node.pid)?;
        full.append(self.cluster, 1)?;
        self.producer.run_for(self.run.seconds)?;
        match read_bytes(node.pid)? - before {
            size if size < 8 << 20 => Err(io::Error::other("the node did not scrub")),
            size => Ok(size),
        }
    }
}

/// This process has adopted Kafka's JVM, and Kafka's script would wait until it is reaped.
fn stop(node: RunningServer) -> io::Result<()> {
    if node.server() == Server::Kafka {
        sys::signal(node.pid, libc::SIGTERM)?;
        sys::reap(node.pid)?;
    }
    node.stop()
}

fn read_bytes(pid: u32) -> io::Result<u64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/io"))?;
    let size = text.lines().find_map(|line| line.strip_prefix("read_bytes: ")?.parse().ok());
    size.ok_or_else(|| io::Error::other("the kernel does not count a process's disk reads"))
}
