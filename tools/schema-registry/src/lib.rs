//! A read-only client of a schema registry with Confluent's REST API. It blocks, so it must not run on a
//! shard.
//!
//! Schemas load on threads of their own. A caller thus keeps its timeout even while a host name does not
//! resolve, and a slow response still reaches the cache.
//!
//! Invariants:
//! - only the configured URLs are contacted, whatever a record, a schema or a response names;
//! - no message has a credential or the body of an error response;
//! - at most `LOADS_MAX` loads are in flight, and one for each id and subject; and as many requests for a
//!   latest version.

#![forbid(unsafe_code)]

mod cache;
pub mod config;
mod fetch;
#[cfg(test)]
mod tests;

use cache::{Cache, Key, Loaded};
use config::Endpoint;
use decode::{Schema, SchemaError, SchemaId, Schemas};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};

const LOADS_MAX: usize = 2;

/// Clones share one cache.
#[derive(Clone)]
pub struct SchemaRegistry(Arc<Shared>);

struct Shared {
    endpoint: Endpoint,
    state: Mutex<State>,
    loaded: Condvar,
}

#[derive(Default)]
struct State {
    cache: Cache,
    in_flight: BTreeSet<Key>,
    latest_in_flight: usize,
}

/// Lookups that share one timeout.
pub struct Lookups {
    registry: SchemaRegistry,
    time_left: Duration,
}

impl SchemaRegistry {
    /// Reads the keys of [`config`], each with `prefix`, and loads the TLS stores. It does not connect.
    /// `None` if no URL is set.
    pub fn configure<'a>(
        prefix: &str,
        get: &dyn Fn(&str) -> Option<&'a str>,
    ) -> Result<Option<Self>, String> {
        let shared = |endpoint| Shared { endpoint, state: Mutex::default(), loaded: Condvar::new() };
        Ok(Endpoint::read(prefix, get)?.map(|endpoint| Self(Arc::new(shared(endpoint)))))
    }

    /// A source of schemas that waits at most `timeout` over all its lookups. After that it returns only
    /// cached schemas.
    #[must_use]
    pub fn lookups(&self, timeout: Duration) -> Lookups {
        Lookups { registry: self.clone(), time_left: timeout }
    }

    /// An id is unique only within a context of the registry, which `subject` selects.
    pub fn schema(&self, id: SchemaId, subject: &str, timeout: Duration) -> Result<Arc<Schema>, SchemaError> {
        let key = Key::new(id, subject);
        let mut state = self.state();
        let deadline = Instant::now() + timeout;
        loop {
            let now = Instant::now();
            if now < deadline && state.cache.needs_load(&key, now) {
                self.maybe_load(&mut state, &key);
            }
            if let Some(result) = state.cache.get(&key, now) {
                return result;
            }
            if now >= deadline {
                return Err(SchemaError::Unavailable(format!(
                    "The schema registry did not return schema {id} in time."
                )));
            }
            state =
                self.0.loaded.wait_timeout(state, deadline - now).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// It is not cached, because a record must be encoded with a schema that was registered a moment ago.
    fn latest(&self, subject: &str, timeout: Duration) -> Result<Option<i32>, SchemaError> {
        let late = || SchemaError::Unavailable("The schema registry did not respond in time.".into());
        let deadline = Instant::now() + timeout;
        let (sender, response) = mpsc::channel();
        let is_full = |state: &mut State| state.latest_in_flight == LOADS_MAX;
        let waited = self.0.loaded.wait_timeout_while(self.state(), timeout, is_full);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner).0;
        let timeout = deadline.saturating_duration_since(Instant::now());
        if timeout.is_zero() || is_full(&mut state) {
            return Err(late());
        }
        let registry = self.clone();
        let subject = subject.to_owned();
        spawn(move || {
            let result = fetch::latest(&registry.0.endpoint, &subject);
            registry.state().latest_in_flight -= 1;
            registry.0.loaded.notify_all();
            let _ = sender.send(result);
        })?;
        state.latest_in_flight += 1;
        drop(state);
        response.recv_timeout(timeout).map_err(|_| late())?
    }

    fn maybe_load(&self, state: &mut State, key: &Key) {
        if state.in_flight.len() == LOADS_MAX || !state.in_flight.insert(key.clone()) {
            return;
        }
        let registry = self.clone();
        let own = key.clone();
        let load = move || {
            let loaded = fetch::load(&registry.0.endpoint, &own);
            registry.on_loaded(&mut registry.state(), own, loaded);
        };
        if let Err(error) = spawn(load) {
            self.on_loaded(state, key.clone(), Err(error));
        }
    }

    fn on_loaded(&self, state: &mut State, key: Key, loaded: Loaded) {
        state.in_flight.remove(&key);
        state.cache.insert(key, loaded, Instant::now());
        self.0.loaded.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for SchemaRegistry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SchemaRegistry").finish_non_exhaustive()
    }
}

impl Schemas for Lookups {
    fn get(&mut self, id: SchemaId, subject: &str) -> Result<Arc<Schema>, SchemaError> {
        self.timed(|registry, timeout| registry.schema(id, subject, timeout))
    }
}

impl Lookups {
    /// The id of the subject's latest version. `None` if there is no such subject.
    pub fn latest(&mut self, subject: &str) -> Result<Option<i32>, SchemaError> {
        self.timed(|registry, timeout| registry.latest(subject, timeout))
    }

    fn timed<T>(&mut self, look_up: impl FnOnce(&SchemaRegistry, Duration) -> T) -> T {
        let began = Instant::now();
        let result = look_up(&self.registry, self.time_left);
        self.time_left = self.time_left.saturating_sub(began.elapsed());
        result
    }
}

fn spawn(request: impl FnOnce() + Send + 'static) -> Result<(), SchemaError> {
    std::thread::Builder::new().name("schema-registry".into()).spawn(request).map(drop).map_err(|error| {
        SchemaError::Unavailable(format!("The schema registry's client cannot start a thread: {error}."))
    })
}
