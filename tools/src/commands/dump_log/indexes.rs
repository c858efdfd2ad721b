//! Dumps offset, time and transaction indexes and producer snapshots. The first two are verified against the
//! log.

use crate::cli::EarlyExit;
use crate::commands::dump_log::FINDINGS_MAX;
use crate::commands::dump_log::segment::{BatchRecords, FileBatch, Segment, old_records};
use kafka_client::failure::{ErrorKind, Exception};
use protocol::compress::Scratch;
use protocol::records::BatchView;
use protocol::{Offset, Reader, Timestamp};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use storage::index::{Entry, OffsetEntry, TimeEntry};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IndexMode {
    /// Verifies the index against the log, and prints its entries.
    Print,
    /// Only verifies the index against the log.
    Verify,
    /// Runs only the sanity check that a broker does at startup.
    Sanity,
}

/// Maps an indexed offset to the last offset of the batch that it points to, highest first.
pub type Mismatches = BTreeMap<std::cmp::Reverse<i64>, i64>;

/// The errors found in a time index.
#[derive(Debug, Default)]
pub struct TimeFindings {
    /// Timestamps of the index and of the log.
    pub mismatches: Vec<(i64, i64)>,
    /// Each timestamp with that of the previous entry.
    pub out_of_order: Vec<(i64, i64)>,
    /// Each indexed offset with the offset found in the log.
    pub not_found: Vec<(i64, i64)>,
}

/// Entries of an index file, read page by page.
struct Entries<E> {
    path: PathBuf,
    file: File,
    base: Offset,
    size: u64,
    page: Vec<u8>,
    page_at: u64,
    kind: std::marker::PhantomData<E>,
}

const PAGE_ENTRIES: u64 = 4096;

impl<E: Entry> Entries<E> {
    fn open(path: &Path, base: Offset) -> Result<Self, Exception> {
        let file = File::open(path).map_err(|why| super::not_found(path, &why))?;
        let size = file.metadata().map_err(|why| super::read_error(path, &why))?.len();
        let page = Vec::new();
        let page_at = 0;
        let kind = std::marker::PhantomData;
        Ok(Self { path: path.to_path_buf(), file, base, size, page, page_at, kind })
    }

    fn count(&self) -> u64 {
        self.size / E::BYTES as u64
    }

    fn get(&mut self, index: u64) -> Result<E, Exception> {
        let page_at = index - index % PAGE_ENTRIES;
        if self.page.is_empty() || page_at != self.page_at {
            let entries = PAGE_ENTRIES.min(self.count() - page_at);
            self.page.resize(entries as usize * E::BYTES, 0);
            let read = self.file.read_exact_at(&mut self.page, page_at * E::BYTES as u64);
            read.map_err(|why| super::read_error(&self.path, &why))?;
            self.page_at = page_at;
        }
        let at = (index - page_at) as usize * E::BYTES;
        Ok(E::decode(&self.page[at..at + E::BYTES], self.base))
    }

    fn last(&mut self) -> Result<Option<E>, Exception> {
        self.count().checked_sub(1).map(|last| self.get(last)).transpose()
    }

    /// The last entry whose key is not above `key`.
    fn lookup(&mut self, key: E::Key) -> Result<Option<E>, Exception> {
        let mut low = 0;
        let mut high = self.count();
        while low < high {
            let middle = low + (high - low) / 2;
            if self.get(middle)?.key() <= key { low = middle + 1 } else { high = middle }
        }
        low.checked_sub(1).map(|below| self.get(below)).transpose()
    }

    fn check_size(&self, title: &str) -> Result<(), Exception> {
        if self.size.is_multiple_of(E::BYTES as u64) {
            return Ok(());
        }
        Err(corrupt(format!(
            "{title} {} is corrupt, found {} bytes which is neither positive nor a multiple of {}",
            absolute(&self.path),
            self.size,
            E::BYTES
        )))
    }
}

fn corrupt(text: String) -> Exception {
    Exception::new(ErrorKind::CorruptIndex, text)
}

/// A path as Java makes it absolute.
pub fn absolute(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf()).display().to_string()
}

/// The base offset in an index file's name, and a function that builds the paths of the segment's other
/// files.
fn segment_of(path: &Path) -> Result<(Offset, impl Fn(&str) -> PathBuf), Exception> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let stem = name.split('.').next().unwrap_or_default().to_string();
    let base = Offset(super::number(&stem)?);
    let path = PathBuf::from(absolute(path));
    Ok((base, move |suffix: &str| path.with_file_name(format!("{stem}.{suffix}"))))
}

/// Dumps an offset index.
pub fn dump_offsets(
    path: &Path,
    mode: IndexMode,
    batch_size_max: u64,
    found: &mut Mismatches,
    out: &mut dyn Write,
) -> Result<(), EarlyExit> {
    let (base, sibling) = segment_of(path)?;
    let log = Segment::open(&sibling("log"))?;
    let mut index = Entries::<OffsetEntry>::open(path, base)?;
    if index.count() == 0 {
        return Ok(writeln!(out, "{} is empty.", path.display())?);
    }
    if mode == IndexMode::Sanity {
        if let Some(last) = index.last()?.filter(|last| last.offset < base) {
            return Err(corrupt(format!(
                "Corrupt index found, index file {} has non-zero size but the last offset is {} which is less than \
                 the base offset {base}",
                absolute(path),
                last.offset
            ))
            .into());
        }
        index.check_size("Index file")?;
        return Ok(writeln!(out, "{} passed sanity check.", path.display())?);
    }
    for at in 0..index.count() {
        let entry = index.get(at)?;
        // The preallocated rest of the index is zeros.
        if entry.offset == base && at > 0 {
            return Ok(());
        }
        let mut batches = log.batches(u64::from(entry.position), batch_size_max)?;
        let Some(batch) = batches.next_batch()? else {
            return Err(super::exception_without_message(ErrorKind::NoSuchElement).into());
        };
        let last = batch.last_offset();
        if last != entry.offset && found.len() < FINDINGS_MAX {
            found.insert(std::cmp::Reverse(entry.offset.0), last.0);
        }
        if mode == IndexMode::Print {
            writeln!(out, "offset: {} position: {}", entry.offset, entry.position)?;
        }
    }
    Ok(())
}

/// Dumps a time index.
pub fn dump_times(
    path: &Path,
    mode: IndexMode,
    found: &mut TimeFindings,
    out: &mut dyn Write,
) -> Result<(), EarlyExit> {
    let (base, sibling) = segment_of(path)?;
    let log = Segment::open(&sibling("log"))?;
    let mut offsets = Entries::<OffsetEntry>::open(&sibling("index"), base)?;
    let mut times = Entries::<TimeEntry>::open(path, base)?;
    if mode == IndexMode::Sanity {
        check_times(path, base, &mut times)?;
        return Ok(writeln!(out, "{} passed sanity check.", path.display())?);
    }
    let mut before = Timestamp::NONE;
    let mut scratch = Scratch::new();
    for at in 0..times.count() {
        let entry = times.get(at)?;
        if entry.offset == base && at > 0 {
            return Ok(());
        }
        let position = offsets.lookup(entry.offset)?.map_or(0, |entry| u64::from(entry.position));
        let mut batches = log.batches(position, u64::MAX)?;
        let batch = loop {
            match batches.next_batch()? {
                Some(batch) if batch.last_offset() < entry.offset => {}
                other => break other,
            }
        };
        match batch {
            Some(batch) if batch.last_offset() == entry.offset => {
                let largest = largest_timestamp(&batch, &mut scratch)?;
                if largest != entry.timestamp {
                    push(&mut found.mismatches, (entry.timestamp.0, largest.0));
                }
                if before >= entry.timestamp {
                    push(&mut found.out_of_order, (entry.timestamp.0, before.0));
                }
            }
            other => {
                let instead = other.map_or(-1, |batch| batch.last_offset().0);
                push(&mut found.not_found, (entry.offset.0, instead));
            }
        }
        if mode == IndexMode::Print {
            writeln!(out, "timestamp: {} offset: {}", entry.timestamp, entry.offset)?;
        }
        before = entry.timestamp;
    }
    Ok(())
}

fn push(findings: &mut Vec<(i64, i64)>, finding: (i64, i64)) {
    if findings.len() < FINDINGS_MAX {
        findings.push(finding);
    }
}

fn check_times(path: &Path, base: Offset, times: &mut Entries<TimeEntry>) -> Result<(), Exception> {
    if let Some(last) = times.last()? {
        let first = times.get(0)?;
        if last.timestamp < first.timestamp {
            return Err(corrupt(format!(
                "Corrupt time index found, time index file ({}) has non-zero size but the last timestamp is {} which \
                 is less than the first timestamp {}",
                absolute(path),
                last.timestamp,
                first.timestamp
            )));
        }
        if last.offset < base {
            return Err(corrupt(format!(
                "Corrupt time index found, time index file ({}) has non-zero size but the last offset is {} which is \
                 less than the first offset {base}",
                absolute(path),
                last.offset
            )));
        }
    }
    times.check_size("Time index file")
}

/// Computes the maximum from the records, not from the batch header.
fn largest_timestamp(batch: &FileBatch<'_>, scratch: &mut Scratch) -> Result<Timestamp, Exception> {
    let bytes = batch.read_all()?;
    if batch.magic < 2 {
        let records = old_records(&bytes, scratch)?;
        return Ok(records.iter().map(|record| record.timestamp).max().unwrap_or(Timestamp::NONE));
    }
    let mut largest = Timestamp::NONE;
    let Ok(view) = BatchView::parse(&bytes) else { return Ok(largest) };
    let mut records = BatchRecords::new(&view, scratch)?;
    while let Some(record) = records.next_record()? {
        largest = largest.max(view.record_timestamp(record.timestamp_delta));
    }
    Ok(largest)
}

/// Dumps a transaction index.
pub fn dump_aborted(path: &Path, out: &mut dyn Write) -> Result<(), EarlyExit> {
    const ENTRY_SIZE: usize = 34;
    let _ = segment_of(path)?;
    let file = File::open(path).map_err(|why| super::read_error(path, &why))?;
    let size = file.metadata().map_err(|why| super::read_error(path, &why))?.len();
    let mut entry = [0; ENTRY_SIZE];
    for at in 0..size / ENTRY_SIZE as u64 {
        let read = file.read_exact_at(&mut entry, at * ENTRY_SIZE as u64);
        read.map_err(|why| super::read_error(path, &why))?;
        let long =
            |at: usize| i64::from_be_bytes(entry[at..at + 8].try_into().expect("eight bytes of an entry"));
        let version = i16::from_be_bytes([entry[0], entry[1]]);
        if version > 0 {
            let text = format!(
                "Unexpected aborted transaction version {version} in transaction index {}, current version is 0",
                absolute(path)
            );
            return Err(Exception::new(ErrorKind::Kafka, text).into());
        }
        writeln!(
            out,
            "version: {version} producerId: {} firstOffset: {} lastOffset: {} lastStableOffset: {}",
            long(2),
            long(10),
            long(18),
            long(26)
        )?;
    }
    Ok(())
}

/// Dumps a producer snapshot. Corruption is the inner error, after which the tool continues with the next
/// file.
pub fn dump_producers(path: &Path, out: &mut dyn Write) -> Result<Result<(), String>, EarlyExit> {
    /// Enough for ten million producers in one partition.
    const SIZE_MAX: u64 = 1 << 30;
    const CRC_AT: usize = 2;
    const COUNT_AT: usize = 6;
    let size = std::fs::metadata(path).map_err(|why| super::read_error(path, &why))?.len();
    if size > SIZE_MAX {
        return Ok(Err(format!("Snapshot failed schema validation: it has {size} bytes")));
    }
    let bytes = std::fs::read(path).map_err(|why| super::read_error(path, &why))?;
    let mut reader = Reader::new(&bytes);
    let schema = |why: String| Err(format!("Snapshot failed schema validation: {why}"));
    let version = match reader.i16() {
        Ok(1) => 1,
        Ok(other) => return Ok(schema(format!("Snapshot contained an unknown file version {other}"))),
        Err(_) => return Ok(schema("null".to_string())),
    };
    let snapshot = match protocol::storage::producer_snapshot::ProducerSnapshot::decode(&mut reader, version)
    {
        Ok(snapshot) => snapshot,
        Err(why) => return Ok(schema(why.to_string())),
    };
    let stored = u32::from_be_bytes(bytes[CRC_AT..COUNT_AT].try_into().expect("the CRC has four bytes"));
    let computed = protocol::crc::crc32c(&bytes[COUNT_AT..]);
    if stored != computed {
        return Ok(Err(format!(
            "Snapshot is corrupt (CRC is no longer valid). Stored crc: {stored}. Computed crc: {computed}"
        )));
    }
    for entry in &snapshot.producer_entries {
        let first = match entry.current_txn_first_offset {
            first @ 0.. => format!("OptionalLong[{first}]"),
            _ => "OptionalLong.empty".to_string(),
        };
        write!(
            out,
            "producerId: {} producerEpoch: {} coordinatorEpoch: {} currentTxnFirstOffset: {first} lastTimestamp: {}",
            entry.producer_id, entry.epoch, entry.coordinator_epoch, entry.timestamp
        )?;
        if entry.last_offset >= 0 {
            let first = storage::batch::sub_sequence(entry.last_sequence, entry.offset_delta);
            write!(
                out,
                " firstSequence: {first} lastSequence: {} lastOffset: {} offsetDelta: {} timestamp: {}",
                entry.last_sequence, entry.last_offset, entry.offset_delta, entry.timestamp
            )?;
        }
        writeln!(out)?;
    }
    Ok(Ok(()))
}
