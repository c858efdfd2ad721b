//! Share consumers on one thread, and the loads that they run: draining a backlog, and following a producer
//! at a fixed rate.
//!
//! Each consumer has one ShareFetch in flight, which accepts the records of the one before, as the Java
//! client does. An error, or a record that is delivered twice, fails the load.

use std::io;
use std::net::SocketAddr;

use protocol::client::share_fetch::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ShareFetchRequest, ShareFetchResponse,
};
use protocol::header::read_response_header;
use protocol::records::Batches;
use protocol::{ApiKey, Reader, Uuid};

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::pipe::Pipe;
use crate::generator::produce;
use crate::generator::template::{self, Batch, Patch, ProduceFrame, Topic};
use crate::sys::{Epoll, Ready};

pub const VERSION: i16 = 2;
const ACCEPT: i8 = 1;
const PRODUCES_IN_FLIGHT_MAX: usize = 256;
/// A load fails if no record arrives for this long.
const STALL: u64 = 30 * SECOND;

/// The number of consumers and their ShareFetch settings.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub consumers: usize,
    pub records_max: i32,
    /// Acquire mode `record_limit`.
    pub is_exact: bool,
}

/// The members of one group on partition 0 of a topic. Their sessions end when they are dropped.
pub struct Consumers {
    epoll: Epoll,
    members: Vec<(Pipe<Vec<u8>>, ShareFetchRequest<'static>)>,
}

impl Shape {
    /// One consumer with the Java client's defaults.
    pub const DEFAULT: Self = Self { consumers: 1, records_max: 500, is_exact: false };

    /// The request that opens a session.
    pub fn request(self, group: &str, topic: &Topic) -> ShareFetchRequest<'static> {
        let partition = |partition_index| FetchPartition { partition_index, ..Default::default() };
        let partitions = (0..topic.partitions).map(partition).collect();
        ShareFetchRequest {
            group_id: Some(group.to_owned().into()),
            member_id: Some(Uuid(u128::from(clock::now()).to_be_bytes()).to_string().into()),
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: 50 << 20,
            max_records: self.records_max,
            batch_size: self.records_max,
            share_acquire_mode: self.is_exact.into(),
            topics: vec![FetchTopic { topic_id: topic.id, partitions }],
            ..Default::default()
        }
    }
}

/// Makes `request` the next one of its session, which accepts the records of `response`. Returns their count.
pub fn accept(request: &mut ShareFetchRequest<'_>, response: &ShareFetchResponse<'_>) -> io::Result<u64> {
    let entries = response.responses.iter().flat_map(|topic| &topic.partitions);
    let mut codes = entries
        .clone()
        .flat_map(|entry| [entry.error_code, entry.acknowledge_error_code])
        .chain([response.error_code]);
    if let Some(code) = codes.find(|code| *code != 0) {
        return Err(io::Error::other(format!("a ShareFetch failed with error {code}")));
    }
    request.share_session_epoch += 1;
    let partitions = &mut request.topics[0].partitions;
    let mut count = 0;
    partitions.iter_mut().for_each(|partition| partition.acknowledgement_batches.clear());
    for entry in entries {
        for range in &entry.acquired_records {
            let first_offset = range.first_offset;
            let last_offset = range.last_offset;
            if range.delivery_count != 1 {
                return Err(io::Error::other(format!("offset {first_offset} was delivered again")));
            }
            count += (last_offset - first_offset + 1) as u64;
            let batch = AcknowledgementBatch { first_offset, last_offset, acknowledge_types: vec![ACCEPT] };
            partitions[entry.partition_index as usize].acknowledgement_batches.push(batch);
        }
    }
    Ok(count)
}

impl Consumers {
    pub fn connect(at: SocketAddr, group: &str, topic: &Topic, shape: Shape) -> io::Result<Self> {
        let epoll = Epoll::new()?;
        let member =
            |token| Ok((Pipe::connect(at, &epoll, token, vec![Vec::new()])?, shape.request(group, topic)));
        let members = (0..shape.consumers).map(member).collect::<io::Result<_>>()?;
        Ok(Self { epoll, members })
    }

    /// Consumes until `records_count` records have arrived or `nanoseconds` have passed, and returns how many
    /// have arrived. The share-partition's limit on in-flight records ensures that all but the last few
    /// thousand are acknowledged and persisted.
    pub fn drain(mut self, records_count: u64, nanoseconds: u64) -> io::Result<u64> {
        let mut ready = vec![Ready::NONE; self.members.len()];
        let mut count = 0;
        let begin = clock::now();
        (0..self.members.len()).try_for_each(|index| self.send(index))?;
        while count < records_count && clock::now() < begin + if count == 0 { STALL } else { nanoseconds } {
            for event in self.epoll.wait(&mut ready, 10)? {
                count += self.receive(event.token(), |_| {})?;
            }
        }
        if count == 0 { Err(io::Error::other("no record has arrived")) } else { Ok(count) }
    }

    /// Produces single records at `rate`, and measures from the time each was due until it is delivered. The
    /// first quarter of a second is not counted. The thread never sleeps, so that no wake-up of its own is
    /// measured.
    pub fn follow(
        mut self,
        at: SocketAddr,
        topic: &Topic,
        rate: f64,
        nanoseconds: u64,
    ) -> io::Result<Outcome> {
        let batch = Batch::new(1, super::VALUE_SIZE);
        let token = self.members.len();
        let frames = vec![ProduceFrame::new(topic, 0, &batch); PRODUCES_IN_FLIGHT_MAX];
        let mut producer = Pipe::connect(at, &self.epoll, token, frames)?;
        (0..token).try_for_each(|index| self.send(index))?;
        let begin = clock::now() + SECOND / 10;
        let from = begin + SECOND / 4;
        let end = begin + SECOND / 4 + nanoseconds;
        let due_at = |number: u64| begin + (number as f64 * SECOND as f64 / rate) as u64;
        let mut outcome = Outcome { target_rate: Some(rate), elapsed: nanoseconds, ..Outcome::default() };
        let mut ready = vec![Ready::NONE; token + 1];
        let mut sent = 0;
        let mut arrived = 0;
        while due_at(arrived) < end {
            let now = clock::now();
            if now > end + STALL {
                return Err(io::Error::other(format!(
                    "{} of {sent} records have not arrived",
                    sent - arrived
                )));
            }
            while due_at(sent) < end.min(now)
                && let Some(slot) = producer.queue()
            {
                let patch =
                    Patch { timestamp: clock::wall_ms(), producer: (-1, -1, -1), stamp: Some(due_at(sent)) };
                slot.frame.patch(sent as i32, &patch);
                producer.flush(&self.epoll)?;
                sent += 1;
            }
            for event in self.epoll.wait(&mut ready, 0)? {
                if event.token() == token {
                    producer.receive(|slot, response| produce::check(response, slot.frame.bytes()))?;
                    producer.flush(&self.epoll)?;
                    continue;
                }
                arrived += self.receive(event.token(), |records| {
                    let now = clock::now();
                    let stamps = Batches::new(records)
                        .map_while(Result::ok)
                        .filter_map(|it| batch.stamp_of(it.bytes()));
                    for stamp in stamps.filter(|stamp| *stamp >= from) {
                        outcome.count(1, 0, now.saturating_sub(stamp));
                    }
                })?;
            }
        }
        Ok(outcome)
    }

    fn send(&mut self, index: usize) -> io::Result<()> {
        let (pipe, request) = &mut self.members[index];
        if let Some(slot) = pipe.queue() {
            slot.frame = template::frame(request, VERSION);
        }
        pipe.flush(&self.epoll)
    }

    /// Reads from a consumer's socket, and after a whole response sends its next request. Returns how many
    /// records it acquired.
    fn receive(&mut self, index: usize, mut on_records: impl FnMut(&[u8])) -> io::Result<u64> {
        let (pipe, request) = &mut self.members[index];
        let mut count = 0;
        pipe.receive(|_, frame| {
            let mut reader = Reader::new(frame);
            read_response_header(&mut reader, ApiKey::ShareFetch, VERSION).map_err(io::Error::other)?;
            let response = ShareFetchResponse::decode(&mut reader, VERSION).map_err(io::Error::other)?;
            response
                .responses
                .iter()
                .flat_map(|topic| &topic.partitions)
                .for_each(|entry| on_records(&entry.records));
            count = accept(request, &response)?;
            Ok(())
        })?;
        self.send(index).map(|()| count)
    }
}
