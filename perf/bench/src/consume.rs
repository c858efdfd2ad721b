//! One consumer thread: a member of its subscription's group that enters each record in the ledger.
//!
//! Producers and consumers share the process's monotonic clock, so end-to-end latency needs no clock
//! synchronization.

use crate::Props;
use crate::host::LoadMeter;
use crate::payload::{STAMP_HEADER, Stamp};
use crate::shared::Shared;
use crate::workload::Kind;
use kafka_client::consumer::{Consumer, Fetched, Subscription};
use kafka_client::failure::Exception;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(100);

/// Runs consumer number `index` until the run closes.
pub fn run(shared: &Shared, index: usize, props: Props) -> Result<(), Exception> {
    let (topic, subscription) = shared.workload.subscription_of(index);
    let kind = shared.workload.kind_of(topic);
    let client = shared.workload.producers() + index;
    let mut consumer =
        Consumer::new(props, Subscription::Topics(vec![shared.topics[topic].clone()]))?.with_fetch_sessions();
    let mut meter = LoadMeter::new(shared.now_us());
    let mut records = Vec::new();
    while !shared.is_closing.load(Relaxed) {
        consumer.set_paused(shared.is_paused.load(Relaxed));
        let fetched = consumer.poll(Instant::now() + POLL)?;
        let now_us = shared.now_us();
        while consumer.event().is_some() {}
        if shared.schedule.get().is_none() {
            let count = if consumer.has_positions() { consumer.assignment().len() } else { 0 };
            shared.assigned[index].store(count, Relaxed);
        }
        if let Some(load) = meter.maybe_sample(now_us) {
            let mut tally = shared.tally(client);
            tally.consumer_load = tally.consumer_load.max(load);
        }
        let Some(mut fetched) = fetched else { continue };

        let partition = fetched.partition as usize;
        let unexpected = read_stamps(kind, &mut fetched, now_us, &mut records)?;
        consumer.consumed(&fetched.topic, fetched.partition, fetched.position());
        // The tally stays locked until the ledger is updated too. So once the main thread has seen records in
        // the ledger, its next collection of the tallies includes them.
        let mut tally = shared.tally(client);
        tally.unexpected += unexpected;
        // Partitions that were added during the run have no ledger, and no producer of this run.
        if partition >= kind.partitions_per_topic {
            continue;
        }
        let mut ledger = shared.ledger(topic, partition);
        let entry = &mut ledger.subscriptions[subscription];
        let passed = entry.passed();
        records.retain(|&(offset, stamp, _)| entry.consume(offset, stamp));
        entry.position = entry.position.max(fetched.position());
        shared.passed.fetch_add(entry.passed() - passed, Relaxed);
        drop(ledger);
        for (_, stamp, size) in &records {
            tally.end_to_end.record(now_us - stamp.intended_us, 1);
            tally.consumed_bytes += *size as u64;
        }
    }
    consumer.close(Duration::from_secs(2));
    Ok(())
}

/// Replaces `records` by the offset, stamp and size of each record of this run. Returns the count of others.
pub fn read_stamps(
    kind: &Kind,
    fetched: &mut Fetched,
    now_us: u64,
    records: &mut Vec<(i64, Stamp, usize)>,
) -> Result<u64, Exception> {
    let mut unexpected = 0;
    records.clear();
    while let Some(record) = fetched.next_record()? {
        let Some(value) = record.value else { continue };
        let in_header = || record.headers?.find(|header| header.key == STAMP_HEADER)?.value;
        let stamp = Stamp::decode(value).or_else(|| Stamp::decode(in_header()?));
        let is_ours = |stamp: &Stamp| {
            usize::from(stamp.producer) < kind.producers_per_topic
                && stamp.intended_us <= now_us
                && stamp.sequence < 1 << 48
        };
        match stamp.filter(is_ours) {
            Some(stamp) => records.push((record.offset, stamp, value.len())),
            None => unexpected += 1,
        }
    }
    Ok(unexpected)
}
