//! What reaches the gate of a device, and what goes straight to the disk.

use broker::node::disk_budget::DiskBudget;

use super::*;
use crate::clock;

const MIB: u64 = 1 << 20;
const PIECE: u32 = 256 << 10;

/// The budgets of the log dirs `a` and `b`, to which producers append.
fn watch(core: &Core) -> [Arc<DiskBudget>; 2] {
    ["a", "b"].map(|name| {
        let budget = Arc::<DiskBudget>::default();
        budget.on_appended(clock::mono().after_ms(3_600_000));
        core.disk.watch(&core.dir.join(name), &Arc::default(), Some(&budget));
        budget
    })
}

/// A file of which no page is cached.
fn sparse(core: &Core, name: &str) -> FileRef {
    let file = core.file(name);
    file.get_if_open().unwrap().set_len(64 * MIB).unwrap();
    file
}

/// Starts what may start, and returns the count of operations in flight.
fn start_all(core: &mut Core) -> usize {
    while core.files.has_work() {
        core.files.start_reads(&mut core.backend, &mut core.events);
    }
    core.backend.started.len()
}

#[test]
fn inline_and_offloaded_appends_and_the_writes_of_jobs_reach_the_gate_of_their_device() {
    let mut core = Core::new("gate-writes", EXT4);
    let budgets = watch(&core);
    let backlogs = || budgets.each_ref().map(|budget| budget.load().write_bytes / MIB);
    let file = core.file("a/0");
    assert!(core.append(&file, 0, &vec![1; MIB as usize - 1]));
    assert_eq!(backlogs(), [0, 0]);
    assert!(core.append(&file, MIB - 1, b"xx"));
    assert_eq!(backlogs(), [1, 0]);
    core.files.append(Token::NONE, file, 2 * MIB - 1, vec![b"x".to_vec().into()], true);
    core.files.write_out(&mut core.backend, &mut core.events);
    core.complete();
    // A move opens its copy again for each step.
    for step in 0..3 {
        core.file("b/0").get_if_open().unwrap().write_at(&vec![1; MIB as usize], step * MIB).unwrap();
    }
    std::fs::create_dir(core.dir.join("b").join(disk::METADATA_DIR)).unwrap();
    assert!(core.append(&core.file("b/__cluster_metadata-0/0"), MIB - 1, b"xx"));
    assert_eq!(backlogs(), [2, 3]);
}

#[test]
fn only_large_cold_bulk_reads_wait_and_only_for_their_own_device() {
    let mut core = Core::new("gate-reads", EXT4);
    let budgets = watch(&core);
    let [file, other] = ["a/0", "b/0"].map(|name| sparse(&core, name));
    let cached = core.file("a/1");
    // An append would take turns with the reads, and no thread writes back here.
    std::fs::write(core.dir.join("a/1"), vec![1; PIECE as usize]).unwrap();
    (1..=100).for_each(|index| core.files.read(Token::NONE, file.clone(), index * MIB / 2, PIECE, true));
    let admitted_count = start_all(&mut core);
    assert!(admitted_count < 50 && budgets[0].load().read_bytes > 0, "{admitted_count}");
    let held = std::mem::take(&mut core.backend.started);
    for (file, len, is_bulk) in
        [(&file, 4096, true), (&file, PIECE, false), (&cached, PIECE, true), (&other, PIECE, true)]
    {
        core.files.read(Token::NONE, file.clone(), 0, len, is_bulk);
    }
    start_all(&mut core);
    assert_eq!(core.backend.started.iter().filter(|task| task.permit.is_none()).count(), 3);
    assert!(core.backend.started.iter().any(|task| Arc::ptr_eq(&task.file, &other)));
    assert!(core.files.deadline() < Mono::NEVER && !core.files.is_idle());
    core.backend.started.extend(held);
    while start_all(&mut core) > 0 {
        core.complete();
    }
    assert!(
        core.events.iter().filter(|event| matches!(event, Event::Read { result: Ok(_), .. })).count() == 104
    );
    assert!(core.files.is_idle() && budgets[0].load().read_bytes == 0);
}

#[test]
fn no_read_waits_on_a_device_without_producers() {
    let mut core = Core::new("gate-idle", EXT4);
    core.disk.watch(&core.dir.join("a"), &Arc::default(), Some(&Arc::default()));
    let file = sparse(&core, "a/0");
    (0..20).for_each(|index| core.files.read(Token::NONE, file.clone(), index * MIB, PIECE, true));
    assert_eq!(start_all(&mut core), 20);
}

/// A cold file, and the count of its cached bytes. `None` where the kernel shows no read-ahead in it.
fn counted(core: &Core) -> Option<(FileRef, impl Fn() -> u64 + use<>)> {
    let cached =
        |file: &FileRef| sys::file::cached(file.get_if_open().unwrap().raw_fd().unwrap(), 0, 64 * MIB);
    let [file, probe] = ["a/0", "a/1"].map(|name| sparse(core, name));
    probe.get_if_open().unwrap().read_at(&mut [0], 0).unwrap();
    if !cached(&probe).is_ok_and(|cached| cached.all > sys::file::page_size()) {
        skips::not_applicable("needs Linux 6.5, and a file system that reads ahead");
        return None;
    }
    Some((file.clone(), move || cached(&file).unwrap().all))
}

#[test]
fn the_kernel_reads_ahead_beside_a_gate_only_for_a_series_of_small_reads() {
    let mut core = Core::new("gate-ahead", EXT4);
    watch(&core);
    let Some((file, cached_size)) = counted(&core) else { return };
    let page_size = sys::file::page_size();
    for index in 0..40 {
        core.files.read(Token::NONE, file.clone(), index * page_size, 4096, true);
        start_all(&mut core);
        // The check of a log's end is such a job.
        file.get_if_open().unwrap().read_at(&mut [0; 4], 0).unwrap();
        core.complete();
        assert!(index >= 10 || cached_size() == (index + 1) * page_size, "{} at {index}", cached_size());
    }
    assert!(cached_size() > 40 * page_size);
}

#[test]
fn reads_that_skip_the_gate_keep_the_read_ahead_beside_a_producer() {
    const LEN: u32 = 64 << 10;
    for (kind, is_bulk, reads_ahead) in [(EXT4, true, false), (EXT4, false, true), (XFS, true, true)] {
        let mut core = Core::new("gate-skipped", kind);
        watch(&core);
        let Some((file, cached_size)) = counted(&core) else { return };
        for index in 0..20 {
            core.files.read(Token::NONE, file.clone(), u64::from(index * LEN), LEN, is_bulk);
            assert_eq!(start_all(&mut core), 1);
            assert_eq!(core.backend.started[0].permit.is_none(), reads_ahead);
            core.complete();
        }
        // The reads above may have been direct ones.
        let before = cached_size();
        let open = file.get_if_open().unwrap();
        let fd = open.raw_fd().unwrap();
        let _ = sys::file::try_pread(fd, &mut [0; 1], 32 * MIB);
        let _ = sys::file::try_pread(fd, &mut [0; 1], 32 * MIB + sys::file::page_size());
        assert_eq!(cached_size() > before + 2 * sys::file::page_size(), reads_ahead, "{kind:x}, {is_bulk}");
    }
}

#[test]
fn a_large_bulk_read_through_the_page_cache_is_hinted_unless_the_kernel_reads_far_ahead() {
    for (is_small, is_bulk, len, expected) in [
        (true, true, MIB, true),
        (false, true, MIB, false),
        (true, false, MIB, false),
        (true, true, 4096, false),
    ] {
        let mut core = Core::on_devices("hints", XFS, |volume| volume.has_small_read_ahead = is_small);
        // Direct I/O has no buffer for a mebibyte.
        core.files.read(Token::NONE, sparse(&core, "a/0"), 100, len as u32, is_bulk);
        assert_eq!(start_all(&mut core), 1);
        assert!(
            matches!(core.backend.started[0].op, FileOp::Read { is_hinted, .. } if is_hinted == expected)
        );
    }
}

#[test]
fn background_work_reads_ahead_only_what_has_passed_the_gate() {
    let core = Core::new("gate-jobs", EXT4);
    watch(&core);
    let Some((file, cached_size)) = counted(&core) else { return };
    let job = std::thread::spawn(move || {
        disk::gate_this_thread();
        let mut block = vec![0; 128 << 10];
        for position in (0..=MIB).step_by(block.len()) {
            assert_eq!(file.get_if_open().unwrap().read_at(&mut block, position).unwrap(), block.len());
        }
    });
    job.join().unwrap();
    assert_eq!(cached_size(), MIB + disk::LOAD_SIZE as u64);
}

#[test]
fn a_sync_waits_for_the_write_back_of_its_file_unless_the_gate_is_stuck() {
    let core = Core::new("gate-sync", EXT4);
    let budgets = watch(&core);
    let file = core.file("a/0");
    let bytes = vec![1; 3 * MIB as usize + 100_000];
    let file = file.get_if_open().unwrap();
    file.write_at(&bytes, 0).unwrap();
    let began = clock::mono();
    file.wait_for_write_back();
    assert!(began.after_ms(1_000) <= clock::mono());
    assert_eq!(budgets[0].load().write_bytes, 3 * MIB + gate::GRAIN_BYTES, "the gate has no thread yet");
    let closer = closer::Closer::start(&[]).unwrap();
    core.disk.gates().iter().for_each(|gate| gate.spawn(&closer, drop).unwrap());
    // On a busy disk the sync may leave early.
    assert!((0..1000).any(|_| {
        file.wait_for_write_back();
        std::thread::sleep(std::time::Duration::from_millis(10));
        budgets[0].load().write_bytes == 0
    }));
}

#[test]
fn the_first_append_to_a_reopened_log_leaves_the_core() {
    let mut core = Core::new("reopened", EXT4);
    assert!(core.append(&core.file("a/0"), 0, b"old"));
    let file = FileHandle::existing(core.dir.join("a/0"));
    core.append(&file, 3, b"new");
    let inline_count = core.backend.calls.pwritev;
    core.complete();
    assert!(matches!(core.backend.started[0].op, FileOp::Write { .. }));
    assert_eq!(core.backend.calls.pwritev, inline_count);
    core.complete();
    assert!(core.append(&file, 6, b"!"));
    assert_eq!(std::fs::read(file.path()).unwrap(), b"oldnew!");
}
