//! Writes a Java serialization stream as RMI marshals it: each class descriptor has a null code base.
//!
//! A descriptor may leave out fields and superclasses, which Java then sets to their defaults. The caller
//! writes an object's fields in the descriptor's order, those of superclasses first.

use crate::reader::{
    ARRAY, BLOCK, BLOCK_END, CLASS_DESCRIPTOR, ENUM, HANDLE_BASE, HAS_WRITE_METHOD, LONG_BLOCK, LONG_STRING,
    NULL, OBJECT, REFERENCE, STREAM_HEADER, STRING,
};

const IS_SERIALIZABLE: u8 = 0x02;
const IS_ENUM: u8 = 0x10;

#[derive(Clone, Copy)]
pub struct Class {
    pub name: &'static str,
    /// `serialVersionUID`
    version: i64,
    flags: u8,
    /// Names and signatures. Primitives come first.
    fields: &'static [(&'static str, &'static str)],
    parent: Option<&'static Class>,
}

pub const STRING_ARRAY: Class = Class::new("[Ljava.lang.String;", -5921575005990323385, &[]);
pub const OBJECT_NAME: Class =
    Class::new("javax.management.ObjectName", 1081892073854801359, &[]).with_annotations();
const ENUM_BASE: Class = Class { flags: IS_SERIALIZABLE | IS_ENUM, ..Class::new("java.lang.Enum", 0, &[]) };

pub struct Writer {
    bytes: Vec<u8>,
    /// The classes that the stream has described, with their handles.
    classes: Vec<(&'static str, u32)>,
    handle_next: u32,
}

impl Class {
    pub const fn new(
        name: &'static str,
        version: i64,
        fields: &'static [(&'static str, &'static str)],
    ) -> Self {
        Self { name, version, flags: IS_SERIALIZABLE, fields, parent: None }
    }

    /// The class has a `writeObject` method, so its part of an object needs [`Writer::end`].
    pub const fn with_annotations(self) -> Self {
        Self { flags: self.flags | HAS_WRITE_METHOD, ..self }
    }

    pub const fn extends(self, parent: &'static Class) -> Self {
        Self { parent: Some(parent), ..self }
    }
}

impl Writer {
    /// Starts a stream after the byte that gives the type of an RMI message.
    pub fn new(message_type: u8) -> Self {
        let bytes = [&[message_type][..], &STREAM_HEADER].concat();
        Self { bytes, classes: Vec::new(), handle_next: HANDLE_BASE }
    }

    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }

    /// Writes primitives between objects, or in annotations.
    pub fn block(&mut self, bytes: &[u8]) -> &mut Self {
        match u8::try_from(bytes.len()) {
            Ok(size) => self.raw(&[BLOCK, size]),
            Err(_) => self.raw(&[LONG_BLOCK]).raw(&(bytes.len() as u32).to_be_bytes()),
        };
        self.raw(bytes)
    }

    /// Writes primitive fields.
    pub fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.bytes.extend_from_slice(bytes);
        self
    }

    pub fn null(&mut self) -> &mut Self {
        self.raw(&[NULL])
    }

    /// Ends annotations.
    pub fn end(&mut self) -> &mut Self {
        self.raw(&[BLOCK_END])
    }

    pub fn text(&mut self, text: &str) -> &mut Self {
        let bytes = encode(text);
        match u16::try_from(bytes.len()) {
            Ok(size) => self.raw(&[STRING]).raw(&size.to_be_bytes()),
            Err(_) => self.raw(&[LONG_STRING]).raw(&(bytes.len() as u64).to_be_bytes()),
        };
        self.handle_next += 1;
        self.raw(&bytes)
    }

    /// Starts an object, whose fields follow.
    pub fn object(&mut self, class: &Class) -> &mut Self {
        self.start(OBJECT, class)
    }

    /// Starts an array, whose elements follow.
    pub fn array(&mut self, class: &Class, count: usize) -> &mut Self {
        self.start(ARRAY, class).raw(&(count as u32).to_be_bytes())
    }

    pub fn texts(&mut self, texts: &[&str]) -> &mut Self {
        texts.iter().fold(self.array(&STRING_ARRAY, texts.len()), |writer, text| writer.text(text))
    }

    pub fn object_name(&mut self, name: &str) -> &mut Self {
        self.object(&OBJECT_NAME).text(name).end()
    }

    /// Writes a constant of an enum.
    pub fn constant(&mut self, class: &'static str, name: &str) -> &mut Self {
        self.start(ENUM, &Class { name: class, ..ENUM_BASE }.extends(&ENUM_BASE)).text(name)
    }

    fn start(&mut self, tag: u8, class: &Class) -> &mut Self {
        self.raw(&[tag]).class(class).handle_next += 1;
        self
    }

    fn class(&mut self, class: &Class) -> &mut Self {
        if let Some(&(_, handle)) = self.classes.iter().find(|(name, _)| *name == class.name) {
            return self.raw(&[REFERENCE]).raw(&handle.to_be_bytes());
        }
        self.classes.push((class.name, self.handle_next));
        self.handle_next += 1;
        self.raw(&[CLASS_DESCRIPTOR]).raw(&utf(class.name)).raw(&class.version.to_be_bytes());
        self.raw(&[class.flags]).raw(&(class.fields.len() as u16).to_be_bytes());
        for (name, signature) in class.fields {
            self.raw(&signature.as_bytes()[..1]).raw(&utf(name));
            if signature.len() > 1 {
                self.text(signature);
            }
        }
        self.null().end();
        match class.parent {
            Some(parent) => self.class(parent),
            None => self.null(),
        }
    }
}

/// A text as `writeUTF` writes it, truncated to the size that this allows.
pub fn utf(text: &str) -> Vec<u8> {
    let mut bytes = encode(text);
    bytes.truncate(u16::MAX.into());
    [&(bytes.len() as u16).to_be_bytes()[..], &bytes].concat()
}

/// Encodes Java's modified UTF-8.
fn encode(text: &str) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(text.len());
    for unit in text.encode_utf16() {
        let six_bits = |shift: u16| 0x80 | (unit >> shift) as u8 & 0x3f;
        match unit {
            1..0x80 => bytes.push(unit as u8),
            0 | 0x80..0x800 => bytes.extend([0xc0 | (unit >> 6) as u8, six_bits(0)]),
            _ => bytes.extend([0xe0 | (unit >> 12) as u8, six_bits(6), six_bits(0)]),
        }
    }
    bytes
}
