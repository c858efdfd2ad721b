//! Drives `perf/clients/Steady.java`. One process serves all events, so its JVM is warmed only once.
//!
//! A line of input starts a new producer: bootstrap servers, topic, partitions and records a second. The
//! program prints `begin` when the first record is due. For each completed write it prints the index, the
//! nanoseconds since the write was due, and 1 if it failed. The next line of input ends the load: the program
//! completes or fails all pending writes, and prints `end` with their total count.

use std::io::{self, BufRead, BufReader, Write as _};
use std::ops::Range;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use super::timeline::{RATE, Timeline, Write};
use crate::clock;
use crate::generator::template::Topic;
use crate::measurements::cluster::Cluster;
use crate::rig::{Setup, repository};

pub struct Producer {
    child: Child,
    lines: Receiver<String>,
    began: u64,
    pub timeline: Timeline,
}

const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Producer {
    pub fn start(setup: &Setup) -> io::Result<Self> {
        let mut command = Command::new(&setup.kafka);
        command.args(["tool", "run-class"]).arg(repository().join("perf/clients/Steady.java"));
        command.envs([("TOOL_HEAP", "1g"), ("JVM_OPTS", "-Xms1g -XX:+AlwaysPreTouch")]);
        // A warning for each retried batch would slow the producer.
        command.env("LEVEL", std::env::var_os("LEVEL").unwrap_or_else(|| "ERROR".into()));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = BufReader::new(child.stdout.take().expect("the output is piped"));
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|it| sender.send(it)));
        Ok(Self { child, lines, began: 0, timeline: Timeline::default() })
    }

    pub fn begin(&mut self, cluster: &Cluster, topic: &Topic) -> io::Result<()> {
        let servers: Vec<String> = cluster.running().map(|node| node.at.to_string()).collect();
        self.send(&format!("{} {} {} {RATE}", servers.join(","), topic.name, topic.partitions))?;
        self.read_until("begin")?;
        self.began = clock::now();
        self.timeline = Timeline::default();
        Ok(())
    }

    /// The time on the timeline.
    pub fn now(&self) -> f64 {
        clock::seconds_since(self.began)
    }

    /// Converts an interval of the timeline to the time of [`clock::now`].
    pub fn on_clock(&self, interval: Range<f64>) -> Range<u64> {
        let convert = |seconds: f64| self.began.saturating_add((seconds * 1e9) as u64);
        convert(interval.start)..convert(interval.end)
    }

    pub fn run_for(&mut self, seconds: f64) -> io::Result<()> {
        self.run_until(seconds, |_| false).map(drop)
    }

    /// Returns whether `holds` came true within `seconds_max`.
    pub fn run_until(&mut self, seconds_max: f64, mut holds: impl FnMut(&Self) -> bool) -> io::Result<bool> {
        let end = self.now() + seconds_max;
        while self.now() < end {
            std::thread::sleep(POLL_INTERVAL);
            while let Ok(line) = self.lines.try_recv() {
                self.record(&line);
            }
            self.check()?;
            if holds(self) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Fails if the program has exited.
    pub fn check(&mut self) -> io::Result<()> {
        let status = self.child.try_wait()?;
        status.map_or(Ok(()), |status| Err(io::Error::other(format!("the producer ended with {status}"))))
    }

    pub fn end(&mut self) -> io::Result<Timeline> {
        self.send("stop")?;
        let sent = self.read_until("end ")?;
        let completed = self.timeline.writes.len();
        if sent != completed.to_string() {
            return Err(io::Error::other(format!("the producer reported {completed} of {sent} writes")));
        }
        Ok(std::mem::take(&mut self.timeline))
    }

    fn send(&mut self, line: &str) -> io::Result<()> {
        writeln!(self.child.stdin.as_mut().expect("the input is piped"), "{line}")
    }

    /// Returns the rest of the next line that starts with `word`.
    fn read_until(&mut self, word: &str) -> io::Result<String> {
        while let Ok(line) = self.lines.recv() {
            match line.strip_prefix(word) {
                Some(rest) => return Ok(rest.to_owned()),
                None => self.record(&line),
            }
        }
        Err(io::Error::other(format!("the producer ended with {}", self.child.wait()?)))
    }

    fn record(&mut self, line: &str) {
        match line.split(' ').map_while(|word| word.parse().ok()).collect::<Vec<usize>>()[..] {
            [index, nanos, failed] => {
                self.timeline.writes.push(Write { index, ms: nanos as f64 / 1e6, has_failed: failed == 1 });
            }
            _ => eprintln!("{line}"),
        }
    }
}

impl Drop for Producer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
