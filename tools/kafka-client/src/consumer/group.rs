//! Group membership: the parts that the classic and the KIP-848 protocol share.
//!
//! A member never blocks. `advance` sends the request that is due, handles a response that has arrived, and
//! returns any change of the assignment. The consumer polls the member's socket and timer.

use super::assignors::TopicPartition;
use super::classic::ClassicMember;
use super::modern::ConsumerMember;
use crate::cluster::{Cluster, Route};
use crate::failure::Exception;
use crate::node_connection::CONNECT_POLL_INTERVAL;
use crate::sockets;
use client::{Connection, Error};
use protocol::{ErrorCode, Request};
use std::collections::BTreeMap;
use std::os::fd::AsRawFd;
use std::panic::resume_unwind;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// A change of the assignment that the consumer must apply.
#[derive(Debug, PartialEq, Eq)]
pub enum Change {
    /// Commit, then revoke all partitions except these.
    Keep(Vec<TopicPartition>),
    /// The partitions may have new owners, so their offsets must not be committed.
    Lost,
    /// The complete new assignment.
    Assigned(Vec<TopicPartition>),
}

/// A member of either group protocol.
#[derive(Debug)]
pub enum Membership {
    Classic(ClassicMember),
    Consumer(ConsumerMember),
}

/// Identifies the member in OffsetCommit and OffsetFetch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberInfo {
    pub member_id: String,
    pub instance_id: Option<String>,
    /// The generation id, or the member epoch under KIP-848.
    pub generation: i32,
}

impl Membership {
    /// Drives the group protocol. `topics` has the subscribed topics with their partition counts.
    pub fn advance(
        &mut self,
        cluster: &mut Cluster,
        topics: &BTreeMap<String, i32>,
    ) -> Result<Option<Change>, Exception> {
        match self {
            Self::Classic(member) => member.advance(cluster, topics),
            Self::Consumer(member) => member.advance(cluster, topics),
        }
    }

    /// Confirms that the consumer now owns exactly these partitions.
    pub fn acknowledge(&mut self, partitions: &[TopicPartition]) {
        if let Self::Consumer(member) = self {
            member.acknowledge(partitions);
        }
    }

    /// Called when the subscribed topics have changed.
    pub fn resubscribe(&mut self) {
        match self {
            // A classic member detects the change in `advance`.
            Self::Classic(_) => {}
            Self::Consumer(member) => member.resubscribe(),
        }
    }

    #[must_use]
    pub fn member_info(&self) -> MemberInfo {
        match self {
            Self::Classic(member) => member.member_info(),
            Self::Consumer(member) => member.member_info(),
        }
    }

    /// The socket to poll, and when `advance` is due at the latest.
    #[must_use]
    pub fn interest(&self) -> (Option<sockets::Interest>, Instant) {
        match self {
            Self::Classic(member) => member.coordinator.interest(),
            Self::Consumer(member) => member.coordinator.interest(),
        }
    }

    /// Leaves the group on a best-effort basis, waiting no longer than `until`.
    pub fn leave(&mut self, cluster: &mut Cluster, until: Instant) {
        match self {
            Self::Classic(member) => member.leave(cluster, until),
            Self::Consumer(member) => member.leave(cluster, until),
        }
    }
}

/// The connection to the group coordinator, with at most one request in flight. It blocks only when leaving.
#[derive(Debug)]
pub struct CoordinatorClient {
    pub group: String,
    /// Added to the time for which the coordinator may delay a request.
    pub request_timeout: Duration,
    connection: Option<Connection>,
    /// The thread that finds the coordinator and connects to it.
    lookup: Option<JoinHandle<Result<Connection, Exception>>>,
    /// When the request in flight times out.
    response_deadline: Option<Instant>,
    /// No request is sent before this time.
    pub due: Instant,
}

const RETRY_BACKOFF: Duration = Duration::from_millis(100);

impl CoordinatorClient {
    pub fn new(group: String) -> Self {
        Self {
            group,
            request_timeout: Duration::from_secs(30),
            connection: None,
            lookup: None,
            response_deadline: None,
            due: Instant::now(),
        }
    }

    #[must_use]
    pub fn interest(&self) -> (Option<sockets::Interest>, Instant) {
        if self.lookup.is_some() {
            return (None, Instant::now() + CONNECT_POLL_INTERVAL);
        }
        let socket = self.connection.as_ref().filter(|_| self.is_in_flight());
        let socket = socket.map(|connection| sockets::Interest {
            socket: connection.stream().as_raw_fd(),
            has_unsent: connection.has_unsent(),
        });
        (socket, self.response_deadline.unwrap_or(self.due))
    }

    #[must_use]
    pub fn is_in_flight(&self) -> bool {
        self.response_deadline.is_some()
    }

    /// Whether the next request is due and the coordinator is connected. Starts a coordinator lookup if
    /// needed.
    pub fn is_ready(&mut self, cluster: &Cluster) -> Result<bool, Exception> {
        if self.is_in_flight() || self.due > Instant::now() {
            return Ok(false);
        }
        if self.connection.is_some() {
            return Ok(true);
        }
        if self.lookup.is_none() {
            let mut cluster = cluster.fork(&[]);
            let group = self.group.clone();
            self.lookup = Some(std::thread::spawn(move || find(&mut cluster, &group)));
        }
        let Some(found) = self.lookup.take_if(|lookup| lookup.is_finished()) else { return Ok(false) };
        match found.join().unwrap_or_else(|panic| resume_unwind(panic)) {
            Ok(connection) => self.connection = Some(connection),
            Err(exception) if exception.is(ErrorCode::RequestTimedOut) => self.disconnect(),
            Err(exception) => return Err(self.with_group_id(exception)),
        }
        Ok(self.connection.is_some())
    }

    /// Adds the group id to an authorization error, as Kafka's client does.
    #[must_use]
    pub fn with_group_id(&self, exception: Exception) -> Exception {
        if exception.is(ErrorCode::GroupAuthorizationFailed) {
            return Exception::kafka(
                ErrorCode::GroupAuthorizationFailed,
                format!("Not authorized to access group: {}", self.group),
            );
        }
        exception
    }

    /// Sends the request that `make` builds for the negotiated version. The coordinator may delay it for
    /// `at_most`. Blocks to find the coordinator if there is no connection.
    pub fn send_request<'q, R: Request<'q>>(
        &mut self,
        cluster: &mut Cluster,
        version_max: i16,
        at_most: Duration,
        make: impl FnOnce(i16) -> R,
    ) -> Result<(), Exception> {
        if self.connection.is_none() {
            self.connection = Some(find(cluster, &self.group)?);
        }
        let connection = self.connection.as_mut().expect("the coordinator is connected");
        let sent = connection
            .version(R::KEY, version_max)
            .and_then(|version| connection.send(&make(version), version));
        match sent {
            Ok(_) => self.response_deadline = Some(Instant::now() + at_most + self.request_timeout),
            Err(Error::NoVersion(key)) => {
                let why = format!("The node does not support {}", key.name());
                return Err(Exception::kafka(ErrorCode::UnsupportedVersion, why));
            }
            Err(_) => self.disconnect(),
        }
        Ok(())
    }

    /// Passes the response to `read`, if it has arrived. A disconnect or a timeout becomes NETWORK_EXCEPTION.
    pub fn take_response<'q, R: Request<'q>, T>(
        &mut self,
        read: impl for<'r> FnOnce(R::Response<'r>) -> T,
    ) -> Option<Result<T, ErrorCode>> {
        let connection = self.connection.as_mut()?;
        let response_deadline = self.response_deadline?;
        let response = match connection.push().and_then(|()| connection.pull()) {
            Ok(true) => connection.recv::<R>().map(read),
            Ok(false) if Instant::now() < response_deadline => return None,
            Ok(false) => Err(Error::Timeout),
            Err(error) => Err(error),
        };
        self.response_deadline = None;
        Some(response.map_err(|_| {
            self.disconnect();
            ErrorCode::NetworkException
        }))
    }

    /// Waits briefly for the pending response, so that the coordinator handles the request before the
    /// disconnect.
    pub fn await_response(&mut self, until: Instant) {
        const MOMENT: Duration = Duration::from_secs(2);
        let until = until.min(Instant::now() + MOMENT);
        while let (Some(wanted), _) = self.interest()
            && let Some(connection) = &mut self.connection
            && matches!(connection.push().and_then(|()| connection.pull()), Ok(false))
            && Instant::now() < until
        {
            sockets::wait(&[wanted], until.saturating_duration_since(Instant::now()));
        }
        self.connection = None;
        self.response_deadline = None;
    }

    /// Drops the connection. The coordinator is looked up again after a backoff.
    pub fn disconnect(&mut self) {
        self.connection = None;
        self.response_deadline = None;
        self.due = Instant::now() + RETRY_BACKOFF;
    }

    /// Whether the error means that the coordinator has moved or is unavailable.
    #[must_use]
    pub fn is_coordinator_error(code: ErrorCode) -> bool {
        matches!(
            code,
            ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::NotCoordinator
                | ErrorCode::NetworkException
        )
    }
}

/// Connects to the group's coordinator and negotiates API versions.
fn find(cluster: &mut Cluster, group: &str) -> Result<Connection, Exception> {
    let mut connection = cluster.connect(Route::Group(group))?;
    let ready = connection.versions().map(|_| ()).and_then(|()| connection.set_nonblocking());
    // An immediate disconnect is retried like a timeout.
    ready.map_err(|error| Exception::kafka(ErrorCode::RequestTimedOut, error.to_string()))?;
    Ok(connection)
}
