//! Payloads here are written out by hand. `tests/console/formatters.test.js` has those of real serializers.

mod avro;
mod detector;
mod encode;
mod mutation;
mod protobuf;

use crate::{Error, Format, Schema, Source, Style};

const STANDARD: Style = Style::Standard { keeps_proto_names: false };

fn parse(format: Format, text: &str) -> Schema {
    Schema::parse(format, text, &[]).unwrap()
}

fn assert_rejected(format: Format, text: &str, cause: &str) {
    let error = Schema::parse(format, text, &[]).unwrap_err();
    assert!(error.contains(cause), "{text:.80}: {error}");
}

#[test]
fn json_keeps_its_order_and_digits_and_is_bounded_in_depth() {
    let decode = |text: &str| parse(Format::JsonSchema, "{}").decode(text.as_bytes(), STANDARD);
    assert_eq!(decode(r#"{ "b": 1.50, "a": [ "\" ] " ] }"#).unwrap(), r#"{"b":1.50,"a":["\" ] "]}"#);
    assert_eq!(decode(&("[".repeat(100_000) + &"]".repeat(100_000))), Err(Error::TooDeep));
    assert!(decode("{} x").is_err());
}
