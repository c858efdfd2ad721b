//! The connection against a listener that follows a script.

use std::assert_matches;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use client::{Connection, Error, FetchOptions, ProduceOptions, decode_committed, decode_records};
use protocol::client::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
use protocol::client::fetch::{FetchRequest, FetchResponse, FetchableTopicResponse, PartitionData};
use protocol::client::metadata::{MetadataRequest, MetadataResponse};
use protocol::client::produce::{
    PartitionProduceResponse, ProduceRequest, ProduceResponse, TopicProduceResponse,
};
use protocol::compress::{Codec, Compression};
use protocol::header::{RequestHeader, put_response_header};
use protocol::records::{BatchBuilder, EndTxnMarker, Header, stamp};
use protocol::{ApiKey, LeaderEpoch, Message, Offset, ProducerEpoch, ProducerId, Reader, Timestamp};

const TIMEOUT: Duration = Duration::from_secs(20);

/// Runs `script` on the first connection.
fn broker(script: impl FnOnce(TcpStream) + Send + 'static) -> (SocketAddr, thread::JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    (address, thread::spawn(move || script(listener.accept().unwrap().0)))
}

fn connect(address: SocketAddr) -> Connection {
    Connection::connect(address, "scripted", TIMEOUT).unwrap()
}

fn read_frame(stream: &mut TcpStream) -> Vec<u8> {
    let mut size = [0; 4];
    stream.read_exact(&mut size).unwrap();
    let mut frame = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut frame).unwrap();
    frame
}

fn response<'a>(key: ApiKey, version: i16, correlation_id: i32, body: &impl Message<'a>) -> Vec<u8> {
    let mut frame = vec![0; 4];
    put_response_header(&mut frame, key, version, correlation_id);
    body.encode(&mut frame, version).unwrap();
    let size = (frame.len() - 4) as u32;
    frame[..4].copy_from_slice(&size.to_be_bytes());
    frame
}

/// Responds to ApiVersions with these ranges.
fn serve_versions(stream: &mut TcpStream, ranges: &[(ApiKey, i16, i16)]) {
    let frame = read_frame(stream);
    let header = RequestHeader::decode(&mut Reader::new(&frame)).unwrap();
    assert_eq!((header.key, header.version), (ApiKey::ApiVersions.code(), 3));
    let api_keys = ranges.iter().map(|&(key, min_version, max_version)| ApiVersion {
        api_key: key.code(),
        min_version,
        max_version,
    });
    let body = ApiVersionsResponse { api_keys: api_keys.collect(), ..ApiVersionsResponse::default() };
    stream.write_all(&response(ApiKey::ApiVersions, 3, header.correlation_id, &body)).unwrap();
}

#[test]
fn call_sends_client_id_and_correlation_id_and_decodes_the_response() {
    let (address, broker) = broker(|mut stream| {
        for expected in 0..3 {
            let frame = read_frame(&mut stream);
            let mut reader = Reader::new(&frame);
            let header = RequestHeader::decode(&mut reader).unwrap();
            assert_eq!(header.client_id.and_then(|id| id.to_str()), Some("scripted"));
            assert_eq!((header.correlation_id, header.version), (expected, 12));
            let request = MetadataRequest::decode(&mut reader, 12).unwrap();
            assert!(request.allow_auto_topic_creation);
            let body = MetadataResponse { controller_id: 40 + expected, ..MetadataResponse::default() };
            // The response arrives in fragments, as it may on a real network.
            for piece in response(ApiKey::Metadata, 12, expected, &body).chunks(3) {
                stream.write_all(piece).unwrap();
            }
        }
    });
    let mut connection = connect(address);
    for expected in 0..3 {
        let request = MetadataRequest { allow_auto_topic_creation: true, ..MetadataRequest::default() };
        assert_eq!(connection.call(&request, 12).unwrap().controller_id, 40 + expected);
    }
    broker.join().unwrap();
}

#[test]
fn pipelined_responses_are_matched_in_request_order() {
    let (address, broker) = broker(|mut stream| {
        let mut responses = Vec::new();
        for correlation_id in 0..10 {
            read_frame(&mut stream);
            let body = MetadataResponse { controller_id: correlation_id, ..MetadataResponse::default() };
            responses.extend(response(ApiKey::Metadata, 9, correlation_id, &body));
        }
        stream.write_all(&responses).unwrap();
    });
    let mut connection = connect(address);
    for correlation_id in 0..10 {
        assert_eq!(connection.send(&MetadataRequest::default(), 9).unwrap(), correlation_id);
    }
    assert_eq!(connection.pending(), 10);
    let wrong = connection.recv::<FetchRequest<'_>>().unwrap_err();
    assert_matches!(wrong, Error::Api { pending: (ApiKey::Metadata, 9) });
    assert!(!connection.has_response());
    for correlation_id in 0..10 {
        assert_eq!(connection.recv::<MetadataRequest<'_>>().unwrap().controller_id, correlation_id);
        // All responses arrived in one read.
        assert_eq!(connection.has_response(), correlation_id < 9);
    }
    assert_matches!(connection.recv::<MetadataRequest<'_>>().unwrap_err(), Error::NothingPending);
    broker.join().unwrap();
}

#[test]
fn wrong_correlation_id_is_an_error() {
    let (address, broker) = broker(|mut stream| {
        read_frame(&mut stream);
        stream.write_all(&response(ApiKey::Metadata, 9, 7, &MetadataResponse::default())).unwrap();
    });
    let error = connect(address).call(&MetadataRequest::default(), 9).unwrap_err();
    assert_matches!(error, Error::Correlation { expected: 0, found: 7 });
    broker.join().unwrap();
}

#[test]
fn a_tls_alert_on_a_plaintext_connection_names_the_setting() {
    let (address, broker) = broker(|mut stream| {
        read_frame(&mut stream);
        stream.write_all(&[0x15, 3, 3, 0, 2, 2, 50]).unwrap();
        let _ = stream.read(&mut [0]);
    });
    let error = connect(address).call(&MetadataRequest::default(), 9).unwrap_err();
    assert!(error.to_string().starts_with("the listener expects TLS: set security.protocol"), "{error}");
    broker.join().unwrap();
}

#[test]
fn invalid_response_size_is_rejected() {
    for (declared, bound) in [(-1, 1000), (i32::MIN, 1000), (1001, 1000), (i32::MAX, 128 << 20)] {
        let (address, broker) = broker(move |mut stream| {
            read_frame(&mut stream);
            stream.write_all(&i32::to_be_bytes(declared)).unwrap();
            let _ = stream.read(&mut [0]);
        });
        let mut connection = connect(address);
        connection.set_frame_size_max(bound);
        let error = connection.call(&MetadataRequest::default(), 9).unwrap_err();
        assert_matches!(error, Error::FrameSize(size) if size == declared);
        drop(connection);
        broker.join().unwrap();
    }
    // The size is within the limit, but the body never arrives.
    let (address, broker) = broker(|mut stream| {
        read_frame(&mut stream);
        stream.write_all(&100_000_000i32.to_be_bytes()).unwrap();
    });
    assert_matches!(connect(address).call(&MetadataRequest::default(), 9), Err(Error::Closed));
    broker.join().unwrap();
}

#[test]
fn timeout_and_disconnect_are_distinct_errors() {
    let (address, silent) = broker(|mut stream| {
        read_frame(&mut stream);
        let _ = stream.read(&mut [0]);
    });
    let mut connection = connect(address);
    connection.set_timeout(Duration::from_millis(50)).unwrap();
    let start = Instant::now();
    assert_matches!(connection.call(&MetadataRequest::default(), 9), Err(Error::Timeout));
    assert!(start.elapsed() < TIMEOUT);
    drop(connection);
    silent.join().unwrap();

    let (address, closing) = broker(|mut stream| drop(read_frame(&mut stream)));
    assert_matches!(connect(address).call(&MetadataRequest::default(), 9), Err(Error::Closed));
    closing.join().unwrap();
}

#[test]
fn raw_bytes_and_frames_pass_unchanged() {
    let (address, broker) = broker(|mut stream| {
        let mut bytes = [0; 9];
        stream.read_exact(&mut bytes).unwrap();
        assert_eq!(&bytes, b"GET / HTT");
        assert_eq!(read_frame(&mut stream), b"frame");
        stream.write_all(b"\0\0\0\x02hi\0\0\0\0").unwrap();
    });
    let mut connection = connect(address);
    connection.send_bytes(b"GET / HTT").unwrap();
    connection.send_frame(b"frame").unwrap();
    assert_eq!(connection.recv_frame().unwrap(), b"hi");
    assert_eq!(connection.recv_frame().unwrap(), b"");
    broker.join().unwrap();
}

#[test]
fn one_api_versions_request_gives_the_highest_common_versions() {
    let (address, broker) = broker(|mut stream| {
        serve_versions(
            &mut stream,
            &[(ApiKey::Metadata, 0, 99), (ApiKey::Fetch, 90, 99), (ApiKey::Produce, 0, 9)],
        );
    });
    let mut connection = connect(address);
    assert_eq!(connection.version(ApiKey::Metadata, i16::MAX).unwrap(), ApiKey::Metadata.info().max);
    assert_eq!(connection.version(ApiKey::Produce, i16::MAX).unwrap(), 9);
    assert_eq!(connection.version(ApiKey::Produce, 7).unwrap(), 7);
    assert_matches!(connection.version(ApiKey::Fetch, i16::MAX), Err(Error::NoVersion(ApiKey::Fetch)));
    assert_matches!(
        connection.version(ApiKey::Heartbeat, i16::MAX),
        Err(Error::NoVersion(ApiKey::Heartbeat))
    );
    assert_eq!(connection.versions().unwrap().range(ApiKey::Metadata), Some((0, 99)));
    broker.join().unwrap();
}

#[test]
fn unsupported_api_versions_request_is_retried_in_v0() {
    let (address, broker) = broker(|mut stream| {
        let rejected = ApiVersionsResponse { error_code: 35, ..ApiVersionsResponse::default() };
        read_frame(&mut stream);
        stream.write_all(&response(ApiKey::ApiVersions, 0, 0, &rejected)).unwrap();
        let frame = read_frame(&mut stream);
        let header = RequestHeader::decode(&mut Reader::new(&frame)).unwrap();
        assert_eq!((header.version, header.correlation_id), (0, 1));
        let api_keys = vec![ApiVersion { api_key: 3, min_version: 1, max_version: 4 }];
        let body = ApiVersionsResponse { api_keys, ..ApiVersionsResponse::default() };
        stream.write_all(&response(ApiKey::ApiVersions, 0, 1, &body)).unwrap();
    });
    let mut connection = connect(address);
    assert_eq!(connection.version(ApiKey::Metadata, i16::MAX).unwrap(), 4);
    broker.join().unwrap();
}

#[test]
fn produce_returns_the_base_offset_or_the_error() {
    let (address, broker) = broker(|mut stream| {
        serve_versions(&mut stream, &[(ApiKey::Produce, 0, 13)]);
        for (error_code, base_offset) in [(0, 17), (87, -1)] {
            let frame = read_frame(&mut stream);
            let mut reader = Reader::new(&frame);
            let header = RequestHeader::decode(&mut reader).unwrap();
            assert_eq!(header.version, 12, "the last version with topic names");
            let request = ProduceRequest::decode(&mut reader, 12).unwrap();
            assert_eq!((request.acks, request.timeout_ms), (1, 30_000));
            assert_eq!(request.topic_data[0].name, "t");
            assert_eq!(request.topic_data[0].partition_data[0].index, 3);
            assert_eq!(request.topic_data[0].partition_data[0].records.as_deref(), Some(&b"batch"[..]));
            let partition = PartitionProduceResponse {
                index: 3,
                error_code,
                base_offset,
                error_message: (error_code != 0).then(|| "why".into()),
                ..PartitionProduceResponse::default()
            };
            let topic = TopicProduceResponse {
                name: "t".into(),
                partition_responses: vec![partition],
                ..TopicProduceResponse::default()
            };
            let body = ProduceResponse { responses: vec![topic], ..ProduceResponse::default() };
            stream.write_all(&response(ApiKey::Produce, 12, header.correlation_id, &body)).unwrap();
        }
        let frame = read_frame(&mut stream);
        assert_eq!(RequestHeader::decode(&mut Reader::new(&frame)).unwrap().correlation_id, 3);
    });
    let mut connection = connect(address);
    let options = ProduceOptions { acks: 1, ..ProduceOptions::default() };
    assert_eq!(connection.produce("t", 3, b"batch", &options).unwrap().base_offset, Offset(17));
    let error = connection.produce("t", 3, b"batch", &options).unwrap_err();
    assert_eq!(error.code(), Some(87));
    assert_eq!(error.to_string(), "INVALID_RECORD (87): why");
    let without_acks = ProduceOptions { acks: 0, ..options };
    assert_eq!(connection.produce("t", 3, b"batch", &without_acks).unwrap().base_offset, Offset::NONE);
    assert_eq!(connection.pending(), 0);
    broker.join().unwrap();
}

/// Offsets 10 to 12 compressed, a marker at 13, 14 and 15 uncompressed.
fn log() -> Vec<u8> {
    let mut first = BatchBuilder::new(Offset(10)).compression(Compression::new(Codec::Lz4));
    for (key, timestamp) in [("a", 5), ("b", 4), ("c", 6)] {
        first.append(Timestamp(timestamp), Some(key.as_bytes()), None, []);
    }
    let marker = EndTxnMarker { commit: true, coordinator_epoch: 1 };
    let mut marker = BatchBuilder::end_txn(Timestamp(7), ProducerId(1), ProducerEpoch(0), marker);
    marker[7] = 13;
    let mut second = BatchBuilder::new(Offset(14));
    second.append(Timestamp(8), None, Some(b"d"), [Header { key: b"h", value: Some(b"v") }]);
    second.append(Timestamp(9), None, Some(b""), []);
    [first.finish(), marker, second.finish()].concat()
}

#[test]
fn fetch_gives_records_from_the_offset_on() {
    let (address, broker) = broker(|mut stream| {
        serve_versions(&mut stream, &[(ApiKey::Fetch, 4, 18)]);
        let frame = read_frame(&mut stream);
        let mut reader = Reader::new(&frame);
        let header = RequestHeader::decode(&mut reader).unwrap();
        let request = FetchRequest::decode(&mut reader, 12).unwrap();
        assert_eq!(request.topics[0].partitions[0].fetch_offset, 11);
        assert_eq!((request.isolation_level, request.session_epoch), (1, -1));
        let log = log();
        let partition = PartitionData {
            high_watermark: 16,
            records: Some((&log[..]).into()),
            ..PartitionData::default()
        };
        let topic = FetchableTopicResponse {
            topic: "t".into(),
            partitions: vec![partition],
            ..FetchableTopicResponse::default()
        };
        let body = FetchResponse { responses: vec![topic], ..FetchResponse::default() };
        stream.write_all(&response(ApiKey::Fetch, 12, header.correlation_id, &body)).unwrap();
    });
    let options = FetchOptions { read_committed: true, ..FetchOptions::default() };
    let fetched = connect(address).fetch("t", 0, Offset(11), &options).unwrap();
    assert_eq!((fetched.high_watermark, fetched.next_offset), (Offset(16), Offset(16)));
    let offsets: Vec<_> = fetched.records.iter().map(|record| record.offset.0).collect();
    assert_eq!(offsets, [11, 12, 14, 15], "without the marker and the earlier records");
    assert_eq!(fetched.records[0].key.as_deref(), Some(&b"b"[..]));
    assert_eq!(fetched.records[2].headers, [(b"h".to_vec(), Some(b"v".to_vec()))]);
    assert_eq!(fetched.records[3].timestamp, Timestamp(9));
    broker.join().unwrap();
}

#[test]
fn fetch_skips_a_partial_batch_but_fails_on_a_corrupt_batch() {
    let log = log();
    for cut in 0..log.len() {
        let (records, next) = decode_records(&log[..cut], Offset(10)).unwrap();
        assert!(records.len() <= 3 && next.0 <= 14);
    }
    for at in 70..log.len() {
        let mut flipped = log.clone();
        flipped[at] ^= 1;
        let _ = decode_records(&flipped, Offset(10));
    }
    let mut flipped = log;
    flipped[80] ^= 1;
    assert_matches!(decode_records(&flipped, Offset(10)), Err(Error::Batch(_)));
    assert_eq!(decode_records(b"", Offset(3)).unwrap(), (vec![], Offset(3)));
}

/// Producers 7 and 8 write in turn: 7 at 0, 8 at 1, 7 is aborted at 2, writes again at 3, and is committed at
/// 4.
#[test]
fn read_committed_skips_aborted_records() {
    let epoch = ProducerEpoch(0);
    let record = |offset, id, sequence| {
        let mut batch =
            BatchBuilder::new(Offset(offset)).producer(ProducerId(id), epoch, sequence).transactional(true);
        batch.append(Timestamp(1), None, Some(b"v"), []);
        batch.finish()
    };
    let marker = |offset, commit| {
        let marker = EndTxnMarker { coordinator_epoch: 0, commit };
        let mut batch = BatchBuilder::end_txn(Timestamp(1), ProducerId(7), epoch, marker);
        stamp(&mut batch, Offset(offset), LeaderEpoch(0));
        batch
    };
    let log = [record(0, 7, 0), record(1, 8, 0), marker(2, false), record(3, 7, 1), marker(4, true)].concat();
    let read = |aborted| {
        let (records, next) = decode_committed(&log, Offset(0), aborted).unwrap();
        assert_eq!(next, Offset(5));
        records.iter().map(|record| record.offset.0).collect::<Vec<_>>()
    };
    assert_eq!(read(vec![]), [0, 1, 3]);
    assert_eq!(read(vec![(Offset(0), ProducerId(7))]), [1, 3]);
    assert_eq!(read(vec![(Offset(0), ProducerId(7)), (Offset(1), ProducerId(8))]), [3]);
}

#[test]
fn api_versions_can_be_sent_with_call() {
    let (address, broker) = broker(|mut stream| serve_versions(&mut stream, &[]));
    let request = ApiVersionsRequest { client_software_name: "x".into(), ..ApiVersionsRequest::default() };
    assert_eq!(connect(address).call(&request, 3).unwrap().error_code, 0);
    broker.join().unwrap();
}

#[test]
fn ipv4_address_is_tried_first() {
    let [Ok(six), Ok(four)] = ["[::1]:0", "127.0.0.1:0"].map(TcpListener::bind) else { return };
    let addresses = [&six, &four].map(|listener| listener.local_addr().unwrap());
    let connection = Connection::connect(&addresses[..], "test", TIMEOUT).unwrap();
    assert_eq!(connection.stream().peer_addr().unwrap(), addresses[1]);
}
