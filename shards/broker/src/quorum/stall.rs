//! Takes a broker out of service while its node cannot follow the metadata log.
//!
//! The causes are local: a full or hung disk, no file descriptors, records from the leader that cannot be
//! appended. The controller moves this broker's leaderships sooner or later, and the shards would never learn
//! of it. So they get an image in which the broker is fenced and leads no replicated partition, and the
//! heartbeats ask the controller to make that true.
//!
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
use crate::messages::effect::Effects;
use crate::messages::log::Level;

/// How long a lack of space or descriptors is tolerated: two retries. Any other stall may last a broker
/// session.
const SHORTAGE_MS: i64 = 1_100;

#[derive(Default)]
pub(super) struct Stall {
    /// Since when a local cause has kept the node from applying records.
    since: Option<Mono>,
    /// A failure other than a pending disk operation. It ends with the next applied record.
    failure: Option<&'static str>,
    /// When the broker steps down unless the stall ends.
    pub(super) deadline: Option<Mono>,
}

impl Stall {
    pub(super) fn on_failure(&mut self, reason: &'static str) {
        self.failure = Some(reason);
    }

    pub(super) fn on_progress(&mut self) {
        *self = Self::default();
    }
}

impl Running {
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

    /// Ends every pass: steps down after a stall, and resumes after one.
    pub(super) fn check_stall(&mut self, now: Now, effects: &mut Effects) {
        self.stall.deadline = None;
        let Some(running) = self.running.as_ref().filter(|_| !self.stopping) else { return };
        let (identity, image) = (&self.identity, &self.node.image);
        let follows_in_memory = self.diskless.as_ref().is_some_and(|diskless| diskless.is_current(now.mono));
        let waits = running.waits_for_disk() && !follows_in_memory;
        let is_short = waits && self.is_out_of_resources();
        let (reason, timeout_ms) = if is_short {
            (Some("no disk space or file descriptors for the metadata log"), SHORTAGE_MS)
        } else {
            let reason =
                self.stall.failure.or(waits.then_some("the disk of the metadata log does not respond"));
            (reason, i64::from(identity.config.fixed.broker_session_timeout_ms))
        };
        self.stall.since = reason.and(self.stall.since.or(Some(now.mono)));
        let deadline = self.stall.since.map(|since| since.after_ms(timeout_ms));
        let overdue = reason.filter(|_| deadline.is_some_and(|deadline| deadline <= now.mono));
        match &self.feed {
            Feed::Live if image.brokers.len() > 1 && !running.raft.voters().is_only(identity.raft.key()) => {
                match overdue {
                    Some(reason) => self.step_down(now, reason, effects),
                    None => self.stall.deadline = deadline,
                }
            }
            Feed::SteppedDown(shown)
                if !is_short
                    && overdue.is_none()
                    && self.is_caught_up()
                    && image.brokers.get(&identity.id).is_none_or(|own| own.fenced) =>
            {
                let fields = vec![("offset", self.node.metadata_offset.to_string())];
                effects.log(Level::Info, "caught up with the metadata log; asking to be unfenced", fields);
                let (shown, image) = (Arc::clone(shown), Arc::clone(image));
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
