//! Injects each cause of slow requests under twenty clients. The broker's longest time must be within a fifth
//! of the clients', and nine of ten slow requests must name the culprit.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Barrier, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use client::{Connection, FetchOptions};
use it::cluster::{BOTH, BROKER, CONTROLLER, Cluster, Voters, corelog, eventually};
use it::fuse::Fuse;
use it::node::{Node, free_ports};
use it::tiered::{TOPIC, Tiered};
use it::tmpfs::Tmpfs;
use protocol::Offset;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::client::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use serde_json::Value;

use crate::hung_disk::produce;

const CLIENTS_COUNT: usize = 20;
const STALL: Duration = Duration::from_secs(1);
/// The threshold is above the delays of a loaded test machine.
const SETTINGS: [(&str, &str); 2] = [("corelog.shards", "2"), ("corelog.slow.request.ms", "300")];

/// One test's fault would be another's host.
pub fn alone() -> MutexGuard<'static, ()> {
    static RUNNING: Mutex<()> = Mutex::new(());
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}

pub fn with_admin(node: &Node) -> SocketAddr {
    let admin = SocketAddr::from((Ipv4Addr::LOCALHOST, free_ports::<1>()[0]));
    crate::set(node, &[&format!("corelog.admin.listener={admin}")]);
    admin
}

pub fn connect(node: &Node, id: &str) -> Connection {
    Connection::connect(node.address(), id, Duration::from_mins(1)).expect("it listens")
}

/// Starts a node with the topic `t`, and returns its admin address.
fn start(node: &mut Node) -> SocketAddr {
    let admin = with_admin(node);
    node.start();
    node.wait_until_it_serves();
    connect(node, "setup").create_topic("t", 2, 1, &[]).expect("the node runs");
    node.wait_for_leaders("t", 2);
    admin
}

/// A controller and two brokers, with the admin addresses by node id.
fn cluster(word: &str) -> (Cluster, impl Fn(i32) -> SocketAddr) {
    let offsets = [("offsets.topic.num.partitions", "1"), ("offsets.topic.replication.factor", "2")];
    let settings = [SETTINGS, offsets].concat();
    let mut cluster = Cluster::format(word, &[CONTROLLER, BROKER, BROKER], Voters::Static, &settings);
    let admins: Vec<_> = cluster.ids().map(|id| with_admin(&cluster[id])).collect();
    cluster.start(cluster.ids());
    cluster.create("t", 1, 2);
    (cluster, move |id: i32| admins[id as usize - 1])
}

fn pause(node: &Node) {
    node.signal("STOP");
    sleep(STALL);
    node.signal("CONT");
}

/// A shard copies a SyncGroup in one piece. This one is nearly as large as a request may be.
pub fn keep_busy(node: &Node) {
    let bytes = [0; 380];
    let assignment = SyncGroupRequestAssignment { member_id: "member".into(), assignment: bytes[..].into() };
    let assignments = vec![assignment; 260_000];
    let request = SyncGroupRequest { group_id: "unknown".into(), assignments, ..Default::default() };
    let mut loud = connect(node, "loud");
    for _ in 0..3 {
        loud.call(&request, 3).expect("it gets a response");
    }
}

fn produce_to(partitions_count: usize) -> impl Fn(usize, &mut Connection) + Sync {
    move |number, connection| {
        produce(connection, "t", (number % partitions_count) as i32, 100).expect("it is acknowledged");
    }
}

pub fn timed(call: impl FnOnce()) -> Duration {
    let began = Instant::now();
    call();
    began.elapsed()
}

/// Runs the clients and `beside` at once. Returns the longest of the times that the clients return.
fn clients(
    node: &Node,
    client: impl Fn(usize, &mut Connection) -> Duration + Sync,
    beside: impl FnOnce(),
) -> Duration {
    let connected = Barrier::new(CLIENTS_COUNT + 1);
    std::thread::scope(|scope| {
        let run = |number| {
            let mut connection = connect(node, &format!("app-{number}"));
            let client = &client;
            let connected = &connected;
            connection.versions().expect("the node runs");
            scope.spawn(move || {
                connected.wait();
                client(number, &mut connection)
            })
        };
        let threads: Vec<_> = (0..CLIENTS_COUNT).map(run).collect();
        connected.wait();
        beside();
        threads.into_iter().map(|thread| thread.join().expect("a client")).max().expect("there are some")
    })
}

/// Each client makes ten calls a second, before, during and after the fault.
fn around(node: &Node, call: impl Fn(usize, &mut Connection) + Sync, fault: impl FnOnce()) -> Duration {
    let is_over = AtomicBool::new(false);
    let client = |number: usize, connection: &mut Connection| {
        let mut longest = Duration::ZERO;
        sleep(Duration::from_millis(5 * number as u64));
        while !is_over.load(Ordering::Relaxed) {
            longest = longest.max(timed(|| call(number, connection)));
            sleep(Duration::from_millis(100));
        }
        longest
    };
    clients(node, client, || {
        sleep(Duration::from_millis(500));
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(fault));
        sleep(Duration::from_millis(500));
        is_over.store(true, Ordering::Relaxed);
        outcome.expect("the fault is injected");
    })
}

#[track_caller]
fn assert_explained(admin: SocketAddr, api: &str, felt: Duration, (cause, culprit): (&str, &str)) {
    let printed =
        corelog(&format!("slow-requests --url http://{admin} --json --limit 1000")).expect("it runs");
    let all: Value = serde_json::from_str(&printed).expect("it prints JSON");
    let is_of_clients =
        |it: &&Value| it["api"] == api && it["clientId"] != "loud" && it["clientId"] != "setup";
    let requests: Vec<_> = all["requests"].as_array().expect("a list").iter().filter(is_of_clients).collect();
    let names =
        |it: &Value| it["cause"] == cause && it["culprit"].as_str().is_some_and(|it| it.contains(culprit));
    let right_count = requests.iter().filter(|it| names(it)).count();
    let longest_ms = requests.iter().filter_map(|it| it["totalMs"].as_f64()).fold(0.0, f64::max);
    let felt_ms = felt.as_secs_f64() * 1000.0;
    let summary = format!(
        "{cause}: {right_count} of {} name the culprit; {longest_ms:.0} ms at the broker, {felt_ms:.0} ms at the clients",
        requests.len()
    );
    println!("{summary}");
    assert!(requests.len() >= CLIENTS_COUNT / 2, "{summary}\n{printed}");
    assert!(right_count * 10 >= requests.len() * 9, "{summary}\n{printed}");
    assert!((longest_ms - felt_ms).abs() <= felt_ms / 5.0, "{summary}\n{printed}");
}

#[test]
fn frozen_disk_is_named_whether_it_blocks_a_shard_or_a_worker_thread() {
    let _alone = alone();
    let mut node = Node::format("slow-disk", &SETTINGS);
    let Some(disk) = Tmpfs::ext4_under(&node.data(), 256) else {
        return it::skipped("no ext4 image can be mounted here");
    };
    let admin = start(&mut node);
    // After the first stall the appends go through worker threads.
    for stall in [STALL, STALL * 2] {
        let felt = around(&node, produce_to(2), || {
            let _frozen = disk.freeze();
            sleep(stall);
        });
        assert_explained(admin, "Produce", felt, ("disk", &format!("write in {}", node.data().display())));
    }
}

#[test]
fn produces_that_hang_on_a_frozen_disk_are_shown_while_they_wait_and_so_is_the_watchdogs_alert() {
    let _alone = alone();
    for offload in ["false", "true"] {
        let mut node = Node::format("slow-hanging", &[SETTINGS[0], ("corelog.appends.offload", offload)]);
        let Some(disk) = Tmpfs::ext4_under(&node.data(), 256) else {
            return it::skipped("no ext4 image can be mounted here");
        };
        let admin = start(&mut node);
        let culprit = format!("write in {}", node.data().display());
        let mut connection = connect(&node, "app");
        produce(&mut connection, "t", 0, 1).expect("it is acknowledged");
        std::thread::scope(|scope| {
            let _frozen = disk.freeze();
            scope.spawn(|| produce(&mut connection, "t", 0, 1).expect("it is acknowledged"));
            eventually("the command tells of the stall", || {
                let printed = corelog(&format!("slow-requests --url http://{admin}")).ok()?;
                let is_named = printed.lines().any(|it| it.contains(&culprit) && !it.contains("setup"));
                (is_named && printed.contains("waiting") && printed.contains(" is stuck")).then_some(())
            });
        });
    }
}

#[test]
fn paused_follower_is_named() {
    let _alone = alone();
    let (cluster, admin_of) = cluster("slow-follower");
    let leader = cluster.wait_for("t", "both are in sync", |it| it.leader > 0 && it.isr.len() == 2)[0].leader;
    eventually("the leader serves", || produce(&mut connect(&cluster[leader], "setup"), "t", 0, 1));
    let felt = around(&cluster[leader], produce_to(1), || pause(&cluster[5 - leader]));
    assert_explained(admin_of(leader), "Produce", felt, ("follower", &format!("broker {}", 5 - leader)));
}

#[test]
fn client_that_keeps_the_shard_busy_is_named() {
    let _alone = alone();
    let mut node = Node::format("slow-busy", &[("corelog.shards", "1"), ("corelog.slow.request.ms", "40")]);
    let admin = start(&mut node);
    let felt = around(&node, produce_to(2), || keep_busy(&node));
    assert_explained(admin, "Produce", felt, ("busy-shard", "SyncGroup of client loud"));
}

#[test]
fn paused_process_is_blamed_on_the_host_in_every_runtime() {
    let _alone = alone();
    for runtime in [None, Some("epoll"), Some("glommio")] {
        let mut node = Node::format("slow-host", &SETTINGS);
        runtime.iter().for_each(|name| crate::set(&node, &[&format!("corelog.runtime={name}")]));
        let admin = start(&mut node);
        let felt = around(&node, produce_to(2), || pause(&node));
        assert_explained(admin, "Produce", felt, ("host", "not running"));
    }
}

#[test]
fn exceeded_quota_is_named() {
    let _alone = alone();
    let mut node = Node::format("slow-quota", &SETTINGS);
    let admin = start(&mut node);
    node.tool("configs --alter --entity-type clients --entity-default --add-config producer_byte_rate=10000");
    sleep(Duration::from_millis(500));
    // Ten seconds of the quota and a tenth more. The request after it waits for the throttle time.
    let client = |_, connection: &mut Connection| {
        timed(|| {
            produce(connection, "t", 0, 110_000).expect("it is acknowledged");
            connection.metadata(Some(&["t"])).expect("it gets a response");
        })
    };
    assert_explained(admin, "Produce", clients(&node, client, || {}), ("quota", "producer_byte_rate"));
}

#[test]
fn client_that_does_not_read_is_named() {
    let _alone = alone();
    let mut node = Node::format("slow-reader", &SETTINGS);
    let admin = start(&mut node);
    produce(&mut connect(&node, "setup"), "t", 0, 1_000_000).expect("it is acknowledged");
    let client = |_, connection: &mut Connection| {
        timed(|| {
            connection.send_bytes(&it::requests::fetch(1)).expect("the node reads");
            sleep(STALL * 2);
            assert!(connection.recv_frame().expect("it gets a response").len() > 1_000_000);
        })
    };
    assert_explained(admin, "Fetch", clients(&node, client, || {}), ("client", "does not read"));
}

#[test]
fn follower_that_a_coordinator_waits_for_is_named() {
    let _alone = alone();
    let (cluster, admin_of) = cluster("slow-coordinator");
    let commit = |number: usize, connection: &mut Connection| {
        let partitions = vec![OffsetCommitRequestPartition::default()];
        let topics = vec![OffsetCommitRequestTopic { name: "t".into(), partitions, ..Default::default() }];
        let request =
            OffsetCommitRequest { group_id: format!("g{number}").into(), topics, ..Default::default() };
        connection.call(&request, 8).expect("it gets a response").topics[0].partitions[0].error_code
    };
    let id = eventually("the coordinator serves", || {
        let request = FindCoordinatorRequest { key: "g0".into(), ..Default::default() };
        let id = connect(&cluster[2], "setup").call(&request, 3).ok()?.node_id;
        (id > 0 && commit(0, &mut connect(&cluster[id], "setup")) == 0).then_some(id)
    });
    let call = |number, connection: &mut Connection| assert_eq!(commit(number, connection), 0);
    let felt = around(&cluster[id], call, || pause(&cluster[5 - id]));
    assert_explained(admin_of(id), "OffsetCommit", felt, ("follower", &format!("broker {}", 5 - id)));
}

#[test]
fn hanging_remote_store_is_named() {
    let _alone = alone();
    let Ok(store) = Fuse::mount("slow-store") else { return it::skipped("FUSE cannot be mounted here") };
    let dir = store.path().display().to_string();
    let settings = [SETTINGS, [("rsm.config.dir", &dir), ("remote.fetch.max.wait.ms", "10000")]].concat();
    let mut tiered = Tiered::format("slow-remote", &[BOTH], &settings);
    let admin = with_admin(&tiered.cluster[1]);
    tiered.cluster.start([1]);
    tiered.create_topic();
    tiered.write_and_tier();
    let client = |_, connection: &mut Connection| {
        let options = FetchOptions { max_wait_ms: 10_000, ..Default::default() };
        timed(|| drop(connection.fetch(TOPIC, 0, Offset::ZERO, &options).expect("it gets a response")))
    };
    let hanging = store.hang();
    let felt = clients(&tiered.cluster[1], client, || {
        sleep(STALL * 2);
        drop(hanging);
    });
    assert_explained(admin, "Fetch", felt, ("remote-store", "remote store"));
}
