//! The io_uring backend: one multishot poll per socket, file operations through the ring, and ring-to-ring
//! messages to wake other cores.
//!
//! Each turn makes one `io_uring_enter` call, which submits and then waits for an event or the deadline.
//! A burst of completions takes further calls, which do not wait.
//!
//! Invariants:
//! - only the thread that created the ring uses it (`SINGLE_ISSUER`), and completions appear only inside
//!   `enter` (`DEFER_TASKRUN`);
//! - all memory that the kernel may access is owned by a slot of `slots` until the completion is reaped, and
//!   the ring is dropped only when no slot is in use. An inline write borrows its memory, and waits for its
//!   completion;
//! - a file operation never fails with `ECANCELED`. The kernel cancels an operation before it starts if it
//!   cannot create a worker thread (`pids.max`, `RLIMIT_NPROC`); the [`Reserve`] then performs it.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::Arc;

use io_uring::{EnterFlags, IoUring, cqueue, opcode, squeue, types};
use protocol::Mono;

use super::epoll::readiness;
use super::pool::{FilePools, Finished};
use super::{Backend, Bell, Calls, FileOp, FileTask, Readiness, Ready, Wait, WatchKey, gather};
use crate::sys::file::SLICES_MAX;
use crate::sys::wait;

/// Why io_uring cannot be used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RingUnavailable {
    /// `kernel.io_uring_disabled` is set, to this value.
    BySysctl(u8),
    /// A seccomp profile or a security module fails the call with this errno.
    ByPolicy(i32),
    /// A seccomp profile fails the call, and `kernel.io_uring_disabled` is set too, to this value.
    ByPolicyAndSysctl(u8),
    /// ENOSYS under a seccomp filter, on a kernel that shows no sign of io_uring. Either may be the cause.
    ByPolicyOrNotInKernel,
    /// The kernel was built without io_uring.
    NotInKernel,
    /// The kernel is older than 6.1, or lacks an operation.
    TooOld,
    /// The limit of locked memory is too low.
    NoMemory,
    /// Any other errno.
    Other(i32),
}

impl RingUnavailable {
    fn from_errno(error: &io::Error) -> Self {
        Self::classify(error.raw_os_error().unwrap_or(0), sysctl(), has_seccomp_filter())
    }

    /// Only a kernel with io_uring has the sysctl. Its version says nothing: RHEL 9 has both on 5.14.
    fn classify(errno: i32, sysctl: Option<u8>, has_filter: bool) -> Self {
        match (errno, sysctl) {
            (libc::EPERM, Some(value @ 1..)) => Self::BySysctl(value),
            (libc::ENOSYS, Some(value @ 1..)) => Self::ByPolicyAndSysctl(value),
            (libc::EPERM | libc::EACCES, _) | (libc::ENOSYS, Some(_)) => Self::ByPolicy(errno),
            (libc::ENOSYS, None) if has_filter => Self::ByPolicyOrNotInKernel,
            (libc::ENOSYS, None) => Self::NotInKernel,
            (libc::EINVAL, _) => Self::TooOld,
            (libc::ENOMEM, _) => Self::NoMemory,
            _ => Self::Other(errno),
        }
    }
}

impl std::fmt::Display for RingUnavailable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const ALLOW: &str = "allow io_uring_setup, io_uring_enter and io_uring_register";
        const OR_EPOLL: &str = "or run with corelog.runtime=epoll to silence this";
        match self {
            Self::BySysctl(value) => {
                write!(f, "kernel.io_uring_disabled is {value}: set it to 0, {OR_EPOLL}")
            }
            Self::ByPolicy(libc::EACCES) => write!(
                f,
                "io_uring is refused (errno {}), as SELinux, AppArmor or a seccomp profile does: \
                 allow io_uring in that policy, {OR_EPOLL}",
                libc::EACCES
            ),
            Self::ByPolicy(errno) => write!(
                f,
                "io_uring is refused (errno {errno}), as the default seccomp profile of container engines does: \
                 {ALLOW} there"
            ),
            Self::ByPolicyAndSysctl(value) => write!(
                f,
                "a seccomp profile refuses io_uring_setup, and kernel.io_uring_disabled is {value}: \
                 {ALLOW} in the profile and set the sysctl to 0, {OR_EPOLL}"
            ),
            Self::ByPolicyOrNotInKernel => write!(
                f,
                "io_uring_setup fails with ENOSYS under a seccomp filter, as with the default profile of Podman and CRI-O: \
                 {ALLOW} there. If they are allowed, the kernel was built without them"
            ),
            Self::NotInKernel => write!(f, "this kernel has no io_uring: use one from 6.1 on, {OR_EPOLL}"),
            Self::TooOld => {
                write!(f, "this kernel's io_uring lacks what is needed: use one from 6.1 on, {OR_EPOLL}")
            }
            Self::NoMemory => {
                write!(f, "the limit of locked memory is too low: raise LimitMEMLOCK (ulimit -l)")
            }
            Self::Other(errno) => {
                write!(f, "io_uring_setup failed: {}", std::io::Error::from_raw_os_error(*errno))
            }
        }
    }
}

/// Whether a node in this process could use io_uring.
pub fn probe_ring() -> Result<(), RingUnavailable> {
    Ring::probe()
}

fn sysctl() -> Option<u8> {
    std::fs::read_to_string("/proc/sys/kernel/io_uring_disabled").ok()?.trim().parse().ok()
}

fn has_seccomp_filter() -> bool {
    let status = std::fs::read_to_string("/proc/thread-self/status").unwrap_or_default();
    status.lines().any(|line| line.strip_prefix("Seccomp:").is_some_and(|mode| mode.trim() == "2"))
}

/// The sizes of the submission and completion queues. A full submission queue costs an extra system call.
#[derive(Clone, Copy, Debug)]
pub struct RingSize {
    pub submissions: u32,
    pub completions: u32,
}

impl RingSize {
    /// The next smaller ring size to try when locked memory is short; `None` if that would be too small for a
    /// busy core.
    #[must_use]
    pub fn smaller(self) -> Option<Self> {
        let smaller = Self { submissions: self.submissions / 4, completions: self.completions / 4 };
        (smaller.submissions >= 16).then_some(smaller)
    }
}

/// The threads that open files, and that perform the file operations for which the kernel cannot start an
/// io_uring worker.
pub struct Reserve {
    pub pools: Arc<FilePools>,
    /// They perform all operations that may block. A ring has a few workers for each CPU and shares them
    /// among devices, so one disk that hangs could occupy them all.
    pub takes_all: bool,
    /// Called for each operation for which the kernel could not start an io_uring worker.
    pub on_use: Arc<dyn Fn() + Send + Sync>,
}

/// An in-flight operation. The index of the slot travels as user data.
#[derive(Default)]
struct Slot {
    task: Option<FileTask>,
    /// The iovecs of a vectored write, kept for reuse.
    iovecs: Vec<libc::iovec>,
}

/// One core's ring.
pub struct Ring {
    ring: IoUring,
    slots: Vec<Slot>,
    free: Vec<u32>,
    bell: Arc<Bell>,
    /// Completions that were reaped in the middle of a turn. The next `enter` returns them.
    early: Vec<Ready>,
    /// The result of the inline write, from its completion until [`Backend::try_pwritev`] returns it.
    inline_result: Option<i32>,
    /// Operations in flight in the kernel.
    in_flight: usize,
    reserve: Reserve,
    /// Operations in flight on reserve threads. They complete through `finished`.
    reserved_count: usize,
    finished: Arc<Finished>,
    /// From Linux 6.15 on: keeps a sleeping core from being counted as waiting for a disk.
    wait_flags: EnterFlags,
    calls: Calls,
}

/// The top two bits of the user data hold the kind; the others hold a watch key or a slot index.
const KIND_SHIFT: u32 = 62;
const KIND_POLL: u64 = 1 << KIND_SHIFT;
const KIND_TASK: u64 = 2 << KIND_SHIFT;
const IGNORED: u64 = u64::MAX;
const BELL: u64 = u64::MAX - 1;
const INLINE_WRITE: u64 = u64::MAX - 2;
const PAYLOAD_MASK: u64 = (1 << KIND_SHIFT) - 1;

/// With fewer completions, the kernel has most likely posted all that it had.
const BURST_COUNT_MIN: usize = 10;
/// Gives a turn about as many events as epoll does.
const BURST_ENTERS_MAX: usize = 25;

impl Ring {
    /// Checks that this process can create a ring with all required features.
    pub fn probe() -> Result<(), RingUnavailable> {
        let ring = build(RingSize { submissions: 8, completions: 16 })?;
        let mut probe = io_uring::register::Probe::new();
        ring.submitter().register_probe(&mut probe).map_err(|error| RingUnavailable::from_errno(&error))?;
        ring.submit().map_err(|error| RingUnavailable::from_errno(&error))?;
        let needed = [
            opcode::PollAdd::CODE,
            opcode::AsyncCancel::CODE,
            opcode::MsgRingData::CODE,
            opcode::Read::CODE,
            opcode::Writev::CODE,
            opcode::Fsync::CODE,
            opcode::Fallocate::CODE,
        ];
        let has_all = needed.iter().all(|&code| probe.is_supported(code));
        if has_all && ring.params().is_feature_ext_arg() && ring.params().is_feature_nodrop() {
            Ok(())
        } else {
            Err(RingUnavailable::TooOld)
        }
    }

    /// Creates a ring that only the calling thread may use.
    pub fn new(bell: Arc<Bell>, size: RingSize, reserve: Reserve) -> Result<Self, RingUnavailable> {
        let ring = build(size)?;
        bell.set_ring_fd(ring.as_raw_fd());
        let wait_flags =
            if ring.params().is_feature_no_iowait() { EnterFlags::NO_IOWAIT } else { EnterFlags::empty() };
        let mut this = Self {
            ring,
            reserve,
            reserved_count: 0,
            finished: Arc::new(Finished::new(bell.clone())),
            wait_flags,
            slots: Vec::new(),
            free: Vec::new(),
            bell,
            early: Vec::new(),
            inline_result: None,
            in_flight: 0,
            calls: Calls::default(),
        };
        this.watch_bell();
        Ok(this)
    }

    /// Moves the kernel's workers off the CPU of a pinned shard. If that fails, they stay there.
    pub fn set_worker_cpus(&self, cpus: impl Iterator<Item = usize>) {
        // SAFETY: a zeroed set is empty.
        let mut set = unsafe { std::mem::zeroed() };
        // SAFETY: each CPU is below the size of the set.
        cpus.filter(|cpu| *cpu < 1024).for_each(|cpu| unsafe { libc::CPU_SET(cpu, &mut set) });
        let _ = self.ring.submitter().register_iowq_aff(&set);
    }

    fn push(&mut self, entry: squeue::Entry) {
        loop {
            // SAFETY: a slot owns the memory that the entry points to until the operation completes.
            if unsafe { self.ring.submission().push(&entry) }.is_ok() {
                return;
            }
            self.calls.other += 1;
            // The kernel rejects submissions while the completion queue is full, so a failure drains that
            // queue.
            if self.ring.submit().is_err() {
                self.reap_early();
            }
        }
    }

    fn reap_early(&mut self) {
        let mut early = std::mem::take(&mut self.early);
        self.reap(&mut early);
        early.append(&mut self.early);
        self.early = early;
    }

    /// Drains the completion queue.
    fn reap(&mut self, ready: &mut Vec<Ready>) {
        loop {
            let Some(entry) = self.ring.completion().next() else { return };
            let data = entry.user_data();
            let result = entry.result();
            let is_armed = cqueue::more(entry.flags());
            match data {
                IGNORED => {}
                INLINE_WRITE => self.inline_result = Some(result),
                BELL if is_armed => {}
                BELL => self.watch_bell(),
                _ if data >> KIND_SHIFT == KIND_POLL >> KIND_SHIFT => {
                    let mut changed = if result < 0 {
                        Readiness { readable: true, writable: true, hung_up: true, ended: false }
                    } else {
                        readiness(result as u32)
                    };
                    changed.ended = !is_armed;
                    ready.push(Ready::Socket(WatchKey(data & PAYLOAD_MASK), changed));
                }
                _ => ready.extend(self.complete_slot((data & PAYLOAD_MASK) as u32, result)),
            }
        }
    }

    /// Linux posts about 20 completions for each `io_uring_enter`. The schedule must learn of all ready
    /// connections before it chooses, or a light client waits behind those that were ready before it.
    #[cold]
    fn reap_burst(&mut self, ready: &mut Vec<Ready>) {
        for _ in 0..BURST_ENTERS_MAX {
            // The next turn reports an error that lasts.
            if !self.ring.submission().taskrun() || self.enter_once(Wait::No).is_err() {
                return;
            }
            self.reap(ready);
        }
    }

    fn watch_bell(&mut self) {
        let event = types::Fd(self.bell.event().as_raw_fd());
        self.push(opcode::PollAdd::new(event, wait::IN | wait::EDGE).multi(true).build().user_data(BELL));
    }

    fn slot(&mut self) -> u32 {
        self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot::default());
            (self.slots.len() - 1) as u32
        })
    }

    fn enter_once(&mut self, wait: Wait) -> io::Result<usize> {
        self.calls.enter += 1;
        match wait {
            Wait::No | Wait::Until(Mono::NEVER) => {
                let queued = self.ring.submission().len() as u32;
                let want = u32::from(wait != Wait::No);
                let flags = EnterFlags::GETEVENTS | self.wait_flags;
                // SAFETY: no argument is passed, and the entries submitted obey `push`.
                unsafe { self.ring.submitter().enter::<libc::sigset_t>(queued, want, flags.bits(), None) }
            }
            Wait::Until(until) => {
                let limit = types::Timespec::from(until.since(self.mono()));
                let args = types::SubmitArgs::new().timespec(&limit);
                self.ring.submitter().submit_with_args_and_flags(1, &args, self.wait_flags)
            }
        }
    }

    fn has_reserved_results(&self) -> bool {
        self.reserved_count > 0 && self.finished.any()
    }

    fn start_in_reserve(&mut self, task: FileTask) {
        self.reserved_count += 1;
        self.reserve.pools.start(task, self.finished.clone());
    }

    fn complete_slot(&mut self, index: u32, result: i32) -> Option<Ready> {
        let slot = self.slots.get_mut(index as usize)?;
        let mut task = slot.task.take()?;
        slot.iovecs.clear();
        self.free.push(index);
        self.in_flight -= 1;
        if result == -libc::ECANCELED {
            (self.reserve.on_use)();
            self.start_in_reserve(task);
            return None;
        }
        let outcome = usize::try_from(result).map_err(|_| -result);
        if let (FileOp::Read { buffer, len, .. }, Ok(got)) = (&mut task.op, outcome) {
            let filled = buffer.bytes.len() + got;
            assert!(
                filled <= *len && filled <= buffer.bytes.capacity(),
                "the kernel read more than requested"
            );
            // SAFETY: the kernel has filled `got` bytes after the old end, within the capacity.
            unsafe { buffer.bytes.set_len(filled) };
        }
        Some(Ready::File(task, outcome))
    }
}

/// A timeout, a signal or a temporary lack of resources.
fn is_transient(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::ETIME | libc::EINTR | libc::EBUSY | libc::EAGAIN))
}

fn build(size: RingSize) -> Result<IoUring, RingUnavailable> {
    IoUring::builder()
        .setup_single_issuer()
        .setup_defer_taskrun()
        .setup_taskrun_flag()
        .setup_clamp()
        .setup_cqsize(size.completions)
        .build(size.submissions)
        .map_err(|error| RingUnavailable::from_errno(&error))
}

impl Backend for Ring {
    const PEEKS: bool = true;

    fn calls(&mut self) -> &mut Calls {
        &mut self.calls
    }

    fn bell(&self) -> &Arc<Bell> {
        &self.bell
    }

    fn wake(&mut self, other: &Bell) {
        if !other.must_wake() {
            return;
        }
        self.calls.wake += 1;
        match other.ring_fd() {
            Some(fd) => {
                let message = opcode::MsgRingData::new(types::Fd(fd), 0, IGNORED, None).build();
                self.push(message.flags(squeue::Flags::SKIP_SUCCESS).user_data(IGNORED));
            }
            None => {
                self.calls.other += 1;
                other.raise();
            }
        }
    }

    fn watch(&mut self, key: WatchKey, socket: BorrowedFd<'_>) -> io::Result<()> {
        debug_assert!(key.0 <= PAYLOAD_MASK);
        let events = wait::IN | wait::OUT | wait::RDHUP | wait::EDGE;
        let poll = opcode::PollAdd::new(types::Fd(socket.as_raw_fd()), events).multi(true).build();
        self.push(poll.user_data(KIND_POLL | key.0));
        Ok(())
    }

    fn unwatch(&mut self, key: WatchKey) {
        // A poll holds the socket open in the kernel, so it must be cancelled for the close to take effect.
        // PollRemove is not enough: it fails with EALREADY if the poll is about to fire, and the poll would
        // leak.
        let cancel = opcode::AsyncCancel::new(KIND_POLL | key.0).build();
        self.push(cancel.flags(squeue::Flags::SKIP_SUCCESS).user_data(IGNORED));
    }

    fn start(&mut self, task: FileTask) {
        self.calls.file_ops += 1;
        let may_block = !matches!(task.op, FileOp::Direct(_) | FileOp::Read { is_cached: true, .. });
        if matches!(task.op, FileOp::Open(_) | FileOp::MarkFailedSync { .. })
            || (self.reserve.takes_all && may_block)
        {
            return self.start_in_reserve(task);
        }
        if let FileOp::Read { position, len, is_hinted: true, .. } = task.op {
            for (from, len) in super::hints(position, len) {
                let hint = opcode::Fadvise::new(types::Fd(task.fd), len as _, libc::POSIX_FADV_WILLNEED);
                self.push(hint.offset(from).build().flags(squeue::Flags::IO_HARDLINK).user_data(IGNORED));
            }
        }
        let index = self.slot();
        let slot = &mut self.slots[index as usize];
        slot.task = Some(task);
        let FileTask { fd, op, .. } = slot.task.as_mut().expect("the task was stored above");
        let fd = types::Fd(*fd);
        let entry = match op {
            FileOp::Write { buffers, position, done } => {
                let mut slices = [io::IoSlice::new(&[]); SLICES_MAX];
                let count = gather(buffers, *done, usize::MAX, &mut slices);
                slot.iovecs.extend(slices[..count].iter().map(|slice| libc::iovec {
                    iov_base: slice.as_ptr().cast_mut().cast(),
                    iov_len: slice.len(),
                }));
                // Before Linux 6.12, a write that is started inline blocks this thread on a frozen XFS.
                opcode::Writev::new(fd, slot.iovecs.as_ptr(), count as u32)
                    .offset(*position + *done as u64)
                    .build()
                    .flags(squeue::Flags::ASYNC)
            }
            FileOp::Read { buffer, position, len, is_cached, .. } => {
                let have = buffer.bytes.len();
                let free = buffer.bytes.spare_capacity_mut();
                let want = free.len().min(*len - have) as u32;
                let read =
                    opcode::Read::new(fd, free.as_mut_ptr().cast(), want).offset(*position + have as u64);
                // An uncached read goes straight to a kernel worker. Started inline, it could block on memory
                // or the disk's queue.
                let flags = if *is_cached { squeue::Flags::empty() } else { squeue::Flags::ASYNC };
                read.build().flags(flags)
            }
            FileOp::Direct(read) => {
                let direct = types::Fd(read.fd());
                let (position, len, aligned) = read.pages();
                let read = opcode::Read::new(direct, aligned.memory(), len as u32).offset(position);
                read.rw_flags(libc::RWF_NOWAIT).build()
            }
            FileOp::Open(_) | FileOp::MarkFailedSync { .. } => unreachable!("they run on reserve threads"),
            FileOp::Sync => opcode::Fsync::new(fd).flags(types::FsyncFlags::DATASYNC).build(),
            FileOp::Allocate { from, len } => {
                opcode::Fallocate::new(fd, *len).offset(*from).mode(libc::FALLOC_FL_KEEP_SIZE).build()
            }
        };
        self.in_flight += 1;
        self.push(entry.user_data(KIND_TASK | u64::from(index)));
    }

    /// Unlike `pwritev2`, the ring does not wait for a frozen file system. That costs 0.6 µs a write.
    fn try_pwritev(&mut self, file: i32, slices: &[io::IoSlice<'_>], position: u64) -> io::Result<usize> {
        self.calls.pwritev += 1;
        let write = opcode::Writev::new(types::Fd(file), slices.as_ptr().cast(), slices.len() as u32);
        // With this flag the kernel hands the write to no worker, so it completes during the submission.
        self.push(write.offset(position).rw_flags(libc::RWF_NOWAIT).build().user_data(INLINE_WRITE));
        loop {
            let queued = self.ring.submission().len() as u32;
            let flags = EnterFlags::GETEVENTS | self.wait_flags;
            // SAFETY: no argument is passed. `IoSlice` has the layout of `iovec`, and the slices outlive the
            // write.
            let entered =
                unsafe { self.ring.submitter().enter::<libc::sigset_t>(queued, 1, flags.bits(), None) };
            if let Err(error) = entered {
                assert!(is_transient(&error), "the ring has failed with a write in flight: {error}");
            }
            self.reap_early();
            if let Some(result) = self.inline_result.take() {
                return usize::try_from(result).map_err(|_| io::Error::from_raw_os_error(-result));
            }
        }
    }

    /// That holds from Linux 6.12 on, and only later kernels pass the probe of a volume.
    fn refuses_frozen_writes(&self) -> bool {
        true
    }

    fn in_flight(&self) -> usize {
        self.in_flight + self.reserved_count
    }

    fn peek(&mut self) -> bool {
        !self.early.is_empty()
            || self.ring.submission().taskrun()
            || !self.ring.completion().is_empty()
            || self.has_reserved_results()
    }

    fn has_unsubmitted(&mut self) -> bool {
        !self.ring.submission().is_empty()
    }

    fn enter(&mut self, wait: Wait, ready: &mut Vec<Ready>) -> io::Result<()> {
        let wait = if self.early.is_empty() && !self.has_reserved_results() { wait } else { Wait::No };
        // After a transient error, available completions are reaped and the next turn retries.
        if let Err(error) = self.enter_once(wait)
            && !is_transient(&error)
        {
            return Err(error);
        }
        ready.append(&mut self.early);
        self.reap(ready);
        if ready.len() >= BURST_COUNT_MIN {
            self.reap_burst(ready);
        }
        if self.has_reserved_results() {
            let mut completed = Vec::new();
            self.finished.take(&mut completed);
            self.reserved_count -= completed.len();
            ready.extend(completed.into_iter().map(|(task, outcome)| Ready::File(task, outcome)));
        }
        Ok(())
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        // The kernel may still write to the slots' buffers, so they must stay alive until it has finished.
        let mut ready = Vec::new();
        while self.in_flight > 0 && self.enter(Wait::Until(Mono::NEVER), &mut ready).is_ok() {
            ready.clear();
        }
        if self.in_flight > 0 {
            std::mem::forget(std::mem::take(&mut self.slots));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read, Write};
    use std::os::fd::AsFd;
    use std::os::unix::net::UnixStream;
    use std::time::Duration;

    use super::*;

    const KEY: WatchKey = WatchKey(1 << 32 | 7);

    /// Creates a ring that watches one end of a socket pair and has returned its first event. `None` without
    /// io_uring.
    fn watching() -> Option<(Ring, UnixStream, UnixStream)> {
        watching_with(RingSize { submissions: 8, completions: 16 })
    }

    fn watching_with(size: RingSize) -> Option<(Ring, UnixStream, UnixStream)> {
        Ring::probe().inspect_err(|_| skips::lacks_io_uring()).ok()?;
        let bell = Arc::new(Bell::new().expect("a descriptor"));
        let reserve = Reserve {
            pools: FilePools::new(&[], 1).expect("a thread"),
            takes_all: false,
            on_use: Arc::new(|| ()),
        };
        let mut ring = Ring::new(bell, size, reserve).expect("probed");
        let (here, there) = UnixStream::pair().expect("two descriptors");
        ring.watch(KEY, here.as_fd()).expect("the watch is registered");
        let mut ready = Vec::new();
        ring.enter(Wait::No, &mut ready).expect("the ring works");
        assert!(matches!(ready[..], [Ready::Socket(KEY, Readiness { writable: true, readable: false, .. })]));
        there.set_read_timeout(Some(Duration::from_secs(3))).expect("a socket");
        Some((ring, here, there))
    }

    #[test]
    fn peek_sees_readiness_without_a_system_call() {
        let Some((mut ring, _here, mut there)) = watching() else { return };
        assert!(!ring.peek());
        there.write_all(b"x").expect("the send buffer has space");
        assert!(ring.peek());
        let mut ready = Vec::new();
        ring.enter(Wait::Until(Mono::NEVER), &mut ready).expect("the ring works");
        assert!(matches!(ready[..], [Ready::Socket(KEY, Readiness { readable: true, .. })]));
        assert!(!ring.peek());
    }

    #[test]
    fn one_enter_returns_all_sockets_of_a_burst() {
        let size = RingSize { submissions: 256, completions: 4096 };
        let Some((mut ring, _here, _there)) = watching_with(size) else { return };
        let mut pairs = Vec::from_iter((0..150).map(|_| UnixStream::pair().expect("two descriptors")));
        for (key, (here, _)) in (0..).zip(&pairs) {
            ring.watch(WatchKey(key), here.as_fd()).expect("the watch is registered");
        }
        while ring.has_unsubmitted() || ring.peek() {
            ring.enter(Wait::No, &mut Vec::new()).expect("the ring works");
        }
        pairs.iter_mut().for_each(|(_, there)| there.write_all(b"x").expect("the send buffer has space"));
        let mut ready = Vec::new();
        ring.enter(Wait::Until(Mono::NEVER), &mut ready).expect("the ring works");
        assert_eq!(ready.len(), pairs.len());
    }

    #[test]
    fn unwatch_releases_a_socket_with_a_pending_event() {
        let Some((mut ring, here, mut there)) = watching() else { return };
        there.write_all(b"x").expect("the send buffer has space");
        ring.unwatch(KEY);
        drop(here);
        ring.enter(Wait::No, &mut Vec::new()).expect("the ring works");
        loop {
            match there.read(&mut [0; 1]) {
                Ok(0) => return,
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                other => panic!("the socket is still open: {other:?}"),
            }
        }
    }

    #[test]
    fn idle_io_uring_enter_waits_until_the_deadline() {
        let Some((mut ring, _here, _there)) = watching() else { return };
        let began = ring.mono();
        ring.enter(Wait::Until(began.after_ms(20)), &mut Vec::new()).expect("the ring works");
        let took = ring.mono().since(began);
        assert!(took >= Duration::from_millis(20), "{took:?}");
    }

    #[test]
    fn cancelled_sync_is_retried_on_a_reserve_thread() {
        let Some((mut ring, _here, _there)) = watching() else { return };
        let path = std::env::temp_dir().join(format!("corelog-reserve-{}", std::process::id()));
        let open = std::fs::File::create(&path).expect("a writable folder");
        let file = storage::FileHandle::new(path.clone());
        let index = ring.slot();
        let task = FileTask::new(broker::messages::ids::Token::NONE, file, open.as_raw_fd(), FileOp::Sync);
        ring.slots[index as usize].task = Some(task);
        ring.in_flight = 1;
        assert!(ring.complete_slot(index, -libc::ECANCELED).is_none());
        let mut ready = Vec::new();
        while ring.in_flight() > 0 {
            ring.bell.begin_sleep();
            ring.enter(Wait::Until(Mono::NEVER), &mut ready).expect("the ring works");
        }
        assert!(matches!(ready[..], [Ready::File(_, Ok(0))]));
        std::fs::remove_file(path).expect("the file exists");
    }

    #[test]
    fn inline_write_is_refused_instead_of_waiting_and_loses_no_other_event() {
        let Some((mut ring, _here, mut there)) = watching() else { return };
        let (writer, mut reader) = UnixStream::pair().expect("two descriptors");
        there.write_all(b"x").expect("the send buffer has space");
        let mut write =
            || ring.try_pwritev(writer.as_raw_fd(), &[b"ab", b"cd"].map(|it| io::IoSlice::new(it)), 0);
        assert_eq!(write().expect("the send buffer has space"), 4);
        let refusal = std::iter::repeat_with(write).find_map(Result::err);
        assert_eq!(refusal.map(|error| error.kind()), Some(ErrorKind::WouldBlock));
        let mut ready = Vec::new();
        let mut bytes = [0; 4];
        reader.read_exact(&mut bytes).expect("they were written");
        assert!(ring.peek() && &bytes == b"abcd");
        ring.enter(Wait::Until(Mono::NEVER), &mut ready).expect("the ring works");
        assert!(matches!(ready[..], [Ready::Socket(KEY, Readiness { readable: true, .. })]));
    }

    #[test]
    fn a_wake_up_is_submitted_by_the_next_io_uring_enter() {
        let (Some((mut ring, _a, _b)), Some((other, _c, _d))) = (watching(), watching()) else { return };
        assert!(!ring.has_unsubmitted());
        other.bell.begin_sleep();
        ring.wake(&other.bell);
        assert!(ring.has_unsubmitted());
        ring.enter(Wait::No, &mut Vec::new()).expect("the ring works");
        assert!(!ring.has_unsubmitted());
    }

    #[test]
    fn a_wait_is_not_counted_as_iowait_where_the_kernel_allows() {
        let Some((ring, _here, _there)) = watching() else { return };
        assert_eq!(
            ring.wait_flags.contains(EnterFlags::NO_IOWAIT),
            ring.ring.params().is_feature_no_iowait()
        );
    }

    #[test]
    fn advice_names_what_denies_io_uring() {
        for (errno, sysctl, has_filter, words) in [
            (libc::ENOSYS, Some(0), true, "(errno 38), as the default seccomp profile"),
            (libc::ENOSYS, None, true, "Podman and CRI-O"),
            (libc::ENOSYS, Some(2), true, "in the profile and set the sysctl to 0"),
            (libc::ENOSYS, None, false, "this kernel has no io_uring"),
            (libc::EPERM, Some(2), false, "kernel.io_uring_disabled is 2: set it to 0"),
            (libc::EPERM, Some(0), true, "(errno 1), as the default seccomp profile"),
            (libc::EACCES, Some(0), false, "SELinux"),
        ] {
            let advice = RingUnavailable::classify(errno, sysctl, has_filter).to_string();
            assert!(advice.contains(words), "{errno} {sysctl:?} {has_filter}: {advice}");
        }
    }
}
