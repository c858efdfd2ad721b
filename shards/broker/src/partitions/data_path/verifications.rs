//! Merges the partitions that wait for a transaction coordinator into one AddPartitionsToTxn request per
//! transaction and pass.
//!
//! The coordinator writes a transaction's whole partition list each time it grows, so n single requests would
//! write n² bytes. The batches of one Produce reach their shards over several passes, one by one if jobs
//! validate them. A shard's first request for a Produce therefore names all of its partitions that this
//! broker leads, and adds them with one record. Later requests name only the partitions that wait, or they
//! would cost n² CPU time instead.
//!
//! A job builds a request for many partitions, and the results of many are applied in steps. To its batch,
//! such a result is like a response that is still in flight.
//!
//! Invariants:
//! - every partition's token gets exactly one error code;
//! - no request of a transaction overtakes the one that a job builds;
//! - [`Timer::VerificationResults`] is among the steps exactly while results are deferred.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Weak};

use metadata::image::Image;
use protocol::client::add_partitions_to_txn::{
    AddPartitionsToTxnResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use protocol::{BrokerId, ErrorCode, Map};

use crate::messages::effect::Effects;
use crate::messages::ids::{Issuer, PartitionKey, Token};
use crate::messages::job::{JobQueue, JobResult};
use crate::messages::partition::Transactional;
use crate::messages::timer::Timer;
use crate::node::Node;

/// The transactional id, producer id, producer epoch and `verify_only`.
type TransactionKey = (String, i64, i16, bool);

/// The partitions that wait for a coordinator.
#[derive(Default)]
pub struct Verifications {
    /// Those of this pass.
    unsent: BTreeMap<TransactionKey, Unsent>,
    /// The transactions whose request a job builds, each with the partitions that have come since.
    building: BTreeMap<TransactionKey, Unsent>,
    /// By the token of the merged request.
    in_flight: Map<Token, InFlight>,
    /// The responses whose results wait for a step, oldest first.
    deferred: VecDeque<Results>,
    /// The Produce requests whose partitions an AddPartitionsToTxn has already listed, keyed by memory
    /// address. The `Weak` keeps the address from being reused.
    named: Map<usize, Weak<Transactional>>,
    /// Finished Produce requests are dropped from `named` when it grows beyond this.
    named_count_max: usize,
}

/// What the coordinator has responded for a partition that waits.
pub struct VerificationResult {
    pub key: PartitionKey,
    pub token: Token,
    pub code: ErrorCode,
}

#[derive(Clone)]
struct InFlight {
    waiting: Arc<[Waiting]>,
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
    key: PartitionKey,
    token: Token,
    topic: String,
}

struct Results {
    request: InFlight,
    /// It lists the topics and partitions in the order of the request, which is sorted.
    response: AddPartitionsToTxnResult<'static>,
    /// How many of the waiting partitions have their result.
    taken_count: usize,
}

impl Verifications {
    /// Queues a request for one partition, on behalf of a batch of `produce`.
    pub fn push(
        &mut self,
        key: PartitionKey,
        token: Token,
        request: AddPartitionsToTxnTransaction<'static>,
        produce: Arc<Transactional>,
    ) {
        let id = request.transactional_id.into_owned();
        let transaction = (id, request.producer_id, request.producer_epoch, request.verify_only);
        let unsent = match self.building.get_mut(&transaction) {
            Some(unsent) => unsent,
            None => self.unsent.entry(transaction).or_default(),
        };
        for topic in request.topics {
            unsent.waiting.push(Waiting { key, token, topic: topic.name.into_owned() });
        }
        if unsent.produces.last().is_none_or(|last| !Arc::ptr_eq(last, &produce)) {
            unsent.produces.push(produce);
        }
    }

    #[must_use]
    pub fn has_unsent(&self) -> bool {
        !self.unsent.is_empty()
    }

    /// The next merged request that needs no job. Its response goes to [`Verifications::on_response`], with
    /// the same token.
    pub fn next_request(
        &mut self,
        node: &mut Node,
        effects: &mut Effects,
    ) -> Option<(Token, AddPartitionsToTxnTransaction<'static>)> {
        loop {
            let (transaction, unsent) = self.unsent.pop_first()?;
            let named = unsent.produces.into_iter().filter(|produce| self.mark_named(produce)).collect();
            let partitions = InFlight { waiting: unsent.waiting.into(), named };
            let token = node.token(Issuer::Partition);
            let broker = node.identity.id;
            if !partitions.is_large(node) {
                let request = partitions.request(transaction, &node.image, broker);
                self.in_flight.insert(token, partitions);
                return Some((token, request));
            }
            node.metrics.deferred.verification_jobs += 1;
            self.building.insert(transaction.clone(), Unsent::default());
            self.in_flight.insert(token, partitions.clone());
            let image = Arc::clone(&node.image);
            effects.job(JobQueue::Large, move |_| {
                JobResult::VerificationBuilt(token, Box::new(partitions.request(transaction, &image, broker)))
            });
        }
    }

    /// A job has built this request, which the caller sends. The transaction's next one follows in this pass.
    pub fn on_built(&mut self, request: &AddPartitionsToTxnTransaction<'_>) {
        let id = request.transactional_id.to_string();
        let transaction = (id, request.producer_id, request.producer_epoch, request.verify_only);
        if let Some(unsent) = self.building.remove(&transaction).filter(|it| !it.waiting.is_empty()) {
            self.unsent.insert(transaction, unsent);
        }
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

    /// The results of the partitions that have waited for this response. If they are more than a step's
    /// worth, [`Self::next_results`] has them instead.
    pub fn on_response(
        &mut self,
        node: &mut Node,
        token: Token,
        response: AddPartitionsToTxnResult<'static>,
        effects: &mut Effects,
    ) -> Vec<VerificationResult> {
        let Some(request) = self.in_flight.remove(&token) else { return Vec::new() };
        let mut entries = response.topic_results.iter().flat_map(|topic| &topic.results_by_partition);
        // Nothing was added, and the batches are retried.
        if entries.any(|entry| entry.partition_error_code == ErrorCode::ConcurrentTransactions.code()) {
            for produce in &request.named {
                self.named.remove(&Arc::as_ptr(produce).addr());
            }
        }
        let mut results = Results { request, response, taken_count: 0 };
        let step_count = node.identity.slices.step_count;
        if results.request.waiting.len() <= step_count {
            let all = results.take(step_count);
            results.free(node, effects);
            return all;
        }
        if self.deferred.is_empty() {
            node.steps.push_back(Timer::VerificationResults);
        }
        self.deferred.push_back(results);
        Vec::new()
    }

    /// One step's worth of the deferred results.
    pub fn next_results(&mut self, node: &mut Node, effects: &mut Effects) -> Vec<VerificationResult> {
        let Some(results) = self.deferred.front_mut() else { return Vec::new() };
        node.metrics.deferred.verification_steps += 1;
        let next = results.take(node.identity.slices.step_count);
        if let Some(results) = self.deferred.pop_front_if(|it| it.taken_count == it.request.waiting.len()) {
            results.free(node, effects);
        }
        if !self.deferred.is_empty() {
            node.steps.push_back(Timer::VerificationResults);
        }
        next
    }
}

impl InFlight {
    fn is_large(&self, node: &Node) -> bool {
        let named_count: usize = self.named.iter().map(|produce| produce.partitions.len()).sum();
        self.waiting.len() + named_count > node.identity.slices.inline_entries_count
    }

    /// Lists the waiting partitions, and those of the named Produce requests that `broker` leads.
    fn request(
        &self,
        (id, producer_id, producer_epoch, verify_only): TransactionKey,
        image: &Image,
        broker: BrokerId,
    ) -> AddPartitionsToTxnTransaction<'static> {
        let mut topics: BTreeMap<&str, BTreeSet<i32>> = BTreeMap::new();
        for waiting in &*self.waiting {
            topics.entry(&waiting.topic).or_default().insert(waiting.key.partition.0);
        }
        for key in self.named.iter().flat_map(|produce| &produce.partitions) {
            if image.partition(key.topic, key.partition).is_some_and(|it| it.leader == broker)
                && let Some(topic) = image.topic(key.topic)
            {
                topics.entry(&topic.name).or_default().insert(key.partition.0);
            }
        }
        let topics = topics.into_iter().map(|(name, partitions)| AddPartitionsToTxnTopic {
            name: name.to_owned().into(),
            partitions: partitions.into_iter().collect(),
        });
        AddPartitionsToTxnTransaction {
            transactional_id: id.into(),
            producer_id,
            producer_epoch,
            verify_only,
            topics: topics.collect(),
        }
    }
}

impl Results {
    fn take(&mut self, count_max: usize) -> Vec<VerificationResult> {
        let result = |waiting: &Waiting| VerificationResult {
            key: waiting.key,
            token: waiting.token,
            code: self.code_of(waiting).unwrap_or(ErrorCode::UnknownServerError),
        };
        let next =
            Vec::from_iter(self.request.waiting[self.taken_count..].iter().take(count_max).map(result));
        self.taken_count += next.len();
        next
    }

    fn code_of(&self, waiting: &Waiting) -> Option<ErrorCode> {
        let topics = &self.response.topic_results;
        let index = topics.binary_search_by(|topic| (*topic.name).cmp(&waiting.topic)).ok()?;
        let entries = &topics[index].results_by_partition;
        let index = entries.binary_search_by_key(&waiting.key.partition.0, |it| it.partition_index).ok()?;
        ErrorCode::try_from(entries[index].partition_error_code).ok()
    }

    fn free(self, node: &Node, effects: &mut Effects) {
        if self.request.is_large(node) {
            effects.free(self);
        }
    }
}
