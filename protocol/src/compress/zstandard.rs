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
        chunk: &mut Chunk,
    ) -> Result<(), DecompressError> {
        if !self.begun {
            context.0.reset(ResetDirective::SessionOnly).map_err(|_| DecompressError::Corrupt)?;
            self.begun = true;
        }
        let out = chunk.writable(CHUNK_SIZE);
        let mut filled = 0;
        while filled < CHUNK_SIZE && (self.in_frame || !input.is_empty()) {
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

/// Appends one frame, its content size in the header, so that a reader reserves no more than it needs.
pub fn compress(level: i32, input: &[u8], out: &mut Vec<u8>) {
    let mut context = CCtx::create();
    context.set_parameter(CParameter::CompressionLevel(level)).expect("every level is accepted, and clamped");
    let at = out.len();
    out.resize(at + compress_bound(input.len()), 0);
    let size = context.compress2(&mut out[at..], input).expect("the output has the codec's worst-case size");
    out.truncate(at + size);
}
