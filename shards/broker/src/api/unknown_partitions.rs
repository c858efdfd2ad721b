//! Batches of idempotent producers that were rejected because this shard did not know their partition yet.
//!
//! A new log accepts any first sequence. If it stored the producer's next batch, every retry of the rejected
//! one would be out of order (KAFKA-15591). So the partition's owner learns of the rejection when the
//! partition appears, and awaits the retry (`partitions/table/rejections.rs`).

use std::collections::VecDeque;

use protocol::{Mono, PartitionIndex, Uuid};
use storage::batch::BatchInfo;
use storage::producers::Sequences;

use crate::messages::ids::PartitionKey;
use crate::messages::mesh::Mesh;
use crate::node::Node;

/// How long a rejection is kept: the default `request.timeout.ms`.
const KEPT_MS_MAX: i64 = 30_000;
/// The most rejections that are kept; the oldest go first. Each change of a topic looks all of them up.
const KEPT_COUNT_MAX: usize = 4_096;
const NAME_SIZE_MAX: usize = 249;

#[derive(Default)]
pub struct UnknownPartitions {
    rejected: VecDeque<Rejected>,
}

struct Rejected {
    /// A request has either the topic's name or its id.
    name: Box<str>,
    id: Uuid,
    partition: PartitionIndex,
    sequences: Sequences,
    until: Mono,
}

impl UnknownPartitions {
    #[cold]
    pub fn on_rejected(
        &mut self,
        now: Mono,
        name: &str,
        id: Uuid,
        partition: PartitionIndex,
        records: &[u8],
    ) {
        let Some(info) = BatchInfo::parse(records) else { return };
        if info.producer_id.0 < 0 || name.len() > NAME_SIZE_MAX {
            return;
        }
        if self.rejected.len() == KEPT_COUNT_MAX {
            self.rejected.pop_front();
        }
        let until = now.after_ms(KEPT_MS_MAX);
        self.rejected.push_back(Rejected {
            name: name.into(),
            id,
            partition,
            sequences: (&info).into(),
            until,
        });
    }

    /// Passes the rejections of partitions that now exist to their owners.
    pub fn on_topics_changed(&mut self, now: Mono, node: &mut Node) {
        self.rejected.retain(|rejected| {
            if rejected.until <= now {
                return false;
            }
            let topic = node.topic_named(&rejected.name).or_else(|| node.topic(rejected.id));
            let Some(topic) = topic.filter(|topic| rejected.partition.0 < topic.partitions) else {
                return true;
            };
            let key = PartitionKey { topic: topic.id, partition: rejected.partition };
            if let Some(owner) = node.identity.shared.owners.assigned(key) {
                node.send(owner, Mesh::BatchesRejected(vec![(key, rejected.sequences)]));
            }
            false
        });
    }
}
