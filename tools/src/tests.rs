//! Tests of whole tools against stub brokers, in states that a real broker cannot be held in.

use crate::{Streams, find, run};
use kafka_client::cluster::Cluster;
use kafka_client::stub::{self, Reply, StubRequest, TempFile};
use kafka_client::warning;
use protocol::client::describe_groups::{DescribeGroupsResponse, DescribedGroup, DescribedGroupMember};
use protocol::client::leave_group::{LeaveGroupResponse, MemberResponse};
use protocol::client::metadata::{MetadataResponse, MetadataResponseTopic};
use protocol::{ApiKey, ErrorCode};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The exit code, standard output and standard error.
pub fn run_line(name: &str, args: &str) -> (u8, String, String) {
    let args: Vec<String> = args.split(' ').map(str::to_owned).collect();
    let mut out = Vec::new();
    let mut err = Vec::new();
    let mut streams = Streams { input: &mut &[][..], out: &mut out, err: &mut err };
    let code = run(find(name).unwrap(), &args, &mut streams);
    (code, String::from_utf8(out).unwrap(), String::from_utf8(err).unwrap())
}

/// The exit code and the output.
fn tool(line: &str, script: impl Fn(&StubRequest<'_>) -> Reply + Send + Sync + 'static) -> (u8, String) {
    let line = format!("{line} --bootstrap-server {}", stub::brokers(1, &[0], script)[0]);
    let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    let mut out = Vec::new();
    let mut streams = Streams { input: &mut &[][..], out: &mut out, err: &mut std::io::sink() };
    (run(find(&words[0]).unwrap(), &words[1..], &mut streams), String::from_utf8(out).unwrap())
}

#[test]
fn forced_streams_reset_retries_after_unknown_member_id() {
    for (failures, expected) in [(0, (0, 1)), (3, (0, 4)), (4, (1, 4))] {
        let leaves = AtomicUsize::new(0);
        let (code, out) = tool("streams-application-reset --application-id app --force", move |request| {
            match request.key {
                ApiKey::DescribeGroups => {
                    let group = DescribedGroup {
                        members: vec![DescribedGroupMember::default()],
                        ..Default::default()
                    };
                    request.reply(&DescribeGroupsResponse { groups: vec![group], ..Default::default() })
                }
                ApiKey::LeaveGroup => {
                    let has_left = leaves.fetch_add(1, Ordering::Relaxed) < failures;
                    let error_code = if has_left { ErrorCode::UnknownMemberId.code() } else { 0 };
                    let members = vec![MemberResponse { error_code, ..Default::default() }];
                    request.reply(&LeaveGroupResponse { members, ..Default::default() })
                }
                _ => Reply::Default,
            }
        });
        assert_eq!((code, out.matches("Force deleting").count()), expected, "{out}");
    }
}

#[test]
fn every_tool_takes_a_listener_name_and_an_empty_host() {
    let server = &stub::brokers(1, &[0], |_| Reply::Default)[0];
    let servers = format!("--bootstrap-server PLAINTEXT://{},", server.trim_start_matches("127.0.0.1"));
    assert_eq!(run_line("topics", &format!("{servers} --list")).1, "t\n");
    assert_eq!(run_line("get-offsets", &servers).1, "t:0:0\n");
    assert_eq!(run_line("console-producer", &format!("{servers} --topic t")).0, 0);
}

#[test]
fn a_frozen_bootstrap_server_is_not_waited_for() {
    let servers =
        stub::brokers(2, &[1], |request| if request.node == 0 { Reply::NoResponse } else { Reply::Default });
    let mut cluster = Cluster::new(&servers.join(","), false, Default::default()).unwrap();
    // The call's timeout is below `request.timeout.ms`, so the call would fail if it waited for the first
    // server.
    cluster.set_timeout(Duration::from_secs(20));
    assert_eq!(cluster.topics(None).unwrap().len(), 1);
}

#[test]
fn leaderless_partition_or_invalid_topic_fails_without_retries() {
    let lookups = Arc::new(AtomicUsize::new(0));
    let counted = lookups.clone();
    let servers = stub::brokers(1, &[0, -1], move |request| {
        counted.fetch_add(usize::from(request.key == ApiKey::Metadata), Ordering::Relaxed);
        Reply::Default
    });
    let mut cluster = Cluster::new(&servers[0], false, Default::default()).unwrap();
    let offsets = cluster.available_offsets(&[0, 1].map(|index| (("t".to_owned(), index), -1))).unwrap();
    assert_eq!(offsets.into_values().map(Result::ok).collect::<Vec<_>>(), [Some(0), None]);
    assert_eq!(lookups.load(Ordering::Relaxed), 2, "one for the topic and one for the brokers");

    let file = TempFile::new(r#"{"partitions":[{"topic":"t ","partition":0,"offset":1}]}}"#);
    let lookups = AtomicUsize::new(0);
    let (_, out) = tool(&format!("delete-records --offset-json-file {}", file.path), move |request| {
        if request.key != ApiKey::Metadata || lookups.fetch_add(1, Ordering::Relaxed) > 0 {
            return Reply::Default;
        }
        let error_code = ErrorCode::InvalidTopicException.code();
        let topic = MetadataResponseTopic { name: Some("t ".into()), error_code, ..Default::default() };
        request.reply(&MetadataResponse { topics: vec![topic], ..Default::default() })
    });
    assert!(out.contains("InvalidTopicException"), "{out}");
}

/// Runs the console producer on a topic of three partitions. Returns the exit code and the partition of each
/// batch.
fn produce(options: &str, mut input: &[u8]) -> (u8, Vec<i32>) {
    let partitions = Arc::new(Mutex::new(Vec::new()));
    let seen = partitions.clone();
    let servers = stub::brokers(1, &[0, 0, 0], move |request| match request.key {
        ApiKey::Produce => request.reply_to_produce(|index, _| {
            seen.lock().unwrap().push(index);
            0
        }),
        _ => Reply::Default,
    });
    let line = format!("--bootstrap-server {} --topic t --sync {options}", servers[0]);
    let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let mut streams = Streams { input: &mut input, out: &mut std::io::sink(), err: &mut std::io::sink() };
    let code = run(find("console-producer").unwrap(), &args, &mut streams);
    (code, partitions.lock().unwrap().clone())
}

#[test]
fn partitioner_class_is_honoured_or_rejected() {
    let with = |class: &str| {
        let options =
            format!("--reader-property parse.key=true --command-property partitioner.class={class}");
        produce(&options, b"k\t1\nk\t2\nk\t3\nk\t4\n")
    };
    assert_eq!(with("org.apache.kafka.clients.producer.RoundRobinPartitioner"), (0, vec![0, 1, 2, 0]));
    assert_eq!(with("org.example.ByRegion"), (1, vec![]));
}

#[test]
fn console_producer_warns_of_ignored_or_altered_input() {
    for (options, input, expected) in [
        ("", &b"M\xfcller\nM\xfcller\n"[..], "line 1: the input is not UTF-8"),
        ("", b"\xef\xbb\xbfa\n", "byte order mark"),
        ("--reader-property parse.keys=true", b"", "Did you mean parse.key?"),
        ("--reader-property parse.key=yes", b"", "neither true nor false"),
        ("--command-property compression.type=lz4", b"", "--compression-codec"),
        ("--sync=false", b"", "ignoring the value of --sync"),
    ] {
        assert_eq!(produce(options, input).0, 0);
        let warnings = warning::take();
        assert!(warnings.contains(expected) && warnings.lines().count() == 1, "{options}: {warnings}");
    }
}

#[test]
fn command_config_resolves_providers_and_never_drops_its_first_line() {
    let values = TempFile::new("\u{feff}protocol=PLAINTEXT\n");
    let list = |config: &str| {
        let file = TempFile::new(config);
        tool(&format!("topics --list --command-config {}", file.path), |_| Reply::Default)
    };
    let provided = format!(
        "config.providers=f\nconfig.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
         security.protocol=${{f:{}:protocol}}\n",
        values.path
    );
    assert_eq!(list(&provided), (0, "t\n".to_owned()));
    assert_eq!(list("\u{feff}security.protocol=SASL_SSL\n"), (1, String::new()));
}

#[test]
fn a_full_output_device_is_reported() {
    let args =
        ["--list", "--bootstrap-server", &stub::brokers(1, &[0], |_| Reply::Default)[0]].map(str::to_owned);
    let mut full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let mut err = Vec::new();
    let mut streams = Streams { input: &mut &[][..], out: &mut full, err: &mut err };
    assert_eq!(run(find("topics").unwrap(), &args, &mut streams), 1);
    assert!(String::from_utf8(err).unwrap().contains("cannot write to standard output: No space left"));
}

#[test]
fn restore_rejects_a_broker_that_its_file_does_not_name() {
    let file = TempFile::new(r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1]}]}"#);
    let server = &stub::brokers(1, &[0], |_| Reply::Default)[0];
    let (code, _, err) =
        run_line("cluster restore", &format!("--bootstrap-server {server} --broker 11 --file {}", file.path));
    assert!(code == 1 && err.contains("names no replica on broker 11"), "{err}");
    assert!(std::path::Path::new(&file.path).exists());
}

#[test]
fn release_version_may_have_a_patch_number() {
    let (code, out, _) = run_line("features", "version-mapping --release-version 3.9.1");
    assert!(code == 0 && out.starts_with("metadata.version=21 "), "{out}");
}

#[test]
fn a_transactional_id_that_a_tool_does_not_use_gets_a_warning() {
    let server = &stub::brokers(1, &[0], |_| Reply::Default)[0];
    let file = TempFile::new("transactional.id=x\nretries=1\nacks=all\n");
    let args =
        format!("--bootstrap-server {server} --topic t --max-messages 0 --command-config {}", file.path);
    assert_eq!(run_line("verifiable-producer", &args).0, 0);
    assert!(warning::take().contains("ignoring \"transactional.id\""));
}
