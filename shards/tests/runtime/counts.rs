//! Counts the system calls of a turn. Eight pipelined requests cost one receive and one send per connection,
//! one write per partition, and one `enter`.

use std::io::Write;

use crate::support::*;
use shards::Calls;

const ROUNDS: u64 = 200;

/// Runs rounds of eight pipelined requests, and returns the system calls of the only shard.
fn count(node: &RunningShards, client: &mut Client, request: &[u8]) -> Calls {
    let burst: Vec<u8> = (0..8).flat_map(|_| request.to_vec()).collect();
    let round = |client: &mut Client| {
        client.socket.write_all(&burst).expect("the node reads");
        for _ in 0..8 {
            client.reply().expect("alive");
        }
    };
    for _ in 0..10 {
        round(client);
    }
    let before = node.running.stats()[0].calls;
    for _ in 0..ROUNDS {
        round(client);
    }
    // The last turn publishes its counts after its last send.
    std::thread::sleep(std::time::Duration::from_millis(50));
    let after = node.running.stats()[0].calls;
    Calls {
        recv: after.recv - before.recv,
        send: after.send - before.send,
        sendfile: after.sendfile - before.sendfile,
        pwritev: after.pwritev - before.pwritev,
        enter: after.enter - before.enter,
        file_ops: after.file_ops - before.file_ops,
        wake: after.wake - before.wake,
        other: after.other - before.other,
    }
}

/// Allows 10% more calls, since a burst may arrive in two parts and a wake-up may be spurious.
fn assert_about(name: &str, found: u64, wanted: u64) {
    assert!(found <= wanted + wanted / 10, "{name}: {found} calls for {wanted}");
}

#[test]
fn eight_pipelined_appends_cost_four_system_calls() {
    for runtime in backends() {
        let node = start(runtime, 1, |setup| setup.tuning.measures_costs = false);
        let mut client = node.connect();
        let calls = count(&node, &mut client, &frame(b'A', &[b'x'; 100]));
        assert_about("recv", calls.recv, ROUNDS);
        assert_about("send", calls.send, ROUNDS);
        assert_about("pwritev", calls.pwritev, ROUNDS);
        assert_about("enter", calls.enter, ROUNDS);
        assert!(calls.other <= 10 && calls.file_ops == 0 && calls.wake == 0, "{runtime:?}: {calls:?}");
        node.stop();
    }
}

#[test]
fn a_fetch_costs_a_send_and_a_sendfile() {
    for runtime in backends() {
        let node = start(runtime, 1, |setup| setup.tuning.measures_costs = false);
        let mut client = node.connect();
        client.call(b'A', &[b'y'; 4000]);
        let calls = count(&node, &mut client, &frame(b'F', &at(0, 4000)));
        assert_about("recv", calls.recv, ROUNDS);
        assert_about("send", calls.send, ROUNDS * 8);
        assert_about("sendfile", calls.sendfile, ROUNDS * 8);
        assert!(calls.other >= ROUNDS, "the responses of a turn are corked together");
        assert_about("setsockopt", calls.other, ROUNDS * 2);
        assert_about("enter", calls.enter, ROUNDS);
        node.stop();
    }
}

#[test]
fn idle_node_makes_no_system_calls() {
    for runtime in runtimes() {
        let node = start(runtime, 2, |_| {});
        let mut clients: Vec<Client> = (0..4).map(|_| node.connect()).collect();
        for client in &mut clients {
            client.call(b'E', b"x");
        }
        let calls = || node.running.stats().iter().map(|s| s.calls.total()).sum::<u64>();
        // A core that was paused may finish the work of these requests in any of the first periods.
        let is_quiet = (0..10).any(|_| {
            let before = calls();
            std::thread::sleep(std::time::Duration::from_millis(400));
            calls() - before <= 2
        });
        assert!(is_quiet, "{runtime:?} makes calls while nothing happens");
        node.stop();
    }
}

#[test]
fn four_hundred_ranges_from_the_tail_cost_one_send() {
    for runtime in backends() {
        let node = start(runtime, 1, |setup| setup.tuning.measures_costs = false);
        let mut client = node.connect();
        let body = Vec::from_iter(0..100);
        assert_eq!(client.call(b'V', &body), body);
        let calls = count(&node, &mut client, &frame(b'V', &body));
        assert_about("send", calls.send, ROUNDS);
        assert!(calls.sendfile == 0 && calls.other <= 10, "{runtime:?}: {calls:?}");
        node.stop();
    }
}
