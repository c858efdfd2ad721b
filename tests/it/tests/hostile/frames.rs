//! Malformed frames must have the same outcome as on Kafka 4.4.0: a response, a disconnect or silence.
//! `data/frames.tsv` has the frames; truncations and flipped bits are made here.
//!
//! To record again, against a fresh node of Kafka's whose controller listens elsewhere:
//! `CORELOG_RECORD="127.0.0.1:19092 127.0.0.1:19093" cargo test -p it --test hostile frames::`. With
//! `CORELOG_ALL` set, every case is sent to every node; otherwise each case is sent to one, in turn.

use it::hostile::{BACKLOG, Control, Sample, call_all, crc32c, create_topic, data, flips, samples, table};
use it::node::Node;
use it::wire::{self, Outcome, WAIT_MAX, call, frame, from_hex, outcome};
use protocol::compress::Scratch;
use protocol::records::{BatchView, RecordStream};
use std::collections::{HashMap, HashSet};
use std::fmt::Write as _;
use std::io::Write as _;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const NODES: [(&str, &str); 6] =
    [("ring", "1"), ("epoll", "2"), ("ring", "4"), ("epoll", "1"), ("ring", "2"), ("epoll", "4")];

/// The waits that count as silence, in the test and when recording from Kafka.
const SILENCE: Duration = Duration::from_millis(150);
const SILENCE_RECORDED: Duration = Duration::from_secs(3);

/// Corelog responds to these samples, while Kafka never does.
const ANSWERED_HERE: [&str; 1] = ["broker\tproduce v3 of null records\twhole"];

/// Kafka serves these API keys although ApiVersions omits them.
const UNLISTED: [i16; 2] = [71, 72];

fn nodes() -> Vec<Node> {
    let start = |(runtime, shards): (&str, &str)| {
        let node = Node::up("hostile", &[("corelog.runtime", runtime), ("corelog.shards", shards), BACKLOG]);
        create_topic(node.address());
        node
    };
    NODES.into_iter().map(start).collect()
}

fn address(node: &Node, for_controller: bool) -> SocketAddr {
    if for_controller { node.controller() } else { node.address() }
}

fn recording() -> Option<[SocketAddr; 2]> {
    let text = std::env::var("CORELOG_RECORD").ok()?;
    let mut words = text.split(' ').map(|word| word.parse().expect("two addresses"));
    Some([words.next()?, words.next()?])
}

fn write_recorded(name: &str, what: &str, rows: &[(String, String)]) {
    let mut text =
        format!("# What Apache Kafka 4.4.0 did; written by a test with CORELOG_RECORD set. {what}\n");
    for (label, letters) in rows {
        let _ = writeln!(text, "{label}\t{letters}");
    }
    std::fs::write(data(name), text).expect("the repository is writable");
}

/// Returns the API keys from a listener's ApiVersions v0 response.
fn listed(address: SocketAddr) -> HashSet<i16> {
    let Outcome::Response(body) = call(address, &frame(b"\0\x12\0\0\0\0\0\x01\xff\xff")) else {
        panic!("no response")
    };
    body[10..].chunks(6).map(|row| i16::from_be_bytes([row[0], row[1]])).collect()
}

/// Returns the API key of the first frame, unless the frame is too short.
fn key_of(bytes: &[u8]) -> Option<i16> {
    Some(i16::from_be_bytes([*bytes.get(4)?, *bytes.get(5)?]))
}

#[test]
fn malformed_frames_have_the_same_outcome_as_on_kafka() {
    let samples = samples();
    if let Some(peers) = recording() {
        create_topic(peers[0]);
        let call = |sample: &Sample| {
            let all: Vec<&[u8]> = sample.mutations.iter().map(Vec::as_slice).collect();
            let peer = peers[usize::from(sample.for_controller)];
            let mut outcomes = call_all(peer, &all, |_| SILENCE_RECORDED);
            // With a valid length, silence may only be slowness, so those frames are retried one by one.
            for (index, outcome) in outcomes.iter_mut().enumerate().filter(|(index, _)| *index >= 32) {
                if *outcome == Outcome::Silent {
                    *outcome = call_all(peer, &all[index..=index], |_| SILENCE_RECORDED).remove(0);
                }
            }
            (sample.label.clone(), outcomes.iter().map(Outcome::letter).collect())
        };
        let rows: Vec<(String, String)> = samples.iter().map(call).collect();
        let what = "a answered, c closed, s silent, one letter for each mutation in order.";
        return write_recorded("frames-kafka-4.4.0.tsv", what, &rows);
    }
    let recorded: HashMap<String, String> = table("frames-kafka-4.4.0.tsv")
        .into_iter()
        .map(|row| (row[..3].join("\t"), row[3].clone()))
        .collect();
    let nodes = nodes();
    let keys = [listed(nodes[0].address()), listed(nodes[0].controller())];
    let controls: Vec<Control> = nodes.iter().map(|node| Control::on(node.address())).collect();
    let all = std::env::var_os("CORELOG_ALL").is_some();
    let compare = |place: usize, node: &Node| {
        let mut differences = String::new();
        for sample in &samples {
            let letters: Vec<char> = recorded.get(&sample.label).expect("recorded").chars().collect();
            assert_eq!(letters.len(), sample.mutations.len(), "{}: record it again", sample.label);
            let is_whole = sample.label.ends_with("whole");
            let mine: Vec<usize> =
                (0..letters.len()).filter(|index| is_whole || all || index % NODES.len() == place).collect();
            let built = &keys[usize::from(sample.for_controller)];
            let want = |index: usize| {
                let is_supported = key_of(&sample.mutations[index]).is_none_or(|key| built.contains(&key));
                match letters[index] {
                    // An unsupported API closes the connection, like an unknown key.
                    'a' if !is_supported => 'c',
                    's' if ANSWERED_HERE.contains(&sample.label.as_str()) => 'a',
                    letter => letter,
                }
            };
            let bytes: Vec<&[u8]> = mine.iter().map(|index| sample.mutations[*index].as_slice()).collect();
            let outcomes = call_all(address(node, sample.for_controller), &bytes, |at| {
                if want(mine[at]) == 's' { SILENCE } else { WAIT_MAX }
            });
            for (index, outcome) in mine.into_iter().zip(outcomes) {
                let have = outcome.letter();
                let want = want(index);
                if have != want {
                    let sent = &sample.mutations[index];
                    let sent: String = sent.iter().take(120).map(|b| format!("{b:02x}")).collect();
                    let label = &sample.label;
                    let node = NODES[place];
                    let _ = writeln!(
                        differences,
                        "{label} {index} on {node:?}: {have} instead of {want}: {sent}"
                    );
                }
            }
        }
        differences
    };
    let differences: String = std::thread::scope(|scope| {
        let compare = &compare;
        let call = |(place, node)| scope.spawn(move || compare(place, node));
        let threads: Vec<_> = nodes.iter().enumerate().map(call).collect();
        threads.into_iter().map(|thread| thread.join().expect("the comparison ends")).collect()
    });
    controls.into_iter().for_each(|control| {
        control.end();
    });
    assert!(differences.is_empty(), "{} differences\n{differences}", differences.lines().count());
    for mut node in nodes {
        assert!(node.stop().success());
    }
}

#[test]
fn invalid_and_unsupported_requests_are_handled_as_on_kafka() {
    let nodes = [
        Node::up("refused", &[("corelog.runtime", "ring")]),
        Node::up("refused", &[("corelog.runtime", "epoll")]),
    ];
    for node in &nodes {
        for row in table("refused-frames.txt") {
            let [listener, name, hex, outcome, response] = &row[..] else { panic!("five columns: {row:?}") };
            let address = address(node, listener == "controller");
            let bytes = from_hex(hex);
            let key = key_of(&bytes).unwrap_or(-1);
            let got = call(address, &bytes);
            let is_supported = listed(address).contains(&key);
            if UNLISTED.contains(&key) || (outcome == "open" && !is_supported) {
                assert!(UNLISTED.contains(&key) || got == Outcome::Closed, "{listener} {name}: {got:?}");
                continue;
            }
            match (outcome.as_str(), got) {
                ("closed", Outcome::Closed) => {}
                ("open", Outcome::Response(body)) => {
                    // Compares only the correlation id, and for ApiVersions the error code. The response
                    // length depends on the supported APIs.
                    let compared = if key == 18 { 6 } else { 4 };
                    if let Some(hex) =
                        response.get(8..8 + 2 * compared).filter(|_| !response.starts_with("answers"))
                    {
                        assert_eq!(body[..compared], from_hex(hex), "{listener} {name}");
                    }
                }
                (_, got) => panic!("{listener} {name}: {outcome} at Kafka, {got:?} here"),
            }
        }
    }
}

#[test]
fn three_requests_in_one_write_get_responses_in_order_and_the_connection_stays_open() {
    let node = Node::up("pipelined", &[]);
    let one = |id: u8| frame(&[0, 0x12, 0, 0, 0, 0, 0, id, 0xff, 0xff]);
    for address in [node.address(), node.controller()] {
        let mut stream = wire::send(address, &[one(1), one(2), one(3)].concat());
        for id in [1, 2, 3, 4] {
            if id == 4 {
                stream.write_all(&one(4)).expect("it is open");
            }
            let Outcome::Response(body) = outcome(&mut stream, Instant::now() + WAIT_MAX) else {
                panic!("no response")
            };
            assert_eq!(body[..4], [0, 0, 0, id]);
        }
    }
}

#[test]
fn truncated_frame_closes_the_connection() {
    let node = Node::up("half", &[BACKLOG]);
    create_topic(node.address());
    for sample in samples().iter().filter(|s| s.label.ends_with("cut")) {
        let whole = sample.mutations.last().expect("at least one");
        let address = address(&node, sample.for_controller);
        let mut streams: Vec<_> = (0..whole.len()).map(|n| wire::send(address, &whole[..n])).collect();
        for stream in &mut streams {
            stream.shutdown(std::net::Shutdown::Write).expect("it is open");
        }
        for (n, mut stream) in streams.into_iter().enumerate() {
            let got = outcome(&mut stream, Instant::now() + WAIT_MAX);
            assert_eq!(got, Outcome::Closed, "{} cut at {n}", sample.label);
        }
    }
}

/// Builds a Produce whose batch has this payload and a matching length and CRC.
fn produce(parts: &[Vec<u8>; 3], payload: &[u8]) -> Vec<u8> {
    let [before, batch, behind] = parts;
    let mut batch = [&batch[..61], payload].concat();
    let size = u32::try_from(batch.len() - 12).expect("small");
    batch[8..12].copy_from_slice(&size.to_be_bytes());
    let crc = crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    let mut before = before.clone();
    let at = before.len() - 4;
    before[at..].copy_from_slice(&(batch.len() as u32).to_be_bytes());
    frame(&[&before[..], &batch, behind].concat())
}

/// Whether the batch in a frame of [`produce`] has readable records, and one with a wrong offset delta. Kafka
/// 4.4.1 returns INVALID_RECORD for it, unlike the recording.
fn has_wrong_offset_delta(parts: &[Vec<u8>; 3], frame: &[u8]) -> bool {
    let Ok(batch) = BatchView::parse(&frame[4 + parts[0].len()..]) else { return false };
    let scratch = &mut Scratch::new();
    let mut records =
        RecordStream::new(&batch, batch.codec().expect("it is intact"), 1 << 20, i32::MAX, scratch);
    let read: Result<Vec<_>, _> = std::iter::from_fn(|| records.next_record().transpose()).collect();
    read.is_ok_and(|records| records.iter().zip(0..).any(|(record, index)| record.offset_delta != index))
}

/// Maps the partition's error code in a Produce response to its letter in the recording.
fn letter(outcome: &Outcome) -> char {
    let Outcome::Response(body) = outcome else { return outcome.letter() };
    match i16::from_be_bytes([body[19], body[20]]) {
        0 => '0',
        -1 => '-',
        2 => '2',
        87 => 'i',
        76 => 'u',
        code => panic!("error {code}"),
    }
}

#[test]
fn corrupt_payloads_of_every_codec_get_the_error_that_kafka_gives() {
    const FILE: &str = "batches-kafka-4.4.0.tsv";
    let mut samples = Vec::new();
    let mut with_wrong_delta = Vec::new();
    for row in table("batches.tsv") {
        let parts = [from_hex(&row[1]), from_hex(&row[2]), from_hex(&row[3])];
        let payload = &parts[1][61..];
        let cuts = (0..=payload.len()).map(|n| produce(&parts, &payload[..n])).collect::<Vec<_>>();
        samples.push((format!("{}\tcut", row[0]), cuts));
        let flipped = Vec::from_iter(flips(payload).iter().map(|payload| produce(&parts, payload)));
        with_wrong_delta
            .extend(flipped.iter().filter(|frame| has_wrong_offset_delta(&parts, frame)).cloned());
        samples.push((format!("{}\tflip", row[0]), flipped));
    }
    let call = |address, frames: &[Vec<u8>]| -> String {
        let frames: Vec<&[u8]> = frames.iter().map(Vec::as_slice).collect();
        call_all(address, &frames, |_| WAIT_MAX).iter().map(letter).collect()
    };
    if let Some([peer, _]) = recording() {
        create_topic(peer);
        let rows: Vec<_> =
            samples.iter().map(|(label, frames)| (label.clone(), call(peer, frames))).collect();
        let what = "0 taken, i INVALID_RECORD, 2 CORRUPT_MESSAGE, u UNSUPPORTED_COMPRESSION_TYPE, - UNKNOWN_SERVER_ERROR.";
        return write_recorded(FILE, what, &rows);
    }
    let recorded = table(FILE);
    let node = Node::up("payloads", &[BACKLOG]);
    create_topic(node.address());
    let control = Control::on(node.address());
    let mut differences = String::new();
    for ((label, frames), row) in samples.iter().zip(&recorded) {
        assert_eq!(*label, row[..2].join("\t"));
        let have = call(node.address(), frames);
        for (index, (have, want)) in have.chars().zip(row[2].chars()).enumerate() {
            let want = if with_wrong_delta.contains(&frames[index]) { 'i' } else { want };
            if have != want {
                let _ = writeln!(differences, "{label} {index}: {have} instead of {want}");
            }
        }
    }
    control.end();
    assert!(differences.is_empty(), "{} differences\n{differences}", differences.lines().count());
}
