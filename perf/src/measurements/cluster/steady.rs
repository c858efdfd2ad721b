//! A fixed rate of 16 KiB requests on three replicas, in consecutive windows, while segments roll and
//! retention deletes them.
//!
//! Invariant: a window counts only if all replicas are in sync at its end.

use std::fs;
use std::io;
use std::net::SocketAddr;

use super::replicated::PARTITIONS;
use super::{Cluster, NODES_COUNT, leaders, until};
use crate::clock::SECOND;
use crate::generator::outcome::Outcome;
use crate::generator::produce::{self, ProduceLoad, Until};
use crate::generator::template::{Batch, Topic};
use crate::rig::machine::CpuTime;
use crate::rig::pauses;
use crate::sys;

pub(crate) struct Steady<'a> {
    cluster: &'a Cluster,
    load: ProduceLoad,
}

pub(crate) struct Window {
    pub outcome: Outcome,
    /// `server` is the sum of all nodes.
    pub cpu: CpuTime,
    /// Whether a segment rolled in the window. It does unless the broker fell far behind the rate.
    pub has_rolled: bool,
}

pub(crate) const RATE: f64 = 1000.0;
const BATCH_SIZE: usize = 16 << 10;
const CONNECTIONS_COUNT: usize = 12;
const SEGMENT_SIZE_MIN: usize = 1 << 20;
const SEGMENT_SIZE_MAX: usize = 128 << 20;
/// The longest warm-up before the first window.
const LEAD_NS_MAX: u64 = 2 * SECOND;

pub(crate) fn load(at: SocketAddr, topic: Topic, until: Until) -> ProduceLoad {
    ProduceLoad {
        at: at.into(),
        topic,
        batch: Batch::of_size(BATCH_SIZE),
        connections: CONNECTIONS_COUNT,
        in_flight: 5,
        producers: Vec::new(),
        rate: Some(RATE),
        until,
    }
}

impl<'a> Steady<'a> {
    /// Creates the topic for windows of `seconds`, and starts `rate` requests a second on it.
    pub(crate) fn begin(cluster: &'a Cluster, seconds: f64, rate: f64) -> io::Result<Self> {
        let window_size = (seconds * rate) as usize * BATCH_SIZE / PARTITIONS as usize;
        let segment_size = (window_size / 10 * 9).clamp(SEGMENT_SIZE_MIN, SEGMENT_SIZE_MAX).to_string();
        // Five minutes on three replicas are 15 GB without retention.
        let configs = [("segment.bytes", segment_size.as_str()), ("retention.bytes", segment_size.as_str())];
        let (topic, _) = cluster.topic_with(PARTITIONS, &configs)?;
        let counted = (seconds * SECOND as f64) as u64;
        let load = load(cluster.plans[0].address(), topic, Until::Time { warm: 0, counted });
        let steady = Self { cluster, load: ProduceLoad { rate: Some(rate), ..load } };
        let addresses = steady.leaders()?;
        // Followers may take a while to find a new partition.
        for until in [Until::Count(1), Until::Time { warm: 0, counted: LEAD_NS_MAX.min(counted / 4) }] {
            produce::run_on(&ProduceLoad { until, ..steady.load.clone() }, &addresses, &mut |_| {})?;
        }
        Ok(steady)
    }

    pub(crate) fn window(&self) -> io::Result<Window> {
        let addresses = self.leaders()?;
        let segment = self.active_segment()?;
        let mut cpu_times = [CpuTime::default(); 2];
        let outcome = pauses::probed(|_| {
            produce::run_on(&self.load, &addresses, &mut |is_end| {
                let server = self.cluster.running().flat_map(|node| sys::cpu_seconds(node.pid)).sum();
                cpu_times[usize::from(is_end)] = CpuTime { server, ..CpuTime::now(std::process::id()) };
            })
        })?;
        if leaders(addresses[0], &self.load.topic, NODES_COUNT).is_none() {
            return Err(io::Error::other("a replica fell out of sync"));
        }
        let has_rolled = self.active_segment()? != segment;
        Ok(Window { outcome, cpu: cpu_times[1].since(&cpu_times[0]), has_rolled })
    }

    fn leaders(&self) -> io::Result<Vec<SocketAddr>> {
        let plans = &self.cluster.plans;
        let ids =
            until("all replicas are in sync", || leaders(plans[0].address(), &self.load.topic, NODES_COUNT))?;
        Ok(ids.into_iter().map(|id| plans[id].address()).collect())
    }

    /// Returns the file name of partition 0's active segment on the first node.
    fn active_segment(&self) -> io::Result<Option<String>> {
        let dir = self.cluster.plans[0].dir.join(format!("data/{}-0", self.load.topic.name));
        let names = fs::read_dir(dir)?.flatten().flat_map(|file| file.file_name().into_string());
        Ok(names.filter(|name| name.ends_with(".log")).max())
    }
}
