//! The invariants of the metadata quorum (R), checked against raft state, disks and votes on the wire.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use metadata::delta::Delta;
use metadata::image::Image;
use protocol::client::vote::{VoteRequest, VoteResponse};
use protocol::header::{RequestHeader, read_response_header};
use protocol::{ApiKey, Map, Reader};
use raft::quorum_state::{self, Election};
use raft::{Raft, RoleName};
use sim::queue::MS;

use super::Audit;
use super::ledger::{self, Ledger};
use crate::cluster::Host;
use crate::plan::{Cue, Plan};

/// How long a running node may act as leader after another was elected. It is three times the resignation
/// timeout, because delayed fetches may still arrive.
const DEPOSED_MS_MAX: u64 = 9_500;

/// A node's state after its last turn.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Replica {
    role: RoleName,
    epoch: i32,
    start: i64,
    committed: i64,
    end: i64,
    /// The last offset in its image.
    published: i64,
    /// One bit per node.
    voters: u8,
}

/// A Vote request in flight that is not a pre-vote.
struct Ballot {
    correlation_id: i32,
    version: i16,
    epoch: i32,
}

/// The observed history of the quorum.
pub struct Known {
    ledger: Ledger,
    /// The epoch in which the ledger last grew.
    committed_in: i32,
    dirs: Vec<PathBuf>,
    replicas: Vec<Option<Replica>>,
    /// For each node: the time of its last turn, and how long it has run as a deposed leader.
    deposed: Vec<(u64, u64)>,
    /// The leader of each epoch.
    leaders: BTreeMap<i32, usize>,
    /// Each node's vote in each epoch.
    votes: BTreeMap<(usize, i32), usize>,
    /// The Vote in flight on each connection.
    ballots: Map<usize, Ballot>,
    /// The published metadata images, by last offset.
    images: Map<i64, Arc<Image>>,
}

impl Known {
    pub fn new(plan: &Plan) -> Self {
        Self {
            ledger: Ledger::default(),
            committed_in: 0,
            dirs: plan.nodes.iter().map(|shape| shape.metadata_dir().join("__cluster_metadata-0")).collect(),
            replicas: vec![None; plan.nodes.len()],
            deposed: vec![(0, 0); plan.nodes.len()],
            leaders: BTreeMap::new(),
            votes: BTreeMap::new(),
            ballots: Map::default(),
            images: Map::default(),
        }
    }

    pub fn forget(&mut self, number: usize) {
        self.replicas[number] = None;
    }

    pub fn why_unconverged(&self) -> Option<String> {
        let leaders = self.replicas.iter().flatten().filter(|replica| replica.role == RoleName::Leader);
        // A replica may lag slightly, because the controller appends a NoOp record twice a second and
        // followers learn the new high watermark only with the next record.
        let has_all =
            |replica: &Option<Replica>| replica.is_some_and(|it| it.published + 2 >= self.ledger.end());
        let is_stable = leaders.count() == 1 && self.replicas.iter().all(has_all);
        (!is_stable).then(|| format!("L2 the quorum is not at rest: {:?}", self.replicas))
    }

    /// Checks that a vote on the wire is durable, and is the node's only vote in the epoch.
    fn voted(&mut self, hosts: &[Host], voter: usize, epoch: i32, candidate: usize) {
        let first = *self.votes.entry((voter, epoch)).or_insert(candidate);
        assert_eq!(first, candidate, "R3 two votes in an epoch: node {voter} in {epoch}");
        let kept = hosts[voter].disk.peek(&self.dirs[voter], "quorum-state", true, quorum_state::read);
        let kept = kept.and_then(Result::ok);
        let binds = |kept: Election| {
            let is_decided =
                kept.leader.is_some() || kept.voted.is_some_and(|key| key.id.0 == candidate as i32);
            kept.epoch.0 > epoch || (kept.epoch.0 == epoch && is_decided)
        };
        assert!(kept.is_some_and(binds), "R3 a vote is not durable: node {voter} in {epoch}, {kept:?}");
    }
}

impl Replica {
    fn of(raft: &Raft, image: &Image) -> Self {
        Self {
            role: raft.role(),
            epoch: raft.leader_and_epoch().epoch.0,
            start: raft.log_start().0,
            committed: raft.committed().0,
            end: raft.log_position().end.0,
            published: image.provenance.last.0,
            voters: raft.voters().list().iter().map(|voter| 1 << voter.key.id.0).sum(),
        }
    }
}

impl Audit {
    /// The latest quorum leader.
    pub fn controller(&self) -> Option<usize> {
        self.quorum.leaders.values().next_back().copied()
    }

    pub(super) fn quorum_turn(&mut self, hosts: &[Host], number: usize) {
        let Some((raft, image)) = hosts[number].node.as_ref().and_then(|node| node.quorum()?.state()) else {
            return;
        };
        let now = Replica::of(raft, image);
        let before = self.quorum.replicas[number].replace(now);
        // A node with no space for `quorum-state` stalls and sends nothing.
        let is_deposed = now.role == RoleName::Leader
            && self.controller() != Some(number)
            && hosts[number].disk.faults_met() == 0;
        let (turn_at, time) = &mut self.quorum.deposed[number];
        // A node without a turn for a second is frozen.
        *time = if is_deposed { *time + (self.now - *turn_at).min(1_000 * MS) } else { 0 };
        *turn_at = self.now;
        assert!(*time < DEPOSED_MS_MAX * MS, "L2 a leader without a majority does not resign: node {number}");
        if before == Some(now) {
            return;
        }
        let at = format_args!("node {number} {now:?}, before {before:?}");
        if before.is_none_or(|before| (before.role, before.epoch) != (now.role, now.epoch)) {
            self.log(format_args!("node {number} quorum {now:?}"));
            self.takes_role(number, now);
        }
        self.log_verbose(format_args!("node {number} quorum {now:?}"));
        let before = before.unwrap_or(Replica { committed: 0, published: -1, ..now });
        assert!(now.epoch >= before.epoch, "R2 an epoch goes back: {at}");
        assert!(now.committed >= before.committed, "R7 what is committed goes back: {at}");
        assert!(now.end >= now.committed, "R7 what is committed is cut off: {at}");
        assert!(
            now.start <= raft.latest_snapshot().map_or(0, |id| id.end.0),
            "R9 no snapshot at the start: {at}"
        );
        if now.end < before.end {
            self.mark("the metadata log is truncated");
        }
        if now.start > before.end {
            self.mark("a snapshot is fetched");
        }
        if now.role == RoleName::Leader && now.voters != before.voters {
            assert_eq!((now.voters ^ before.voters).count_ones(), 1, "R10 voters change at once: {at}");
            self.mark("the voters change");
        }
        if now.committed > before.committed {
            self.commits(hosts, number, before, now);
        }
        if now.published != before.published {
            assert!(now.published > before.published, "R8 an image goes back: {at}");
            assert!(now.published < self.quorum.ledger.end(), "R8 an image is not committed: {at}");
            self.publishes(hosts, image, now.published - before.published > 1);
        }
    }

    fn takes_role(&mut self, number: usize, now: Replica) {
        let known = &mut self.quorum;
        let voted = known.votes.range((number, now.epoch + 1)..(number + 1, 0)).next();
        assert!(voted.is_none(), "R2 an epoch is forgotten: node {number} {now:?} after {voted:?}");
        if now.role == RoleName::Leader {
            let first = *known.leaders.entry(now.epoch).or_insert(number);
            assert_eq!(first, number, "R1 two leaders of an epoch: {}", now.epoch);
            let is_behind = now.epoch > known.committed_in && now.end < known.ledger.end();
            assert!(!is_behind, "R6 a leader lacks what is committed: node {number} {now:?}");
            self.cues.push((Cue::Controls, number));
            self.mark("a controller is elected");
        }
    }

    fn commits(&mut self, hosts: &[Host], number: usize, before: Replica, now: Replica) {
        let known = &mut self.quorum;
        let read = |number: usize, from, is_durable| {
            ledger::read(&hosts[number].disk, &known.dirs[number], from, now.committed, is_durable)
        };
        let end = known.ledger.end();
        if now.committed > end {
            // The majority that has the record on disk need not include the leader.
            let ends_here = |entries: &Vec<ledger::Entry>| {
                entries.last().is_some_and(|last| {
                    last.end == now.committed && (before.epoch..=now.epoch).contains(&last.epoch)
                })
            };
            let voters = (0..hosts.len()).filter(|voter| (now.voters | before.voters) >> voter & 1 == 1);
            let holders: Vec<_> = voters.map(|voter| read(voter, end, true)).filter(ends_here).collect();
            let is_majority =
                2 * holders.len() as u32 > now.voters.count_ones().min(before.voters.count_ones());
            assert!(
                is_majority,
                "R7 no majority has synced what is committed in this epoch: node {number} {now:?}"
            );
            for entry in holders.into_iter().flatten() {
                let taken = known.ledger.take(entry, false);
                assert!(taken.is_ok(), "R5 metadata logs differ: {entry:?} against {taken:?}");
            }
            known.committed_in = now.epoch;
        }
    }

    /// `is_much` means that the update has more than no-op records.
    fn publishes(&mut self, hosts: &[Host], image: &Arc<Image>, is_much: bool) {
        let last = image.provenance.last;
        let committed = self.quorum.ledger.at(last.0).map(|entry| entry.epoch);
        assert_eq!(Some(image.provenance.epoch.0), committed, "R5 an image is of another log: at {last}");
        let first = self.quorum.images.entry(last.0).or_insert_with(|| Arc::clone(image));
        if (is_much || last.0 % 64 == 0) && !Arc::ptr_eq(first, image) {
            assert_eq!(first.to_records(), image.to_records(), "R8 two images of one offset: {last}");
        }
        if last > self.image.provenance.last {
            let delta = Delta::between(&self.image, image);
            self.image = Arc::clone(image);
            self.changes(hosts, &delta);
        }
    }

    /// Inspects a request between nodes.
    pub fn request(&mut self, hosts: &[Host], conn: usize, [from, to]: [usize; 2], frame: &[u8]) {
        let mut reader = Reader::new(frame);
        let RequestHeader { key, version, correlation_id, .. } =
            RequestHeader::decode(&mut reader).expect("a header");
        self.log_verbose(format_args!("node {from} asks {to} on {conn}: {:?}", ApiKey::try_from(key)));
        if key == ApiKey::Fetch as i16 {
            self.fetch_request(hosts, conn, from, frame);
        }
        if key == ApiKey::Vote as i16 {
            let request = VoteRequest::decode(&mut reader, version).expect("a sound request");
            let row = &request.topics[0].partitions[0];
            if !row.pre_vote {
                self.cues.push((Cue::Votes, to));
                self.quorum.voted(hosts, from, row.replica_epoch, from);
                self.quorum
                    .ballots
                    .insert(conn, Ballot { correlation_id, version, epoch: row.replica_epoch });
            }
        }
    }

    /// Whether the audit needs the responses on a connection.
    pub fn awaits(&self, conn: usize) -> bool {
        self.quorum.ballots.contains_key(&conn) || self.links.contains_key(&conn)
    }

    pub fn response(&mut self, hosts: &[Host], conn: usize, [candidate, voter]: [usize; 2], frame: &[u8]) {
        self.fetch_response(hosts, conn, [candidate, voter], frame);
        let ballot = self.quorum.ballots.get(&conn);
        let ballot = ballot.filter(|ballot| frame.starts_with(&ballot.correlation_id.to_be_bytes()));
        let Some(&Ballot { version, epoch, .. }) = ballot else { return };
        self.quorum.ballots.remove(&conn);
        let mut reader = Reader::new(frame);
        read_response_header(&mut reader, ApiKey::Vote, version).expect("a header");
        let response = VoteResponse::decode(&mut reader, version).expect("a sound response");
        if response.topics.iter().flat_map(|topic| &topic.partitions).any(|row| row.vote_granted) {
            self.quorum.voted(hosts, voter, epoch, candidate);
        }
    }
}
