//! Links with the names of Kafka's scripts, so that what calls those finds this binary.
//!
//! Invariant: a file that is no link is never taken away.

use crate::{cli, console};
use std::fmt::Write as _;
use std::io::ErrorKind;
use std::os::unix::fs::symlink;
use std::path::Path;

/// Makes all links in a directory and returns the exit code: 1 where one could not be made.
pub fn run(dir: &str) -> u8 {
    let target = match std::env::current_exe() {
        Ok(target) => target,
        Err(e) => {
            console::complain(&format!("corelog: this executable is not found: {e}"));
            return 1;
        }
    };
    if let Err(e) = std::fs::create_dir_all(dir) {
        console::complain(&format!("corelog: {dir}: {e}"));
        return 1;
    }
    let (mut made, mut code) = (String::new(), 0);
    for script in cli::SCRIPTS.into_iter().chain(tools::TOOLS.iter().map(|tool| tool.script)) {
        let link = Path::new(dir).join(script);
        match make(&target, &link) {
            Ok(()) => drop(writeln!(made, "{}", link.display())),
            Err(e) => {
                let is_file = e.kind() == ErrorKind::AlreadyExists;
                let hint =
                    if is_file { "; only links are replaced, so choose another directory" } else { "" };
                console::complain(&format!("corelog: {}: {e}{hint}", link.display()));
                code = 1;
            }
        }
    }
    console::answer(&made, code)
}

fn make(target: &Path, link: &Path) -> std::io::Result<()> {
    match symlink(target, link) {
        Err(e) if e.kind() == ErrorKind::AlreadyExists && link.is_symlink() => {
            std::fs::remove_file(link)?;
            symlink(target, link)
        }
        made => made,
    }
}
