//! The key stores and trust stores of a node's TLS listeners, and their renewal.
//!
//! A thread reloads a listener's stores when its dynamic config or one of its files changes. Open connections keep their session.
//!
//! Invariant: a listener always has stores that loaded; new ones that do not load are logged and leave the old ones in use.

use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use broker::messages::ids::CoreId;
use broker::messages::log::{Level, LogLine};
use broker::messages::peer::LinkKind;
use metadata::config::Props;
use metadata::config::dynamic::Layers;
use metadata::config::listener::SecurityProtocol;
use metadata::config::static_config::StaticConfig;
use tls::{Context, Settings};

use crate::event_loop::Notify;

/// How often the files are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// A listener logs so many failed handshakes in `LOG_WINDOW`; the next message has the number of those left out.
const LOGGED_COUNT_MAX: u64 = 10;
const LOG_WINDOW: Duration = Duration::from_secs(10);

/// The default has no TLS listener.
#[derive(Default)]
pub struct Stores {
    listeners: Vec<Arc<ListenerTls>>,
    inter_broker: Option<Arc<ListenerTls>>,
    controller: Option<Arc<ListenerTls>>,
    /// To the thread, which ends when this is dropped.
    configs: Option<Sender<Arc<Layers>>>,
}

/// The TLS of one listener name: for accepting, for connecting to other nodes, or for both.
pub struct ListenerTls {
    pub name: String,
    /// Handshakes that have failed, accepted and dialed.
    pub failures: AtomicU64,
    has_sasl: bool,
    is_listening: bool,
    context: Mutex<Arc<Context>>,
    log_window: Mutex<LogWindow>,
    notify: Notify,
}

#[derive(Default)]
struct LogWindow {
    start: Option<Instant>,
    logged: u64,
    suppressed: u64,
}

/// What a context is loaded from: the settings, and each file's identity, size and times, through symbolic links.
type Version = Result<(Settings, Vec<Option<[i64; 6]>>), String>;

impl Stores {
    /// Fails, with the listener, the key and the cause, if a store of this config cannot be used.
    pub fn check(config: &StaticConfig) -> Result<(), String> {
        Self::load(config, &(Arc::new(|_, _| {}) as Notify)).map(drop)
    }

    /// Loads the stores, and starts the thread that renews them.
    pub fn start(config: &StaticConfig, notify: &Notify) -> Result<Self, String> {
        let (mut stores, versions) = Self::load(config, notify)?;
        if !stores.listeners.is_empty() {
            let ((sender, configs), props) = (mpsc::channel(), config.originals().clone());
            let listeners = stores.listeners.iter().cloned().zip(versions).collect();
            let thread = std::thread::Builder::new().name("tls-stores".into());
            thread.spawn(move || renew(listeners, props, &configs)).map_err(|error| error.to_string())?;
            stores.configs = Some(sender);
        }
        Ok(stores)
    }

    pub fn listeners(&self) -> &[Arc<ListenerTls>] {
        &self.listeners
    }

    /// Those of the listeners that this node opens.
    pub fn listening(&self) -> impl Iterator<Item = &Arc<ListenerTls>> {
        self.listeners.iter().filter(|tls| tls.is_listening)
    }

    /// `None` if such a link has no TLS.
    pub fn of_link(&self, kind: LinkKind) -> Option<Arc<ListenerTls>> {
        match kind {
            LinkKind::Broker => self.inter_broker.clone(),
            LinkKind::Controller => self.controller.clone(),
            LinkKind::Probe => None,
        }
    }

    pub fn reconfigure(&self, layers: &Arc<Layers>) {
        if let Some(configs) = &self.configs {
            let _ = configs.send(Arc::clone(layers));
        }
    }

    fn load(config: &StaticConfig, notify: &Notify) -> Result<(Self, Vec<Version>), String> {
        let (node, mut stores, mut versions) = (&config.node, Self::default(), Vec::new());
        let mut add = |name: &str, protocol: SecurityProtocol| -> Result<Option<Arc<ListenerTls>>, String> {
            let name = name.to_uppercase();
            let known = stores.listeners.iter().find(|tls| tls.name == name).cloned();
            if known.is_some() || !protocol.has_tls() {
                return Ok(known);
            }
            let is_listening = node.listeners.iter().any(|listener| listener.name == name);
            let version = version(config.originals(), &name, protocol.has_sasl());
            let context =
                load(&version, is_listening).map_err(|cause| format!("TLS of listener {name}: {cause}"))?;
            let tls = Arc::new(ListenerTls {
                name,
                failures: AtomicU64::new(0),
                has_sasl: protocol.has_sasl(),
                is_listening,
                context: Mutex::new(Arc::new(context)),
                log_window: Mutex::default(),
                notify: Arc::clone(notify),
            });
            tls.warn_of_ignored();
            versions.push(version);
            stores.listeners.push(Arc::clone(&tls));
            Ok(Some(tls))
        };
        for listener in &node.listeners {
            add(&listener.name, listener.protocol)?;
        }
        let inter_broker =
            if node.is_broker { add(&node.inter_broker_listener, node.inter_broker_protocol)? } else { None };
        let (name, protocol) = node.controller_protocol();
        let controller = add(name, protocol)?;
        (stores.inter_broker, stores.controller) = (inter_broker, controller);
        Ok((stores, versions))
    }
}

impl ListenerTls {
    pub fn context(&self) -> Arc<Context> {
        Arc::clone(&lock(&self.context))
    }

    /// Counts and logs a failed handshake. `peer` is the log field that names the other end.
    pub fn on_failure(&self, peer: (&'static str, String), cause: &str) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        let mut window = lock(&self.log_window);
        if window.start.is_none_or(|start| start.elapsed() > LOG_WINDOW) {
            (window.start, window.logged) = (Some(Instant::now()), 0);
        }
        if window.logged == LOGGED_COUNT_MAX {
            window.suppressed += 1;
            return;
        }
        window.logged += 1;
        let mut fields = vec![peer, ("reason", cause.to_owned())];
        if let count @ 1.. = std::mem::take(&mut window.suppressed) {
            fields.push(("suppressed", count.to_string()));
        }
        self.log(Level::Info, "TLS handshake failed; closing the connection", fields);
    }

    fn warn_of_ignored(&self) {
        let ignored = self.context().ignored.join(",");
        if !ignored.is_empty() {
            self.log(
                Level::Warn,
                "unsupported TLS protocols and cipher suites are ignored",
                vec![("names", ignored)],
            );
        }
    }

    fn log(&self, level: Level, message: &'static str, mut fields: Vec<(&'static str, String)>) {
        fields.insert(0, ("listener", self.name.clone()));
        (self.notify)(CoreId(0), LogLine::new(level, message, fields).into());
    }
}

fn renew(mut listeners: Vec<(Arc<ListenerTls>, Version)>, mut props: Props, configs: &Receiver<Arc<Layers>>) {
    loop {
        match configs.recv_timeout(CHECK_INTERVAL) {
            Ok(layers) => props = layers.originals.clone(),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        for (tls, tried) in &mut listeners {
            // Taken before the files are read, so that a write during the load leads to another one.
            let current = version(&props, &tls.name, tls.has_sasl);
            if current == *tried {
                continue;
            }
            *tried = current;
            match load(tried, tls.is_listening) {
                Ok(context) => {
                    *lock(&tls.context) = Arc::new(context);
                    tls.log(Level::Info, "reloaded the TLS stores", Vec::new());
                    tls.warn_of_ignored();
                }
                Err(cause) => {
                    tls.log(
                        Level::Error,
                        "failed to reload the TLS stores; keeping the old ones",
                        vec![("error", cause)],
                    );
                }
            }
        }
    }
}

fn version(props: &Props, listener: &str, has_sasl: bool) -> Version {
    let settings = Settings::of_listener(&|key| props.get(key).map(String::as_str), listener, has_sasl)?;
    let stamps = settings.files().map(|path| {
        let file = std::fs::metadata(path).ok()?;
        Some([
            file.ino() as i64,
            file.size() as i64,
            file.mtime(),
            file.mtime_nsec(),
            file.ctime(),
            file.ctime_nsec(),
        ])
    });
    let stamps = stamps.collect();
    Ok((settings, stamps))
}

fn load(version: &Version, is_listening: bool) -> Result<Context, String> {
    let context = Context::load(&version.as_ref()?.0)?;
    if is_listening {
        context.accept()?;
    }
    Ok(context)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
