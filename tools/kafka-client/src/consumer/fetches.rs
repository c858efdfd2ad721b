//! The consumer's ListOffsets and Fetch requests to partition leaders.
//!
//! Invariant: each connection has at most one request in flight.

use super::records::Fetched;
use super::session::FetchSession;
use super::{ABSENT_INTERVAL, Assigned, Consumer, TopicPartition};
use crate::failure::{ErrorKind, Exception};
use crate::leaders::{Leaders, MetadataLookup};
use crate::node_connection::{CONNECT_POLL_INTERVAL, ConnectOptions, NodeConnection};
use crate::sockets::{self, Buffer};
use client::{Connection, Error};
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::client::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::{ApiKey, ErrorCode, Offset, ProducerId};
use std::time::{Duration, Instant};

/// The last Fetch version that identifies topics by name.
const FETCH_VERSION_MAX: i16 = 12;
const SESSION_VERSION_MIN: i16 = 7;
/// The backoff before a metadata refresh after a leader has failed.
const LEADERS_INTERVAL: Duration = Duration::from_millis(100);

/// The connection to one broker, with its request in flight.
#[derive(Debug)]
pub struct Link {
    node_connection: NodeConnection,
    in_flight: Option<InFlight>,
    session: FetchSession,
}

#[derive(Clone, Copy, Debug)]
struct InFlight {
    api: ApiKey,
    /// The request times out at this time.
    due: Instant,
}

/// A partition's entry in a ListOffsets or Fetch response.
struct PartitionResult {
    at: TopicPartition,
    code: i16,
    found: Payload,
}

enum Payload {
    Offset(i64),
    Records { bytes: Vec<u8>, aborted: Vec<(Offset, ProducerId)> },
}

impl Assigned {
    /// Whether the partition belongs in the next request to its leader.
    fn needs_request(&self) -> bool {
        self.leader >= 0
            && !self.is_in_flight
            && if self.needs_position() { self.committed.is_some() } else { self.queued < 2 }
    }

    fn needs_position(&self) -> bool {
        self.fetch_at.is_none()
    }
}

impl Consumer {
    /// Applies a completed metadata lookup, and starts the next one if it is due.
    pub(super) fn find_leaders(&mut self) -> Result<(), Exception> {
        let now = Instant::now();
        match MetadataLookup::take_result(&mut self.metadata_lookup) {
            None => {}
            Some(Ok(response)) => self.on_metadata(response)?,
            Some(Err(exception)) if exception.is(ErrorCode::RequestTimedOut) => {
                self.leaders_due = Some(now + LEADERS_INTERVAL)
            }
            Some(Err(exception)) => return Err(exception),
        }
        if self.metadata_lookup.is_some() || self.leaders_due.is_none_or(|due| now < due) {
            return Ok(());
        }
        self.leaders_due = None;
        let mut names: Vec<String> = self.assigned.iter().map(|part| part.at.0.clone()).collect();
        names.sort_unstable();
        names.dedup();
        if !names.is_empty() {
            // Connected brokers are tried first, since they are most likely alive.
            let up = self
                .links
                .iter()
                .filter(|(_, link)| matches!(link.node_connection, NodeConnection::Connected(..)));
            let servers: Vec<String> = up.filter_map(|(node, _)| self.nodes.get(node).cloned()).collect();
            let cluster = self.cluster.fork(&servers);
            self.metadata_lookup = Some(MetadataLookup::begin(cluster, names, self.config.may_create_topics));
        }
        Ok(())
    }

    fn on_metadata(&mut self, response: Leaders) -> Result<(), Exception> {
        self.cluster.set_discovered(&response.nodes);
        self.nodes = response.nodes;
        for part in &mut self.assigned {
            let found = response.topics.iter().find(|(name, _)| *name == part.at.0);
            let leader = match found.map(|(_, leaders)| leaders) {
                Some(Err(ErrorCode::TopicAuthorizationFailed)) => {
                    return Err(Exception::unauthorized(&[&part.at.0]));
                }
                Some(Ok(leaders)) => {
                    let index = usize::try_from(part.at.1).ok();
                    index.and_then(|index| leaders.get(index)).copied().unwrap_or(-1)
                }
                _ => -1,
            };
            if leader != part.leader {
                part.leader = leader;
                part.is_in_flight = false;
            }
            if leader < 0 {
                self.leaders_due = Some(Instant::now() + ABSENT_INTERVAL);
            }
        }
        Ok(())
    }

    /// Sends ListOffsets or Fetch to each leader that has no request in flight.
    pub(super) fn send_to_leaders(&mut self) -> Result<(), Exception> {
        if self.is_paused {
            return Ok(());
        }
        let mut leaders: Vec<i32> =
            self.assigned.iter().filter(|part| part.needs_request()).map(|part| part.leader).collect();
        leaders.sort_unstable();
        leaders.dedup();
        for leader in leaders {
            if !self.is_ready(leader)? {
                continue;
            }
            let is_due = |part: &&Assigned| part.leader == leader && part.needs_request();
            let needs_reset = self.assigned.iter().filter(is_due).any(Assigned::needs_position);
            let done = if needs_reset { self.send_list_offsets(leader)? } else { self.send_fetch(leader) };
            if done.is_err() {
                self.disconnect(leader);
            }
        }
        Ok(())
    }

    /// Whether a request can be sent to the leader now. Starts to connect if there is no connection.
    fn is_ready(&mut self, leader: i32) -> Result<bool, Exception> {
        let Some(address) = self.nodes.get(&leader) else {
            self.forget_leader(leader);
            return Ok(false);
        };
        let options = ConnectOptions {
            security: self.cluster.security(),
            client_id: &self.config.client_id,
            timeout: self.config.request_timeout,
            buffer: (Buffer::Receive, self.config.receive_buffer_size),
            api: (ApiKey::Fetch, FETCH_VERSION_MAX),
        };
        let link = self.links.entry(leader).or_insert_with(|| Link {
            node_connection: NodeConnection::new(),
            in_flight: None,
            session: FetchSession::default(),
        });
        match link.node_connection.ensure_connected(address, &options) {
            Ok(is_connected) => Ok(is_connected && link.in_flight.is_none()),
            Err(Error::NoVersion(key)) => {
                let why = format!("The node does not support {}", key.name());
                Err(Exception::kafka(ErrorCode::UnsupportedVersion, why))
            }
            Err(_) => {
                self.forget_leader(leader);
                Ok(false)
            }
        }
    }

    /// Sends ListOffsets for the partitions that have no fetch position.
    fn send_list_offsets(&mut self, leader: i32) -> Result<Result<(), Error>, Exception> {
        let time = self.reset_time()?;
        let mut topics: Vec<ListOffsetsTopic<'static>> = Vec::new();
        let is_due =
            |part: &&mut Assigned| part.leader == leader && part.needs_position() && part.needs_request();
        for part in self.assigned.iter_mut().filter(is_due) {
            part.is_in_flight = true;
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
        Ok(self.send_request(leader, ApiKey::ListOffsets, Duration::ZERO, |connection, _| {
            let version = connection.version(ApiKey::ListOffsets, i16::MAX)?;
            connection.send(&request, version)
        }))
    }

    fn send_fetch(&mut self, leader: i32) -> Result<(), Error> {
        let mut topics: Vec<FetchTopic<'static>> = Vec::new();
        for part in self.assigned.iter_mut().filter(|part| part.leader == leader && part.needs_request()) {
            part.is_in_flight = true;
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
        // While records are queued for the caller, the Fetch does not wait at the broker.
        let is_waited_for = self.queue.is_empty();
        let wait = if is_waited_for { self.config.fetch_time_max } else { Duration::ZERO };
        let mut request = FetchRequest {
            max_wait_ms: wait.as_millis().min(i32::MAX as u128) as i32,
            min_bytes: self.config.fetch_size_min,
            max_bytes: self.config.fetch_size_max,
            isolation_level: i8::from(self.config.is_read_committed),
            topics,
            ..FetchRequest::default()
        };
        if self.uses_sessions
            && let Some(link) = self.links.get_mut(&leader)
            && matches!(link.node_connection, NodeConnection::Connected(_, SESSION_VERSION_MIN..))
        {
            link.session.apply(&mut request);
        }
        self.send_request(leader, ApiKey::Fetch, wait, |connection, version| {
            connection.send(&request, version)
        })
    }

    /// Sends a request. The leader may delay it for `at_most`, which is added to the request timeout.
    fn send_request(
        &mut self,
        leader: i32,
        api: ApiKey,
        at_most: Duration,
        send: impl FnOnce(&mut Connection, i16) -> Result<i32, Error>,
    ) -> Result<(), Error> {
        let link = self.links.get_mut(&leader).ok_or(Error::Closed)?;
        let NodeConnection::Connected(connection, version) = &mut link.node_connection else {
            return Err(Error::Closed);
        };
        send(connection, *version)?;
        let due = Instant::now() + at_most + self.config.request_timeout;
        link.in_flight = Some(InFlight { api, due });
        Ok(())
    }

    /// Waits for a response from a leader or the coordinator, or for the next timer.
    pub(super) fn wait(&mut self, at_most: Duration) -> Result<(), Exception> {
        let now = Instant::now();
        let mut polled = Vec::new();
        let mut interests = Vec::new();
        let mut until = now + at_most;
        for (node, link) in &self.links {
            match link.node_connection {
                NodeConnection::Connecting(_) => until = until.min(now + CONNECT_POLL_INTERVAL),
                NodeConnection::Disconnected(next) if next > now => until = until.min(next),
                _ => {}
            }
            if let (Some(in_flight), Some(next)) = (link.in_flight, link.node_connection.interest()) {
                polled.push(*node);
                interests.push(next);
                until = until.min(in_flight.due);
            }
        }
        let leaders_due =
            if self.metadata_lookup.is_some() { Some(now + CONNECT_POLL_INTERVAL) } else { self.leaders_due };
        until = leaders_due.map_or(until, |due| until.min(due));
        if let Some(membership) = &self.membership {
            let (socket, due) = membership.interest();
            interests.extend(socket);
            until = until.min(due).min(self.topics_due);
            if self.config.is_auto_commit {
                until = until.min(self.commit_due);
            }
        }
        let ready = sockets::wait(&interests, until.saturating_duration_since(now));
        for (leader, is_ready) in polled.into_iter().zip(ready) {
            match self.take_response(leader, is_ready) {
                Ok(rows) => rows.into_iter().try_for_each(|row| self.on_partition_result(row))?,
                Err(_) => self.disconnect(leader),
            }
            // An incremental or throttled response leaves partitions out.
            if self.links.get(&leader).is_some_and(|link| link.in_flight.is_none()) {
                for part in self.assigned.iter_mut().filter(|part| part.leader == leader) {
                    part.is_in_flight = false;
                }
            }
        }
        Ok(())
    }

    /// Returns the partition entries of the response, if it has arrived.
    fn take_response(&mut self, leader: i32, is_ready: bool) -> Result<Vec<PartitionResult>, Error> {
        let Some(link) = self.links.get_mut(&leader) else { return Ok(Vec::new()) };
        let (Some(in_flight), Some(connection)) = (link.in_flight, link.node_connection.connection()) else {
            return Ok(Vec::new());
        };
        if is_ready {
            connection.push()?;
        }
        if !is_ready || !connection.pull()? {
            return if in_flight.due <= Instant::now() { Err(Error::Timeout) } else { Ok(Vec::new()) };
        }
        link.in_flight = None;
        if in_flight.api == ApiKey::ListOffsets {
            let response = connection.recv::<ListOffsetsRequest<'_>>()?;
            let rows = response.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|row| PartitionResult {
                    at: (topic.name.to_string(), row.partition_index),
                    code: row.error_code,
                    found: Payload::Offset(row.offset),
                })
            });
            return Ok(rows.collect());
        }
        let response = connection.recv::<FetchRequest<'_>>()?;
        if !link.session.on_response(response.error_code, response.session_id) {
            return Err(Error::Kafka { code: response.error_code, message: None });
        }
        let rows = response.responses.iter().flat_map(|topic| {
            topic.partitions.iter().map(|row| {
                let aborted = row.aborted_transactions.iter().flatten();
                let aborted = aborted.map(|txn| (Offset(txn.first_offset), ProducerId(txn.producer_id)));
                let bytes = row.records.as_deref().unwrap_or_default().to_vec();
                PartitionResult {
                    at: (topic.topic.to_string(), row.partition_index),
                    code: row.error_code,
                    found: Payload::Records { bytes, aborted: aborted.collect() },
                }
            })
        });
        Ok(rows.collect())
    }

    fn on_partition_result(&mut self, row: PartitionResult) -> Result<(), Exception> {
        let (topic, partition) = &row.at;
        let Some(part) = self.part(topic, *partition).filter(|part| part.is_in_flight) else { return Ok(()) };
        part.is_in_flight = false;
        let at = part.fetch_at.unwrap_or_default();
        match (ErrorCode::try_from(row.code).unwrap_or(ErrorCode::UnknownServerError), row.found) {
            // The partition has no record at or after the timestamp.
            (ErrorCode::None, Payload::Offset(..0)) => part.begins_at_end = true,
            (ErrorCode::None, Payload::Offset(offset)) => {
                part.fetch_at = Some(offset);
                part.consumed = Some(offset);
            }
            (ErrorCode::None, Payload::Records { bytes, aborted }) => {
                if !bytes.is_empty() {
                    let fetched = Fetched::new(row.at.0.clone(), row.at.1, bytes, Offset(at), aborted);
                    part.fetch_at = Some(fetched.end().0);
                    part.queued += 1;
                    self.queue.push_back(fetched);
                }
            }
            // `auto.offset.reset` applies, as if no offset had been committed.
            (ErrorCode::OffsetOutOfRange, _) => (part.fetch_at, part.committed) = (None, Some(-1)),
            (ErrorCode::TopicAuthorizationFailed, _) => return Err(Exception::unauthorized(&[topic])),
            (ErrorCode::CorruptMessage, _) => {
                let why = format!(
                    "Encountered corrupt message when fetching offset {at} for topic-partition {topic}-{partition}"
                );
                return Err(Exception::new(ErrorKind::Kafka, why));
            }
            (code, Payload::Offset(_)) if !code.retriable() => {
                return Err(Exception::of_code(code.code(), None));
            }
            _ => {
                part.leader = -1;
                self.leaders_due = Some(Instant::now() + LEADERS_INTERVAL);
            }
        }
        Ok(())
    }

    fn disconnect(&mut self, leader: i32) {
        self.links.remove(&leader);
        self.forget_leader(leader);
    }

    /// Schedules a metadata refresh, since the leader may have changed.
    fn forget_leader(&mut self, leader: i32) {
        for part in self.assigned.iter_mut().filter(|part| part.leader == leader) {
            part.leader = -1;
            part.is_in_flight = false;
        }
        self.leaders_due = Some(Instant::now() + LEADERS_INTERVAL);
    }
}
