//! A year of uptime: a preload library steps the clocks of three nodes by a day, 400 times. A producer, a
//! fetch session and a group member keep their TLS 1.2 connections. Each day has a new user, token, ACLs,
//! client id, producers, transactional id, three kinds of group and a topic, a segment that is kept, and a
//! leader change.
//!
//! - Everything expires on its day. The only warnings may be of slow requests and writes, which a step
//!   causes, and of the controller while a measurement freezes it.
//! - From the middle to the end, the live heap, descriptors, series and idle wake-ups may grow by 5 %, and
//!   the heap by 1 KiB more for each kept segment.
//! - After a week of NoOpRecords, a restart may take twice the memory of the first start.
//!
//! `UPTIME_DAYS` is the number of days. With fewer than 100 the heap still grows in the second half, until
//! each node has the 16 scrapes that it keeps for rates. `UPTIME_BATCHES` is the number of batches in each
//! day's segment; a debug build needs a small one.

mod daily;
mod steady;
mod usage;

use super::brokers::{self, Brokers};
use daily::{Daily, WEEKLY, create_topic};
use it::clock::SteppedClock;
use it::cluster::{BOTH, Cluster, Voters, poll, security};
use it::metadata_log;
use it::node::free_ports;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use steady::{KEPT, Steady};

const DAY_SECONDS: u64 = 24 * 60 * 60;
/// Kafka's default retention of segments, offsets and transactional ids.
const DAYS_KEPT: i64 = 7;
/// Sessions and requests have to outlast a step, so each of `TIMEOUTS` ends with the second one.
const DAYS_OF_TIMEOUTS: i64 = 2;
const TIMEOUT_MS: u64 = DAYS_OF_TIMEOUTS as u64 * DAY_SECONDS * 1000;
const TIMEOUTS: [&str; 7] = [
    "connections.max.idle.ms",
    "producer.id.expiration.ms",
    "group.max.session.timeout.ms",
    "group.consumer.session.timeout.ms",
    "group.consumer.max.session.timeout.ms",
    "group.share.session.timeout.ms",
    "group.share.max.session.timeout.ms",
];
/// A node sends some of these requests only every few seconds, so several steps can pass between two.
const NODE_TIMEOUT_MS: u64 = 20 * DAY_SECONDS * 1000;
const NODE_TIMEOUTS: [&str; 7] = [
    "broker.session.timeout.ms",
    "controller.quorum.fetch.timeout.ms",
    "controller.quorum.request.timeout.ms",
    "controller.socket.timeout.ms",
    "replica.lag.time.max.ms",
    "replica.socket.timeout.ms",
    "request.timeout.ms",
];
/// The warnings of a node whose controller a measurement has frozen.
const WHILE_FROZEN: [&str; 2] =
    ["for=BrokerHeartbeat why=\"request timed out\"", "no response from the controller"];
/// An idle controller writes two a second.
const NO_OPS_PER_WEEK: i64 = 2 * 7 * DAY_SECONDS as i64;

const STORES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../protocol/security/tls/tests/data");
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";
const PLAIN_LOGIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required username=admin password=a user_admin=a;";

#[test]
fn a_year_of_uptime_leaks_nothing_and_everything_expires_on_its_day() {
    let day_count = count("UPTIME_DAYS", 400);
    // Both measurements then see the same leaders.
    assert!(day_count > 0 && day_count % 4 == 0, "UPTIME_DAYS must be a multiple of 4");
    let mut clock = SteppedClock::build();
    let (mut cluster, admins) = format();
    let with_default_timeouts =
        cluster.ids().map(|id| std::fs::read(cluster[id].properties()).expect("it is there"));
    let with_default_timeouts: Vec<Vec<u8>> = with_default_timeouts.collect();
    let timeouts = NODE_TIMEOUTS.map(|key| format!("{key}={NODE_TIMEOUT_MS}"));
    cluster.ids().for_each(|id| crate::set(&cluster[id], &timeouts.each_ref().map(String::as_str)));
    let first_peaks = start(&mut cluster, &clock);
    let (mut steady, mut daily) = connect(&cluster, day_count);
    let mut read_sizes: Vec<usize> = cluster.ids().map(|id| log(&cluster, id).len()).collect();

    let began = Instant::now();
    let mut measured = Vec::new();
    let mut descriptors = Vec::new();
    let mut faults = Vec::new();
    for day in 1..=day_count {
        steady.work(clock.now());
        daily.work(&cluster, clock.now());
        it::http::get(admins[day as usize % 3], "/metrics");
        clock.step(DAY_SECONDS);
        daily.check_expiration();
        descriptors.push(usage::descriptor_counts(&cluster));
        if day % (day_count / 2) == 0 {
            faults.extend(take_warnings(&cluster, &mut read_sizes).take(30));
            measured.push(usage::measure(&cluster, &clock, &admins, &descriptors));
            let is_expected = |line: &String| WHILE_FROZEN.iter().any(|words| line.contains(words));
            faults.extend(take_warnings(&cluster, &mut read_sizes).filter(|line| !is_expected(line)));
            println!("day {day}, after {:.0?}:", began.elapsed());
            measured.last().into_iter().flatten().for_each(|usage| println!("  {usage:?}"));
        }
    }
    for (index, id) in cluster.ids().enumerate() {
        let grown = measured[1][index].growth_since(&measured[0][index], day_count as u64 / 2);
        faults.extend(grown.into_iter().map(|it| format!("node {id}: {it}")));
    }

    drop((steady, daily));
    add_idle_week(&mut cluster, &mut clock);
    for (id, properties) in cluster.ids().zip(with_default_timeouts) {
        std::fs::write(cluster[id].properties(), properties).expect("it is writable");
    }
    for ((id, first), last) in cluster.ids().zip(first_peaks).zip(start(&mut cluster, &clock)) {
        println!(
            "node {id} peaks at {} KiB in its first start, and at {} KiB in its last",
            first >> 10,
            last >> 10
        );
        faults.extend(
            (last > 2 * first).then(|| format!("node {id}: a start's memory from {first} to {last}")),
        );
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// The warnings and errors that each node has logged beyond its read size, which this advances.
fn take_warnings(cluster: &Cluster, read_sizes: &mut [usize]) -> impl Iterator<Item = String> + use<> {
    // A request or write that is in flight during a step takes a day.
    let is_expected = |line: &str| line.contains(" level=info ") || line.contains("msg=\"slow ");
    let mut warnings = Vec::new();
    for (id, read_size) in cluster.ids().zip(read_sizes) {
        let log = log(cluster, id);
        let lines = log[std::mem::replace(read_size, log.len())..].lines();
        warnings.extend(lines.filter(|line| !is_expected(line)).map(|line| format!("node {id}: {line}")));
    }
    warnings.into_iter()
}

fn count(variable: &str, default: i64) -> i64 {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

/// Returns the cluster and its admin listeners. Clients and replicas use TLS 1.2.
fn format() -> (Cluster, Vec<SocketAddr>) {
    let key_store = format!("{STORES}/server.pem");
    let trust_store = format!("{STORES}/ca.crt");
    let scram = format!("{SCRAM_MODULE};");
    let timeout = TIMEOUT_MS.to_string();
    let mut settings = vec![
        ("listener.security.protocol.map", "PLAINTEXT:SASL_SSL,CONTROLLER:PLAINTEXT"),
        ("ssl.keystore.location", &key_store),
        ("ssl.truststore.location", &trust_store),
        ("ssl.enabled.protocols", "TLSv1.2"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("listener.name.plaintext.plain.sasl.jaas.config", PLAIN_LOGIN),
        ("listener.name.plaintext.scram-sha-256.sasl.jaas.config", &scram),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:admin"),
        ("delegation.token.secret.key", "secret"),
        ("corelog.shards", "2"),
        ("offsets.topic.replication.factor", "3"),
        ("offsets.topic.num.partitions", "3"),
        ("transaction.state.log.replication.factor", "3"),
        ("transaction.state.log.num.partitions", "3"),
        ("share.coordinator.state.topic.num.partitions", "3"),
        // Abandoned sessions stay until the cache is full.
        ("max.incremental.fetch.session.cache.slots", "32"),
        // These only shorten a day's work.
        ("group.share.assignment.interval.ms", "0"),
        ("replica.fetch.wait.max.ms", "250"),
    ];
    settings.extend(TIMEOUTS.map(|key| (key, timeout.as_str())));
    let mut cluster = Cluster::format("uptime", &[BOTH; 3], Voters::Static, &settings);
    cluster.connect_as(&login("PLAIN", PLAIN_LOGIN));
    let admins = Vec::from(free_ports::<3>().map(|port| SocketAddr::from(([127, 0, 0, 1], port))));
    for (id, admin) in cluster.ids().zip(&admins) {
        crate::set(&cluster[id], &[&format!("corelog.admin.listener={admin}")]);
    }
    (cluster, admins)
}

/// The properties of a client.
fn login(mechanism: &str, jaas: &str) -> String {
    format!(
        "security.protocol=SASL_SSL\nssl.truststore.location={STORES}/ca.crt\nsasl.mechanism={mechanism}\nsasl.jaas.config={jaas}\n"
    )
}

fn connect(cluster: &Cluster, day_count: i64) -> (Steady, Daily) {
    // With a quota, the nodes keep state for each user and client id.
    let quotas = "producer_byte_rate=1000000000,consumer_byte_rate=1000000000,request_percentage=100000";
    let entity = "--entity-type users --entity-default --entity-type clients --entity-default";
    cluster.tool("configs", &format!("--alter {entity} --add-config {quotas}")).expect("the quotas are set");
    let security = security(&login("PLAIN", PLAIN_LOGIN));
    let mut admin = Brokers::connect(cluster, "admin", &security);
    let daily_segments = ("segment.ms", "3600000");
    let kept = [daily_segments, ("retention.ms", "-1"), ("index.interval.bytes", "1")];
    for (topic, replicas, configs) in [(KEPT, [1, 2, 3], &kept[..]), (WEEKLY, [3, 2, 1], &[daily_segments])] {
        create_topic(admin.node(1), topic, replicas, configs);
        cluster.wait_for(topic, "it has a leader", |partition| partition.leader == replicas[0]);
    }
    brokers::retry("ListOffsets", || admin.node(1).list_offset(KEPT, 0, protocol::Timestamp(-1)));
    (Steady::start(Brokers::connect(cluster, "steady", &security), day_count), Daily::new(admin))
}

/// Starts all nodes, and returns the peak memory of each once all are ready.
fn start(cluster: &mut Cluster, clock: &SteppedClock) -> Vec<u64> {
    let ready_counts: Vec<usize> = cluster.ids().map(|id| cluster[id].times_logged("msg=ready")).collect();
    cluster.ids().for_each(|id| clock.start(&mut cluster[id]));
    for (id, before) in cluster.ids().zip(ready_counts) {
        wait_long("the node is ready", || cluster[id].times_logged("msg=ready") > before);
    }
    cluster.ids().map(|id| cluster[id].resident_bytes_peak()).collect()
}

/// Kills the nodes, and gives them the NoOpRecords of a week, which the steps have skipped.
fn add_idle_week(cluster: &mut Cluster, clock: &mut SteppedClock) {
    // A snapshot is due every hour.
    for id in cluster.ids() {
        metadata_log::wait_for_snapshot(&cluster[id], || {
            clock.step(60 * 60);
            std::thread::sleep(Duration::from_secs(1));
        });
    }
    cluster.ids().for_each(|id| cluster[id].kill());
    let end = metadata_log::last_batch(&cluster[1]).1.plus(NO_OPS_PER_WEEK);
    cluster.ids().for_each(|id| metadata_log::append_no_ops(&cluster[id], end, 0));
}

fn wait_long(what: &str, holds: impl Fn() -> bool) {
    let check = || {
        std::thread::sleep(Duration::from_millis(200));
        holds().then_some(())
    };
    assert!(poll(Duration::from_mins(5), check).is_some(), "never saw that {what}");
}

fn log(cluster: &Cluster, id: i32) -> String {
    std::fs::read_to_string(cluster[id].log_file()).expect("the node has started")
}
