//! A simulated machine: its disk, connections and clock, and the running node.
//!
//! It starts and stops the node and delivers its events. The caller, `world` or `rig`, provides the clients
//! and decides on restarts.

use broker::Identity;

use crate::dice::Dice;
use crate::disk::{Crash, SimDisk};
use crate::net::Net;
use crate::node::{Cast, RunningNode};
use crate::queue::{Queue, SimEvent};
use crate::store::SimStore;

pub struct Stage {
    /// Scheduled events and the clock.
    pub queue: Queue,
    pub net: Net,
    pub disk: SimDisk,
    /// The remote store.
    pub store: SimStore,
    /// The node, if it runs.
    pub node: Option<RunningNode>,
    /// The latest incarnation, counted from 1.
    pub run: u32,
    /// The boot count of the operating system.
    pub system_run: u32,
}

impl Stage {
    /// Creates a machine without a running node.
    #[must_use]
    pub fn new(disk: SimDisk, net: Net) -> Self {
        Self {
            queue: Queue::default(),
            net,
            disk,
            store: SimStore::default(),
            node: None,
            run: 0,
            system_run: 1,
        }
    }

    /// Starts a node with the identity that was read from its log dirs.
    pub fn start(&mut self, identity: Identity, cast: Cast, dice: Dice) -> &mut RunningNode {
        let mut node = RunningNode::new(self.run, identity, cast, self.disk.clone(), dice, &mut self.queue);
        node.remote.store = self.store.clone();
        self.node.insert(node)
    }

    /// Handles an event of the node or of one of its connections.
    pub fn happens(&mut self, thing: SimEvent) {
        if let Some(node) = &mut self.node {
            node.happens(&mut self.queue, &mut self.net, thing);
        }
    }

    /// Ends the run. The disk rejects operations in flight and applies the crash.
    pub fn end(&mut self, crash: Crash) {
        self.disk.stop();
        if let Some(node) = self.node.take() {
            node.abandon();
        }
        self.disk.crash(crash);
        self.system_run += u32::from(crash == Crash::Machine);
        self.net.node_gone(&mut self.queue, self.run);
    }
}
