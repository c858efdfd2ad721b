//! Accidents to data directories that need a real file system or a real quorum.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use it::balancing::Tool;
use it::cluster::{BOTH, BROKER, CONTROLLER, Cluster, connect, corelog, eventually, wait_until};
use it::folder::Folder;
use it::mount::small_disk;
use it::node::{CLUSTER_ID, Node};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

use crate::SHORT_SESSIONS;

fn try_produce(node: &Node, topic: &str, timestamp: i64) -> Option<Offset> {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(timestamp), None, Some(b"v"), []);
    let produced = connect(node.address())?.produce(topic, 0, &batch.finish(), &Default::default());
    produced.ok().map(|produced| produced.base_offset)
}

pub fn produce(node: &Node, topic: &str) -> Offset {
    eventually("a record is acknowledged", || try_produce(node, topic, 1_700_000_000_000))
}

/// The `.log` files of a partition, oldest first.
pub fn segments(dir: &Path) -> Vec<PathBuf> {
    let mut paths =
        Vec::from_iter(fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()));
    paths.retain(|path| path.extension().is_some_and(|it| it == "log"));
    paths.sort();
    paths
}

pub fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-aT").arg(from).arg(to).status().expect("cp is installed").success());
}

/// Starts a node to which file permissions apply, even if the test runs as root.
pub fn start(node: &mut Node) {
    if fs::metadata("/proc/self").expect("Linux has it").uid() != 0 {
        return node.start();
    }
    let mut command = Command::new("setpriv");
    command.args(["--bounding-set=-dac_override,-dac_read_search", "--inh-caps=-all"]);
    command.arg(it::binary()).arg("start").arg(node.properties());
    node.start_program(command, |_| {});
}

/// Moves `t-0` of a stopped node elsewhere, and leaves a link.
fn move_behind_a_link(node: &Node) -> PathBuf {
    let link = node.data().join("t-0");
    let target = node.folder().join("other-disk");
    fs::rename(&link, &target).expect("a writable folder");
    std::os::unix::fs::symlink(&target, link).expect("a writable folder");
    target
}

fn with_two_topics(word: &str) -> Node {
    let node = Node::up(word, &[("log.segment.delete.delay.ms", "100"), ("log.retention.ms", "-1")]);
    for topic in ["t", "other"] {
        node.tool(&format!("topics --create --topic {topic}"));
        produce(&node, topic);
    }
    node
}

#[test]
fn a_partition_behind_a_dead_link_is_reported_and_returns_with_its_target() {
    let mut node = with_two_topics("dead-link");
    node.stop();
    let target = move_behind_a_link(&node);
    let unmounted = node.folder().join("unmounted");
    fs::rename(&target, &unmounted).expect("a writable folder");
    node.start();
    produce(&node, "other");
    let status = corelog(&format!("cluster status --bootstrap-server {}", node.address()));
    let status = status.expect_err("it is not healthy");
    assert!(status.contains("t-0 is offline: its directory is a file, or a symbolic link"), "{status}");
    fs::rename(unmounted, target).expect("a writable folder");
    assert!(produce(&node, "t") > Offset(0));
}

#[test]
fn a_partition_that_is_not_writable_at_startup_is_reported_and_returns_without_a_restart() {
    let mut node = Node::up("read-only", &[("log.retention.ms", "-1"), ("log.roll.ms", "1000")]);
    // Each topic is named after the file that becomes read-only. The broker opens the first five for writing.
    let topics =
        ["dir", "log", "index", "timeindex", "old", "snapshot", "leader-epoch-checkpoint", "metadata"];
    let (in_place, replaced) = topics.split_at(5);
    let roll = |node: &Node, topic, count: i64| {
        eventually("a record is acknowledged", || {
            try_produce(node, topic, 1_700_000_000_000 + count * 10_000)
        })
    };
    for topic in topics {
        node.tool(&format!("topics --create --topic {topic}"));
        (0..2).for_each(|count| _ = roll(&node, topic, count));
    }
    node.stop();
    let paths = topics.map(|topic| {
        let dir = node.data().join(format!("{topic}-0"));
        let mut files =
            Vec::from_iter(fs::read_dir(&dir).expect("it is there").flatten().map(|it| it.path()));
        files.retain(|path| path.to_string_lossy().ends_with(topic));
        match topic {
            "dir" => dir,
            "old" => segments(&dir).remove(0),
            _ => files.into_iter().max().expect("the partition has such a file"),
        }
    });
    let chmod = |path, mode| fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("it is ours");
    paths.iter().for_each(|path| chmod(path, 0o555));
    start(&mut node);
    for topic in replaced {
        assert!([2, 3].iter().all(|count| roll(&node, topic, *count) >= Offset(*count)));
    }
    node.wait_until("each is reported", |it| it.times_logged("is offline; retrying") == in_place.len());
    paths[..in_place.len()].iter().for_each(|path| chmod(path, 0o755));
    for topic in in_place {
        assert!(roll(&node, topic, 2) >= Offset(2));
    }
    assert!(node.stop().success());
    assert_eq!(node.times_logged("Permission denied"), in_place.len(), "{}", node.log());
}

#[test]
fn topic_deletion_removes_the_log_behind_a_link_and_nothing_else() {
    let mut node = with_two_topics("live-link");
    node.stop();
    let target = move_behind_a_link(&node);
    fs::write(target.join("2024.csv"), "kept").expect("a writable folder");
    node.start();
    produce(&node, "t");
    node.tool("topics --delete --topic t");
    wait_until("one file is left", || fs::read_dir(&target).expect("it stays").count() == 1);
    assert!(target.join("2024.csv").exists());
}

#[test]
fn a_deleted_link_spares_a_log_that_another_log_dir_links_to() {
    let folder = Folder::new("linked-twice-dirs");
    let mut dirs = ["one", "two"].map(|name| folder.join(name));
    let both = format!("{},{}", dirs[0].display(), dirs[1].display());
    let settings = [("log.dirs", &*both), ("log.segment.delete.delay.ms", "100"), ("log.retention.ms", "-1")];
    let mut node = Node::up("linked-twice", &settings);
    node.tool("topics --create --topic t");
    produce(&node, "t");
    node.stop();
    dirs.sort_by_key(|dir| !dir.join("t-0").exists());
    let live = dirs[0].join("t-0");
    let target = folder.join("other-disk");
    let deleted = dirs[1].join(format!("t-0.{:032x}-delete", 7));
    fs::rename(&live, &target).expect("a writable folder");
    for link in [&live, &deleted] {
        std::os::unix::fs::symlink(&target, link).expect("a writable folder");
    }
    node.start();
    wait_until("the deleted link is removed", || !deleted.is_symlink());
    assert_eq!(segments(&target).len(), 1);
    assert!(produce(&node, "t") > Offset(0));
    node.kill();
}

#[test]
fn retention_frees_inodes_when_the_active_segment_expires_too() {
    let settings = [
        ("log.retention.check.interval.ms", "200"),
        ("log.initial.task.delay.ms", "0"),
        ("log.segment.delete.delay.ms", "100"),
    ];
    let mut node = Node::format("inodes", &settings);
    let Some(disk) = small_disk(&node.data(), 64) else { return };
    disk.limit_inodes(80);
    node.start();
    node.wait_until_it_serves();
    node.tool("topics --create --topic t --config segment.ms=1 --config retention.ms=-1");
    let mut timestamp = 1_700_000_000_000;
    wait_until("the inodes run out", || {
        timestamp += 10;
        try_produce(&node, "t", timestamp).is_none() && node.times_logged("log dir is full") > 0
    });
    node.tool("configs --alter --topic t --add-config retention.ms=1000");
    wait_until("the segments are deleted", || segments(&node.data().join("t-0")).len() == 1);
    assert!(produce(&node, "t") > Offset(5));
    node.kill();
}

#[test]
fn replicas_with_a_new_meta_properties_and_all_records_elect_a_leader() {
    let mut cluster = Cluster::up("new-ids", &[BOTH, BROKER], &[("log.retention.ms", "-1")]);
    cluster[1].tool("topics --create --topic t --replica-assignment 1:2");
    let first = produce(&cluster[1], "t");
    for id in [2, 1] {
        cluster[id].stop();
        fs::remove_file(cluster[id].data().join("meta.properties")).expect("it is there");
        corelog(&format!("storage format -t {CLUSTER_ID} -c {}", cluster[id].properties().display()))
            .expect("it formats");
    }
    cluster.start([1, 2]);
    let leader = cluster.wait_for("t", "both are in sync", |it| it.isr.len() == 2)[0].leader;
    assert!(produce(&cluster[leader], "t") > first);
}

/// With one restart after the copy, the restored controller leads in the epoch of the broker's last records.
/// With two, it leads in an earlier one.
#[test]
fn a_broker_exits_when_the_only_controller_is_restored_from_a_copy() {
    for restarts_count in [1, 2] {
        let settings =
            [("controller.quorum.fetch.timeout.ms", "600"), ("metadata.max.idle.interval.ms", "0")];
        let mut cluster = Cluster::up("restored", &[CONTROLLER, BROKER], &settings);
        let backup = cluster[1].folder().join("backup");
        for restart in 0..restarts_count {
            cluster[1].stop();
            if restart == 0 {
                copy(&cluster[1].data(), &backup);
            }
            cluster.start([1]);
            cluster.create(&format!("new-{restart}"), 10, 1);
        }
        cluster[1].stop();
        fs::remove_dir_all(cluster[1].data()).expect("a writable folder");
        fs::rename(backup, cluster[1].data()).expect("a writable folder");
        cluster.start([1]);
        wait_until("the broker finds the conflict", || {
            cluster[2].times_logged("conflicts with the quorum's") > 0
        });
        assert!(!cluster[2].wait().success());
    }
}

#[test]
fn a_broker_with_a_copied_directory_id_logs_the_cause_at_its_first_rejection() {
    let mut cluster = Cluster::up("cloned", &[BOTH, BROKER], &SHORT_SESSIONS);
    cluster[2].stop();
    let text = fs::read_to_string(cluster[1].data().join("meta.properties")).expect("it is there");
    fs::write(cluster[2].data().join("meta.properties"), text.replace("node.id=1", "node.id=2"))
        .expect("a writable folder");
    cluster[2].start();
    cluster[2]
        .wait_until("it names the cause", |node| node.times_logged("directory.id in meta.properties") > 0);
}

/// Broker 1 has lost a segment of each topic. Broker 3 has it and is gone for good, and broker 2 is new.
#[test]
fn readers_wait_for_a_dead_broker_until_the_partition_is_reassigned_to_its_in_sync_replicas() {
    const OFFSETS: &str = "__consumer_offsets";
    let settings = [
        ("log.retention.ms", "-1"),
        ("log.cleaner.enable", "false"),
        ("corelog.shards", "1"),
        ("offsets.topic.num.partitions", "1"),
    ];
    let mut cluster = Cluster::up("way-out", &[BOTH, BROKER, BROKER], &settings);
    let create = |topic: &str, replicas: &str, configs: &str| {
        let args = format!(
            "--create --topic {topic} --replica-assignment {replicas} --config segment.ms=1 {configs}"
        );
        cluster.tool("topics", &args).expect("it is created");
    };
    create("t", "1:2:3", "");
    create("moved", "1:3", "");
    create(OFFSETS, "1:3", "--config cleanup.policy=compact");
    cluster[2].stop();
    let commit = |cluster: &Cluster, offset: i64| {
        let args = format!("--group g --topic t:0 --reset-offsets --to-offset {offset} --execute");
        eventually("the offset is committed", || cluster.tool("consumer-groups", &args).ok());
    };
    for number in 0..4 {
        for topic in ["t", "moved"] {
            eventually("it is acknowledged", || {
                try_produce(&cluster[1], topic, 1_700_000_000_000 + 10 * number)
            });
        }
        commit(&cluster, number);
    }
    cluster[3].stop();
    cluster[1].stop();
    for topic in ["t", "moved", OFFSETS] {
        fs::remove_file(&segments(&cluster[1].data().join(format!("{topic}-0")))[1]).expect("it is there");
    }
    cluster.start([1, 2]);

    // The follower waits at the hole, and so do the replacements of broker 3.
    let waits = |topic: &str| {
        let named =
            |line: &str| line.contains("readers wait for these brokers") && line.contains("brokers=3");
        let log = fs::read_to_string(cluster[1].log_file()).unwrap_or_default();
        log.lines().any(|line| named(line) && line.contains(&format!("partition={topic}-0")))
    };
    wait_until("the log names broker 3", || ["t", "moved", OFFSETS].into_iter().all(waits));
    let status = cluster.tool("cluster status", "").expect_err("it is not healthy");
    assert!(status.contains("may wait for broker 3") && status.contains("first reassign"), "{status}");
    let reassign = |topics: &[&str], replicas: &str| {
        let rows =
            topics.iter().map(|it| format!(r#"{{"topic":"{it}","partition":0,"replicas":{replicas}}}"#));
        let plan = format!(r#"{{"version":1,"partitions":[{}]}}"#, Vec::from_iter(rows).join(","));
        let file = cluster[1].folder().file("plan.json", &plan);
        let args = format!("--execute --additional --reassignment-json-file {}", file.display());
        cluster.tool("reassign-partitions", &args).expect("the plan is accepted");
    };
    let decommission = Tool::start(&cluster, "decommission --broker 3");
    decommission.wait_for("The move of moved-0 is stalled: its hole waits for broker 3. Start it, or first");
    decommission.wait_for("The move of __consumer_offsets-0 is stalled: its hole waits for broker 3");
    let fetch = |topic| connect(cluster[1].address())?.fetch(topic, 0, Offset(1), &Default::default()).ok();
    for topic in ["t", "moved"] {
        assert!(fetch(topic).is_none());
        cluster.wait_for(topic, "broker 2 waits", |now| now.isr == [1] && now.replicas.contains(&2));
    }

    for replicas in [&[1][..], &[1, 2]] {
        reassign(&["t", "moved", OFFSETS], &format!("{replicas:?}"));
        for topic in ["t", "moved", OFFSETS] {
            cluster
                .wait_for(topic, "it is reassigned", |now| now.replicas == replicas && now.isr == replicas);
        }
    }
    for topic in ["t", "moved"] {
        assert_eq!(eventually("the hole is passed", || fetch(topic)).records[0].offset, Offset(2));
    }
    let group =
        eventually("the group is loaded", || cluster.tool("consumer-groups", "--describe --group g").ok());
    assert!(Vec::from_iter(group.split_whitespace()).join(" ").contains("g t 0 3 4 1"), "{group}");
    decommission.finish(0);
}
