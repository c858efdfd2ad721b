//! Measures end-to-end latency. A producer sends single records at a fixed rate, each stamped with its due
//! time, and a consumer long-polls for them. Latency runs from the due time to the record's arrival.
//!
//! One thread runs both clients and never sleeps, so that its own wake-ups are not measured.

use std::io;

use protocol::records::Batches;

use crate::clock::{self, SECOND};
use crate::generator::endpoint::Endpoint;
use crate::generator::fetch;
use crate::generator::outcome::Outcome;
use crate::generator::pipe::{Frame, Pipe};
use crate::generator::produce;
use crate::generator::template::{self, Batch, Patch, ProduceFrame, Topic};
use crate::sys::{Epoll, Ready};

#[derive(Clone, Debug)]
pub struct EndToEnd {
    pub at: Endpoint,
    /// Request `i` goes to partition `i` modulo the partition count.
    pub topic: Topic,
    /// A batch of one record.
    pub batch: Batch,
    /// Requests a second.
    pub rate: f64,
    /// The warm-up, in nanoseconds.
    pub warm: u64,
    /// The measurement window, in nanoseconds.
    pub counted: u64,
}

impl Frame for Vec<u8> {
    fn bytes(&self) -> &[u8] {
        self
    }
}

/// The limit per partition. It is so high that only a stalled broker makes the producer wait.
const IN_FLIGHT: usize = 256;
/// The consumer's default `fetch.max.wait.ms`.
const MAX_WAIT_MS: i32 = 500;
const MAX_BYTES: i32 = 1 << 20;
/// How long the last records may stay in flight after the window ends.
const GRACE: u64 = 5 * SECOND;

/// Runs the load. Calls `on_window(false)` when the measurement begins and `on_window(true)` when it ends.
pub fn run_with_window(load: &EndToEnd, on_window: &mut dyn FnMut(bool)) -> io::Result<Outcome> {
    let epoll = Epoll::new()?;
    let partitions = load.topic.partitions;
    let mut producers = (0..partitions)
        .map(|partition| {
            let frame = ProduceFrame::new(&load.topic, partition, &load.batch);
            Pipe::connect(&load.at, &epoll, partition as usize, vec![frame; IN_FLIGHT])
        })
        .collect::<io::Result<Vec<_>>>()?;
    let consumer_token = producers.len();
    let mut consumer = Pipe::connect(&load.at, &epoll, consumer_token, vec![Vec::new()])?;
    let mut offsets: Vec<(i32, i64)> = (0..partitions).map(|partition| (partition, 0)).collect();
    let mut ids = 0;
    send_fetch(&mut consumer, &epoll, load, &offsets, &mut ids)?;

    let mut outcome = Outcome { target_rate: Some(load.rate), ..Outcome::default() };
    let mut ready = vec![Ready::NONE; producers.len() + 1];
    let begin = clock::now() + SECOND / 10;
    let due_at = |number: u64| begin + (number as f64 * SECOND as f64 / load.rate) as u64;
    let from = begin + load.warm;
    let end = begin + load.warm + load.counted;
    let mut due = 0_u64;
    let mut arrived = 0_u64;
    let mut stage = 0;
    loop {
        let now = clock::now();
        if stage == 0 && now >= from {
            on_window(false);
            stage = 1;
        }
        if stage == 1 && now >= end {
            on_window(true);
            stage = 2;
        }
        if stage == 2 && (arrived == due || now > end + GRACE) {
            break;
        }
        while due_at(due) <= now && due_at(due) < end {
            let pipe = &mut producers[due as usize % partitions as usize];
            let Some(slot) = pipe.queue() else { break };
            let patch =
                Patch { timestamp: clock::wall_ms(), producer: (-1, -1, -1), stamp: Some(due_at(due)) };
            ids += 1;
            slot.frame.patch(ids, &patch);
            pipe.flush(&epoll)?;
            due += 1;
        }
        for event in epoll.wait(&mut ready, 0)? {
            if event.token() == consumer_token {
                let mut has_response = false;
                consumer.receive(|slot, response| {
                    has_response = true;
                    let time = clock::now();
                    let response = fetch::decode(response, &slot.frame)?;
                    for entry in response.responses.iter().flat_map(|topic| &topic.partitions) {
                        for batch in whole_batches(entry.records.as_deref().unwrap_or_default()) {
                            let stamp = load.batch.stamp_of(batch).unwrap_or_default();
                            arrived += 1;
                            offsets[entry.partition_index as usize].1 += 1;
                            if (from..end).contains(&stamp) {
                                outcome.count(1, batch.len() as u64, time.saturating_sub(stamp));
                            }
                        }
                    }
                    Ok(())
                })?;
                if has_response {
                    send_fetch(&mut consumer, &epoll, load, &offsets, &mut ids)?;
                } else {
                    consumer.flush(&epoll)?;
                }
            } else {
                let pipe = &mut producers[event.token()];
                if event.is_readable() {
                    pipe.receive(|slot, response| produce::check(response, slot.frame.bytes()))?;
                }
                pipe.flush(&epoll)?;
            }
        }
    }
    if arrived < due {
        return Err(io::Error::other(format!("{} of {due} records have not arrived", due - arrived)));
    }
    outcome.elapsed = load.counted;
    Ok(outcome)
}

fn send_fetch(
    consumer: &mut Pipe<Vec<u8>>,
    epoll: &Epoll,
    load: &EndToEnd,
    offsets: &[(i32, i64)],
    ids: &mut i32,
) -> io::Result<()> {
    *ids += 1;
    if let Some(slot) = consumer.queue() {
        slot.frame = template::fetch_frame(&load.topic, offsets, MAX_BYTES, MAX_WAIT_MS);
        template::set_correlation_id(&mut slot.frame, *ids);
    }
    consumer.flush(epoll)
}

/// Yields the complete batches, without a partial batch at the end.
fn whole_batches(records: &[u8]) -> impl Iterator<Item = &[u8]> {
    Batches::new(records).map_while(Result::ok).map(|batch| batch.bytes())
}
