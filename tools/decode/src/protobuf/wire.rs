//! Splits one level of a message into its fields, without copying them.

use crate::Error;
use crate::input::Input;
use crate::output::Output;
use prost_reflect::prost::encoding::{WireType, decode_key};

const BAD_TAG: Error = Error::Malformed("a field has an invalid tag");

/// One occurrence of a field. Its wire type decides whether `bits` or `bytes` is set.
#[derive(Clone, Copy)]
pub struct Field<'a> {
    pub number: u32,
    pub wire_type: WireType,
    pub bits: u64,
    pub bytes: &'a [u8],
    /// The index among the message's fields on the wire.
    pub position: u32,
}

/// Sorted by number, then by position.
pub struct Fields<'a>(Vec<Field<'a>>);

impl<'a> Field<'a> {
    /// Reads as the default value of every type.
    pub const ABSENT: Self =
        Self { number: 0, wire_type: WireType::Varint, bits: 0, bytes: &[], position: 0 };

    /// Reads the value after a tag.
    pub fn read(input: &mut Input<'a>, wire_type: WireType) -> Result<Self, Error> {
        let mut field = Self { wire_type, ..Self::ABSENT };
        match wire_type {
            WireType::Varint => field.bits = input.varint()?,
            WireType::ThirtyTwoBit => field.bits = u32::from_le_bytes(input.array()?).into(),
            WireType::SixtyFourBit => field.bits = u64::from_le_bytes(input.array()?),
            WireType::LengthDelimited => field.bytes = input.varint().and_then(|size| input.take(size))?,
            WireType::StartGroup => field.bytes = group(input)?,
            WireType::EndGroup => return Err(BAD_TAG),
        }
        Ok(field)
    }
}

impl<'a> Fields<'a> {
    pub fn split(message: &'a [u8], out: &mut Output) -> Result<Self, Error> {
        let mut input = Input(message);
        let mut fields = Vec::new();
        while !input.0.is_empty() {
            let (number, wire_type) = decode_key(&mut input.0).map_err(|_| BAD_TAG)?;
            let field = Field::read(&mut input, wire_type)?;
            // A group is scanned again for each group around it.
            let scanned = if wire_type == WireType::StartGroup { field.bytes.len() } else { 0 };
            out.charge(size_of::<Field<'_>>() / 2 + scanned)?;
            fields.push(Field { number, position: fields.len() as u32, ..field });
        }
        fields.sort_unstable_by_key(|field| (field.number, field.position));
        Ok(Self(fields))
    }

    pub fn all(&self, number: u32) -> &[Field<'a>] {
        let rest = &self.0[self.0.partition_point(|field| field.number < number)..];
        &rest[..rest.partition_point(|field| field.number == number)]
    }

    pub fn last(&self, number: u32) -> Field<'a> {
        self.all(number).last().copied().unwrap_or(Field::ABSENT)
    }

    /// The occurrences of each number. None is empty.
    pub fn runs(&self) -> impl Iterator<Item = &[Field<'a>]> {
        self.0.chunk_by(|one, next| one.number == next.number)
    }
}

/// The bytes up to the tag that ends the group.
fn group<'a>(input: &mut Input<'a>) -> Result<&'a [u8], Error> {
    let start = input.0;
    let mut depth = 0_usize;
    loop {
        let size = start.len() - input.0.len();
        match decode_key(&mut input.0).map_err(|_| BAD_TAG)?.1 {
            WireType::StartGroup => depth += 1,
            WireType::EndGroup if depth == 0 => return Ok(&start[..size]),
            WireType::EndGroup => depth -= 1,
            other => _ = Field::read(input, other)?,
        }
    }
}
