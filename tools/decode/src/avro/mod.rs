//! Converts Avro's binary encoding to JSON, with the writer's schema.

mod encode;
mod logical;
mod types;

pub use encode::encode;
pub use types::Types;

use crate::input::{Input, uuid};
use crate::output::{Outcome, Output};
use crate::{Error, Style};
use logical::Logical;
use types::{Branch, Field, Shape, Type};

const NO_SUCH_BRANCH: &str = "a union has no such branch";

struct Reader<'a> {
    types: &'a [Type],
    input: Input<'a>,
    style: Style,
}

pub fn write(types: &Types, payload: &[u8], style: Style, out: &mut Output) -> Outcome {
    let mut reader = Reader { types: &types.all, input: Input(payload), style };
    let root = &types.all[types.root];
    let branch = match &root.shape {
        // At the top level, Confluent's serializers write no length and its formatter prints no branch name.
        Shape::Bytes => return reader.write_bytes(payload, root.logical, out),
        Shape::Union(branches) => *reader.choose(branches, NO_SUCH_BRANCH)?,
        _ => Branch { index: types.root, needs_label: false },
    };
    out.type_name = types.all[branch.index].own_name().map(str::to_owned);
    reader.unwrapped(branch, out)?;
    // Java ignores the rest. To a reader, it is the sign of a wrong schema.
    if style == Style::Plain && !reader.input.0.is_empty() {
        return Err(Error::Malformed("bytes remain after the last field"));
    }
    Ok(())
}

impl<'a> Reader<'a> {
    fn value(&mut self, index: usize, out: &mut Output) -> Outcome {
        let Type { shape, logical, .. } = &self.types[index];
        match shape {
            Shape::Null => out.literal("null"),
            Shape::Boolean => match self.input.array()? {
                [byte @ (0 | 1)] => out.literal(byte == 1),
                _ => Err(Error::Malformed("a boolean is neither 0 nor 1")),
            },
            Shape::Int | Shape::Long => self.integer(*logical, out),
            Shape::Float => out.float(f32::from_le_bytes(self.input.array()?)),
            Shape::Double => out.double(f64::from_le_bytes(self.input.array()?)),
            Shape::String => out.string(&String::from_utf8_lossy(self.bytes()?)),
            Shape::Bytes => self.bytes().and_then(|bytes| self.write_bytes(bytes, *logical, out)),
            Shape::Fixed(size) => {
                self.input.take(*size).and_then(|bytes| self.write_bytes(bytes, *logical, out))
            }
            Shape::Enum(symbols) => out.string(self.choose(symbols, "an enum has no such symbol")?),
            Shape::Union(branches) => self.union(branches, out),
            Shape::Array(items) => out.array(|out| self.blocks(|reader| reader.value(*items, out))),
            Shape::Map(values) => out.object(|out| {
                self.blocks(|reader| {
                    let key = String::from_utf8_lossy(reader.bytes()?);
                    reader.member(&key, *values, out)
                })
            }),
            Shape::Record(fields) => out.object(|out| self.fields(fields, out)),
        }
    }

    fn fields(&mut self, fields: &[Field], out: &mut Output) -> Outcome {
        fields.iter().try_for_each(|field| self.member(&field.name, field.index, out))
    }

    fn member(&mut self, name: &str, index: usize, out: &mut Output) -> Outcome {
        out.key(name)?;
        self.value(index, out)
    }

    fn union(&mut self, branches: &[Branch], out: &mut Output) -> Outcome {
        let branch = *self.choose(branches, NO_SUCH_BRANCH)?;
        let Type { name, shape, .. } = &self.types[branch.index];
        if self.style == Style::Plain || matches!(shape, Shape::Null) {
            return self.unwrapped(branch, out);
        }
        out.object(|out| self.member(name, branch.index, out))
    }

    fn unwrapped(&mut self, branch: Branch, out: &mut Output) -> Outcome {
        if !(branch.needs_label && out.wants_label()) {
            return self.value(branch.index, out);
        }
        let Type { name, shape, .. } = &self.types[branch.index];
        out.labelled(name, |out| match shape {
            Shape::Record(fields) => self.fields(fields, out),
            _ => self.member("value", branch.index, out),
        })
    }

    /// An item may take no bytes, so only the output's budget bounds a count.
    fn blocks(&mut self, mut item: impl FnMut(&mut Self) -> Outcome) -> Outcome {
        loop {
            let count = self.input.zigzag()?;
            if count == 0 {
                return Ok(());
            }
            if count < 0 {
                let _block_size = self.input.zigzag()?;
            }
            (0..count.unsigned_abs()).try_for_each(|_| item(self))?;
        }
    }

    fn integer(&mut self, logical: Option<Logical>, out: &mut Output) -> Outcome {
        let value = self.input.zigzag()?;
        match logical.filter(|_| self.style == Style::Plain).and_then(|it| it.format_time(value)) {
            Some(time) => out.string(&time),
            None => out.literal(value),
        }
    }

    fn choose<'t, T>(&mut self, choices: &'t [T], cause: &'static str) -> Result<&'t T, Error> {
        let index = usize::try_from(self.input.zigzag()?).ok();
        index.and_then(|index| choices.get(index)).ok_or(Error::Malformed(cause))
    }

    fn bytes(&mut self) -> Result<&'a [u8], Error> {
        let size = self.input.zigzag()?;
        self.input.take(size)
    }

    fn write_bytes(&self, bytes: &[u8], logical: Option<Logical>, out: &mut Output) -> Outcome {
        if self.style != Style::Plain {
            out.string(&bytes.iter().copied().map(char::from).collect::<String>())
        } else if let Some(Logical::Decimal { scale, .. }) = logical
            && let Some(number) = logical::decimal(bytes, scale)
        {
            out.literal(number)
        } else if let (Some(Logical::Uuid), Ok(bytes)) = (logical, bytes.try_into()) {
            out.string(&uuid(bytes))
        } else {
            out.base64(bytes)
        }
    }
}
