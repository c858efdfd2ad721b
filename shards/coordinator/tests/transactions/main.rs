//! Transactional ids as their host sees them: scripts of requests, writes, markers and time, and all that comes out.

mod ends;
mod events;
mod life;
mod overview;
mod producers;
mod records;
mod script;
#[path = "../groups/short.rs"]
mod short;
mod taken_back;
mod time;
