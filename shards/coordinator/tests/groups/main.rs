//! Tests the group coordinator's outputs for scripts of requests, writes and elapsed time.

mod classic;
mod clients;
mod consumer;
mod log;
mod mixed;
mod offsets;
mod other_topics;
mod owners;
mod records;
mod recreated_topics;
mod rejoins;
mod replay;
mod rollback;
mod script;
mod share;
mod short;
mod static_members;
mod streams;
mod transactional;
mod upgrades;
mod waiting;
