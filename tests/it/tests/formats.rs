//! Stored data of every released format must open without loss. `data/formats/README.md` describes each
//! archive.
//!
//! Each script has the output that the release itself gave on its archive, so a test passes only if nothing
//! was lost.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use it::archive::unpack;
use it::binary;
use it::cluster::{corelog, eventually, partitions};
use it::folder::Folder;
use it::node::Node;
use it::process::Process;
use it::script::{self, Runner, Word};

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
    for row in ["Publish p50, ms 6.37 6.37", "End-to-end p99, ms 9.97 9.97", "Acknowledged 40 40"] {
        assert!(table.contains(row), "{row} is not in {table}");
    }
}

#[test]
fn format_2_cluster_folder_starts_repairs_its_hole_and_restores_from_its_drain_file() {
    let folder = unpacked("format-2-cluster");
    // An added node's ports follow from those of the first.
    let first = it::ports::consecutive_ports::<33>();
    let ports = [0, 10, 20].map(|node| [0, 2, 1].map(|offset| first + node + offset));
    for id in 1..=3 {
        let file = folder.join(&format!("cluster/node-{id}/server.properties"));
        let text = std::fs::read_to_string(&file).expect("it is in the archive");
        std::fs::write(file, relocated(&text, &folder, &ports)).expect("the folder is writable");
    }
    let replica = |id: u32| folder.join(&format!("cluster/node-{id}/data/damaged-0"));
    assert_eq!(files(&replica(3), ".hole.deleted").len(), 1);

    let mut command = Command::new(binary());
    command.args(["cluster", "start", "--dir"]).arg(folder.join("cluster")).stdout(Stdio::piped());
    let mut cluster = Process::start(&mut command);
    let mut lines = BufReader::new(cluster.stdout.take().expect("it is piped")).lines();
    assert_eq!(lines.next().and_then(Result::ok).as_deref(), Some("A cluster of 3 nodes is ready."));

    let address = ([127, 0, 0, 1], ports[0][0]).into();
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
    assert_eq!(added, Ok(format!("Node 4 has joined the cluster at 127.0.0.1:{}.\n", first + 30)));
    assert!(Command::new("kill").arg(cluster.id().to_string()).status().is_ok_and(|it| it.success()));
    cluster.wait().expect("it is a child process");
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

fn single_node_opens_whole(name: &str) -> Node {
    let mut node = Node::existing(unpacked(name), |folder, ports| {
        let text = std::fs::read_to_string(folder.join("original.properties")).expect("it is in the archive");
        relocated(&text, folder, &[ports])
    });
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
