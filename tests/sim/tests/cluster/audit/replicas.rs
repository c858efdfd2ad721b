//! The invariants of partitions (P) and of producer state (T).
//!
//! When a replica's high watermark advances, the newly committed batches are read from its files and checked
//! against the ledger. The topic with unclean elections has no ledger: its replicas must only be equal in the
//! end, except for corruption that a leader has kept.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use broker::Shard;
use broker::coordinators::{SHARE_STATE_TOPIC, TRANSACTION_TOPIC};
use broker::messages::ids::PartitionKey;
use broker::partitions::partition::{Partition, Role};
use metadata::delta::Delta;
use metadata::image::Image;
use metadata::topics::{self, is_internal};
use protocol::{BrokerId, Offset};
use storage::epochs::Epochs;
use storage::remote::records::METADATA_TOPIC;

use super::ledger::{Entry, Ledger};
use super::{Audit, Files};
use crate::clients::{KEPT, LOOSE};
use crate::cluster::Host;
use crate::plan::Cue;

const NODES_MAX: usize = 7;

/// A replica's state after the last turn of its core.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Replica {
    role: Role,
    start: i64,
    local_start: i64,
    lso: i64,
    hw: i64,
    leo: i64,
    /// The start of the latest epoch. It decreases if a new leader fails to write fetched records.
    epoch_start: i64,
    is_compacted: bool,
    /// The ISR and the proposed ISR, with one bit per node.
    isr: u8,
    proposed: u8,
    partition_epoch: i32,
}

/// The observed history of a partition.
#[derive(Default)]
pub struct Known {
    ledger: Ledger,
    replicas: [Option<Replica>; NODES_MAX],
    /// The offset up to which each replica was checked in its current incarnation.
    compared: [i64; NODES_MAX],
    /// The end offset of each replica's segment with injected bit rot, of which the replica may not know yet.
    /// Only the final check reads below it again.
    rotten_end: [i64; NODES_MAX],
    /// The highest log end offset of each replica.
    reached: [i64; NODES_MAX],
    /// The leader of each leader epoch.
    leaders: BTreeMap<i32, usize>,
    /// Each replica's leader epochs after its last turn.
    epochs: [Epochs; NODES_MAX],
    /// The leader epochs in the log of each epoch's leader.
    leaders_epochs: BTreeMap<i32, Epochs>,
    /// The offset ranges of all holes seen.
    holes: BTreeSet<(i64, i64)>,
    /// A replica was leader while its log had a hole (a corrupt offset range), so holes may never be
    /// repaired.
    has_led_with_hole: bool,
    /// The epoch and next sequence of each producer in the ledger.
    producers: BTreeMap<i64, (i16, i32)>,
    /// The first offset of each transaction that is open at the ledger's end, by producer.
    open: BTreeMap<i64, i64>,
    /// The highest DeleteRecords offset requested.
    deleted: i64,
    /// Offsets that a follower held above its high watermark when it learned of their deletion. The leader
    /// had no epochs left to compare them with, and a crash may restore them. Also those that
    /// `is_hidden_by_leader`.
    unverified: Vec<Range<i64>>,
}

impl Known {
    pub fn forget(&mut self, number: usize) {
        self.replicas[number] = None;
        self.compared[number] = 0;
    }

    /// Checks a truncation to `end`: the leader must have a different record there, or none.
    fn check_truncation(&self, number: usize, before: Replica, end: i64, at: std::fmt::Arguments<'_>) {
        let leaders = match before.role {
            Role::Follower(_, epoch) => self.leaders_epochs.get(&epoch.0),
            Role::Leader(_) | Role::Offline => None,
        };
        let Some(leaders) = leaders else { panic!("P9 a log without a leader is truncated: {at}") };
        let own = self.epochs[number].epoch_for(Offset(end));
        let agrees = end >= before.start && own.is_some() && own == leaders.epoch_for(Offset(end));
        assert!(!agrees, "P9 a follower gives up what its leader has: {at}");
    }

    /// Whether a follower's uncommitted batch has the epoch that its leader takes for that offset's. A leader
    /// that has copied a compacted log starts an epoch at its first remaining batch, as Kafka does, so the
    /// epoch before it seems to end too late.
    fn is_hidden_by_leader(&self, role: Role, entry: Entry) -> bool {
        let Role::Follower(_, epoch) = role else { return false };
        let leaders = self.leaders_epochs.get(&epoch.0).and_then(|it| it.epoch_for(Offset(entry.end - 1)));
        leaders.is_some_and(|it| it.0 == entry.epoch)
            && self.ledger.at(entry.base).is_some_and(|committed| committed.epoch > entry.epoch)
    }

    fn note_log(&mut self, number: usize, Partition { role, log, .. }: &Partition) {
        let note = |known: &mut Epochs| {
            if known.entries() != log.epochs().entries() {
                known.clone_from(log.epochs());
            }
        };
        note(&mut self.epochs[number]);
        self.holes.extend(log.holes().iter().map(|hole| (hole.from.0, hole.end.0)));
        if let Role::Leader(epoch) = role {
            note(self.leaders_epochs.entry(epoch.0).or_default());
            self.has_led_with_hole |= !log.holes().is_empty();
        }
    }

    /// Checks the producer epoch and sequence of a committed batch or transaction marker.
    fn follow_producer(&mut self, entry: Entry) {
        let (id, epoch) = entry.producer;
        // The producer is not idempotent.
        if id < 0 {
            return;
        }
        let (last_epoch, next) = self.producers.get(&id).copied().unwrap_or((epoch, 0));
        assert!(epoch >= last_epoch, "T5 a fenced producer has written: {entry:?} behind epoch {last_epoch}");
        let mut next = if epoch == last_epoch { next } else { 0 };
        if entry.is_control {
            self.open.remove(&id);
        } else {
            assert_eq!(entry.sequence, next, "T1 sequences do not follow one another: {entry:?}");
            next += (entry.end - entry.base) as i32;
            if entry.is_transactional {
                self.open.entry(id).or_insert(entry.base);
            }
        }
        self.producers.insert(id, (epoch, next));
    }
}

impl Replica {
    fn of(Partition { role, log, isr, .. }: &Partition) -> Self {
        let start = log.log_start();
        let lso = log.last_stable_offset();
        let hw = log.high_watermark();
        let leo = log.end();
        let proposed = bits(isr.pending().iter().flat_map(|it| &it.members).map(|(id, _)| id));
        Self {
            role: *role,
            start: start.0,
            local_start: log.local_start().0,
            lso: lso.0,
            hw: hw.0,
            leo: leo.0,
            epoch_start: log.epochs().latest().map_or(-1, |latest| latest.start.0),
            is_compacted: log.config().has_gaps,
            isr: bits(&isr.members),
            proposed,
            partition_epoch: isr.partition_epoch,
        }
    }
}

fn bits<'a>(ids: impl IntoIterator<Item = &'a BrokerId>) -> u8 {
    ids.into_iter().map(|id| 1 << id.0).sum()
}

/// A broker's replica, if its log is open and in service.
pub fn replica_on(host: &Host, key: PartitionKey) -> Option<&Partition> {
    let node = host.node.as_ref()?;
    let mut open = node.shard(node.identity.owner(key).0)?.partitions().table.open();
    open.find(|partition| partition.key == key && partition.role != Role::Offline)
}

fn describe(partition: &topics::Partition) -> String {
    let ids = |ids: &[BrokerId]| ids.iter().map(|id| id.0).collect::<Vec<_>>();
    let topics::Partition { leader, leader_epoch, partition_epoch, recovery, .. } = partition;
    let [replicas, isr, elr, adding] =
        [&partition.replicas, &partition.isr, &partition.elr, &partition.adding].map(|list| ids(list));
    format!(
        "leader {leader} in {leader_epoch}/{partition_epoch} of {replicas:?} isr {isr:?} elr {elr:?} adding {adding:?} {recovery:?}"
    )
}

impl Audit {
    /// Whether the topic must never lose committed records.
    pub(super) fn has_ledger(&self, topic: &str) -> bool {
        !(topic.starts_with(LOOSE) || self.loses_remote_metadata && topic == METADATA_TOPIC)
    }

    /// The committed batch that holds an offset.
    pub fn committed(&self, key: PartitionKey, offset: i64) -> Option<Entry> {
        self.partitions.get(&key)?.ledger.at(offset)
    }

    pub fn committed_end(&self, key: PartitionKey) -> i64 {
        self.partitions.get(&key).map_or(0, |known| known.ledger.end())
    }

    /// Allows deletion below `end`. Returns the highest such offset so far.
    pub fn deletes(&mut self, key: PartitionKey, end: i64) -> i64 {
        let known = self.partitions.entry(key).or_default();
        known.deleted = known.deleted.max(end);
        known.deleted
    }

    /// Allows corrupt batches below `end` in a replica's files, until the final check.
    pub fn allow_rot(&mut self, key: PartitionKey, number: usize, end: Offset) {
        self.partitions.entry(key).or_default().rotten_end[number] = end.0;
    }

    /// Records this turn's commits of leaders that the next image removes, which cannot be seen later. Only a
    /// leader is ever ahead of the ledger.
    pub fn before_image(&mut self, files: Files<'_>, number: usize, shard: &Shard, image: &Image) {
        for partition in shard.partitions().table.open() {
            let now = Replica::of(partition);
            let key = partition.key;
            let next = image.partition(key.topic, key.partition);
            let stays = next.is_some_and(|next| next.replicas.contains(&BrokerId(number as i32)));
            if !stays && self.has_ledger(&partition.topic) && now.hw > self.committed_end(key) {
                let at = format_args!("{}-{} on node {number} {now:?}", partition.topic, key.partition);
                self.log_verbose(format_args!("{at} is removed"));
                self.compare(files, number, partition, at);
                self.mark("a leader commits in the turn that removes it");
                self.bequeathed.push(key);
            }
        }
    }

    pub(super) fn shard_turn(&mut self, hosts: &[Host], number: usize, core: u16, shard: &Shard) {
        while let Some(key) = self.bequeathed.pop() {
            self.check_candidates(hosts, key);
        }
        // `__transaction_state` is checked first, because on a single node a PrepareCommit or PrepareAbort
        // record and its transaction markers are committed in the same turn.
        let of = |is_state| {
            shard.partitions().table.open().filter(move |it| (&*it.topic == TRANSACTION_TOPIC) == is_state)
        };
        for partition in of(true).chain(of(false)) {
            let now = Replica::of(partition);
            let key = partition.key;
            let has_ledger = self.has_ledger(&partition.topic);
            let known = self.partitions.entry(key).or_default();
            known.reached[number] = known.reached[number].max(now.leo);
            if now.role == Role::Offline {
                // The replica may have written or committed records in the turn in which its log dir failed.
                if has_ledger && now.hw > known.ledger.end() {
                    self.compare(hosts[number].files(), number, partition, format_args!("{key:?} {now:?}"));
                }
                continue;
            }
            let before = known.replicas[number].replace(now);
            if before == Some(now) {
                continue;
            }
            let name = format_args!("{}-{} on node {number}", partition.topic, key.partition);
            let at = format_args!("{name} {now:?}, before {before:?}");
            let owner = hosts[number].node.as_ref().map(|node| node.identity.owner(key).0);
            assert_eq!(owner, Some(core), "X1 a partition is on another core than its own: {at}");
            assert!(now.hw <= now.leo, "P6 a high watermark is beyond the log: {at}");
            assert!(now.start <= now.hw, "P12 a log starts beyond its high watermark: {at}");
            // An empty log may be that of a replica that was removed and is assigned again.
            if let Some(before) = before.filter(|before| (1..before.leo).contains(&now.leo)) {
                known.check_truncation(number, before, now.leo, at);
            }
            let skipped = before.map(|before| before.hw..before.leo.min(now.start));
            known.unverified.extend(skipped.filter(|offsets| !offsets.is_empty()));
            known.note_log(number, partition);
            if let Role::Leader(epoch) = now.role {
                let first = *known.leaders.entry(epoch.0).or_insert(number);
                assert_eq!(first, number, "P10 two leaders of an epoch: {at}");
                self.check_leader(number, partition, before.filter(|before| before.role == now.role), at);
            }
            self.log_verbose(format_args!("{name} {now:?}"));
            match before {
                Some(before) if now.leo < before.leo && now.leo > 0 => {
                    self.cues.push((Cue::Truncates, number));
                    self.mark("a follower truncates");
                }
                Some(before) if now.start > before.leo => {
                    self.mark("a follower begins at the leader's log start")
                }
                Some(before) if now.local_start > before.leo => {
                    self.mark("a follower begins in the remote tier")
                }
                Some(before) if now.local_start > before.local_start.max(now.start) => {
                    self.mark("local segments are deleted");
                    self.note_finished(shard);
                }
                _ => {}
            }
            if partition.log.config().tiering.is_some() && has_ledger {
                self.check_retention(partition, at);
                self.check_offloaded(partition, before.map_or(0, |before| before.local_start), at);
            }
            if has_ledger {
                let has_grown = self.compare(hosts[number].files(), number, partition, at);
                if has_grown || before.is_none_or(|before| now.leo < before.leo) {
                    self.check_candidates(hosts, key);
                }
            }
        }
    }

    /// `before` is the previous state, if the replica led in the same epoch.
    fn check_leader(
        &mut self,
        number: usize,
        partition: &Partition,
        before: Option<Replica>,
        at: std::fmt::Arguments<'_>,
    ) {
        let now = Replica::of(partition);
        let Partition { key, log, isr, .. } = partition;
        self.cues.extend(before.is_none().then_some((Cue::Leads, number)));
        let before = before.unwrap_or(now);
        self.cues.extend((before.hw < now.hw && now.hw < now.leo).then_some((Cue::Commits, number)));
        self.cues
            .extend((before.isr != now.isr && isr.members.len() == 1).then_some((Cue::StandsAlone, number)));
        if now.proposed != 0 && now.proposed != before.proposed {
            self.cues.push((Cue::Proposes, number));
            self.cues.extend((now.proposed & !now.isr).checked_ilog2().map(|id| (Cue::Joins, id as usize)));
        }
        assert!(now.hw >= before.hw, "P6 a leader's high watermark goes back: {at}");
        assert!(now.lso >= before.lso, "T4 a leader's last stable offset goes back: {at}");
        assert!(now.start >= before.start, "P12 a leader's log start goes back: {at}");
        assert!(now.partition_epoch >= before.partition_epoch, "P4 a leader goes back to an older ISR: {at}");
        let noted = log.epochs().latest().map(|latest| Role::Leader(latest.epoch));
        assert_eq!(noted, Some(now.role), "P8 a leader has not noted where its epoch begins: {at}");
        let own = if log.config().flush_messages == 1 { log.synced_end() } else { log.end() };
        // A leader lets a follower pass the holes of its own log.
        for follower in isr.followers.iter().filter(|_| !self.partitions[key].has_led_with_hole) {
            let reached = self.partitions[key].reached[follower.id.0 as usize];
            assert!(
                follower.end.0 <= reached,
                "W1 node {} has not written up to {}: {at}",
                follower.id,
                follower.end
            );
        }
        let is_due = isr.members.len() >= self.min_isr && isr.replicated(own).0 > now.hw;
        assert!(!is_due, "L1 a high watermark stalls without cause: {at}");
        let state = self.image.partition(key.topic, key.partition);
        if let Some(state) = state.filter(|state| now.role == Role::Leader(state.leader_epoch)) {
            let unknown = bits(&state.isr) & !(now.isr | now.proposed);
            assert_eq!(unknown, 0, "P4 a leader does not wait for all of the ISR: {at}, {}", describe(state));
        }
    }

    /// Checks a replica's committed batches against the ledger. Returns whether the ledger grew.
    fn compare(
        &mut self,
        files: Files<'_>,
        number: usize,
        partition: &Partition,
        at: std::fmt::Arguments<'_>,
    ) -> bool {
        let known = self.partitions.entry(partition.key).or_default();
        let now = Replica::of(partition);
        let is_compacted = is_internal(&partition.topic);
        if &*partition.topic == SHARE_STATE_TOPIC && now.start > known.deleted {
            known.deleted = now.start;
            *self.marks.entry("share state is pruned").or_default() += 1;
        }
        assert!(now.start <= known.deleted || is_compacted, "S9 records are deleted unasked: {at}");
        let start = now.local_start.max(known.rotten_end[number]);
        let mut next = known.compared[number].min(now.hw).max(start);
        let mut has_grown = false;
        // The batches after a hole that is yet to be passed are compared once it is repaired.
        let hole = partition.log.holes().iter().find(|hole| hole.end.0 > next);
        for entry in files.read(partition, next, now.hw, hole) {
            assert!(
                entry.base <= next || is_compacted,
                "S1 a log has a gap: from {next} to {}, {at}",
                entry.base
            );
            next = entry.end;
            let taken = known.ledger.take(entry, is_compacted);
            if taken.is_err() && is_compacted && known.is_hidden_by_leader(now.role, entry) {
                known.unverified.push(entry.base..entry.end);
                *self.marks.entry("compaction hides a divergence").or_default() += 1;
            }
            if taken.is_err() && known.unverified.iter().any(|offsets| offsets.contains(&entry.base)) {
                continue;
            }
            let is_new =
                taken.unwrap_or_else(|other| panic!("P2 replicas differ: {entry:?} against {other:?}, {at}"));
            let epoch = partition.log.epochs().epoch_for(Offset(entry.end - 1)).map(|epoch| epoch.0);
            // A crash may restore deleted records without their leader epoch entries.
            assert!(
                epoch == Some(entry.epoch) || entry.end <= known.deleted,
                "P8 the epochs are not those of the log: {entry:?}, {at}"
            );
            if is_new && &*partition.topic == KEPT {
                known.follow_producer(entry);
            }
            if is_new {
                self.transactions.take(files, partition, entry);
            }
            has_grown |= is_new;
        }
        known.compared[number] = next;
        if has_grown {
            let holders = known.reached.iter().filter(|end| **end >= next).count();
            assert!(holders >= self.min_isr, "P11 too few have what is committed: {at}");
        }
        if &*partition.topic == KEPT && now.hw == known.ledger.end() && matches!(now.role, Role::Leader(_)) {
            let first_open = known.open.values().min().copied().unwrap_or(now.hw);
            assert!(
                now.lso <= first_open || now.leo > now.hw,
                "T4 an open transaction is stable: at {first_open}, {at}"
            );
            assert!(
                now.lso >= first_open,
                "T4 a transaction that has ended is not stable: {first_open}, {at}"
            );
        }
        has_grown
    }

    /// Checks that every electable replica has all committed records.
    fn check_candidates(&self, hosts: &[Host], key: PartitionKey) {
        let last = self.partitions.get(&key).and_then(|known| known.ledger.last());
        let (Some(last), Some(state)) = (last, self.image.partition(key.topic, key.partition)) else {
            return;
        };
        for id in state.isr.iter().chain(&state.elr) {
            let host = &hosts[id.0 as usize];
            let Some(partition) = replica_on(host, key).filter(|_| self.is_registered(host)) else {
                continue;
            };
            let now = Replica::of(partition);
            let epoch = partition.log.epochs().epoch_for(Offset(last.end - 1)).map(|epoch| epoch.0);
            assert!(
                now.leo >= last.end
                    && (epoch == Some(last.epoch) || self.partitions[&key].deleted >= last.end),
                "P3 who may lead lacks what is committed: {}-{} on node {id} {now:?} in {epoch:?}, {last:?}, {}",
                partition.topic,
                key.partition,
                describe(state)
            );
        }
    }

    /// Checks the ISR and ELR of every partition after a metadata change.
    pub(super) fn changes(&mut self, hosts: &[Host], delta: &Delta) {
        for broker in delta.brokers.iter().filter_map(|change| change.after.as_ref()) {
            let id = broker.id;
            let epoch = broker.epoch;
            let is_active = broker.is_active();
            self.log(format_args!("broker {id} in {epoch} fenced: {}, active: {is_active}", broker.fenced));
        }
        for (topic, change) in
            delta.topics.iter().flat_map(|of| of.partitions.iter().map(|it| (&of.topic, it)))
        {
            let Some(after) = &change.after else {
                if let Some(before) = &change.before {
                    self.note_deletion(
                        hosts,
                        PartitionKey { topic: topic.id, partition: change.key },
                        before,
                    );
                }
                continue;
            };
            self.log(format_args!("{}-{} {}", topic.name, change.key, describe(after)));
            let Some(before) = &change.before else { continue };
            match after.leader {
                leader if leader == before.leader || !after.has_leader() => {}
                leader if before.isr.contains(&leader) => self.mark("an election from the ISR"),
                leader if before.elr.contains(&leader) => self.mark("an election from the ELR"),
                _ => self.mark("an election from neither"),
            }
            if before.is_reassigning() && !after.is_reassigning() {
                self.mark("a reassignment ends");
            }
        }
        if delta.topics.is_empty() && delta.brokers.is_empty() {
            return;
        }
        for (topic, partition, state) in self.image.partitions() {
            let is_alive = |id| self.image.brokers.get(id).is_some_and(|broker| !broker.fenced);
            // As in Kafka, a cancelled reassignment puts the first replica into an empty ISR, fenced or not.
            // That is rejected unless the topic allows unclean elections.
            let is_reverted =
                &*topic.name == LOOSE && !state.has_leader() && state.isr[..] == state.replicas[..1];
            let is_valid = state.isr.iter().all(|id| {
                (is_alive(id) || is_reverted) && state.replicas.contains(id) && !state.elr.contains(id)
            }) && (!state.has_leader() || state.isr.contains(&state.leader))
                && (state.isr.len() < self.min_isr || state.elr.is_empty());
            assert!(is_valid, "P5 an ISR that cannot be: {}-{partition} {}", topic.name, describe(state));
            self.check_candidates(hosts, PartitionKey { topic: topic.id, partition });
        }
    }

    pub(super) fn why_partitions_unconverged(&self) -> Option<String> {
        self.image.partitions().find_map(|(topic, partition, state)| {
            let known = self.partitions.get(&PartitionKey { topic: topic.id, partition });
            let replicas: Vec<_> = state.replicas.iter().map(|id| known?.replicas[id.0 as usize]).collect();
            let all = |offset: fn(Replica) -> i64| {
                replicas
                    .iter()
                    .all(|replica| replica.is_some() && replica.map(offset) == replicas[0].map(|it| it.leo))
            };
            let what = match state.has_leader() {
                false => "L1 no leader",
                _ if state.isr.len() < state.replicas.len() => "L1 a replica is not in sync",
                _ if state.is_reassigning() => "L1 a reassignment does not end",
                _ if !all(|replica| replica.leo) => "L1 logs end apart",
                _ if !all(|replica| replica.hw) => "L1 a high watermark stays behind",
                _ if !all(|replica| replica.lso) => "L4 a transaction stays open",
                _ => return None,
            };
            Some(format!("{what}: {}-{partition} {} {replicas:?}", topic.name, describe(state)))
        })
    }

    /// Rechecks the files of all replicas in full, once the cluster has converged.
    pub fn check_files(&mut self, hosts: &[Host]) {
        let image = Arc::clone(&self.image);
        for (topic, partition, state) in image.partitions() {
            let key = PartitionKey { topic: topic.id, partition };
            let replicas = state.replicas.iter().filter_map(|id| replica_on(&hosts[id.0 as usize], key));
            let offloaded =
                replicas.filter(|it| it.log.config().tiering.is_some()).map(|it| it.log.local_start().0);
            let offloaded_end = offloaded.max().unwrap_or(0);
            let mut first = None;
            for id in &state.replicas {
                let host = &hosts[id.0 as usize];
                let Some(replica) = replica_on(host, key) else { continue };
                let Replica { local_start: start, hw, .. } = Replica::of(replica);
                let at = format_args!("{}-{partition} on node {id}", topic.name);
                if !self.has_ledger(&topic.name) && !replica.log.config().has_gaps {
                    let known = &self.partitions[&key];
                    let mut entries = Vec::new();
                    let mut next = start.max(offloaded_end);
                    for &(from, end) in
                        known.holes.iter().filter(|_| known.has_led_with_hole).chain(&[(hw, hw)])
                    {
                        entries.extend(host.files().read(replica, next, from.min(hw), None));
                        next = next.max(end);
                    }
                    assert!(
                        *first.get_or_insert_with(|| entries.clone()) == entries,
                        "P2 replicas stay apart: {at}"
                    );
                } else if self.has_ledger(&topic.name) && !is_internal(&topic.name) {
                    self.check_offloaded(replica, 0, at);
                    let next = |entry: &Entry| self.committed(key, entry.end);
                    let committed = std::iter::successors(self.committed(key, start), next);
                    assert!(
                        committed.eq(host.files().read(replica, start, hw, None)),
                        "P1 the files have not what is committed: {at}"
                    );
                }
            }
        }
    }
}
