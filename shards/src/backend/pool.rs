//! Thread pools that perform file operations for cores without io_uring. With io_uring they open files, and
//! are the fallback when the kernel cannot start a worker.
//!
//! The shards share one pool for each device and the quorum has its own, so a disk that hangs blocks only its
//! own operations. All threads are started with the node: a task limit that is reached later does not affect
//! them. An operation is moved in with everything it owns and moved out again through the core's own list;
//! the pool keeps nothing.
//!
//! Small appends, large appends and all other operations each have threads of their own, so that on a slow
//! disk none queues behind another kind.

use std::io;
use std::num::NonZeroU64;
use std::sync::Arc;

use rustix::fs::{Advice, FallocateFlags};

use super::SMALL_SIZE_MAX;
use super::{FileOp, FileTask, gather};
use crate::files::disk;
use crate::mailbox::Mailbox;
use crate::sys::{self, file::borrow};
use crate::workers::{Tasks, Workers};

/// A core's queue of completed operations.
pub type Finished = Mailbox<(FileTask, Result<usize, i32>)>;

/// An operation, and where its result goes.
type Submission = (FileTask, Arc<Finished>);

/// The pools that a core uses, by device. The first also serves files on other devices. Dropping them waits
/// for their pending operations.
pub struct FilePools(Vec<(u64, Pool)>);

struct Pool {
    all: Workers<Submission>,
    /// For small appends and for large ones; `None` if the pool is too small to be divided.
    appends: Option<[Workers<Submission>; 2]>,
}

/// A pool of at least this many threads has more for appends. An append may wait for its file's lock, so the
/// small ones get at least as many.
const DIVIDED_COUNT_MIN: usize = 4;
/// For the other operations of a divided pool. A cold read holds its thread, and a fetch of a mebibyte has
/// five pieces: one that waits for a thread costs a second trip to the disk. This is two fetches, and two
/// more operations.
const OTHERS_COUNT_MIN: usize = 12;

impl FilePools {
    /// Starts a pool of at least `count` threads for each distinct device, or one if no device is named.
    pub fn new(devices: &[u64], count: usize) -> io::Result<Arc<Self>> {
        let start_appends = || {
            let small = start_threads("append", DIVIDED_COUNT_MIN.max(count / 2))?;
            io::Result::Ok([small, start_threads("large-append", count / 2)?])
        };
        let start = |device| {
            let appends = (count >= DIVIDED_COUNT_MIN).then(start_appends).transpose()?;
            let others_count = if appends.is_some() { count.max(OTHERS_COUNT_MIN) } else { count };
            Ok((device, Pool { all: start_threads("file", others_count)?, appends }))
        };
        Ok(Arc::new(Self(disk::distinct_devices(devices).into_iter().map(start).collect::<io::Result<_>>()?)))
    }

    /// Submits an operation. The queue is bounded because each core limits its operations in flight.
    pub fn start(&self, task: FileTask, finished: Arc<Finished>) {
        let device = match &task.op {
            FileOp::Open(disk) => disk.device_of(task.file.path()),
            _ => disk::device_of(&task.file),
        };
        let (_, pool) = self.0.iter().find(|(other, _)| *other == device).unwrap_or(&self.0[0]);
        let workers = match (&task.op, &pool.appends) {
            (FileOp::Write { buffers, .. }, Some([small, large])) => {
                if buffers.iter().map(bytes::Bytes::len).sum::<usize>() <= SMALL_SIZE_MAX {
                    small
                } else {
                    large
                }
            }
            _ => &pool.all,
        };
        workers.put((task, finished));
    }
}

fn start_threads(name: &str, count: usize) -> io::Result<Workers<Submission>> {
    let mut workers = Workers::new();
    (0..count).try_for_each(|index| workers.spawn(format!("{name}-{index}"), work))?;
    Ok(workers)
}

fn work(submissions: Tasks<Submission>) {
    sys::thread::run_as_soon_as_awake();
    for (mut task, finished) in submissions {
        let result = perform(&mut task).map_err(|error| errno(&error));
        finished.put((task, result));
    }
}

/// The errno of an I/O error. Opening a deleted segment fails with `NotFound` but carries no OS error code.
pub fn errno(error: &io::Error) -> i32 {
    error.raw_os_error().unwrap_or(if error.kind() == io::ErrorKind::NotFound {
        libc::ENOENT
    } else {
        libc::EIO
    })
}

/// Performs an operation on the calling thread.
pub fn perform(task: &mut FileTask) -> io::Result<usize> {
    let fd = task.fd;
    match &mut task.op {
        FileOp::Write { buffers, position, done } => {
            let mut slices = [io::IoSlice::new(&[]); sys::file::SLICES_MAX];
            let count = gather(buffers, *done, usize::MAX, &mut slices);
            sys::file::pwritev(fd, &slices[..count], *position + *done as u64)
        }
        FileOp::Read { buffer, position, len, is_hinted, .. } => {
            for (from, len) in super::hints(*position, *len).filter(|_| *is_hinted) {
                let _ = rustix::fs::fadvise(borrow(&fd), from, NonZeroU64::new(len as u64), Advice::WillNeed);
            }
            let have = buffer.bytes.len();
            sys::file::pread(fd, &mut buffer.bytes, *len - have, *position + have as u64)
        }
        FileOp::Direct(read) => read.perform(),
        FileOp::Open(disk) => task.file.get(&**disk).map(|_| 0),
        FileOp::Sync => {
            rustix::fs::fdatasync(borrow(&fd))?;
            Ok(0)
        }
        FileOp::MarkFailedSync { .. } => {
            task.file.get_if_open().into_iter().for_each(storage::File::sync_failed);
            Ok(0)
        }
        FileOp::Allocate { from, len } => {
            rustix::fs::fallocate(borrow(&fd), FallocateFlags::KEEP_SIZE, *from, *len)?;
            Ok(0)
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::messages::ids::Token;
    use storage::FileHandle;

    use super::*;
    use crate::backend::Bell;
    use crate::buffers::{Budget, Buffers};
    use crate::files::disk::RealDisk;
    use crate::files::volume::Volume;

    fn finished(bell: &Arc<Bell>) -> Arc<Finished> {
        Arc::new(Finished::new(Arc::clone(bell)))
    }

    #[test]
    fn hung_file_threads_of_one_device_do_not_block_other_devices() {
        let top = std::env::temp_dir().join(format!("corelog-pool-{}", std::process::id()));
        let disk = RealDisk::with_volumes([1, 2].map(|device: u64| {
            let dir = top.join(device.to_string());
            std::fs::create_dir_all(&dir).unwrap();
            let volume = Volume::new(&dir, device, 0);
            (dir, volume)
        }));
        let pools = FilePools::new(&[2, 1, 2], 1).unwrap();
        let sync = |name: &str, finished: &Arc<Finished>| {
            let file = FileHandle::new(top.join(name));
            let fd = file.get(&disk).unwrap().raw_fd().unwrap();
            pools.start(FileTask::new(Token::NONE, file, fd, FileOp::Sync), Arc::clone(finished));
        };
        let bell = Arc::new(Bell::new().unwrap());
        let stuck = finished(&Arc::new(Bell::new().unwrap()));
        let free = finished(&bell);
        // The only thread of device 1 blocks when it delivers its result.
        let hang = stuck.queued();
        bell.begin_sleep();
        sync("1/a", &stuck);
        sync("2/a", &free);
        sys::wait::poll_readable(&[bell.event()], &mut Vec::new(), 60_000).unwrap();
        assert!(free.any() && !stuck.any());
        drop(hang);
        std::fs::remove_dir_all(&top).unwrap();
    }

    #[test]
    fn two_default_fetches_have_all_their_pieces_in_flight_beside_a_sync() {
        let pools = FilePools::new(&[], crate::Tuning::default().file_threads).unwrap();
        let start = |op: FileOp, finished: &Arc<Finished>| {
            let file = FileHandle::new("/dev/null".into());
            let fd = file.get(&RealDisk::default()).unwrap().raw_fd().unwrap();
            pools.start(FileTask::new(Token::NONE, file, fd, op), Arc::clone(finished));
        };
        let bell = Arc::new(Bell::new().unwrap());
        let reads = finished(&Arc::new(Bell::new().unwrap()));
        let sync = finished(&bell);
        // A thread that has read blocks when it delivers the result.
        let _hang = reads.queued();
        bell.begin_sleep();
        let mut buffers = Buffers::new(Budget::new(u64::MAX));
        for _ in 0..2 * (1_u32 << 20).div_ceil(broker::api::fetch::cold::PIECE_SIZE) {
            let buffer = buffers.take(1);
            start(
                FileOp::Read { buffer, position: 0, len: 1, is_cached: false, is_hinted: false, conn: None },
                &reads,
            );
        }
        start(FileOp::Sync, &sync);
        sys::wait::poll_readable(&[bell.event()], &mut Vec::new(), 20_000).unwrap();
        assert!(sync.any());
    }

    #[test]
    fn small_write_does_not_queue_behind_large_ones() {
        let pools = FilePools::new(&[], DIVIDED_COUNT_MIN).unwrap();
        let write = |size: usize, finished: &Arc<Finished>| {
            let file = FileHandle::new("/dev/null".into());
            let fd = file.get(&RealDisk::default()).unwrap().raw_fd().unwrap();
            let op = FileOp::Write { buffers: vec![vec![0; size].into()], position: 0, done: 0 };
            pools.start(FileTask::new(Token::NONE, file, fd, op), Arc::clone(finished));
        };
        let bell = Arc::new(Bell::new().unwrap());
        let large = finished(&Arc::new(Bell::new().unwrap()));
        let small = finished(&bell);
        // A thread that has made a large write blocks when it delivers the result.
        let hang = large.queued();
        bell.begin_sleep();
        (0..5).for_each(|_| write(SMALL_SIZE_MAX + 1, &large));
        write(SMALL_SIZE_MAX, &small);
        sys::wait::poll_readable(&[bell.event()], &mut Vec::new(), 60_000).unwrap();
        assert!(small.any() && !large.any());
        drop(hang);
        drop(pools);
        assert_eq!(large.queued().len(), 5);
    }
}
