//! The bare server's write-back, paced like Corelog's: another thread starts it for each completed MiB of a
//! file, up to 512 MiB/s. Above that rate it is left to the kernel.

use std::fs::File;
use std::ops::Range;
use std::sync::Arc;
use std::sync::mpsc::{self, SyncSender};

use crate::clock::{self, SECOND};
use crate::sys;

pub struct WriteBack {
    chunks: SyncSender<(Arc<File>, Range<u64>)>,
    window_end: u64,
    window_size: u64,
    was_too_fast: bool,
}

const CHUNK_SIZE: u64 = 1 << 20;
const WINDOW: u64 = SECOND / 4;
const WINDOW_SIZE_MAX: u64 = 128 << 20;

impl WriteBack {
    pub fn start() -> Self {
        let (chunks, queue) = mpsc::sync_channel::<(Arc<File>, Range<u64>)>(1024);
        std::thread::spawn(move || {
            // Both system calls are only hints, so errors are ignored.
            let _ = sys::never_preempt();
            for (file, range) in queue {
                let _ = sys::start_write_back(&file, range);
            }
        });
        Self { chunks, window_end: 0, window_size: 0, was_too_fast: false }
    }

    pub fn on_append(&mut self, file: &Arc<File>, appended: Range<u64>) {
        let chunks = appended.start / CHUNK_SIZE * CHUNK_SIZE..appended.end / CHUNK_SIZE * CHUNK_SIZE;
        if chunks.is_empty() {
            return;
        }
        let now = clock::now();
        if now >= self.window_end {
            self.was_too_fast = self.window_size > WINDOW_SIZE_MAX && now < self.window_end + WINDOW;
            self.window_end = now + WINDOW;
            self.window_size = 0;
        }
        self.window_size += chunks.end - chunks.start;
        if !self.was_too_fast && self.window_size <= WINDOW_SIZE_MAX {
            // If the queue is full, the kernel writes the range back later.
            let _ = self.chunks.try_send((Arc::clone(file), chunks));
        }
    }
}
