//! The access token that all logins of one client share. A dedicated thread fetches the next token
//! in time for it to arrive after `sasl.login.refresh.window.factor` of the current one's lifetime.
//!
//! Invariants:
//! - a login never waits for a fetch while there is a valid token;
//! - a failed fetch keeps the old token, and is retried until that token expires;
//! - without a valid token, only a login triggers a fetch. So a token of unknown lifetime is not reused.

use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use super::jwt::{self, Jwt};
use crate::{Warn, lock};

/// After a failed fetch, logins without a valid token get its error for this long instead of fetching again.
const FAILURE_PAUSE_MS: i64 = 1_000;
/// The bounds of the time between two fetches that no login waits for.
const PAUSE_MS_MIN: i64 = 250;
const BACKOFF_MS_MAX: i64 = 10_000;
/// With a factor of 1, the next token would arrive only as the current one expires.
const FACTOR_MAX: f64 = 0.95;

/// A token, and its `expires_in`.
pub type Fetched = Result<(String, Option<i64>), String>;

/// Dropping this handle stops the refresh thread.
pub struct Tokens(Arc<Shared>);

pub struct Source {
    pub fetch: Box<dyn Fn() -> Fetched + Send + Sync>,
    pub now_ms: Box<dyn Fn() -> i64 + Send + Sync>,
    pub refresh_factor: f64,
    pub lifetime_ms_max: i64,
    pub warn: Warn,
}

struct Shared {
    source: Source,
    /// Never held during a fetch.
    state: Mutex<State>,
    changed: Condvar,
}

struct State {
    /// The last token, or why there is no valid one.
    token: Result<String, String>,
    /// Until then, logins get `token` without a fetch.
    expires_at_ms: i64,
    /// In the past while a fetch is in flight.
    fetch_at_ms: Option<i64>,
    /// The fetches that have ended.
    fetches_count: u64,
    backoff_ms: i64,
    /// The thread runs for as long as this is set.
    has_thread: bool,
}

impl Tokens {
    pub fn new(source: Source) -> Self {
        Self(Arc::new(Shared { source, state: Mutex::new(State::new()), changed: Condvar::new() }))
    }

    /// Starts to fetch the first token, and does not wait for it.
    pub fn start(&self) -> Result<(), String> {
        let mut state = lock(&self.0.state);
        if state.has_thread { Ok(()) } else { self.request_fetch(&mut state) }
    }

    pub fn get(&self) -> Result<String, String> {
        let Shared { source, state, changed } = &*self.0;
        let mut state = lock(state);
        let now_ms = (source.now_ms)();
        if now_ms >= state.expires_at_ms {
            self.request_fetch(&mut state)?;
            let count = state.fetches_count;
            let waited = changed.wait_while(state, |state| state.fetches_count == count);
            state = waited.unwrap_or_else(PoisonError::into_inner);
        } else if state.fetch_at_ms.is_some_and(|at| at <= now_ms) {
            // The thread's timer does not follow a step of the wall clock.
            changed.notify_all();
        }
        state.token.clone()
    }

    fn request_fetch(&self, state: &mut State) -> Result<(), String> {
        if !state.has_thread {
            let shared = Arc::clone(&self.0);
            let spawned =
                std::thread::Builder::new().name("oauth-refresh".into()).spawn(move || shared.run());
            spawned.map_err(|error| format!("failed to start a thread to fetch the token: {error}"))?;
            state.has_thread = true;
        }
        state.fetch_at_ms = Some(i64::MIN);
        self.0.changed.notify_all();
        Ok(())
    }
}

impl Drop for Tokens {
    fn drop(&mut self) {
        lock(&self.0.state).has_thread = false;
        self.0.changed.notify_all();
    }
}

impl Shared {
    fn run(&self) {
        let Self { source, changed, .. } = self;
        let mut state = lock(&self.state);
        while state.has_thread {
            let now_ms = (source.now_ms)();
            match state.fetch_at_ms {
                None => state = changed.wait(state).unwrap_or_else(PoisonError::into_inner),
                Some(at) if now_ms < at => {
                    let time = Duration::from_millis(at.abs_diff(now_ms));
                    state = changed.wait_timeout(state, time).unwrap_or_else(PoisonError::into_inner).0;
                }
                Some(_) => {
                    drop(state);
                    self.fetch(now_ms);
                    state = lock(&self.state);
                }
            }
        }
    }

    fn fetch(&self, began_at_ms: i64) {
        let source = &self.source;
        let fetched = (source.fetch)();
        let mut state = lock(&self.state);
        let now_ms = (source.now_ms)();
        let survived_failure = match fetched {
            Ok((token, expires_in_s)) => {
                let lifetime_ms = lifetime_ms(&token, expires_in_s, now_ms).min(source.lifetime_ms_max);
                let pause_ms = pause_ms(lifetime_ms, source.refresh_factor, now_ms - began_at_ms);
                state.on_token(now_ms, token, lifetime_ms, pause_ms);
                None
            }
            Err(cause) => state.on_failure(now_ms, cause),
        };
        state.fetches_count += 1;
        drop(state);
        self.changed.notify_all();
        if let Some(cause) = survived_failure {
            (source.warn)("failed to refresh the access token; using the previous one", &cause);
        }
    }
}

impl State {
    fn new() -> Self {
        Self {
            token: Err(String::new()),
            expires_at_ms: i64::MIN,
            fetch_at_ms: None,
            fetches_count: 0,
            backoff_ms: FAILURE_PAUSE_MS,
            has_thread: false,
        }
    }

    fn on_token(&mut self, now_ms: i64, token: String, lifetime_ms: i64, pause_ms: i64) {
        self.token = Ok(token);
        self.expires_at_ms = now_ms.saturating_add(lifetime_ms);
        self.fetch_at_ms = (lifetime_ms > 0).then(|| now_ms.saturating_add(pause_ms));
        self.backoff_ms = FAILURE_PAUSE_MS;
    }

    /// Returns the cause if the previous token stays in use.
    fn on_failure(&mut self, now_ms: i64, cause: String) -> Option<String> {
        if self.token.is_err() || now_ms >= self.expires_at_ms {
            self.token = Err(cause);
            self.expires_at_ms = now_ms + FAILURE_PAUSE_MS;
            self.fetch_at_ms = None;
            return None;
        }
        let pause_ms = self.backoff_ms.min((self.expires_at_ms - now_ms) / 2).max(PAUSE_MS_MIN);
        self.fetch_at_ms = Some(now_ms + pause_ms);
        self.backoff_ms = BACKOFF_MS_MAX.min(self.backoff_ms * 2);
        Some(cause)
    }
}

/// Returns 0 if the lifetime is unknown.
fn lifetime_ms(token: &str, expires_in_s: Option<i64>, now_ms: i64) -> i64 {
    let claimed = Jwt::parse(token).ok().and_then(|it| jwt::time_ms(&it.claims, "exp").ok()?);
    let lifetime_ms = claimed.map(|at| at.saturating_sub(now_ms));
    lifetime_ms.or(expires_in_s.map(|s| s.saturating_mul(1000))).unwrap_or(0).max(0)
}

/// The time until the next fetch, which is assumed to take as long as the last one.
fn pause_ms(lifetime_ms: i64, factor: f64, took_ms: i64) -> i64 {
    let arrival_ms = (lifetime_ms as f64 * factor.min(FACTOR_MAX)) as i64;
    (arrival_ms - took_ms.max(0)).max(lifetime_ms / 4).max(PAUSE_MS_MIN)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
    use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};

    use super::*;

    const TIMEOUT: Duration = Duration::from_mins(1);

    /// A provider that responds only when the test lets it, and a clock that the test sets.
    struct Rig {
        tokens: Tokens,
        clock_ms: Arc<AtomicI64>,
        requests: Receiver<()>,
        responses: Sender<Fetched>,
    }

    impl Rig {
        fn new() -> Self {
            let (request, requests) = channel();
            let (responses, response) = channel();
            let response = Mutex::new(response);
            let clock_ms = Arc::new(AtomicI64::new(0));
            let clock = Arc::clone(&clock_ms);
            let tokens = Tokens::new(Source {
                fetch: Box::new(move || {
                    let _ = request.send(());
                    lock(&response).recv_timeout(TIMEOUT).unwrap_or_else(|_| Err("no response".into()))
                }),
                now_ms: Box::new(move || clock.load(SeqCst)),
                refresh_factor: 0.8,
                lifetime_ms_max: i64::MAX,
                warn: |_, _| (),
            });
            Self { tokens, clock_ms, requests, responses }
        }

        fn respond(&self, token: &str, expires_in_s: Option<i64>) {
            self.responses.send(Ok((token.to_owned(), expires_in_s))).unwrap();
        }

        fn at(&self, seconds: i64) -> String {
            self.clock_ms.store(seconds * 1000, SeqCst);
            self.tokens.get().unwrap_or_else(|cause| cause)
        }

        fn wait_for_fetches(&self, count: u64) {
            let Shared { state, changed, .. } = &*self.tokens.0;
            let waited = changed.wait_timeout_while(lock(state), TIMEOUT, |it| it.fetches_count < count);
            assert_eq!(waited.unwrap().0.fetches_count, count);
        }
    }

    #[test]
    fn a_valid_token_serves_while_its_refresh_hangs() {
        let rig = Rig::new();
        rig.respond("first", Some(100));
        assert_eq!([rig.at(0), rig.at(79)], ["first"; 2]);
        assert_eq!(rig.requests.try_iter().count(), 1);
        assert_eq!(rig.at(80), "first");
        rig.requests.recv_timeout(TIMEOUT).unwrap();
        assert_eq!(rig.at(99), "first");
        rig.respond("second", Some(100));
        assert_eq!(rig.at(100), "second");
        assert_eq!(rig.requests.try_iter().count(), 0);
    }

    #[test]
    fn a_token_is_refreshed_without_a_login_until_its_client_is_dropped() {
        let rig = Rig::new();
        rig.respond("first", Some(1));
        rig.respond("second", Some(100));
        rig.tokens.start().unwrap();
        rig.wait_for_fetches(1);
        rig.clock_ms.store(800, SeqCst);
        rig.wait_for_fetches(2);
        assert_eq!((rig.at(2), rig.requests.try_iter().count()), ("second".into(), 2));
        drop(rig.tokens);
        assert_eq!(rig.requests.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
    }

    #[test]
    fn an_access_token_is_reused_until_it_expires_if_its_refresh_fails() {
        let rig = Rig::new();
        rig.respond("first", Some(100));
        (0..2).for_each(|_| rig.responses.send(Err("down".into())).unwrap());
        assert_eq!([rig.at(0), rig.at(80)], ["first"; 2]);
        rig.wait_for_fetches(2);
        assert_eq!([rig.at(80), rig.at(100), rig.at(100)], ["first", "down", "down"]);
        assert_eq!(rig.requests.try_iter().count(), 3);
        rig.respond("second", None);
        rig.respond("third", None);
        assert_eq!([rig.at(101), rig.at(101)], ["second", "third"]);
    }

    #[test]
    fn failed_refreshes_back_off_and_speed_up_before_the_expiry() {
        let mut state = State::new();
        state.on_token(0, "token".into(), 200_000, 160_000);
        let mut times_ms = Vec::new();
        while let Some(at) = state.fetch_at_ms {
            times_ms.push(at);
            state.on_failure(at, "down".into());
        }
        assert_eq!(times_ms[..8], [160_000, 161_000, 163_000, 167_000, 175_000, 185_000, 192_500, 196_250]);
        assert!(times_ms.len() < 16 && state.token.is_err(), "{times_ms:?}");
    }

    #[test]
    fn a_refresh_starts_early_enough_for_a_slow_provider() {
        for (factor, took_ms, expected) in
            [(0.8, 0, 8_000), (0.8, 3_000, 5_000), (0.8, 60_000, 2_500), (1.0, 0, 9_500)]
        {
            assert_eq!(pause_ms(10_000, factor, took_ms), expected);
        }
    }
}
