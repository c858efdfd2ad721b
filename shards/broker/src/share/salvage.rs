//! Gets a share-partition past corrupt batches, since a share consumer cannot seek.
//!
//! The leader finds the offsets that are unreadable in both its log and remote storage, and then fetches them
//! from the other replicas, as a consumer would. What a replica returns is delivered from memory. An error
//! does not show where a replica's own hole ends, so the offsets are tried one by one.
//!
//! Invariant: offsets are skipped only when every copy has been seen to lack them. A replica or a store that
//! does not respond makes the share-partition wait.

use bytes::Bytes;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use protocol::{BrokerId, ErrorCode, Mono, Offset};
use storage::batch::Header;

use super::Purpose;
use super::partition::SharePartition;
use crate::messages::ids::{Issuer, Token};
use crate::messages::log::Level;
use crate::messages::partition::{FetchResult, ReadEnd};
use crate::messages::peer::{Peer, PeerError};
use crate::peers;
use crate::turn::Turn;

const RETRY_BACKOFF_MS: i64 = 1_000;
const FETCH_BYTES_MAX: i32 = 1 << 20;
/// How many offsets one search tries in remote storage, and on each replica.
const PROBES_COUNT_MAX: i64 = 10_000;

/// The search for an intact copy of the offsets `from..end`.
pub struct Salvage {
    from: Offset,
    end: Offset,
    rounds_count: i64,
    /// The previous search found no copy up to here. A replica's or a store's error may be transient, so
    /// offsets are skipped only if two searches find no copy.
    suspected_end: Option<Offset>,
    reads_committed: bool,
    stage: Stage,
}

enum Stage {
    /// Reads at `end`, to see whether the corruption continues.
    Measuring,
    Fetching(Token, BrokerId, Round),
    BackingOff(Mono),
}

/// One offset is fetched from each replica in turn.
struct Round {
    offset: Offset,
    /// The replicas that have responded lack the offsets from `offset` up to here.
    lost_end: Offset,
    remaining: Vec<BrokerId>,
    /// A replica that was unavailable, and so may still have the offset.
    unavailable: Option<BrokerId>,
}

/// What a replica's response shows of an offset.
enum Finding {
    /// So many bytes of the response are valid batches from that offset on.
    Intact(usize),
    /// The replica lacks the offsets up to this one.
    Missing(Offset),
    Unknown,
}

impl Salvage {
    /// Whether a fetch at `offset` has to wait for this search.
    pub fn blocks(&self, now: Mono, offset: Offset) -> bool {
        offset == self.from && now < self.retry_at()
    }

    /// `NEVER` while a request is in flight.
    pub fn retry_at(&self) -> Mono {
        if let Stage::BackingOff(at) = self.stage { at } else { Mono::NEVER }
    }

    /// The Fetch in flight.
    pub fn request(&self) -> Option<Token> {
        if let Stage::Fetching(request, ..) = self.stage { Some(request) } else { None }
    }
}

impl SharePartition {
    /// This broker cannot read `from..end`. Starts a search unless one is in flight.
    pub fn maybe_salvage(&mut self, turn: &mut Turn<'_>, from: Offset, end: Offset) {
        if self.salvage.as_ref().is_some_and(|it| it.retry_at() == Mono::NEVER) {
            return;
        }
        let suspected_end = self.salvage.take().filter(|it| it.from == from).and_then(|it| it.suspected_end);
        let (reads_committed, stage) = (self.settings.reads_committed, Stage::Measuring);
        self.measure(turn, Salvage { from, end, rounds_count: 0, suspected_end, reads_committed, stage });
    }

    /// The result of the read at the end of the corrupt range.
    pub fn on_measured(&mut self, turn: &mut Turn<'_>, result: &FetchResult) {
        let Some(salvage) = self.salvage.take_if(|it| matches!(it.stage, Stage::Measuring)) else { return };
        match result.corrupt_end().filter(|end| *end > salvage.end) {
            Some(end) => self.measure(turn, Salvage { end, ..*salvage }),
            None => self.start_round(turn, salvage.from, *salvage),
        }
    }

    pub fn on_replica_response(&mut self, turn: &mut Turn<'_>, result: &Result<Bytes, PeerError>) {
        let is_current = |salvage: &Salvage| salvage.reads_committed == self.settings.reads_committed;
        let Some(mut salvage) = self.salvage.take().map(|it| *it).filter(is_current) else { return };
        let Stage::Fetching(_, replica, mut round) = std::mem::replace(&mut salvage.stage, Stage::Measuring)
        else {
            return;
        };
        let response = result.as_deref().ok().and_then(|body| peers::read::<FetchRequest<'_>>(body).ok());
        let data = response.as_ref().and_then(|it| it.responses.first()?.partitions.first());
        match data.map(|data| (self.examine(turn, replica, round.offset, data), data)) {
            Some((Finding::Intact(len), data)) if round.offset == salvage.from => {
                let records = Bytes::copy_from_slice(&data.records.as_deref().unwrap_or_default()[..len]);
                let aborted = data.aborted_transactions.as_deref().unwrap_or_default();
                self.source.keep(turn.now.mono, salvage.from, records, aborted);
                self.wake_at(turn, self.source.deadline());
                let fields = [("from", salvage.from.to_string()), ("node.id", replica.to_string())];
                return self.log(
                    turn,
                    Level::Warn,
                    "found corrupt records; delivering another replica's copy",
                    &fields,
                );
            }
            Some((Finding::Intact(_), _)) => return self.conclude(turn, round.offset, salvage),
            Some((Finding::Missing(end), _)) => round.lost_end = round.lost_end.min(end),
            Some((Finding::Unknown, _)) | None => round.unavailable = Some(replica),
        }
        self.continue_round(turn, round, salvage);
    }

    fn measure(&mut self, turn: &mut Turn<'_>, salvage: Salvage) {
        let leader = turn.partitions.leader(turn.node, self.origin.key);
        let may_continue = leader.is_ok_and(|(it, _)| it.is_served_remotely(salvage.end))
            && salvage.end.0 - salvage.from.0 < PROBES_COUNT_MAX;
        if may_continue && self.origin.plan(turn, Purpose::Salvage, self.origin.params(salvage.end)).is_none()
        {
            self.salvage = Some(Box::new(salvage));
        } else {
            self.start_round(turn, salvage.from, salvage);
        }
    }

    fn start_round(&mut self, turn: &mut Turn<'_>, offset: Offset, salvage: Salvage) {
        let key = self.origin.key;
        let Some(image) = turn.node.image.partition(key.topic, key.partition) else { return };
        let mut remaining =
            Vec::from_iter(image.replicas.iter().copied().filter(|id| *id != turn.node.identity.id));
        remaining.sort_by_key(|id| image.isr.contains(id));
        let is_local =
            turn.partitions.leader(turn.node, key).is_ok_and(|(it, _)| !it.is_served_remotely(offset));
        if remaining.is_empty() && is_local {
            return self.skip(turn, salvage.from, salvage.end);
        }
        self.continue_round(
            turn,
            Round { offset, lost_end: salvage.end, remaining, unavailable: None },
            salvage,
        );
    }

    fn continue_round(&mut self, turn: &mut Turn<'_>, mut round: Round, mut salvage: Salvage) {
        if let Some(replica) = round.remaining.pop() {
            // Only the records at `from` are delivered. Elsewhere one batch is enough.
            let max_bytes = if round.offset == salvage.from { FETCH_BYTES_MAX } else { 1 };
            let request = self.fetch_from(turn, replica, round.offset, max_bytes);
            salvage.stage = Stage::Fetching(request, replica, round);
            self.salvage = Some(Box::new(salvage));
        } else if let Some(replica) = round.unavailable {
            let fields = [("from", salvage.from.to_string()), ("node.id", replica.to_string())];
            self.log(
                turn,
                Level::Warn,
                "found corrupt records; waiting for a replica that may have them",
                &fields,
            );
            self.search_later(turn, Salvage { suspected_end: None, ..salvage });
        } else if round.lost_end < salvage.end && salvage.rounds_count < PROBES_COUNT_MAX {
            salvage.rounds_count += 1;
            self.start_round(turn, round.lost_end, salvage);
        } else {
            self.conclude(turn, round.lost_end, salvage);
        }
    }

    /// The search has found no copy up to `end`. Skips the offsets for which the previous search found no
    /// copy either.
    fn conclude(&mut self, turn: &mut Turn<'_>, end: Offset, salvage: Salvage) {
        match salvage.suspected_end {
            Some(suspected_end) => self.skip(turn, salvage.from, end.min(suspected_end)),
            None => self.search_later(turn, Salvage { suspected_end: Some(end), ..salvage }),
        }
    }

    fn search_later(&mut self, turn: &mut Turn<'_>, salvage: Salvage) {
        let at = turn.now.mono.after_ms(RETRY_BACKOFF_MS);
        self.salvage = Some(Box::new(Salvage { stage: Stage::BackingOff(at), ..salvage }));
        self.wake_at(turn, at);
    }

    fn skip(&mut self, turn: &mut Turn<'_>, from: Offset, end: Offset) {
        let Ok((partition, _)) = turn.partitions.leader(turn.node, self.origin.key) else { return };
        let end = end.min(partition.end_for(ReadEnd::HighWatermark));
        turn.node.metrics.share.corrupt_skipped += self.window.skip(from, end);
        let fields = [("from", from.to_string()), ("end", end.to_string())];
        self.log(turn, Level::Error, "skipping corrupt records that have no intact copy", &fields);
    }

    fn fetch_from(&self, turn: &mut Turn<'_>, replica: BrokerId, offset: Offset, max_bytes: i32) -> Token {
        let partitions = vec![FetchPartition {
            partition: self.origin.key.partition.0,
            current_leader_epoch: self.origin.epoch.0,
            fetch_offset: offset.0,
            partition_max_bytes: max_bytes,
            ..Default::default()
        }];
        let topics = vec![FetchTopic { topic_id: self.origin.key.topic, partitions, ..Default::default() }];
        let isolation_level = self.settings.reads_committed.into();
        let request = FetchRequest { max_bytes, isolation_level, topics, ..Default::default() };
        peers::send(turn.node, Issuer::Share, Peer::Broker(replica), &request, None, turn.effects)
            .expect("numbers can always be encoded")
    }

    fn examine(
        &self,
        turn: &mut Turn<'_>,
        replica: BrokerId,
        offset: Offset,
        data: &PartitionData<'_>,
    ) -> Finding {
        let (key, image) = (self.origin.key, &turn.node.image);
        let (Ok((partition, _)), Some(assignment)) =
            (turn.partitions.leader(turn.node, key), image.partition(key.topic, key.partition))
        else {
            return Finding::Unknown;
        };
        let dir = image.brokers.get(&replica).zip(assignment.directory_of(replica));
        let is_online = dir.is_none_or(|(broker, dir)| broker.has_online_dir(dir));
        let is_behind =
            partition.isr.follower(replica).is_some_and(|it| (Offset::ZERO..=offset).contains(&it.end));
        let records = data.records.as_deref().unwrap_or_default();
        let missing = Finding::Missing(offset.plus(1));
        match ErrorCode::try_from(data.error_code) {
            Ok(ErrorCode::None) if !records.is_empty() => {}
            Ok(ErrorCode::None | ErrorCode::OffsetNotAvailable) if is_behind => {
                return Finding::Missing(Offset(i64::MAX));
            }
            Ok(ErrorCode::KafkaStorageError) if is_online => return missing,
            Ok(ErrorCode::CorruptMessage | ErrorCode::OffsetOutOfRange) => return missing,
            _ => return Finding::Unknown,
        }
        let end = partition.end_for(if self.settings.reads_committed {
            ReadEnd::LastStable
        } else {
            ReadEnd::HighWatermark
        });
        let (mut len, mut next) = (0, offset);
        let finding = loop {
            let Ok(header) = Header::parse(&records[len..]) else { break missing };
            let batch = records[len..].get(..header.size as usize);
            if header.last < next || !batch.is_some_and(|batch| header.crc_matches(batch)) {
                break missing;
            }
            if header.magic == 2 && header.base > next && len == 0 {
                break Finding::Missing(header.base);
            }
            // A replica outside the ISR may have records that it has yet to truncate.
            let may_diverge =
                !assignment.isr.contains(&replica) && header.epoch != partition.epoch_of(header.last);
            if header.last >= end || may_diverge {
                break Finding::Unknown;
            }
            (len, next) = (len + header.size as usize, header.last.plus(1));
        };
        if len > 0 { Finding::Intact(len) } else { finding }
    }
}
