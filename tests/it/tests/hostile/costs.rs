//! Small requests that are expensive to serve, and shutdown with stalled clients.

use it::hostile::{BACKLOG, Control, create_topic};
use it::node::Node;
use it::requests::{fetch, produce, produce_payload, produced, varint, versions};
use it::wire::{self, Outcome, WAIT_MAX, frame, outcome};
use std::io::Write;
use std::net::TcpStream;
use std::time::{Duration, Instant};

const MIB: u64 = 1 << 20;
const ZSTD: u8 = 4;

fn up(word: &str, runtime: &str, shards: &str) -> Node {
    let node = Node::up(word, &[("corelog.runtime", runtime), ("corelog.shards", shards), BACKLOG]);
    create_topic(node.address());
    node
}

/// Builds a zstd frame with `blocks` RLE blocks after each head. A 4-byte block expands to 128 KiB of zeros.
fn zstd_of_zeros(heads: &[Vec<u8>], blocks: usize) -> Vec<u8> {
    let block = |last: usize, kind: usize, size: usize| (last | kind << 1 | size << 3).to_le_bytes();
    let mut out = vec![0x28, 0xb5, 0x2f, 0xfd, 0, 0x38];
    for head in heads {
        out.extend(&block(0, 0, head.len())[..3]);
        out.extend(head);
        for _ in 0..blocks {
            out.extend(&block(0, 1, 128 << 10)[..3]);
            out.push(0);
        }
    }
    out.extend(&block(1, 0, 0)[..3]);
    out
}

/// Builds compressed records that each end in 1 MiB of zeros. The last zero is the header count.
fn records_of_zeros(count: usize) -> Vec<u8> {
    let head = |n: usize| {
        let fields = [vec![0, 0], varint(n as i64), vec![1], varint((1 << 20) - 1)].concat();
        [varint(fields.len() as i64 + (1 << 20)), fields].concat()
    };
    zstd_of_zeros(&(0..count).map(head).collect::<Vec<_>>(), 8)
}

#[test]
fn large_decompression_bomb_does_not_block_other_clients() {
    for (runtime, shards) in [("ring", "1"), ("epoll", "2")] {
        let node = up("bomb", runtime, shards);
        let before = node.resident_bytes();
        let control = Control::on(node.address());
        // One record that declares 2 GB, followed by nearly that much data.
        let size = i64::from(i32::MAX);
        let first = [varint(size), vec![0, 0, 0, 1], varint(size - 20)].concat();
        let one = produce_payload(1, ZSTD, 1, &zstd_of_zeros(&[first], 16_000));
        // A valid batch that decompresses to 500 MiB is accepted, as in Kafka.
        let many = produce_payload(2, ZSTD, 500, &records_of_zeros(500));
        let mut streams: Vec<TcpStream> =
            [&one, &many, &one, &many].into_iter().map(|bytes| wire::send(node.address(), bytes)).collect();
        for (stream, is_good) in streams.iter_mut().zip([false, true, false, true]) {
            let got = outcome(stream, Instant::now() + Duration::from_mins(1));
            assert_eq!(produced(&got) == 0, is_good, "{runtime}");
        }
        control.end();
        let grown = node.resident_bytes().saturating_sub(before);
        assert!(grown < 32 * MIB, "{runtime}: {grown} bytes");
    }
}

#[test]
fn small_decompression_bombs_do_not_block_other_clients() {
    // Each 1 KB batch decompresses to 20 MiB, which would stall a shard if done inline.
    let node = up("small-bombs", "ring", "1");
    let control = Control::on(node.address());
    let bomb = produce_payload(1, ZSTD, 20, &records_of_zeros(20));
    assert!(bomb.len() < 2000);
    let mut stream = wire::send(node.address(), &bomb.repeat(200));
    for n in 0..200 {
        let got = outcome(&mut stream, Instant::now() + WAIT_MAX);
        assert_eq!(produced(&got), 0, "{n}");
    }
    control.end();
}

#[test]
fn produce_of_30_mib_returns_message_too_large() {
    for (runtime, shards) in [("epoll", "1"), ("ring", "4")] {
        let node = up("thirty", runtime, shards);
        let large = produce(1, 30 << 20);
        let control = Control::on(node.address());
        assert_eq!(produced(&wire::call(node.address(), &large)), 10, "{runtime}");
        control.end();
    }
}

#[test]
fn shutdown_does_not_wait_for_stalled_clients() {
    for (runtime, shards) in [("ring", "2"), ("epoll", "4")] {
        let mut node = up("stop-hostile", runtime, shards);
        for _ in 0..2 {
            assert_eq!(produced(&wire::call(node.address(), &produce(1, 900_000))), 0);
        }
        let unread: Vec<TcpStream> =
            (0..10).map(|_| wire::send(node.address(), &fetch(1).repeat(30))).collect();
        let half: Vec<TcpStream> =
            (0..10).map(|_| wire::send(node.address(), &produce(1, 1000)[..500])).collect();
        let began = Instant::now();
        assert!(node.stop().success());
        let took = began.elapsed();
        let held = unread.len() + half.len();
        // Unread responses would keep a connection open for 30 s.
        assert!(took < Duration::from_secs(25), "{runtime}: {took:?} with {held} connections");
    }
}

#[test]
fn unread_responses_of_many_connections_stay_small() {
    for (runtime, shards) in [("ring", "1"), ("epoll", "2")] {
        let node = up("unread-many", runtime, shards);
        let before = node.resident_bytes();
        let control = Control::on(node.address());
        let mut held: Vec<TcpStream> = (0..200).map(|_| wire::connect(node.address())).collect();
        held.iter().for_each(|stream| stream.set_nonblocking(true).expect("a socket option"));
        // The responses would total 5 MB per connection. Unread requests stay in the socket buffers.
        let call = versions(1).repeat(500);
        let began = Instant::now();
        let mut sent = 0;
        for _ in 0..20 {
            sent += held.iter_mut().map(|stream| stream.write(&call).unwrap_or(0)).sum::<usize>();
            std::thread::sleep(Duration::from_millis(10));
        }
        std::thread::sleep(Duration::from_secs(2).saturating_sub(began.elapsed()));
        let grown = node.resident_bytes().saturating_sub(before);
        control.end();
        assert!(grown < 32 * MIB, "{runtime}: {grown} bytes after {sent} bytes of requests");
    }
}

/// Random numbers that are the same in every run.
struct Lcg(u64);

impl Lcg {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        self.0 >> 33
    }

    fn below(&mut self, end: u64) -> usize {
        (self.next() % end) as usize
    }
}

#[test]
fn no_body_of_any_served_request_ends_the_process() {
    let nodes = [up("bodies", "ring", "2"), up("bodies", "epoll", "1")];
    let mut rng = Lcg(20_260_101);
    let samples = it::hostile::samples();
    for node in &nodes {
        let control = Control::on(node.address());
        for address in [node.address(), node.controller()] {
            let Outcome::Response(listed) = wire::call(address, &versions(1)) else { panic!("no response") };
            let rows: Vec<&[u8]> = listed[10..].chunks(6).collect();
            let mut batch: Vec<Vec<u8>> = Vec::new();
            for n in 0..800 {
                let body = if n % 2 == 0 {
                    // A random body after the header of a supported API.
                    let row = rows[rng.below(rows.len() as u64)];
                    let version = rng.below(u64::from(row[5]) + 1) as u8;
                    let mut body = vec![row[0], row[1], 0, version, 0, 0, 0, 1, 0xff, 0xff];
                    let small = rng.below(3) > 0;
                    for _ in 0..rng.below(80) {
                        body.push(if small { rng.below(4) as u8 } else { rng.next() as u8 });
                    }
                    body
                } else {
                    // A valid frame with a few bytes changed after its header.
                    let whole = &samples[rng.below(samples.len() as u64)].mutations;
                    let mut body = whole[whole.len() - 1].get(4..).unwrap_or_default().to_vec();
                    for _ in 0..=rng.below(4) {
                        if body.len() > 12 {
                            let at = 12 + rng.below(body.len() as u64 - 12);
                            body[at] = rng.next() as u8;
                        }
                    }
                    body
                };
                batch.push(frame(&body));
            }
            for many in batch.chunks(100) {
                let mut streams: Vec<TcpStream> =
                    many.iter().map(|bytes| wire::send(address, bytes)).collect();
                // Any outcome is allowed, since some requests specify an endless wait.
                let deadline = Instant::now() + Duration::from_millis(50);
                for stream in &mut streams {
                    let _ = outcome(stream, deadline);
                }
            }
            assert!(matches!(wire::call(address, &versions(1)), Outcome::Response(_)));
        }
        control.end();
    }
    let time_limit = Instant::now() + WAIT_MAX;
    for mut node in nodes {
        assert!(node.stop().success() && Instant::now() < time_limit);
    }
}
