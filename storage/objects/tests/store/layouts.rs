//! Both layouts on a folder, and the objects that Aiven's plugin wrote.

use std::assert_matches;
use std::fs;

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use objects::Expected;
use protocol::{Offset, PartitionIndex, Timestamp, Uuid};
use serde_json::Value;
use storage::store::{IndexKind, StoreError, StoreRequest, StoreResponse, StoredSegment};

use crate::mock::Mock;
use crate::rig::{
    COMPRESSED, KINDS, MIB, Rig, Scratch, Segment, aiven_folder, data, encrypted, local, read, s3,
};

const PLUGIN_FOLDER: &str = "pre/golden-fvi3NBWuS4iUaThMKBJn6w/0";
const PLUGIN_SETTINGS: &str = ".key.prefix=pre/\n.compression.enabled=true\n.compression.heuristic.enabled=true\n\
    .custom.metadata.fields.include=OBJECT_KEY,REMOTE_SIZE,OBJECT_PREFIX\n";

/// The plugin's segments, as Kafka recorded them in `__remote_log_metadata`.
fn plugin_segments() -> [StoredSegment; 2] {
    [
        ("yStg29EkS_2_t__CRH7OjQ", 0, 113, 1_043_080, [0xc4, 0xcd, 0x06]),
        ("7RUClhEjQxm2_Bb3fPn2XA", 114, 313, 1_023_323, [0x82, 0x92, 0x7d]),
    ]
    .map(|(id, base, last, size_bytes, remote_size)| {
        let key = format!("golden-fvi3NBWuS4iUaThMKBJn6w/0/{base:020}-{id}");
        let fields: [&[u8]; 4] =
            [b"\x03\x00\x03", &remote_size, b"\x01\x05\x05pre/\x02\x4c\x4c", key.as_bytes()];
        StoredSegment {
            topic: "golden".into(),
            topic_id: Uuid::parse("fvi3NBWuS4iUaThMKBJn6w").unwrap(),
            partition: PartitionIndex(0),
            id: Uuid::parse(id).unwrap(),
            base: Offset(base),
            last: Offset(last),
            size_bytes,
            custom_metadata: fields.concat().into(),
        }
    })
}

/// The plugin's objects, with their data keys wrapped by the key pair of the tests.
fn plugin_bucket() -> Scratch {
    let bucket = Scratch::new();
    let from = data("bucket").join(PLUGIN_FOLDER);
    let to = bucket.0.join(PLUGIN_FOLDER);
    fs::create_dir_all(&to).unwrap();
    for line in fs::read_to_string(data("rewrapped.txt")).unwrap().lines() {
        let (stem, key) = line.split_once(' ').unwrap();
        for name in [format!("{stem}.log"), format!("{stem}.indexes")] {
            fs::write(to.join(&name), fs::read(from.join(&name)).unwrap()).unwrap();
        }
        let name = format!("{stem}.rsm-manifest");
        let text = fs::read_to_string(from.join(&name)).unwrap();
        let old = text.split_once("k1:").unwrap().1.split('"').next().unwrap();
        fs::write(to.join(name), text.replace(old, key)).unwrap();
    }
    bucket
}

#[test]
fn objects_of_the_plugin_read_back_byte_for_byte() {
    let bucket = plugin_bucket();
    let checksums = fs::read_to_string(data("segments.sha256")).unwrap();
    // With custom metadata the objects are found under another prefix too; the chunk size is the manifest's.
    for (prefix, has_custom_metadata) in [("pre/", false), ("changed/", true)] {
        let rig = Rig::new(
            &(aiven_folder(&bucket) + &encrypted() + &format!(".key.prefix={prefix}\n.chunk.size=1000")),
        );
        for ((mut segment, checksum), aborted_count) in
            plugin_segments().into_iter().zip(checksums.lines()).zip([1, 0])
        {
            if !has_custom_metadata {
                segment.custom_metadata = Bytes::new();
            }
            let found = digest(&SHA256, &rig.log_of(&segment));
            assert_eq!(
                found.as_ref().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat(),
                checksum[..64]
            );
            assert_eq!(rig.index(&segment, IndexKind::LeaderEpochs), "0\n1\n0 0\n");
            assert!(storage::snapshot::decode(&rig.index(&segment, IndexKind::ProducerSnapshot)).is_some());
            let Ok(StoreResponse::Aborted(aborted)) = rig.call(StoreRequest::Aborted(segment)) else {
                panic!()
            };
            assert_eq!(aborted.len(), aborted_count);
        }
    }
}

#[test]
fn copy_has_the_manifest_and_custom_metadata_of_the_plugin() {
    let theirs = plugin_bucket();
    let reader = Rig::new(&(aiven_folder(&theirs) + &encrypted()));
    for stored in plugin_segments() {
        let indexes = KINDS.map(|kind| reader.index(&stored, kind));
        let fresh = StoredSegment { custom_metadata: Bytes::new(), ..stored.clone() };
        let segment = Segment::of(fresh, reader.log_of(&stored).into(), indexes);
        let ours = Scratch::new();
        let custom_metadata =
            Rig::new(&(aiven_folder(&ours) + &encrypted() + PLUGIN_SETTINGS)).copy(&segment).custom_metadata;

        let name = format!("{}.rsm-manifest", stored.id);
        let [our_manifest, their_manifest] = [&ours, &theirs].map(|bucket| {
            let mut manifest: Value = serde_json::from_slice(&fs::read(bucket.file(&name)).unwrap()).unwrap();
            manifest.as_object_mut().unwrap().remove("remoteLogSegmentMetadata");
            // These are random, or depend on the version of zstd.
            for pointer in ["/encryption/dataKey", "/encryption/aad", "/chunkIndex/transformedChunks"] {
                manifest.pointer_mut(pointer).map(Value::take);
            }
            manifest
        });
        assert_eq!(our_manifest, their_manifest);
        assert!(ours.files().iter().all(|name| theirs.files().contains(name)));
        let size: u64 = ours.files().iter().map(|name| fs::metadata(ours.0.join(name)).unwrap().len()).sum();
        assert_eq!(protocol::varint::read_varlong(&custom_metadata[3..]), Some((size as i64, 3)));
        assert_eq!(
            (&custom_metadata[..3], &custom_metadata[6..]),
            (&stored.custom_metadata[..3], &stored.custom_metadata[6..])
        );
    }
}

#[test]
fn every_zstd_frame_states_its_content_size() {
    use base64::Engine;
    use zstd::zstd_safe::{find_frame_compressed_size, get_frame_content_size};

    let bucket = Scratch::new();
    let segment = Segment::new(0, 600_000, 5000);
    Rig::new(&(aiven_folder(&bucket) + COMPRESSED)).copy(&segment);
    let object = fs::read(bucket.file(".log")).unwrap();
    let mut rest = &object[..];
    for chunk in segment.log.chunks(262_144) {
        assert_eq!(get_frame_content_size(rest).ok(), Some(Some(chunk.len() as u64)));
        rest = &rest[find_frame_compressed_size(rest).unwrap()..];
    }
    assert!(rest.is_empty());
    let manifest: Value = serde_json::from_slice(&fs::read(bucket.file(".rsm-manifest")).unwrap()).unwrap();
    let sizes = base64::engine::general_purpose::STANDARD
        .decode(manifest["chunkIndex"]["transformedChunks"].as_str().unwrap());
    assert_matches!(get_frame_content_size(&sizes.unwrap()), Ok(Some(14 | 15 | 17)));
}

#[test]
fn local_layout_has_kafkas_file_names() {
    let folder = Scratch::new();
    let mut segment = Segment::new(40, 1000, 100);
    segment.indexes[4] = Bytes::new();
    let rig = Rig::new(&local(&folder));
    let stored = rig.copy(&segment);
    let stem =
        format!("kafka-tiered-storage/orders-2-AQEBAQEBAQEBAQEBAQEBAQ/00000000000000000040-{}", stored.id);
    let suffixes = ["index", "leader_epoch_checkpoint", "log", "snapshot", "timeindex"];
    assert_eq!(folder.files(), suffixes.map(|suffix| format!("{stem}.{suffix}")));
    assert_eq!(fs::read(folder.file(".log")).unwrap(), segment.log);
    assert_eq!(rig.call(StoreRequest::Aborted(stored)), Ok(StoreResponse::Aborted([].into())));
}

#[test]
fn segments_round_trip_on_a_folder() {
    let folder = Scratch::new();
    let small = Segment::new(5, 1, 10);
    let medium = Segment::new(1000, 2 * MIB + 1, 9000);
    Rig::new(&local(&folder)).round_trip(&Segment::new(77, 9 * MIB, 50_000));
    let folder = Scratch::new();
    for transform in [String::new(), COMPRESSED.to_owned(), encrypted(), encrypted() + COMPRESSED] {
        for chunk_size in [10_007, medium.log.len(), 3 * MIB / 2] {
            let rig = Rig::new(&format!("{}{transform}.chunk.size={chunk_size}", aiven_folder(&folder)));
            rig.round_trip(&small);
            rig.round_trip(&medium);
            assert_eq!(fs::read_dir(&folder.0).unwrap().count(), 0, "empty folders are removed");
        }
    }
}

#[test]
fn old_key_pair_reads_after_encryption_is_switched_off() {
    let folder = Scratch::new();
    let segment = Segment::new(0, 1000, 100);
    let stored = Rig::new(&(aiven_folder(&folder) + &encrypted())).copy(&segment);
    let rig = Rig::new(&(aiven_folder(&folder) + &encrypted() + ".encryption.enabled=false"));
    assert_eq!(rig.log_of(&stored), segment.log);
    let rig = Rig::new(&aiven_folder(&folder));
    assert_eq!(rig.consume(&stored, stored.base, 1).1, Some(StoreError::Corrupt));
    assert!(rig.log().contains("the key pair k1 is not in encryption.key.pairs"));
}

#[test]
fn audit_lists_missing_and_orphaned_objects() {
    let folder = Scratch::new();
    let rig = Rig::new(&local(&folder));
    let [damaged, orphan, unfinished] = [0, 100, 200].map(|base| rig.copy(&Segment::new(base, 1000, 100)));
    let file = |segment: &StoredSegment, suffix: &str| folder.file(&format!("{}.{suffix}", segment.id));
    fs::remove_file(file(&damaged, "timeindex")).unwrap();
    fs::write(file(&damaged, "log"), "short").unwrap();
    fs::remove_file(file(&unfinished, "log")).unwrap();
    fs::write(folder.0.join("kafka-tiered-storage/README"), "not of a segment").unwrap();
    let audit =
        rig.store.audit(|| Ok(vec![(damaged.clone(), Expected::All), (unfinished, Expected::Any)])).unwrap();
    assert_matches!(&audit.missing[..], [key] if key.ends_with(&format!("{}.timeindex", damaged.id)));
    assert_matches!(&audit.wrong_size[..], [(_, 5, size)] if *size == u64::from(damaged.size_bytes));
    assert_eq!(audit.orphaned.len(), 6);
    assert!(audit.orphaned.iter().all(|(key, _)| key.contains(&orphan.id.to_string())));
}

/// Compaction before a topic was tiered can leave an empty segment, which still covers a range of offsets.
#[test]
fn empty_segment_round_trips() {
    let whole = Segment::new(100, 1, 1);
    let mock = Mock::start();
    let folders = [(); 4].map(|()| Scratch::new());
    let [_, _, snapshot, epochs, _] = whole.indexes.clone();
    let indexes = [Bytes::new(), Bytes::new(), snapshot, epochs, Bytes::new()];
    let segment = Segment::of(StoredSegment { size_bytes: 0, ..whole.stored.clone() }, Bytes::new(), indexes);
    for settings in [
        local(&folders[0]),
        aiven_folder(&folders[1]),
        aiven_folder(&folders[2]) + COMPRESSED + ".compression.heuristic.enabled=true",
        aiven_folder(&folders[3]) + &encrypted(),
        s3(mock.port) + COMPRESSED + &encrypted(),
    ] {
        let rig = Rig::new(&settings);
        let stored = rig.copy(&segment);
        assert_eq!(
            rig.records(read(&stored, Offset(101), MIB)),
            Ok((Bytes::new(), Offset(102))),
            "{settings}"
        );
        assert_eq!(KINDS.map(|kind| rig.index(&stored, kind)), segment.indexes);
        let search =
            StoreRequest::Search { segment: stored.clone(), timestamp: Timestamp(0), from: stored.base };
        assert_eq!(rig.call(search), Ok(StoreResponse::Found(None)));
        assert_eq!(rig.call(StoreRequest::Aborted(stored.clone())), Ok(StoreResponse::Aborted([].into())));
        let audit = rig.store.audit(|| Ok(vec![(stored.clone(), Expected::All)])).unwrap();
        assert!(
            audit.missing.is_empty() && audit.wrong_size.is_empty() && audit.orphaned.is_empty(),
            "{audit:?}"
        );
        assert_eq!(rig.call(StoreRequest::Delete(stored)), Ok(StoreResponse::Deleted));
        assert_eq!(rig.store.audit(|| Ok(Vec::new())).unwrap().objects_count, 0);
    }
}

#[test]
fn audit_leaves_out_the_files_of_other_clusters_and_programs() {
    let folder = Scratch::new();
    let segment = Segment::new(0, 1000, 100);
    let with_prefix = |prefix| Rig::new(&format!("{}.key.prefix={prefix}", aiven_folder(&folder)));
    let rigs = [with_prefix(""), with_prefix("a/"), with_prefix("a/b/"), Rig::new(&local(&folder))];
    for rig in &rigs {
        rig.copy(&segment);
    }
    for path in ["app/2026", "kafka-tiered-storage/app"] {
        fs::create_dir_all(folder.0.join(path)).unwrap();
        fs::write(folder.0.join(path).join("access.log"), "").unwrap();
    }
    assert_eq!(rigs.map(|rig| rig.store.audit(|| Ok(Vec::new())).unwrap().orphaned.len()), [3, 3, 3, 6]);
}
