//! TLS and SASL settings that change at run time. Only the I/O layer can load stores and resolve config
//! providers.

use std::sync::Arc;

use metadata::config::Props;
use metadata::config::dynamic::Layers;
use metadata::config::listener::Endpoint;

use super::ids::RequestRef;

/// Validates a change of this broker's config before it is forwarded. It reads files, so only a job may call
/// it.
pub trait SecurityValidator: Send + Sync {
    /// The error is the message of the INVALID_REQUEST, and has no secret.
    fn validate(&self, change: &SecurityChange) -> Result<(), String>;

    /// A sentence for each listener whose certificate is not valid now.
    fn invalid_certificates(&self) -> String;
}

pub struct SecurityChange {
    /// The broker's config with the change applied.
    pub proposed: Layers,
    /// The keys that the request sets or deletes, whether or not their values change.
    pub keys: Vec<String>,
    pub validate_only: bool,
}

pub struct SecurityVerdicts {
    pub request: RequestRef,
    /// The rejected resources, by their index in the request.
    pub errors: Vec<(usize, String)>,
}

/// From the I/O layer to every core. The settings are the whole broker config, with config providers
/// resolved.
#[derive(Clone)]
pub enum SecurityUpdate {
    /// The settings of this run. Sent once, and only if the first dynamic config refers to a provider.
    Resolved(Arc<Props>),
    /// Precedes the first connection of a listener that is opened at run time.
    ListenerOpening(Endpoint, Arc<Props>),
}
