//! Closes the files of cores, on one thread per device.
//!
//! The last close of a deleted segment frees its pages and blocks, which takes up to 200 ms a GiB, and on NFS
//! every close flushes. A slow reader can leave that close to any core, so a core passes all its closes here.
//!
//! Invariant: no caller waits for a queue. If one is full, the caller closes a file itself.

use std::cell::OnceCell;
use std::sync::Arc;
use std::{fs, io};

use crate::files::disk;
use crate::sys;
use crate::workers::{Tasks, Workers};

const QUEUE_COUNT_MAX: usize = 512;

/// The queues by device. The first also serves files on other devices. After a drop the threads exit without
/// being joined.
pub struct Closer(Vec<(u64, Workers<fs::File>)>);

thread_local! {
    /// Set on the threads of cores and gates.
    static CLOSER: OnceCell<Arc<Closer>> = const { OnceCell::new() };
}

impl Closer {
    pub fn start(devices: &[u64]) -> io::Result<Arc<Self>> {
        let start = |device| {
            let mut queue = Workers::new();
            queue.spawn("close".to_owned(), work)?;
            queue.detach();
            Ok((device, queue))
        };
        Ok(Arc::new(Self(disk::distinct_devices(devices).into_iter().map(start).collect::<io::Result<_>>()?)))
    }

    /// Makes the calling thread close its files in the background.
    pub fn close_for_this_thread(self: &Arc<Self>) {
        CLOSER.with(|closer| drop(closer.set(Arc::clone(self))));
    }
}

/// Closes a file of `device`: in the background if a core calls, otherwise at once.
pub fn close(device: u64, file: fs::File) {
    // During thread exit the thread-local may already be destroyed. The file is then closed here, when the
    // closure is dropped.
    let _ = CLOSER.try_with(|closer| {
        if let Some(Closer(queues)) = closer.get().map(Arc::as_ref) {
            let (_, queue) = queues.iter().find(|(other, _)| *other == device).unwrap_or(&queues[0]);
            queue.put_or_drop(file, QUEUE_COUNT_MAX);
        }
    });
}

fn work(files: Tasks<fs::File>) {
    // At a lower priority this thread could stay preempted while it holds a lock that an append needs.
    sys::thread::run_without_preempting();
    files.for_each(drop);
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;

    use storage::{Disk, OpenMode};

    use super::*;
    use crate::files::disk::RealDisk;

    #[test]
    fn core_closes_files_in_the_background_until_the_queue_is_full() {
        let closer = Arc::new(Closer(vec![(0, Workers::new())]));
        let open = || RealDisk::default().open("/dev/null".as_ref(), OpenMode::Read).unwrap();
        let of_core = Arc::clone(&closer);
        let core = std::thread::spawn(move || {
            drop(open());
            of_core.close_for_this_thread();
            (1..QUEUE_COUNT_MAX).for_each(|_| drop(open()));
            [open(), open()].map(|file| file.raw_fd().unwrap())
        });
        let [first, _] = core.join().unwrap();
        let files = closer.0[0].1.take_queued();
        assert_eq!((files.len(), files.back().map(AsRawFd::as_raw_fd)), (QUEUE_COUNT_MAX, Some(first)));
    }
}
