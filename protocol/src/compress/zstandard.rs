//! Concatenated Zstandard frames. Empty input is an empty stream, as in Kafka's reader.
//!
//! The library accepts windows of up to 128 MiB, as level 22 writes them. It reserves the window that the
//! header declares, but touches only as much as it outputs. So a bomb's memory is bounded by the smaller of
//! budget and window. `Scratch::trim` frees a large window.

use zstd::zstd_safe::{
    CCtx, CParameter, DCtx, InBuffer, OutBuffer, ResetDirective, compress_bound, get_frame_content_size,
};

use crate::compress::DecompressError;
use crate::compress::decompressor::{CHUNK_SIZE, Chunk};

/// The largest window that the library accepts when it streams.
const WINDOW_SIZE_MAX: u64 = 128 << 20;
/// The output buffer of Java's consumer.
const JAVA_BUFFER_SIZE: usize = 16 << 10;

/// A reusable decompression context.
pub struct Context(DCtx<'static>);

impl Default for Context {
    fn default() -> Self {
        Self(DCtx::create())
    }
}

impl Context {
    /// The context's memory in bytes, including the window.
    pub fn size(&self) -> usize {
        self.0.sizeof()
    }
}

#[derive(Default)]
pub struct ZstdState {
    begun: bool,
    in_frame: bool,
}

impl ZstdState {
    pub fn fill(
        &mut self,
        context: &mut Context,
        input: &mut &[u8],
        is_strict: bool,
        chunk: &mut Chunk,
    ) -> Result<(), DecompressError> {
        if !self.begun {
            context.0.reset(ResetDirective::SessionOnly).map_err(|_| DecompressError::Corrupt)?;
            self.begun = true;
        }
        let out = chunk.writable(CHUNK_SIZE);
        let mut filled = 0;
        while filled < CHUNK_SIZE && (self.in_frame || !input.is_empty()) {
            let mut end = CHUNK_SIZE;
            // The library ignores the window if the declared content fits the output buffer, which is smaller
            // in Java's consumer than here.
            if is_strict
                && !self.in_frame
                && let Some(window_size) = window_size(input)
            {
                if window_size > WINDOW_SIZE_MAX {
                    return Err(DecompressError::Corrupt);
                }
                if window_size < CHUNK_SIZE as u64 && declares_more_than(window_size, input) {
                    end = CHUNK_SIZE.min(filled + JAVA_BUFFER_SIZE);
                    // A used context may have a larger window, in which a match reaches further back.
                    *context = Context::default();
                }
            }
            let mut source = InBuffer::around(input);
            let mut sink = OutBuffer::around(&mut out[filled..end]);
            let hint =
                context.0.decompress_stream(&mut sink, &mut source).map_err(|_| DecompressError::Corrupt)?;
            let read = source.pos();
            let written = sink.pos();
            *input = &input[read..];
            filled += written;
            self.in_frame = hint != 0;
            if read == 0 && written == 0 && self.in_frame {
                // No progress despite free output space: the frame is truncated. Return the output so far
                // first.
                if filled > 0 {
                    break;
                }
                return Err(DecompressError::Corrupt);
            }
        }
        chunk.set_len(filled);
        Ok(())
    }
}

/// The size in the frame's window descriptor, if it has one (RFC 8878, 3.1.1.1.2).
fn window_size(frame: &[u8]) -> Option<u64> {
    const SINGLE_SEGMENT: u8 = 0x20;
    let &[0x28, 0xb5, 0x2f, 0xfd, descriptor, window, ..] = frame else { return None };
    let base = 1024u64 << (window >> 3);
    (descriptor & SINGLE_SEGMENT == 0).then_some(base + base / 8 * u64::from(window & 7))
}

fn declares_more_than(size: u64, frame: &[u8]) -> bool {
    matches!(get_frame_content_size(frame), Ok(Some(content_size)) if content_size > size)
}

/// Appends one frame, its content size in the header, so that a reader reserves no more than it needs.
pub fn compress(level: i32, input: &[u8], out: &mut Vec<u8>) {
    let mut context = CCtx::create();
    context.set_parameter(CParameter::CompressionLevel(level)).expect("every level is accepted, and clamped");
    let at = out.len();
    out.resize(at + compress_bound(input.len()), 0);
    let size = context.compress2(&mut out[at..], input).expect("the output has the codec's worst-case size");
    out.truncate(at + size);
}
