//! Concatenated Zstandard frames. Empty input is an empty stream, as in Kafka's reader.
//!
//! The library accepts windows of up to 128 MiB, as level 22 writes them. It reserves the window that the
//! header declares, but touches only as much as it outputs. So a bomb's memory is bounded by the smaller of
//! budget and window. `Scratch::trim` frees a large window.

use zstd::zstd_safe::{CCtx, CParameter, DCtx, InBuffer, OutBuffer, ResetDirective, compress_bound};

use crate::compress::DecompressError;
use crate::compress::decompressor::{CHUNK_SIZE, Chunk};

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
            if is_strict && !self.in_frame && has_oversized_window(input) {
                return Err(DecompressError::Corrupt);
            }
            let mut source = InBuffer::around(input);
            let mut sink = OutBuffer::around(&mut out[filled..]);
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

/// Whether the frame declares a window above 128 MiB (RFC 8878, 3.1.1.1). The library does not check that if
/// the declared content fits the output buffer, which is smaller in Java's consumer than here.
fn has_oversized_window(frame: &[u8]) -> bool {
    const SINGLE_SEGMENT: u8 = 0x20;
    /// An exponent of 17 above 1 KiB, and no mantissa.
    const WINDOW_MAX: u8 = 17 << 3;
    let &[0x28, 0xb5, 0x2f, 0xfd, descriptor, window, ..] = frame else { return false };
    descriptor & SINGLE_SEGMENT == 0 && window > WINDOW_MAX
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
