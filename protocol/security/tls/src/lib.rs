//! TLS 1.2 and 1.3 with Kafka's `ssl.*` settings, for nodes and tools.
//!
//! [`Settings`] are read from properties. A [`Context`] loads their stores and starts a [`Session`] for each
//! connection. A session does no I/O but through the reader or writer that it is given.
//!
//! Invariant: an error names the key, the file and the cause, and never a password.

mod context;
mod hostname;
pub mod http;
pub mod issue;
pub mod jvm;
mod path;
pub mod principal;
#[cfg(test)]
mod properties;
pub mod proxy;
mod replacement;
mod session;
mod settings;
mod signature;
mod stores;
#[cfg(test)]
mod verdicts;
mod verifier;

pub use context::Context;
pub use session::{Session, lacks_certificate};
pub use settings::{CRL_LOCATION, ClientAuth, Settings};
pub use stores::private_key;
