//! Validation of produced batches gives Kafka's results, including its quirks.

use crate::golden::Golden;
use protocol::compress::{Codec, Compression, Scratch, compress, decompress};
use protocol::records::{
    BATCH_OVERHEAD, BatchBuilder, BatchError, BatchSummary, BatchView, Header, Invalid, RecordError,
    RecordReject, Records, Reject, Rewrite, TimestampType, Unknown, ValidateRules, must_recompress, rewrite,
    set_max_timestamp, stamp, validate,
};
use protocol::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Rng, Timestamp};

const NOW: Timestamp = Timestamp(1_700_000_000_000);
const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

fn rules() -> ValidateRules {
    ValidateRules { now: NOW, ..ValidateRules::default() }
}

fn check(bytes: &[u8], rules: &ValidateRules) -> Result<BatchSummary, Reject> {
    validate(bytes, rules, &mut Scratch::new())
}

fn three(codec: Codec) -> BatchBuilder {
    let mut batch = BatchBuilder::new(Offset::ZERO).compression(Compression::new(codec));
    batch.append(NOW, Some(b"a"), Some(b"first"), []);
    let header = Header { key: b"name", value: None };
    batch.append(Timestamp(NOW.0 + 5), None, Some(b"second"), [header]);
    batch.append(Timestamp(NOW.0 + 2), Some(b""), None, []);
    batch
}

/// Recomputes the CRC after a test has changed the batch.
fn seal(mut batch: Vec<u8>) -> Vec<u8> {
    let crc = crc32c::crc32c(&batch[21..]);
    batch[17..21].copy_from_slice(&crc.to_be_bytes());
    batch
}

/// Overwrites a field and recomputes the CRC.
fn with(mut batch: Vec<u8>, at: usize, field: &[u8]) -> Vec<u8> {
    batch[at..at + field.len()].copy_from_slice(field);
    seal(batch)
}

/// Builds a batch from the header of `three` and `payload`.
fn with_payload(codec: u8, payload: &[u8]) -> Vec<u8> {
    let mut batch = three(Codec::None).finish()[..BATCH_OVERHEAD].to_vec();
    batch.extend_from_slice(payload);
    let length = (batch.len() - 12) as i32;
    batch[8..12].copy_from_slice(&length.to_be_bytes());
    with(batch, 22, &[codec])
}

#[test]
fn good_batches_pass_untouched_in_every_codec() {
    for codec in CODECS {
        let batch = three(codec).finish();
        let verdict = check(&batch, &rules()).unwrap();
        let expected = BatchSummary {
            batch_size: batch.len(),
            record_count: 3,
            max_timestamp: Timestamp(NOW.0 + 5),
            max_timestamp_delta: 1,
            rewrite: Rewrite::Nothing,
        };
        assert_eq!(verdict, expected, "{codec:?}");
    }
}

#[test]
fn every_golden_batch_of_a_client_passes() {
    let mut scratch = Scratch::new();
    let mut seen = 0;
    for golden in Golden::all().iter().filter(|golden| golden.magic() == 2) {
        let batch = BatchView::parse(&golden.bytes).unwrap();
        let dense = batch.last_offset_delta() + 1 == batch.record_count();
        let client = !batch.is_control() && dense && batch.timestamp_type() == TimestampType::CreateTime;
        let mut bytes = golden.bytes.clone();
        stamp(&mut bytes, Offset::ZERO, LeaderEpoch::NONE);
        let rules = ValidateRules { timestamp_after_ms_max: i64::MAX, ..rules() };
        let verdict = validate(&bytes, &rules, &mut scratch);
        if client {
            let verdict = verdict.unwrap();
            assert_eq!(verdict.rewrite, Rewrite::Nothing, "{}", golden.name());
            assert_eq!(i64::from(verdict.record_count), golden.int("count"));
            assert_eq!(verdict.max_timestamp.0, golden.int("max_timestamp"));
            seen += 1;
        }
    }
    assert!(seen > 90);
}

#[test]
fn batch_framing_is_validated_as_in_kafka() {
    let batch = three(Codec::None).finish();
    let no_batch = Err(Reject::Invalid(Invalid::NoBatch));
    for cut in 0..batch.len() {
        assert_eq!(check(&batch[..cut], &rules()), no_batch, "{cut}");
    }
    // Trailing bytes that begin no further batch are dropped.
    for tail in [&[0; 11][..], &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 50], &[0xff; 8]] {
        let bytes = [&batch[..], tail].concat();
        assert_eq!(check(&bytes, &rules()).unwrap().batch_size, batch.len());
    }
    let zeros = [&batch[..], &[0; 12]].concat();
    assert_eq!(check(&zeros, &rules()), Err(Reject::Corrupt(BatchError::Length(0))));
    let twice = [&batch[..], &batch[..]].concat();
    assert_eq!(check(&twice, &rules()), Err(Reject::Invalid(Invalid::SeveralBatches)));
    for magic in [0, 1] {
        let old = with(batch.clone(), 16, &[magic]);
        assert_eq!(check(&old, &rules()), Err(Reject::Invalid(Invalid::OldFormat)));
    }
    for magic in [3, 0x80, 0xff] {
        let wrong = with(batch.clone(), 16, &[magic]);
        assert_eq!(check(&wrong, &rules()), Err(Reject::Corrupt(BatchError::Magic(magic as i8))));
    }
    for (length, reject) in [
        (-1, Reject::Corrupt(BatchError::Length(-1))),
        (13, Reject::Corrupt(BatchError::Length(13))),
        (14, Reject::Unknown(Unknown::ShortHeader)),
        (38, Reject::Unknown(Unknown::ShortHeader)),
        (39, Reject::Corrupt(BatchError::Length(39))),
        (48, Reject::Corrupt(BatchError::Length(48))),
    ] {
        let mut short = batch.clone();
        short[8..12].copy_from_slice(&i32::to_be_bytes(length));
        short.truncate((length.max(14) + 12) as usize);
        assert_eq!(check(&short, &rules()), Err(reject), "{length}");
    }
}

#[test]
fn batch_header_is_validated_in_kafkas_order() {
    let batch = three(Codec::None).finish();
    let case = |at: usize, field: &[u8]| check(&with(batch.clone(), at, field), &rules());
    let invalid = |invalid| Err(Reject::Invalid(invalid));
    let mut moved = batch.clone();
    moved[7] = 1;
    moved[17] ^= 1;
    assert_eq!(check(&moved, &rules()), invalid(Invalid::BaseOffset(Offset(1))), "before the checksum");
    let mut flipped = batch.clone();
    flipped[70] ^= 1;
    assert!(matches!(check(&flipped, &rules()), Err(Reject::Corrupt(BatchError::Crc { .. }))));
    let small = ValidateRules { batch_size_max: batch.len() - 1, ..rules() };
    assert_eq!(check(&flipped, &small), Err(Reject::TooLarge(batch.len())), "before the checksum");
    assert_eq!(case(23, &(-1i32).to_be_bytes()), invalid(Invalid::OffsetRange));
    assert_eq!(case(57, &0i32.to_be_bytes()), invalid(Invalid::Count(0)));
    assert_eq!(case(57, &(-3i32).to_be_bytes()), invalid(Invalid::Count(-3)));
    assert_eq!(case(57, &2i32.to_be_bytes()), invalid(Invalid::OffsetsAndCount));
    assert_eq!(case(23, &i32::MAX.to_be_bytes()), invalid(Invalid::OffsetsAndCount));
    assert_eq!(case(22, &[0x20]), invalid(Invalid::Control));
    let no_sequence = three(Codec::None).producer(ProducerId(7), ProducerEpoch(0), -1).finish();
    assert_eq!(check(&no_sequence, &rules()), invalid(Invalid::Sequence(-1)));
    for id in [5, 6, 7] {
        assert_eq!(case(22, &[id]), Err(Reject::Unknown(Unknown::Codec(id))));
    }
    let zstd = three(Codec::Zstd).finish();
    assert_eq!(check(&zstd, &ValidateRules { produce_version: 6, ..rules() }), Err(Reject::ZstdUnsupported));
    assert!(check(&zstd, &ValidateRules { produce_version: 7, ..rules() }).is_ok());
}

#[test]
fn irregular_batches_that_kafka_accepts_are_accepted() {
    let batch = three(Codec::None).finish();
    // Reserved attribute bits, untouched as long as nothing else is rewritten.
    let reserved = with(batch.clone(), 21, &[0xff, 0x80]);
    assert_eq!(check(&reserved, &rules()).unwrap().rewrite, Rewrite::Nothing);
    // With the LogAppendTime bit, the max timestamp applies to every record, and the bit is cleared.
    let claimed = with(batch.clone(), 22, &[8]);
    let verdict = check(&claimed, &rules()).unwrap();
    assert_eq!((verdict.rewrite, verdict.max_timestamp.0), (Rewrite::MaxTimestamp, NOW.0 + 5));
    // Record attributes.
    let mut attributes = batch.clone();
    attributes[BATCH_OVERHEAD + 1] = 0x7f;
    assert!(check(&seal(attributes), &rules()).is_ok());
    // A wrong max timestamp is corrected.
    let wrong = with(batch, 35, &1i64.to_be_bytes());
    let verdict = check(&wrong, &rules()).unwrap();
    assert_eq!((verdict.rewrite, verdict.max_timestamp.0), (Rewrite::MaxTimestamp, NOW.0 + 5));
    let mut right = wrong;
    set_max_timestamp(&mut right, TimestampType::CreateTime, verdict.max_timestamp);
    assert_eq!(check(&right, &rules()).unwrap().rewrite, Rewrite::Nothing);
}

#[test]
fn wrong_offset_deltas_are_rejected_in_every_codec_and_by_recompression() {
    for (codec, target) in CODECS.into_iter().flat_map(|codec| CODECS.map(|target| (codec, target))) {
        for (deltas, wrong) in [([0, 0, 0], &[1, 2][..]), ([0, 2, 1], &[1, 2]), ([-1, 1, 9], &[0, 2])] {
            let mut payload = Vec::new();
            for delta in deltas {
                // Size, attributes, timestamp delta, offset delta, null key, null value, no headers.
                payload.extend([12, 0, 0, ((delta << 1) ^ (delta >> 7)) as u8, 1, 1, 0]);
            }
            let mut compressed = Vec::new();
            compress(Compression::new(codec), &payload, &mut compressed);
            let batch = with_payload(codec as u8, &compressed);
            let rules = ValidateRules { target: Some(Compression::new(target)), ..rules() };
            for reject in [check(&batch, &rules).err(), rewrite(&batch, &rules, &mut Scratch::new()).err()] {
                let Some(Reject::Records(rejects)) = reject else {
                    panic!("{codec:?} {deltas:?}: {reject:?}")
                };
                assert!(rejects.first.iter().map(|(index, _)| index).eq(wrong), "{rejects:?}");
                assert!(!rejects.any_timestamp);
            }
        }
    }
}

#[test]
fn missing_records_and_corrupt_compression_give_different_errors() {
    let undecodable = Err(Reject::Unknown(Unknown::Undecodable));
    let truncated = Err(Reject::Invalid(Invalid::Record(RecordError::Truncated)));
    for codec in &CODECS[1..] {
        let batch = three(*codec).finish();
        let payload = &batch[BATCH_OVERHEAD..];
        let rubbish = with_payload(*codec as u8, &[0xff; 40]);
        assert_eq!(check(&rubbish, &rules()), undecodable, "{codec:?}");
        let cut = with_payload(*codec as u8, &payload[..payload.len() - 1]);
        // The lz4 end mark is required too.
        assert_eq!(check(&cut, &rules()), undecodable, "{codec:?}");
        let empty = with_payload(*codec as u8, b"");
        let expected = if *codec == Codec::Zstd { truncated.clone() } else { undecodable.clone() };
        assert_eq!(check(&empty, &rules()), expected, "{codec:?}");
        // One record fewer than declared, and one more.
        let mut fewer = BatchBuilder::new(Offset::ZERO).compression(Compression::new(*codec));
        fewer.append(NOW, None, None, []);
        let fewer = with_payload(*codec as u8, &fewer.finish()[BATCH_OVERHEAD..]);
        assert_eq!(check(&fewer, &rules()), truncated, "{codec:?}");
        let mut more = three(*codec);
        more.append(NOW, None, None, []);
        let more = with_payload(*codec as u8, &more.finish()[BATCH_OVERHEAD..]);
        let surplus = Err(Reject::Invalid(Invalid::Record(RecordError::Surplus)));
        assert_eq!(check(&more, &rules()), surplus, "{codec:?}");
        // Recompression gives the same errors.
        let plain = ValidateRules { target: Some(Compression::NONE), ..rules() };
        for (bytes, expected) in [
            (rubbish, undecodable.clone()),
            (cut, undecodable.clone()),
            (fewer, truncated.clone()),
            (more, surplus),
        ] {
            assert_eq!(rewrite(&bytes, &plain, &mut Scratch::new()).map(|(_, verdict)| verdict), expected);
        }
    }
    let batch = three(Codec::None).finish();
    let cut = with_payload(0, &batch[BATCH_OVERHEAD..batch.len() - 1]);
    assert_eq!(check(&cut, &rules()), truncated);
    let more = with_payload(0, &[&batch[BATCH_OVERHEAD..], &[0]].concat());
    assert_eq!(check(&more, &rules()), Err(Reject::Invalid(Invalid::Record(RecordError::Surplus))));
}

#[test]
fn lz4_frame_with_linked_blocks_gives_unknown_server_error() {
    let mut frame = Vec::new();
    protocol::compress::compress(Compression::new(Codec::Lz4), b"records", &mut frame);
    frame[4] ^= 0x20;
    assert_eq!(check(&with_payload(3, &frame), &rules()), Err(Reject::Unknown(Unknown::Undecodable)));
}

#[test]
fn record_above_max_decompressed_message_bytes_is_invalid() {
    let tight = ValidateRules { record_size_max: 11, ..rules() };
    for codec in &CODECS[1..] {
        let batch = three(*codec).finish();
        assert_eq!(
            check(&batch, &tight),
            Err(Reject::Invalid(Invalid::Record(RecordError::Structure))),
            "{codec:?}"
        );
    }
    assert!(check(&three(Codec::None).finish(), &tight).is_ok(), "only compressed batches are limited");
}

#[test]
fn null_key_in_a_compacted_topic_gives_a_record_error() {
    let compacted = ValidateRules { compacted: true, ..rules() };
    for codec in CODECS {
        let Err(Reject::Records(rejects)) = check(&three(codec).finish(), &compacted) else {
            panic!("{codec:?}")
        };
        assert_eq!(rejects.first, [(1, RecordReject::NoKey)], "an empty key is a key");
        assert_eq!((rejects.count, rejects.any_timestamp), (1, false));
    }
}

#[test]
fn timestamp_out_of_range_gives_a_record_error() {
    let narrow = ValidateRules { timestamp_after_ms_max: 4, timestamp_before_ms_max: 10, ..rules() };
    for codec in CODECS {
        let Err(Reject::Records(rejects)) = check(&three(codec).finish(), &narrow) else {
            panic!("{codec:?}")
        };
        let range = RecordReject::TimestampRange { timestamp: Timestamp(NOW.0 + 5), offset: Offset(1) };
        assert_eq!((rejects.first, rejects.any_timestamp), (vec![(1, range)], true));
    }
    let mut old = BatchBuilder::new(Offset::ZERO);
    old.append(Timestamp(NOW.0 - 11), None, None, []);
    assert!(matches!(check(&old.finish(), &narrow), Err(Reject::Records(_))));
    // A missing timestamp is not out of range.
    let mut none = BatchBuilder::new(Offset::ZERO);
    none.append(Timestamp::NONE, None, None, []);
    let verdict = check(&none.finish(), &narrow).unwrap();
    assert_eq!((verdict.max_timestamp, verdict.rewrite), (Timestamp::NONE, Rewrite::Nothing));
    // Timestamp arithmetic wraps as in Java.
    let mut far = BatchBuilder::new(Offset::ZERO);
    far.append(Timestamp(i64::MIN), None, None, []);
    assert!(matches!(check(&far.finish(), &narrow), Err(Reject::Records(_))));
}

#[test]
fn only_the_broker_may_set_log_append_time() {
    let own = ValidateRules { timestamp_type: TimestampType::LogAppendTime, ..rules() };
    for codec in CODECS {
        let mut batch = three(codec).finish();
        let verdict = check(&batch, &own).unwrap();
        assert_eq!((verdict.rewrite, verdict.max_timestamp), (Rewrite::MaxTimestamp, NOW));
        set_max_timestamp(&mut batch, TimestampType::LogAppendTime, NOW);
        let Err(Reject::Records(rejects)) = check(&batch, &own) else { panic!("{codec:?}") };
        assert_eq!((rejects.count, rejects.any_timestamp), (3, true));
        assert_eq!(rejects.first[0], (0, RecordReject::LogAppendTime));
    }
}

#[test]
fn recompression_keeps_records_and_producer_for_every_pair_of_codecs() {
    let mut scratch = Scratch::new();
    for source in CODECS {
        for target in CODECS {
            for timestamp_type in [TimestampType::CreateTime, TimestampType::LogAppendTime] {
                let rules =
                    ValidateRules { target: Some(Compression::new(target)), timestamp_type, ..rules() };
                let producer = (ProducerId(9), ProducerEpoch(2), 40);
                let batch =
                    three(source).producer(producer.0, producer.1, producer.2).transactional(true).finish();
                assert_eq!(must_recompress(&batch, &rules), source != target);
                let verdict = validate(&batch, &rules, &mut scratch).unwrap();
                assert_eq!(verdict.rewrite == Rewrite::Recompress, source != target);
                let (bytes, again) = rewrite(&batch, &rules, &mut scratch).unwrap();
                assert_eq!(
                    again,
                    BatchSummary { rewrite: Rewrite::Nothing, batch_size: bytes.len(), ..verdict }
                );
                let new = BatchView::parse(&bytes).unwrap();
                assert_eq!(new.check_crc(), Ok(()));
                assert_eq!(new.codec(), Ok(target));
                assert_eq!((new.producer_id(), new.producer_epoch(), new.base_sequence()), producer);
                assert!(new.is_transactional() && new.timestamp_type() == timestamp_type);
                assert_eq!(new.max_timestamp(), verdict.max_timestamp);
                let mut plain = Vec::new();
                decompress(target, 2, new.payload(), 1 << 20, &mut scratch, &mut plain).unwrap();
                assert_eq!(
                    plain,
                    three(Codec::None).finish()[BATCH_OVERHEAD..],
                    "records keep their own timestamps"
                );
            }
        }
    }
}

#[test]
fn recompression_may_make_a_batch_too_large() {
    let batch = three(Codec::Zstd).finish();
    let rules = ValidateRules { target: Some(Compression::NONE), batch_size_max: batch.len(), ..rules() };
    let plain = three(Codec::None).finish().len();
    assert!(plain > batch.len() || plain <= rules.batch_size_max);
    let rules = ValidateRules { batch_size_max: plain - 1, ..rules };
    if batch.len() < plain {
        assert_eq!(rewrite(&batch, &rules, &mut Scratch::new()).unwrap_err(), Reject::TooLarge(plain));
    }
    let tiny = ValidateRules { recompressed_size_max: 10, batch_size_max: 1 << 20, ..rules };
    assert_eq!(rewrite(&batch, &tiny, &mut Scratch::new()).unwrap_err(), Reject::DecompressedTooLarge);
}

#[test]
fn hostile_batches_never_panic() {
    let mut rng = Rng::new(31);
    let mut scratch = Scratch::new();
    let all_rules = [
        rules(),
        ValidateRules { compacted: true, target: Some(Compression::NONE), ..rules() },
        ValidateRules { timestamp_type: TimestampType::LogAppendTime, ..rules() },
    ];
    for codec in CODECS {
        let batch = three(codec).finish();
        for bit in 0..batch.len() * 8 {
            let mut bytes = batch.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let covered = bit / 8 >= 17 && !(8..16).contains(&(bit / 8));
            let verdict = validate(&bytes, &rules(), &mut scratch);
            assert!(!covered || verdict.is_err(), "the checksum covers bit {bit}");
            // With a valid CRC any result is acceptable, but no panic.
            let bytes = seal(bytes);
            for rules in &all_rules {
                let _ = validate(&bytes, rules, &mut scratch);
            }
            if bit % 5 == 0 {
                let rules = &all_rules[bit % 3];
                if let Ok((repacked, verdict)) = rewrite(&bytes, rules, &mut scratch) {
                    assert!(validate(&bytes, rules, &mut scratch).is_ok(), "a recompressible batch is valid");
                    let own = rules.timestamp_type == TimestampType::LogAppendTime;
                    assert!(
                        own || validate(&repacked, rules, &mut scratch) == Ok(verdict),
                        "a recompressed batch needs no rewrite"
                    );
                }
            }
            if let Ok(view) = BatchView::parse(&bytes) {
                let _ = (view.last_offset(), view.next_offset(), view.last_sequence(), format!("{view:?}"));
                let _ = view.records().map(|records| records.take(1000).filter(Result::is_err).count());
            }
        }
        for _ in 0..500 {
            let mut bytes = batch.clone();
            let at = 21 + rng.below(bytes.len() as u64 - 21) as usize;
            rng.fill(&mut bytes[at..]);
            let bytes = seal(bytes);
            for rules in &all_rules {
                let _ = validate(&bytes, rules, &mut scratch);
            }
        }
    }
    for _ in 0..5000 {
        let mut noise = vec![0; rng.below(120) as usize];
        rng.fill(&mut noise);
        let _ = validate(&noise, &rules(), &mut scratch);
        let errors = Records::new(&noise, 1000).filter(Result::is_err).count();
        assert!(errors <= 1, "an error ends the records");
    }
}
