//! Keeps the temporary credentials of one issuer, and fetches the next ones before they expire.
//!
//! Invariants:
//! - No request waits for the issuer, or fails with it, while the previous credentials are valid.
//! - At most one fetch is in flight. Only requests start one, so an idle store sends nothing.

use std::error::Error;
use std::fmt::{self, Debug, Display};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use object_store::CredentialProvider;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::http::Http;
use super::issuer::{Grant, Issuer};
use crate::lock;

/// EC2 has the next credentials ready this long before the previous ones expire.
const RENEWAL_MARGIN: Duration = Duration::from_mins(5);
/// The time between fetches that return credentials within that margin.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(1);
const FETCH_TIMEOUT: Duration = Duration::from_secs(12);

pub struct Renewal {
    issuer: Issuer,
    http: Http,
    /// Starts each error message. It names the issuer and its host.
    step: String,
    state: Mutex<State>,
    fetched: Notify,
}

#[derive(Default)]
struct State {
    /// The last credentials, and when they expire.
    grant: Option<(Arc<Grant>, Instant)>,
    /// Why the last fetch has failed, if it has.
    error: Option<String>,
    /// The same, until it is logged.
    unreported_error: Option<String>,
    /// No fetch starts before this time. After a successful fetch, it is not later than the expiry.
    fetch_at: Option<Instant>,
    is_fetching: bool,
}

/// A request was not sent, because there are no credentials.
#[derive(Debug)]
pub struct CredentialsError(String);

struct Provider<T> {
    renewal: Arc<Renewal>,
    convert: fn(&Grant) -> T,
}

impl Renewal {
    pub fn new(issuer: Issuer, store_http: &Http) -> Arc<Self> {
        let (http, name) = issuer.client(store_http);
        let step = format!("fetching credentials from {name} at {}", http.peer(issuer.url()));
        Arc::new(Self { issuer, http, step, state: Mutex::default(), fetched: Notify::new() })
    }

    pub fn provider<T: 'static>(
        self: &Arc<Self>,
        convert: fn(&Grant) -> T,
    ) -> Arc<dyn CredentialProvider<Credential = T>> {
        Arc::new(Provider { renewal: Arc::clone(self), convert })
    }

    /// The step at which requests are stuck, if they wait for the issuer.
    pub fn pending_step(&self) -> Option<&str> {
        let state = lock(&self.state);
        (state.is_fetching && state.valid().is_none()).then_some(&self.step)
    }

    /// Returns once the error of a fetch that has failed no request.
    pub fn take_error(&self) -> Option<String> {
        let mut state = lock(&self.state);
        state.unreported_error.take().filter(|_| state.valid().is_some())
    }

    async fn grant(self: &Arc<Self>) -> Result<Arc<Grant>, CredentialsError> {
        let fetched = {
            let mut state = lock(&self.state);
            if !state.is_fetching && state.fetch_at.is_none_or(|at| at <= Instant::now()) {
                state.is_fetching = true;
                tokio::spawn(Arc::clone(self).fetch());
            }
            if !state.is_fetching || state.valid().is_some() {
                return state.outcome();
            }
            // Created under the lock, so that it cannot miss the end of the fetch.
            self.fetched.notified()
        };
        fetched.await;
        lock(&self.state).outcome()
    }

    async fn fetch(self: Arc<Self>) {
        let outcome = match timeout(FETCH_TIMEOUT, self.issuer.fetch(&self.http)).await {
            Ok(outcome) => outcome.map_err(|error| error.to_string()),
            Err(_) => Err(format!("no response within {} ms", FETCH_TIMEOUT.as_millis())),
        };
        let mut state = lock(&self.state);
        let now = Instant::now();
        state.error = outcome.as_ref().err().map(|cause| format!("{}: {cause}", self.step));
        state.unreported_error = state.error.clone();
        state.fetch_at =
            Some(now + outcome.as_ref().map_or(FETCH_INTERVAL_MIN, |it| renew_after(it.lifetime)));
        if let Ok(grant) = outcome {
            // Credentials that look expired are used too: this host's clock may be wrong, and only the store
            // can tell.
            let expires_at = now + grant.lifetime.max(FETCH_INTERVAL_MIN);
            state.grant = Some((Arc::new(grant), expires_at));
        }
        state.is_fetching = false;
        self.fetched.notify_waiters();
    }
}

fn renew_after(lifetime: Duration) -> Duration {
    lifetime.saturating_sub(RENEWAL_MARGIN).max((lifetime / 4).clamp(FETCH_INTERVAL_MIN, RENEWAL_INTERVAL))
}

impl State {
    fn valid(&self) -> Option<&Arc<Grant>> {
        self.grant.as_ref().filter(|(_, expires_at)| Instant::now() < *expires_at).map(|(grant, _)| grant)
    }

    /// The credentials of the last fetch, or else earlier ones that are still valid.
    fn outcome(&self) -> Result<Arc<Grant>, CredentialsError> {
        let grant = if self.error.is_none() { self.grant.as_ref().map(|it| &it.0) } else { self.valid() };
        grant.cloned().ok_or_else(|| CredentialsError(self.error.clone().unwrap_or_default()))
    }
}

#[async_trait]
impl<T> CredentialProvider for Provider<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        match self.renewal.grant().await {
            Ok(grant) => Ok(Arc::new((self.convert)(&grant))),
            Err(error) => Err(object_store::Error::Generic { store: "credentials", source: error.into() }),
        }
    }
}

impl<T> Debug for Provider<T> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.renewal.step)
    }
}

impl Display for CredentialsError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

impl Error for CredentialsError {}
