//! The log events of transactions: fenced producers, timeouts, expired transactional ids. A transaction that
//! ends normally logs nothing.

use std::collections::BTreeSet;

use super::Transactions;
use super::state::Transaction;
use crate::log::LogEvent;
use crate::messages::Client;

/// InitProducerId found the transaction `open` in progress.
pub fn fenced_by_init(id: &str, open: &Transaction, client: &Client) -> LogEvent {
    let event =
        transaction_event("fenced a producer on InitProducerId; aborting its open transaction", id, open);
    with_client(event.with("partitions", partitions_count(open)), client)
}

pub fn timed_out(id: &str, open: &Transaction) -> LogEvent {
    transaction_event("transaction timed out; aborting it and fencing its producer", id, open)
        .with("partitions", partitions_count(open))
        .with("transaction.timeout.ms", open.timeout_ms)
}

pub fn expired(id: &str, idle: &Transaction, expiration_ms: i64) -> LogEvent {
    transaction_event("transactional id expired; removing it", id, idle)
        .with("transactional.id.expiration.ms", expiration_ms)
}

impl Transactions {
    /// A request with this producer id and epoch is rejected with PRODUCER_FENCED.
    pub(super) fn fenced_request(
        &self,
        api: &str,
        id: &str,
        (producer_id, producer_epoch): (i64, i16),
        client: &Client,
    ) -> LogEvent {
        let event = LogEvent::info("rejected a request from a fenced producer")
            .with("transactional.id", id)
            .with("producer.id", producer_id)
            .with("producer.epoch", producer_epoch)
            .maybe_with("current.epoch", self.get(id).map(|held| held.producer_epoch.0))
            .with("api", api);
        with_client(event, client)
    }
}

fn transaction_event(message: &'static str, id: &str, transaction: &Transaction) -> LogEvent {
    LogEvent::info(message)
        .with("transactional.id", id)
        .with("producer.id", transaction.producer_id.0)
        .with("producer.epoch", transaction.producer_epoch.0)
}

/// Adds the client id and host to a log event. A request from a partition leader on this broker has neither.
fn with_client(event: LogEvent, client: &Client) -> LogEvent {
    match client.host.is_empty() {
        true => event,
        false => event.with("client.id", &client.id).with("client.host", &client.host),
    }
}

fn partitions_count(transaction: &Transaction) -> usize {
    transaction.partitions.values().map(BTreeSet::len).sum()
}
