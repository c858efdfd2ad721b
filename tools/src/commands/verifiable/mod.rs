//! Clients for system tests, which print each event as a line of JSON on standard output.

pub mod consumer;
pub mod producer;
pub mod share_consumer;

use decode::internal::json::quoted;
use kafka_client::calendar;
use kafka_client::consumer::ConsumerRecord;
use std::io::{self, Write};

/// Prints an event with the current time. `rest` has its other fields, each after a comma.
fn event(name: &str, rest: &str, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{{\"timestamp\":{},\"name\":\"{name}\"{rest}}}", calendar::now())?;
    out.flush()
}

fn text(text: Option<&str>) -> String {
    text.map_or("null".to_owned(), quoted)
}

/// The fields of a `record_data` event. `topic` is a JSON string.
fn record_data(topic: &str, partition: i32, record: &ConsumerRecord<'_>) -> String {
    let shown = |bytes: Option<&[u8]>| text(bytes.map(String::from_utf8_lossy).as_deref());
    let key = shown(record.key);
    let value = shown(record.value);
    let offset = record.offset;
    format!(
        ",\"key\":{key},\"value\":{value},\"topic\":{topic},\"partition\":{partition},\"offset\":{offset}"
    )
}
