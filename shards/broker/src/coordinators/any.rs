//! A coordinator of any kind behind one interface for its host, with the outputs and responses of all kinds.

use std::collections::VecDeque;
use std::sync::Arc;

use coordinator::messages::Client;
use coordinator::topics::Topic;
use coordinator::work::Computed;
use coordinator::{Groups, Record, RequestId, Response, Transactions, WriteId, share_state, transactions};
use protocol::{ErrorCode, Mono, Now, Offset, Rng};

use super::kind::CoordinatorKind;
use super::world::View;
use super::{group_errors, transaction_errors};
use crate::messages::coordinator::{AnyCoordinator, AnyRecord, AnyRequest, Decode, Outputs, ReplayEntry};
use crate::messages::effect::Effects;
use crate::messages::partition::ShardResponse;
use crate::node::Node;

const MISROUTED: &str = "a request goes to a partition of its own kind's topic";

/// An input of a coordinator other than a request.
pub enum Event {
    /// The log is replayed up to this offset.
    Loaded(Offset),
    /// One step of the work that is due.
    Tick,
    /// Removes the offsets and share state of these topics. The host drops their pending markers.
    TopicsDeleted(Arc<[Topic]>),
    Computed(Box<Computed>),
    /// The response to the `Output::ShareState` of that number.
    ShareState(u64, Box<share_state::Response>),
    /// The marker of that number is committed in its partition, or the partition no longer exists.
    MarkerWritten(u64),
}

impl Outputs {
    /// Splits the outputs, in order, into slices of `count`.
    #[must_use]
    pub fn into_slices(self, count: usize) -> VecDeque<Self> {
        let mut groups = self.groups.into_iter();
        let mut transactions = self.transactions.into_iter();
        let mut share_state = self.share_state.into_iter();
        let mut slices = VecDeque::new();
        while groups.len() + transactions.len() + share_state.len() > 0 {
            slices.push_back(Self {
                groups: groups.by_ref().take(count).collect(),
                transactions: transactions.by_ref().take(count).collect(),
                share_state: share_state.by_ref().take(count).collect(),
            });
        }
        slices
    }
}

/// A response of a coordinator of any kind.
pub enum AnyResponse {
    Group(Box<Response>),
    Transaction(Box<transactions::Response>),
    ShareState(Box<share_state::Response>),
}

impl AnyResponse {
    /// The response with this error, whether or not the request is valid.
    #[must_use]
    pub fn error(request: &AnyRequest, version: i16, code: ErrorCode) -> Self {
        match request {
            AnyRequest::Group(request) => group_errors::to_request(request, version, code).into(),
            AnyRequest::ShareState(_) => share_state::Response::error(code).into(),
            AnyRequest::Transaction(request) => transaction_errors::to_request(request, code).into(),
        }
    }

    /// The response if the coordinator is not here, or not loaded.
    #[must_use]
    pub fn without_coordinator(node: &Node, request: &AnyRequest, version: i16, code: ErrorCode) -> Self {
        match request {
            AnyRequest::Group(request) => {
                group_errors::without_coordinator(node, request, version, code).into()
            }
            AnyRequest::ShareState(_) => share_state::Response::error(code).into(),
            AnyRequest::Transaction(request) => {
                transaction_errors::without_coordinator(node, request, code).into()
            }
        }
    }

    /// The error that replaces this response if its write is not committed.
    #[must_use]
    pub fn into_error(self, version: i16, code: ErrorCode) -> Self {
        match self {
            Self::Group(response) => group_errors::replace_with_error(*response, version, code).into(),
            Self::Transaction(response) => transaction_errors::replace_with_error(*response, code).into(),
            Self::ShareState(_) => share_state::Response::error(code).into(),
        }
    }
}

impl From<Response> for AnyResponse {
    fn from(response: Response) -> Self {
        Self::Group(Box::new(response))
    }
}

impl From<transactions::Response> for AnyResponse {
    fn from(response: transactions::Response) -> Self {
        Self::Transaction(Box::new(response))
    }
}

impl From<share_state::Response> for AnyResponse {
    fn from(response: share_state::Response) -> Self {
        Self::ShareState(Box::new(response))
    }
}

impl From<AnyResponse> for ShardResponse {
    fn from(response: AnyResponse) -> Self {
        match response {
            AnyResponse::Group(response) => Self::Coordinator(response),
            AnyResponse::Transaction(response) => Self::Transaction(response),
            AnyResponse::ShareState(response) => Self::ShareState(response),
        }
    }
}

/// The broker state that a coordinator borrows while it handles an event.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub now: Now,
    pub view: &'a View,
}

impl AnyCoordinator {
    #[must_use]
    pub fn new(kind: CoordinatorKind, rng: Rng) -> Self {
        match kind {
            CoordinatorKind::Group => Self::Groups(Box::new(Groups::new(rng))),
            CoordinatorKind::Transaction => Self::Transactions(Box::new(Transactions::new())),
            CoordinatorKind::Share => Self::Share(Box::default()),
        }
    }

    #[must_use]
    pub fn kind(&self) -> CoordinatorKind {
        match self {
            Self::Groups(_) => CoordinatorKind::Group,
            Self::Transactions(_) => CoordinatorKind::Transaction,
            Self::Share(_) => CoordinatorKind::Share,
        }
    }

    /// The decoder for the records of the coordinator's topic.
    #[must_use]
    pub fn decoder(&self) -> Decode {
        match self {
            Self::Groups(_) => |_, key, value| Ok(Record::decode(key, value)?.map(AnyRecord::Group)),
            Self::Transactions(_) => {
                |_, key, value| Ok(transactions::Record::decode(key, value)?.map(AnyRecord::Transaction))
            }
            Self::Share(_) => |offset, key, value| {
                Ok(share_state::Record::decode(key, value)?
                    .map(|record| AnyRecord::ShareState(offset, record)))
            },
        }
    }

    /// Applies a log record during loading, without producing output.
    pub fn replay(&mut self, entry: ReplayEntry) {
        use ReplayEntry::{EndTransaction, Record, Transactional};
        match self {
            Self::Groups(groups) => match entry {
                Record(AnyRecord::Group(record)) => groups.replay(record),
                Transactional(producer, AnyRecord::Group(record)) => {
                    groups.replay_in_transaction(producer, record);
                }
                EndTransaction(producer, is_committed) => groups.end_transaction(producer, is_committed),
                Record(_) | Transactional(..) => unreachable!("its own decoder has read the record"),
            },
            // Only `__consumer_offsets` is written in transactions.
            Self::Transactions(transactions) => {
                if let Record(AnyRecord::Transaction(record)) = entry {
                    transactions.replay(record);
                }
            }
            Self::Share(states) => {
                if let Record(AnyRecord::ShareState(offset, record)) = entry {
                    states.replay(offset, record);
                }
            }
        }
    }

    /// The work of [`Self::replay`], in entries of about a microsecond.
    #[must_use]
    pub fn replay_entries_count(&self, entry: &ReplayEntry) -> usize {
        match (self, entry) {
            (_, ReplayEntry::Record(AnyRecord::Group(record))) => record.entries_count(),
            (_, ReplayEntry::Record(AnyRecord::Transaction(record))) => record.entries_count(),
            (Self::Groups(groups), ReplayEntry::EndTransaction(producer, _)) => {
                groups.marker_entries_count(*producer)
            }
            _ => 1,
        }
    }

    /// The work of [`Self::request`].
    #[must_use]
    pub fn request_entries_count(&self, context: Context<'_>, request: &AnyRequest) -> usize {
        match (self, request) {
            (Self::Groups(groups), AnyRequest::Group(request)) => {
                context.of_groups(|world| groups.entries_count(world, request))
            }
            (Self::Transactions(transactions), AnyRequest::Transaction(request)) => {
                transactions.entries_count(request, context.view.inline_entries_count())
            }
            // A request to the share coordinator is about one share-partition.
            _ => 0,
        }
    }

    /// The work of [`Self::on_event`], unless that fits in a step by itself.
    #[must_use]
    pub fn event_entries_count(&self, context: Context<'_>, event: &Event) -> usize {
        let count_max = context.view.inline_entries_count();
        match (self, event) {
            (Self::Groups(groups), Event::Tick) => {
                context.of_groups(|world| groups.tick_entries_count(world))
            }
            (Self::Groups(_), Event::Computed(computed)) => computed.entries_count(count_max),
            (Self::Groups(groups), Event::ShareState(number, _)) => {
                context.of_groups(|world| groups.share_state_entries_count(world, *number))
            }
            (Self::Transactions(transactions), Event::Tick | Event::Loaded(_)) => {
                context.of_transactions(|world| transactions.tick_entries_count(world, count_max))
            }
            _ => 0,
        }
    }

    pub fn on_event(&mut self, context: Context<'_>, event: Event, out: &mut Outputs) {
        match self {
            Self::Groups(groups) => context.of_groups(|world| {
                let out = &mut out.groups;
                match event {
                    Event::Loaded(_) => groups.loaded(world, out),
                    Event::Tick => groups.tick(world, out),
                    Event::TopicsDeleted(topics) => groups.on_topics_deleted(world, &topics, out),
                    Event::Computed(computed) => groups.computed(world, *computed, out),
                    Event::ShareState(number, response) => {
                        groups.on_share_state(world, number, *response, out)
                    }
                    Event::MarkerWritten(_) => {}
                }
            }),
            Self::Transactions(transactions) => context.of_transactions(|world| {
                let out = &mut out.transactions;
                match event {
                    Event::Loaded(_) => transactions.loaded(world, out),
                    Event::Tick => transactions.tick(world, out),
                    Event::MarkerWritten(number) => transactions.on_marker_written(world, number, out),
                    Event::TopicsDeleted(_) | Event::Computed(_) | Event::ShareState(..) => {}
                }
            }),
            Self::Share(states) => context.of_share_state(|world| match event {
                Event::Loaded(end) => states.loaded(world, end),
                Event::Tick => states.tick(world, &mut out.share_state),
                Event::TopicsDeleted(_) => states.on_topics_deleted(),
                Event::Computed(_) | Event::ShareState(..) | Event::MarkerWritten(_) => {}
            }),
        }
    }

    /// Like [`Self::request`] for each, but a group may be written once for several.
    pub fn request_all(
        &mut self,
        context: Context<'_>,
        requests: Vec<(RequestId, Client, AnyRequest)>,
        out: &mut Outputs,
    ) {
        let Self::Groups(groups) = self else {
            for (number, client, request) in requests {
                self.request(context, number, &client, request, out);
            }
            return;
        };
        let requests = requests.into_iter().map(|(number, client, request)| {
            let AnyRequest::Group(request) = request else { unreachable!("{MISROUTED}") };
            (number, client, request)
        });
        context.of_groups(|world| groups.request_all(world, requests.collect(), &mut out.groups));
    }

    pub fn request(
        &mut self,
        context: Context<'_>,
        requester: RequestId,
        client: &Client,
        request: AnyRequest,
        out: &mut Outputs,
    ) {
        match self {
            Self::Groups(groups) => {
                let AnyRequest::Group(request) = request else { unreachable!("{MISROUTED}") };
                context.of_groups(|world| groups.request(world, requester, client, request, &mut out.groups));
            }
            Self::Transactions(transactions) => {
                let AnyRequest::Transaction(request) = request else { unreachable!("{MISROUTED}") };
                context.of_transactions(|world| {
                    transactions.request(world, requester, client, request, &mut out.transactions)
                });
            }
            Self::Share(states) => {
                let AnyRequest::ShareState(request) = request else { unreachable!("{MISROUTED}") };
                context
                    .of_share_state(|world| states.request(world, requester, request, &mut out.share_state));
            }
        }
    }

    /// A job frees the state that rollbacks no longer need, beyond `freed_count_max` entries.
    pub fn committed(
        &mut self,
        upto: WriteId,
        high_watermark: Offset,
        freed_count_max: usize,
        effects: &mut Effects,
    ) {
        match self {
            Self::Groups(groups) => {
                if let Some(rest) = groups.committed(upto, freed_count_max) {
                    effects.free(rest);
                }
            }
            Self::Transactions(transactions) => transactions.committed(upto),
            Self::Share(states) => states.committed(upto, high_watermark),
        }
    }

    /// Returns the waiting requests that depend on these writes.
    pub fn on_rollback(&mut self, context: Context<'_>, from: WriteId, out: &mut Outputs) -> Vec<RequestId> {
        match self {
            Self::Groups(groups) => {
                context.of_groups(|world| groups.on_rollback(world, from, &mut out.groups))
            }
            Self::Transactions(transactions) => {
                context.of_transactions(|world| transactions.on_rollback(world, from, &mut out.transactions));
                Vec::new()
            }
            Self::Share(states) => {
                states.roll_back(from);
                Vec::new()
            }
        }
    }

    #[must_use]
    pub fn deadline(&self) -> Mono {
        match self {
            Self::Groups(groups) => groups.deadline(),
            Self::Transactions(transactions) => transactions.deadline(),
            Self::Share(states) => states.deadline(),
        }
    }
}

impl Context<'_> {
    fn of_groups<R>(self, run: impl FnOnce(&coordinator::groups::World<'_>) -> R) -> R {
        self.view.with_groups_world(self.now, run)
    }

    fn of_share_state<R>(self, run: impl FnOnce(&share_state::World<'_>) -> R) -> R {
        self.view.with_share_world(self.now, run)
    }

    fn of_transactions<R>(self, run: impl FnOnce(&coordinator::transactions::World<'_>) -> R) -> R {
        self.view.with_transactions_world(self.now, run)
    }
}
