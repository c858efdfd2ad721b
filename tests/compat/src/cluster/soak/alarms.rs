//! Finds the changes in a cluster that should have none, and tells each with the nodes' log messages and the
//! host's pauses around it. Times are milliseconds since 1970.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use chrono::DateTime;
use it::cluster::{Cluster, corelog, eventually};

pub struct Entry {
    at: i64,
    text: String,
}

/// Times an operation again and again, until it is dropped.
pub struct Probe {
    name: &'static str,
    /// The start and length of each long delay, and of each that was the longest so far.
    delays: Arc<Mutex<Vec<(i64, i64)>>>,
}

const LONG_DELAY_MS: i64 = 50;
/// A broker's slowness adds up over seconds.
const BEFORE_MS: i64 = 5_000;
const AFTER_MS: i64 = 1_000;

impl Probe {
    /// The thread has the nodes' priority, so its delays include the wait for a CPU.
    pub fn of_cpu() -> Self {
        Self::start("host pause", Duration::from_millis(2), || {})
    }

    pub fn of_disk(path: &Path) -> Self {
        let file = File::create(path).expect("the folder is writable");
        Self::start("disk sync", Duration::from_millis(100), move || {
            file.write_all_at(&[1], 0).and_then(|()| file.sync_data()).expect("the disk works");
        })
    }

    pub fn summary(&self) -> String {
        let longest_ms = self.delays().into_iter().map(|(_, ms)| ms).max();
        format!("longest {} {} ms", self.name, longest_ms.unwrap_or(0))
    }

    fn start(name: &'static str, sleep: Duration, operation: impl Fn() + Send + 'static) -> Self {
        let probe = Self { name, delays: Arc::default() };
        let delays = Arc::downgrade(&probe.delays);
        thread::spawn(move || {
            let mut ended = Instant::now();
            let mut longest_ms = 0;
            while let Some(delays) = delays.upgrade() {
                thread::sleep(sleep);
                operation();
                let began = std::mem::replace(&mut ended, Instant::now());
                let ms = (ended - began).saturating_sub(sleep).as_millis() as i64;
                if ms > longest_ms.min(LONG_DELAY_MS) {
                    longest_ms = longest_ms.max(ms);
                    delays.lock().expect("no holder panics").push((now() - ms, ms));
                }
            }
        });
        probe
    }

    fn delays(&self) -> Vec<(i64, i64)> {
        self.delays.lock().expect("no holder panics").clone()
    }
}

pub fn now() -> i64 {
    UNIX_EPOCH.elapsed().expect("the clock is set").as_millis() as i64
}

/// The metadata records that raise a partition epoch, fence a broker or begin a controller epoch.
pub fn changes(cluster: &Cluster) -> Vec<Entry> {
    let log = cluster[1].data().join("__cluster_metadata-0/00000000000000000000.log");
    let command = format!("dump-log --cluster-metadata-decoder --files {}", log.display());
    // The node may be in the middle of a write.
    let dump = eventually("the metadata log is readable", || corelog(&command).ok());
    assert!(dump.contains("PARTITION_RECORD") && dump.contains("LeaderChange"), "{dump:.4000}");
    let is_change =
        |line: &&str| ["_CHANGE_RECORD", "BROKER_RECORD", "LeaderChange"].iter().any(|it| line.contains(it));
    let entry = |line: &str| {
        let at = line.split_once("Time: ").and_then(|(_, rest)| rest.split(' ').next()?.parse().ok());
        let record = line.split_once("headerKeys: [] ").map_or(line, |(_, record)| record);
        Entry { at: at.expect("a record has a timestamp"), text: format!("CHANGE {record}") }
    };
    dump.lines().filter(is_change).map(entry).collect()
}

/// Prints the changes and what happened around them, in order, with the seconds since `began`.
pub fn explain(cluster: &Cluster, changes: &[Entry], probes: &[Probe], began: i64) {
    // The nodes log asynchronously.
    thread::sleep(Duration::from_millis(AFTER_MS as u64));
    let is_near = |from, to| changes.iter().any(|it| it.at - BEFORE_MS <= to && from <= it.at + AFTER_MS);
    let mut around = messages(cluster);
    around.retain(|it| it.at >= began && is_near(it.at, it.at));
    for probe in probes {
        let near = probe.delays().into_iter().filter(|(at, ms)| *ms > LONG_DELAY_MS && is_near(*at, at + ms));
        around.extend(near.map(|(at, ms)| Entry { at, text: format!("{} of {ms} ms", probe.name) }));
    }
    print(around.iter().chain(changes).collect(), began);
}

/// Prints the first warnings and errors since `began`.
pub fn print_warnings(cluster: &Cluster, began: i64) {
    let mut warnings = messages(cluster);
    warnings.retain(|it| it.at >= began && !it.text.contains("level=info"));
    warnings.sort_by_key(|it| it.at);
    print(warnings.iter().take(100).collect(), began);
}

fn messages(cluster: &Cluster) -> Vec<Entry> {
    let mut messages = Vec::new();
    for id in cluster.ids() {
        let log = fs::read_to_string(cluster[id].log_file()).expect("the node has a log");
        messages.extend(log.lines().filter_map(|line| {
            let (time, rest) = line.strip_prefix("time=")?.split_once(' ')?;
            let at = DateTime::parse_from_rfc3339(time).ok()?.timestamp_millis();
            Some(Entry { at, text: format!("node {id}: {rest}") })
        }));
    }
    messages
}

fn print(mut entries: Vec<&Entry>, began: i64) {
    entries.sort_by_key(|it| it.at);
    for Entry { at, text } in entries {
        println!("{:10.3} s  {text}", (at - began) as f64 / 1e3);
    }
}
