//! Carries out the planner's moves through the Admin API, for the commands and the automatic balancer.
//!
//! [`Driver::step`] reads the cluster, sends what is due and returns a [`Status`]. The caller sleeps between
//! steps and passes the time. Every request goes through [`Admin`].
//!
//! Invariants:
//! - A move, a throttle or a cordon is in the cluster's [`Record`] before it is made, and until it is gone.
//!   So a driver may stop after any request, and any other continues its work.
//! - A reassignment, throttle or cordon that is not in the record is never changed.
//! - Only the driver that holds the lease writes, except that any may mark a broker as leaving. A driver with
//!   nothing to do takes no lease.
//! - A broker is unregistered only if it is fenced, no partition names it, and ACLs hide no topic.

mod admin;
mod decommission;
mod deletions;
mod driver;
mod history;
mod lease;
mod min_isr;
mod moves;
mod plan_file;
mod progress;
mod queue;
mod record;
mod replication_factor;
mod saved;
mod snapshot;
mod space;
mod status;
#[cfg(test)]
mod tests;
mod throttle;
mod traffic;

pub use admin::{Admin, Change, Denials, Registration, is_transient};
pub use driver::{Driver, Settings, Task};
pub use min_isr::MinIsrCheck;
pub use record::{Record, RecordedMove};
pub use replication_factor::with_replication_factor;
pub use saved::SavedPlan;
pub use snapshot::{Snapshot, hidden_topics};
pub use status::{Event, MoveStatus, Stall, State, Status};
pub use traffic::INTERVALS_COUNT;

pub(crate) use moves::reorder;
pub(crate) use record::DOT;
pub(crate) use throttle::RATES;
