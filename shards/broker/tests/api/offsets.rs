//! ListOffsets and OffsetForLeaderEpoch.

use protocol::client::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsResponse, ListOffsetsTopic,
};
use protocol::client::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use protocol::records::BatchBuilder;
use protocol::{Offset, Rng, Timestamp};

use metadata::records::Resource;
use sim::rig::Rig;
use sim::rig::records::{config, partition};

fn of(topics: &[(&'static str, &[(i32, i64)])]) -> ListOffsetsRequest<'static> {
    let topics = topics.iter().map(|(name, partitions)| ListOffsetsTopic {
        name: (*name).into(),
        partitions: partitions
            .iter()
            .map(|(partition_index, timestamp)| ListOffsetsPartition {
                partition_index: *partition_index,
                timestamp: *timestamp,
                ..Default::default()
            })
            .collect(),
    });
    ListOffsetsRequest { replica_id: -1, topics: topics.collect(), ..Default::default() }
}

/// `topic: partition=code/timestamp/offset/epoch ...`
fn shown(response: &ListOffsetsResponse<'_>) -> String {
    let topics = response.topics.iter().map(|topic| {
        let rows = topic.partitions.iter().map(|p| {
            format!(" {}={}/{}/{}/{}", p.partition_index, p.error_code, p.timestamp, p.offset, p.leader_epoch)
        });
        format!("{}:{}", topic.name, rows.collect::<String>())
    });
    topics.collect::<Vec<_>>().join(" ")
}

/// Three records at offsets 0 to 2. The record at offset 1 has the largest timestamp.
fn filled() -> Rig {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 2);
    for time in [1000, 3000, 2000] {
        rig.produce("t", 0, time);
    }
    rig
}

#[test]
fn every_list_offsets_version_returns_the_earliest_and_latest_offsets() {
    for version in 1..=11 {
        let mut rig = filled();
        let epoch = if version >= 4 { 5 } else { -1 };
        let response = rig.request(version, &of(&[("t", &[(0, -1), (1, -2)])]));
        assert_eq!(shown(&response), format!("t: 1=0/-1/0/{epoch} 0=0/-1/3/{epoch}"));
    }
}

#[test]
fn list_offsets_finds_the_first_record_at_or_after_a_timestamp() {
    let mut rig = filled();
    for (timestamp, expected) in [
        (0, "0=0/1000/0/5"),
        (1001, "0=0/3000/1/5"),
        (3000, "0=0/3000/1/5"),
        (3001, "0=0/-1/-1/-1"),
        (-3, "0=0/3000/1/5"),
        (-4, "0=0/-1/0/5"),
        (-5, "0=0/-1/-1/-1"),
        (-6, "0=0/-1/-1/-1"),
        (-7, "0=35/-1/-1/-1"),
    ] {
        let response = rig.request(11, &of(&[("t", &[(0, timestamp)])]));
        assert_eq!(shown(&response), format!("t: {expected}"), "{timestamp}");
    }
    let response = rig.request(11, &of(&[("t", &[(1, -3)])]));
    assert_eq!(shown(&response), "t: 1=0/-1/-1/-1");
}

/// An intended difference from Kafka 4.4 (KAFKA-21425), which also searches the deleted records of a segment.
#[test]
fn list_offsets_by_timestamp_ignores_the_records_below_the_log_start() {
    for seed in 0..30 {
        let mut rig = Rig::shards(&[]);
        let mut rng = Rng::new(seed);
        let mut times = Vec::new();
        rig.topic("t", 1, 1);
        let segment_bytes = ["300", "100000"][seed as usize % 2];
        rig.apply(&[config(Resource::topic("t"), "internal.segment.bytes", segment_bytes)]);
        for _ in 0..8 {
            let mut batch = BatchBuilder::new(Offset(0));
            for _ in 0..=rng.below(3) {
                times.push(1 + rng.below(20) as i64);
                batch.append(Timestamp(times[times.len() - 1]), None, None, []);
            }
            let mut request = sim::rig::quotas::record(0);
            request.topic_data[0].partition_data[0].records = Some(batch.finish().into());
            assert_eq!(rig.request(9, &request).responses[0].partition_responses[0].error_code, 0);
        }
        for start in 0..=times.len() {
            rig.request(2, &sim::rig::delete_records::request("t", &[(0, start as i64)]));
            let largest = times[start..].iter().copied().max().unwrap_or(0);
            for (query, least) in [(-3, largest), (15, 15)] {
                let expected = (start..times.len()).find(|offset| times[*offset] >= least);
                let expected = expected.map_or((-1, -1), |offset| (offset as i64, times[offset]));
                let row = rig.request(11, &of(&[("t", &[(0, query)])])).topics[0].partitions[0];
                assert_eq!((row.offset, row.timestamp), expected, "{query} from {start} of {times:?}");
            }
        }
    }
}

#[test]
fn each_special_timestamp_requires_its_list_offsets_version() {
    let mut rig = filled();
    for (timestamp, first) in [(-3, 7), (-4, 8), (-5, 9), (-6, 11)] {
        for version in [first - 1, first] {
            let response = rig.request(version, &of(&[("t", &[(0, timestamp)])]));
            let code = response.topics[0].partitions[0].error_code;
            assert_eq!(code, if version < first { 35 } else { 0 }, "{timestamp} in version {version}");
        }
    }
}

#[test]
fn unknown_and_duplicate_partitions_get_partition_errors() {
    let mut rig = filled();
    let request = of(&[
        ("t", &[(0, -1), (9, -1), (0, -2)]),
        ("none", &[(0, -1)]),
        ("empty", &[]),
        ("t", &[(1, -1), (9, -1)]),
    ]);
    let response = rig.request(5, &request);
    assert_eq!(shown(&response), "t: 1=0/-1/0/5 0=42/-1/-1/-1 9=42/-1/-1/-1 none: 0=3/-1/-1/-1");
}

#[test]
fn list_offsets_rejects_a_fenced_or_unknown_leader_epoch() {
    let mut rig = filled();
    for (believed, code) in [(-1, 0), (5, 0), (4, 74), (6, 75)] {
        let mut request = of(&[("t", &[(0, -1)])]);
        request.topics[0].partitions[0].current_leader_epoch = believed;
        let response = rig.request(4, &request);
        assert_eq!(response.topics[0].partitions[0].error_code, code, "{believed}");
    }
}

#[test]
fn an_invalid_isolation_level_fails_all_partitions() {
    let mut rig = filled();
    let request = ListOffsetsRequest { isolation_level: 2, ..of(&[("t", &[(0, -1)])]) };
    assert_eq!(shown(&rig.request(2, &request)), "t: 0=-1/-1/-1/-1");
    let request = ListOffsetsRequest { isolation_level: 1, ..of(&[("t", &[(0, -1)])]) };
    assert_eq!(shown(&rig.request(2, &request)), "t: 0=0/-1/3/-1");
}

#[test]
fn a_follower_serves_list_offsets_only_to_debugging_consumers() {
    let mut rig = filled();
    rig.apply(&[partition(1, 0, &[1, 2], &[1, 2], 2)]);
    for (replica_id, expected) in [(-1, "t: 0=6/-1/-1/-1"), (3, "t: 0=6/-1/-1/-1"), (-2, "t: 0=0/-1/3/5")] {
        let request = ListOffsetsRequest { replica_id, ..of(&[("t", &[(0, -1)])]) };
        assert_eq!(shown(&rig.request(4, &request)), expected);
    }
}

#[test]
fn offset_for_leader_epoch_returns_the_end_offset_of_an_epoch() {
    for version in 2..=4 {
        let mut rig = filled();
        let row = |partition, current_leader_epoch, leader_epoch| OffsetForLeaderPartition {
            partition,
            current_leader_epoch,
            leader_epoch,
        };
        let request = OffsetForLeaderEpochRequest {
            replica_id: if version >= 3 { -1 } else { -2 },
            topics: vec![
                OffsetForLeaderTopic {
                    topic: "t".into(),
                    partitions: vec![row(0, -1, 5), row(0, 5, 4), row(0, 4, 5), row(0, -1, 6), row(7, -1, 5)],
                },
                OffsetForLeaderTopic { topic: "none".into(), partitions: vec![row(0, -1, 0)] },
            ],
        };
        let response = rig.request(version, &request);
        let rows = |at: usize| {
            let rows = response.topics[at].partitions.iter();
            rows.map(|p| (p.partition, p.error_code, p.leader_epoch, p.end_offset)).collect::<Vec<_>>()
        };
        assert_eq!(rows(0), [(0, 0, 5, 3), (0, 0, 4, 0), (0, 74, -1, -1), (0, 0, -1, -1), (7, 3, -1, -1)]);
        assert_eq!(rows(1), [(0, 3, -1, -1)]);
    }
}

#[test]
fn list_offsets_runs_one_timestamp_search_job_at_a_time() {
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 3);
    (0..3).for_each(|index| rig.produce("t", index, 1000));
    rig.hold().jobs = true;
    rig.seen().reads.clear();
    let sent = rig.send(11, &of(&[("t", &[(0, 5), (1, 5), (2, 5)])]));
    for _ in 0..3 {
        assert_eq!(rig.take_response(sent), None);
        assert_eq!(rig.running().held_jobs(), 1, "what else is to be computed stands behind one of them");
        rig.run_job(0);
    }
    let response = rig.take_response(sent).expect("all are searched");
    assert!(response.topics[0].partitions.iter().all(|row| (row.timestamp, row.offset) == (1000, 0)));
}

#[test]
fn a_timestamp_lookup_continues_after_retention_deletes_its_segment() {
    let mut rig = Rig::shards(&[
        ("log.retention.ms", "-1"),
        ("log.retention.check.interval.ms", "1000"),
        ("log.initial.task.delay.ms", "0"),
    ]);
    rig.topic("t", 1, 1);
    rig.apply(&[config(Resource::topic("t"), "segment.ms", "10")]);
    [1000, 2000].into_iter().for_each(|time| rig.produce("t", 0, time));
    rig.hold().jobs = true;
    let sent = rig.send(11, &ListOffsetsRequest { timeout_ms: 30_000, ..of(&[("t", &[(0, 5)])]) });
    rig.apply(&[config(Resource::topic("t"), "retention.bytes", "1")]);
    rig.pass(2_000);
    // The same error occurs if the file was closed for being idle.
    rig.fail_next(sim::faults::Kind::Read, "t-0", sim::faults::Reason::Missing);
    rig.run_jobs();
    let row = rig.take_response(sent).expect("it is found").topics.remove(0).partitions.remove(0);
    assert_eq!((row.error_code, row.timestamp, row.offset), (0, 2000, 1));
}
