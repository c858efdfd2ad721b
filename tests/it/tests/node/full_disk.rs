//! Full disks on a small tmpfs: Produce is rejected, other requests work, and service resumes without a
//! restart. FUSE simulates a failing disk. The tests are skipped, with a message, where mounting is not
//! allowed.

use client::{Connection, Error, FetchOptions, ProduceOptions};
use it::cluster::{BOTH, Cluster, Voters, eventually};
use it::folder::Folder;
use it::fuse::{Failing, Fuse};
use it::lacks;
use it::mount::{Mount, small_disk};
use it::node::{Node, free_ports};
use it::scrape::Scrape;
use it::tmpfs::Tmpfs;
use protocol::client::describe_log_dirs::DescribeLogDirsRequest;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

const KAFKA_STORAGE_ERROR: i16 = 56;

fn connect(node: &Node) -> Connection {
    Connection::connect(node.address(), "full", Duration::from_secs(20)).expect("the node serves")
}

fn wait_for_leader(connection: &mut Connection, topic: &str) {
    let end = Instant::now() + Duration::from_secs(20);
    while let Err(error) = connection.list_offset(topic, 0, Timestamp(-1)) {
        assert!(Instant::now() < end, "{topic}: {error}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn batch(number: i64, size: usize) -> Vec<u8> {
    let mut value = number.to_string().into_bytes();
    value.resize(size, b'.');
    let mut builder = BatchBuilder::new(Offset(0));
    builder.append(Timestamp(1_700_000_000_000), None, Some(&value), []);
    builder.finish()
}

/// Produces until the broker rejects ten batches in a row, since a rollback may free space. Returns the log
/// end offset.
fn fill(connection: &mut Connection, topic: &str, from: i64, size: usize) -> i64 {
    let mut number = from;
    let mut rejected = 0;
    // The rejection must be immediate: waiting for this timeout would time out the connection.
    let options = ProduceOptions { timeout_ms: i32::MAX, ..ProduceOptions::default() };
    let mut slowest = Duration::ZERO;
    while rejected < 10 {
        let began = Instant::now();
        match connection.produce(topic, 0, &batch(number, size), &options) {
            Ok(produced) => {
                assert_eq!(produced.base_offset, Offset(number));
                number += 1;
                rejected = 0;
            }
            Err(error) if error.code() == Some(KAFKA_STORAGE_ERROR) => {
                (rejected, slowest) = (rejected + 1, slowest.max(began.elapsed()))
            }
            Err(error) => panic!("{error}"),
        }
    }
    println!("the slowest refusal took {slowest:?}");
    number
}

/// Retries until the batch is appended, and returns its offset.
fn produce_with_retries(connection: &mut Connection, topic: &str, record: i64) -> i64 {
    let end = Instant::now() + Duration::from_secs(20);
    loop {
        match connection.produce(topic, 0, &batch(record, 10_000), &Default::default()) {
            Ok(produced) => return produced.base_offset.0,
            Err(Error::Kafka { .. }) if Instant::now() < end => std::thread::sleep(Duration::from_millis(50)),
            Err(error) => panic!("{error}"),
        }
    }
}

fn read(connection: &mut Connection, topic: &str, end: i64) {
    let mut next = 0;
    while next < end {
        let fetched =
            connection.fetch(topic, 0, Offset(next), &FetchOptions::default()).expect("it is there");
        assert!(!fetched.records.is_empty(), "{topic} ends at {next} of {end}");
        for record in fetched.records {
            assert_eq!(record.offset.0, next);
            let value = record.value.expect("every record has one");
            assert!(value.starts_with(format!("{next}.").as_bytes()));
            next += 1;
        }
    }
}

fn partitions(dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(dir).expect("the log dir is there").flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

/// Waits until no entry of `dir` starts with `partition`, which includes one renamed for deletion.
fn wait_until_removed(dir: &Path, partition: &str) {
    let end = Instant::now() + Duration::from_mins(1);
    while partitions(dir).iter().any(|name| name.starts_with(partition)) {
        assert!(Instant::now() < end, "{:?}", partitions(dir));
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn full_and_back(runtime: &str) {
    let Some(mount) = Mount::new(&format!("full-{runtime}"), 48) else { return };
    let dir = mount.at.join("data");
    let mut node = Node::up(
        "full",
        &[
            ("log.dirs", &dir.display().to_string()),
            ("corelog.runtime", runtime),
            ("corelog.shards", "2"),
            ("log.segment.bytes", "4194304"),
            ("log.segment.delete.delay.ms", "500"),
            ("log.retention.ms", "-1"),
        ],
    );
    let mut connection = connect(&node);
    for topic in ["a", "b"] {
        connection.create_topic(topic, 1, 1, &[]).expect("the topic is created");
    }
    wait_for_leader(&mut connection, "b");
    for number in 0..1_000 {
        connection.produce("b", 0, &batch(number, 10_000), &Default::default()).expect("there is free space");
    }
    let end = fill(&mut connection, "a", 0, 100_000);
    assert!(end > 200, "{end}");
    // Smaller batches may still fit.
    let end = fill(&mut connection, "a", end, 20_000);
    read(&mut connection, "a", end);
    read(&mut connection, "b", 1_000);
    // The controller can still create a topic, and delete another to free space.
    connection.create_topic("c", 1, 1, &[]).expect("the controller has space of its own");
    connection.delete_topic("b").expect("the controller has space of its own");
    assert_eq!(produce_with_retries(&mut connection, "a", end), end);
    assert_eq!(produce_with_retries(&mut connection, "c", 0), 0);
    read(&mut connection, "a", end + 1);
    // Those two batches may have fitted into the last free pages. A clean shutdown needs space for its
    // checkpoint files.
    wait_until_removed(&dir, "b-0");
    drop(connection);
    assert!(node.stop().success());
    let log = node.log();
    assert!((1..10).contains(&log.matches("log dir is full").count()), "{log}");
    node.start();
    node.wait_until_it_serves();
    let mut connection = connect(&node);
    wait_for_leader(&mut connection, "a");
    read(&mut connection, "a", end + 1);
    assert!(fill(&mut connection, "a", end + 1, 100_000) > end + 1);
    drop(connection);
    assert!(node.stop().success());
    let log = &node.log()[log.len()..];
    assert!(lacks(log, "repaired log") && lacks(log, "recovered log"), "{log}");
}

#[test]
fn a_full_disk_rejects_produce_and_service_resumes_by_itself() {
    for runtime in ["ring", "epoll"] {
        full_and_back(runtime);
    }
}

#[test]
fn a_node_killed_on_a_full_disk_restarts_and_serves_its_existing_records() {
    let Some(mount) = Mount::new("killed-full", 32) else { return };
    let dir = mount.at.join("data");
    let mut node = Node::up(
        "killed-full",
        &[
            ("log.dirs", &dir.display().to_string()),
            ("log.segment.bytes", "4194304"),
            ("log.segment.delete.delay.ms", "500"),
            ("log.retention.ms", "-1"),
            ("broker.heartbeat.interval.ms", "500"),
        ],
    );
    let mut connection = connect(&node);
    connection.create_topic("a", 1, 1, &[]).expect("the topic is created");
    wait_for_leader(&mut connection, "a");
    let end = fill(&mut connection, "a", 0, 100_000);
    drop(connection);
    node.kill();
    // Uses up the remaining space.
    let rest = mount.at.join("rest");
    let _ =
        Command::new("dd").arg("if=/dev/zero").arg(format!("of={}", rest.display())).args(["bs=4k"]).output();
    node.start();
    node.wait_until_it_serves();
    std::fs::remove_file(&rest).expect("it was made");
    let mut connection = connect(&node);
    wait_for_leader(&mut connection, "a");
    read(&mut connection, "a", end);
    assert_eq!(produce_with_retries(&mut connection, "a", end), end);
    node.kill();
}

#[test]
fn first_produce_on_a_full_disk_returns_storage_error() {
    let Some(mount) = Mount::new("first-full", 32) else { return };
    let dir = mount.at.join("data").display().to_string();
    let (node, admin) = Node::with_admin("first-full", &[("log.dirs", &dir), ("log.retention.ms", "-1")]);
    let mut connection = connect(&node);
    connection.create_topic("a", 1, 1, &[]).expect("the topic is created");
    assert_eq!(produce_with_retries(&mut connection, "a", 0), 0);
    assert_eq!(Scrape::of(admin).drops("write", "no-room"), 0.0);
    std::fs::write(mount.at.join("rest"), vec![1; 32 << 20]).expect_err("it takes all that is left");
    let options = ProduceOptions { timeout_ms: i32::MAX, ..ProduceOptions::default() };
    let rejection = connection.produce("a", 0, &batch(1, 500_000), &options).expect_err("the disk is full");
    assert_eq!(rejection.code(), Some(KAFKA_STORAGE_ERROR));
    // A checkpoint write may have failed too.
    assert!(Scrape::of(admin).drops("write", "no-room") >= 1.0);
}

const QUICK_DELETION: [(&str, &str); 7] = [
    ("corelog.shards", "1"),
    ("log.segment.bytes", "2097152"),
    ("log.segment.delete.delay.ms", "100"),
    ("log.retention.ms", "-1"),
    ("log.retention.check.interval.ms", "200"),
    ("log.initial.task.delay.ms", "0"),
    ("log.cleaner.backoff.ms", "100"),
];

/// The first `full_count` nodes have full disks, and have used up the space that their metadata logs had
/// preallocated, as NoOp records do overnight. Topic `t` fills those disks. Also returns whether the
/// controller has rejected a config change.
fn full_overnight(nodes_count: usize, full_count: i32) -> Option<(Cluster, Vec<Tmpfs>, bool)> {
    let mut cluster = Cluster::format("overnight", &vec![BOTH; nodes_count], Voters::Static, &QUICK_DELETION);
    let disks: Vec<Tmpfs> =
        (1..=full_count).map(|id| small_disk(&cluster[id].data(), 16)).collect::<Option<_>>()?;
    cluster.start(cluster.ids());
    let replicas = Vec::from_iter((1..=full_count).map(|id| id.to_string())).join(":");
    cluster[1].tool(&format!("topics --create --topic t --replica-assignment {replicas}"));
    let mut connection = connect(&cluster[1]);
    wait_for_leader(&mut connection, "t");
    for number in 0..16 {
        connection
            .produce("t", 0, &batch(number, 500_000), &Default::default())
            .expect("there is free space");
    }
    disks.iter().for_each(Tmpfs::fill);
    let is_rejected = (0..170).any(|round| {
        let value = Some(format!("{round:030000}:1").into());
        let configs = vec![AlterableConfig {
            name: "leader.replication.throttled.replicas".into(),
            config_operation: 0,
            value,
        }];
        let resources = vec![AlterConfigsResource { resource_type: 2, resource_name: "t".into(), configs }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let error = connection.call(&request, 1).expect("a response").responses[0].error_code;
        assert!([0, KAFKA_STORAGE_ERROR].contains(&error), "{error}");
        error != 0
    });
    Some((cluster, disks, is_rejected))
}

fn wait_for_space(cluster: &Cluster, disks: &[Tmpfs]) {
    eventually("the space is free", || disks.iter().all(|disk| disk.free_kib() > 1024).then_some(()));
    cluster.create("later", 1, cluster.ids().count() as i16);
}

#[test]
fn a_single_voter_restarts_and_accepts_a_lower_retention_ms_after_a_long_full_disk_period() {
    let Some((mut cluster, disks, is_rejected)) = full_overnight(1, 1) else { return };
    assert!(is_rejected);
    cluster[1].kill();
    cluster.start([1]);
    cluster[1].tool("configs --alter --topic t --add-config retention.ms=1");
    wait_for_space(&cluster, &disks);
}

#[test]
fn delete_topics_frees_space_after_most_voters_have_long_had_full_disks() {
    let Some((cluster, disks, is_rejected)) = full_overnight(3, 2) else { return };
    assert!(is_rejected);
    cluster[3].tool("topics --delete --topic t");
    wait_for_space(&cluster, &disks);
}

#[test]
fn a_broker_that_cannot_write_its_metadata_log_serves_delete_records() {
    let Some((mut cluster, disks, _)) = full_overnight(3, 1) else { return };
    cluster[1].wait_until("it follows in memory", |node| node.times_logged("metadata in memory") > 0);
    cluster.wait_for("t", "node 1 leads", |partition| partition.leader == 1);
    let json = r#"{"version":1,"partitions":[{"topic":"t","partition":0,"offset":16}]}"#;
    let file = cluster[1].folder().file("offsets.json", json);
    let output = cluster[2].tool(&format!("delete-records --offset-json-file {}", file.display()));
    assert!(output.contains("low_watermark: 16"), "{output}");
    wait_for_space(&cluster, &disks);
}

#[test]
fn compaction_needs_space_only_for_the_records_that_it_keeps() {
    let mut node = Node::format("compaction", &QUICK_DELETION);
    let Some(disk) = small_disk(&node.data(), 16) else { return };
    node.start();
    node.wait_until_it_serves();
    let mut connection = connect(&node);
    connection.create_topic("t", 1, 1, &[]).expect("the topic is created");
    wait_for_leader(&mut connection, "t");
    // The first segment has only unique keys, so compaction cannot shrink it, and the disk has no space for a
    // copy of it.
    for number in 0..110 {
        let mut builder = BatchBuilder::new(Offset(0));
        builder.append(Timestamp(1_700_000_000_000), Some(&[number.min(20)]), Some(&vec![0; 100_000]), []);
        connection.produce("t", 0, &builder.finish(), &Default::default()).expect("there is free space");
    }
    disk.fill();
    node.tool("configs --alter --topic t --add-config cleanup.policy=compact");
    eventually("the log is compacted", || (disk.free_kib() > 7000).then_some(()));
}

#[test]
fn retention_frees_a_disk_on_which_the_partition_directory_cannot_grow() {
    let Some(mount) = Mount::ext4("full-directory", 24) else { return };
    let dir = mount.at.join("data");
    let log_dirs = dir.display().to_string();
    let node =
        Node::up("full-directory", &[&QUICK_DELETION[..], &[("log.dirs", log_dirs.as_str())]].concat());
    let mut connection = connect(&node);
    connection.create_topic("t", 1, 1, &[]).expect("the topic is created");
    wait_for_leader(&mut connection, "t");
    for number in 0..6 {
        connection
            .produce("t", 0, &batch(number, 500_000), &Default::default())
            .expect("there is free space");
    }
    std::fs::write(mount.at.join("rest"), vec![1; 24 << 20]).expect_err("it takes what is left");
    let fill_with_files = |dir: &Path, content: &str| {
        (0..10_000).any(|number| std::fs::write(dir.join(format!("x{number}")), content).is_err())
    };
    assert!(fill_with_files(&mount.at, "x") && fill_with_files(&dir.join("t-0"), ""));
    node.tool("configs --alter --topic t --add-config retention.ms=1");
    wait_until_removed(&dir.join("t-0"), "00000000000000000000.log");
}

/// A node with `a` in a healthy log dir and `b` in one that can fail.
struct TwoDisks {
    node: Node,
    fuse: Fuse,
    admin: std::net::SocketAddr,
    /// The log end offset of `a`.
    healthy_end: i64,
    _folder: Folder,
}

impl TwoDisks {
    fn new(runtime: &str) -> Option<TwoDisks> {
        let fuse = Fuse::mount("failing")
            .inspect_err(|why| it::skipped(&format!("no FUSE can be mounted here ({why})")))
            .ok()?;
        let folder = Folder::new("sound");
        let admin = std::net::SocketAddr::from(([127, 0, 0, 1], free_ports::<1>()[0]));
        let node = Node::up(
            "two-disks",
            &[
                ("log.dirs", &format!("{},{}", folder.path().display(), fuse.path().display())),
                ("corelog.admin.listener", &admin.to_string()),
                ("corelog.runtime", runtime),
                ("corelog.shards", "1"),
                ("log.flush.interval.messages", "1"),
                ("log.retention.ms", "-1"),
            ],
        );
        let mut connection = connect(&node);
        // Log dirs are assigned round-robin in name order.
        for topic in ["b", "a"] {
            connection.create_topic(topic, 1, 1, &[]).expect("the topic is created");
            (0..10)
                .for_each(|number| assert_eq!(produce_with_retries(&mut connection, topic, number), number));
        }
        assert!(
            folder.join("a-0").is_dir() && !folder.join("b-0").exists(),
            "they are spread: {:?}",
            partitions(folder.path())
        );
        Some(TwoDisks { node, fuse, admin, healthy_end: 10, _folder: folder })
    }

    /// `a` and a new topic are served, `b` is not, and the operator can see why.
    fn assert_healthy_dir_serves(&mut self, new: &str) {
        let mut connection = connect(&self.node);
        let rejection = connection
            .produce("b", 0, &batch(10, 100), &Default::default())
            .expect_err("its disk has failed");
        assert_eq!(rejection.code(), Some(KAFKA_STORAGE_ERROR));
        assert_eq!(produce_with_retries(&mut connection, "a", self.healthy_end), self.healthy_end);
        self.healthy_end += 1;
        read(&mut connection, "a", self.healthy_end);
        connection.create_topic(new, 1, 1, &[]).expect("the topic is created");
        assert_eq!(produce_with_retries(&mut connection, new, 0), 0);
        let dirs = connection
            .call(&DescribeLogDirsRequest { topics: None, ..Default::default() }, 4)
            .expect("a response")
            .results;
        assert_eq!(dirs.iter().map(|dir| dir.error_code).collect::<Vec<_>>(), [KAFKA_STORAGE_ERROR, 0]);
        self.node.wait_until("the metrics say so", |_| {
            Scrape::of(self.admin).sum("kafka_log_logmanager_offlinelogdirectorycount", &[]) == 1.0
        });
    }

    fn restart(&mut self, failing: Failing) {
        assert!(self.node.stop().success(), "{}", self.node.log());
        self.fuse.fail(failing);
        self.node.start();
        self.node.wait_until_it_serves();
    }
}

#[test]
fn healthy_log_dir_keeps_serving_when_another_disk_fails() {
    for runtime in ["ring", "epoll"] {
        for failing in [Failing::Writes, Failing::Syncs, Failing::Everything] {
            let Some(mut disks) = TwoDisks::new(runtime) else { return };
            disks.fuse.fail(failing);
            disks.assert_healthy_dir_serves("c");
            disks.restart(failing);
            disks.assert_healthy_dir_serves("d");
            disks.restart(Failing::Nothing);
            let mut connection = connect(&disks.node);
            for (topic, end) in [("a", disks.healthy_end), ("b", 10), ("c", 1), ("d", 1)] {
                wait_for_leader(&mut connection, topic);
                read(&mut connection, topic, end);
                assert!(produce_with_retries(&mut connection, topic, end) >= end);
            }
            assert!(disks.node.stop().success());
            let log = disks.node.log();
            assert!(log.matches("is offline until restart").count() >= 2, "{failing:?}: {log}");
            // The rewrite fails at the first restart and is retried at the second.
            let tries = log.matches("rewriting the data after the recovery points").count();
            assert_eq!(tries, if failing == Failing::Syncs { 2 } else { 0 }, "{failing:?}: {log}");
        }
    }
}
