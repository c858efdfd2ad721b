//! Strimzi's config providers: `${secrets:NAMESPACE/NAME:KEY}` is a value of a Kubernetes Secret, and
//! likewise of a ConfigMap.
//!
//! The API server and the credentials come from a pod's environment and service account. No config can name
//! the server, so a dynamic config cannot send the token elsewhere. There is no default address, and a
//! kubeconfig is not read.
//!
//! HTTP 429 and 5xx and failures of the network are retried, since pods restart when the control plane is
//! busiest.
//!
//! Invariant: an error never has the token or a value.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use metadata::config::Props;
use regex::Regex;
use serde_json::Value;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::{Duration, Instant};
use tls::http::{Client, Failure, FailureKind, Response};

const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// For each object. Strimzi's provider retries for about 19 s.
pub const RETRY_TIME: Duration = Duration::from_secs(24);
/// For a dynamic config, whose AlterConfigs request is waiting.
pub const DYNAMIC_RETRY_TIME: Duration = Duration::from_secs(5);
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_millis(3200);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Kind {
    Secret,
    ConfigMap,
}

/// The data of the objects that were fetched, by their path as written.
#[derive(Default)]
pub struct Objects(HashMap<(Kind, String), Props>);

impl Kind {
    pub fn of_class(class: &str) -> Option<Self> {
        match class {
            "io.strimzi.kafka.KubernetesSecretConfigProvider" => Some(Self::Secret),
            "io.strimzi.kafka.KubernetesConfigMapConfigProvider" => Some(Self::ConfigMap),
            _ => None,
        }
    }
}

impl Objects {
    /// `key` may be a pattern with `*` and `?`, as in `*.crt`. The values of all matching keys are joined, in
    /// the order of the keys.
    pub fn get(
        &mut self,
        kind: Kind,
        path: &str,
        key: &str,
        separator: &str,
        retry_time: Duration,
    ) -> Result<Option<String>, String> {
        let data = match self.0.entry((kind, path.to_owned())) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let data = fetch(kind, path, retry_time)
                    .map_err(|cause| format!("Could not read the {kind:?} {path}: {cause}"))?;
                entry.insert(data)
            }
        };
        let pattern = regex::escape(key).replace(r"\*", ".*").replace(r"\?", ".");
        let pattern = Regex::new(&format!(r"\A{pattern}\z")).map_err(|_| "The key pattern is too long")?;
        let values: Vec<&str> =
            data.iter().filter(|(key, _)| pattern.is_match(key)).map(|(_, value)| &**value).collect();
        Ok((!values.is_empty()).then(|| values.join(separator)))
    }
}

fn fetch(kind: Kind, path: &str, retry_time: Duration) -> Result<Props, String> {
    let server = server()?;
    let (namespace, name) = match path.split_once('/') {
        Some((namespace, name)) => (namespace.to_owned(), name),
        None => {
            (variable("KUBERNETES_NAMESPACE").map_or_else(|| read(&account_file("namespace")), Ok)?, path)
        }
    };
    if !is_name(&namespace) || !is_name(name) {
        return Err("the path must be NAMESPACE/NAME or NAME".into());
    }
    let token_file =
        variable("KUBERNETES_AUTH_SERVICEACCOUNT_TOKEN").unwrap_or_else(|| account_file("token"));
    let token = variable("KUBERNETES_AUTH_TOKEN").map_or_else(|| read(&token_file), Ok)?;
    let ca = variable("KUBERNETES_CERTS_CA_FILE").unwrap_or_else(|| account_file("ca.crt"));
    let settings =
        tls::Settings::of_client(&|key| (key == "ssl.truststore.location").then_some(ca.as_str()))?;
    let resource = if kind == Kind::Secret { "secrets" } else { "configmaps" };
    let url = format!("{server}/api/v1/namespaces/{namespace}/{resource}/{name}");
    let headers = [("authorization", &*format!("Bearer {token}")), ("accept", "application/json")];
    let mut client = Client::new(&settings)?;
    client.proxy_rules = tls::proxy::Rules::Kubernetes;
    let began = Instant::now();
    let mut backoff = BACKOFF_MIN;
    let response = loop {
        let result = client.try_get(&url, &headers);
        match retry_delay(&result, backoff, retry_time.saturating_sub(began.elapsed())) {
            Some(delay) => std::thread::sleep(delay),
            None => break result.map_err(|failure| failure.message)?,
        }
        backoff = BACKOFF_MAX.min(backoff * 2);
    };
    let result: Result<Props, String> = match response.status {
        200 => data(kind, &response.body).ok_or_else(|| "the API server's response is malformed".into()),
        401 => Err("the API server rejected the token (HTTP 401)".into()),
        403 => Err("the service account may not get it (HTTP 403)".into()),
        404 => Err("it does not exist (HTTP 404)".into()),
        status => Err(format!("the API server responded with HTTP {status}")),
    };
    result.map_err(|cause| format!("{cause}; the server is {}", client.server(&url)))
}

/// `None` if the result is final. The last attempt starts when no time is `left`.
fn retry_delay(result: &Result<Response, Failure>, backoff: Duration, left: Duration) -> Option<Duration> {
    let requested = match result {
        Ok(Response { status: 429 | 500.., retry_after, .. }) => retry_after.unwrap_or_default(),
        Err(Failure { kind: FailureKind::Transient, .. }) => Duration::ZERO,
        _ => return None,
    };
    (!left.is_zero()).then(|| backoff.max(requested).min(left))
}

fn server() -> Result<String, String> {
    if let Some(url) = variable("KUBERNETES_MASTER") {
        if !url.starts_with("https://") {
            return Err("KUBERNETES_MASTER must start with https://".into());
        }
        return Ok(url.trim_end_matches('/').to_owned());
    }
    match (variable("KUBERNETES_SERVICE_HOST"), variable("KUBERNETES_SERVICE_PORT")) {
        (Some(host), Some(port)) if host.contains(':') => Ok(format!("https://[{host}]:{port}")),
        (Some(host), Some(port)) => Ok(format!("https://{host}:{port}")),
        _ => Err("neither KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT nor KUBERNETES_MASTER are set"
            .into()),
    }
}

/// A Secret may also hold binary values, such as a key store; they do not keep its other keys from being
/// read.
fn data(kind: Kind, body: &[u8]) -> Option<Props> {
    let object: Value = serde_json::from_slice(body).ok()?;
    let entries = object.as_object()?.get("data").and_then(Value::as_object).into_iter().flatten();
    let decode = |text: &str| match kind {
        Kind::Secret => Some(String::from_utf8_lossy(&STANDARD.decode(text).ok()?).into_owned()),
        Kind::ConfigMap => Some(text.to_owned()),
    };
    entries.map(|(key, value)| Some((key.clone(), decode(value.as_str()?)?))).collect()
}

/// A DNS subdomain, as Kubernetes requires. It cannot change the URL's path.
fn is_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.')
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn account_file(name: &str) -> String {
    format!("{SERVICE_ACCOUNT}/{name}")
}

fn read(path: &str) -> Result<String, String> {
    std::fs::read_to_string(path)
        .map(|text| text.trim().to_owned())
        .map_err(|error| format!("{path}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_transient_failures_are_retried_and_only_while_time_is_left() {
        let response = |status, seconds: Option<u64>| {
            Ok(Response {
                status,
                body: Vec::new(),
                retry_after: seconds.map(Duration::from_secs),
                cookie: None,
                location: None,
            })
        };
        let failure = |kind| Err(Failure { message: String::new(), kind });
        for (result, delay_ms) in [
            (response(200, Some(1)), None),
            (response(401, None), None),
            (response(403, None), None),
            (response(404, None), None),
            (response(429, Some(2)), Some(2000)),
            (response(429, Some(0)), Some(100)),
            (response(503, Some(u64::MAX)), Some(5000)),
            (response(500, None), Some(100)),
            (failure(FailureKind::Transient), Some(100)),
            (failure(FailureKind::Other), None),
        ] {
            let delay = |left| retry_delay(&result, BACKOFF_MIN, Duration::from_secs(left));
            assert_eq!([delay(5), delay(0)], [delay_ms.map(Duration::from_millis), None]);
        }
    }
}
