//! The properties of every message's codec on any input: allocation is bounded by the input size, and a
//! decoded value survives a round trip with a stable encoding.

#[path = "../../tests/messages/allocation.rs"]
mod allocation;

pub use allocation::counted;
use protocol::{EncodeError, Message, Reader};

/// Checks a body in a version.
pub type Check = fn(&[u8], i16);

/// The allocation limit for decoding `len` bytes: a few Rust structs per byte, because the smallest wire
/// element has one byte, plus the initial capacity of arrays.
fn allocated_max(len: usize) -> usize {
    64 * len + 3 * 64 * 1024
}

/// Returns the decoded value and its encoding, or `None` if decoding fails. The value is returned as text,
/// because a NaN does not equal itself.
fn once<'a, T: Message<'a> + std::fmt::Debug>(bytes: &'a [u8], v: i16) -> Option<(String, Vec<u8>)> {
    let (value, _, allocated) = counted(|| T::decode(&mut Reader::new(bytes), v));
    assert!(allocated <= allocated_max(bytes.len()), "{} allocated {allocated}", T::NAME);
    let value = value.ok()?;
    let mut out = Vec::new();
    match value.encode(&mut out, v) {
        Ok(()) => Some((format!("{value:?}"), out)),
        // Replacing invalid UTF-8 makes a string longer.
        Err(EncodeError::TooLong) => None,
        Err(error) => panic!("{error}"),
    }
}

macro_rules! entries {
    ($($family:ident $module:ident $name:ident;)*) => {
        /// Name and check of every message.
        pub static ENTRIES: &[(&str, Check)] = &[$({
            use protocol::$family::$module::$name as Type;
            (<Type as Message>::NAME, |bytes, v| {
                let Some((shown, out)) = once::<Type>(bytes, v) else { return };
                let (shown_again, out_again) = once::<Type>(&out, v).expect("what was written can be read");
                assert_eq!(shown, shown_again);
                assert_eq!(out, out_again);
            })
        }),*];
    };
}

protocol::for_each_message!(entries);
