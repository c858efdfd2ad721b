//! Kafka's request logger, `kafka.request.logger`: one message per request, with Kafka's field names.
//!
//! Invariant: nothing of a request's or a response's body is logged but its size and a partition's name.

use std::time::Duration;

use super::slow::{SlowRequest, Stage, printable};
use super::trace::Trace;
use crate::messages::client::Client;
use crate::messages::effect::Effects;
use crate::messages::log::Level;

/// By [`Stage`].
const STAGES: [&str; 6] = [
    "requestQueueTimeMs",
    "localTimeMs",
    "remoteTimeMs",
    "throttleTimeMs",
    "responseQueueTimeMs",
    "sendTimeMs",
];

pub fn log(request: SlowRequest, client: &Client, trace: &Trace, protocol: &str, effects: &mut Effects) {
    let (Some(head), times) = (trace.head, request.times) else { return };
    let mut fields = vec![
        ("requestApiKey", head.key.code().to_string()),
        ("requestApiVersion", head.version.to_string()),
        ("correlationId", head.correlation_id.to_string()),
        ("clientId", request.client_id),
        ("requestApiKeyName", constant_case(head.key.name())),
    ];
    fields.extend(request.partition.map(|(topic, index)| ("partition", format!("{topic}-{index}"))));
    fields.extend([
        ("requestSizeInBytes", trace.request_size.to_string()),
        ("responseSizeInBytes", trace.response_size.to_string()),
        ("connection", client.address.to_string()),
        ("totalTimeMs", milliseconds(times.total())),
    ]);
    fields.extend(STAGES.into_iter().zip(Stage::ALL.map(|stage| milliseconds(times.of(stage)))));
    fields.extend([
        ("securityProtocol", protocol.to_owned()),
        ("principal", request.principal),
        ("listener", request.listener),
        ("softwareName", printable(&client.software.0)),
        ("softwareVersion", printable(&client.software.1)),
    ]);
    effects.log(Level::Debug, "Completed request", fields);
}

pub fn milliseconds(time: Duration) -> String {
    format!("{}.{:03}", time.as_millis(), time.as_micros() % 1000)
}

/// `ListOffsets` becomes `LIST_OFFSETS`.
fn constant_case(name: &str) -> String {
    let mut text = String::new();
    for char in name.chars() {
        if char.is_ascii_uppercase() && !text.is_empty() {
            text.push('_');
        }
        text.push(char.to_ascii_uppercase());
    }
    text
}
