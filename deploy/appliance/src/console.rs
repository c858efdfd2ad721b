//! The screen and the serial port.
//!
//! Invariant: each terminal has its own thread and bounded queue, so a stuck one loses its own lines, and
//! stalls neither the other terminal nor any caller.

use crate::kernel::Serial;
use crate::os;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const QUEUED_BYTES_MAX: usize = 256 << 10;
/// The rest of a child's longer line is dropped.
const LINE_BYTES_MAX: u64 = 16 << 10;
const EARLY_LINES_MAX: usize = 64;

macro_rules! say {
    ($($argument:tt)*) => { $crate::console::print(&format!($($argument)*)) };
}
pub(crate) use say;

struct Console {
    screen: Option<Terminal>,
    serial: Option<(Serial, Terminal)>,
    /// The first lines of this boot, for a serial port that only the config file names.
    early: Vec<String>,
}

struct Terminal {
    queue: Sender<String>,
    queued_bytes: Arc<AtomicUsize>,
    dropped_count: usize,
}

/// Opens the screen, and the serial port that the kernel uses.
pub fn open() {
    let open = || File::options().write(true).custom_flags(libc::O_NOCTTY).open("/dev/tty0");
    console().screen = Some(Terminal::start(open));
    set_serial(Serial::of_kernel(&os::read("/proc/cmdline")));
}

pub fn set_serial(serial: Serial) {
    let mut console = console();
    if console.serial.as_ref().is_some_and(|(current, _)| *current == serial) {
        return;
    }
    console.serial = serial.port.map(|port| {
        let path = format!("/dev/ttyS{port}");
        let mut terminal = Terminal::start(move || {
            os::open_serial(&path, serial.speed).inspect_err(|error| say!("warning: {path}: {error}"))
        });
        console.early.iter().for_each(|line| terminal.push(line, QUEUED_BYTES_MAX));
        (serial, terminal)
    });
}

pub fn print(text: &str) {
    text.lines().for_each(|line| enqueue(format!("appliance: {line}"), QUEUED_BYTES_MAX));
}

/// Copies a child's output to the console. Half of each queue stays free for our own messages.
pub fn forward(output: impl Read + Send + 'static) {
    let copy = move || {
        let mut output = BufReader::new(output);
        while let Some(line) = read_line(&mut output) {
            enqueue(line, QUEUED_BYTES_MAX / 2);
        }
    };
    if let Err(error) = std::thread::Builder::new().spawn(copy) {
        say!("warning: the output of a process is lost: {error}");
    }
}

/// Waits up to five seconds for the queued lines.
pub fn flush() {
    for _ in 0..25 {
        std::thread::sleep(Duration::from_millis(200));
        if console().terminals().all(|terminal| terminal.queued_bytes.load(Ordering::Relaxed) == 0) {
            break;
        }
    }
}

fn read_line(input: &mut impl BufRead) -> Option<String> {
    let mut line = Vec::new();
    input.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line).ok().filter(|size| *size > 0)?;
    if line.pop_if(|last| *last == b'\n').is_none() {
        input.skip_until(b'\n').ok()?;
    }
    Some(String::from_utf8_lossy(&line).into_owned())
}

fn enqueue(line: String, queued_bytes_max: usize) {
    let line = crate::log::record(&line).replace(char::is_control, " ");
    let mut console = console();
    console.terminals().for_each(|terminal| terminal.push(&line, queued_bytes_max));
    if console.early.len() < EARLY_LINES_MAX {
        console.early.push(line);
    }
}

fn console() -> MutexGuard<'static, Console> {
    static CONSOLE: Mutex<Console> = Mutex::new(Console { screen: None, serial: None, early: Vec::new() });
    CONSOLE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Console {
    fn terminals(&mut self) -> impl Iterator<Item = &mut Terminal> {
        self.screen.iter_mut().chain(self.serial.iter_mut().map(|(_, terminal)| terminal))
    }
}

impl Terminal {
    /// Opening and closing a serial port can block too, so the thread does both.
    fn start<W: Write>(open: impl FnOnce() -> io::Result<W> + Send + 'static) -> Terminal {
        let (queue, lines) = channel::<String>();
        let terminal = Terminal { queue, queued_bytes: Arc::default(), dropped_count: 0 };
        let queued_bytes = Arc::clone(&terminal.queued_bytes);
        std::thread::spawn(move || {
            let mut output = open();
            for line in lines {
                if let Ok(output) = &mut output {
                    let _ = output.write_all(line.as_bytes());
                }
                queued_bytes.fetch_sub(line.len(), Ordering::Relaxed);
            }
        });
        terminal
    }

    fn push(&mut self, line: &str, queued_bytes_max: usize) {
        if self.queued_bytes.load(Ordering::Relaxed) >= queued_bytes_max {
            self.dropped_count += 1;
            return;
        }
        let text = match std::mem::take(&mut self.dropped_count) {
            0 => format!("{line}\n"),
            count => format!("appliance: {count} lines dropped\n{line}\n"),
        };
        self.queued_bytes.fetch_add(text.len(), Ordering::Relaxed);
        let _ = self.queue.send(text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixStream;

    #[test]
    fn stuck_serial_port_drops_its_own_lines_and_does_not_freeze_the_screen() {
        let [(screen, shown), (port, sent)] = [(); 2].map(|()| UnixStream::pair().unwrap());
        let (release, stuck) = channel::<()>();
        let serial = Terminal::start(move || stuck.recv().map(|()| port).map_err(io::Error::other));
        let screen = Some(Terminal::start(move || Ok(screen)));
        let mut console = Console { screen, serial: Some((Serial::default(), serial)), early: Vec::new() };
        let mut shown = BufReader::new(shown);
        for line in (10..50).map(|number| number.to_string()) {
            console.terminals().for_each(|terminal| terminal.push(&line, 9));
            assert_eq!(read_line(&mut shown), Some(line));
        }
        console.terminals().for_each(|terminal| terminal.push("ours", 18));
        release.send(()).unwrap();
        drop(console);
        assert_eq!(io::read_to_string(sent).unwrap(), "10\n11\n12\nappliance: 37 lines dropped\nours\n");
    }

    #[test]
    fn overlong_line_of_a_child_is_truncated() {
        let text = format!("{}\n\nlast", ".".repeat(100_000));
        let mut input = text.as_bytes();
        let sizes: Vec<usize> = std::iter::from_fn(|| read_line(&mut input)).map(|line| line.len()).collect();
        assert_eq!(sizes, [LINE_BYTES_MAX as usize, 0, 4]);
    }
}
