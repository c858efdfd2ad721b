//! Transactional producers of both protocol versions. They write to several brokers, commit group offsets,
//! fence other producers with the same transactional id, and sometimes abandon a transaction.
//!
//! Invariant: an event enters the history before its request is sent, or after its response arrives.

use history::{Decision, Event};
use protocol::client::add_offsets_to_txn::AddOffsetsToTxnRequest;
use protocol::client::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic};
use protocol::client::describe_transactions::DescribeTransactionsRequest;
use protocol::client::end_txn::EndTxnRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use sim::groups::member::fetch_all;
use sim::notes::Protocol;

use super::patient::REQUEST_TIMEOUT_MS;
use super::producer::Writer;
use super::{Client, KEPT, partitions_of};
use crate::plan::pick;

impl Client {
    pub(super) async fn transact(&mut self, id: u64) {
        let id = format!("x{id}");
        while self.goes_on() {
            let request = InitProducerIdRequest {
                transactional_id: Some(id.as_str().into()),
                transaction_timeout_ms: pick(&mut self.rng, &[1_000, 5_000, 10_000]),
                ..Default::default()
            };
            let result = self.insist((1, &id), 5, &request, true, |it| {
                (it.error_code, (it.producer_id, it.producer_epoch))
            });
            if let Some(identity) = result.await {
                self.check_committed(identity);
                let (protocol, version) = pick(
                    &mut self.rng,
                    &[(Protocol::First, 11), (Protocol::Second, 12), (Protocol::Second, 13)],
                );
                let mut writer = Writer::new(KEPT, identity, version);
                while self.goes_on() && self.transaction(&id, protocol, &mut writer).await.is_some() {
                    self.pause(100).await;
                }
            }
            // Gives the fencing producer some time before it is fenced in turn.
            self.pause(1_000).await;
        }
    }

    /// Returns `None` if the producer must repeat InitProducerId.
    pub(super) async fn transaction(
        &mut self,
        id: &str,
        protocol: Protocol,
        writer: &mut Writer,
    ) -> Option<()> {
        let transaction = self.world().notes.begin();
        writer.transaction = Some((id.to_owned(), transaction));
        for nth in 0..=self.rng.below(3) {
            let partition = self.rng.below(partitions_of(KEPT) as u64) as i32;
            // Some clients skip AddPartitionsToTxn, and their writes must be rejected (KIP-890). The first
            // write never skips it: while the previous markers are in flight, a partition cannot distinguish
            // the two transactions.
            if protocol == Protocol::First && (nth == 0 || !self.rng.one_in(15)) {
                self.add_partition(id, writer, partition).await?;
            }
            self.write(writer, partition).await.ok()?;
        }
        if self.rng.one_in(2) {
            self.commit_offset(id, protocol, writer, transaction).await?;
        }
        if self.rng.one_in(30) {
            return None;
        }
        let decision = if self.rng.one_in(4) { Decision::Abort } else { Decision::Commit };
        self.world().notes.events.push(Event::End { transaction, decision });
        let request = EndTxnRequest {
            transactional_id: id.into(),
            producer_id: writer.id,
            producer_epoch: writer.epoch,
            committed: decision == Decision::Commit,
        };
        let is_second = protocol == Protocol::Second;
        let version = if is_second { 5 } else { 4 };
        self.log(format_args!("ends {transaction} as {}/{}: {decision:?}", writer.id, writer.epoch));
        let result = self.insist((1, id), version, &request, self.may_repeat(protocol), |it| {
            (it.error_code, (it.producer_id, it.producer_epoch))
        });
        let identity = result.await?;
        self.world().notes.events.push(Event::Ended { transaction, decision });
        self.mark("a transaction ends");
        if is_second {
            self.check_committed(identity);
            *writer = Writer::new(KEPT, identity, writer.version);
        }
        Some(())
    }

    async fn add_partition(&mut self, id: &str, writer: &Writer, partition: i32) -> Option<()> {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: id.into(),
            v3_and_below_producer_id: writer.id,
            v3_and_below_producer_epoch: writer.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: KEPT.into(),
                partitions: vec![partition],
            }],
            ..Default::default()
        };
        self.insist((1, id), 3, &request, true, |response| {
            (response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code, ())
        })
        .await
    }

    /// The offset is the number of the transaction.
    async fn commit_offset(
        &mut self,
        id: &str,
        protocol: Protocol,
        writer: &Writer,
        number: u32,
    ) -> Option<()> {
        let group = format!("g{}", self.me);
        let producer_id = writer.id;
        let producer_epoch = writer.epoch;
        let is_second = protocol == Protocol::Second;
        if !is_second {
            let request = AddOffsetsToTxnRequest {
                transactional_id: id.into(),
                producer_id,
                producer_epoch,
                group_id: group.as_str().into(),
            };
            self.insist((1, id), 3, &request, true, |response| (response.error_code, ())).await?;
        }
        let partitions =
            vec![TxnOffsetCommitRequestPartition { committed_offset: number.into(), ..Default::default() }];
        let request = TxnOffsetCommitRequest {
            transactional_id: id.into(),
            group_id: group.as_str().into(),
            producer_id,
            producer_epoch,
            topics: vec![TxnOffsetCommitRequestTopic { name: KEPT.into(), partitions, ..Default::default() }],
            ..Default::default()
        };
        let version = if is_second { 5 } else { 4 };
        self.insist((0, &group), version, &request, self.may_repeat(protocol), |it| {
            (it.topics[0].partitions[0].error_code, ())
        })
        .await?;
        self.world().notes.has_offset(self.me as u32, number);
        Some(())
    }

    /// Whether a request without a response is sent again. In version 1 the first one could end or join the
    /// next transaction, if it arrives late. A patient client never leaves such a request behind.
    fn may_repeat(&self, protocol: Protocol) -> bool {
        protocol == Protocol::Second || self.timeout_ms == REQUEST_TIMEOUT_MS
    }

    fn check_committed(&self, producer: (i64, i16)) {
        let is_committed = self.world().cluster.audit.transactions.producers.contains(&producer);
        assert!(is_committed, "T7 an epoch is given out that is not committed: {producer:?}");
    }

    /// Checks that coordinators' state matches their logs.
    pub async fn check_transaction_states(&mut self) {
        let ids: Vec<String> = self.world().cluster.audit.transactions.states.keys().cloned().collect();
        for id in ids {
            let logged = |client: &Self| client.world().cluster.audit.transactions.states[&id];
            let request = DescribeTransactionsRequest { transactional_ids: vec![id.as_str().into()] };
            self.coordinators = [None; 2];
            // Retries if the state changes during DescribeTransactions, as when an empty transaction times
            // out.
            loop {
                let before = logged(self);
                let result = self.insist((1, &id), 0, &request, true, |response| {
                    let row = &response.transaction_states[0];
                    (
                        row.error_code,
                        (row.transaction_state.to_string(), (row.producer_id, row.producer_epoch)),
                    )
                });
                let result = result.await;
                if before == logged(self) {
                    assert_eq!(
                        result,
                        Some((before.0.to_owned(), before.1)),
                        "T7 a coordinator differs from its log: {id}"
                    );
                    break;
                }
            }
        }
    }

    /// Checks that each client's group has the offset of its last committed transaction.
    pub async fn check_transactional_offsets(&mut self) {
        for client in 0..self.me as u32 {
            let group = format!("g{client}");
            let mut request = fetch_all();
            request.groups[0].group_id = group.clone().into();
            request.require_stable = true;
            self.coordinators = [None; 2];
            let result = self.insist((0, &group), 9, &request, true, |response| {
                let row = response.groups[0]
                    .topics
                    .iter()
                    .find(|topic| topic.name == KEPT)
                    .map(|topic| &topic.partitions[0]);
                row.map_or((response.groups[0].error_code, -1), |row| (row.error_code, row.committed_offset))
            });
            let result = result.await;
            let expected = self.world().notes.offset_of(client).unwrap_or(-1);
            assert_eq!(
                result,
                Some(expected),
                "T2 a group has not the offset of its last transaction: {group}"
            );
        }
    }
}
