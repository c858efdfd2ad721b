//! One line per check and the closing line.

use std::time::Instant;

/// Counts the passed, failed and skipped checks.
pub struct Report {
    name: &'static str,
    passed: u32,
    failed: u32,
    skipped: u32,
}

impl Report {
    pub fn new(name: &'static str) -> Report {
        Report { name, passed: 0, failed: 0, skipped: 0 }
    }

    /// Runs one check: `Ok` carries a remark, `Err` the reason.
    pub fn check(&mut self, title: &str, check: impl FnOnce() -> Result<String, String>) -> bool {
        let began = Instant::now();
        let (word, text) = match check() {
            Ok(remark) => {
                self.passed += 1;
                ("PASS", remark)
            }
            Err(reason) => {
                self.failed += 1;
                ("FAIL", reason)
            }
        };
        println!("{word} {title} [{:.1} s] {text}", began.elapsed().as_secs_f64());
        word == "PASS"
    }

    pub fn skip(&mut self, title: &str, reason: &str) {
        self.skipped += 1;
        println!("SKIP {title} ({reason})");
        skips::record(title, reason);
    }

    /// For a check that lacks a tool or a privilege.
    pub fn skip_or_fail_in_ci(&mut self, title: &str, reason: &str) {
        if skips::is_ci() {
            self.check(title, || Err(reason.to_owned()));
        } else {
            self.skip(title, reason);
        }
    }

    /// Prints the summary and returns how many checks failed. Running no check, as after a misspelled name,
    /// is a failure.
    pub fn close(mut self) -> u32 {
        if self.passed + self.failed + self.skipped == 0 {
            self.check("there is something to check", || Err("no such name".into()));
        }
        println!("{}: {} passed, {} failed, {} skipped", self.name, self.passed, self.failed, self.skipped);
        self.failed
    }
}
