//! From committed records to the images that this core and the shards go by.
//!
//! Invariant: the first image that shards get is no older than this run. An older one could make them lead what has moved
//! on, or set partitions aside that it does not know yet. The proof is this run's own registration in it; a node that is
//! the whole cluster needs none.

use std::sync::Arc;

use metadata::cluster::Broker;
use metadata::controller;
use metadata::delta::Delta;
use metadata::image::Image;
use protocol::{Now, Offset};

use super::{Quorum, recovery};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::CoreId;
use crate::messages::mesh::{Mesh, MetadataUpdate};
use crate::node::Identity;
use crate::node::edge::configure_edge;

impl Quorum {
    /// Applies what is committed, tells the shards, then lets answers go.
    pub(super) fn committed(&mut self, now: Now, end: Offset, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        running.log.on_high_watermark(end.min(running.log.end()));
        let mut bytes = 0;
        while let Some(batch) = running.unapplied.pop_front_if(|batch| batch.end <= end) {
            bytes += batch.bytes.len() as u64;
            if let Err(why) = recovery::apply(&mut running.replay, &batch.bytes, &mut running.last_timestamp)
            {
                effects.push(Effect::Fatal(why.into()));
                return;
            }
        }
        running.replay.set_kraft_version(running.raft.voters_at(end).0);
        running.is_snapshot_due |= running.policy.note_committed(now, bytes) && !running.snapshotting;
        if let Some((image, delta)) = running.replay.publish() {
            let offset = image.provenance.last;
            self.publish(now, MetadataUpdate { image: Arc::new(image), delta, offset }, effects);
        }
        let Some(running) = &mut self.running else { return };
        running.control(now, controller::Event::Committed { end }, &mut self.controller_effects);
        if running.is_snapshot_due {
            self.snapshot(now, end, effects);
        }
        self.maybe_register(now, effects);
    }

    fn publish(&mut self, now: Now, mut published: MetadataUpdate, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        let (identity, image) = (&self.identity, &published.image);
        let (layers, is_first) = (Arc::clone(&self.node.layers), self.node.metadata_offset == Offset::NONE);
        self.node.publish(&published);
        if identity.raft.controller {
            self.node.metrics.faults.elected(&published.delta);
            self.probes.publish(now.mono, identity, &published.delta);
        }
        if !identity.config.node.is_broker {
            configure_edge(&layers, &self.node, &published.delta, effects);
            let is_registered = self.registration.is_in(identity, image)
                || !image.metadata_version().has_controller_registration();
            if !running.is_current && is_registered && **image != Image::empty() {
                running.is_current = true;
                effects.push(Effect::Ready);
            }
            return;
        }
        let own = published.delta.brokers.iter().find(|change| change.key == identity.id);
        if running.is_current
            && own.is_some_and(|change| {
                is_replaced(identity, change.before.as_deref(), change.after.as_deref())
            })
        {
            let why = "another broker has registered with this node.id and different log dirs";
            return effects.push(Effect::Fatal(why.into()));
        }
        if !running.is_current {
            let is_alone = running.raft.voters().is_only(identity.raft.key())
                && image.brokers.values().all(|broker| broker.id == identity.id);
            let own = image.brokers.get(&identity.id);
            if !is_alone && own.is_none_or(|broker| broker.incarnation != identity.incarnation) {
                return;
            }
            running.is_current = true;
            if !is_first {
                published.delta = Delta::between(&Image::empty(), image);
            }
        }
        let published = Arc::new(published);
        for to in (0..identity.shards).map(CoreId) {
            effects.push(Effect::Mesh { to, message: Mesh::MetadataPublished(Arc::clone(&published)) });
        }
    }
}

/// Whether another process has just registered under this broker's id. What the image says of that id is not about these logs then.
fn is_replaced(identity: &Identity, before: Option<&Broker>, after: Option<&Broker>) -> bool {
    after.is_some_and(|after| {
        after.incarnation != identity.incarnation
            && before.is_none_or(|before| before.incarnation != after.incarnation)
            && !identity.dirs.iter().any(|dir| after.log_dirs.contains(&dir.id))
    })
}
