//! `-daemon`: runs the same command line in the background, and waits for the outcome of its start.
//!
//! The daemon's standard input is a socket to the caller. It writes its errors there. Once it has started, it
//! writes a zero byte and the text for the caller's standard output, and shuts the socket down.
//!
//! Invariant: the daemon has none of the caller's descriptors, so no reader of a pipe waits for its exit.

use crate::{os, output};
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

/// Set in the daemon's environment.
pub(super) const VARIABLE: &str = "CORELOG_DETACHED";

/// Returns the caller's exit code, or `None` if the daemon is still starting after `timeout`. Without `out`,
/// the daemon's output goes to the caller's standard error until it has started.
pub fn start(
    out: Option<File>,
    timeout: Duration,
    prepare: impl FnOnce(&mut Command),
) -> io::Result<Option<u8>> {
    let (mut socket, other_end) = UnixStream::pair()?;
    socket.set_read_timeout(Some(timeout))?;
    let out = out.map_or_else(|| other_end.as_fd().try_clone_to_owned(), |file| Ok(file.into()))?;
    let mut args = std::env::args_os();
    let mut command = Command::new(std::env::current_exe()?);
    command.arg0(args.next().unwrap_or_default()).args(args.filter(|arg| arg != "-daemon"));
    command.env(VARIABLE, "true").stdin(OwnedFd::from(other_end)).stdout(out.try_clone()?).stderr(out);
    prepare(&mut command);
    os::detach(&mut command);
    let mut daemon = command.process_group(0).spawn()?;
    // It holds the other end, which must close when the daemon exits.
    drop(command);
    let mut received = Vec::new();
    let has_timed_out = socket.read_to_end(&mut received).is_err();
    let received = String::from_utf8_lossy(&received);
    let (errors, result) = received.split_once('\0').map_or((&*received, None), |(a, b)| (a, Some(b)));
    errors.lines().for_each(output::print_error);
    match result {
        Some(text) => return Ok(Some(output::print(text, 0))),
        None if has_timed_out => return Ok((!errors.is_empty()).then_some(1)),
        None => {}
    }
    let status = daemon.wait()?;
    if errors.is_empty() {
        output::print_error(&format!("corelog: the process exited during its start ({status})"));
    }
    Ok(Some(1))
}

pub fn is_detached() -> bool {
    std::env::var_os(VARIABLE).is_some()
}

/// Ends the caller's wait. Fails if no caller waits any more.
pub fn report_started(text: &str) -> io::Result<()> {
    send(&format!("\0{text}"))?.shutdown(Shutdown::Write)
}

/// Does nothing unless a caller waits.
pub fn report_error(why: &str) {
    let _ = send(&format!("corelog: {}\n", output::visible(why)));
}

fn send(text: &str) -> io::Result<UnixStream> {
    if !is_detached() {
        return Err(io::ErrorKind::NotConnected.into());
    }
    let mut socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    socket.write_all(text.as_bytes()).map(|()| socket)
}
