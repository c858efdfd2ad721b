//! A Produce from its batch to its completed write.
//!
//! Invariant: a failed write is rolled back before another batch is planned.

use protocol::{ErrorCode, Now};

use super::early::wait_or_reject;
use super::transactions::Batch;
use super::{DataPath, failures, file_work};
use crate::messages::ids::{Issuer, PartitionKey, Requester, Token};
use crate::messages::io::IoResult;
use crate::messages::job::JobQueue;
use crate::messages::partition::{PartitionRequest, ShardResponse};
use crate::messages::timer::Timer;
use crate::node::Node;
use crate::partitions::cx::Cx;
use crate::partitions::partition::{Partition, error_response};
use crate::partitions::table::notice::Notice;
use crate::partitions::table::operation::Operation;
use crate::partitions::table::state::Entry;
use crate::partitions::table::{Table, serving};

impl DataPath {
    /// Plans the batch of a [`PartitionRequest::Produce`]. Returns `None` if the response comes later.
    #[inline]
    pub fn produce(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        requester: Requester,
        key: PartitionKey,
        request: PartitionRequest,
    ) -> Option<ShardResponse> {
        let Some(partition) = serving(&mut table.entries, table.stage, &table.page_cache, key) else {
            return wait_or_reject(table, cx.now, cx.node, requester, key, request);
        };
        let PartitionRequest::Produce { records, info, acks, transaction, .. } = request else { return None };
        // The producer retries until the transaction is resolved.
        if partition.is_in_doubt(info.producer_id) {
            table.rejections.insert(cx.now.mono, key, (&info).into(), ErrorCode::NotLeaderOrFollower);
            return Some(error_response(ErrorCode::NotLeaderOrFollower, None));
        }
        if let Some(transaction) = transaction
            && partition.needs_verification(&info)
        {
            let batch = Batch { records, info, acks, requester, transaction, arrived_at: cx.now.mono };
            return self.transactions.start_verification(cx, table, key, batch);
        }
        if let Some(error) = table.rejections.check(cx.now.mono, key, &info, partition) {
            return Some(error_response(error, None));
        }
        table.page_cache.pass(records.len() as u64);
        let response = partition.produce(cx.now, records, &info, acks, requester, &mut table.spare);
        if let Some(ShardResponse::Produce { error, .. }) = response {
            if error == ErrorCode::OutOfOrderSequenceNumber {
                return match self.recalls.maybe_recall(cx, table, key, info) {
                    true => Some(error_response(ErrorCode::RequestTimedOut, None)),
                    false => response,
                };
            }
            table.rejections.insert(cx.now.mono, key, (&info).into(), error);
            if error == ErrorCode::InvalidProducerEpoch {
                partition.log_fenced_producer(cx.now.mono, cx.node, &info, None, cx.effects);
            }
        }
        if response.is_none() && !std::mem::replace(&mut partition.dirty, true) {
            table.dirty.push(key);
        }
        response
    }

    /// Writes the queued batches of every partition at the end of a pass, and calls `on_write` for each.
    #[inline(always)]
    pub fn write_queued(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        mut on_write: impl FnMut(&mut Node, &mut Partition),
    ) {
        for key in table.dirty.drain(..) {
            let Some(entry) = table.entries.get_mut(&key) else { continue };
            let Some(partition) = entry.open() else { continue };
            partition.dirty = false;
            if let Some(deadline) = partition.next_expiry() {
                // A duplicate of a written batch also waits for replicas, although no write follows.
                cx.node.timers.insert(deadline, Timer::ProduceTimeout(key));
            }
            if partition.may_write() {
                let token = cx.node.token(Issuer::Partition);
                partition.write(
                    cx.now.mono,
                    token,
                    &mut self.tail,
                    cx.node.dirs.spare_bytes(partition.dir),
                    cx.effects,
                );
                table.worklists.track_preallocation(partition);
                on_write(cx.node, partition);
                entry.in_flight += 1;
                table.operations.insert(token, (key, Operation::Append));
            }
        }
        if let Some(deadline) = self.tail.next_expiry(cx.now.mono) {
            cx.node.timers.insert(deadline, Timer::TailExpiry);
        }
    }
}

/// Handles the result of a write, whose operation has ended.
#[inline]
pub fn on_appended(
    cx: &mut Cx<'_>,
    table: &mut Table,
    key: PartitionKey,
    token: Token,
    result: IoResult<()>,
) {
    let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) else { return };
    let size = partition.written_size();
    let end = partition.log.end();
    if result.is_err() && partition.followed().is_none() {
        for rejected in partition.log.producers().sequences_from(end) {
            table.rejections.insert(cx.now.mono, key, rejected, ErrorCode::KafkaStorageError);
        }
    }
    let back = partition.on_appended(token, result, &mut table.responses);
    if result.is_ok() && partition.followed().is_none() {
        let counts = cx.node.metrics.topics.of(partition.metrics_slot);
        counts.bytes_in += size;
        counts.messages_in += (partition.log.end().0 - end.0) as u64;
    }
    if result.is_ok() && !partition.isr.is_out_of_sync {
        cx.node.on_appended(cx.now.mono, partition.dir, partition.log.config(), size);
    }
    partition.fire(&mut table.fired);
    if partition.has_queued() && !std::mem::replace(&mut partition.dirty, true) {
        table.dirty.push(key);
    }
    let dir = partition.dir;
    match result {
        Ok(()) => failures::record_space(cx, table, dir),
        Err(failure) => {
            failures::on_log_failure(cx, table, key, failure);
            table.notices.push(Notice::WriteFailed { key, size_bytes: size, failure });
        }
    }
    if let Some(back) = back {
        file_work::roll_back(cx, table, key, Box::new(back), JobQueue::AwaitedFile(Some(key)));
    }
    file_work::after_write(cx, table, key);
}

pub fn expire_produces(table: &mut Table, now: Now, node: &mut Node, key: PartitionKey) {
    if let Some(partition) = table.entries.get_mut(&key).and_then(Entry::open) {
        let before = table.responses.len();
        partition.expire_produces(now.mono, &mut table.responses);
        node.metrics.produces_expired += (table.responses.len() - before) as u64;
        if let Some(deadline) = partition.next_expiry() {
            node.timers.insert(deadline, Timer::ProduceTimeout(key));
        }
    }
}
