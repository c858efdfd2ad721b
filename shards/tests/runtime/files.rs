//! Tests file effects on all backends: appends, cold reads, `sendfile` ranges and I/O errors.

use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::support::*;

#[test]
fn appends_of_many_connections_are_contiguous() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut clients: Vec<Client> = (0..8).map(|_| node.connect()).collect();
        let mut seen = Vec::new();
        for round in 0..30u32 {
            for (number, client) in clients.iter_mut().enumerate() {
                client.send(b'A', &block(number as u32, round));
            }
            for (number, client) in clients.iter_mut().enumerate() {
                let position =
                    u64::from_be_bytes(client.reply().expect("alive").try_into().expect("a position"));
                seen.push((position, block(number as u32, round)));
            }
        }
        seen.sort();
        let written = std::fs::read(node.dir.join("core-0.log")).expect("the file exists");
        let expected: Vec<u8> = seen.iter().flat_map(|(_, bytes)| bytes.clone()).collect();
        assert!(written == expected);
        node.stop();
    }
}

fn block(number: u32, round: u32) -> Vec<u8> {
    vec![(number * 31 + round) as u8; (1 + number * 97 + round * 13) as usize]
}

#[test]
fn appends_beyond_the_pwritev_slice_limit_are_all_written() {
    for runtime in runtimes() {
        for through_backend in [false, true] {
            let node = start(runtime, 1, |setup| {
                if through_backend {
                    setup.tuning.slowness.write_ns_max = 0;
                }
            });
            let mut client = node.connect();
            let burst: Vec<u8> = (0..500u32).flat_map(|i| frame(b'A', &i.to_be_bytes())).collect();
            client.socket.write_all(&burst).expect("the node reads");
            for i in 0..500u64 {
                assert_eq!(client.reply().expect("alive"), (i * 4).to_be_bytes());
            }
            let written = std::fs::read(node.dir.join("core-0.log")).expect("the file exists");
            let expected: Vec<u8> = (0..500u32).flat_map(u32::to_be_bytes).collect();
            assert!(written == expected);
            node.stop();
        }
    }
}

#[test]
fn appends_offloaded_after_a_write_stall_keep_their_order() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |setup| setup.tuning.slowness.write_ns_max = 0);
        let mut client = node.connect();
        let bytes = vec![b'd'; 2000];
        for i in 0..200u64 {
            assert_eq!(client.call(b'A', &bytes), (i * 2000).to_be_bytes());
        }
        // Pipelines enough appends for several turns.
        for _ in 0..200 {
            client.send(b'A', &bytes);
        }
        for i in 200..400u64 {
            assert_eq!(client.reply().expect("alive"), (i * 2000).to_be_bytes());
        }
        let stats = node.running.stats()[0];
        assert!(stats.calls.file_ops >= 200 && stats.calls.pwritev >= 1, "{:?}", stats.calls);
        assert_eq!(std::fs::metadata(node.dir.join("core-0.log")).expect("the file exists").len(), 800_000);
        node.stop();
    }
}

#[test]
fn append_is_not_inline_while_fallocate_is_in_flight() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        // A preallocation and an append, followed by another append in the same turn.
        assert_eq!(client.call(b'G', b"twice"), 0u64.to_be_bytes());
        assert_eq!(client.reply().expect("alive"), 5u64.to_be_bytes());
        let calls = || node.running.stats()[0].calls;
        eventually("the backend runs the open, fallocate and second append", || calls().file_ops == 3);
        assert_eq!(calls().pwritev, 1);
        eventually("the detour ends", || node.running.stats()[0].detours == 0);
        assert_eq!(client.call(b'A', b"more"), 10u64.to_be_bytes());
        eventually("appends are inline again", || calls().pwritev == 2);
        assert_eq!(std::fs::read(node.dir.join("core-0.log")).expect("the file exists"), b"twicetwicemore");
        node.stop();
    }
}

#[test]
fn reads_after_a_sync_return_the_bytes_up_to_the_end_of_the_file() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        let bytes: Vec<u8> = (0..700_000u32).map(|i| (i % 251) as u8).collect();
        client.call(b'A', &bytes);
        assert_eq!(client.call(b'S', b""), b"synced");
        assert!(client.call(b'R', &at(0, 700_000)) == bytes);
        assert_eq!(client.call(b'R', &at(1000, 10)), bytes[1000..1010]);
        assert!(client.call(b'R', &at(699_000, 5000)) == bytes[699_000..], "a short read at EOF");
        assert_eq!(client.call(b'R', &at(800_000, 10)), b"", "an empty read after EOF");
        // Queues more reads than may be in flight.
        for i in 0..300u64 {
            client.send(b'R', &at(i * 7, 100));
        }
        let mut responses: Vec<Vec<u8>> = (0..300).map(|_| client.reply().expect("alive")).collect();
        let mut expected: Vec<Vec<u8>> = (0..300).map(|i| bytes[i * 7..i * 7 + 100].to_vec()).collect();
        responses.sort();
        expected.sort();
        assert!(responses == expected);
        node.stop();
    }
}

/// Evicts a file from the page cache. Returns whether this host supports direct reads of it.
fn evict(path: &Path) -> bool {
    let file = std::fs::File::open(path).expect("the file exists");
    let range = [0_u64; 2];
    let mut pages = [0_u64; 5];
    // SAFETY: the second call (cachestat) reads and writes two arrays of the size it expects.
    let has_cachestat = unsafe {
        libc::posix_fadvise(file.as_raw_fd(), 0, 0, libc::POSIX_FADV_DONTNEED);
        libc::syscall(451, file.as_raw_fd(), range.as_ptr(), pages.as_mut_ptr(), 0) == 0
    };
    has_cachestat && std::fs::OpenOptions::new().read(true).custom_flags(libc::O_DIRECT).open(path).is_ok()
}

#[test]
fn uncached_ranges_are_read_with_direct_io() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        let bytes: Vec<u8> = (0..900_001_u32).map(|i| (i % 251) as u8).collect();
        client.call(b'A', &bytes);
        assert_eq!(client.call(b'S', b""), b"synced");
        let supports_direct = evict(&node.dir.join("core-0.log"));
        // Covers an aligned range, unaligned ranges, the end of the file, and a range too large for a direct
        // read.
        for (begin, end) in [(0, 131_072), (1, 200_000), (4095, 260_000), (700_000, 900_001), (0, 900_001)] {
            let read = client.call(b'R', &at(begin as u64, (end - begin) as u32));
            assert!(read == bytes[begin..end], "{begin}..{end}");
        }
        assert!(client.call(b'R', &at(850_000, 200_000)) == bytes[850_000..], "a short read at EOF");
        match supports_direct {
            true => eventually("a read uses direct I/O", || node.running.stats()[0].direct_reads > 0),
            false => {
                println!("nothing goes past the page cache: the kernel or the filesystem does not let it")
            }
        }
        node.stop();
    }
}

#[test]
fn sendfile_ranges_and_other_responses_keep_their_order() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        let bytes: Vec<u8> = (0..6_000_000u32).map(|i| (i / 13) as u8).collect();
        for piece in bytes.chunks(500_000) {
            client.call(b'A', piece);
        }
        for (position, len) in [(0, 6_000_000), (5, 1), (1_000_000, 3_000_000), (5_999_999, 1), (0, 0)] {
            client.send(b'F', &at(position, len));
            client.send(b'E', b"between");
        }
        for (position, len) in [(0, 6_000_000), (5, 1), (1_000_000, 3_000_000), (5_999_999, 1), (0, 0)] {
            assert!(client.reply().expect("alive") == bytes[position..position + len]);
            assert_eq!(client.reply().expect("alive"), b"between");
        }
        node.stop();
    }
}

#[test]
fn short_sendfile_closes_only_its_connection() {
    for runtime in runtimes() {
        let node = start(runtime, 1, |_| {});
        let mut client = node.connect();
        let mut other = node.connect();
        client.call(b'A', b"ten bytes.");
        client.send(b'F', &at(5, 6));
        assert!(client.is_closed());
        assert_eq!(other.call(b'F', &at(5, 5)), b"ytes.");
        eventually("the close is counted", || node.running.stats()[0].closed_short_file == 1);
        node.stop();
    }
}

#[test]
fn full_disk_and_missing_file_return_different_errors() {
    for runtime in runtimes() {
        for through_backend in [false, true] {
            let slow = |setup: &mut shards::Setup| {
                if through_backend {
                    setup.tuning.slowness.write_ns_max = 0;
                }
            };
            let node = start(runtime, 1, slow);
            std::os::unix::fs::symlink("/dev/full", node.dir.join("core-0.log")).expect("a link");
            let mut client = node.connect();
            for _ in 0..3 {
                assert_eq!(client.call(b'A', b"no room"), b"Full(Space)");
            }
            node.stop();
            let node = start(runtime, 1, slow);
            std::fs::remove_dir_all(&node.dir).expect("the directory exists");
            assert_eq!(node.connect().call(b'A', b"nowhere"), b"NotFound");
            node.stop();
        }
    }
}

#[test]
fn an_append_larger_than_the_receive_buffer_is_written_whole() {
    let node = start(backends()[0], 2, |_| {});
    let mut client = node.connect();
    let bytes: Vec<u8> = (0..3_000_000u32).map(|i| (i / 3) as u8).collect();
    for i in 0..4u64 {
        assert_eq!(client.call(b'A', &bytes), (i * 3_000_000).to_be_bytes());
    }
    let core = u16::from_be_bytes(client.call(b'W', b"").try_into().expect("a core"));
    let written = std::fs::read(node.dir.join(format!("core-{core}.log"))).expect("the file exists");
    assert!(written.chunks(3_000_000).all(|chunk| chunk == bytes));
    node.stop();
}
