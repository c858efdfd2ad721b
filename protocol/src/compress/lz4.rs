//! The lz4 frame (1.5.1) as Kafka reads it, which is less than the format allows:
//! - dependent blocks, a wrong version and set reserved bits are rejected;
//! - content size and content checksum are skipped; block checksums are verified;
//! - all bytes after the end mark are ignored, even another frame;
//! - the header checksum is ignored in message format 0, where old clients computed it over the wrong bytes;
//! - a strict read rejects a compressed block that has no output, or whose end breaks the format's rules.

use crate::compress::decompressor::{Chunk, take};
use crate::compress::{DecompressError, lz4_end, lz4_hc};

const MAGIC: [u8; 4] = 0x184d_2204u32.to_le_bytes();
const FLAG_VERSION_1: u8 = 0x40;
const FLAG_VERSION_MASK: u8 = 0xc0;
const FLAG_INDEPENDENT: u8 = 0x20;
const FLAG_BLOCK_CHECKSUM: u8 = 0x10;
const FLAG_CONTENT_SIZE: u8 = 0x08;
const FLAG_CONTENT_CHECKSUM: u8 = 0x04;
const FLAGS_RESERVED: u8 = 0x03;
/// Set in the size of a block that is stored uncompressed.
const UNCOMPRESSED_BIT: u32 = 1 << 31;
/// The highest compression ratio: one byte of a match length encodes at most 255 bytes.
const RATIO_MAX: usize = 255;
/// The block size of Kafka's writer: code 4.
const BLOCK_SIZE: usize = 64 * 1024;
const BLOCK_SIZE_CODE: u8 = 4;

pub struct Lz4State {
    skip_header_checksum: bool,
    phase: Phase,
}

enum Phase {
    Start,
    Blocks { flags: u8, block_size_max: usize },
    Ended,
}

impl Lz4State {
    pub fn new(skip_header_checksum: bool) -> Self {
        Self { skip_header_checksum, phase: Phase::Start }
    }

    pub fn fill(
        &mut self,
        input: &mut &[u8],
        is_strict: bool,
        chunk: &mut Chunk,
    ) -> Result<(), DecompressError> {
        loop {
            match self.phase {
                Phase::Start => {
                    let (flags, block_size_max) =
                        header(input, self.skip_header_checksum).ok_or(DecompressError::Corrupt)?;
                    self.phase = Phase::Blocks { flags, block_size_max };
                }
                Phase::Blocks { flags, block_size_max } => {
                    if !block(input, flags, block_size_max, is_strict, chunk)
                        .ok_or(DecompressError::Corrupt)?
                    {
                        self.phase = Phase::Ended;
                    } else if !chunk.is_empty() {
                        return Ok(());
                    }
                }
                Phase::Ended => return Ok(()),
            }
        }
    }
}

/// Reads the magic and the frame descriptor. Returns the flags and the maximum block size.
fn header(input: &mut &[u8], skip_checksum: bool) -> Option<(u8, usize)> {
    if take(input, 4)? != MAGIC {
        return None;
    }
    let descriptor = *input;
    let &[flags, sizes] = take(input, 2)? else { return None };
    let good =
        flags & (FLAG_VERSION_MASK | FLAG_INDEPENDENT | FLAGS_RESERVED) == FLAG_VERSION_1 | FLAG_INDEPENDENT;
    if !good || sizes & 0x8f != 0 || sizes >> 4 < BLOCK_SIZE_CODE {
        return None;
    }
    if flags & FLAG_CONTENT_SIZE != 0 {
        take(input, 8)?;
    }
    let checksum = (xxh32(&descriptor[..descriptor.len() - input.len()]) >> 8) as u8;
    if take(input, 1)?[0] != checksum && !skip_checksum {
        return None;
    }
    Some((flags, 1 << (8 + 2 * (sizes >> 4))))
}

/// Reads one block into `chunk`; false at the end mark.
fn block(
    input: &mut &[u8],
    flags: u8,
    block_size_max: usize,
    is_strict: bool,
    chunk: &mut Chunk,
) -> Option<bool> {
    let size = u32::from_le_bytes(take(input, 4)?.try_into().ok()?);
    let stored = size & UNCOMPRESSED_BIT != 0;
    let size = (size & !UNCOMPRESSED_BIT) as usize;
    if size == 0 {
        if flags & FLAG_CONTENT_CHECKSUM != 0 {
            take(input, 4)?;
        }
        return Some(false);
    }
    if size > block_size_max {
        return None;
    }
    let bytes = take(input, size)?;
    if flags & FLAG_BLOCK_CHECKSUM != 0 && take(input, 4)? != xxh32(bytes).to_le_bytes() {
        return None;
    }
    if stored {
        chunk.set(bytes);
    } else {
        let writable = chunk.writable(block_size_max.min(size * RATIO_MAX));
        let written = lz4_flex::block::decompress_into(bytes, writable).ok()?;
        // Java's reader takes a block without output for the end of the stream.
        if is_strict && (written == 0 || !lz4_end::is_valid(bytes, &writable[..written], block_size_max)) {
            return None;
        }
        chunk.set_len(written);
    }
    Some(true)
}

/// Appends one frame of independent 64 KiB blocks without checksums. Level 9, the default, is lz4's fast
/// mode, as in Kafka; every other level searches chains of matches, longer ones the higher it is.
pub fn compress(level: i32, input: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&MAGIC);
    let descriptor = [FLAG_VERSION_1 | FLAG_INDEPENDENT, BLOCK_SIZE_CODE << 4];
    out.extend_from_slice(&descriptor);
    out.push((xxh32(&descriptor) >> 8) as u8);
    let mut chains = (level != 9).then(|| lz4_hc::Chains::new(level));
    for piece in input.chunks(BLOCK_SIZE) {
        let size_at = out.len();
        out.extend_from_slice(&[0; 4]);
        match &mut chains {
            Some(chains) => chains.compress(piece, out),
            None => {
                out.resize(size_at + 4 + lz4_flex::block::get_maximum_output_size(piece.len()), 0);
                let size = lz4_flex::block::compress_into(piece, &mut out[size_at + 4..])
                    .expect("the output has the codec's worst-case size");
                out.truncate(size_at + 4 + size);
            }
        }
        let mut size = (out.len() - size_at - 4) as u32;
        if size as usize >= piece.len() {
            out.truncate(size_at + 4);
            out.extend_from_slice(piece);
            size = piece.len() as u32 | UNCOMPRESSED_BIT;
        }
        out[size_at..size_at + 4].copy_from_slice(&size.to_le_bytes());
    }
    out.extend_from_slice(&[0; 4]);
}

const PRIMES: [u32; 5] = [2_654_435_761, 2_246_822_519, 3_266_489_917, 668_265_263, 374_761_393];

/// The 32-bit xxHash with seed 0.
fn xxh32(bytes: &[u8]) -> u32 {
    let (stripes, rest) = bytes.as_chunks::<16>();
    let mut hash = if bytes.len() >= 16 {
        let mut lanes = [PRIMES[0].wrapping_add(PRIMES[1]), PRIMES[1], 0, 0u32.wrapping_sub(PRIMES[0])];
        for stripe in stripes {
            for (lane, &word) in lanes.iter_mut().zip(stripe.as_chunks().0) {
                let sum = lane.wrapping_add(u32::from_le_bytes(word).wrapping_mul(PRIMES[1]));
                *lane = sum.rotate_left(13).wrapping_mul(PRIMES[0]);
            }
        }
        let turned = [lanes[0].rotate_left(1), lanes[1].rotate_left(7), lanes[2].rotate_left(12)];
        turned.into_iter().fold(lanes[3].rotate_left(18), u32::wrapping_add)
    } else {
        PRIMES[4]
    };
    hash = hash.wrapping_add(bytes.len() as u32);
    let (words, rest) = rest.as_chunks();
    for &word in words {
        hash = hash
            .wrapping_add(u32::from_le_bytes(word).wrapping_mul(PRIMES[2]))
            .rotate_left(17)
            .wrapping_mul(PRIMES[3]);
    }
    for &byte in rest {
        hash = hash
            .wrapping_add(u32::from(byte).wrapping_mul(PRIMES[4]))
            .rotate_left(11)
            .wrapping_mul(PRIMES[0]);
    }
    hash = (hash ^ hash >> 15).wrapping_mul(PRIMES[1]);
    hash = (hash ^ hash >> 13).wrapping_mul(PRIMES[2]);
    hash ^ hash >> 16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xxh32_gives_the_published_values() {
        assert_eq!(xxh32(b""), 0x02cc_5d05);
        assert_eq!(xxh32(b"a"), 0x550d_7456);
        assert_eq!(xxh32(b"abcdefghijklmnopqrstuvwxyz"), 0x63a1_4d5f);
        assert_eq!(xxh32(&b"1234567890".repeat(8)), 0x9c05_f475);
    }
}
