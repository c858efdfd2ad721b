//! Helpers that format, start, kill and stop nodes of the built binary.
//!
//! Readiness probes use hand-encoded requests, so that a codec bug cannot hide itself. Ledgers of many
//! records use the client crate.
//!
//! Invariant: dropping a value ends its processes and removes its folder.

pub mod archive;
pub mod balancing;
pub mod clock;
pub mod cluster;
pub mod end_txn;
pub mod folder;
pub mod fuse;
pub mod hostile;
pub mod http;
pub mod kdc;
pub mod lease;
pub mod ledger;
pub mod load;
pub mod members;
pub mod metadata_log;
pub mod mount;
pub mod node;
pub mod ports;
pub mod probe;
pub mod process;
pub mod prometheus;
pub mod proxy;
pub mod queue;
pub mod release;
pub mod requests;
pub mod runtime;
pub mod scrape;
pub mod script;
pub mod seaweedfs;
pub mod seccomp;
pub mod sockets;
pub mod tiered;
pub mod tmpfs;
pub mod tools;
pub mod transactions;
pub mod wire;

pub use skips::skipped;

use std::path::PathBuf;
use std::process::Command;

/// The binary under test: `CORELOG_BIN`, or the one cargo built beside the test program.
pub fn binary() -> PathBuf {
    if let Some(path) = std::env::var_os("CORELOG_BIN") {
        return path.into();
    }
    let own = std::env::current_exe().expect("a process knows its program");
    let near = own.ancestors().skip(1).map(|dir| dir.join("corelog"));
    near.take(5).find(|path| path.is_file()).unwrap_or_else(|| {
        panic!("no corelog beside {}: run `cargo build`, or set CORELOG_BIN", own.display())
    })
}

/// Whether the log lacks this text. Panics if the binary lacks it too, since the check would then prove
/// nothing.
pub fn lacks(log: &str, text: &str) -> bool {
    let known = Command::new("grep").args(["-qF", "--", text]).arg(binary()).status();
    assert!(known.expect("grep is installed").success(), "the binary has no message with {text:?}");
    !log.contains(text)
}
