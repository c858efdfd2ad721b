//! The built binary as a process: where it is, a folder of its own, a node that is started, killed, stopped.
//!
//! To know that a node serves it speaks just enough of the protocol by itself: raw requests, written out here so that a fault
//! in the codec cannot hide itself. Books of many records are kept over the client crate. Nothing here knows what a test is about.
//!
//! Invariant: what a test started is gone when its values are dropped, and so is its folder.

pub mod archive;
pub mod cluster;
pub mod end_txn;
pub mod folder;
pub mod fuse;
pub mod hostile;
pub mod http;
pub mod kdc;
pub mod lease;
pub mod ledger;
pub mod members;
pub mod mount;
pub mod node;
pub mod ports;
pub mod probe;
pub mod process;
pub mod prometheus;
pub mod proxy;
pub mod requests;
pub mod scrape;
pub mod script;
pub mod seaweedfs;
pub mod seccomp;
pub mod tiered;
pub mod tmpfs;
pub mod tools;
pub mod transactions;
pub mod wire;

use std::io::Write;
use std::path::PathBuf;
use std::process::Command;

/// The binary under test: `CORELOG_BIN`, or the one cargo built beside the test program.
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("CORELOG_BIN") {
        return path.into();
    }
    let own = std::env::current_exe().expect("a process knows its program");
    let near = own.ancestors().skip(1).map(|dir| dir.join("corelog"));
    near.take(3).find(|path| path.is_file()).unwrap_or_else(|| {
        panic!("no corelog beside {}: run `cargo build`, or set CORELOG_BIN", own.display())
    })
}

/// Whether a log has nothing of this text. One for which the binary has no words is a fault of the test: that it cannot be
/// found would show nothing.
pub fn lacks(log: &str, text: &str) -> bool {
    let known = Command::new("grep").args(["-qF", "--", text]).arg(binary()).status();
    assert!(known.expect("grep is installed").success(), "the binary has no message with {text:?}");
    !log.contains(text)
}

/// Says why a test is skipped. Not by `eprintln!`, which cargo swallows when a test passes.
pub fn skipped(why: &str) {
    let _ = writeln!(std::io::stderr(), "skipped: {why}");
}
