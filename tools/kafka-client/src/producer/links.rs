//! Sends Produce requests to partition leaders, and completes or retries batches on their responses.
//!
//! Invariants:
//! - nothing here blocks on one broker, so a dead or unresponsive broker delays only its own partitions;
//! - a connection whose oldest request exceeds `request.timeout.ms` is closed, and its batches are retried.

use super::metadata::Topic;
use super::partition::Batch;
use super::{BatchResult, Producer};
use crate::cluster::exception_of;
use crate::failure::Exception;
use crate::node_connection::{CONNECT_POLL_INTERVAL, ConnectOptions, NodeConnection};
use crate::sockets::{self, Buffer};
use client::Error;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::{ApiKey, ErrorCode};
use std::collections::VecDeque;
use std::time::Instant;

/// The last version of Produce that names topics and leaves it to the client to add partitions to its
/// transaction.
const PRODUCE_VERSION_MAX: i16 = 11;

/// The connection to one broker, with its requests in flight, oldest first.
pub struct Link<M> {
    node_connection: NodeConnection,
    requests: VecDeque<InFlightRequest<M>>,
    /// The connection failure has been logged.
    is_failure_logged: bool,
}

struct InFlightRequest<M> {
    sent: Instant,
    batches: Vec<InFlightBatch<M>>,
}

/// A batch in flight. `topic` and `partition` are indexes into the producer's topics.
pub struct InFlightBatch<M> {
    pub topic: usize,
    pub partition: usize,
    pub batch: Batch<M>,
}

impl<M> Link<M> {
    pub fn in_flight(&self) -> usize {
        self.requests.len()
    }

    pub fn is_connected(&self) -> bool {
        matches!(self.node_connection, NodeConnection::Connected(..))
    }
}

impl<M> Producer<M> {
    /// Sends closed batches, one per partition and request, until each leader is at its in-flight limit.
    pub(super) fn send_full(&mut self, now: Instant) {
        let mut leaders: Vec<i32> = Vec::new();
        for partition in self.topics.iter().flat_map(|topic| &topic.partitions) {
            if partition.may_send(now) && !leaders.contains(&partition.leader) {
                leaders.push(partition.leader);
            }
        }
        if leaders.is_empty() || !self.identify() {
            return;
        }
        for leader in leaders {
            if leader < 0 {
                self.metadata.is_stale = true;
                continue;
            }
            while self.is_ready(leader, now) {
                if !self.add_to_transaction(leader, now) {
                    return;
                }
                let batches = self.take_batches(leader, now);
                if batches.is_empty() {
                    break;
                }
                self.dispatch(leader, batches);
            }
        }
    }

    /// Whether a request can be sent to the leader now. Starts to connect if there is no connection.
    fn is_ready(&mut self, leader: i32, now: Instant) -> bool {
        let Some(address) = self.metadata.nodes.get(&leader) else {
            self.metadata.is_stale = true;
            return false;
        };
        let options = ConnectOptions {
            security: self.cluster.security(),
            client_id: &self.config.client_id,
            timeout: self.config.request_timeout,
            buffer: (Buffer::Send, self.config.send_buffer_size),
            api: (ApiKey::Produce, PRODUCE_VERSION_MAX),
        };
        let link = self.links.entry(leader).or_insert_with(|| Link {
            node_connection: NodeConnection::new(),
            requests: VecDeque::new(),
            is_failure_logged: false,
        });
        let mut connected = link.node_connection.ensure_connected(address, &options);
        // Brokers close idle connections, and a request on a closed connection would be lost.
        let is_idle = link.requests.is_empty();
        if let Some(connection) = link.node_connection.connection().filter(|_| is_idle)
            && connection.pull().is_err()
        {
            link.node_connection = NodeConnection::new();
            connected = link.node_connection.ensure_connected(address, &options);
        }
        match connected {
            Ok(is_connected) => {
                link.is_failure_logged &= !is_connected;
                is_connected && link.requests.len() < self.config.in_flight_max
            }
            // An unsupported version is not retriable.
            Err(error @ Error::NoVersion(_)) => {
                let batches = self.take_batches(leader, now);
                self.fail(batches, &error);
                false
            }
            Err(_) => {
                // The leader may have changed.
                self.metadata.is_stale = true;
                if !std::mem::replace(&mut link.is_failure_logged, true) {
                    let text = format!(
                        "Connection to node {leader} ({address}) could not be established. Node may not be available."
                    );
                    self.log("WARN", &text, "NetworkClient");
                }
                false
            }
        }
    }

    fn take_batches(&mut self, leader: i32, now: Instant) -> Vec<InFlightBatch<M>> {
        let mut batches = Vec::new();
        let mut size = 0;
        for (topic_index, topic) in self.topics.iter_mut().enumerate() {
            for (index, partition) in topic.partitions.iter_mut().enumerate() {
                if partition.leader != leader || !partition.may_send(now) {
                    continue;
                }
                let next = partition.full.front().map_or(0, |batch| batch.bytes.len());
                if size > 0 && size + next > self.config.request_size_max {
                    return batches;
                }
                size += next;
                let batch = partition.take();
                batches.extend(batch.map(|batch| InFlightBatch {
                    topic: topic_index,
                    partition: index,
                    batch,
                }));
            }
        }
        batches
    }

    fn dispatch(&mut self, leader: i32, batches: Vec<InFlightBatch<M>>) {
        let Some(link) = self.links.get_mut(&leader) else { return self.fail(batches, &Error::Closed) };
        let NodeConnection::Connected(connection, version) = &mut link.node_connection else {
            return self.fail(batches, &Error::Closed);
        };
        let request = ProduceRequest {
            transactional_id: self.transaction.as_ref().map(|transaction| transaction.id().into()),
            acks: self.config.acks,
            timeout_ms: self.config.request_timeout.as_millis().min(i32::MAX as u128) as i32,
            topic_data: topic_data(&self.topics, &batches),
        };
        self.counts.requests += 1;
        self.counts.batches += batches.len() as u64;
        let expects_response = self.config.acks != 0;
        let done = if expects_response {
            connection.send(&request, *version)
        } else {
            connection.send_without_response(&request, *version)
        };
        link.requests.push_back(InFlightRequest { sent: Instant::now(), batches });
        match done {
            Ok(_) => self.complete_without_acks(leader),
            Err(error) => self.disconnect(leader, error),
        }
    }

    /// With acks=0 a batch is complete once it has been written to the socket.
    fn complete_without_acks(&mut self, node: i32) {
        let Some(link) = self.links.get_mut(&node).filter(|_| self.config.acks == 0) else { return };
        if link.node_connection.connection().is_some_and(|connection| !connection.has_unsent()) {
            let flights = std::mem::take(&mut link.requests);
            let batches = flights.into_iter().flat_map(|flight| flight.batches);
            batches.for_each(|sent| self.complete(sent, -1, None));
        }
    }

    /// Handles the responses that arrive by `until`. `now` is when the turn began.
    pub(super) fn poll_responses(&mut self, now: Instant, mut until: Instant) {
        let mut waiting = Vec::new();
        let mut wanted = Vec::new();
        if self.metadata.is_in_flight() {
            until = until.min(now + CONNECT_POLL_INTERVAL);
        }
        for (node, link) in &self.links {
            match link.node_connection {
                NodeConnection::Connecting(_) => until = until.min(now + CONNECT_POLL_INTERVAL),
                NodeConnection::Disconnected(next) if next > now => until = until.min(next),
                _ => {}
            }
            let next =
                link.node_connection.interest().filter(|one| one.has_unsent || !link.requests.is_empty());
            if let Some(next) = next {
                waiting.push(*node);
                wanted.push(next);
            }
            if let Some(oldest) = link.requests.front() {
                until = until.min(oldest.sent + self.config.request_timeout);
            }
        }
        let ready = sockets::wait(&wanted, until.saturating_duration_since(Instant::now()));
        let now = Instant::now();
        for (node, is_ready) in waiting.into_iter().zip(ready) {
            let done = if is_ready { self.serve(node) } else { Ok(()) };
            if let Err(error) = done {
                self.disconnect(node, error);
                continue;
            }
            let oldest = self.links.get(&node).and_then(|link| link.requests.front());
            if oldest.is_some_and(|oldest| oldest.sent + self.config.request_timeout <= now) {
                self.disconnect(node, Error::Timeout);
            }
        }
    }

    /// Writes pending bytes and handles all complete responses.
    fn serve(&mut self, node: i32) -> Result<(), Error> {
        loop {
            let Some(link) = self.links.get_mut(&node) else { return Ok(()) };
            let Some(connection) = link.node_connection.connection() else { return Ok(()) };
            connection.push()?;
            if !connection.pull()? {
                self.complete_without_acks(node);
                return Ok(());
            }
            self.on_produce_response(node)?;
        }
    }

    fn on_produce_response(&mut self, node: i32) -> Result<(), Error> {
        let Some(link) = self.links.get_mut(&node) else { return Ok(()) };
        let Some(connection) = link.node_connection.connection() else { return Ok(()) };
        let response = connection.recv::<ProduceRequest<'_>>()?;
        let mut rows = Vec::new();
        for topic in &response.responses {
            for row in &topic.partition_responses {
                let message = row.error_message.as_deref().map(str::to_owned);
                rows.push((topic.name.to_string(), row.index, row.error_code, message, row.base_offset));
            }
        }
        let batches = link.requests.pop_front().map_or_default(|flight| flight.batches);
        for sent in batches {
            let topic = &self.topics[sent.topic];
            let index = topic.partitions[sent.partition].index;
            let row = rows.iter().find(|row| row.0 == topic.name && row.1 == index);
            match row {
                // DUPLICATE_SEQUENCE_NUMBER (46) means that an earlier attempt succeeded.
                Some((_, _, 0 | 46, _, offset)) => self.complete(sent, *offset, None),
                Some((_, _, code, message, _)) => {
                    let error = Error::Kafka { code: *code, message: message.clone() };
                    self.on_partition_error(sent, &error);
                }
                None => self.fail(vec![sent], &Error::Missing("partition")),
            }
        }
        Ok(())
    }

    /// Closes a connection. Its batches in flight may or may not have been appended.
    fn disconnect(&mut self, node: i32, error: Error) {
        let Some(link) = self.links.remove(&node) else { return };
        let disconnected = |code: ErrorCode, how: &str| Error::Kafka {
            code: code.code(),
            message: Some(format!("Disconnected from node {node}{how}")),
        };
        let error = match error {
            Error::Timeout => disconnected(ErrorCode::RequestTimedOut, " due to timeout"),
            Error::Closed | Error::Io(_) => disconnected(ErrorCode::NetworkException, ""),
            other => other,
        };
        for flight in link.requests {
            self.fail(flight.batches, &error);
        }
    }

    /// Handles a partition error. MESSAGE_TOO_LARGE splits the batch.
    fn on_partition_error(&mut self, sent: InFlightBatch<M>, error: &Error) {
        if error.code() != Some(ErrorCode::MessageTooLarge.code()) {
            return self.fail(vec![sent], error);
        }
        let attempts = self.config.retries.saturating_sub(sent.batch.tries - 1);
        let text = self.retry_message(&sent, error, "in", "splitting and retrying", attempts);
        let InFlightBatch { topic, partition, batch } = sent;
        let size = batch.bytes.len();
        let part = &mut self.topics[topic].partitions[partition];
        match part.split_and_requeue(batch, self.config.batch_size, self.config.compression) {
            Ok(parts_size) => {
                part.in_flight -= 1;
                self.buffered = self.buffered + parts_size - size;
                self.log("WARN", &text, "Sender");
            }
            Err(batch) => self.fail(vec![InFlightBatch { topic, partition, batch }], error),
        }
    }

    /// Retries the batches if the error is retriable, and fails them otherwise.
    fn fail(&mut self, batches: Vec<InFlightBatch<M>>, error: &Error) {
        self.metadata.is_stale = true;
        let now = Instant::now();
        let code = error.code().and_then(|code| ErrorCode::try_from(code).ok());
        let is_out_of_order =
            matches!(code, Some(ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId));
        // The outcome of the request is unknown.
        let is_lost = matches!(error, Error::Io(_) | Error::Timeout | Error::Closed)
            || matches!(code, Some(ErrorCode::RequestTimedOut | ErrorCode::NetworkException));
        for sent in batches {
            // A sequence gap closes when an earlier batch is retried. Otherwise it needs an epoch bump, which
            // a transactional producer does not get.
            let is_early = self.topics[sent.topic].partitions[sent.partition].has_earlier(&sent.batch);
            let is_helped = is_out_of_order && (is_early || self.transaction.is_none());
            let may_help = is_lost || is_helped || code.is_some_and(ErrorCode::retriable);
            let is_late = sent.batch.begun + self.config.delivery_timeout < now;
            if may_help && !is_late && sent.batch.tries <= self.config.retries {
                self.counts.retries += 1;
                let attempts = self.config.retries - sent.batch.tries;
                let text = self.retry_message(&sent, error, "with", "retrying", attempts);
                self.log("WARN", &text, "Sender");
                if is_out_of_order && !is_early {
                    self.reset_sequences(&sent);
                }
                let partition = &mut self.topics[sent.topic].partitions[sent.partition];
                partition.in_flight -= 1;
                partition.requeue(sent.batch, now + self.config.retry_backoff);
                continue;
            }
            // The broker still expects the sequence numbers of this batch.
            if !is_lost {
                self.reset_sequences(&sent);
            }
            let exception =
                if is_late && may_help { self.expired(&sent) } else { self.to_exception(&sent, error) };
            self.complete(sent, -1, Some(exception));
        }
    }

    /// The message that Kafka's producer logs when it retries a batch.
    fn retry_message(
        &self,
        sent: &InFlightBatch<M>,
        error: &Error,
        way: &str,
        what: &str,
        attempts: u32,
    ) -> String {
        let topic = &self.topics[sent.topic];
        let number = self.counts.requests;
        let name = &topic.name;
        let index = topic.partitions[sent.partition].index;
        let why = match error {
            Error::Kafka { code, message } => {
                let name = ErrorCode::try_from(*code).unwrap_or(ErrorCode::UnknownServerError).name();
                let text = message.as_deref().filter(|message| !message.is_empty());
                format!("{name}{}", text.map(|text| format!(". Error Message: {text}")).unwrap_or_default())
            }
            other => other.to_string(),
        };
        format!(
            "Got error produce response {way} correlation id {number} on topic-partition {name}-{index}, {what} ({attempts} attempts \
             left). Error: {why}"
        )
    }

    fn to_exception(&self, sent: &InFlightBatch<M>, error: &Error) -> Exception {
        match error.code().and_then(|code| ErrorCode::try_from(code).ok()) {
            Some(ErrorCode::TopicAuthorizationFailed) => {
                Exception::unauthorized(&[&self.topics[sent.topic].name])
            }
            Some(ErrorCode::ClusterAuthorizationFailed) => Exception::kafka(
                ErrorCode::ClusterAuthorizationFailed,
                "The producer is not authorized to do idempotent sends",
            ),
            _ => exception_of(error),
        }
    }

    /// Fails the queued batches that have exceeded `delivery.timeout.ms`.
    pub(super) fn expire(&mut self, now: Instant) {
        let timeout = self.config.delivery_timeout;
        self.fail_queued(|batch| batch.begun + timeout <= now, Self::expired);
    }

    /// Fails all queued batches.
    pub(super) fn fail_all_queued(&mut self, why: &Exception) {
        self.fail_queued(|_| true, |_, _| why.clone());
    }

    fn fail_queued(
        &mut self,
        is_it: impl Fn(&Batch<M>) -> bool,
        why: impl Fn(&Self, &InFlightBatch<M>) -> Exception,
    ) {
        for topic in 0..self.topics.len() {
            for partition in 0..self.topics[topic].partitions.len() {
                while let Some(batch) =
                    self.topics[topic].partitions[partition].full.pop_front_if(|batch| is_it(batch))
                {
                    self.topics[topic].partitions[partition].in_flight += 1;
                    let sent = InFlightBatch { topic, partition, batch };
                    let exception = why(self, &sent);
                    self.complete(sent, -1, Some(exception));
                }
            }
        }
    }

    fn expired(&self, sent: &InFlightBatch<M>) -> Exception {
        let topic = &self.topics[sent.topic];
        let why = format!(
            "Expiring {} record(s) for {}-{}:{} ms has passed since batch creation. The request has not been sent, or no server \
             response has been received yet.",
            sent.batch.marks.len(),
            topic.name,
            topic.partitions[sent.partition].index,
            sent.batch.begun.elapsed().as_millis()
        );
        Exception::kafka(ErrorCode::RequestTimedOut, why)
    }

    fn complete(&mut self, sent: InFlightBatch<M>, base_offset: i64, failure: Option<Exception>) {
        if let Some(exception) = &failure {
            self.mark_abortable(exception);
            self.counts.errors += sent.batch.marks.len() as u64;
        }
        let topic = &mut self.topics[sent.topic];
        let partition = &mut topic.partitions[sent.partition];
        partition.in_flight -= 1;
        if failure.is_none() {
            partition.on_acknowledged(&sent.batch);
        }
        self.buffered -= sent.batch.bytes.len();
        self.delivered.push_back(BatchResult {
            topic: topic.name.clone(),
            partition: partition.index,
            base_offset,
            marks: sent.batch.marks,
            failure,
        });
    }
}

/// Builds the topic entries of a Produce request. `batches` must be grouped by topic.
fn topic_data<'a, M>(topics: &'a [Topic<M>], batches: &'a [InFlightBatch<M>]) -> Vec<TopicProduceData<'a>> {
    let mut data: Vec<TopicProduceData<'_>> = Vec::new();
    for sent in batches {
        let topic = &topics[sent.topic];
        let row = PartitionProduceData {
            index: topic.partitions[sent.partition].index,
            records: Some(sent.batch.bytes.as_slice().into()),
        };
        match data.last_mut().filter(|last| last.name == topic.name) {
            Some(last) => last.partition_data.push(row),
            None => data.push(TopicProduceData {
                name: topic.name.as_str().into(),
                partition_data: vec![row],
                ..TopicProduceData::default()
            }),
        }
    }
    data
}
