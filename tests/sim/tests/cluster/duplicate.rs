//! A second process with the id of a running broker, on a machine and disks of its own.
//!
//! It must never be registered, and it must exit. It is the last of `Cluster::hosts` while it runs, and is
//! not audited. No other fault is injected meanwhile: once the real broker's session has expired, the id is
//! free, as in Kafka.

use protocol::Rng;
use sim::assemble::Shape;
use sim::disk::SimDisk;
use sim::queue::MS;

use crate::cluster::{Cluster, Host};
use crate::plan::{BROKER_PORT, Fault, FaultKind, Plan, Target, pick};

/// The duplicate exits after one broker session, which is longer than its registration timeout.
const SESSION_MS: u64 = 9_000;
const LIFETIME_MS_MAX: u64 = SESSION_MS + 5_000;

/// The state of a running duplicate.
#[derive(Clone, Copy)]
pub struct Duplicate {
    /// The machine of the real broker.
    original: usize,
    deadline: u64,
}

impl Plan {
    /// An initial fault that duplicates a broker, if any is eligible. Static voters are not: the quorum would
    /// mistake the duplicate's fetches for the voter's.
    pub fn duplicate_a_broker(&mut self, rng: &mut Rng) -> Vec<Fault> {
        let first = if self.nodes[0].dynamic { 0 } else { self.voters.len() as i32 };
        let ids: Vec<i32> = self.brokers.iter().copied().filter(|id| *id >= first).collect();
        if ids.is_empty() {
            return Vec::new();
        }
        self.keep_voters();
        for shape in &mut self.nodes {
            shape.props.push(("broker.session.timeout.ms", SESSION_MS.to_string()));
        }
        let target = Target::Node(pick(rng, &ids) as usize);
        vec![Fault { at_ms: rng.below(1_000), for_ms: LIFETIME_MS_MAX, target, kind: FaultKind::Duplicate }]
    }
}

impl Cluster {
    pub fn start_duplicate(&mut self, original: usize) {
        let mut shape: Shape = self.hosts[original].shape.clone();
        shape.props.extend([
            ("process.roles", "broker".to_owned()),
            ("listeners", format!("PLAIN://duplicate:{BROKER_PORT}")),
            ("initial.broker.registration.timeout.ms", "2000".to_owned()),
        ]);
        let host = Host::new(shape, SimDisk::new(self.rng.next_u64()), self.hosts[original].clock);
        self.hosts.push(host);
        self.duplicate = Some(Duplicate { original, deadline: self.queue.now() + LIFETIME_MS_MAX * MS });
        self.boot(self.hosts.len() - 1);
    }

    /// Checks the duplicate after each of its events, instead of the audit.
    pub fn check_duplicate(&mut self, Duplicate { original, deadline }: Duplicate) {
        let node = self.hosts.last_mut().and_then(|host| host.node.as_mut()).expect("it lives");
        let run = node.run;
        let id = node.identity.id;
        let fatal = node.fatal.clone();
        let registered = self.audit.image.brokers.get(&id).map(|broker| broker.incarnation);
        assert_ne!(registered, Some(node.identity.incarnation), "R11 a duplicate has taken the id {id}");
        for (core, effect) in node.outgoing.replace(Vec::new()).into_iter().flatten() {
            self.perform(run, core, effect);
        }
        let Some(why) = fatal else {
            return assert!(self.queue.now() < deadline, "R11 a duplicate of broker {id} does not exit");
        };
        assert!(why.contains("node.id"), "R11 a duplicate exits without naming the cause: {why}");
        self.audit.mark("a duplicate broker exits");
        self.hang_up_all(run);
        let host = self.hosts.pop().expect("it lives");
        host.disk.stop();
        host.node.expect("it lives").abandon();
        // The duplicate's machine is removed, so its incarnation is mapped to the real broker's machine,
        // where it also counts as ended.
        self.runs[run as usize - 1] = original;
        self.duplicate = None;
    }
}
