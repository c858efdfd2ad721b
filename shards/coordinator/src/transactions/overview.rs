//! DescribeTransactions and ListTransactions.
//!
//! ListTransactions filters by duration from v1 on, and by an RE2 pattern over the whole transactional id
//! from v2 on. States have Kafka's names; unknown state filters are returned in the response.
//!
//! Both show the committed state, so they are served while a write waits for a replica.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use protocol::client::describe_transactions::{TopicData, TransactionState};
use protocol::client::list_transactions as list;
use protocol::client::list_transactions::{ListTransactionsRequest, ListTransactionsResponse};
use protocol::{ErrorCode, Timestamp};

use super::Transactions;
use super::state::{State, Transaction};
use crate::consumer::expression::Expression;

/// The size limit of a compiled ListTransactions pattern, so that a shard compiles it in a fraction of a
/// millisecond. Typical patterns take a few kilobytes.
const PATTERN_SIZE_MAX: usize = 64 << 10;

/// Compiles the pattern of a ListTransactions. An empty pattern means no filter.
pub fn pattern(request: &ListTransactionsRequest<'_>) -> Result<Option<Expression>, ErrorCode> {
    let pattern = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty());
    let pattern = pattern.map(|pattern| Expression::within(pattern, PATTERN_SIZE_MAX));
    pattern.transpose().map_err(|_| ErrorCode::InvalidRegularExpression)
}

impl Transactions {
    /// DescribeTransactions for one id. A prepared transaction lists only the partitions that still lack
    /// their marker.
    pub(super) fn describe(&self, id: String) -> TransactionState<'static> {
        let error =
            if id.is_empty() { ErrorCode::InvalidRequest } else { ErrorCode::TransactionalIdNotFound };
        let mut replaced = self.undo.iter().flat_map(|(_, before)| before);
        let committed = match replaced.find(|(other, _)| **other == *id) {
            Some((_, before)) => before.as_ref().map(as_shown),
            None => self.held.get(&*id).map(Cow::Borrowed),
        };
        let Some(held) = committed else {
            return TransactionState {
                error_code: error.code(),
                transactional_id: id.into(),
                ..TransactionState::default()
            };
        };
        let topics = held.partitions.iter().map(|(topic, partitions)| TopicData {
            topic: topic.clone().into(),
            partitions: partitions.iter().copied().collect(),
        });
        TransactionState {
            error_code: ErrorCode::None.code(),
            transactional_id: id.into(),
            transaction_state: held.state.name().into(),
            transaction_timeout_ms: held.timeout_ms,
            transaction_start_time_ms: held.started.0,
            producer_id: held.producer_id.0,
            producer_epoch: held.producer_epoch.0,
            topics: topics.collect(),
        }
    }

    /// ListTransactions. The caller applies the pattern, since matching can take ten microseconds per byte of
    /// an id.
    pub(super) fn list(
        &self,
        now: Timestamp,
        request: &ListTransactionsRequest<'_>,
    ) -> ListTransactionsResponse<'static> {
        let unknown = request.state_filters.iter().filter(|name| !State::is_known(name));
        let ids: BTreeSet<i64> = request.producer_id_filters.iter().copied().collect();
        let is_wanted = |held: &Transaction| {
            let states = &request.state_filters;
            let age = now.0.saturating_sub(held.started.0);
            (ids.is_empty() || ids.contains(&held.producer_id.0))
                && (states.is_empty() || states.iter().any(|name| name == held.state.name()))
                && (request.duration_filter < 0 || age > request.duration_filter)
        };
        // The oldest uncommitted write of an id has its committed state, so it is inserted last.
        let replaced: BTreeMap<_, _> =
            self.undo.iter().rev().flat_map(|(_, before)| before).map(|(id, before)| (id, before)).collect();
        let unchanged = self.held.iter().filter(|(id, _)| !replaced.contains_key(id));
        let changed = replaced.iter().filter_map(|(id, before)| Some((*id, as_shown(before.as_ref()?))));
        let held = unchanged.map(|(id, held)| (id, Cow::Borrowed(held))).chain(changed);
        let held = held.filter(|(_, held)| is_wanted(held));
        let transaction_states = held.map(|(id, held)| list::TransactionState {
            transactional_id: id.to_string().into(),
            producer_id: held.producer_id.0,
            transaction_state: held.state.name().into(),
        });
        ListTransactionsResponse {
            unknown_state_filters: unknown.map(|name| name.to_string().into()).collect(),
            transaction_states: transaction_states.collect(),
            ..ListTransactionsResponse::default()
        }
    }
}

/// A prepared transaction is reported as complete once its prepare record is committed and all its markers
/// are written. EndTxn has returned by then, and the complete record follows.
fn as_shown(committed: &Transaction) -> Cow<'_, Transaction> {
    match committed.state.is_prepared() && committed.partitions.is_empty() {
        true => Cow::Owned(committed.completed(committed.updated)),
        false => Cow::Borrowed(committed),
    }
}
