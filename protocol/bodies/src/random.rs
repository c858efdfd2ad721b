//! Random valid bodies in canonical encoding: decoding and encoding them again gives the same bytes.

use protocol::Rng;
use protocol_codegen::schema::{Field, Message, Type};

use crate::writer::{self, ArraySize, FieldPath, Fill};

/// Builds a body of `message` in `version`. Each tagged field is present half of the time.
pub fn body(message: &Message, version: i16, rng: &mut Rng) -> Vec<u8> {
    writer::write(message, version, &mut Random(rng))
}

struct Random<'a>(&'a mut Rng);

impl Random<'_> {
    fn len(&mut self, at: FieldPath<'_>) -> usize {
        let len = if self.0.one_in(20) { 300 } else { self.0.below(12) as usize };
        len + usize::from(at.is_set)
    }
}

impl Fill for Random<'_> {
    fn is_null(&mut self, at: FieldPath<'_>) -> bool {
        let field = at.field();
        let is_default = field.default.as_deref() == Some("null") || field.records;
        if at.is_set { !is_default } else { self.0.one_in(3) }
    }

    fn is_tagged(&mut self, _: &Field) -> bool {
        self.0.one_in(2)
    }

    fn text(&mut self, at: FieldPath<'_>) -> Vec<u8> {
        (0..self.len(at)).map(|_| b' ' + self.0.below(95) as u8).collect()
    }

    fn bytes(&mut self, at: FieldPath<'_>) -> Vec<u8> {
        let mut bytes = vec![0; self.len(at)];
        self.0.fill(&mut bytes);
        bytes
    }

    fn array_size(&mut self, at: FieldPath<'_>) -> ArraySize {
        let most = if at.path.len() > 3 { 2 } else { 4 };
        ArraySize { count: self.0.below(most) as usize + usize::from(at.is_set), repeats: 1, size_max: 0 }
    }

    fn number(&mut self, at: FieldPath<'_>, size: usize) -> i64 {
        let field = at.field();
        let value = self.0.next_u64() as i64;
        if field.ty == Type::Primitive("float64".into()) {
            // Avoid NaN and both zeros.
            return ((value % 1000 + 1001) as f64 / 8.0).to_bits() as i64;
        }
        if !at.is_set {
            return value;
        }
        let is_bool = field.ty == Type::Primitive("bool".into());
        let default = match field.default.as_deref() {
            None | Some("false") => 0,
            Some("true") => 1,
            Some(hex) if hex.starts_with("0x") => i64::from_str_radix(&hex[2..], 16).expect("hexadecimal"),
            Some(number) => number.parse().expect("a number"),
        };
        let bits = if is_bool { 1 } else { 8 * size };
        let is_default = (value ^ default) << (64 - bits) == 0;
        if is_default { value ^ 1 } else { value }
    }

    fn id(&mut self, _: FieldPath<'_>) -> [u8; 16] {
        let mut id = [7; 16];
        id[..8].copy_from_slice(&self.0.next_u64().to_be_bytes());
        id
    }
}
