//! Reads the files that Java options name, and loads the TLS of a Java port with the code for Kafka's
//! listeners. As in a JVM, only the exporter's stores are read again.

use crate::log;
use crate::os::{Stamp, stamp_of};
use metadata::config::{Props, properties};
use shards::{ListenerTls, Notice};
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

const FILE_SIZE_MAX: u64 = 1 << 20;
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);

/// Kafka's key for each of Java's system properties.
const STORE_KEYS: [(&str, &str); 6] = [
    ("ssl.keystore.location", "javax.net.ssl.keyStore"),
    ("ssl.keystore.password", "javax.net.ssl.keyStorePassword"),
    ("ssl.keystore.type", "javax.net.ssl.keyStoreType"),
    ("ssl.truststore.location", "javax.net.ssl.trustStore"),
    ("ssl.truststore.password", "javax.net.ssl.trustStorePassword"),
    ("ssl.truststore.type", "javax.net.ssl.trustStoreType"),
];
pub const PROTOCOLS: &str = "ssl.enabled.protocols";
pub const CIPHER_SUITES: &str = "ssl.cipher.suites";
pub const CLIENT_AUTH: &str = "ssl.client.auth";

/// The TLS settings of a port, under Kafka's keys.
#[derive(Default)]
pub struct Tls {
    props: Props,
    /// The option that each key came from, for error messages.
    origins: Vec<(&'static str, String)>,
}

impl Tls {
    pub fn new(props: Props) -> Self {
        Self { props, origins: Vec::new() }
    }

    /// Sets a key that is not set yet.
    pub fn set(&mut self, key: &'static str, option: &str, value: Option<impl Into<String>>) {
        if !self.props.contains_key(key) {
            self.origins.push((key, option.to_owned()));
            self.props.extend(value.map(|value| (key.to_owned(), value.into())));
        }
    }

    /// Fills in the stores from `javax.net.ssl.*`.
    pub fn set_stores(&mut self, properties: &Props) {
        for (key, option) in STORE_KEYS {
            self.set(key, option, properties.get(option));
        }
    }

    pub fn checks_clients(&self) -> bool {
        self.props.get(CLIENT_AUTH).is_some_and(|value| value == "required")
    }

    /// A certificate that a client does send is still verified.
    pub fn admit_clients_without_certificate(&mut self) {
        self.props.insert(CLIENT_AUTH.to_owned(), "requested".to_owned());
    }

    /// `properties` are the JVM's, which may limit protocols and cipher suites.
    pub fn load(mut self, listener: &str, properties: &Props) -> Result<Arc<ListenerTls>, String> {
        for (key, option) in
            [(PROTOCOLS, "jdk.tls.server.protocols"), (CIPHER_SUITES, "jdk.tls.server.cipherSuites")]
        {
            self.set(key, option, properties.get(option));
        }
        let load = || {
            if !["ssl.keystore.location", "ssl.keystore.key"].iter().any(|key| self.props.contains_key(*key))
            {
                return Err("TLS is on, and ssl.keystore.location is not set".to_owned());
            }
            let get = |key: &str| self.props.get(key).map(String::as_str);
            let context = tls::Context::load(&tls::Settings::of_listener(&get, listener, false)?)?;
            context.check_jvm_options().and_then(|()| context.accept()).map(|_| context)
        };
        let rename = |error: String| self.origins.iter().fold(error, |text, (key, to)| text.replace(key, to));
        let notify = Arc::new(|_, notice| {
            if let Notice::Log(line) = notice {
                log::from_core(&line);
            }
        });
        Ok(Arc::new(ListenerTls::new(listener, load().map_err(rename)?, false, notify)))
    }
}

/// Loads the stores again whenever their files change, until the process ends.
pub async fn reload_on_change(tls: Arc<ListenerTls>) {
    let mut last = None;
    loop {
        let tls = Arc::clone(&tls);
        last = tokio::task::spawn_blocking(move || maybe_reload(&tls, last)).await.ok();
        tokio::time::sleep(RELOAD_INTERVAL).await;
    }
}

/// The result of one look at the stores' files.
struct Checked {
    stamps: Vec<Stamp>,
    /// The reload failed, so the next look retries it.
    is_stale: bool,
}

fn maybe_reload(tls: &ListenerTls, last: Option<Checked>) -> Checked {
    let context = tls.context();
    let settings = context.settings();
    let mut checked = Checked { stamps: settings.files().map(stamp_of).collect(), is_stale: false };
    if let Some(last) = last.filter(|last| last.is_stale || last.stamps != checked.stamps) {
        let loaded = tls::Context::load(settings).and_then(|it| it.accept().map(|_| it));
        checked.is_stale = loaded.is_err();
        match loaded {
            Ok(context) => tls.replace(context),
            Err(_) if last.stamps == checked.stamps => {}
            Err(why) => log::error(
                "cannot reload the TLS stores; keeping the previous ones",
                &[("listener", &tls.name), ("why", &why)],
            ),
        }
    }
    checked
}

/// Reads a regular file. A pipe could block the admin thread for ever.
pub fn read(path: &str) -> Result<Vec<u8>, String> {
    let read = || {
        let mut bytes = Vec::new();
        if !std::fs::metadata(path)?.is_file() {
            return Err(std::io::Error::other("not a regular file"));
        }
        if std::fs::File::open(path)?.take(FILE_SIZE_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_SIZE_MAX
        {
            return Err(std::io::Error::other("larger than 1 MiB"));
        }
        Ok(bytes)
    };
    read().map_err(|error| format!("{path}: {error}"))
}

pub fn read_properties(path: &str) -> Result<Props, String> {
    properties::parse(&read(path)?).map(properties::into_props).map_err(|error| format!("{path}: {error}"))
}

/// Java takes every word but `true` for false. A misspelt switch must not turn security off.
pub fn switch(option: &str, value: Option<&str>, default: bool) -> Result<bool, String> {
    let Some(value) = value else { return Ok(default) };
    value.trim().to_ascii_lowercase().parse().map_err(|_| format!("{option} must be true or false"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn changed_key_store_is_reloaded_unless_it_is_invalid() {
        let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("protocol/security/tls/tests/data");
        let file = std::env::temp_dir().join(format!("corelog-java-reload-{}.pem", std::process::id()));
        std::fs::copy(data.join("server.pem"), &file).unwrap();
        let mut tls = Tls::default();
        tls.set("ssl.keystore.location", "keyStore", file.to_str());
        tls.set("ssl.keystore.type", "keyStoreType", Some("PEM"));
        tls.set("ssl.truststore.location", "trustStore", data.join("ca.crt").to_str());
        tls.set("ssl.truststore.type", "trustStoreType", Some("PEM"));
        let tls = tls.load("jmx-exporter", &Props::new()).unwrap();
        let first = tls.context().server_trust_pem();
        let checked = maybe_reload(&tls, None);
        std::fs::write(&file, "half").unwrap();
        let failed = maybe_reload(&tls, Some(checked));
        assert_eq!(tls.context().server_trust_pem(), first);
        std::fs::copy(data.join("renewed.pem"), &file).unwrap();
        // A failed reload is retried even if the files seem unchanged.
        maybe_reload(&tls, Some(Checked { stamps: maybe_reload(&tls, None).stamps, ..failed }));
        std::fs::remove_file(&file).unwrap();
        assert_ne!(tls.context().server_trust_pem(), first);
    }
}
