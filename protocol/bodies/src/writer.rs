//! Encodes a message from its schema table: lengths, nulls, structs and tagged fields, compact or not.
//!
//! A `Fill` supplies the values, field by field in wire order.

use protocol_codegen::schema::{Field, Message, Struct, Type};

/// The position of a value in a message.
#[derive(Clone, Copy)]
pub struct FieldPath<'a> {
    /// The fields from the top of the message down to the value's own field.
    pub path: &'a [&'a Field],
    /// Whether the value, or a struct's first value, must differ from the default. A tagged field with its
    /// default value is never encoded.
    pub is_set: bool,
}

impl<'a> FieldPath<'a> {
    #[must_use]
    pub fn field(&self) -> &'a Field {
        self.path.last().expect("every value belongs to a field")
    }
}

/// The size of an array: `count` elements are generated, and the sequence is written `repeats` times, or
/// fewer times if it would exceed `size_max` bytes.
#[derive(Clone, Copy)]
pub struct ArraySize {
    pub count: usize,
    pub repeats: usize,
    pub size_max: usize,
}

/// Chooses the values of a body.
pub trait Fill {
    /// Whether a nullable field is null.
    fn is_null(&mut self, at: FieldPath<'_>) -> bool;
    /// Whether a tagged field is present.
    fn is_tagged(&mut self, field: &Field) -> bool;
    /// The bytes of a string.
    fn text(&mut self, at: FieldPath<'_>) -> Vec<u8>;
    /// Bytes or records.
    fn bytes(&mut self, at: FieldPath<'_>) -> Vec<u8>;
    /// How many elements an array has.
    fn array_size(&mut self, at: FieldPath<'_>) -> ArraySize;
    /// Chooses an integer, a bool or the bits of a float. Only its lowest `size` bytes are encoded.
    fn number(&mut self, at: FieldPath<'_>, size: usize) -> i64;
    fn id(&mut self, at: FieldPath<'_>) -> [u8; 16];
}

/// Encodes a whole message body.
pub fn write(message: &Message, version: i16, fill: &mut dyn Fill) -> Vec<u8> {
    let flexible = message.flexible.contains(version);
    let mut writer = Writer { message, version, flexible, fill, out: Vec::new(), path: Vec::new() };
    writer.structure(&message.structs[0], false);
    writer.out
}

struct Writer<'m, 'f> {
    message: &'m Message,
    version: i16,
    flexible: bool,
    fill: &'f mut dyn Fill,
    out: Vec<u8>,
    path: Vec<&'m Field>,
}

impl<'m> Writer<'m, '_> {
    fn uvarint(&mut self, mut value: usize) {
        while value >= 0x80 {
            self.out.push(value as u8 | 0x80);
            value >>= 7;
        }
        self.out.push(value as u8);
    }

    /// `None` is null. `size` is the width of the length field in non-flexible versions.
    fn length(&mut self, len: Option<usize>, size: usize) {
        if self.flexible {
            self.uvarint(len.map_or(0, |len| len + 1));
        } else {
            let len = len.map_or(-1, |len| len as i64);
            self.out.extend_from_slice(&len.to_be_bytes()[8 - size..]);
        }
    }

    fn structure(&mut self, one: &'m Struct, mut is_set: bool) {
        let version = self.version;
        let is_present = |field: &&Field| field.versions.contains(version);
        let tag_of =
            |field: &Field| field.tag.filter(|(_, versions)| versions.contains(version)).map(|(tag, _)| tag);
        for field in one.fields.iter().filter(is_present).filter(|field| tag_of(field).is_none()) {
            self.field(field, is_set, false);
            is_set = false;
        }
        if !self.flexible {
            return;
        }
        let tagged = one.fields.iter().filter(is_present);
        let mut tagged: Vec<(u32, &Field)> = tagged
            .filter_map(|field| tag_of(field).map(|tag| (tag, field)))
            .filter(|(_, field)| self.fill.is_tagged(field))
            .collect();
        tagged.sort_by_key(|&(tag, _)| tag);
        self.uvarint(tagged.len());
        for (tag, field) in tagged {
            self.uvarint(tag as usize);
            let outer = std::mem::take(&mut self.out);
            self.field(field, true, true);
            let value = std::mem::replace(&mut self.out, outer);
            self.uvarint(value.len());
            self.out.extend(value);
        }
    }

    fn field(&mut self, field: &'m Field, is_set: bool, is_tagged: bool) {
        self.path.push(field);
        let flexible = self.flexible;
        self.flexible &= !field.inflexible;
        let may_be_null = field.nullable.contains(self.version);
        let is_null = may_be_null && self.fill.is_null(FieldPath { path: &self.path, is_set });
        if matches!(field.ty, Type::Struct(_)) && may_be_null {
            match (is_null, is_tagged) {
                (true, true) => self.out.push(0),
                (true, false) => self.out.push(0xff),
                (false, _) => self.out.push(1),
            }
        }
        match &field.ty {
            Type::Struct(_) if is_null => {}
            Type::String if is_null => self.length(None, 2),
            Type::Bytes | Type::Array(_) if is_null => self.length(None, 4),
            ty => self.value(ty, is_set),
        }
        self.flexible = flexible;
        self.path.pop();
    }

    fn value(&mut self, ty: &'m Type, is_set: bool) {
        let at = FieldPath { path: &self.path, is_set };
        match ty {
            Type::Primitive(name) => {
                let size = match name.as_str() {
                    "bool" | "int8" => 1,
                    "int16" | "uint16" => 2,
                    "int32" | "uint32" => 4,
                    "int64" | "float64" => 8,
                    "uuid" => return self.out.extend(self.fill.id(at)),
                    other => panic!("no size of {other}"),
                };
                let value = self.fill.number(at, size);
                let value = if name == "bool" { value & 1 } else { value };
                self.out.extend_from_slice(&value.to_be_bytes()[8 - size..]);
            }
            Type::String => {
                let text = self.fill.text(at);
                self.length(Some(text.len()), 2);
                self.out.extend(text);
            }
            Type::Bytes => {
                let bytes = self.fill.bytes(at);
                self.length(Some(bytes.len()), 4);
                self.out.extend(bytes);
            }
            Type::Array(inner) => {
                let array_size = self.fill.array_size(at);
                let outer = std::mem::take(&mut self.out);
                (0..array_size.count).for_each(|_| self.value(inner, false));
                let elements = std::mem::replace(&mut self.out, outer);
                let repeats = array_size.repeats.min(array_size.size_max / elements.len().max(1)).max(1);
                self.length(Some(array_size.count * repeats), 4);
                (0..repeats).for_each(|_| self.out.extend_from_slice(&elements));
            }
            Type::Struct(name) => {
                let message = self.message;
                let one = message.structs.iter().find(|one| one.name == *name).expect("it is in the table");
                self.structure(one, is_set);
            }
        }
    }
}
