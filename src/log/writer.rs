//! The thread that writes log messages, so that a slow reader blocks no caller.
//!
//! The queue is bounded in bytes. When it is full, messages are dropped, and their count is logged in their
//! place.
//!
//! Invariants: `put` never blocks; `flush` honours its timeout; messages keep their order.

use std::io::{ErrorKind, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::time::Duration;

/// The maximum size of all queued messages. A busy startup logs about a tenth of this.
const QUEUE_BYTES_MAX: usize = 1 << 20;
/// The overhead of a queued message.
const LINE_BYTES: usize = 64;

/// A handle for all threads.
pub struct Writer {
    entries: Sender<Entry>,
    counts: Arc<Counts>,
}

#[derive(Default)]
struct Counts {
    waiting_bytes: AtomicUsize,
    /// Lines dropped since the count was last written.
    dropped: AtomicU64,
    /// Messages dropped since the start.
    dropped_ever: AtomicU64,
}

enum Entry {
    Line {
        text: String,
        /// Messages dropped directly before this one.
        dropped: u64,
    },
    Flush(Sender<()>),
}

impl Writer {
    /// Starts the thread. `notice` formats the message that reports drops.
    pub fn start(
        out: impl Write + Send + 'static,
        notice: impl Fn(u64) -> String + Send + 'static,
    ) -> std::io::Result<Writer> {
        let (entries, taken) = channel();
        let counts = Arc::new(Counts::default());
        let own = counts.clone();
        std::thread::Builder::new().name("log".into()).spawn(move || write(out, &notice, &taken, &own))?;
        Ok(Writer { entries, counts })
    }

    /// Queues a message, or drops it if the queue is full.
    pub fn put(&self, text: String) {
        let size = text.len() + LINE_BYTES;
        let waiting = self.counts.waiting_bytes.fetch_add(size, Ordering::Relaxed);
        if waiting + size > QUEUE_BYTES_MAX {
            self.counts.waiting_bytes.fetch_sub(size, Ordering::Relaxed);
            self.counts.dropped.fetch_add(1, Ordering::Relaxed);
            self.counts.dropped_ever.fetch_add(1, Ordering::Relaxed);
            return;
        }
        let dropped = self.counts.dropped.swap(0, Ordering::Relaxed);
        // The thread ends only with the process.
        let _ = self.entries.send(Entry::Line { text, dropped });
    }

    pub fn dropped_count(&self) -> u64 {
        self.counts.dropped_ever.load(Ordering::Relaxed)
    }

    /// Waits until all queued messages have been written, but not longer than `limit`.
    pub fn flush(&self, limit: Duration) {
        let (done, waited) = channel();
        if self.entries.send(Entry::Flush(done)).is_ok() {
            let _ = waited.recv_timeout(limit);
        }
    }
}

fn write(mut out: impl Write, notice: &dyn Fn(u64) -> String, entries: &Receiver<Entry>, counts: &Counts) {
    let report_drops = |out: &mut dyn Write, dropped: u64| {
        if dropped > 0 {
            write_whole(out, notice(dropped).as_bytes());
        }
    };
    loop {
        let entry = match entries.try_recv() {
            Err(TryRecvError::Empty) => {
                // Reports drops now, because the next message may be hours away.
                report_drops(&mut out, counts.dropped.swap(0, Ordering::Relaxed));
                entries.recv().ok()
            }
            entry => entry.ok(),
        };
        match entry {
            Some(Entry::Line { text, dropped }) => {
                report_drops(&mut out, dropped);
                write_whole(&mut out, text.as_bytes());
                counts.waiting_bytes.fetch_sub(text.len() + LINE_BYTES, Ordering::Relaxed);
            }
            Some(Entry::Flush(done)) => {
                report_drops(&mut out, counts.dropped.swap(0, Ordering::Relaxed));
                let _ = done.send(());
            }
            None => return,
        }
    }
}

/// Writes a message, even if the reader has made the descriptor non-blocking. A write error drops the
/// message, since it must not stop the node.
fn write_whole(out: &mut dyn Write, mut text: &[u8]) {
    while !text.is_empty() {
        match out.write(text) {
            Ok(0) => return,
            Ok(count) => text = &text[count..],
            Err(e) if e.kind() == ErrorKind::Interrupted => {}
            Err(e) if e.kind() == ErrorKind::WouldBlock => std::thread::sleep(Duration::from_millis(10)),
            Err(_) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Mutex, OnceLock};

    /// A reader that blocks until `open` is set.
    #[derive(Clone, Default)]
    struct Stalled {
        open: Arc<OnceLock<()>>,
        read: Arc<Mutex<String>>,
    }

    impl Write for Stalled {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.open.wait();
            self.read.lock().expect("not poisoned").push_str(std::str::from_utf8(bytes).expect("text"));
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn stalled_reader_causes_counted_drops_without_blocking() {
        let reader = Stalled::default();
        let writer = Writer::start(reader.clone(), |count| format!("{count} missing\n")).expect("a thread");
        let line = |number: usize| format!("{number:0width$}\n", width = (1 << 10) - LINE_BYTES - 1);
        let fits = QUEUE_BYTES_MAX >> 10;
        (0..fits + 5).for_each(|number| writer.put(line(number)));
        writer.flush(Duration::ZERO);
        reader.open.set(()).expect("closed until now");
        writer.flush(Duration::MAX);
        writer.put("behind\n".into());
        writer.flush(Duration::MAX);
        let read = reader.read.lock().expect("not poisoned").clone();
        let expected: String = (0..fits).map(line).collect();
        assert_eq!(read, expected + "5 missing\nbehind\n");
    }
}
