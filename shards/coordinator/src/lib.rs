//! Groups of consumers with what they have committed, and transactions: requests and replayed records in, records and answers out.
//!
//! [`Groups`](groups::Groups) is all that one partition of `__consumer_offsets` holds, [`Transactions`](transactions::Transactions) all of one
//! of `__transaction_state`. They know no connection, no partition, no core and no clock: their host writes what they want written, says
//! what became of that, and loads them by replay.
//! [`ShareStates`] is the same for a partition of `__share_group_state`.

#![forbid(unsafe_code)]

pub mod checks;
pub mod classic;
pub mod consumer;
pub mod errors;
mod events;
pub mod groups;
pub mod log;
mod maintenance;
pub mod messages;
mod modern;
pub mod offsets;
mod open_offsets;
mod order;
mod overview;
pub mod positions;
pub mod record;
pub mod settings;
pub mod share;
pub mod share_state;
pub mod streams;
pub mod timers;
pub mod topics;
mod transactional;
pub mod transactions;
mod uncommitted;
pub mod work;

pub use groups::Groups;
pub use messages::{Output, Request, RequestId, Response, WriteId};
pub use overview::{GROUPS_SLICE, GroupFilter, Listing};
pub use record::Record;
pub use share_state::ShareStates;
pub use transactions::Transactions;
