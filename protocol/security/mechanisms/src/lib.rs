//! The SASL mechanisms that need files, the network or a system library: OAUTHBEARER, OAuth over PLAIN, and
//! GSSAPI.
//!
//! A [`Registry`] turns a [`Spec`] into exchanges for either end. Every call may block, so none is made on a
//! shard.
//!
//! Invariants:
//! - a setting that could restrict which clients authenticate is either applied or rejected, never ignored;
//! - no error contains a token, a secret, or the value of a claim.

pub mod kerberos;
pub mod oauth;
mod options;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use security::sasl::Mechanism;
use security::sasl::external::{Client, Provider, Server, Spec};

pub use options::Environment;
use options::Options;

/// Logs a warning: the message, and its cause.
pub type Warn = fn(&'static str, &str);

pub struct Registry {
    environment: Environment,
    warn: Warn,
    /// The acceptor of each spec. A list is enough, because specs come from the configuration and are few.
    acceptors: Mutex<Vec<(Spec, Acceptor)>>,
    initiators: Mutex<Vec<(Spec, Initiator)>>,
}

#[derive(Clone)]
enum Acceptor {
    OAuth(Arc<oauth::server::Acceptor>),
    Kerberos(Arc<kerberos::Acceptor>),
}

#[derive(Clone)]
enum Initiator {
    OAuth(Arc<oauth::login::Initiator>),
    Kerberos(Arc<kerberos::Initiator>),
}

impl Registry {
    #[must_use]
    pub fn new(environment: Environment, warn: Warn) -> Self {
        Self { environment, warn, acceptors: Mutex::default(), initiators: Mutex::default() }
    }

    /// Checks a listener's settings and the files that they name, without the network.
    pub fn check_server(&self, spec: &Spec) -> Result<(), String> {
        self.acceptor(spec).map(drop)
    }

    /// The part of [`Self::check_server`] that holds on any host: which claims Kafka's validator expects.
    /// Its URL depends on the Java options, which must allow it.
    pub fn check_server_claims(&self, spec: &Spec) -> Result<(), String> {
        oauth::server::check_claims(Options { spec, environment: &self.environment })
    }

    /// Checks a client's settings and files, without the network.
    pub fn check_client(&self, spec: &Spec) -> Result<(), String> {
        self.initiator(spec).map(drop)
    }

    /// Fetches a listener's signing keys for the first time, or warns that it checks no signatures.
    pub fn start_server(&self, listener: &str, spec: &Spec) -> Result<(), String> {
        match self.acceptor(spec)? {
            Acceptor::OAuth(acceptor) => acceptor.start(listener),
            Acceptor::Kerberos(_) => Ok(()),
        }
    }

    /// Starts to fetch a client's first token, so that its first login need not wait for the provider.
    pub fn start_client(&self, spec: &Spec) -> Result<(), String> {
        match self.initiator(spec)? {
            Initiator::OAuth(initiator) => initiator.start(),
            Initiator::Kerberos(_) => Ok(()),
        }
    }

    fn acceptor(&self, spec: &Spec) -> Result<Acceptor, String> {
        let options = Options { spec, environment: &self.environment };
        cached(&self.acceptors, spec, || {
            Ok(match spec.mechanism {
                Mechanism::Gssapi => Acceptor::Kerberos(kerberos::Acceptor::new(options)?.into()),
                _ => Acceptor::OAuth(oauth::server::Acceptor::new(options, self.warn)?.into()),
            })
        })
    }

    fn initiator(&self, spec: &Spec) -> Result<Initiator, String> {
        let options = Options { spec, environment: &self.environment };
        cached(&self.initiators, spec, || {
            Ok(match spec.mechanism {
                Mechanism::Gssapi => Initiator::Kerberos(kerberos::Initiator::new(options)?.into()),
                _ => Initiator::OAuth(oauth::login::Initiator::new(options, self.warn)?.into()),
            })
        })
    }
}

impl Provider for Registry {
    fn server(&self, spec: &Spec) -> Result<Box<dyn Server>, String> {
        Ok(match self.acceptor(spec)? {
            Acceptor::OAuth(acceptor) => acceptor.exchange(),
            Acceptor::Kerberos(acceptor) => acceptor.exchange(),
        })
    }

    fn stop_server(&self, spec: &Spec) {
        lock(&self.acceptors).retain(|(known, _)| known != spec);
    }

    fn client(&self, spec: &Spec, host: &str) -> Result<Box<dyn Client>, String> {
        match self.initiator(spec)? {
            Initiator::OAuth(initiator) => initiator.exchange(),
            Initiator::Kerberos(initiator) => initiator.exchange(host),
        }
    }
}

fn cached<T: Clone>(
    cache: &Mutex<Vec<(Spec, T)>>,
    spec: &Spec,
    build: impl FnOnce() -> Result<T, String>,
) -> Result<T, String> {
    let mut cache = lock(cache);
    if let Some((_, found)) = cache.iter().find(|(known, _)| known == spec) {
        return Ok(found.clone());
    }
    let built = build()?;
    cache.push((spec.clone(), built.clone()));
    Ok(built)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Milliseconds since 1970.
fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as i64)
}
