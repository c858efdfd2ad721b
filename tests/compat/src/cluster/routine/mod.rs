//! Counts the errors, stalls and hangs that applications see during routine operations, on Corelog and then
//! on Kafka. The other parts audit records, and their clients retry whatever happens.
//!
//! Eight libraries run producers, group consumers and exactly-once copiers with their default settings. The
//! cluster goes through a rolling restart, a start with a long log recovery, preferred elections,
//! reassignments and changes of broker configs. No node is killed, since Kafka's errors after a kill would
//! excuse ours after a clean stop.
//!
//! Any hang of librdkafka on Corelog fails the check. Chance decides whether a stop catches a request in
//! flight, and Kafka's own runs differ in their kinds. So while a library sees a kind in a role only on
//! Corelog, the brokers run again in turns, up to `ROUTINE_RUNS` times each. A kind fails the check if two of
//! Corelog's runs have it, and none of Kafka's. The counts are saved in `results/routine.txt`.
//!
//! `CORELOG_KEEP=1` keeps the logs of the nodes, and those of the libraries with every error and its time.

mod applications;
mod counts;

use std::os::unix::fs::MetadataExt;
use std::thread::sleep;
use std::time::{Duration, Instant};

use client::Connection;
use it::cluster::{BOTH, Cluster, Voters, poll, wait_until};
use it::folder::Folder;
use protocol::client::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};

use super::deployment::await_preferred_leaders;
use crate::host::{Broker, KAFKA_START_MAX};
use crate::report::Report;
use crate::results;
use applications::{Application, Applications, LIBRARIES, PARTITIONS_COUNT, Role};
use counts::{Counts, HANG, STALL};

/// All timeouts and intervals have their defaults.
const SETTINGS: [(&str, &str); 10] = [
    ("min.insync.replicas", "2"),
    ("offsets.topic.replication.factor", "3"),
    ("offsets.topic.num.partitions", "3"),
    ("transaction.state.log.replication.factor", "3"),
    ("transaction.state.log.num.partitions", "3"),
    ("transaction.state.log.min.isr", "2"),
    ("controller.quorum.election.timeout.ms", "1000"),
    ("group.initial.rebalance.delay.ms", "3000"),
    ("log.cleaner.dedupe.buffer.size", "16777216"),
    // Both brokers get the same elections.
    ("auto.leader.rebalance.enable", "false"),
];

/// The broker that is held in its log recovery.
const RECOVERING: i32 = 2;
/// Most libraries choose a bootstrap server at random, so each starts several new producers.
const NEW_CLIENTS_COUNT: usize = 6;
/// A stopped broker stays away at least so long, as it does for an upgrade.
const DOWNTIME: Duration = Duration::from_secs(3);
/// All libraries start at once, and the internal topics are created meanwhile.
const WARM_UP_MAX: Duration = Duration::from_mins(3);

/// A cluster under all applications.
struct Run {
    applications: Applications,
    cluster: Cluster,
    broker: Broker,
    steps: Vec<(Instant, &'static str)>,
}

/// Returns how many checks failed.
pub fn run() -> u32 {
    let runs_max = std::env::var("ROUTINE_RUNS").map_or(3, |text| text.parse().expect("a number"));
    let mut report = Report::new("cluster");
    report.check("applications see no kind of error, stall or hang that they do not see on Kafka", || {
        let mut ours = Vec::new();
        let mut kafka = Vec::new();
        let faults = loop {
            if kafka.len() < ours.len() {
                kafka.push(count(Broker::KAFKA).map_err(|error| format!("on Kafka: {error}"))?);
            } else {
                ours.push(count(Broker::Corelog)?);
            }
            let table = format!("# Corelog at {}\n{}", results::commit()?, counts::table(&ours, &kafka));
            print!("{table}");
            std::fs::write(results::path("routine"), table).map_err(|error| error.to_string())?;
            let hangs = Vec::from_iter(ours.iter().flat_map(counts::hangs));
            if !hangs.is_empty() {
                break hangs;
            } else if kafka.len() >= runs_max || counts::missing(&ours, &kafka, 1).is_empty() {
                break counts::missing(&ours, &kafka, ours.len().min(2));
            }
        };
        if faults.is_empty() {
            Ok(format!("{} runs of Corelog, {} of Kafka", ours.len(), kafka.len()))
        } else {
            Err(format!("on Corelog:\n  {}", faults.join("\n  ")))
        }
    });
    report.close()
}

fn count(broker: Broker) -> Result<Counts, String> {
    let logs = Folder::new("routine-applications");
    let mut run = Run::up(broker, &logs)?;
    run.step("rolling restart", Run::roll);
    run.step("preferred election", |run| await_preferred_leaders(&run.cluster));
    run.step("log recovery", Run::recover);
    run.step("preferred election", |run| await_preferred_leaders(&run.cluster));
    run.step("reassignment", Run::reassign);
    run.step("config change", Run::change_configs);
    run.await_progress(HANG);
    if let [library, ..] = run.applications.exited()[..] {
        let log = std::fs::read_to_string(logs.join(&format!("{library}.log"))).unwrap_or_default();
        let lines = Vec::from_iter(log.lines());
        let end = lines[lines.len().saturating_sub(30)..].join("\n");
        return Err(format!("the program of {library} has exited:\n{end}"));
    }
    let all = run.applications.all();
    println!("{broker:?}: {} applications, {:.0?}", all.len(), run.steps[0].0.elapsed());
    Ok(Counts::of(&all, &run.steps, Instant::now()))
}

impl Run {
    fn up(broker: Broker, logs: &Folder) -> Result<Self, String> {
        let applications = Applications::load(logs.path())?;
        let cluster = Cluster::format("routine", &[BOTH; 3], Voters::Static, &SETTINGS);
        let mut run = Self { applications, cluster, broker, steps: Vec::new() };
        run.cluster.ids().for_each(|id| broker.start(&mut run.cluster[id]));
        run.await_full_isr();
        ["input", "output"]
            .into_iter()
            .for_each(|topic| run.cluster.create(topic, PARTITIONS_COUNT as i32, 3));

        let bootstrap = run.bootstrap(&[1, 2, 3]);
        let mut start = |library, role, topic, pause_ms| {
            run.applications.start(library, role, topic, pause_ms, &bootstrap);
        };
        start("librdkafka", Role::Producer, "input", 300);
        for library in LIBRARIES {
            for pause_ms in [250, 500] {
                start(library, Role::Producer, "output", pause_ms);
                start(library, Role::Consumer, "input", 0);
                start(library, Role::Copier, "input", 2 * pause_ms);
            }
        }
        // librdkafka hangs if a group's coordinator leaves the metadata between two transactions. So a pause
        // and a transaction must fit in a stop's grace period of 2 s, on Kafka too.
        for pause_ms in [700, 800, 900, 1_100, 1_300, 1_500] {
            start("librdkafka", Role::Copier, "input", pause_ms);
        }
        // Platformatic fails a record if it has sent nothing to a stopping leader before that leaves. With
        // two producers, chance would decide on which broker that happens.
        for pause_ms in (600..1_200).step_by(40) {
            start("platformatic", Role::Producer, "output", pause_ms);
        }
        // Its consumers and copiers hang after a few errors, on Kafka too. Which errors is chance as well.
        for pause_ms in (600..1_200).step_by(60) {
            start("platformatic", Role::Consumer, "input", 0);
            start("platformatic", Role::Copier, "input", pause_ms);
        }
        run.warm_up()?;
        await_preferred_leaders(&run.cluster);
        run.await_progress(STALL);
        Ok(run)
    }

    /// Waits until the applications have started. On a cold Kafka, some may be fenced for good by then.
    /// They are left out, so their errors excuse none of ours.
    fn warm_up(&self) -> Result<(), String> {
        let is_idle = |it: &Application| it.progress.len() < 2;
        let find_starting = || {
            let all = self.applications.all();
            let is_excused = |it: &Application| self.broker == Broker::KAFKA && it.is_fenced_for_good();
            let it = all.iter().find(|it| is_idle(it) && !is_excused(it))?;
            Some(format!("{} {:?} does not start: {:?}", it.library, it.role, it.errors.last()))
        };
        poll(WARM_UP_MAX, || find_starting().is_none().then_some(()));
        find_starting().map_or(Ok(()), Err)?;
        for it in self.applications.all().iter_mut().filter(|it| is_idle(it)) {
            println!(
                "{:?}: leaving out a {} {:?} after {:?}",
                self.broker, it.library, it.role, it.errors[0]
            );
            it.is_left_out = true;
        }
        Ok(())
    }

    fn step(&mut self, name: &'static str, act: impl FnOnce(&mut Self)) {
        let start = Instant::now();
        self.steps.push((start, name));
        act(self);
        self.await_progress(STALL);
        println!("{:?}: {name}, {:.0?}", self.broker, start.elapsed());
    }

    fn roll(&mut self) {
        for id in self.cluster.ids() {
            self.stop(id);
            self.broker.start(&mut self.cluster[id]);
            self.await_full_isr();
            self.await_progress(STALL);
        }
    }

    /// A lease on a segment holds the recovery for longer than a stall, while new clients start.
    fn recover(&mut self) {
        self.stop(RECOVERING);
        let data = self.cluster[RECOVERING].data();
        std::fs::remove_file(data.join(".kafka_cleanshutdown")).expect("the stop was clean");
        let segment = data.join("input-0/00000000000000000000.log");
        let lease = it::lease::take(&segment);
        let inode = format!(":{} ", segment.metadata().expect("it has a lease").ino());
        let is_held = || {
            let locks = std::fs::read_to_string("/proc/locks").expect("Linux has it");
            locks.lines().any(|line| line.contains("BREAKING") && line.contains(&inode))
        };
        self.broker.start(&mut self.cluster[RECOVERING]);
        self.cluster[RECOVERING]
            .wait_at_most(KAFKA_START_MAX, "the recovery opens the segment", |_| is_held());
        let bootstraps = [self.bootstrap(&[RECOVERING, 1]), self.bootstrap(&[3, RECOVERING])];
        for library in LIBRARIES {
            for bootstrap in bootstraps.iter().cycle().take(NEW_CLIENTS_COUNT) {
                self.applications.start(library, Role::NewProducer, "output", 3_600_000, bootstrap);
            }
            // The later errors of Platformatic's consumer depend on which broker is its coordinator.
            for _ in 0..if library == "platformatic" { NEW_CLIENTS_COUNT } else { 1 } {
                self.applications.start(library, Role::NewConsumer, "input", 0, &bootstraps[0]);
            }
        }
        sleep(STALL + Duration::from_secs(5));
        assert!(is_held(), "the kernel has broken the lease early");
        drop(lease);
        self.await_full_isr();
    }

    /// Every partition, also of the internal topics, loses its leader's replica twice and gets two new ones.
    fn reassign(&mut self) {
        let address = self.cluster[1].address();
        let mut connection = Connection::connect(address, "routine", HANG).expect("node 1 runs");
        let topics = ["input", "output", "__consumer_offsets", "__transaction_state"];
        let before = topics.map(|topic| (topic, self.cluster.wait_for(topic, "it is there", |_| true)));
        for positions in [&[1, 2][..], &[2, 0], &[0, 1, 2]] {
            let target = |replicas: &[i32]| Vec::from_iter(positions.iter().map(|index| replicas[*index]));
            let topics = before.iter().map(|(topic, partitions)| {
                let partitions = (0..).zip(partitions).map(|(partition_index, it)| ReassignablePartition {
                    partition_index,
                    replicas: Some(target(&it.replicas)),
                });
                ReassignableTopic { name: (*topic).into(), partitions: partitions.collect() }
            });
            let request =
                AlterPartitionReassignmentsRequest { topics: topics.collect(), ..Default::default() };
            assert_eq!(connection.call_highest(&request).expect("node 1 responds").error_code, 0);
            for (topic, partitions) in &before {
                wait_until(&format!("{topic} has moved"), || {
                    let now =
                        self.cluster.wait_for(topic, "it is in sync", |it| it.isr.len() == it.replicas.len());
                    now.iter().zip(partitions).all(|(now, before)| now.replicas == target(&before.replicas))
                });
            }
            self.await_progress(STALL);
        }
    }

    /// One is a default of all topics, and the other resizes a thread pool of one broker.
    fn change_configs(&mut self) {
        for change in [
            "--entity-default --add-config log.retention.ms=86400000",
            "--entity-name 1 --add-config num.replica.fetchers=2",
        ] {
            self.cluster
                .tool("configs", &format!("--alter --entity-type brokers {change}"))
                .expect("a valid change");
            self.await_progress(STALL);
        }
    }

    fn stop(&mut self, id: i32) {
        let status = self.cluster[id].stop();
        assert!(status.success() || self.broker == Broker::KAFKA, "node {id}: {status}");
        sleep(DOWNTIME);
        self.await_progress(STALL);
    }

    fn bootstrap(&self, ids: &[i32]) -> String {
        Vec::from_iter(ids.iter().map(|id| self.cluster[*id].address().to_string())).join(",")
    }

    fn await_full_isr(&mut self) {
        for id in self.cluster.ids() {
            self.cluster[id].wait_at_most(KAFKA_START_MAX, "all replicas are in sync", |node| {
                sleep(Duration::from_millis(200));
                it::cluster::connect(node.address()).is_some_and(|mut connection| {
                    connection.metadata(None).is_ok_and(|metadata| {
                        let mut rows = metadata.topics.iter().flat_map(|topic| &topic.partitions);
                        metadata.brokers.len() == 3 && rows.all(|row| row.isr_nodes.len() == 3)
                    })
                })
            });
        }
    }

    /// Waits until each application has made progress from now on, or has made none for `limit`.
    fn await_progress(&self, limit: Duration) {
        let start = Instant::now();
        let is_decided = |it: &Application| {
            // A reader's first progress may rest on records from before the start.
            let (count, since) = if it.role.is_new() { (1, it.started) } else { (2, start) };
            it.progress.iter().rev().take_while(|at| **at > since).count() >= count
                || it.progress.last().unwrap_or(&it.started).elapsed() >= limit
        };
        while !self.applications.all().iter().all(is_decided) {
            sleep(Duration::from_millis(100));
        }
    }
}
