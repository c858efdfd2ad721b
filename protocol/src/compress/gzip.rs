//! Gzip members (RFC 1952), read like Java's `GZIPInputStream`: members may be concatenated, and trailing
//! bytes that begin no member are ignored. Each member's checksum and length are verified.
//!
//! Java 25 begins a member at any valid header, and fails if the rest is missing. So does a strict read.
//! Otherwise, as in older Java, bytes that are too few for a member are ignored.

use flate2::{Crc, Decompress, FlushDecompress, Status};

use crate::compress::DecompressError;
use crate::compress::decompressor::{CHUNK_SIZE, Chunk, take};

/// Ten bytes of header and eight of trailer.
const MEMBER_SIZE_MIN: usize = 18;

const FLAG_HEADER_CRC: u8 = 2;
const FLAG_EXTRA: u8 = 4;
const FLAG_NAME: u8 = 8;
const FLAG_COMMENT: u8 = 16;

/// The reusable inflate state, 40 KiB.
pub struct Inflate(Decompress);

impl Default for Inflate {
    fn default() -> Self {
        Self(Decompress::new(false))
    }
}

#[derive(Default)]
pub struct GzipState {
    crc: Crc,
    phase: Phase,
}

#[derive(Default, PartialEq)]
enum Phase {
    /// Before the first member, which must be there.
    #[default]
    Start,
    InMember,
    /// After a member's data. As in Java, the output is returned before the checksum is verified, so a
    /// malformed record is reported before a corrupt stream.
    Trailer,
    /// After a member. The end of input, another member or trailing bytes may follow.
    Between,
}

impl GzipState {
    pub fn fill(
        &mut self,
        inflate: &mut Inflate,
        input: &mut &[u8],
        is_strict: bool,
        chunk: &mut Chunk,
    ) -> Result<(), DecompressError> {
        let out = chunk.writable(CHUNK_SIZE);
        let mut filled = 0;
        while filled < CHUNK_SIZE {
            if self.phase == Phase::Trailer {
                if filled > 0 {
                    break;
                }
                let trailer = take(input, 8).ok_or(DecompressError::Corrupt)?;
                let (crc, size) = trailer.split_at(4);
                if crc != self.crc.sum().to_le_bytes() || size != self.crc.amount().to_le_bytes() {
                    return Err(DecompressError::Corrupt);
                }
                self.phase = Phase::Between;
            }
            if self.phase != Phase::InMember {
                let may_begin = self.phase == Phase::Start || is_strict || input.len() >= MEMBER_SIZE_MIN;
                let begins = may_begin && skip_header(input);
                match (begins, &self.phase) {
                    (false, Phase::Start) => return Err(DecompressError::Corrupt),
                    (false, _) => break,
                    (true, _) => {}
                }
                inflate.0.reset(false);
                self.crc.reset();
                self.phase = Phase::InMember;
            }
            let in_before = inflate.0.total_in();
            let out_before = inflate.0.total_out();
            let status = inflate
                .0
                .decompress(input, &mut out[filled..], FlushDecompress::None)
                .map_err(|_| DecompressError::Corrupt)?;
            let read = (inflate.0.total_in() - in_before) as usize;
            let written = (inflate.0.total_out() - out_before) as usize;
            self.crc.update(&out[filled..filled + written]);
            *input = &input[read..];
            filled += written;
            if status == Status::StreamEnd {
                self.phase = Phase::Trailer;
            } else if read == 0 && written == 0 {
                // No progress despite free output space: the member is truncated. Return the output so far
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

/// Skips a member's header. Returns false and leaves `input` unchanged if there is no valid header.
fn skip_header(input: &mut &[u8]) -> bool {
    let whole = *input;
    let mut rest = whole;
    let skipped = (|| {
        let &[0x1f, 0x8b, 8, flags, ..] = take(&mut rest, 10)? else { return None };
        if flags & FLAG_EXTRA != 0 {
            let size = take(&mut rest, 2)?;
            take(&mut rest, usize::from(u16::from_le_bytes([size[0], size[1]])))?;
        }
        for flag in [FLAG_NAME, FLAG_COMMENT] {
            if flags & flag != 0 {
                let end = rest.iter().position(|&byte| byte == 0)?;
                take(&mut rest, end + 1)?;
            }
        }
        if flags & FLAG_HEADER_CRC != 0 {
            let mut crc = Crc::new();
            crc.update(&whole[..whole.len() - rest.len()]);
            let stored = take(&mut rest, 2)?;
            if stored != (crc.sum() as u16).to_le_bytes() {
                return None;
            }
        }
        Some(())
    })();
    if skipped.is_some() {
        *input = rest;
    }
    skipped.is_some()
}

/// Appends one member. Level -1 is zlib's default, 6.
pub fn compress(level: i32, input: &[u8], out: &mut Vec<u8>) {
    let level = u32::try_from(level).unwrap_or(6);
    let mut encoder = flate2::write::GzEncoder::new(out, flate2::Compression::new(level));
    std::io::Write::write_all(&mut encoder, input).expect("writing into memory cannot fail");
    encoder.finish().expect("writing into memory cannot fail");
}
