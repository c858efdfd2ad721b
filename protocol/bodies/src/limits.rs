//! Bodies at the protocol's limits: maximum-length strings in every encoding, extreme numbers, and arrays
//! that fill the request. The elements are repeated or distinct, and the names around them long or short.
//!
//! Most of a body is ordinary, so that it passes the first validation. The caller supplies values that the
//! broker under test recognises (`Known`).

use std::fmt;

use protocol::Rng;
use protocol_codegen::schema::{Field, Message, Type, element};

use crate::writer::{self, ArraySize, FieldPath, Fill};

/// The protocol's maximum string length.
pub const STRING_SIZE_MAX: usize = i16::MAX as usize;
/// The number of distinct elements in a long array. They are repeated until the array is full.
const DISTINCT_ELEMENTS_COUNT: usize = 5_000;
/// The length of most long arrays. With their nested arrays, this is close to a request's element limit.
const ELEMENTS_COUNT: usize = 80_000;

/// Values that the broker under test recognises, keyed by field name or by entity type, such as `topicName`.
/// If a key has several values, one is chosen at random.
#[derive(Clone, Copy)]
pub struct Known<'a> {
    /// Strings. A field without an entry gets a random string from the list.
    pub words: &'a [(&'a str, &'a str)],
    /// The only values that these numeric fields may take, because they decide whether and when the broker
    /// responds.
    pub numbers: &'a [(&'a str, i64)],
    /// Bytes and records.
    pub bytes: &'a [(&'a str, Vec<u8>)],
    /// Ids for any field.
    pub ids: &'a [[u8; 16]],
}

/// How strings are written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Text {
    /// A string from `Known`.
    Known,
    /// A known string with a unique suffix, which makes it an invalid topic name.
    Numbered,
    /// Unique ASCII strings of the maximum length.
    Letters,
    /// The maximum length, in three-byte characters.
    Wide,
    /// The maximum length, in invalid UTF-8. Replacing each byte with U+FFFD triples the size.
    Broken,
    /// Group ids and transactional ids have the maximum length; other strings are known.
    LongIds,
    /// A random choice for each string, mostly a known string.
    Any,
}

/// The limit that a body tests.
#[derive(Clone, Copy)]
pub struct Shape<'m> {
    /// The array or bytes field that fills the request. Without it, every array has one element.
    pub long: Option<&'m Field>,
    /// The strings outside the long array.
    pub outside: Text,
    /// The strings inside the long array. Unique strings give many distinct elements; otherwise one element
    /// is repeated.
    pub inside: Text,
}

impl Shape<'_> {
    /// All values are random.
    pub const ANY: Self = Self { long: None, outside: Text::Any, inside: Text::Any };
}

impl fmt::Debug for Shape<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.long {
            Some(field) => write!(f, "{:?} around, {:?} in many {}", self.outside, self.inside, field.name),
            None => write!(f, "{:?}", self.outside),
        }
    }
}

/// Every limit that a message has in a version.
pub fn shapes(message: &Message, version: i16) -> Vec<Shape<'_>> {
    let strings = [Text::Any, Text::Letters, Text::Wide, Text::Broken];
    let mut all = strings.map(|text| Shape { long: None, outside: text, inside: text }).to_vec();
    let fields = message.structs.iter().flat_map(|one| &one.fields);
    let has_ids = fields.clone().any(is_id);
    for field in fields.filter(|field| field.versions.contains(version)) {
        let has_strings = matches!(element(&field.ty), Type::String | Type::Struct(_));
        let texts: &[(Text, Text)] = match field.ty {
            Type::Bytes => &[(Text::Known, Text::Known)],
            Type::Array(_) if has_strings => &[
                (Text::Known, Text::Known),
                (Text::Known, Text::Numbered),
                (Text::Letters, Text::Known),
                (Text::Known, Text::Letters),
                (Text::Known, Text::Broken),
            ],
            Type::Array(_) => {
                &[(Text::Known, Text::Known), (Text::Letters, Text::Numbered), (Text::Broken, Text::Numbered)]
            }
            _ => &[],
        };
        all.extend(texts.iter().map(|&(outside, inside)| Shape { long: Some(field), outside, inside }));
        if has_ids && matches!(field.ty, Type::Array(_)) {
            all.push(Shape { long: Some(field), outside: Text::LongIds, inside: Text::Known });
        }
    }
    all
}

fn is_id(field: &Field) -> bool {
    matches!(field.entity.as_deref(), Some("groupId" | "transactionalId"))
}

/// Builds a body of `shape`, whose long array has at most `size_max` bytes.
pub fn body(
    message: &Message,
    version: i16,
    shape: Shape<'_>,
    size_max: usize,
    known: Known<'_>,
    rng: &mut Rng,
) -> Vec<u8> {
    writer::write(message, version, &mut Limits { shape, size_max, known, rng, number: 0 })
}

struct Limits<'a> {
    shape: Shape<'a>,
    size_max: usize,
    known: Known<'a>,
    rng: &'a mut Rng,
    /// How many values have been given a sequence number to make them unique.
    number: usize,
}

impl Limits<'_> {
    fn is_long(&self, field: &Field) -> bool {
        self.shape.long.is_some_and(|long| std::ptr::eq(long, field))
    }

    fn text_at(&self, at: FieldPath<'_>) -> Text {
        let is_inside = at.path.iter().any(|field| self.is_long(field));
        if is_inside { self.shape.inside } else { self.shape.outside }
    }

    /// Picks a known value for the field, by its name or else by its entity type.
    fn pick<'v, T>(&mut self, values: &'v [(&str, T)], field: &Field) -> Option<&'v T> {
        [Some(&field.name), field.entity.as_ref()].into_iter().flatten().find_map(|name| {
            let of_name = values.iter().filter(|(known, _)| known == name);
            let index = self.rng.below(of_name.clone().count() as u64) as usize;
            of_name.map(|(_, value)| value).nth(index)
        })
    }

    fn word(&mut self, field: &Field) -> Vec<u8> {
        let words = self.known.words;
        let word = self.pick(words, field).filter(|_| !self.rng.one_in(8));
        let word = word.unwrap_or_else(|| &words[self.rng.below(words.len() as u64) as usize].1);
        word.as_bytes().to_vec()
    }
}

impl Fill for Limits<'_> {
    fn is_null(&mut self, at: FieldPath<'_>) -> bool {
        match self.shape {
            Shape { outside: Text::Any, .. } => self.rng.one_in(4),
            // The fields that contain the long array must not be null.
            Shape { long: Some(_), .. } => at.field().ty == Type::String && self.rng.one_in(2),
            Shape { long: None, .. } => false,
        }
    }

    fn is_tagged(&mut self, _: &Field) -> bool {
        self.shape.long.is_some() || self.rng.one_in(2)
    }

    fn text(&mut self, at: FieldPath<'_>) -> Vec<u8> {
        match self.text_at(at) {
            // A node may connect to the host, so it is either loopback or too long to resolve.
            text if at.field().name == "Host" && !matches!(text, Text::Letters) => b"127.0.0.1".to_vec(),
            Text::LongIds if is_id(at.field()) => vec![b'x'; STRING_SIZE_MAX],
            Text::Known | Text::LongIds => self.word(at.field()),
            Text::Numbered => {
                self.number += 1;
                [self.word(at.field()), format!("#{}", self.number).into_bytes()].concat()
            }
            Text::Letters => {
                self.number += 1;
                let number = self.number.to_string().into_bytes();
                [vec![b'x'; STRING_SIZE_MAX - number.len()], number].concat()
            }
            Text::Wide => "\u{20ac}".repeat(STRING_SIZE_MAX / 3).into_bytes(),
            Text::Broken => vec![0xff; STRING_SIZE_MAX],
            Text::Any => match self.rng.below(12) {
                0 => vec![b'x'; STRING_SIZE_MAX],
                // After U+FFFD replaces each byte, the string is just within the limit or just above it.
                1 => vec![0xff; STRING_SIZE_MAX / 3 + self.rng.below(2) as usize],
                2 => Vec::new(),
                3 => vec![b'a'; 249],
                _ => self.word(at.field()),
            },
        }
    }

    fn bytes(&mut self, at: FieldPath<'_>) -> Vec<u8> {
        let known = self.known.bytes;
        let len = self.rng.below(40) as usize;
        let bytes = match self.pick(known, at.field()) {
            Some(bytes) if !self.rng.one_in(8) => bytes.clone(),
            _ => vec![0; len],
        };
        if self.is_long(at.field()) { bytes.repeat(self.size_max / bytes.len().max(1)) } else { bytes }
    }

    fn array_size(&mut self, at: FieldPath<'_>) -> ArraySize {
        let size_max = self.size_max;
        if self.is_long(at.field()) {
            let count = match self.shape.inside {
                Text::Numbered => DISTINCT_ELEMENTS_COUNT,
                Text::Letters => (size_max / STRING_SIZE_MAX).clamp(1, DISTINCT_ELEMENTS_COUNT),
                _ => 1,
            };
            let repeats = if self.rng.one_in(4) { usize::MAX } else { ELEMENTS_COUNT / count };
            return ArraySize { count, repeats, size_max };
        }
        if self.shape.outside != Text::Any {
            return ArraySize { count: 1, repeats: 1, size_max };
        }
        let count = self.rng.below(3) as usize;
        let repeats = match self.rng.below(6) {
            0 => 2_000,
            1 => 2,
            _ => 1,
        };
        ArraySize { count, repeats, size_max }
    }

    fn number(&mut self, at: FieldPath<'_>, size: usize) -> i64 {
        if let Some(number) = self.pick(self.known.numbers, at.field()) {
            return *number;
        }
        if self.text_at(at) == Text::Numbered && size == 4 {
            self.number += 1;
            return self.number as i64;
        }
        match self.rng.below(16) {
            0 => i64::MAX >> (64 - 8 * size),
            1 => i64::MIN >> (64 - 8 * size),
            2 => -1,
            3 => 30_000,
            small => small as i64 % 5,
        }
    }

    fn id(&mut self, _: FieldPath<'_>) -> [u8; 16] {
        self.known.ids[self.rng.below(self.known.ids.len() as u64) as usize]
    }
}
