//! Changing the log dirs loses no records. A setting that would miss the metadata log or a partition's data
//! fails startup and changes nothing. Changes that Kafka allows work.

use client::Connection;
use it::binary;
use it::folder::Folder;
use it::node::Node;
use it::probe;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

const PARTITIONS: i32 = 6;

/// A node with two log dirs, `a` and `b`, and one record in each partition of `t`.
struct Dirs {
    folder: Folder,
    node: Node,
}

impl Dirs {
    fn new() -> Dirs {
        let folder = Folder::new("log-dirs");
        let both = format!("{0}/a,{0}/b", folder.path().display());
        let mut node = Node::format_standalone("log-dirs", &[("log.dirs", &both)]);
        node.start();
        node.wait_until_it_serves();
        connect(&node).create_topic("t", PARTITIONS, 1, &[]).expect("the topic is created");
        let mut dirs = Dirs { folder, node };
        dirs.node.wait_for_leaders("t", PARTITIONS);
        for partition in 0..PARTITIONS {
            dirs.produce(partition);
        }
        assert!(dirs.node.stop().success());
        dirs
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Sets `log.dirs` and optionally `metadata.log.dir`.
    fn set(&self, log_dirs: &[&str], metadata: Option<&str>) {
        let text = std::fs::read_to_string(self.node.properties()).expect("it is there");
        let is_kept = |line: &&str| !line.starts_with("log.dirs=") && !line.starts_with("metadata.log.dir=");
        let mut lines: Vec<String> = text.lines().filter(is_kept).map(str::to_owned).collect();
        let log_dirs: Vec<String> = log_dirs.iter().map(|dir| self.path(dir).display().to_string()).collect();
        lines.push(format!("log.dirs={}", log_dirs.join(",")));
        lines.extend(metadata.map(|dir| format!("metadata.log.dir={}", self.path(dir).display())));
        std::fs::write(self.node.properties(), lines.join("\n") + "\n").expect("it can be written");
    }

    fn format(&self) {
        let done = Command::new(binary())
            .args([
                "storage",
                "format",
                "--standalone",
                "--ignore-formatted",
                "-t",
                "MkU3OEVBNTcwNTJENDM2Qk",
                "-c",
            ])
            .arg(self.node.properties())
            .output()
            .expect("the binary runs");
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    }

    /// Asserts that startup fails with this message and changes no file.
    fn assert_start_fails(&mut self, words: &str) {
        let before = self.files();
        std::fs::write(self.node.log_file(), "").expect("it can be written");
        self.node.start();
        assert_eq!(self.node.wait().code(), Some(1));
        let log = self.node.log();
        assert!(log.contains(words), "{words}: {log}");
        assert_eq!(self.files(), before, "{words}");
    }

    fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = BTreeMap::new();
        let mut folders = vec![self.folder.path().to_owned()];
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).expect("it is there").flatten() {
                match std::fs::read(entry.path()) {
                    Ok(bytes) if entry.file_name() != ".lock" => drop(files.insert(entry.path(), bytes)),
                    Ok(_) => {}
                    Err(_) => folders.push(entry.path()),
                }
            }
        }
        files
    }

    /// Starts the node, reads the log end offsets of `t`, and stops it.
    fn ends(&mut self) -> Vec<i64> {
        self.node.start();
        self.node.wait_for_leaders("t", PARTITIONS);
        let end = |partition| {
            probe::end_offset_of(self.node.address(), "t", partition).expect("the broker is the leader")
        };
        let ends = (0..PARTITIONS).map(end).collect();
        assert!(self.node.stop().success());
        ends
    }

    fn produce(&self, partition: i32) {
        let mut batch = BatchBuilder::new(Offset(0));
        batch.append(Timestamp(1_700_000_000_000), None, Some(b"v"), []);
        connect(&self.node)
            .produce("t", partition, &batch.finish(), &Default::default())
            .expect("the produce succeeds");
    }

    fn is_stored_in(&self, dir: &str, partition: i32) -> bool {
        self.path(dir).join(format!("t-{partition}")).is_dir()
    }
}

fn connect(node: &Node) -> Connection {
    Connection::connect(node.address(), "log-dirs", Duration::from_secs(20)).expect("the node serves")
}

fn rename(from: &Path, to: &Path) {
    std::fs::rename(from, to).expect("it can be renamed");
}

const WHOLE: [i64; PARTITIONS as usize] = [1; PARTITIONS as usize];

#[test]
fn startup_fails_if_log_dirs_miss_the_metadata_log() {
    let mut dirs = Dirs::new();
    let set =
        |dir: &Path| format!("This is the metadata log of the node: set metadata.log.dir={}", dir.display());
    let elsewhere = set(&dirs.path("a"));
    let missing = "is new and knows no topic, but the log directories hold partitions, ";

    dirs.set(&["b", "a"], None);
    dirs.assert_start_fails(&elsewhere);
    // A new disk is listed first, so formatting creates a second metadata log there.
    dirs.set(&["new", "a", "b"], None);
    dirs.format();
    dirs.assert_start_fails(&format!("{elsewhere}, and remove {}", dirs.path("new").display()));
    dirs.set(&["new", "a", "b"], Some("a"));
    dirs.assert_start_fails("It holds no more than formatting writes: remove it");
    // The metadata log dir changes, with and without the old dir in `log.dirs`.
    dirs.set(&["a", "b"], Some("new"));
    dirs.assert_start_fails(&elsewhere);
    dirs.set(&["b"], Some("new"));
    dirs.assert_start_fails(missing);
    dirs.set(&["b"], None);
    dirs.assert_start_fails(missing);
    // The mount points are swapped.
    dirs.set(&["a", "b"], None);
    for [from, to] in [["a", "x"], ["b", "a"], ["x", "b"]] {
        rename(&dirs.path(from), &dirs.path(to));
    }
    let other = set(&dirs.path("b"));
    dirs.assert_start_fails(&other);
    for [from, to] in [["a", "x"], ["b", "a"], ["x", "b"]] {
        rename(&dirs.path(from), &dirs.path(to));
    }
    // The first disk is replaced and formatted. Then only the metadata log is removed.
    rename(&dirs.path("a"), &dirs.path("x"));
    dirs.format();
    dirs.assert_start_fails(missing);
    std::fs::remove_dir_all(dirs.path("a")).expect("it is there");
    rename(&dirs.path("x"), &dirs.path("a"));
    rename(&dirs.path("a/__cluster_metadata-0"), &dirs.path("x"));
    dirs.assert_start_fails(missing);
    rename(&dirs.path("x"), &dirs.path("a/__cluster_metadata-0"));
    // Moving the metadata log by hand fails, because the quorum identifies a voter by its directory id.
    dirs.set(&["a", "b"], Some("m"));
    dirs.format();
    std::fs::remove_dir_all(dirs.path("m/__cluster_metadata-0")).expect("it is there");
    rename(&dirs.path("a/__cluster_metadata-0"), &dirs.path("m/__cluster_metadata-0"));
    dirs.node.start();
    assert_eq!(dirs.node.wait().code(), Some(1));
    assert!(dirs.node.log().contains("it was moved. Move it back"), "{}", dirs.node.log());
    rename(&dirs.path("m/__cluster_metadata-0"), &dirs.path("a/__cluster_metadata-0"));

    dirs.set(&["a", "b"], None);
    assert_eq!(dirs.ends(), WHOLE);
}

#[test]
fn an_unusable_log_dir_is_offline_and_the_other_serves() {
    let mut dirs = Dirs::new();
    let partition = (0..PARTITIONS).find(|it| dirs.is_stored_in("a", *it)).expect("both have partitions");
    rename(&dirs.path("b"), &dirs.path("x"));
    for damage in [
        "touch b",
        "ln -s b b",
        "mkdir -p b/meta.properties",
        "cp -r x b; mkdir b/.lock",
        "cp -r x b; echo version=x > b/meta.properties",
        "cp -r x b; rm b/recovery-point-offset-checkpoint; mkdir b/recovery-point-offset-checkpoint",
    ] {
        let mut shell = Command::new("sh");
        shell.args(["-ec", &format!("rm -rf b; {damage}")]).current_dir(dirs.folder.path());
        assert!(shell.status().expect("it runs").success(), "{damage}");
        std::fs::write(dirs.node.log_file(), "").expect("it can be written");
        dirs.node.start();
        dirs.node.wait_until(damage, |node| probe::end_offset_of(node.address(), "t", partition) == Some(1));
        assert!(dirs.node.times_logged("log dir failed") > 0, "{damage}");
        dirs.node.stop();
    }
}

#[test]
fn log_dirs_can_be_added_removed_or_moved() {
    let mut dirs = Dirs::new();
    dirs.set(&["a", "b", "c"], None);
    dirs.assert_start_fails("No `meta.properties` found in ");
    dirs.format();
    assert_eq!(dirs.ends(), WHOLE);
    dirs.set(&["c", "b", "a"], Some("a"));
    assert_eq!(dirs.ends(), WHOLE);
    for [from, to] in [["b", "x"], ["c", "b"], ["x", "c"]] {
        rename(&dirs.path(from), &dirs.path(to));
    }
    assert_eq!(dirs.ends(), WHOLE);

    // Partitions of the omitted dir restart empty, as in Kafka. The two copies are never merged.
    dirs.set(&["a"], None);
    let expected: Vec<i64> =
        (0..PARTITIONS).map(|partition| i64::from(dirs.is_stored_in("a", partition))).collect();
    assert!(expected.contains(&0) && expected.contains(&1), "{expected:?}");
    assert_eq!(dirs.ends(), expected);
    let printed = dirs.node.log().matches("assigned log dir is not in log.dirs").count();
    assert_eq!(printed, expected.iter().filter(|end| **end == 0).count());
    dirs.set(&["a", "b", "c"], None);
    dirs.assert_start_fails("Duplicate log directories for t-");
    for partition in (0..PARTITIONS).filter(|partition| expected[*partition as usize] == 0) {
        std::fs::remove_dir_all(dirs.path(&format!("a/t-{partition}"))).expect("it is there");
    }
    assert_eq!(dirs.ends(), WHOLE);
}

#[test]
fn a_combined_node_can_run_as_a_controller_and_keeps_its_partitions() {
    let mut dirs = Dirs::new();
    let combined = std::fs::read_to_string(dirs.node.properties()).expect("it is there");
    let is_kept = |line: &&str| !line.starts_with("advertised.listeners=");
    let kept = combined.lines().filter(is_kept).collect::<Vec<_>>().join("\n");
    let listener = dirs.node.controller();
    let controller = format!("{kept}\nprocess.roles=controller\nlisteners=CONTROLLER://{listener}\n");
    std::fs::write(dirs.node.properties(), controller).expect("it can be written");
    let partition_files = |dirs: &Dirs| {
        let mut files = dirs.files();
        files.retain(|path, _| path.iter().any(|name| name.as_encoded_bytes().starts_with(b"t-")));
        files
    };
    let before = partition_files(&dirs);
    assert!(!before.is_empty());
    dirs.node.start();
    dirs.node.wait_until("it is ready again", |node| node.times_logged("msg=ready") == 2);
    assert!(dirs.node.stop().success());
    assert_eq!(partition_files(&dirs), before);

    std::fs::write(dirs.node.properties(), combined).expect("it can be written");
    assert_eq!(dirs.ends(), WHOLE);
}

#[test]
fn stray_partitions_with_a_known_topic_id_are_restored() {
    let mut dirs = Dirs::new();
    let stray = |partition: i32| format!("t-{partition}.{partition:032x}-stray");
    for partition in 0..PARTITIONS {
        let dir = dirs.path(if dirs.is_stored_in("a", partition) { "a" } else { "b" });
        rename(&dir.join(format!("t-{partition}")), &dir.join(stray(partition)));
        if partition == 0 {
            // Another topic took the name meanwhile.
            std::fs::create_dir(dir.join("t-0")).expect("writable");
            let text = "version: 0\ntopic_id: f7P468NkQLqYTyf90EZUtg";
            std::fs::write(dir.join("t-0/partition.metadata"), text).expect("writable");
        }
    }
    assert_eq!(dirs.ends(), WHOLE);
    assert_eq!(dirs.node.log().matches("restored a stray partition directory").count(), 6);
    assert_eq!(dirs.ends(), WHOLE);
}

#[test]
fn topic_recreated_without_a_log_dir_keeps_its_new_records() {
    let mut dirs = Dirs::new();
    let in_b: Vec<i32> = (0..PARTITIONS).filter(|partition| dirs.is_stored_in("b", *partition)).collect();
    dirs.set(&["a"], None);
    dirs.node.start();
    dirs.node.wait_for_leaders("t", PARTITIONS);
    connect(&dirs.node).delete_topic("t").expect("it is there");
    connect(&dirs.node).create_topic("t", PARTITIONS, 1, &[]).expect("the name is free");
    dirs.node.wait_for_leaders("t", PARTITIONS);
    for partition in 0..PARTITIONS {
        dirs.produce(partition);
        dirs.produce(partition);
    }
    assert!(dirs.node.stop().success());
    dirs.set(&["a", "b"], None);
    assert_eq!(dirs.ends(), [2; PARTITIONS as usize]);
    assert!(!in_b.is_empty() && in_b.iter().all(|partition| !dirs.is_stored_in("b", *partition)));
}

#[test]
fn corrupt_log_in_metadata_log_dir_fails_startup() {
    let folder = Folder::new("metadata-dir");
    let mut node = Node::up("metadata-dir", &[("metadata.log.dir", &folder.join("m").display().to_string())]);
    for topic in ["first", "second", "third"] {
        connect(&node).create_topic(topic, 1, 1, &[]).expect("the topic is created");
    }
    node.kill();
    let log = folder.join("m/__cluster_metadata-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&log).expect("it is there");
    let at = bytes.windows(6).position(|word| word == b"second").expect("it was written");
    bytes[at] ^= 1;
    std::fs::write(&log, &bytes).expect("it can be written");
    node.start();
    assert_eq!(node.wait().code(), Some(1));
    assert!(node.log().contains("the metadata log is corrupt: offsets "), "{}", node.log());
    assert_eq!(std::fs::read(&log).expect("it is there"), bytes);
}

#[test]
fn topics_undelete_restores_a_deleted_topic() {
    let mut dirs = Dirs::new();
    dirs.node.start();
    dirs.node.wait_for_leaders("t", PARTITIONS);
    connect(&dirs.node).delete_topic("t").expect("it is there");
    let undelete = || {
        let mut tool = Command::new(binary());
        tool.args([
            "topics",
            "undelete",
            "--topic",
            "t",
            "--bootstrap-server",
            &dirs.node.address().to_string(),
        ]);
        let done = tool.output().expect("the binary runs");
        (done.status.code(), String::from_utf8_lossy(&done.stdout).into_owned())
    };
    let rows: Vec<_> =
        (0..PARTITIONS).map(|index| format!("\tt-{index}\tLogStartOffset: 0\tHighWatermark: 1\n")).collect();
    assert_eq!(undelete(), (Some(0), format!("Undeleted topic t.\n{}", rows.concat())));
    assert_eq!(
        undelete(),
        (Some(1), "Error while executing topic command : Topic 't' already exists.\n".to_owned())
    );
    assert!(dirs.node.stop().success());
    assert_eq!(dirs.ends(), [1; PARTITIONS as usize]);
}
