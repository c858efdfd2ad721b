//! Tests where and in which slices appends are written. Only a write that sleeps advances the clock.

use std::sync::atomic::Ordering;

use super::*;
use crate::setup::{LogDirSetup, Setup};

const KIB: usize = 1 << 10;

impl Core {
    fn refusing(name: &str) -> Self {
        let core = Self::new(name, XFS);
        core.disk.volumes().for_each(|volume| volume.can_refuse.store(true, Ordering::Relaxed));
        core
    }

    /// Returns whether an append was waiting.
    fn end_turn(&mut self, is_contended: bool) -> bool {
        self.files.write_slices(is_contended, &mut self.backend, &mut self.events)
    }

    /// Appends `bytes` in buffers that no slice ends with.
    fn append_parts(&mut self, file: &FileRef, position: usize, bytes: &[u8]) {
        let buffers = bytes.chunks(50_001).map(Bytes::copy_from_slice).collect();
        self.files.append(Token::NONE, file.clone(), position as u64, buffers, false);
        self.files.write_out(&mut self.backend, &mut self.events);
    }

    fn take_results(&mut self) -> Vec<IoResult<()>> {
        let results = self.events.drain(..).map(|event| match event {
            Event::Appended { result, .. } => result,
            _ => panic!("only appends complete"),
        });
        results.collect()
    }

    fn drain(&mut self) {
        while self.end_turn(true) || !self.backend.started.is_empty() {
            if !self.backend.started.is_empty() {
                self.complete();
            }
        }
    }
}

fn pattern(size: usize) -> Vec<u8> {
    let mut bytes = Vec::from_iter(0..251).repeat(size / 251 + 1);
    bytes.truncate(size);
    bytes
}

fn size_of(file: &FileRef) -> usize {
    std::fs::metadata(file.path()).unwrap().len() as usize
}

#[test]
fn frozen_log_dir_delays_no_append_to_another_unless_the_setting_allows_it() {
    // The setting; whether the file system can refuse; the runtime; the shard's sleep; whether `b` is inline.
    for (setting, can_refuse, is_ring, slept_ms, is_inline) in [
        (None, true, true, 0, true),
        (None, true, false, 0, false),
        (None, false, true, 0, false),
        (Some(true), true, true, 0, false),
        (Some(true), false, true, 0, false),
        (Some(false), true, true, 0, true),
        (Some(false), false, true, 1000, true),
    ] {
        let case = format!("{setting:?} {can_refuse} {is_ring}");
        let mut core = if can_refuse { Core::refusing("frozen") } else { Core::new("frozen", EXT4) };
        let mut setup = Setup::new(core.disk.clone(), Arc::new(|_, _| ()));
        setup.log_dirs = [1, 2].map(|it| LogDirSetup { device: Some(it), activity: Arc::default() }).into();
        setup.offloads_appends = setting;
        core.files.set_offload(setup.offload());
        let frozen = core.file("a/0");
        let other = core.file("b/0");
        core.backend.frozen = core.files.descriptor(&frozen).ok();
        core.backend.is_ring = is_ring;
        core.append(&frozen, 0, b"one");
        core.append(&frozen, 3, b"two");
        let stuck = core.backend.started.pop_front();
        assert_eq!(core.append(&other, 0, b"other"), is_inline, "{case}");
        core.drain();
        assert_eq!((size_of(&other), core.backend.now), (5, Mono(1).after_ms(slept_ms)), "{case}");
        core.backend.started.extend(stuck);
        core.drain();
        assert_eq!(core.take_results(), [Ok(()); 3], "{case}");
        assert_eq!(std::fs::read(frozen.path()).unwrap(), b"onetwo", "{case}");
    }
}

#[test]
fn append_to_a_device_with_stable_writes_leaves_the_core_beside_another_device() {
    for (offload, is_inline) in [(Offload::Unrefusable, false), (Offload::None, true)] {
        let mut core = Core::on_devices("stable", XFS, |volume| volume.has_stable_writes = true);
        core.disk.volumes().for_each(|volume| volume.can_refuse.store(true, Ordering::Relaxed));
        core.files.set_offload(offload);
        assert_eq!(core.append(&core.file("a/0"), 0, b"one"), is_inline);
    }
}

#[test]
fn only_the_refused_rest_of_an_append_leaves_the_core() {
    for (size, accepted) in
        [(100, 0), (100, 40), (600 * KIB, 0), (600 * KIB, 128 * KIB), (600 * KIB, 300_000)]
    {
        let mut core = Core::refusing("refused");
        let bytes = pattern(size + 2);
        let file = core.file("a/0");
        let neighbour = core.file("a/1");
        core.end_turn(true);
        core.backend.limit = Some((accepted, libc::EAGAIN));
        core.append_parts(&file, 0, &bytes[..size]);
        while core.end_turn(true) {}
        assert!(matches!(core.backend.started[0].op, FileOp::Write { done, .. } if done == accepted));
        core.backend.limit = None;
        assert!(!core.append(&file, size as u64, &bytes[size..=size]), "it would overtake the refused one");
        assert!(core.events.is_empty() && core.append(&neighbour, 0, b"x"));
        core.drain();
        assert!(core.append(&file, size as u64 + 1, &bytes[size + 1..]));
        assert_eq!(core.take_results(), [Ok(()); 4]);
        assert!(std::fs::read(file.path()).unwrap() == bytes);
    }
}

#[test]
fn append_to_a_file_system_that_rejects_the_attempt_is_written_by_a_worker() {
    for errno in [libc::EOPNOTSUPP, libc::EINVAL] {
        let mut core = Core::refusing("linked");
        let file = core.file("a/0");
        core.backend.limit = Some((0, errno));
        core.append_parts(&file, 0, b"batch");
        core.backend.limit = None;
        core.drain();
        assert_eq!((core.take_results(), size_of(&file)), (vec![Ok(())], 5));
    }
}

#[test]
fn large_append_is_sliced_only_under_contention_and_small_ones_pass_it() {
    for (is_contended, sizes_kib) in
        [(true, &[128, 256, 384, 512, 640, 768, 896, 1000][..]), (false, &[1000])]
    {
        let mut core = Core::new("sliced", EXT4);
        let bytes = pattern(1000 * KIB);
        let large = core.file("a/0");
        let small = core.file("a/1");
        core.end_turn(is_contended);
        core.append_parts(&large, 0, &bytes);
        for (turn, size_kib) in sizes_kib.iter().enumerate() {
            assert_eq!(core.files.has_work() && !core.files.is_idle(), is_contended);
            assert!(core.append(&small, (turn * 16 * KIB) as u64, &bytes[..16 * KIB]));
            core.end_turn(is_contended);
            assert_eq!(size_of(&large), size_kib * KIB);
            assert_eq!(core.take_results().len(), if *size_kib == 1000 { 2 } else { 1 });
        }
        assert!(!core.files.has_work() && core.backend.started.is_empty() && core.files.detour_count() == 0);
        assert!(std::fs::read(large.path()).unwrap() == bytes);
    }
}

#[test]
fn request_for_many_partitions_is_written_over_several_turns_and_a_tiny_append_at_once() {
    let mut core = Core::new("many", EXT4);
    let files = Vec::from_iter((0..24).map(|number| core.file(&format!("a/{number}"))));
    core.end_turn(true);
    files.iter().for_each(|file| core.append_parts(file, 0, &[7; 16 * KIB]));
    for turn in 0..3 {
        assert!(core.append(&core.file("a/tiny"), turn, b"x"));
        core.end_turn(true);
        assert_eq!(core.take_results(), [Ok(()); 9]);
    }
    assert!(files.iter().all(|file| size_of(file) == 16 * KIB) && !core.files.has_work());
}

#[test]
fn append_that_a_full_disk_cuts_at_any_slice_fails_once_and_leaves_a_prefix() {
    let bytes = pattern(512 * KIB);
    for space in (0..bytes.len()).step_by(64 * KIB).chain([1, bytes.len() - 1]) {
        let mut core = Core::new("full", EXT4);
        let file = core.file("a/0");
        core.end_turn(true);
        core.backend.limit = Some((space, libc::ENOSPC));
        core.append_parts(&file, 0, &bytes);
        core.drain();
        assert!(matches!(core.take_results()[..], [Err(IoFailure::Full(_))]), "{space}");
        assert!(std::fs::read(file.path()).unwrap() == bytes[..space] && core.files.is_idle());
    }
}

#[test]
fn rest_of_a_sliced_append_leaves_the_core_once_a_slice_has_stalled() {
    let mut core = Core::new("slice-stall", EXT4);
    let bytes = pattern(512 * KIB);
    let file = core.file("a/0");
    core.end_turn(true);
    core.backend.write_ms = 500;
    core.append_parts(&file, 0, &bytes);
    core.drain();
    assert_eq!((core.backend.calls.pwritev, core.files.slow.0.len()), (1, 1));
    assert_eq!(core.take_results(), [Ok(())]);
    assert!(std::fs::read(file.path()).unwrap() == bytes);
}

#[test]
fn during_a_hold_a_small_append_waits_only_for_its_own_file() {
    let mut core = Core::new("hold", EXT4);
    let bytes = pattern(100 * KIB);
    let files = Vec::from_iter((0..8).map(|number| core.file(&format!("a/{number}"))));
    core.backend.write_ms = 500;
    assert!(core.append(&core.file("a/stalled"), 0, b"x"));
    files[..7].iter().for_each(|file| core.append_parts(file, 0, &bytes));
    core.append(&files[6], bytes.len() as u64, b"behind");
    core.append(&files[7], 0, b"small");
    let started = Vec::from_iter(core.backend.started.iter().map(|task| task.file.path()));
    assert_eq!(started, [0, 1, 2, 7].map(|number| files[number].path()));
    core.drain();
    assert_eq!(core.take_results(), [Ok(()); 10]);
    assert!(std::fs::read(files[6].path()).unwrap() == [&bytes[..], b"behind"].concat());
}

#[test]
fn append_leaves_the_core_only_while_its_own_file_is_being_written_back() {
    let mut core = Core::new("write-back", EXT4);
    let bytes = pattern(600 * KIB);
    let file = core.file("a/0");
    let neighbour = core.file("a/1");
    core.end_turn(true);
    core.append_parts(&file, 0, &bytes[..400 * KIB]);
    core.append_parts(&file, 400 * KIB, &bytes[400 * KIB..]);
    core.end_turn(true);
    let write_back = disk::try_lock_extents(&file);
    core.end_turn(true);
    assert!(matches!(core.backend.started[0].op, FileOp::Write { done, .. } if done == 128 * KIB));
    assert!(core.append(&neighbour, 0, b"x"));
    assert_eq!((size_of(&file), core.files.detour_count()), (128 * KIB, 1));
    drop(write_back);
    core.complete();
    while core.end_turn(true) {}
    assert!(core.backend.started.is_empty(), "the append behind the refused one is inline again");
    assert_eq!((core.take_results(), core.files.detour_count()), (vec![Ok(()); 3], 0));
    assert!(std::fs::read(file.path()).unwrap() == bytes);
}
