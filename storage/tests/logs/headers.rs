//! A corrupt offset or length in a header loses only that batch, on every read path.

use std::path::Path;

use crate::support::mem::MemDisk;
use crate::support::{append, batch, log_of, options, read_all, read_range};
use protocol::records::BatchBuilder;
use protocol::{Offset, Timestamp};
use storage::checker::Checker;
use storage::jobs::dir::create_partition;
use storage::jobs::open::open_log;
use storage::jobs::perform::{run_lookup, scan_corruption};
use storage::jobs::read::valid_batches;
use storage::jobs::truncate::truncate_log;
use storage::log::Hole;
use storage::{Located, Log, LogConfig};

const DIR: &str = "/data/t-0";
const FILE: &str = "/data/t-0/00000000000000000000.log";

/// Batches of three records each.
fn batches(bases: impl IntoIterator<Item = i64>) -> Vec<u8> {
    bases.into_iter().flat_map(|base| [&base.to_be_bytes(), &batch(3, 10, 1000)[8..]].concat()).collect()
}

fn recovered(bytes: Vec<u8>) -> (MemDisk, Log) {
    let disk = MemDisk::default();
    let config = LogConfig { recent_batches_max: 1, ..LogConfig::default() };
    create_partition(&disk, Path::new(DIR), None, Offset(0)).unwrap();
    disk.put(Path::new(FILE), bytes);
    let (loaded, _) = open_log(&disk, Path::new(DIR), &options(&config, false, Offset(90))).unwrap();
    (disk, log_of(loaded, &config))
}

fn holes(holes: &[Hole]) -> Vec<(i64, i64)> {
    holes.iter().map(|hole| (hole.from.0, hole.end.0)).collect()
}

fn valid() -> Vec<u8> {
    batches((0..90).step_by(3))
}

/// The valid log with one bit flipped, for each bit in the base offset, length, magic and last offset delta
/// of the batch at offsets 9 to 11.
fn flips() -> impl Iterator<Item = (String, Vec<u8>)> {
    let valid = valid();
    (0..12).chain([16]).chain(23..27).flat_map(|at| (0..8).map(move |bit| (at, bit))).map(move |(at, bit)| {
        let mut bytes = valid.clone();
        bytes[valid.len() / 10 + at] ^= 1 << bit;
        (format!("byte {at} bit {bit}"), bytes)
    })
}

#[test]
fn a_corrupt_batch_header_loses_one_batch_in_recovery_and_does_not_shift_a_truncation_offset() {
    for (what, bytes) in flips() {
        let (disk, log) = recovered(bytes);
        assert_eq!((holes(log.holes()), log.end().0), (vec![(9, 12)], 90), "{what}");
        for (to, end) in [(60, 60), (16, 15), (13, 9)] {
            let rules = options(log.config(), true, Offset(90));
            let (cut, _) = truncate_log(&disk, Path::new(DIR), Offset(to), &rules).unwrap();
            assert_eq!(cut.end.0, end, "{what}");
        }
    }
}

#[test]
fn an_internal_read_stops_before_a_corrupt_header() {
    let valid = valid();
    let size = valid.len() / 30;
    for (what, bytes) in flips() {
        let (disk, mut log) = recovered(valid.clone());
        disk.put(Path::new(FILE), bytes);
        log.close_files(true);
        // The range ends inside the corrupt batch, at its end, inside the next header, and at the log end.
        for len in [4 * size - 1, 4 * size, 4 * size + 20, valid.len()] {
            let Ok(Located::Range(range)) = log.locate(Offset(0), len as u32, Offset(90), false) else {
                panic!("the first batch needs no look-up");
            };
            assert_eq!(
                valid_batches(&disk, &range, Offset(0)).unwrap().bytes,
                valid[..3 * size],
                "{what}, {len} bytes"
            );
        }
    }
}

#[test]
fn an_internal_read_keeps_the_batch_between_a_gap_and_a_lowered_base_offset() {
    let (disk, mut log) = recovered(batches([100, 103, 106]));
    disk.put(Path::new(FILE), batches([100, 39, 106]));
    log.close_files(true);
    let Ok(Located::Range(range)) = log.locate(Offset(0), 1 << 20, Offset(109), false) else {
        panic!("the first batch needs no look-up");
    };
    let valid = valid_batches(&disk, &range, Offset(90)).unwrap();
    assert_eq!((valid.bytes, valid.ends_at_corruption), (batches([100]), true));
}

#[test]
fn a_read_from_the_gap_before_a_segment_rejects_a_batch_that_begins_in_that_gap() {
    let disk = MemDisk::default();
    let config = LogConfig { recent_batches_max: 1, ..LogConfig::default() };
    let file = Path::new("/data/t-0/00000000000000000012.log");
    create_partition(&disk, Path::new(DIR), None, Offset(12)).unwrap();
    disk.put(file, batches([12, 15]));
    let (loaded, _) = open_log(&disk, Path::new(DIR), &options(&config, false, Offset(18))).unwrap();
    let mut log = log_of(loaded, &config);
    for base in [8, 11, 12] {
        disk.put(file, batches([base, 15]));
        log.close_files(true);
        let Ok(Located::Range(range)) = log.locate(Offset(12), 1 << 20, Offset(18), false) else {
            panic!("the first batch needs no look-up");
        };
        let valid = valid_batches(&disk, &range, Offset(9)).unwrap();
        assert_eq!((valid.bytes.is_empty(), valid.ends_at_corruption), (base < 12, base < 12), "{base}");
    }
}

#[test]
fn a_corrupt_header_does_not_affect_reads_of_later_offsets() {
    let valid = valid();
    for (what, bytes) in flips() {
        for from in [12, 26, 80] {
            let (disk, mut log) = recovered(valid.clone());
            disk.put(Path::new(FILE), bytes.clone());
            log.close_files(true);
            let fetch = |log: &mut Log| read_range(log, &disk, Offset(from), 1 << 20, true).expect(&what);
            let (mut got, _, (segment, position)) = fetch(&mut log);
            let mut checker = Checker::new(position.into(), Offset(from), log.end()).in_segment(segment.base);
            if let Err(corrupt) = checker.take(&got) {
                let work = log.scan_corruption(segment, corrupt.position as u32, corrupt.from).unwrap();
                log.mark_hole(scan_corruption(&disk, &work).unwrap().expect(&what));
                got = fetch(&mut log).0;
            }
            assert!(got == valid[from as usize / 3 * valid.len() / 30..], "{what} from {from}");
            assert!(holes(log.holes()).iter().all(|hole| *hole == (9, 12)), "{what}: {:?}", log.holes());
        }
    }
}

#[test]
fn a_last_batch_beyond_the_offsets_of_its_segment_is_truncated_after_any_shutdown() {
    for (bit, is_clean) in (31..63).flat_map(|bit| [(bit, true), (bit, false)]) {
        let (disk, log) = recovered(batches([0, 3]));
        disk.put(Path::new(FILE), batches([0, 3 | 1 << bit]));
        let rules = options(log.config(), is_clean, Offset(6));
        let (loaded, report) = open_log(&disk, Path::new(DIR), &rules).unwrap();
        assert_eq!((loaded.end, report.lost_below_recovery_point), (Offset(3), true), "{bit} {is_clean}");
    }
}

#[test]
fn an_offset_gap_is_not_corruption() {
    let (disk, mut log) = recovered(batches([4, 7, 50, 60]));
    assert_eq!(read_all(&mut log, &disk, Offset(0), 1), [(4, 6), (7, 9), (50, 52), (60, 62)]);
    assert_eq!(log.holes(), []);
}

#[test]
fn batches_in_the_value_of_a_torn_record_are_no_part_of_the_log() {
    let mut outer = BatchBuilder::new(Offset(3));
    outer.append(Timestamp(1000), None, Some(&[batches([5000, 5003]), vec![7; 100]].concat()), []);
    let mut bytes = [batches([0]), outer.finish()].concat();
    bytes.truncate(bytes.len() - 50);
    let (_, log) = recovered(bytes.clone());
    assert_eq!((holes(log.holes()), log.end().0), (vec![], 3));
    let (_, log) = recovered([bytes, vec![0; 50], batches([4])].concat());
    assert_eq!((holes(log.holes()), log.end().0), (vec![(3, 4)], 7));
}

#[test]
fn a_corrupt_length_hides_no_valid_batch_despite_further_corruption() {
    for (other, end) in [(70, 90), (valid().len() - 1, 87)] {
        let mut bytes = valid();
        bytes[9] ^= 1;
        bytes[other] ^= 1;
        let (_, log) = recovered(bytes);
        assert_eq!((holes(log.holes()), log.end().0), (vec![(0, 3)], end));
    }
}

#[test]
fn appends_after_a_trailing_hole_are_readable() {
    let (disk, mut log) = recovered(batches([0, 3]));
    let size = batches([0]).len() as u32;
    log.mark_hole(Hole {
        from: Offset(3),
        end: Offset(6),
        segment: Offset(0),
        position: size,
        position_end: 2 * size,
    });
    // The limit is in the hole, and no batch follows the hole.
    let Ok(Located::Lookup(mut lookup)) = log.locate(Offset(0), 1000, Offset(3), true) else {
        panic!("the limit's position needs a look-up");
    };
    log.learn(&run_lookup(&disk, &mut lookup).unwrap());
    for _ in 0..20 {
        append(&mut log, &disk, 1000, &mut batch(1, 10, 1000)).unwrap();
    }
    assert_eq!(read_all(&mut log, &disk, Offset(6), 1000).len(), 20);
}
