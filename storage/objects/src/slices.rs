//! Splits long memory copies and checksum computations into slices, between which the thread yields its CPU.
//!
//! A low priority is not enough. A shard that has used its share of a CPU does not preempt the store when it
//! wakes, and waits for the next timer tick, up to 4 ms. A yield costs about a microsecond if nothing else is
//! runnable.

use std::ops::Range;

const SLICE_BYTES: usize = 256 << 10;

/// Consecutive ranges that cover `0..len`.
pub fn slices(len: usize) -> impl Iterator<Item = Range<usize>> {
    (0..len).step_by(SLICE_BYTES).map(move |start| {
        yield_between(0, start);
        start..len.min(start + SLICE_BYTES)
    })
}

/// Yields if a slice ends between these positions.
pub fn yield_between(from: usize, to: usize) {
    if from / SLICE_BYTES != to / SLICE_BYTES {
        std::thread::yield_now();
    }
}
