//! Disks that hang, as frozen file systems: what moves, and what waits.

use std::io::Read;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use client::{Connection, ProduceOptions};
use it::cluster::{BOTH, Cluster, Voters, connect, partitions, wait_until};
use it::node::{Node, free_ports};
use it::scrape::Scrape;
use it::tmpfs::Tmpfs;

use it::load::Load;
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

/// The watchdog acts after a second.
const FAST: [(&str, &str); 2] = [("corelog.failover", "fast"), ("corelog.shards", "1")];

pub fn patient(address: SocketAddr) -> Connection {
    let mut connection = connect(address).expect("it listens");
    connection.set_timeout(Duration::from_mins(1)).expect("it is not zero");
    connection
}

/// Returns the record's offset.
pub fn produce(connection: &mut Connection, topic: &str, partition: i32, size: usize) -> Option<i64> {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(-1), None, Some(&vec![0; size]), []);
    let produced = connection.produce(topic, partition, &batch.finish(), &ProduceOptions::default());
    produced.ok().map(|it| it.base_offset.0)
}

/// The watchdog finds a shard stuck, or after a slow write, when appends go through worker threads, its log
/// dir.
fn wait_until_stuck(node: &Node) {
    wait_until("the watchdog notices", || node.times_logged(" is stuck") > 0);
}

#[test]
fn produces_wait_for_a_stalled_disk_if_no_other_broker_can_take_over() {
    let mut node = Node::format("stall", &FAST);
    let Some(disk) = Tmpfs::ext4_under(&node.data(), 256) else {
        return it::skipped("no ext4 image can be mounted here");
    };
    node.start();
    node.wait_until_it_serves();
    let address = node.address();
    let mut connection = patient(node.address());
    connection.create_topic("t", 1, 1, &[]).expect("the node runs");
    node.wait_for_leaders("t", 1);
    assert_eq!(produce(&mut connection, "t", 0, 1), Some(0));

    let frozen = disk.freeze();
    let pending = std::thread::spawn(move || produce(&mut connection, "t", 0, 1));
    wait_until_stuck(&node);
    let of_new_connection = std::thread::spawn(move || produce(&mut patient(address), "t", 0, 1));
    node.signal("QUIT");
    wait_until("the thread dump is complete", || node.times_logged("thread dump ends") > 0);
    assert!(node.times_logged("state=blocked") > 0, "{}", node.log());
    std::thread::sleep(Duration::from_millis(500));
    drop(frozen);
    assert_eq!([pending, of_new_connection].map(|it| it.join().ok().flatten()), [Some(1), Some(2)]);
    assert!(node.stop().success());
}

#[test]
fn node_with_a_hung_disk_gives_up_its_partitions_and_rejoins_after_the_thaw() {
    // Neither a session nor a follower's lag expires here, so only the watchdog can end the outage.
    let settings = [
        ("min.insync.replicas", "2"),
        ("corelog.shards", "1"),
        ("broker.session.timeout.ms", "600000"),
        ("replica.lag.time.max.ms", "600000"),
    ];
    let mut cluster = Cluster::format("hung", &[BOTH; 3], Voters::Static, &settings);
    let Some(disk) = Tmpfs::ext4_under(&cluster[1].data(), 256) else {
        return it::skipped("no ext4 image can be mounted here");
    };
    let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, free_ports::<1>()[0]));
    crate::set(&cluster[1], &[&format!("corelog.admin.listener={admin}")]);
    cluster.start(cluster.ids());
    let load = Load::start(&cluster, 3);
    let mut idle = TcpStream::connect(cluster[1].address()).expect("it listens");
    let metric = |name: &str| Scrape::of(admin).sum(&format!("corelog_server_watchdog_{name}"), &[]);

    let frozen = disk.freeze();
    wait_until("node 1 is in no ISR", || {
        partitions(cluster[2].address(), "t").is_some_and(|all| all.iter().all(|it| !it.isr.contains(&1)))
    });
    load.wait_for_progress();
    wait_until("the metrics show it", || {
        metric("logdirectorystuck") == 1.0 && metric("suspendedreplicas") == 3.0
    });
    wait_until("the log says it", || cluster[1].times_logged("log dir is stuck") > 0);
    assert_eq!(it::http::call(admin, "GET", "/live", "").expect("it responds").0, 200);
    // After a slow write, as on a loaded machine, appends go through worker threads and block no shard.
    if metric("shardstuck") == 1.0 {
        idle.set_read_timeout(Some(Duration::from_mins(1))).expect("it is not zero");
        assert_eq!(idle.read(&mut [0]).ok(), Some(0), "the stuck shard's connections are closed");
        assert_eq!(it::http::call(admin, "GET", "/ready", "").expect("it responds").0, 503);
    }

    drop(frozen);
    load.check(&cluster);
    assert_eq!(["logdirectorystuck", "shardstuck", "suspendedreplicas"].map(metric), [0.0; 3]);
}

#[test]
fn log_dir_beside_a_hung_one_takes_writes_rolls_and_new_topics() {
    let mut node = Node::format("jbod", &[("corelog.shards", "1")]);
    let healthy = node.data();
    let hung = node.data().with_file_name("hung");
    let meta = std::fs::read_to_string(healthy.join("meta.properties")).expect("it is formatted");
    let meta: Vec<&str> = meta.lines().filter(|line| !line.starts_with("directory.id")).collect();
    std::fs::create_dir(&hung).expect("a writable folder");
    std::fs::write(hung.join("meta.properties"), meta.join("\n")).expect("a writable folder");
    let Some(disk) = Tmpfs::ext4_under(&hung, 256) else {
        return it::skipped("no ext4 image can be mounted here");
    };
    crate::set(&node, &[&format!("log.dirs={},{}", healthy.display(), hung.display())]);
    node.start();
    node.wait_until_it_serves();
    let address = node.address();
    let mut connection = patient(node.address());
    let configs = [("flush.messages", "1"), ("segment.bytes", "1048576")];
    connection.create_topic("t", 2, 1, &configs).expect("the node runs");
    node.wait_for_leaders("t", 2);
    (0..2).for_each(|partition| assert_eq!(produce(&mut connection, "t", partition, 600_000), Some(0)));
    let in_hung = i32::from(hung.join("t-1").exists());

    let frozen = disk.freeze();
    let pending = std::thread::spawn(move || produce(&mut patient(address), "t", in_hung, 1));
    // One of its logs is created on the hung disk, by a job.
    connection.create_topic("new", 2, 1, &[]).expect("the node runs");
    // Each of these records rolls a segment.
    for offset in 1..4 {
        std::thread::sleep(Duration::from_millis(200));
        assert_eq!(produce(&mut connection, "t", 1 - in_hung, 600_000), Some(offset));
    }
    wait_until("a new log opens", || (0..2).any(|it| healthy.join(format!("new-{it}")).exists()));
    assert!(!pending.is_finished());
    drop(frozen);
    assert_eq!(pending.join().ok().flatten(), Some(1));
    assert!(node.stop().success());
}
