//! Applies committed records and publishes the images to this core and the shards.
//!
//! Invariant: the shards' first image is no older than this run. An older one could make them lead partitions
//! that have a new leader, or treat new partitions as strays. An image is current if it has this run's
//! registration; a single-node cluster needs no such proof.

use std::sync::Arc;

use metadata::cluster::Broker;
use metadata::controller;
use metadata::delta::Delta;
use metadata::image::Image;
use protocol::{Mono, Now, Offset};
use raft::RoleName;

use super::{Quorum, recovery};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::CoreId;
use crate::messages::mesh::{Mesh, MetadataUpdate};
use crate::node::Identity;
use crate::node::reconfigure::reconfigure_io;

/// Whether the shards get the images.
pub(super) enum Feed {
    /// No image is known to be current yet.
    Waiting,
    /// See `markers`. `retry_at` is set while no job is in flight.
    RemovingMarkers {
        retry_at: Option<Mono>,
    },
    Live,
    /// The shards have this image, in which the broker is fenced; see `stall`.
    SteppedDown(Arc<Image>),
}

impl Feed {
    pub(super) fn has_started(&self) -> bool {
        matches!(self, Self::Live | Self::SteppedDown(_))
    }

    pub(super) fn retry_at(&self) -> Option<Mono> {
        if let Self::RemovingMarkers { retry_at } = self { *retry_at } else { None }
    }
}

impl Quorum {
    /// Whether the image has all that the leader has reported as committed.
    pub(super) fn is_caught_up(&self) -> bool {
        self.running.as_ref().is_some_and(|running| {
            let end = self.node.metadata_offset.plus(1);
            running.raft.role() == RoleName::Leader
                || running.leader_high_watermark.is_some_and(|hw| hw <= end)
        })
    }

    /// Applies the committed batches, publishes the image, and then releases the controller's responses.
    pub(super) fn committed(&mut self, now: Now, end: Offset, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        running.log.on_high_watermark(end.min(running.log.end()));
        self.stall.on_progress();
        let mut bytes = 0;
        while let Some(batch) = running.unapplied.pop_front_if(|batch| batch.end <= end) {
            bytes += batch.bytes.len() as u64;
            if let Some(at) = batch.proposed_at {
                self.counts.commits += 1;
                let time_us = now.mono.since(at).as_micros() as u64;
                self.counts.commit_time_us += time_us;
                self.node.metrics.commit_times_us.record(time_us);
            }
            if let Err(why) = recovery::apply(&mut running.replay, &batch.bytes, &mut running.last_timestamp)
            {
                effects.push(Effect::Fatal(why.into()));
                return;
            }
        }
        running.replay.set_kraft_version(running.raft.voters_at(end).0);
        running.snapshots.on_committed(now, bytes);
        if let Some((image, delta)) = running.replay.publish() {
            self.publish_from_log(now, image, delta, effects);
        }
        if let Some(why) = self.feature_error(end) {
            return effects.push(Effect::Fatal(why.into()));
        }
        let Some(running) = &mut self.running else { return };
        // This run's own registration proves that the image has caught up with the high watermark of its
        // start.
        self.node.are_acls_loaded = self.node.are_acls_loaded
            || self.registration.is_in(&self.identity, &self.node.image)
            || (running.is_current && running.raft.high_watermark().is_some_and(|known| known <= end));
        let has_credentials = self.node.image.metadata_version().has_scram();
        // If the log's tail was truncated, the high watermark may stay below its old end long after the image
        // has caught up.
        let has_caught_up = self.node.are_acls_loaded;
        self.node
            .authentication
            .uncommitted
            .take_if(|log| has_credentials && (has_caught_up || log.end <= end));
        running.control(now, controller::Event::Committed { end }, &mut self.controller_effects);
        if running.snapshots.is_due() {
            self.snapshot(now, end, effects);
        }
        self.maybe_register(now, effects);
    }

    /// Why no controller will accept this broker's registration. Only the latest levels count, since one may
    /// have been lowered again. A node that is only a controller goes on, so that it can lower the level.
    fn feature_error(&self, end: Offset) -> Option<String> {
        let running = self.running.as_ref()?;
        let config = &self.identity.config;
        let features = &running.replay.image().features;
        let (name, level) = features.unsupported(config.fixed.unstable_feature_versions_enable)?;
        let is_latest = self.is_caught_up() && running.raft.high_watermark().is_some_and(|it| it <= end);
        (config.node.is_broker && is_latest).then(|| {
            let what = metadata::features::unsupported_text(name, level);
            format!("the cluster's {what}. Lower it with the release that has raised it")
        })
    }

    pub(super) fn publish(&mut self, now: Now, published: MetadataUpdate, effects: &mut Effects) {
        if self.running.is_none() {
            return;
        }
        let layers = Arc::clone(&self.node.layers);
        self.node.publish(&published);
        let is_current = self.is_current(&published.image);
        if is_current && let Some(why) = self.dynamic_config_error() {
            return effects.push(Effect::Fatal(why.into()));
        }
        let Some(running) = &mut self.running else { return };
        let identity = &self.identity;
        let image = &published.image;
        if identity.raft.controller {
            self.node.metrics.faults.elected(&published.delta);
            self.probes.publish(now.mono, identity, &published.delta);
        }
        if !identity.config.node.is_broker {
            reconfigure_io(&layers, &self.node, &published.delta, effects);
            if is_current && !running.is_current {
                running.is_current = true;
                effects.push(Effect::Ready);
            }
            return;
        }
        if let Some(lifecycle) = &mut self.lifecycle {
            lifecycle.on_metadata(now, &layers, &self.node, &published.delta, effects);
        }
        let own = image.brokers.get(&identity.id);
        let change = published.delta.brokers.iter().find(|change| change.key == identity.id);
        if running.is_current
            && change.is_some_and(|change| {
                is_replaced(identity, change.before.as_deref(), change.after.as_deref())
            })
        {
            let why = "another broker has registered with this node.id and different log dirs";
            return effects.push(Effect::Fatal(why.into()));
        }
        let is_registered = own.is_some_and(|broker| broker.incarnation == identity.incarnation);
        // A delayed registration of an earlier run has these log dirs too, but is never unfenced.
        if running.was_registered && !is_registered && own.is_some_and(|broker| !broker.fenced) {
            let why = "another broker with this node.id, on a copy of these log directories, has taken the place of this one";
            return effects.push(Effect::Fatal(why.into()));
        }
        running.was_registered |= is_registered;
        match self.feed {
            Feed::Waiting => {
                if is_current {
                    running.is_current = true;
                    self.remove_markers(effects);
                }
            }
            Feed::Live => self.send_to_shards(published, effects),
            Feed::RemovingMarkers { .. } | Feed::SteppedDown(_) => {}
        }
    }

    /// Whether `image` is no older than this run.
    fn is_current(&mut self, image: &Image) -> bool {
        let (Some(running), identity) = (&self.running, &self.identity) else { return false };
        if running.is_current {
            return true;
        }
        if !identity.config.node.is_broker {
            let is_registered = self.registration.is_in(identity, image)
                || !image.metadata_version().has_controller_registration();
            return is_registered && *image != Image::empty();
        }
        let is_alone = running.raft.voters().is_only(identity.raft.key())
            && image.brokers.values().all(|broker| broker.id == identity.id);
        is_alone || image.brokers.get(&identity.id).is_some_and(|own| own.incarnation == identity.incarnation)
    }

    /// Gives the shards their first image.
    pub(super) fn start_feed(&mut self, effects: &mut Effects) {
        // The watchdog logs in to other brokers as the shards do. This core's first image may be older.
        self.node.configure_authentication();
        self.replace_image(&Image::empty(), Arc::clone(&self.node.image), effects);
        self.feed = Feed::Live;
    }

    /// Sends `image` to the shards, whose current image is `shown`.
    pub(super) fn replace_image(&mut self, shown: &Image, image: Arc<Image>, effects: &mut Effects) {
        let delta = Delta::between(shown, &image);
        let offset = image.provenance.last;
        self.send_to_shards(MetadataUpdate { image, delta, offset }, effects);
    }

    fn send_to_shards(&mut self, update: MetadataUpdate, effects: &mut Effects) {
        // The process takes a moment to exit.
        if self.dynamic_config_error().is_some() {
            return;
        }
        self.placement.place(&self.identity.shared.owners, &update.delta);
        // A NoOp record only advances the offset, which shard 0 reports in ApiVersions. The other shards
        // are not woken for it.
        let is_no_op = update.delta.is_empty();
        let update = Arc::new(update.narrow(self.identity.id));
        self.retained.push(&update);
        let mut count = 1;
        let is_first = !matches!(self.feed, Feed::Live);
        if is_first || !is_no_op {
            crate::node::newest::offer(&self.identity.shared.metadata, &update);
            count = self.identity.shards;
        }
        // The channel of a stuck shard would grow without a bound. It is woken when it runs again.
        for to in (0..count).map(CoreId).filter(|to| is_first || !self.node.is_stuck(*to)) {
            effects.push(Effect::Mesh { to, message: Mesh::MetadataPublished(Arc::clone(&update)) });
        }
    }
}

/// Whether another process has just registered with this broker's id. The image's replicas for that id then
/// do not describe these logs.
fn is_replaced(identity: &Identity, before: Option<&Broker>, after: Option<&Broker>) -> bool {
    after.is_some_and(|after| {
        after.incarnation != identity.incarnation
            && before.is_none_or(|before| before.incarnation != after.incarnation)
            && !identity.dirs.iter().any(|dir| after.log_dirs.contains(&dir.id))
    })
}
