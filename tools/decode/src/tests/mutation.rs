//! Mutated schemas and payloads give valid JSON or an error, never a panic. `DECODE_SEEDS` sets the number.

use super::*;
use crate::Detector;
use base64::Engine;
use prost_reflect::prost::Message;
use protocol::rng::Rng;

fn seeds() -> impl Iterator<Item = Rng> {
    (0..std::env::var("DECODE_SEEDS").map_or(200, |count| count.parse().unwrap())).map(Rng::new)
}

/// Replaces, deletes or copies a few items.
fn mutate<T: Clone>(items: &[T], others: &[T], rng: &mut Rng) -> Vec<T> {
    let mut below = |bound: usize| rng.below(bound as u64) as usize;
    let mut out = items.to_vec();
    for _ in 0..=below(3) {
        let index = below(out.len().max(1));
        let other = others[below(others.len())].clone();
        match below(6) {
            _ if out.is_empty() => out.push(other),
            0 => _ = out.remove(index),
            1 => _ = out.splice(index..index, items.iter().skip(below(items.len())).take(below(12)).cloned()),
            2 => _ = out.splice(index..index, vec![other; below(10)]),
            3 => out[index] = items[below(items.len())].clone(),
            _ => out[index] = other,
        }
    }
    out
}

fn mutate_bytes(bytes: &[u8], rng: &mut Rng) -> Vec<u8> {
    mutate(bytes, &Vec::from_iter((0..=255).chain(0..32)), rng)
}

fn mutate_text(text: &str, rng: &mut Rng) -> String {
    const WORDS: &str = "0 -1 2147483647 -2147483648 18446744073709551615 1e999 group extend extensions map \
        default repeated required null [] {} '\\é' '\\U99999999' . /";
    let is_same_word =
        |a: &u8, b: &u8| (a.is_ascii_alphanumeric() && b.is_ascii_alphanumeric()) || *b == b' ';
    let tokens = Vec::from_iter(text.as_bytes().chunk_by(is_same_word));
    let words = Vec::from_iter(WORDS.split_inclusive(' ').map(str::as_bytes));
    String::from_utf8_lossy(&mutate(&tokens, &words, rng).concat()).into_owned()
}

fn assert_json(text: &str) {
    assert!(serde_json::from_str::<serde_json::Value>(text).is_ok(), "{text}");
}

fn check(format: Format, original: &str, payload: &[u8], mutant: impl Fn(&mut Rng) -> String) {
    let original = parse(format, original);
    let mut parsed_count = 0;
    for mut rng in seeds() {
        let schema = Schema::parse(format, &mutant(&mut rng), &[]);
        parsed_count += usize::from(schema.is_ok());
        for style in [Style::Plain, STANDARD].repeat(5) {
            let json = schema.as_ref().unwrap_or(&original).decode(&mutate_bytes(payload, &mut rng), style);
            json.iter().for_each(|json| assert_json(json));
            if let (Ok(json), Style::Plain) = (json, style) {
                let schema = schema.as_ref().unwrap_or(&original);
                for encoded in
                    [mutate_text(&json, &mut rng), json].iter().filter_map(|it| schema.encode(it).ok())
                {
                    let payload = [encoded.indexes, encoded.body].concat();
                    assert!(!matches!(
                        schema.decode(&payload, style),
                        Err(Error::Truncated | Error::Malformed(_))
                    ));
                }
            }
        }
    }
    assert!(parsed_count > 0);
}

#[test]
fn mutated_avro_does_not_panic() {
    check(Format::Avro, avro::SCHEMA, avro::PAYLOAD, |rng| mutate_text(avro::SCHEMA, rng));
}

#[test]
fn mutated_proto_text_does_not_panic() {
    let text = protobuf::SCHEMA.to_owned()
        + "enum F { X = 0; Y = -1; reserved 2, 5 to 6; } message N { reserved 1, 3 to 4; }";
    check(Format::Protobuf, &text, protobuf::PAYLOAD, |rng| mutate_text(&text, rng));
}

#[test]
fn mutated_descriptor_does_not_panic() {
    let mut file = protox_parse::parse("", protobuf::SCHEMA).unwrap();
    file.source_code_info = None;
    let bytes = file.encode_to_vec();
    let base64 = base64::engine::general_purpose::STANDARD;
    check(Format::Protobuf, &base64.encode(&bytes), protobuf::PAYLOAD, |rng| {
        base64.encode(mutate_bytes(&bytes, rng))
    });
}

#[test]
fn mutated_records_without_a_schema_do_not_panic() {
    let framed = [b"\0\0\0\0\x01", protobuf::PAYLOAD].concat();
    for topic in
        ["t", "__consumer_offsets", "__transaction_state", "__share_group_state", "__remote_log_metadata"]
    {
        let mut reader = Detector::new(topic, None);
        for mut rng in seeds() {
            let key = mutate_bytes(detector::OFFSET_KEY, &mut rng);
            let value = mutate_bytes(if topic == "t" { &framed } else { detector::OFFSET_VALUE }, &mut rng);
            let decoded = [reader.key(&key), reader.value(Some(&key), &value)];
            decoded.into_iter().filter_map(|it| it?.content).for_each(|(_, json)| assert_json(&json));
        }
    }
}
