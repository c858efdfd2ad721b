//! Reading a corrupt object returns an error or the correct records, never wrong records.

use std::assert_matches;
use std::fs;

use protocol::{Offset, PartitionIndex, Timestamp};
use storage::store::{StoreError, StoreRequest, StoreResponse, StoredSegment};

use crate::mock::Mock;
use crate::rig::{COMPRESSED, MIB, Rig, Scratch, Segment, aiven_folder, encrypted, local, new_id, read, s3};

/// Stores a changed object of `segment` under a new id, which the cache does not know, and consumes it from
/// each of `offsets`. Returns whether a read failed.
fn check(
    rig: &Rig,
    folder: &Scratch,
    segment: &Segment,
    (suffix, object): (&str, &[u8]),
    offsets: &[i64],
) -> bool {
    let changed = StoredSegment { id: new_id(), ..segment.stored.clone() };
    let mut paths = Vec::new();
    for name in folder.files() {
        let path = folder.0.join(name.replace(&segment.stored.id.to_string(), &changed.id.to_string()));
        match name.ends_with(suffix) {
            true => fs::write(&path, object).unwrap(),
            false => fs::hard_link(folder.0.join(name), &path).unwrap(),
        }
        paths.push(path);
    }
    let mut has_failed = false;
    for offset in offsets.iter().copied().map(Offset) {
        let expected = &segment.log[segment.position_of(offset)..];
        match rig.consume(&changed, offset, if offset.0 % 2 == 0 { MIB } else { 1 }) {
            (got, None) => assert!(got == expected, "from {offset}"),
            (got, Some(error)) => {
                assert!(
                    matches!(error, StoreError::Corrupt | StoreError::CorruptBatch)
                        && expected.starts_with(&got),
                    "{error:?} from {offset}"
                );
                has_failed = true;
            }
        }
    }
    paths.iter().for_each(|path| fs::remove_file(path).unwrap());
    has_failed
}

#[test]
fn no_flipped_bit_of_a_plain_log_changes_or_skips_a_record() {
    let folder = Scratch::new();
    let segment = Segment::new(100, 250, 8);
    assert_eq!(segment.stored.last, Offset(105));
    let rig = Rig::new(&local(&folder));
    rig.copy(&segment);
    // No checksum covers a batch's leader epoch, as in Kafka.
    let is_epoch = |at: usize| segment.positions.iter().any(|start| (start + 12..start + 16).contains(&at));
    for at in (0..segment.log.len()).filter(|at| !is_epoch(*at)) {
        for bit in [1, 2, 0x80] {
            let mut log = segment.log.to_vec();
            log[at] ^= bit;
            println!("byte {at}, bit {bit}");
            assert!(check(&rig, &folder, &segment, (".log", &log), &[100, 101, 103, 105]));
        }
    }
    assert!(check(&rig, &folder, &segment, (".log", &segment.log[..200]), &[100]));
    assert!(rig.log().contains("remote segment is corrupt"));
}

#[test]
fn batches_before_and_after_a_damaged_one_are_served() {
    let folder = Scratch::new();
    let segment = Segment::new(100, 250, 8);
    let rig = Rig::new(&local(&folder));
    let stored = rig.copy(&segment);
    let mut log = segment.log.to_vec();
    log[segment.positions[2] - 3] ^= 1;
    fs::write(folder.file(".log"), log).unwrap();
    assert_eq!(
        rig.consume(&stored, Offset(100), MIB),
        (segment.log[..segment.positions[1]].to_vec(), Some(StoreError::CorruptBatch))
    );
    assert_eq!(rig.consume(&stored, Offset(104), MIB), (segment.log[segment.positions[2]..].to_vec(), None));
}

#[test]
fn a_batch_that_was_corrupt_in_one_download_is_served_by_the_next_read() {
    let folder = Scratch::new();
    let segment = Segment::new(100, 250, 8);
    let rig = Rig::new(&local(&folder));
    let stored = rig.copy(&segment);
    let mut log = segment.log.to_vec();
    log[segment.positions[1] - 3] ^= 1;
    fs::write(folder.file(".log"), log).unwrap();
    assert_eq!(rig.records(read(&stored, stored.base, 1)), Err(StoreError::CorruptBatch));
    fs::write(folder.file(".log"), &segment.log).unwrap();
    assert_eq!(rig.log_of(&stored), segment.log);
}

#[test]
fn corrupt_remote_offset_index_does_not_change_the_records_read() {
    let folder = Scratch::new();
    let segment = Segment::new(0, MIB + 1, 20_000);
    let rig = Rig::new(&local(&folder));
    rig.copy(&segment);
    for position in [1, segment.positions[20], segment.log.len() - 5, segment.log.len(), u32::MAX as usize] {
        let index = [3, position as u32].map(u32::to_be_bytes).concat();
        assert!(!check(&rig, &folder, &segment, (".index", &index), &[10, 30]));
    }
}

#[test]
fn damaged_manifest_or_chunk_gives_an_error_or_the_right_records() {
    let segment = Segment::new(0, 1000, 100);
    for transform in [COMPRESSED.to_owned(), encrypted()] {
        let folder = Scratch::new();
        let rig = Rig::new(&(aiven_folder(&folder) + &transform + ".chunk.size=400"));
        rig.copy(&segment);
        let manifest = fs::read_to_string(folder.file(".rsm-manifest")).unwrap();
        let fails = |suffix: &str, object: &[u8]| check(&rig, &folder, &segment, (suffix, object), &[0]);
        for (at, _) in manifest.match_indices([':', 'A']) {
            let rest = manifest[at + 1..].trim_start_matches(|c: char| c.is_ascii_digit());
            for number in ["0", "1", "-1", "2147483647", "9999999999"] {
                fails(".rsm-manifest", format!("{}{number}{rest}", &manifest[..=at]).as_bytes());
            }
        }
        for text in
            ["", "[]", "{}", &manifest[..manifest.len() / 2], &"[".repeat(9999), &"0,".repeat(3 * MIB)]
        {
            assert!(fails(".rsm-manifest", text.as_bytes()));
        }
        assert!(fails(".rsm-manifest", manifest.replace("\"transaction\"", "\"transactioN\"").as_bytes()));
        let mut log = fs::read(folder.file(".log")).unwrap();
        assert!(fails(".log", &log[..log.len() - 1]));
        let middle = log.len() / 2;
        log[middle..middle + 30].fill(0xee);
        assert!(fails(".log", &log));
    }
}

#[test]
fn short_object_in_a_bucket_is_corrupt() {
    let mock = Mock::start();
    let segment = Segment::new(0, 1000, 100);
    let rig = Rig::new(&s3(mock.port));
    let stored = rig.copy(&segment);
    mock.state()
        .objects
        .iter_mut()
        .filter(|(key, _)| !key.ends_with("manifest"))
        .for_each(|(_, object)| object.truncate(9));
    assert_eq!(rig.records(read(&stored, stored.base, 1)), Err(StoreError::Corrupt));
    assert_eq!(rig.call(StoreRequest::Aborted(stored)), Err(StoreError::Corrupt));
}

#[test]
fn metadata_cannot_name_a_file_outside_the_folder() {
    let folder = Scratch::new();
    let segment = Segment::new(0, 1000, 100);
    fs::create_dir(folder.0.join("root")).unwrap();
    fs::write(folder.0.join("other.log"), "kept").unwrap();
    let rig = Rig::new(&format!("{}.storage.root={}/root", aiven_folder(&folder), folder.0.display()));
    let by_key =
        StoredSegment { custom_metadata: "\x01\x02\x09\x09../other".into(), ..segment.stored.clone() };
    for stored in [by_key, StoredSegment { topic: "../other".into(), ..segment.stored.clone() }] {
        assert_eq!(rig.call(StoreRequest::Delete(stored)), Err(StoreError::Corrupt));
    }
    assert_eq!(folder.files(), ["other.log"]);
}

#[test]
fn wrong_time_index_does_not_change_the_result_of_a_search() {
    let folder = Scratch::new();
    let segment = Segment::new(0, MIB + 1, 20_000);
    let rig = Rig::new(&local(&folder));
    let stored = rig.copy(&segment);
    // Claims that no record up to offset 41 is newer than 1001.
    fs::write(folder.file(".timeindex"), [&1001_i64.to_be_bytes()[..], &41_i32.to_be_bytes()].concat())
        .unwrap();
    let found =
        rig.call(StoreRequest::Search { segment: stored, timestamp: Timestamp(1100), from: Offset(0) });
    assert_matches!(found, Ok(StoreResponse::Found(Some((Offset(10), ..)))));
}

#[test]
fn metadata_that_reuses_a_segment_id_is_not_served_from_the_cache() {
    let folder = Scratch::new();
    let segment = Segment::new(0, 1000, 100);
    let rig = Rig::new(&aiven_folder(&folder));
    let stored = rig.copy(&segment);
    assert_eq!(rig.log_of(&stored), segment.log);
    let elsewhere = StoredSegment { partition: PartitionIndex(9), ..stored.clone() };
    assert_eq!(rig.records(read(&elsewhere, Offset(0), MIB)), Err(StoreError::NotFound));
    let larger = StoredSegment { size_bytes: 1 << 30, ..stored };
    assert_eq!(rig.records(read(&larger, Offset(0), 8 * MIB)), Err(StoreError::Corrupt));
}

#[test]
fn metadata_with_an_overlong_key_sends_no_request() {
    let mock = Mock::start();
    let segment = Segment::new(0, 1000, 100);
    let rig = Rig::new(&s3(mock.port));
    let stored = StoredSegment { topic: "ä".repeat(16_000).into(), ..segment.stored.clone() };
    assert_eq!(rig.records(read(&stored, Offset(0), 1)), Err(StoreError::Corrupt));
    assert_eq!(mock.count(&[]), 0);
}

#[test]
fn an_undecodable_chunk_fails_only_reads_of_its_own_batches() {
    let segment = Segment::new(0, 3000, 100);
    for transform in [COMPRESSED.to_owned(), encrypted()] {
        let folder = Scratch::new();
        let settings = aiven_folder(&folder) + &transform + ".chunk.size=400";
        let stored = Rig::new(&settings).copy(&segment);
        let mut log = fs::read(folder.file(".log")).unwrap();
        log[0] ^= 1;
        fs::write(folder.file(".log"), &log).unwrap();
        let rig = Rig::new(&settings);
        for offset in (0..=stored.last.0).map(Offset) {
            let expected = match segment.position_of(offset) {
                ..400 => (Vec::new(), Some(StoreError::CorruptBatch)),
                position => (segment.log[position..].to_vec(), None),
            };
            assert_eq!(rig.consume(&stored, offset, MIB), expected, "from {offset}");
        }
        // The object's size no longer matches the manifest. Its chunks may be intact, so the error is for the
        // whole object instead of a batch.
        log.insert(0, 0);
        fs::write(folder.file(".log"), &log).unwrap();
        assert_eq!(Rig::new(&settings).consume(&stored, Offset(0), MIB).1, Some(StoreError::Corrupt));
    }
}
