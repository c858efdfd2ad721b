//! Streams groups: topologies, rebalances, static members, endpoints, offset commits and conversion.

use std::sync::Arc;

use coordinator::streams::HeartbeatResult;
use coordinator::{Request, Response};
use protocol::client::streams_group_heartbeat::{
    CopartitionGroup, Endpoint, EndpointToPartitions, KeyValue, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse, Subtopology, TaskIds, TaskOffset, TopicInfo, Topology,
};
use protocol::{ErrorCode, Rng};

use crate::script::Host;
use crate::short::short;

type Heartbeat = StreamsGroupHeartbeatRequest<'static>;

fn topic(name: &'static str, partitions: i32) -> TopicInfo<'static> {
    TopicInfo { name: name.into(), partitions, ..TopicInfo::default() }
}

fn subtopology(id: &'static str, sources: &[&'static str]) -> Subtopology<'static> {
    let source_topics = sources.iter().map(|name| (*name).into()).collect();
    Subtopology { subtopology_id: id.into(), source_topics, ..Subtopology::default() }
}

/// Reports these active and standby tasks of subtopology 0.
fn report(member: &'static str, member_epoch: i32, active: &[i32], standby: &[i32]) -> Heartbeat {
    let list = |partitions: &[i32]| {
        let entry = TaskIds { subtopology_id: "0".into(), partitions: partitions.to_vec() };
        Some(if partitions.is_empty() { vec![] } else { vec![entry] })
    };
    Heartbeat {
        group_id: "g".into(),
        member_id: member.into(),
        member_epoch,
        active_tasks: list(active),
        standby_tasks: list(standby),
        warmup_tasks: list(&[]),
        ..Heartbeat::default()
    }
}

fn join_with(member: &'static str, subtopologies: Vec<Subtopology<'static>>) -> Heartbeat {
    Heartbeat {
        rebalance_timeout_ms: 10_000,
        topology: Some(Topology { epoch: 0, subtopologies }),
        process_id: Some(member.into()),
        ..report(member, 0, &[], &[])
    }
}

/// Joins with one stateful subtopology on `t`, which has four partitions.
fn join(member: &'static str) -> Heartbeat {
    join_with(
        member,
        vec![Subtopology { state_changelog_topics: vec![topic("log", 0)], ..subtopology("0", &["t"]) }],
    )
}

fn send(host: &mut Host, request: Heartbeat) -> HeartbeatResult {
    host.send_request("client", 1, Request::StreamsHeartbeat(Box::new(request)));
    let Some(Response::StreamsHeartbeat(result)) = host.responses.pop() else { panic!("no response") };
    let mut bytes = Vec::new();
    result.encode(&mut bytes, 1).expect("it is valid");
    let mut reader = protocol::Reader::new(&bytes);
    let response = StreamsGroupHeartbeatResponse::decode(&mut reader, 1).expect("it is valid").into_owned();
    assert_eq!(reader.remaining(), 0);
    HeartbeatResult { response, ..*result }
}

/// The error; or the epoch, the active and standby tasks if the response has them, and the status codes.
fn beat(host: &mut Host, request: Heartbeat) -> String {
    let response = send(host, request).response;
    if response.error_code != 0 {
        return ErrorCode::try_from(response.error_code).unwrap().name().to_owned();
    }
    let mut text = response.member_epoch.to_string();
    for list in [response.active_tasks, response.standby_tasks].into_iter().flatten() {
        text += &format!(" {:?}", list.into_iter().flat_map(|it| it.partitions).collect::<Vec<_>>());
    }
    response
        .status
        .iter()
        .flatten()
        .fold(text, |text, status| format!("{text} status {}", status.status_code))
}

fn describe(host: &mut Host) -> String {
    host.send_request(
        "admin",
        1,
        Request::StreamsDescribe { group: "g".to_owned(), wants_topology_description: false },
    );
    short(host.responses.last().unwrap())
}

/// Member `a` runs all four tasks in epoch 2.
fn stable() -> Host {
    let mut host = Host::new(1);
    assert_eq!(beat(&mut host, join("a")), "2 [0, 1, 2, 3] []");
    host
}

#[test]
fn the_first_streams_member_waits_for_the_initial_rebalance_delay() {
    let mut host = Host::new(1);
    host.group_settings.streams.initial_rebalance_delay_ms = 3_000;
    assert_eq!(beat(&mut host, join("a")), "1 [] [] status 5");
    assert_eq!(host.record_types(0), [19, 23, 17, 22]);
    host.wait(3_000);
    assert_eq!(beat(&mut host, report("a", 1, &[], &[])), "2 [0, 1, 2, 3] []");
    assert_eq!(host.record_types(4), [21, 20, 22]);
}

#[test]
fn a_streams_task_moves_only_after_it_is_revoked() {
    let mut host = stable();
    host.group_settings.streams.standbys_count = 1;
    assert_eq!(beat(&mut host, join("b")), "3 [] [0, 1]");
    assert_eq!(beat(&mut host, report("a", 2, &[0, 1, 2, 3], &[])), "2 [0, 1] []");
    assert_eq!(beat(&mut host, report("b", 3, &[], &[0, 1])), "3");
    assert!(describe(&mut host).contains("Reconciling"));
    assert_eq!(beat(&mut host, report("a", 2, &[0, 1], &[])), "3 [0, 1] [2, 3]");
    assert_eq!(beat(&mut host, report("b", 3, &[], &[0, 1])), "3 [2, 3] [0, 1]");
    assert!(describe(&mut host).contains("Stable"));
    // The response with epoch 3 was lost.
    assert_eq!(beat(&mut host, report("a", 2, &[0, 1], &[])), "3 [0, 1] [2, 3]");
    assert_eq!(beat(&mut host, report("a", 2, &[0, 1, 2], &[])), "FENCED_MEMBER_EPOCH");
}

#[test]
fn a_streams_member_that_does_not_revoke_is_removed() {
    let mut host = stable();
    beat(&mut host, join("b"));
    beat(&mut host, report("a", 2, &[0, 1, 2, 3], &[]));
    host.run("restart");
    host.wait(10_000);
    assert_eq!(beat(&mut host, report("a", 2, &[0, 1], &[])), "UNKNOWN_MEMBER_ID");
    assert_eq!(beat(&mut host, report("b", 3, &[], &[])), "4 [0, 1, 2, 3] []");
}

#[test]
fn a_streams_group_is_not_ready_until_its_topics_exist() {
    let mut host = Host::new(1);
    host.run_all("topic t 0\ntopic log 0\ntopic mid 0");
    let writer = Subtopology { repartition_sink_topics: vec!["mid".into()], ..subtopology("0", &["t"]) };
    let reader = Subtopology {
        repartition_source_topics: vec![topic("mid", 0)],
        state_changelog_topics: vec![topic("log", 0)],
        ..subtopology("1", &[])
    };
    let user_endpoint = Some(Endpoint { host: "h".into(), port: 1 });
    let request = Heartbeat { user_endpoint, ..join_with("a", vec![reader, writer]) };
    assert_eq!(beat(&mut host, request), "2 [] [] status 1");
    assert!(
        host.last_line("admin list all states=not_ready").contains("group_state=NotReady group_type=streams")
    );
    host.run("topic t 2");
    let missing = send(&mut host, report("a", 2, &[], &[])).missing_topics;
    let missing: Vec<_> =
        missing.iter().map(|it| (&*it.name, it.num_partitions, it.replication_factor)).collect();
    assert_eq!(missing, [("log", 2, -1), ("mid", 2, -1)]);
    host.run_all("topic log 2\ntopic mid 3");
    assert_eq!(beat(&mut host, report("a", 3, &[], &[])), "4 status 2");
    host.run("topic mid 2");
    assert_eq!(beat(&mut host, report("a", 4, &[], &[])), "5 [0, 1, 0, 1] []");
}

#[test]
fn a_copartition_group_sets_the_partition_count_of_a_repartition_topic() {
    let joined = |sources: &[i16], partitions| {
        let mut host = Host::new(1);
        host.run_all("topic u 6\ntopic mid 0");
        let writer = Subtopology { repartition_sink_topics: vec!["mid".into()], ..subtopology("0", &["t"]) };
        let group = CopartitionGroup {
            source_topics: sources.to_vec(),
            repartition_source_topics: vec![0],
            ..Default::default()
        };
        let reader = Subtopology {
            repartition_source_topics: vec![topic("mid", partitions)],
            copartition_groups: vec![group],
            ..subtopology("1", &["u", "t"])
        };
        let request = join_with("a", vec![writer, reader]);
        let count = send(&mut host, request.clone()).missing_topics.first().map(|it| it.num_partitions);
        (beat(&mut host, request), count)
    };
    assert_eq!(joined(&[0], 0), ("2 [] [] status 3".to_owned(), Some(6)));
    assert_eq!(joined(&[0], 5).0, "2 [] [] status 2");
    assert_eq!(joined(&[0, 1], 0).0, "2 [] [] status 2");
    assert_eq!(joined(&[-1], 0).0, "STREAMS_INVALID_TOPOLOGY");
}

#[test]
fn an_invalid_topology_creates_no_streams_group() {
    let unwritten = Subtopology { repartition_source_topics: vec![topic("mid", 0)], ..subtopology("0", &[]) };
    let mut host = Host::new(1);
    for subtopologies in [
        vec![Subtopology { state_changelog_topics: vec![topic("log", 1)], ..subtopology("0", &["t"]) }],
        vec![Subtopology { repartition_sink_topics: vec!["mid".into()], ..unwritten.clone() }],
        vec![Subtopology { repartition_source_topics: vec![topic("mid", i32::MAX)], ..unwritten.clone() }],
        vec![unwritten],
        vec![subtopology("0", &[])],
        vec![subtopology("0", &["t"]); 2],
        vec![subtopology("0", &["t"; 100_001])],
    ] {
        assert_eq!(beat(&mut host, join_with("a", subtopologies)), "STREAMS_INVALID_TOPOLOGY");
    }
    assert!(host.log.is_empty());
}

#[test]
fn invalid_streams_heartbeats_change_nothing() {
    let mut host = stable();
    let count = host.log.len();
    for request in [
        Heartbeat { rebalance_timeout_ms: -1, ..join("b") },
        Heartbeat { topology: None, ..join("b") },
        Heartbeat { member_epoch: 2, ..join("a") },
        Heartbeat { warmup_tasks: None, ..report("a", 2, &[], &[]) },
        report("a", 2, &[4], &[]),
        report("a", -2, &[], &[]),
        report("a", -3, &[], &[]),
    ] {
        assert_eq!(beat(&mut host, request), "INVALID_REQUEST");
    }
    assert_eq!(host.log.len(), count);
}

/// An intended difference from Kafka 4.4 (KAFKA-21306). Two copies of a task would share its state directory.
#[test]
fn a_streams_member_that_returns_in_another_process_gets_no_task_that_is_there_already() {
    for (interval_ms, id) in [(0, "c"), (60_000, "c"), (60_000, "a")] {
        let with_instance = |request| Heartbeat { instance_id: Some("i".into()), ..request };
        let mut host = Host::new(1);
        host.group_settings.streams.standbys_count = 1;
        host.run_all("topic t 1\ntopic log 1");
        assert_eq!(beat(&mut host, with_instance(join("a"))), "2 [0] []");
        assert_eq!(beat(&mut host, join("b")), "3 [] [0]");
        assert_eq!(beat(&mut host, with_instance(report("a", 2, &[0], &[]))), "3");
        host.group_settings.streams.timing.assignment_interval_ms = interval_ms;
        if id != "a" {
            beat(&mut host, with_instance(report("a", -2, &[], &[])));
        }
        let joined = beat(&mut host, with_instance(Heartbeat { process_id: Some("b".into()), ..join(id) }));
        assert!(joined.contains(" [] []"), "{interval_ms} {id}: {joined}");

        host.group_settings.streams.timing.assignment_interval_ms = 0;
        assert_eq!(beat(&mut host, report("b", 3, &[], &[0])), "3 [] []");
        beat(&mut host, report("b", 3, &[], &[]));
        let epoch = joined[..1].parse().expect("an epoch");
        assert_eq!(beat(&mut host, with_instance(report(id, epoch, &[], &[]))), "4 [0] []");
    }
}

#[test]
fn a_static_streams_member_is_replaced_without_a_new_epoch() {
    let with_instance =
        |request| Heartbeat { instance_id: Some("i".into()), process_id: Some("p".into()), ..request };
    let mut host = Host::new(1);
    beat(&mut host, with_instance(join("a")));
    assert_eq!(beat(&mut host, with_instance(join("b"))), "UNRELEASED_INSTANCE_ID");
    assert_eq!(beat(&mut host, with_instance(report("a", -2, &[], &[]))), "-2");
    assert_eq!(beat(&mut host, with_instance(join("b"))), "2 [0, 1, 2, 3] []");
    assert_eq!(beat(&mut host, with_instance(report("a", 2, &[], &[]))), "FENCED_INSTANCE_ID");
}

#[test]
fn a_streams_shutdown_request_lasts_until_the_group_is_empty() {
    let mut host = stable();
    beat(&mut host, join("b"));
    beat(&mut host, Heartbeat { shutdown_application: true, ..report("a", -1, &[], &[]) });
    assert_eq!(beat(&mut host, report("b", 3, &[], &[])), "4 [0, 1, 2, 3] [] status 4");
    beat(&mut host, report("b", -1, &[], &[]));
    assert_eq!(beat(&mut host, join("c")), "6 [0, 1, 2, 3] []");
}

#[test]
fn partitions_by_user_endpoint_is_sent_when_the_endpoint_information_epoch_differs() {
    let mut host = Host::new(1);
    let user_endpoint = Some(Endpoint { host: "h".into(), port: 1 });
    let first = send(&mut host, Heartbeat { user_endpoint, ..join("a") }).response;
    let expected = "[(user_endpoint=(host=h port=1) active_partitions=[(topic=t partitions=[0, 1, 2, 3])])]";
    assert_eq!(short(&first.partitions_by_user_endpoint), expected);
    let endpoint_information_epoch = first.endpoint_information_epoch;
    let next = Heartbeat { endpoint_information_epoch, ..report("a", 2, &[0, 1, 2, 3], &[]) };
    assert_eq!(send(&mut host, next.clone()).response.partitions_by_user_endpoint, None);
    host.run("restart");
    assert_eq!(short(&send(&mut host, next).response.partitions_by_user_endpoint), expected);
}

#[test]
fn offset_commit_with_an_older_member_epoch_requires_a_task_owned_since_that_epoch() {
    let mut host = stable();
    beat(&mut host, join("b"));
    beat(&mut host, report("a", 2, &[0, 1], &[]));
    assert_eq!(beat(&mut host, report("b", 3, &[], &[])), "3 [2, 3] []");
    host.run("restart");
    for (command, error) in [
        ("x commit g id=a gen=2 t:0=1", None),
        ("x commit g id=a gen=3 t:3=1", None),
        ("x send g id=a gen=2 t:1=1", None),
        ("x commit g id=a gen=2 t:0=1 t:2=1", Some("STALE_MEMBER_EPOCH")),
        ("x commit g id=b gen=2 t:2=1", Some("STALE_MEMBER_EPOCH")),
        ("x commit g id=a gen=4 t:0=1", Some("STALE_MEMBER_EPOCH")),
        ("x send g id=a gen=2 t:2=1", Some("ILLEGAL_GENERATION")),
        ("x commit g id=a gen=3 v=8 t:0=1", Some("UNSUPPORTED_VERSION")),
        ("x commit g t:0=1", Some("UNKNOWN_MEMBER_ID")),
        ("x drop g t:0", Some("GROUP_SUBSCRIBED_TO_TOPIC")),
    ] {
        let line = host.last_line(command);
        assert!(
            error.map_or(!line.contains("error_code"), |error| line.contains(error)),
            "{command}: {line}"
        );
    }
}

#[test]
fn an_empty_group_converts_between_classic_and_streams_with_its_offsets() {
    let mut host = Host::new(1);
    host.run("x commit g t:0=5");
    beat(&mut host, join("a"));
    assert_eq!(host.record_types(0)[..3], [1, -2, 19]);
    assert!(host.last_line("x join g v=3").contains("INCONSISTENT_GROUP_PROTOCOL"));
    beat(&mut host, report("a", -1, &[], &[]));
    assert!(host.last_line("x beat g").contains("GROUP_ID_NOT_FOUND"));
    let from = host.log.len();
    host.run("x join g v=3");
    assert_eq!(host.record_types(from), [-20, -23, -17, 2]);
    assert_eq!(beat(&mut host, join("a")), "GROUP_ID_NOT_FOUND");
    assert!(host.last_line("x fetch g t:0").contains("committed_offset=5"));
}

#[test]
fn an_abandoned_streams_group_expires_with_its_offsets() {
    let mut host = stable();
    host.run_all("x commit g id=a gen=2 t:0=5\nwait 2000000");
    assert_eq!(host.last_line("admin list all"), "admin: List ()");
}

#[test]
fn a_streams_assignment_computed_in_a_job_is_dropped_if_its_group_epoch_is_rolled_back() {
    let mut host = stable();
    host.settings.slices.inline_entries_count = 0;
    let before = describe(&mut host);
    host.run_all("slow\nhold");
    assert_eq!(beat(&mut host, join("b")), "2 [] []");
    assert_eq!(describe(&mut host), before);
    host.run("fail");
    beat(&mut host, join("c"));
    host.run("compute");
    assert_eq!(beat(&mut host, report("a", 2, &[0, 1, 2, 3], &[])), "2");
    assert_eq!(beat(&mut host, report("a", 2, &[0, 1], &[])), "3 [0, 1] []");
    assert_eq!(beat(&mut host, report("c", 2, &[], &[])), "3 [2, 3] []");
}

#[test]
fn a_converted_streams_group_is_replayed_in_any_order() {
    for seed in 0..20 {
        let mut host = Host::new(1);
        host.run("x commit g t:0=5");
        for request in
            [join("a"), join("b"), join("c"), report("c", -1, &[], &[]), report("a", 2, &[0, 1, 2, 3], &[])]
        {
            beat(&mut host, request);
        }
        let before = describe(&mut host);
        host.restart_compacted(&mut Rng::new(seed));
        assert_eq!(describe(&mut host), before);
        assert_eq!(beat(&mut host, report("a", 2, &[0, 1], &[])), "5");
        assert!(host.last_line("x fetch g t:0").contains("committed_offset=5"));
    }
}

#[test]
fn tasks_of_a_lost_streams_heartbeat_response_are_resent_after_a_delayed_assignment() {
    let silent = || Heartbeat {
        active_tasks: None,
        standby_tasks: None,
        warmup_tasks: None,
        ..report("a", 2, &[], &[])
    };
    // The response with the four tasks is lost.
    let mut host = stable();
    host.group_settings.streams.timing.assignment_interval_ms = 1_000;
    host.group_settings.streams.standbys_count = 1;
    assert_eq!(beat(&mut host, report("a", 2, &[], &[])), "2 status 5");
    host.wait(1_000);
    assert_eq!(beat(&mut host, silent()), "3 [0, 1, 2, 3] []");
    assert_eq!(beat(&mut host, Heartbeat { member_epoch: 3, ..silent() }), "3");
}

#[test]
fn endpoint_information_is_resent_when_the_smaller_source_topic_gains_partitions() {
    let mut host = Host::new(1);
    host.run("topic u 1");
    let user_endpoint = Some(Endpoint { host: "h".into(), port: 1 });
    let request = Heartbeat { user_endpoint, ..join_with("a", vec![subtopology("0", &["u", "t", "u"])]) };
    let first = send(&mut host, request).response;
    assert!(short(&first.partitions_by_user_endpoint).contains("(topic=u partitions=[0])"));
    host.run("topic u 2");
    let endpoint_information_epoch = first.endpoint_information_epoch;
    let next = Heartbeat { endpoint_information_epoch, ..report("a", 2, &[0, 1, 2, 3], &[]) };
    let endpoints = short(&send(&mut host, next).response.partitions_by_user_endpoint);
    assert!(
        endpoints.contains("(topic=t partitions=[0, 1, 2, 3]), (topic=u partitions=[0, 1])"),
        "{endpoints}"
    );
}

#[test]
fn a_streams_heartbeat_with_an_oversized_task_list_does_not_acknowledge_a_revocation() {
    let mut host = stable();
    beat(&mut host, join("b"));
    assert_eq!(beat(&mut host, report("a", 2, &[0, 1, 2, 3], &[])), "2 [0, 1] []");
    assert_eq!(beat(&mut host, report("a", 2, &[0; 2_000], &[])), "2");
    assert_eq!(beat(&mut host, report("a", 2, &[0, 1], &[])), "3");
}

#[test]
fn streams_heartbeat_ignores_task_offset_entries_far_beyond_the_groups_task_count() {
    let mut host = stable();
    let offset = |offset| TaskOffset { subtopology_id: "0".into(), partition: 0, offset };
    let task_offsets = Some((1..5_000).map(offset).collect());
    beat(&mut host, Heartbeat { task_offsets, ..report("a", 2, &[0, 1, 2, 3], &[]) });
    assert!(describe(&mut host).contains("offset=1004"));
}

#[test]
fn offset_commit_with_an_older_epoch_is_checked_against_the_last_subtopology_of_its_topic() {
    let mut host = Host::new(1);
    host.run("topic t 1");
    let join = |member| join_with(member, vec![subtopology("0", &["t"]), subtopology("1", &["t"])]);
    beat(&mut host, join("a"));
    beat(&mut host, join("b"));
    // Member `a` keeps the task of subtopology 0. `b` gets the task of subtopology 1, the last subtopology
    // that reads `t`, against which commits are validated.
    assert_eq!(beat(&mut host, report("a", 2, &[0], &[])), "3 [0] []");
    assert!(host.last_line("x commit g id=a gen=2 t:0=1").contains("STALE_MEMBER_EPOCH"));
}

/// Joins the group with a topology that has a foreign-key join of topics with 2 and 4 partitions, followed by
/// a count aggregation. Returns the status codes and the internal topics to create.
fn foreign_key_join(ids: [&'static str; 3], existing: &str) -> String {
    let mut host = Host::new(1);
    host.run_all("topic orders 2\ntopic response 2\ntopic grouped 0\ntopic counts 0");
    existing.lines().for_each(|line| host.run(line));
    let side = |id, source, reads, writes: &[&'static str]| Subtopology {
        repartition_source_topics: vec![topic(reads, 0)],
        repartition_sink_topics: writes.iter().map(|name| (*name).into()).collect(),
        copartition_groups: vec![CopartitionGroup {
            source_topics: vec![0],
            repartition_source_topics: vec![0],
            ..Default::default()
        }],
        ..subtopology(id, &[source])
    };
    let subtopologies = vec![
        side(ids[0], "orders", "response", &["subscription", "grouped"]),
        side(ids[1], "customers", "subscription", &["response"]),
        Subtopology {
            repartition_source_topics: vec![topic("grouped", 0)],
            state_changelog_topics: vec![topic("counts", 0)],
            ..subtopology(ids[2], &[])
        },
    ];
    let result = send(&mut host, join_with("a", subtopologies));
    let status = result.response.status.iter().flatten().map(|it| format!("status {}", it.status_code));
    let missing = result.missing_topics.iter().map(|it| format!(" {}={}", it.name, it.num_partitions));
    status.chain(missing).collect()
}

#[test]
fn a_repartition_topic_gets_the_partition_count_of_its_first_upstream_subtopology_as_in_kafka() {
    assert_eq!(foreign_key_join(["0", "1", "2"], ""), "status 3 counts=2 grouped=2");
    assert_eq!(foreign_key_join(["1", "0", "2"], ""), "status 3 counts=4 grouped=4");
    // Java's `HashMap` iterates over subtopology id "11" before "10".
    assert_eq!(foreign_key_join(["11", "10", "2"], ""), "status 3 counts=2 grouped=2");
}

#[test]
fn existing_internal_topics_sized_for_the_largest_upstream_subtopology_stay_valid() {
    for (grouped, counts, expected) in [
        (2, 2, ""),
        (4, 4, ""),
        (4, 0, "status 3 counts=4"),
        (0, 4, "status 3 grouped=4"),
        (0, 2, "status 3 grouped=2"),
        (2, 4, "status 2"),
        (4, 2, "status 2"),
        (3, 3, "status 2"),
    ] {
        let existing = format!("topic grouped {grouped}\ntopic counts {counts}");
        assert_eq!(foreign_key_join(["0", "1", "2"], &existing), expected, "{existing}");
    }
}

#[test]
fn a_topology_is_configured_again_only_after_a_change_of_its_own_topics() {
    let mut host = Host::new(1);
    host.run("topic log 0");
    let first = send(&mut host, join("a")).missing_topics;
    host.run("topic other 1");
    assert!(Arc::ptr_eq(&first, &send(&mut host, report("a", 2, &[], &[])).missing_topics));
    // The creation of `log` is followed by more topic changes than `TopicChanges` retains.
    host.run("topic log 4");
    (0..5_000).for_each(|_| host.run("topic other 1"));
    assert_eq!(beat(&mut host, report("a", 2, &[], &[])), "3 [0, 1, 2, 3] []");
}

#[test]
fn endpoint_information_is_encoded_again_only_for_the_member_that_changed() {
    let mut host = Host::new(1);
    let mut endpoints = |request: Heartbeat| {
        let user_endpoint = Some(Endpoint { host: request.member_id.clone(), port: 1 });
        send(&mut host, Heartbeat { user_endpoint, ..request }).endpoints.unwrap_or_default()
    };
    let one = endpoints(join("a"));
    let two = endpoints(join("b"));
    assert!(Arc::ptr_eq(&one[0], &two[0]));
    let revoked = endpoints(report("a", 2, &[0, 1], &[]));
    let entry = EndpointToPartitions::decode(&mut protocol::Reader::new(&revoked[0]), 1).unwrap();
    assert_eq!(entry.active_partitions[0].partitions, [0, 1]);
    assert!(Arc::ptr_eq(&two[1], &revoked[1]));
    endpoints(report("b", -1, &[], &[]));
    assert_eq!(endpoints(report("a", 3, &[0, 1], &[])).len(), 1);
}

/// KAFKA-21302. A copartition group refers to its topics by their indexes in the subtopology's lists.
#[test]
fn a_topology_is_the_same_in_any_order_of_its_lists() {
    let config = |key: &'static str| KeyValue { key: key.into(), value: "1".into() };
    let group = |sources: &[i16], internal: &[i16]| CopartitionGroup {
        source_topics: sources.to_vec(),
        repartition_source_topics: internal.to_vec(),
        ..CopartitionGroup::default()
    };
    let log = TopicInfo { topic_configs: vec![config("segment.ms"), config("flush.ms")], ..topic("log", 0) };
    let first = Subtopology {
        state_changelog_topics: vec![log, topic("other", 0)],
        repartition_sink_topics: vec!["x".into(), "y".into()],
        repartition_source_topics: vec![topic("x", 4), topic("y", 4)],
        copartition_groups: vec![group(&[0, 1], &[0]), group(&[2], &[1])],
        ..subtopology("0", &["a", "b", "c"])
    };
    let is_admitted = |change: fn(&mut Subtopology<'static>)| {
        let mut host = Host::new(1);
        let mut second = first.clone();
        assert_eq!(send(&mut host, join_with("a", vec![first.clone()])).response.error_code, 0);
        change(&mut second);
        send(&mut host, join_with("b", vec![second])).response.error_code == 0
    };
    assert!(is_admitted(|it| it.copartition_groups[0].source_topics.reverse()));
    assert!(is_admitted(|it| it.copartition_groups.reverse()));
    assert!(is_admitted(|it| it.repartition_sink_topics.reverse()));
    assert!(is_admitted(|it| it.state_changelog_topics.reverse()));
    assert!(is_admitted(|it| it.state_changelog_topics[0].topic_configs.reverse()));
    assert!(is_admitted(|it| {
        it.source_topics.reverse();
        it.repartition_source_topics.reverse();
        for group in &mut it.copartition_groups {
            group.source_topics.iter_mut().for_each(|index| *index = 2 - *index);
            group.repartition_source_topics.iter_mut().for_each(|index| *index = 1 - *index);
        }
    }));
    // The same indexes now name other topics.
    assert!(!is_admitted(|it| it.source_topics.reverse()));
    assert!(!is_admitted(|it| it.repartition_source_topics.reverse()));
    assert!(!is_admitted(|it| it.copartition_groups[0].source_topics.push(2)));
    assert!(!is_admitted(|it| it.repartition_source_topics[0].partitions = 2));
    assert!(!is_admitted(|it| it.state_changelog_topics[0].topic_configs[0].value = "2".into()));
}

#[test]
fn another_topology_in_the_same_epoch_has_an_invalid_epoch() {
    let mut host = stable();
    let count = host.log.len();
    let mut other = join_with("b", vec![subtopology("0", &["u"])]);
    assert_eq!(beat(&mut host, other.clone()), "STREAMS_INVALID_TOPOLOGY_EPOCH");
    other.topology.as_mut().unwrap().epoch = 1;
    assert_eq!(beat(&mut host, other), "INVALID_REQUEST");
    assert_eq!(host.log.len(), count);
}

#[test]
fn only_a_join_drops_the_rack_of_a_streams_member() {
    let with_instance =
        |request| Heartbeat { instance_id: Some("i".into()), process_id: Some("p".into()), ..request };
    for id in ["a", "b"] {
        let mut host = Host::new(1);
        beat(&mut host, with_instance(Heartbeat { rack_id: Some("east".into()), ..join("a") }));
        beat(&mut host, with_instance(report("a", 2, &[0, 1, 2, 3], &[])));
        assert!(describe(&mut host).contains("rack_id=east"));
        beat(&mut host, with_instance(report("a", -2, &[], &[])));
        assert_eq!(beat(&mut host, with_instance(join(id))), "3 [0, 1, 2, 3] []");
        assert!(!describe(&mut host).contains("rack_id"));
    }
}

#[test]
fn join_cannot_give_a_streams_member_another_instance_id() {
    let with_instance = |id: &'static str, request| Heartbeat { instance_id: Some(id.into()), ..request };
    let mut host = stable();
    beat(&mut host, with_instance("x", join("b")));
    beat(&mut host, with_instance("y", join("c")));
    beat(&mut host, with_instance("y", report("c", -2, &[], &[])));
    let records_count = host.log.len();
    for (member, instance) in [("a", "z"), ("a", "y"), ("b", "z"), ("b", "y"), ("c", "x")] {
        assert_eq!(beat(&mut host, with_instance(instance, join(member))), "INVALID_REQUEST", "{member}");
    }
    assert_eq!(host.log.len(), records_count);
}

#[test]
fn streams_group_describe_lists_tasks_until_they_are_revoked() {
    let mut host = stable();
    let tasks_of_first = |host: &mut Host| {
        describe(host);
        let Some(Response::StreamsDescribe(group)) = host.responses.pop() else { panic!("no response") };
        let first = group.members.into_iter().find(|member| member.member_id == "a").unwrap();
        Vec::from_iter(first.assignment.active_tasks.into_iter().map(|entry| entry.partitions))
    };
    beat(&mut host, join("b"));
    assert_eq!(beat(&mut host, report("a", 2, &[0, 1, 2, 3], &[])), "2 [0, 1] []");
    assert_eq!(tasks_of_first(&mut host), [[0, 1, 2, 3]]);
    beat(&mut host, report("a", 2, &[0, 1], &[]));
    assert_eq!(tasks_of_first(&mut host), [[0, 1]]);
}

/// Kafka drops the group at the tombstone of its epoch, and then cannot release the topology's topics.
#[test]
fn the_topology_of_a_streams_group_is_deleted_before_its_epoch() {
    let mut host = stable();
    beat(&mut host, report("a", -1, &[], &[]));
    let from = host.log.len();
    host.run("admin delete g");
    assert_eq!(host.record_types(from), [-20, -23, -17]);
}
