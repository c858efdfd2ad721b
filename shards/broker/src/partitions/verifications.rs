//! Merges the partitions that wait for a transaction coordinator into one AddPartitionsToTxn request per transaction and pass.
//!
//! The coordinator writes a transaction's whole partition list each time it grows, so n single requests would write n² bytes. The
//! batches of one Produce reach their shards over several passes. Each request therefore names all partitions of the Produce that this
//! broker leads: the first adds them with one record, and the others find them added.
//!
//! Invariant: every partition's token gets exactly one error code.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use protocol::client::add_partitions_to_txn::{
    AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use protocol::{ErrorCode, Map, Set};

use crate::messages::ids::{Issuer, Token};
use crate::messages::partition::Transactional;
use crate::node::Node;

/// See the module's comment.
#[derive(Default)]
pub struct Verifications {
    /// By transactional id, producer id, producer epoch and `verify_only`.
    unsent: BTreeMap<(String, i64, i16, bool), Unsent>,
    /// By the token of the merged request.
    in_flight: Map<Token, Vec<Waiting>>,
}

#[derive(Default)]
struct Unsent {
    waiting: Vec<Waiting>,
    /// The Produce requests that the waiting batches belong to, possibly with repeats.
    produces: Vec<Arc<Transactional>>,
}

struct Waiting {
    token: Token,
    topic: String,
    partition: i32,
}

impl Verifications {
    /// Queues a request for one partition, on behalf of a batch of `produce`.
    pub fn push(
        &mut self,
        token: Token,
        request: AddPartitionsToTxnTransaction<'static>,
        produce: Arc<Transactional>,
    ) {
        let id = request.transactional_id.into_owned();
        let key = (id, request.producer_id, request.producer_epoch, request.verify_only);
        let unsent = self.unsent.entry(key).or_default();
        let AddPartitionsToTxnTopic { name, partitions } = &request.topics[0];
        unsent.waiting.push(Waiting { token, topic: name.to_string(), partition: partitions[0] });
        unsent.produces.push(produce);
    }

    #[must_use]
    pub fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// The next merged request. Its response goes to [`Verifications::on_response`], with the same token.
    pub fn next_request(
        &mut self,
        node: &mut Node,
    ) -> Option<(Token, AddPartitionsToTxnTransaction<'static>)> {
        let ((id, producer_id, producer_epoch, verify_only), unsent) = self.unsent.pop_first()?;
        let mut topics: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
        for waiting in &unsent.waiting {
            topics.entry(&waiting.topic).or_default().insert(waiting.partition);
        }
        let mut seen = Set::default();
        let produces = unsent.produces.iter().filter(|produce| seen.insert(Arc::as_ptr(produce)));
        for key in produces.flat_map(|produce| &produce.partitions) {
            let leader = node.image.partition(key.topic, key.partition).map(|partition| partition.leader);
            if let Some(topic) = node.topic(key.topic).filter(|_| leader == Some(node.identity.id)) {
                topics.entry(&topic.name).or_default().insert(key.partition.0);
            }
        }
        let topics = topics.into_iter().map(|(name, partitions)| AddPartitionsToTxnTopic {
            name: name.to_owned().into(),
            partitions: partitions.into_iter().collect(),
        });
        let request = AddPartitionsToTxnTransaction {
            transactional_id: id.into(),
            producer_id,
            producer_epoch,
            verify_only,
            topics: topics.collect(),
        };
        let token = node.token(Issuer::Partition);
        self.in_flight.insert(token, unsent.waiting);
        Some((token, request))
    }

    /// The token and the error code of each partition that has waited for this response.
    pub fn on_response(
        &mut self,
        token: Token,
        result: &AddPartitionsToTxnResult<'_>,
    ) -> Vec<(Token, ErrorCode)> {
        let mut codes = Map::default();
        for topic in &result.topic_results {
            let rows = topic.results_by_partition.iter();
            codes.extend(rows.map(|row| ((&*topic.name, row.partition_index), row.partition_error_code)));
        }
        let all_waiting = self.in_flight.remove(&token).unwrap_or_default();
        let with_code = |waiting: &Waiting| {
            let code = codes.get(&(&*waiting.topic, waiting.partition));
            let code = code.and_then(|code| ErrorCode::try_from(*code).ok());
            (waiting.token, code.unwrap_or(ErrorCode::UnknownServerError))
        };
        all_waiting.iter().map(with_code).collect()
    }
}
