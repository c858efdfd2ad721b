//! Parses a Java serialization stream into plain values. A class name is only text: nothing is instantiated.
//!
//! Invariants:
//! - nothing is allocated from a length on the wire, and every value takes at least one byte of the input;
//! - neither nesting nor back references make a value deeper than [`DEPTH_MAX`];
//! - values have no cycles: a reference to a value that is still being read is null.

use std::rc::Rc;

pub const DEPTH_MAX: usize = 24;

pub const STREAM_HEADER: [u8; 4] = [0xac, 0xed, 0, 5];
pub const HANDLE_BASE: u32 = 0x7e_0000;
pub const NULL: u8 = 0x70;
pub const REFERENCE: u8 = 0x71;
pub const CLASS_DESCRIPTOR: u8 = 0x72;
pub const OBJECT: u8 = 0x73;
pub const STRING: u8 = 0x74;
pub const ARRAY: u8 = 0x75;
const CLASS: u8 = 0x76;
pub const BLOCK: u8 = 0x77;
pub const BLOCK_END: u8 = 0x78;
pub const LONG_BLOCK: u8 = 0x7a;
pub const LONG_STRING: u8 = 0x7c;
const PROXY_DESCRIPTOR: u8 = 0x7d;
pub const ENUM: u8 = 0x7e;

/// The flags of a class descriptor.
pub const HAS_WRITE_METHOD: u8 = 0x01;
const IS_EXTERNALIZABLE: u8 = 0x04;
const HAS_BLOCK_DATA: u8 = 0x08;

#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    Null,
    /// Also a boolean or a character.
    Int(i64),
    Float(f64),
    /// Also the name of an enum constant or of a class.
    Text(Rc<str>),
    /// A byte array, or block data.
    Bytes(Rc<[u8]>),
    Array(Rc<[Value]>),
    Object(Rc<Object>),
}

#[derive(PartialEq, Debug)]
pub struct Object {
    pub class: Rc<str>,
    /// Those of superclasses come first.
    pub fields: Vec<(Rc<str>, Value)>,
    /// What `writeObject` methods wrote after the fields, such as the elements of a collection.
    pub annotations: Vec<Value>,
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Error {
    /// More input may complete the stream.
    Incomplete,
    Malformed(&'static str),
}

pub struct Reader<'a> {
    input: &'a [u8],
    position: usize,
    /// The unread part of the current block of primitives.
    block: &'a [u8],
    handles: Vec<Handle>,
    /// How many values enclose the next one.
    depth: usize,
    /// The greatest depth that the value being read has reached.
    deepest: usize,
}

#[derive(Clone)]
enum Handle {
    /// A value, and how many levels it has below itself.
    Value(Value, usize),
    Class(Rc<Class>),
}

struct Class {
    name: Rc<str>,
    flags: u8,
    /// Type codes and names.
    fields: Vec<(u8, Rc<str>)>,
    parent: Option<Rc<Class>>,
    ancestors_count: usize,
}

const TOO_DEEP: Error = Error::Malformed("nested too deeply");

impl Value {
    /// Shared, since a copy for each back reference would multiply the size of a call.
    pub fn text(&self) -> Option<Rc<str>> {
        if let Value::Text(text) = self { Some(Rc::clone(text)) } else { None }
    }

    /// The class of an object; empty for other values.
    pub fn class(&self) -> &str {
        if let Value::Object(object) = self { &object.class } else { "" }
    }

    /// Null if this is not an object with such a field.
    pub fn field(&self, name: &str) -> &Value {
        let Value::Object(object) = self else { return &Value::Null };
        object.fields.iter().find(|(field, _)| **field == *name).map_or(&Value::Null, |(_, value)| value)
    }

    /// The elements of an array, or the annotations of an object.
    pub fn items(&self) -> &[Value] {
        match self {
            Value::Array(items) => items,
            Value::Object(object) => &object.annotations,
            _ => &[],
        }
    }
}

impl<'a> Reader<'a> {
    /// Reads the stream's header. The caller bounds the size of `input`.
    pub fn new(input: &'a [u8]) -> Result<Self, Error> {
        let mut reader = Self { input, position: 0, block: &[], handles: Vec::new(), depth: 0, deepest: 0 };
        if reader.raw()? == STREAM_HEADER { Ok(reader) } else { Err(Error::Malformed("not a stream")) }
    }

    /// The number of bytes read so far.
    pub fn position(&self) -> usize {
        self.position
    }

    /// Reads primitives that stand between objects.
    pub fn block<const SIZE: usize>(&mut self) -> Result<[u8; SIZE], Error> {
        let mut bytes = [0; SIZE];
        for byte in &mut bytes {
            while self.block.is_empty() {
                self.block = self.maybe_block()?.ok_or(Error::Malformed("block data expected"))?;
            }
            *byte = self.block[0];
            self.block = &self.block[1..];
        }
        Ok(bytes)
    }

    /// Reads the next object.
    pub fn value(&mut self) -> Result<Value, Error> {
        if !self.block.is_empty() {
            return Err(Error::Malformed("unread block data"));
        }
        self.nested(|reader| match reader.raw()? {
            [NULL] => Ok(Value::Null),
            [REFERENCE] => match reader.referenced()? {
                Handle::Value(value, levels) => reader.reach(reader.depth + levels).map(|()| value),
                Handle::Class(_) => Err(Error::Malformed("a class descriptor in place of a value")),
            },
            [STRING] => reader.with_handle(|reader| reader.short_text().map(Value::Text)),
            [LONG_STRING] => reader.with_handle(|reader| {
                let size = u64::from_be_bytes(reader.raw()?);
                decode(reader.take(size)?).map(Value::Text)
            }),
            [tag @ (OBJECT | ARRAY | ENUM | CLASS)] => {
                let class = reader.class()?.ok_or(Error::Malformed("a value without a class"))?;
                reader.with_handle(|reader| match tag {
                    OBJECT => reader.object(&class),
                    ARRAY => reader.array(&class),
                    ENUM => reader.value(),
                    _ => Ok(Value::Text(Rc::clone(&class.name))),
                })
            }
            _ => Err(Error::Malformed("unknown type code")),
        })
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T, Error>) -> Result<T, Error> {
        self.depth += 1;
        self.reach(self.depth)?;
        let value = read(self)?;
        self.depth -= 1;
        Ok(value)
    }

    fn reach(&mut self, depth: usize) -> Result<(), Error> {
        self.deepest = self.deepest.max(depth);
        if depth > DEPTH_MAX { Err(TOO_DEEP) } else { Ok(()) }
    }

    fn with_handle(&mut self, read: impl FnOnce(&mut Self) -> Result<Value, Error>) -> Result<Value, Error> {
        let index = self.new_handle();
        let outer = std::mem::replace(&mut self.deepest, self.depth);
        let value = read(self)?;
        self.handles[index] = Handle::Value(value.clone(), self.deepest - self.depth);
        self.deepest = self.deepest.max(outer);
        Ok(value)
    }

    fn new_handle(&mut self) -> usize {
        self.handles.push(Handle::Value(Value::Null, 0));
        self.handles.len() - 1
    }

    fn referenced(&mut self) -> Result<Handle, Error> {
        let index = u32::from_be_bytes(self.raw()?).wrapping_sub(HANDLE_BASE);
        self.handles.get(index as usize).cloned().ok_or(Error::Malformed("unknown handle"))
    }

    fn class(&mut self) -> Result<Option<Rc<Class>>, Error> {
        self.nested(|reader| match reader.raw()? {
            [NULL] => Ok(None),
            [REFERENCE] => match reader.referenced()? {
                Handle::Class(class) => Ok(Some(class)),
                Handle::Value(..) => Err(Error::Malformed("a value in place of a class descriptor")),
            },
            [tag @ (CLASS_DESCRIPTOR | PROXY_DESCRIPTOR)] => reader.new_class(tag).map(Some),
            _ => Err(Error::Malformed("class descriptor expected")),
        })
    }

    fn new_class(&mut self, tag: u8) -> Result<Rc<Class>, Error> {
        let index = self.new_handle();
        let mut fields = Vec::new();
        let (name, flags) = if tag == PROXY_DESCRIPTOR {
            for _interface in 0..u32::from_be_bytes(self.raw()?) {
                self.short_text()?;
            }
            ("$Proxy".into(), 0)
        } else {
            let name = self.short_text()?;
            let _version = self.raw::<8>()?;
            let [flags] = self.raw()?;
            for _ in 0..u16::from_be_bytes(self.raw()?) {
                let [code] = self.raw()?;
                fields.push((code, self.short_text()?));
                if matches!(code, b'L' | b'[') {
                    let _signature = self.value()?;
                }
            }
            (name, flags)
        };
        self.annotations(&mut Vec::new())?;
        let parent = self.class()?;
        let ancestors_count = parent.as_ref().map_or(0, |parent| parent.ancestors_count + 1);
        if ancestors_count > DEPTH_MAX {
            return Err(TOO_DEEP);
        }
        let class = Rc::new(Class { name, flags, fields, parent, ancestors_count });
        self.handles[index] = Handle::Class(Rc::clone(&class));
        Ok(class)
    }

    fn object(&mut self, class: &Class) -> Result<Value, Error> {
        let mut object =
            Object { class: Rc::clone(&class.name), fields: Vec::new(), annotations: Vec::new() };
        if class.flags & IS_EXTERNALIZABLE != 0 {
            if class.flags & HAS_BLOCK_DATA == 0 {
                return Err(Error::Malformed("external data that only its class can read"));
            }
            self.annotations(&mut object.annotations)?;
            return Ok(Value::Object(Rc::new(object)));
        }
        let lineage: Vec<&Class> = std::iter::successors(Some(class), |it| it.parent.as_deref()).collect();
        for class in lineage.into_iter().rev() {
            for (code, name) in &class.fields {
                object.fields.push((Rc::clone(name), self.typed(*code)?));
            }
            if class.flags & HAS_WRITE_METHOD != 0 {
                self.annotations(&mut object.annotations)?;
            }
        }
        Ok(Value::Object(Rc::new(object)))
    }

    fn array(&mut self, class: &Class) -> Result<Value, Error> {
        let [b'[', code, ..] = *class.name.as_bytes() else { return Err(Error::Malformed("not an array")) };
        let count = u32::from_be_bytes(self.raw()?);
        if code == b'B' {
            return Ok(Value::Bytes(self.take(count.into())?.into()));
        }
        let mut items = Vec::new();
        for _ in 0..count {
            items.push(self.typed(code)?);
        }
        Ok(Value::Array(items.into()))
    }

    fn typed(&mut self, code: u8) -> Result<Value, Error> {
        Ok(match code {
            b'B' | b'Z' => Value::Int(i8::from_be_bytes(self.raw()?).into()),
            b'C' => Value::Int(u16::from_be_bytes(self.raw()?).into()),
            b'S' => Value::Int(i16::from_be_bytes(self.raw()?).into()),
            b'I' => Value::Int(i32::from_be_bytes(self.raw()?).into()),
            b'J' => Value::Int(i64::from_be_bytes(self.raw()?)),
            b'F' => Value::Float(f32::from_be_bytes(self.raw()?).into()),
            b'D' => Value::Float(f64::from_be_bytes(self.raw()?)),
            b'L' | b'[' => self.value()?,
            _ => return Err(Error::Malformed("unknown field type")),
        })
    }

    fn annotations(&mut self, values: &mut Vec<Value>) -> Result<(), Error> {
        while self.peek()? != BLOCK_END {
            values.push(match self.maybe_block()? {
                Some(block) => Value::Bytes(block.into()),
                None => self.value()?,
            });
        }
        self.position += 1;
        Ok(())
    }

    fn maybe_block(&mut self) -> Result<Option<&'a [u8]>, Error> {
        let size = match self.peek()? {
            BLOCK => self.raw::<2>()?[1].into(),
            LONG_BLOCK => self.raw::<5>().map(|[_, size @ ..]| u32::from_be_bytes(size))?.into(),
            _ => return Ok(None),
        };
        self.take(size).map(Some)
    }

    fn short_text(&mut self) -> Result<Rc<str>, Error> {
        let size = u16::from_be_bytes(self.raw()?);
        decode(self.take(size.into())?)
    }

    fn peek(&self) -> Result<u8, Error> {
        self.input.get(self.position).copied().ok_or(Error::Incomplete)
    }

    fn raw<const SIZE: usize>(&mut self) -> Result<[u8; SIZE], Error> {
        Ok(self.take(SIZE as u64)?.try_into().expect("that many bytes were taken"))
    }

    fn take(&mut self, size: u64) -> Result<&'a [u8], Error> {
        if size > i32::MAX as u64 {
            return Err(Error::Malformed("a negative or oversized length"));
        }
        let bytes = self.input[self.position..].get(..size as usize).ok_or(Error::Incomplete)?;
        self.position += bytes.len();
        Ok(bytes)
    }
}

/// Decodes Java's modified UTF-8, which encodes each UTF-16 unit by itself.
fn decode(mut bytes: &[u8]) -> Result<Rc<str>, Error> {
    if let Ok(text) = str::from_utf8(bytes) {
        return Ok(text.into());
    }
    let mut units = Vec::new();
    let low = |byte: u8| u16::from(byte & 0x3f);
    loop {
        let (unit, size) = match *bytes {
            [] => return Ok(String::from_utf16_lossy(&units).into()),
            [a @ ..0x80, ..] => (a.into(), 1),
            [a @ 0xc0..0xe0, b @ 0x80..0xc0, ..] => (low(a) << 6 | low(b), 2),
            [a @ 0xe0..0xf0, b @ 0x80..0xc0, c @ 0x80..0xc0, ..] => (low(a) << 12 | low(b) << 6 | low(c), 3),
            _ => return Err(Error::Malformed("invalid UTF-8")),
        };
        units.push(unit);
        bytes = &bytes[size..];
    }
}
