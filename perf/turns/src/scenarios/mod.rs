//! The scenarios: ordinary work of a large cluster's clients, tools and operators.
//!
//! They run in order on one shard, and each finds what those before it have left. A scenario is a call of
//! `Host::measure`. It asserts that its work was done; `Host::receive` already rejects a response with an
//! error.

mod changes;
mod classic_groups;
mod consumers;
mod descriptions;
mod following;
mod forwarded;
mod logs;
mod modern_groups;
mod offsets;
mod shares;
mod timers;
mod transactions;

use crate::host::Host;

pub fn run(host: &mut Host) {
    descriptions::run(host);
    forwarded::run(host);
    logs::run(host);
    consumers::run(host);
    offsets::run(host);
    classic_groups::run(host);
    modern_groups::run(host);
    transactions::run(host);
    shares::run(host);
    following::run(host);
    changes::run(host);
    timers::run(host);
}
