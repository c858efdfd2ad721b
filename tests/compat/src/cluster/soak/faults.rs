//! The faults and admin operations of the soak test. Each leaves all nodes running.

use std::io::Write;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use it::cluster::eventually;
use it::process::Process;

use super::usage::files;
use super::{Soak, TIERED_TOPICS};

type Fault = fn(&mut Soak);

pub(super) const CYCLE: [(&str, Fault); 7] = [
    ("restart", restart),
    ("kill", kill),
    ("pause", pause),
    ("reassignment", reassign),
    ("topic churn", churn),
    ("full disk", fill_disk),
    ("kill of two", kill_two),
];

fn restart(soak: &mut Soak) {
    let id = 2 + soak.rng.below(2) as i32;
    assert!(soak.cluster[id].stop().success(), "node {id} stops cleanly");
    soak.await_progress();
    soak.cluster.start([id]);
}

fn kill(soak: &mut Soak) {
    let id = 2 + soak.rng.below(2) as i32;
    soak.cluster[id].kill();
    soak.await_progress();
    soak.cluster.start([id]);
}

fn kill_two(soak: &mut Soak) {
    (2..=3).for_each(|id| soak.cluster[id].kill());
    soak.cluster.start(2..=3);
}

/// Freezes a node for a random time, which may exceed the broker session timeout.
fn pause(soak: &mut Soak) {
    let node = &soak.cluster[1 + soak.rng.below(3) as i32];
    node.signal("STOP");
    sleep(Duration::from_secs(2 + soak.rng.below(10)));
    node.signal("CONT");
}

pub(super) fn reassign(soak: &mut Soak) {
    let topic = TIERED_TOPICS[soak.rng.below(TIERED_TOPICS.len() as u64) as usize];
    let broker = 1 + soak.rng.below(3) as i32;
    rebuild(soak, topic, broker);
}

/// Removes a broker's six replicas of a topic, adds them back as preferred leaders, and moves them to one log
/// dir.
pub(super) fn rebuild(soak: &mut Soak, topic: &str, broker: i32) {
    let mut brokers = [1, 2, 3];
    brokers.rotate_left(broker as usize - 1);
    let dir = soak.disks[broker as usize - 1][soak.rng.below(2) as usize].at.join("data");
    let log_dirs = format!(r#","log_dirs":["{}","any","any"]"#, dir.display());
    for (replicas, log_dirs) in [(&brokers[1..], ""), (&brokers[..], ""), (&brokers[..], log_dirs.as_str())] {
        assign(soak, topic, 6, replicas, log_dirs);
    }
    eventually("the log dir moves complete", || {
        (0..6).all(|index| dir.join(format!("{topic}-{index}")).exists()).then_some(())
    });
}

/// Gives `count` partitions these replicas. `more` is further JSON for each.
pub(super) fn assign(soak: &Soak, topic: &str, count: i32, replicas: &[i32], more: &str) {
    let entry = |index| format!(r#"{{"topic":"{topic}","partition":{index},"replicas":{replicas:?}{more}}}"#);
    let plan =
        format!(r#"{{"version":1,"partitions":[{}]}}"#, Vec::from_iter((0..count).map(entry)).join(","));
    let file = soak.cluster[1].folder().file("reassignment.json", &plan);
    soak.admin("reassign-partitions", &format!("--execute --reassignment-json-file {}", file.display()));
    soak.cluster.wait_for(topic, "the reassignment completes", |partition| {
        partition.replicas == replicas && partition.isr.len() == replicas.len()
    });
}

/// Creates a tiered topic under a name that was used before, and deletes it once it has remote segments.
pub(super) fn churn(soak: &mut Soak) {
    let configs = "--config remote.storage.enable=true --config local.retention.ms=1000";
    soak.admin("topics", &format!("--create --if-not-exists --topic churn --partitions 12 {configs}"));
    soak.cluster.wait_for("churn", "it has leaders", |partition| partition.leader > 0);
    let node = &soak.cluster[1];
    let mut command = Command::new(it::binary());
    command.args(["console-producer", "--topic", "churn", "--reader-property", "parse.key=true"]);
    command.args(["--request-timeout-ms", "30000"]);
    command.args(["--bootstrap-server", &node.address().to_string(), "--command-config"]);
    let mut producer =
        Process::start(command.arg(node.folder().join("admin.properties")).stdin(Stdio::piped()));
    let mut input = producer.stdin.take().expect("it is piped");
    (0..1000).for_each(|key| writeln!(input, "{key}\t{key:01000}").expect("the producer reads"));
    drop(input);
    assert!(producer.wait().expect("a child process").success());

    let has_files = |root| files(root).iter().any(|file| file.to_string_lossy().contains("/churn-"));
    eventually("a segment is copied", || has_files(soak.store.path()).then_some(()));
    soak.admin("topics", "--delete --if-exists --topic churn");
    let disks = soak.disks.iter().flatten().map(|disk| disk.at.as_path());
    for root in disks.chain([soak.store.path()]) {
        eventually(&format!("the topic is gone from {}", root.display()), || {
            (!has_files(root)).then_some(())
        });
    }
}

/// Clients must make progress while the disk is full.
fn fill_disk(soak: &mut Soak) {
    let path = soak.disks[soak.rng.below(3) as usize][soak.rng.below(2) as usize].at.join("filler");
    let mut filler = std::fs::File::create(&path).expect("the disk has space");
    // Retention keeps freeing space.
    for _ in 0..150 {
        while filler.write_all(&[0; 65_536]).is_ok() {}
        sleep(Duration::from_millis(100));
    }
    soak.await_progress();
    std::fs::remove_file(path).expect("it was created here");
}
