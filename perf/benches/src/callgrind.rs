//! Lets a program that runs under callgrind choose what is counted, and read the count while it runs.
//!
//! It talks to valgrind through client requests: instructions that do nothing on a real CPU.

use std::arch::asm;
use std::ffi::OsString;
use std::io::{self, Read, StdinLock};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The codes of `valgrind.h` and `callgrind.h`.
const MONITOR_COMMAND: usize = 0x1202;
const DUMP_STATS: usize = 0x4354_0000;
const ZERO_STATS: usize = 0x4354_0001;
const TOGGLE_COLLECT: usize = 0x4354_0002;
const START_INSTRUMENTATION: usize = 0x4354_0004;
const STOP_INSTRUMENTATION: usize = 0x4354_0005;

const NO_REP_INSTRUCTIONS: &str =
    "glibc.cpu.x86_rep_movsb_threshold=0x10000000:glibc.cpu.x86_rep_stosb_threshold=0x10000000";

/// Glibc merges its fast bins all at once, in whichever allocation comes next. A counted one would pay for
/// what the rest of the program has freed.
const NO_FAST_BINS: &str = "glibc.malloc.mxfast=0";
/// As in a node (`src/os.rs`). Otherwise glibc adapts it to what the program has freed.
const MMAP_THRESHOLD: &str = "glibc.malloc.mmap_threshold=0x100000";

/// A pipe's capacity. One status is far smaller.
const STATUS_SIZE_MAX: usize = 64 << 10;

/// A command that runs `program` so that it can use a [`Counter`]. Its standard input and output are taken:
/// valgrind responds to a request in its log, which the program reads from a pipe.
pub fn command(program: &Path, profile: &Path) -> io::Result<Command> {
    let (reader, writer) = io::pipe()?;
    let mut out_file = OsString::from("--callgrind-out-file=");
    out_file.push(profile);
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--tool=callgrind", "--quiet", "--log-fd=1", "--vgdb=no"]);
    valgrind.args(["--instr-atstart=no", "--collect-atstart=no"]);
    valgrind.args(["--dump-line=no", "--compress-strings=no", "--compress-pos=no"]);
    // Callgrind counts `rep movsb` as one instruction for each byte, twenty times what a copy costs.
    valgrind.env("GLIBC_TUNABLES", [NO_REP_INSTRUCTIONS, NO_FAST_BINS, MMAP_THRESHOLD].join(":"));
    // The caller may run under a preloaded library that fakes the clock.
    valgrind.arg(out_file).arg(program).stdin(reader).stdout(writer).env_remove("LD_PRELOAD");
    Ok(valgrind)
}

/// Counts the instructions of the main thread between calls of [`toggle`].
pub struct Counter {
    log: StdinLock<'static>,
    status: Vec<u8>,
    is_instrumented: bool,
    /// The result of the last read.
    count: u64,
    profile: PathBuf,
    dumps_count: u32,
}

impl Counter {
    /// For a program that was started by [`command`] with this `profile`.
    #[must_use]
    pub fn new(profile: PathBuf) -> Self {
        let log = io::stdin().lock();
        Self {
            log,
            status: vec![0; STATUS_SIZE_MAX],
            is_instrumented: false,
            count: 0,
            profile,
            dumps_count: 0,
        }
    }

    /// Nothing is counted without instrumentation, and the program runs ten times as fast. But after each
    /// change, valgrind translates all code again.
    pub fn set_instrumented(&mut self, is_instrumented: bool) {
        if std::mem::replace(&mut self.is_instrumented, is_instrumented) != is_instrumented {
            request(if is_instrumented { START_INSTRUMENTATION } else { STOP_INSTRUMENTATION }, 0);
            self.reset();
        }
    }

    /// The instructions since the last reset or dump. Call it while the counting is toggled off.
    pub fn read(&mut self) -> u64 {
        request(MONITOR_COMMAND, c"status internal".as_ptr().expose_provenance());
        let size = self.log.read(&mut self.status).expect("valgrind's log is a pipe");
        let status = str::from_utf8(&self.status[..size]).expect("the status is text");
        let count = status.lines().find_map(|line| line.strip_prefix("events-1: ")?.trim().parse().ok());
        self.count = count.expect("callgrind's status has the count of the main thread");
        self.count
    }

    #[must_use]
    pub fn last_read(&self) -> u64 {
        self.count
    }

    pub fn reset(&mut self) {
        request(ZERO_STATS, 0);
        self.count = 0;
    }

    /// Returns the profile since the last reset or dump, in callgrind's format.
    pub fn dump(&mut self) -> String {
        request(DUMP_STATS, 0);
        self.count = 0;
        self.dumps_count += 1;
        let path = self.profile.with_added_extension(self.dumps_count.to_string());
        let profile = std::fs::read_to_string(&path).expect("callgrind has written the profile");
        std::fs::remove_file(path).expect("the profile is this program's");
        profile
    }
}

/// Starts or stops the counting.
#[inline]
pub fn toggle() {
    request(TOGGLE_COLLECT, 0);
}

#[inline]
fn request(code: usize, argument: usize) {
    let arguments = [code, argument, 0, 0, 0, 0];
    #[cfg(target_arch = "x86_64")]
    // SAFETY: the rotations add up to two whole ones, and the exchange changes nothing. Valgrind reads the
    // arguments, and writes its result to rdx.
    unsafe {
        asm!(
            "rol rdi, 3", "rol rdi, 13", "rol rdi, 61", "rol rdi, 51", "xchg rbx, rbx",
            in("rax") arguments.as_ptr(), inout("rdx") 0_usize => _, options(nostack),
        );
    }
    #[cfg(target_arch = "aarch64")]
    // SAFETY: the rotations add up to two whole ones, and the `orr` changes nothing. Valgrind reads the
    // arguments, and writes its result to x3.
    unsafe {
        asm!(
            "ror x12, x12, #3", "ror x12, x12, #13", "ror x12, x12, #51", "ror x12, x12, #61",
            "orr x10, x10, x10",
            in("x4") arguments.as_ptr(), inout("x3") 0_usize => _, options(nostack),
        );
    }
}
