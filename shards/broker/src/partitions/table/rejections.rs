//! Batches of idempotent producers that were rejected with a retriable error, and have not been retried yet.
//!
//! The batches in flight after such a batch get the same error. OUT_OF_ORDER_SEQUENCE_NUMBER would make
//! librdkafka bump its epoch and resend the unacknowledged records of all its partitions, which duplicates
//! them. And a log that does not know the producer would accept them ahead of the rejected batch.
//!
//! Invariant: the batch that the log expects next is never rejected here, nor is a duplicate.

use protocol::{ErrorCode, Map, Mono, ProducerEpoch, ProducerId};
use storage::batch::{BatchInfo, add_sequence, sub_sequence};
use storage::producers::Sequences;

use super::Table;
use crate::messages::ids::{CoreId, PartitionKey};
use crate::messages::partition::{FetchResult, PartitionRequest, ShardResponse};
use crate::partitions::partition::{
    Partition, Role, delete_records_error, epoch_end_error, error_response, list_offsets_error,
};

/// How long a retry is awaited: the default `request.timeout.ms`.
const RETRY_WAIT_MS_MAX: i64 = 30_000;
/// The most rejections that are tracked. Beyond that, later batches get only Kafka's usual sequence check.
const PENDING_COUNT_MAX: usize = 100_000;

#[derive(Default)]
pub(in crate::partitions) struct Rejections {
    pending: Map<(PartitionKey, ProducerId, ProducerEpoch), Rejection>,
}

struct Rejection {
    first_sequence: i32,
    last_sequence: i32,
    error: ErrorCode,
    until: Mono,
}

impl Table {
    /// Responds in the place of a partition's owner that is stuck.
    #[cold]
    pub fn reject_for_owner(
        &mut self,
        now: Mono,
        key: PartitionKey,
        request: &PartitionRequest,
    ) -> ShardResponse {
        if let PartitionRequest::Produce { info, .. } = request {
            self.on_rejected(now, key, info.into());
        }
        unavailable_response(request, ErrorCode::NotLeaderOrFollower)
    }

    /// Remembers batches that were rejected because their shard was stuck.
    pub fn on_rejected(&mut self, now: Mono, key: PartitionKey, batches: Sequences) {
        self.rejections.insert(now, key, batches, ErrorCode::NotLeaderOrFollower);
    }

    /// Removes the batches that were rejected in the place of `owner`, which must now await their retries.
    pub fn take_rejected(&mut self, owner: CoreId) -> Vec<(PartitionKey, Sequences)> {
        let taken = self.rejections.pending.extract_if(|(key, ..), _| self.identity.owner(*key) == owner);
        taken
            .map(|((key, producer_id, epoch), it)| {
                (key, Sequences { producer_id, epoch, first: it.first_sequence, last: it.last_sequence })
            })
            .collect()
    }
}

impl Rejections {
    /// Remembers rejected batches if their producer will retry them.
    #[cold]
    pub fn insert(&mut self, now: Mono, key: PartitionKey, rejected: Sequences, error: ErrorCode) {
        let Sequences { producer_id, epoch, first, last } = rejected;
        let key = (key, producer_id, epoch);
        let is_full = self.pending.len() >= PENDING_COUNT_MAX && !self.pending.contains_key(&key);
        if producer_id.0 < 0 || first < 0 || !is_transient(error) || is_full {
            return;
        }
        let until = now.after_ms(RETRY_WAIT_MS_MAX);
        let mut rejection = Rejection { first_sequence: first, last_sequence: last, error, until };
        if let Some(earlier) = self.pending.get(&key).filter(|earlier| now < earlier.until) {
            rejection.extend(earlier.first_sequence, earlier.last_sequence);
        }
        self.pending.insert(key, rejection);
    }

    /// The error for a batch that has overtaken the retry of a rejected one.
    #[inline]
    pub fn check(
        &mut self,
        now: Mono,
        key: PartitionKey,
        batch: &BatchInfo,
        partition: &Partition,
    ) -> Option<ErrorCode> {
        if self.pending.is_empty() { None } else { self.check_pending(now, key, batch, partition) }
    }

    pub fn expire(&mut self, now: Mono) {
        self.pending.retain(|_, rejection| now < rejection.until);
    }

    #[cold]
    fn check_pending(
        &mut self,
        now: Mono,
        key: PartitionKey,
        batch: &BatchInfo,
        partition: &Partition,
    ) -> Option<ErrorCode> {
        let key = (key, batch.producer_id, batch.producer_epoch);
        let rejection = self.pending.get_mut(&key).filter(|rejection| now < rejection.until)?;
        let expected = match partition.log.producers().get(batch.producer_id) {
            Some(known) if known.epoch > batch.producer_epoch => return None,
            Some(known) if known.epoch == batch.producer_epoch => add_sequence(known.last_sequence(), 1),
            Some(_) => 0,
            None => rejection.first_sequence,
        };
        let is_awaited =
            !precedes(expected, rejection.first_sequence) && !precedes(rejection.last_sequence, expected);
        if !is_awaited
            || !matches!(partition.role, Role::Leader(_))
            || !precedes(expected, batch.base_sequence)
        {
            return None;
        }
        rejection.extend(batch.base_sequence, batch.last_sequence());
        Some(rejection.error)
    }
}

impl Rejection {
    fn extend(&mut self, first_sequence: i32, last_sequence: i32) {
        if precedes(first_sequence, self.first_sequence) {
            self.first_sequence = first_sequence;
        }
        if precedes(self.last_sequence, last_sequence) {
            self.last_sequence = last_sequence;
        }
    }
}

/// Sequences wrap around after `i32::MAX`.
pub(in crate::partitions) fn precedes(earlier: i32, later: i32) -> bool {
    (1..i32::MAX / 2).contains(&sub_sequence(later, earlier))
}

fn is_transient(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::KafkaStorageError
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::ConcurrentTransactions
    )
}

pub(in crate::partitions) fn unavailable_response(
    request: &PartitionRequest,
    error: ErrorCode,
) -> ShardResponse {
    match request {
        PartitionRequest::Produce { .. } | PartitionRequest::Rejected { .. } => error_response(error, None),
        PartitionRequest::Fetch(_)
        | PartitionRequest::FetchRemote(_)
        | PartitionRequest::FetchAfterCorruption { .. } => ShardResponse::Fetch(FetchResult::error(error)),
        PartitionRequest::ListOffset(_) => list_offsets_error(error),
        PartitionRequest::DeleteRecords { .. } => delete_records_error(error),
        PartitionRequest::AlterLogDir { .. } => ShardResponse::AlterLogDir(match error {
            ErrorCode::NotLeaderOrFollower => ErrorCode::ReplicaNotAvailable,
            other => other,
        }),
        PartitionRequest::OffsetForLeaderEpoch { .. } => epoch_end_error(error),
        PartitionRequest::DescribeProducers => {
            ShardResponse::DescribeProducers(Err(metadata::controller::ApiError::bare(error)))
        }
        PartitionRequest::WriteMarker { .. } => ShardResponse::marker_error(error),
        PartitionRequest::Append { .. } | PartitionRequest::Subscribe => ShardResponse::Append(Err(error)),
    }
}
