//! The interface to mechanisms whose steps block: OAUTHBEARER, GSSAPI, and OAuth over PLAIN. The crate
//! `mechanisms` implements it.
//!
//! A node calls these traits in jobs only. Dropping an exchange does not block.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::Mechanism;
use crate::secret::Secret;

/// The settings of one mechanism of a listener or a client, as text.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Spec {
    pub mechanism: Mechanism,
    /// The config keys that are set, without a listener's prefix.
    pub keys: BTreeMap<String, Secret>,
    /// The options of the JAAS entry.
    pub options: BTreeMap<String, Secret>,
}

#[derive(PartialEq, Eq, Debug)]
pub enum Progress {
    /// Send the token and wait for the next.
    Continue(Vec<u8>),
    /// The session ends at `expires_at_ms`, in milliseconds since 1970, at the latest.
    Authenticated { user: String, expires_at_ms: Option<i64> },
}

#[derive(PartialEq, Eq, Debug)]
pub struct Rejection {
    /// The error message that is sent to the client.
    pub message: String,
    /// The detailed cause, which is only logged.
    pub cause: String,
}

/// The server's side of one exchange.
pub trait Server: Send {
    fn step(&mut self, token: &[u8]) -> Result<Progress, Rejection>;
}

/// The client's side of one exchange.
pub trait Client: Send {
    /// Takes the server's token, or an empty one at first. Returns the token to send, or `None` once
    /// authenticated.
    fn step(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, String>;
}

/// Starts SASL exchanges. Exchanges with equal [`Spec`]s share cached signing keys and tokens.
pub trait Provider: Send + Sync {
    fn server(&self, spec: &Spec) -> Result<Box<dyn Server>, String>;
    /// Ends the background work for a removed listener. It does not block on the network.
    fn stop_server(&self, spec: &Spec);
    fn client(&self, spec: &Spec, host: &str) -> Result<Box<dyn Client>, String>;
}

/// A node's [`Provider`]. The default value has none, so it cannot start an exchange.
#[derive(Clone, Default)]
pub struct Mechanisms(pub Option<Arc<dyn Provider>>);

impl Mechanisms {
    pub fn provider(&self) -> Result<&dyn Provider, String> {
        self.0.as_deref().ok_or_else(|| "the mechanism is not loaded".to_owned())
    }
}

impl PartialEq for Mechanisms {
    fn eq(&self, other: &Self) -> bool {
        let address = |it: &Self| it.0.as_ref().map(|provider| Arc::as_ptr(provider).cast::<()>());
        address(self) == address(other)
    }
}

impl fmt::Debug for Mechanisms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Mechanisms")
    }
}

impl Rejection {
    /// Builds a rejection with Kafka's generic "invalid credentials" message. `cause` is only logged.
    pub fn new(mechanism: Mechanism, cause: impl Into<String>) -> Self {
        let message = format!(
            "Authentication failed during authentication due to invalid credentials with SASL mechanism {mechanism}"
        );
        Self { message, cause: cause.into() }
    }
}
