//! Writes with a ledger of every record. After a shutdown or a kill under load, the next broker must serve
//! each acknowledged record at its offset.

use it::ledger::{Ledger, ProducerState};
use it::node::Node;
use it::probe;
use std::time::Duration;

const PARTITIONS: i32 = 6;

pub fn open(node: &Node) -> Vec<Ledger> {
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
    client::Connection::connect(node.address(), "ledgers", Duration::from_secs(20))
}

fn wait_for_leaders(node: &Node) {
    // The caller's next request reports a missing leader.
    it::cluster::poll(Duration::from_mins(2), || {
        probe::has_leaders(node.address(), "t", PARTITIONS).then_some(())
    });
}

/// Produces for two seconds, then stops the broker after the last response or kills it under load.
pub fn write(ledgers: &mut [Ledger], node: &mut Node, is_clean: bool) -> Result<String, String> {
    wait_for_leaders(node);
    let address = node.address();
    let how_long = Duration::from_secs(2);
    let before: usize = ledgers.iter().map(|ledger| ledger.acknowledged).sum();
    let failed = std::thread::scope(|scope| {
        let writers: Vec<_> = ledgers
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
            node.kill();
        }
        writers.into_iter().map(|writer| writer.join()).filter(Result::is_err).count()
    });
    if is_clean {
        node.stop();
    }
    let after: usize = ledgers.iter().map(|ledger| ledger.acknowledged).sum();
    if failed == 0 {
        Ok(format!("{} batches", after - before))
    } else {
        Err(format!("{failed} writers failed"))
    }
}

/// Resends unacknowledged batches and compares the logs with the ledgers.
pub fn read(ledgers: &mut [Ledger], node: &Node, memory: ProducerState) -> Result<String, String> {
    wait_for_leaders(node);
    let address = node.address();
    let failed = std::thread::scope(|scope| {
        let readers: Vec<_> = ledgers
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
    if failed == 0 { Ok(String::new()) } else { Err(format!("{failed} ledgers do not fit")) }
}
