//! The lists in `suites/`: which tests a suite has, and why some do not pass.
//!
//! A line is `NAME`, `NAME SKIP reason` for a test that cannot run, or `NAME XFAIL reason` for one whose
//! failure is not Corelog's. The tests after a line `[SECTION]` need other settings, and get a cluster of
//! their own.

use crate::results::Word;

pub struct Test<'a> {
    pub name: &'a str,
    /// Empty before the first section.
    pub section: &'a str,
    expected: Word,
    reason: &'a str,
}

pub fn parse(text: &str) -> Result<Vec<Test<'_>>, String> {
    let mut tests = Vec::new();
    let mut section = "";
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            section = name;
            continue;
        }
        let (name, expected, reason) = match line.splitn(3, ' ').collect::<Vec<_>>()[..] {
            [name] => (name, Word::Pass, ""),
            [name, "SKIP", reason] => (name, Word::Skip, reason),
            [name, "XFAIL", reason] => (name, Word::ExpectedFail, reason),
            _ => return Err(format!("expected NAME, or NAME SKIP or XFAIL and a reason: {line}")),
        };
        tests.push(Test { name, section, expected, reason });
    }
    Ok(tests)
}

impl Test<'_> {
    pub fn can_run(&self) -> bool {
        self.expected != Word::Skip
    }

    /// Returns the outcome and its reason. `output` has lines of the form `WORD NAME SECONDS [reason]`.
    pub fn judge(&self, output: &str) -> (Word, String) {
        let mut rows = output.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let row = rows.find(|row| row.get(1) == Some(&self.name)).unwrap_or_default();
        match (self.expected, row.as_slice()) {
            (Word::Skip, _) | (Word::ExpectedFail, ["FAIL", ..]) => (self.expected, self.reason.to_owned()),
            (_, ["PASS", ..]) => (Word::Pass, String::new()),
            (_, ["SKIP", _, _, why @ ..]) => {
                (Word::Fail, format!("skipped itself {}", why.join(" ")).trim_end().to_owned())
            }
            (_, [_, _, _, why @ ..]) if !why.is_empty() => (Word::Fail, why.join(" ")),
            (_, []) => (Word::Fail, "the suite ended without its result".to_owned()),
            _ => (Word::Fail, "not explained yet".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listed_reason_excuses_a_test_that_does_not_pass() {
        let list = "# A comment.\npasses\nfails\nskips\nlost\n[other]\nknown XFAIL on Kafka too\n\
                    fixed XFAIL on Kafka too\nhung XFAIL on Kafka too\nunable SKIP needs more\n";
        let output = "PASS passes 1s\nFAIL fails 1s  timed out\nSKIP skips 0s\nPASS lost_not 1s\n\
                      FAIL known 1s\nPASS fixed 1s\n";
        let line = |test: &Test| {
            let (word, reason) = test.judge(output);
            format!("{}/{} {word:?} {reason}", test.section, test.name)
        };
        let expected = [
            "/passes Pass ",
            "/fails Fail timed out",
            "/skips Fail skipped itself",
            "/lost Fail the suite ended without its result",
            "other/known ExpectedFail on Kafka too",
            "other/fixed Pass ",
            "other/hung Fail the suite ended without its result",
            "other/unable Skip needs more",
        ];
        assert_eq!(parse(list).expect("a valid list").iter().map(line).collect::<Vec<_>>(), expected);
        assert!(parse("unable SKIP").is_err());
    }
}
