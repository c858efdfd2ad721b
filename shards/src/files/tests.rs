//! Tests file effects on file systems and disks that the host may not have. The test completes each backend
//! operation explicitly.

mod appends;
mod gates;

use std::collections::VecDeque;
use std::io::IoSlice;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Mutex;

use storage::FileHandle;

use super::*;
use crate::backend::{Bell, Calls, Ready, Wait, WatchKey, pool};
use crate::files::disk::RealDisk;
use crate::files::volume::{EXT4, Volume, XFS};
use crate::net::conn::Conn;
use crate::net::output::Flushed;
use crate::sys;

struct ManualBackend {
    calls: Calls,
    bell: Arc<Bell>,
    now: Mono,
    /// How long an inline write takes.
    write_ms: i64,
    /// The bytes that inline writes may still write, and the errno that follows.
    limit: Option<(usize, i32)>,
    /// The descriptor of a file on a frozen file system.
    frozen: Option<i32>,
    is_ring: bool,
    started: VecDeque<FileTask>,
}

impl Backend for ManualBackend {
    const PEEKS: bool = false;

    fn mono(&self) -> Mono {
        self.now
    }

    fn calls(&mut self) -> &mut Calls {
        &mut self.calls
    }

    fn bell(&self) -> &Arc<Bell> {
        &self.bell
    }

    fn wake(&mut self, _: &Bell) {}

    fn watch(&mut self, _: WatchKey, _: BorrowedFd<'_>) -> io::Result<()> {
        Ok(())
    }

    fn unwatch(&mut self, _: WatchKey) {}

    fn start(&mut self, task: FileTask) {
        self.started.push_back(task);
    }

    fn in_flight(&self) -> usize {
        self.started.len()
    }

    fn peek(&mut self) -> bool {
        false
    }

    fn enter(&mut self, _: Wait, _: &mut Vec<Ready>) -> io::Result<()> {
        Ok(())
    }

    fn pwritev(&mut self, file: i32, slices: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        self.calls.pwritev += 1;
        self.now = self.now.after_ms(if self.frozen == Some(file) { 1000 } else { self.write_ms });
        let Some((left, errno)) = &mut self.limit else { return sys::file::pwritev(file, slices, position) };
        if *left == 0 {
            return Err(io::Error::from_raw_os_error(*errno));
        }
        let size = slices[0].len().min(*left);
        *left -= size;
        sys::file::pwritev(file, &[IoSlice::new(&slices[0][..size])], position)
    }

    fn try_pwritev(&mut self, file: i32, slices: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        if self.is_ring && self.frozen == Some(file) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.pwritev(file, slices, position)
    }

    fn refuses_frozen_writes(&self) -> bool {
        self.is_ring
    }
}

/// A core with the log dirs `a` and `b` on two devices.
struct Core {
    dir: PathBuf,
    disk: Arc<RealDisk>,
    files: Files,
    backend: ManualBackend,
    events: Vec<Event>,
    log: Arc<Mutex<Vec<LogLine>>>,
}

impl Core {
    fn new(name: &str, kind: u32) -> Self {
        Self::on_devices(name, kind, |_| {})
    }

    fn on_devices(name: &str, kind: u32, configure: impl Fn(&mut Volume)) -> Self {
        let dir = std::env::temp_dir().join(format!("corelog-files-{name}-{}", std::process::id()));
        let volumes = [("a", 1), ("b", 2)].map(|(name, device)| {
            std::fs::create_dir_all(dir.join(name)).unwrap();
            let mut volume = Volume::new(&dir.join(name), device, kind);
            configure(&mut volume);
            (dir.join(name), volume)
        });
        let disk = Arc::new(RealDisk::with_volumes(volumes));
        let log = Arc::new(Mutex::new(Vec::new()));
        let sink = Arc::clone(&log);
        let files = Files::new(
            disk.clone(),
            StallThresholds::default(),
            Box::new(move |line| sink.lock().unwrap().push(line)),
        );
        let bell = Arc::new(Bell::new().unwrap());
        let backend = ManualBackend {
            calls: Calls::default(),
            bell,
            now: Mono(1),
            write_ms: 0,
            limit: None,
            frozen: None,
            is_ring: true,
            started: VecDeque::new(),
        };
        Self { dir, disk, files, backend, events: Vec::new(), log }
    }

    /// An open file.
    fn file(&self, name: &str) -> FileRef {
        let file = FileHandle::new(self.dir.join(name));
        file.get(&*self.disk).unwrap();
        file
    }

    /// Whether the append was written inline.
    fn append(&mut self, file: &FileRef, position: u64, bytes: &[u8]) -> bool {
        let before = self.backend.calls.pwritev;
        self.files.append(Token::NONE, file.clone(), position, vec![bytes.to_vec().into()], false);
        self.files.write_out(&mut self.backend, &mut self.events);
        self.backend.calls.pwritev > before
    }

    /// Performs and completes the oldest operation in flight.
    fn complete(&mut self) {
        let mut task = self.backend.started.pop_front().expect("an operation in flight");
        let outcome = pool::perform(&mut task).map_err(|error| pool::errno(&error));
        self.files.completed(task, outcome, &mut self.backend, &mut self.events);
    }

    fn advance_clock(&mut self, ms: i64) {
        self.backend.now = self.backend.now.after_ms(ms);
        self.files.expire(self.backend.now);
    }
}

impl Drop for Core {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

/// A connection and its client's end.
fn connection() -> (Conn, UnixStream) {
    let (here, there) = UnixStream::pair().unwrap();
    let transport = std::os::fd::OwnedFd::from(here).into();
    (Conn::new(ConnId(1), transport, None, ([127, 0, 0, 1], 1).into(), 100, Mono(0)), there)
}

fn flush(conn: &mut Conn, core: &mut Core) -> Flushed {
    conn.flush(&mut core.backend, &mut 1000, &mut Vec::new())
}

#[test]
fn a_stalled_append_suspends_inline_appends_for_all_files_of_its_device_only() {
    let mut core = Core::new("stall", EXT4);
    let [stalled, neighbour, third, elsewhere] = ["a/0", "a/1", "a/2", "b/0"].map(|name| core.file(name));
    core.backend.write_ms = 500;
    assert!(core.append(&stalled, 0, b"x"));
    core.backend.write_ms = 0;
    assert!(!core.append(&neighbour, 0, b"x"));
    assert!(core.append(&elsewhere, 0, b"x"));
    core.advance_clock(60_000);
    assert!(!core.append(&third, 0, b"x"), "the device has not finished a write yet");
    core.complete();
    core.complete();
    core.advance_clock(60_000);
    assert!(core.append(&stalled, 1, b"x") && core.append(&neighbour, 1, b"x"));
    assert_eq!(core.files.detour_count(), 0);
}

#[test]
fn a_cold_read_in_flight_prevents_inline_appends_only_on_xfs() {
    for (kind, is_inline) in [(EXT4, true), (XFS, false)] {
        let mut core = Core::new("cold", kind);
        let file = core.file("a/0");
        // The start of the file is a hole, which is not in the page cache.
        const END: u64 = 8 << 20;
        assert!(core.append(&file, END, b"old"));
        // The reader is another core.
        let mut reader = Files::new(core.disk.clone(), StallThresholds::default(), Box::new(drop));
        reader.read(Token::NONE, file.clone(), 0, 3, false);
        reader.start_reads(&mut core.backend, &mut core.events);
        let read = core.backend.started.pop_front().expect("the read is in flight");
        assert_eq!(core.append(&file, END + 3, b"new"), is_inline);
        drop(read);
        if !is_inline {
            core.complete();
        }
        assert!(core.append(&file, END + 6, b"more"));
        assert_eq!(&std::fs::read(file.path()).unwrap()[END as usize..], b"oldnewmore");
    }
}

#[test]
fn sendfile_is_replaced_by_a_read_while_a_write_holds_the_xfs_lock() {
    for (kind, sendfiles) in [(EXT4, 1), (XFS, 0)] {
        let mut core = Core::new("sendfile", kind);
        let file = core.file("a/0");
        assert!(core.append(&file, 0, b"records"));
        core.files.allocate(file.clone(), 7, 4096);
        core.files.write_out(&mut core.backend, &mut core.events);
        let _stuck = core.backend.started.pop_front().expect("the allocation is in flight");
        let (mut conn, there) = connection();
        conn.output.queue_copy(b"<");
        conn.output.queue_file(file.clone(), 2, 4);
        conn.output.queue_copy(b">");
        if kind == XFS {
            assert_eq!(flush(&mut conn, &mut core), Flushed::Locked);
            core.files.load(conn.output.begin_load(conn.id));
            core.files.start_reads(&mut core.backend, &mut core.events);
            assert_eq!(flush(&mut conn, &mut core), Flushed::Loading);
            core.complete();
            let (_, result) = core.files.take_loaded().next().expect("the read has ended");
            assert_eq!(conn.output.end_load(result.ok()), Ok(()));
        }
        assert_eq!(flush(&mut conn, &mut core), Flushed::All);
        let mut received = bytes::BytesMut::with_capacity(100);
        sys::net::recv(there.as_fd(), &mut received, 100).unwrap();
        assert_eq!((&received[..], core.backend.calls.sendfile), (&b"<cord>"[..], sendfiles));
    }
}

#[test]
fn a_range_that_has_left_the_page_cache_is_read_by_a_worker_which_keeps_appends_off_the_xfs_lock() {
    const END: u64 = 8 << 20;
    for was_read_cold in [false, true] {
        let mut core = Core::new("evicted", XFS);
        let file = core.file("a/0");
        // The start of the file is a hole, which is not in the page cache.
        assert!(core.append(&file, END, b"records"));
        if was_read_cold {
            // From now on `mincore` decides, as on a kernel without `cachestat`.
            drop(disk::use_lock(&file, volume::Access::Read));
        }
        let (mut conn, there) = connection();
        conn.output.queue_file(file.clone(), END + 2, 4);
        conn.output.queue_file(file.clone(), 0, 2);
        assert_eq!((flush(&mut conn, &mut core), core.backend.calls.sendfile), (Flushed::Locked, 1));
        core.files.load(conn.output.begin_load(conn.id));
        core.files.start_reads(&mut core.backend, &mut core.events);
        assert!(matches!(core.backend.started[0].op, FileOp::Read { is_cached: false, .. }));
        assert!(!core.append(&file, END + 7, b"more"));
        core.complete();
        let (_, result) = core.files.take_loaded().next().expect("the read has ended");
        assert_eq!(conn.output.end_load(result.ok()), Ok(()));
        assert_eq!((flush(&mut conn, &mut core), core.backend.calls.sendfile), (Flushed::All, 1));
        let mut received = bytes::BytesMut::with_capacity(100);
        sys::net::recv(there.as_fd(), &mut received, 100).unwrap();
        assert_eq!(&received[..], b"cord\0\0");
    }
}

#[test]
fn a_closed_segment_is_opened_for_sendfile_off_the_core() {
    for exists in [true, false] {
        let mut core = Core::new("reopen", EXT4);
        let file = FileHandle::existing(core.dir.join("a/0"));
        if exists {
            std::fs::write(file.path(), b"records").unwrap();
        }
        let (mut conn, there) = connection();
        conn.output.queue_file(file.clone(), 2, 4);
        assert_eq!(flush(&mut conn, &mut core), Flushed::Locked);
        core.files.load(conn.output.begin_load(conn.id));
        core.files.start_reads(&mut core.backend, &mut core.events);
        assert!(file.get_if_open().is_none());
        while !core.backend.started.is_empty() {
            core.complete();
            core.files.start_reads(&mut core.backend, &mut core.events);
        }
        let (_, result) = core.files.take_loaded().next().expect("the read has ended");
        assert_eq!((conn.output.end_load(result.ok()).is_ok(), core.events.len()), (exists, 0));
        if exists {
            assert_eq!(flush(&mut conn, &mut core), Flushed::All);
            let mut received = bytes::BytesMut::with_capacity(100);
            sys::net::recv(there.as_fd(), &mut received, 100).unwrap();
            assert_eq!(&received[..], b"cord");
        }
    }
}

#[test]
fn unsupported_fallocate_is_logged_once_and_not_retried() {
    let mut core = Core::new("nfs", EXT4);
    let allocate = |core: &mut Core, name: &str| {
        core.files.allocate(core.file(name), 0, 4096);
        core.files.write_out(&mut core.backend, &mut core.events);
        core.backend.started.pop_front()
    };
    for task in [allocate(&mut core, "a/0"), allocate(&mut core, "a/1")] {
        core.files.completed(task.unwrap(), Err(libc::EOPNOTSUPP), &mut core.backend, &mut core.events);
    }
    assert_eq!(core.log.lock().unwrap().len(), 1);
    assert!(allocate(&mut core, "a/2").is_none());
    assert!(allocate(&mut core, "b/0").is_some());
}

#[test]
fn reading_a_segment_does_not_update_its_access_time() {
    let core = Core::new("atime", EXT4);
    let file = core.file("a/0");
    let fd = core.files.descriptor(&file).unwrap();
    assert!(rustix::fs::fcntl_getfl(sys::file::borrow(&fd)).unwrap().contains(rustix::fs::OFlags::NOATIME));
}

#[test]
fn appends_and_syncs_keep_their_order_while_a_new_segment_is_created_in_the_background() {
    let mut core = Core::new("open", EXT4);
    let new = FileHandle::new(core.dir.join("a/new"));
    let neighbour = core.file("a/0");
    assert!(!core.append(&new, 0, b"one") && !new.path().exists());
    assert!(core.append(&neighbour, 0, b"x"));
    let mut open = core.backend.started.pop_front().expect("the open is in flight");
    assert!(pool::perform(&mut open).is_ok());
    assert!(!core.append(&new, 0, b"two"), "the file is open, but the first append has not been written");
    core.files.sync(Token::NONE, new.clone(), &mut core.backend, &mut core.events);
    assert!(core.backend.started.is_empty());
    core.files.completed(open, Ok(0), &mut core.backend, &mut core.events);
    assert_eq!(std::fs::read(new.path()).unwrap(), b"two");
    core.complete();
    assert!(matches!(
        core.events[..],
        [_, _, Event::Appended { result: Ok(()), .. }, Event::Synced { result: Ok(()), .. }]
    ));
    assert!(core.append(&new, 3, b"inline"));
}

#[test]
fn failed_sync_is_recorded_off_the_core_before_it_is_reported() {
    let mut core = Core::new("failed-sync", EXT4);
    core.files.sync(Token::NONE, core.file("a/0"), &mut core.backend, &mut core.events);
    let sync = core.backend.started.pop_front().expect("the sync is in flight");
    core.files.completed(sync, Err(libc::EIO), &mut core.backend, &mut core.events);
    assert!(core.events.is_empty() && matches!(core.backend.started[0].op, FileOp::MarkFailedSync { .. }));
    core.complete();
    assert!(matches!(core.events[..], [Event::Synced { result: Err(IoFailure::Broken(libc::EIO)), .. }]));
}

#[test]
fn a_failed_open_fails_every_effect_that_has_waited_for_it() {
    let mut core = Core::new("gone", EXT4);
    let file = FileHandle::new(core.dir.join("a/gone"));
    file.set_gone();
    core.files.read(Token::NONE, file.clone(), 0, 1, false);
    core.files.allocate(file.clone(), 0, 4096);
    core.files.sync(Token::NONE, file.clone(), &mut core.backend, &mut core.events);
    assert!(!core.append(&file, 0, b"x"));
    core.complete();
    assert!(matches!(
        core.events[..],
        [
            Event::Read { result: Err(IoFailure::NotFound), .. },
            Event::Synced { result: Err(IoFailure::NotFound), .. },
            Event::Appended { result: Err(IoFailure::NotFound), .. },
        ]
    ));
    assert!(core.backend.started.is_empty() && !file.path().exists());
}

#[test]
fn only_an_older_range_needs_cachestat_and_the_next_two_mib_to_count_as_cached() {
    let mut core = Core::new("cached", EXT4);
    let file = core.file("a/0");
    assert!(core.append(&file, 0, &[1; 8192]));
    let has_cachestat = sys::file::cached(core.files.descriptor(&file).unwrap(), 0, 1).is_ok();
    assert_eq!(core.files.is_cached(&file, 100, 4096, false), has_cachestat);
    assert!(core.append(&file, 64 << 20, b"behind a hole"));
    assert!(!core.files.is_cached(&file, 100, 4096, false));
    assert!(core.files.is_cached(&file, 100, 4096, true));
    assert!(!core.files.is_cached(&file, 32 << 20, 4096, true));
    assert!(
        !core.files.is_cached(&FileHandle::existing(file.path().to_owned()), 64 << 20, 1, true),
        "the file is not open"
    );
}

#[test]
fn bulk_append_leaves_the_core_while_other_and_later_appends_stay_inline() {
    let mut core = Core::new("bulk", EXT4);
    let bulk = core.file("a/bulk");
    let other = core.file("a/other");
    core.files.append(Token::NONE, bulk.clone(), 0, vec![b"old"[..].into()], true);
    core.files.write_out(&mut core.backend, &mut core.events);
    assert_eq!(core.backend.calls.pwritev, 0);
    core.advance_clock(500);
    assert!(core.append(&other, 0, b"x"));
    core.complete();
    assert!(core.append(&bulk, 3, b"new"));
    assert_eq!(std::fs::read(bulk.path()).unwrap(), b"oldnew");
}

#[test]
fn opening_an_existing_file_is_no_progress_of_its_log_dir() {
    use broker::node::activity::{DirActivity, Operation};

    let dir = std::env::temp_dir().join(format!("corelog-progress-{}", std::process::id()));
    std::fs::create_dir_all(&dir).unwrap();
    let disk = RealDisk::with_volumes([(dir.clone(), Volume::new(&dir, 1, 0))]);
    let activity = Arc::<DirActivity>::default();
    disk.watch(&dir, &activity, None);
    let _hung = activity.begin(Operation::Write);
    let progress = [storage::OpenMode::Create, storage::OpenMode::Write].map(|mode| {
        disk.open(&dir.join("a"), mode).unwrap();
        activity.progress(Operation::Write)
    });
    std::fs::remove_dir_all(&dir).unwrap();
    assert_eq!(progress, [Some(1); 2]);
    assert_eq!(activity.in_flight_count(Operation::Write), 1);
}

#[test]
fn reads_of_a_hung_disk_leave_other_devices_their_slots() {
    for len in [100, 100_000] {
        let mut core = Core::new("hung-reads", EXT4);
        let [hung, healthy] = ["a/0", "b/0"].map(|name| core.file(name));
        let start_all = |core: &mut Core| {
            while core.files.has_work() {
                core.files.start_reads(&mut core.backend, &mut core.events);
            }
        };
        (0..200).for_each(|_| core.files.read(Token::NONE, hung.clone(), 0, len, true));
        start_all(&mut core);
        let in_flight = std::mem::take(&mut core.backend.started);
        assert_eq!(in_flight.len(), 64);
        let complete_all = |core: &mut Core| {
            start_all(core);
            while !core.backend.started.is_empty() {
                core.complete();
                start_all(core);
            }
            core.events.len()
        };
        (0..100).for_each(|_| core.files.read(Token::NONE, healthy.clone(), 0, len, true));
        assert_eq!(complete_all(&mut core), 100);
        core.backend.started = in_flight;
        assert_eq!(complete_all(&mut core), 300);
        assert!(core.files.is_idle());
    }
}
