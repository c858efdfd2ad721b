//! Compares ApiVersions responses on both listeners with those of Kafka 4.4.0 (`data/api-versions-*.txt`).
//!
//! Responses are decoded by hand, to the last byte, so that a codec bug cannot hide itself.

use it::node::Node;
use it::wire::{Outcome, call, from_hex};
use std::net::SocketAddr;
use std::path::Path;

/// The cluster ids of the recording and of this test.
const CLUSTERS: (&[u8; 22], &[u8; 22]) = (b"MkU3OEVBNTcwNTJENDM2Qg", b"MkU3OEVBNTcwNTJENDM2Qk");

/// The bytes of one recorded exchange.
struct Case {
    name: String,
    request: Vec<u8>,
    response: Vec<u8>,
}

/// A decoded response. A feature is a name with two levels.
#[derive(Debug, Default, PartialEq, Eq)]
struct Response {
    correlation: i32,
    error: i16,
    keys: Vec<(i16, i16, i16)>,
    throttle_ms: Option<i32>,
    supported: Vec<(String, i16, i16)>,
    finalized_epoch: Option<i64>,
    finalized: Vec<(String, i16, i16)>,
}

fn cases(listener: &str) -> Vec<Case> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("data/api-versions-{listener}.txt"));
    let text = std::fs::read_to_string(file).expect("a part of the repository");
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
    let part = |line: &str, word: &str| line.strip_prefix(word).expect("three lines to a case").to_string();
    let read = |of: &[&str]| Case {
        name: part(of[0], "case "),
        request: from_hex(&part(of[1], "request ")),
        response: from_hex(&part(of[2], "answer ")),
    };
    lines.chunks(3).map(read).collect()
}

struct Bytes<'a>(&'a [u8]);

impl Bytes<'_> {
    fn take<const N: usize>(&mut self) -> [u8; N] {
        let (head, rest) = self.0.split_first_chunk().expect("the answer is whole");
        self.0 = rest;
        *head
    }

    fn int16(&mut self) -> i16 {
        i16::from_be_bytes(self.take())
    }

    fn uvarint(&mut self) -> usize {
        let mut value = 0;
        let mut shift = 0;
        loop {
            let [byte] = self.take();
            value |= usize::from(byte & 0x7f) << shift;
            shift += 7;
            if byte & 0x80 == 0 {
                return value;
            }
        }
    }

    fn no_tags(&mut self) {
        assert_eq!(self.uvarint(), 0, "tags where Kafka has none");
    }

    fn features(&mut self) -> Vec<(String, i16, i16)> {
        let read = |bytes: &mut Self| {
            let size = bytes.uvarint() - 1;
            let (name, rest) = bytes.0.split_at(size);
            let name = String::from_utf8(name.to_vec()).expect("a name");
            bytes.0 = rest;
            let feature = (name, bytes.int16(), bytes.int16());
            bytes.no_tags();
            feature
        };
        (1..self.uvarint()).map(|_| read(self)).collect()
    }
}

/// Decodes a response body, which must have no trailing bytes.
fn read(body: &[u8], version: i16) -> Response {
    let mut bytes = Bytes(body);
    let mut response = Response {
        correlation: i32::from_be_bytes(bytes.take()),
        error: bytes.int16(),
        ..Response::default()
    };
    let is_flexible = version >= 3;
    let count = if is_flexible { bytes.uvarint() - 1 } else { i32::from_be_bytes(bytes.take()) as usize };
    for _ in 0..count {
        response.keys.push((bytes.int16(), bytes.int16(), bytes.int16()));
        if is_flexible {
            bytes.no_tags();
        }
    }
    if version >= 1 {
        response.throttle_ms = Some(i32::from_be_bytes(bytes.take()));
    }
    let tags = if is_flexible { bytes.uvarint() } else { 0 };
    let mut next = 0;
    for _ in 0..tags {
        let tag = bytes.uvarint();
        let size = bytes.uvarint();
        assert!(tag >= next, "tags come in order");
        next = tag + 1;
        let left = bytes.0.len();
        match tag {
            0 => response.supported = bytes.features(),
            1 => response.finalized_epoch = Some(i64::from_be_bytes(bytes.take())),
            2 => response.finalized = bytes.features(),
            _ => panic!("tag {tag}"),
        }
        assert_eq!(left - bytes.0.len(), size, "tag {tag} is as long as it says");
    }
    assert_eq!(bytes.0, b"", "bytes behind the answer");
    response
}

/// Replays a listener's recorded requests. `adapt` adjusts the expected and the actual response.
fn compare(listener: &str, address: SocketAddr, adapt: impl Fn(&mut Response, &mut Response)) {
    for case in cases(listener) {
        let mut request = case.request;
        if let Some(at) = request.windows(22).position(|part| part == CLUSTERS.0) {
            request[at..at + 22].copy_from_slice(CLUSTERS.1);
        }
        let requested = i16::from_be_bytes([request[6], request[7]]);
        let version = if (0..=5).contains(&requested) { requested } else { 0 };
        let mut want = read(&case.response[4..], version);
        let Outcome::Response(body) = call(address, &request) else {
            panic!("{listener} {}: no answer", case.name)
        };
        let mut have = read(&body, version);
        if let (Some(want), Some(have)) = (&mut want.finalized_epoch, &mut have.finalized_epoch) {
            // The offset of a metadata record, which depends on what has been written.
            assert!(*have > 0, "{listener} {}: epoch {have}", case.name);
            *have = *want;
        }
        adapt(&mut want, &mut have);
        assert_eq!(have, want, "{listener} {}", case.name);
    }
}

#[test]
fn api_versions_matches_kafka_on_both_listeners() {
    let mut node = Node::format_standalone("api-versions", &[]);
    node.start();
    node.wait_until_it_serves();
    for address in [node.address(), node.external()] {
        compare("broker", address, |_, _| {});
    }
    compare("controller", node.controller(), |_, _| {});
}

#[test]
fn static_quorum_has_no_finalized_kraft_version() {
    let node = Node::up("api-versions-static", &[("corelog.runtime", "epoll"), ("corelog.shards", "4")]);
    let without = |want: &mut Response, have: &mut Response| {
        want.finalized.retain(|(name, ..)| name != "kraft.version");
        // Kafka's order depends on the size of a hash table, which shrinks without this feature. tests/compat
        // compares the order.
        want.finalized.sort();
        have.finalized.sort();
    };
    compare("broker", node.address(), without);
    compare("controller", node.controller(), without);
}
