//! The screen and the first serial port. A thread writes to them, so that a stopped terminal cannot stall the
//! supervisor.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

const QUEUED_LINES_MAX: usize = 1024;
static QUEUE: OnceLock<SyncSender<String>> = OnceLock::new();
static PENDING: AtomicUsize = AtomicUsize::new(0);

macro_rules! say {
    ($($argument:tt)*) => { $crate::console::print(&format!($($argument)*)) };
}
pub(crate) use say;

pub fn open() {
    let open = |path: &&str| File::options().write(true).custom_flags(libc::O_NOCTTY).open(path).ok();
    let mut terminals: Vec<File> = ["/dev/tty0", "/dev/ttyS0"].iter().filter_map(open).collect();
    let (sender, lines) = sync_channel::<String>(QUEUED_LINES_MAX);
    QUEUE.get_or_init(|| sender);
    std::thread::spawn(move || {
        for line in lines {
            let line: String =
                line.chars().map(|c| if c.is_control() { ' ' } else { c }).chain(['\n']).collect();
            for terminal in &mut terminals {
                let _ = terminal.write_all(line.as_bytes());
            }
            PENDING.fetch_sub(1, Ordering::Relaxed);
        }
    });
}

pub fn print(text: &str) {
    text.lines().for_each(|line| enqueue(format!("appliance: {line}")));
}

/// Copies a child's output to the console. Half of the queue stays free for our own messages.
pub fn forward(output: impl Read + Send + 'static) {
    std::thread::spawn(move || {
        for line in BufReader::new(output).split(b'\n').map_while(Result::ok) {
            while PENDING.load(Ordering::Relaxed) > QUEUED_LINES_MAX / 2 {
                std::thread::sleep(Duration::from_millis(100));
            }
            enqueue(String::from_utf8_lossy(&line).into_owned());
        }
    });
}

/// Waits up to five seconds for the queued lines.
pub fn flush() {
    for _ in 0..25 {
        std::thread::sleep(Duration::from_millis(200));
        if PENDING.load(Ordering::Relaxed) == 0 {
            break;
        }
    }
}

fn enqueue(line: String) {
    let line = crate::log::record(&line);
    PENDING.fetch_add(1, Ordering::Relaxed);
    if QUEUE.get().is_none_or(|queue| queue.try_send(line).is_err()) {
        PENDING.fetch_sub(1, Ordering::Relaxed);
    }
}
