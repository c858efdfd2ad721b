//! Membership of a share group: heartbeats, and the assignment that they return. Nothing is revoked or
//! confirmed.

use super::Partition;
use crate::cluster::Cluster;
use crate::consumer::{CoordinatorClient, random_member_id};
use crate::failure::Exception;
use crate::sockets;
use protocol::ErrorCode;
use protocol::client::share_group_heartbeat::ShareGroupHeartbeatRequest;
use std::time::{Duration, Instant};

const JOINING: i32 = 0;
const LEAVING: i32 = -1;

#[derive(Debug)]
pub struct Member {
    coordinator: CoordinatorClient,
    pub id: String,
    epoch: i32,
    /// The coordinator returns the whole assignment to a heartbeat that carries the subscription.
    needs_assignment: bool,
    is_closing: bool,
    pub assignment: Vec<Partition>,
}

impl Member {
    pub fn new(group: String, request_timeout: Duration) -> Self {
        let mut coordinator = CoordinatorClient::new(group);
        coordinator.request_timeout = request_timeout;
        let id = random_member_id().to_string();
        Self {
            coordinator,
            id,
            epoch: JOINING,
            needs_assignment: true,
            is_closing: false,
            assignment: Vec::new(),
        }
    }

    pub fn group(&self) -> &str {
        &self.coordinator.group
    }

    /// The exception for an error code, naming the group where Kafka's client does.
    pub fn exception(&self, code: i16, message: Option<&str>) -> Exception {
        self.coordinator.with_group_id(Exception::of_code(code, message))
    }

    /// The socket to wait for, and when `advance` is due at the latest.
    pub fn interest(&self) -> Option<(Option<sockets::Interest>, Instant)> {
        (!self.is_closing).then(|| self.coordinator.interest())
    }

    /// Sends a heartbeat if one is due, and handles the response if it has arrived. Returns whether there is
    /// a new assignment.
    pub fn advance(&mut self, cluster: &mut Cluster, topic: &str) -> Result<bool, Exception> {
        if self.coordinator.is_ready(cluster)? {
            let topics = self.needs_assignment.then(|| vec![topic.to_owned().into()]);
            let request =
                ShareGroupHeartbeatRequest { subscribed_topic_names: topics, ..self.heartbeat(self.epoch) };
            self.coordinator.send_request(cluster, i16::MAX, Duration::ZERO, |_| request)?;
        }
        let response = self
            .coordinator
            .take_response::<ShareGroupHeartbeatRequest<'_>, _>(|response| response.into_owned());
        let Some(response) = response else { return Ok(false) };
        self.needs_assignment = true;
        let Ok(response) = response else { return Ok(false) };
        match ErrorCode::try_from(response.error_code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::None => {
                let interval_ms = u64::try_from(response.heartbeat_interval_ms).unwrap_or(0).max(1);
                self.coordinator.due = Instant::now() + Duration::from_millis(interval_ms);
                self.epoch = response.member_epoch;
                self.needs_assignment = false;
                let Some(assignment) = response.assignment else { return Ok(false) };
                let topics = assignment.topic_partitions.iter();
                self.assignment = topics
                    .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)))
                    .collect();
                return Ok(true);
            }
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => {
                self.epoch = JOINING;
                self.assignment.clear();
            }
            code if CoordinatorClient::is_coordinator_error(code) => self.coordinator.disconnect(),
            _ => return Err(self.exception(response.error_code, response.error_message.as_deref())),
        }
        Ok(false)
    }

    pub fn stop_heartbeats(&mut self) {
        self.is_closing = true;
    }

    pub fn leave(&mut self, cluster: &mut Cluster, until: Instant) {
        // A join that is in flight may yet succeed.
        if self.epoch == JOINING && !self.coordinator.is_in_flight() {
            return;
        }
        if self.coordinator.is_in_flight() {
            self.coordinator.await_response(until);
        }
        let request = self.heartbeat(LEAVING);
        if self.coordinator.send_request(cluster, i16::MAX, Duration::ZERO, |_| request).is_ok() {
            self.coordinator.await_response(until);
        }
    }

    fn heartbeat(&self, member_epoch: i32) -> ShareGroupHeartbeatRequest<'static> {
        ShareGroupHeartbeatRequest {
            group_id: self.coordinator.group.clone().into(),
            member_id: self.id.clone().into(),
            member_epoch,
            ..Default::default()
        }
    }
}
