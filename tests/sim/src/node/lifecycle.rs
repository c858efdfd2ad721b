//! The quorum's core of a node whose controller is played by a test: only the broker lifecycle runs on it.

use std::sync::Arc;

use broker::broker_lifecycle::Lifecycle;
use broker::messages::mesh::Mesh;
use broker::{Effects, Event, Identity, Machine, Node};
use protocol::{Mono, Now, Rng};

pub(super) struct LifecycleHost {
    node: Node,
    lifecycle: Lifecycle,
    /// The events for the test, among them the lifecycle's own requests.
    pub unhandled: Vec<Event>,
}

impl LifecycleHost {
    pub fn new(identity: &Arc<Identity>, rng: Rng) -> Self {
        Self {
            node: Node::new(identity.quorum(), Arc::clone(identity), rng),
            lifecycle: Lifecycle::new(Arc::clone(identity)),
            unhandled: Vec::new(),
        }
    }
}

impl Machine for LifecycleHost {
    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        match event {
            event if Lifecycle::owns(&event) => self.lifecycle.handle(now, &mut self.node, event, effects),
            Event::Mesh { message: Mesh::MetadataPublished(published), .. } => {
                let layers = Arc::clone(&self.node.layers);
                self.node.publish(&published);
                self.lifecycle.on_metadata(now, &layers, &self.node, &published.delta, effects);
            }
            event => self.unhandled.push(event),
        }
    }

    fn tick(&mut self, _: Now, _: &mut Effects) {}

    fn finish(&mut self, now: Now, effects: &mut Effects) {
        self.lifecycle.finish(now, &mut self.node, effects);
    }

    fn deadline(&self) -> Mono {
        self.lifecycle.deadline()
    }
}
