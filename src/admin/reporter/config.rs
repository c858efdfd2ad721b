//! Reads the static settings of Strimzi's metrics reporter. A value that cannot be used gives a warning and
//! never stops the start, since no data depends on it.

use crate::admin::access::Users;
use crate::admin::java::options;
use crate::admin::listener::{Listener, REPORTER};
use metadata::config::Props;
use metadata::config::prometheus_reporter::{self, ALLOWLIST, Allowlist, LISTENER, LISTENER_ENABLE};

const URL_DEFAULT: &str = "http://:8080";

/// A key, and why its value is not used.
type Warning = (&'static str, &'static str);

#[derive(Debug, Default)]
pub struct Config {
    /// `None` if the reporter is off.
    pub listener: Option<Listener>,
    pub warning: Option<Warning>,
}

impl Config {
    /// On all addresses, the reporter may share its port with an admin listener that is not configured.
    pub fn read(props: &Props, admin: Option<&Listener>, metrics: Option<&Listener>) -> Self {
        let listener = match read_listener(props) {
            Ok(Some(listener)) => listener,
            off => return Self { listener: None, warning: off.err() },
        };
        let is_admin_configured = props.keys().any(|key| key.starts_with("corelog.admin."));
        let can_share = !is_admin_configured && !listener.is_loopback();
        let mut exclusive = admin.into_iter().filter(|_| !can_share).chain(metrics);
        if exclusive.any(|other| other.overlaps(&listener)) {
            let reason =
                "corelog.admin.listener or corelog.metrics.listener has this port; the reporter is off";
            return Self { listener: None, warning: Some((LISTENER, reason)) };
        }
        let is_invalid = props.get(ALLOWLIST).is_some_and(|text| Allowlist::parse(text).is_err());
        let reason = "must be regular expressions without look-around; only the process's metrics are served";
        Self { listener: Some(listener), warning: is_invalid.then_some((ALLOWLIST, reason)) }
    }
}

fn read_listener(props: &Props) -> Result<Option<Listener>, Warning> {
    if !prometheus_reporter::is_enabled(props) {
        let key = prometheus_reporter::KEYS.into_iter().find(|key| props.contains_key(*key));
        let reason = "no effect unless metric.reporters names Strimzi's ServerKafkaMetricsReporter";
        return key.map_or(Ok(None), |key| Err((key, reason)));
    }
    let is_enabled =
        props.get(LISTENER_ENABLE).map_or(Ok(true), |it| it.trim().to_lowercase().parse::<bool>());
    if !is_enabled.map_err(|_| (LISTENER_ENABLE, "must be true or false; the reporter is off"))? {
        return Ok(None);
    }
    let address = address(props.get(LISTENER).map_or(URL_DEFAULT, |url| url.trim()))
        .ok_or((LISTENER, "must be http://HOST:PORT or http://:PORT; the reporter is off"))?;
    Ok(Some(Listener { keys: &REPORTER, address, tls: None, users: Users::default(), has_jolokia: false }))
}

fn address(url: &str) -> Option<String> {
    let (host, port) = url.strip_prefix("http://")?.rsplit_once(':')?;
    let host = host.trim_matches(['[', ']']);
    let port = port.parse::<u16>().ok()?;
    host.chars()
        .all(|c| c.is_ascii_alphanumeric() || "-%._:".contains(c))
        .then(|| options::address(host, port))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::tests::with;

    #[test]
    fn reporter_shares_the_default_admin_port_and_warns_of_unusable_values() {
        let classes = prometheus_reporter::CLASSES.map(|(key, class)| format!("{key}={class}\n")).concat();
        for (lines, address, warned) in [
            ("allowlist=a.*", Some("0.0.0.0:8080"), None),
            ("allowlist=(", Some("0.0.0.0:8080"), Some(ALLOWLIST)),
            ("listener=http://:9404", Some("0.0.0.0:9404"), None),
            ("listener=http://[::1]:1", Some("[::1]:1"), None),
            ("listener=http://:9404\ncorelog.admin.users=a:b", None, Some(LISTENER)),
            ("listener=http://:1\ncorelog.metrics.listener=localhost:1", None, Some(LISTENER)),
            ("listener=http://localhost:9404", None, Some(LISTENER)),
            ("listener=https://:1", None, Some(LISTENER)),
            ("listener=http://:65536", None, Some(LISTENER)),
            ("listener.enable=FALSE", None, None),
            ("listener.enable=no", None, Some(LISTENER_ENABLE)),
        ] {
            let settings = with(&format!("{classes}prometheus.metrics.reporter.{lines}"), &[]);
            let warnings = crate::settings::config_warnings::find(&settings);
            assert_eq!(Vec::from_iter(warnings.iter().map(|it| &*it.key)), warned.as_slice(), "{lines}");
            assert_eq!(settings.reporter.listener.as_ref().map(|it| &*it.address), address, "{lines}");
            assert!(settings.admin.is_some(), "{lines}");
        }
    }
}
