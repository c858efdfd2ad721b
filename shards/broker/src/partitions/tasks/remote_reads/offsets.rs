//! ListOffsets on a tiered partition: the offsets that describe the remote tier (KIP-1005, KIP-1023), and the
//! search for a timestamp in remote segments (KIP-1075). MAX_TIMESTAMP first passes all remote segments, and
//! then searches for their largest timestamp, unless the local log has a larger one. If that record was
//! deleted, further rounds bisect the timestamps.

use protocol::{ErrorCode, Offset, Timestamp};
use storage::remote::RemoteLog;
use storage::store::{StoreRequest, StoreResponse};

use super::{Goal, NOT_LOADED, Pending, RemoteReads, Step};
use crate::messages::ids::{PartitionKey, Requester};
use crate::messages::partition::{OffsetQuery, ShardResponse};
use crate::partitions::cx::Cx;
use crate::partitions::data_path::DataPath;
use crate::partitions::data_path::remote_index::tiered;
use crate::partitions::partition::search::{self, Search, special};
use crate::partitions::partition::{Partition, list_offsets_error};
use crate::partitions::table::Table;

pub(super) const THROTTLE_BACKOFF_MS: i64 = 100;
const NEWEST: Timestamp = Timestamp(i64::MAX);

pub(super) struct RemoteSearch {
    pub query: OffsetQuery,
    target: Timestamp,
    /// No record that this round has passed is newer.
    passed: Timestamp,
    /// For MAX_TIMESTAMP: the best match, and a timestamp that no remote record exceeds.
    best: Option<(Offset, Timestamp)>,
    ceiling: Timestamp,
    /// All records before this offset are older than the target timestamp.
    cursor: Offset,
    /// The end of the offsets that belong to this log in the remote segment being searched.
    span_end: Offset,
}

impl RemoteReads {
    /// `None` if the response comes later.
    pub fn list_offset(
        &mut self,
        cx: &mut Cx<'_>,
        table: &mut Table,
        path: &mut DataPath,
        requester: Requester,
        key: PartitionKey,
        query: OffsetQuery,
    ) -> Option<ShardResponse> {
        let tiered = tiered(cx, table, key).ok();
        let is_loaded = tiered.is_some();
        let copied = tiered.and_then(|(partition, remote)| remote.highest_copied(partition.log.epochs()));
        let deleted = table.remote_logs.get(&key).and_then(RemoteLog::highest_deleted);
        let partition = table.get(key)?;
        if let Err(error) = partition.validate_list_offsets(&query) {
            return Some(list_offsets_error(error));
        }
        let log = &partition.log;
        let is_tiered = partition.log.config().tiering.is_some();
        let start = log.log_start();
        let has_remote = log.log_start() < log.local_start();
        let offset = match query.timestamp.0 {
            special::LATEST_TIERED | special::EARLIEST_PENDING_UPLOAD if has_remote && !is_loaded => {
                return Some(list_offsets_error(NOT_LOADED));
            }
            // As in Kafka, the latest tiered offset is still returned after retention has deleted the last
            // remote segment.
            special::LATEST_TIERED if is_tiered => copied.or(deleted.filter(|last| *last < start)),
            special::EARLIEST_PENDING_UPLOAD if is_tiered => match copied {
                Some(last) => Some(last.plus(1).max(start)),
                None => (!has_remote).then_some(start),
            },
            time @ (0.. | special::MAX_TIMESTAMP) if has_remote => {
                let timeout_ms = match query.timeout_ms {
                    1.. => i64::from(query.timeout_ms),
                    _ => cx.node.layers.settings.read("remote.list.offsets.request.timeout.ms"),
                };
                let goal = Goal::Search(RemoteSearch {
                    query,
                    target: if time < 0 { NEWEST } else { query.timestamp },
                    passed: Timestamp::NONE,
                    best: None,
                    ceiling: NEWEST,
                    cursor: start,
                    span_end: start,
                });
                let pending = Pending {
                    requester,
                    key,
                    deadline: cx.now.mono.after_ms(timeout_ms),
                    segment: None,
                    goal,
                };
                return self.start_remote(cx, table, path, pending);
            }
            _ => return list_local_offset(cx, table, path, requester, key, &query),
        };
        Some(offset.map_or(list_offsets_error(ErrorCode::None), |offset| {
            search::if_visible(partition, query.end, offset, Timestamp::NONE)
        }))
    }
}

impl RemoteSearch {
    /// `response` is to the request of the previous step. A step passes `segments_count` segments at most.
    pub fn step(
        &mut self,
        partition: &Partition,
        remote: &RemoteLog,
        response: Option<StoreResponse>,
        segments_count: usize,
    ) -> Step {
        if let Err(error) = partition.validate_list_offsets(&self.query) {
            return Step::Respond(list_offsets_error(error));
        }
        let log = &partition.log;
        let timestamp = self.target;
        match response {
            // The log start offset has passed the matching record meanwhile.
            Some(StoreResponse::Found(Some((offset, ..)))) if offset < log.log_start() => {}
            Some(StoreResponse::Found(Some((offset, found, _)))) if offset < self.span_end => {
                self.best = Some((offset, found));
                return self.end_round(partition);
            }
            Some(_) => (self.cursor, self.passed) = (self.span_end, Timestamp(timestamp.0 - 1)),
            None => {}
        }
        self.cursor = self.cursor.max(log.log_start());
        for _ in 0..segments_count {
            let from = self.cursor;
            if from >= log.local_start() {
                self.ceiling = self.passed;
                return self.end_round(partition);
            }
            self.cursor = match log.remote_span(remote, from) {
                Some(span) if span.segment.max_timestamp >= timestamp => {
                    self.span_end = span.end;
                    let request =
                        StoreRequest::Search { segment: partition.stored(span.segment), timestamp, from };
                    return Step::Store(span.segment.id, request);
                }
                Some(span) => {
                    self.passed = self.passed.max(span.segment.max_timestamp);
                    span.end
                }
                None => {
                    let mut bases = remote.finished_from(from).map(|segment| segment.base);
                    bases.find(|base| *base > from).unwrap_or(log.local_start())
                }
            };
        }
        Step::Again
    }

    fn end_round(&mut self, partition: &Partition) -> Step {
        let is_max = self.query.timestamp.0 == special::MAX_TIMESTAMP;
        let local = partition.log.max_timestamp().map_or(Timestamp(0), |(largest, _)| largest);
        self.target = match self.best {
            Some((offset, found)) if !is_max || found >= self.ceiling => {
                return Step::Respond(search::if_visible(partition, self.query.end, offset, found));
            }
            Some((_, found)) => Timestamp((found.0 + 1).midpoint(self.ceiling.0)),
            None if !is_max || self.ceiling < local => return Step::ContinueLocally,
            None if self.target == NEWEST => self.ceiling,
            None => local,
        };
        self.passed = Timestamp::NONE;
        self.cursor = partition.log.log_start();
        Step::Again
    }
}

pub(super) fn list_local_offset(
    cx: &mut Cx<'_>,
    table: &mut Table,
    path: &mut DataPath,
    requester: Requester,
    key: PartitionKey,
    query: &OffsetQuery,
) -> Option<ShardResponse> {
    let step = Search::offset(table.get(key)?, query);
    path.searches.continue_search(cx, table, key, requester, step)
}
