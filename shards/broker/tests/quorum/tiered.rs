//! Finding tiered topics in the snapshots and segments of the metadata log.

use std::path::Path;

use broker::quorum::offline::Found;
use broker::quorum::tiered::topics;
use bytes::Bytes;
use metadata::features::MetadataVersion;
use metadata::records::{Record, Resource};
use protocol::records::BatchView;
use protocol::{LeaderEpoch, Mono, Now, Offset, Timestamp, Uuid};
use raft::{SnapshotId, control, snapshot};
use sim::disk::SimDisk;
use storage::{Disk, OpenMode};

fn values(records: &[Record]) -> Vec<Bytes> {
    let encode = |record: &Record| {
        let mut value = Vec::new();
        record.encode(MetadataVersion::LATEST, &mut value).expect("it can be written");
        Bytes::from(value)
    };
    records.iter().map(encode).collect()
}

/// A segment whose first record has the offset `base`.
fn segment(base: i64, records: &[Record]) -> (String, Vec<u8>) {
    let bytes = control::data_batch(Offset(base), LeaderEpoch(1), Timestamp(0), &values(records));
    (format!("{base:020}.log"), bytes)
}

/// A snapshot of everything before `end`.
fn snapshot(end: i64, records: &[Record]) -> (String, Vec<u8>) {
    let id = SnapshotId { end: Offset(end), epoch: LeaderEpoch(1) };
    let now = Now { mono: Mono(0), wall: Timestamp(0) };
    let mut writer = snapshot::Writer::new(id, Timestamp(0), 0, None, 1 << 20, now);
    writer.append(now, values(records));
    (snapshot::file_name(id), writer.finish(now))
}

fn found(files: &[(String, Vec<u8>)]) -> String {
    let disk = SimDisk::new(1);
    let dir = Path::new("/m");
    disk.create_dir(dir).expect("there is room");
    for (name, bytes) in files {
        let file = disk.open(&dir.join(name), OpenMode::Create).expect("there is room");
        file.write_at(bytes, 0).expect("there is room");
    }
    topics(&disk, dir).expect("it can be read").join(" ")
}

#[test]
fn tiered_topics_are_found_from_the_metadata_snapshot_and_later_log_segments() {
    let topic = |id: u8| Record::Topic { name: format!("t{id}").into(), id: Uuid([id; 16]) };
    let set = |id: u8, value: Option<&str>| Record::Config {
        resource: Resource::topic(&format!("t{id}")),
        key: "remote.storage.enable".to_owned(),
        value: value.map(str::to_owned),
    };
    let both = [topic(1), topic(2), set(1, Some("true")), set(2, Some("TRUE"))];
    assert_eq!(found(&[]), "");
    assert_eq!(found(&[segment(0, &both)]), "t1 t2");
    assert_eq!(found(&[snapshot(4, &both)]), "t1 t2");
    assert_eq!(found(&[segment(0, &both), segment(4, &[set(1, Some("false"))])]), "t2");
    // Records that the snapshot covers are not replayed.
    let gone = [set(1, None), Record::RemoveTopic { id: Uuid([2; 16]) }];
    assert_eq!(found(&[segment(0, &both), segment(4, &gone)]), "");
    assert_eq!(found(&[segment(0, &both), snapshot(6, &[topic(1)]), segment(4, &gone)]), "");
    assert_eq!(found(&[snapshot(4, &both), segment(4, &gone)]), "");
    // A snapshot that is truncated after its header is skipped.
    let mut truncated = snapshot(6, &both);
    truncated.1.truncate(BatchView::parse(&truncated.1).expect("it begins with a batch").total_len());
    assert_eq!(found(&[segment(0, &both), segment(4, &[topic(3), topic(4)]), truncated.clone()]), "t1 t2");
    assert_eq!(found(&[snapshot(4, &both), segment(4, &gone), truncated]), "");
    // Records after corruption are ignored. Recovery reports the corruption.
    let mut damaged = segment(4, &gone);
    damaged.1[20] ^= 1;
    assert_eq!(found(&[segment(0, &both), damaged]), "t1 t2");
}

#[test]
fn an_offline_replay_stops_at_a_corrupt_base_offset_unless_a_snapshot_covers_it() {
    let topic = |id: u8| [Record::Topic { name: format!("t{id}").into(), id: Uuid([id; 16]) }];
    let replay = |bases: [i64; 3]| {
        let disk = SimDisk::new(1);
        let dir = Path::new("/m");
        disk.create_dir(dir).expect("the disk has space");
        let log = (1..).zip(bases).flat_map(|(id, base)| segment(base, &topic(id)).1).collect();
        for (name, bytes) in [snapshot(6, &topic(1)), (format!("{:020}.log", 5), log)] {
            let file = disk.open(&dir.join(name), OpenMode::Create).expect("the disk has space");
            file.write_at(&bytes, 0).expect("the disk has space");
        }
        let (image, error) = Found::read(&disk, dir).expect("it can be read").image();
        (image.topics_from("").count(), error.is_some())
    };
    assert_eq!(replay([5, 6, 7]), (3, false));
    assert_eq!(replay([1, 6, 7]), (3, false));
    assert_eq!(replay([5, 2, 7]), (1, true));
    assert_eq!(replay([5, 6, 9]), (2, true));
}

#[test]
fn an_offline_read_keeps_no_batch_that_the_snapshot_covers_and_skips_corruption_among_them() {
    let topic = |id: u8| [Record::Topic { name: format!("t{id}").into(), id: Uuid([id; 16]) }];
    let batches =
        |ids: std::ops::Range<u8>| ids.flat_map(|id| segment(id.into(), &topic(id)).1).collect::<Vec<_>>();
    let (name, covering) = snapshot(20, &topic(1));
    for corrupt_at in [None, Some(batches(10..12).len() + 30), Some(batches(10..20).len() - 1)] {
        let disk = SimDisk::new(1);
        let dir = Path::new("/m");
        disk.create_dir(dir).expect("the disk has space");
        let mut second = batches(10..22);
        corrupt_at.into_iter().for_each(|at| second[at] ^= 1);
        let log = |base: i64| format!("{base:020}.log");
        for (name, bytes) in [(&name, &covering), (&log(0), &batches(0..10)), (&log(10), &second)] {
            let file = disk.open(&dir.join(name), OpenMode::Create).expect("the disk has space");
            file.write_at(bytes, 0).expect("the disk has space");
        }
        let found = Found::read(&disk, dir).expect("it can be read");
        assert!(found.bytes().eq([&covering[..], &batches(20..22)]), "{corrupt_at:?}");
        let (image, error) = found.image();
        assert_eq!((image.topics_from("").count(), error, found.lacks_beginning()), (3, None, false));
    }
}
