//! The last phase of some runs: log dirs fill up and stay full, while producers write to every partition.
//!
//! L6: a partition with `min.insync.replicas` healthy replicas becomes writable. A partition with fewer is
//! led by a healthy replica, and a partition with none keeps a leader. The phase begins when every other
//! fault is over and all replicas are in sync, so nothing else can be the cause of a violation. Afterwards
//! the disks have space again, and L1 demands that all replicas rejoin.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use broker::messages::ids::PartitionKey;
use protocol::BrokerId;
use sim::queue::MS;
use storage::Disk;

use crate::audit::replica_on;
use crate::clients::{KEPT, MIN_ISR, TRIMMED, partitions_of};
use crate::cluster::Cluster;
use crate::plan::{Work, pick};
use crate::simulation::Simulation;

/// The time within which a partition must accept writes again. It is below the largest
/// `replica.lag.time.max.ms`, so a leader that waits for a follower with a full disk to time out of the ISR
/// fails the check.
const WRITABLE_MS_MAX: u64 = 25_000;
const STEP_MS: u64 = 250;
/// The minimum time for which the disks stay full.
const FULL_MS_MIN: u64 = 3_000;

impl Simulation {
    /// Runs the full-disk phase once the cluster has converged.
    pub fn outlive_full_disks(&mut self) {
        let (now, faults_end) = {
            let cluster = &self.world.borrow().cluster;
            (cluster.queue.now(), cluster.faults_end)
        };
        self.pass(faults_end.saturating_sub(now).div_ceil(MS));
        self.settle();
        if !self.world.borrow_mut().cluster.fill_log_dirs() {
            return;
        }
        let all = [KEPT, TRIMMED]
            .into_iter()
            .flat_map(|topic| (0..partitions_of(topic)).map(move |it| (topic, it)));
        let unwritten = Rc::new(RefCell::new(all.clone().collect::<BTreeSet<_>>()));
        for (topic, partition) in all {
            let unwritten = Rc::clone(&unwritten);
            self.add(async move |mut client| {
                client.produce_once(topic, partition).await;
                unwritten.borrow_mut().remove(&(topic, partition));
            });
        }
        // Transactions write to both internal topics.
        let now = self.world.borrow().cluster.queue.now();
        self.world.borrow_mut().ends_at = now + FULL_MS_MIN * MS;
        self.add(|client| client.work(Work::Transact(0)));
        self.pass(FULL_MS_MIN);
        for waited_ms in (FULL_MS_MIN..).step_by(STEP_MS as usize) {
            let stuck = {
                let cluster = &self.world.borrow().cluster;
                unwritten.borrow().iter().find_map(|(topic, partition)| cluster.stuck(topic, *partition))
            };
            let Some(stuck) = stuck else { break };
            assert!(waited_ms < WRITABLE_MS_MAX, "{stuck}");
            self.pass(STEP_MS);
        }
        let mut world = self.world.borrow_mut();
        world.cluster.audit.mark("disks stay full");
        world.cluster.audit.log(format_args!("FULL disks have space again"));
        world.cluster.hosts.iter().for_each(|host| host.disk.set_full(None));
        drop(world);
        self.settle();
    }
}

impl Cluster {
    /// Fills one log dir on some brokers, never that of the metadata log. Returns whether any was filled.
    fn fill_log_dirs(&mut self) -> bool {
        let mut brokers = self.plan.brokers.clone();
        brokers.sort_by_cached_key(|_| self.rng.next_u64());
        let count = pick(&mut self.rng, &[1, 1, 2, brokers.len()]);
        let mut filled_count = 0;
        for id in brokers {
            let host = &self.hosts[id as usize];
            let mut dirs = host.shape.log_dirs();
            dirs.retain(|dir| *dir != host.shape.metadata_dir());
            if filled_count < count && !dirs.is_empty() {
                let dir = dirs.swap_remove(self.rng.below(dirs.len() as u64) as usize);
                self.audit.log(format_args!("FULL for good: node {id}, {}", dir.display()));
                host.disk.set_full(Some(dir));
                filled_count += 1;
            }
        }
        filled_count > 0
    }

    /// The violation of L6, if any, by a partition whose producer is still retrying.
    fn stuck(&self, name: &str, index: i32) -> Option<String> {
        let mut partitions = self.audit.image.partitions();
        let (topic, partition, state) =
            partitions.find(|(topic, it, _)| &*topic.name == name && it.0 == index)?;
        let is_healthy = |id: &BrokerId| {
            let host = &self.hosts[id.0 as usize];
            let replica = replica_on(host, PartitionKey { topic: topic.id, partition });
            replica.is_some_and(|it| host.disk.space(it.log.dir()).is_ok_and(|room| room.free_bytes > 0))
        };
        let healthy: Vec<BrokerId> = state.replicas.iter().copied().filter(is_healthy).collect();
        let what = match healthy.len() {
            MIN_ISR.. => "a partition with healthy replicas is not writable",
            1.. if !healthy.contains(&state.leader) => "a full replica leads beside a healthy one",
            0 if !state.has_leader() => "the last replica has given up",
            _ => return None,
        };
        Some(format!("L6 {what}: {name}-{index}, healthy {healthy:?}, {state:?}"))
    }
}
