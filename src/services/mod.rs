//! Hosts a broker's services: blocking work, most of it as Kafka clients, each on a background thread.
//!
//! A service works in rounds. The host runs them from the moment the broker is ready until shutdown begins.
//!
//! Invariants:
//! - neither a shard nor the shutdown waits for a service, so a round may be cut off at any point;
//! - a failure never ends the node: `retry` decides when the service runs again, and what is logged;
//! - a node without the broker role runs no service.

pub mod balancer;
pub mod cruise_control;
mod retry;
mod singleton;
pub mod strays;

use crate::log;
use crate::view::Facts;
use kafka_client::failure::Exception;
use kafka_client::warning::{self, Subject};
use metadata::config::static_config::StaticConfig;
use retry::Retry;
use shards::Observer;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

pub trait Service: Send {
    /// The value of `service` in log messages and metrics.
    fn name(&self) -> &'static str;

    /// False for a service that no setting has asked for. Its start is not logged.
    fn is_enabled_at_start(&self) -> bool {
        true
    }

    /// Does one round of work, and returns the delay until the next. A round that fails drops its clients, so
    /// that the next one starts with new connections and credentials. A valid token may be kept.
    fn run_round(&mut self, context: &Context) -> Result<Duration, Failure>;
}

#[derive(Debug)]
pub enum Failure {
    /// Retried. It is expected for a short time, as while the other brokers start.
    Unavailable(String),
    /// Retried, though it lasts until an operator changes credentials or ACLs.
    Denied(String),
    /// Disables the service until the node restarts.
    Unusable(String),
}

/// A service's access to its node.
pub struct Context {
    pub observer: Observer,
    pub facts: Arc<Facts>,
    /// Disconnects when the host is dropped.
    stop: Receiver<Infallible>,
}

/// Dropping the host stops its services, without waiting for them.
pub struct Host {
    observer: Observer,
    facts: Arc<Facts>,
    pending: Vec<Box<dyn Service>>,
    running: Vec<Sender<Infallible>>,
}

static HEALTH: Mutex<BTreeMap<&str, bool>> = Mutex::new(BTreeMap::new());

/// The services that the settings enable. Call it before the shards are pinned to their CPUs.
pub fn enabled(config: &StaticConfig, cpus: Option<&[usize]>) -> Vec<Box<dyn Service>> {
    let mut services: Vec<Box<dyn Service>> = Vec::new();
    if cruise_control::is_enabled(config) {
        services.push(Box::new(cruise_control::Reporter::new(config, cpus)));
    }
    if config.node.is_broker {
        services.push(Box::new(balancer::Balancer::new(config)));
        services.push(Box::new(strays::Counter::new(config)));
    }
    services
}

/// For each service that has started, whether its last round succeeded.
pub fn health() -> BTreeMap<&'static str, bool> {
    HEALTH.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

impl Host {
    pub fn new(services: Vec<Box<dyn Service>>, observer: Observer, facts: Facts) -> Self {
        Self { observer, facts: Arc::new(facts), pending: services, running: Vec::new() }
    }

    pub fn start(&mut self) {
        warning::redirect(|subject, text| match subject {
            Subject::Input => log::info("a built-in client ignores part of its input", &[("why", &text)]),
            Subject::Cluster => log::debug("a request of a built-in client failed", &[("why", &text)]),
        });
        for service in self.pending.drain(..) {
            let name = service.name();
            let (sender, stop) = channel();
            let context = Context { observer: self.observer.clone(), facts: Arc::clone(&self.facts), stop };
            set_health(name, false);
            match std::thread::Builder::new().name(name.into()).spawn(move || run(service, &context)) {
                Ok(_) => self.running.push(sender),
                Err(error) => log::error("service is disabled", &[("service", &name), ("why", &error)]),
            }
        }
    }
}

impl Context {
    /// Returns false, without further delay, once shutdown has begun.
    pub fn sleep(&self, delay: Duration) -> bool {
        self.stop.recv_timeout(delay) == Err(RecvTimeoutError::Timeout)
    }
}

impl From<Exception> for Failure {
    fn from(exception: Exception) -> Self {
        let cause = root_cause(&exception);
        let trace = exception.trace();
        if ["AuthenticationException", "AuthorizationException"].iter().any(|class| trace.contains(class)) {
            Self::Denied(cause)
        } else {
            Self::Unavailable(cause)
        }
    }
}

fn root_cause(exception: &Exception) -> String {
    exception.cause.as_deref().map_or_else(|| exception.message().to_owned(), root_cause)
}

fn run(mut service: Box<dyn Service>, context: &Context) {
    shards::run_in_background();
    let name = service.name();
    if service.is_enabled_at_start() {
        log::info("starting service", &[("service", &name)]);
    }
    let mut delay = Duration::ZERO;
    let mut retry = None;
    while context.sleep(delay) {
        let result = service.run_round(context);
        // A round that the shutdown has interrupted is not a failure.
        if !context.sleep(Duration::ZERO) {
            return;
        }
        set_health(name, result.is_ok());
        delay = match result {
            Ok(delay) => {
                if retry.take().is_some() {
                    log::info("service has recovered", &[("service", &name)]);
                }
                delay
            }
            Err(Failure::Unavailable(why)) => back_off(&mut retry, name, &why, retry::GRACE),
            Err(Failure::Denied(why)) => back_off(&mut retry, name, &why, Duration::ZERO),
            Err(Failure::Unusable(why)) => {
                return log::error("service is disabled", &[("service", &name), ("why", &why)]);
            }
        };
    }
}

fn back_off(retry: &mut Option<Retry>, name: &str, why: &str, grace: Duration) -> Duration {
    let now = Instant::now();
    let below_warning = if retry.is_none() { log::info } else { log::debug };
    let retry = retry.get_or_insert_with(|| Retry::new(now));
    let log = if retry.take_warning(now, grace) { log::warn } else { below_warning };
    log("service failed; retrying", &[("service", &name), ("why", &why)]);
    retry.next_backoff()
}

fn set_health(name: &'static str, is_up: bool) {
    HEALTH.lock().unwrap_or_else(PoisonError::into_inner).insert(name, is_up);
}
