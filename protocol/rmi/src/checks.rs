//! What must hold for any bytes from a JMX client. The unit tests and the fuzz target `rmi` share it.

use crate::call;
use crate::reader::{DEPTH_MAX, Error, Reader, Value};
use std::collections::HashMap;

/// A message ends where it ended however much follows, and is incomplete without its last byte. The stream
/// after the first byte is never parsed into a value deeper than the limit.
pub fn messages(bytes: &[u8]) {
    let mut rest = bytes;
    while let Ok((_, size)) = call::parse(rest) {
        assert_eq!(call::parse(&rest[..size]).map(|(_, size)| size), Ok(size));
        assert_eq!(call::parse(&rest[..size - 1]).err(), Some(Error::Incomplete));
        rest = &rest[size..];
    }
    let Ok(mut reader) = Reader::new(bytes.get(1..).unwrap_or_default()) else { return };
    let _header = reader.block::<34>();
    while let Ok(value) = reader.value() {
        assert!(depth(&value, &mut HashMap::new()) <= DEPTH_MAX);
    }
}

/// `known` has the depths of shared values, by address.
fn depth(value: &Value, known: &mut HashMap<*const u8, usize>) -> usize {
    let (address, fields) = match value {
        Value::Array(items) => (items.as_ptr().cast(), &[][..]),
        Value::Object(object) => (std::rc::Rc::as_ptr(object).cast(), &object.fields[..]),
        _ => return 1,
    };
    if let Some(depth) = known.get(&address) {
        return *depth;
    }
    let children = fields.iter().map(|(_, value)| value).chain(value.items());
    let depth = 1 + children.map(|child| depth(child, known)).max().unwrap_or(0);
    known.insert(address, depth);
    depth
}
