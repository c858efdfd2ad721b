//! Reusable fixed-size buffers in huge pages, for direct I/O.
//!
//! A disk fills such a buffer in one transfer rather than page by page, and reusing it is free, whereas the
//! page cache allocates fresh pages.
//!
//! Invariants: a buffer has one owner, and its memory outlives that owner; only filled bytes are read.

use std::alloc::{self, Layout};
use std::ops::Range;
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// Enough whole pages for 256 KiB at any alignment, plus the next batch header.
pub const ALIGNED_BUFFER_SIZE: usize = 264 << 10;
/// A huge page, and how many buffers there are in it.
const BLOCK_SIZE: usize = 2 << 20;
const BUFFERS_PER_BLOCK: u32 = (BLOCK_SIZE / ALIGNED_BUFFER_SIZE) as u32;
const LAYOUT: Layout = match Layout::from_size_align(BLOCK_SIZE, BLOCK_SIZE) {
    Ok(layout) => layout,
    Err(_) => panic!("the size is a power of two"),
};

/// A huge page, with a bit for each buffer that is free.
struct Block {
    memory: NonNull<u8>,
    free: AtomicU32,
}

// SAFETY: the memory is reached through buffers alone, and each has one owner.
unsafe impl Send for Block {}
// SAFETY: as above; the bits are atomic.
unsafe impl Sync for Block {}

impl Block {
    fn new() -> Option<Arc<Self>> {
        // SAFETY: the size is not zero.
        let memory = NonNull::new(unsafe { alloc::alloc(LAYOUT) })?;
        // Without huge pages the buffers still work, only more slowly.
        // SAFETY: the range is ours, and the advice changes nothing in it.
        unsafe { libc::madvise(memory.as_ptr().cast(), BLOCK_SIZE, libc::MADV_HUGEPAGE) };
        Some(Arc::new(Self { memory, free: AtomicU32::new((1 << BUFFERS_PER_BLOCK) - 1) }))
    }

    fn take(self: &Arc<Self>) -> Option<AlignedBuffer> {
        // Only one thread takes buffers. Others may release buffers concurrently, which only sets bits.
        let free = self.free.load(Ordering::Acquire);
        let number = free.trailing_zeros();
        if number >= BUFFERS_PER_BLOCK {
            return None;
        }
        self.free.fetch_and(!(1 << number), Ordering::Relaxed);
        Some(AlignedBuffer { block: self.clone(), number, filled: 0..0 })
    }
}

impl Drop for Block {
    fn drop(&mut self) {
        // SAFETY: the block was allocated with this layout, and no buffer references it any more.
        unsafe { alloc::dealloc(self.memory.as_ptr(), LAYOUT) };
    }
}

/// The buffers of one core.
#[derive(Default)]
pub struct AlignedBuffers {
    blocks: Vec<Arc<Block>>,
}

/// The most huge pages per core.
const BLOCKS_MAX: usize = 8;

impl AlignedBuffers {
    /// Returns a free buffer, or `None` if all are in use.
    pub fn take(&mut self) -> Option<AlignedBuffer> {
        if let Some(buffer) = self.blocks.iter().find_map(Block::take) {
            return Some(buffer);
        }
        if self.blocks.len() == BLOCKS_MAX {
            return None;
        }
        let block = Block::new()?;
        let buffer = block.take();
        self.blocks.push(block);
        buffer
    }

    /// The allocated memory in bytes.
    pub fn size(&self) -> usize {
        self.blocks.len() * BLOCK_SIZE
    }

    /// Frees the blocks that have no buffer in use.
    pub fn clear(&mut self) {
        self.blocks.retain(|block| block.free.load(Ordering::Acquire) != (1 << BUFFERS_PER_BLOCK) - 1);
    }
}

/// The buffer for one read; empty at first.
pub struct AlignedBuffer {
    block: Arc<Block>,
    number: u32,
    filled: Range<usize>,
}

impl AlignedBuffer {
    /// The destination of a read: [`ALIGNED_BUFFER_SIZE`] page-aligned bytes.
    pub fn memory(&mut self) -> *mut u8 {
        // SAFETY: every buffer with a number below `BUFFERS_PER_BLOCK` is within the block.
        unsafe { self.block.memory.as_ptr().add(self.number as usize * ALIGNED_BUFFER_SIZE) }
    }

    /// Exposes the bytes of `range`, which must be within the first `filled` bytes.
    ///
    /// # Safety
    /// The first `filled` bytes of [`AlignedBuffer::memory`] must have been written.
    pub unsafe fn filled(mut self, filled: usize, range: Range<usize>) -> Self {
        assert!(range.start <= range.end && range.end <= filled && filled <= ALIGNED_BUFFER_SIZE);
        self.filled = range;
        self
    }
}

impl AsRef<[u8]> for AlignedBuffer {
    fn as_ref(&self) -> &[u8] {
        // SAFETY: the range is within the buffer and was filled, and nothing writes to it while it has this
        // owner.
        unsafe {
            let begin = self
                .block
                .memory
                .as_ptr()
                .add(self.number as usize * ALIGNED_BUFFER_SIZE + self.filled.start);
            std::slice::from_raw_parts(begin, self.filled.len())
        }
    }
}

impl Drop for AlignedBuffer {
    fn drop(&mut self) {
        self.block.free.fetch_or(1 << self.number, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fill(buffer: &mut AlignedBuffer, byte: u8) {
        // SAFETY: the buffer has `ALIGNED_BUFFER_SIZE` bytes.
        unsafe { buffer.memory().write_bytes(byte, ALIGNED_BUFFER_SIZE) };
    }

    #[test]
    fn buffers_are_disjoint_and_can_be_released_by_other_threads() {
        let mut pool = AlignedBuffers::default();
        let mut all: Vec<AlignedBuffer> = std::iter::from_fn(|| pool.take()).collect();
        assert_eq!(all.len(), BLOCKS_MAX * BUFFERS_PER_BLOCK as usize);
        all.iter_mut().zip(0..).for_each(|(buffer, byte)| fill(buffer, byte));
        // SAFETY: the loop above has filled them.
        let read =
            |buffer: AlignedBuffer| unsafe { buffer.filled(ALIGNED_BUFFER_SIZE, 7..ALIGNED_BUFFER_SIZE) };
        let all: Vec<AlignedBuffer> = all.into_iter().map(read).collect();
        for (buffer, byte) in all.iter().zip(0..) {
            assert_eq!(buffer.as_ref().len(), ALIGNED_BUFFER_SIZE - 7);
            assert!(buffer.as_ref().iter().all(|&other| other == byte), "buffer {byte}");
        }
        std::thread::spawn(move || drop(all)).join().expect("nothing panics");
        assert!(pool.take().is_some());
        assert_eq!(pool.size(), BLOCKS_MAX * BLOCK_SIZE);
    }

    #[test]
    fn buffer_in_use_outlives_its_pool() {
        let mut pool = AlignedBuffers::default();
        let mut buffer = pool.take().expect("a buffer is free");
        fill(&mut buffer, 9);
        // SAFETY: filled in the line above.
        let buffer = unsafe { buffer.filled(ALIGNED_BUFFER_SIZE, 0..10) };
        pool.clear();
        assert_eq!(pool.size(), BLOCK_SIZE, "a block in use is still counted");
        drop(pool);
        assert_eq!(buffer.as_ref(), [9; 10]);
    }
}
