//! The share sessions: one per leader, each on its own connection with one request in flight at most.
//!
//! A session that fails is dropped with its connection, upon which the broker releases its records.

use super::{
    AcknowledgeType, Acknowledgements, Completion, Delivery, Partition, RETRY_BACKOFF, ShareConsumer,
};
use crate::cluster::{checked, exception_of};
use crate::failure::Exception;
use crate::node_connection::{CONNECT_POLL_INTERVAL, ConnectOptions, NodeConnection};
use crate::sockets::{self, Buffer};
use client::Error;
use protocol::client::share_acknowledge::{
    self, AcknowledgePartition, AcknowledgeTopic, ShareAcknowledgeRequest,
};
use protocol::client::share_fetch::{
    self, AcquiredRecords, FetchPartition, FetchTopic, ForgottenTopic, ShareFetchRequest,
};
use protocol::{ApiKey, ErrorCode, Request, Uuid};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const OPENING: i32 = 0;
const CLOSING: i32 = -1;

#[derive(Debug)]
pub struct Session {
    /// Differs from that of every earlier session with this broker.
    pub id: u64,
    pub node_connection: NodeConnection,
    /// The share session epoch of the next request.
    epoch: i32,
    /// The partitions that the broker has cached in the session.
    partitions: BTreeSet<Partition>,
    pub pending: BTreeMap<Partition, Acknowledgements>,
    in_flight: Option<InFlight>,
}

#[derive(Debug)]
struct InFlight {
    api: ApiKey,
    deadline: Instant,
    acknowledgements: BTreeMap<Partition, Acknowledgements>,
}

/// A partition's entry in either response.
struct PartitionResult {
    at: Partition,
    acknowledged: Result<(), Error>,
    fetched: Result<(Vec<u8>, Vec<AcquiredRecords>), Error>,
}

impl Session {
    fn new(id: u64, node_connection: NodeConnection) -> Self {
        Self {
            id,
            node_connection,
            epoch: OPENING,
            partitions: BTreeSet::new(),
            pending: BTreeMap::new(),
            in_flight: None,
        }
    }

    pub fn is_open(&self) -> bool {
        self.epoch != OPENING || self.in_flight.is_some()
    }

    pub fn has_acknowledgements(&self) -> bool {
        !self.pending.is_empty()
            || self.in_flight.as_ref().is_some_and(|sent| !sent.acknowledgements.is_empty())
    }

    /// Sends a request that carries the pending acknowledgements.
    fn send<'q, R: Request<'q>>(&mut self, request: &R, epoch: i32, timeout: Duration) -> Result<(), Error> {
        let NodeConnection::Connected(connection, version) = &mut self.node_connection else {
            return Err(Error::Closed);
        };
        connection.send(request, *version)?;
        self.epoch = if epoch == CLOSING { OPENING } else { epoch.checked_add(1).unwrap_or(1) };
        let acknowledgements = std::mem::take(&mut self.pending);
        self.in_flight = Some(InFlight { api: R::KEY, deadline: Instant::now() + timeout, acknowledgements });
        Ok(())
    }

    /// The response, once it is complete.
    fn receive(&mut self, is_readable: bool) -> Result<Option<Vec<PartitionResult>>, Error> {
        let (Some(sent), Some(connection)) = (&self.in_flight, self.node_connection.connection()) else {
            return Ok(None);
        };
        if !is_readable || !connection.push().and_then(|()| connection.pull())? {
            return if sent.deadline <= Instant::now() { Err(Error::Timeout) } else { Ok(None) };
        }
        let mut results = Vec::new();
        if sent.api == ApiKey::ShareAcknowledge {
            let response = connection.recv::<ShareAcknowledgeRequest<'_>>()?;
            checked(response.error_code, response.error_message.as_deref())?;
            for topic in &response.responses {
                results.extend(topic.partitions.iter().map(|entry| PartitionResult {
                    at: (topic.topic_id, entry.partition_index),
                    acknowledged: checked(entry.error_code, entry.error_message.as_deref()),
                    fetched: Ok(Default::default()),
                }));
            }
            return Ok(Some(results));
        }
        let response = connection.recv::<ShareFetchRequest<'_>>()?;
        checked(response.error_code, response.error_message.as_deref())?;
        for topic in response.responses {
            let topic_id = topic.topic_id;
            results.extend(topic.partitions.into_iter().map(|entry| {
                PartitionResult {
                    at: (topic_id, entry.partition_index),
                    acknowledged: checked(
                        entry.acknowledge_error_code,
                        entry.acknowledge_error_message.as_deref(),
                    ),
                    fetched: checked(entry.error_code, entry.error_message.as_deref())
                        .map(|()| (entry.records.into_owned(), entry.acquired_records)),
                }
            }));
        }
        Ok(Some(results))
    }
}

impl ShareConsumer {
    /// Sends a ShareFetch to each idle leader of an assigned partition, and closes the sessions with other
    /// brokers.
    pub(super) fn send_fetches(&mut self) -> Result<(), Exception> {
        let mut wanted: BTreeMap<i32, BTreeSet<Partition>> =
            self.sessions.keys().map(|node| (*node, BTreeSet::new())).collect();
        for at in &self.member.assignment {
            if let Some(leader) = self.leader(*at) {
                wanted.entry(leader).or_default().insert(*at);
            }
        }
        for (node, partitions) in wanted {
            let session = self.sessions.entry(node).or_insert_with(|| Session::new(0, NodeConnection::new()));
            let sent = match () {
                () if session.in_flight.is_some() => Ok(()),
                () if !partitions.is_empty() => self.send_fetch(node, partitions),
                () if session.is_open() => self.send_acknowledge(node, true),
                () => {
                    *session = Session::new(session.id + 1, NodeConnection::new());
                    Ok(())
                }
            };
            match sent {
                Ok(()) => {}
                Err(error @ Error::NoVersion(_)) => return Err(exception_of(&error)),
                Err(error) => self.drop_session(node, &exception_of(&error)),
            }
        }
        Ok(())
    }

    fn send_fetch(&mut self, node: i32, partitions: BTreeSet<Partition>) -> Result<(), Error> {
        let config = &self.config.common;
        let options = ConnectOptions {
            security: self.cluster.security(),
            client_id: &config.client_id,
            timeout: config.request_timeout,
            buffer: (Buffer::Receive, config.receive_buffer_size),
            api: (ApiKey::ShareFetch, i16::MAX),
        };
        let session = self.sessions.get_mut(&node).ok_or(Error::Closed)?;
        if !session
            .node_connection
            .ensure_connected(self.addresses.get(&node).ok_or(Error::Closed)?, &options)?
        {
            return Ok(());
        }
        let batch = |(offsets, kind): &(std::ops::RangeInclusive<i64>, AcknowledgeType)| {
            share_fetch::AcknowledgementBatch {
                first_offset: *offsets.start(),
                last_offset: *offsets.end(),
                acknowledge_types: vec![*kind as i8],
            }
        };
        let added = partitions.difference(&session.partitions);
        let named: BTreeSet<Partition> = added.chain(session.pending.keys()).copied().collect();
        let topics = by_topic(named.iter().copied(), |at| FetchPartition {
            partition_index: at.1,
            acknowledgement_batches: session.pending.get(&at).into_iter().flatten().map(batch).collect(),
        });
        let unwanted = session.partitions.union(&named).filter(|at| !partitions.contains(at));
        let forgotten = by_topic(unwanted.copied(), |at| at.1);
        let request = ShareFetchRequest {
            group_id: Some(self.member.group().into()),
            member_id: Some(self.member.id.as_str().into()),
            share_session_epoch: session.epoch,
            max_wait_ms: config.fetch_time_max.as_millis().min(i32::MAX as u128) as i32,
            min_bytes: config.fetch_size_min,
            max_bytes: config.fetch_size_max,
            max_records: self.config.records_count_max,
            batch_size: self.config.records_count_max,
            share_acquire_mode: i8::from(self.config.is_record_limit),
            is_renew_ack: false,
            topics: topics
                .into_iter()
                .map(|(topic_id, partitions)| FetchTopic { topic_id, partitions })
                .collect(),
            forgotten_topics_data: forgotten
                .into_iter()
                .map(|(topic_id, partitions)| ForgottenTopic { topic_id, partitions })
                .collect(),
        };
        session.partitions = partitions;
        session.send(&request, request.share_session_epoch, config.fetch_time_max + config.request_timeout)
    }

    /// Sends a ShareAcknowledge in each idle session that has pending acknowledgements, or in all to close
    /// them.
    pub(super) fn send_acknowledgements(&mut self, is_closing: bool) {
        let is_due = |session: &Session| {
            session.in_flight.is_none() && session.is_open() && (is_closing || !session.pending.is_empty())
        };
        let nodes: Vec<i32> =
            self.sessions.iter().filter(|(_, it)| is_due(it)).map(|(node, _)| *node).collect();
        for node in nodes {
            if let Err(error) = self.send_acknowledge(node, is_closing) {
                self.drop_session(node, &exception_of(&error));
            }
        }
    }

    fn send_acknowledge(&mut self, node: i32, is_closing: bool) -> Result<(), Error> {
        let session = self.sessions.get_mut(&node).ok_or(Error::Closed)?;
        let topics = by_topic(session.pending.keys().copied(), |at| {
            let batches =
                session.pending[&at].iter().map(|(offsets, kind)| share_acknowledge::AcknowledgementBatch {
                    first_offset: *offsets.start(),
                    last_offset: *offsets.end(),
                    acknowledge_types: vec![*kind as i8],
                });
            AcknowledgePartition { partition_index: at.1, acknowledgement_batches: batches.collect() }
        });
        let request = ShareAcknowledgeRequest {
            group_id: Some(self.member.group().into()),
            member_id: Some(self.member.id.as_str().into()),
            share_session_epoch: if is_closing { CLOSING } else { session.epoch },
            is_renew_ack: session.pending.values().flatten().any(|(_, kind)| *kind == AcknowledgeType::Renew),
            topics: topics
                .into_iter()
                .map(|(topic_id, partitions)| AcknowledgeTopic { topic_id, partitions })
                .collect(),
        };
        if is_closing {
            session.id += 1;
            session.partitions.clear();
        }
        session.send(&request, request.share_session_epoch, self.config.common.request_timeout)
    }

    /// Waits for a response or for whatever is due first, and handles the responses that are complete.
    pub(super) fn wait(&mut self, mut until: Instant) -> Result<(), Exception> {
        let now = Instant::now();
        let mut nodes = Vec::new();
        let mut wanted = Vec::new();
        for (node, session) in &self.sessions {
            match session.node_connection {
                NodeConnection::Connecting(_) => until = until.min(now + CONNECT_POLL_INTERVAL),
                NodeConnection::Disconnected(next) if next > now => until = until.min(next),
                _ => {}
            }
            if let (Some(sent), Some(socket)) = (&session.in_flight, session.node_connection.interest()) {
                nodes.push(*node);
                wanted.push(socket);
                until = until.min(sent.deadline);
            }
        }
        let leaders_due = if self.leaders_request.is_some() { Some(now) } else { self.leaders_due };
        until = leaders_due.map_or(until, |due| until.min(due.max(now + CONNECT_POLL_INTERVAL)));
        if let Some((socket, due)) = self.member.interest() {
            wanted.extend(socket);
            until = until.min(due);
        }
        let readable = sockets::wait(&wanted, until.saturating_duration_since(now));
        for (node, is_readable) in nodes.into_iter().zip(readable) {
            match self.sessions.get_mut(&node).map_or(Ok(None), |session| session.receive(is_readable)) {
                Ok(None) => {}
                Ok(Some(results)) => self.on_response(node, results)?,
                Err(error) => {
                    self.drop_session(node, &exception_of(&error));
                    self.fail_unless_retriable(&error)?;
                }
            }
        }
        Ok(())
    }

    fn on_response(&mut self, node: i32, results: Vec<PartitionResult>) -> Result<(), Exception> {
        let Some(session) = self.sessions.get_mut(&node) else { return Ok(()) };
        let id = session.id;
        for (at, acknowledgements) in
            session.in_flight.take().into_iter().flat_map(|sent| sent.acknowledgements)
        {
            // An incremental response may leave out a partition that has no error and no records.
            let error =
                results.iter().find(|result| result.at == at).and_then(|it| it.acknowledged.as_ref().err());
            let result = error.map_or(Ok(()), |error| Err(exception_of(error)));
            self.completions.push(Completion { partition: at.1, acknowledgements, result });
        }
        for PartitionResult { at, fetched, .. } in results {
            match fetched {
                Ok((_, acquired)) if acquired.is_empty() => {}
                Ok((bytes, acquired)) => {
                    self.deliveries.push_back(Delivery::new(at, (node, id), bytes, acquired))
                }
                Err(error) => {
                    self.fail_unless_retriable(&error)?;
                    if let Some(leader) =
                        usize::try_from(at.1).ok().and_then(|index| self.leaders.get_mut(index))
                    {
                        *leader = -1;
                    }
                    self.retry_leaders();
                }
            }
        }
        Ok(())
    }

    fn fail_unless_retriable(&self, error: &Error) -> Result<(), Exception> {
        let Error::Kafka { code, message } = error else { return Ok(()) };
        match ErrorCode::try_from(*code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::TopicAuthorizationFailed => Err(Exception::unauthorized(&[&self.topic])),
            ErrorCode::CorruptMessage => Err(exception_of(error)),
            ErrorCode::UnknownServerError | ErrorCode::FencedStateEpoch | ErrorCode::UnknownMemberId => {
                Ok(())
            }
            known if known.retriable() => Ok(()),
            _ => Err(self.member.exception(*code, message.as_deref())),
        }
    }

    /// Fails the session's acknowledgements, and discards the records that the caller has not seen.
    pub(super) fn drop_session(&mut self, node: i32, why: &Exception) {
        let Some(session) = self.sessions.get_mut(&node) else { return };
        let next = Session::new(session.id + 1, NodeConnection::Disconnected(Instant::now() + RETRY_BACKOFF));
        let Session { pending, in_flight, .. } = std::mem::replace(session, next);
        for (at, acknowledgements) in
            in_flight.into_iter().flat_map(|sent| sent.acknowledgements).chain(pending)
        {
            self.completions.push(Completion { partition: at.1, acknowledgements, result: Err(why.clone()) });
        }
        self.deliveries.retain(|delivery| delivery.node != node);
        self.retry_leaders();
    }
}

fn by_topic<T>(
    partitions: impl Iterator<Item = Partition>,
    entry: impl Fn(Partition) -> T,
) -> BTreeMap<Uuid, Vec<T>> {
    let mut topics: BTreeMap<Uuid, Vec<T>> = BTreeMap::new();
    partitions.for_each(|at| topics.entry(at.0).or_default().push(entry(at)));
    topics
}
