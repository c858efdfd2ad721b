//! Automatic balancing after the lease of a dead balancer has expired.

use crate::balancer::{configure, is_throttled, replica_count, report, wait_for_state, with_slow_move};
use it::cluster::wait_until;

#[test]
fn another_broker_finishes_the_move_of_a_balancer_that_died() {
    let mut cluster = with_slow_move();
    cluster[2].kill();
    wait_until("broker 3 follows the move", || report(&cluster[3])["moves"][0]["reason"] == "replicas");
    configure(&cluster, "corelog.balancer.throttle.bytes.per.second=100000000");
    cluster.wait_for("t", "the move is complete", |partition| partition.replicas.len() == 1);
    assert_eq!(replica_count(&cluster, 4), 1);
    wait_for_state(&cluster[3], "waiting");

    cluster.start([2]);
    wait_for_state(&cluster[3], "balanced");
    assert_eq!(wait_for_state(&cluster[2], "standby")["activeBroker"], 3);
    wait_until("the throttles are gone", || !is_throttled(&cluster));
}
