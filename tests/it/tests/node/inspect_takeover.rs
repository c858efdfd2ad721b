//! `corelog inspect --takeover` has no `server.properties`, so it must infer the settings of a start.

use std::path::{Path, PathBuf};

use it::archive::{unpack, unpacked};
use it::cluster::{BOTH, BROKER, Cluster, Voters, corelog};
use it::folder::Folder;

const FIRST: &str = "00000000000000000000";

fn archived(name: &str) -> Folder {
    let folder = Folder::new(&format!("takeover-{name}"));
    unpack(&Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("data/formats/{name}.tar.zst")), &folder, &[]);
    folder
}

/// The report for a node that would start.
fn report(dirs: &[PathBuf]) -> String {
    let dirs: Vec<String> = dirs.iter().map(|dir| dir.display().to_string()).collect();
    corelog(&format!("inspect --takeover {}", dirs.join(" "))).unwrap_or_else(|text| panic!("{text}"))
}

#[test]
fn a_tiered_log_is_healthy_unless_its_local_segments_were_removed() {
    let folder = archived("format-3-local");
    let dirs = ["data", "data2"].map(|name| folder.join(name));
    std::fs::write(dirs[1].join("recovery-point-offset-checkpoint"), "0\n1\nevents 0 6\n").unwrap();
    let text = report(&dirs);
    assert!(text.contains("remote.log.storage.system.enable=true") && !text.contains("events-0"), "{text}");
    std::fs::write(dirs[1].join("events-0/00000000000000000005.index"), "").unwrap();
    let text = report(&dirs);
    assert!(text.contains("events-0: the oldest segments are gone, offsets 5 to 5; remote"), "{text}");
    assert!(!text.contains("data2: 1 partitions keep every record"), "{text}");
}

#[test]
fn a_broker_outside_a_static_quorum_would_start() {
    let mut cluster = Cluster::format("takeover-broker", &[BOTH, BROKER], Voters::Static, &[]);
    cluster.start([1, 2]);
    cluster[2].stop();
    let text = report(&[cluster[2].data()]);
    assert!(text.contains("A node may start here") && !text.contains("remote.log"), "{text}");
}

#[test]
fn a_single_replica_starts_after_its_removed_or_emptied_segments() {
    let node = unpacked("static-clean");
    std::fs::remove_file(node.data().join(format!("t.rolls-0/{FIRST}.log"))).unwrap();
    std::fs::write(node.data().join(format!("t.rolls-1/{FIRST}.log")), "").unwrap();
    let text = report(&[node.data()]);
    assert_eq!(text.matches("log start raised from 0 to 32").count(), 2, "{text}");
    assert!(!text.contains("cannot be read"), "{text}");
}

#[test]
fn a_replica_may_fetch_its_unsynced_oldest_segments_again() {
    let folder = archived("format-6-cluster");
    let data = folder.join("cluster/node-3/data");
    std::fs::write(data.join("recovery-point-offset-checkpoint"), "0\n0\n").unwrap();
    std::fs::remove_file(data.join(format!("oldest-0/{FIRST}.log"))).unwrap();
    let text = report(&[data]);
    assert!(text.contains("unless they are fetched") && !text.contains("keep every record"), "{text}");
}
