//! Frozen processes and file systems, and the time limit of a round.
//!
//! Invariant: nothing stays frozen, however this process ends. A shell in a process group of its own freezes
//! the target, and thaws it when its standard input closes.

use std::ffi::OsStr;
use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use kafka_client::signals;

use crate::measurements::headline::loop_device::LoopDevice;
use crate::rig::machine;
use crate::{clock, sys};

/// Thaws its target when dropped. There is one at a time.
pub struct Frozen(Child);

/// The shell of the latest [`Frozen`], which must not be killed.
static SHELL_PID: AtomicU32 = AtomicU32::new(0);

impl Frozen {
    pub fn process(pid: u32) -> io::Result<Self> {
        Self::start("kill -STOP", "kill -CONT", pid.to_string().as_ref())
    }

    pub fn disk(device: &LoopDevice) -> io::Result<Self> {
        Self::start(r#"mountpoint -q "$0" && fsfreeze -f"#, "fsfreeze -u", device.dir.as_os_str())
    }

    fn start(freeze: &str, thaw: &str, target: &OsStr) -> io::Result<Self> {
        let script = format!(
            r#"trap '' HUP INT TERM PIPE; read _ && {freeze} "$0" || exit; echo; read _; {thaw} "$0""#
        );
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).arg(target).process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut frozen = Self(shell.spawn()?);
        SHELL_PID.store(frozen.0.id(), Ordering::SeqCst);
        io::Write::write_all(frozen.0.stdin.as_mut().expect("the input is piped"), b"\n")?;
        let done = frozen.0.stdout.as_mut().expect("the output is piped").read_exact(&mut [0]);
        done.map(|()| frozen).map_err(|_| io::Error::other(format!("cannot freeze {}", target.display())))
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        // This closes the shell's input first.
        let _ = self.0.wait();
    }
}

/// Runs `work`. After `seconds_max` or Ctrl-C it kills the nodes and the producer, which ends every wait.
pub fn with_time_limit<T>(seconds_max: f64, work: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let begin = clock::now();
    let check = move || match clock::seconds_since(begin) {
        _ if signals::is_stopped() => Err(io::Error::from(io::ErrorKind::Interrupted)),
        seconds if seconds > seconds_max => Err(io::Error::other(format!("took over {seconds_max:.0} s"))),
        _ => Ok(()),
    };
    check()?;
    std::thread::scope(|scope| {
        let (_working, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(Duration::from_millis(250)) == Err(RecvTimeoutError::Timeout) {
                if check().is_err() {
                    kill_children();
                }
            }
        });
        let result = work();
        check().and(result)
    })
}

/// Kafka's JVMs are children too, since this process adopts orphans.
pub fn kill_children() {
    for pid in machine::children().into_iter().filter(|pid| *pid != SHELL_PID.load(Ordering::SeqCst)) {
        let _ = sys::signal(pid, libc::SIGKILL);
    }
}
