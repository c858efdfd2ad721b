//! `ClearElrRecord`.
//! From `schema/metadata/028-clear_elr_record.txt` by `protocol-codegen`.
//! Do not edit.

use crate::message::Message;
use crate::wire::{DecodeError, EncodeError, Reader, own, put_string};
use std::borrow::Cow;

/// `ClearElrRecord`, record type 28, versions 0 to 0, flexible from 0.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct ClearElrRecord<'a> {
    pub topic_name: Cow<'a, str>,
}
impl<'a> ClearElrRecord<'a> {
    /// The record type id.
    pub const TYPE: i16 = 28;
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        if v != 0 {
            return Err(DecodeError::UnsupportedVersion(v));
        }
        let flex = true;
        let mut x = Self::default();
        x.topic_name = r.string(flex)?;
        r.tags(|_, _| Ok(false))?;
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        if v != 0 {
            return Err(EncodeError::UnsupportedVersion(v));
        }
        let flex = true;
        put_string(out, &self.topic_name, flex)?;
        out.push(0);
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> ClearElrRecord<'static> {
        ClearElrRecord { topic_name: own(self.topic_name) }
    }
}
impl<'a> Message<'a> for ClearElrRecord<'a> {
    const NAME: &'static str = "ClearElrRecord";
    const MIN_VERSION: i16 = 0;
    const MAX_VERSION: i16 = 0;
    fn flexible(_v: i16) -> bool {
        true
    }
    fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        Self::decode(r, v)
    }
    fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        Self::encode(self, out, v)
    }
}
