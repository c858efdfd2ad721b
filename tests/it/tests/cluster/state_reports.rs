//! The reports from which an appliance knows the present state of its broker.

use it::cluster::{BOTH, BROKER, Cluster, Voters, wait_until};
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

/// A follower and an observer keep the id of a dead leader, since no other is elected.
#[test]
fn state_reports_lose_the_quorum_leader_when_it_falls_silent() {
    let settings = [("controller.quorum.fetch.timeout.ms", "1000")];
    let mut cluster = Cluster::format("state", &[BOTH, BOTH, BROKER], Voters::Static, &settings);
    let sockets = [1, 2, 3].map(|id| {
        let path = std::env::temp_dir().join(format!("corelog-state-{}", cluster[id].controller().port()));
        let _ = std::fs::remove_file(&path);
        let socket = UnixDatagram::bind(&path).unwrap();
        socket.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
        cluster[id].start_with(|command| {
            command.env("CORELOG_STATE_SOCKET", &path);
        });
        (socket, path)
    });
    let has_leader = |id: i32| {
        let mut bytes = [0; 256];
        let size = sockets[id as usize - 1].0.recv(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes[..size]).lines().any(|line| line == "quorum-leader")
    };
    cluster.ids().for_each(|id| wait_until("the node reports a leader", || has_leader(id)));
    let leader = cluster.quorum().leader;
    cluster[leader].signal("STOP");
    for id in cluster.ids().filter(|id| *id != leader) {
        wait_until("the node reports no leader", || !has_leader(id));
        assert!((0..3).all(|_| !has_leader(id)), "node {id}");
    }
    sockets.iter().for_each(|(_, path)| std::fs::remove_file(path).unwrap());
}
