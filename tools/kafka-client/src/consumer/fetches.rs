//! The consumer's lines to the brokers that lead: where to begin in a partition, and what is in it from there.
//!
//! Invariant: each line has one question under way at most.

use super::records::Fetched;
use super::{ABSENT_INTERVAL, Assigned, Consumer, TopicPartition};
use crate::failure::Exception;
use crate::leaders::{Asking, Leaders};
use crate::line::{DIALLING_SLICE, Line, Manner};
use crate::sockets::{self, Buffer};
use client::{Connection, Error};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::{ApiKey, ErrorCode, Offset, ProducerId};
use std::time::{Duration, Instant};

/// The last version of Fetch that names topics.
const FETCH_VERSION_MAX: i16 = 12;
/// How soon leaders are asked for anew when one has failed.
const LEADERS_INTERVAL: Duration = Duration::from_millis(100);

/// The line to one broker.
#[derive(Debug)]
pub struct Link {
    line: Line,
    asked: Option<Question>,
}

#[derive(Clone, Copy, Debug)]
struct Question {
    api: ApiKey,
    /// Until when the answer is waited for.
    due: Instant,
}

/// What a partition's row of an answer says.
struct Row {
    at: TopicPartition,
    code: i16,
    found: Found,
}

enum Found {
    Offset(i64),
    Records { bytes: Vec<u8>, aborted: Vec<(Offset, ProducerId)> },
}

impl Assigned {
    /// Whether there is something to ask its leader.
    fn has_question(&self) -> bool {
        self.leader >= 0
            && !self.is_asking
            && if self.is_lost() { self.committed.is_some() } else { self.queued < 2 }
    }

    /// Nobody has said where to begin.
    fn is_lost(&self) -> bool {
        self.fetch_at.is_none()
    }
}

impl Consumer {
    /// Has somebody ask who leads if that is due, and takes what has been answered.
    pub(super) fn find_leaders(&mut self) -> Result<(), Exception> {
        let now = Instant::now();
        match Asking::answer(&mut self.leaders_asked) {
            None => {}
            Some(Ok(response)) => self.learn(response)?,
            Some(Err(exception)) if exception.is("Timeout") => {
                self.leaders_due = Some(now + LEADERS_INTERVAL)
            }
            Some(Err(exception)) => return Err(exception),
        }
        if self.leaders_asked.is_some() || self.leaders_due.is_none_or(|due| now < due) {
            return Ok(());
        }
        self.leaders_due = None;
        let mut names: Vec<String> = self.assigned.iter().map(|part| part.at.0.clone()).collect();
        names.sort_unstable();
        names.dedup();
        if !names.is_empty() {
            // Who has a connection is there, most likely.
            let up = self.links.iter().filter(|(_, link)| matches!(link.line, Line::Up(..)));
            let servers: Vec<String> = up.filter_map(|(node, _)| self.nodes.get(node).cloned()).collect();
            let cluster = self.cluster.beside(&servers);
            self.leaders_asked = Some(Asking::begin(cluster, names, self.config.is_making_topics));
        }
        Ok(())
    }

    fn learn(&mut self, response: Leaders) -> Result<(), Exception> {
        self.nodes = response.nodes;
        for part in &mut self.assigned {
            let found = response.topics.iter().find(|(name, _)| *name == part.at.0);
            let leader = match found.map(|(_, leaders)| leaders) {
                Some(Err(ErrorCode::TopicAuthorizationFailed)) => {
                    return Err(Exception::unauthorized(&[&part.at.0]));
                }
                Some(Ok(leaders)) => {
                    let place = usize::try_from(part.at.1).ok();
                    place.and_then(|place| leaders.get(place)).copied().unwrap_or(-1)
                }
                _ => -1,
            };
            if leader != part.leader {
                (part.leader, part.is_asking) = (leader, false);
            }
            if leader < 0 {
                self.leaders_due = Some(Instant::now() + ABSENT_INTERVAL);
            }
        }
        Ok(())
    }

    /// Asks each leader that has no question, about all partitions that have one.
    pub(super) fn ask_leaders(&mut self) -> Result<(), Exception> {
        if self.is_paused {
            return Ok(());
        }
        let mut leaders: Vec<i32> =
            self.assigned.iter().filter(|part| part.has_question()).map(|part| part.leader).collect();
        leaders.sort_unstable();
        leaders.dedup();
        for leader in leaders {
            if !self.is_ready(leader)? {
                continue;
            }
            let asks_of = |part: &&Assigned| part.leader == leader && part.has_question();
            let is_any_lost = self.assigned.iter().filter(asks_of).any(Assigned::is_lost);
            let done = if is_any_lost { self.ask_offsets(leader)? } else { self.ask_records(leader) };
            if done.is_err() {
                self.lose(leader);
            }
        }
        Ok(())
    }

    /// Whether a leader takes a question now. If there is no line to it, one is made meanwhile.
    fn is_ready(&mut self, leader: i32) -> Result<bool, Exception> {
        let Some(address) = self.nodes.get(&leader) else {
            self.miss(leader);
            return Ok(false);
        };
        let manner = Manner {
            security: self.cluster.security(),
            client_id: &self.config.client_id,
            timeout: self.config.request_timeout,
            buffer: (Buffer::Receive, self.config.receive_buffer_size),
            api: (ApiKey::Fetch, FETCH_VERSION_MAX),
        };
        let link = self.links.entry(leader).or_insert_with(|| Link { line: Line::new(), asked: None });
        match link.line.raise(address, &manner) {
            Ok(is_up) => Ok(is_up && link.asked.is_none()),
            Err(Error::NoVersion(key)) => {
                let why = format!("The node does not support {}", key.name());
                Err(Exception::kafka("UnsupportedVersion", why))
            }
            Err(_) => {
                self.miss(leader);
                Ok(false)
            }
        }
    }

    /// Asks where to begin in partitions of which nobody has said so.
    fn ask_offsets(&mut self, leader: i32) -> Result<Result<(), Error>, Exception> {
        let time = self.reset_time()?;
        let mut topics: Vec<ListOffsetsTopic<'static>> = Vec::new();
        let asks = |part: &&mut Assigned| part.leader == leader && part.is_lost() && part.has_question();
        for part in self.assigned.iter_mut().filter(asks) {
            part.is_asking = true;
            let row = ListOffsetsPartition {
                partition_index: part.at.1,
                timestamp: if part.begins_at_end { super::offsets::LATEST } else { time },
                ..ListOffsetsPartition::default()
            };
            match topics.iter_mut().find(|topic| topic.name == part.at.0) {
                Some(topic) => topic.partitions.push(row),
                None => {
                    topics.push(ListOffsetsTopic { name: part.at.0.clone().into(), partitions: vec![row] })
                }
            }
        }
        let request = ListOffsetsRequest {
            replica_id: -1,
            isolation_level: i8::from(self.config.is_read_committed),
            topics,
            ..ListOffsetsRequest::default()
        };
        Ok(self.ask(leader, ApiKey::ListOffsets, Duration::ZERO, |connection, _| {
            let version = connection.version(ApiKey::ListOffsets, i16::MAX)?;
            connection.send(&request, version)
        }))
    }

    fn ask_records(&mut self, leader: i32) -> Result<(), Error> {
        let mut topics: Vec<FetchTopic<'static>> = Vec::new();
        for part in self.assigned.iter_mut().filter(|part| part.leader == leader && part.has_question()) {
            part.is_asking = true;
            let row = FetchPartition {
                partition: part.at.1,
                fetch_offset: part.fetch_at.unwrap_or_default(),
                partition_max_bytes: self.config.partition_size_max,
                ..FetchPartition::default()
            };
            match topics.iter_mut().find(|topic| topic.topic == part.at.0) {
                Some(topic) => topic.partitions.push(row),
                None => topics.push(FetchTopic {
                    topic: part.at.0.clone().into(),
                    partitions: vec![row],
                    ..FetchTopic::default()
                }),
            }
        }
        // Who has something to show already looks whether there is more, and does not wait for it.
        let is_waited_for = self.queue.is_empty();
        let wait = if is_waited_for { self.config.fetch_time_max } else { Duration::ZERO };
        let request = FetchRequest {
            max_wait_ms: wait.as_millis().min(i32::MAX as u128) as i32,
            min_bytes: self.config.fetch_size_min,
            max_bytes: self.config.fetch_size_max,
            isolation_level: i8::from(self.config.is_read_committed),
            topics,
            ..FetchRequest::default()
        };
        self.ask(leader, ApiKey::Fetch, wait, |connection, version| connection.send(&request, version))
    }

    /// Sends a question that the leader may take `at_most` for.
    fn ask(
        &mut self,
        leader: i32,
        api: ApiKey,
        at_most: Duration,
        send: impl FnOnce(&mut Connection, i16) -> Result<i32, Error>,
    ) -> Result<(), Error> {
        let link = self.links.get_mut(&leader).ok_or(Error::Closed)?;
        let Line::Up(connection, version) = &mut link.line else { return Err(Error::Closed) };
        send(connection, *version)?;
        let due = Instant::now() + at_most + self.config.request_timeout;
        link.asked = Some(Question { api, due });
        Ok(())
    }

    /// Waits for answers, for the group and for whatever is due.
    pub(super) fn wait(&mut self, at_most: Duration) -> Result<(), Exception> {
        let now = Instant::now();
        let (mut asking, mut wanted, mut until) = (Vec::new(), Vec::new(), now + at_most);
        for (node, link) in &self.links {
            match link.line {
                Line::Dialled(_) => until = until.min(now + DIALLING_SLICE),
                Line::Down(next) if next > now => until = until.min(next),
                _ => {}
            }
            if let (Some(question), Some(next)) = (link.asked, link.line.wanted()) {
                asking.push(*node);
                wanted.push(next);
                until = until.min(question.due);
            }
        }
        let leaders_due =
            if self.leaders_asked.is_some() { Some(now + DIALLING_SLICE) } else { self.leaders_due };
        until = leaders_due.map_or(until, |due| until.min(due));
        if let Some(membership) = &self.membership {
            let (socket, due) = membership.wanted();
            wanted.extend(socket);
            until = until.min(due).min(self.topics_due);
            if self.config.is_committing {
                until = until.min(self.commit_due);
            }
        }
        let ready = sockets::wait(&wanted, until.saturating_duration_since(now));
        for (leader, is_ready) in asking.into_iter().zip(ready) {
            match self.take_answer(leader, is_ready) {
                Ok(rows) => rows.into_iter().try_for_each(|row| self.take_row(row))?,
                Err(_) => self.lose(leader),
            }
        }
        Ok(())
    }

    /// The rows of an answer, if it is here.
    fn take_answer(&mut self, leader: i32, is_ready: bool) -> Result<Vec<Row>, Error> {
        let Some(link) = self.links.get_mut(&leader) else { return Ok(Vec::new()) };
        let (Some(question), Some(connection)) = (link.asked, link.line.connection()) else {
            return Ok(Vec::new());
        };
        if is_ready {
            connection.push()?;
        }
        if !is_ready || !connection.pull()? {
            return if question.due <= Instant::now() { Err(Error::Timeout) } else { Ok(Vec::new()) };
        }
        link.asked = None;
        if question.api == ApiKey::ListOffsets {
            let answer = connection.recv::<ListOffsetsRequest<'_>>()?;
            let rows = answer.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|row| Row {
                    at: (topic.name.to_string(), row.partition_index),
                    code: row.error_code,
                    found: Found::Offset(row.offset),
                })
            });
            return Ok(rows.collect());
        }
        let answer = connection.recv::<FetchRequest<'_>>()?;
        if answer.error_code != 0 {
            return Err(Error::Kafka { code: answer.error_code, message: None });
        }
        let rows = answer.responses.iter().flat_map(|topic| {
            topic.partitions.iter().map(|row| {
                let aborted = row.aborted_transactions.iter().flatten();
                let aborted = aborted.map(|txn| (Offset(txn.first_offset), ProducerId(txn.producer_id)));
                let bytes = row.records.as_deref().unwrap_or_default().to_vec();
                Row {
                    at: (topic.topic.to_string(), row.partition_index),
                    code: row.error_code,
                    found: Found::Records { bytes, aborted: aborted.collect() },
                }
            })
        });
        Ok(rows.collect())
    }

    fn take_row(&mut self, row: Row) -> Result<(), Exception> {
        let (topic, partition) = &row.at;
        let Some(part) = self.part(topic, *partition).filter(|part| part.is_asking) else { return Ok(()) };
        part.is_asking = false;
        let at = part.fetch_at.unwrap_or_default();
        match (ErrorCode::try_from(row.code).unwrap_or(ErrorCode::UnknownServerError), row.found) {
            // No record is as new as the time that was asked for.
            (ErrorCode::None, Found::Offset(..0)) => part.begins_at_end = true,
            (ErrorCode::None, Found::Offset(offset)) => {
                (part.fetch_at, part.consumed) = (Some(offset), Some(offset));
            }
            (ErrorCode::None, Found::Records { bytes, aborted }) => {
                if !bytes.is_empty() {
                    let fetched = Fetched::new(row.at.0.clone(), row.at.1, bytes, Offset(at), aborted);
                    part.fetch_at = Some(fetched.end().0);
                    part.queued += 1;
                    self.queue.push_back(fetched);
                }
            }
            // Looked up anew, by the rules for what was never committed.
            (ErrorCode::OffsetOutOfRange, _) => (part.fetch_at, part.committed) = (None, Some(-1)),
            (ErrorCode::TopicAuthorizationFailed, _) => return Err(Exception::unauthorized(&[topic])),
            (ErrorCode::CorruptMessage, _) => {
                let why = format!(
                    "Encountered corrupt message when fetching offset {at} for topic-partition {topic}-{partition}"
                );
                return Err(Exception::new("org.apache.kafka.common.KafkaException", why));
            }
            (code, Found::Offset(_)) if !code.retriable() => {
                return Err(Exception::of_code(code.code(), None));
            }
            _ => {
                part.leader = -1;
                self.leaders_due = Some(Instant::now() + LEADERS_INTERVAL);
            }
        }
        Ok(())
    }

    /// A line is of no more use.
    fn lose(&mut self, leader: i32) {
        self.links.remove(&leader);
        self.miss(leader);
    }

    /// Another broker may lead by now.
    fn miss(&mut self, leader: i32) {
        for part in self.assigned.iter_mut().filter(|part| part.leader == leader) {
            (part.leader, part.is_asking) = (-1, false);
        }
        self.leaders_due = Some(Instant::now() + LEADERS_INTERVAL);
    }
}
