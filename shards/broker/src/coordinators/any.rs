//! A coordinator of any kind behind one interface for its host, with the outputs and responses of all kinds.

use coordinator::messages::Client;
use coordinator::topics::Topic;
use coordinator::work::Computed;
use coordinator::{
    Groups, Output, Record, RequestId, Response, ShareStates, Transactions, WriteId, share_state,
    transactions,
};
use protocol::{ErrorCode, Mono, Now, Offset, Rng};

use super::kind::CoordinatorKind;
use super::world::View;
use super::{group_errors, transaction_errors};
use crate::messages::coordinator::{AnyRecord, AnyRequest, Decode, ReplayEntry};
use crate::messages::partition::ShardResponse;
use crate::node::Node;

const MISROUTED: &str = "a request goes to a partition of its own kind's topic";

pub enum AnyCoordinator {
    Groups(Box<Groups>),
    Transactions(Box<Transactions>),
    Share(Box<ShareStates>),
}

/// A coordinator fills only the list of its own kind.
#[derive(Default)]
pub struct Outputs {
    pub groups: Vec<Output>,
    pub transactions: Vec<transactions::Output>,
    pub share_state: Vec<share_state::Output>,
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

    /// The log is replayed up to `end`.
    pub fn loaded(&mut self, context: Context<'_>, end: Offset, out: &mut Outputs) {
        match self {
            Self::Groups(groups) => context.of_groups(|world| groups.loaded(world, &mut out.groups)),
            Self::Transactions(transactions) => {
                context.of_transactions(|world| transactions.loaded(world, &mut out.transactions));
            }
            Self::Share(states) => context.of_share_state(|world| states.loaded(world, end)),
        }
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

    pub fn committed(&mut self, upto: WriteId, high_watermark: Offset) {
        match self {
            Self::Groups(groups) => groups.committed(upto),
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

    /// Removes the offsets and share state of these topics. The host drops their pending markers.
    pub fn on_topics_deleted(&mut self, context: Context<'_>, topics: &[Topic], out: &mut Outputs) {
        match self {
            Self::Groups(groups) => {
                context.of_groups(|world| groups.on_topics_deleted(world, topics, &mut out.groups))
            }
            Self::Transactions(_) => {}
            Self::Share(states) => states.on_topics_deleted(),
        }
    }

    pub fn computed(&mut self, context: Context<'_>, computed: Computed, out: &mut Outputs) {
        match self {
            Self::Groups(groups) => {
                context.of_groups(|world| groups.computed(world, computed, &mut out.groups))
            }
            Self::Transactions(_) | Self::Share(_) => {}
        }
    }

    /// The response to the [`Output::ShareState`] of that number.
    pub fn on_share_state(
        &mut self,
        context: Context<'_>,
        number: u64,
        response: share_state::Response,
        out: &mut Outputs,
    ) {
        match self {
            Self::Groups(groups) => {
                context.of_groups(|world| groups.on_share_state(world, number, response, &mut out.groups));
            }
            Self::Transactions(_) | Self::Share(_) => {}
        }
    }

    /// Called when a marker is committed in its partition, or the partition no longer exists.
    pub fn on_marker_written(&mut self, context: Context<'_>, number: u64, out: &mut Outputs) {
        match self {
            Self::Transactions(transactions) => context.of_transactions(|world| {
                transactions.on_marker_written(world, number, &mut out.transactions)
            }),
            Self::Groups(_) | Self::Share(_) => {}
        }
    }

    /// Runs one step of the work that is due.
    pub fn tick(&mut self, context: Context<'_>, out: &mut Outputs) {
        match self {
            Self::Groups(groups) => context.of_groups(|world| groups.tick(world, &mut out.groups)),
            Self::Transactions(transactions) => {
                context.of_transactions(|world| transactions.tick(world, &mut out.transactions));
            }
            Self::Share(states) => context.of_share_state(|world| states.tick(world, &mut out.share_state)),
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
