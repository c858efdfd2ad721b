//! A listener's signing keys. A dedicated thread fetches them from the JWKS endpoint: every `refresh`, and
//! when a token has an unknown `kid`. A JWKS file is instead read during each authentication.
//!
//! Invariants:
//! - an unknown `kid` triggers a fetch no sooner than `pause` after the previous fetch ended;
//! - a failed fetch keeps the old keys, until `expiry`;
//! - a token with a known key never waits for a fetch. A token with an unknown key waits briefly, and not at
//!   all if the provider is slow or failing.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::endpoint::{Endpoint, Request, Retries};
use super::jwks::KeySet;
use super::jwt::Jwt;
use super::strimzi::Authorization;
use crate::{Warn, lock};

/// The least time between periodic fetches, and the first backoff after a failed one.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// How long authentications wait for a JWKS fetch, counted from when the fetch was requested. The wait is
/// short because it blocks threads that all authentications share.
const WAIT_MAX: Duration = Duration::from_millis(500);
/// How long authentications wait for the first JWKS fetch of a listener that was added at run time.
const FIRST_WAIT_MAX: Duration = Duration::from_secs(5);
const FAILED: &str = "failed to fetch the JWKS; retrying";

/// A listener's signing keys. Dropping this handle stops the refresh thread.
pub struct Keys(Arc<Shared>);

struct Shared {
    source: Source,
    warn: Warn,
    /// Never held during a fetch.
    state: Mutex<State>,
    changed: Condvar,
}

pub struct Source {
    pub endpoint: Endpoint,
    pub authorization: Option<Authorization>,
    pub accepts_use: fn(Option<&str>) -> bool,
    pub refresh: Duration,
    pub expiry: Duration,
    pub pause: Duration,
    /// Retries of the first fetch.
    pub retries: Retries,
    /// Whether the node starts only if the first fetch succeeds.
    pub fails_fast: bool,
}

#[derive(Default)]
struct State {
    set: Arc<KeySet>,
    fetched_at: Option<Instant>,
    last: Option<Attempt>,
    /// When the first token with an unknown key arrived since the last JWKS fetch.
    requested_at: Option<Instant>,
    /// The thread runs for as long as this is set.
    has_thread: bool,
}

/// A fetch that has ended.
#[derive(Clone, Copy)]
struct Attempt {
    ended_at: Instant,
    duration: Duration,
    /// The retry backoff, if the fetch failed.
    backoff: Option<Duration>,
}

impl Keys {
    /// If the source is a JWKS file, it is read immediately.
    pub fn new(source: Source, warn: Warn) -> Result<Self, String> {
        let keys = Self(Arc::new(Shared { source, warn, state: Mutex::default(), changed: Condvar::new() }));
        if keys.0.source.endpoint.is_file() {
            keys.start()?;
        }
        Ok(keys)
    }

    pub fn start(&self) -> Result<(), String> {
        let Shared { source, state, warn, .. } = &*self.0;
        let usable = self.0.fetch(source.retries).and_then(|()| match lock(state).set.is_empty() {
            true => Err("the JWKS has no usable signing key".to_owned()),
            false => Ok(()),
        });
        match usable {
            Err(cause) if !source.fails_fast => warn(FAILED, &cause),
            usable => usable?,
        }
        if !source.endpoint.is_file() {
            self.maybe_spawn(&mut lock(state));
        }
        Ok(())
    }

    pub fn verify(&self, token: &Jwt<'_>) -> Result<(), &'static str> {
        let shared = &self.0;
        let source = &self.0.source;
        let mut state = lock(&shared.state);
        let lacks_key = state.is_expired(source) || !state.set.has_key_for(token);
        if lacks_key {
            state.requested_at.get_or_insert_with(Instant::now);
        }
        if source.endpoint.is_file() {
            if state.due_in(source).is_zero() {
                state = shared.refresh(state);
            }
        } else if lacks_key || !state.has_thread {
            self.maybe_spawn(&mut state);
            shared.changed.notify_all();
            let wait = state.wait_max(source);
            let waited = shared.changed.wait_timeout_while(state, wait, |state| state.requested_at.is_some());
            state = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        if state.is_expired(source) {
            return Err("the JWKS could not be fetched");
        }
        let set = Arc::clone(&state.set);
        drop(state);
        set.verify(token)
    }

    fn maybe_spawn(&self, state: &mut State) {
        if !state.has_thread {
            let shared = Arc::clone(&self.0);
            let spawned = std::thread::Builder::new().name("jwks".into()).spawn(move || shared.run());
            state.has_thread = spawned.inspect_err(|error| (self.0.warn)(FAILED, &error.to_string())).is_ok();
        }
    }
}

impl Drop for Keys {
    fn drop(&mut self) {
        lock(&self.0.state).has_thread = false;
        self.0.changed.notify_all();
    }
}

impl Shared {
    fn run(&self) {
        let mut state = lock(&self.state);
        while state.has_thread {
            state = match state.due_in(&self.source) {
                Duration::ZERO => self.refresh(state),
                time => self.changed.wait_timeout(state, time).unwrap_or_else(PoisonError::into_inner).0,
            };
        }
    }

    /// Fetches the JWKS once. The lock is released while the fetch is in flight.
    fn refresh(&self, state: MutexGuard<'_, State>) -> MutexGuard<'_, State> {
        drop(state);
        if let Err(cause) = self.fetch(Retries::default()) {
            (self.warn)(FAILED, &cause);
        }
        lock(&self.state)
    }

    fn fetch(&self, retries: Retries) -> Result<(), String> {
        let began_at = Instant::now();
        let authorization = self.source.authorization.as_ref().map_or(Ok(None), Authorization::header);
        let set = authorization.and_then(|authorization| {
            let bytes = self.source.endpoint.fetch(&Request { authorization, form: Vec::new(), retries })?;
            KeySet::parse(&bytes, self.source.accepts_use).map_err(|cause| format!("the JWKS: {cause}"))
        });
        let mut state = lock(&self.state);
        let ended_at = Instant::now();
        let backoff = state.last.and_then(|it| it.backoff).map_or(INTERVAL_MIN, |it| BACKOFF_MAX.min(it * 2));
        state.last = Some(Attempt {
            ended_at,
            duration: ended_at - began_at,
            backoff: set.is_err().then_some(backoff),
        });
        state.requested_at = None;
        self.changed.notify_all();
        state.set = Arc::new(set?);
        state.fetched_at = Some(ended_at);
        Ok(())
    }
}

impl State {
    fn is_expired(&self, source: &Source) -> bool {
        self.fetched_at.is_none_or(|at| at.elapsed() >= source.expiry)
    }

    /// The time until the next fetch; zero while one is in flight.
    fn due_in(&self, source: &Source) -> Duration {
        let Some(last) = self.last else { return Duration::ZERO };
        let is_file = source.endpoint.is_file();
        let period = if is_file { source.refresh } else { source.refresh.max(INTERVAL_MIN) };
        let interval = match (last.backoff, self.requested_at) {
            (None, None) => period,
            (None, Some(_)) => period.min(source.pause),
            (Some(backoff), None) if !is_file => backoff.min(period).max(source.pause),
            (Some(_), _) => source.pause.max(INTERVAL_MIN),
        };
        interval.saturating_sub(last.ended_at.elapsed())
    }

    /// How much longer an authentication may wait for the requested JWKS fetch.
    fn wait_max(&self, source: &Source) -> Duration {
        let limit = match self.last {
            None => FIRST_WAIT_MAX,
            Some(Attempt { backoff: None, duration, .. })
                if duration < WAIT_MAX && self.due_in(source).is_zero() =>
            {
                WAIT_MAX
            }
            Some(_) => Duration::ZERO,
        };
        self.requested_at.map_or(Duration::ZERO, |at| limit.saturating_sub(at.elapsed()))
    }
}
