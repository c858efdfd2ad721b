//! Holds the instructions of three whole nodes for one request to a budget, under callgrind.
//!
//! Each node has one shard and uses epoll, since valgrind has no io_uring. One request is in flight, so
//! nothing is batched: this is the cost at a moderate load. An idle period of the same length is subtracted.
//!
//! Valgrind makes a round trip over loopback as long as one across a network, so that the nodes would
//! pipeline their fetches. The budgets are of loopback, and turn that off. Only `pipelined` leaves it on.
//!
//! `BUDGETS` names the workloads to run. `BUDGETS_PROFILES` names a folder that gets their profiles, for
//! `callgrind_annotate`.

mod workloads;

use super::brokers::Brokers;
use client::Security;
use it::cluster::{BOTH, Cluster, Voters};
use it::node::Node;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use workloads::Workload;

/// Each is above its count in a `release` build for x86-64 by 3 %, or by twice the spread of five runs. Lower
/// it when the code gets cheaper. Raise it only with a commit that says what users get for it.
const BUDGETS: [(&str, Workload, u64); 7] = [
    ("single", workloads::single, 15_100),
    ("replicated", workloads::replicated, 80_200),
    ("keyed", workloads::keyed, 399_900),
    ("consumed", workloads::consumed, 470_000),
    ("share", workloads::share, 128_200),
    ("commit", workloads::commit, 108_900),
    ("pipelined", workloads::replicated, 92_000),
];
/// Other CPUs need other numbers of instructions, so they get only a rough check.
const BUDGET_PERCENT: u64 = if cfg!(target_arch = "x86_64") { 100 } else { 150 };

const REQUESTS_COUNT: u32 = 160;
const PAUSE: Duration = Duration::from_millis(50);
/// Background work or a pause of the host adds to a count, and then the period is repeated.
const ATTEMPTS_MAX: usize = 6;

#[test]
fn whole_nodes_keep_to_their_budgets_of_instructions() {
    if skips::is_missing("valgrind") {
        return;
    }
    let names = std::env::var("BUDGETS").ok();
    let is_chosen = |name: &str| names.as_ref().is_none_or(|names| names.split(',').any(|it| it == name));
    let chosen = Vec::from_iter(BUDGETS.into_iter().filter(|(name, ..)| is_chosen(name)));
    assert!(!chosen.is_empty(), "BUDGETS names no workload");
    let is_pipelined = |(name, ..): &(&str, Workload, u64)| *name == "pipelined";
    let clusters = chosen.chunk_by(|one, other| is_pipelined(one) == is_pipelined(other));
    let faults = Vec::from_iter(clusters.flat_map(|budgets| exceeded(budgets, is_pipelined(&budgets[0]))));
    assert!(faults.is_empty(), "over budget: {faults:?}");
}

/// Runs the workloads on one cluster, and returns the names of those above their budgets.
fn exceeded(budgets: &[(&'static str, Workload, u64)], is_pipelined: bool) -> Vec<&'static str> {
    let cluster = start(is_pipelined);
    workloads::place_coordinators(&cluster);
    let mut faults = Vec::new();
    for &(name, workload, budget) in budgets {
        let budget = budget * BUDGET_PERCENT / 100;
        let mut request = workload(&cluster, Brokers::connect(&cluster, name, &Security::default()));
        (0..20).for_each(|_| request());
        // The sweeps of the followers' sessions slow down after a change of the metadata.
        std::thread::sleep(Duration::from_secs(4));
        let counts = (0..ATTEMPTS_MAX).map(|_| {
            dump(&cluster, "start");
            let (loaded, took) = period(&cluster, name, &mut *request, Duration::ZERO);
            let (idle, _) = period(&cluster, "idle", &mut || (), took);
            let each = loaded
                .iter()
                .zip(idle)
                .map(|(all, idle)| all.saturating_sub(idle) / u64::from(REQUESTS_COUNT));
            let each = Vec::from_iter(each);
            let count: u64 = each.iter().sum();
            println!("{name}: {count} instructions a request, at most {budget}; by node {each:?}");
            assert!(count > 1_000, "callgrind has not counted");
            count
        });
        if counts.into_iter().all(|count| count > budget) {
            faults.push(name);
        }
    }
    faults
}

fn start(is_pipelined: bool) -> Cluster {
    let settings = [
        ("controller.quorum.election.timeout.ms", "3000"),
        ("controller.quorum.fetch.timeout.ms", "20000"),
        ("broker.session.timeout.ms", "60000"),
        // Periodic work would fall into one period more often than into the other.
        ("replica.high.watermark.checkpoint.interval.ms", "3600000"),
        ("log.flush.offset.checkpoint.interval.ms", "3600000"),
        ("log.flush.start.offset.checkpoint.interval.ms", "3600000"),
        ("metadata.max.idle.interval.ms", "0"),
        ("offsets.topic.num.partitions", "1"),
        ("share.coordinator.state.topic.num.partitions", "1"),
        ("group.share.session.timeout.ms", "60000"),
        ("corelog.shards", "1"),
        ("corelog.replica.pipelining", if is_pipelined { "true" } else { "false" }),
        ("corelog.runtime", "epoll"),
        ("corelog.watchdog", "false"),
        ("corelog.slow.request.ms", "60000"),
    ];
    let mut cluster = Cluster::format("budgets", &[BOTH; 3], Voters::Static, &settings);
    for id in cluster.ids() {
        let mut command = Command::new("valgrind");
        command.args(["--tool=callgrind", "--instr-atstart=no"]);
        command.arg(format!("--callgrind-out-file={}", cluster[id].folder().join("profile").display()));
        command.arg(it::binary()).arg("start").arg(cluster[id].properties());
        // The test may run under a preloaded library that fakes the clock.
        cluster[id].start_program(command, |command| _ = command.env_remove("LD_PRELOAD"));
    }
    for id in cluster.ids() {
        let is_ready = |node: &Node| node.times_logged("msg=ready") > 0;
        cluster[id].wait_at_most(Duration::from_mins(5), "it is ready", is_ready);
    }
    cluster.ids().for_each(|id| control(&cluster[id], &["instrumentation", "on"]));
    cluster
}

/// Paces the requests, and waits until `length` has passed. Returns each node's instructions, and the time.
fn period(
    cluster: &Cluster,
    name: &str,
    request: &mut dyn FnMut(),
    length: Duration,
) -> (Vec<u64>, Duration) {
    let began = Instant::now();
    for _ in 0..REQUESTS_COUNT {
        let sent_at = Instant::now();
        request();
        std::thread::sleep(PAUSE.saturating_sub(sent_at.elapsed()));
    }
    std::thread::sleep(length.saturating_sub(began.elapsed()));
    let took = began.elapsed();
    (dump(cluster, name), took)
}

/// Each node's instructions since the last dump.
fn dump(cluster: &Cluster, name: &str) -> Vec<u64> {
    let count = |id: i32| {
        control(&cluster[id], &["dump"]);
        let files = std::fs::read_dir(cluster[id].folder().path()).expect("the node has a folder");
        let mut paths = files.map(|file| file.expect("it can be listed").path());
        let path = paths.find(|it| it.file_stem() == Some("profile".as_ref()) && it.extension().is_some());
        let path = path.expect("callgrind has written a profile");
        let profile = std::fs::read_to_string(&path).expect("it is text");
        std::fs::remove_file(path).expect("the file is the test's");
        if let Some(folder) = std::env::var_os("BUDGETS_PROFILES") {
            std::fs::write(Path::new(&folder).join(format!("{name}.{id}")), &profile).expect("a folder");
        }
        let total = profile.lines().find_map(|line| line.strip_prefix("totals: ")?.parse().ok());
        total.expect("the profile has a total")
    };
    cluster.ids().map(count).collect()
}

/// Valgrind takes the command when the node next runs, which it does several times a second.
fn control(node: &Node, command: &[&str]) {
    let pid = format!("--pid={}", node.pid().expect("it runs"));
    let output = Command::new("vgdb").arg(pid).args(command).output().expect("valgrind includes vgdb");
    assert!(output.status.success(), "{output:?}");
}
