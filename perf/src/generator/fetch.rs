//! The fetch load: each connection reads one partition from its start in fixed-size steps, and wraps around.
//!
//! All batches have the same size and record count, so the next fetch offset is known without decoding
//! records. Only the size of the records and the first base offset are checked.

use std::io;

use protocol::client::fetch::FetchResponse;
use protocol::header::read_response_header;
use protocol::records::peek_header;
use protocol::{ApiKey, Reader};

use crate::clock;
use crate::generator::endpoint::Endpoint;
use crate::generator::outcome::Outcome;
use crate::generator::pipe::{Frame, Pipe};
use crate::generator::produce::Until;
use crate::generator::template::{self, FETCH_VERSION, FetchFrame, Topic};
use crate::sys::{Epoll, Ready};

#[derive(Clone, Debug)]
pub struct FetchLoad {
    pub at: Endpoint,
    /// Connection `i` reads partition `i` modulo the partition count.
    pub topic: Topic,
    pub connections: usize,
    /// Requests in flight per connection.
    pub in_flight: usize,
    /// The Fetch request's limit; a multiple of the batch size.
    pub max_bytes: i32,
    /// Records per full response.
    pub records: u64,
    /// Full responses per partition.
    pub responses_count: u64,
    pub until: Until,
}

impl Frame for FetchFrame {
    fn bytes(&self) -> &[u8] {
        FetchFrame::bytes(self)
    }
}

struct Consumer {
    pipe: Pipe<FetchFrame>,
    /// The number of Fetch requests sent, which gives the next fetch offset.
    next: u64,
}

impl Consumer {
    fn fill(&mut self, epoll: &Epoll, load: &FetchLoad, sent: &mut i32) -> io::Result<()> {
        while let Some(slot) = self.pipe.queue() {
            *sent = sent.wrapping_add(1);
            let offset = (self.next % load.responses_count * load.records) as i64;
            slot.frame.patch(*sent, offset);
            slot.since = clock::now();
            slot.mark = offset as u64;
            self.next += 1;
        }
        self.pipe.flush(epoll)
    }
}

/// Runs the load. Calls `on_window(false)` when the measurement begins and `on_window(true)` when it ends.
pub fn run_with_window(load: &FetchLoad, on_window: &mut dyn FnMut(bool)) -> io::Result<Outcome> {
    let epoll = Epoll::new()?;
    let mut consumers = (0..load.connections)
        .map(|number| {
            let partition = number as i32 % load.topic.partitions;
            let frame = FetchFrame::new(&load.topic, partition, load.max_bytes);
            let pipe = Pipe::connect(&load.at, &epoll, number, vec![frame; load.in_flight])?;
            Ok(Consumer { pipe, next: 0 })
        })
        .collect::<io::Result<Vec<_>>>()?;
    let mut ready = vec![Ready::NONE; consumers.len()];
    let begin = clock::now();
    let (from, end, max) = match load.until {
        Until::Time { warm, counted } => (begin + warm, begin + warm + counted, u64::MAX),
        Until::Count(count) => (begin, u64::MAX, count.saturating_mul(load.connections as u64)),
    };
    let mut outcome = Outcome::default();
    let mut sent = 0;
    for consumer in &mut consumers {
        consumer.fill(&epoll, load, &mut sent)?;
    }
    let mut completed = 0_u64;
    let mut is_counting = false;
    loop {
        let now = clock::now();
        if !is_counting && now >= from {
            on_window(false);
            is_counting = true;
        }
        if now >= end || completed >= max {
            break;
        }
        for event in epoll.wait(&mut ready, 100)? {
            let consumer = &mut consumers[event.token()];
            if event.is_readable() {
                consumer.pipe.receive(|slot, response| {
                    let bytes = records_size(response, slot.frame.bytes(), slot.mark as i64)?;
                    if bytes < load.max_bytes as usize {
                        return Err(io::Error::other(format!(
                            "a Fetch at {} was answered with {bytes} bytes of {}",
                            slot.mark, load.max_bytes
                        )));
                    }
                    completed += 1;
                    if is_counting {
                        outcome.count(load.records, bytes as u64, clock::now() - slot.since);
                    }
                    Ok(())
                })?;
            }
            consumer.fill(&epoll, load, &mut sent)?;
        }
    }
    outcome.elapsed = clock::now() - from;
    on_window(true);
    Ok(outcome)
}

/// Decodes a Fetch response, and checks its correlation id and error codes.
pub(crate) fn decode<'a>(response: &'a [u8], request: &[u8]) -> io::Result<FetchResponse<'a>> {
    let mut reader = Reader::new(response);
    let id = read_response_header(&mut reader, ApiKey::Fetch, FETCH_VERSION).map_err(io::Error::other)?;
    if id != template::correlation_id(request) {
        return Err(io::Error::other("an answer out of order"));
    }
    let response = FetchResponse::decode(&mut reader, FETCH_VERSION).map_err(io::Error::other)?;
    let entries = response.responses.iter().flat_map(|topic| &topic.partitions);
    let codes = entries.map(|entry| entry.error_code).chain([response.error_code]);
    match codes.into_iter().find(|&code| code != 0) {
        Some(code) => Err(io::Error::other(format!("a Fetch was answered with error {code}"))),
        None => Ok(response),
    }
}

/// Returns the size of the records in a single-partition response. They must start at `offset`.
fn records_size(response: &[u8], request: &[u8], offset: i64) -> io::Result<usize> {
    let response = decode(response, request)?;
    let entry = response.responses.iter().flat_map(|topic| &topic.partitions).next();
    let records = entry.and_then(|entry| entry.records.as_deref()).unwrap_or_default();
    match peek_header(records) {
        Ok(head) if head.base_offset.0 == offset => Ok(records.len()),
        Ok(head) => {
            Err(io::Error::other(format!("a Fetch at {offset} was answered from {}", head.base_offset.0)))
        }
        Err(_) => Ok(0),
    }
}
