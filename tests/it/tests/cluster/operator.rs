//! The commands of `corelog cluster`.

use crate::SHORT_SESSIONS;
use it::binary;
use it::cluster::{BOTH, BROKER, CONTROLLER, Cluster, Voters, corelog, eventually, partitions};
use it::folder::Folder;
use it::load::Load;
use it::process::Process;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};

pub fn add_controller(cluster: &Cluster, id: i32) {
    let args = format!("--command-config {} add-controller", cluster[id].properties().display());
    eventually("it is added", || {
        println!("{:?}", cluster.tool("metadata-quorum", &args));
        cluster.quorum().voters.contains(&id).then_some(())
    });
}

#[test]
fn cluster_start_keeps_topics_across_a_restart() {
    let folder = Folder::new("local");
    // These ports are below those of all other tests.
    let is_free =
        |first: &u16| (*first..first + 50).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
    let port =
        (5_000 + (std::process::id() % 50) as u16 * 50..9_000).step_by(50).find(is_free).expect("free ports");
    let start = format!(
        "cluster start --dir {} --port {port} --override broker.session.timeout.ms=3000",
        folder.path().display()
    );
    for (count, action, words) in
        [("-n 4", "--create", "Created topic t"), ("", "--describe", "ReplicationFactor: 3")]
    {
        let mut command = Command::new(binary());
        let mut process = Process::start(
            command.args(format!("{start} {count}").split_whitespace()).stdout(Stdio::piped()),
        );
        let mut lines = BufReader::new(process.stdout.take().expect("it is piped")).lines();
        assert_eq!(lines.next().and_then(Result::ok).as_deref(), Some("A cluster of 4 nodes is ready."));
        let printed =
            corelog(&format!("topics --bootstrap-server 127.0.0.1:{} {action} --topic t", port + 30));
        assert!(printed.as_ref().is_ok_and(|printed| printed.contains(words)), "{printed:?}");
        assert!(it::process::signal(process.id(), "TERM"));
        assert!(eventually("it ends", || process.try_wait().expect("a child process")).success());
    }
    for (count, why) in [(2, "node 3 is a controller"), (3, "decommission --broker 4")] {
        let error = corelog(&format!("{start} -n {count}")).unwrap_err();
        assert!(error.contains(why) && error.contains("nothing was touched"), "{error}");
    }
    assert!(folder.join("node-4/data").exists());
    a_crash_leaves_no_partial_node(&folder, &start);
}

fn a_crash_leaves_no_partial_node(folder: &Folder, start: &str) {
    // The invalid override ends the command before it starts a node.
    let line = |options: &str| format!("{start} --override num.partitions=x {options}");
    let crash_at_first_write = |line: &str| {
        let mut shell = Command::new("sh");
        shell.args(["-c", "ulimit -c 0; ulimit -f 0; exec \"$0\" \"$@\""]).arg(binary());
        let done = shell.args(line.split(' ')).output().unwrap();
        assert_eq!(done.status.code(), None, "{done:?}");
    };
    crash_at_first_write(&line("-n 5"));
    assert!(!folder.join("node-5").exists());
    for count in [5, 4] {
        let error = corelog(&line(&format!("-n {count}"))).unwrap_err();
        assert_eq!(folder.join("node-5/data/meta.properties").exists(), count == 5, "{error}");
        assert_eq!(folder.path().read_dir().unwrap().count(), count);
    }
    let create = line(&format!("--dir {}", folder.join("other").display()));
    crash_at_first_write(&create);
    assert!(corelog(&create).unwrap_err().contains("has not finished"));
}

#[test]
fn cluster_drain_restore_and_fill_lose_no_record_under_load() {
    let mut cluster = Cluster::format("drain", &[BOTH, BROKER, BROKER, BROKER], Voters::Static, &[]);
    cluster.start(1..=3);
    let load = Load::start(&cluster, 4);
    let before = cluster.wait_for("t", "all are in sync", |partition| partition.isr.len() == 3);
    let args = format!("--broker 2 --file {}", cluster[2].folder().join("drained.json").display());
    let start = std::time::Instant::now();
    assert!(
        cluster.tool("cluster drain", &args).expect("it is drained").ends_with("Broker 2 leads nothing.\n")
    );
    assert!(start.elapsed().as_secs() >= 2, "clients get time to move before the stop");
    cluster.wait_for("t", "others lead", |partition| partition.leader != 2 && partition.replicas[2] == 2);
    let line = format!("cluster fill --broker 2 --bootstrap-server {}", cluster[1].address());
    let done = Command::new(binary()).args(line.split(' ')).output().unwrap();
    assert!(String::from_utf8_lossy(&done.stderr).contains("broker 2 is drained"), "{done:?}");
    assert!(cluster[2].stop().success());
    cluster.start([2, 4]);
    cluster.tool("cluster restore", &args).expect("it is restored");
    let after =
        cluster.wait_for("t", "the first ones lead", |partition| partition.leader == partition.replicas[0]);
    assert!(before.iter().zip(&after).all(|(before, after)| before.replicas == after.replicas), "{after:?}");

    let plan =
        cluster[4].folder().file("plan.json", &cluster.tool("cluster fill", "--broker 4").expect("a plan"));
    let args = format!("--execute --reassignment-json-file {}", plan.display());
    cluster.tool("reassign-partitions", &args).expect("it is begun");
    let filled = cluster.wait_for("t", "it is done", |partition| partition.replicas.len() == 3);
    for id in cluster.ids() {
        assert_eq!(
            filled.iter().filter(|partition| partition.replicas.contains(&id)).count(),
            3,
            "{filled:?}"
        );
    }
    load.wait_for_progress();
    load.check(&cluster);

    let printed =
        cluster.tool("cluster check-downgrade", "--release-version 4.2").expect_err("it is forbidden");
    assert!(
        printed.contains("have changed with 4.3-IV0, 4.4-IV1, 4.4-IV2.")
            && printed.contains("share.version from 2 to 1: possible."),
        "{printed}"
    );
}

#[test]
fn cluster_recover_restores_the_quorum_from_a_lagging_voter() {
    let mut cluster = Cluster::up("lost", &[CONTROLLER, CONTROLLER, CONTROLLER, BROKER], &SHORT_SESSIONS);
    cluster.create("kept", 1, 1);
    let address = cluster[4].address();
    let mut ledger = it::ledger::Ledger::open(address, "kept", 0, -1, true, 1);
    let mut write =
        || eventually("it is written", || ledger.write_round(&mut it::cluster::connect(address)?).ok());
    write();
    let recover = format!("cluster recover {}", cluster[1].properties().display());
    assert!(corelog(&recover).is_err_and(|printed| printed.contains("Stop all nodes")));
    let log = cluster[1].data().join("__cluster_metadata-0/00000000000000000000.log");
    let read = || std::fs::read(&log).expect("it is there");
    eventually("the survivor has the topic", || {
        String::from_utf8_lossy(&read()).contains("kept").then_some(())
    });
    cluster[1].kill();
    // Restarting the broker gives the partition's log leader epochs that the surviving controller has never
    // seen.
    assert!(cluster[4].stop().success());
    cluster.start([4]);
    write();
    cluster.create("lost", 1, 1);
    (2..=4).for_each(|id| cluster[id].kill());
    std::fs::write(&log, [read(), vec![7; 100]].concat()).expect("the file is writable");

    let before = read();
    let printed = corelog(&recover).expect("it can be read");
    assert!(
        ["has 1 topics", "it is corrupt", "WARNING"].iter().all(|words| printed.contains(words)),
        "{printed}"
    );
    assert_eq!(read(), before);
    corelog(&format!("{recover} --force")).expect("it is done");
    std::fs::remove_dir_all(cluster[2].data().join("__cluster_metadata-0")).expect("it is there");
    let survivor = format!("controller.quorum.bootstrap.servers={}", cluster[1].controller());
    cluster.ids().for_each(|id| crate::set(&cluster[id], &["controller.quorum.voters=", &survivor]));
    cluster.start([1, 2, 4]);
    add_controller(&cluster, 2);
    write();
    ledger.check(address, true);
    assert_eq!(partitions(address, "lost"), None);
    assert!(cluster[1].stop().success());
    cluster.start([1]);
    cluster.create("new", 1, 1);
}
