//! Compressed streams that our decoders can read and consumers cannot. A Produce with one is rejected, and a
//! stored one stays readable.

use protocol::compress::{Codec, Compression, Scratch, compress, decompress};
use protocol::records::{BATCH_OVERHEAD, BatchBuilder, Reject, Unknown, ValidateRules, validate};
use protocol::{Offset, Rng, Timestamp};

const NOW: Timestamp = Timestamp(1_700_000_000_000);
const LZ4_BLOCK_SIZE: usize = 64 << 10;

/// An uncompressed batch of one record. It ends with `value` and a zero.
fn plain(value: &[u8]) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Offset::ZERO);
    batch.append(NOW, None, Some(value), []);
    batch.finish()
}

/// Whether a Produce may have `payload` in the place of the records of `plain`, with or without
/// recompression.
fn is_accepted(plain: &[u8], codec: Codec, payload: &[u8]) -> bool {
    is_accepted_with(&mut Scratch::new(), plain, codec, payload)
}

fn is_accepted_with(scratch: &mut Scratch, plain: &[u8], codec: Codec, payload: &[u8]) -> bool {
    let mut read = Vec::new();
    assert_eq!(decompress(codec, 2, payload, 1 << 20, scratch, &mut read), Ok(()));
    assert!(read == plain[BATCH_OVERHEAD..], "a stored batch is readable");

    let mut batch = [&plain[..BATCH_OVERHEAD], payload].concat();
    let length = batch.len() as i32 - 12;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[22] = codec as u8;
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    let [kept, recompressed] = [None, Some(Compression::NONE)].map(|target| {
        let rules = ValidateRules { now: NOW, target, ..ValidateRules::default() };
        validate(&batch, &rules, scratch).err()
    });
    assert_eq!(kept, recompressed);
    assert!(matches!(kept, None | Some(Reject::Unknown(Unknown::Undecodable))), "{kept:?}");
    kept.is_none()
}

/// Literals, and then a match with this offset and size.
fn lz4_sequence(literals: &[u8], repeated: Option<(u16, usize)>) -> Vec<u8> {
    let rest = |size: usize| match size.checked_sub(15) {
        Some(rest) => [vec![255; rest / 255], vec![(rest % 255) as u8]].concat(),
        None => Vec::new(),
    };
    let size = repeated.map_or(0, |(_, size)| size - 4);
    let mut sequence = vec![(literals.len().min(15) << 4 | size.min(15)) as u8];
    sequence.extend(rest(literals.len()));
    sequence.extend(literals);
    if let Some((offset, _)) = repeated {
        sequence.extend(offset.to_le_bytes());
        sequence.extend(rest(size));
    }
    sequence
}

fn lz4_frame(blocks: &[&[u8]]) -> Vec<u8> {
    let mut frame = vec![0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];
    for block in blocks {
        frame.extend((block.len() as u32).to_le_bytes());
        frame.extend(*block);
    }
    frame.extend([0; 4]);
    frame
}

/// The C library needs five literals at the end of a block, and no match that starts in the last twelve bytes
/// of its buffer.
#[test]
fn lz4_block_must_end_as_the_c_library_requires() {
    let rng = &mut Rng::new(1);
    for _ in 0..1_500 {
        let period = [1, 2, 255, 256, 511][rng.below(5) as usize];
        let pattern = Vec::from_iter((0..period).map(|_| [0, 0x10, 0x41, 255][rng.below(4) as usize]));
        let size = [3_000, LZ4_BLOCK_SIZE - rng.below(5) as usize][rng.below(2) as usize];
        let plain = plain(&Vec::from_iter(pattern.iter().copied().cycle().take(size + 100)));
        let (first, second) = plain[BATCH_OVERHEAD..].split_at(size);

        let tail_size = rng.below(9) as usize;
        let match_size = [4, 5, 6, 7, 18, 19, 20, 273, 274, 275, 529, 800][rng.below(12) as usize];
        let match_at = size - tail_size - match_size;
        let literals_at = match_at - [0, 1, 14, 15, 16, 300][rng.below(6) as usize];
        let block = [
            lz4_sequence(&first[..600], Some((period, literals_at - 600))),
            lz4_sequence(&first[literals_at..match_at], Some((period, match_size))),
            lz4_sequence(&first[size - tail_size..], None),
        ];
        let frame = lz4_frame(&[&block.concat(), &lz4_sequence(second, None)]);
        assert_eq!(
            is_accepted(&plain, Codec::Lz4, &frame),
            tail_size >= 5 && match_at + 12 <= LZ4_BLOCK_SIZE,
            "{size} bytes end with a match of {match_size} at {match_at}, with offset {period}"
        );
    }
}

#[test]
fn lz4_block_may_be_short_but_not_empty() {
    let plain = plain(b"value");
    let (first, second) = plain[BATCH_OVERHEAD..].split_at(2);
    let [first, second] = [first, second].map(|literals| lz4_sequence(literals, None));
    assert!(is_accepted(&plain, Codec::Lz4, &lz4_frame(&[&first, &second])));
    for at in 0..3 {
        let mut blocks = vec![&first[..], &second];
        blocks.insert(at, &[0]);
        assert!(!is_accepted(&plain, Codec::Lz4, &lz4_frame(&blocks)), "{at}");
    }
}

#[test]
fn zstd_window_above_128_mib_is_rejected_in_any_frame_whatever_its_content_size() {
    let frame = |window: u8, content: &[u8]| {
        let size = content.len() as u32;
        let block_header = (size << 3 | 1).to_le_bytes();
        [&[0x28, 0xb5, 0x2f, 0xfd, 0x80, window][..], &size.to_le_bytes(), &block_header[..3], content]
            .concat()
    };
    let limit = 17 << 3;
    let plain = plain(&[7; 25_000]);
    let (first, second) = plain[BATCH_OVERHEAD..].split_at(100);
    for (window, expected) in [(limit - 1, true), (limit, true), (limit + 1, false), (limit + 8, false)] {
        for windows in [[window, limit], [limit, window]] {
            let frames = [frame(windows[0], first), frame(windows[1], second)].concat();
            assert_eq!(is_accepted(&plain, Codec::Zstd, &frames), expected, "{windows:?}");
        }
    }
}

/// A frame that declares its content size. It has raw blocks, and one match at `at` that reaches `distance`
/// bytes back.
fn zstd_frame(window: u8, content: &[u8], at: usize, distance: u16) -> Vec<u8> {
    const RAW: u32 = 0;
    const LAST: u32 = 1;
    const COMPRESSED: u32 = 4;
    const MATCH_SIZE: usize = 32;
    let mut frame = vec![0x28, 0xb5, 0x2f, 0xfd, 0x80, window];
    frame.extend((content.len() as u32).to_le_bytes());
    let mut block = |kind: u32, bytes: &[u8]| {
        frame.extend(&((bytes.len() as u32) << 3 | kind).to_le_bytes()[..3]);
        frame.extend(bytes);
    };
    content[..at].chunks(1024).for_each(|bytes| block(RAW, bytes));
    // No literals and one sequence, whose three codes are given as RLE. The bit stream has only the offset.
    let offset = distance + 3;
    let codes = [0, 1, 0x54, 0, offset.ilog2() as u8, MATCH_SIZE as u8 - 3];
    let bits = &offset.to_le_bytes()[..=offset.ilog2() as usize / 8];
    block(COMPRESSED, &[&codes[..], bits].concat());
    content[at + MATCH_SIZE..].chunks(1024).for_each(|bytes| block(RAW, bytes));
    block(LAST, &[]);
    frame
}

#[test]
fn zstd_match_beyond_the_window_is_rejected_if_the_content_exceeds_the_buffer_of_java() {
    const KIB_1: u8 = 0;
    const KIB_16: u8 = 4 << 3;
    for (size, window, distance, expected) in [
        (24_000, KIB_1, 12_000, false),
        (60_000, KIB_1, 12_000, false),
        (24_000, KIB_1, 1_000, true),
        (24_000, KIB_16, 12_000, true),
        (16_000, KIB_1, 12_000, true),
    ] {
        let plain = plain(&vec![7; size]);
        let frame = zstd_frame(window, &plain[BATCH_OVERHEAD..], 15_000, distance);
        // An earlier batch leaves the context with a large window.
        let used = &mut Scratch::new();
        let mut earlier = Vec::new();
        compress(Compression::new(Codec::Zstd), &vec![7; 200_000], &mut earlier);
        decompress(Codec::Zstd, 2, &earlier, 1 << 20, used, &mut Vec::new()).unwrap();
        for scratch in [&mut Scratch::new(), used] {
            let is_accepted = is_accepted_with(scratch, &plain, Codec::Zstd, &frame);
            assert_eq!(is_accepted, expected, "{size} bytes, window {window}, distance {distance}");
        }
    }
}

#[test]
fn gzip_member_that_is_truncated_after_its_header_is_rejected() {
    let plain = plain(b"value");
    let mut member = Vec::new();
    compress(Compression::new(Codec::Gzip), &plain[BATCH_OVERHEAD..], &mut member);
    let mut empty = Vec::new();
    compress(Compression::new(Codec::Gzip), &[], &mut empty);
    for size in 0..18 {
        let payload = [&member, &empty[..size]].concat();
        assert_eq!(is_accepted(&plain, Codec::Gzip, &payload), size < 10, "{size}");
    }
    assert!(is_accepted(&plain, Codec::Gzip, &[member, empty].concat()));
}
