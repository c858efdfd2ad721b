//! Offset commits: a load at the maximum rate, and the offsets that a coordinator must load at startup.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use client::Connection;
use protocol::client::find_coordinator::FindCoordinatorRequest;
use protocol::client::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use protocol::client::offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup};
use protocol::header::read_response_header;
use protocol::{ApiKey, ErrorCode, Reader};

use crate::clock::{self, SECOND};
use crate::generator::outcome::Outcome;
use crate::generator::pipe::Pipe;
use crate::generator::template::{self, Topic};
use crate::rig::workload::connect;
use crate::sys::{Epoll, Ready};

/// How many partitions a request commits.
pub const COMMITTED_COUNT: i32 = 100;
/// The last version with topic names, which older brokers support too.
const COMMIT_VERSION: i16 = 9;
const FETCH_VERSION: i16 = 9;
const CONNECTION_COUNT: usize = 8;
const IN_FLIGHT: usize = 5;
const TIMEOUT: u64 = 60 * SECOND;

/// Commits in a closed loop, with one group per connection. The outcome counts offsets as records. Calls
/// `on_window(false)` when the measurement begins and `on_window(true)` when it ends.
pub fn commit(
    at: SocketAddr,
    topic: &Topic,
    (warm, counted): (u64, u64),
    on_window: &mut dyn FnMut(bool),
) -> io::Result<Outcome> {
    let epoll = Epoll::new()?;
    let connect = |number| Pipe::connect(at, &epoll, number, vec![Vec::new(); IN_FLIGHT]);
    let mut pipes = (0..CONNECTION_COUNT).map(connect).collect::<io::Result<Vec<_>>>()?;
    let groups: Vec<String> = (0..CONNECTION_COUNT).map(|number| format!("committing-{number}")).collect();
    let mut ready = vec![Ready::NONE; pipes.len()];
    let mut outcome = Outcome::default();
    let mut sent = 0;
    let mut fill = |pipe: &mut Pipe<Vec<u8>>, group: &str| {
        while let Some(slot) = pipe.queue() {
            sent += 1;
            let first = sent % (topic.partitions / COMMITTED_COUNT).max(1) * COMMITTED_COUNT;
            slot.frame =
                template::frame(&request(group, topic, first, COMMITTED_COUNT, sent.into()), COMMIT_VERSION);
            template::set_correlation_id(&mut slot.frame, sent);
            slot.since = clock::now();
        }
        pipe.flush(&epoll)
    };
    let begin = clock::now();
    let from = begin + warm;
    let end = begin + warm + counted;
    for (pipe, group) in pipes.iter_mut().zip(&groups) {
        fill(pipe, group)?;
    }
    let mut is_counting = false;
    loop {
        let now = clock::now();
        if !is_counting && now >= from {
            on_window(false);
            is_counting = true;
        }
        if now >= end {
            break;
        }
        for event in epoll.wait(&mut ready, 100)? {
            let pipe = &mut pipes[event.token()];
            if event.is_readable() {
                pipe.receive(|slot, response| {
                    let mut reader = Reader::new(response);
                    let id = read_response_header(&mut reader, ApiKey::OffsetCommit, COMMIT_VERSION)
                        .map_err(io::Error::other)?;
                    if id != template::correlation_id(&slot.frame) {
                        return Err(io::Error::other("an answer out of order"));
                    }
                    check(
                        &OffsetCommitResponse::decode(&mut reader, COMMIT_VERSION)
                            .map_err(io::Error::other)?,
                    )?;
                    if is_counting {
                        let latency = clock::now() - slot.since;
                        outcome.count(COMMITTED_COUNT as u64, slot.frame.len() as u64, latency);
                    }
                    Ok(())
                })?;
            }
            fill(pipe, &groups[event.token()])?;
        }
    }
    outcome.elapsed = clock::now() - from;
    on_window(true);
    Ok(outcome)
}

/// Sends FindCoordinator, which creates `__consumer_offsets` if needed, until a coordinator is available.
pub fn find_coordinator(connection: &mut Connection) -> io::Result<()> {
    let request = FindCoordinatorRequest { coordinator_keys: vec!["unused".into()], ..Default::default() };
    let deadline = clock::now() + TIMEOUT;
    loop {
        let response = connection.call_highest(&request).map_err(io::Error::other)?;
        match response.coordinators.first().map(|found| found.error_code) {
            Some(0) => return Ok(()),
            other if clock::now() > deadline => {
                return Err(io::Error::other(format!("there is no coordinator: {other:?}")));
            }
            _ => std::thread::sleep(Duration::from_millis(5)),
        }
    }
}

/// Commits every partition of a topic for `groups` groups.
pub fn commit_all(connection: &mut Connection, topic: &Topic, groups: usize) -> io::Result<()> {
    (0..groups).try_for_each(|number| commit_topic(connection, &group_id(number), topic, number as i64))
}

/// Commits one offset for every partition of a topic.
pub fn commit_topic(connection: &mut Connection, group: &str, topic: &Topic, offset: i64) -> io::Result<()> {
    let request = request(group, topic, 0, topic.partitions, offset);
    check(&connection.call(&request, COMMIT_VERSION).map_err(io::Error::other)?)
}

/// Waits until OffsetFetch succeeds, and checks that the group has `count` offsets. An unknown group has
/// none.
pub fn wait_for_offsets(at: SocketAddr, group: &str, count: usize) -> io::Result<()> {
    let mut connection = connect(at)?;
    let group = OffsetFetchRequestGroup {
        group_id: group.into(),
        member_epoch: -1,
        topics: None,
        ..Default::default()
    };
    let request = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
    let deadline = clock::now() + TIMEOUT;
    loop {
        let response = connection.call(&request, FETCH_VERSION).map_err(io::Error::other)?;
        let group = response.groups.first().ok_or_else(|| io::Error::other("an answer of no group"))?;
        let found: usize = group.topics.iter().map(|topic| topic.partitions.len()).sum();
        match ErrorCode::try_from(group.error_code) {
            Ok(ErrorCode::None) if found == count => return Ok(()),
            Ok(ErrorCode::None) => {
                return Err(io::Error::other(format!("{found} of {count} offsets are there")));
            }
            _ if clock::now() > deadline => {
                return Err(io::Error::other(format!("offsets are refused with error {}", group.error_code)));
            }
            _ => std::thread::sleep(Duration::from_micros(250)),
        }
    }
}

/// The id of a group that [`commit_all`] creates.
#[must_use]
pub fn group_id(number: usize) -> String {
    format!("held-{number}")
}

fn request<'a>(
    group: &'a str,
    topic: &'a Topic,
    first: i32,
    count: i32,
    offset: i64,
) -> OffsetCommitRequest<'a> {
    let partition = |partition_index| OffsetCommitRequestPartition {
        partition_index,
        committed_offset: offset,
        committed_leader_epoch: 0,
        committed_metadata: Some("".into()),
    };
    let partitions = (first..first + count).map(partition).collect();
    let topics =
        vec![OffsetCommitRequestTopic { name: topic.name.as_str().into(), partitions, ..Default::default() }];
    OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics,
        ..OffsetCommitRequest::default()
    }
}

fn check(response: &OffsetCommitResponse<'_>) -> io::Result<()> {
    let mut entries = response.topics.iter().flat_map(|topic| &topic.partitions);
    match entries.find(|entry| entry.error_code != 0) {
        Some(entry) => {
            Err(io::Error::other(format!("a commit was answered with error {}", entry.error_code)))
        }
        None => Ok(()),
    }
}
