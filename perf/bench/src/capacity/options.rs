//! The options that `corelog bench capacity` has beside those of a run, and its help.

use super::budget::{Budget, Kind};
use crate::args::parse_seconds;
use crate::workload::RATE_MAX;

pub const HELP: &str = "\
Find the highest rate at which a cluster keeps a latency budget

Usage: corelog bench capacity WORKLOAD --budget pN=TIME --bootstrap-server HOST:PORT [OPTIONS]

Raises the workload's rate in short steps, narrows the limit to 10 %, and confirms it with a long step. A rate
counts as missed once it has missed twice. Each step has its own topics, checks them for lost records and deletes
them. Writes NAME.json and NAME.html, also after Ctrl-C. This overloads the cluster on purpose.

Options:
  --bootstrap-server LIST       The cluster to load
  --budget pN=TIME              A percentile and its limit in us, ms or s, such as p99.9=10ms
  --latency KIND                What the budget is for: publish or end-to-end. Default: publish
  --rate N                      The base of the headroom, and the first rate. The search starts higher if a long
                                step would have too few samples there. Default: producerRate
  --min-rate N                  The lowest rate to try. Default: what gives a long step enough samples
  --max-rate N                  The highest rate to try
  --duration TIME               The length of a long step. Default: 60s
  --step-duration TIME          The length of a short step. Default: 5s
  --warmup TIME                 Before the first step only. Default: warmupDurationMinutes
  --max-disk SIZE               What the search may store on all brokers together, such as 500GB. Default for
                                each broker: 20GB, or a quarter of the fullest log dir's free space if less
  --output NAME                 Default: capacity-ID, in the current folder

The other options of `corelog bench` apply too. A step is extended until it has ten samples above its percentile.

Exit code: 0 if a rate keeps the budget; 4 if none does; otherwise that of `corelog bench` for the step that
ended the search.

Examples:
  corelog bench capacity steady --budget p99.9=10ms --bootstrap-server localhost:9092
  corelog bench capacity mine.yaml --budget p99=50ms --latency end-to-end --bootstrap-server localhost:9092
";

pub const NAMES: [&str; 6] =
    ["--budget", "--latency", "--min-rate", "--max-rate", "--step-duration", "--max-disk"];

#[derive(Debug, Default, PartialEq)]
pub struct Options {
    budget: Option<Budget>,
    latency: Kind,
    pub rate_min: Option<u64>,
    pub rate_max: Option<u64>,
    pub short_s: Option<u64>,
    pub disk_bytes_max: Option<u64>,
}

impl Options {
    /// Sets one of [`NAMES`]. On an invalid value, the error describes the values that the option accepts.
    pub fn set(&mut self, option: &str, value: &str) -> Result<(), String> {
        let wrong = |expected: &str| format!("{expected}, not '{value}'");
        let rate = || {
            let rate = value.parse().ok().filter(|rate| (1..=RATE_MAX).contains(rate));
            rate.ok_or_else(|| wrong(&format!("a whole number from 1 to {RATE_MAX}")))
        };
        match option {
            "--budget" if self.budget.is_some() => return Err("one budget only".into()),
            "--budget" => {
                let expected =
                    "a percentile from p1 to p99.9999 and a time in us, ms or s, such as p99.9=10ms";
                self.budget = Some(Budget::parse(value).ok_or_else(|| wrong(expected))?);
            }
            "--latency" if value == "publish" => self.latency = Kind::Publish,
            "--latency" if value == "end-to-end" => self.latency = Kind::EndToEnd,
            "--latency" => return Err(wrong("publish or end-to-end")),
            "--min-rate" => self.rate_min = Some(rate()?),
            "--max-rate" => self.rate_max = Some(rate()?),
            "--step-duration" => {
                let seconds = parse_seconds(value).filter(|seconds| *seconds > 0);
                self.short_s = Some(seconds.ok_or_else(|| wrong("a time such as 5s or 2m"))?);
            }
            _ => self.disk_bytes_max = Some(parse_size(value).ok_or_else(|| wrong("a size such as 500GB"))?),
        }
        Ok(())
    }

    pub fn budget(&self) -> Result<Budget, String> {
        let budget = self.budget.ok_or("--budget is missing; write it as --budget p99.9=10ms")?;
        Ok(Budget { latency: self.latency, ..budget })
    }
}

fn parse_size(text: &str) -> Option<u64> {
    let units: [(&str, u64); 6] = [
        ("MB", 1_000_000),
        ("GB", 1_000_000_000),
        ("TB", 1_000_000_000_000),
        ("MiB", 1 << 20),
        ("GiB", 1 << 30),
        ("TiB", 1 << 40),
    ];
    let (digits, unit) = units.iter().find_map(|(name, unit)| Some((text.strip_suffix(name)?, *unit)))?;
    digits.parse::<u64>().ok()?.checked_mul(unit).filter(|size| *size > 0)
}
