//! Which log dir each replica of this broker lies in, told to the controller where the metadata says otherwise (KIP-858).
//!
//! Runs on shard 0 beside the broker's life; the shards say where their partitions lie when they have opened them. Told in
//! requests of bounded size, one at a time, and again until the controller has taken them.
//!
//! Invariant: nothing is told before the broker is registered, since the controller knows no dirs of it until then.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use metadata::topics::directory;
use protocol::client::assign_replicas_to_dirs::{
    AssignReplicasToDirsRequest, RequestDirectoryData, RequestPartitionData, RequestTopicData,
};
use protocol::{BrokerEpoch, ErrorCode, Mono, Now, Offset, PartitionIndex, Uuid};

use crate::messages::effect::{Effect, Effects};
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::log::Level;
use crate::messages::peer::{Peer, PeerError};
use crate::node::{Identity, Node};
use crate::peers;

/// Partitions in one request; Kafka's bound.
const PARTITIONS_MAX: usize = 2_250;
/// How long to wait before what was not taken is told again.
const RETRY_MS: i64 = 500;

/// See the module's comment.
pub struct Assignments {
    identity: Arc<Identity>,
    /// What the controller does not know yet: directory ids.
    open: BTreeMap<PartitionKey, Uuid>,
    /// The newest metadata by which a core has said so. This one may get it later.
    seen: Offset,
    asked: Option<Token>,
    next: Mono,
    /// Why the controller took nothing, as it was said last.
    refused: Option<&'static str>,
}

impl Assignments {
    /// Nothing to tell.
    #[must_use]
    pub fn new(identity: Arc<Identity>) -> Self {
        Self {
            identity,
            open: BTreeMap::new(),
            seen: Offset::NONE,
            asked: None,
            next: Mono(0),
            refused: None,
        }
    }

    /// A partition lies in that log dir, says a core that has the metadata up to `seen`. `None` reports it as `LOST`.
    pub fn on_replica_placed(&mut self, key: PartitionKey, dir: Option<u16>, seen: Offset) {
        self.seen = self.seen.max(seen);
        self.open.insert(key, dir.map_or(directory::LOST, |dir| self.identity.dirs[usize::from(dir)].id));
    }

    /// When `tick` wants to be called next, while the broker is registered.
    #[must_use]
    pub fn deadline(&self) -> Mono {
        if self.open.is_empty() || self.asked.is_some() { Mono::NEVER } else { self.next }
    }

    /// Tells what is to be told.
    pub fn tick(&mut self, now: Now, node: &mut Node, effects: &mut Effects) {
        if now.mono < self.deadline() {
            return;
        }
        if node.metadata_offset < self.seen {
            self.next = now.mono.after_ms(1);
            return;
        }
        let id = self.identity.id;
        // The replica may be gone by now. That the metadata names the dir says nothing: another one may be on its way there.
        self.open.retain(|key, _| {
            node.image.partition(key.topic, key.partition).is_some_and(|it| it.replicas.contains(&id))
        });
        if self.open.is_empty() || node.broker_epoch == BrokerEpoch::NONE {
            return;
        }
        let mut by_dir: BTreeMap<Uuid, BTreeMap<Uuid, Vec<RequestPartitionData>>> = BTreeMap::new();
        for (key, dir) in self.open.iter().take(PARTITIONS_MAX) {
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
            Ok(token) => self.asked = Some(token),
            Err(error) => {
                let why = format!("failed to encode AssignReplicasToDirs: {error}");
                effects.push(Effect::Fatal(why.into()));
            }
        }
    }

    /// An answer came. False if it is for somebody else.
    pub fn on_response(
        &mut self,
        now: Now,
        token: Token,
        result: &Result<Bytes, PeerError>,
        effects: &mut Effects,
    ) -> bool {
        if self.asked != Some(token) {
            return false;
        }
        self.asked = None;
        self.next = now.mono.after_ms(RETRY_MS);
        let Ok(body) = result else { return true };
        let Ok(response) = peers::read::<AssignReplicasToDirsRequest>(body) else {
            return true;
        };
        if response.error_code != 0 {
            let code = ErrorCode::try_from(response.error_code).unwrap_or(ErrorCode::UnknownServerError);
            if self.refused.replace(code.name()) != Some(code.name()) {
                let what = vec![("error", code.name().to_owned())];
                effects.log(Level::Warn, "controller rejected AssignReplicasToDirs; retrying", what);
            }
            return true;
        }
        self.refused = None;
        // What was not taken is told again after a while; what has come meanwhile is told at once.
        let mut all = true;
        for dir in &response.directories {
            for topic in &dir.topics {
                for row in &topic.partitions {
                    all &= row.error_code == 0;
                    if row.error_code == 0 {
                        let partition = PartitionIndex(row.partition_index);
                        let key = PartitionKey { topic: topic.topic_id, partition };
                        // It may lie elsewhere by now.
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
