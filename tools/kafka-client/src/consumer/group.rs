//! A seat in a group: what both kinds of groups have in common, and which of them is meant.
//!
//! A member never waits: `advance` sends what is due, takes what has come, and tells what that changes. Whoever owns it waits for its
//! descriptor and its time.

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

/// What a member has to do or may do from now on.
#[derive(Debug, PartialEq, Eq)]
pub enum Change {
    /// Commit and give up all partitions but these.
    Keep(Vec<TopicPartition>),
    /// Others have them by now: nothing may be committed.
    Lost,
    /// These are all that it has.
    Assigned(Vec<TopicPartition>),
}

/// By which rules the group goes.
#[derive(Debug)]
pub enum Membership {
    Classic(ClassicMember),
    Consumer(ConsumerMember),
}

/// How a member names itself when it commits or reads offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberInfo {
    pub member_id: String,
    pub instance_id: Option<String>,
    /// Or the member's epoch.
    pub generation: i32,
}

impl Membership {
    /// Does what is due; `topics` are those that the member wants, with the number of their partitions.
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

    /// The partitions that were given are in use, and no others.
    pub fn acknowledge(&mut self, partitions: &[TopicPartition]) {
        if let Self::Consumer(member) = self {
            member.acknowledge(partitions);
        }
    }

    /// The topics have changed.
    pub fn resubscribe(&mut self) {
        match self {
            // It sees by itself that it has joined for others.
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

    /// What to wait for, and until when.
    #[must_use]
    pub fn interest(&self) -> (Option<sockets::Interest>, Instant) {
        match self {
            Self::Classic(member) => member.coordinator.interest(),
            Self::Consumer(member) => member.coordinator.interest(),
        }
    }

    /// Leaves, as far as somebody hears it by then.
    pub fn leave(&mut self, cluster: &mut Cluster, until: Instant) {
        match self {
            Self::Classic(member) => member.leave(cluster, until),
            Self::Consumer(member) => member.leave(cluster, until),
        }
    }
}

/// The connection to the coordinator, with one request under way at most. Nothing waits for it but who leaves.
#[derive(Debug)]
pub struct CoordinatorClient {
    pub group: String,
    /// How long a question may go unanswered, beyond what the coordinator may take for it.
    pub request_timeout: Duration,
    connection: Option<Connection>,
    /// Who looks for the coordinator.
    lookup: Option<JoinHandle<Result<Connection, Exception>>>,
    /// Until when the answer to the question under way is waited for.
    response_deadline: Option<Instant>,
    /// Nothing is sent before.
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

    /// Whether it is time for the next question and somebody is there to ask. If nobody is, the coordinator is looked for meanwhile.
    pub fn is_ready(&mut self, cluster: &Cluster) -> Result<bool, Exception> {
        if self.is_in_flight() || self.due > Instant::now() {
            return Ok(false);
        }
        if self.connection.is_some() {
            return Ok(true);
        }
        if self.lookup.is_none() {
            let (mut cluster, group) = (cluster.fork(&[]), self.group.clone());
            self.lookup = Some(std::thread::spawn(move || find(&mut cluster, &group)));
        }
        let Some(found) = self.lookup.take_if(|lookup| lookup.is_finished()) else { return Ok(false) };
        match found.join().unwrap_or_else(|panic| resume_unwind(panic)) {
            Ok(connection) => self.connection = Some(connection),
            Err(exception) if exception.is("Timeout") => self.disconnect(),
            Err(exception) => return Err(self.with_group_id(exception)),
        }
        Ok(self.connection.is_some())
    }

    /// What Kafka's client says of a group that its user may not join.
    #[must_use]
    pub fn with_group_id(&self, exception: Exception) -> Exception {
        if exception.is("GroupAuthorization") {
            return Exception::kafka(
                "GroupAuthorization",
                format!("Not authorized to access group: {}", self.group),
            );
        }
        exception
    }

    /// Sends a question in the highest version up to this one; `make` has it for the version that is taken. The coordinator may take
    /// `at_most` for it. Who has not asked whether somebody is there waits for that.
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
                return Err(Exception::kafka("UnsupportedVersion", why));
            }
            Err(_) => self.disconnect(),
        }
        Ok(())
    }

    /// What `read` makes of the answer, if it is here. That the connection is lost, or that nothing has come for too long, is one error
    /// of many.
    pub fn take_response<'q, R: Request<'q>, T>(
        &mut self,
        read: impl for<'r> FnOnce(R::Response<'r>) -> T,
    ) -> Option<Result<T, ErrorCode>> {
        let (connection, response_deadline) = (self.connection.as_mut()?, self.response_deadline?);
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

    /// Waits a little for an answer that nobody needs, so that the question is heard before the connection goes.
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
        (self.connection, self.response_deadline) = (None, None);
    }

    /// Looks for the coordinator anew, after a moment.
    pub fn disconnect(&mut self) {
        (self.connection, self.response_deadline) = (None, None);
        self.due = Instant::now() + RETRY_BACKOFF;
    }

    /// Whether the error says that somebody else coordinates the group, or nobody yet.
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

/// A connection to a group's coordinator, of which it is known which versions it speaks.
fn find(cluster: &mut Cluster, group: &str) -> Result<Connection, Exception> {
    let mut connection = cluster.connect(Route::Group(group))?;
    let ready = connection.versions().map(|_| ()).and_then(|()| connection.set_nonblocking());
    // Whoever hangs up at once is not there.
    ready.map_err(|error| Exception::kafka("Timeout", error.to_string()))?;
    Ok(connection)
}
