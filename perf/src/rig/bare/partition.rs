//! A partition of the bare server: one file, an in-memory offset index, and the pending fetches.

use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

use protocol::records::{HEAD_SIZE, peek_header, stamp};
use protocol::{LeaderEpoch, Offset};

use super::write_back::WriteBack;
use crate::sys;

/// The minimum number of bytes between two index entries, as Kafka's `index.interval.bytes`.
const INDEX_INTERVAL: u64 = 4096;

#[derive(Debug)]
pub struct Partition {
    file: Arc<File>,
    /// Offset and position of batches, in order.
    index: Vec<(i64, u64)>,
    indexed: u64,
    /// The next offset to assign.
    next_offset: i64,
    /// The log end offset, without the queued batches.
    end: i64,
    size: u64,
    /// This turn's batches: connection, position in its receive buffer, and length.
    queued: Vec<(usize, usize, usize)>,
    queued_size: u64,
    /// Connections whose fetch waits for bytes.
    pub waiting: Vec<usize>,
}

impl Partition {
    pub fn create(path: &Path) -> io::Result<Self> {
        let file = File::options()
            .create_new(true)
            .read(true)
            .write(true)
            .custom_flags(libc::O_NOATIME)
            .open(path)?;
        Ok(Self {
            file: Arc::new(file),
            index: Vec::new(),
            indexed: 0,
            next_offset: 0,
            end: 0,
            size: 0,
            queued: Vec::new(),
            queued_size: 0,
            waiting: Vec::new(),
        })
    }

    /// Assigns offsets to a batch and queues it for writing. Returns its base offset, and whether it is the
    /// partition's first batch in this turn.
    pub fn queue(
        &mut self,
        batch: &mut [u8],
        record_count: i32,
        connection: usize,
        at: usize,
    ) -> (i64, bool) {
        let base = self.next_offset;
        stamp(batch, Offset(base), LeaderEpoch(0));
        let position = self.size + self.queued_size;
        if self.index.is_empty() || position - self.indexed >= INDEX_INTERVAL {
            self.index.push((base, position));
            self.indexed = position;
        }
        self.next_offset += i64::from(record_count);
        self.queued_size += batch.len() as u64;
        self.queued.push((connection, at, batch.len()));
        (base, self.queued.len() == 1)
    }

    /// Writes the queued batches. `bytes(connection, at, len)` finds a batch in its receive buffer.
    pub fn write<'b>(
        &mut self,
        write_back: &mut WriteBack,
        bytes: impl Fn(usize, usize, usize) -> &'b [u8],
    ) -> io::Result<()> {
        let buffers =
            self.queued.drain(..).map(|(connection, at, len)| IoSlice::new(bytes(connection, at, len)));
        let mut buffers: Vec<IoSlice<'_>> = buffers.collect();
        let begin = self.size;
        let mut rest = &mut buffers[..];
        while !rest.is_empty() {
            let written = sys::write_at(&self.file, rest, self.size)?;
            self.size += written as u64;
            IoSlice::advance_slices(&mut rest, written);
        }
        write_back.on_append(&self.file, begin..self.size);
        self.queued_size = 0;
        self.end = self.next_offset;
        Ok(())
    }

    /// The log end offset.
    #[must_use]
    pub fn end(&self) -> i64 {
        self.end
    }

    /// Returns the file range that starts with the batch containing `offset`. It is empty at the log end.
    pub fn locate(&self, offset: i64, max_bytes: u64) -> io::Result<(Arc<File>, u64, usize)> {
        let mut position = self.size;
        if offset < self.end {
            let entry = self.index.partition_point(|&(base, _)| base <= offset).saturating_sub(1);
            position = self.index.get(entry).map_or(0, |&(_, position)| position);
            let mut head = [0; HEAD_SIZE];
            let mut base = self.index.get(entry).map_or(0, |&(base, _)| base);
            // Scan the batch headers from the index entry.
            while base < offset {
                self.file.read_exact_at(&mut head, position)?;
                let found =
                    peek_header(&head).map_err(|_| io::Error::other("no batch where one was written"))?;
                let next = position + found.total_len as u64;
                self.file.read_exact_at(&mut head[..8], next)?;
                base = i64::from_be_bytes(*head.first_chunk().expect("there are eight bytes"));
                if base <= offset {
                    position = next;
                }
            }
        }
        let len = (self.size - position).min(max_bytes) as usize;
        Ok((Arc::clone(&self.file), position, len))
    }
}
