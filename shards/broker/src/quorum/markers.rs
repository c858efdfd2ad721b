//! Removes the clean shutdown markers, as the last step before the shards may open logs.
//!
//! A start that ends earlier, by an error or a kill, has touched no partition. Its markers stay, and with
//! them the broker's place among the eligible leader replicas (KIP-966).
//!
//! Invariant: no shard gets an image while a log dir that is in service has its marker.

use std::sync::Arc;

use protocol::Now;
use storage::Disk;
use storage::jobs::dir::remove_clean_shutdown;

use super::log::RETRY_MS;
use super::publish::Feed;
use super::{Quorum, job};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::CoreId;
use crate::messages::io::{IoFailure, IoResult, io_result};
use crate::messages::log::Level;
use crate::messages::mesh::Mesh;
use crate::messages::quorum::QuorumJobResult;
use crate::node::{Identity, LogDir};

/// The log dirs that had a marker at startup, with their indexes.
pub(super) fn marked_dirs(identity: &Identity) -> impl Iterator<Item = (u16, &LogDir)> {
    (0..).zip(&identity.dirs).filter(|(_, dir)| dir.clean && !dir.is_lost())
}

pub(super) fn remove(disk: &dyn Disk, identity: &Identity) -> Vec<(u16, IoResult<()>)> {
    marked_dirs(identity)
        .map(|(index, dir)| (index, io_result(remove_clean_shutdown(disk, &dir.path))))
        .collect()
}

impl Quorum {
    /// The image is current: the shards get it once the markers are gone.
    pub(super) fn remove_markers(&mut self, effects: &mut Effects) {
        if marked_dirs(&self.identity).next().is_none() {
            return self.start_feed(effects);
        }
        self.feed = Feed::RemovingMarkers { retry_at: None };
        let identity = Arc::clone(&self.identity);
        job(effects, move |disk| QuorumJobResult::MarkersRemoved(remove(disk, &identity)));
    }

    pub(super) fn on_markers_removed(
        &mut self,
        now: Now,
        results: &[(u16, IoResult<()>)],
        effects: &mut Effects,
    ) {
        // `close` restores the markers.
        if self.stopping {
            return;
        }
        if results.iter().any(|(_, result)| matches!(result, Err(IoFailure::Full(_)))) {
            self.feed = Feed::RemovingMarkers { retry_at: Some(now.mono.after_ms(RETRY_MS)) };
            return;
        }
        for (index, result) in results {
            let Err(failure) = result else { continue };
            let path = &self.identity.dirs[usize::from(*index)].path;
            let fields = vec![("dir", path.display().to_string()), ("error", failure.to_string())];
            effects.log(
                Level::Error,
                "cannot remove the clean shutdown marker; taking the log dir offline",
                fields,
            );
            for to in (0..=self.identity.quorum().0).map(CoreId) {
                effects.push(Effect::Mesh { to, message: Mesh::DirFailed(*index) });
            }
        }
        self.start_feed(effects);
    }
}
