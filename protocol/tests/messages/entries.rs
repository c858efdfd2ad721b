//! A table of all messages, with type-erased functions for each.

use protocol::{DecodeError, EncodeError, Message, Reader};

/// The number of unread bytes, and the re-encoded message.
pub type RoundTrip = (usize, Result<Vec<u8>, EncodeError>);

/// The versions and the codec of one message.
pub struct Entry {
    pub family: &'static str,
    pub name: &'static str,
    pub first: i16,
    pub last: i16,
    pub flexible: fn(i16) -> bool,
    /// Decodes and drops.
    pub decode: fn(&[u8], i16) -> Result<(), DecodeError>,
    /// Decodes and re-encodes.
    pub round_trip: fn(&[u8], i16) -> Result<RoundTrip, DecodeError>,
    /// Decodes, and formats the value with `Debug`.
    pub debug: fn(&[u8], i16) -> Result<String, DecodeError>,
    /// Encodes the default value.
    pub encoded_default: fn(i16) -> Result<Vec<u8>, EncodeError>,
}

macro_rules! entries {
    ($($family:ident $module:ident $name:ident;)*) => {
        pub static ENTRIES: &[Entry] = &[$({
            use protocol::$family::$module::$name as Type;
            Entry {
                family: stringify!($family),
                name: <Type as Message>::NAME,
                first: <Type as Message>::MIN_VERSION,
                last: <Type as Message>::MAX_VERSION,
                flexible: <Type as Message>::flexible,
                decode: |bytes, v| Type::decode(&mut Reader::new(bytes), v).map(drop),
                round_trip: |bytes, v| {
                    let r = &mut Reader::new(bytes);
                    let value = Type::decode(r, v)?;
                    let mut out = Vec::new();
                    let encoded = value.encode(&mut out, v);
                    Ok((r.remaining(), encoded.map(|()| out)))
                },
                debug: |bytes, v| Ok(format!("{:?}", Type::decode(&mut Reader::new(bytes), v)?)),
                encoded_default: |v| {
                    let mut out = Vec::new();
                    Type::default().encode(&mut out, v).map(|()| out)
                },
            }
        }),*];
    };
}

protocol::for_each_message!(entries);

/// Finds a message by name.
pub fn find(name: &str) -> &'static Entry {
    ENTRIES.iter().find(|entry| entry.name == name).unwrap_or_else(|| panic!("no message {name}"))
}
