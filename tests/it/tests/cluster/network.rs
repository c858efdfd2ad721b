//! Network partitions under load, in which the isolated node still acts as leader.

use crate::SHORT_SESSIONS;
use it::cluster::{BOTH, Cluster, Voters, eventually, partitions};
use it::load::Load;
use it::proxy::{Fault, Proxy};
use std::time::Duration;

pub const SETTINGS: [(&str, &str); 5] = [
    SHORT_SESSIONS[0],
    SHORT_SESSIONS[1],
    ("min.insync.replicas", "2"),
    ("controller.quorum.fetch.timeout.ms", "1200"),
    ("controller.quorum.request.timeout.ms", "1200"),
];

#[test]
fn partitioned_controller_leaves_and_rejoins_the_isr() {
    let proxy = Proxy::default();
    let mut cluster = Cluster::format_behind(Some(&proxy), "proxy", &[BOTH; 3], Voters::Static, &SETTINGS);
    cluster.start(1..=3);
    let load = Load::start(&cluster, 3);
    let slow = Fault::Delay(Duration::from_millis(30));
    let faults = [
        (slow, Fault::Stall),
        (Fault::Stall, slow),
        (Fault::Stall, Fault::Stall),
        (Fault::Break, Fault::Break),
    ];
    for (outward, inward) in faults.into_iter().take(if crate::is_full() { faults.len() } else { 1 }) {
        let cut = cluster.quorum().leader;
        for other in cluster.ids() {
            proxy.set(cut, other, outward);
            proxy.set(other, cut, inward);
        }
        eventually("the others go on alone", || {
            let known = partitions(cluster[cut % 3 + 1].address(), "t")?;
            known.iter().all(|partition| !partition.isr.contains(&cut)).then_some(())
        });
        load.wait_for_progress();
        proxy.heal();
        cluster.wait_for("t", "all are in sync", |partition| partition.isr.len() == 3);
    }
    load.check(&cluster);
}
