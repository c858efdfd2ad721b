//! The keys of the management port, of signed updates and of the config server. Pure.

use fleet::keys::PublicKey;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

pub const TRUST: &str = "appliance.management.trust";
pub const KEY: &str = "appliance.management.key";
pub const LISTENER: &str = "appliance.management.listener";
pub const PUBLIC_KEYS: &str = "appliance.update.public.keys";
pub const URL: &str = "appliance.config.url";
pub const URL_TRUST: &str = "appliance.config.trust";
pub const TIMEOUT: &str = "appliance.config.timeout.seconds";

/// An empty text is not set.
#[derive(Clone, PartialEq)]
pub struct Settings {
    pub trust: String,
    pub key: String,
    /// `HOST:PORT`, where the host is empty, an address or a placeholder.
    pub listener: String,
    pub public_keys: Vec<PublicKey>,
    pub url: String,
    pub url_trust: String,
    /// How long a new config may stay on trial.
    pub timeout: Duration,
}

impl Default for Settings {
    fn default() -> Settings {
        let (trust, key, public_keys, url, url_trust) = Default::default();
        let listener = format!(":{}", fleet::DEFAULT_PORT);
        let timeout = Duration::from_mins(10);
        Settings { trust, key, listener, public_keys, url, url_trust, timeout }
    }
}

/// Leaves out the key, and the URL, which may have a token.
impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Settings").field("listener", &self.listener).finish_non_exhaustive()
    }
}

impl Settings {
    /// Returns whether the key is one of these settings.
    pub fn set(&mut self, key: &str, value: &str) -> Result<bool, &'static str> {
        match key {
            TRUST | URL_TRUST if value.contains("PRIVATE KEY") => return Err("must not have a private key"),
            KEY if !value.contains("PRIVATE KEY") => return Err("needs a private key and its certificate"),
            TRUST => self.trust = pem(value)?,
            KEY => self.key = pem(value)?,
            URL_TRUST => self.url_trust = pem(value)?,
            LISTENER if is_listener(value) => self.listener = value.into(),
            LISTENER => return Err("needs :PORT, ADDRESS:PORT or {address.NAME}:PORT"),
            PUBLIC_KEYS => self.public_keys = public_keys(value)?,
            URL if is_url(value) => self.url = value.into(),
            URL => return Err("needs an https:// address, in which {mac} and {serial} are replaced"),
            TIMEOUT => {
                let seconds = value.parse().ok().filter(|seconds| (20..=86_400).contains(seconds));
                self.timeout = Duration::from_secs(seconds.ok_or("needs 20 to 86400")?);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    pub fn validate(&self) -> Result<(), String> {
        match self.is_port_open() && self.key.is_empty() {
            true => Err(format!("{TRUST} needs {KEY}; `corelog appliance keys` writes both")),
            false => Ok(()),
        }
    }

    pub fn has_same_port(&self, other: &Settings) -> bool {
        (&self.trust, &self.key, &self.listener) == (&other.trust, &other.key, &other.listener)
    }

    pub fn is_port_open(&self) -> bool {
        !self.trust.is_empty()
    }
}

pub fn public_keys(value: &str) -> Result<Vec<PublicKey>, &'static str> {
    let keys: Option<_> = value.split(',').map(|key| PublicKey::parse(key.trim())).collect();
    keys.ok_or("needs Ed25519 public keys in base64, as `corelog appliance keys` writes them")
}

/// The rest of an incomplete block would be taken for keys, which errors print.
fn pem(value: &str) -> Result<String, &'static str> {
    let is_complete = value.matches("-----BEGIN").count() == value.matches("-----END").count();
    match is_complete && value.contains("-----END CERTIFICATE") {
        true => Ok(value.into()),
        false => Err("needs PEM text with a certificate, and a backslash after each line but the last"),
    }
}

fn is_listener(value: &str) -> bool {
    value.rsplit_once(':').is_some_and(|(host, port)| {
        let is_placeholder = host == "{address}" || host.starts_with("{address.") && host.ends_with('}');
        let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        (host.is_empty() || is_placeholder || is_address) && port.parse::<u16>().is_ok_and(|port| port > 0)
    })
}

fn is_url(value: &str) -> bool {
    let plain = value.replace("{mac}", "0").replace("{serial}", "0");
    plain.strip_prefix("https://").is_some_and(|rest| !rest.is_empty() && !rest.starts_with('/'))
        && plain.chars().all(|c| c.is_ascii_graphic() && !"{}".contains(c))
}
