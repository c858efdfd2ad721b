//! Sends AssignReplicasToDirs for replicas whose log dir differs from the metadata (KIP-858).
//!
//! The shards report each replica's log dir after opening it. Requests have a bounded size, are sent one at a
//! time, and are retried until the controller accepts them.
//!
//! Invariant: no request is sent before the broker is registered, since the controller does not know its log
//! dirs until then.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use metadata::topics::directory;
use protocol::client::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, RequestDirectoryData, RequestPartitionData, RequestTopicData,
};
use protocol::{BrokerEpoch, ErrorCode, Mono, Now, PartitionIndex, Uuid};

use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::log::Level;
use crate::messages::peer::{Peer, PeerError};
use crate::node::{Identity, Node};
use crate::peers;

/// Partitions in one request; Kafka's bound.
const PARTITIONS_MAX: usize = 2_250;
/// The back-off before failed assignments are retried.
const RETRY_MS: i64 = 500;
/// The back-off after a request without a response, as when the controller fails over.
const RECONNECT_MS: i64 = 100;

/// The assignments that the controller has yet to accept.
pub struct Assignments {
    identity: Arc<Identity>,
    /// The directory id of each pending replica.
    open: BTreeMap<PartitionKey, Uuid>,
    /// The replicas that the watchdog wants `LOST`. They are not retried here: it names them again for as
    /// long as they have a successor.
    pub(super) leaving: Vec<PartitionKey>,
    in_flight: Option<Token>,
    next: Mono,
    /// The last logged error, so that a repeat is not logged.
    last_error: Option<&'static str>,
}

impl Assignments {
    #[must_use]
    pub fn new(identity: Arc<Identity>) -> Self {
        Self {
            identity,
            open: BTreeMap::new(),
            leaving: Vec::new(),
            in_flight: None,
            next: Mono(0),
            last_error: None,
        }
    }

    /// Queues a replica's log dir. `None` reports it as `LOST`.
    pub fn on_replica_placed(&mut self, key: PartitionKey, dir: Option<u16>) {
        self.open.insert(key, dir.map_or(directory::LOST, |dir| self.identity.dirs[usize::from(dir)].id));
    }

    /// When `tick` wants to be called next, while the broker is registered.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        if self.is_empty() || self.in_flight.is_some() { Mono::NEVER } else { self.next }
    }

    pub(super) fn is_in_flight(&self) -> bool {
        self.in_flight.is_some()
    }

    fn is_empty(&self) -> bool {
        self.open.is_empty() && self.leaving.is_empty()
    }

    /// Sends the pending assignments if a request is due.
    pub fn tick(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        if now.mono < self.deadline() {
            return;
        }
        let id = self.identity.id;
        // Drops removed replicas. An assignment that matches the metadata stays, since an earlier one may
        // still be in flight. Only as many are checked as fill this request, since a broker may have a
        // hundred requests' worth.
        let mut removed = Vec::new();
        for (index, key) in self.open.keys().enumerate() {
            if index - removed.len() == PARTITIONS_MAX {
                break;
            }
            if !node.image.partition(key.topic, key.partition).is_some_and(|it| it.replicas.contains(&id)) {
                removed.push(*key);
            }
        }
        removed.iter().for_each(|key| _ = self.open.remove(key));
        if self.is_empty() || node.broker_epoch == BrokerEpoch::NONE {
            return;
        }
        let mut by_dir: BTreeMap<Uuid, BTreeMap<Uuid, Vec<RequestPartitionData>>> = BTreeMap::new();
        let leaving = std::mem::take(&mut self.leaving);
        let lost =
            leaving.iter().filter(|key| !self.open.contains_key(key)).map(|key| (key, &directory::LOST));
        for (key, dir) in self.open.iter().chain(lost).take(PARTITIONS_MAX) {
            let row = RequestPartitionData { partition_index: key.partition.0 };
            by_dir.entry(*dir).or_default().entry(key.topic).or_default().push(row);
        }
        let topics = |topics: BTreeMap<Uuid, Vec<RequestPartitionData>>| {
            topics.into_iter().map(|(topic_id, partitions)| RequestTopicData { topic_id, partitions })
        };
        let request = AssignReplicasToDirsRequest {
            broker_id: id.0,
            broker_epoch: node.broker_epoch.0,
            directories: by_dir
                .into_iter()
                .map(|(id, rows)| RequestDirectoryData { id, topics: topics(rows).collect() })
                .collect(),
        };
        match peers::send(node, Issuer::Assignments, Peer::Controller, &request, None, effects) {
            Ok(token) => self.in_flight = Some(token),
            Err(error) => {
                let why = format!("failed to encode AssignReplicasToDirs: {error}");
                effects.push(Effect::Fatal(why.into()));
            }
        }
    }

    /// Returns false if the token belongs to another request.
    pub fn on_response(
        &mut self,
        now: Now,
        token: Token,
        result: &Result<Bytes, PeerError>,
        effects: &mut Effects,
    ) -> bool {
        if self.in_flight != Some(token) {
            return false;
        }
        self.in_flight = None;
        self.next = now.mono.after_ms(RETRY_MS);
        let Ok(body) = result else {
            self.next = now.mono.after_ms(RECONNECT_MS);
            return true;
        };
        let Ok(response) = peers::read::<AssignReplicasToDirsRequest>(body) else {
            return true;
        };
        if response.error_code != 0 {
            let code = ErrorCode::try_from(response.error_code).unwrap_or(ErrorCode::UnknownServerError);
            if self.last_error.replace(code.name()) != Some(code.name()) {
                let what = vec![("error", code.name().to_owned())];
                effects.log(Level::Warn, "controller rejected AssignReplicasToDirs; retrying", what);
            }
            return true;
        }
        self.last_error = None;
        // Failed assignments are retried after the back-off. If none failed, new ones are sent at once.
        let mut all = true;
        for dir in &response.directories {
            for topic in &dir.topics {
                for row in &topic.partitions {
                    all &= row.error_code == 0;
                    if row.error_code == 0 {
                        let partition = PartitionIndex(row.partition_index);
                        let key = PartitionKey { topic: topic.topic_id, partition };
                        // The replica may have moved again.
                        if self.open.get(&key) == Some(&dir.id) {
                            self.open.remove(&key);
                        }
                    }
                }
            }
        }
        if all {
            self.next = now.mono;
        }
        true
    }
}
