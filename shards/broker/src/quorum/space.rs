//! Keeps the quorum able to commit the records that free space, however long its disks have been full.
//!
//! A controller that has used up its preallocated space appends into the reserve of its log dir
//! (`Disk::use_reserve`), and is *short* until the disk has free space again. While any voter is short, the
//! active controller writes no NoOp records. If no majority has space, it also rejects the changes that can
//! wait.
//!
//! KRaft has no field for this state, so a short follower shows it by the `MaxWaitMs` of its Fetch requests.

use metadata::controller::LogSpace;
use protocol::{BrokerId, Map, Mono, Now};
use raft::VoterSet;
use raft::message::Fetch;
use storage::FileRef;
use storage::file::ReserveUse;

use super::log::Reserve;
use super::{Quorum, job};
use crate::messages::effect::Effects;
use crate::messages::log::Level;
use crate::messages::quorum::QuorumJobResult;

/// The `MaxWaitMs` by which a follower signals that it is short of disk space. Other followers, including
/// Kafka's, send 500, or 100 with `corelog.failover=fast`.
pub(super) const SHORT_FETCH_WAIT_MS: i32 = 499;
/// How often a short controller measures its free space, and how much ends the shortage.
const CHECK_INTERVAL_MS: i64 = 250;
const FREE_BYTES_MIN: u64 = 256 << 10;
/// Taken from the reserve beyond what an append needs, so that not every append fails first.
const AHEAD_BYTES: u64 = 16 << 10;

#[derive(Default)]
pub(super) struct Space {
    pub(super) is_short: bool,
    /// Set while this node is short and no check is in flight.
    pub(super) check_at: Option<Mono>,
    /// When each other voter last fetched from this node, and whether it was short.
    voters: Map<BrokerId, (Mono, bool)>,
}

impl Space {
    pub(super) fn on_fetch(&mut self, now: Mono, fetch: &Fetch, voters: &VoterSet) {
        if voters.get(fetch.replica.id).is_some() {
            self.voters.insert(fetch.replica.id, (now, fetch.wait_ms_max == SHORT_FETCH_WAIT_MS));
        }
    }
}

impl Quorum {
    /// Allocates the range of a failed append from the reserve.
    pub(super) fn allocate_from_reserve(
        &self,
        file: FileRef,
        position: u64,
        len: u64,
        effects: &mut Effects,
    ) {
        let is_controller = self.identity.raft.controller;
        let len = len + AHEAD_BYTES;
        job(effects, move |disk| {
            let allocate = || file.get(disk)?.allocate(position, len);
            // Only controllers use the reserve, since no commit depends on an observer's metadata log.
            let is_granted =
                is_controller && disk.use_reserve(file.path(), ReserveUse::Append(len), &allocate).is_ok();
            QuorumJobResult::Allocated { is_granted }
        });
    }

    pub(super) fn on_reserve_used(&mut self, now: Now, effects: &mut Effects) {
        if !std::mem::replace(&mut self.space.is_short, true) {
            self.space.check_at = Some(now.mono.after_ms(CHECK_INTERVAL_MS));
            let message = "no disk space for the metadata log; using its reserve until space is free";
            effects.log(Level::Warn, message, vec![("dir", self.path.display().to_string())]);
        }
    }

    /// Ends every pass: tells the controller what it may write.
    pub(super) fn check_space(&mut self, now: Now, effects: &mut Effects) {
        let Some(running) = &mut self.running else { return };
        if self.space.check_at.take_if(|at| *at <= now.mono).is_some() {
            let path = self.path.clone();
            job(effects, move |disk| {
                disk.refill_reserve(&path);
                let is_free = disk.space(&path).is_ok_and(|room| room.free_bytes >= FREE_BYTES_MIN);
                QuorumJobResult::SpaceChecked { is_free }
            });
        }
        let timeout_ms = self.identity.raft.fetch_timeout_ms;
        self.space.voters.retain(|_, (at, _)| now.mono < at.after_ms(timeout_ms));
        let own_count = usize::from(self.space.is_short);
        let short_count = own_count + self.space.voters.values().filter(|(_, is_short)| *is_short).count();
        let healthy_count = 1 + self.space.voters.len() - short_count;
        let space = match short_count {
            0 if !running.writes.is_full => LogSpace::Enough,
            1.. if healthy_count <= running.raft.voters().list().len() / 2 => LogSpace::Reserve,
            _ => LogSpace::Low,
        };
        running.controller.set_log_space(space);
    }

    pub(super) fn on_space_checked(&mut self, now: Now, is_free: bool, effects: &mut Effects) {
        if !is_free {
            self.space.check_at = Some(now.mono.after_ms(CHECK_INTERVAL_MS));
        } else if let Some(running) = &mut self.running {
            // Preallocations have failed while the disk was full.
            running.reserve = Reserve::default();
            self.space.is_short = false;
            effects.log(Level::Info, "the metadata log has disk space again", Vec::new());
        }
    }
}
