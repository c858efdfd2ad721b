//! Replays unusual batches that were sent to Apache Kafka 4.4.0, and expects the same errors and stored
//! bytes. The `verdicts` example of the `client` crate records them.

use std::collections::BTreeMap;
use std::io::Read;

use protocol::compress::{Codec, Compression, Scratch, decompress};
use protocol::records::{
    BatchSummary, BatchView, RecordReject, RecordStream, Reject, Rewrite, TimestampType, ValidateRules,
    rewrite, set_max_timestamp, stamp, validate,
};
use protocol::{ErrorCode, Timestamp};

struct Case<'a> {
    topic: &'a str,
    rules: ValidateRules,
    batch: Vec<u8>,
    code: i16,
    rejects: Vec<i32>,
    stored: Option<Vec<u8>>,
}

impl<'a> Case<'a> {
    fn parse(line: &'a str) -> Self {
        let [topic, version, now, batch, code, rejects, stored] =
            line.split('\t').collect::<Vec<_>>().try_into().unwrap();
        let mut rules = ValidateRules {
            produce_version: version.parse().unwrap(),
            now: Timestamp(now.parse().unwrap()),
            ..ValidateRules::default()
        };
        let compression = |codec| Some(Compression::new(codec));
        match topic {
            "plain" => {}
            "compacted" => rules.compacted = true,
            "stamped" => rules.timestamp_type = TimestampType::LogAppendTime,
            "narrow" => (rules.timestamp_before_ms_max, rules.timestamp_after_ms_max) = (60_000, 60_000),
            "small" => rules.batch_size_max = 150,
            "bounded" => rules.record_size_max = 20,
            "as-none" => rules.target = compression(Codec::None),
            "as-zstd" => rules.target = compression(Codec::Zstd),
            "stamped-as-gzip" => {
                rules.timestamp_type = TimestampType::LogAppendTime;
                rules.target = compression(Codec::Gzip);
            }
            other => panic!("topic {other}"),
        }
        let rejects =
            rejects.split(',').filter(|index| !index.is_empty()).map(|index| index.parse().unwrap());
        let rejects = rejects.collect();
        let stored = (stored != "-").then(|| hex(stored));
        Self { topic, rules, batch: hex(batch), code: code.parse().unwrap(), rejects, stored }
    }
}

fn hex(text: &str) -> Vec<u8> {
    let digit = |digit: u8| (digit as char).to_digit(16).unwrap() as u8;
    text.as_bytes().chunks(2).map(|pair| digit(pair[0]) << 4 | digit(pair[1])).collect()
}

/// Maps a rejection to the broker's error code.
fn code(reject: &Reject) -> i16 {
    let error = match reject {
        Reject::Corrupt(_) => ErrorCode::CorruptMessage,
        Reject::TooLarge(_) | Reject::DecompressedTooLarge => ErrorCode::MessageTooLarge,
        Reject::ZstdUnsupported => ErrorCode::UnsupportedCompressionType,
        Reject::Records(rejects) if rejects.any_timestamp => ErrorCode::InvalidTimestamp,
        Reject::Invalid(_) | Reject::Records(_) => ErrorCode::InvalidRecord,
        Reject::Unknown(_) => ErrorCode::UnknownServerError,
    };
    error.code()
}

/// Returns the bytes that we would append, with the offset and leader epoch that Kafka assigned.
fn to_store(case: &Case<'_>, verdict: BatchSummary, at: &BatchView<'_>, scratch: &mut Scratch) -> Vec<u8> {
    // Kafka's append time is later than the recorded time of the request.
    let rules = match case.rules.timestamp_type {
        TimestampType::CreateTime => case.rules,
        TimestampType::LogAppendTime => ValidateRules { now: at.max_timestamp(), ..case.rules },
    };
    let mut bytes = match verdict.rewrite {
        Rewrite::Recompress => rewrite(&case.batch, &rules, scratch).unwrap().0,
        Rewrite::Nothing => case.batch[..verdict.batch_size].to_vec(),
        Rewrite::MaxTimestamp => {
            let mut bytes = case.batch[..verdict.batch_size].to_vec();
            let max = if rules.now == case.rules.now { verdict.max_timestamp } else { rules.now };
            set_max_timestamp(&mut bytes, rules.timestamp_type, max);
            bytes
        }
    };
    stamp(&mut bytes, at.base_offset(), at.leader_epoch());
    bytes
}

/// Removes the differences between compressors: drops length and CRC, and decompresses the records.
fn comparable(bytes: &[u8], scratch: &mut Scratch) -> Vec<u8> {
    let batch = BatchView::parse(bytes).unwrap();
    assert_eq!(batch.total_len(), bytes.len());
    assert_eq!(batch.check_crc(), Ok(()));
    let mut out = [&bytes[..8], &bytes[12..17], &bytes[21..61]].concat();
    let codec = batch.codec().unwrap();
    decompress(codec, 2, batch.payload(), 1 << 20, scratch, &mut out).unwrap();
    out
}

fn has_sequential_deltas(bytes: &[u8], scratch: &mut Scratch) -> bool {
    let batch = BatchView::parse(bytes).unwrap();
    let mut stream = RecordStream::new(&batch, batch.codec().unwrap(), 1 << 20, i32::MAX, scratch);
    (0..batch.record_count()).all(|index| stream.next_record().unwrap().unwrap().offset_delta == index)
}

#[test]
fn validation_matches_kafkas_recorded_results() {
    let mut text = String::new();
    let packed = include_bytes!("../data/records/verdicts.tsv.gz");
    flate2::read::GzDecoder::new(&packed[..]).read_to_string(&mut text).unwrap();
    let mut scratch = Scratch::new();
    let mut seen = BTreeMap::new();
    let mut differing = Vec::new();
    for line in text.lines() {
        let case = Case::parse(line);
        // Kafka authorizes the transactional id before it validates the batch.
        if case.code == ErrorCode::TransactionalIdAuthorizationFailed.code() {
            continue;
        }
        *seen.entry(case.code).or_insert(0) += 1;
        let verdict = validate(&case.batch, &case.rules, &mut scratch);
        // Kafka 4.4.1 rejects these, and 4.4.0 does not always.
        if let Err(Reject::Records(rejects)) = &verdict
            && rejects.first.iter().any(|(_, why)| matches!(why, RecordReject::OffsetDelta(_)))
        {
            assert!(!has_sequential_deltas(&case.batch, &mut scratch), "{line}");
            continue;
        }
        let repacked = matches!(verdict, Ok(BatchSummary { rewrite: Rewrite::Recompress, .. }));
        let outcome = if repacked {
            rewrite(&case.batch, &case.rules, &mut scratch).map(|_| ())
        } else {
            verdict.clone().map(|_| ())
        };
        let (ours, rejects) = match &outcome {
            Ok(()) => (0, vec![]),
            Err(Reject::Records(rejects)) => {
                (code(outcome.as_ref().unwrap_err()), rejects.first.iter().map(|&(index, _)| index).collect())
            }
            Err(reject) => (code(reject), vec![]),
        };
        if (ours, &rejects) != (case.code, &case.rejects) {
            differing.push(format!(
                "{}: {outcome:?}, not {} {:?}: {:02x?}",
                case.topic, case.code, case.rejects, case.batch
            ));
            continue;
        }
        if let Some(stored) = &case.stored {
            let at = BatchView::parse(stored).unwrap();
            let bytes = to_store(&case, verdict.unwrap(), &at, &mut scratch);
            let equal = if repacked && at.codec() != Ok(Codec::None) {
                comparable(&bytes, &mut scratch) == comparable(stored, &mut scratch)
            } else {
                bytes == *stored
            };
            if !equal {
                differing.push(format!(
                    "{}: stored {bytes:02x?}\nnot {stored:02x?}\nof {:02x?}",
                    case.topic, case.batch
                ));
            }
        }
    }
    assert!(
        differing.is_empty(),
        "{} differ, the first ones:\n{}",
        differing.len(),
        differing[..differing.len().min(12)].join("\n")
    );
    assert!(seen[&0] > 5000 && seen[&-1] > 1000 && seen[&87] > 3000, "{seen:?}");
}
