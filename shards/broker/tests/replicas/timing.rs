//! The times of requests and the causes of slow ones, on a leader with two followers and two shards.

use std::cell::Cell;
use std::sync::Arc;

use broker::budget::Budget;
use broker::messages::client::ANONYMOUS;
use broker::messages::ids::PartitionKey;
use broker::metrics::Delays;
use broker::node::loggers;
use broker::report::{Report, ReportRequest, SlowRequest, Stage, Task};
use broker::timing::trace::{Delay, Span, Worker};
use broker::{ConnId, CoreId, Effects, Event, Machine, turn};
use metadata::access::QuotaEntity;
use metadata::records::{Record, Resource};
use metadata::topics::PartitionChange;
use protocol::client::fetch::{FetchRequest, FetchTopic, ReplicaState};
use protocol::client::metadata::MetadataRequest;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::{ApiKey, BrokerId, Mono, Now, Offset, PartitionIndex, Timestamp};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::PLAIN;
use sim::rig::records::{config, partition, uuid};

use crate::script::{abort, broker_of, code, delete_records, deleted, fetch, isr, produce, row, write};

fn leader() -> Rig {
    let mut rig = broker_of(1, Shape { shards: 2, ..Shape::default() }, &[1, 2, 3], 2);
    for (follower, index) in [(2, 0), (2, 1), (3, 0), (3, 1)] {
        reach(&mut rig, follower, index, Offset::ZERO);
    }
    rig
}

fn reach(rig: &mut Rig, replica_id: i32, index: i32, offset: Offset) {
    follow(rig, replica_id, offset, |topic| topic.partitions[0].partition = index);
}

fn follow(rig: &mut Rig, replica_id: i32, offset: Offset, change: impl FnOnce(&mut FetchTopic<'_>)) {
    let replica_state = ReplicaState { replica_id, replica_epoch: replica_id.into() };
    let mut request = FetchRequest { replica_state, ..fetch(offset.0) };
    change(&mut request.topics[0]);
    assert_eq!(row(rig, &request).error_code, 0);
}

fn reports(rig: &Rig, request: &ReportRequest) -> Vec<Report> {
    (0..rig.running().shards()).filter_map(|core| rig.running().look(core, request)).collect()
}

fn slow(rig: &Rig) -> Vec<Arc<SlowRequest>> {
    let rows = |report| if let Report::SlowRequests(rows) = report { rows } else { panic!("another report") };
    reports(rig, &ReportRequest::SlowRequests(0)).into_iter().flat_map(rows).collect()
}

/// Each slow request with its stages in milliseconds.
fn described(rig: &Rig) -> Vec<String> {
    let describe = |it: Arc<SlowRequest>| {
        format!("{} {:?} {}", it.api.name(), Stage::ALL.map(|stage| it.times.of(stage).as_millis()), it.cause)
    };
    slow(rig).into_iter().map(describe).collect()
}

/// Each pending slow request with its delay in milliseconds, in the steps of the admin server.
fn pending(rig: &Rig) -> Vec<String> {
    let now = rig.now().mono;
    let rows = |report| if let Report::PendingRequests { rows, .. } = report { rows } else { Vec::new() };
    let requests: Vec<_> =
        reports(rig, &ReportRequest::PendingRequests(now)).into_iter().flat_map(rows).collect();
    let query = ReportRequest::OngoingStalls(now, requests.iter().filter_map(|it| it.partition()).collect());
    let rows = |report| if let Report::OngoingStalls(rows) = report { rows } else { Vec::new() };
    let ongoing: Vec<_> = reports(rig, &query).into_iter().flat_map(rows).collect();
    let explained = requests.into_iter().map(|it| it.explain(&rig.running().identity, &ongoing));
    explained.map(|it| format!("{} {} {}", it.api.name(), it.delay.as_millis(), it.cause)).collect()
}

fn dir(rig: &Rig) -> String {
    broker::report::log_dir_name(&rig.running().identity.dirs[0].path)
}

#[test]
fn produce_that_still_waits_is_reported_with_its_disk_and_then_its_last_follower() {
    for index in [0, 1] {
        let mut rig = leader();
        rig.hold().appends = true;
        let sent = produce(&mut rig, index);
        rig.pass(99);
        assert_eq!(pending(&rig), [""; 0]);
        rig.pass(101);
        assert_eq!(pending(&rig), [format!("Produce 200 write in {}", dir(&rig))]);
        rig.release();
        reach(&mut rig, 2, index, Offset(1));
        rig.pass(800);
        assert_eq!(pending(&rig), ["Produce 1000 broker 3"]);
        reach(&mut rig, 3, index, Offset(1));
        assert_eq!((code(&mut rig, sent), pending(&rig)), (Some(0), vec![]));
    }
}

#[test]
fn pending_request_names_a_shard_that_has_not_come_back_from_its_turn() {
    let mut rig = leader();
    let identity = Arc::clone(&rig.running().identity);
    let owner = identity.owner(PartitionKey { topic: uuid(1), partition: PartitionIndex(0) });
    let conn = rig.connect(1 - owner.0, PLAIN);
    rig.freeze(owner.0, 2000);
    rig.send_over(conn, 18, &fetch(0));
    identity.shared.loads.set_turn(owner, rig.now().mono);
    rig.pass(900);
    assert_eq!(pending(&rig), [format!("Fetch 900 core {} does not respond", owner.0)]);
    identity.shared.stalls.inline_write(owner).set(Some(&identity.dirs[0].activity));
    assert_eq!(pending(&rig), [format!("Fetch 900 write in {}", dir(&rig))]);
}

#[test]
fn follower_is_not_blamed_for_a_stall_of_any_shard_that_ended_a_round_trip_before_its_fetch() {
    for (index, core) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
        let mut rig = leader();
        produce(&mut rig, index);
        rig.pass(100);
        let from = rig.now().mono;
        rig.pass(3000);
        let shard = rig.running().shard(core).expect("it runs");
        let path = &rig.running().identity.dirs[0].path;
        shard.on_delay(Span::new(from, rig.now().mono), Delay::Blocked(path));
        rig.pass(20);
        [2, 3].into_iter().for_each(|follower| reach(&mut rig, follower, index, Offset(1)));
        assert_eq!(described(&rig), [format!("Produce [0, 0, 3120, 0, 0, 0] write in {}", dir(&rig))]);
    }
}

#[test]
fn delete_records_names_its_last_follower_or_the_checkpoint() {
    for (follower_ms, checkpoint_ms) in [(600, 100), (100, 600)] {
        let mut rig = leader();
        write(&mut rig, "a");
        [2, 3].into_iter().for_each(|follower| reach(&mut rig, follower, 0, Offset(1)));
        let sent = delete_records(&mut rig, 1);
        follow(&mut rig, 2, Offset(1), |topic| topic.partitions[0].log_start_offset = 1);
        rig.pass(follower_ms);
        assert_eq!(pending(&rig), [format!("DeleteRecords {follower_ms} broker 3")]);
        rig.hold().jobs = true;
        follow(&mut rig, 3, Offset(1), |topic| topic.partitions[0].log_start_offset = 1);
        rig.pass(checkpoint_ms);
        let culprit =
            if follower_ms == 600 { "broker 3".to_owned() } else { format!("sync in {}", dir(&rig)) };
        assert_eq!(pending(&rig), [format!("DeleteRecords 700 {culprit}")]);
        rig.run_jobs();
        assert_eq!(deleted(&mut rig, sent), Some((0, 1)));
        assert_eq!(described(&rig), [format!("DeleteRecords [0, 0, 700, 0, 0, 0] {culprit}")]);
    }
}

#[test]
fn offset_commit_names_the_last_follower_of_its_coordinator_also_if_that_leaves_the_isr() {
    for ([first, last], leaves) in [([2, 3], false), ([3, 2], false), ([2, 3], true)] {
        let mut rig = leader();
        let topic = Record::Topic { name: "__consumer_offsets".into(), id: uuid(2) };
        rig.apply(&[topic, partition(2, 0, &[1, 2, 3], &[1, 2, 3], 1)]);
        rig.pass(1000);
        let partitions = vec![OffsetCommitRequestPartition::default()];
        let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
        let sent = rig.send(8, &OffsetCommitRequest { group_id: "g".into(), topics, ..Default::default() });
        rig.pass(50);
        follow(&mut rig, first, Offset(1), |topic| topic.topic_id = uuid(2));
        rig.pass(450);
        assert_eq!(pending(&rig), [format!("OffsetCommit 500 broker {last}")]);
        if leaves {
            let isr = Some(vec![BrokerId(1), BrokerId(first)]);
            let change = PartitionChange { isr, ..PartitionChange::of(uuid(2), PartitionIndex(0)) };
            rig.apply(&[Record::PartitionChange(Box::new(change))]);
        } else {
            follow(&mut rig, last, Offset(1), |topic| topic.topic_id = uuid(2));
        }
        assert_eq!(rig.take_response(sent).expect("it is committed").topics[0].partitions[0].error_code, 0);
        assert_eq!(described(&rig), [format!("OffsetCommit [0, 0, 500, 0, 0, 0] broker {last}")]);
    }
}

#[test]
fn produce_waits_locally_for_the_disk_and_remotely_for_the_last_follower_on_any_shard() {
    for (index, [first, last]) in [(0, [2, 3]), (1, [3, 2])] {
        let mut rig = leader();
        rig.hold().appends = true;
        let sent = produce(&mut rig, index);
        rig.pass(40);
        rig.release();
        rig.pass(10);
        reach(&mut rig, first, index, Offset(1));
        rig.pass(290);
        reach(&mut rig, last, index, Offset(1));
        assert_eq!(code(&mut rig, sent), Some(0));
        assert_eq!(described(&rig), [format!("Produce [0, 40, 300, 0, 0, 0] broker {last}")]);
        let request = &slow(&rig)[0];
        assert_eq!((&request.partition, &*request.principal), (&Some(("t".into(), index)), ANONYMOUS));
        assert_eq!(rig.lines(&format!("slow request cause=follower culprit=broker {last} api=Produce")), 1);
    }
}

#[test]
fn marker_of_another_brokers_coordinator_names_the_last_follower() {
    for [first, last] in [[2, 3], [3, 2]] {
        let mut rig = leader();
        rig.hold().appends = true;
        abort(&mut rig, 7);
        rig.pass(40);
        rig.release();
        reach(&mut rig, first, 0, Offset(1));
        rig.pass(300);
        reach(&mut rig, last, 0, Offset(1));
        assert_eq!(described(&rig), [format!("WriteTxnMarkers [0, 40, 300, 0, 0, 0] broker {last}")]);
    }
}

#[test]
fn follower_that_leaves_the_isr_is_named_for_the_wait_before_that() {
    let mut rig = leader();
    produce(&mut rig, 0);
    reach(&mut rig, 2, 0, Offset(1));
    rig.pass(500);
    rig.apply(&[isr(&[1, 2])]);
    assert_eq!(described(&rig), ["Produce [0, 0, 500, 0, 0, 0] broker 3"]);
}

#[test]
fn wait_for_followers_is_remote_time_also_if_a_leader_change_ends_it() {
    let mut rig = leader();
    let sent = produce(&mut rig, 0);
    rig.pass(500);
    let change =
        PartitionChange { leader: Some(BrokerId::NONE), ..PartitionChange::of(uuid(1), PartitionIndex(0)) };
    rig.apply(&[Record::PartitionChange(Box::new(change))]);
    assert_eq!(code(&mut rig, sent), Some(6));
    assert_eq!(described(&rig), ["Produce [0, 0, 500, 0, 0, 0] unknown"]);
}

/// Takes a millisecond for each event, and has a timer that is always due.
struct Plodding<'a>(&'a Cell<Mono>);

impl Machine for Plodding<'_> {
    fn handle(&mut self, _: Now, _: Event, _: &mut Effects) {
        self.0.set(self.0.get().after_ms(1));
    }

    fn tick(&mut self, _: Now, _: &mut Effects) {}

    fn finish(&mut self, _: Now, _: &mut Effects) {}

    fn deadline(&self) -> Mono {
        Mono(0)
    }
}

#[test]
fn small_requests_of_many_clients_are_not_blamed_on_the_next_client_or_timer() {
    let frame = |conn, key: ApiKey| Event::Frame {
        conn: ConnId(conn),
        frame: key.code().to_be_bytes().as_slice().into(),
    };
    let busiest = |mut events: Vec<Event>| {
        let clock = Cell::new(Mono(0));
        let now = Now { mono: Mono(0), wall: Timestamp(0) };
        turn::run_pass(
            &mut Plodding(&clock),
            now,
            &mut events,
            &mut Effects::default(),
            &mut Budget::new(now.mono),
            || clock.get(),
        )
        .1
    };
    let many = || (1..=100).map(|conn| frame(conn, ApiKey::Produce));
    assert_eq!(busiest(many().collect()), Worker::Task(Task::Requests));
    assert_eq!(
        busiest(many().chain([frame(200, ApiKey::Heartbeat)]).collect()),
        Worker::Task(Task::Requests)
    );
    let loud = (0..160).map(|_| frame(200, ApiKey::Produce));
    assert_eq!(busiest(many().chain(loud).collect()), Worker::Connection(ConnId(200)));
}

/// Has endless steps of a coordinator, which take this many microseconds each.
struct Stepping<'a> {
    clock: &'a Cell<Mono>,
    step_us: u64,
    steps_count: u64,
}

impl Machine for Stepping<'_> {
    fn handle(&mut self, _: Now, _: Event, _: &mut Effects) {}

    fn tick(&mut self, _: Now, _: &mut Effects) {}

    fn step(&mut self, _: Now, _: &mut Effects) -> Option<Task> {
        self.clock.set(Mono(self.clock.get().0 + self.step_us * 1_000));
        self.steps_count += 1;
        Some(Task::Coordinators)
    }

    fn finish(&mut self, _: Now, _: &mut Effects) {}

    fn deadline(&self) -> Mono {
        Mono(0)
    }
}

#[test]
fn passes_of_a_turn_share_its_budget_and_a_long_step_is_named() {
    for (step_us, expected_count) in [(50, 5), (9_000, 1)] {
        let clock = Cell::new(Mono(0));
        let mut machine = Stepping { clock: &clock, step_us, steps_count: 0 };
        let mut budget = Budget::new(Mono(0));
        let mut pass = || {
            let now = Now { mono: clock.get(), wall: Timestamp(0) };
            turn::run_pass(&mut machine, now, &mut Vec::new(), &mut Effects::default(), &mut budget, || {
                clock.get()
            })
        };
        let (_, busiest) = pass();
        pass();
        assert_eq!((busiest, machine.steps_count), (Worker::Task(Task::Coordinators), expected_count));
    }
}

#[test]
fn fetch_that_waits_for_records_is_not_slow_nor_is_the_request_behind_it() {
    for core in [0, 1] {
        let mut rig = leader();
        let conn = rig.connect(core, PLAIN);
        rig.send_over(conn, 18, &FetchRequest { max_wait_ms: 500, min_bytes: 1, ..fetch(0) });
        let behind = rig.send_over(conn, 9, &MetadataRequest::default());
        rig.pass(490);
        assert_eq!(pending(&rig), [""; 0]);
        rig.pass(20);
        assert!(rig.take_response(behind).is_some());
        assert_eq!(described(&rig), [""; 0]);
        let Some(Report::Core(report)) = rig.running().look(core, &ReportRequest::Core) else { panic!() };
        let (_, api) = report.apis.iter().find(|(key, _)| *key == ApiKey::Fetch).expect("it has fetched");
        let [remote, local] = [Stage::Remote, Stage::Local].map(|stage| api.stage(stage).quantile(1.0));
        assert!(remote > 400_000.0 && local == 0.0 && api.pending() == 0, "{remote} {local}");
    }
}

#[test]
fn wait_in_the_socket_is_queue_time_and_the_threshold_changes_at_run_time() {
    let mut rig = leader();
    rig.pass(1000);
    for (threshold, expected) in [("301", 0), ("300", 1)] {
        rig.apply(&[config(Resource::broker(BrokerId(1)), "corelog.slow.request.ms", threshold)]);
        let conn = rig.connect(0, PLAIN);
        rig.pass(1);
        let since = Mono(rig.now().mono.0 - 300_000_000);
        rig.deliver(0, Event::Waited { conn: rig.id_of(conn), since });
        rig.send_over(conn, 9, &MetadataRequest::default());
        assert_eq!(described(&rig), vec!["Metadata [300, 0, 0, 0, 0, 0] unknown"; expected]);
    }
}

#[test]
fn throttle_time_counts_once_and_shows_in_the_quota_reports() {
    let mut rig = leader();
    let entity = QuotaEntity::new([("client-id".to_owned(), None)]);
    rig.apply(&[Record::ClientQuota { entity, key: "producer_byte_rate".to_owned(), value: Some(100.0) }]);
    write(&mut rig, &"v".repeat(600));
    let throttle_ms = slow(&rig)[0].times.of(Stage::Throttle).as_millis();
    assert_eq!(described(&rig), [format!("Produce [0, 0, 0, {throttle_ms}, 0, 0] producer_byte_rate")]);
    let Some(Report::Quotas { rows, next: None }) = rig.running().look(1, &ReportRequest::Quotas(0)) else {
        panic!("one slice")
    };
    assert_eq!((rows.len(), rows[0].limit, rows[0].throttle_ms), (1, 100.0, throttle_ms as f64));
    let rows_of = |report| if let Report::Connections { rows, .. } = report { rows } else { Vec::new() };
    let mut connections = reports(&rig, &ReportRequest::Connections(None)).into_iter().flat_map(rows_of);
    let loud = connections.find(|row| row.slow_requests == 1).expect("it is connected");
    assert_eq!((loud.volume.totals.requests, u128::from(loud.throttled_ms)), (1, throttle_ms));
    assert!(
        loud.volume.totals.bytes_in > 1200 && loud.volume.totals.bytes_out > 0 && loud.quotas[0].rate > 120.0,
        "{loud:?}"
    );
}

#[test]
fn log_and_memory_stay_bounded_when_every_request_is_slow() {
    let mut rig = leader();
    (0..100).for_each(|_| _ = produce(&mut rig, 0));
    rig.pass(200);
    [2, 3].into_iter().for_each(|follower| reach(&mut rig, follower, 0, Offset(100)));
    let count = |report| if let Report::Core(it) = report { it.latency.slow.iter().sum() } else { 0 };
    assert_eq!(reports(&rig, &ReportRequest::Core).into_iter().map(count).sum::<u64>(), 100);
    assert!((1..=48).contains(&slow(&rig).len()) && (1..=4).contains(&rig.lines("slow request")));
}

#[test]
fn request_logger_logs_no_record_and_only_while_its_own_level_is_debug() {
    let mut rig = leader();
    for (logger, level, count) in
        [("root", "DEBUG", 0), ("kafka.request.logger", "DEBUG", 1), ("kafka.request.logger", "WARN", 1)]
    {
        let logger = loggers::number(logger).expect("it exists");
        let level = loggers::level(level);
        for core in 0..rig.running().shards() {
            let message = broker::messages::mesh::Mesh::SetLogLevel { logger, level };
            rig.deliver(core, Event::Mesh { from: CoreId(core), message });
        }
        write(&mut rig, "secret");
        assert_eq!(rig.lines("Completed request requestApiKey=0 requestApiVersion=11"), count);
    }
    assert!(rig.seen().lines.iter().all(|line| !line.contains("secret")));
}

#[test]
fn client_of_a_removed_version_is_logged_once_on_all_shards() {
    let mut rig = leader();
    for (core, id) in [(0, "old"), (1, "old"), (0, "old"), (1, "other\n")] {
        let conn = rig.connect(core, PLAIN);
        rig.set_client_id(conn, id.to_owned());
        let sent = rig.send_body(conn, ApiKey::Produce, 2, &[0; 10]);
        assert!(rig.is_closed(sent));
    }
    let logged = |id| {
        rig.lines(&format!(
            "unsupported API version; closing the connection api=Produce version=2 supported=3-13 id={id} "
        ))
    };
    assert_eq!([logged("old"), logged("other?")], [1, 1]);
}

fn delays(rig: &Rig, key: ApiKey) -> Delays {
    let mut sum = Delays::default();
    for report in reports(rig, &ReportRequest::Core) {
        let Report::Core(report) = report else { panic!("another report") };
        report.apis.iter().filter(|(other, _)| *other == key).for_each(|(_, api)| sum.add(&api.delays));
    }
    sum
}

#[test]
fn delays_leave_out_a_wait_for_records_but_not_one_for_followers() {
    let mut rig = leader();
    let conn = rig.connect(0, PLAIN);
    rig.send_over(conn, 18, &FetchRequest { max_wait_ms: 500, min_bytes: 1, ..fetch(0) });
    rig.pass(500);
    for (offset, wait_ms) in [(1, 10), (2, 11), (3, 100)] {
        produce(&mut rig, 0);
        rig.pass(wait_ms);
        [2, 3].into_iter().for_each(|follower| reach(&mut rig, follower, 0, Offset(offset)));
    }
    let fetches = delays(&rig, ApiKey::Fetch);
    assert_eq!((fetches.count(), fetches.within_bounds().next()), (11, Some((1, 11))));
    let produces = delays(&rig, ApiKey::Produce);
    let within: Vec<_> = produces.within_bounds().skip(2).take(6).collect();
    assert_eq!(within, [(5, 0), (10, 1), (20, 2), (25, 2), (50, 2), (100, 3)]);
    assert_eq!(produces.late_count, 1);
}

#[test]
fn request_behind_a_long_turn_names_the_api_that_took_it() {
    let mut rig = leader();
    let loud = rig.connect(0, PLAIN);
    let light = rig.connect(0, PLAIN);
    rig.send_over(loud, 18, &FetchRequest { max_wait_ms: 5000, min_bytes: 1, ..fetch(0) });
    let since = rig.now().mono;
    rig.pass(300);
    let busy = Delay::Busy(Worker::Connection(rig.id_of(loud)));
    rig.running().shard(0).expect("it runs").on_delay(Span::new(since, rig.now().mono), busy);
    rig.deliver(0, Event::Waited { conn: rig.id_of(light), since });
    rig.send_over(light, 9, &MetadataRequest::default());
    let [request] = &slow(&rig)[..] else { panic!("{:?}", described(&rig)) };
    assert_eq!(request.cause.name(), "busy-shard");
    assert!(request.cause.to_string().starts_with("Fetch of client "), "{}", request.cause);
}
