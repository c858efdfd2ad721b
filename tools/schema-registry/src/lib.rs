//! A read-only client of a schema registry with Confluent's REST API. It blocks, so it must not run on a
//! shard.
//!
//! Schemas load on threads of their own. A caller thus keeps its timeout even while a host name does not
//! resolve, and a slow response still reaches the cache.
//!
//! Invariants:
//! - only the configured URLs are contacted, whatever a record, a schema or a response names;
//! - no message has a credential or the body of an error response;
//! - at most `LOADS_MAX` loads are in flight, and one for each id.

mod cache;
pub mod config;
mod fetch;
#[cfg(test)]
mod tests;

use cache::{Cache, Loaded};
use config::Endpoint;
use decode::{Schema, SchemaError, SchemaId, Schemas};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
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
    in_flight: BTreeSet<SchemaId>,
}

/// Lookups that share one timeout.
struct Lookups {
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
    pub fn lookups(&self, timeout: Duration) -> Box<dyn Schemas> {
        Box::new(Lookups { registry: self.clone(), time_left: timeout })
    }

    pub fn schema(&self, id: impl Into<SchemaId>, timeout: Duration) -> Result<Arc<Schema>, SchemaError> {
        let (id, mut state, deadline) = (id.into(), self.state(), Instant::now() + timeout);
        loop {
            let now = Instant::now();
            if now < deadline && state.cache.needs_load(id, now) {
                self.maybe_load(&mut state, id);
            }
            if let Some(result) = state.cache.get(id, now) {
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

    fn maybe_load(&self, state: &mut State, id: SchemaId) {
        if state.in_flight.len() == LOADS_MAX || !state.in_flight.insert(id) {
            return;
        }
        let registry = self.clone();
        let load = move || {
            let loaded = fetch::load(&registry.0.endpoint, id);
            registry.on_loaded(&mut registry.state(), id, loaded);
        };
        if let Err(error) = std::thread::Builder::new().name("schema-registry".into()).spawn(load) {
            let message = format!("The schema registry's client cannot start a thread: {error}.");
            self.on_loaded(state, id, Err(SchemaError::Unavailable(message)));
        }
    }

    fn on_loaded(&self, state: &mut State, id: SchemaId, loaded: Loaded) {
        state.in_flight.remove(&id);
        state.cache.insert(id, loaded, Instant::now());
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
    fn get(&mut self, id: i32) -> Result<Arc<Schema>, SchemaError> {
        self.look_up(id.into())
    }

    fn get_by_guid(&mut self, guid: [u8; 16]) -> Result<Arc<Schema>, SchemaError> {
        self.look_up(SchemaId::Guid(guid))
    }
}

impl Lookups {
    fn look_up(&mut self, id: SchemaId) -> Result<Arc<Schema>, SchemaError> {
        let began = Instant::now();
        let result = self.registry.schema(id, self.time_left);
        self.time_left = self.time_left.saturating_sub(began.elapsed());
        result
    }
}
