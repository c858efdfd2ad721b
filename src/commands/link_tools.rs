//! Creates links to this binary under the names of Kafka's scripts. Each script gets two: Apache's name, and
//! the one without `.sh` that Confluent's packages use.
//!
//! Invariant: only symbolic links are replaced.

use crate::args::{self, Exit};
use crate::output;
use std::fmt::Write as _;
use std::io::ErrorKind;
use std::os::unix::fs::symlink;
use std::path::Path;

pub const HELP: &str = "\
Create links that are named after Kafka's scripts

Usage: corelog link-tools DIR

Called through such a link, for example kafka-topics.sh or kafka-topics, this executable acts as that script.
Existing links are replaced. Other files are left alone and reported, with exit code 1.
";

/// The Kafka scripts that this binary replaces, besides the tools.
const SCRIPTS: [&str; 3] = ["kafka-server-start.sh", "kafka-server-stop.sh", "kafka-storage.sh"];

pub fn scripts() -> impl Iterator<Item = &'static str> {
    SCRIPTS.into_iter().chain(tools::TOOLS.iter().map(|tool| tool.script))
}

/// Returns the directory.
pub fn parse(words: &[String]) -> Result<String, Exit> {
    args::check_help(HELP, words)?;
    match words {
        [] => Err(args::usage_error(HELP, "DIR is missing").into()),
        [dir] if !dir.starts_with('-') => Ok(dir.clone()),
        [.., last] => Err(args::unexpected(HELP, last).into()),
    }
}

/// Creates all links in a directory. Returns the exit code, which is 1 if any link failed.
pub fn run(dir: &str) -> u8 {
    let target = match std::env::current_exe() {
        Ok(target) => target,
        Err(e) => {
            output::print_error(&format!("corelog: this executable is not found: {e}"));
            return 1;
        }
    };
    if let Err(e) = std::fs::create_dir_all(dir) {
        output::print_error(&format!("corelog: {dir}: {e}"));
        return 1;
    }
    let (created, code) = create_links(&target, Path::new(dir));
    output::print(&created, code)
}

/// Returns the links that were created, one per line, and the exit code.
fn create_links(target: &Path, dir: &Path) -> (String, u8) {
    let mut created = String::new();
    let mut code = 0;
    for script in scripts().flat_map(|script| [script, script.trim_end_matches(".sh")]) {
        let link = dir.join(script);
        match create_link(target, &link) {
            Ok(()) => drop(writeln!(created, "{}", link.display())),
            Err(e) => {
                let is_file = e.kind() == ErrorKind::AlreadyExists;
                let hint =
                    if is_file { "; only links are replaced, so choose another directory" } else { "" };
                output::print_error(&format!("corelog: {}: {e}{hint}", link.display()));
                code = 1;
            }
        }
    }
    (created, code)
}

fn create_link(target: &Path, link: &Path) -> std::io::Result<()> {
    match symlink(target, link) {
        Err(e) if e.kind() == ErrorKind::AlreadyExists && link.is_symlink() => {
            std::fs::remove_file(link)?;
            symlink(target, link)
        }
        created => created,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_script_is_linked_with_and_without_sh_and_both_names_act_alike() {
        let dir = std::env::temp_dir().join(format!("corelog-link-tools-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let (_, code) = create_links(Path::new("corelog"), &dir);
        let entries = std::fs::read_dir(&dir).unwrap();
        let names: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        std::fs::remove_dir_all(&dir).unwrap();
        assert_eq!((code, names.len()), (0, 2 * (SCRIPTS.len() + tools::TOOLS.len())));
        let read = |name: &str| crate::cli::parse(name, ["--help".to_owned()].into_iter());
        for bare in names.iter().filter_map(|name| name.strip_suffix(".sh")) {
            assert!(names.iter().any(|name| name == bare), "{bare}");
            assert!(!matches!(read(bare), Err(Exit::Error(_))), "{bare}");
            assert_eq!(read(bare), read(&format!("{bare}.sh")));
        }
    }
}
