//! Fetches of idle partitions: what they cost, and that no change of a partition is missed.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::Arc;

use ::metadata::records::{Record, Resource};
use broker::api::fetch::wait::FetchWait;
use broker::api::waiting::{Wait, Wake};
use broker::messages::fetch_session::FetchPosition;
use broker::messages::idle::{EndState, IdleSnapshot};
use broker::messages::ids::PartitionKey;
use broker::messages::partition::{FetchResult, ShardResponse};
use broker::messages::request_head::RequestHead;
use broker::report::{Report, ReportRequest};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchTopic, ForgottenTopic};
use protocol::enums::{AclOperation, ResourceType};
use protocol::{ApiKey, ErrorCode, LeaderEpoch, Mono, Offset, PartitionIndex, Rng};
use sim::assemble::Shape;
use sim::faults::{Kind, Reason};
use sim::rig::acls::{self, ANYONE, AUTHORIZER, allow};
use sim::rig::callgrind::start_counting;
use sim::rig::clients::{ConnRef, PLAIN, Sent};
use sim::rig::compaction;
use sim::rig::delete_records;
use sim::rig::quotas;
use sim::rig::spread::owner;
use sim::rig::topic::LOG;
use sim::rig::transactions::{UNVERIFIED, begin_transaction, end_transaction};
use sim::rig::{Rig, records};
use storage::{FileHandle, ReadRange, SegmentId};

const WAIT_MS: u64 = 100;

/// A consumer of the topic `t`. Without a session it rotates its partitions, as librdkafka does.
struct Consumer {
    conn: ConnRef,
    /// The next request, without its partitions.
    request: FetchRequest<'static>,
    offsets: Vec<i64>,
    /// The partitions that the next request names.
    named: Vec<i32>,
    /// The last log start offset and high watermark of each partition.
    seen: BTreeMap<i32, (i64, i64)>,
}

impl Consumer {
    /// Completes a first fetch.
    fn start(rig: &mut Rig, partitions_count: i32, has_session: bool) -> Self {
        let session_epoch = if has_session { 0 } else { -1 };
        let mut consumer = Self {
            conn: rig.connect(0, PLAIN),
            request: FetchRequest { min_bytes: 1, max_bytes: 1 << 20, session_epoch, ..Default::default() },
            offsets: vec![0; partitions_count as usize],
            named: (0..partitions_count).collect(),
            seen: BTreeMap::new(),
        };
        assert_eq!(consumer.poll(rig), Some(vec![]));
        consumer.request.max_wait_ms = WAIT_MS as i32;
        consumer
    }

    fn next_request(&mut self) -> FetchRequest<'static> {
        let partitions = self.named.iter().map(|&partition| FetchPartition {
            partition,
            fetch_offset: self.offsets[partition as usize],
            partition_max_bytes: 1 << 20,
            ..Default::default()
        });
        let topic = FetchTopic { topic: "t".into(), partitions: partitions.collect(), ..Default::default() };
        let request = FetchRequest { topics: vec![topic], ..self.request.clone() };
        self.request.forgotten_topics_data.clear();
        if request.session_epoch < 0 {
            self.named.rotate_left(1);
        } else {
            self.named.clear();
            self.request.session_epoch += 1;
        }
        request
    }

    fn send(&mut self, rig: &mut Rig) -> Sent<FetchResponse<'static>> {
        rig.send_over(self.conn, 12, &self.next_request())
    }

    /// The partitions with records or an error, and their error codes. `None` while the fetch is pending.
    fn receive(&mut self, rig: &mut Rig, sent: Sent<FetchResponse<'static>>) -> Option<Vec<(i32, i16)>> {
        let response = rig.take_response(sent)?;
        assert_eq!(response.error_code, 0);
        assert!(response.responses.len() <= 1, "the topic is listed once");
        self.request.session_id = response.session_id;
        if response.session_id == 0 && self.request.session_epoch > 0 {
            self.request.session_epoch = 0;
            self.named = (0..self.offsets.len() as i32).collect();
        }
        let mut results = Vec::new();
        for row in response.responses.iter().flat_map(|topic| &topic.partitions) {
            self.seen.insert(row.partition_index, (row.log_start_offset, row.high_watermark));
            if row.records.as_ref().is_some_and(|records| !records.is_empty()) {
                self.offsets[row.partition_index as usize] = row.high_watermark;
                self.named.extend((response.session_id != 0).then_some(row.partition_index));
            } else if row.error_code == 0 {
                continue;
            }
            results.push((row.partition_index, row.error_code));
        }
        Some(results)
    }

    fn poll(&mut self, rig: &mut Rig) -> Option<Vec<(i32, i16)>> {
        let sent = self.send(rig);
        self.receive(rig, sent)
    }

    /// Waits for one record, which is produced on the partition's own shard.
    fn get_record(&mut self, rig: &mut Rig, partition: i32) {
        let sent = self.send(rig);
        produce_on_owner(rig, partition);
        assert_eq!(self.receive(rig, sent), Some(vec![(partition, 0)]));
    }

    /// Fetches behind a Produce on the same connection, so the notification is still in flight.
    fn get_pipelined_record(&mut self, rig: &mut Rig, partition: i32) {
        let mut request = quotas::record(100);
        request.topic_data[0].partition_data[0].index = partition;
        rig.hold().appends = true;
        rig.send_over(self.conn, 9, &request);
        let sent = self.send(rig);
        rig.release();
        assert_eq!(self.receive(rig, sent), Some(vec![(partition, 0)]));
    }
}

fn produce_on_owner(rig: &mut Rig, partition: i32) {
    let producer = rig.connect(owner(rig, partition), PLAIN);
    let mut request = quotas::record(100);
    request.topic_data[0].partition_data[0].index = partition;
    rig.send_over(producer, 9, &request);
}

fn node(shards: u16, partitions_count: i32) -> Rig {
    let mut rig = Rig::shards_of(Shape { shards, ..Shape::default() });
    rig.topic("t", 1, partitions_count);
    rig
}

/// A partition that the consumer's shard does not own.
fn remote_partition(rig: &Rig) -> i32 {
    (0..10).find(|partition| owner(rig, *partition) != 0).expect("the partitions are spread")
}

#[test]
fn a_consumer_of_1000_partitions_gets_a_record_with_turns_on_two_of_32_shards() {
    let mut rig = node(32, 1_000);
    let partition = remote_partition(&rig);
    for mut consumer in [true, false].map(|has_session| Consumer::start(&mut rig, 1_000, has_session)) {
        if consumer.request.session_id == 0 {
            assert_eq!(consumer.poll(&mut rig), Some(vec![(partition, 0)]));
        }
        rig.seen().active_cores.clear();
        (0..3).for_each(|_| consumer.get_record(&mut rig, partition));
        assert_eq!(std::mem::take(&mut rig.seen().active_cores), [0, owner(&rig, partition)].into());
    }
}

#[test]
fn a_record_costs_one_message_while_a_consumer_on_another_shard_waits_and_none_after_it_stops() {
    for (has_session, isolation_level) in [(true, 0), (false, 1)] {
        let mut rig = node(4, 8);
        let partition = remote_partition(&rig);
        let mut consumer = Consumer::start(&mut rig, 8, has_session);
        consumer.request.isolation_level = isolation_level;
        let before = rig.seen().messages_count;
        (0..3).for_each(|_| consumer.get_record(&mut rig, partition));
        assert_eq!(rig.seen().messages_count - before, 3);

        (0..3).for_each(|_| produce_on_owner(&mut rig, partition));
        assert_eq!(rig.seen().messages_count - before, 4, "the last snapshot becomes stale");
        assert_eq!(consumer.poll(&mut rig), Some(vec![(partition, 0)]));
        consumer.get_record(&mut rig, partition);
        assert_eq!(rig.seen().messages_count - before, 7, "catching up takes one round trip");
    }
}

#[test]
fn new_records_below_min_bytes_keep_a_fetch_on_another_shard_waiting_for_more() {
    let mut rig = node(4, 8);
    let partition = remote_partition(&rig);
    let mut consumer = Consumer::start(&mut rig, 8, true);
    consumer.request.min_bytes = 3_000;
    let sent = consumer.send(&mut rig);
    (0..3).for_each(|_| rig.produce_sized("t", partition, 1_000));
    assert_eq!(consumer.receive(&mut rig, sent), Some(vec![(partition, 0)]));
    assert_eq!(consumer.seen[&partition], (0, 3));
}

/// A Java consumer removes a partition from its fetch session while it has buffered records of that
/// partition.
#[test]
fn forgetting_and_adding_idle_partitions_sends_no_message() {
    let mut rig = node(4, 8);
    let mut consumer = Consumer::start(&mut rig, 8, true);
    let before = rig.seen().messages_count;
    let forgotten = ForgottenTopic { topic: "t".into(), partitions: (0..7).collect(), ..Default::default() };
    consumer.request.forgotten_topics_data = vec![forgotten];
    consumer.request.max_wait_ms = 0;
    consumer.poll(&mut rig);
    consumer.named.extend(0..7);
    consumer.seen.clear();
    consumer.poll(&mut rig);
    assert_eq!((consumer.seen.len(), rig.seen().messages_count), (7, before));
}

/// The test runs itself under callgrind, which counts inside the shards only.
#[test]
fn a_session_of_1000_partitions_takes_at_most_1_2_times_the_instructions_of_10() {
    const VARIABLE: &str = "CORELOG_COUNTED_PARTITIONS";
    if let Ok(count) = std::env::var(VARIABLE) {
        let count = count.parse().expect("a number");
        let mut rig = node(32, count);
        let mut consumer = Consumer::start(&mut rig, count, true);
        let partition = remote_partition(&rig);
        consumer.get_record(&mut rig, partition);
        start_counting();
        // Three fetches are too few to make the connection move to the partition's shard.
        (0..2).for_each(|_| consumer.get_record(&mut rig, partition));
        return consumer.get_pipelined_record(&mut rig, partition);
    }
    if skips::is_missing("valgrind") {
        return;
    }
    let [few, many] = [10, 1_000].map(|count| {
        let path = std::env::temp_dir().join(format!("corelog-fetches-{}-{count}", std::process::id()));
        let output = Command::new("valgrind")
            .args(["--tool=callgrind", "--instr-atstart=no"])
            .args(
                ["handle", "tick", "finish"].map(|name| format!("--toggle-collect=<*::Shard as *>::{name}")),
            )
            .arg(format!("--callgrind-out-file={}", path.display()))
            .arg(std::env::current_exe().expect("the test has a path"))
            .args(["--exact", std::thread::current().name().expect("the thread is named after the test")])
            .env(VARIABLE, count.to_string())
            .output()
            .expect("valgrind can be started");
        assert!(output.status.success(), "{output:?}");
        let profile = std::fs::read_to_string(&path).expect("callgrind writes a profile");
        std::fs::remove_file(path).expect("the file is the test's");
        let total = profile.lines().find_map(|line| line.strip_prefix("totals: ")?.parse::<u64>().ok());
        total.expect("the profile has a total")
    });
    println!("{few} instructions with 10 partitions, {many} with 1,000");
    assert!(few > 1_000, "callgrind did not find the shards");
    assert!(many * 10 <= few * 12);
}

#[test]
fn woken_partitions_are_returned_in_the_order_of_the_session() {
    let mut rig = node(4, 8);
    let mut consumer = Consumer::start(&mut rig, 8, true);
    consumer.request.min_bytes = 3_000;
    let sent = consumer.send(&mut rig);
    [6, 1, 4].into_iter().for_each(|partition| rig.produce_sized("t", partition, 1_000));
    assert_eq!(consumer.receive(&mut rig, sent), Some(vec![(1, 0), (4, 0), (6, 0)]));
}

#[test]
fn a_pending_fetch_returns_all_partitions_of_one_produce() {
    for has_session in [false, true] {
        let mut rig = node(1, 4);
        let mut consumer = Consumer::start(&mut rig, 4, has_session);
        let sent = consumer.send(&mut rig);
        let mut request = quotas::record(100);
        let partitions = &mut request.topic_data[0].partition_data;
        *partitions = vec![partitions[0].clone(); 3];
        partitions.iter_mut().zip(1..).for_each(|(partition, index)| partition.index = index);
        rig.request(9, &request);
        assert_eq!(consumer.receive(&mut rig, sent), Some(vec![(1, 0), (2, 0), (3, 0)]));
    }
}

/// The Fetch starts when the Produce completes, which is before the shard is notified of the change.
#[test]
fn a_fetch_with_max_wait_0_returns_the_record_of_a_produce_pipelined_before_it() {
    for (shards, has_session) in [(1, false), (1, true), (4, false), (4, true)] {
        let mut rig = node(shards, 4);
        let mut consumer = Consumer::start(&mut rig, 4, has_session);
        consumer.request.max_wait_ms = 0;
        (0..4).for_each(|partition| consumer.get_pipelined_record(&mut rig, partition));
    }
}

#[test]
fn a_lost_replica_or_a_deleted_topic_completes_a_pending_fetch() {
    for has_session in [false, true] {
        for (change, error) in [
            (records::partition_in(6, 1, 0, &[2], &[2], 2), ErrorCode::NotLeaderOrFollower),
            (Record::RemoveTopic { id: records::uuid(1) }, ErrorCode::UnknownTopicOrPartition),
        ] {
            let mut rig = node(4, 1);
            let mut consumer = Consumer::start(&mut rig, 1, has_session);
            let sent = consumer.send(&mut rig);
            rig.apply(&[records::broker(2, false), change]);
            assert_eq!(consumer.receive(&mut rig, sent), Some(vec![(0, error.code())]));
        }
    }
}

#[test]
fn a_revoked_acl_fails_the_next_fetch_of_idle_partitions() {
    let denied = ErrorCode::TopicAuthorizationFailed.code();
    for has_session in [false, true] {
        let mut rig = Rig::shards(&[AUTHORIZER]);
        rig.topic("t", 1, 1);
        acls::publish(&mut rig, &[allow(ANYONE, AclOperation::Read, ResourceType::Topic, "t")]);
        let mut consumer = Consumer::start(&mut rig, 1, has_session);
        acls::publish(&mut rig, &[]);
        assert_eq!(consumer.poll(&mut rig), Some(vec![(0, denied)]));
    }
}

#[test]
fn a_revoked_acl_withholds_the_records_in_the_tail_until_it_is_granted_again() {
    let acls =
        [AclOperation::Write, AclOperation::Read].map(|it| allow(ANYONE, it, ResourceType::Topic, "t"));
    for has_session in [false, true] {
        let mut rig = Rig::shards(&[AUTHORIZER]);
        rig.topic("t", 1, 1);
        acls::publish(&mut rig, &acls);
        let mut consumer = Consumer::start(&mut rig, 1, has_session);
        rig.produce_sized("t", 0, 100);
        acls::publish(&mut rig, &acls[..1]);
        assert_eq!(consumer.poll(&mut rig), Some(vec![(0, ErrorCode::TopicAuthorizationFailed.code())]));
        assert_eq!(rig.seen().tail_ranges_count, 0);
        acls::publish(&mut rig, &acls);
        assert_eq!(consumer.poll(&mut rig), Some(vec![(0, 0)]));
        consumer.get_record(&mut rig, 0);
        assert_eq!(rig.seen().tail_ranges_count, 2);
    }
}

#[test]
fn an_abort_wakes_a_pending_read_committed_fetch_with_records_from_the_tail() {
    for has_session in [false, true] {
        let mut rig = Rig::shards(&[UNVERIFIED]);
        rig.topic("t", 1, 1);
        let mut consumer = Consumer::start(&mut rig, 1, has_session);
        consumer.request.isolation_level = 1;
        let sent = consumer.send(&mut rig);
        begin_transaction(&mut rig, 7);
        assert_eq!(consumer.receive(&mut rig, sent), None);
        end_transaction(&mut rig, 7, false);
        let response = rig.take_response(sent).expect("the marker wakes the fetch");
        let row = &response.responses[0].partitions[0];
        let aborted = row.aborted_transactions.iter().flatten().map(|it| (it.producer_id, it.first_offset));
        assert_eq!(Vec::from_iter(aborted), [(7, 0)]);
        assert_eq!(row.records.as_deref(), rig.read(LOG).as_deref());
        assert_eq!(rig.seen().tail_ranges_count, 1);
    }
}

#[test]
fn a_fetch_that_is_pending_through_a_compaction_and_a_rollback_gets_the_next_record() {
    for has_session in [false, true] {
        let mut rig = Rig::shards(&[("log.cleaner.backoff.ms", "100")]);
        rig.topic("t", 1, 1);
        let configs = [("cleanup.policy", "compact"), ("internal.segment.bytes", "600")];
        rig.apply(&configs.map(|(key, value)| records::config(Resource::topic("t"), key, value)));
        rig.pass(20_000);
        let mut consumer = Consumer::start(&mut rig, 1, has_session);
        for value in ["0", "1", "2"] {
            compaction::put(&mut rig, "a", value);
            assert_eq!(consumer.poll(&mut rig), Some(vec![(0, 0)]));
        }
        consumer.request.max_wait_ms = 30_000;
        let sent = consumer.send(&mut rig);
        rig.pass(4_000);
        assert_eq!(compaction::offsets(&mut rig), [1, 2]);
        // The next records have no key.
        rig.apply(&[records::config(Resource::topic("t"), "cleanup.policy", "delete")]);
        rig.fail_next(Kind::Write, "t-0/00000000000000000002.log", Reason::NoRoom);
        assert_eq!(rig.request(9, &quotas::record(20)).responses[0].partition_responses[0].error_code, 56);
        assert_eq!(consumer.receive(&mut rig, sent), None);
        rig.produce_sized("t", 0, 10);
        assert_eq!(consumer.receive(&mut rig, sent), Some(vec![(0, 0)]));
    }
}

#[test]
fn a_pending_fetch_completes_when_another_connection_takes_over_or_closes_its_session() {
    for (shard, session_epoch) in [(0, -1), (1, -1), (0, 2), (1, 2)] {
        let mut rig = node(2, 4);
        let mut consumer = Consumer::start(&mut rig, 4, true);
        let sent = consumer.send(&mut rig);
        let other = rig.connect(shard, PLAIN);
        rig.send_over(other, 12, &FetchRequest { session_epoch, ..consumer.next_request() });
        assert_eq!(consumer.receive(&mut rig, sent), Some(vec![]));
    }
}

#[test]
fn idle_partitions_count_in_the_fetch_requests_of_their_topic() {
    for has_session in [false, true] {
        let mut rig = node(2, 8);
        let mut consumer = Consumer::start(&mut rig, 8, has_session);
        consumer.request.max_wait_ms = 0;
        (0..2).for_each(|_| assert_eq!(consumer.poll(&mut rig), Some(vec![])));
        let fetches_on = |core| match rig.running().look(core, &ReportRequest::Topics(0)) {
            Some(Report::Topics { rows, .. }) => rows.iter().map(|(_, counts)| counts.fetches).sum::<u64>(),
            _ => panic!("it is a shard"),
        };
        assert_eq!(fetches_on(0) + fetches_on(1), 3 * 8);
    }
}

#[test]
fn consumers_see_every_change_through_deletions_elections_and_connection_moves() {
    let mut rig = node(4, 6);
    let mut rng = Rng::new(1);
    let mut consumers = [true, true, false].map(|has_session| Consumer::start(&mut rig, 6, has_session));
    consumers[0].request.isolation_level = 1;
    let mut expected: BTreeMap<i32, (i64, i64)> = (0..6).map(|partition| (partition, (0, 0))).collect();
    let busy = remote_partition(&rig);
    for epoch in 10..200 {
        let pending = consumers.each_mut().map(|consumer| consumer.send(&mut rig));
        let partition = if rng.one_in(4) { rng.below(6) as i32 } else { busy };
        let (start, end) = expected.get_mut(&partition).expect("it exists");
        let mut results = vec![];
        match rng.below(8) {
            0 => rig.apply(&[records::partition_in(epoch, 1, partition, &[1], &[1], 1)]),
            1 => {
                rig.request(2, &delete_records::request("t", &[(partition, *end)]));
                *start = *end;
            }
            _ => {
                rig.produce_sized("t", partition, 10);
                *end += 1;
                results.push((partition, 0));
            }
        }
        if results.is_empty() {
            rig.pass(2 * WAIT_MS);
        }
        for (consumer, sent) in consumers.iter_mut().zip(pending) {
            assert_eq!(consumer.receive(&mut rig, sent).as_ref(), Some(&results));
            assert_eq!(consumer.seen, expected);
        }
    }
    assert_ne!(rig.core_of(consumers[0].conn), 0, "the connection has moved");
}

/// Two partitions change in turn without becoming readable, each while the other's result is in flight.
#[test]
fn changes_behind_open_transactions_do_not_delay_a_fetch_that_has_records_or_has_expired() {
    let leader_epoch = LeaderEpoch(0);
    let end = Offset(0);
    let partition = PartitionKey { topic: records::uuid(1), partition: PartitionIndex(0) };
    let state = EndState { leader_epoch, is_leader: true, log_start: end, lso: end, hw: end };
    let snapshot = Arc::new(IdleSnapshot::new(partition, state));
    let idle = || FetchResult { idle: Some(Arc::clone(&snapshot)), ..FetchResult::error(ErrorCode::None) };
    let position = FetchPosition {
        offset: end,
        max_bytes: 100,
        leader_epoch,
        last_fetched_epoch: leader_epoch,
        log_start: end,
        hw: end,
        is_ahead: false,
    };
    for (now, len, completes) in [(Mono(0), 99, false), (Mono(0), 100, true), (Mono(1), 99, true)] {
        let mut fetch = FetchWait::new(RequestHead { key: ApiKey::Fetch, version: 12, correlation_id: 0 });
        fetch.deadline = Mono(1);
        fetch.min_bytes = 100;
        fetch.missing = 3;
        (0..3).for_each(|index| fetch.add_entry(0, index, position, Some(partition), Default::default()));
        let plan = Some(ReadRange {
            file: FileHandle::new("log".into()),
            segment: SegmentId { base: end, copy: 0 },
            position: 0,
            len,
            first_len: len,
            segment_span: u32::MAX,
            resident: true,
            is_checked: false,
            on_older_segment: false,
        });
        fetch.fill(2, FetchResult { plan, ..FetchResult::error(ErrorCode::None) });
        fetch.fill(0, idle());
        let mut wait = Wait::Fetch(fetch);
        let has_completed = [0, 1, 0, 1].into_iter().any(|row| {
            assert_eq!(wait.absorb(now, Wake::Fired(row)).is_none(), completes);
            wait.fill(now, 1 - row, ShardResponse::Fetch(idle())).is_some()
        });
        assert_eq!(has_completed, completes);
    }
}
