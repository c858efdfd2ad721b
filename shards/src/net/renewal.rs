//! Applies changes to the security settings of a running node: resolves config providers, reloads stores when
//! their config or files change, prepares added listeners, and validates a change before it is forwarded to
//! the controller.
//!
//! As in Kafka, only the stores of an open listener are reconfigurable. It keeps the other `ssl.*` settings
//! that it was opened with.
//!
//! Invariants:
//! - a listener always has stores that loaded; new ones that do not load are logged and leave the old ones in
//!   use;
//! - a key store whose certificates are valid is never replaced by one whose certificates are not;
//! - a listener whose TLS or SASL settings cannot be used is not opened, and is retried;
//! - the dynamic `ssl.client.auth`, trust store and CRLs apply from the start even if the key store does not
//!   load; where they cannot, every client is rejected;
//! - no response quotes a value that came from a config provider.

use std::os::unix::fs::MetadataExt;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use broker::messages::ids::CoreId;
use broker::messages::log::{Level, LogLine};
use broker::messages::security::SecurityChange;
use metadata::config::Props;
use metadata::config::dynamic::{Layers, needs_listener_form};
use metadata::config::listener::{Endpoint, SecurityProtocol};
use metadata::config::sasl::SaslConfig;
use metadata::config::static_config::StaticConfig;
use tls::{Context, Settings};

use super::stores::now_s;
use super::stores::{HttpsListener, ListenerTls, Published, REMOTE_LOG_CLIENT, Resolve, SecuredListener};
use crate::notice::Notify;
use crate::sys::thread::lock;

/// How often the files are checked, and a config provider or a listener that has failed is retried.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const PROVIDERS: &str = "config.providers";

pub struct Renewal {
    file: StaticConfig,
    resolve: Resolve,
    notify: Notify,
    published: Arc<Published>,
    /// `None` until the metadata log has been read.
    layers: Option<Arc<Layers>>,
    /// The newest config whose config provider variables were resolved. Until a resolution succeeds, it is
    /// the newest config with its variables unresolved.
    props: Arc<Props>,
    /// Whether `props` has ever been resolved from `layers`.
    is_dynamic: bool,
    provider_error: Option<String>,
    /// Why listeners could not be opened. Each cause is logged once.
    listener_errors: Vec<String>,
    tracked: Vec<Tracked>,
    listeners: Vec<Arc<SecuredListener>>,
}

/// The key store and trust store of one listener name.
struct Tracked {
    tls: Arc<ListenerTls>,
    usage: Usage,
    /// The TLS settings that the listener was opened with. `None` until the dynamic config has loaded, since
    /// at startup that may override any setting of `server.properties`.
    opened_with: Option<Settings>,
    tried: Version,
    /// When a rejected `tried` is loaded again, in Unix seconds: once it is valid, or the old one is not.
    reload_at_s: Option<i64>,
}

struct Usage {
    /// The `NAME` in the settings' `listener.name.NAME.` prefix.
    listener: String,
    has_sasl: bool,
    role: Role,
    /// A client's own TLS settings, which replace the listener's.
    client: Option<Props>,
}

#[derive(Clone, Copy, PartialEq)]
enum Role {
    Listener,
    /// This node does not open the listener, and uses its settings only to connect to other nodes.
    Link,
    /// An HTTPS listener, with its name.
    Https(&'static str),
}

/// The inputs of a TLS context: the settings, and each file's inode, size and times, following symbolic
/// links.
type Version = Result<(Settings, Vec<Option<[i64; 6]>>), String>;

pub fn run(renewal: &Mutex<Renewal>, configs: &Receiver<Arc<Layers>>) {
    loop {
        let is_idle = lock(renewal).is_idle();
        let received =
            if is_idle { configs.recv().map_err(Into::into) } else { configs.recv_timeout(CHECK_INTERVAL) };
        let mut renewal = lock(renewal);
        match received {
            Ok(layers) => {
                renewal.layers = Some(layers);
                renewal.refresh();
                renewal.published.pending_count.fetch_sub(1, Ordering::SeqCst);
                renewal.published.wake_acceptor();
            }
            Err(RecvTimeoutError::Timeout) if renewal.is_stale() => renewal.retry(),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        renewal.tracked.iter().for_each(|tracked| tracked.tls.maybe_warn_of_expiry());
    }
}

impl Renewal {
    /// Loads the key stores and trust stores configured in `server.properties`.
    pub(super) fn load(
        file: &StaticConfig,
        https: &[HttpsListener],
        resolve: Resolve,
        notify: Notify,
        published: Arc<Published>,
    ) -> Result<Self, String> {
        let mut this = Self {
            file: file.clone(),
            resolve,
            notify,
            published,
            layers: None,
            props: Arc::new(file.originals().clone()),
            is_dynamic: false,
            provider_error: None,
            listener_errors: Vec::new(),
            tracked: Vec::new(),
            listeners: Vec::new(),
        };
        let node = &file.node;
        for endpoint in &node.listeners {
            this.add_listener(endpoint)?;
        }
        let inter_broker = (node.inter_broker_listener.as_str(), node.inter_broker_protocol);
        for (name, protocol) in
            node.is_broker.then_some(inter_broker).into_iter().chain([node.controller_protocol()])
        {
            if protocol.has_tls() {
                this.track(Usage::new(name, protocol, Role::Link))?;
            }
        }
        if let Some(config) =
            file.remote_log.as_ref().filter(|it| it.protocol.has_tls() && it.has_client_tls())
        {
            let listener = REMOTE_LOG_CLIENT.to_owned();
            let client = Some(config.client.clone());
            this.track(Usage { listener, has_sasl: false, role: Role::Link, client })?;
        }
        for (name, stores) in https {
            this.track(Usage::new(stores, SecurityProtocol::Ssl, Role::Https(name)))?;
        }
        this.publish();
        Ok(this)
    }

    /// Checks that the key stores, trust stores and added listeners of a config change can be used. A store
    /// whose config is set to the same value again is reloaded.
    pub fn validate(&mut self, change: &SecurityChange) -> Result<(), String> {
        let props = self.resolved(&change.proposed)?;
        if let Err(cause) = self.check(change, &props) {
            if !change.proposed.has_variables() {
                return Err(cause);
            }
            self.log(Level::Info, "rejected a change of security settings", &change.proposed, &props, cause);
            return Err(
                "the security settings cannot be used; the cause is in the broker's log, since it may quote \
                        a value of a config provider"
                    .into(),
            );
        }
        if !change.validate_only {
            // Setting the same values does not change the metadata image, so no config update will follow.
            for tracked in self.tracked.iter_mut().filter(|tracked| tracked.usage.is_named_by(change)) {
                if tracked.settings(&props) == tracked.settings(&self.props) {
                    tracked.tried = Err(String::new());
                }
            }
            self.retry();
        }
        Ok(())
    }

    fn check(&self, change: &SecurityChange, props: &Props) -> Result<(), String> {
        let proposed = &change.proposed;
        for tracked in self.tracked.iter().filter(|tracked| self.is_needed(&tracked.usage, proposed)) {
            let settings = tracked.settings(props);
            if settings == tracked.settings(&self.props) && !tracked.usage.is_named_by(change) {
                continue;
            }
            let check = || {
                let settings = settings?;
                let old = tracked.tls.context();
                let new = tracked.usage.load(&settings)?;
                let is_expired =
                    new.validity_s.end() != old.validity_s.end() && *new.validity_s.end() < now_s();
                if let Some(cause) = new.invalid_at(now_s()).filter(|_| is_expired) {
                    return Err(cause.into());
                }
                old.check_replacement(&new)?;
                let node = &self.file.node;
                let is_inter_broker = node.is_broker && tracked.tls.name == node.inter_broker_listener;
                if is_inter_broker { old.check_compatible(&new) } else { Ok(()) }
            };
            check().map_err(|cause| tracked.usage.describe(&cause))?;
        }
        for endpoint in proposed.listeners.iter().filter(|endpoint| !self.has_listener(endpoint)) {
            self.check_sasl(endpoint, props)?;
            if endpoint.protocol.has_tls() {
                let usage = Usage::new(&endpoint.name, endpoint.protocol, Role::Listener);
                let context = usage.settings(props).and_then(|settings| usage.load(&settings));
                context.map_err(|cause| usage.describe(&cause))?;
            }
        }
        Ok(())
    }

    fn check_sasl(&self, endpoint: &Endpoint, props: &Props) -> Result<(), String> {
        SaslConfig::default().open_listener(props, &self.file, endpoint)
    }

    fn is_idle(&self) -> bool {
        self.tracked.is_empty() && !self.has_failed()
    }

    fn is_stale(&self) -> bool {
        self.has_failed() || self.tracked.iter().any(|it| it.is_stale(&version(it.settings(&self.props))))
    }

    fn has_failed(&self) -> bool {
        self.provider_error.is_some() || !self.listener_errors.is_empty()
    }

    /// Refreshes without a new config.
    fn retry(&mut self) {
        let listeners_count = self.listeners.len();
        self.refresh();
        self.published.has_late_listener.fetch_or(self.listeners.len() > listeners_count, Ordering::SeqCst);
        self.published.wake_acceptor();
    }

    /// Applies the newest config, provider values and files.
    fn refresh(&mut self) {
        if let Some(layers) = self.layers.clone() {
            self.resolve_providers(&layers);
            self.reconcile_listeners(&layers);
        }
        let mut all = std::mem::take(&mut self.tracked);
        for tracked in &mut all {
            let result = tracked.maybe_reload(&self.props, self.is_dynamic);
            tracked.tls.rejects_clients.store(tracked.is_too_weak(&self.props), Ordering::SeqCst);
            let Err(cause) = result else { continue };
            let cause = self.layers.iter().fold(cause, |cause, layers| redact(cause, layers, &self.props));
            let message = "failed to reload the TLS stores; keeping the old ones";
            tracked.tls.log(Level::Error, message, vec![("error", cause)]);
        }
        self.tracked = all;
        self.publish();
    }

    fn resolve_providers(&mut self, layers: &Layers) {
        let resolved = self.resolved(layers);
        let error_before = std::mem::replace(&mut self.provider_error, resolved.as_ref().err().cloned());
        match resolved {
            Ok(props) => {
                self.props = Arc::new(props);
                let is_first = !std::mem::replace(&mut self.is_dynamic, true);
                if is_first && (layers.has_variables() || error_before.is_some()) {
                    *lock(&self.published.resolved) = Some(Arc::clone(&self.props));
                }
            }
            Err(cause) => {
                if !self.is_dynamic {
                    // Applies the dynamic settings that need no config provider, since `server.properties`
                    // alone may be less strict.
                    self.props = Arc::new(layers.originals.clone());
                }
                if error_before != self.provider_error {
                    let message = "failed to resolve a config provider in the dynamic config; retrying";
                    self.log(Level::Error, message, layers, &self.props, cause);
                }
            }
        }
    }

    fn reconcile_listeners(&mut self, layers: &Layers) {
        let removed: Vec<_> = self
            .listeners
            .extract_if(.., |known| !layers.listeners.iter().any(|it| is_same(it, &known.endpoint)))
            .collect();
        removed.iter().for_each(|listener| self.stop_mechanisms(listener));
        let mut tracked = std::mem::take(&mut self.tracked);
        tracked.retain(|tracked| self.is_needed(&tracked.usage, layers));
        self.tracked = tracked;
        let errors_before = std::mem::take(&mut self.listener_errors);
        for endpoint in &layers.listeners {
            if self.has_listener(endpoint) || (self.provider_error.is_some() && !endpoint.protocol.is_plain())
            {
                continue;
            }
            if let Err(cause) =
                self.check_sasl(endpoint, &self.props).and_then(|()| self.add_listener(endpoint))
            {
                if !errors_before.contains(&cause) {
                    self.log(Level::Error, "failed to open listener", layers, &self.props, cause.clone());
                }
                self.listener_errors.push(cause);
            }
        }
    }

    /// Stops the SASL mechanisms of a removed listener. A mechanism keeps running if another listener with
    /// the same settings shares it.
    fn stop_mechanisms(&self, removed: &SecuredListener) {
        let Ok(provider) = self.file.mechanisms.provider() else { return };
        let specs = |listener: &SecuredListener| {
            let mut specs = Vec::new();
            // At the start, the dynamic config overrides the settings that a listener was added with.
            for props in [&listener.props, &self.props] {
                let mut sasl = SaslConfig::default();
                if sasl.open_listener(props, &self.file, &listener.endpoint).is_ok() {
                    specs.extend(sasl.listeners.iter().flat_map(|(_, it)| it.external.clone()));
                }
            }
            specs
        };
        let used: Vec<_> = self.listeners.iter().flat_map(|it| specs(it)).collect();
        specs(removed).iter().filter(|spec| !used.contains(spec)).for_each(|spec| provider.stop_server(spec));
    }

    fn has_listener(&self, endpoint: &Endpoint) -> bool {
        self.listeners.iter().any(|known| is_same(&known.endpoint, endpoint))
    }

    fn is_needed(&self, usage: &Usage, layers: &Layers) -> bool {
        let node = &self.file.node;
        let is_match =
            |it: &Endpoint| it.name == usage.listener && it.protocol.has_tls() && self.has_listener(it);
        usage.role != Role::Listener
            || usage.listener == node.inter_broker_listener
            || node.is_controller_listener(&usage.listener)
            || layers.listeners.iter().any(is_match)
    }

    fn add_listener(&mut self, endpoint: &Endpoint) -> Result<(), String> {
        let usage = Usage::new(&endpoint.name, endpoint.protocol, Role::Listener);
        let tls = endpoint.protocol.has_tls().then(|| self.track(usage)).transpose()?;
        let endpoint = endpoint.clone();
        let props = Arc::clone(&self.props);
        self.listeners.push(Arc::new(SecuredListener { endpoint, tls, props }));
        Ok(())
    }

    fn track(&mut self, usage: Usage) -> Result<Arc<ListenerTls>, String> {
        if let Some(known) = self.tracked.iter().find(|known| known.tls.name == usage.name()) {
            return Ok(Arc::clone(&known.tls));
        }
        let settings = usage.settings(&self.props).map_err(|cause| usage.describe(&cause))?;
        let tried = version(Ok(settings.clone()));
        let context = usage.load(&settings).map_err(|cause| usage.describe(&cause))?;
        let node = &self.file.node;
        let is_between_nodes = usage.role == Role::Listener
            && ((node.is_broker && usage.listener == node.inter_broker_listener)
                || node.is_controller_listener(&usage.listener));
        let tls =
            Arc::new(ListenerTls::new(usage.name(), context, is_between_nodes, Arc::clone(&self.notify)));
        let opened_with = self.is_dynamic.then_some(settings);
        self.tracked.push(Tracked { tls: Arc::clone(&tls), usage, opened_with, tried, reload_at_s: None });
        Ok(tls)
    }

    fn publish(&self) {
        *lock(&self.published.tls) = self.tracked.iter().map(|tracked| Arc::clone(&tracked.tls)).collect();
        lock(&self.published.listeners).clone_from(&self.listeners);
    }

    /// Resolves the provider variables in the dynamic security settings. Those in `server.properties` were
    /// resolved at startup. The dynamic config cannot override the class or limits of a statically configured
    /// provider.
    fn resolved(&self, layers: &Layers) -> Result<Props, String> {
        let mut props = layers.originals.clone();
        let file = self.file.originals();
        if !layers.has_variables() {
            return Ok(props);
        }
        let mut dynamic: Props =
            layers.variables().map(|(key, value)| (key.clone(), value.clone())).collect();
        let of_providers = |(key, _): &(&String, &String)| key.starts_with(PROVIDERS);
        let definitions = props.iter().filter(of_providers).chain(file.iter().filter(of_providers));
        dynamic.extend(definitions.map(|(key, value)| (key.clone(), value.clone())));
        let names = [file, &props].map(|props| props.get(PROVIDERS).map_or("", String::as_str));
        dynamic.insert(PROVIDERS.to_owned(), names.join(","));
        (self.resolve)(&mut dynamic).map_err(|error| error.message)?;
        props.extend(dynamic.into_iter().filter(|(key, _)| !key.starts_with(PROVIDERS)));
        Ok(props)
    }

    fn log(&self, level: Level, message: &'static str, layers: &Layers, props: &Props, cause: String) {
        let fields = vec![("error", redact(cause, layers, props))];
        (self.notify)(CoreId(0), LogLine::new(level, message, fields).into());
    }
}

impl Tracked {
    fn settings(&self, props: &Props) -> Result<Settings, String> {
        let settings = self.usage.settings(props)?;
        let Some(opened_with) = &self.opened_with else { return Ok(settings) };
        let settings = opened_with.with_stores_of(settings);
        if settings.trusts_public_clients() && !opened_with.trusts_public_clients() {
            return Err("the trust store cannot be removed from a listener with ssl.client.auth".into());
        }
        Ok(settings)
    }

    fn is_stale(&self, current: &Version) -> bool {
        *current != self.tried || self.reload_at_s.is_some_and(|at| at <= now_s())
    }

    fn maybe_reload(&mut self, props: &Props, is_dynamic: bool) -> Result<(), String> {
        // The version is read before the files, so that a write during the load triggers another reload.
        let current = version(self.settings(props));
        if self.is_stale(&current) {
            self.tried = current;
            self.reload_at_s = None;
            let (settings, _) = self.tried.as_ref()?;
            let old = self.tls.context();
            let now_s = now_s();
            let new = self.usage.load(settings).inspect_err(|_| self.keep_stores(settings))?;
            if let Some(cause) = new.invalid_at(now_s).filter(|_| old.validity_s.contains(&now_s)) {
                let times = [*new.validity_s.start(), old.validity_s.end().saturating_add(1)];
                self.reload_at_s = times.into_iter().filter(|at| *at > now_s).min();
                self.keep_stores(settings);
                return Err(cause.into());
            }
            self.tls.replace(new);
        }
        if let Ok((settings, _)) = &self.tried
            && is_dynamic
            && self.tls.context().settings() == settings
        {
            self.opened_with.get_or_insert_with(|| settings.clone());
        }
        Ok(())
    }

    /// Whether a listener that still uses the static settings would admit clients that `props` rejects.
    fn is_too_weak(&self, props: &Props) -> bool {
        if self.opened_with.is_some() || self.usage.role != Role::Listener {
            return false;
        }
        // Only these keys are read, since the others may be the cause of the load failure.
        let deciding = [
            "ssl.client.auth",
            "ssl.truststore.location",
            "ssl.truststore.certificates",
            "ssl.principal.mapping.rules",
            tls::CRL_LOCATION,
        ];
        let wanted = |names: &[&str]| {
            let mut props = props.clone();
            props.retain(|key, _| names.iter().any(|name| key.ends_with(name)));
            self.usage.settings(&props)
        };
        let wanted = wanted(&deciding).or_else(|_| wanted(&deciding[..1]));
        let context = self.tls.context();
        let used = context.settings();
        wanted.is_ok_and(|wanted| wanted.may_be_stricter_than(used))
            || (used.trusts_public_clients()
                && !self.settings(props).is_ok_and(|wanted| wanted.trusts_public_clients()))
    }

    /// Applies these TLS settings, but keeps the current key store or trust store where the new one fails to
    /// load.
    fn keep_stores(&self, settings: &Settings) {
        if let Some(context) = self.tls.context().load_partly(settings)
            && self.usage.check(&context).is_ok()
        {
            self.tls.replace(context);
        }
    }
}

impl Usage {
    fn new(listener: &str, protocol: SecurityProtocol, role: Role) -> Self {
        Self { listener: listener.to_uppercase(), has_sasl: protocol.has_sasl(), role, client: None }
    }

    fn name(&self) -> &str {
        if let Role::Https(name) = self.role { name } else { &self.listener }
    }

    fn settings(&self, props: &Props) -> Result<Settings, String> {
        let get = |key: &str| self.client.as_ref().unwrap_or(props).get(key).map(String::as_str);
        if self.client.is_some() {
            return Settings::of_client(&get);
        }
        let settings = Settings::of_listener(&get, &self.listener, self.has_sasl)?;
        // HTTPS listeners do not require a client certificate, since health probes have none.
        Ok(if matches!(self.role, Role::Https(_)) { settings.without_client_auth() } else { settings })
    }

    fn load(&self, settings: &Settings) -> Result<Context, String> {
        let context = Context::load(settings)?;
        self.check(&context).map(|()| context)
    }

    fn check(&self, context: &Context) -> Result<(), String> {
        if self.role != Role::Link {
            context.accept()?;
        }
        if self.role == Role::Listener { context.check_jvm_options() } else { Ok(()) }
    }

    /// Whether the change sets or deletes one of this listener's store keys.
    fn is_named_by(&self, change: &SecurityChange) -> bool {
        let prefix = format!("listener.name.{}.", self.listener.to_lowercase());
        change.keys.iter().filter_map(|key| key.strip_prefix(&prefix)).any(needs_listener_form)
    }

    fn describe(&self, cause: &str) -> String {
        format!("TLS of listener {}: {cause}", self.name())
    }
}

fn is_same(one: &Endpoint, other: &Endpoint) -> bool {
    one.name == other.name && one.protocol == other.protocol
}

/// Replaces values that came from config providers with their variables.
fn redact(cause: String, layers: &Layers, props: &Props) -> String {
    let values = layers.variables().filter_map(|(key, written)| Some((props.get(key)?.trim(), written)));
    let quotable = values.filter(|(value, _)| !value.is_empty());
    quotable.fold(cause, |cause, (value, written)| cause.replace(value, written))
}

fn version(settings: Result<Settings, String>) -> Version {
    let settings = settings?;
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
