//! Decompression bombs: validating a small batch that expands to 200 MB takes no more memory than any other
//! batch.

use std::alloc::{GlobalAlloc, Layout, System};
use std::io::Write;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use protocol::compress::{Codec, Compression, Scratch, compress};
use protocol::records::{
    BATCH_OVERHEAD, BatchBuilder, Invalid, RecordError, Reject, ValidateRules, rewrite, validate,
};
use protocol::{Offset, Timestamp};

/// Counts the allocated bytes, their peak, and the number of allocations.
struct Counting;

static LIVE_BYTES: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);
static ALLOCATIONS_COUNT: AtomicUsize = AtomicUsize::new(0);

// SAFETY: every call is passed on to the system's allocator unchanged; only counters are kept beside it.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        PEAK.fetch_max(LIVE_BYTES.fetch_add(layout.size(), Relaxed) + layout.size(), Relaxed);
        ALLOCATIONS_COUNT.fetch_add(1, Relaxed);
        // SAFETY: the caller keeps the contract of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        LIVE_BYTES.fetch_sub(layout.size(), Relaxed);
        // SAFETY: the caller keeps the contract of `dealloc`.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const BOMB_SIZE: usize = 200 << 20;

/// Builds a compressed batch with one huge record of zeros.
fn bomb(codec: Codec) -> Vec<u8> {
    // Validation must skip the 200 MB value without buffering it.
    let mut head = BatchBuilder::new(Offset::ZERO);
    head.append(Timestamp(5), Some(b"k"), Some(&vec![0; 1000]), []);
    let header = head.finish()[..BATCH_OVERHEAD].to_vec();
    let mut prefix = Vec::new();
    let mut record = vec![0, 0, 0, 2, b'k'];
    protocol::varint::write_varint(&mut record, BOMB_SIZE as i32);
    protocol::varint::write_varint(&mut prefix, (record.len() + BOMB_SIZE + 1) as i32);
    prefix.extend_from_slice(&record);
    let zeros = vec![0; 1 << 20];
    let mut payload = Vec::new();
    match codec {
        Codec::Gzip => {
            let mut out = flate2::write::GzEncoder::new(&mut payload, flate2::Compression::fast());
            out.write_all(&prefix).unwrap();
            (0..200).for_each(|_| out.write_all(&zeros).unwrap());
            out.write_all(&[0]).unwrap();
            out.finish().unwrap();
        }
        Codec::Zstd => {
            let mut out = zstd::stream::Encoder::new(&mut payload, 1).unwrap();
            out.write_all(&prefix).unwrap();
            (0..200).for_each(|_| out.write_all(&zeros).unwrap());
            out.write_all(&[0]).unwrap();
            out.finish().unwrap();
        }
        _ => {
            let mut whole = prefix;
            whole.resize(whole.len() + BOMB_SIZE + 1, 0);
            compress(Compression::new(codec), &whole, &mut payload);
        }
    }
    let mut batch = [header, payload].concat();
    let length = (batch.len() - 12) as i32;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    batch[22] = codec as u8;
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch
}

fn peak_above(work: impl FnOnce()) -> usize {
    let before = LIVE_BYTES.load(Relaxed);
    PEAK.store(before, Relaxed);
    work();
    PEAK.load(Relaxed) - before
}

// This file has only one test, because the counters are global to the process.
#[test]
fn batch_validation_stays_within_its_memory_budget() {
    let rules = ValidateRules {
        batch_size_max: 20 << 20,
        now: Timestamp(5),
        decompressed_size_max: 300 << 20,
        recompressed_size_max: 4 << 20,
        ..ValidateRules::default()
    };
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let batch = bomb(codec);
        let mut scratch = Scratch::new();
        let peak = peak_above(|| {
            assert_eq!(
                validate(&batch, &rules, &mut scratch).map(|verdict| verdict.record_count),
                Ok(1),
                "{codec:?}"
            );
        });
        assert!(peak < 300 << 10, "{codec:?} took {peak}");
        let budget = ValidateRules { decompressed_size_max: 8 << 20, ..rules };
        assert_eq!(validate(&batch, &budget, &mut scratch), Err(Reject::DecompressedTooLarge), "{codec:?}");
        // Recompression buffers the batch, so its budget limits memory.
        let plain = ValidateRules { target: Some(Compression::NONE), ..rules };
        let peak = peak_above(|| {
            assert_eq!(
                rewrite(&batch, &plain, &mut scratch).unwrap_err(),
                Reject::DecompressedTooLarge,
                "{codec:?}"
            );
        });
        assert!(peak < 13 << 20, "{codec:?} took {peak}: a vector that doubles on its way to the budget");
    }

    // A raw snappy block that declares 200 MB and has two bytes of data.
    let mut scratch = Scratch::new();
    let mut claim = bomb(Codec::Zstd)[..BATCH_OVERHEAD].to_vec();
    claim.extend_from_slice(&[0x80, 0x80, 0x80, 0x64, 0, 0]);
    claim[8..12].copy_from_slice(&55i32.to_be_bytes());
    claim[22] = Codec::Snappy as u8;
    let crc = crc32c::crc32c(&claim[21..]);
    claim[17..21].copy_from_slice(&crc.to_be_bytes());
    let peak = peak_above(|| assert!(validate(&claim, &rules, &mut scratch).is_err()));
    assert!(peak < 4096, "{peak}");

    // A record count of `i32::MAX` without any records.
    let mut count = bomb(Codec::Zstd)[..BATCH_OVERHEAD].to_vec();
    count[8..12].copy_from_slice(&49i32.to_be_bytes());
    count[22] = 0;
    count[23..27].copy_from_slice(&(i32::MAX - 1).to_be_bytes());
    count[57..61].copy_from_slice(&i32::MAX.to_be_bytes());
    let crc = crc32c::crc32c(&count[21..]);
    count[17..21].copy_from_slice(&crc.to_be_bytes());
    let peak = peak_above(|| {
        let truncated = Err(Reject::Invalid(Invalid::Record(RecordError::Truncated)));
        assert_eq!(validate(&count, &rules, &mut scratch), truncated);
    });
    assert_eq!(peak, 0);

    // With warm scratch buffers, no codec allocates. The tables that zstd and snappy manage themselves are
    // not counted.
    for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let mut batch = BatchBuilder::new(Offset::ZERO).compression(Compression::new(codec));
        for number in 0..500 {
            batch.append(Timestamp(5), Some(format!("key-{number}").as_bytes()), Some(&[7; 100]), []);
        }
        let batch = batch.finish();
        validate(&batch, &rules, &mut scratch).unwrap();
        let before = ALLOCATIONS_COUNT.load(Relaxed);
        for _ in 0..10 {
            validate(&batch, &rules, &mut scratch).unwrap();
        }
        assert_eq!(ALLOCATIONS_COUNT.load(Relaxed) - before, 0, "{codec:?}");
    }
}
