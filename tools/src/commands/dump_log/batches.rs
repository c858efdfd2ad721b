//! Dumps log segments and KRaft snapshots: a line per batch, and optionally a line per record.

use crate::cli::EarlyExit;
use crate::cli::progress::Progress;
use crate::commands::dump_log::FINDINGS_MAX;
use crate::commands::dump_log::decoder::Decoder;
use crate::commands::dump_log::segment::{BatchRecords, FileBatch, Segment, old_records};
use decode::internal::ControlRecords;
use kafka_client::failure::{ErrorKind, Exception};
use protocol::Offset;
use protocol::compress::{Codec, Scratch};
use protocol::records::{BatchView, ControlType, EndTxnMarker, Record, TimestampType};
use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

pub struct DumpOptions {
    /// Print records as well as batches.
    pub is_deep: bool,
    /// Print keys and values.
    pub is_printing: bool,
    pub is_skipping_metadata: bool,
    /// `--max-bytes`. `None` reads the whole file.
    pub size_max: Option<u64>,
    pub decoder: Decoder,
}

/// Non-consecutive offsets, each mapped to the offset that follows it.
pub type Gaps = BTreeMap<i64, i64>;

pub fn dump(
    path: &Path,
    dump_options: &DumpOptions,
    gaps: &mut Gaps,
    out: &mut dyn Write,
) -> Result<(), EarlyExit> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    if let Some(stem) = name.strip_suffix(".log") {
        let start = super::number(stem.split('.').next().unwrap_or_default())?;
        writeln!(out, "Log starting offset: {start}")?;
    } else if name == "bootstrap.checkpoint" {
        writeln!(out, "KRaft bootstrap snapshot")?;
    } else {
        // The name has a 20-digit offset, a dash and a 10-digit epoch.
        let part = |range: std::ops::Range<usize>| {
            let end = range.end;
            name.get(range).ok_or_else(|| {
                let text = format!("begin 0, end {end}, length {}", name.len());
                Exception::new(ErrorKind::IndexOutOfBounds, text)
            })
        };
        let offset = super::number(part(0..20)?)?;
        let epoch = super::number(part(21..31)?)?;
        writeln!(out, "Snapshot end offset: {offset}, epoch: {epoch}")?;
    }
    let segment = Segment::open(path)?;
    let mut batches = segment.batches(0, dump_options.size_max.unwrap_or(u64::MAX))?;
    let mut printer = Printer {
        dump_options,
        control: ControlRecords::default(),
        scratch: Scratch::new(),
        last: -1,
        gaps,
        out,
    };
    let mut position = 0;
    let mut progress = Progress::beside_output("bytes", segment.size);
    while let Some(batch) = batches.next_batch()? {
        printer.batch(&batch)?;
        position = batch.position + batch.size;
        progress.reach(position);
    }
    if segment.size > position && dump_options.size_max.is_none() {
        let left = segment.size - position;
        writeln!(out, "Found {left} invalid bytes at the end of {name}")?;
    }
    Ok(())
}

struct Printer<'a> {
    dump_options: &'a DumpOptions,
    control: ControlRecords,
    scratch: Scratch,
    /// The offset of the previous record.
    last: i64,
    gaps: &'a mut Gaps,
    out: &'a mut dyn Write,
}

impl Printer<'_> {
    fn batch(&mut self, batch: &FileBatch<'_>) -> Result<(), EarlyExit> {
        let (time_type, time, codec, crc);
        if batch.magic >= 2 {
            let header = batch.header();
            write!(
                self.out,
                "baseOffset: {} lastOffset: {} count: {} baseSequence: {} lastSequence: {} producerId: {} \
                 producerEpoch: {} partitionLeaderEpoch: {} isTransactional: {} isControl: {} deleteHorizonMs: {}",
                header.base_offset(),
                header.last_offset(),
                header.record_count(),
                header.base_sequence(),
                header.last_sequence(),
                header.producer_id(),
                header.producer_epoch(),
                header.leader_epoch(),
                header.is_transactional(),
                header.is_control(),
                header
                    .delete_horizon()
                    .map_or("OptionalLong.empty".to_string(), |at| format!("OptionalLong[{at}]")),
            )?;
            time_type = time_name(Some(header.timestamp_type()));
            time = header.max_timestamp().0;
            codec = header.codec();
            crc = header.crc();
        } else {
            write!(self.out, "offset: {}", batch.last_offset())?;
            let attributes = batch.old_field(17, 1) as u8;
            time_type = time_name((batch.magic > 0).then_some(if attributes & 8 == 0 {
                TimestampType::CreateTime
            } else {
                TimestampType::LogAppendTime
            }));
            time = if batch.magic > 0 { batch.old_field(18, 8) } else { -1 };
            codec = Codec::of_id(attributes & 7).ok_or(attributes & 7);
            crc = batch.old_field(12, 4) as u32;
        }
        let codec = match codec {
            Ok(Codec::None) => "none",
            Ok(Codec::Gzip) => "gzip",
            Ok(Codec::Snappy) => "snappy",
            Ok(Codec::Lz4) => "lz4",
            Ok(Codec::Zstd) => "zstd",
            Err(id) => {
                let text = format!("Unknown compression type id: {id}");
                return Err(Exception::new(ErrorKind::IllegalArgument, text).into());
            }
        };
        writeln!(
            self.out,
            " position: {} {time_type}: {time} size: {} magic: {} compresscodec: {codec} crc: {crc} isvalid: {}",
            batch.position,
            batch.size,
            batch.magic,
            batch.is_valid()?,
        )?;
        if self.dump_options.is_deep {
            if batch.magic >= 2 { self.records(batch) } else { self.old_records(batch, time_type) }?;
        }
        Ok(())
    }

    fn records(&mut self, batch: &FileBatch<'_>) -> Result<(), EarlyExit> {
        let bytes = batch.read_all()?;
        let Ok(view) = BatchView::parse(&bytes) else { return Ok(()) };
        let mut scratch = std::mem::take(&mut self.scratch);
        let mut records = BatchRecords::new(&view, &mut scratch)?;
        let mut count = 0;
        while let Some(record) = records.next_record()? {
            let offset = view.base_offset().plus(i64::from(record.offset_delta));
            self.track_gap(offset);
            if !self.dump_options.is_skipping_metadata {
                self.metadata(&view, &record, offset)?;
            }
            if self.dump_options.is_printing && !view.is_control() {
                self.contents(offset, record.key, record.value)?;
            }
            writeln!(self.out)?;
            count += 1;
        }
        debug_assert!(count <= view.record_count());
        drop(records);
        self.scratch = scratch;
        Ok(())
    }

    fn metadata(
        &mut self,
        batch: &BatchView<'_>,
        record: &Record<'_>,
        offset: Offset,
    ) -> Result<(), EarlyExit> {
        let sequence = match batch.base_sequence() {
            -1 => -1,
            base => (i64::from(base) + i64::from(record.offset_delta)).rem_euclid(1 << 31),
        };
        let names: Vec<_> = record.headers().map(|header| String::from_utf8_lossy(header.key)).collect();
        write!(
            self.out,
            "| offset: {offset} {}: {} keySize: {} valueSize: {} sequence: {sequence} headerKeys: [{}]",
            time_name(Some(batch.timestamp_type())),
            batch.record_timestamp(record.timestamp_delta),
            size(record.key),
            size(record.value),
            names.join(","),
        )?;
        if batch.is_control() {
            self.control(record)?;
        }
        Ok(())
    }

    fn control(&mut self, record: &Record<'_>) -> Result<(), EarlyExit> {
        let value = record.value.unwrap_or_default();
        let (title, name) = match ControlType::of_key(record.key) {
            Some(kind @ (ControlType::Abort | ControlType::Commit)) => {
                let marker = EndTxnMarker::parse(record.key, record.value).ok_or_else(|| {
                    let text = "Could not parse the value of a transaction marker".to_string();
                    Exception::new(ErrorKind::MalformedRecord, text)
                })?;
                let kind = if kind == ControlType::Commit { "COMMIT" } else { "ABORT" };
                let epoch = marker.coordinator_epoch;
                return Ok(write!(self.out, " endTxnMarker: {kind} coordinatorEpoch: {epoch}")?);
            }
            Some(ControlType::LeaderChange) => ("LeaderChange:", "LeaderChangeMessage"),
            Some(ControlType::SnapshotHeader) => ("SnapshotHeader", "SnapshotHeaderRecord"),
            Some(ControlType::SnapshotFooter) => ("SnapshotFooter", "SnapshotFooterRecord"),
            Some(ControlType::KRaftVersion) => ("KRaftVersion", "KRaftVersionRecord"),
            Some(ControlType::KRaftVoters) => ("KRaftVoters", "VotersRecord"),
            Some(ControlType::Unknown(id)) => {
                return Ok(write!(self.out, " controlType: UNKNOWN({id})")?);
            }
            None => {
                let text = "Invalid key for a control record".to_string();
                return Err(Exception::new(ErrorKind::MalformedRecord, text).into());
            }
        };
        let body = self
            .control
            .read(name, value)
            .map_err(|why| Exception::new(ErrorKind::MalformedRecord, format!("{name}: {why}")))?;
        Ok(write!(self.out, " {title} {body}")?)
    }

    fn old_records(&mut self, batch: &FileBatch<'_>, time_type: &str) -> Result<(), EarlyExit> {
        for record in old_records(&batch.read_all()?, &mut self.scratch)? {
            self.track_gap(record.offset);
            let key = record.key.as_deref();
            let value = record.value.as_deref();
            if !self.dump_options.is_skipping_metadata {
                write!(
                    self.out,
                    "| offset: {} {time_type}: {} keySize: {} valueSize: {} isValid: {} crc: {}",
                    record.offset,
                    record.timestamp,
                    size(key),
                    size(value),
                    record.is_valid,
                    record.crc,
                )?;
            }
            if self.dump_options.is_printing {
                self.contents(record.offset, key, value)?;
            }
            writeln!(self.out)?;
        }
        Ok(())
    }

    fn contents(
        &mut self,
        offset: Offset,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
    ) -> Result<(), EarlyExit> {
        let shown = self.dump_options.decoder.show(offset.0, key, value)?;
        let mut lead = if self.dump_options.is_skipping_metadata { "| " } else { " " };
        if let Some(key) = shown.key {
            write!(self.out, "{lead}key: {key}")?;
            lead = " ";
        }
        if let Some(value) = shown.value {
            write!(self.out, "{lead}payload: {value}")?;
        }
        Ok(())
    }

    fn track_gap(&mut self, offset: Offset) {
        if offset.0 != self.last.wrapping_add(1) && self.gaps.len() < FINDINGS_MAX {
            self.gaps.insert(self.last, offset.0);
        }
        self.last = offset.0;
    }
}

fn time_name(kind: Option<TimestampType>) -> &'static str {
    match kind {
        None => "NoTimestampType",
        Some(TimestampType::CreateTime) => "CreateTime",
        Some(TimestampType::LogAppendTime) => "LogAppendTime",
    }
}

fn size(bytes: Option<&[u8]>) -> i64 {
    bytes.map_or(-1, |bytes| bytes.len() as i64)
}
