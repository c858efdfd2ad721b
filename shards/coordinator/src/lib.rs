//! The group, transaction and share coordinators, as state machines that turn requests into records and
//! responses.
//!
//! [`Groups`] holds one partition of `__consumer_offsets`, [`Transactions`] one of `__transaction_state`, and
//! [`ShareStates`] one of `__share_group_state`. They do no I/O and read no clock. Their host loads them by
//! replay, appends their records, and reports commits and rollbacks.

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
mod size;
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
