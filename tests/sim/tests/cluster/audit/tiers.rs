//! The invariants of tiered partitions (O): the remote store is checked against the ledger and the metadata.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::Shard;
use broker::messages::ids::PartitionKey;
use broker::partitions::partition::Partition;
use metadata::topics;
use protocol::{Offset, Uuid};
use storage::remote::RemoteLog;
use storage::store::StoredSegment;

use super::{Audit, Entry, replica_on};
use crate::clients::LOOSE;
use crate::cluster::Host;

/// The tolerance of the `retention.bytes` check. A leader only estimates the overlap of two segments.
const RETENTION_SLACK_BYTES: i64 = 3_000;

impl Audit {
    /// Checks that at least `retention.bytes` remain after a replica's log start offset has advanced.
    pub(super) fn check_retention(&mut self, partition: &Partition, at: std::fmt::Arguments<'_>) {
        let key = partition.key;
        let start = partition.log.log_start().0;
        let limit = partition.log.config().retention_bytes;
        if limit >= 0 && start > self.deletes(key, 0) {
            let committed_from =
                |from| self.entries_from(key, from).map(|entry| i64::from(entry.size)).sum::<i64>();
            // As in Kafka, the size of a log includes its uncommitted batches.
            let uncommitted =
                partition.log.size_bytes() as i64 - committed_from(partition.log.local_start().0);
            let kept = committed_from(start) + uncommitted.max(0);
            assert!(
                kept + RETENTION_SLACK_BYTES >= limit,
                "O3 records within retention are deleted: {kept} bytes stay, {at}"
            );
            self.deletes(key, start);
            self.mark("remote retention raises a log start");
        }
    }

    /// Checks that the remote store has every committed batch from `from` to a replica's local log start
    /// offset, and that the replica's leader epoch cache covers them.
    pub(super) fn check_offloaded(&mut self, partition: &Partition, from: i64, at: std::fmt::Arguments<'_>) {
        let key = partition.key;
        let log = &partition.log;
        let from = from.max(log.log_start().0).max(self.deletes(key, 0));
        let end = log.local_start().0;
        if from >= end {
            return;
        }
        let bucket = self.store.bucket();
        let objects = bucket.objects.values().filter(|object| {
            let segment = &object.segment;
            key_of(segment) == key
                && (segment.last.0 >= from && segment.base.0 < end && object.indexes.is_some())
        });
        let batches =
            objects.flat_map(|object| object.batches()).filter(|(header, batch)| header.crc_matches(batch));
        let stored: BTreeSet<_> = batches.map(|(header, _)| (header.base.0, header.epoch.0)).collect();
        for entry in self.entries_from(key, from).take_while(|entry| entry.base < end) {
            assert!(
                stored.contains(&(entry.base, entry.epoch)),
                "O1 a batch is in neither tier: {entry:?}, {at}"
            );
            let epoch = log.epochs().epoch_for(Offset(entry.end - 1)).map(|epoch| epoch.0);
            assert_eq!(
                epoch,
                Some(entry.epoch),
                "O2 the epochs do not cover the remote tier: {entry:?}, {at}"
            );
        }
    }

    /// Checks that no replica still needed the remote segment that was just deleted.
    pub fn check_deletion(&mut self, hosts: &[Host], key: PartitionKey) {
        for partition in hosts.iter().filter_map(|host| replica_on(host, key)) {
            if self.has_ledger(&partition.topic) {
                let at = format_args!("{}-{} after a remote deletion", partition.topic, key.partition);
                self.check_offloaded(partition, 0, at);
            }
        }
    }

    /// Checks that each replica with loaded remote log metadata finds a remote segment for every retained
    /// offset below its local log start offset.
    pub fn check_readable(&mut self, hosts: &[Host]) {
        for (topic, index, state) in Arc::clone(&self.image).partitions() {
            let key = PartitionKey { topic: topic.id, partition: index };
            for id in &state.replicas {
                let host = &hosts[id.0 as usize];
                let replica = replica_on(host, key).filter(|_| self.has_ledger(&topic.name));
                let Some((Partition { log, .. }, remote)) = replica.zip(remote_log_on(host, key)) else {
                    continue;
                };
                let from = Offset(self.deletes(key, 0));
                let bucket = self.store.bucket();
                let is_stored = |id: Uuid| bucket.objects.get(&id).is_some_and(|it| it.indexes.is_some());
                let spans = log.remote_spans(remote, from).take_while(|span| is_stored(span.segment.id));
                let end = spans.last().map_or(from, |span| span.end);
                assert!(
                    end >= log.local_start(),
                    "O6 an offset is readable from neither tier: {end} of {}-{index} on node {id}",
                    topic.name
                );
            }
        }
    }

    /// Records the finished remote segments in a shard's metadata.
    pub(super) fn note_finished(&mut self, shard: &Shard) {
        let finished = shard.partitions().table.remote_logs.values().flat_map(RemoteLog::finished);
        self.finished.extend(finished.map(|segment| segment.id));
    }

    /// The reason why the tiered partitions have not converged, if any.
    pub fn why_tiers_unconverged(&self, hosts: &[Host]) -> Option<String> {
        let bucket = self.store.bucket();
        let mut listed = BTreeSet::<Uuid>::new();
        for (topic, index, state) in self.image.partitions() {
            let key = PartitionKey { topic: topic.id, partition: index };
            for id in &state.replicas {
                let host = &hosts[id.0 as usize];
                let Some(Partition { log, .. }) = replica_on(host, key) else { continue };
                if log.config().tiering.is_none() {
                    continue;
                }
                let at = format_args!("{}-{index} on node {id}", topic.name);
                let Some(remote) = remote_log_on(host, key) else {
                    return Some(format!("O5 the remote metadata is not loaded: {at}"));
                };
                // After an unclean election a replica may have deleted segments that its leader must copy
                // again, or may keep records that no other replica has.
                if log.local_start() < log.end() && &*topic.name != LOOSE {
                    return Some(format!(
                        "O5 local segments stay: from {} to {}, {at}",
                        log.local_start(),
                        log.end()
                    ));
                }
                let spans = log.remote_spans(remote, log.local_start());
                let copied_end = spans.last().map_or(log.local_start(), |span| span.end);
                if *id == state.leader && copied_end < log.active_base() {
                    return Some(format!("O5 closed segments are not copied: from {copied_end}, {at}"));
                }
                for segment in remote.segments().filter(|_| *id == state.leader) {
                    if segment.last < log.log_start() {
                        return Some(format!("O5 a segment below the log start stays: {segment:?}, {at}"));
                    }
                    if segment.is_finished() && !bucket.objects.contains_key(&segment.id) {
                        return Some(format!("O1 a finished segment has no object: {segment:?}, {at}"));
                    }
                    listed.insert(segment.id);
                }
            }
        }
        let is_leaked = |id: &Uuid| self.finished.contains(id) && !listed.contains(id);
        let leaked = bucket
            .objects
            .values()
            .find(|object| is_leaked(&object.segment.id) && !self.may_be_orphaned(hosts, &object.segment))?;
        Some(format!("O5 the object of a finished copy leaks: {:?}", leaked.segment))
    }

    /// Records a partition's objects when its topic is deleted, and the replicas that have a directory then.
    pub(super) fn note_deletion(&mut self, hosts: &[Host], key: PartitionKey, state: &topics::Partition) {
        let bucket = self.store.bucket();
        let segments = bucket.objects.values().map(|object| &object.segment).filter(|it| key_of(it) == key);
        let segments = Vec::from_iter(segments);
        self.stored_at_deletion.extend(segments.iter().map(|it| it.id));
        let mut replicas = Vec::from_iter(state.replicas.iter().map(|id| id.0 as usize));
        replicas.retain(|&number| segments.first().is_some_and(|it| has_dir(&hosts[number], it, "")));
        // These have recovered from any earlier loss of their disks.
        self.wiped.retain(|(of, number)| *of != key || !replicas.contains(number));
        self.hosts_at_deletion.insert(key, replicas);
    }

    /// Records the tiered partitions that lose a directory with this host's disks.
    pub fn note_wipe(&mut self, number: usize, host: &Host) {
        let bucket = self.store.bucket();
        let segments = bucket.objects.values().map(|object| &object.segment);
        self.wiped.extend(segments.filter(|it| has_dir(host, it, "")).map(|it| (key_of(it), number)));
    }

    /// Whether no `-delete` directory is left to resume the deletion of a segment: every replica missed the
    /// topic's deletion or lost its disks, or one that missed it made the copy afterwards. A stray directory
    /// is no decision to delete.
    fn may_be_orphaned(&self, hosts: &[Host], segment: &StoredSegment) -> bool {
        let Some(replicas) = self.hosts_at_deletion.get(&key_of(segment)) else { return false };
        let is_unaware = |number: usize| {
            has_dir(&hosts[number], segment, "-stray") || self.wiped.contains(&(key_of(segment), number))
        };
        let is_late = !self.stored_at_deletion.contains(&segment.id);
        (0..hosts.len()).any(is_unaware)
            && (is_late || replicas.iter().copied().all(is_unaware))
            && !hosts.iter().any(|host| has_dir(host, segment, "-delete"))
    }

    pub fn finished_copies_count(&self) -> usize {
        self.finished.len()
    }

    fn entries_from(&self, key: PartitionKey, from: i64) -> impl Iterator<Item = Entry> {
        std::iter::successors(self.committed(key, from), move |entry| self.committed(key, entry.end))
    }
}

fn key_of(segment: &StoredSegment) -> PartitionKey {
    PartitionKey { topic: segment.topic_id, partition: segment.partition }
}

/// Whether the host has a directory of the segment's partition whose name ends with `suffix`.
fn has_dir(host: &Host, segment: &StoredSegment, suffix: &str) -> bool {
    let name = format!("/{}-{}", segment.topic, segment.partition);
    let id = segment.topic_id.to_string();
    let end = format!("{suffix}/partition.metadata");
    host.disk.files().iter().any(|(path, bytes)| {
        let path = path.to_string_lossy();
        path.contains(&name) && path.ends_with(&end) && String::from_utf8_lossy(bytes).contains(&id)
    })
}

fn remote_log_on(host: &Host, key: PartitionKey) -> Option<&RemoteLog> {
    let node = host.node.as_ref()?;
    let remote = node.shard(node.identity.owner(key).0)?.partitions().table.remote_logs.get(&key)?;
    remote.is_loaded().then_some(remote)
}
