//! Arrays read from the frame without allocation.
//!
//! An array's elements are validated once when it is decoded, so iteration cannot fail. This module knows no
//! message type.

use std::fmt;
use std::marker::PhantomData;

use crate::Uuid;
use crate::wire::{DecodeError, Reader};

/// An element type of an [`Array`].
pub trait View<'a>: Sized {
    /// Decodes one element in version `v`.
    fn read(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError>;
}

macro_rules! primitives {
    ($($name:ident: $type:ty),*) => {$(
        impl<'a> View<'a> for $type {
            #[inline]
            fn read(r: &mut Reader<'a>, _v: i16) -> Result<Self, DecodeError> {
                r.$name()
            }
        }
    )*};
}

primitives!(bool: bool, i8: i8, i16: i16, u16: u16, i32: i32, u32: u32, i64: i64, f64: f64, uuid: Uuid);

/// An array whose validated elements stay encoded in the frame.
pub struct Array<'a, T> {
    /// The encoded elements.
    bytes: &'a [u8],
    count: usize,
    version: i16,
    element: PhantomData<fn() -> T>,
}

impl<'a, T: View<'a>> Array<'a, T> {
    /// Reads and validates a nullable array.
    #[inline(always)]
    pub fn read_opt(r: &mut Reader<'a>, flexible: bool, version: i16) -> Result<Option<Self>, DecodeError> {
        let Some(count) = r.count_opt(flexible)? else { return Ok(None) };
        let bytes = r.rest();
        for _ in 0..count {
            T::read(r, version)?;
        }
        let bytes = &bytes[..bytes.len() - r.remaining()];
        Ok(Some(Self { bytes, count, version, element: PhantomData }))
    }

    /// Reads and validates an array.
    #[inline(always)]
    pub fn read(r: &mut Reader<'a>, flexible: bool, version: i16) -> Result<Self, DecodeError> {
        Self::read_opt(r, flexible, version)?.ok_or(DecodeError::Null)
    }

    /// The elements in order.
    #[must_use]
    pub fn iter(&self) -> Iter<'a, T> {
        Iter { reader: Reader::new(self.bytes), array: *self }
    }
}

impl<T> Array<'_, T> {
    #[must_use]
    pub fn len(&self) -> usize {
        self.count
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }
}

impl<T> Clone for Array<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Array<'_, T> {}

impl<T> Default for Array<'_, T> {
    fn default() -> Self {
        Self { bytes: &[], count: 0, version: 0, element: PhantomData }
    }
}

impl<'a, T: View<'a> + PartialEq> PartialEq for Array<'a, T> {
    fn eq(&self, other: &Self) -> bool {
        self.count == other.count && self.iter().eq(other.iter())
    }
}

impl<'a, T: View<'a> + fmt::Debug> fmt::Debug for Array<'a, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<'a, T: View<'a>> IntoIterator for Array<'a, T> {
    type Item = T;
    type IntoIter = Iter<'a, T>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// The elements of an [`Array`].
pub struct Iter<'a, T> {
    reader: Reader<'a>,
    /// `array.count` is the number of remaining elements.
    array: Array<'a, T>,
}

impl<'a, T: View<'a>> Iterator for Iter<'a, T> {
    type Item = T;

    #[inline(always)]
    fn next(&mut self) -> Option<T> {
        self.array.count = self.array.count.checked_sub(1)?;
        let element = T::read(&mut self.reader, self.array.version);
        debug_assert!(element.is_ok(), "the array was validated when it was decoded");
        element.ok()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.array.count, Some(self.array.count))
    }
}

impl<'a, T: View<'a>> ExactSizeIterator for Iter<'a, T> {}
