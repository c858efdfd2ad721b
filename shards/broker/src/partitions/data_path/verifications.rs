//! Merges the partitions that wait for a transaction coordinator into one AddPartitionsToTxn request per
//! transaction and pass.
//!
//! The coordinator writes a transaction's whole partition list each time it grows, so n single requests would
//! write n² bytes. The batches of one Produce reach their shards over several passes, one by one if jobs
//! validate them. A shard's first request for a Produce therefore names all of its partitions that this
//! broker leads, and adds them with one record. Later requests name only the partitions that wait, or they
//! would cost n² CPU time instead.
//!
//! Invariant: every partition's token gets exactly one error code.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use protocol::client::add_partitions_to_txn::{
    AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use protocol::{ErrorCode, Map};

use crate::messages::ids::{Issuer, Token};
use crate::messages::partition::Transactional;
use crate::node::Node;

/// The partitions of this pass that wait for a coordinator.
#[derive(Default)]
pub struct Verifications {
    /// By transactional id, producer id, producer epoch and `verify_only`.
    unsent: BTreeMap<(String, i64, i16, bool), Unsent>,
    /// By the token of the merged request.
    in_flight: Map<Token, InFlight>,
    /// The Produce requests whose partitions an AddPartitionsToTxn has already listed, keyed by memory
    /// address. The `Weak` keeps the address from being reused.
    named: Map<usize, Weak<Transactional>>,
    /// Finished Produce requests are dropped from `named` when it grows beyond this.
    named_count_max: usize,
}

struct InFlight {
    waiting: Vec<Waiting>,
    /// The Produce requests that this AddPartitionsToTxn has added to `Verifications::named`.
    named: Vec<Arc<Transactional>>,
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
        for AddPartitionsToTxnTopic { name, partitions } in request.topics {
            unsent.waiting.push(Waiting { token, topic: name.into_owned(), partition: partitions[0] });
        }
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
        let named: Vec<_> = unsent.produces.into_iter().filter(|produce| self.mark_named(produce)).collect();
        for key in named.iter().flat_map(|produce| &produce.partitions) {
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
        self.in_flight.insert(token, InFlight { waiting: unsent.waiting, named });
        Some((token, request))
    }

    /// Records that an AddPartitionsToTxn lists all partitions of this Produce. Returns false if an earlier
    /// one did, or if there are none to list.
    fn mark_named(&mut self, produce: &Arc<Transactional>) -> bool {
        if produce.partitions.is_empty() {
            return false;
        }
        if self.named.len() > self.named_count_max {
            self.named.retain(|_, produce| produce.strong_count() > 0);
            self.named_count_max = 2 * self.named.len();
        }
        self.named.insert(Arc::as_ptr(produce).addr(), Arc::downgrade(produce)).is_none()
    }

    /// The token and the error code of each partition that has waited for this response.
    pub fn on_response(
        &mut self,
        token: Token,
        result: &AddPartitionsToTxnResult<'_>,
    ) -> Vec<(Token, ErrorCode)> {
        let mut codes = Map::default();
        for topic in &result.topic_results {
            let entries = topic.results_by_partition.iter();
            codes.extend(
                entries.map(|entry| ((&*topic.name, entry.partition_index), entry.partition_error_code)),
            );
        }
        let Some(request) = self.in_flight.remove(&token) else { return Vec::new() };
        // Nothing was added, and the batches are retried.
        if codes.values().any(|code| *code == ErrorCode::ConcurrentTransactions.code()) {
            for produce in &request.named {
                self.named.remove(&Arc::as_ptr(produce).addr());
            }
        }
        let with_code = |waiting: &Waiting| {
            let code = codes.get(&(&*waiting.topic, waiting.partition));
            let code = code.and_then(|code| ErrorCode::try_from(*code).ok());
            (waiting.token, code.unwrap_or(ErrorCode::UnknownServerError))
        };
        request.waiting.iter().map(with_code).collect()
    }
}
