//! CRC-32C, the checksum of record batches and producer snapshots.

use crc_fast::{CrcAlgorithm, Digest};

/// From this length on, `crc-fast` saves at least 0.02 ns a byte, which is over 3 % of the CPU time of cold
/// reads. `perf/README.md` has the figures.
const CRC_FAST_BYTES_MIN: usize = 512;
/// On aarch64 the crate `crc32c` makes a function call for every 8 bytes, so `crc-fast` takes all lengths.
const HAS_SHORT_PATH: bool = !cfg!(target_arch = "aarch64");

#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    if HAS_SHORT_PATH && bytes.len() < CRC_FAST_BYTES_MIN {
        ::crc32c::crc32c(bytes)
    } else {
        crc_fast::crc32_iscsi(bytes)
    }
}

/// Extends the running checksum `crc`, which starts at 0, over `bytes`.
#[must_use]
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    if HAS_SHORT_PATH && bytes.len() < CRC_FAST_BYTES_MIN {
        return ::crc32c::crc32c_append(crc, bytes);
    }
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!crc));
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Rng;

    /// The CRC library selects different code paths by input length and alignment.
    #[test]
    fn checksum_equals_that_of_another_library_for_any_length_alignment_and_split() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
        let mut rng = Rng::new(1);
        let bytes: Vec<u8> = (0..70_100).map(|_| rng.next_u64() as u8).collect();
        for len in (0..1100).chain([4096, 16_383, 65_536, 70_000]) {
            let bytes = &bytes[rng.below(64) as usize..][..len];
            let (front, back) = bytes.split_at(rng.below(len as u64 + 1) as usize);
            let expected = ::crc32c::crc32c(bytes);
            assert_eq!(crc_fast::crc32_iscsi(bytes), expected, "{len} bytes");
            assert_eq!([crc32c(bytes), crc32c_append(crc32c(front), back)], [expected; 2], "{len} bytes");
        }
    }
}
