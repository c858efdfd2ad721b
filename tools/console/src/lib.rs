//! The web console, which the admin listener serves under `/console/`.
//!
//! It reads and changes the cluster through the Kafka protocol as the signed-in user, so that ACLs hold and
//! the whole cluster is visible. It has no socket, thread or timer of its own: the caller passes each request
//! to [`Console::route`], runs what blocks on a thread that may wait, and supplies the node's own figures as
//! a [`Node`].
//!
//! Three rules hold on every page:
//! - It shows nothing that the user may not see, and serves no record unless someone has signed in or has
//!   turned that on. What one user's request leaves behind is filtered for the next.
//! - It changes only what was meant. `kafka/changes/mod.rs` parses the names and lists of all changes, and a
//!   dialog shows what its change will replace.
//! - It does not state what it does not know. Unknown, hidden, partial and in doubt are values of their own
//!   in `api/`, and never become 0, none, 100 % or failed.
//!
//! Invariants:
//! - the console never authenticates with the node's own credentials or certificate;
//! - every request passes `guard.rs` first, and every response has the headers of `response.rs`.

#![forbid(unsafe_code)]

pub mod access;
pub mod api;
mod assets;
pub mod call;
mod change_log;
pub mod config;
mod guard;
pub mod kafka;
mod login;
pub mod permissions;
mod response;
mod server;
mod sessions;
mod slow_problems;

pub use guard::Peer;
pub use response::{Response, failure, json};
pub use server::{Console, Job, Node, NodeProblems, Route};
pub use slow_problems::merge_slow_problems;
