//! `DescribeLogDirsRequest` and `DescribeLogDirsResponse`.
//! From `schema/client/035-describe_log_dirs.txt` by `protocol-codegen`.
//! Do not edit.

use crate::Uuid;
use crate::api::ApiKey;
use crate::message::{Message, Request};
use crate::wire::{
    DecodeError, EncodeError, Reader, Tags, own, put_array, put_array_opt, put_bool, put_i16, put_i32,
    put_i64, put_string, put_string_opt, put_uuid,
};
use std::borrow::Cow;

/// `DescribeLogDirsRequest`, API key 35, versions 1 to 5, flexible from 2.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribeLogDirsRequest<'a> {
    pub topics: Option<Vec<DescribableLogDirTopic<'a>>>,
    /// From version 2.
    pub include_strays: bool,
    /// From version 2.
    pub include_stray_ends: bool,
    /// From version 2.
    pub is_from_node: bool,
    /// From version 2.
    pub include_holes: bool,
    /// From version 2.
    pub include_deleted: bool,
    /// From version 2.
    pub measured_log: Option<Cow<'a, str>>,
    /// From version 2.
    pub measured_start: i64,
    /// From version 2.
    pub measured_end: i64,
}
impl Default for DescribeLogDirsRequest<'_> {
    fn default() -> Self {
        Self {
            topics: Some(Vec::new()),
            include_strays: false,
            include_stray_ends: false,
            is_from_node: false,
            include_holes: false,
            include_deleted: false,
            measured_log: None,
            measured_start: 0,
            measured_end: 0,
        }
    }
}
impl<'a> DescribeLogDirsRequest<'a> {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        if !(1..=5).contains(&v) {
            return Err(DecodeError::UnsupportedVersion(v));
        }
        r.begin_request();
        let flex = v >= 2;
        let mut x = Self::default();
        x.topics = r.array_opt(flex, 3, |r| DescribableLogDirTopic::decode(r, v))?;
        if flex {
            r.tags(|r, tag| {
                match tag {
                    10000 => x.include_strays = r.bool()?,
                    10001 => x.include_stray_ends = r.bool()?,
                    10002 => x.is_from_node = r.bool()?,
                    10003 => x.include_holes = r.bool()?,
                    10004 => x.include_deleted = r.bool()?,
                    10005 => x.measured_log = r.string_opt(true)?,
                    10006 => x.measured_start = r.i64()?,
                    10007 => x.measured_end = r.i64()?,
                    _ => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        if !(1..=5).contains(&v) {
            return Err(EncodeError::UnsupportedVersion(v));
        }
        let flex = v >= 2;
        put_array_opt(out, self.topics.as_deref(), flex, |out, x| x.encode(out, v))?;
        if flex {
            let tags = Tags::begin(out);
            if self.include_strays {
                tags.put(out, 10000, |out| {
                    put_bool(out, self.include_strays);
                    Ok(())
                })?;
            }
            if self.include_stray_ends {
                tags.put(out, 10001, |out| {
                    put_bool(out, self.include_stray_ends);
                    Ok(())
                })?;
            }
            if self.is_from_node {
                tags.put(out, 10002, |out| {
                    put_bool(out, self.is_from_node);
                    Ok(())
                })?;
            }
            if self.include_holes {
                tags.put(out, 10003, |out| {
                    put_bool(out, self.include_holes);
                    Ok(())
                })?;
            }
            if self.include_deleted {
                tags.put(out, 10004, |out| {
                    put_bool(out, self.include_deleted);
                    Ok(())
                })?;
            }
            if self.measured_log.is_some() {
                tags.put(out, 10005, |out| put_string_opt(out, self.measured_log.as_deref(), true))?;
            }
            if self.measured_start != 0 {
                tags.put(out, 10006, |out| {
                    put_i64(out, self.measured_start);
                    Ok(())
                })?;
            }
            if self.measured_end != 0 {
                tags.put(out, 10007, |out| {
                    put_i64(out, self.measured_end);
                    Ok(())
                })?;
            }
        }
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> DescribeLogDirsRequest<'static> {
        DescribeLogDirsRequest {
            topics: self.topics.map(|x| x.into_iter().map(DescribableLogDirTopic::into_owned).collect()),
            include_strays: self.include_strays,
            include_stray_ends: self.include_stray_ends,
            is_from_node: self.is_from_node,
            include_holes: self.include_holes,
            include_deleted: self.include_deleted,
            measured_log: self.measured_log.map(own),
            measured_start: self.measured_start,
            measured_end: self.measured_end,
        }
    }
}
/// Part of `DescribeLogDirsRequest`.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct DescribableLogDirTopic<'a> {
    pub topic: Cow<'a, str>,
    pub partitions: Vec<i32>,
}
impl<'a> DescribableLogDirTopic<'a> {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        let flex = v >= 2;
        let mut x = Self::default();
        x.topic = r.string(flex)?;
        x.partitions = r.array(flex, 4, Reader::i32)?;
        if flex {
            r.tags(|_, _| Ok(false))?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        let flex = v >= 2;
        put_string(out, &self.topic, flex)?;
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
    pub fn into_owned(self) -> DescribableLogDirTopic<'static> {
        DescribableLogDirTopic { topic: own(self.topic), partitions: self.partitions }
    }
}
impl<'a> Message<'a> for DescribeLogDirsRequest<'a> {
    const NAME: &'static str = "DescribeLogDirsRequest";
    const MIN_VERSION: i16 = 1;
    const MAX_VERSION: i16 = 5;
    fn flexible(v: i16) -> bool {
        v >= 2
    }
    fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        Self::decode(r, v)
    }
    fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        Self::encode(self, out, v)
    }
}
impl<'a> Request<'a> for DescribeLogDirsRequest<'a> {
    const KEY: ApiKey = ApiKey::DescribeLogDirs;
    type Response<'r> = DescribeLogDirsResponse<'r>;
}
/// `DescribeLogDirsResponse`, API key 35, versions 1 to 5, flexible from 2.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribeLogDirsResponse<'a> {
    pub throttle_time_ms: i32,
    /// From version 3.
    pub error_code: i16,
    pub results: Vec<DescribeLogDirsResult<'a>>,
    /// From version 2.
    pub measured_bytes: i64,
    /// From version 2.
    pub first_offset: i64,
    /// From version 2.
    pub earlier_bytes: i64,
    /// From version 2.
    pub earlier_age_ms: i64,
    /// From version 2.
    pub invalid_certificates: Cow<'a, str>,
}
impl Default for DescribeLogDirsResponse<'_> {
    fn default() -> Self {
        Self {
            throttle_time_ms: 0,
            error_code: 0,
            results: Vec::new(),
            measured_bytes: -1,
            first_offset: -1,
            earlier_bytes: -1,
            earlier_age_ms: -1,
            invalid_certificates: Cow::Borrowed(""),
        }
    }
}
impl<'a> DescribeLogDirsResponse<'a> {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        if !(1..=5).contains(&v) {
            return Err(DecodeError::UnsupportedVersion(v));
        }
        let flex = v >= 2;
        let mut x = Self::default();
        x.throttle_time_ms = r.i32()?;
        if v >= 3 {
            x.error_code = r.i16()?;
        }
        x.results = r.array(flex, 5, |r| DescribeLogDirsResult::decode(r, v))?;
        if flex {
            r.tags(|r, tag| {
                match tag {
                    10000 => x.measured_bytes = r.i64()?,
                    10001 => x.first_offset = r.i64()?,
                    10002 => x.earlier_bytes = r.i64()?,
                    10003 => x.earlier_age_ms = r.i64()?,
                    10004 => x.invalid_certificates = r.string(true)?,
                    _ => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        if !(1..=5).contains(&v) {
            return Err(EncodeError::UnsupportedVersion(v));
        }
        let flex = v >= 2;
        put_i32(out, self.throttle_time_ms);
        if v >= 3 {
            put_i16(out, self.error_code);
        }
        put_array(out, &self.results, flex, |out, x| x.encode(out, v))?;
        if flex {
            let tags = Tags::begin(out);
            if self.measured_bytes != -1 {
                tags.put(out, 10000, |out| {
                    put_i64(out, self.measured_bytes);
                    Ok(())
                })?;
            }
            if self.first_offset != -1 {
                tags.put(out, 10001, |out| {
                    put_i64(out, self.first_offset);
                    Ok(())
                })?;
            }
            if self.earlier_bytes != -1 {
                tags.put(out, 10002, |out| {
                    put_i64(out, self.earlier_bytes);
                    Ok(())
                })?;
            }
            if self.earlier_age_ms != -1 {
                tags.put(out, 10003, |out| {
                    put_i64(out, self.earlier_age_ms);
                    Ok(())
                })?;
            }
            if !self.invalid_certificates.is_empty() {
                tags.put(out, 10004, |out| put_string(out, &self.invalid_certificates, true))?;
            }
        }
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> DescribeLogDirsResponse<'static> {
        DescribeLogDirsResponse {
            throttle_time_ms: self.throttle_time_ms,
            error_code: self.error_code,
            results: self.results.into_iter().map(DescribeLogDirsResult::into_owned).collect(),
            measured_bytes: self.measured_bytes,
            first_offset: self.first_offset,
            earlier_bytes: self.earlier_bytes,
            earlier_age_ms: self.earlier_age_ms,
            invalid_certificates: own(self.invalid_certificates),
        }
    }
}
/// Part of `DescribeLogDirsResponse`.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribeLogDirsResult<'a> {
    pub error_code: i16,
    pub log_dir: Cow<'a, str>,
    pub topics: Vec<DescribeLogDirsTopic<'a>>,
    /// From version 4.
    pub total_bytes: i64,
    /// From version 4.
    pub usable_bytes: i64,
    /// In version 5 only.
    pub is_cordoned: bool,
    /// From version 2.
    pub strays: Option<Vec<DescribeLogDirsStray<'a>>>,
    /// From version 2.
    pub deleted_bytes: i64,
    /// From version 2.
    pub offline_replicas: Vec<DescribeLogDirsOffline<'a>>,
}
impl Default for DescribeLogDirsResult<'_> {
    fn default() -> Self {
        Self {
            error_code: 0,
            log_dir: Cow::Borrowed(""),
            topics: Vec::new(),
            total_bytes: -1,
            usable_bytes: -1,
            is_cordoned: false,
            strays: None,
            deleted_bytes: -1,
            offline_replicas: Vec::new(),
        }
    }
}
impl<'a> DescribeLogDirsResult<'a> {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        let flex = v >= 2;
        let mut x = Self::default();
        x.error_code = r.i16()?;
        x.log_dir = r.string(flex)?;
        x.topics = r.array(flex, 3, |r| DescribeLogDirsTopic::decode(r, v))?;
        if v >= 4 {
            x.total_bytes = r.i64()?;
        }
        if v >= 4 {
            x.usable_bytes = r.i64()?;
        }
        if v == 5 {
            x.is_cordoned = r.bool()?;
        }
        if flex {
            r.tags(|r, tag| {
                match tag {
                    10000 => x.strays = r.array_opt(true, 38, |r| DescribeLogDirsStray::decode(r, v))?,
                    10001 => x.deleted_bytes = r.i64()?,
                    10002 => {
                        x.offline_replicas = r.array(true, 7, |r| DescribeLogDirsOffline::decode(r, v))?
                    }
                    _ => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        let flex = v >= 2;
        put_i16(out, self.error_code);
        put_string(out, &self.log_dir, flex)?;
        put_array(out, &self.topics, flex, |out, x| x.encode(out, v))?;
        if v >= 4 {
            put_i64(out, self.total_bytes);
        }
        if v >= 4 {
            put_i64(out, self.usable_bytes);
        }
        if v == 5 {
            put_bool(out, self.is_cordoned);
        }
        if flex {
            let tags = Tags::begin(out);
            if self.strays.is_some() {
                tags.put(out, 10000, |out| {
                    put_array_opt(out, self.strays.as_deref(), true, |out, x| x.encode(out, v))
                })?;
            }
            if self.deleted_bytes != -1 {
                tags.put(out, 10001, |out| {
                    put_i64(out, self.deleted_bytes);
                    Ok(())
                })?;
            }
            if !self.offline_replicas.is_empty() {
                tags.put(out, 10002, |out| {
                    put_array(out, &self.offline_replicas, true, |out, x| x.encode(out, v))
                })?;
            }
        }
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> DescribeLogDirsResult<'static> {
        DescribeLogDirsResult {
            error_code: self.error_code,
            log_dir: own(self.log_dir),
            topics: self.topics.into_iter().map(DescribeLogDirsTopic::into_owned).collect(),
            total_bytes: self.total_bytes,
            usable_bytes: self.usable_bytes,
            is_cordoned: self.is_cordoned,
            strays: self.strays.map(|x| x.into_iter().map(DescribeLogDirsStray::into_owned).collect()),
            deleted_bytes: self.deleted_bytes,
            offline_replicas: self
                .offline_replicas
                .into_iter()
                .map(DescribeLogDirsOffline::into_owned)
                .collect(),
        }
    }
}
/// Part of `DescribeLogDirsResponse`.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct DescribeLogDirsTopic<'a> {
    pub name: Cow<'a, str>,
    pub partitions: Vec<DescribeLogDirsPartition>,
}
impl<'a> DescribeLogDirsTopic<'a> {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'a>, v: i16) -> Result<Self, DecodeError> {
        let flex = v >= 2;
        let mut x = Self::default();
        x.name = r.string(flex)?;
        x.partitions = r.array(flex, 21, |r| DescribeLogDirsPartition::decode(r, v))?;
        if flex {
            r.tags(|_, _| Ok(false))?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        let flex = v >= 2;
        put_string(out, &self.name, flex)?;
        put_array(out, &self.partitions, flex, |out, x| x.encode(out, v))?;
        if flex {
            out.push(0);
        }
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> DescribeLogDirsTopic<'static> {
        DescribeLogDirsTopic { name: own(self.name), partitions: self.partitions }
    }
}
/// Part of `DescribeLogDirsResponse`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DescribeLogDirsPartition {
    pub partition_index: i32,
    pub partition_size: i64,
    pub offset_lag: i64,
    pub is_future_key: bool,
    /// From version 2.
    pub first_hole_offset: i64,
}
impl Default for DescribeLogDirsPartition {
    fn default() -> Self {
        Self {
            partition_index: 0,
            partition_size: 0,
            offset_lag: 0,
            is_future_key: false,
            first_hole_offset: -1,
        }
    }
}
impl DescribeLogDirsPartition {
    /// Decodes version `v`.
    pub fn decode(r: &mut Reader<'_>, v: i16) -> Result<Self, DecodeError> {
        let flex = v >= 2;
        let mut x = Self::default();
        x.partition_index = r.i32()?;
        x.partition_size = r.i64()?;
        x.offset_lag = r.i64()?;
        x.is_future_key = r.bool()?;
        if flex {
            r.tags(|r, tag| {
                match tag {
                    10000 => x.first_hole_offset = r.i64()?,
                    _ => return Ok(false),
                }
                Ok(true)
            })?;
        }
        Ok(x)
    }
    /// Appends the encoding of version `v`.
    pub fn encode(&self, out: &mut Vec<u8>, v: i16) -> Result<(), EncodeError> {
        let flex = v >= 2;
        put_i32(out, self.partition_index);
        put_i64(out, self.partition_size);
        put_i64(out, self.offset_lag);
        put_bool(out, self.is_future_key);
        if flex {
            let tags = Tags::begin(out);
            if self.first_hole_offset != -1 {
                tags.put(out, 10000, |out| {
                    put_i64(out, self.first_hole_offset);
                    Ok(())
                })?;
            }
        }
        Ok(())
    }
}
/// Part of `DescribeLogDirsResponse`.
#[derive(Clone, Debug, PartialEq)]
pub struct DescribeLogDirsStray<'a> {
    pub name: Cow<'a, str>,
    pub topic_id: Uuid,
    pub size: i64,
    pub end_offset: i64,
    pub leader_epoch: i32,
}
impl Default for DescribeLogDirsStray<'_> {
    fn default() -> Self {
        Self { name: Cow::Borrowed(""), topic_id: Uuid::ZERO, size: 0, end_offset: -1, leader_epoch: -1 }
    }
}
impl<'a> DescribeLogDirsStray<'a> {
    /// Decodes version `_v`.
    pub fn decode(r: &mut Reader<'a>, _v: i16) -> Result<Self, DecodeError> {
        let flex = true;
        let mut x = Self::default();
        x.name = r.string(flex)?;
        x.topic_id = r.uuid()?;
        x.size = r.i64()?;
        x.end_offset = r.i64()?;
        x.leader_epoch = r.i32()?;
        r.tags(|_, _| Ok(false))?;
        Ok(x)
    }
    /// Appends the encoding of version `_v`.
    pub fn encode(&self, out: &mut Vec<u8>, _v: i16) -> Result<(), EncodeError> {
        let flex = true;
        put_string(out, &self.name, flex)?;
        put_uuid(out, self.topic_id);
        put_i64(out, self.size);
        put_i64(out, self.end_offset);
        put_i32(out, self.leader_epoch);
        out.push(0);
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> DescribeLogDirsStray<'static> {
        DescribeLogDirsStray {
            name: own(self.name),
            topic_id: self.topic_id,
            size: self.size,
            end_offset: self.end_offset,
            leader_epoch: self.leader_epoch,
        }
    }
}
/// Part of `DescribeLogDirsResponse`.
#[derive(Clone, Debug, PartialEq, Default)]
pub struct DescribeLogDirsOffline<'a> {
    pub topic: Cow<'a, str>,
    pub partition_index: i32,
    pub cause: Cow<'a, str>,
}
impl<'a> DescribeLogDirsOffline<'a> {
    /// Decodes version `_v`.
    pub fn decode(r: &mut Reader<'a>, _v: i16) -> Result<Self, DecodeError> {
        let flex = true;
        let mut x = Self::default();
        x.topic = r.string(flex)?;
        x.partition_index = r.i32()?;
        x.cause = r.string(flex)?;
        r.tags(|_, _| Ok(false))?;
        Ok(x)
    }
    /// Appends the encoding of version `_v`.
    pub fn encode(&self, out: &mut Vec<u8>, _v: i16) -> Result<(), EncodeError> {
        let flex = true;
        put_string(out, &self.topic, flex)?;
        put_i32(out, self.partition_index);
        put_string(out, &self.cause, flex)?;
        out.push(0);
        Ok(())
    }
    /// Copies all borrowed data.
    pub fn into_owned(self) -> DescribeLogDirsOffline<'static> {
        DescribeLogDirsOffline {
            topic: own(self.topic),
            partition_index: self.partition_index,
            cause: own(self.cause),
        }
    }
}
impl<'a> Message<'a> for DescribeLogDirsResponse<'a> {
    const NAME: &'static str = "DescribeLogDirsResponse";
    const MIN_VERSION: i16 = 1;
    const MAX_VERSION: i16 = 5;
    fn flexible(v: i16) -> bool {
        v >= 2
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
        see(self.error_code);
        for row_0 in &self.results {
            see(row_0.error_code);
        }
    }
}
