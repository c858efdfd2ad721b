//! Counts executed instructions with callgrind, and attributes them to source lines.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

#[derive(Default, Debug)]
pub struct Profile {
    /// All executed instructions, including those in shared libraries.
    pub total: u64,
    /// The execution counts of the program's own instructions, by address.
    counts: BTreeMap<String, u64>,
}

impl Profile {
    /// Runs `program work count`.
    #[must_use]
    pub fn of(program: &Path, work: &str, count: u32) -> Self {
        let program = program.canonicalize().expect("the program was built");
        let mut valgrind = Command::new("valgrind");
        valgrind.args([
            "--tool=callgrind",
            "--callgrind-out-file=/dev/stdout",
            "--dump-instr=yes",
            "--dump-line=no",
        ]);
        valgrind
            .args(["--compress-pos=no", "--compress-strings=no"])
            .arg(&program)
            .args([work, &count.to_string()]);
        let text = output(&mut valgrind);
        let mut profile = Self::default();
        let mut is_own = false;
        let mut lines = text.lines();
        while let Some(line) = lines.next() {
            if let Some(object) = line.strip_prefix("ob=") {
                is_own = Path::new(object) == program;
            } else if line.starts_with("calls=") {
                // The next line has the callee's cost, which is also listed under the callee.
                lines.next();
            } else if let Some(total) = line.strip_prefix("summary: ") {
                profile.total = total.parse().expect("a count");
            } else if is_own
                && line.starts_with("0x")
                && let Some((address, count)) = line.split_once(' ')
            {
                *profile.counts.entry(address.to_owned()).or_default() +=
                    count.parse::<u64>().expect("a count");
            }
        }
        assert!(profile.total > 0, "callgrind prints a summary");
        profile
    }

    /// Subtracts the profile of a shorter run, which removes the cost of startup.
    #[must_use]
    pub fn without(mut self, shorter: &Self) -> Self {
        self.total -= shorter.total;
        self.counts.retain(|address, count| {
            *count = count.saturating_sub(shorter.counts.get(address).copied().unwrap_or(0));
            *count > 0
        });
        self
    }

    /// Sums the instructions of the source lines that `is_selected` accepts, including code inlined there.
    pub fn count_lines(&self, program: &Path, is_selected: impl Fn(&str, usize) -> bool) -> u64 {
        let text = output(Command::new("addr2line").arg("-aie").arg(program).args(self.counts.keys()));
        let mut known = BTreeMap::new();
        let mut sum = 0;
        // addr2line prints each address, its source line, and the lines that it was inlined into.
        for (locations, count) in text.split("\n0x").zip(self.counts.values()) {
            let mut locations = locations.lines().filter_map(|location| {
                let (file, number) = location.rsplit_once(':')?;
                Some((file, number.split(' ').next()?.parse().ok()?))
            });
            if locations.any(|(file, number)| {
                *known.entry((file, number)).or_insert_with(|| is_selected(file, number))
            }) {
                sum += count;
            }
        }
        sum
    }
}

fn output(command: &mut Command) -> String {
    // The test may run under a preloaded library that fakes the clock.
    let output = command.env_remove("LD_PRELOAD").output().expect("the tool was found");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}
