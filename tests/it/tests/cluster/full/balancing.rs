//! Balancing and decommissioning while nodes and the tool fail.

use crate::SHORT_SESSIONS;
use crate::balancer::report;
use crate::balancing::ONE_SHARD;
use it::balancing::{BALLAST, CRAWL, Tool, add_ballast, await_even, await_no_throttle};
use it::cluster::{BOTH, BROKER, Cluster, Voters, corelog, wait_until};
use it::load::Load;
use it::node::{CLUSTER_ID, Node};
use it::scrape::Scrape;
use it::tmpfs::Tmpfs;

/// Three loaded nodes and a new broker, with a balance in mid-move.
fn growing(word: &str, options: &str) -> (Cluster, Load, Tool) {
    let settings = [SHORT_SESSIONS[0], SHORT_SESSIONS[1], ONE_SHARD];
    let mut cluster = Cluster::format(word, &[BOTH, BOTH, BOTH, BROKER], Voters::Static, &settings);
    cluster.start(1..=3);
    add_ballast(&cluster);
    let load = Load::start(&cluster, 1);
    cluster.start([4]);
    let tool = Tool::start(&cluster, &format!("balance --execute {CRAWL} {options}"));
    tool.wait_for(&format!("Moving {BALLAST}"));
    (cluster, load, tool)
}

/// Sets or deletes rates of the brokers' own, which take precedence over the tool's.
fn override_rates(cluster: &Cluster, option: &str, value: &str) {
    let keys =
        ["leader", "follower"].map(|side| format!("{side}.replication.throttled.rate{value}")).join(",");
    for id in cluster.ids() {
        cluster.tool("configs", &format!("--alter --broker {id} {option} {keys}")).unwrap();
    }
}

fn status(cluster: &Cluster) -> String {
    cluster.tool("cluster status", "").unwrap_or_else(|printed| printed)
}

fn check(cluster: &Cluster, load: Load) {
    await_even(cluster);
    await_no_throttle(cluster);
    load.wait_for_progress();
    load.check(cluster);
}

#[test]
fn a_balance_continues_after_the_tool_is_killed() {
    let (cluster, load, mut tool) = growing("tool-killed", "");
    assert!(status(&cluster).contains("Balancing: active"));
    tool.process.kill().unwrap();
    wait_until("the crash shows", || status(&cluster).contains("Balancing: interrupted, by "));
    let next = Tool::start(&cluster, "balance --execute");
    next.wait_for("its lease to expire");
    next.wait_for("Moves completed");
    next.finish(0);
    check(&cluster, load);
}

#[test]
fn a_balance_completes_when_the_controller_and_the_target_are_killed() {
    let (mut cluster, load, tool) = growing("nodes-killed", "");
    for id in [cluster.quorum().leader, 4] {
        assert!(cluster.tool("reassign-partitions", "--list").unwrap().contains(BALLAST));
        cluster[id].kill();
        cluster.wait_for(BALLAST, "it is fenced", |now| !now.isr.contains(&id));
        if id == 4 {
            tool.wait_for("is stalled: target broker 4 is down");
        }
        cluster.start([id]);
    }
    override_rates(&cluster, "--add-config", "=50000000");
    tool.finish(0);
    assert!(cluster.tool("configs", "--describe --broker 4").unwrap().contains("rate=50000000"));
    override_rates(&cluster, "--delete-config", "");
    check(&cluster, load);
}

#[test]
fn moves_to_a_target_that_stays_dead_are_cancelled() {
    let (mut cluster, load, tool) = growing("target-dead", "--cancel-after 2000");
    cluster[4].kill();
    assert!(tool.finish(1).contains("is cancelled: target broker 4 is down"));
    cluster.wait_for(BALLAST, "it has its old replicas", |now| !now.replicas.contains(&4));
    await_no_throttle(&cluster);
    Tool::start(&cluster, "decommission --broker 4").finish(0);
    check(&cluster, load);
}

#[test]
fn an_interrupted_balance_continues_until_another_command_cancels_it() {
    let (cluster, load, tool) = growing("interrupted", "");
    tool.interrupt();
    assert!(tool.finish(130).contains("Run this again to continue"));
    let printed = status(&cluster);
    for text in ["was interrupted", "leader.replication.throttled.rate=10000", "replicas of topic ballast.v1"]
    {
        assert!(printed.contains(text), "{printed}");
    }
    let next = Tool::start(&cluster, &format!("balance --execute {CRAWL}"));
    next.wait_for(" in flight, ");
    let printed = Tool::start(&cluster, "balance --cancel --disk-limit 10").finish(0);
    assert!(printed.contains("The moves are cancelled") && !printed.contains("stalled"));
    assert!(next.finish(1).contains("another run has cancelled this one"));
    cluster.wait_for(BALLAST, "it has its old replicas", |now| !now.replicas.contains(&4));
    await_no_throttle(&cluster);
    load.check(&cluster);
}

#[test]
fn the_balancer_replaces_the_replicas_of_a_long_dead_broker() {
    let replace_after = "corelog.balancer.replace.dead.broker.after.ms";
    let settings = [
        SHORT_SESSIONS[0],
        SHORT_SESSIONS[1],
        ONE_SHARD,
        ("corelog.balancer.enable", "true"),
        ("corelog.balancer.interval.ms", "300"),
        ("corelog.balancer.disk.percent.max", "100"),
        (replace_after, "3600000"),
    ];
    let mut cluster = Cluster::format("dead", &[BOTH, BROKER, BROKER, BROKER], Voters::Static, &settings);
    crate::set(&cluster[1], &[&format!("corelog.admin.listener={}", cluster[1].external())]);
    // The oldest broker runs the balancer.
    cluster.start([1]);
    cluster.start(2..=4);
    add_ballast(&cluster);
    let load = Load::start(&cluster, 2);
    await_even(&cluster);
    await_no_throttle(&cluster);

    cluster[4].kill();
    wait_until("the balancer sees the outage", || {
        report(&cluster[1])["problems"].to_string().contains("broker 4 is down")
    });
    let partitions = cluster.wait_for(BALLAST, "it is fenced", |now| !now.isr.contains(&4));
    assert_eq!(partitions.iter().filter(|now| now.replicas.contains(&4)).count(), 3);

    cluster.tool("configs", &format!("--alter --broker-defaults --add-config {replace_after}=5000")).unwrap();
    assert_eq!(await_even(&cluster)[0], [6; 3]);
    wait_until("the reason is logged", || cluster[1].times_logged("replace dead broker 4") > 0);
    await_no_throttle(&cluster);
    load.wait_for_progress();

    cluster.start([4]);
    check(&cluster, load);
}

#[test]
fn a_reused_broker_id_is_filled_once_its_cordon_is_lifted() {
    let mut cluster = Cluster::up("reused", &[BOTH, BROKER], &[ONE_SHARD]);
    cluster.create("t", 2, 1);
    let tool = Tool::start(&cluster, "decommission --broker 2");
    tool.wait_for("can be stopped now");
    let printed = status(&cluster);
    assert!(
        printed.contains("decommission of broker 2 is unfinished") && printed.contains("Cordon: "),
        "{printed}"
    );
    assert!(cluster[2].stop().success());
    tool.finish(0);
    cluster.start([2]);
    let fill = || cluster.tool("cluster fill", "--broker 2");
    wait_until("the broker is rejected", || fill().is_err_and(|why| why.contains("an earlier decommission")));
    assert!(Tool::start(&cluster, "decommission --cancel --broker 2").finish(0).contains("is lifted"));
    wait_until("a replica is planned", || fill().is_ok_and(|plan| plan.contains("[2]")));
}

#[test]
fn strays_are_shown_and_deleted_unless_they_may_be_the_only_copy() {
    let mut cluster = Cluster::format("strays", &[BOTH, BROKER, BROKER], Voters::Static, &[ONE_SHARD]);
    crate::set(&cluster[3], &[&format!("corelog.admin.listener={}", cluster[3].external())]);
    cluster.start(1..=3);
    let write = |cluster: &Cluster, topic: &str| {
        let options = format!("--topic {topic} --num-records 20 --record-size 1000 --throughput -1");
        cluster.tool("producer-perf-test", &options).unwrap();
    };
    for (topic, replicas) in [("copied", "1:3"), ("deleted", "3:1"), ("ahead", "3:2")] {
        cluster.tool("topics", &format!("--create --topic {topic} --replica-assignment {replicas}")).unwrap();
        cluster.wait_for(topic, "it is in sync", |now| now.isr.len() == 2);
        write(&cluster, topic);
    }
    // Broker 2 misses records of `ahead`, and then writes as many others at their offsets.
    assert!(cluster[2].stop().success());
    write(&cluster, "ahead");
    assert!(cluster[3].stop().success());
    cluster.start([2]);
    cluster.tool("leader-election", "--election-type unclean --topic ahead --partition 0").unwrap();
    write(&cluster, "ahead");
    cluster.tool("topics", "--delete --topic deleted").unwrap();
    Tool::start(&cluster, "decommission --broker 3").finish(0);
    cluster.start([3]);

    let metric = |name| Scrape::of(cluster[3].external()).sum(&format!("corelog_log_logmanager_{name}"), &[]);
    wait_until("the strays are counted", || {
        metric("straydirectories") == 3.0 && metric("straybytes") > 80_000.0
    });
    assert!(status(&cluster).contains("Strays: 3 on broker 3"));
    let strays = |options: &str| cluster.tool("cluster strays", options);
    let left = || {
        let names = cluster[3]
            .data()
            .read_dir()
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let mut names: Vec<String> = names.filter(|name| name.contains("-0.")).collect();
        names.sort();
        names
    };
    let all = left();
    let printed = strays("").unwrap();
    for state in ["fully replicated elsewhere", "unknown topic id", "beyond the leader's"] {
        assert!(printed.contains(state), "{printed}");
    }
    assert!(
        strays(&format!("--execute --name {},copied-0", all[0])).unwrap_err().contains("Nothing was deleted")
    );
    assert_eq!(left(), all);
    strays("--execute").unwrap();
    assert_eq!(left(), [&*all[0], &*all[2]]);
    strays(&format!("--execute --name {}", all[2])).unwrap();
    assert_eq!(left(), [&*all[0]]);
}

#[test]
fn a_plan_reports_the_permissions_that_its_run_would_lack() {
    let settings = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
        ONE_SHARD,
    ];
    let cluster = Cluster::up("permissions", &[BOTH, BROKER], &settings);
    cluster.create("t", 2, 1);
    for (resource, denied, text) in [
        ("--topic t", "AlterConfigs", "not authorized to describe and alter the topic's configs"),
        ("--cluster", "Alter", "not authorized for Alter on the cluster"),
    ] {
        for acl in [
            "--allow-principal User:* --operation All",
            &format!("--deny-principal User:* --operation {denied}"),
        ] {
            cluster.tool("acls", &format!("--add --force {acl} {resource}")).unwrap();
        }
        wait_until(text, || {
            cluster
                .tool("cluster decommission", "--broker 2 --dry-run --disk-limit 100")
                .is_err_and(|it| it.contains(text))
        });
    }
    let path = cluster[1].data().join(format!("t-9.{:032x}-stray", 1));
    std::fs::create_dir(&path).unwrap();
    let options = format!("--execute --name {}", path.file_name().unwrap().display());
    assert!(cluster.tool("cluster strays", &options).unwrap_err().contains("Cannot delete") && path.exists());
}

/// Formats the node again, with two small log dirs and a metadata version without cordons.
fn reformat_on_small_disks(node: &Node) -> Option<[Tmpfs; 2]> {
    let dirs = ["a", "b"].map(|name| node.folder().join(name));
    crate::set(node, &[&format!("log.dirs={},{}", dirs[0].display(), dirs[1].display())]);
    crate::set(node, &["log.segment.delete.delay.ms=5000"]);
    let file = node.properties().display();
    corelog(&format!("storage format --release-version 4.2 -t {CLUSTER_ID} -c {file}")).unwrap();
    Some([Tmpfs::under(&dirs[0], 256)?, Tmpfs::under(&dirs[1], 64)?])
}

#[test]
fn full_log_dirs_are_relieved_and_avoided_at_a_feature_level_without_cordons() {
    let mut cluster =
        Cluster::format("log-dirs", &[BOTH, BROKER, BROKER, BROKER], Voters::Static, &[ONE_SHARD]);
    let disks: Option<Vec<_>> = cluster.ids().map(|id| reformat_on_small_disks(&cluster[id])).collect();
    let Some(disks) = disks else { return it::skipped("needs root to mount small disks") };
    let fill = |cluster: &Cluster, id: i32, free_mib: usize| {
        let size = (disks[id as usize - 1][1].free_kib() as usize - (free_mib << 10)) << 10;
        std::fs::write(cluster[id].folder().join("b/filler"), vec![1; size]).unwrap();
    };
    let count =
        |node: &Node| (0..4).filter(|n| node.folder().join(&format!("b/{BALLAST}-{n}")).exists()).count();
    cluster.start(1..=3);
    add_ballast(&cluster);
    let before = count(&cluster[2]);
    fill(&cluster, 2, 12);
    assert!(
        Tool::start(&cluster, "balance --execute --no-load --disk-limit 80")
            .finish(0)
            .contains("to another log dir")
    );
    assert_eq!(count(&cluster[2]), before - 1);

    fill(&cluster, 4, 15);
    cluster.start([4]);
    let printed = Tool::start(&cluster, "decommission --broker 1 --no-wait --disk-limit 80").finish(0);
    assert!(
        ["is not cordoned", "also a voter", "Broker 1 is empty"].iter().all(|text| printed.contains(text))
    );
    cluster.wait_for(BALLAST, "the new broker has it", |now| now.isr.contains(&4));
    assert_eq!(count(&cluster[4]), 0);
    assert!(cluster.tool("cluster fill", "--broker 1").unwrap_err().contains("is being decommissioned"));
    let printed = Tool::start(&cluster, "decommission --broker 1 --cancel").finish(0);
    assert!(printed.contains("The decommission of broker 1 is cancelled"));
    await_no_throttle(&cluster);
}
