//! What a node runs on: a disk, connections and the clock; and the node itself while it runs.
//!
//! Starts it, ends it, and hands it what happens to it. Who its clients are, and when it is started again, is for those who
//! use this: a simulation by seed (`world`) or a script (`rig`).

use broker::Identity;

use crate::dice::Dice;
use crate::disk::{Crash, SimDisk};
use crate::net::Net;
use crate::node::{Cast, RunningNode};
use crate::queue::{Queue, Thing};
use crate::store::SimStore;

/// See the module's comment.
pub struct Stage {
    /// What is to happen, and the clock.
    pub queue: Queue,
    /// Connections.
    pub net: Net,
    /// The disk.
    pub disk: SimDisk,
    /// The remote store.
    pub store: SimStore,
    /// The node, if it runs.
    pub node: Option<RunningNode>,
    /// The number of the last start, from 1 on.
    pub run: u32,
    /// The run of the operating system.
    pub system_run: u32,
}

impl Stage {
    /// A disk without anything, and no node.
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

    /// Starts a node on what was read from the disk.
    pub fn start(&mut self, identity: Identity, cast: Cast, dice: Dice) -> &mut RunningNode {
        let mut node = RunningNode::new(self.run, identity, cast, self.disk.clone(), dice, &mut self.queue);
        node.remote.store = self.store.clone();
        self.node.insert(node)
    }

    /// Something happens to the node or to one of its connections.
    pub fn happens(&mut self, thing: Thing) {
        if let Some(node) = &mut self.node {
            node.happens(&mut self.queue, &mut self.net, thing);
        }
    }

    /// The run is over; the disk refuses whatever is still under way, and keeps what the crash leaves.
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
