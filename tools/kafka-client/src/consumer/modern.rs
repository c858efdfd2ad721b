//! A member of a KIP-848 group. Its heartbeats carry the subscription and the owned partitions, and the
//! coordinator responds with the assignment.
//!
//! Invariant: the member acknowledges a revocation before it takes new partitions.

use super::assignors::TopicPartition;
use super::group::{Change, CoordinatorClient, MemberInfo};
use crate::cluster::Cluster;
use crate::failure::Exception;
use protocol::client::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, TopicPartitions};
use protocol::{ErrorCode, Uuid};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

#[derive(Debug)]
pub struct ConsumerMember {
    pub coordinator: CoordinatorClient,
    pub instance_id: Option<String>,
    pub rebalance_timeout_ms: i32,
    pub assignor: Option<String>,
    member_id: String,
    epoch: i32,
    /// The owned partitions in the last heartbeat. `None` means that they must be sent again.
    reported: Option<Vec<TopicPartition>>,
    owned: Vec<TopicPartition>,
    /// The assignment to apply after the revocation.
    target: Option<Vec<TopicPartition>>,
    is_subscription_sent: bool,
    ids: BTreeMap<Uuid, String>,
}

struct HeartbeatResult {
    code: i16,
    message: Option<String>,
    member_id: Option<String>,
    epoch: i32,
    interval_ms: i32,
    assignment: Option<Vec<(Uuid, Vec<i32>)>>,
}

const LEAVING: i32 = -1;
const LEAVING_STATIC: i32 = -2;

impl ConsumerMember {
    pub fn new(group: String, member_id: Uuid) -> Self {
        Self {
            coordinator: CoordinatorClient::new(group),
            instance_id: None,
            rebalance_timeout_ms: 300_000,
            assignor: None,
            member_id: member_id.to_string(),
            epoch: 0,
            reported: None,
            owned: Vec::new(),
            target: None,
            is_subscription_sent: false,
            ids: BTreeMap::new(),
        }
    }

    pub fn member_info(&self) -> MemberInfo {
        MemberInfo {
            member_id: self.member_id.clone(),
            instance_id: self.instance_id.clone(),
            generation: self.epoch,
        }
    }

    pub fn acknowledge(&mut self, partitions: &[TopicPartition]) {
        self.owned = partitions.to_vec();
        self.owned.sort();
        if self.reported.as_ref() != Some(&self.owned) {
            self.coordinator.due = Instant::now();
        }
    }

    pub fn resubscribe(&mut self) {
        self.is_subscription_sent = false;
        self.coordinator.due = Instant::now();
    }

    pub fn advance(
        &mut self,
        cluster: &mut Cluster,
        topics: &BTreeMap<String, i32>,
    ) -> Result<Option<Change>, Exception> {
        if let Some(target) = self.target.take() {
            return Ok(Some(Change::Assigned(target)));
        }
        if self.coordinator.is_ready(cluster)? {
            self.send_heartbeat(cluster, topics)?;
        }
        let response = self.coordinator.take_response::<ConsumerGroupHeartbeatRequest<'_>, _>(|response| {
            HeartbeatResult {
                code: response.error_code,
                message: response.error_message.as_deref().map(str::to_owned),
                member_id: response.member_id.as_deref().map(str::to_owned),
                epoch: response.member_epoch,
                interval_ms: response.heartbeat_interval_ms,
                assignment: response.assignment.map(|assignment| {
                    assignment
                        .topic_partitions
                        .into_iter()
                        .map(|row| (row.topic_id, row.partitions))
                        .collect()
                }),
            }
        });
        match response {
            None => Ok(None),
            Some(Ok(response)) if response.code == 0 => self.on_heartbeat_response(cluster, response),
            Some(Ok(response)) => self.on_error(response.code, response.message.as_deref()),
            Some(Err(code)) => self.on_error(code.code(), None),
        }
    }

    fn send_heartbeat(
        &mut self,
        cluster: &mut Cluster,
        topics: &BTreeMap<String, i32>,
    ) -> Result<(), Exception> {
        let is_first = self.epoch == 0;
        let sends_owned = is_first || self.reported.as_ref() != Some(&self.owned);
        let sends_topics = is_first || !self.is_subscription_sent;
        if sends_owned {
            self.reported = Some(self.owned.clone());
        }
        self.is_subscription_sent = true;
        let request = ConsumerGroupHeartbeatRequest {
            group_id: self.coordinator.group.clone().into(),
            member_id: self.member_id.clone().into(),
            member_epoch: self.epoch,
            instance_id: self.instance_id.clone().map(Into::into),
            rebalance_timeout_ms: if is_first { self.rebalance_timeout_ms } else { -1 },
            subscribed_topic_names: sends_topics
                .then(|| topics.keys().map(|name| name.clone().into()).collect()),
            server_assignor: self.assignor.clone().filter(|_| is_first).map(Into::into),
            topic_partitions: sends_owned.then(|| self.owned_by_id()),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        self.coordinator.send_request(cluster, i16::MAX, Duration::ZERO, |version| {
            ConsumerGroupHeartbeatRequest {
                // Before version 1 the coordinator generates the member id.
                member_id: if is_first && version == 0 { "".into() } else { request.member_id },
                ..request
            }
        })
    }

    fn owned_by_id(&self) -> Vec<TopicPartitions> {
        let mut rows: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        for (topic, partition) in &self.owned {
            let id = self.ids.iter().find(|(_, name)| *name == topic).map(|(id, _)| *id);
            rows.entry(id.unwrap_or_default()).or_default().push(*partition);
        }
        rows.into_iter().map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions }).collect()
    }

    fn on_heartbeat_response(
        &mut self,
        cluster: &mut Cluster,
        response: HeartbeatResult,
    ) -> Result<Option<Change>, Exception> {
        self.epoch = response.epoch;
        if let Some(id) = response.member_id {
            self.member_id = id;
        }
        self.coordinator.due =
            Instant::now() + Duration::from_millis(u64::try_from(response.interval_ms).unwrap_or(0).max(1));
        let Some(assignment) = response.assignment else { return Ok(None) };
        if assignment.iter().any(|(id, _)| !self.ids.contains_key(id)) {
            self.ids = cluster.topics(None)?.into_iter().map(|topic| (topic.id, topic.name)).collect();
        }
        let named = assignment
            .into_iter()
            .filter_map(|(id, partitions)| Some((self.ids.get(&id)?.clone(), partitions)));
        let mut target: Vec<TopicPartition> =
            named.flat_map(|(name, rows)| rows.into_iter().map(move |row| (name.clone(), row))).collect();
        target.sort();
        let kept: Vec<TopicPartition> =
            self.owned.iter().filter(|part| target.contains(part)).cloned().collect();
        if kept.len() == self.owned.len() {
            return Ok(Some(Change::Assigned(target)));
        }
        self.target = (target != kept).then_some(target);
        Ok(Some(Change::Keep(kept)))
    }

    fn on_error(&mut self, code: i16, message: Option<&str>) -> Result<Option<Change>, Exception> {
        match ErrorCode::try_from(code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => {
                self.epoch = 0;
                self.reported = None;
                self.coordinator.due = Instant::now();
                let had_partitions = !std::mem::take(&mut self.owned).is_empty();
                Ok(had_partitions.then_some(Change::Lost))
            }
            code if CoordinatorClient::is_coordinator_error(code) => {
                self.coordinator.disconnect();
                self.reported = None;
                self.is_subscription_sent = false;
                Ok(None)
            }
            _ => Err(self.coordinator.with_group_id(Exception::of_code(code, message))),
        }
    }

    pub fn leave(&mut self, cluster: &mut Cluster, until: Instant) {
        if self.epoch == 0 {
            return;
        }
        if self.coordinator.is_in_flight() {
            self.coordinator.disconnect();
        }
        let request = ConsumerGroupHeartbeatRequest {
            group_id: self.coordinator.group.clone().into(),
            member_id: self.member_id.clone().into(),
            member_epoch: if self.instance_id.is_some() { LEAVING_STATIC } else { LEAVING },
            instance_id: self.instance_id.clone().map(Into::into),
            ..ConsumerGroupHeartbeatRequest::default()
        };
        if self.coordinator.send_request(cluster, i16::MAX, Duration::ZERO, |_| request).is_ok() {
            self.coordinator.await_response(until);
        }
    }
}
