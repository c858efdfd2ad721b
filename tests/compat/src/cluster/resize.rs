//! Three brokers grow to four with `cluster balance --no-load`, and shrink to three with `cluster
//! decommission`.
//!
//! The partitions grow meanwhile, so both the copies and the least possible are counted at the sizes before
//! each command.

use super::deployment::{Deployment, End};
use it::balancing::{BALLAST, CRAWL, Tool, add_ballast, await_even, await_no_throttle};
use it::cluster::{Cluster, partitions};
use protocol::client::describe_log_dirs::DescribeLogDirsRequest;
use std::collections::BTreeMap;

/// By topic and partition.
type Sizes = BTreeMap<String, BTreeMap<i32, i64>>;

pub fn steps(deployment: &mut Deployment, _: bool) {
    add_ballast(deployment.cluster());
    deployment.start(4);
    deployment.settle();
    grow(deployment.cluster());
    deployment.settle();

    let cluster = deployment.cluster();
    let least = sizes(cluster, &[4]).values().flat_map(BTreeMap::values).sum();
    let before = sizes(cluster, &[1, 2, 3, 4]);
    let tool = Tool::start(cluster, "decommission --broker 4");
    tool.wait_for("Broker 4 is empty, and can be stopped now.");
    deployment.end(4, End::Stop);
    let printed = tool.finish(0);
    assert!(printed.contains("Broker 4 is no longer registered.") && !printed.contains("not cordoned"));
    check(deployment.cluster(), copied(&printed, &before), least);
    deployment.settle();
}

/// The first run shows that the throttle holds, and the second that the record can be read back.
fn grow(cluster: &Cluster) {
    let before = sizes(cluster, &[1]);
    let first =
        Tool::start(cluster, &format!("balance --execute --no-load {CRAWL} --timeout 10000")).finish(2);
    let ballast = partitions(cluster[1].address(), BALLAST).expect("the broker responds");
    assert_eq!(ballast.iter().filter(|now| now.replicas.len() == 4).count(), 3, "{ballast:?}");
    let second = Tool::start(cluster, "balance --execute --no-load").finish(0);
    check(cluster, copied(&(first + &second), &before), least_to_grow(&before));
    assert!(Tool::start(cluster, "balance --no-load").finish(0).contains("Moves planned: 0."));
}

fn check(cluster: &Cluster, copied: i64, least: i64) {
    let [replicas, leaders] = await_even(cluster);
    println!("copied {copied} bytes, the least is {least}; replicas {replicas:?}, leaders {leaders:?}");
    assert!((least..=least * 11 / 10).contains(&copied));
    await_no_throttle(cluster);
}

/// A lower bound: the new broker needs a quarter of each topic's replicas, at best the smallest.
fn least_to_grow(sizes: &Sizes) -> i64 {
    let least = |topic: &BTreeMap<i32, i64>| {
        let mut sizes: Vec<i64> = topic.values().copied().collect();
        sizes.sort_unstable();
        sizes[..topic.len() * 3 / 4].iter().sum::<i64>()
    };
    sizes.values().map(least).sum()
}

/// Adds up the new replicas in lines such as `Moving t-0 from [1, 2, 3] to [1, 2, 4]`.
fn copied(printed: &str, sizes: &Sizes) -> i64 {
    let bytes = |line: &str| {
        let (name, rest) = line.strip_prefix("Moving ")?.split_once(" from [")?;
        let (topic, index) = name.rsplit_once('-')?;
        let (from, to) = rest.split_once("] to [")?;
        let added = to.split_once(']')?.0.split(", ").filter(|id| !from.contains(id)).count();
        Some(added as i64 * sizes.get(topic)?[&index.parse().ok()?])
    };
    printed.lines().filter_map(bytes).sum()
}

fn sizes(cluster: &Cluster, brokers: &[i32]) -> Sizes {
    let mut sizes = Sizes::new();
    for id in brokers {
        let mut connection =
            it::cluster::eventually("the broker responds", || cluster.connect(cluster[*id].address()));
        connection.set_timeout(std::time::Duration::from_secs(30)).expect("the socket is open");
        let response = connection
            .call_highest(&DescribeLogDirsRequest { topics: None, ..Default::default() })
            .expect("a response");
        for topic in response.results.iter().flat_map(|dir| &dir.topics) {
            let logs = topic.partitions.iter().map(|log| (log.partition_index, log.partition_size));
            sizes.entry(topic.name.to_string()).or_default().extend(logs);
        }
    }
    sizes
}
