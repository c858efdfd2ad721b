//! A member of a share group (KIP-932) that subscribes to one topic, for tools.
//!
//! Like the other consumer, it runs in the caller's thread and sends its heartbeats from `poll`.
//! Acknowledgements travel with the next ShareFetch, or on their own in `commit` and `close`.
//!
//! Invariants:
//! - a dead or silent broker holds up only its own partitions;
//! - nothing is fetched ahead, so no lock runs while the caller is busy with an earlier response of the same
//!   broker;
//! - a record is acknowledged only in the share session that acquired it, and every acknowledgement gets a
//!   `Completion`.

mod delivery;
mod member;
mod sessions;

pub use delivery::{AcknowledgeType, Acknowledgements, Delivery};

use crate::cluster::Cluster;
use crate::consumer::ConsumerConfig;
use crate::failure::Exception;
use crate::leaders::{Leaders, MetadataLookup};
use crate::node_connection::NodeConnection;
use crate::producer::number;
use member::Member;
use metadata::config::Props;
use protocol::{ErrorCode, Uuid};
use sessions::Session;
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// A partition by topic id and index.
type Partition = (Uuid, i32);

const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The time limit of a Metadata or FindCoordinator request with its retries.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
pub struct ShareConsumerConfig {
    pub common: ConsumerConfig,
    records_count_max: i32,
    /// `share.acquire.mode` is `record_limit`: the broker does not round the count up to the end of a batch.
    is_record_limit: bool,
}

/// The result of acknowledging records of one partition.
#[derive(Debug)]
pub struct Completion {
    pub partition: i32,
    pub acknowledgements: Acknowledgements,
    pub result: Result<(), Exception>,
}

#[derive(Debug)]
pub struct ShareConsumer {
    config: ShareConsumerConfig,
    cluster: Cluster,
    topic: String,
    member: Member,
    /// By partition index; -1 while unknown.
    leaders: Vec<i32>,
    leaders_due: Option<Instant>,
    leaders_request: Option<MetadataLookup>,
    addresses: BTreeMap<i32, String>,
    /// By broker id.
    sessions: BTreeMap<i32, Session>,
    /// Holds one response of each broker at most.
    deliveries: VecDeque<Delivery>,
    /// Emptied by `completions`, which the caller calls after each `poll`.
    completions: Vec<Completion>,
}

impl ShareConsumerConfig {
    pub fn new(props: &Props) -> Result<Self, Exception> {
        let mode = props.get("share.acquire.mode").map_or("batch_optimized", |mode| mode.trim());
        let is_record_limit = mode.eq_ignore_ascii_case("record_limit");
        if !is_record_limit && !mode.eq_ignore_ascii_case("batch_optimized") {
            let why = "it must be batch_optimized or record_limit";
            return Err(Exception::invalid_value("share.acquire.mode", mode, why));
        }
        let records_count_max = number(props, "max.poll.records", 500, 1..=i32::MAX)?;
        Ok(Self { common: ConsumerConfig::new(props)?, records_count_max, is_record_limit })
    }
}

impl ShareConsumer {
    /// `props` are the configs of Kafka's share consumer, with `bootstrap.servers` and `group.id`.
    pub fn new(mut props: Props, topic: &str) -> Result<Self, Exception> {
        crate::client_config::resolve(&mut props)?;
        let config = ShareConsumerConfig::new(&props)?;
        let Some(group) = config.common.group.clone() else {
            let why = "You must provide a valid group.id in the consumer configuration.";
            return Err(Exception::kafka(ErrorCode::InvalidGroupId, why));
        };
        props.insert("client.id".to_owned(), config.common.client_id.clone());
        let servers = props.get("bootstrap.servers").cloned().unwrap_or_default();
        let mut cluster = Cluster::new(&servers, false, props).map_err(|why| {
            let message = Some("Failed to construct Kafka share consumer".to_owned());
            if why.cause.is_some() { Exception { message, ..why } } else { why }
        })?;
        cluster.set_timeout(LOOKUP_TIMEOUT);
        Ok(Self {
            member: Member::new(group, config.common.request_timeout),
            config,
            cluster,
            topic: topic.to_owned(),
            leaders: Vec::new(),
            leaders_due: Some(Instant::now()),
            leaders_request: None,
            addresses: BTreeMap::new(),
            sessions: BTreeMap::new(),
            deliveries: VecDeque::new(),
            completions: Vec::new(),
        })
    }

    /// The next acquired records of a partition. `None` when `until` has passed, or earlier when there are
    /// completions.
    pub fn poll(&mut self, until: Instant) -> Result<Option<Delivery>, Exception> {
        loop {
            if self.member.advance(&mut self.cluster, &self.topic)? {
                self.leaders_due = Some(Instant::now());
            }
            if let Some(delivery) = self.deliveries.pop_front() {
                return Ok(Some(delivery));
            }
            self.maybe_refresh_leaders()?;
            self.send_fetches()?;
            self.wait(until)?;
            if self.deliveries.is_empty() && (Instant::now() >= until || !self.completions.is_empty()) {
                return Ok(None);
            }
        }
    }

    /// Queues the acknowledgements made on the delivery since the last call.
    pub fn acknowledge(&mut self, delivery: &mut Delivery) {
        let acknowledgements = std::mem::take(&mut delivery.acknowledgements);
        if acknowledgements.is_empty() {
            return;
        }
        match self.sessions.get_mut(&delivery.node).filter(|session| session.id == delivery.session) {
            Some(session) => session.pending.entry(delivery.at).or_default().extend(acknowledgements),
            None => {
                let result = Err(Exception::of_code(ErrorCode::ShareSessionNotFound.code(), None));
                self.completions.push(Completion { partition: delivery.at.1, acknowledgements, result });
            }
        }
    }

    /// Sends the queued acknowledgements, and waits for their results or for `request.timeout.ms`.
    pub fn commit(&mut self) -> Result<(), Exception> {
        while self.sessions.values().any(Session::has_acknowledgements) {
            self.send_acknowledgements(false);
            self.member.advance(&mut self.cluster, &self.topic)?;
            self.wait(Instant::now() + RETRY_BACKOFF)?;
        }
        Ok(())
    }

    /// The results of acknowledgements since the last call.
    pub fn completions(&mut self) -> Vec<Completion> {
        std::mem::take(&mut self.completions)
    }

    /// Sends the queued acknowledgements, closes the sessions, which releases all other records, and leaves
    /// the group.
    pub fn close(mut self, at_most: Duration) -> Vec<Completion> {
        let until = Instant::now() + at_most;
        self.leaders_due = None;
        self.leaders_request = None;
        self.member.stop_heartbeats();
        while self.sessions.values().any(Session::is_open) && Instant::now() < until {
            self.send_acknowledgements(true);
            // Fetch errors no longer matter, and failed acknowledgements are among the completions.
            let _ = self.wait(until.min(Instant::now() + RETRY_BACKOFF));
        }
        for node in self.sessions.keys().copied().collect::<Vec<_>>() {
            self.drop_session(node, &Exception::of_code(ErrorCode::RequestTimedOut.code(), None));
        }
        self.cluster.set_timeout(until.saturating_duration_since(Instant::now()).min(LOOKUP_TIMEOUT));
        self.member.leave(&mut self.cluster, until);
        self.completions
    }

    fn maybe_refresh_leaders(&mut self) -> Result<(), Exception> {
        match MetadataLookup::take_result(&mut self.leaders_request) {
            None => {}
            Some(Ok(response)) => self.on_metadata(response)?,
            Some(Err(exception)) if exception.is(ErrorCode::RequestTimedOut) => self.retry_leaders(),
            Some(Err(exception)) => return Err(exception),
        }
        if self.leaders_request.is_none() && self.leaders_due.take_if(|due| *due <= Instant::now()).is_some()
        {
            let connected = self
                .sessions
                .iter()
                .filter(|(_, session)| matches!(session.node_connection, NodeConnection::Connected(..)));
            let servers: Vec<String> =
                connected.filter_map(|(node, _)| self.addresses.get(node).cloned()).collect();
            let cluster = self.cluster.fork(&servers);
            let topics = vec![self.topic.clone()];
            self.leaders_request =
                Some(MetadataLookup::begin(cluster, topics, self.config.common.may_create_topics));
        }
        Ok(())
    }

    fn on_metadata(&mut self, response: Leaders) -> Result<(), Exception> {
        self.cluster.set_discovered(&response.nodes);
        self.addresses = response.nodes;
        self.leaders = match response.topics.into_iter().next().map(|(_, leaders)| leaders) {
            Some(Ok(leaders)) => leaders,
            Some(Err(ErrorCode::TopicAuthorizationFailed)) => {
                return Err(Exception::unauthorized(&[&self.topic]));
            }
            Some(Err(ErrorCode::InvalidTopicException)) => {
                return Err(Exception::kafka(
                    ErrorCode::InvalidTopicException,
                    format!("Invalid topics: [{}]", self.topic),
                ));
            }
            _ => Vec::new(),
        };
        if self.member.assignment.iter().any(|at| self.leader(*at).is_none()) {
            self.retry_leaders();
        }
        Ok(())
    }

    fn leader(&self, (_, index): Partition) -> Option<i32> {
        let leader = self.leaders.get(usize::try_from(index).ok()?)?;
        self.addresses.contains_key(leader).then_some(*leader)
    }

    fn retry_leaders(&mut self) {
        self.leaders_due.get_or_insert(Instant::now() + RETRY_BACKOFF);
    }
}
