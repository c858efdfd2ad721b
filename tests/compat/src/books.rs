//! Corelog and Kafka take turns on one log dir, with a ledger of every record. After a shutdown or a kill
//! under load, the other broker must serve each acknowledged record at its offset.

use crate::exchange::{Tail, dump, kafka};
use crate::report::Report;
use it::ledger::{Ledger, ProducerState};
use it::node::Node;
use it::{lacks, probe};
use std::time::Duration;

const PARTITIONS: i32 = 6;
/// Small segments force rolls, and the session of a killed broker expires quickly.
const SETTINGS: [(&str, &str); 4] = [
    ("log.segment.bytes", "1048576"),
    ("log.index.interval.bytes", "512"),
    ("broker.session.timeout.ms", "1500"),
    ("broker.heartbeat.interval.ms", "500"),
];

/// Runs with kill -9, and if `is_full` also with clean shutdowns. Returns how many checks failed.
pub fn run(is_full: bool) -> u32 {
    let mut report = Report::new("books");
    for how in ["kill -9"].into_iter().chain(is_full.then_some("clean stop")) {
        let is_clean = how == "clean stop";
        let mut node = Node::up("books", &SETTINGS);
        let mut books = open(&node);
        report.check(&format!("{how}: written here"), || {
            write(&mut books, &mut node, is_clean, |node, is_clean| {
                if is_clean {
                    node.stop();
                } else {
                    node.kill();
                }
                Ok(())
            })
        });
        let tail = if is_clean { Tail::Whole } else { Tail::MayBeTorn };
        report.check(&format!("{how}: the dump has no complaint"), || dump(&node, tail));
        report.check(&format!("{how}: Kafka starts on the directory"), || {
            kafka(&["start"], &node).map(|_| String::new())
        });
        report.check(&format!("{how}: Kafka serves what was written here"), || {
            read(&mut books, &node, ProducerState::SinceTheSnapshot)
        });
        report.check(&format!("{how}: written by Kafka"), || {
            write(&mut books, &mut node, is_clean, |node, is_clean| {
                let stop: &[&str] = if is_clean { &["stop"] } else { &["stop", "--kill"] };
                kafka(stop, node).map(drop)
            })
        });
        node.start();
        node.wait_until_it_serves();
        report.check(&format!("{how}: serves what Kafka wrote"), || {
            read(&mut books, &node, ProducerState::AllInFlight)
        });
        report.check(&format!("{how}: goes on writing"), || {
            write(&mut books, &mut node, true, |node, _| {
                node.stop();
                Ok(())
            })
        });
        report.check(&format!("{how}: the dump still has no complaint"), || dump(&node, Tail::Whole));
        if is_clean {
            let log = node.log();
            report.check("nothing had to be repaired", || {
                let texts = ["repaired log", "recovered log"];
                match texts.into_iter().find(|text| !lacks(&log, text)) {
                    None => Ok(String::new()),
                    Some(text) => Err(text.to_owned()),
                }
            });
        }
    }
    report.close()
}

fn open(node: &Node) -> Vec<Ledger> {
    let made = client(node).and_then(|mut c| c.create_topic("t", PARTITIONS, 1, &[]));
    made.expect("the topic is created");
    wait_for_leaders(node);
    (0..PARTITIONS)
        .map(|partition| {
            let acks = if partition % 2 == 0 { 1 } else { -1 };
            Ledger::open(node.address(), "t", partition, acks, partition >= 2, 7)
        })
        .collect()
}

fn client(node: &Node) -> Result<client::Connection, client::Error> {
    client::Connection::connect(node.address(), "books", Duration::from_secs(20))
}

fn wait_for_leaders(node: &Node) {
    // The caller's next request reports a missing leader. A panic here would leave Kafka running.
    it::cluster::poll(Duration::from_secs(120), || {
        probe::has_leaders(node.address(), "t", PARTITIONS).then_some(())
    });
}

/// Produces for two seconds, then stops the broker after the last response or kills it under load.
fn write(
    books: &mut [Ledger],
    node: &mut Node,
    is_clean: bool,
    end: impl Fn(&mut Node, bool) -> Result<(), String>,
) -> Result<String, String> {
    wait_for_leaders(node);
    let (address, how_long) = (node.address(), Duration::from_secs(2));
    let before: usize = books.iter().map(|ledger| ledger.acknowledged).sum();
    let ended = std::thread::scope(|scope| {
        let writers: Vec<_> = books
            .iter_mut()
            .map(|ledger| {
                scope.spawn(move || {
                    if is_clean {
                        ledger.write_for(address, how_long)
                    } else {
                        ledger.write_until_disconnected(address)
                    }
                })
            })
            .collect();
        if !is_clean {
            std::thread::sleep(how_long);
            end(node, is_clean)?;
        }
        let failed = writers.into_iter().map(|writer| writer.join()).filter(Result::is_err).count();
        match failed {
            0 if is_clean => end(node, is_clean),
            0 => Ok(()),
            failed => Err(format!("{failed} writers failed")),
        }
    });
    let after: usize = books.iter().map(|ledger| ledger.acknowledged).sum();
    ended.map(|()| format!("{} batches", after - before))
}

/// Resends unacknowledged batches and compares the logs with the ledgers.
fn read(books: &mut [Ledger], node: &Node, memory: ProducerState) -> Result<String, String> {
    wait_for_leaders(node);
    let address = node.address();
    let failed = std::thread::scope(|scope| {
        let readers: Vec<_> = books
            .iter_mut()
            .map(|ledger| {
                scope.spawn(move || {
                    ledger.resend_pending(address, memory);
                    ledger.check(address, memory == ProducerState::AllInFlight);
                })
            })
            .collect();
        readers.into_iter().map(|reader| reader.join()).filter(Result::is_err).count()
    });
    if failed == 0 { Ok(String::new()) } else { Err(format!("{failed} books do not fit")) }
}
