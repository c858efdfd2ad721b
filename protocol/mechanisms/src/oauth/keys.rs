//! A listener's signing keys. The authentication that finds them stale, or lacking its token's `kid`, fetches them again.
//!
//! Invariants:
//! - one fetch runs at a time, and the next starts `pause` after its end at the earliest, whatever clients send;
//! - a failed fetch keeps the old keys, until `expiry`;
//! - other authentications wait for a fetch only if the previous one succeeded, so a dead provider holds one thread.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::endpoint::{Endpoint, Request, Retries};
use super::jwks::KeySet;
use super::jwt::Jwt;
use super::strimzi::Authorization;
use crate::{Warn, lock};

/// The least time after a failed fetch, which is logged.
const FAILURE_PAUSE: Duration = Duration::from_secs(1);

pub struct Keys {
    source: Source,
    warn: Warn,
    state: Mutex<State>,
    fetching: Mutex<()>,
}

pub struct Source {
    pub endpoint: Endpoint,
    pub authorization: Option<Authorization>,
    pub accepts_use: fn(Option<&str>) -> bool,
    pub refresh: Duration,
    pub expiry: Duration,
    pub pause: Duration,
    /// Of the first fetch.
    pub retries: Retries,
    /// Whether the node starts only if the first fetch succeeds.
    pub fails_fast: bool,
}

#[derive(Clone, Default)]
struct State {
    set: Arc<KeySet>,
    fetched_at: Option<Instant>,
    /// Set if the last fetch failed.
    failed_at: Option<Instant>,
}

impl Keys {
    /// Reads a file at once.
    pub fn new(source: Source, warn: Warn) -> Result<Self, String> {
        let keys = Self { source, warn, state: Mutex::default(), fetching: Mutex::default() };
        if keys.source.endpoint.is_file() {
            keys.start()?;
        }
        Ok(keys)
    }

    pub fn start(&self) -> Result<(), String> {
        let usable = self.fetch(self.source.retries).and_then(|()| match lock(&self.state).set.is_empty() {
            true => Err("the JWKS has no usable signing key".to_owned()),
            false => Ok(()),
        });
        match usable {
            Err(cause) if !self.source.fails_fast => (self.warn)(FAILED, &cause),
            usable => usable?,
        }
        Ok(())
    }

    pub fn verify(&self, token: &Jwt<'_>) -> Result<(), &'static str> {
        let mut state = self.state();
        if self.is_due(&state, token) {
            let turn = if state.failed_at.is_none() {
                Some(lock(&self.fetching))
            } else {
                self.fetching.try_lock().ok()
            };
            if turn.is_some()
                && self.is_due(&self.state(), token)
                && let Err(cause) = self.fetch(Retries::default())
            {
                (self.warn)(FAILED, &cause);
            }
            state = self.state();
        }
        if state.fetched_at.is_none_or(|at| at.elapsed() >= self.source.expiry) {
            return Err("the JWKS could not be fetched");
        }
        state.set.verify(token)
    }

    fn state(&self) -> State {
        lock(&self.state).clone()
    }

    fn is_due(&self, state: &State, token: &Jwt<'_>) -> bool {
        let Source { refresh, pause, .. } = self.source;
        let age = state.fetched_at.map_or(Duration::MAX, |at| at.elapsed());
        let is_rested = state.failed_at.is_none_or(|at| at.elapsed() >= pause.max(FAILURE_PAUSE));
        is_rested && (age >= refresh || (age >= pause && !state.set.has_key_for(token)))
    }

    fn fetch(&self, retries: Retries) -> Result<(), String> {
        let authorization = self.source.authorization.as_ref().map_or(Ok(None), Authorization::header);
        let set = authorization.and_then(|authorization| {
            let bytes = self.source.endpoint.fetch(&Request { authorization, form: Vec::new(), retries })?;
            KeySet::parse(&bytes, self.source.accepts_use).map_err(|cause| format!("the JWKS: {cause}"))
        });
        let (mut state, now) = (lock(&self.state), Some(Instant::now()));
        let set = set.inspect_err(|_| state.failed_at = now)?;
        *state = State { set: Arc::new(set), fetched_at: now, failed_at: None };
        Ok(())
    }
}

const FAILED: &str = "failed to fetch the JWKS; retrying with a later authentication";
