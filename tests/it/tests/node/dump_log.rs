//! Compares `corelog dump-log` with the output of Apache Kafka 4.4.0's script on files that Kafka wrote.
//!
//! To record again: `CORELOG_RECORD="$PWD/tests/compat/peer/kafka tool dump-log" cargo test -p it --test
//! dump_log`.

use it::binary;
use it::folder::Folder;
use it::script::{self, Runner};
use std::path::Path;
use std::process::Command;

#[test]
fn dump_log_prints_what_kafkas_script_prints() {
    let folder = Folder::new("dump-log");
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let segments = here.join("data/segments/.");
    let copied = Command::new("cp").arg("-r").arg(segments).arg(folder.path()).status();
    assert!(copied.is_ok_and(|status| status.success()));
    let binary = binary().display().to_string();
    let words = [("DIR", folder.path().display().to_string())];
    let runner = Runner {
        program: &[&binary, "dump-log"],
        folder: &folder,
        words: &words,
        plain: |l| Some(l.to_string()),
    };
    script::check(&here.join("golden/dump-log.txt"), &runner);
}
