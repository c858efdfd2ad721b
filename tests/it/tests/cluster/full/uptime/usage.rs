//! What an idle node uses, and how much of that may grow.

use it::clock::SteppedClock;
use it::cluster::Cluster;
use it::node::Node;
use it::scrape::Scrape;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

/// A multiple of the periods of an idle node's timers.
const WINDOW: Duration = Duration::from_secs(10);
const WINDOW_COUNT: usize = 3;
/// Descriptors are averaged, since the connections between nodes depend on the coordinators of the day.
const AVERAGED_DAYS: usize = 28;
const HEAP_BYTES_PER_SEGMENT: u64 = 1024;

#[derive(Debug)]
pub struct Usage {
    heap_bytes: u64,
    descriptor_count: u64,
    series_count: u64,
    segment_count: u64,
    /// For each window.
    wake_up_counts: Vec<u64>,
    /// In one window in which the other nodes run, so that it includes replication.
    unfrozen_wake_up_count: u64,
    /// Over all windows. A timer that spins causes no wake-up.
    processor_time: Duration,
}

/// For each node.
pub fn descriptor_counts(cluster: &Cluster) -> Vec<u64> {
    cluster.ids().map(|id| names(Path::new(&proc(&cluster[id], "fd"))).len() as u64).collect()
}

/// Leaves the cluster idle for some time, and measures each node while the others are frozen. Idle replica
/// fetches would otherwise add 200 to 500 wake-ups to a window, by how many of them happen to be in phase.
/// `descriptors` has each day's counts.
pub fn measure(
    cluster: &Cluster,
    clock: &SteppedClock,
    admins: &[SocketAddr],
    descriptors: &[Vec<u64>],
) -> Vec<Usage> {
    let nodes: Vec<&Node> = cluster.ids().map(|id| &cluster[id]).collect();
    let series_counts: Vec<u64> = admins.iter().map(|admin| Scrape::of(*admin).0.len() as u64).collect();
    let recent = &descriptors[descriptors.len().saturating_sub(AVERAGED_DAYS)..];
    // Lets the day's jobs finish.
    std::thread::sleep(WINDOW / 2);
    let waits_before = Vec::from_iter(nodes.iter().map(|node| waits(node)));
    std::thread::sleep(WINDOW);
    let unfrozen =
        Vec::from_iter(nodes.iter().zip(&waits_before).map(|(node, before)| wake_ups(before, &waits(node))));
    let usage = |(index, node): (usize, &&Node)| {
        let others = || nodes.iter().filter(|other| other.pid() != node.pid());
        others().for_each(|other| other.signal("STOP"));
        let sample = |pause| {
            std::thread::sleep(pause);
            (waits(node), clock.heap_bytes(node), node.processor_time())
        };
        // The pending fetches expire first.
        let mut own = vec![sample(Duration::from_secs(1))];
        own.extend([WINDOW; WINDOW_COUNT].map(sample));
        others().for_each(|other| other.signal("CONT"));
        // They catch up before the next node is measured.
        std::thread::sleep(Duration::from_secs(2));
        let partitions = names(&node.data()).into_iter().map(|name| names(&node.data().join(name)));
        Usage {
            heap_bytes: own.iter().map(|(_, heap_bytes, _)| *heap_bytes).min().expect("there are samples"),
            descriptor_count: recent
                .iter()
                .map(|counts| counts[index])
                .sum::<u64>()
                .div_ceil(recent.len() as u64),
            series_count: series_counts[index],
            segment_count: partitions.flatten().filter(|name| name.ends_with(".log")).count() as u64,
            wake_up_counts: own.windows(2).map(|pair| wake_ups(&pair[0].0, &pair[1].0)).collect(),
            unfrozen_wake_up_count: unfrozen[index],
            processor_time: own[WINDOW_COUNT].2 - own[0].2,
        }
    };
    nodes.iter().enumerate().map(usage).collect()
}

impl Usage {
    /// Names each figure that has grown by more than 5 %, or has doubled if it varies that much.
    pub fn growth_since(&self, before: &Usage, kept_segment_count: u64) -> Vec<String> {
        let windows = |usage: &Usage| usage.wake_up_counts.clone().into_iter();
        let figures = [
            ("heap bytes", before.heap_bytes, self.heap_bytes, kept_segment_count * HEAP_BYTES_PER_SEGMENT),
            ("descriptors", before.descriptor_count, self.descriptor_count, 0),
            ("series", before.series_count, self.series_count, 0),
            ("segments", before.segment_count, self.segment_count, kept_segment_count),
            // Load changes how many events one wake-up serves. A leaked timer shows in every window.
            ("wake-ups", windows(before).max().unwrap_or(0), windows(self).min().unwrap_or(0), 0),
        ];
        let grown =
            figures.into_iter().filter(|(_, before, now, allowed)| *now > before + before / 20 + allowed);
        let mut grown: Vec<_> =
            grown.map(|(what, before, now, _)| format!("{what} from {before} to {now}")).collect();
        if self.processor_time > before.processor_time * 2 + Duration::from_millis(200) {
            grown.push(format!("CPU time from {:?} to {:?}", before.processor_time, self.processor_time));
        }
        let [earlier, now] = [before, self].map(|usage| usage.unfrozen_wake_up_count);
        if now > 2 * earlier {
            grown.push(format!("wake-ups with replication from {earlier} to {now}"));
        }
        grown
    }
}

fn proc(node: &Node, name: &str) -> String {
    format!("/proc/{}/{name}", node.pid().expect("it runs"))
}

/// Empty unless it is a directory.
fn names(dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

fn wake_ups(before: &BTreeMap<String, u64>, after: &BTreeMap<String, u64>) -> u64 {
    after.iter().map(|(thread, count)| count.saturating_sub(*before.get(thread).unwrap_or(&0))).sum()
}

/// How often each thread has gone to sleep.
fn waits(node: &Node) -> BTreeMap<String, u64> {
    let count = |thread: String| {
        let status = std::fs::read_to_string(proc(node, &format!("task/{thread}/status"))).ok()?;
        let count = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?;
        Some((thread, count.trim().parse().ok()?))
    };
    names(Path::new(&proc(node, "task"))).into_iter().filter_map(count).collect()
}
