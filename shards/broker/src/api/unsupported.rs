//! Logs a client whose API or version the listener does not serve, such as one that Kafka 4.0 removed
//! (KIP-896). Its connection is closed without a response, so the log is the only place that says why.

use protocol::{ApiKey, Mono};

use crate::messages::client::Client;
use crate::messages::effect::Effects;
use crate::messages::log::Level;
use crate::node::Node;
use crate::timing::slow::printable;

/// Logs the first such request of each client id, API and version. Any other frame is ignored.
#[cold]
pub fn maybe_log(now: Mono, node: &mut Node, client: &Client, frame: &[u8], effects: &mut Effects) {
    let Some((code, version, id)) = header(frame) else { return };
    let key = ApiKey::try_from(code).ok();
    let kind = node.listener(client.listener).kind;
    let has_unstable = node.identity.config.fixed.unstable_api_versions_enable;
    let served = key.and_then(|key| super::range(key, kind, has_unstable));
    if served.is_some_and(|(min, max)| (min..=max).contains(&version)) {
        return;
    }
    let id = printable(&String::from_utf8_lossy(id));
    if !node.identity.shared.old_clients.insert((code, version, &id)) {
        return;
    }
    let listener = node.listener(client.listener).name.clone();
    node.log_limiter.log(
        now,
        effects,
        Level::Warn,
        "unsupported API version; closing the connection",
        || {
            vec![
                ("api", key.map_or_else(|| code.to_string(), |key| key.name().to_owned())),
                ("version", version.to_string()),
                ("supported", served.map_or_else(|| "none".to_owned(), |(min, max)| format!("{min}-{max}"))),
                ("id", id),
                ("principal", printable(&client.principal)),
                ("client", client.address.to_string()),
                ("listener", listener),
            ]
        },
    );
}

/// The API key, version and client id, which all request headers begin with.
fn header(frame: &[u8]) -> Option<(i16, i16, &[u8])> {
    let number = |at: usize| Some(i16::from_be_bytes(*frame.get(at..)?.first_chunk()?));
    let id = frame.get(10..)?.get(..number(8)?.max(0) as usize)?;
    Some((number(0)?, number(2)?, id))
}
