//! Plants each cause of slow requests on a leader and on its follower, with and without a delay on the link
//! between them. Of the requests that a fault delays, 95 in 100 must name it, and at most one in 100 a
//! healthy node. `slow_requests.rs` has the remote store.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::Duration;

use client::Connection;
use it::cluster::{BROKER, CONTROLLER, Cluster, Voters, corelog, eventually};
use it::node::Node;
use it::proxy::{Fault, Proxy};
use it::tmpfs::Tmpfs;
use serde_json::Value;

use super::slow_requests::{alone, connect, keep_busy, timed, with_admin};
use crate::hung_disk::produce;

const CONTROLLER_ID: i32 = 1;
const LEADER_ID: i32 = 2;
const FOLLOWER_ID: i32 = 3;
/// A node keeps 100 slow requests of a minute, and one minute may have all rounds.
const CLIENTS_COUNT: usize = 10;
const STALL: Duration = Duration::from_millis(1500);
/// One request keeps the shard of an optimised build busy for little more than this threshold.
const SETTINGS: [(&str, &str); 2] = [("corelog.shards", "1"), ("corelog.slow.request.ms", "50")];

/// The clients' slow requests.
#[derive(Default, Debug)]
struct Tally {
    count: usize,
    planted_count: usize,
    healthy_count: usize,
}

/// A cluster in which `sick` gets the faults. The leader leads `orders`, and `sick` leads `t`.
struct Rounds<'a> {
    cluster: &'a Cluster,
    admins: [SocketAddr; 2],
    sick: i32,
    tally: &'a mut Tally,
}

#[test]
fn slow_requests_name_the_planted_culprit_and_no_healthy_node() {
    let _alone = alone();
    let mut tally = Tally::default();
    for (delay_ms, sick) in [(0, LEADER_ID), (20, LEADER_ID), (0, FOLLOWER_ID), (20, FOLLOWER_ID)] {
        println!("faults of node {sick}, with a round trip of {delay_ms} ms to the follower:");
        let proxy = Proxy::default();
        let roles = [CONTROLLER, BROKER, BROKER];
        let mut cluster = Cluster::format_behind(Some(&proxy), "planted", &roles, Voters::Static, &SETTINGS);
        let Some(disk) = Tmpfs::ext4_under(&cluster[sick].data(), 256) else {
            return it::skipped("no ext4 image can be mounted here");
        };
        let admins = [LEADER_ID, FOLLOWER_ID].map(|id| with_admin(&cluster[id]));
        cluster.start(cluster.ids());
        for (topic, replicas) in [("orders", format!("{LEADER_ID}:{FOLLOWER_ID}")), ("t", sick.to_string())] {
            let args = format!("--create --topic {topic} --replica-assignment {replicas}");
            cluster.tool("topics", &args).expect("it is created");
            cluster
                .wait_for(topic, "all are in sync", |it| it.leader > 0 && it.isr.len() == it.replicas.len());
        }
        eventually("it leads", || produce(&mut connect(&cluster[LEADER_ID], "setup"), "orders", 0, 1));
        eventually("it leads", || produce(&mut connect(&cluster[sick], "setup"), "t", 0, 1_000_000));
        for (from, to) in [(FOLLOWER_ID, LEADER_ID), (LEADER_ID, FOLLOWER_ID)] {
            proxy.set(from, to, Fault::Delay(Duration::from_millis(delay_ms / 2)));
        }
        let mut rounds = Rounds { cluster: &cluster, admins, sick, tally: &mut tally };
        rounds.stall_the_node(&disk);
        rounds.delay_its_own_clients();
    }
    println!("{tally:?}");
    assert!(
        tally.planted_count * 100 >= tally.count * 95 && tally.healthy_count * 100 <= tally.count,
        "{tally:?}"
    );
}

impl Rounds<'_> {
    /// The producers of `orders` wait for these faults on either node.
    fn stall_the_node(&mut self, disk: &Tmpfs) {
        let node = &self.cluster[self.sick];
        self.around_producers(("host", "not running"), || pause(node));
        self.around_producers(("busy-shard", "client loud"), || keep_busy(node));
        self.around_producers(("disk", &format!("write in {}", node.data().display())), || {
            let _frozen = disk.freeze();
            sleep(STALL);
        });
    }

    /// These faults delay only the clients of the node itself.
    fn delay_its_own_clients(&mut self) {
        let cluster = self.cluster;
        let create = |number, connection: &mut Connection| {
            sleep(STALL / 5);
            timed(|| _ = connection.create_topic(&format!("new-{number}"), 1, 1, &[]).expect("it is created"))
        };
        self.round(("coordinator", "controller"), self.sick, create, || pause(&cluster[CONTROLLER_ID]));
        let read_late = |_, connection: &mut Connection| {
            timed(|| {
                connection.send_bytes(&it::requests::fetch(1)).expect("the node reads");
                sleep(STALL);
                assert!(connection.recv_frame().expect("it gets a response").len() > 1_000_000);
            })
        };
        self.round(("client", "does not read"), self.sick, read_late, || {});
        let quota = "--alter --entity-type clients --entity-default --add-config producer_byte_rate=10000";
        cluster.tool("configs", quota).expect("it is set");
        sleep(STALL);
        // Ten seconds of the quota and a tenth more. The request after it waits for the throttle time.
        let exceed = |_, connection: &mut Connection| {
            timed(|| {
                produce(connection, "t", 0, 110_000).expect("it is acknowledged");
                connection.metadata(Some(&["t"])).expect("it gets a response");
            })
        };
        self.round(("quota", "producer_byte_rate"), self.sick, exceed, || {});
    }

    /// The producers hardly pause, so that some wait for the follower as the fault begins.
    fn around_producers(&mut self, planted: (&str, &str), fault: impl FnOnce()) {
        let is_over = AtomicBool::new(false);
        let client = |number: usize, connection: &mut Connection| {
            let mut longest = Duration::ZERO;
            while !is_over.load(Ordering::Relaxed) {
                sleep(Duration::from_millis(20 + number as u64));
                longest = longest
                    .max(timed(|| _ = produce(connection, "orders", 0, 100).expect("it is acknowledged")));
            }
            longest
        };
        let follower = format!("broker {FOLLOWER_ID}");
        let expected = if self.sick == LEADER_ID { planted } else { ("follower", &*follower) };
        self.named_round(planted.0, expected, LEADER_ID, client, || {
            sleep(STALL / 5);
            let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(fault));
            sleep(STALL / 5);
            is_over.store(true, Ordering::Relaxed);
            outcome.expect("the fault is planted");
        });
    }

    fn round(
        &mut self,
        planted: (&str, &str),
        id: i32,
        client: impl Fn(usize, &mut Connection) -> Duration + Sync,
        fault: impl FnOnce(),
    ) {
        self.named_round(planted.0, planted, id, client, fault);
    }

    /// Runs the clients of node `id` beside the fault. Each returns its longest time. A request that took
    /// less than a third of the longest was slow because of the link or the machine, and is not counted.
    fn named_round(
        &mut self,
        name: &str,
        (cause, culprit): (&str, &str),
        id: i32,
        client: impl Fn(usize, &mut Connection) -> Duration + Sync,
        fault: impl FnOnce(),
    ) {
        let felt = std::thread::scope(|scope| {
            let run = |number| {
                let mut connection = connect(&self.cluster[id], &format!("{name}-{number}"));
                let client = &client;
                connection.versions().expect("the node runs");
                scope.spawn(move || client(number, &mut connection))
            };
            let threads: Vec<_> = (0..CLIENTS_COUNT).map(run).collect();
            fault();
            threads.into_iter().map(|thread| thread.join().expect("a client")).max().unwrap_or_default()
        });
        let admin = self.admins[usize::from(id == FOLLOWER_ID)];
        let printed = corelog(&format!("slow-requests --url http://{admin} --json")).expect("it runs");
        let all: Value = serde_json::from_str(&printed).expect("it prints JSON");
        let is_delayed = |it: &&Value| {
            // The hand-encoded Fetch has no client id.
            it["clientId"]
                .as_str()
                .is_some_and(|id| id.starts_with(name) || (id.is_empty() && name == "client"))
                && it["delayMs"].as_f64() >= Some(felt.as_secs_f64() * 1000.0 / 3.0)
        };
        let requests: Vec<_> =
            all["requests"].as_array().expect("a list").iter().filter(is_delayed).collect();
        let is_planted = |it: &&&Value| {
            it["cause"] == cause && it["culprit"].as_str().is_some_and(|it| it.contains(culprit))
        };
        let others: Vec<_> = requests.iter().filter(|it| !is_planted(it)).collect();
        // Any other cause is one of the node that serves the request.
        let names_healthy = |it: &Value| match it["cause"].as_str() {
            Some("unknown") => false,
            Some("follower" | "coordinator") => true,
            _ => id != self.sick,
        };
        let healthy_count = others.iter().filter(|it| names_healthy(it)).count();
        let planted_count = requests.len() - others.len();
        println!("  {name}: {planted_count} of {} name it, {healthy_count} a healthy node", requests.len());
        others.iter().for_each(|it| println!("    {} ms: {} {}", it["delayMs"], it["cause"], it["culprit"]));
        assert!(requests.len() >= CLIENTS_COUNT / 2, "the fault has delayed too few requests: {printed}");
        self.tally.count += requests.len();
        self.tally.planted_count += planted_count;
        self.tally.healthy_count += healthy_count;
    }
}

fn pause(node: &Node) {
    node.signal("STOP");
    sleep(STALL);
    node.signal("CONT");
}
