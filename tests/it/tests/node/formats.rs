//! Stored data of every released format must open without loss. `data/formats/README.md` describes each
//! archive.
//!
//! Each script has the output that the release itself gave on its archive, so a test passes only if nothing
//! was lost.

use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use client::Connection;
use it::archive::unpack;
use it::cluster::{corelog, eventually, partitions, wait_until};
use it::folder::Folder;
use it::node::Node;
use it::process::Process;
use it::scrape::Scrape;
use it::script::{self, Runner, Word};
use it::{binary, http, lacks};
use protocol::client::streams_group_heartbeat::StreamsGroupHeartbeatRequest;

#[test]
fn format_1_opens_with_its_topics_configs_and_records() {
    single_node_opens_whole("format-1");
}

#[test]
fn format_2_opens_with_its_groups_and_transactions() {
    single_node_opens_whole("format-2");
}

#[test]
fn format_3_opens_with_its_acls_users_tokens_groups_and_remote_segments() {
    let mut node = single_node_opens_whole("format-3");
    node.start();
    node.wait_until_it_serves();
    let jobs = node.tool(
        "console-share-consumer --topic jobs --group workers --max-messages 2 --timeout-ms 60000 \
         --formatter-property print.delivery=true",
    );
    assert_eq!(jobs, "Delivery:2\treleased\nDelivery:1\tnew\n");
}

#[test]
fn format_3_opens_with_remote_segments_in_the_layout_of_local_tiered_storage() {
    single_node_opens_whole("format-3-local");
}

#[test]
fn format_3_bench_result_can_be_compared() {
    let folder = unpacked("format-3");
    let dir = folder.path().display();
    let table = corelog(&format!("bench compare {dir}/bench.json {dir}/bench.json --output {dir}/compare"));
    let table = Vec::from_iter(table.expect("the result is accepted").split_whitespace()).join(" ");
    for row in ["Publish p50, ms 6.37 6.37", "End-to-end p99, ms 9.97* 9.97*", "Acknowledged 40 40"] {
        assert!(table.contains(row), "{row} is not in {table}");
    }
}

#[test]
fn format_2_cluster_folder_starts_repairs_its_hole_and_restores_from_its_drain_file() {
    let folder = unpacked("format-2-cluster");
    let replica = |id: u32| folder.join(&format!("cluster/node-{id}/data/damaged-0"));
    assert_eq!(files(&replica(3), ".hole.deleted").len(), 1);

    let cluster = LocalCluster::start(&folder, 3);
    let address = cluster.address;
    let log = |id| -> Option<Vec<u8>> {
        let segments = files(&replica(id), ".log").into_iter().map(|file| std::fs::read(file).ok());
        Some(segments.collect::<Option<Vec<_>>>()?.concat())
    };
    eventually("the hole is repaired", || {
        (files(&replica(3), ".hole.deleted").is_empty() && log(3)? == log(1)?).then_some(())
    });
    for (topic, count) in [("orders", 3), ("damaged", 2)] {
        let is_in_sync =
            || Some(partitions(address, topic)?.iter().all(|partition| partition.isr.len() == count));
        eventually("all replicas are in sync", || is_in_sync()?.then_some(()));
    }
    let preferred = || {
        Some(partitions(address, "orders")?.iter().map(|partition| partition.replicas[0]).collect::<Vec<_>>())
    };
    assert!(!preferred().expect("the topic exists").contains(&2), "broker 2 is drained");
    let file = folder.join("drained-2.json");
    corelog(&format!("cluster restore --bootstrap-server {address} --broker 2 --file {}", file.display()))
        .expect("the drain file is accepted");
    eventually("the assignment is restored", || (preferred()? == [1, 2, 3]).then_some(()));
    check_script("format-2-cluster", &folder, &[("BOOT", address.to_string())]);

    let added = corelog(&format!("cluster start -n 4 --dir {}", folder.join("cluster").display()));
    assert_eq!(added, Ok(format!("Node 4 has joined the cluster at 127.0.0.1:{}.\n", address.port() + 30)));
    cluster.stop();
    node_4_is_kept_though_the_controllers_do_not_know_it(&folder);
}

fn node_4_is_kept_though_the_controllers_do_not_know_it(folder: &Folder) {
    let backup = unpacked("format-2-cluster");
    for id in 1..=3 {
        let log = format!("cluster/node-{id}/data/__cluster_metadata-0");
        std::fs::rename(folder.join(&log), backup.join(&format!("newer-{id}"))).expect("the log exists");
        std::fs::rename(backup.join(&log), folder.join(&log)).expect("it is in the archive");
    }
    // The invalid override ends the command even if it deletes the node.
    let shrink =
        format!("cluster start -n 3 --override node.id=x --dir {}", folder.join("cluster").display());
    let meta = folder.join("cluster/node-4/data/meta.properties");
    let assert_kept = |why: &str| {
        let error = corelog(&shrink).expect_err("the node cannot be removed");
        assert!(meta.exists(), "node 4 was deleted");
        assert!(error.contains(why), "{error}");
    };
    assert_kept("node 4 is registered");
    std::fs::write(&meta, "version=1\nnode.id=4\ncluster.id=q1Sh-9_ISia_zwGINzRvyQ\n")
        .expect("it is writable");
    assert_kept("node 4 has another cluster id");
}

#[test]
fn format_4_opens_with_its_foreign_key_join_and_the_member_keeps_its_tasks() {
    let mut node = single_node_opens_whole("format-4");
    node.start();
    node.wait_until_it_serves();
    // Only a heartbeat checks the partition counts of the internal topics.
    let request = StreamsGroupHeartbeatRequest {
        group_id: "app".into(),
        member_id: "first".into(),
        member_epoch: 3,
        ..Default::default()
    };
    eventually("the coordinator accepts the heartbeat", || {
        // Another client id would change the member's metadata, and so its epoch.
        let mut connection = Connection::connect(node.address(), "app", Duration::from_secs(30)).ok()?;
        let response = connection.call_highest(&request).ok().filter(|it| it.error_code == 0)?;
        assert_eq!(response.status.iter().flatten().count(), 0, "{response:?}");
        assert_eq!(response.member_epoch, request.member_epoch);
        Some(())
    });
}

#[test]
fn format_4_dynamic_configs_apply_and_the_cruise_control_reporter_continues() {
    let mut node = single_node("format-4");
    node.start();
    node.wait_until_it_serves();
    // The properties file has neither a balancer key nor an allow list.
    node.wait_until("the balancer and the reporter run, and the allow list applies", |node| {
        let Ok((200, text)) = http::call(node.external(), "GET", "/metrics", "") else { return false };
        let scrape = Scrape::parse(&text);
        scrape.sum("corelog_server_balancer_state", &[("state", "balanced")]) > 0.0
            && scrape.sum("corelog_server_service_up", &[("service", "cruise-control")]) > 0.0
            && !scrape.0.iter().any(|series| series.name.starts_with("kafka_"))
    });
}

#[test]
fn format_4_controller_registration_is_decoded_with_its_fast_heartbeats() {
    let folder = unpacked("format-4");
    let snapshot = files(&folder.join("data/__cluster_metadata-0"), ".checkpoint").pop().expect("it has one");
    let dump = corelog(&format!("dump-log --cluster-metadata-decoder --files {}", snapshot.display()));
    let dump = dump.expect("the snapshot is valid");
    let registration = dump.lines().find(|line| line.contains("REGISTER_CONTROLLER_RECORD"));
    assert!(registration.is_some_and(|line| line.contains("corelog.fast.heartbeats")), "{dump}");
}

#[test]
fn format_4_scrub_resumes_within_its_segment_and_a_finished_pass_is_repeated() {
    const BATCH_SIZE_ROUGHLY: u64 = 100_000;
    const FOUND: &str = "found corrupt batches";
    let mut node = single_node("format-4");
    // The pass stopped before offset 11. One that starts again finds offset 3 first.
    let segment = &files(&node.data().join("half-scrubbed-0"), ".log")[0];
    let segment = std::fs::File::options().write(true).open(segment).expect("it is writable");
    for offset in [3, 12] {
        let middle = offset * BATCH_SIZE_ROUGHLY + BATCH_SIZE_ROUGHLY / 2;
        segment.write_all_at(b"?", middle).expect("it is writable");
    }
    let checkpoint = node.data().join("scrubbed-0/scrub-checkpoint");
    let read_checkpoint = || std::fs::read(&checkpoint).expect("it is in the archive");
    let archived = read_checkpoint();

    node.start();
    node.wait_until("both logs are scrubbed", |node| {
        node.times_logged(FOUND) > 0 && read_checkpoint() != archived
    });
    assert!(node.stop().success());
    let log = node.log();
    let first = log.lines().find(|line| line.contains(FOUND)).expect("it was logged");
    assert!(first.contains(" from=12 "), "{first}");
    assert!(lacks(&log, "failed to read scrub-checkpoint"), "{log}");
}

#[test]
fn format_4_cluster_folder_continues_its_decommission_and_restores_its_drains() {
    let folder = unpacked("format-4-cluster");
    let cluster = LocalCluster::start(&folder, 4);
    let configs = cluster.configs();
    for key in ["corelog.moves.move/", "throttled.rate=1000", "throttled.replicas", "corelog.drained.2/"] {
        assert!(configs.contains(key), "{key} is not in {configs}");
    }

    // Only the record distinguishes a removed broker from one that never existed.
    let decommission = |id| {
        cluster
            .tool(&format!("cluster decommission --broker {id} --no-wait --disk-limit 100 --timeout 120000"))
    };
    decommission(6).expect_err("broker 6 is unknown");
    decommission(4).expect("the decommission continues");
    decommission(5).expect("broker 5 is recorded as removed");
    for topic in ["moving.v1", "waiting"] {
        cluster.wait_for_replicas(topic, &[&[1]]);
    }
    cluster.wait_until_no_config_has(&["throttled", "corelog.moves.move/", "corelog.moves.rate/"]);
    cluster.tool("cluster decommission --broker 4 --cancel").expect("broker 4 is kept");
    cluster.wait_until_no_config_has(&[
        "cordoned.log.dirs",
        "corelog.moves.cordon/4",
        "corelog.moves.leaving/",
    ]);

    drains_are_restored_with_and_without_the_file(&cluster, &folder);
    check_script("format-4-cluster", &folder, &[("BOOT", cluster.address.to_string())]);
    cluster.stop();
}

fn drains_are_restored_with_and_without_the_file(cluster: &LocalCluster, folder: &Folder) {
    let restore = |id, file: &str| {
        cluster.tool(&format!("cluster restore --broker {id} --file {}", folder.join(file).display()))
    };
    let error = restore(2, "drained-3.json").expect_err("the file names its broker");
    assert!(error.contains("the drain of another broker"), "{error}");
    restore(3, "drained-3.json").expect("the drain file is accepted");
    assert!(!folder.join("drained-3.json").exists());
    cluster.wait_for_replicas("orders.v1", &[&[1, 3, 2], &[3, 1, 2], &[3, 1, 2]]);
    std::fs::remove_file(folder.join("drained-2.json")).expect("it is in the archive");
    restore(2, "drained-2.json").expect("the record is enough");
    cluster.wait_for_replicas("orders.v1", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
    cluster.wait_until_no_config_has(&["corelog.drained."]);
}

#[test]
fn format_5_cluster_folder_keeps_its_lost_range_and_cancels_its_owned_decommission() {
    let folder = unpacked("format-5-cluster");
    let cluster = LocalCluster::start(&folder, 4);
    // Only the `.lost.deleted` file distinguishes this range from an offset gap.
    let admin = SocketAddr::new(cluster.address.ip(), cluster.address.port() + 2);
    wait_until("the hole is known", || Scrape::of(admin).sum("corelog_log_log_damagedranges", &[]) > 0.0);

    let configs = cluster.configs();
    for key in ["corelog.moves.owner/4/script", "corelog.moves.driver/0-decommission-", "corelog.moves.move/"]
    {
        assert!(configs.contains(key), "{key} is not in {configs}");
    }
    cluster.tool("cluster decommission --broker 4 --cancel").expect("broker 4 is kept");
    cluster.wait_until_no_config_has(&["corelog.moves.", "throttled"]);
    check_script("format-5-cluster", &folder, &[("BOOT", cluster.address.to_string())]);
    cluster.stop();
}

#[test]
fn format_6_cluster_folder_finishes_its_recovery_refills_its_lost_segment_and_reads_its_plan() {
    let folder = unpacked("format-6-cluster");
    let file = |id: u32, name: &str| folder.join(&format!("cluster/node-{id}/data/{name}"));
    // Even with the id of this boot, the torn batch is truncated.
    let read = |path: &Path| std::fs::read_to_string(path).expect("it exists");
    let boot_id = read(Path::new("/proc/sys/kernel/random/boot_id"));
    let lock = read(&file(1, ".lock"));
    std::fs::write(file(1, ".lock"), boot_id.trim().to_owned() + &lock[boot_id.trim().len()..]).unwrap();
    assert_eq!(files(&file(2, "oldest-0"), ".lost.deleted").len(), 1);
    // This archive has the default retention, which would delete its segments 30 s after the start.
    for id in 1..=3 {
        let path = folder.join(&format!("cluster/node-{id}/server.properties"));
        std::fs::write(&path, read(&path) + "\nlog.retention.ms=-1\n").unwrap();
    }

    let cluster = LocalCluster::start(&folder, 3);
    let segments = |id| {
        let paths = files(&file(id, "oldest-0"), ".log");
        Vec::from_iter(paths.iter().map(|path| std::fs::read(path).unwrap_or_default()))
    };
    wait_until("the empty segment is refilled", || segments(2) == segments(3));
    assert!(segments(2).len() == 3 && !segments(2)[0].is_empty());
    check_script("format-6-cluster", &folder, &[("BOOT", cluster.address.to_string())]);
    // The plan names the log dirs where the archive was made.
    let error = cluster.tool(&format!("cluster balance --plan {}", folder.join("plan.json").display()));
    assert!(error.as_ref().is_err_and(|text| text.contains("/tmp/format/cluster/node-1/data")), "{error:?}");
    cluster.stop();
}

/// `corelog cluster start` on an archived folder, with ports for up to four nodes.
struct LocalCluster {
    process: Process,
    address: SocketAddr,
}

impl LocalCluster {
    fn start(folder: &Folder, count: u32) -> Self {
        // An added node's ports follow from those of the first.
        let first = it::ports::consecutive_ports::<33>();
        let ports = [0, 10, 20, 30].map(|node| [0, 2, 1].map(|offset| first + node + offset));
        for id in 1..=count {
            let file = folder.join(&format!("cluster/node-{id}/server.properties"));
            let text = std::fs::read_to_string(&file).expect("it is in the archive");
            std::fs::write(file, relocated(&text, folder, &ports)).expect("the folder is writable");
        }
        let mut command = Command::new(binary());
        command.args(["cluster", "start", "--dir"]).arg(folder.join("cluster")).stdout(Stdio::piped());
        let mut process = Process::start(&mut command);
        let line = BufReader::new(process.stdout.as_mut().expect("it is piped")).lines().next();
        assert_eq!(line.and_then(Result::ok), Some(format!("A cluster of {count} nodes is ready.")));
        Self { process, address: ([127, 0, 0, 1], first).into() }
    }

    fn tool(&self, words: &str) -> Result<String, String> {
        corelog(&format!("{words} --bootstrap-server {}", self.address))
    }

    /// The dynamic configs of the topics, the brokers and the cluster.
    fn configs(&self) -> String {
        let describe = |entities| self.tool(&format!("configs --describe --entity-type {entities}")).ok();
        eventually("the configs are described", || {
            ["topics", "brokers", "brokers --entity-default"].into_iter().map(describe).collect()
        })
    }

    fn wait_until_no_config_has(&self, texts: &[&str]) {
        wait_until(&format!("no config has {texts:?}"), || {
            let configs = self.configs();
            !texts.iter().any(|text| configs.contains(text))
        });
    }

    fn wait_for_replicas(&self, topic: &str, replicas: &[&[i32]]) {
        wait_until(&format!("{topic} has the replicas {replicas:?}"), || {
            partitions(self.address, topic).is_some_and(|all| all.iter().map(|it| &it.replicas).eq(replicas))
        });
    }

    fn stop(mut self) {
        assert!(it::process::signal(self.process.id(), "TERM"));
        self.process.wait().expect("it is a child process");
    }
}

fn single_node(name: &str) -> Node {
    Node::existing(unpacked(name), |folder, ports| {
        let text = std::fs::read_to_string(folder.join("original.properties")).expect("it is in the archive");
        relocated(&text, folder, &[ports])
    })
}

fn single_node_opens_whole(name: &str) -> Node {
    let mut node = single_node(name);
    // The second start opens the data as this release left it.
    for _ in 0..2 {
        node.start();
        node.wait_until_it_serves();
        let words = [("BOOT", node.address().to_string()), ("SECURED", node.external().to_string())];
        check_script(name, node.folder(), &words);
        assert!(node.stop().success());
    }
    node
}

fn data(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data/formats").join(name)
}

fn unpacked(name: &str) -> Folder {
    let folder = Folder::new(name);
    unpack(&data(&format!("{name}.tar.zst")), &folder, &[]);
    folder
}

/// Rewrites an archived properties file with this test's folder and each node's client, admin and controller
/// ports.
fn relocated(text: &str, folder: &Folder, ports: &[[u16; 3]]) -> String {
    let mut text = text.replace("/tmp/format", &folder.path().display().to_string());
    for (first, [client, admin, controller]) in (19_092..).step_by(10).zip(ports) {
        for (old, new) in (first..).zip([client, controller, admin]) {
            text = text.replace(&format!(":{old}"), &format!(":{new}"));
        }
    }
    text
}

fn files(dir: &Path, suffix: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).expect("the replica exists").flatten().map(|entry| entry.path());
    let mut files: Vec<PathBuf> = entries.filter(|path| path.to_string_lossy().ends_with(suffix)).collect();
    files.sort();
    files
}

fn check_script(name: &str, folder: &Folder, words: &[Word]) {
    let binary = binary().display().to_string();
    let plain = |line: &str| Some(line.to_owned());
    let runner = Runner { program: &["timeout", "60", &binary], folder, words, plain };
    script::check(&data(&format!("{name}.txt")), &runner);
}
