//! The device's thread: a FUSE file system (`linux/fuse.h`, 7.31) whose root is one file in memory.
//!
//! Invariant: only this thread has the FUSE descriptor. If the process is killed, the kernel therefore fails
//! the pending operations, and another thread that waits for one can exit.

use std::fs::File;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Instant;

use crate::queue::Queue;
use crate::{Options, Shared, sys};

const FORGET: u32 = 2;
const GETATTR: u32 = 3;
const OPEN: u32 = 14;
const READ: u32 = 15;
const WRITE: u32 = 16;
const RELEASE: u32 = 18;
const INIT: u32 = 26;
const INTERRUPT: u32 = 36;
const BATCH_FORGET: u32 = 42;

/// Of `fuse_in_header`, and also of the `fuse_write_in` after it.
const HEADER_SIZE: usize = 40;
const WRITE_BYTES_MAX: u32 = 1 << 20;
/// More than the loop device's queue holds.
const IN_FLIGHT_COUNT_MAX: u32 = 256;

struct Server {
    fuse: File,
    content: Vec<u8>,
    /// With the ids of their requests.
    queue: Queue<(u64, Response)>,
    shared: Arc<Shared>,
}

enum Response {
    Read(Range<usize>),
    Written(u32),
    Failed,
}

/// Mounts the file over `image`. The thread ends when the file is unmounted and closed.
pub fn spawn(image: &Path, options: Options, shared: Arc<Shared>) -> io::Result<()> {
    let image = image.to_owned();
    let (sender, mounted) = mpsc::channel();
    std::thread::Builder::new().name("volume".to_owned()).spawn(move || {
        let content = sys::allocate(options.size_mib << 20, options.is_preallocated);
        match sys::mount_fuse_for_this_thread(&image) {
            Ok(fuse) => {
                let _ = sender.send(Ok(()));
                sys::raise_priority();
                Server { fuse, content, queue: Queue::new(Instant::now()), shared }.serve();
            }
            Err(error) => drop(sender.send(Err(error))),
        }
    })?;
    mounted.recv().map_err(io::Error::other)?
}

impl Server {
    fn serve(mut self) {
        let mut request = vec![0; 2 * WRITE_BYTES_MAX as usize];
        loop {
            self.complete();
            match self.fuse.read(&mut request) {
                Ok(size) => self.handle(&request[..size]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    sys::wait_until_readable(&self.fuse, self.queue.next_completion());
                }
                Err(error) if matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::NotFound) => {}
                Err(_) => return,
            }
        }
    }

    fn handle(&mut self, request: &[u8]) {
        let id = u64::from_ne_bytes(field(request, 8));
        match u32::from_ne_bytes(field(request, 4)) {
            INIT => {
                // FUSE_BIG_WRITES, FUSE_ASYNC_DIO and FUSE_MAX_PAGES.
                const FLAGS: u32 = 1 << 5 | 1 << 15 | 1 << 22;
                // The limit, and the threshold of congestion.
                let counts = IN_FLIGHT_COUNT_MAX << 16 | IN_FLIGHT_COUNT_MAX;
                let fields = [7, 31, 0, FLAGS, counts, WRITE_BYTES_MAX, 1, WRITE_BYTES_MAX >> 12];
                self.respond(id, 0, &encode(&[], &fields, 64));
            }
            GETATTR => {
                // Valid for a day; the inode number, the size, the blocks and three times; mode and links.
                let wide = [86_400, 0, 1, self.content.len() as u64, 0, 0, 0, 0];
                self.respond(id, 0, &encode(&wide, &[0, 0, 0, libc::S_IFREG | 0o600, 1], 104));
            }
            OPEN => {
                // FOPEN_DIRECT_IO and FOPEN_PARALLEL_DIRECT_WRITES.
                const FLAGS: u32 = 1 | 1 << 6;
                self.respond(id, 0, &encode(&[0], &[FLAGS], 16));
            }
            READ => self.submit(id, request, None),
            WRITE => self.submit(id, request, Some(&request[2 * HEADER_SIZE..])),
            RELEASE => self.respond(id, 0, &[]),
            FORGET | BATCH_FORGET | INTERRUPT => {}
            _ => self.respond(id, libc::ENOSYS, &[]),
        }
    }

    /// The loop device stays within the file.
    fn submit(&mut self, id: u64, request: &[u8], written: Option<&[u8]>) {
        let start = u64::from_ne_bytes(field(request, HEADER_SIZE + 8));
        let size = u32::from_ne_bytes(field(request, HEADER_SIZE + 16));
        let end = start + u64::from(size);
        let range = start as usize..end as usize;
        let state = &mut *self.shared.lock();
        let response = match written {
            None => {
                state.usage.read_bytes += u64::from(size);
                Response::Read(range)
            }
            Some(bytes) if state.failing_marker.as_ref().is_some_and(|it| sys::contains(bytes, it)) => {
                state.usage.failed_writes_count += 1;
                Response::Failed
            }
            Some(bytes) => {
                self.content[range].copy_from_slice(bytes);
                state.usage.written_bytes += u64::from(size);
                Response::Written(size)
            }
        };
        self.queue.push(Instant::now(), state.limits, start..end, (id, response), &mut state.usage);
    }

    fn complete(&mut self) {
        loop {
            let completed = self.queue.pop_completed(Instant::now(), &mut self.shared.lock().usage);
            match completed {
                Some((id, Response::Read(range))) => self.respond(id, 0, &self.content[range]),
                Some((id, Response::Written(size))) => self.respond(id, 0, &encode(&[], &[size], 8)),
                Some((id, Response::Failed)) => self.respond(id, libc::EIO, &[]),
                None => return,
            }
        }
    }

    fn respond(&self, id: u64, errno: i32, body: &[u8]) {
        let header = encode(&[], &[16 + body.len() as u32, -errno as u32], 8);
        // The kernel may have given up on the request.
        let _ = (&self.fuse).write_vectored(&[&header[..], &id.to_ne_bytes(), body].map(IoSlice::new));
    }
}

/// Encodes a kernel struct of `size` bytes whose 64-bit fields precede its 32-bit fields. The rest is zero.
fn encode(wide: &[u64], narrow: &[u32], size: usize) -> Vec<u8> {
    let mut bytes = Vec::from_iter(wide.iter().flat_map(|field| field.to_ne_bytes()));
    bytes.extend(narrow.iter().flat_map(|field| field.to_ne_bytes()));
    bytes.resize(size, 0);
    bytes
}

fn field<const SIZE: usize>(request: &[u8], at: usize) -> [u8; SIZE] {
    *request[at..].first_chunk().expect("the kernel sends whole requests")
}
