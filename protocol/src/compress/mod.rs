//! Compression and decompression of record batch payloads.
//!
//! Decompression yields chunks in buffers that the caller owns (`Scratch`), under a budget for the output
//! size. A decompression bomb costs only the codec's window and one chunk. Each codec accepts the same
//! streams as Kafka, and its file lists the quirks. This module does not parse records.

mod decompressor;
mod gzip;
mod lz4;
mod lz4_end;
mod lz4_hc;
mod snappy;
mod zstandard;

pub use decompressor::{DecompressError, Decompressor, Scratch};

use std::ops::RangeInclusive;

/// How the records of a batch are compressed: attribute bits 0 to 2.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[repr(u8)]
pub enum Codec {
    /// Not compressed.
    None = 0,
    /// One or more gzip members.
    Gzip = 1,
    /// Snappy, in xerial's framing or as one bare block.
    Snappy = 2,
    /// An lz4 frame.
    Lz4 = 3,
    /// Zstandard frames.
    Zstd = 4,
}

impl Codec {
    /// The codec with this id. Ids 5 to 7 are unassigned.
    #[must_use]
    pub fn of_id(id: u8) -> Option<Self> {
        Some(match id {
            0 => Self::None,
            1 => Self::Gzip,
            2 => Self::Snappy,
            3 => Self::Lz4,
            4 => Self::Zstd,
            _ => return None,
        })
    }

    /// The valid range of `compression.*.level`; `None` for codecs without levels. Gzip also accepts -1, its
    /// default.
    #[must_use]
    pub fn levels(self) -> Option<RangeInclusive<i32>> {
        match self {
            Self::None | Self::Snappy => None,
            Self::Gzip => Some(1..=9),
            Self::Lz4 => Some(1..=17),
            Self::Zstd => Some(-131_072..=22),
        }
    }

    /// The level used when none is configured.
    #[must_use]
    pub fn default_level(self) -> i32 {
        match self {
            Self::None | Self::Snappy => 0,
            Self::Gzip => -1,
            Self::Lz4 => 9,
            Self::Zstd => 3,
        }
    }
}

/// A codec and its compression level.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub struct Compression {
    codec: Codec,
    level: i32,
}

impl Compression {
    /// No compression.
    pub const NONE: Self = Self { codec: Codec::None, level: 0 };

    /// The codec at its default level.
    #[must_use]
    pub fn new(codec: Codec) -> Self {
        Self { codec, level: codec.default_level() }
    }

    /// Clamps `level` to the codec's range. The default level is always kept.
    #[must_use]
    pub fn with_level(codec: Codec, level: i32) -> Self {
        let level = match codec.levels() {
            Some(levels) if level != codec.default_level() => level.clamp(*levels.start(), *levels.end()),
            _ => codec.default_level(),
        };
        Self { codec, level }
    }

    #[must_use]
    pub fn codec(self) -> Codec {
        self.codec
    }

    #[must_use]
    pub fn level(self) -> i32 {
        self.level
    }
}

/// Appends `input`, compressed, to `out`, in the framing that Kafka's producers write.
pub fn compress(compression: Compression, input: &[u8], out: &mut Vec<u8>) {
    match compression.codec {
        Codec::None => out.extend_from_slice(input),
        Codec::Gzip => gzip::compress(compression.level, input, out),
        Codec::Snappy => snappy::compress(input, out),
        Codec::Lz4 => lz4::compress(compression.level, input, out),
        Codec::Zstd => zstandard::compress(compression.level, input, out),
    }
}

/// Decompresses `payload` and appends at most `budget` bytes to `out`. `magic` is the batch's format, because
/// lz4 has a broken header checksum in format 0. On an error, `out` keeps the output so far.
pub fn decompress(
    codec: Codec,
    magic: i8,
    payload: &[u8],
    budget: u64,
    scratch: &mut Scratch,
    out: &mut Vec<u8>,
) -> Result<(), DecompressError> {
    Decompressor::new(scratch, codec, magic, payload, budget).read_to_end(out)
}
