//! Follows the committed metadata in memory while a broker cannot write its metadata log.
//!
//! Otherwise the broker would never learn of the topic deletion or the lower retention that frees its disk.
//! On a hung disk it would lose the active controller, and could not tell whether the quorum goes on.
//! It polls the quorum leader without a replica id, so its requests acknowledge nothing, and Raft's state is
//! untouched. Once the log can be written, Raft fetches the same records and takes over again.
//!
//! Invariants:
//! - Only records below the leader's high watermark are applied, so nothing is ever truncated.
//! - The offset of the published image never decreases, whether the image comes from this module or from the
//!   log.

use std::sync::Arc;

use bytes::Bytes;
use metadata::delta::Delta;
use metadata::image::Image;
use metadata::replay::Replay;
use protocol::records::Batches;
use protocol::{ApiKey, BrokerId, LeaderEpoch, Mono, Now, Offset, Timestamp, Uuid};
use raft::message::{
    Fetch, FetchSnapshot, Fetched, FetchedSnapshot, Records, Request, Response, SnapshotBytes, code,
};
use raft::wire::{decode_response, encode_request, key_and_version};
use raft::{LogPosition, RaftConfig, ReplicaKey, SnapshotId};

use super::{Quorum, recovery, store};
use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{Issuer, Token};
use crate::messages::log::Level;
use crate::messages::mesh::MetadataUpdate;
use crate::messages::peer::{Address, Peer, PeerError, PeerRequest};

/// A parked Fetch would delay Raft's requests on the same connection, so the leader is polled.
const POLL_INTERVAL_MS: i64 = 100;
const NO_REPLICA: ReplicaKey = ReplicaKey { id: BrokerId::NONE, directory: Uuid::ZERO };

pub(super) struct Diskless {
    replay: Replay,
    /// The end of the applied records.
    position: LogPosition,
    epoch: LeaderEpoch,
    /// The leader's snapshot, if its log starts after `position`.
    download: Option<(SnapshotId, Vec<u8>)>,
    /// The presumed leader. Without one, the known controllers are tried in turn.
    target: Option<Arc<Address>>,
    attempts_count: usize,
    in_flight: Option<(Token, ApiKey, i16)>,
    /// When the next request is sent, or the one in flight times out.
    pub(super) deadline: Mono,
    /// The broker counts as following the metadata until this time, based on the leader's last response.
    current_until: Mono,
    /// Until then a leader counts as existing, whether or not its response was usable.
    leader_until: Mono,
    /// Until then a controller counts as reachable.
    reached_until: Mono,
    /// This module has published an image that is ahead of the local metadata log.
    is_ahead: bool,
}

impl Diskless {
    fn new(image: &Image, epoch: LeaderEpoch) -> Self {
        let applied = &image.provenance;
        Self {
            replay: Replay::new(image.clone()),
            position: LogPosition { end: applied.last.plus(1), epoch: applied.epoch.max(LeaderEpoch(0)) },
            epoch,
            download: None,
            target: None,
            attempts_count: 0,
            in_flight: None,
            deadline: Mono(0),
            current_until: Mono(0),
            leader_until: Mono(0),
            reached_until: Mono(0),
            is_ahead: false,
        }
    }

    pub(super) fn is_current(&self, now: Mono) -> bool {
        now < self.current_until
    }

    pub(super) fn has_leader(&self, now: Mono) -> bool {
        now < self.leader_until
    }

    /// Whether controllers are reachable, but none of them leads.
    pub(super) fn finds_no_leader(&self, now: Mono) -> bool {
        now < self.reached_until && !self.has_leader(now)
    }

    /// The active controller, of which Raft may know nothing.
    pub(super) fn leader(&self, now: Mono) -> Option<&Arc<Address>> {
        self.target.as_ref().filter(|_| self.attempts_count == 0 && self.is_current(now))
    }

    pub(super) fn awaits(&self, token: Token) -> bool {
        self.in_flight.is_some_and(|(own, ..)| own == token)
    }

    fn request(&self, config: &RaftConfig) -> Request {
        match &self.download {
            Some((snapshot, bytes)) => Request::FetchSnapshot(FetchSnapshot {
                cluster_id: Some(config.cluster_id.clone()),
                replica: NO_REPLICA,
                epoch: self.epoch,
                snapshot: *snapshot,
                position: bytes.len() as i64,
                bytes_max: config.fetch_snapshot_bytes_max,
            }),
            None => fetch_without_id(config, self.epoch, self.position, config.fetch_bytes_max),
        }
    }

    /// Returns whether the response was usable, or the fatal error of a committed record that does not apply.
    fn on_fetched(&mut self, fetched: &Fetched) -> Result<bool, String> {
        if let Some(id) = fetched.snapshot {
            self.download = (id.end > self.position.end).then(|| (id, Vec::new()));
            return Ok(self.download.is_some());
        }
        let bytes: &[u8] = if let Records::Bytes(bytes) = &fetched.records { bytes } else { &[] };
        let mut at = 0;
        let mut timestamp = Timestamp::NONE;
        for batch in Batches::new(bytes).map_while(Result::ok) {
            let end = batch.next_offset();
            if batch.base_offset() != self.position.end
                || end <= self.position.end
                || batch.check_crc().is_err()
            {
                return Ok(false);
            }
            if end > fetched.high_watermark {
                break;
            }
            recovery::apply(&mut self.replay, &bytes[at..at + batch.total_len()], &mut timestamp)?;
            at += batch.total_len();
            self.position = LogPosition { end, epoch: batch.leader_epoch() };
        }
        Ok(fetched.diverging.is_none() && (at > 0 || fetched.high_watermark <= self.position.end))
    }

    /// Handles a FetchSnapshot response. The result is as for `on_fetched`.
    fn on_snapshot(&mut self, fetched: &FetchedSnapshot) -> Result<bool, String> {
        let (Some((id, mut bytes)), SnapshotBytes::Bytes(chunk)) = (self.download.take(), &fetched.bytes)
        else {
            return Ok(false);
        };
        let continues = fetched.snapshot == id && fetched.position == bytes.len() as i64;
        if !continues || chunk.is_empty() || fetched.size > store::FILE_BYTES_MAX as i64 {
            return Ok(false);
        }
        bytes.extend_from_slice(chunk);
        if (bytes.len() as i64) < fetched.size {
            self.download = Some((id, bytes));
            return Ok(true);
        }
        let Some(contents) = raft::snapshot::read(&bytes).ok().filter(|it| it.is_complete) else {
            return Ok(false);
        };
        self.replay.load(recovery::image_of(id, &contents)?);
        self.position = id;
        Ok(true)
    }
}

pub(super) fn fetch_without_id(
    config: &RaftConfig,
    epoch: LeaderEpoch,
    position: LogPosition,
    bytes_max: i32,
) -> Request {
    let cluster_id = Some(config.cluster_id.clone());
    let high_watermark = Offset::NONE;
    let replica = NO_REPLICA;
    Request::Fetch(Fetch { cluster_id, replica, epoch, position, wait_ms_max: 0, bytes_max, high_watermark })
}

impl Quorum {
    /// Ends every pass: starts or stops following in memory, and sends the next request.
    pub(super) fn poll_diskless(&mut self, now: Now, effects: &mut Effects) {
        let is_needed = self.is_out_of_resources()
            || self.stall.is_hung()
            || self.diskless.as_ref().is_some_and(|it| it.is_ahead);
        let is_needed = is_needed && self.identity.config.node.is_broker;
        let Some(running) = self.running.as_ref().filter(|_| is_needed) else {
            self.diskless = None;
            return;
        };
        let diskless = self.diskless.get_or_insert_with(|| {
            let leader = running.raft.leader_peer().filter(|peer| peer.id != self.identity.id);
            Box::new(Diskless {
                target: leader.map(|peer| Arc::new(Address { host: peer.host, port: peer.port })),
                ..Diskless::new(running.replay.image(), running.raft.leader_and_epoch().epoch)
            })
        });
        if now.mono < diskless.deadline {
            return;
        }
        diskless.deadline = now.mono.after_ms(self.identity.raft.request_timeout_ms);
        if diskless.in_flight.take().is_some() || diskless.target.is_none() {
            let peers = running.raft.bootstrap_peers();
            diskless.attempts_count += 1;
            let next = peers.get(diskless.attempts_count % peers.len().max(1));
            diskless.target = next.map(|peer| Arc::new(Address { host: peer.host.clone(), port: peer.port }));
        }
        let request = diskless.request(&self.identity.raft);
        let (key, version) = key_and_version(&request);
        let mut body = Vec::new();
        if let Some(address) = diskless.target.clone().filter(|_| !self.stopping)
            && encode_request(&mut body, version, &request).is_ok()
        {
            let token = self.node.token(Issuer::Quorum);
            diskless.in_flight = Some((token, key, version));
            let request = Box::new(PeerRequest { key: key.code(), version, body: body.into(), client: None });
            effects.push(Effect::PeerRequest { token, peer: Peer::Voter(address), request });
        }
    }

    pub(super) fn on_diskless_response(
        &mut self,
        now: Now,
        result: Result<Bytes, PeerError>,
        effects: &mut Effects,
    ) {
        let (Some(diskless), Some(running)) = (&mut self.diskless, &mut self.running) else { return };
        let Some((_, key, version)) = diskless.in_flight.take() else { return };
        diskless.deadline = now.mono.after_ms(POLL_INTERVAL_MS);
        let config = &self.identity.raft;
        let target = diskless.target.take();
        let until = now.mono.after_ms(config.fetch_timeout_ms);
        let is_reached = result != Err(PeerError::Unreachable);
        let response =
            result.ok().and_then(|body| decode_response(key, version, &body, &config.listener)?.ok());
        match &response {
            Some(
                Response::Fetch(Fetched { at, .. }) | Response::FetchSnapshot(FetchedSnapshot { at, .. }),
            ) if at.error == code::NONE || at.leader != BrokerId::NONE => diskless.leader_until = until,
            _ if is_reached => diskless.reached_until = until,
            _ => {}
        }
        let is_usable = match &response {
            Some(
                Response::Fetch(Fetched { at, .. }) | Response::FetchSnapshot(FetchedSnapshot { at, .. }),
            ) if at.error != code::NONE => {
                // Leader redirects between two controllers cannot loop forever, because one of them has the
                // older epoch.
                let is_news = at.epoch > diskless.epoch
                    || (at.error == code::NOT_LEADER_OR_FOLLOWER && at.leader != config.node_id);
                let leader = at.endpoints.get(&config.listener).filter(|_| is_news);
                let leader = leader.map(|it| Arc::new(Address { host: it.host.clone(), port: it.port }));
                diskless.target =
                    leader.filter(|it| at.epoch > diskless.epoch || Some(it) != target.as_ref());
                diskless.epoch = at.epoch.max(diskless.position.epoch);
                diskless.download = None;
                Ok(false)
            }
            Some(Response::Fetch(fetched)) => {
                let reported = Some(fetched.high_watermark).filter(|offset| offset.0 >= 0);
                running.leader_high_watermark = running.leader_high_watermark.max(reported);
                diskless.on_fetched(fetched)
            }
            Some(Response::FetchSnapshot(fetched)) => diskless.on_snapshot(fetched),
            _ => Ok(false),
        };
        match is_usable {
            Ok(true) => (diskless.target, diskless.attempts_count) = (target, 0),
            Ok(false) => return,
            Err(why) => return effects.push(Effect::Fatal(why.into())),
        }
        diskless.current_until = until;
        if diskless.download.is_some() || running.leader_high_watermark > Some(diskless.position.end) {
            diskless.deadline = now.mono.after_ms(1);
        }
        let offset = diskless.replay.image().provenance.last;
        if offset <= self.node.metadata_offset {
            return;
        }
        if !std::mem::replace(&mut diskless.is_ahead, true) {
            let message = "cannot write the metadata log; following the metadata in memory";
            effects.log(Level::Warn, message, vec![("dir", self.path.display().to_string())]);
        }
        let image = Arc::new(diskless.replay.image().clone());
        let delta = Delta::between(&self.node.image, &image);
        self.publish(now, MetadataUpdate { image, delta, offset }, effects);
    }

    /// Publishes an image of the log, unless a newer one was published from memory.
    pub(super) fn publish_from_log(
        &mut self,
        now: Now,
        image: Image,
        mut delta: Delta,
        effects: &mut Effects,
    ) {
        let offset = image.provenance.last;
        if self.diskless.as_ref().is_some_and(|diskless| diskless.is_ahead) {
            if offset < self.node.metadata_offset {
                return;
            }
            self.diskless = None;
            delta = Delta::between(&self.node.image, &image);
        }
        self.publish(now, MetadataUpdate { image: Arc::new(image), delta, offset }, effects);
    }
}
