//! Takes a broker out of service while its node cannot follow the metadata log.
//!
//! The causes are local: a full or hung disk, no file descriptors, records from the leader that cannot be
//! appended. The controller moves this broker's leaderships sooner or later, and the shards would never learn
//! of it. So they get an image in which the broker is fenced and leads no replicated partition, and the
//! heartbeats ask the controller to make that true.
//!
//! `health/metadata_log.rs` decides when.
//! A full disk is a stall only while the broker cannot follow in memory either (`diskless`).
//! A quorum that is down or unreachable is no stall: brokers keep serving then, as Kafka's do.
//!
//! Invariants:
//! - The only voter never steps down, because no metadata is committed without it. Nor does the only broker.
//! - The shards get the real image again only when it shows this broker fenced. No partition is led twice in
//!   one leader epoch.

use std::sync::Arc;

use metadata::image::Image;
use metadata::records::Record;
use metadata::topics::Partition;
use protocol::{BrokerId, Mono, Now};

use super::publish::Feed;
use super::{Quorum, Running};
use crate::health::State;
use crate::health::metadata_log::{Cause, MetadataHealth, Observation};
use crate::messages::effect::Effects;
use crate::messages::io::Shortage;
use crate::messages::log::Level;

/// Raft gets no requests or ticks while this many of its effects wait for a disk.
const BLOCKED_EFFECTS_COUNT_MAX: usize = 4_096;

#[derive(Default)]
pub(super) struct MetadataStall {
    health: MetadataHealth,
    disk: DiskWait,
    /// A failure other than a pending disk operation. It ends with the next applied record.
    failure: Option<&'static str>,
    /// What the last failed disk operation lacked.
    pub(super) shortage: Option<Shortage>,
}

/// Whether the log waits for its disk without applying a record.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum DiskWait {
    #[default]
    None,
    Waiting {
        hung_at: Mono,
    },
    Hung,
}

impl MetadataStall {
    pub(super) fn on_failure(&mut self, reason: &'static str) {
        self.failure = Some(reason);
    }

    pub(super) fn on_progress(&mut self) {
        self.disk = DiskWait::None;
        self.failure = None;
        self.health.on_progress();
    }

    pub(super) fn is_hung(&self) -> bool {
        self.disk == DiskWait::Hung
    }

    pub(super) fn deadline(&self) -> Option<Mono> {
        let hung_at = if let DiskWait::Waiting { hung_at } = self.disk { Some(hung_at) } else { None };
        hung_at.into_iter().chain(self.health.deadline).min()
    }
}

impl Running {
    pub(super) fn is_backed_up(&self) -> bool {
        self.blocked && self.out.len() > BLOCKED_EFFECTS_COUNT_MAX
    }

    /// Whether no Fetch is sent before a disk operation completes.
    fn waits_for_disk(&self) -> bool {
        self.blocked || self.is_syncing || !self.out.is_empty() || self.writes.is_backed_up()
    }
}

impl Quorum {
    /// Whether the log waits for disk space or a file descriptor.
    pub(super) fn is_out_of_resources(&self) -> bool {
        self.running.as_ref().is_some_and(|running| {
            running.waits_for_disk()
                && (self.is_full || running.writes.is_full || running.late_sync.is_some())
        })
    }

    /// A disk counts as hung well before Raft gives up on its leader, so that the broker stays in contact
    /// with the controller (`diskless`).
    pub(super) fn time_disk_wait(&mut self, now: Mono) {
        let waits = self.feed.has_started() && self.running.as_ref().is_some_and(|it| it.waits_for_disk());
        self.stall.disk = match self.stall.disk {
            _ if !waits => DiskWait::None,
            DiskWait::None => {
                DiskWait::Waiting { hung_at: now.after_ms(self.identity.raft.fetch_timeout_ms / 2) }
            }
            DiskWait::Waiting { hung_at } if hung_at <= now => DiskWait::Hung,
            unchanged => unchanged,
        };
    }

    /// Ends every pass: steps down after a stall, and resumes after one.
    pub(super) fn check_stall(&mut self, now: Now, effects: &mut Effects) {
        self.stall.health.deadline = None;
        let Some(running) = self.running.as_ref().filter(|_| !self.stopping && self.feed.has_started())
        else {
            return;
        };
        let identity = &self.identity;
        let image = &self.node.image;
        let diskless = self.diskless.as_ref();
        let is_short = self.is_out_of_resources();
        let has_leader = diskless.is_some_and(|it| it.has_leader(now.mono));
        let (cause, has_quorum) = if is_short && !diskless.is_some_and(|it| it.is_current(now.mono)) {
            if self.stall.shortage == Some(Shortage::Space) {
                (Some(Cause::FullDisk), has_leader)
            } else {
                // A node without descriptors reaches no controller, and must assume that there is one.
                (Some(Cause::Shortage), !diskless.is_some_and(|it| it.finds_no_leader(now.mono)))
            }
        } else if let Some(reason) = self.stall.failure {
            (Some(Cause::Unusable(reason)), true)
        } else {
            let is_hung = self.stall.is_hung() && !is_short;
            (is_hung.then_some(Cause::HungDisk), has_leader)
        };
        let seen = Observation {
            cause,
            is_replaceable: has_quorum
                && image.brokers.len() > 1
                && !running.raft.voters().is_only(identity.raft.key()),
            may_return: self.is_caught_up() && image.brokers.get(&identity.id).is_none_or(|own| own.fenced),
        };
        let session_ms = i64::from(identity.config.fixed.broker_session_timeout_ms);
        match (self.stall.health.step(now.mono, &seen, session_ms), &self.feed, cause) {
            (Some(State::Resigned), Feed::Live, Some(cause)) => self.step_down(now, cause.reason(), effects),
            (Some(State::Healthy), Feed::SteppedDown(shown), _) => {
                let fields = vec![("offset", self.node.metadata_offset.to_string())];
                effects.log(Level::Info, "caught up with the metadata log; asking to be unfenced", fields);
                let shown = Arc::clone(shown);
                let image = Arc::clone(image);
                self.replace_image(&shown, image, effects);
                self.feed = Feed::Live;
                self.lifecycle.iter_mut().for_each(|lifecycle| lifecycle.on_metadata_stalled(now, false));
            }
            _ => {}
        }
    }

    fn step_down(&mut self, now: Now, reason: &'static str, effects: &mut Effects) {
        let fields = vec![
            ("reason", reason.to_owned()),
            ("dir", self.path.display().to_string()),
            ("offset", self.node.metadata_offset.to_string()),
        ];
        let message =
            "cannot follow the metadata log; giving up partition leadership and asking to be fenced";
        effects.log(Level::Error, message, fields);
        self.lifecycle.iter_mut().for_each(|lifecycle| lifecycle.on_metadata_stalled(now, true));
        let image = Arc::new(without_leaderships(&self.node.image, self.identity.id));
        self.replace_image(&Arc::clone(&self.node.image), Arc::clone(&image), effects);
        self.feed = Feed::SteppedDown(image);
    }
}

/// A partition without other replicas keeps its leader: no other broker can take it over. Leader epochs stay,
/// so that clients prefer what the controller decides.
fn without_leaderships(image: &Image, id: BrokerId) -> Image {
    let led =
        image.partitions().filter(|(.., partition)| partition.leader == id && partition.replicas.len() > 1);
    let leaderless = led.map(|(topic, index, partition)| Record::Partition {
        topic: topic.id,
        index,
        partition: Arc::new(Partition { leader: BrokerId::NONE, ..Partition::clone(partition) }),
    });
    let fence = image.brokers.get(&id).map(|own| Record::FenceBroker { id, epoch: own.epoch });
    let mut changed = image.clone();
    for record in leaderless.chain(fence) {
        changed.apply(&record).expect("the record was made from this image");
    }
    changed
}
