//! Stops a node whose dynamic config decides access and cannot be honoured.
//!
//! The verdict waits for a current image, since the key may have been deleted while the node was down. Only a
//! node that finds no quorum leader judges by its own log.
//!
//! Invariant: no shard gets an image with such a config.

use metadata::config::dynamic::Layers;
use metadata::config::unsupported::{self, Verdict};
use protocol::Now;

use super::{Quorum, recovery};
use crate::messages::effect::{Effect, Effects};

/// How long a starting node waits for a quorum leader before it checks its own log.
pub(super) const LEADER_WAIT_MS: i64 = 10_000;

impl Quorum {
    /// Why the node must stop, according to its image.
    pub(super) fn dynamic_config_error(&self) -> Option<String> {
        let has_started = self.running.as_ref().is_some_and(|running| running.is_current);
        let least = if has_started { Verdict::Stop } else { Verdict::StopStart };
        unsupported::error(&self.node.layers.unsupported, least, self.identity.id.0)
    }

    pub(super) fn maybe_check_own_log(&mut self, now: Now, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        let is_due = running.leader_wait_end.take_if(|end| *end <= now.mono).is_some();
        if !is_due || running.is_current || running.leader_high_watermark.is_some() {
            return;
        }
        let image = recovery::whole_log_image(&running.replay, &running.unapplied);
        let layers = Layers::of_image(&self.identity.config, &image);
        if let Some(why) = unsupported::error(&layers.unsupported, Verdict::StopStart, self.identity.id.0) {
            effects.push(Effect::Fatal(why.into()));
        }
    }
}
