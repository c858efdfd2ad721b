//! A node's only disk hangs under load: a frozen file system, with the metadata log on it too.

use std::io::Read;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use it::cluster::{BOTH, Cluster, Voters, partitions, wait_until};
use it::node::free_ports;
use it::scrape::Scrape;
use it::tmpfs::Tmpfs;

use it::load::Load;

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
        idle.set_read_timeout(Some(Duration::from_secs(60))).expect("it is not zero");
        assert_eq!(idle.read(&mut [0]).ok(), Some(0), "the stuck shard's connections are closed");
        assert_eq!(it::http::call(admin, "GET", "/ready", "").expect("it responds").0, 503);
    }

    drop(frozen);
    load.check(&cluster);
    assert_eq!(["logdirectorystuck", "shardstuck", "suspendedreplicas"].map(metric), [0.0; 3]);
}
