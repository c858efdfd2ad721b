//! Replication tests: a leader with scripted followers, and two brokers whose requests the test relays.

mod accidents;
mod catch_up;
mod compacted_repair;
mod consumers;
mod events;
mod follower;
mod hard_repairs;
mod heavy;
mod isr_steps;
mod leader;
mod leaders_hole;
mod pipelining;
mod removed_start;
mod repair;
mod resigning;
mod script;
mod slow;
mod tail;
mod timing;
mod truncation;
mod wide;
mod windows;
