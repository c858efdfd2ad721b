//! Lets a test that runs under callgrind choose what is counted.

use std::process::Command;

/// Tells callgrind to instrument this process from now on.
pub fn start_counting() {
    let pid = format!("--pid={}", std::process::id());
    let arguments = [&pid, "--max-invoke-ms=0", "instrumentation", "on"];
    let mut vgdb = Command::new("vgdb").args(arguments).spawn().expect("valgrind includes vgdb");
    // Valgrind polls for commands only while the process runs.
    while vgdb.try_wait().expect("vgdb is a child").is_none() {}
    assert!(vgdb.wait().is_ok_and(|status| status.success()));
}
