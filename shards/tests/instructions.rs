//! The CPU instruction count of an event loop turn does not grow with the number of shards. The test runs
//! itself under callgrind, which counts inside `Loop::step` only.

mod support;

use std::process::Command;
use std::time::Duration;

use shards::Runtime;
use support::*;

const NAME: &str = "a_turn_takes_as_many_instructions_on_128_shards_as_on_2";
/// Set in the process that callgrind runs.
const SHARDS_VARIABLE: &str = "CORELOG_COUNTED_SHARDS";
/// Enough to make the first turn of each loop negligible.
const REQUESTS: u64 = 1_000;

#[test]
fn a_turn_takes_as_many_instructions_on_128_shards_as_on_2() {
    if let Ok(shards) = std::env::var(SHARDS_VARIABLE) {
        return cross_shards(shards.parse().expect("a number"));
    }
    if skips::is_missing("valgrind") {
        return;
    }
    let [few, many] = [2, 128].map(|shards| instructions(shards) / REQUESTS);
    println!("a request that crosses shards: {few} instructions on 2 shards, {many} on 128");
    assert!(few > 1_000, "callgrind did not find the loop");
    assert!(many * 10 <= few * 11, "{few} instructions on 2 shards, {many} on 128");
}

/// Each request takes three turns: on the connection's shard, on another one, and on the first again.
fn cross_shards(shards: u16) {
    let node = start(Runtime::Epoll, shards, |setup| setup.tuning.spin = Duration::ZERO);
    let mut client = node.connect();
    client.socket.set_read_timeout(None).expect("a TCP socket");
    let own = client.call(b'W', b"");
    let other = (u16::from(own == [0, 0]) * (shards - 1)).to_be_bytes();
    for _ in 0..REQUESTS {
        assert_eq!(client.call(b'M', &other), other);
    }
    std::fs::remove_dir_all(&node.dir).expect("the directory is the test's");
    // Exits at once, since callgrind would also count the instructions of a shutdown.
    std::process::exit(0);
}

fn instructions(shards: u16) -> u64 {
    let profile = std::env::temp_dir().join(format!("corelog-turns-{}-{shards}", std::process::id()));
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--max-threads=1000"])
        .arg(format!("--callgrind-out-file={}", profile.display()))
        .arg("--toggle-collect=<shards::event_loop::Loop<*>>::step")
        .arg(std::env::current_exe().expect("the test has a path"))
        .args(["--exact", NAME])
        .env(SHARDS_VARIABLE, shards.to_string())
        .output()
        .expect("valgrind can be started");
    let _ = std::fs::remove_file(profile);
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{log}{}", String::from_utf8_lossy(&output.stdout));
    let count = log.lines().find_map(|line| line.split_once("Collected :"));
    count.and_then(|(_, count)| count.trim().parse().ok()).unwrap_or_else(|| panic!("no count in {log}"))
}
