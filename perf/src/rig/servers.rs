//! Runs the compared servers as processes: formats, starts and pins them, polls until they respond, and stops
//! them.
//!
//! Corelog and Kafka are given the same `server.properties` and are formatted by the tool of each. Invariant:
//! a server that was started is stopped when its handle is dropped.

use std::fmt;
use std::fs;
use std::io::{self, BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use client::Connection;

use crate::clock::{self, SECOND};
use crate::sys::{self, Cpus};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Server {
    /// The minimal server that gives the machine's upper bound.
    Bare,
    Corelog,
    Kafka,
}

/// The servers in the order of the first round.
pub const ALL: [Server; 3] = [Server::Bare, Server::Corelog, Server::Kafka];

/// The settings with which a server is started.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The binary of Corelog.
    pub corelog: PathBuf,
    /// The script that fetches and starts Kafka.
    pub kafka: PathBuf,
    /// An empty folder for this server alone.
    pub dir: PathBuf,
    /// The client port. The controller listens on the next port.
    pub port: u16,
    /// The port of a second client listener, with the protocol SSL.
    pub tls_port: Option<u16>,
    /// The port of a listener for the other brokers. With it, all traffic between nodes crosses the delayed
    /// network, in whose namespace the node must start.
    pub far_port: Option<u16>,
    /// The CPU that the server is pinned to; `None` for all CPUs.
    pub cpu: Option<usize>,
    /// Additional entries of `server.properties`.
    pub settings: Vec<(&'static str, String)>,
    /// Whether Corelog logs at debug level, which has the timings that Kafka always logs.
    pub is_verbose: bool,
    /// The controller ports of a static quorum, by node id; empty for a standalone node.
    pub voters: Vec<u16>,
    /// False for a node that has only the controller role.
    pub is_broker: bool,
    /// Whether Kafka runs with ZGC in place of G1.
    pub has_zgc: bool,
}

impl Plan {
    pub fn set<'a>(&mut self, settings: impl IntoIterator<Item = (&'static str, &'a str)>) {
        self.settings.extend(settings.into_iter().map(|(key, value)| (key, value.to_owned())));
    }

    /// Gives the node an admin listener, and returns its address.
    pub fn add_admin_listener(&mut self) -> io::Result<SocketAddr> {
        let admin = SocketAddr::from(([127, 0, 0, 1], super::free_port()?));
        self.settings.push((ADMIN_LISTENER, admin.to_string()));
        Ok(admin)
    }

    #[must_use]
    pub fn admin_listener(&self) -> Option<SocketAddr> {
        self.settings.iter().find(|(key, _)| *key == ADMIN_LISTENER)?.1.parse().ok()
    }

    /// The broker listener, or the controller listener of a node that is no broker.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], self.port + u16::from(!self.is_broker)))
    }
}

/// A started server that responds to requests.
#[derive(Debug)]
pub struct RunningServer {
    server: Server,
    plan: Plan,
    child: Option<Child>,
    /// The process whose CPU time and memory are measured.
    pub pid: u32,
    /// The address that clients connect to.
    pub at: SocketAddr,
    /// The server's log file.
    pub log: PathBuf,
    /// Nanoseconds from process start to the first ApiVersions response.
    pub first_response: u64,
    /// Nanoseconds from process start to the first Metadata response that lists the broker.
    pub first_metadata: u64,
    /// Nanoseconds from process start until the callback of [`Server::start_until`] returned.
    pub first_use: u64,
}

const ADMIN_LISTENER: &str = "corelog.admin.listener";
pub(crate) const DELETE_DELAY: &str = "log.segment.delete.delay.ms";
pub(crate) const CLUSTER_ID: &str = "cGVyZi1jbHVzdGVyLWlkMQ";
/// The version of Kafka that is compared with.
pub const KAFKA_VERSION: &str = "4.4.0";
/// Kafka's heap size and other JVM options.
pub const KAFKA_HEAP: &str = "1g";
pub const KAFKA_OPTIONS: &str = "-XX:ActiveProcessorCount=1";
/// The side of the Kafka that is tuned for latency.
pub(crate) const KAFKA_ZGC: &str = "kafka-zgc";
/// ZGC collects while the program allocates, and stalls it without spare heap.
const ZGC_HEAP: &str = "2g";
const ZGC_OPTIONS: &str = "-XX:-UseG1GC -XX:+UseZGC -XX:+AlwaysPreTouch";

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl Server {
    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Bare => "bare",
            Self::Corelog => "corelog",
            Self::Kafka => "kafka",
        }
    }

    /// Formats and starts the server, and waits until it serves requests.
    pub fn start(self, plan: &Plan) -> io::Result<RunningServer> {
        self.start_until(plan, |_| Ok(()))
    }

    /// Like [`Self::start`], then calls `first_use` and records the time in [`RunningServer::first_use`].
    pub fn start_until(
        self,
        plan: &Plan,
        first_use: impl FnOnce(SocketAddr) -> io::Result<()>,
    ) -> io::Result<RunningServer> {
        fs::create_dir_all(&plan.dir)?;
        let properties = plan.dir.join("server.properties");
        fs::write(&properties, properties_text(plan))?;
        if self == Self::Kafka {
            // This downloads Kafka. Unlike `fetch`, it does not retry a class-data archive that has failed,
            // which takes a minute and a fixed port.
            run(Command::new(&plan.kafka).arg("classpath").env("KAFKA_VERSION", KAFKA_VERSION))?;
        }
        // A restarted server keeps its log directory.
        if !plan.dir.join("data/meta.properties").exists()
            && let Some(mut format) = self.format(plan, &properties)
        {
            run(&mut format)?;
        }
        let log_path = plan.dir.join("server.log");
        let log = fs::File::create(&log_path)?;
        let mut command = self.command(plan, &properties)?;
        command.stdin(Stdio::null()).stderr(log.try_clone()?);
        // Kafka's script prints the JVM's pid and the path of its log file.
        if self == Self::Kafka {
            command.stdout(Stdio::piped())
        } else {
            command.stdout(log)
        };
        let own = Cpus::current()?;
        if let Some(cpu) = plan.cpu {
            Cpus::one(cpu).enter()?;
        }
        let begin = clock::now();
        let child = command.spawn();
        own.enter()?;
        let child = child?;
        let mut running = RunningServer {
            server: self,
            plan: plan.clone(),
            pid: child.id(),
            child: Some(child),
            at: plan.address(),
            log: log_path,
            first_response: 0,
            first_metadata: 0,
            first_use: 0,
        };
        running.wait_until_served(begin)?;
        // This comes before reading the output of Kafka's script, which is slow.
        first_use(running.at)?;
        running.first_use = clock::now() - begin;
        if self == Self::Kafka {
            (running.pid, running.log) = running.read_pid_and_log_path()?;
        }
        Ok(running)
    }

    fn format(self, plan: &Plan, properties: &Path) -> Option<Command> {
        let mut command = match self {
            Self::Bare => return None,
            Self::Corelog => Command::new(&plan.corelog),
            Self::Kafka => {
                let mut command = Command::new(&plan.kafka);
                command.arg("tool");
                command
            }
        };
        command.args(["storage", "format"]).args(plan.voters.is_empty().then_some("--standalone"));
        command.args(["-t", CLUSTER_ID, "-c"]);
        command.arg(properties);
        Some(command)
    }

    fn command(self, plan: &Plan, properties: &Path) -> io::Result<Command> {
        let mut command = match self {
            Self::Bare => Command::new(std::env::current_exe()?),
            Self::Corelog => Command::new(&plan.corelog),
            Self::Kafka => Command::new(&plan.kafka),
        };
        match self {
            Self::Bare => {
                command.args(["bare", "--port", &plan.port.to_string(), "--dir"]).arg(plan.dir.join("data"))
            }
            Self::Corelog => {
                if plan.is_verbose {
                    command.env("CORELOG_LOG", "debug");
                }
                command.arg("start").arg(properties)
            }
            Self::Kafka => {
                // The heap has its full size from the start, as with `kafka-server-start.sh`.
                let pinned = if plan.cpu.is_some() { KAFKA_OPTIONS } else { "" };
                let (heap, collector) = if plan.has_zgc { (ZGC_HEAP, ZGC_OPTIONS) } else { (KAFKA_HEAP, "") };
                command.env("JVM_OPTS", format!("-Xms{heap} {pinned} {collector}"));
                let version = ["--version", KAFKA_VERSION, "--heap", heap];
                command.arg("start").arg(properties).args(version).args(KAFKA_TIMEOUT_OPTION)
            }
        };
        Ok(command)
    }
}

/// Builds a minimal `server.properties` without tuning, except that deleted segments are removed promptly.
fn properties_text(plan: &Plan) -> String {
    let port = plan.port;
    let controller = plan.port + 1;
    let (roles, listener) = match plan.is_broker {
        true => ("broker,controller", format!("PLAINTEXT://127.0.0.1:{port},")),
        false => ("controller", String::new()),
    };
    let (tls_listener, tls_protocol) = match plan.tls_port {
        Some(port) => (format!("SSL://127.0.0.1:{port},"), "SSL:SSL,"),
        None => (String::new(), ""),
    };
    let (host, own_listeners, far_protocol) = match plan.far_port {
        Some(far) => {
            (wan::FAR, format!("FAR://0.0.0.0:{far},CONTROLLER://0.0.0.0:{controller}"), "FAR:PLAINTEXT,")
        }
        None => (Ipv4Addr::LOCALHOST, format!("CONTROLLER://127.0.0.1:{controller}"), ""),
    };
    let voters: Vec<String> =
        (0..).zip(&plan.voters).map(|(id, port)| format!("{id}@{host}:{port}")).collect();
    let (id, quorum) = match plan.voters.iter().position(|port| *port == controller) {
        Some(id) => (id, format!("voters={}", voters.join(","))),
        None => (1, format!("bootstrap.servers=127.0.0.1:{controller}")),
    };
    let mut text = format!(
        "process.roles={roles}\n\
         node.id={id}\n\
         controller.quorum.{quorum}\n\
         listeners={listener}{tls_listener}{own_listeners}\n\
         controller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,{tls_protocol}{far_protocol}CONTROLLER:PLAINTEXT\n\
         log.dirs={}\n\
         offsets.topic.replication.factor=1\n\
         transaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\n",
        plan.dir.join("data").display()
    );
    if plan.far_port.is_some() {
        let advertised = own_listeners.replace("0.0.0.0", &host.to_string());
        text.push_str(&format!("advertised.listeners={listener}{tls_listener}{advertised}\n"));
        text.push_str("inter.broker.listener.name=FAR\n");
    }
    if plan.settings.iter().all(|(key, _)| *key != DELETE_DELAY) {
        text.push_str(&format!("{DELETE_DELAY}=1000\n"));
    }
    for (key, value) in &plan.settings {
        text.push_str(&format!("{key}={value}\n"));
    }
    text
}

pub(crate) fn run(command: &mut Command) -> io::Result<()> {
    output(command).map(drop)
}

/// Runs a command and returns its standard output.
pub(crate) fn output(command: &mut Command) -> io::Result<String> {
    let output = command.stdin(Stdio::null()).output();
    let output = output
        .map_err(|error| io::Error::new(error.kind(), format!("{:?}: {error}", command.get_program())))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    Err(io::Error::other(format!(
        "{command:?} failed: {}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )))
}

/// The timeout for a start, and for Kafka's shutdown. Both take minutes with 10,000 partitions.
const START_MAX: u64 = 900 * SECOND;
const KAFKA_TIMEOUT_OPTION: [&str; 2] = ["--timeout", "900"];
/// How often a starting or exiting server is polled.
const POLL_INTERVAL: Duration = Duration::from_micros(250);

impl RunningServer {
    fn wait_until_served(&mut self, begin: u64) -> io::Result<()> {
        loop {
            if let Ok(mut connection) = Connection::connect(self.at, "perf", Duration::from_secs(10))
                && connection.versions().is_ok()
            {
                if self.first_response == 0 {
                    self.first_response = clock::now() - begin;
                }
                if !self.plan.is_broker {
                    return Ok(());
                }
                while let Ok(metadata) = connection.metadata(Some(&[])) {
                    if !metadata.brokers.is_empty() {
                        self.first_metadata = clock::now() - begin;
                        return Ok(());
                    }
                    if clock::now() - begin > START_MAX {
                        break;
                    }
                    std::thread::sleep(POLL_INTERVAL);
                }
            }
            let ended = self.child.as_mut().and_then(|child| child.try_wait().ok().flatten());
            let is_over = ended.is_some_and(|status| self.server != Server::Kafka || !status.success());
            if is_over || clock::now() - begin > START_MAX {
                let log = fs::read_to_string(self.plan.dir.join("server.log")).unwrap_or_default();
                return Err(io::Error::other(format!("{} does not serve:\n{log}", self.server.name())));
            }
            // Poll a cluster less often, because its nodes share the generator's CPU.
            std::thread::sleep(if self.plan.voters.is_empty() { POLL_INTERVAL } else { 20 * POLL_INTERVAL });
        }
    }

    fn read_pid_and_log_path(&mut self) -> io::Result<(u32, PathBuf)> {
        let Some(output) = self.child.as_mut().and_then(|child| child.stdout.take()) else {
            return Err(io::Error::other("Kafka's script says nothing"));
        };
        for line in BufReader::new(output).lines() {
            let line = line?;
            if let Some((_, rest)) = line.split_once("up: pid ")
                && let Some((pid, rest)) = rest.split_once(',')
                && let Some((_, log)) = rest.split_once(", log ")
            {
                return Ok((pid.parse().map_err(io::Error::other)?, log.into()));
            }
        }
        Err(io::Error::other("Kafka's script does not say what it has started"))
    }

    /// Stops the server with a clean shutdown, and waits for it to exit.
    pub fn stop(mut self) -> io::Result<()> {
        let child = self.child.take();
        if self.server == Server::Kafka {
            return run(Command::new(&self.plan.kafka)
                .arg("stop")
                .arg(self.plan.dir.join("server.properties"))
                .args(KAFKA_TIMEOUT_OPTION));
        }
        sys::signal(self.pid, libc::SIGTERM)?;
        let status = child.map(|mut child| child.wait()).transpose()?;
        match status {
            Some(status) if !status.success() => {
                Err(io::Error::other(format!("the stop ended with {status}")))
            }
            _ => Ok(()),
        }
    }

    /// Sends SIGKILL, and waits until the server's ports and locks are free.
    pub fn kill(mut self) -> io::Result<()> {
        // The process may have exited already.
        let _ = sys::signal(self.pid, libc::SIGKILL);
        self.child.take().map(|mut child| child.wait()).transpose()?;
        // Kafka is not a child of this process, so it is polled.
        while fs::read_dir(format!("/proc/{}/task", self.pid)).is_ok_and(|threads| threads.count() > 1) {
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Kills the server and removes its folder.
    pub fn discard(self) -> io::Result<()> {
        let dir = self.plan.dir.clone();
        self.kill()?;
        fs::remove_dir_all(dir)
    }

    /// Parses the number after `before` in the last log line that contains `line` and then `before`.
    pub fn number_logged(&self, line: &str, before: &str) -> io::Result<f64> {
        for _ in 0..100 {
            let log = fs::read_to_string(&self.log)?;
            let found = log.lines().rev().find_map(|text| text.split_once(line)?.1.split_once(before));
            if let Some((_, number)) = found {
                let end = number.find(|c: char| !c.is_ascii_digit()).unwrap_or(number.len());
                return number[..end].parse().map_err(io::Error::other);
            }
            // The server writes its log asynchronously.
            std::thread::sleep(Duration::from_millis(10));
        }
        Err(io::Error::other(format!("the log has no line with '{line}'")))
    }

    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// The server's log directory.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.plan.dir.join("data")
    }

    #[must_use]
    pub fn server(&self) -> Server {
        self.server
    }
}

impl Drop for RunningServer {
    fn drop(&mut self) {
        if self.child.is_none() {
            return;
        }
        if self.server == Server::Kafka {
            let stopped =
                run(Command::new(&self.plan.kafka).arg("stop").arg(self.plan.dir.join("server.properties")));
            if let Err(error) = stopped {
                eprintln!("perf: {error}");
            }
        } else {
            let _ = sys::signal(self.pid, libc::SIGTERM);
        }
        if let Some(mut child) = self.child.take() {
            // Allow ten seconds for a controlled shutdown, then kill the process.
            for _ in 0..200 {
                if child.try_wait().ok().flatten().is_some() {
                    return;
                }
                std::thread::sleep(Duration::from_millis(50));
            }
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
