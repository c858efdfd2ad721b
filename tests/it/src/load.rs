//! An idempotent producer with `acks=all` for each partition of the topic `t`, which follows its leader as
//! Kafka's clients do.

use crate::cluster::{Cluster, connect, eventually, partitions};
use crate::ledger::Ledger;
use client::Connection;
use protocol::ErrorCode;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

/// Errors that a client retries transparently.
const RETRIABLE: [ErrorCode; 5] = [
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::NotEnoughReplicas,
    ErrorCode::NotEnoughReplicasAfterAppend,
    ErrorCode::RequestTimedOut,
    ErrorCode::UnknownTopicOrPartition,
];

/// Each producer's count of acknowledged rounds. A producer stops when its counter is dropped.
pub struct Load(Vec<(Arc<AtomicU64>, JoinHandle<Ledger>)>);

impl Load {
    /// Creates the topic, with three replicas.
    pub fn start(cluster: &Cluster, count: i32) -> Self {
        Self::paced(cluster, count, Duration::from_millis(10))
    }

    /// As `start`, with this pause after each round of about 50 records.
    pub fn paced(cluster: &Cluster, count: i32, pause: Duration) -> Self {
        cluster.create("t", count, 3);
        let producer = |partition| {
            let ledger = Ledger::open(cluster.brokers()[0], "t", partition, -1, true, 11);
            let nodes: Vec<SocketAddr> = cluster.ids().map(|id| cluster[id].address()).collect();
            let rounds = Arc::new(AtomicU64::new(0));
            (Arc::clone(&rounds), std::thread::spawn(move || produce(ledger, &nodes, &rounds, pause)))
        };
        let load = Self((0..count).map(producer).collect());
        load.wait_for_progress();
        load
    }

    /// Waits until every partition has acknowledged a batch sent after this call.
    pub fn wait_for_progress(&self) {
        let rounds = || self.0.iter().map(|(rounds, _)| rounds.load(Ordering::Relaxed));
        let before: Vec<u64> = rounds().collect();
        eventually("all partitions take records", || {
            assert!(self.0.iter().all(|(_, thread)| !thread.is_finished()), "a producer has failed");
            rounds().zip(&before).all(|(now, before)| now >= before + 2).then_some(())
        });
    }

    /// Stops the load. Checks that every record is stored once, in order and at its acknowledged offset.
    pub fn check_records(self, cluster: &Cluster) {
        let threads: Vec<_> = self.0.into_iter().map(|(_, thread)| thread).collect();
        for thread in threads {
            let mut ledger = thread.join().expect("no producer has failed");
            let all = cluster.wait_for("t", "all are in sync", |partition| partition.isr.len() == 3);
            ledger.check(cluster[all[ledger.partition as usize].leader].address(), true);
        }
    }

    /// As `check_records`, and checks that all replicas are identical.
    pub fn check(self, cluster: &Cluster) {
        self.check_records(cluster);
        wait_until_replicas_are_equal(cluster);
    }
}

/// Waits until all replicas of each partition of `t` are in sync, and have the same bytes.
pub fn wait_until_replicas_are_equal(cluster: &Cluster) {
    let all = cluster.wait_for("t", "all are in sync", |it| it.isr.len() == it.replicas.len());
    for (index, partition) in all.iter().enumerate() {
        let log = |id: i32| segments(&cluster[id].data().join(format!("t-{index}")));
        eventually("all replicas are the same", || {
            partition.replicas.iter().all(|id| log(*id) == log(partition.leader)).then_some(())
        });
    }
}

/// Concatenates the segments, since replicas roll at different offsets.
fn segments(dir: &Path) -> Vec<u8> {
    let mut files: Vec<_> =
        dir.read_dir().expect("it has a replica").flatten().map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|suffix| suffix == "log"));
    files.sort();
    files.iter().map(|file| std::fs::read(file).expect("it is there")).collect::<Vec<_>>().concat()
}

fn produce(mut ledger: Ledger, nodes: &[SocketAddr], rounds: &Arc<AtomicU64>, pause: Duration) -> Ledger {
    let mut kept: Option<Connection> = None;
    let mut requested: usize = 0;
    while Arc::strong_count(rounds) > 1 {
        eventually("a round is acknowledged", || {
            let mut connection = kept.take().or_else(|| {
                let known = partitions(nodes[requested % nodes.len()], "t");
                requested += 1;
                connect(nodes[usize::try_from(known?[ledger.partition as usize].leader - 1).ok()?])
            })?;
            if let Err(error) = ledger.write_round(&mut connection) {
                assert!(
                    error.code().is_none_or(|code| RETRIABLE.map(ErrorCode::code).contains(&code)),
                    "{error}"
                );
                return None;
            }
            kept = Some(connection);
            Some(())
        });
        rounds.fetch_add(1, Ordering::Relaxed);
        std::thread::sleep(pause);
    }
    ledger
}
