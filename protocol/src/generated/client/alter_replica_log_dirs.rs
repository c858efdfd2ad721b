//! `AlterReplicaLogDirsRequest` and `AlterReplicaLogDirsResponse`.
//! From `schema/client/034-alter_replica_log_dirs.txt` by `protocol-codegen`.
//! Do not edit.

use crate::api::ApiKey;
use crate::message::{Message, Request};
use crate::wire::{
    DecodeError, EncodeError, Reader, Tags, own, put_array, put_i16, put_i32, put_string, put_string_opt,
};
use std::borrow::Cow;

/// `AlterReplicaLogDirsRequest`, API key 34, versions 1 to 2, flexible from 2.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct AlterReplicaLogDirsRequest<'a> {
    pub dirs: Vec<AlterReplicaLogDir<'a>>,
    /// In version 2 only.
    pub delete_stray: Option<Cow<'a, str>>,
}
impl<'a> AlterReplicaLogDirsRequest<'a> {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        if !(1..=2).contains(&v) {
            return Err(DecodeError::UnsupportedVersion(v));
        }
        r.begin_request();
        let flex = v == 2;
        let mut x = Self::default();
        x.dirs = r.array(flex, 3, |r| AlterReplicaLogDir::decode(r, v))?;
        if flex {
            r.tags(|r, tag| {
                match tag {
                    10000 => x.delete_stray = r.string_opt(true)?,
                    _ => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        if !(1..=2).contains(&v) {
            return Err(EncodeError::UnsupportedVersion(v));
        }
        let flex = v == 2;
        put_array(out, &self.dirs, flex, |out, x| x.encode(out, v))?;
        if v < 2 && self.delete_stray.is_some() {
            return Err(EncodeError::Unsupported("delete_stray"));
        }
        if flex {
            let tags = Tags::begin(out);
            if self.delete_stray.is_some() {
                tags.put(out, 10000, |out| put_string_opt(out, self.delete_stray.as_deref(), true))?;
            }
        }
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> AlterReplicaLogDirsRequest<'static> {
        AlterReplicaLogDirsRequest {
            dirs: self.dirs.into_iter().map(AlterReplicaLogDir::into_owned).collect(),
            delete_stray: self.delete_stray.map(own),
        }
    }
}
/// Part of `AlterReplicaLogDirsRequest`.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct AlterReplicaLogDir<'a> {
    pub path: Cow<'a, str>,
    pub topics: Vec<AlterReplicaLogDirTopic<'a>>,
}
impl<'a> AlterReplicaLogDir<'a> {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        let flex = v == 2;
        let mut x = Self::default();
        x.path = r.string(flex)?;
        x.topics = r.array(flex, 3, |r| AlterReplicaLogDirTopic::decode(r, v))?;
        if flex {
            r.tags(|_, _| Ok(false))?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        let flex = v == 2;
        put_string(out, &self.path, flex)?;
        put_array(out, &self.topics, flex, |out, x| x.encode(out, v))?;
        if flex {
            out.push(0);
        }
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> AlterReplicaLogDir<'static> {
        AlterReplicaLogDir {
            path: own(self.path),
            topics: self.topics.into_iter().map(AlterReplicaLogDirTopic::into_owned).collect(),
        }
    }
}
/// Part of `AlterReplicaLogDirsRequest`.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct AlterReplicaLogDirTopic<'a> {
    pub name: Cow<'a, str>,
    pub partitions: Vec<i32>,
}
impl<'a> AlterReplicaLogDirTopic<'a> {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        let flex = v == 2;
        let mut x = Self::default();
        x.name = r.string(flex)?;
        x.partitions = r.array(flex, 4, Reader::i32)?;
        if flex {
            r.tags(|_, _| Ok(false))?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        let flex = v == 2;
        put_string(out, &self.name, flex)?;
        put_array(out, &self.partitions, flex, |out, x| {
            put_i32(out, *x);
            Ok(())
        })?;
        if flex {
            out.push(0);
        }
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> AlterReplicaLogDirTopic<'static> {
        AlterReplicaLogDirTopic { name: own(self.name), partitions: self.partitions }
    }
}
impl<'a> Message<'a> for AlterReplicaLogDirsRequest<'a> {
    const NAME: &'static str = "AlterReplicaLogDirsRequest";
    const MIN_VERSION: i16 = 1;
    const MAX_VERSION: i16 = 2;
    fn flexible(v: i16) -> bool {
        v == 2
    }
    fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        Self::decode(r, v)
    }
    fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        Self::encode(self, out, v)
    }
}
impl<'a> Request<'a> for AlterReplicaLogDirsRequest<'a> {
    const KEY: ApiKey = ApiKey::AlterReplicaLogDirs;
    type Response<'r> = AlterReplicaLogDirsResponse<'r>;
}
/// `AlterReplicaLogDirsResponse`, API key 34, versions 1 to 2, flexible from 2.
#[derive(Clone, Debug, PartialEq)]
pub struct AlterReplicaLogDirsResponse<'a> {
    pub throttle_time_ms: i32,
    pub results: Vec<AlterReplicaLogDirTopicResult<'a>>,
    /// In version 2 only.
    pub stray_error_code: i16,
}
impl Default for AlterReplicaLogDirsResponse<'_> {
    fn default() -> Self {
        Self { throttle_time_ms: 0, results: Vec::new(), stray_error_code: -1 }
    }
}
impl<'a> AlterReplicaLogDirsResponse<'a> {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        if !(1..=2).contains(&v) {
            return Err(DecodeError::UnsupportedVersion(v));
        }
        let flex = v == 2;
        let mut x = Self::default();
        x.throttle_time_ms = r.i32()?;
        x.results = r.array(flex, 3, |r| AlterReplicaLogDirTopicResult::decode(r, v))?;
        if flex {
            r.tags(|r, tag| {
                match tag {
                    10000 => x.stray_error_code = r.i16()?,
                    _ => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        if !(1..=2).contains(&v) {
            return Err(EncodeError::UnsupportedVersion(v));
        }
        let flex = v == 2;
        put_i32(out, self.throttle_time_ms);
        put_array(out, &self.results, flex, |out, x| x.encode(out, v))?;
        if flex {
            let tags = Tags::begin(out);
            if self.stray_error_code != -1 {
                tags.put(out, 10000, |out| {
                    put_i16(out, self.stray_error_code);
                    Ok(())
                })?;
            }
        }
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> AlterReplicaLogDirsResponse<'static> {
        AlterReplicaLogDirsResponse {
            throttle_time_ms: self.throttle_time_ms,
            results: self.results.into_iter().map(AlterReplicaLogDirTopicResult::into_owned).collect(),
            stray_error_code: self.stray_error_code,
        }
    }
}
/// Part of `AlterReplicaLogDirsResponse`.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct AlterReplicaLogDirTopicResult<'a> {
    pub topic_name: Cow<'a, str>,
    pub partitions: Vec<AlterReplicaLogDirPartitionResult>,
}
impl<'a> AlterReplicaLogDirTopicResult<'a> {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        let flex = v == 2;
        let mut x = Self::default();
        x.topic_name = r.string(flex)?;
        x.partitions = r.array(flex, 6, |r| AlterReplicaLogDirPartitionResult::decode(r, v))?;
        if flex {
            r.tags(|_, _| Ok(false))?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        let flex = v == 2;
        put_string(out, &self.topic_name, flex)?;
        put_array(out, &self.partitions, flex, |out, x| x.encode(out, v))?;
        if flex {
            out.push(0);
        }
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> AlterReplicaLogDirTopicResult<'static> {
        AlterReplicaLogDirTopicResult { topic_name: own(self.topic_name), partitions: self.partitions }
    }
}
/// Part of `AlterReplicaLogDirsResponse`.
#[derive(Clone, Copy, Debug, PartialEq, Default)]
pub struct AlterReplicaLogDirPartitionResult {
    pub partition_index: i32,
    pub error_code: i16,
}
impl AlterReplicaLogDirPartitionResult {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'_>, v: i16) -> Result<Self, DecodeError> {
        let flex = v == 2;
        let mut x = Self::default();
        x.partition_index = r.i32()?;
        x.error_code = r.i16()?;
        if flex {
            r.tags(|_, _| Ok(false))?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        let flex = v == 2;
        put_i32(out, self.partition_index);
        put_i16(out, self.error_code);
        if flex {
            out.push(0);
        }
        Ok(())
    }
}
impl<'a> Message<'a> for AlterReplicaLogDirsResponse<'a> {
    const NAME: &'static str = "AlterReplicaLogDirsResponse";
    const MIN_VERSION: i16 = 1;
    const MAX_VERSION: i16 = 2;
    fn flexible(v: i16) -> bool {
        v == 2
    }
    fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        Self::decode(r, v)
    }
    fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        Self::encode(self, out, v)
    }
    fn set_throttle_time_ms(&mut self, ms: i32) {
        self.throttle_time_ms = ms;
    }
    fn each_error_code(&self, see: &mut dyn FnMut(i16)) {
        for row_0 in &self.results {
            for row_1 in &row_0.partitions {
                see(row_1.error_code);
            }
        }
    }
}
