//! The binary's behaviour when stdout or stderr is blocked or cannot be written.

use it::folder::Folder;
use it::node::free_ports;
use it::process::Process;
use it::{binary, probe};
use std::io::{PipeReader, PipeWriter, Write, pipe};
use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

fn full_pipe() -> (PipeReader, PipeWriter) {
    let (reader, mut writer) = pipe().expect("a pipe");
    // SAFETY: the descriptor is open, and no memory is involved.
    let size = unsafe { libc::fcntl(writer.as_raw_fd(), libc::F_SETPIPE_SZ, 4096) };
    writer.write_all(&vec![b'x'; usize::try_from(size).expect("a size")]).expect("there is free space");
    (reader, writer)
}

#[test]
fn node_serves_and_stops_with_blocked_stdout_and_stderr() {
    let folder = Folder::new("stalled");
    let [broker, controller] = free_ports();
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}");
    let quorum = format!("controller.quorum.bootstrap.servers=127.0.0.1:{controller}");
    let out = full_pipe();
    let err = full_pipe();
    let mut command = Command::new(binary());
    command.args(["--log-level", "debug", "--override", &listeners, "--override", &quorum]);
    let mut node = Process::start(command.current_dir(folder.path()).stdout(out.1).stderr(err.1));
    let end = Instant::now() + Duration::from_secs(30);
    let until = |what: &str, holds: &mut dyn FnMut() -> bool| {
        while !holds() {
            assert!(Instant::now() < end, "never saw that {what}");
            std::thread::sleep(Duration::from_millis(10));
        }
    };
    until("the node serves", &mut || probe::serves(SocketAddr::from(([127, 0, 0, 1], broker))));
    let is_signalled = it::process::signal(node.id(), "TERM");
    assert!(is_signalled);
    let mut status = None;
    until("it ends", &mut || {
        status = node.try_wait().expect("a child process");
        status.is_some()
    });
    assert!(status.is_some_and(|status| status.success()), "{status:?}");
}

#[test]
fn failed_write_to_stdout_exits_with_1() {
    for args in [&["--help"][..], &["--version"], &["storage", "random-uuid"], &["stop", "--node-id", "4711"]]
    {
        let full =
            || Stdio::from(std::fs::File::options().write(true).open("/dev/full").expect("it is there"));
        let printed = Command::new(binary()).args(args).stdout(full()).output().expect("the binary runs");
        let text = String::from_utf8_lossy(&printed.stderr);
        assert_eq!(printed.status.code(), Some(1), "{args:?}: {text}");
        assert_eq!(text, "corelog: standard output: No space left on device (os error 28)\n", "{args:?}");
        let silent = Command::new(binary()).args(args).stdout(full()).stderr(full()).status();
        assert_eq!(silent.expect("the binary runs").code(), Some(1), "{args:?}");
    }
}
