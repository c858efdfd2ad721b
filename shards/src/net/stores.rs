//! The key stores and trust stores of a node's TLS listeners, as the acceptor, the dialers and the admin
//! server use them.
//!
//! [`super::renewal`] loads and replaces them on a thread of its own. Open connections keep their session.
//!
//! Invariant: no lock of this file is held while a file is read.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use broker::messages::ids::CoreId;
use broker::messages::log::{Level, LogLine};
use broker::messages::peer::LinkKind;
use broker::messages::security::{SecurityChange, SecurityValidator};
use metadata::config::Props;
use metadata::config::dynamic::Layers;
use metadata::config::error::ConfigError;
use metadata::config::listener::Endpoint;
use metadata::config::static_config::StaticConfig;
use tls::Context;

use super::close_log::Reasons;
use super::renewal::{self, Renewal};
use crate::backend::Bell;
use crate::notice::Notify;
use crate::sys::thread::lock;

/// Failed handshakes logged per listener and reason in ten seconds.
const LOGGED_COUNT_MAX: u64 = 10;
/// How long before a CRL expires the warnings start, and how often they repeat.
const CRL_NOTICE_S: i64 = 24 * 3600;
const WARNING_INTERVAL: Duration = Duration::from_hours(1);
/// The client of `__remote_log_metadata` in logs and metrics, if it has its own stores.
pub(super) const REMOTE_LOG_CLIENT: &str = "remote-log-metadata";

/// An HTTPS listener: its name in logs and metrics, in lower case unlike those of Kafka's listeners, and the
/// listener name whose stores it uses.
pub type HttpsListener = (&'static str, String);

/// Replaces the variables of config providers. It may block on files and on the network.
pub type Resolve = fn(&mut Props) -> Result<(), ConfigError>;

/// The default has no TLS listener and ignores config changes.
#[derive(Default)]
pub struct Stores {
    inter_broker: Option<Arc<ListenerTls>>,
    controller: Option<Arc<ListenerTls>>,
    remote_log: Option<Arc<ListenerTls>>,
    published: Arc<Published>,
    renewal: Option<RenewalThread>,
    /// The last config that was sent to the thread.
    layers: Mutex<Option<Arc<Layers>>>,
}

/// The state of the renewal thread, and its channel. The thread ends when the sender is dropped.
type RenewalThread = (Arc<Mutex<Renewal>>, Sender<Arc<Layers>>);

/// The state that the renewal thread has derived from the newest config.
#[derive(Default)]
pub(super) struct Published {
    pub tls: Mutex<Vec<Arc<ListenerTls>>>,
    pub listeners: Mutex<Vec<Arc<SecuredListener>>>,
    /// See `SecurityUpdate::Resolved`.
    pub resolved: Mutex<Option<Arc<Props>>>,
    /// Configs that were sent to the thread and are not applied yet.
    pub pending_count: AtomicUsize,
    /// A listener's security settings have loaded on a retry. The acceptor must open the listener without
    /// waiting for a config change.
    pub has_late_listener: AtomicBool,
    /// Wakes the acceptor.
    pub bell: OnceLock<Arc<Bell>>,
}

/// A listener whose security settings have loaded. Removing and re-adding a listener creates a new instance.
pub struct SecuredListener {
    pub endpoint: Endpoint,
    pub tls: Option<Arc<ListenerTls>>,
    /// The resolved config at the time the listener was added.
    pub props: Arc<Props>,
}

/// The TLS of one listener name: for accepting, for connecting to other nodes, or for both.
pub struct ListenerTls {
    pub name: String,
    /// Failed handshakes, inbound and outbound.
    pub failures: AtomicU64,
    /// All clients are rejected, because the dynamic TLS config has failed to load and the current TLS
    /// context would admit clients that it rejects.
    pub(super) rejects_clients: AtomicBool,
    /// Nodes connect to each other on this listener.
    is_between_nodes: bool,
    context: Mutex<Arc<Context>>,
    reasons: Mutex<Reasons>,
    warned_at: Mutex<Option<Instant>>,
    notify: Notify,
}

impl Stores {
    /// Fails, with the listener, the key and the cause, if a store of this config cannot be used. Returns
    /// the certificates that are not valid now.
    pub fn check(config: &StaticConfig, https: &[HttpsListener]) -> Result<String, String> {
        let stores = Self::default();
        Renewal::load(config, https, |_| Ok(()), Arc::new(|_, _| {}), Arc::clone(&stores.published))?;
        Ok(stores.invalid_certificates())
    }

    /// Loads the stores, and starts the thread that renews them.
    pub fn start(
        config: &StaticConfig,
        https: &[HttpsListener],
        resolve: Resolve,
        notify: &Notify,
    ) -> Result<Self, String> {
        let mut stores = Self::default();
        let renewal =
            Renewal::load(config, https, resolve, Arc::clone(notify), Arc::clone(&stores.published))?;
        let node = &config.node;
        stores.inter_broker = stores.find(&node.inter_broker_listener).filter(|_| node.is_broker);
        stores.controller = stores.find(&node.controller_protocol().0.to_uppercase());
        let remote_log = config.remote_log.as_ref();
        stores.remote_log = stores.find(REMOTE_LOG_CLIENT).or_else(|| stores.find(&remote_log?.listener));
        let renewal = Arc::new(Mutex::new(renewal));
        let (sender, configs) = mpsc::channel();
        stores.renewal = Some((Arc::clone(&renewal), sender));
        let thread = std::thread::Builder::new().name("tls-stores".into());
        thread.spawn(move || renewal::run(&renewal, &configs)).map_err(|error| error.to_string())?;
        Ok(stores)
    }

    pub fn all(&self) -> Vec<Arc<ListenerTls>> {
        lock(&self.published.tls).clone()
    }

    /// The TLS state for outbound connections of this kind; `None` if they do not use TLS.
    pub fn of_link(&self, kind: LinkKind) -> Option<Arc<ListenerTls>> {
        match kind {
            LinkKind::Broker => self.inter_broker.clone(),
            LinkKind::Controller => self.controller.clone(),
            LinkKind::RemoteLogMetadata => self.remote_log.clone(),
            LinkKind::Probe => None,
        }
    }

    /// Sends a config to the renewal thread. [`Self::is_busy`] is true until it is applied.
    pub fn reconfigure(&self, layers: &Arc<Layers>) {
        let Some((_, configs)) = &self.renewal else { return };
        if lock(&self.layers).replace(Arc::clone(layers)).is_none_or(|last| !Arc::ptr_eq(&last, layers)) {
            self.published.pending_count.fetch_add(1, Ordering::SeqCst);
            let _ = configs.send(Arc::clone(layers));
        }
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.published.pending_count.load(Ordering::SeqCst) > 0
    }

    /// Registers a bell that is signalled whenever a config is applied.
    pub(crate) fn subscribe(&self, bell: Arc<Bell>) {
        let _ = self.published.bell.set(bell);
    }

    /// The listeners whose security settings have loaded; `None` without a renewal thread.
    pub(crate) fn listeners(&self) -> Option<Vec<Arc<SecuredListener>>> {
        self.renewal.as_ref().map(|_| lock(&self.published.listeners).clone())
    }

    pub(crate) fn take_resolved(&self) -> Option<Arc<Props>> {
        lock(&self.published.resolved).take()
    }

    pub(crate) fn take_late_listener(&self) -> bool {
        self.published.has_late_listener.swap(false, Ordering::SeqCst)
    }

    fn find(&self, name: &str) -> Option<Arc<ListenerTls>> {
        self.all().into_iter().find(|tls| tls.name == name)
    }
}

impl Published {
    pub fn wake_acceptor(&self) {
        if let Some(bell) = self.bell.get() {
            bell.raise();
        }
    }
}

impl SecurityValidator for Stores {
    fn validate(&self, change: &SecurityChange) -> Result<(), String> {
        self.renewal.as_ref().map_or(Ok(()), |(renewal, _)| lock(renewal).validate(change))
    }

    fn invalid_certificates(&self) -> String {
        let invalid = self.all().into_iter().filter_map(|it| Some((it.context().invalid_at(now_s())?, it)));
        Vec::from_iter(invalid.map(|(why, tls)| format!("Listener {}: {why}.", tls.name))).join(" ")
    }
}

impl ListenerTls {
    pub fn new(name: &str, context: Context, is_between_nodes: bool, notify: Notify) -> Self {
        let tls = Self {
            name: name.to_owned(),
            failures: AtomicU64::new(0),
            rejects_clients: AtomicBool::new(false),
            is_between_nodes,
            context: Mutex::new(Arc::new(context)),
            reasons: Mutex::default(),
            warned_at: Mutex::default(),
            notify,
        };
        tls.log_warnings();
        tls
    }

    pub fn context(&self) -> Arc<Context> {
        Arc::clone(&lock(&self.context))
    }

    /// Counts and logs a failed handshake. `peer` is the log field that names the other end.
    pub fn on_failure(&self, peer: (&'static str, String), cause: &str) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        self.log_close(peer, cause);
    }

    pub fn log_close(&self, peer: (&'static str, String), cause: &str) {
        let Some(last) = lock(&self.reasons).admit(crate::clock::mono(), cause, LOGGED_COUNT_MAX) else {
            return;
        };
        self.log(Level::Info, "TLS handshake failed; closing the connection", [vec![peer], last].concat());
    }

    pub fn replace(&self, context: Context) {
        *lock(&self.context) = Arc::new(context);
        self.log(Level::Info, "reloaded the TLS stores", Vec::new());
        self.log_warnings();
    }

    pub(super) fn log(&self, level: Level, message: &'static str, mut fields: Vec<(&'static str, String)>) {
        fields.insert(0, ("listener", self.name.clone()));
        (self.notify)(CoreId(0), LogLine::new(level, message, fields).into());
    }

    pub(super) fn maybe_warn_of_expiry(&self) {
        let context = self.context();
        let mut warned_at = lock(&self.warned_at);
        if warned_at.is_some_and(|at| at.elapsed() < WARNING_INTERVAL) {
            return;
        }
        if let Some(reason) = context.invalid_at(now_s()) {
            self.log(Level::Warn, "peers reject this node's certificate", vec![("reason", reason.into())]);
            *warned_at = Some(Instant::now());
        }
        if context.has_invalid_ca_at(now_s()) {
            let message = "a CA certificate in the key store has expired or is not valid yet; peers that need it \
                           reject this node";
            self.log(Level::Warn, message, Vec::new());
            *warned_at = Some(Instant::now());
        }
        if let Some(left_s) = context.crl_expires_at_s.map(|at| at - now_s()).filter(|it| *it < CRL_NOTICE_S)
        {
            let message = "a CRL needs renewal; once it has expired, its CA's clients are rejected";
            self.log(Level::Warn, message, vec![("minutes_left", (left_s / 60).to_string())]);
            *warned_at = Some(Instant::now());
        }
    }

    fn log_warnings(&self) {
        if let Some(reason) = self.context().missing_usage().filter(|_| self.is_between_nodes) {
            self.log(
                Level::Warn,
                "other nodes will reject this node's certificate",
                vec![("reason", reason.into())],
            );
        }
        let ignored = self.context().ignored.join(",");
        if !ignored.is_empty() {
            self.log(
                Level::Warn,
                "unsupported TLS protocols and cipher suites are ignored",
                vec![("names", ignored)],
            );
        }
    }
}

pub(super) fn now_s() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |it| it.as_secs() as i64)
}
