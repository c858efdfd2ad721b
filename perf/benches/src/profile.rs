//! How often each instruction of a program was run, as callgrind counts it, and which lines of the source they belong to.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

/// See the module's comment.
#[derive(Default, Debug)]
pub struct Profile {
    /// All instructions, those of libraries too.
    pub total: u64,
    /// Those of the program itself, by address.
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
        let (mut profile, mut is_own) = (Self::default(), false);
        let mut lines = text.lines();
        while let Some(line) = lines.next() {
            if let Some(object) = line.strip_prefix("ob=") {
                is_own = Path::new(object) == program;
            } else if line.starts_with("calls=") {
                // The next line has what the callee cost, which stands there as well.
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
        assert!(profile.total > 0, "callgrind says how much it collected");
        profile
    }

    /// What was run more often than in a shorter run: free of what a start costs.
    #[must_use]
    pub fn without(mut self, shorter: &Self) -> Self {
        self.total -= shorter.total;
        self.counts.retain(|address, count| {
            *count = count.saturating_sub(shorter.counts.get(address).copied().unwrap_or(0));
            *count > 0
        });
        self
    }

    /// The instructions of some lines, named by file and number, with all that is inlined there.
    pub fn part(&self, program: &Path, is_meant: impl Fn(&str, usize) -> bool) -> u64 {
        let text = output(Command::new("addr2line").arg("-aie").arg(program).args(self.counts.keys()));
        let mut known = BTreeMap::new();
        let mut sum = 0;
        // Each address is followed by its line and by those it was inlined into.
        for (places, count) in text.split("\n0x").zip(self.counts.values()) {
            let mut places = places.lines().filter_map(|place| {
                let (file, number) = place.rsplit_once(':')?;
                Some((file, number.split(' ').next()?.parse().ok()?))
            });
            if places
                .any(|(file, number)| *known.entry((file, number)).or_insert_with(|| is_meant(file, number)))
            {
                sum += count;
            }
        }
        sum
    }
}

fn output(command: &mut Command) -> String {
    // A test may run at another time than now, by a library that is loaded first.
    let output = command.env_remove("LD_PRELOAD").output().expect("the tool was found");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).into_owned()
}
