//! Injects the plan's faults within the limits of Kafka's durability guarantee, and heals them.
//!
//! The guarantee (KIP-966): with `min.insync.replicas=2` one replica may lose unsynced records, as long as
//! another is known to have lost nothing. So while one broker may have lost records no other is killed, and
//! vice versa. If every write is synced, a power loss loses nothing. Other faults may hit any number of nodes
//! at any time.

use sim::disk::{Crash, SimDisk};
use sim::faults::Reason;
use sim::node::files::Hold;
use sim::queue::MS;

use crate::cluster::{Cluster, Health, Step};
use crate::plan::{Fault, FaultKind, Target, below_any, pick};
use crate::wires::{Obstacle, Way};

/// The largest wall clock skew. Kafka rejects records that are an hour ahead.
const AHEAD_MS_MAX: i64 = 1_500_000;

impl Cluster {
    pub fn fault(&mut self, fault: Fault) {
        for (number, host) in self.hosts.iter_mut().enumerate() {
            if host.doom.is_none() && self.audit.is_in_sync(number, host) {
                // A shutdown on a full disk may be unclean.
                host.health = if host.disk.has_full_dir() { Health::Killed } else { Health::Whole };
            }
        }
        let one = |number: Option<usize>| number.map_or(0..1, |number| number..number + 1);
        let targets = match fault.target {
            Target::Node(number) => one(Some(number)),
            Target::Controller => one(self.audit.controller()),
            Target::Leader(place) => one(self.audit.leader(place)),
            Target::LeaderOf(topic) => one(self.audit.leader_of(topic)),
            Target::Next(cue) => return self.armed.push((cue, fault)),
            Target::All => 0..self.hosts.len(),
        };
        let mut has_met = false;
        for number in targets {
            if self.hosts[number].node.is_some() {
                let milder = [fault.kind, FaultKind::Crash(Crash::Process, 0), FaultKind::Freeze(None)];
                let kind = milder.into_iter().find(|kind| self.admits(number, *kind));
                self.inject_fault(number, kind.expect("any node may freeze"), fault.for_ms);
                has_met = true;
            }
        }
        self.faults_count += u64::from(has_met);
    }

    /// Fires the faults whose triggers were just reached.
    pub fn take_cues(&mut self) {
        self.audit.cues.dedup();
        while let Some((cue, number)) = self.audit.cues.pop() {
            if let Some(place) = self.armed.iter().position(|(awaited, _)| *awaited == cue) {
                let fault = Fault { target: Target::Node(number), ..self.armed.remove(place).1 };
                let delay = below_any(&mut self.rng, &[1, self.net.latency_max, 5 * MS, 50 * MS, 400 * MS]);
                self.after(delay, Step::Fault(fault));
            }
        }
    }

    /// Whether the guarantee survives this fault. If so, records the node's possible loss.
    fn admits(&mut self, number: usize, kind: FaultKind) -> bool {
        let is_broker = |number: usize| self.plan.brokers.contains(&(number as i32));
        let host = &self.hosts[number];
        let cost = match kind {
            FaultKind::Wipe if number < self.plan.voters.len() => return false,
            FaultKind::Wipe | FaultKind::BrokenDisk(..) => Health::Lossy,
            FaultKind::Crash(Crash::Machine, _) if !self.plan.is_synced => Health::Lossy,
            FaultKind::Stop if host.node.as_ref().is_some_and(|node| node.ready && node.logs_open) => {
                Health::Whole
            }
            FaultKind::Crash(..) | FaultKind::Stop | FaultKind::FullDisk => Health::Killed,
            _ => Health::Whole,
        };
        let others = (0..self.hosts.len()).filter(|other| *other != number && is_broker(*other));
        let worst = others.map(|other| self.hosts[other].health).max().unwrap_or(Health::Killed);
        if is_broker(number) && cost.max(worst) == Health::Lossy && cost.min(worst) > Health::Whole {
            return false;
        }
        self.hosts[number].health = host.health.max(cost);
        true
    }

    fn inject_fault(&mut self, number: usize, fault: FaultKind, ms: u64) {
        self.audit.log(format_args!("FAULT node {number} for {ms} ms: {fault:?}"));
        let until = self.queue.now() + ms * MS;
        self.faults_end = self.faults_end.max(until);
        let host = &mut self.hosts[number];
        let node = host.node.as_mut().expect("it was looked at");
        let run = node.run;
        let mut dirs = host.shape.log_dirs();
        dirs.push(host.shape.metadata_dir());
        let dir = dirs.swap_remove(self.rng.below(dirs.len() as u64) as usize);
        match fault {
            FaultKind::Crash(crash, count) => {
                host.doom = Some((crash, ms));
                host.disk.stop_after(count);
                self.after(count * 200 * MS, Step::Kill(run));
            }
            FaultKind::Stop if host.is_stopping => {}
            FaultKind::Stop => {
                host.doom.get_or_insert((Crash::Process, ms));
                host.is_stopping = true;
                node.stop(&mut self.queue);
            }
            FaultKind::Wipe => {
                host.doom = Some((Crash::Machine, ms));
                self.crash(number);
                self.audit.note_wipe(number, &self.hosts[number]);
                self.hosts[number].disk = SimDisk::new(self.rng.next_u64());
                self.audit.mark("a broker with empty disks");
            }
            FaultKind::Freeze(Some(core)) => node.freeze(core % (node.shards() + 1), until),
            FaultKind::Freeze(None) => (0..=node.shards()).for_each(|core| node.freeze(core, until)),
            FaultKind::Partition(reach) => {
                self.wires.obstacles.push((until, Obstacle::Partition(number, reach)))
            }
            FaultKind::Loss => self.wires.obstacles.push((until, Obstacle::Loss(number))),
            FaultKind::Stall => {
                for conn in self.some_connections(number) {
                    let way = pick(&mut self.rng, &[Way::Up, Way::Down]);
                    self.wires.obstacles.push((until, Obstacle::Stall(conn, way)));
                }
            }
            FaultKind::Late(key) => self.wires.obstacles.push((until, Obstacle::Late(number, key))),
            FaultKind::Reset => {
                for conn in self.some_connections(number) {
                    self.reset(conn);
                }
            }
            FaultKind::Jump(by_ms) => {
                host.clock.ahead_ms = (host.clock.ahead_ms + by_ms).clamp(-AHEAD_MS_MAX, AHEAD_MS_MAX);
                node.clock = host.clock;
            }
            FaultKind::Duplicate => self.start_duplicate(number),
            FaultKind::NewAddress { is_hidden } => self.move_node(number, is_hidden),
            FaultKind::SlowDisk => {
                node.hold = Hold { appends: self.rng.one_in(2), syncs: true, ..Hold::default() };
                self.after(ms * MS, Step::RepairDisk(number));
            }
            FaultKind::HungDisk(hang) => node.delays.disk = Some(hang.of(&host.shape, until)),
            FaultKind::FullDisk => {
                host.disk.set_full(Some(dir));
                self.after(ms * MS, Step::RepairDisk(number));
            }
            FaultKind::BrokenDisk(kind, count) => {
                host.doom.get_or_insert((Crash::Process, 100));
                host.disk.fail(kind, dir, count, Reason::Broken);
                self.after((1_000 + ms) * MS, Step::Kill(run));
            }
        }
    }

    fn some_connections(&mut self, host: usize) -> Vec<usize> {
        let mut open = self.net.open_ones();
        open.retain(|conn| self.ends_of(*conn).contains(&host) && self.rng.one_in(2));
        open
    }

    pub fn repair_disk(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        host.disk.set_full(None);
        if let Some(node) = &mut host.node {
            node.hold = Hold::default();
            node.release(&mut self.queue);
        }
    }

    /// Heals the network and corrects the clocks, only forward since transaction timeouts depend on them.
    /// Other faults expire by themselves.
    pub fn heal(&mut self) {
        self.audit.log(format_args!("FAULTS are over"));
        self.wires.obstacles.clear();
        for host in &mut self.hosts {
            if self.plan.faults.iter().any(|fault| matches!(fault.kind, FaultKind::Jump(_))) {
                host.clock.ahead_ms = AHEAD_MS_MAX;
            }
            host.node.iter_mut().for_each(|node| node.clock = host.clock);
        }
    }
}
