//! Pipelined replication between two brokers that are a round trip of 10 ms apart.

use std::collections::{BTreeMap, VecDeque};

use broker::messages::ids::PartitionKey;
use broker::messages::mesh::Mesh;
use broker::report::{Report, ReportRequest};
use broker::{CoreId, Event, Machine};
use metadata::records::Record;
use protocol::client::fetch::{FetchRequest, FetchResponse, ReplicaState};
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::BatchBuilder;
use protocol::{ApiKey, BrokerId, Offset, PartitionIndex};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::{ConnRef, PLAIN, Raw, Sent, decode, encode};
use sim::rig::peers::Call;
use sim::rig::records::{partition, partition_in, uuid};

use crate::script::{
    Produced, batches, broker_of, code, delete_records, deleted, fetch, isr, log, produce, proposed, row,
    send, send_to, set,
};

const ONE_WAY_MS: u64 = 5;
const ROUND_TRIP_MS: u64 = 2 * ONE_WAY_MS;
const OFF: (&str, &str) = ("corelog.replica.pipelining", "false");

type Settings<'a> = &'a [(&'static str, &'a str)];

/// Broker 2 follows broker 1.
struct Far {
    leader: Rig,
    follower: Rig,
    now_ms: u64,
    conns: BTreeMap<u64, ConnRef>,
    /// Each with the time of its arrival.
    requests: VecDeque<(u64, Call)>,
    pending: Vec<(Call, Sent<Raw>)>,
    responses: VecDeque<(u64, Call, Vec<u8>)>,
    fetches_count: usize,
    pipelined_count: usize,
    tamper_request: fn(&mut FetchRequest<'static>),
    tamper_response: fn(&mut FetchResponse<'static>),
}

impl Far {
    fn of([leader, follower]: [Shape; 2], partitions: i32) -> Self {
        let mut far = Self {
            leader: broker_of(1, leader, &[1, 2], partitions),
            follower: broker_of(2, follower, &[1, 2], partitions),
            now_ms: 0,
            conns: BTreeMap::new(),
            requests: VecDeque::new(),
            pending: Vec::new(),
            responses: VecDeque::new(),
            fetches_count: 0,
            pipelined_count: 0,
            tamper_request: |_| {},
            tamper_response: |_| {},
        };
        // A new leader shortens the waits for a second.
        far.pass(1_200);
        far
    }

    /// The first record has opened the window, unless a setting forbids it.
    fn new(settings: Settings<'_>) -> Self {
        let mut far = Self::of([Shape::with(settings), Shape::with(settings)], 2);
        far.commit_ms(&[0]);
        far.pass(ROUND_TRIP_MS);
        far
    }

    fn apply(&mut self, records: &[Record]) {
        self.leader.apply(records);
        self.follower.apply(records);
    }

    fn pass(&mut self, ms: u64) {
        self.carry();
        for _ in 0..ms {
            self.now_ms += 1;
            self.leader.pass(1);
            self.follower.pass(1);
            self.carry();
        }
    }

    fn carry(&mut self) {
        while let Some((_, call)) = self.requests.pop_front_if(|(at, _)| *at <= self.now_ms) {
            let mut body = call.body.clone();
            if call.key == ApiKey::Fetch {
                let mut request: FetchRequest<'static> = decode(&body, call.version);
                self.fetches_count += 1;
                self.pipelined_count += usize::from(request.written_count >= 0);
                (self.tamper_request)(&mut request);
                body = encode(call.version, &request);
            }
            let conn = *self.conns.entry(call.connection()).or_insert_with(|| self.leader.connect(0, PLAIN));
            let sent = self.leader.send_body(conn, call.key, call.version, &body);
            self.pending.push((call, sent));
        }
        for (call, sent) in std::mem::take(&mut self.pending) {
            match self.leader.body(sent) {
                Some(body) => self.responses.push_back((self.now_ms + ONE_WAY_MS, call, body)),
                None => self.pending.push((call, sent)),
            }
        }
        while let Some((_, call, mut body)) = self.responses.pop_front_if(|(at, ..)| *at <= self.now_ms) {
            if call.key == ApiKey::Fetch {
                let mut response = decode(&body, call.version);
                (self.tamper_response)(&mut response);
                body = encode(call.version, &response);
            }
            self.follower.reply(&call, Some(&body));
        }
        while let Some(call) = self.follower.call() {
            self.requests.push_back((self.now_ms + ONE_WAY_MS, call));
        }
    }

    /// Produces to these partitions, one every 3 ms. Returns the longest wait for an acknowledgement.
    #[track_caller]
    fn commit_ms(&mut self, partitions: &[i32]) -> u64 {
        let mut waiting: Vec<(u64, Produced)> = Vec::new();
        let mut longest = 0;
        for step in 0..3 * partitions.len() + 3_000 {
            match partitions.get(step / 3) {
                Some(index) if step % 3 == 0 => {
                    waiting.push((self.now_ms, produce(&mut self.leader, *index)))
                }
                None if waiting.is_empty() => return longest,
                _ => {}
            }
            self.pass(1);
            waiting.retain(|(since, sent)| {
                let Some(code) = code(&mut self.leader, *sent) else { return true };
                assert_eq!(code, 0);
                longest = longest.max(self.now_ms - since);
                false
            });
        }
        panic!("{} produces are not committed", waiting.len());
    }

    #[track_caller]
    fn agree(&mut self) {
        self.pass(1_500);
        assert_eq!(batches(&log(&self.leader)), batches(&log(&self.follower)));
        assert!(log(&self.leader) == log(&self.follower));
    }
}

#[test]
fn every_write_commits_in_one_round_trip() {
    for shards in [1, 3] {
        let shape = || Shape { shards, ..Shape::default() };
        let mut far = Far::of([shape(), shape()], 3);
        // Meanwhile the connections move to the shards of their partitions.
        far.commit_ms(&[0, 1, 2].repeat(40));
        assert_eq!(far.commit_ms(&[0, 0, 1, 2, 0].repeat(10)), ROUND_TRIP_MS, "{shards} shards");
        far.agree();
    }
}

#[test]
fn one_fetch_is_in_flight_if_either_broker_turns_pipelining_off() {
    let cases: [[Settings<'_>; 2]; 3] =
        [[&[OFF], &[]], [&[], &[OFF]], [&[], &[("replica.fetch.min.bytes", "2")]]];
    for settings in cases {
        let mut far = Far::of(settings.map(Shape::with), 1);
        assert!(far.commit_ms(&[0; 20]) > 3 * ROUND_TRIP_MS / 2, "{settings:?}");
        assert_eq!(far.pipelined_count, 0, "{settings:?}");
    }
}

#[test]
fn leader_and_follower_report_their_window_only_while_it_is_open() {
    let windows = |far: &Far| {
        [&far.leader, &far.follower].map(|rig| {
            match rig.running().shard(0).and_then(|shard| shard.report(&ReportRequest::Core)) {
                Some(Report::Core(report)) => report.windows,
                _ => panic!("a shard reports its metrics"),
            }
        })
    };
    let mut far = Far::new(&[]);
    assert_eq!(windows(&far), [[(BrokerId(2), 48)], [(BrokerId(1), 48)]]);
    far.apply(&[partition(1, 2, &[1, 2], &[1, 2], 1)]);
    far.pass(3 * ROUND_TRIP_MS);
    assert_eq!(windows(&far), [[], []]);
}

#[test]
fn an_idle_link_sends_as_many_fetches_as_without_pipelining() {
    let counts = [&[][..], &[OFF]].map(|settings| {
        let mut far = Far::new(settings);
        far.pass(100);
        let before = far.fetches_count;
        far.pass(5_000);
        far.fetches_count - before
    });
    assert!(counts[0] <= counts[1] + 1 && counts[1] <= 11, "{counts:?}");
}

#[test]
fn a_fetch_does_not_time_out_while_it_is_queued_behind_others() {
    let mut far = Far::new(&[("replica.socket.timeout.ms", "1000")]);
    far.pass(5_000);
    assert_eq!((far.follower.lines("connection to node failed"), far.commit_ms(&[0; 3])), (0, ROUND_TRIP_MS));
}

#[test]
fn with_a_selector_the_high_watermark_is_sent_at_once_and_delays_no_write() {
    let mut far =
        Far::new(&[("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector")]);
    assert_eq!([(); 3].map(|()| far.commit_ms(&[0])), [ROUND_TRIP_MS; 3]);
    far.pass(ONE_WAY_MS);
    assert_eq!(row(&mut far.follower, &fetch(0)).high_watermark, 4);
    far.pass(ROUND_TRIP_MS);
    let before = far.fetches_count;
    far.pass(400);
    assert_eq!(far.fetches_count, before, "it is sent once");
}

#[test]
fn the_follower_of_a_busy_partition_stays_in_the_isr() {
    let mut far = Far::new(&[("replica.lag.time.max.ms", "500")]);
    assert_eq!(far.commit_ms(&[0; 600]), ROUND_TRIP_MS);
    assert!(proposed(&mut far.leader).is_none());
}

#[test]
fn records_that_are_sent_but_not_written_or_synced_are_not_committed() {
    for is_synced in [false, true] {
        let mut far = Far::new(&[]);
        if is_synced {
            far.apply(&[set("flush.messages", "1")]);
            far.commit_ms(&[0]);
        }
        far.follower.hold().appends = !is_synced;
        far.follower.hold().syncs = is_synced;
        let sent = [(); 3].map(|()| {
            far.pass(2);
            produce(&mut far.leader, 0)
        });
        far.pass(2_000);
        assert_eq!(sent.map(|sent| code(&mut far.leader, sent)), [None; 3]);
        far.follower.release();
        far.pass(100);
        assert_eq!(sent.map(|sent| code(&mut far.leader, sent)), [Some(0); 3]);
        far.agree();
    }
}

#[test]
fn a_slow_disk_delays_no_other_partition_of_the_link() {
    const SYNC_MS: u64 = 30;
    let mut far = Far::of([Shape::default(), Shape::default()], 10);
    let topic = Record::Topic { name: "u".into(), id: uuid(2) };
    far.apply(&[topic, partition(2, 0, &[1, 2], &[1, 2], 1), set("flush.messages", "1")]);
    far.pass(1_200);
    far.commit_ms(&Vec::from_iter(0..10));
    far.pass(100);
    far.follower.hold().syncs = true;
    far.leader.hold().appends = true;
    (0..10).for_each(|index| _ = produce(&mut far.leader, index));
    far.leader.release();
    let produce_to_u =
        |far: &mut Far| send_to(&mut far.leader, ("u", 0), -1, BatchBuilder::new(Offset(0)), &["v"]);
    let mut sent = produce_to_u(&mut far);
    let mut since = far.now_ms;
    let mut longest = 0;
    for ms in 1..=10 * SYNC_MS {
        far.pass(1);
        if ms % SYNC_MS == 0 {
            far.follower.let_one_pass();
        }
        longest = longest.max(far.now_ms - since);
        if code(&mut far.leader, sent).is_some() {
            sent = produce_to_u(&mut far);
            since = far.now_ms;
        }
    }
    assert!(longest <= 50 + 3 * ROUND_TRIP_MS, "{longest} ms");
}

#[test]
fn a_write_that_waits_for_two_syncs_does_not_end_the_pipeline() {
    let mut far = Far::new(&[]);
    far.apply(&[set("flush.messages", "1")]);
    far.commit_ms(&[0; 3]);
    far.follower.hold().syncs = true;
    let ordinary_count = far.fetches_count - far.pipelined_count;
    for ms in 1..400 {
        if ms % 10 == 1 {
            produce(&mut far.leader, 0);
        }
        if ms % 40 == 0 {
            far.follower.let_pass();
        }
        far.pass(1);
    }
    assert_eq!(far.fetches_count - far.pipelined_count, ordinary_count);
}

#[test]
fn a_follower_outside_the_isr_gets_larger_pipelined_responses() {
    let settings = [("replica.fetch.max.bytes", "1"), ("replica.fetch.response.max.bytes", "20000")];
    let mut far = Far::new(&settings);
    far.commit_ms(&[0; 3]);
    // The follower still counts itself as in sync, as one that is joining does.
    far.leader.apply(&[isr(&[1])]);
    far.leader.hold().appends = true;
    (0..100).for_each(|_| _ = send(&mut far.leader, 0, 1, BatchBuilder::new(Offset(0)), &["v"]));
    far.leader.release();
    far.pass(ONE_WAY_MS + 1);
    assert_eq!(log(&far.follower).len(), log(&far.leader).len());
}

/// The leader knows where only its last 4,096 batches end, so the window stays closed further back.
#[test]
fn a_paused_follower_in_the_isr_catches_up_with_more_than_replica_fetch_max_bytes() {
    let mut far =
        Far::new(&[("replica.fetch.max.bytes", "1000"), ("replica.fetch.response.max.bytes", "50000")]);
    // No throttle applies within the ISR.
    far.leader.apply(&[set("follower.replication.throttled.replicas", "0:2")]);
    far.commit_ms(&[0; 3]);
    let conn = far.leader.connect(0, PLAIN);
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(far.leader.now().wall, None, Some(b"v"), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: "t".into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { acks: 1, timeout_ms: 1_000, topic_data, transactional_id: None };
    (0..6_000).for_each(|_| _ = far.leader.send_over(conn, 11, &request));
    far.pass(20 * ROUND_TRIP_MS);
    assert_eq!(log(&far.follower).len(), log(&far.leader).len());
}

#[test]
fn a_stuck_shard_closes_the_window_and_delays_no_partition_of_another() {
    let mut far = Far::of([Shape { shards: 2, ..Shape::default() }, Shape::default()], 4);
    let owner = |far: &Far, index| {
        far.leader.running().identity.owner(PartitionKey { topic: uuid(1), partition: PartitionIndex(index) })
    };
    let healthy = (0..4).find(|index| owner(&far, *index) == CoreId(0)).expect("each shard has a partition");
    let set_stuck = |far: &mut Far, is_stuck| {
        let message = Mesh::ShardStuck { shard: CoreId(1), is_stuck };
        far.leader.deliver(0, Event::Mesh { from: CoreId(2), message });
        far.commit_ms(&[healthy; 60])
    };
    far.commit_ms(&[healthy; 20]);
    assert!(set_stuck(&mut far, true) <= 3 * ROUND_TRIP_MS);
    let before = far.pipelined_count;
    assert!(far.commit_ms(&[healthy; 20]) <= 2 * ROUND_TRIP_MS);
    assert_eq!(far.pipelined_count, before);
    set_stuck(&mut far, false);
    assert_eq!(far.commit_ms(&[healthy; 20]), ROUND_TRIP_MS);
    far.agree();
}

#[test]
fn records_in_flight_behind_a_failed_write_are_fetched_again() {
    let mut far = Far::new(&[]);
    far.follower.fill();
    let sent = [(); 3].map(|()| {
        far.pass(2);
        send(&mut far.leader, 0, 1, BatchBuilder::new(Offset(0)), &["v"])
    });
    far.pass(ONE_WAY_MS - 3);
    far.follower.heal();
    assert_eq!(sent.map(|sent| code(&mut far.leader, sent)), [Some(0); 3]);
    far.agree();
    assert_eq!(batches(&log(&far.follower)), "0@5 1@5 2@5 3@5");
}

#[test]
fn a_response_that_does_not_continue_the_log_is_dropped() {
    let tampers: [fn(&mut FetchResponse<'static>); 2] = [
        // The next response then starts after the follower's log end.
        |response| response.responses.retain(|it| it.partitions.iter().all(|it| it.start_offset != 2)),
        // No later response shows that records are missing.
        |response| {
            let entries = response.responses.iter_mut().flat_map(|it| &mut it.partitions);
            entries.filter(|it| it.start_offset == 3).for_each(|it| it.records = None);
        },
    ];
    for tamper in tampers {
        let mut far = Far::new(&[]);
        far.tamper_response = tamper;
        assert!(far.commit_ms(&[0; 3]) <= 5 * ROUND_TRIP_MS);
        far.agree();
    }
}

#[test]
fn records_in_flight_are_not_appended_after_an_election() {
    let mut far = Far::new(&[]);
    send(&mut far.leader, 0, 1, BatchBuilder::new(Offset(0)), &["late"]);
    far.pass(1);
    far.follower.apply(&[partition_in(6, 1, 0, &[1, 2], &[2], 2)]);
    assert!(far.commit_ms(&[1; 5]) <= 2 * ROUND_TRIP_MS, "the other partition goes on");
    assert_eq!(batches(&log(&far.follower)), "0@5");
}

#[test]
fn a_new_partition_does_not_wait_for_the_fetches_in_flight() {
    let mut far = Far::new(&[]);
    far.pass(1_000);
    far.apply(&[partition(1, 2, &[1, 2], &[1, 2], 1)]);
    assert!(far.commit_ms(&[2]) <= 3 * ROUND_TRIP_MS);
    assert_eq!(far.commit_ms(&[0]).max(far.commit_ms(&[2, 0, 2, 1])), ROUND_TRIP_MS);
}

#[test]
fn delete_records_does_not_wait_for_the_fetches_in_flight() {
    let mut far = Far::new(&[]);
    let sent = delete_records(&mut far.leader, 1);
    far.pass(2 * ROUND_TRIP_MS);
    assert_eq!(deleted(&mut far.leader, sent), Some((0, 1)));
}

#[test]
fn a_backlog_is_sent_in_whole_batches_until_half_the_bytes_of_one_response_are_in_flight() {
    let mut far =
        Far::new(&[("replica.fetch.max.bytes", "2500"), ("replica.fetch.response.max.bytes", "20000")]);
    let before = log(&far.follower).len();
    far.leader.hold().appends = true;
    (0..90).for_each(|_| _ = send(&mut far.leader, 0, 1, BatchBuilder::new(Offset(0)), &[&"v".repeat(500)]));
    far.leader.release();
    far.pass(ROUND_TRIP_MS);
    let size = log(&far.follower).len() - before;
    // Of 50 KB. The last response starts below 10,000 bytes in flight, and may have 20,000.
    assert!((10_000..30_000).contains(&size), "{size} bytes in the first round trip");
    far.agree();
}

#[test]
fn a_saturated_link_keeps_the_follower_in_the_isr_of_every_partition() {
    let settings = [("replica.fetch.response.max.bytes", "8000"), ("replica.lag.time.max.ms", "500")];
    let mut far = Far::of([Shape::with(&settings), Shape::with(&settings)], 12);
    let write = |far: &mut Far, index| {
        send(&mut far.leader, index, -1, BatchBuilder::new(Offset(0)), &[&"v".repeat(200)])
    };
    let mut pending = Vec::from_iter((0..60).map(|it| (it % 12, write(&mut far, it % 12))));
    for _ in 0..1_200 {
        far.pass(1);
        for (index, sent) in &mut pending {
            if code(&mut far.leader, *sent).is_some() {
                *sent = write(&mut far, *index);
            }
        }
    }
    assert!(far.pipelined_count > 50 && proposed(&mut far.leader).is_none());
}

#[test]
fn a_replica_that_catches_up_gets_larger_responses_only_if_it_and_another_pipeline_without_a_throttle() {
    for (settings, may_pipeline, is_throttled, expected) in
        [(&[][..], true, false, 6), (&[], false, false, 1), (&[OFF], true, false, 1), (&[], true, true, 1)]
    {
        let mut far = Far::of([Shape::with(settings), Shape::with(settings)], 1);
        far.apply(&[partition_in(6, 1, 0, &[1, 2, 3], &[1, 2], 1)]);
        if is_throttled {
            far.apply(&[set("follower.replication.throttled.replicas", "0:3")]);
        }
        far.commit_ms(&[0; 3]);
        far.commit_ms(&[0; 3]);
        let replica_state = ReplicaState { replica_id: 3, replica_epoch: 3 };
        let mut request = FetchRequest { replica_state, may_pipeline, is_catch_up: true, ..fetch(0) };
        request.topics[0].partitions[0].partition_max_bytes = 1;
        let records = row(&mut far.leader, &request).records.expect("it has records");
        assert_eq!(
            batches(&records).split(' ').count(),
            expected,
            "{settings:?}, {may_pipeline}, {is_throttled}"
        );
    }
}

#[test]
fn a_large_acknowledgement_keeps_the_window_open() {
    let mut far = Far::of([Shape::default(), Shape::default()], 150);
    far.commit_ms(&[0]);
    let sent = Vec::from_iter((0..150).map(|index| produce(&mut far.leader, index)));
    far.pass(3 * ROUND_TRIP_MS);
    assert!(sent.into_iter().all(|sent| code(&mut far.leader, sent) == Some(0)));
    let ordinary_count = far.fetches_count - far.pipelined_count;
    assert_eq!(far.commit_ms(&[0; 100]), ROUND_TRIP_MS);
    assert_eq!(far.fetches_count - far.pipelined_count, ordinary_count);
}

#[test]
fn a_busy_partition_with_small_batches_keeps_its_fetcher() {
    let mut far = Far::new(&[]);
    let mut ordinary_counts = Vec::new();
    for ms in 0..300 {
        // Each of these closes the window. The next responses have 15 KB, and later ones 1.5 KB.
        if ms % 50 == 0 && ms < 200 {
            far.apply(&[partition(1, 2 + ms / 50, &[1, 2], &[1, 2], 1)]);
        }
        send(&mut far.leader, 0, 1, BatchBuilder::new(Offset(0)), &[&"v".repeat(750)]);
        far.pass(1);
        ordinary_counts.push(far.fetches_count - far.pipelined_count);
    }
    assert_eq!((far.conns.len(), ordinary_counts[230]), (1, ordinary_counts[299]));
}

/// Every 100 ms another partition turns heavy, and five seconds later light again.
#[test]
fn partitions_whose_weights_change_move_together_and_seldom_close_the_window() {
    let mut far = Far::of([Shape::default(), Shape::default()], 41);
    far.commit_ms(&[0; 10]);
    let heavy_count =
        |far: &Far| far.follower.running().shard(0).expect("it has one").heavy_partitions_count();
    let mut slow_count = 0;
    let mut heavy_counts = Vec::new();
    for step in 0..120 {
        let began_ms = far.now_ms;
        for _ in 0..3 {
            send(&mut far.leader, 1 + step % 40, 1, BatchBuilder::new(Offset(0)), &[&"v".repeat(7_000)]);
            far.pass(ROUND_TRIP_MS + 1);
        }
        slow_count += usize::from(far.commit_ms(&[0; 5]) > ROUND_TRIP_MS);
        far.pass(100_u64.saturating_sub(far.now_ms - began_ms));
        heavy_counts.push(heavy_count(&far));
    }
    heavy_counts.dedup();
    assert!(slow_count <= 3, "{slow_count} rounds of writes took over a round trip");
    assert!(heavy_counts.len() <= 4 && heavy_counts.last() >= Some(&30), "{heavy_counts:?}");
}

#[test]
fn a_heavy_partition_moves_although_pipelines_keep_ending() {
    let mut far = Far::new(&[]);
    for _ in 0..8 {
        far.tamper_response = |response| response.window = 0;
        far.commit_ms(&[1]);
        far.tamper_response = |_| {};
        far.commit_ms(&[1; 20]);
        for _ in 0..20 {
            send(&mut far.leader, 0, 1, BatchBuilder::new(Offset(0)), &[&"v".repeat(13_000)]);
            far.pass(ROUND_TRIP_MS + 1);
        }
    }
    assert_eq!(far.follower.running().shard(0).expect("it has one").heavy_partitions_count(), 1);
}

#[test]
fn an_acknowledgement_beyond_the_log_end_commits_nothing() {
    let mut far = Far::new(&[]);
    far.tamper_request = |request| {
        let entries = request.topics.iter_mut().flat_map(|it| &mut it.partitions);
        entries.filter(|_| request.written_count >= 0).for_each(|it| it.fetch_offset += 100);
    };
    let sent = produce(&mut far.leader, 0);
    far.pass(ROUND_TRIP_MS);
    assert_eq!(code(&mut far.leader, sent), None);
}

#[test]
fn a_pipelined_fetch_without_a_window_gets_an_empty_response_at_once() {
    let mut far = Far::new(&[]);
    let response = far.leader.request(18, &FetchRequest { written_count: 3, max_wait_ms: 500, ..fetch(0) });
    assert_eq!((response.error_code, response.responses.len(), response.window), (0, 0, 0));
}
