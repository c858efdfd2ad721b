//! File work without a completion, on one thread per device: starting write-back, and closing files.
//!
//! The last close of a deleted segment frees its pages and blocks, which takes up to 200 ms a GiB, and on NFS
//! every close flushes. A slow reader can leave that close to any core, so a core passes all its closes here.
//!
//! Invariant: no caller waits for a queue. If one is full, a write-back is left to the file's next one or to
//! the kernel, and the caller closes a file itself.

use std::cell::OnceCell;
use std::ops::Range;
use std::sync::Arc;
use std::{fs, io};

use storage::FileRef;

use crate::files::disk;
use crate::sys;
use crate::workers::{Tasks, Workers};

const QUEUE_COUNT_MAX: usize = 256;
/// A slow disk fills the queue with write-backs, which must not leave a core to close files on that disk.
const QUEUE_COUNT_MAX_FOR_CLOSE: usize = 2 * QUEUE_COUNT_MAX;

pub(super) enum Task {
    WriteBack(FileRef, Range<u64>),
    Close(fs::File),
}

/// The queues by device. The first also serves files on other devices. After a drop the threads exit without
/// being joined.
pub struct Background(Vec<(u64, Workers<Task>)>);

thread_local! {
    /// Set on the threads of cores.
    static CLOSER: OnceCell<Arc<Background>> = const { OnceCell::new() };
}

impl Background {
    pub fn start(devices: &[u64]) -> io::Result<Arc<Self>> {
        let start = |device| {
            let mut queue = Workers::new();
            queue.spawn("write-back".to_owned(), work)?;
            queue.detach();
            Ok((device, queue))
        };
        Ok(Arc::new(Self(disk::distinct_devices(devices).into_iter().map(start).collect::<io::Result<_>>()?)))
    }

    #[cfg(test)]
    pub(crate) fn without_thread() -> Arc<Self> {
        Arc::new(Self(vec![(0, Workers::new())]))
    }

    #[cfg(test)]
    pub(super) fn take_tasks(&self) -> std::collections::VecDeque<Task> {
        self.0[0].1.take_queued()
    }

    /// Makes the calling thread close its files in the background.
    pub fn close_for_this_thread(self: &Arc<Self>) {
        CLOSER.with(|closer| drop(closer.set(Arc::clone(self))));
    }

    pub fn write_back(&self, file: &FileRef, range: Range<u64>) {
        self.offer(disk::device_of(file), Task::WriteBack(file.clone(), range));
    }

    fn offer(&self, device: u64, task: Task) {
        let (_, queue) = self.0.iter().find(|(other, _)| *other == device).unwrap_or(&self.0[0]);
        let count_max =
            if matches!(task, Task::Close(_)) { QUEUE_COUNT_MAX_FOR_CLOSE } else { QUEUE_COUNT_MAX };
        queue.put_or_drop(task, count_max);
    }
}

/// Closes a file of `device`: in the background if a core calls, otherwise at once.
pub fn close(device: u64, file: fs::File) {
    // During thread exit the thread-local may already be destroyed. The file is then closed here, when the
    // closure is dropped.
    let _ = CLOSER.try_with(|closer| {
        if let Some(background) = closer.get() {
            background.offer(device, Task::Close(file));
        }
    });
}

fn work(tasks: Tasks<Task>) {
    // At a lower priority this thread could stay preempted while it holds a lock that an append needs.
    sys::thread::run_without_preempting();
    for task in tasks {
        match task {
            Task::WriteBack(file, range) => disk::start_write_back(&file, range),
            Task::Close(file) => drop(file),
        }
    }
}

#[cfg(test)]
mod tests {
    use storage::{Disk, OpenMode};

    use super::*;
    use crate::files::disk::RealDisk;

    #[test]
    fn core_closes_files_in_the_background_until_the_queue_is_full() {
        let background = Background::without_thread();
        let open = || RealDisk::default().open("/dev/null".as_ref(), OpenMode::Read).unwrap();
        let of_core = Arc::clone(&background);
        let core = std::thread::spawn(move || {
            drop(open());
            of_core.close_for_this_thread();
            let file = storage::FileHandle::opened("/dev/null".into(), open());
            (0..2 * QUEUE_COUNT_MAX).for_each(|_| of_core.write_back(&file, 0..1));
            (QUEUE_COUNT_MAX + 1..QUEUE_COUNT_MAX_FOR_CLOSE).for_each(|_| drop(open()));
            [open(), open()].map(|file| file.raw_fd().unwrap())
        });
        let [first, _] = core.join().unwrap();
        let tasks = background.take_tasks();
        assert_eq!(tasks.len(), QUEUE_COUNT_MAX_FOR_CLOSE);
        assert!(
            matches!(tasks.front(), Some(Task::WriteBack(..))),
            "other threads close their files themselves"
        );
        assert!(
            matches!(tasks.back(), Some(Task::Close(file)) if std::os::fd::AsRawFd::as_raw_fd(file) == first)
        );
    }
}
