//! A hung disk under the watchdog's default timeout.

use crate::hung_disk::{patient, produce};
use it::cluster::{BOTH, Cluster, Voters, partitions, wait_until};
use it::tmpfs::Tmpfs;
use std::time::Duration;

#[test]
fn stuck_shard_keeps_the_connection_of_a_partition_that_cannot_move() {
    let settings = [("corelog.shards", "1"), ("broker.session.timeout.ms", "600000")];
    let mut cluster = Cluster::format("beside", &[BOTH; 3], Voters::Static, &settings);
    let Some(disk) = Tmpfs::ext4_under(&cluster[1].data(), 256) else {
        return it::skipped("no ext4 image can be mounted here");
    };
    cluster.start(cluster.ids());
    let [alone, replicated] = [("alone", 1), ("t", 3)].map(|(topic, factor)| {
        cluster.create(topic, 3, factor);
        let all = cluster.wait_for(topic, "all are in sync", |it| it.isr.len() == it.replicas.len());
        all.iter().position(|it| it.leader == 1).expect("each broker leads one") as i32
    });
    let [mut of_both, mut of_replicated] = [(); 2].map(|()| patient(cluster[1].address()));
    assert_eq!(produce(&mut of_both, "alone", alone, 1), Some(0));
    assert_eq!(produce(&mut of_both, "t", replicated, 1), Some(0));
    assert_eq!(produce(&mut of_replicated, "t", replicated, 1), Some(1));

    let frozen = disk.freeze();
    let pending = std::thread::spawn(move || [(); 2].map(|()| produce(&mut of_both, "alone", alone, 1)));
    // The shard blocks in that write, so the next request stays in its socket.
    std::thread::sleep(Duration::from_secs(1));
    assert_eq!(produce(&mut of_replicated, "t", replicated, 1), None);
    wait_until("the partition has moved", || {
        partitions(cluster[2].address(), "t").is_some_and(|all| all.iter().all(|it| it.leader != 1))
    });
    drop(frozen);
    assert_eq!(pending.join().ok(), Some([Some(1), Some(2)]));
    let node = &cluster[1];
    wait_until("node 1 follows", || node.times_logged(&format!("partition=t-{replicated} epoch=1 ")) > 0);
    let has_appended = node.times_logged(" end=3 ") > 0;
    assert!(!has_appended || node.times_logged("shard is stuck") == 0, "the closed connection's request ran");
}
