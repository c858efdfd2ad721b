//! What a client meets at the port of a broker that starts or stops.

use std::net::{TcpListener, TcpStream};

use it::cluster::{BOTH, Cluster, Voters, partitions, wait_until};

#[test]
fn a_broker_without_a_quorum_holds_its_port_and_refuses_connections() {
    let mut cluster = Cluster::format("refusing", &[BOTH; 3], Voters::Static, &[]);
    cluster[1].start();
    cluster[1].wait_until("the controller listens", |node| TcpStream::connect(node.controller()).is_ok());
    cluster[1].wait_until("it has no controller", |node| node.times_logged("connection to node failed") > 0);
    assert!(TcpStream::connect(cluster[1].address()).is_err());
    assert!(TcpListener::bind(cluster[1].address()).is_err());
    cluster.start([2]);
    cluster[1].wait_until_it_serves();
}

#[test]
fn a_stopping_broker_names_the_new_leader_to_a_new_connection() {
    let mut cluster = Cluster::up("grace", &[BOTH; 3], &[]);
    cluster.create("t", 1, 3);
    let leader = cluster.wait_for("t", "all are in sync", |it| it.isr.len() == 3)[0].leader;
    cluster[leader].signal("TERM");
    wait_until("the stopping broker has seen its handover", || {
        let seen = partitions(cluster[leader].address(), "t").expect("the stopping broker responds");
        seen[0].leader != leader
    });
    assert!(cluster[leader].wait().success());
    assert_eq!(cluster[leader].times_logged("timed out"), 0);
    assert_eq!(cluster[leader].times_logged("waiting for clients to move"), 1);
}
