//! Broker configs that no response shows: fetch session slots, and checkpoint and flush intervals.

use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};

use sim::rig::Rig;

/// A Fetch request that opens a session with one partition.
fn first() -> FetchRequest<'static> {
    let partitions = vec![FetchPartition {
        partition_max_bytes: 1 << 20,
        current_leader_epoch: -1,
        last_fetched_epoch: -1,
        ..Default::default()
    }];
    FetchRequest {
        replica_id: -1,
        max_bytes: 1 << 20,
        session_epoch: 0,
        topics: vec![FetchTopic { topic: "t".into(), partitions, ..Default::default() }],
        ..Default::default()
    }
}

#[test]
fn max_incremental_fetch_session_cache_slots_limits_fetch_sessions() {
    for slots in 0..3 {
        let text = slots.to_string();
        let mut rig = Rig::shards(&[("max.incremental.fetch.session.cache.slots", &text)]);
        rig.topic("t", 1, 1);
        let mut opened = 0;
        for _ in 0..4 {
            let response = rig.request(11, &first());
            assert_eq!(response.error_code, 0, "without a session it is answered all the same");
            opened += i32::from(response.session_id != 0);
        }
        assert_eq!(opened, slots);
    }
}

#[test]
fn one_shard_may_use_all_free_fetch_session_slots_and_the_others_keep_their_share() {
    let shape = sim::assemble::Shape::with(&[("max.incremental.fetch.session.cache.slots", "8")]);
    let mut rig = Rig::shards_of(sim::assemble::Shape { shards: 4, ..shape });
    rig.topic("t", 1, 1);
    let opened = [0, 1].map(|core| {
        let opens = |_: &i32| {
            let conn = rig.connect(core, sim::rig::clients::PLAIN);
            let sent = rig.send_over(conn, 11, &first());
            rig.take_response(sent).expect("it does not wait").session_id != 0
        };
        (0..10).filter(opens).count()
    });
    assert_eq!(opened, [8, 2]);
}

#[test]
fn high_watermarks_are_checkpointed_at_the_shortest_configured_checkpoint_interval() {
    let checkpoint = |rig: &Rig| rig.text("replication-offset-checkpoint");
    for (settings, wait) in [
        (&[][..], 5_000),
        (&[("replica.high.watermark.checkpoint.interval.ms", "1000")][..], 1_000),
        (&[("log.flush.offset.checkpoint.interval.ms", "2000")][..], 2_000),
        (&[("log.flush.start.offset.checkpoint.interval.ms", "3000")][..], 3_000),
    ] {
        let mut rig = Rig::shards(settings);
        rig.topic("t", 1, 1);
        rig.pass(wait);
        rig.produce("t", 0, 1_700_000_000_000);
        rig.pass(wait - 500);
        assert!(!checkpoint(&rig).contains("t 0 1"), "{settings:?}: {}", checkpoint(&rig));
        rig.pass(500);
        assert!(checkpoint(&rig).contains("t 0 1"), "{settings:?}: {}", checkpoint(&rig));
    }
}

#[test]
fn the_flush_scheduler_syncs_records_by_age() {
    for (scheduler, wait) in [("200", 1_000), ("9223372036854775807", 5_000)] {
        let mut rig =
            Rig::shards(&[("log.flush.interval.ms", "1000"), ("log.flush.scheduler.interval.ms", scheduler)]);
        rig.topic("t", 1, 1);
        rig.produce("t", 0, 1_700_000_000_000);
        // The first sync runs as a job, because it also syncs the directory.
        rig.pass(wait);
        rig.hold().syncs = true;
        rig.produce("t", 0, 1_700_000_000_000);
        rig.pass(800);
        assert_eq!(rig.running().held_ops(), 0, "{scheduler}");
        rig.pass(wait - 800);
        assert_eq!(rig.running().held_ops(), 1, "{scheduler}");
    }
}
