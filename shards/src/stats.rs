//! A core's counters, readable by other threads.
//!
//! Only the core writes them, once a turn. A reader may see a mix of values from two turns.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::backend::Calls;

/// The counters and gauges of one core.
#[derive(Default, Debug)]
pub struct Stats {
    turns: AtomicU64,
    recv: AtomicU64,
    send: AtomicU64,
    sendfile: AtomicU64,
    pwritev: AtomicU64,
    enter: AtomicU64,
    file_ops: AtomicU64,
    wake: AtomicU64,
    other: AtomicU64,
    connections: AtomicU64,
    channel_backlog: AtomicU64,
    channel_backlog_max: AtomicU64,
    channel_pauses: AtomicU64,
    closed_idle: AtomicU64,
    closed_bad_length: AtomicU64,
    closed_short_file: AtomicU64,
    closed_stalled: AtomicU64,
    detours: AtomicU64,
    buffer_bytes: AtomicU64,
    read_buffer_bytes: AtomicU64,
    direct_reads: AtomicU64,
    jobs: AtomicU64,
}

/// [`Stats`] at one moment.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Snapshot {
    /// Turns run.
    pub turns: u64,
    /// System calls by kind.
    pub calls: Calls,
    /// Open connections.
    pub connections: u64,
    /// Messages to other cores that wait for channel capacity.
    pub channel_backlog: u64,
    /// The largest backlog that one channel has had.
    pub channel_backlog_max: u64,
    /// Turns after which reading paused because of a channel backlog.
    pub channel_pauses: u64,
    /// Connections closed by `connections.max.idle.ms`.
    pub closed_idle: u64,
    /// Connections closed because of an invalid frame length.
    pub closed_bad_length: u64,
    /// Connections closed because a file ended within a queued range.
    pub closed_short_file: u64,
    /// Connections closed because they did not read their last responses, or stalled while holding memory
    /// that others needed.
    pub closed_stalled: u64,
    /// Files whose appends currently go through worker threads.
    pub detours: u64,
    /// Bytes of buffers that the whole node holds.
    pub buffer_bytes: u64,
    /// The size of this core's file read buffers.
    pub read_buffer_bytes: u64,
    /// Reads that used direct I/O.
    pub direct_reads: u64,
    /// Queued and running jobs.
    pub jobs: u64,
}

impl Stats {
    /// Publishes the core's counters.
    pub fn publish(&self, now: &Snapshot) {
        let pairs = [
            (&self.turns, now.turns),
            (&self.recv, now.calls.recv),
            (&self.send, now.calls.send),
            (&self.sendfile, now.calls.sendfile),
            (&self.pwritev, now.calls.pwritev),
            (&self.enter, now.calls.enter),
            (&self.file_ops, now.calls.file_ops),
            (&self.wake, now.calls.wake),
            (&self.other, now.calls.other),
            (&self.connections, now.connections),
            (&self.channel_backlog, now.channel_backlog),
            (&self.channel_backlog_max, now.channel_backlog_max),
            (&self.channel_pauses, now.channel_pauses),
            (&self.closed_idle, now.closed_idle),
            (&self.closed_bad_length, now.closed_bad_length),
            (&self.closed_short_file, now.closed_short_file),
            (&self.closed_stalled, now.closed_stalled),
            (&self.detours, now.detours),
            (&self.buffer_bytes, now.buffer_bytes),
            (&self.read_buffer_bytes, now.read_buffer_bytes),
            (&self.direct_reads, now.direct_reads),
            (&self.jobs, now.jobs),
        ];
        for (cell, value) in pairs {
            cell.store(value, Ordering::Relaxed);
        }
    }

    #[must_use]
    pub fn read(&self) -> Snapshot {
        let get = |cell: &AtomicU64| cell.load(Ordering::Relaxed);
        Snapshot {
            turns: get(&self.turns),
            calls: Calls {
                recv: get(&self.recv),
                send: get(&self.send),
                sendfile: get(&self.sendfile),
                pwritev: get(&self.pwritev),
                enter: get(&self.enter),
                file_ops: get(&self.file_ops),
                wake: get(&self.wake),
                other: get(&self.other),
            },
            connections: get(&self.connections),
            channel_backlog: get(&self.channel_backlog),
            channel_backlog_max: get(&self.channel_backlog_max),
            channel_pauses: get(&self.channel_pauses),
            closed_idle: get(&self.closed_idle),
            closed_bad_length: get(&self.closed_bad_length),
            closed_short_file: get(&self.closed_short_file),
            closed_stalled: get(&self.closed_stalled),
            detours: get(&self.detours),
            buffer_bytes: get(&self.buffer_bytes),
            read_buffer_bytes: get(&self.read_buffer_bytes),
            direct_reads: get(&self.direct_reads),
            jobs: get(&self.jobs),
        }
    }
}
