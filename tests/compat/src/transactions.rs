//! Checks transaction histories with `history::check` while the node is killed repeatedly. They come from
//! client libraries (`client_history.rs`) and from the test client, which injects more faults.
//!
//! With the argument `kafka` they run against Apache Kafka, without kills (see `host::Kills`).

use crate::client_history;
use crate::host::{Broker, Host, Kills};
use crate::report::Report;
use it::transactions::{self, Plan, Protocol};
use std::time::Duration;

/// Runs the client libraries, and with `is_full` a long run of the test client. Returns how many failed.
pub fn run(words: &[&str], is_full: bool) -> u32 {
    let mut report = Report::new("transactions");
    let broker = if words == ["kafka"] { Broker::KAFKA } else { Broker::Corelog };
    let transactions = if is_full { 10_000 } else { 400 };
    for (program, may_be_late, title) in [
        ("history", true, "a history that kafka-clients tells"),
        ("history-librdkafka", false, "a history that librdkafka tells"),
    ] {
        report.check(title, || client_history::history(broker, program, may_be_late, transactions));
    }
    let own = [
        (Protocol::Second, "a history of transactions"),
        (Protocol::First, "a history of transactions of the first protocol"),
    ];
    for (protocol, title) in own.into_iter().filter(|_| is_full) {
        report.check(title, || history(broker, protocol));
    }
    report.close()
}

/// Ten thousand transactions of four producers.
fn history(broker: Broker, protocol: Protocol) -> Result<String, String> {
    let mut host = Host::up(broker, "history", &[]);
    host.create_topic("t", 4)?;
    let plan = Plan { protocol, topic: "t", partitions: 4, producers: 4, transactions: 2500, seed: 1 };
    let mut kills = Kills::new(broker, Duration::from_secs(3));
    let events = transactions::run(host.address(), &plan, || {
        std::thread::sleep(Duration::from_millis(20));
        kills.maybe_kill(&mut host);
    });
    let found = history::check(&events);
    if found.is_empty() {
        return Ok(format!("{} events, {} kills", events.len(), kills.count));
    }
    let first: Vec<String> = found.iter().take(10).map(ToString::to_string).collect();
    Err(format!("{} violations, the first are\n{}", found.len(), first.join("\n")))
}
