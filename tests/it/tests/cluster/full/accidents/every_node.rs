//! The same accident on every node, with Kafka as the oracle.
//!
//! Each accident has a topic of its own, so Kafka starts only once: on a copy of the stopped cluster, after
//! all accidents. Corelog then meets them on further copies: stopped, killed, and running. It must serve at
//! least Kafka's records, have as full an ISR, and take writes.
//!
//! A consumer stops at offsets that are lost between two segments, where Kafka's skips them. The records
//! after such a hole are fetched at their offsets.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use client::{Connection, FetchOptions};
use it::cluster::{BOTH, Cluster, Voters, poll};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};

use super::{Action, MINUTE, State, has_all};
use crate::accidents::{copy, segments};

const SETTINGS: [(&str, &str); 5] = [
    ("min.insync.replicas", "2"),
    ("corelog.shards", "1"),
    // The last node stops without a quorum.
    ("corelog.controlled.shutdown.timeout.ms", "5000"),
    ("log.retention.ms", "-1"),
    // The cleaner would merge the segments.
    ("log.cleaner.min.compaction.lag.ms", "9000000000000000"),
];
/// Three JVMs that start together need more time for their quorum.
const KAFKA_SETTINGS: [&str; 4] = [
    "controller.quorum.election.timeout.ms=5000",
    "controller.quorum.fetch.timeout.ms=20000",
    "broker.session.timeout.ms=30000",
    "initial.broker.registration.timeout.ms=900000",
];
/// Each record has a segment of its own.
const RECORDS_COUNT: i64 = 6;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Files {
    Oldest,
    OldestWithIndexes,
    Middle,
    Active,
    Indexes,
    LeaderEpochs,
    Directory,
}

/// The topic, its `cleanup.policy`, and its accident.
const CASES: [(&str, &str, Files, Action); 12] = [
    ("oldest-removed", "delete", Files::Oldest, Action::Remove),
    ("oldest-emptied", "delete", Files::Oldest, Action::Empty),
    ("oldest-with-indexes", "delete", Files::OldestWithIndexes, Action::Remove),
    ("compacted-removed", "compact", Files::Oldest, Action::Remove),
    ("compacted-emptied", "compact", Files::Oldest, Action::Empty),
    ("compacted-with-indexes", "compact", Files::OldestWithIndexes, Action::Remove),
    ("middle-removed", "delete", Files::Middle, Action::Remove),
    ("middle-emptied", "delete", Files::Middle, Action::Empty),
    ("active-removed", "delete", Files::Active, Action::Remove),
    ("indexes-removed", "delete", Files::Indexes, Action::Remove),
    ("epochs-removed", "delete", Files::LeaderEpochs, Action::Remove),
    ("directory-removed", "delete", Files::Directory, Action::Remove),
];

#[derive(Debug)]
struct Served {
    records: BTreeMap<Offset, Vec<u8>>,
    /// A consumer from the earliest offset reaches the last offset without an error.
    is_continuous: bool,
    isr_count: usize,
}

#[test]
fn after_an_accident_on_every_node_corelog_serves_what_kafka_serves() {
    let kafka = Path::new(env!("CARGO_MANIFEST_DIR")).join("../compat/peer/kafka");
    if !Command::new(&kafka).arg("fetch").status().is_ok_and(|status| status.success()) {
        return it::skipped("Kafka cannot be fetched");
    }
    let mut cluster = Cluster::format("every-node", &[BOTH; 3], Voters::Static, &SETTINGS);
    start_in_sync(&mut cluster, &[]);
    for (topic, policy, ..) in CASES {
        let configs = format!("--config segment.ms=1 --config cleanup.policy={policy}");
        cluster[1].tool(&format!("topics --create --topic {topic} --replica-assignment 1:2:3 {configs}"));
        for number in 0..RECORDS_COUNT {
            assert!(poll(MINUTE, || produce(&cluster, topic, number)).is_some(), "{topic} takes no record");
        }
    }
    wait_until_in_sync(&cluster, &CASES.map(|(topic, ..)| topic));
    for id in 1..=3 {
        cluster[id].stop();
        copy(&cluster[id].data(), &cluster[id].folder().join("intact"));
    }

    hurt(&cluster);
    for id in 1..=3 {
        let mut command = Command::new(&kafka);
        command.args(["tool", "run-class", "kafka.Kafka"]).arg(cluster[id].properties());
        command.args(KAFKA_SETTINGS.into_iter().flat_map(|setting| ["--override", setting]));
        cluster[id].start_program(command, |_| {});
    }
    let is_full = |topic| served(&cluster, topic).filter(|it| it.isr_count == 3);
    assert!(poll(15 * MINUTE, || is_full("indexes-removed")).is_some(), "Kafka does not start");
    let oracle = CASES.map(|(topic, ..)| {
        let served = poll(MINUTE, || is_full(topic)).or_else(|| served(&cluster, topic));
        println!("Kafka, {topic}: {:?}", served.as_ref().map(|it| (it.records.keys(), it.isr_count)));
        served
    });

    for state in [State::Stopped, State::Killed, State::Running] {
        for id in 1..=3 {
            cluster[id].kill();
            fs::remove_dir_all(cluster[id].data()).expect("a writable folder");
            copy(&cluster[id].folder().join("intact"), &cluster[id].data());
        }
        if state != State::Stopped {
            start_in_sync(&mut cluster, &CASES.map(|(topic, ..)| topic));
        }
        if state == State::Killed {
            (1..=3).for_each(|id| cluster[id].kill());
        }
        hurt(&cluster);
        if state == State::Running {
            judge(&cluster, &oracle, "Running");
            (1..=3).for_each(|id| _ = cluster[id].stop());
        }
        (1..=3).for_each(|id| cluster[id].start());
        judge(&cluster, &oracle, &format!("{state:?}, after the start"));
    }
    (1..=3).for_each(|id| cluster[id].kill());
}

fn judge(cluster: &Cluster, oracle: &[Option<Served>], when: &str) {
    for ((topic, _, files, _), kafka) in CASES.iter().zip(oracle) {
        let Some(kafka) = kafka else { continue };
        let may_stop = matches!(files, Files::Middle | Files::Active);
        let new = poll(3 * MINUTE, || produce(cluster, topic, RECORDS_COUNT));
        let is_as_good = |it: &Served| {
            has_all(&it.records, &kafka.records)
                && new.is_some_and(|offset| it.records.contains_key(&offset))
                && (it.is_continuous || may_stop)
                && it.isr_count >= kafka.isr_count
        };
        let found = poll(3 * MINUTE, || served(cluster, topic).filter(is_as_good));
        assert!(
            found.is_some(),
            "{when}, {topic}: {:?} with {new:?}, Kafka {kafka:?}",
            served(cluster, topic)
        );
    }
    println!("{when}: as Kafka");
}

fn hurt(cluster: &Cluster) {
    for ((topic, _, files, action), id) in CASES.iter().flat_map(|case| (1..=3).map(move |id| (case, id))) {
        let dir = cluster[id].data().join(format!("{topic}-0"));
        let logs = segments(&dir);
        let with = |suffixes: &[&str], count| {
            let logs = logs.iter().take(count);
            Vec::from_iter(logs.flat_map(|log| suffixes.iter().map(|suffix| log.with_extension(suffix))))
        };
        let paths = match files {
            Files::Oldest => with(&["log"], 2),
            Files::OldestWithIndexes => with(&["log", "index", "timeindex", "snapshot"], 2),
            Files::Middle => vec![logs[2].clone()],
            Files::Active => vec![logs[logs.len() - 1].clone()],
            Files::Indexes => with(&["index", "timeindex"], logs.len()),
            Files::LeaderEpochs => vec![dir.join("leader-epoch-checkpoint")],
            Files::Directory => vec![dir.clone()],
        };
        paths.iter().for_each(|path| action.apply(path, path));
    }
}

fn start_in_sync(cluster: &mut Cluster, topics: &[&str]) {
    cluster.start(1..=3);
    wait_until_in_sync(cluster, topics);
}

fn wait_until_in_sync(cluster: &Cluster, topics: &[&str]) {
    for topic in topics {
        let is_in_sync = || leader(cluster, topic).filter(|(_, isr_count)| *isr_count == 3);
        assert!(poll(3 * MINUTE, is_in_sync).is_some(), "{topic} is not in sync");
    }
}

/// A connection to the topic's leader, and the size of the ISR.
fn leader(cluster: &Cluster, topic: &str) -> Option<(Connection, usize)> {
    // The callers poll.
    std::thread::sleep(Duration::from_millis(100));
    let connect = |id: i32| Connection::connect(cluster[id].address(), "accidents", MINUTE / 4).ok();
    let mut first = connect(1)?;
    let topics = first.metadata(None).ok()?.topics;
    let row = topics.into_iter().find(|it| it.name.as_deref() == Some(topic))?.partitions.pop()?;
    Some((connect(Some(row.leader_id).filter(|id| *id > 0)?)?, row.isr_nodes.len()))
}

fn produce(cluster: &Cluster, topic: &str, number: i64) -> Option<Offset> {
    let text = number.to_string();
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(
        Timestamp(1_700_000_000_000 + 10 * number),
        Some(text.as_bytes()),
        Some(text.as_bytes()),
        [],
    );
    let produced = leader(cluster, topic)?.0.produce(topic, 0, &batch.finish(), &Default::default());
    Some(produced.ok()?.base_offset)
}

fn served(cluster: &Cluster, topic: &str) -> Option<Served> {
    let (mut connection, isr_count) = leader(cluster, topic)?;
    let [start, end] = [-2, -1].map(|which| connection.list_offset(topic, 0, Timestamp(which)).ok());
    let mut next = start?.0;
    let end = end?.0;
    let mut served = Served { records: BTreeMap::new(), is_continuous: true, isr_count };
    while next < end {
        let fetched =
            connection.fetch(topic, 0, next, &FetchOptions { max_wait_ms: 0, ..Default::default() });
        let Some(fetched) = fetched.ok().filter(|it| it.next_offset > next) else {
            served.is_continuous = false;
            next = next.plus(1);
            continue;
        };
        next = fetched.next_offset;
        served
            .records
            .extend(fetched.records.into_iter().map(|it| (it.offset, it.value.unwrap_or_default())));
    }
    Some(served)
}
