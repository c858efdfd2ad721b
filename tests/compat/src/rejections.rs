//! Tests idempotent producers against the Produce errors that Corelog returns when it runs out of a resource.
//! Kafka would exit instead.
//!
//! Each shortage comes and goes several times. Every record must be stored once and in order, and the
//! producer must keep its epoch: with a new one it would resend the unacknowledged records of its other
//! partitions.

use crate::clients::{build, field, finish, now_ms, start};
use crate::report::Report;
use client::Connection;
use it::cluster::{BOTH, Cluster, Voters, eventually};
use it::node::Node;
use it::probe;
use it::tmpfs::Tmpfs;
use protocol::client::describe_producers::{DescribeProducersRequest, TopicRequest};
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

const CLIENTS: [&str; 3] = ["java", "librdkafka", "franz"];
const DISK_MIB: u32 = 512;
const RECORDS_COUNT_MAX: u32 = 500_000;
const ROUNDS_COUNT: usize = 4;

/// A scenario in which node 1 runs out of a resource.
struct Scenario {
    name: &'static str,
    /// The replica assignment, with the leader first.
    replicas: &'static str,
    min_isr: u8,
    shortage: Shortage,
    /// The message that node 1 logs during the shortage.
    message: &'static str,
}

#[derive(Clone, Copy)]
enum Shortage {
    Space,
    Descriptors,
}

#[rustfmt::skip]
const SCENARIOS: [Scenario; 4] = [
    Scenario { name: "full-disk", replicas: "1", min_isr: 1, shortage: Shortage::Space, message: "log dir is full" },
    Scenario { name: "no-descriptors", replicas: "1", min_isr: 1, shortage: Shortage::Descriptors, message: "out of file descriptors" },
    Scenario { name: "resigning-leader", replicas: "1:2:3", min_isr: 2, shortage: Shortage::Space, message: "leaving the ISR" },
    Scenario { name: "full-follower", replicas: "2:1", min_isr: 2, shortage: Shortage::Space, message: "log dir is full" },
];

/// Runs the combinations that match all the given client and scenario names. Returns how many failed.
pub fn run(only: &[&str]) -> u32 {
    let mut report = Report::new("rejections");
    if !report.check("programs are built", || build(&CLIENTS)) {
        return report.close();
    }
    for scenario in &SCENARIOS {
        for client in
            CLIENTS.into_iter().filter(|it| only.iter().all(|word| [*it, scenario.name].contains(word)))
        {
            let title = format!("{client} {}", scenario.name);
            let roles = vec![BOTH; scenario.replicas.split(':').count()];
            // Small segments need new descriptors often.
            let settings = [("corelog.shards", "1"), ("log.segment.bytes", "1048576")];
            let mut cluster = Cluster::format("rejections", &roles, Voters::Static, &settings);
            let Some(disk) = Tmpfs::under(&cluster[1].data(), DISK_MIB) else {
                report.skip_or_fail_in_ci(&title, "no file system can be mounted");
                continue;
            };
            cluster.start(cluster.ids());
            report.check(&title, || scenario.run(&cluster, &disk, client));
        }
    }
    report.close()
}

impl Scenario {
    fn run(&self, cluster: &Cluster, disk: &Tmpfs, client: &str) -> Result<String, String> {
        let Self { replicas, min_isr, .. } = self;
        cluster.tool(
            "topics",
            &format!(
                "--create --topic t --replica-assignment {replicas} --config min.insync.replicas={min_isr}"
            ),
        )?;
        let leader = || &cluster[cluster.wait_for("t", "it has a leader", |it| it.leader > 0)[0].leader];
        let end = || eventually("the leader responds", || probe::end_offset(leader().address(), "t"));
        let time = format!("time={}", now_ms());
        let folder = cluster[1].folder();
        let [acked, stop] = ["acked", "stop"].map(|name| format!("{name}={}", folder.join(name).display()));
        let options = [&time, "size=512", &stop, &acked];
        // A full disk also rejects the producer's first batch. A shortage of file descriptors starts later,
        // because the producer could not connect during it.
        let starts_full = matches!(self.shortage, Shortage::Space);
        if starts_full {
            assert_eq!(end(), 0, "the log is open and empty");
            disk.fill();
        }
        let mut producer = start(leader(), client, "t", RECORDS_COUNT_MAX, "none", "produce", &options)?;
        if starts_full {
            eventually("a write fails", || (cluster[1].times_logged(self.message) > 0).then_some(()));
            disk.resize(DISK_MIB);
        }
        for _ in 0..ROUNDS_COUNT {
            let before = end();
            while end() == before && matches!(producer.try_wait(), Ok(None)) {
                sleep(Duration::from_millis(10));
            }
            self.shortage.inflict(&cluster[1], disk);
        }
        std::fs::write(folder.join("stop"), "").map_err(|error| error.to_string())?;
        let sent = field(&finish(producer)?, "sent").ok_or("no count of records sent")?;
        if cluster[1].times_logged(self.message) == 0 {
            return Err(format!("node 1 never logged \"{}\"", self.message));
        }
        let stored = end();
        let epochs = producer_epochs(leader()).map_err(|error| error.to_string())?;
        if stored != sent || epochs != [0] {
            return Err(format!("{sent} records sent, {stored} stored, with the producer epochs {epochs:?}"));
        }
        start(leader(), "franz", "t", sent as u32, "none", "consume", &options[..2]).and_then(finish)?;
        Ok(format!("{sent} records"))
    }
}

impl Shortage {
    fn inflict(self, node: &Node, disk: &Tmpfs) {
        let set_descriptors = |count: u32| {
            let pid = node.pid().expect("the node runs");
            let status =
                Command::new("prlimit").args([format!("--pid={pid}"), format!("--nofile={count}:")]).status();
            assert!(status.is_ok_and(|status| status.success()), "prlimit failed");
        };
        match self {
            Self::Space => disk.fill(),
            Self::Descriptors => set_descriptors(3),
        }
        sleep(Duration::from_millis(1500));
        match self {
            Self::Space => disk.resize(DISK_MIB),
            Self::Descriptors => set_descriptors(1024),
        }
    }
}

fn producer_epochs(leader: &Node) -> Result<Vec<i32>, client::Error> {
    let mut connection = Connection::connect(leader.address(), "rejections", Duration::from_secs(20))?;
    let topics = vec![TopicRequest { name: "t".into(), partition_indexes: vec![0] }];
    let response = connection.call(&DescribeProducersRequest { topics }, 0)?;
    Ok(response.topics[0].partitions[0].active_producers.iter().map(|it| it.producer_epoch).collect())
}
