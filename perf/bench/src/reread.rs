//! One reader thread of the final check: reads its partitions from the log start offset to the high
//! watermark.
//!
//! Consumers read a record within milliseconds, so only this second read shows that the log has lost it
//! since.

use crate::Props;
use crate::consume::read_stamps;
use crate::shared::Shared;
use crate::target::{admin, offsets};
use kafka_client::admin::offsets::{EARLIEST, LATEST, PartitionName};
use kafka_client::consumer::{Consumer, Subscription};
use kafka_client::failure::Exception;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// After this time without records, the reader checks whether retention has deleted the rest.
const POLL: Duration = Duration::from_millis(500);

/// `ledgers` is a range of partition indexes, numbered across all topics. Runs until those partitions are
/// read or the run closes.
pub fn run(shared: &Shared, ledgers: Range<usize>, props: Props) -> Result<(), Exception> {
    let ledger = |(topic, index): (usize, usize)| shared.ledger(topic, index);
    let name = |(topic, index): (usize, usize)| (shared.topics[topic].clone(), index as i32);
    let own = shared.workload.partition_indexes().take(ledgers.end).skip(ledgers.start);
    let mut pending: BTreeMap<PartitionName, (usize, usize)> =
        own.map(|index| (name(index), index)).collect();
    let mut cluster = admin(&props)?;
    let mut consumer = Consumer::new(props, Subscription::Partitions(pending.keys().cloned().collect()))?;
    let mut records = Vec::new();
    while !pending.is_empty() && !shared.is_closing.load(Relaxed) {
        let names: Vec<PartitionName> = pending.keys().cloned().collect();
        for (index, end) in pending.values().zip(offsets(&mut cluster, &names, LATEST)) {
            let stored = &mut ledger(*index).stored;
            stored.end = stored.end.or(end);
        }
        while !pending.values().all(|index| ledger(*index).stored.is_at_end())
            && !shared.is_closing.load(Relaxed)
            && let Some(mut fetched) = consumer.poll(Instant::now() + POLL)?
        {
            let Some(index) = pending.get(&(fetched.topic.clone(), fetched.partition)) else { continue };
            read_stamps(shared.workload.kind_of(index.0), &mut fetched, shared.now_us(), &mut records)?;
            let stored = &mut ledger(*index).stored;
            let before = stored.read.position;
            records.iter().for_each(|&(offset, stamp, _)| stored.insert(offset, stamp));
            stored.advance(fetched.position());
            shared.reread.fetch_add(stored.read.position.abs_diff(before), Relaxed);
        }
        // The log start offset is fetched after the read, so that it covers records that expired meanwhile.
        for (index, start) in pending.values().zip(offsets(&mut cluster, &names, EARLIEST)) {
            if let Some(start) = start {
                ledger(*index).stored.on_log_start(start);
            }
        }
        pending.retain(|_, index| !ledger(*index).stored.is_complete);
        if !pending.is_empty() {
            std::thread::sleep(POLL / 5);
        }
    }
    Ok(())
}
