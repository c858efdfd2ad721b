//! Host names, and nodes whose addresses change.
//!
//! `node1` always resolves to machine 1, like a service name. A name that a node advertises after a move,
//! such as `node1-3`, resolves only while a process with that name runs. `node1-hidden` is never reachable,
//! like an internal address behind port forwarding.

use broker::messages::peer::{Address, DialError};
use protocol::Rng;

use crate::cluster::Cluster;
use crate::plan::{BROKER_PORT, CONTROLLER_PORT, Fault, FaultKind, Plan, Target, Work, host_of, pick};

/// The step of `Work::Administer` that adds and removes voters.
const CHANGES_VOTERS: u64 = 1 << 7;

impl Cluster {
    /// Resolves an address to a machine, or returns the connection error.
    pub fn resolve(&mut self, address: &Address) -> Result<usize, DialError> {
        let name = address.host.strip_prefix("node").map(|rest| rest.split_once('-').unwrap_or((rest, "")));
        let known = name.and_then(|(id, suffix)| Some((id.parse::<usize>().ok()?, suffix)));
        let (number, suffix) = known.unwrap_or_else(|| panic!("no node has advertised: {address:?}"));
        if address.port == BROKER_PORT && self.wires.are_proxies_down {
            return Err(DialError::Refused);
        }
        let listeners = self.hosts[number].node.iter().flat_map(|node| &node.identity.listeners);
        let is_current =
            listeners.filter_map(|it| it.advertised.as_ref()).any(|(host, _)| *host == address.host);
        if suffix.is_empty() || (is_current && suffix != "hidden") {
            return Ok(number);
        }
        Err(pick(&mut self.rng, &[DialError::Refused, DialError::Unreachable]))
    }

    /// Makes the node advertise a new host name from its next start. A static quorum's controller may
    /// advertise an unreachable name.
    pub fn move_node(&mut self, number: usize, is_hidden: bool) {
        let shape = &mut self.hosts[number].shape;
        let node = shape.config().node;
        let own = host_of(number as i32);
        let name = format!("{own}-{}", shape.props.len());
        let controller = if is_hidden && !shape.dynamic { format!("{own}-hidden") } else { name.clone() };
        let broker = node.is_broker.then(|| format!("PLAIN://{name}:{BROKER_PORT}"));
        let controller = node.is_controller.then(|| format!("CONTROLLER://{controller}:{CONTROLLER_PORT}"));
        let listeners: Vec<String> = broker.into_iter().chain(controller).collect();
        shape.props.push(("advertised.listeners", listeners.join(",")));
        self.audit.mark("a node changes its address");
    }
}

impl Plan {
    /// One node moves several times, amid the other faults. A dynamic quorum cannot elect a leader whose
    /// majority needs a voter at an address that is not in the log yet, so the other voters keep their
    /// addresses.
    pub fn add_moves(&mut self, rng: &mut Rng) {
        self.keep_voters();
        let target = Target::Node(rng.below(self.nodes.len() as u64) as usize);
        for _ in 0..2 + rng.below(3) {
            let at_ms = rng.below(self.length_ms);
            let kind = FaultKind::NewAddress { is_hidden: rng.one_in(2) };
            self.faults.push(Fault { at_ms, for_ms: 0, target, kind });
            self.faults.push(Fault {
                at_ms: at_ms + 1,
                for_ms: rng.below(3_000),
                target,
                kind: FaultKind::Stop,
            });
        }
        self.faults.sort_by_key(|fault| fault.at_ms);
    }

    /// Prevents clients from adding or removing voters.
    pub fn keep_voters(&mut self) {
        for work in &mut self.clients {
            if let Work::Administer(kinds) = work {
                *kinds &= !CHANGES_VOTERS;
            }
        }
    }
}
