//! A user's connections to the cluster, which are lent to one call at a time.
//!
//! Invariants:
//! - a connection is authenticated with the user's own credentials, or with none;
//! - a deleted user, a changed password, an expired token or a rejected certificate takes effect within
//!   `VERIFIED_AGE_MAX`, or within `CONNECTION_AGE_MAX` while the node accepts no new connection.

use crate::call::{Failure, Kind, Method};
use crate::kafka::State;
use crate::permissions::Grants;
use client::Connection;
use decode::{Detector, Schemas};
use kafka_client::cluster::{Cluster, exception_of};
use metadata::config::Props;
use schema_registry::{Lookups, SchemaRegistry};
use security::sasl::Mechanism;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

const CONNECTION_AGE_MAX: Duration = Duration::from_mins(5);
const VERIFIED_AGE_MAX: Duration = Duration::from_secs(2);
const VERIFY_TIMEOUT: Duration = Duration::from_secs(2);
const CLIENT_ID: &str = "corelog-console";
/// The time limit of one request with all its retries.
const API_TIMEOUT: Duration = Duration::from_secs(4);
/// How long one call waits for the schema registry, over all its records.
const SCHEMAS_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit of one attempt.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The node that serves the console.
#[derive(Clone, Debug, Default)]
pub(crate) struct Home {
    pub node_id: i32,
    /// `host:port` of the listener that the console uses.
    pub bootstrap: String,
    /// Whether that listener exchanges PLAIN credentials for a token.
    pub has_oauth_over_plain: bool,
    /// The first of `log.dirs`.
    pub data_dir: PathBuf,
    /// The SASL mechanisms of all its listeners.
    pub mechanisms: BTreeSet<&'static str>,
    /// The SCRAM users as which it signs in to other nodes.
    pub scram_users: Vec<String>,
    /// All users share it, with the credentials in the node's settings.
    pub schema_registry: Option<SchemaRegistry>,
}

/// A signed-in user, or the anonymous user on a cluster without sign-in.
#[derive(Debug)]
pub(crate) struct User {
    /// `None` on a cluster without sign-in.
    pub name: Option<String>,
    /// `None` for a token, whose principal may come from any of its claims.
    pub principal: Option<String>,
    has_certificate: bool,
    token_expires_at: Option<SystemTime>,
    pub home: Home,
    /// The client that others are forked from. It holds the credentials and never connects.
    template: Mutex<Cluster>,
    /// Idle clients with their creation times. Their number is bounded by the concurrent calls.
    idle: Mutex<Vec<(Instant, Cluster)>>,
    state: Mutex<Arc<State>>,
    verified_at: Mutex<Instant>,
    pub grants: Mutex<Grants>,
}

/// One call's access to the cluster.
#[derive(Debug)]
pub struct Access {
    pub(crate) user: Arc<User>,
    lent: Option<(Instant, Cluster)>,
}

impl User {
    /// `props` are the client's security settings. It reads trust stores and resolves the host, but does not
    /// connect.
    pub fn new(name: Option<String>, home: &Home, mut props: Props) -> Result<Self, Failure> {
        let bootstrap = &home.bootstrap;
        props.insert("client.id".to_owned(), CLIENT_ID.to_owned());
        props.insert("request.timeout.ms".to_owned(), REQUEST_TIMEOUT.as_millis().to_string());
        let has_certificate = props.contains_key(crate::login::KEY);
        let uses =
            |mechanism: Mechanism| props.get("sasl.mechanism").is_some_and(|it| it == mechanism.name());
        let has_token = uses(Mechanism::OAuthBearer) || (home.has_oauth_over_plain && uses(Mechanism::Plain));
        let principal = (!has_token).then(|| format!("User:{}", name.as_deref().unwrap_or("ANONYMOUS")));
        let token_expires_at = crate::login::token_expiry(&props);
        let mut template = Cluster::new(bootstrap, false, props).map_err(|exception| {
            let cause = exception.cause.as_deref().unwrap_or(&exception).message();
            Failure::unavailable(format!("The console cannot connect to {bootstrap}: {cause}"))
        })?;
        template.set_quiet();
        Ok(Self {
            name,
            principal,
            has_certificate,
            token_expires_at,
            home: home.clone(),
            template: Mutex::new(template),
            idle: Mutex::default(),
            state: Mutex::default(),
            verified_at: Mutex::new(Instant::now()),
            grants: Mutex::default(),
        })
    }

    /// Within the allowed clock skew, a broker accepts an expired token and closes the connection at its
    /// first request. That would look like an outage.
    pub fn check_expiry(&self) -> Result<(), Failure> {
        if self.token_expires_at.is_some_and(|at| at <= SystemTime::now()) {
            return Err(Failure::new(Kind::Unauthenticated, "The token has expired."));
        }
        Ok(())
    }

    /// Authenticates again, because brokers keep the connections of a revoked user open. A read may rely on
    /// a recent result. Fails only if the broker rejects the credentials.
    pub fn verify(&self, method: Method) -> Result<(), Failure> {
        self.check_expiry()?;
        let mut verified_at = lock(&self.verified_at);
        if method == Method::Get && verified_at.elapsed() < VERIFIED_AGE_MAX {
            return Ok(());
        }
        let security = lock(&self.template).security().clone();
        let connected = Connection::connect_with(&self.home.bootstrap, CLIENT_ID, VERIFY_TIMEOUT, &security);
        if let (true, Err(client::Error::Tls(cause))) = (self.has_certificate, &connected) {
            return Err(Failure::new(Kind::Unauthenticated, format!("SSL handshake failed: {cause}")));
        }
        if let Err(failure) = connected.map_err(|error| Failure::from(exception_of(&error)))
            && failure.kind == Kind::Unauthenticated
        {
            return Err(failure);
        }
        *verified_at = Instant::now();
        Ok(())
    }

    /// Closes the idle connections and forgets what was cached.
    pub fn release(&self) {
        lock(&self.idle).clear();
        *lock(&self.state) = Arc::default();
        *lock(&self.grants) = Grants::default();
    }
}

impl Access {
    pub(crate) fn new(user: Arc<User>) -> Self {
        Self { user, lent: None }
    }

    /// The admin client, which this call has to itself. A changed timeout lasts only for the call.
    pub fn cluster(&mut self) -> &mut Cluster {
        let (_, cluster) = self.lent.get_or_insert_with(|| {
            let mut idle = lock(&self.user.idle);
            idle.retain(|(created, _)| created.elapsed() < CONNECTION_AGE_MAX);
            let mut lent =
                idle.pop().unwrap_or_else(|| (Instant::now(), lock(&self.user.template).fork(&[])));
            lent.1.set_timeout(API_TIMEOUT);
            lent
        });
        cluster
    }

    #[must_use]
    pub fn state(&self) -> Arc<State> {
        Arc::clone(&lock(&self.user.state))
    }

    /// Decodes the keys and values of `topic` during this call.
    #[must_use]
    pub fn detector(&self, topic: &str) -> Detector {
        Detector::new(topic, self.schemas().map(|lookups| Box::new(lookups) as Box<dyn Schemas>))
    }

    /// `None` without a schema registry.
    pub(crate) fn schemas(&self) -> Option<Lookups> {
        self.user.home.schema_registry.as_ref().map(|registry| registry.lookups(SCHEMAS_TIMEOUT))
    }
}

impl Drop for Access {
    fn drop(&mut self) {
        lock(&self.user.idle).extend(self.lent.take());
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
