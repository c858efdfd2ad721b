//! Groups as their host sees them: scripts of requests, writes and time, and all that comes out.

mod classic;
mod clients;
mod consumer;
mod log;
mod mixed;
mod offsets;
mod owners;
mod records;
mod recreated_topics;
mod replay;
mod rollback;
mod script;
mod share;
mod short;
mod static_members;
mod streams;
mod transactional;
mod waiting;
