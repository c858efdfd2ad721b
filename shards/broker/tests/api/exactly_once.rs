//! End-to-end transactions: a producer, its coordinator, partitions on two shards, and offset commits.

mod growth;
mod leaders;
mod logging;
mod wide;

use metadata::records::{Record, Resource};
use protocol::client::add_partitions_to_txn::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use protocol::client::allocate_producer_ids::AllocateProducerIdsResponse;
use protocol::client::api_versions::ApiVersionsRequest;
use protocol::client::create_topics::CreateTopicsRequest;
use protocol::client::describe_transactions::DescribeTransactionsRequest;
use protocol::client::end_txn::{EndTxnRequest, EndTxnResponse};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::init_producer_id::InitProducerIdRequest;
use protocol::client::list_transactions::ListTransactionsRequest;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use protocol::client::txn_offset_commit::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use protocol::client::write_txn_markers::{
    WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
};
use protocol::records::{BatchBuilder, Batches, EndTxnMarker};
use protocol::{ApiKey, Offset, ProducerEpoch, ProducerId, Request};
use sim::rig::Rig;
use sim::rig::clients::{PLAIN, Sent, decode};
use sim::rig::records::{config, feature, partition_in, uuid};

const GROUPS: u8 = 1;
const TRANSACTIONS: u8 = 2;
const TOPIC: u8 = 3;

/// A node of two cores and a producer.
struct Script {
    rig: Rig,
    /// The next producer id that the controller allocates.
    next_id: i64,
    producer: (i64, i16),
    /// The number of rounds of disk writes that complete before the broker process is killed.
    kill_after: usize,
    rounds: usize,
}

impl Script {
    fn new() -> Self {
        Self::with(&[])
    }

    fn with(settings: &[(&'static str, &str)]) -> Self {
        let mut rig = Rig::shards(settings);
        rig.restart_with(2);
        rig.apply(&[feature("transaction.version", 2)]);
        rig.topic("__consumer_offsets", GROUPS, 2);
        rig.topic("__transaction_state", TRANSACTIONS, 2);
        rig.topic("t", TOPIC, 2);
        Self { rig, next_id: 1_000, producer: (-1, -1), kill_after: usize::MAX, rounds: 0 }
    }

    /// Responds to pending AllocateProducerIds requests.
    fn give_ids(&mut self) {
        for (pending, sent) in self.rig.take_controller_requests() {
            assert_eq!(sent.key, ApiKey::AllocateProducerIds.code());
            let response = AllocateProducerIdsResponse {
                producer_id_start: self.next_id,
                producer_id_len: 1_000,
                ..Default::default()
            };
            self.next_id += 1_000;
            self.rig.respond_as_controller(pending, 0, &response);
        }
    }

    /// Sends a request and completes writes round by round. Returns `None` if the process is killed first.
    fn request<'m, Q: Request<'m>>(&mut self, version: i16, request: &Q) -> Option<Q::Response<'static>> {
        let sent = self.rig.send(version, request);
        for _ in 0..100 {
            if let Some(response) = self.rig.take_response(sent) {
                return Some(response);
            }
            if self.rounds == self.kill_after {
                return None;
            }
            self.rounds += 1;
            self.give_ids();
            self.rig.let_pass();
            self.rig.pass(5);
        }
        panic!("{:?} is not answered", Q::KEY);
    }

    /// Sends InitProducerId for `tx`, with retries.
    fn begin(&mut self) -> Option<()> {
        let request = InitProducerIdRequest {
            transactional_id: Some("tx".into()),
            transaction_timeout_ms: 60_000,
            producer_id: -1,
            producer_epoch: -1,
            ..Default::default()
        };
        for _ in 0..100 {
            let response = self.request(5, &request)?;
            match response.error_code {
                0 => {
                    self.producer = (response.producer_id, response.producer_epoch);
                    return Some(());
                }
                14 | 15 | 16 | 51 => self.rig.pass(20),
                code => panic!("no producer: {code}"),
            }
        }
        panic!("it is told to come again for ever");
    }

    fn batch(&self, sequence: i32, value: &str) -> ProduceRequest<'static> {
        let (id, epoch) = self.producer;
        let mut batch = BatchBuilder::new(Offset(0))
            .producer(ProducerId(id), ProducerEpoch(epoch), sequence)
            .transactional(true);
        batch.append(self.rig.now().wall, None, Some(value.as_bytes()), []);
        let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
        let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
        ProduceRequest { transactional_id: Some("tx".into()), acks: -1, timeout_ms: 1_000, topic_data }
    }

    /// Writes a value to a partition, as part of the transaction.
    fn write(&mut self, index: i32, value: &str) -> Option<()> {
        let mut request = self.batch(0, value);
        request.topic_data[0].partition_data[0].index = index;
        let response = self.request(12, &request)?;
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
        Some(())
    }

    fn offsets(&self, offset: i64) -> TxnOffsetCommitRequest<'static> {
        let row = TxnOffsetCommitRequestPartition { committed_offset: offset, ..Default::default() };
        TxnOffsetCommitRequest {
            transactional_id: "tx".into(),
            group_id: "g".into(),
            producer_id: self.producer.0,
            producer_epoch: self.producer.1,
            generation_id_or_member_epoch: -1,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: "t".into(),
                partitions: vec![row],
                ..Default::default()
            }],
            ..Default::default()
        }
    }

    /// Commits an offset of the group `g`, as part of the transaction.
    fn commit(&mut self, offset: i64) -> Option<()> {
        let request = self.offsets(offset);
        let response = self.request(5, &request)?;
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
        Some(())
    }

    fn ending(&self, committed: bool) -> EndTxnRequest<'static> {
        let (producer_id, producer_epoch) = self.producer;
        EndTxnRequest { transactional_id: "tx".into(), producer_id, producer_epoch, committed }
    }

    /// Sends EndTxn, which bumps the producer epoch.
    fn end(&mut self, is_committed: bool) -> Option<()> {
        let request = self.ending(is_committed);
        let response = self.request(5, &request)?;
        self.go_on(&response);
        Some(())
    }

    fn go_on(&mut self, response: &EndTxnResponse) {
        assert_eq!(response.error_code, 0);
        self.producer = (response.producer_id, response.producer_epoch);
    }

    /// The values that a read_committed consumer sees in a partition.
    fn values(&mut self, index: i32) -> String {
        let partition = FetchPartition {
            partition: index,
            partition_max_bytes: 1 << 20,
            current_leader_epoch: -1,
            log_start_offset: -1,
            ..Default::default()
        };
        let request = FetchRequest {
            replica_id: -1,
            max_bytes: 1 << 20,
            isolation_level: 1,
            session_epoch: -1,
            topics: vec![FetchTopic { topic: "t".into(), partitions: vec![partition], ..Default::default() }],
            ..Default::default()
        };
        let response = self.rig.request(11, &request);
        let row = &response.responses[0].partitions[0];
        let mut aborted: Vec<(i64, i64)> = Vec::new();
        aborted.extend(row.aborted_transactions.iter().flatten().map(|t| (t.producer_id, t.first_offset)));
        let mut values = Vec::new();
        for batch in Batches::new(row.records.as_deref().unwrap_or_default()) {
            let batch = batch.expect("a whole batch");
            let id = batch.producer_id().0;
            let base = batch.base_offset().0;
            let records =
                batch.records().expect("it is not compressed").map(|record| record.expect("a record"));
            for record in records {
                if batch.is_control() {
                    let marker = EndTxnMarker::parse(record.key, record.value).expect("a marker");
                    if !marker.commit {
                        let at = aborted.iter().position(|(of, _)| *of == id);
                        at.map(|at| aborted.remove(at));
                    }
                } else if !aborted.iter().any(|(of, first)| *of == id && *first <= base) {
                    values.push(String::from_utf8_lossy(record.value.unwrap_or_default()).into_owned());
                }
            }
        }
        values.join(" ")
    }

    /// The group's committed offset, or the error.
    fn committed(&mut self) -> String {
        let topic =
            OffsetFetchRequestTopics { name: "t".into(), partition_indexes: vec![0], ..Default::default() };
        let group =
            OffsetFetchRequestGroup { group_id: "g".into(), topics: Some(vec![topic]), ..Default::default() };
        let request = OffsetFetchRequest { groups: vec![group], require_stable: true, ..Default::default() };
        let response = self.rig.request(9, &request);
        let row = &response.groups[0].topics[0].partitions[0];
        if row.error_code == 0 {
            row.committed_offset.to_string()
        } else {
            format!("code {}", row.error_code)
        }
    }

    /// The visible state of both partitions and the group.
    fn seen(&mut self) -> String {
        format!("{} | {} | {}", self.values(0), self.values(1), self.committed())
    }

    fn state(&mut self) -> String {
        self.states(&["tx"])
    }

    fn states(&mut self, ids: &[&'static str]) -> String {
        let transactional_ids = ids.iter().map(|id| (*id).into()).collect();
        let response = self.rig.request(0, &DescribeTransactionsRequest { transactional_ids });
        let states = response.transaction_states.iter().map(|row| row.transaction_state.to_string());
        states.collect::<Vec<_>>().join(" ")
    }

    /// Simulates a power loss that drops a partition's last batch or its whole log.
    fn lose(&mut self, partition: &str, is_all: bool) {
        let name = format!("{partition}/00000000000000000000.log");
        let bytes = self.rig.read(&name).expect("it is there");
        let batches = Batches::new(&bytes).map(|batch| batch.expect("a whole batch").total_len());
        let last = batches.last().unwrap_or(0);
        let kept = if is_all { 0 } else { bytes.len() - last };
        self.rig.write(&name, &bytes[..kept]);
        self.rig.is_rebooted = true;
    }

    /// Changes a partition's leader.
    fn lead(&mut self, topic: u8, index: i32, leader: i32, epoch: i32) {
        self.rig.apply(&[partition_in(epoch, topic, index, &[1], &[1], leader)]);
    }
}

#[test]
fn a_transaction_across_two_shards_is_atomic() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    for (is_committed, value, offset, open, after) in [
        (true, "a", 7, " |  | code 88", "a | a | 7"),
        (false, "b", 8, "a | a | code 88", "a | a | 7"),
        (true, "c", 9, "a | a | code 88", "a c | a c | 9"),
    ] {
        script.write(0, value).expect("it lives");
        script.write(1, value).expect("it lives");
        script.commit(offset).expect("it lives");
        assert_eq!(script.seen(), open);
        script.end(is_committed).expect("it lives");
        assert_eq!(script.seen(), after);
    }
}

#[test]
fn a_transaction_is_atomic_after_a_kill_between_any_two_writes() {
    let mut outcomes = Vec::new();
    for kill_after in 0.. {
        let mut script = Script::new();
        script.begin().expect("it lives");
        script.rig.hold().appends = true;
        script.kill_after = script.rounds + kill_after;
        let is_decided = (|| {
            script.write(0, "a")?;
            script.write(1, "a")?;
            script.commit(7)?;
            script.end(true)
        })();
        let was_killed = is_decided.is_none();
        script.rig.hold().appends = false;
        script.rig.restart();
        script.kill_after = usize::MAX;
        script.begin().expect("it lives");
        let seen = script.seen();
        let is_whole = seen == "a | a | 7";
        assert!(is_whole || seen == " |  | -1", "killed after {kill_after} rounds: {seen}");
        assert!(is_whole || was_killed, "what was answered holds");
        outcomes.push(is_whole);
        script.write(0, "b").expect("it lives");
        script.write(1, "b").expect("it lives");
        script.commit(8).expect("it lives");
        script.end(true).expect("it lives");
        let next = if is_whole { "a b | a b | 8" } else { "b | b | 8" };
        assert_eq!(script.seen(), next, "killed after {kill_after} rounds");
        if !was_killed {
            break;
        }
    }
    assert!(outcomes.is_sorted(), "once it is decided it holds: {outcomes:?}");
    assert!(outcomes.contains(&false) && outcomes.len() > 8, "{outcomes:?}");
}

/// Sends single-record batches while the coordinator's write that adds the partition to the transaction is in
/// flight.
fn send_early(script: &mut Script, values: &[&str]) -> Vec<Sent<ProduceResponse<'static>>> {
    script.rig.hold().appends = true;
    let conn = script.rig.connect(0, PLAIN);
    let send = |(sequence, value): (i32, &&str)| {
        let request = script.batch(sequence, value);
        script.rig.send_over(conn, 12, &request)
    };
    (0..).zip(values).map(send).collect()
}

/// The error code and base offset, or `None` while the request is pending.
fn produced(script: &mut Script, sent: Sent<ProduceResponse<'static>>) -> Option<(i16, i64)> {
    let response = script.rig.take_response(sent)?;
    let row = &response.responses[0].partition_responses[0];
    Some((row.error_code, row.base_offset))
}

#[test]
fn batches_sent_before_their_transaction_is_open_are_written_in_order() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    let sent = send_early(&mut script, &["a", "b", "c"]);
    assert_eq!(produced(&mut script, sent[0]), None);
    script.rig.release();
    let responses: Vec<_> = sent.into_iter().map(|sent| produced(&mut script, sent)).collect();
    assert_eq!(responses, [Some((0, 0)), Some((0, 1)), Some((0, 2))]);
    script.end(true).expect("it lives");
    assert_eq!(script.values(0), "a b c");
}

/// The transaction ends on the partition before the AddPartitionsToTxn result arrives. Appending the batch
/// would start a hanging transaction.
#[test]
fn a_marker_rejects_batches_that_await_verification() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    let sent = send_early(&mut script, &["late"]);
    let marker = WritableTxnMarker {
        producer_id: script.producer.0,
        producer_epoch: script.producer.1 + 1,
        topics: vec![WritableTxnMarkerTopic { name: "t".into(), partition_indexes: vec![0] }],
        transaction_version: 2,
        ..Default::default()
    };
    let marked = script.rig.send(2, &WriteTxnMarkersRequest { markers: vec![marker] });
    assert_eq!(produced(&mut script, sent[0]), Some((47, -1)), "a newer epoch is known by now");
    script.rig.release();
    let marked = script.rig.take_response(marked).expect("it is written");
    assert_eq!(marked.markers[0].topics[0].partitions[0].error_code, 0);
    script.end(false).expect("its coordinator ends it as well");
    script.write(0, "next").expect("it lives");
    script.end(true).expect("it lives");
    assert_eq!(script.values(0), "next");
}

#[test]
fn no_batch_stays_pending_on_a_partition_that_another_broker_leads() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    let sent = send_early(&mut script, &["a"]);
    script.lead(TOPIC, 0, 2, 6);
    assert_eq!(produced(&mut script, sent[0]), Some((6, -1)));
    script.rig.release();
    script.lead(TOPIC, 0, 1, 7);
    script.write(0, "again").expect("it lives");
    script.end(true).expect("it lives");
    assert_eq!(script.values(0), "again");
}

/// The coordinator has recorded that all markers are written, or has lost its log too.
#[test]
fn a_marker_lost_in_a_power_loss_leaves_no_hanging_transaction() {
    for (is_committed, is_forgotten, seen) in
        [(true, false, "a | a | 7"), (false, false, " |  | -1"), (true, true, " |  | -1")]
    {
        let mut script = Script::new();
        script.begin().expect("it lives");
        script.write(0, "a").expect("it lives");
        script.write(1, "a").expect("it lives");
        script.commit(7).expect("it lives");
        script.end(is_committed).expect("it lives");
        for partition in ["t-0", "t-1", "__consumer_offsets-0", "__consumer_offsets-1"] {
            script.lose(partition, false);
        }
        if is_forgotten {
            script.lose("__transaction_state-0", true);
            script.lose("__transaction_state-1", true);
        }
        script.rig.restart();
        script.rig.pass(500);
        assert_eq!(script.seen(), seen, "committed: {is_committed}, forgotten: {is_forgotten}");
        assert!(script.rig.lines("wrote a marker for a hanging transaction") > 0);
        script.begin().expect("it lives");
        script.write(0, "b").expect("it lives");
        script.end(true).expect("it lives");
        assert_eq!(script.values(0), if seen.starts_with('a') { "a b" } else { "b" });
    }
}

/// Each of the coordinators rejects every query, and retries must not multiply meanwhile.
#[test]
fn a_hanging_transaction_is_ended_after_its_coordinators_were_offline_for_a_minute() {
    let mut script = Script::new();
    script.rig.apply(&[Record::RemoveTopic { id: uuid(TRANSACTIONS) }]);
    script.rig.topic("__transaction_state", 5, 16);
    script.begin().expect("it lives");
    script.write(0, "a").expect("it lives");
    script.end(true).expect("it lives");
    script.lose("t-0", false);
    (0..16).for_each(|index| script.lead(5, index, -1, 6));
    script.rig.restart();
    script.rig.pass(60_000);
    assert_eq!(script.values(0), "");
    (0..16).for_each(|index| script.lead(5, index, 1, 7));
    script.rig.pass(500);
    assert_eq!(script.values(0), "a");
}

/// The coordinator has lost the record that added the partition, and the producer continues. A commit would
/// omit the batches already in that partition.
#[test]
fn a_power_loss_does_not_cause_a_partial_commit() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(0, "a").expect("it lives");
    script.lose("__transaction_state-0", false);
    script.rig.restart();
    script.rig.pass(500);
    let request = script.batch(1, "b");
    let response = script.request(12, &request).expect("it lives");
    assert_eq!(response.responses[0].partition_responses[0].error_code, 47, "the producer is fenced");
    script.begin().expect("it lives");
    script.write(0, "c").expect("it lives");
    script.end(true).expect("it lives");
    assert_eq!(script.values(0), "c");
}

#[test]
fn open_transactions_abort_when_the_transaction_state_topic_is_recreated() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(0, "a").expect("it lives");
    script.rig.apply(&[Record::RemoveTopic { id: uuid(TRANSACTIONS) }]);
    script.rig.topic("__transaction_state", 5, 2);
    script.rig.pass(500);
    script.begin().expect("it lives");
    script.write(0, "b").expect("it lives");
    script.end(true).expect("it lives");
    assert_eq!(script.values(0), "b");
}

#[test]
fn a_pending_end_txn_fails_when_its_coordinator_moves() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(1, "a").expect("it lives");
    script.lead(TOPIC, 1, -1, 6);
    let request = script.ending(true);
    let sent = script.rig.send(5, &request);
    assert!(script.rig.take_response(sent).is_none(), "its marker waits");
    for index in [0, 1] {
        script.lead(TRANSACTIONS, index, 2, 6);
    }
    assert_eq!(script.rig.take_response(sent).expect("it is told").error_code, 16);
}

#[test]
fn markers_for_a_deleted_topic_are_dropped() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(1, "a").expect("it lives");
    script.lead(TOPIC, 1, -1, 6);
    script.end(true).expect("it is decided");
    assert_eq!(script.state(), "PrepareCommit");
    script.rig.apply(&[Record::RemoveTopic { id: uuid(TOPIC) }]);
    script.rig.pass(200);
    assert_eq!(script.state(), "CompleteCommit");
}

#[test]
fn a_marker_is_retried_after_a_full_disk() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(0, "a").expect("it lives");
    script.rig.fail_always(sim::faults::Kind::Write, "t-0");
    script.end(true).expect("it is decided");
    script.rig.pass(500);
    assert_eq!((script.values(0).as_str(), script.state().as_str()), ("", "PrepareCommit"));
    script.rig.heal();
    script.rig.pass(500);
    assert_eq!((script.values(0).as_str(), script.state().as_str()), ("a", "CompleteCommit"));
}

/// Both transactions time out, the larger transaction first.
#[test]
fn a_lowered_batch_size_limit_leaves_no_transaction_open() {
    let mut script = Script::new();
    script.rig.topic("u", 4, 20);
    for (id, topic, partitions) in [("large", "u", 20), ("small", "t", 1)] {
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms: 1_000,
            producer_id: -1,
            producer_epoch: -1,
            ..Default::default()
        };
        let made = script.request(5, &request).expect("it lives");
        assert_eq!(made.error_code, 0);
        let named = AddPartitionsToTxnTopic { name: topic.into(), partitions: (0..partitions).collect() };
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: id.into(),
            producer_id: made.producer_id,
            producer_epoch: made.producer_epoch,
            verify_only: false,
            topics: vec![named],
        };
        let request = AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() };
        script.request(5, &request).expect("it lives");
        assert_eq!(script.states(&[id]), "Ongoing");
    }
    let topic = Resource::topic("__transaction_state");
    script.rig.apply(&[config(topic, "max.message.bytes", "180")]);
    script.rig.pass(30_000);
    assert_eq!(script.states(&["large", "small"]), "CompleteAbort CompleteAbort");
}

#[test]
fn old_txn_offset_commit_versions_require_add_offsets_to_txn() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    for (version, code) in [(0, 48), (2, 48), (3, 48), (4, 120), (5, 0), (6, 0)] {
        let mut request = script.offsets(7);
        request.topics[0].topic_id = uuid(TOPIC);
        let response = script.rig.request(version, &request);
        assert_eq!(response.topics[0].partitions[0].error_code, code, "version {version}");
    }
    script.end(true).expect("it lives");
    assert_eq!(script.committed(), "7");
}

#[test]
fn add_partitions_to_txn_serves_client_and_broker_versions() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    let topics = |names: &[(&'static str, &[i32])]| -> Vec<AddPartitionsToTxnTopic<'static>> {
        let topic = |(name, partitions): &(&'static str, &[i32])| AddPartitionsToTxnTopic {
            name: (*name).into(),
            partitions: partitions.to_vec(),
        };
        names.iter().map(topic).collect()
    };
    let (producer_id, producer_epoch) = script.producer;
    for (named, codes) in [
        (topics(&[("t", &[0, 2]), ("u", &[0])]), vec![55, 3, 3]),
        (topics(&[("t", &[0]), ("__consumer_offsets", &[0])]), vec![55, 29]),
        (topics(&[("t", &[0, 1])]), vec![0, 0]),
    ] {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: "tx".into(),
            v3_and_below_producer_id: producer_id,
            v3_and_below_producer_epoch: producer_epoch,
            v3_and_below_topics: named,
            ..Default::default()
        };
        let response = script.rig.request(3, &request);
        let rows =
            response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
        assert_eq!(rows.map(|row| row.partition_error_code).collect::<Vec<_>>(), codes);
    }
    let transaction = |verify_only, named| AddPartitionsToTxnTransaction {
        transactional_id: "tx".into(),
        producer_id,
        producer_epoch,
        verify_only,
        topics: named,
    };
    let transactions = vec![
        transaction(true, topics(&[("t", &[1]), ("__consumer_offsets", &[0])])),
        transaction(false, topics(&[("__consumer_offsets", &[0])])),
    ];
    let response = script.rig.request(4, &AddPartitionsToTxnRequest { transactions, ..Default::default() });
    let rows = response.results_by_transaction.iter().flat_map(|result| &result.topic_results);
    let rows = rows.flat_map(|topic| &topic.results_by_partition);
    assert_eq!(rows.map(|row| row.partition_error_code).collect::<Vec<_>>(), [0, 120, 0]);
    let nothing = script.rig.request(5, &AddPartitionsToTxnRequest::default());
    assert!(nothing.results_by_transaction.is_empty());
}

/// Two-phase commit (KIP-939) needs two configs to be enabled in Kafka 4.4.
#[test]
fn a_two_phase_commit_transaction_has_no_timeout() {
    let request = InitProducerIdRequest {
        transactional_id: Some("tx".into()),
        producer_id: -1,
        producer_epoch: -1,
        enable2_pc: true,
        ..Default::default()
    };
    for (is_on, code) in [("false", 53), ("true", 0)] {
        let settings =
            [("unstable.api.versions.enable", "true"), ("transaction.two.phase.commit.enable", is_on)];
        let mut script = Script::with(&settings);
        let listed = script.rig.request(
            4,
            &ApiVersionsRequest {
                client_software_name: "a".into(),
                client_software_version: "1".into(),
                ..Default::default()
            },
        );
        let init = listed.api_keys.iter().find(|api| api.api_key == ApiKey::InitProducerId.code());
        assert_eq!(init.map(|api| api.max_version), Some(6));
        assert_eq!(script.request(6, &request).map(|response| response.error_code), Some(code));
        let kept = InitProducerIdRequest { keep_prepared_txn: true, ..request.clone() };
        assert_eq!(script.rig.request(6, &kept).error_code, if is_on == "true" { 35 } else { 53 });
    }
}

#[test]
fn admin_apis_show_open_transactions() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.write(1, "a").expect("it lives");
    let ids = vec!["tx".into(), "ty".into()];
    let response = script.rig.request(0, &DescribeTransactionsRequest { transactional_ids: ids });
    let [open, absent] = &response.transaction_states[..] else { panic!("{response:?}") };
    assert_eq!(
        (open.error_code, open.producer_id, open.transaction_timeout_ms),
        (0, script.producer.0, 60_000)
    );
    assert_eq!((&*open.transaction_state, &*open.topics[0].topic), ("Ongoing", "t"));
    assert_eq!((open.topics[0].partitions.as_slice(), absent.error_code), (&[1][..], 105));
    for version in 0..=2 {
        let request = ListTransactionsRequest {
            state_filters: vec!["Ongoing".into(), "Odd".into()],
            duration_filter: -1,
            ..Default::default()
        };
        let response = script.rig.request(version, &request);
        assert_eq!((response.error_code, response.transaction_states.len()), (0, 1));
        assert_eq!(response.unknown_state_filters, ["Odd"]);
    }
    for (pattern, expected) in [("t.*", (0, 1)), ("t", (0, 0)), ("", (0, 1)), ("(", (128, 0))] {
        let request = ListTransactionsRequest {
            transactional_id_pattern: Some(pattern.into()),
            duration_filter: -1,
            ..Default::default()
        };
        let response = script.rig.request(2, &request);
        assert_eq!((response.error_code, response.transaction_states.len()), expected, "{pattern}");
    }
    for (count, is_closed) in [(1_000, false), (1_001, true)] {
        let request = ListTransactionsRequest { producer_id_filters: vec![7; count], ..Default::default() };
        let sent = script.rig.send(0, &request);
        assert_eq!(script.rig.is_closed(sent), is_closed, "each partition's coordinator gets it all");
    }
}

#[test]
fn the_first_transactional_id_creates_the_transaction_state_topic() {
    let mut rig = Rig::shards(&[]);
    let request =
        FindCoordinatorRequest { key_type: 1, coordinator_keys: vec!["tx".into()], ..Default::default() };
    let response = rig.request_and_wait(4, &request);
    assert_eq!(response.coordinators[0].error_code, 15);
    let (_, sent) = rig.take_controller_requests().pop().expect("the topic is asked for");
    let requested: CreateTopicsRequest<'static> = decode(&sent.body, sent.version);
    let topic = &requested.topics[0];
    assert_eq!(
        (&*topic.name, topic.num_partitions, topic.replication_factor),
        ("__transaction_state", 50, 3)
    );
    let configs: Vec<_> =
        topic.configs.iter().map(|c| format!("{}={}", c.name, c.value.as_deref().unwrap_or("-"))).collect();
    assert!(configs.contains(&"cleanup.policy=compact".to_owned()), "{configs:?}");
    rig.topic("__transaction_state", TRANSACTIONS, 50);
    let response = rig.request(4, &request);
    assert_eq!((response.coordinators[0].error_code, response.coordinators[0].node_id), (0, 1));
}

#[test]
fn a_stale_marker_does_not_fail_other_markers() {
    let mut script = Script::new();
    script.begin().expect("it lives");
    script.commit(5).expect("it lives");
    script.end(true).expect("it lives");
    let (producer_id, _) = script.producer;
    let markers = |epochs: &[i16], index| {
        let marker = |epoch: &i16| WritableTxnMarker {
            producer_id,
            producer_epoch: *epoch,
            transaction_result: false,
            topics: vec![WritableTxnMarkerTopic {
                name: "__consumer_offsets".into(),
                partition_indexes: vec![index],
            }],
            ..Default::default()
        };
        WriteTxnMarkersRequest { markers: epochs.iter().map(marker).collect() }
    };
    let commit = OffsetCommitRequest {
        group_id: "g".into(),
        topics: vec![OffsetCommitRequestTopic {
            name: "t".into(),
            partitions: vec![OffsetCommitRequestPartition { committed_offset: 7, ..Default::default() }],
            ..Default::default()
        }],
        ..Default::default()
    };
    // The marker with epoch 0 is stale compared with the existing log. The marker with epoch 8 is rejected
    // only on append, because the marker with epoch 9 precedes it.
    for epochs in [&[0][..], &[9, 8]] {
        let late = [0, 1].map(|index| script.rig.send(1, &markers(epochs, index)));
        let commit = script.rig.send(8, &commit);
        let codes = late.map(|sent| {
            let response = script.rig.take_response(sent).expect("it is answered");
            let last = response.markers.last().expect("it was asked for");
            last.topics[0].partitions[0].error_code
        });
        assert!(codes.contains(&47), "{epochs:?}: {codes:?}");
        let response = script.rig.take_response(commit).expect("it is answered at once");
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
    }
}

#[test]
fn init_producer_id_waits_for_the_first_producer_id_block() {
    let mut script = Script::new();
    let request = InitProducerIdRequest {
        transactional_id: Some("x".into()),
        transaction_timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
        ..Default::default()
    };
    let response = script.request(5, &request).expect("nothing is killed");
    assert_eq!((response.error_code, response.producer_id, script.next_id), (0, 1_000, 2_000));
}

#[test]
fn verified_commit_keeps_its_turn_between_large_requests() {
    let mut script = Script::new();
    let wide = (2..1_000).map(|index| sim::rig::records::partition(TOPIC, index, &[2], &[2], 2));
    script.rig.apply(&Vec::from_iter(wide));
    script.begin();
    let request = script.offsets(7);
    let rig = &mut script.rig;
    // The verification waits for its write while the first large commit borrows the coordinator.
    rig.hold().appends = true;
    let sent = rig.send(5, &request);
    rig.hold().jobs = true;
    let before = rig.running().held_jobs();
    sim::rig::groups::commit(rig, "g", &[1; 1_000]);
    rig.run_job(before);
    rig.release();
    sim::rig::groups::commit(rig, "g", &[2; 1_000]);
    rig.run_job(before + 1);
    rig.hold().appends = true;
    rig.run_job(before);
    rig.pass(5);
    rig.release();
    let response = rig.take_response(sent).expect("it does not wait for the second large commit");
    assert_eq!(response.topics[0].partitions[0].error_code, 0);
}
