//! Each seed does to one node of a loaded cluster what people do to files, or cuts its power.
//!
//! Within a minute, either every acknowledged record is served and writes work, or the node's log and
//! `cluster status` name the partition or the node. Either way the other replicas keep every acknowledged
//! record, and the untouched partition goes on. All that must hold again after a rolling restart, which makes
//! the damaged replica lead if it is in sync.
//!
//! The exception is an oldest segment that is absent or empty. The node must log that its log starts later,
//! and the records of that segment may then go on every replica, as on Kafka.
//!
//! `ACCIDENTS_SEEDS` sets the number of seeds, and `ACCIDENTS_FROM` the first.

mod every_node;

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use client::{Connection, FetchOptions, ProduceOptions};
use it::cluster::{BOTH, Cluster, Voters, corelog, partitions, poll, wait_until};
use it::node::Node;
use it::tmpfs::Tmpfs;
use protocol::records::{BatchBuilder, Batches};
use protocol::{Offset, Rng, Timestamp};

use crate::accidents::{copy, segments, start};

const MINUTE: Duration = Duration::from_mins(1);
const STARTS_LATER: &str = "the log starts later";
const SETTINGS: [(&str, &str); 9] = [
    ("min.insync.replicas", "2"),
    ("corelog.shards", "1"),
    // The last node stops without a quorum.
    ("corelog.controlled.shutdown.timeout.ms", "5000"),
    ("broker.session.timeout.ms", "4000"),
    ("broker.heartbeat.interval.ms", "500"),
    ("replica.high.watermark.checkpoint.interval.ms", "1000"),
    ("log.roll.ms", "700"),
    // The retention check also closes the files of old segments.
    ("log.retention.check.interval.ms", "2000"),
    ("log.initial.task.delay.ms", "0"),
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Target {
    OldestSegment,
    MiddleSegment,
    ActiveSegment,
    Index,
    PartitionDir,
    Checkpoint(&'static str),
    MetaProperties,
    MetadataSegment,
    MetadataDir,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Action {
    Remove,
    Empty,
    Rename,
    ReplaceWithOlderCopy,
    MakeUnreadable,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Running,
    Stopped,
    Killed,
    /// The victim stops while the quorum and the ISR still have another member, so both stay eligible.
    AllStopped,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Accident {
    Files(Target, Action, State),
    PowerCut { after_ms: u64 },
}

/// A producer with `acks=all` for one partition of `t`. It stops when it is dropped.
struct Producer {
    /// The value at each acknowledged offset.
    acknowledged: Arc<Mutex<BTreeMap<Offset, Vec<u8>>>>,
}

#[test]
fn accidents_to_one_node_lose_no_record_and_are_never_silent() {
    let number = |name, default| std::env::var(name).map_or(default, |text| text.parse().expect("a number"));
    let first: u64 = number("ACCIDENTS_FROM", 0);
    for seed in first..first + number("ACCIDENTS_SEEDS", 4) {
        let mut rng = Rng::new(seed);
        // Node 1 leads, and node 2 follows.
        let accident = Accident::draw(seed, &mut rng);
        let victim = if rng.one_in(3) { 2 } else { 1 };
        println!("ACCIDENTS_FROM={seed}: {accident:?} on node {victim}");
        run(accident, victim);
    }
}

fn run(accident: Accident, victim: i32) {
    // Declared first, so that the nodes end before their disks are unmounted.
    let mut disks = None;
    let mut cluster = Cluster::format("accident", &[BOTH; 3], Voters::Static, &SETTINGS);
    if let Accident::PowerCut { .. } = accident {
        disks = Disks::under(&cluster[victim]);
        if disks.is_none() {
            return it::skipped("no ext4 image can be mounted here");
        }
    }
    (1..=3).for_each(|id| start(&mut cluster[id]));
    (1..=3).for_each(|id| cluster[id].wait_until("it is ready", |node| node.times_logged("msg=ready") > 0));
    cluster[1].tool("topics --create --topic t --replica-assignment 1:2:3,1:2:3");
    let [damaged, untouched] = [0, 1].map(|partition| Producer::start(&cluster, partition));
    let data = cluster[victim].data();
    let older = cluster[victim].folder().join("older");
    let wait_for_segments =
        |count| wait_until("the log rolls", || segments(&data.join("t-0")).len() >= count);
    wait_for_segments(2);
    wait_until("the checkpoints exist", || data.join("cleaner-offset-checkpoint").exists());
    cluster[victim].signal("STOP");
    copy(&data, &older);
    cluster[victim].signal("CONT");
    wait_for_segments(segments(&older.join("t-0")).len() + 3);
    cluster.wait_for("t", "all are in sync", |it| it.isr.len() == 3);

    let second = segments(&data.join("t-0"))[1].file_stem().and_then(|it| it.to_str()?.parse().ok());
    let may_start_later = matches!(
        accident,
        Accident::Files(Target::OldestSegment, Action::Remove | Action::Empty | Action::Rename, _)
    );
    let kept_from =
        |cluster: &Cluster| match may_start_later && cluster[victim].times_logged(STARTS_LATER) > 0 {
            true => Offset(second.expect("a segment is named after its base offset")),
            false => Offset::ZERO,
        };
    let others: Vec<i32> = (1..=3).filter(|id| *id != victim).collect();
    match (accident, &disks) {
        (Accident::Files(target, action, state), _) => {
            let stopped = match state {
                State::Running => Vec::new(),
                State::Stopped | State::Killed => vec![victim],
                State::AllStopped => vec![others[0], victim, others[1]],
            };
            for id in &stopped {
                match state == State::Killed {
                    true => cluster[*id].kill(),
                    false => _ = cluster[*id].stop(),
                }
            }
            let path = target.path(&data, &older);
            action.apply(&data.join(&path), &older.join(&path));
            stopped.iter().for_each(|id| start(&mut cluster[*id]));
        }
        (Accident::PowerCut { after_ms }, Some(disks)) => {
            disks.stall_and_cut(&mut cluster[victim], Duration::from_millis(after_ms));
            start(&mut cluster[victim]);
        }
        (Accident::PowerCut { .. }, None) => unreachable!("it was skipped"),
    }
    let judge = |cluster: &Cluster| {
        assert!(untouched.makes_progress(MINUTE), "the untouched partition has stopped");
        let is_served = || {
            damaged.makes_progress(Duration::from_secs(2)) && damaged.is_served(cluster, kept_from(cluster))
        };
        // A replica is named while it is being repaired too, so the repair gets some time first.
        let served = || poll(MINUTE / 6, || is_served().then_some("served"));
        let outcome = poll(MINUTE, || served().or_else(|| is_named(cluster, victim).then_some("named")));
        println!("  {}", outcome.expect("the partition is neither served nor named"));
        for id in &others {
            let dir = cluster[*id].data().join("t-0");
            let acknowledged = damaged.acknowledged().split_off(&kept_from(cluster));
            let has_all = || stored(&dir).is_some_and(|stored| has_all(&stored, &acknowledged));
            assert!(
                poll(MINUTE, || has_all().then_some(())).is_some(),
                "node {id} has lost acknowledged records"
            );
        }
    };
    judge(&cluster);
    for id in [victim, others[0], others[1]] {
        let is_in_sync = || {
            partitions(cluster[others[1]].address(), "t")?.iter().all(|it| it.isr.len() == 3).then_some(())
        };
        if id != victim
            && poll(MINUTE, || is_in_sync().map(|()| true).or_else(|| is_out(&cluster, victim))) != Some(true)
        {
            assert!(disks.is_none(), "a power cut needs no operator");
            assert!(is_named(&cluster, victim), "the node stays out of sync, and nothing says why");
            println!("  the node stays out");
            break;
        }
        match has_exited(&cluster[id]) {
            true => cluster[id].kill(),
            false => _ = cluster[id].stop(),
        }
        let count = cluster[id].times_logged("msg=ready");
        start(&mut cluster[id]);
        wait_until("it is ready or exits", || {
            cluster[id].times_logged("msg=ready") > count || has_exited(&cluster[id])
        });
        assert!(id == victim || !has_exited(&cluster[id]), "node {id} has exited");
        judge(&cluster);
    }
    // Lets a user without privileges remove the folder.
    let _ = Command::new("chmod").args(["-R", "u+rwX"]).arg(&data).output();
    (1..=3).for_each(|id| cluster[id].kill());
}

impl Accident {
    /// Consecutive seeds go through the targets.
    fn draw(seed: u64, rng: &mut Rng) -> Self {
        const CHECKPOINTS: [&str; 5] = [
            "recovery-point-offset-checkpoint",
            "replication-offset-checkpoint",
            "log-start-offset-checkpoint",
            "t-0/leader-epoch-checkpoint",
            "t-0/partition.metadata",
        ];
        let target = match seed % 10 {
            0 => Target::OldestSegment,
            1 => Target::ActiveSegment,
            2 => Target::PartitionDir,
            3 => Target::MiddleSegment,
            4 => Target::Checkpoint(CHECKPOINTS[rng.below(5) as usize]),
            5 => Target::MetadataSegment,
            6 => Target::Index,
            7 => Target::MetaProperties,
            8 => Target::MetadataDir,
            _ => return Self::PowerCut { after_ms: rng.below(6_000) },
        };
        let actions = [
            Action::Remove,
            Action::Empty,
            Action::Rename,
            Action::ReplaceWithOlderCopy,
            Action::MakeUnreadable,
        ];
        let states = [State::Running, State::Running, State::Stopped, State::Killed, State::AllStopped];
        Self::Files(target, actions[rng.below(5) as usize], states[rng.below(5) as usize])
    }
}

impl Target {
    /// The path within the log dir. The middle segment is the one that was active in the older copy.
    fn path(self, data: &Path, older: &Path) -> PathBuf {
        let last = |root: &Path, dir: &str| {
            let last = segments(&root.join(dir)).pop().expect("a log has a segment");
            last.strip_prefix(root).expect("it is in the log dir").to_owned()
        };
        match self {
            Self::OldestSegment => format!("t-0/{:020}.log", 0).into(),
            Self::MiddleSegment => last(older, "t-0"),
            Self::ActiveSegment => last(data, "t-0"),
            Self::Index => last(older, "t-0").with_extension("timeindex"),
            Self::PartitionDir => "t-0".into(),
            Self::Checkpoint(name) => name.into(),
            Self::MetaProperties => "meta.properties".into(),
            Self::MetadataSegment => last(data, "__cluster_metadata-0"),
            Self::MetadataDir => "__cluster_metadata-0".into(),
        }
    }
}

impl Action {
    fn apply(self, path: &Path, older: &Path) {
        // The node may create a file meanwhile.
        let remove = || {
            wait_until("it is removed", || {
                Command::new("rm").arg("-rf").arg(path).status().is_ok_and(|status| status.success())
            });
        };
        let done = match self {
            Self::Remove => return remove(),
            Self::Empty if path.is_dir() => {
                let files = fs::read_dir(path).expect("it is there").flatten();
                return files.for_each(|file| _ = fs::remove_file(file.path()));
            }
            Self::Empty => fs::write(path, b""),
            Self::Rename => fs::rename(path, format!("{}.bak", path.display())),
            Self::ReplaceWithOlderCopy if path.is_dir() => {
                remove();
                return copy(older, path);
            }
            // A file that the copy lacks is replaced with its first half, as it once was.
            Self::ReplaceWithOlderCopy => fs::read(older)
                .or_else(|_| fs::read(path).map(|bytes| bytes[..bytes.len() / 2].to_vec()))
                .and_then(|bytes| fs::write(path, bytes)),
            Self::MakeUnreadable => fs::set_permissions(path, fs::Permissions::from_mode(0o000)),
        };
        done.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }
}

/// An ext4 image for the log dir, on a file system that can be frozen to stall its writes.
struct Disks {
    inner: Tmpfs,
    outer: Tmpfs,
    _folder: it::folder::Folder,
}

impl Disks {
    fn under(node: &Node) -> Option<Self> {
        let folder = it::folder::Folder::new("disks");
        let below = folder.join("below");
        let data = folder.join("below/data");
        fs::create_dir(&below).expect("a writable folder");
        let outer = Tmpfs::ext4_under(&below, 384)?;
        copy(&node.data(), &data);
        let inner = Tmpfs::ext4_under(&data, 128)?;
        // Formatting had synced the files that were just copied.
        assert!(Command::new("sync").arg("-f").arg(&data).status().expect("sync is installed").success());
        fs::remove_dir_all(node.data()).expect("a writable folder");
        std::os::unix::fs::symlink(data, node.data()).expect("a writable folder");
        Some(Self { inner, outer, _folder: folder })
    }

    fn stall_and_cut(&self, node: &mut Node, after: Duration) {
        let frozen = self.outer.freeze();
        std::thread::sleep(Duration::from_secs(4));
        drop(frozen);
        std::thread::sleep(after);
        node.kill();
        self.inner.cut_power();
        // The node tells a reboot by the boot id in its lock file.
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").expect("Linux has it");
        let lock = node.data().join(".lock");
        let text = fs::read_to_string(&lock).unwrap_or_default();
        fs::write(lock, text.replace(boot.trim(), "00000000-0000-4000-8000-000000000000"))
            .expect("it is writable");
    }
}

impl Producer {
    fn start(cluster: &Cluster, partition: i32) -> Self {
        let nodes: Vec<SocketAddr> = cluster.ids().map(|id| cluster[id].address()).collect();
        let acknowledged = Arc::new(Mutex::new(BTreeMap::new()));
        let shared = Arc::downgrade(&acknowledged);
        std::thread::spawn(move || {
            let mut kept = None;
            let options = ProduceOptions { timeout_ms: 1_000, ..Default::default() };
            for number in 0u64.. {
                std::thread::sleep(Duration::from_millis(50));
                let Some(acknowledged) = shared.upgrade() else { return };
                let Some(mut connection) = kept.take().or_else(|| leader(&nodes, number as usize, partition))
                else {
                    continue;
                };
                let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
                let value = format!("{number:02000}").into_bytes();
                let mut batch = BatchBuilder::new(Offset(0));
                batch.append(Timestamp(now.as_millis() as i64), None, Some(&value), []);
                if let Ok(produced) = connection.produce("t", partition, &batch.finish(), &options) {
                    // The first value stays, so that the loss of its record is noticed.
                    acknowledged
                        .lock()
                        .expect("no thread has failed")
                        .entry(produced.base_offset)
                        .or_insert(value);
                    kept = Some(connection);
                }
            }
        });
        Self { acknowledged }
    }

    fn acknowledged(&self) -> BTreeMap<Offset, Vec<u8>> {
        self.acknowledged.lock().expect("no thread has failed").clone()
    }

    fn makes_progress(&self, within: Duration) -> bool {
        let count = || self.acknowledged.lock().expect("no thread has failed").len();
        let before = count();
        poll(within, || (count() > before + 1).then_some(())).is_some()
    }

    /// Whether a new consumer of partition 0 gets every record from `start` on that is acknowledged so far.
    fn is_served(&self, cluster: &Cluster, start: Offset) -> bool {
        let acknowledged = self.acknowledged().split_off(&start);
        let nodes = cluster.brokers();
        let Some(mut connection) = (0..3).find_map(|at| leader(&nodes, at, 0)) else { return false };
        let mut fetched = BTreeMap::new();
        let mut next = start;
        while acknowledged.last_key_value().is_some_and(|(last, _)| next <= *last) {
            let options = FetchOptions { max_wait_ms: 0, ..FetchOptions::default() };
            let Some(found) =
                connection.fetch("t", 0, next, &options).ok().filter(|it| it.next_offset > next)
            else {
                return false;
            };
            next = found.next_offset;
            fetched.extend(found.records.into_iter().map(|it| (it.offset, it.value.unwrap_or_default())));
        }
        has_all(&fetched, &acknowledged)
    }
}

fn leader(nodes: &[SocketAddr], attempt: usize, partition: i32) -> Option<Connection> {
    let known = partitions(nodes[attempt % nodes.len()], "t")?;
    let index = usize::try_from(known.get(partition as usize)?.leader - 1).ok()?;
    Connection::connect(nodes.get(index)?, "accidents", Duration::from_secs(3)).ok()
}

fn has_all(found: &BTreeMap<Offset, Vec<u8>>, acknowledged: &BTreeMap<Offset, Vec<u8>>) -> bool {
    acknowledged.iter().all(|(offset, value)| found.get(offset) == Some(value))
}

/// The records in a replica's files. `None` if they change too fast to be read.
fn stored(dir: &Path) -> Option<BTreeMap<Offset, Vec<u8>>> {
    let mut found = BTreeMap::new();
    for path in segments(dir) {
        for batch in Batches::new(&fs::read(path).ok()?).map_while(Result::ok) {
            let record = batch.records().and_then(|mut records| records.next()?.ok());
            found.extend(record.and_then(|it| it.value).map(|value| (batch.base_offset(), value.to_vec())));
        }
    }
    Some(found)
}

fn has_exited(node: &Node) -> bool {
    let stat = node.pid().and_then(|pid| fs::read_to_string(format!("/proc/{pid}/stat")).ok());
    stat.is_none_or(|stat| stat.contains(") Z "))
}

/// `Some(false)` if the victim will not rejoin the ISR before an operator acts.
fn is_out(cluster: &Cluster, victim: i32) -> Option<bool> {
    (has_exited(&cluster[victim]) || status(cluster, victim).contains("t-0 is offline: its files"))
        .then_some(false)
}

fn status(cluster: &Cluster, victim: i32) -> String {
    // The callers poll, and each call starts a process.
    std::thread::sleep(Duration::from_millis(500));
    let (Ok(status) | Err(status)) =
        corelog(&format!("cluster status --bootstrap-server {}", cluster[victim % 3 + 1].address()));
    status
}

/// Whether the victim's log and `cluster status` both name the partition, or the node if it has exited.
fn is_named(cluster: &Cluster, victim: i32) -> bool {
    let log = fs::read_to_string(cluster[victim].log_file()).unwrap_or_default();
    let status = status(cluster, victim);
    let mut errors = log.lines().filter(|line| line.contains("level=error"));
    if has_exited(&cluster[victim]) {
        let data = cluster[victim].data().display().to_string();
        return log.lines().rev().take(5).any(|line| line.contains(&data))
            && status.contains(&format!("Broker {victim} is"));
    }
    errors.any(|line| line.contains("partition=t-0")) && status.contains("t-0 ")
}
