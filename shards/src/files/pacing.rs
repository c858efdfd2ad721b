//! Decides which appended bytes are written back now.
//!
//! Left alone, the kernel lets gigabytes of dirty pages gather and then writes them at the disk's full speed.
//! Meanwhile journal commits queue behind that data, appends wait for the commits, and a roll syncs a whole
//! segment. So each chunk of a segment is written back as soon as an append completes it. The chunk at the
//! tail is left alone, so this write-back makes no append wait for a stable page.
//!
//! Write-back does not guarantee durability and reports no errors; the next fsync does both.
//!
//! This module performs no I/O.

use std::ops::Range;
use std::time::Duration;

use protocol::Mono;

/// Large enough for any disk to write efficiently, and submitted in about 0.1 ms.
pub const CHUNK_SIZE: u64 = 1 << 20;
const WINDOW: Duration = Duration::from_millis(250);
/// Limits explicit write-back to 512 MiB/s per core. Above that rate the kernel writes back continuously
/// anyway, and does so on other CPUs.
const WINDOW_BYTES_MAX: u64 = 128 << 20;

/// The write-back of one core.
#[derive(Default)]
pub struct Pacing {
    window_end: Mono,
    window_bytes: u64,
    was_too_fast: bool,
}

/// The chunks that an append of this range has completed.
pub fn completed_chunks(appended: Range<u64>) -> Range<u64> {
    appended.start / CHUNK_SIZE * CHUNK_SIZE..appended.end / CHUNK_SIZE * CHUNK_SIZE
}

impl Pacing {
    /// Counts completed chunks, and returns whether they are to be written back.
    pub fn admit(&mut self, bytes: u64, now: Mono) -> bool {
        if now >= self.window_end {
            self.was_too_fast = self.window_bytes > WINDOW_BYTES_MAX && now < self.window_end.after(WINDOW);
            (self.window_end, self.window_bytes) = (now.after(WINDOW), 0);
        }
        self.window_bytes += bytes;
        !self.was_too_fast && self.window_bytes <= WINDOW_BYTES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_back_covers_each_complete_chunk_once_and_never_a_partial_chunk() {
        for size in [100, 16_500, CHUNK_SIZE, 3 * CHUNK_SIZE + 1] {
            let mut written_back = 0;
            for end in (1..20_000).map(|count| count * size) {
                let chunks = completed_chunks(end - size..end);
                assert_eq!(chunks.start, written_back);
                assert!(chunks.end <= end && end - chunks.end < CHUNK_SIZE);
                written_back = chunks.end;
            }
        }
    }

    #[test]
    fn a_core_that_appends_too_fast_leaves_write_back_to_the_kernel_until_it_slows_down() {
        let mut pacing = Pacing::default();
        let mut admitted = |second: u64, count: u64| {
            let times = (0..count).map(|at| Mono(second * 1_000_000_000 + at * 1_000_000_000 / count));
            times.filter(|now| pacing.admit(CHUNK_SIZE, *now)).count()
        };
        assert_eq!(admitted(0, 500), 500);
        assert_eq!(admitted(1, 2000), 128);
        assert_eq!(admitted(2, 2000), 0);
        assert_eq!(admitted(4, 500), 500);
    }
}
