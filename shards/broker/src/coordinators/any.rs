//! A coordinator of either kind, as its host meets it: the groups of a partition of `__consumer_offsets`, or the transactional ids of one of
//! `__transaction_state`.

use coordinator::ask::Client;
use coordinator::topics::Topic;
use coordinator::work::Computed;
use coordinator::{Asker, Groups, Output, Record, Request, Transactions, WriteId};
use protocol::{Mono, Now, Rng};

use super::world::View;
use crate::messages::coordinator::{Decode, ReplayEntry};

/// See the module's comment.
pub enum AnyCoordinator {
    Groups(Box<Groups>),
    Transactions(Box<Transactions>),
}

/// What a coordinator looks at while it acts.
#[derive(Clone, Copy)]
pub struct Sight<'a> {
    pub now: Now,
    pub view: &'a View,
}

impl AnyCoordinator {
    /// One that has read nothing yet.
    #[must_use]
    pub fn new(is_of_groups: bool, rng: Rng) -> Self {
        if is_of_groups {
            Self::Groups(Box::new(Groups::new(rng)))
        } else {
            Self::Transactions(Box::new(Transactions::new()))
        }
    }

    /// How the records of its log are read.
    #[must_use]
    pub fn decoder(&self) -> Decode {
        match self {
            Self::Groups(_) => Record::decode,
            Self::Transactions(_) => Record::decode_transaction,
        }
    }

    /// How many groups or transactional ids it has.
    #[must_use]
    pub fn held_count(&self) -> usize {
        match self {
            Self::Groups(groups) => groups.held_count(),
            Self::Transactions(transactions) => transactions.held_count(),
        }
    }

    /// While it is loaded.
    pub fn replay(&mut self, entry: ReplayEntry) {
        match (self, entry) {
            (Self::Groups(groups), ReplayEntry::Record(record)) => groups.replay(record),
            (Self::Groups(groups), ReplayEntry::Transactional(producer, record)) => {
                groups.replay_in_transaction(producer, record);
            }
            (Self::Groups(groups), ReplayEntry::EndTransaction(producer, is_committed)) => {
                groups.end_transaction(producer, is_committed);
            }
            (Self::Transactions(transactions), ReplayEntry::Record(record)) => transactions.replay(record),
            // Nobody writes there in transactions.
            (Self::Transactions(_), ReplayEntry::Transactional(..) | ReplayEntry::EndTransaction(..)) => {}
        }
    }

    pub fn loaded(&mut self, sight: Sight<'_>, out: &mut Vec<Output>) {
        match self {
            Self::Groups(groups) => sight.of_groups(|world| groups.loaded(world, out)),
            Self::Transactions(transactions) => {
                sight.of_transactions(|world| transactions.loaded(world, out));
            }
        }
    }

    pub fn request(
        &mut self,
        sight: Sight<'_>,
        asker: Asker,
        client: &Client,
        request: Request,
        out: &mut Vec<Output>,
    ) {
        match self {
            Self::Groups(groups) => {
                sight.of_groups(|world| groups.request(world, asker, client, request, out));
            }
            Self::Transactions(transactions) => {
                sight.of_transactions(|world| transactions.request(world, asker, client, request, out));
            }
        }
    }

    pub fn committed(&mut self, upto: WriteId) {
        match self {
            Self::Groups(groups) => groups.committed(upto),
            Self::Transactions(transactions) => transactions.committed(upto),
        }
    }

    /// Returns the waiting requests that depend on these writes.
    pub fn taken_back(&mut self, sight: Sight<'_>, from: WriteId, out: &mut Vec<Output>) -> Vec<Asker> {
        match self {
            Self::Groups(groups) => sight.of_groups(|world| groups.taken_back(world, from, out)),
            Self::Transactions(transactions) => {
                sight.of_transactions(|world| transactions.taken_back(world, from, out));
                Vec::new()
            }
        }
    }

    /// What groups have committed of them goes. Of transactions nobody is owed a marker any more; the host sees to that.
    pub fn topics_deleted(&mut self, sight: Sight<'_>, topics: &[Topic], out: &mut Vec<Output>) {
        if let Self::Groups(groups) = self {
            sight.of_groups(|world| groups.topics_deleted(world, topics, out));
        }
    }

    pub fn computed(&mut self, sight: Sight<'_>, computed: Computed, out: &mut Vec<Output>) {
        if let Self::Groups(groups) = self {
            sight.of_groups(|world| groups.computed(world, computed, out));
        }
    }

    /// A partition has got the marker of that number, or is gone.
    pub fn marked(&mut self, sight: Sight<'_>, number: u64, out: &mut Vec<Output>) {
        if let Self::Transactions(transactions) = self {
            sight.of_transactions(|world| transactions.marked(world, number, out));
        }
    }

    /// Carries out a part of what is due. Returns whether more of it may follow in this turn.
    pub fn tick(&mut self, sight: Sight<'_>, out: &mut Vec<Output>) -> bool {
        match self {
            Self::Groups(groups) => sight.of_groups(|world| groups.tick(world, out)),
            Self::Transactions(transactions) => {
                sight.of_transactions(|world| transactions.tick(world, out));
                false
            }
        }
    }

    #[must_use]
    pub fn deadline(&self) -> Mono {
        match self {
            Self::Groups(groups) => groups.deadline(),
            Self::Transactions(transactions) => transactions.deadline(),
        }
    }
}

impl Sight<'_> {
    fn of_groups<R>(self, look: impl FnOnce(&coordinator::groups::World<'_>) -> R) -> R {
        self.view.show_groups(self.now, look)
    }

    fn of_transactions<R>(self, look: impl FnOnce(&coordinator::transactions::World<'_>) -> R) -> R {
        self.view.show_transactions(self.now, look)
    }
}
