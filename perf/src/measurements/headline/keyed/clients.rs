//! Drives the programs in `perf/clients`. One process serves all rounds, so its JVM is warmed only once.
//!
//! A line of input starts a round: bootstrap server, topic, partitions, records a second, `linger.ms`,
//! unmeasured records, measured records, and 1 for TLS. The program connects a producer and a consumer, and
//! passes a record through each partition before it starts the load. It prints `begin` and `end` around the
//! measured records. Once it has consumed them all, it prints the end-to-end p50 and p99 and the p99 of its
//! own lateness in sending, in nanoseconds from when a record was due. It exits on an error or a timeout.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};

use crate::generator::template::Topic;
use crate::rig::servers::{self, Plan};
use crate::rig::{Setup, repository};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Library {
    Java,
    Librdkafka,
}

#[derive(Clone, Copy)]
pub struct Load {
    pub library: Library,
    pub rate: f64,
    pub linger_ms: u32,
    pub is_tls: bool,
}

pub struct Client {
    pub library: Library,
    pub child: Child,
    output: BufReader<ChildStdout>,
}

/// The load runs this long before each measurement window.
pub const LEAD_SECONDS: f64 = 0.5;

impl Client {
    pub fn start(setup: &Setup, library: Library) -> io::Result<Self> {
        let sources = repository().join("perf/clients");
        let binary = std::path::absolute(setup.dir.join("keyed"))?;
        let mut command = Command::new(if library == Library::Java { &setup.kafka } else { &binary });
        if library == Library::Java {
            command.args(["tool", "run-class"]).arg(sources.join("Keyed.java"));
            command.env("JVM_OPTS", "-Xms256m -XX:+AlwaysPreTouch");
        } else {
            let mut compiler = Command::new("cc");
            compiler
                .arg(sources.join("keyed.c"))
                .args(["-std=gnu23", "-O2", "-pthread", "-lrdkafka", "-o"])
                .arg(binary);
            servers::run(&mut compiler).map_err(|error| {
                io::Error::other(format!("cc and librdkafka's headers are needed: {error}"))
            })?;
        }
        let mut child =
            command.current_dir(&setup.dir).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = BufReader::new(child.stdout.take().expect("the output is piped"));
        Ok(Self { library, child, output })
    }

    /// Returns the program's three figures, in milliseconds.
    pub fn round(
        &mut self,
        node: &Plan,
        topic: &Topic,
        load: Load,
        seconds: f64,
        on_window: &mut dyn FnMut(bool),
    ) -> io::Result<[f64; 3]> {
        let Load { rate, linger_ms, is_tls, .. } = load;
        let Topic { name, partitions, .. } = topic;
        let port = node.tls_port.filter(|_| is_tls).unwrap_or(node.port);
        let tls = u8::from(is_tls);
        let [lead, count] = [LEAD_SECONDS, seconds].map(|seconds| (seconds * rate).ceil());
        let input = self.child.stdin.as_mut().expect("the input is piped");
        writeln!(input, "127.0.0.1:{port} {name} {partitions} {rate} {linger_ms} {lead} {count} {tls}")?;
        for line in (&mut self.output).lines() {
            let line = line?;
            match line.split(' ').map_while(|word| word.parse().ok()).collect::<Vec<f64>>()[..] {
                [p50, p99, late] => return Ok([p50, p99, late].map(|nanos| nanos / 1e6)),
                _ if line == "begin" || line == "end" => on_window(line == "end"),
                _ => eprintln!("{line}"),
            }
        }
        Err(io::Error::other(format!("the {:?} client ended with {}", self.library, self.child.wait()?)))
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
