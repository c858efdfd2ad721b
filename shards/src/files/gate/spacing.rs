//! When the next piece of a small backlog is written back: evenly, and somewhat faster than files are filled.
//!
//! Evenly filled files become due together. While a virtual disk takes such a burst, its host may pause all
//! CPUs of the machine. This module reads no clock and performs no I/O.

use protocol::Mono;

use super::window::PIECE_BYTES_MIN;

pub const CHUNK_BYTES_MAX: u64 = 1 << 20;
/// Small chunks leave less to the kernel's flusher, but each takes system calls. So a chunk is the smallest
/// of which the appends fill at most this many a second.
const CHUNKS_PER_SECOND: f64 = 50.0;
/// The rate of the appends is a moving average over about this long.
const AVERAGE_S: f64 = 2.0;
/// Write-back is this much faster than the appends, so that a backlog ends before the next begins.
const RATE_FACTOR: f64 = 1.7;
/// It is at least fast enough to write all dirty bytes in this time, as after the appends have stopped.
const DRAIN_S: f64 = 5.0;
const RATE_MIN: f64 = 2e6;

#[derive(Default)]
pub struct Spacing {
    /// When the next piece is to begin.
    pub next_at: Mono,
    /// In bytes a second, as of `measured_at`.
    append_rate: f64,
    measured_at: Mono,
    /// Since `measured_at`.
    appended_bytes: u64,
}

impl Spacing {
    pub fn on_appended(&mut self, bytes: u64) {
        self.appended_bytes += bytes;
    }

    /// Adds the appends since the last call to the average.
    pub fn measure(&mut self, now: Mono) {
        let elapsed_s = now.since(std::mem::replace(&mut self.measured_at, now)).as_secs_f64();
        let bytes = std::mem::take(&mut self.appended_bytes) as f64;
        self.append_rate = (self.append_rate * AVERAGE_S + bytes) / (AVERAGE_S + elapsed_s);
    }

    /// A file becomes due up to its last multiple of this.
    pub fn chunk_bytes(&self) -> u64 {
        let bytes = (self.append_rate / CHUNKS_PER_SECOND) as u64;
        bytes.clamp(PIECE_BYTES_MIN, CHUNK_BYTES_MAX).next_power_of_two()
    }

    /// A piece of `size` bytes has begun. `dirty_bytes` are those of all files, due or not.
    pub fn on_piece(&mut self, size: u64, dirty_bytes: u64) {
        let rate = (RATE_FACTOR * self.append_rate).max(dirty_bytes as f64 / DRAIN_S).max(RATE_MIN);
        self.next_at.0 += (size as f64 * 1e9 / rate) as u64;
    }
}
