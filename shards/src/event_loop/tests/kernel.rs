//! A backend with a virtual clock. Its sockets lead to [`Client`]s, and its disk can stall.
//!
//! Each call advances the clock by about what it takes on a real kernel. A write must continue its file.

use std::cell::RefCell;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::rc::Rc;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use protocol::{Map, Mono, Now, Timestamp};

use super::clients::Client;
use crate::backend::{Backend, Bell, Calls, FileOp, FileTask, Readiness, Ready, Wait, WatchKey};

const CALL_NS: u64 = 2_500;
const SOCKET_KIB_NS: u64 = 200;
const FILE_KIB_NS: u64 = 300;
/// Two thread switches.
const WORKER_NS: u64 = 20_000;

/// What one core's backend and its machine share.
#[derive(Default)]
pub struct Host {
    pub now: Mono,
    sleeps_count: u64,
    pub clients: Vec<Client>,
    /// The index of each client, by the descriptor of its socket and by its key.
    pub by_descriptor: Map<i32, usize>,
    pub keys: Vec<WatchKey>,
    /// When the disk completes no write.
    pub disk_stalls: Vec<Range<Mono>>,
    /// How long each inline write waits for the disk.
    pub write_wait_ns: u64,
    /// When the thread does not run, latest first.
    pub pauses: Vec<Range<Mono>>,
    /// By descriptor: the end of a file, and the client of each append that is not written whole.
    pub files: Map<i32, (u64, std::collections::VecDeque<(u64, usize)>)>,
    writes: Vec<(Mono, FileTask)>,
}

pub struct Kernel {
    pub host: Rc<RefCell<Host>>,
    pub bell: Arc<Bell>,
    pub calls: Calls,
}

impl Host {
    /// Runs the thread for so long.
    pub fn work(&mut self, ns: u64, client: Option<usize>) {
        self.now.0 += ns;
        self.charge(ns, client);
        let now = self.now;
        if let Some(pause) = self.pauses.pop_if(|pause| pause.start <= now) {
            self.now = now.max(pause.end);
        }
    }

    pub fn charge(&mut self, ns: u64, client: Option<usize>) {
        if let Some(client) = client.map(|index| &mut self.clients[index]).filter(|it| self.now < it.stops_at)
        {
            client.served_ns += ns;
        }
    }

    /// When `enter` next has an event.
    pub fn deadline(&self) -> Mono {
        let clients = self.clients.iter().map(Client::deadline);
        clients.chain(self.writes.iter().map(|(at, _)| *at)).min().unwrap_or(Mono::NEVER)
    }

    fn disk_is_free_at(&self) -> Mono {
        self.disk_stalls.iter().find(|stall| stall.contains(&self.now)).map_or(self.now, |stall| stall.end)
    }

    /// Returns the client whose bytes the write begins with.
    fn write(&mut self, fd: i32, position: u64, size: usize) -> usize {
        let (end, appends) = self.files.get_mut(&fd).expect("the machine has appended to it");
        assert_eq!(position, *end, "a file is written in order");
        let (_, client) = appends[0];
        *end += size as u64;
        while appends.pop_front_if(|(append_end, _)| append_end <= end).is_some() {}
        client
    }
}

impl Backend for Kernel {
    const PEEKS: bool = false;

    fn now(&self) -> Now {
        Now { mono: self.mono(), wall: Timestamp(0) }
    }

    fn mono(&self) -> Mono {
        self.host.borrow().now
    }

    fn sleep_count(&mut self) -> u64 {
        self.host.borrow().sleeps_count
    }

    fn calls(&mut self) -> &mut Calls {
        &mut self.calls
    }

    fn bell(&self) -> &Arc<Bell> {
        &self.bell
    }

    fn wake(&mut self, _: &Bell) {}

    fn watch(&mut self, key: WatchKey, socket: BorrowedFd<'_>) -> io::Result<()> {
        let host = &mut *self.host.borrow_mut();
        host.by_descriptor.insert(socket.as_raw_fd(), host.keys.len());
        host.keys.push(key);
        Ok(())
    }

    fn unwatch(&mut self, _: WatchKey) {
        panic!("no client gives a reason to close its connection");
    }

    fn start(&mut self, task: FileTask) {
        let mut host = self.host.borrow_mut();
        let done_at = Mono(host.disk_is_free_at().0 + WORKER_NS);
        host.work(CALL_NS, None);
        host.writes.push((done_at, task));
    }

    fn in_flight(&self) -> usize {
        self.host.borrow().writes.len()
    }

    fn peek(&mut self) -> bool {
        false
    }

    /// The test advances the clock over the wait.
    fn enter(&mut self, _: Wait, ready: &mut Vec<Ready>) -> io::Result<()> {
        let host = &mut *self.host.borrow_mut();
        host.work(CALL_NS, None);
        let now = host.now;
        for (client, key) in host.clients.iter_mut().zip(&host.keys) {
            let (readable, writable) = client.poll(now);
            if readable || writable {
                ready.push(Ready::Socket(*key, Readiness { readable, writable, ..Readiness::default() }));
            }
        }
        for (_, task) in Vec::from_iter(host.writes.extract_if(.., |(at, _)| *at <= now)) {
            let FileOp::Write { buffers, position, done } = &task.op else {
                panic!("the machine only writes")
            };
            let size = buffers.iter().map(Bytes::len).sum::<usize>() - done;
            host.write(task.fd, position + *done as u64, size);
            ready.push(Ready::File(task, Ok(size)));
        }
        Ok(())
    }

    fn recv(&mut self, socket: BorrowedFd<'_>, bytes: &mut BytesMut, max: usize) -> io::Result<usize> {
        let host = &mut *self.host.borrow_mut();
        let index = host.by_descriptor[&socket.as_raw_fd()];
        let size = host.clients[index].take(host.now, bytes, max);
        host.work(CALL_NS + size as u64 * SOCKET_KIB_NS / 1024, Some(index));
        if size == 0 { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(size) }
    }

    fn send(&mut self, socket: BorrowedFd<'_>, slices: &[IoSlice<'_>], _: bool) -> io::Result<usize> {
        let host = &mut *self.host.borrow_mut();
        let index = host.by_descriptor[&socket.as_raw_fd()];
        let size: usize = slices.iter().map(|slice| host.clients[index].give(host.now, slice)).sum();
        host.work(CALL_NS + size as u64 * SOCKET_KIB_NS / 1024, Some(index));
        if size == 0 { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(size) }
    }

    fn pwritev(&mut self, file: i32, slices: &[IoSlice<'_>], position: u64) -> io::Result<usize> {
        let host = &mut *self.host.borrow_mut();
        let free_at = Mono(host.disk_is_free_at().0 + host.write_wait_ns);
        host.sleeps_count += u64::from(std::mem::replace(&mut host.now, free_at) < free_at);
        let size = slices.iter().map(|slice| slice.len()).sum();
        let client = host.write(file, position, size);
        host.work(CALL_NS + size as u64 * FILE_KIB_NS / 1024, Some(client));
        Ok(size)
    }
}
