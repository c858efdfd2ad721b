//! Replication, step by step: a leader whose followers the script plays, and two brokers between which it carries the requests.

mod events;
mod follower;
mod leader;
mod resigning;
mod script;
mod truncation;
