//! Reads and writes the primitives that Avro and Protobuf share.

use crate::Error;
use prost_reflect::prost::encoding::{decode_varint, encode_varint};

/// The unread bytes.
pub struct Input<'a>(pub &'a [u8]);

impl<'a> Input<'a> {
    pub fn varint(&mut self) -> Result<u64, Error> {
        let error =
            if self.0.len() < 10 { Error::Truncated } else { Error::Malformed("a varint is too long") };
        decode_varint(&mut self.0).map_err(|_| error)
    }

    pub fn zigzag(&mut self) -> Result<i64, Error> {
        self.varint().map(unzigzag)
    }

    pub fn take(&mut self, size: impl TryInto<usize>) -> Result<&'a [u8], Error> {
        let size = size.try_into().map_err(|_| Error::Malformed("a length is negative"))?;
        self.0.split_off(..size).ok_or(Error::Truncated)
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        self.take(N)?.try_into().map_err(|_| Error::Truncated)
    }
}

pub fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

pub fn push_zigzag(out: &mut Vec<u8>, value: i64) {
    encode_varint(((value << 1) ^ (value >> 63)) as u64, out);
}

/// The bytes as text, if they are UTF-8 without control characters other than white space.
pub fn as_text(bytes: &[u8]) -> Option<&str> {
    let has_control = bytes.iter().any(|byte| byte.is_ascii_control() && !b"\t\n\r".contains(byte));
    if has_control { None } else { std::str::from_utf8(bytes).ok() }
}

pub fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    let bytes = u128::from_str_radix(&text.replace('-', ""), 16).ok()?.to_be_bytes();
    uuid(bytes).eq_ignore_ascii_case(text).then_some(bytes)
}

pub fn uuid(bytes: [u8; 16]) -> String {
    let hex = format!("{:032x}", u128::from_be_bytes(bytes));
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}
