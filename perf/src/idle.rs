//! What clients cost who do next to nothing: silent connections, and groups of one member that only send heartbeats.
//!
//! All nodes run in the same seconds: without clients and with each protocol of groups, on one shard and on two. Heartbeats are spread
//! evenly, so that each wakes its node.

use std::fmt::Write;
use std::io;
use std::time::Duration;

use client::Connection;

use crate::clock::{self, SECOND};
use crate::groups::members::{Members, Protocol};
use crate::groups::offsets;
use crate::machine::Ran;
use crate::report::{self, Frame};
use crate::rig::Setup;
use crate::servers::{Running, Server};
use crate::work::{connect, create_topic};

/// Everything that was measured.
#[derive(Clone, Debug)]
pub struct Report {
    frame: Frame,
    seconds: f64,
    /// Of each of [`CASES`].
    ran: Vec<Ran>,
    /// Of the bare server, which is asked as often as a node gets heartbeats: what it costs to wake on this machine.
    bare: Ran,
}

/// A node with its clients.
struct Subject {
    groups: Vec<Members>,
    silent: Vec<Connection>,
    running: Running,
}

/// The groups of a node, and its shards. A heartbeat wakes one core once, or two cores three times where its group lies on another.
const CASES: [(Option<Protocol>, usize); 6] = [
    (None, 1),
    (Some(Protocol::Classic), 1),
    (Some(Protocol::Consumer), 1),
    (None, 2),
    (Some(Protocol::Classic), 2),
    (Some(Protocol::Consumer), 2),
];
const SILENT_COUNT: usize = 1000;
const GROUPS_COUNT: usize = 200;
const HEARTBEAT_INTERVAL: u64 = 3 * SECOND;
/// Until the first checkpoints behind the joins are written.
const WARM: u64 = 2 * HEARTBEAT_INTERVAL;
/// What the clients may cost, in per cent of one CPU.
const PERCENT_MAX: f64 = 0.5;

/// Measures for so many seconds.
pub fn measure(setup: &Setup, seconds: f64) -> io::Result<Report> {
    let frame = setup.begin()?;
    let subjects = CASES.iter().map(|&(protocol, shards)| Subject::start(setup, protocol, shards));
    let mut subjects = subjects.collect::<io::Result<Vec<_>>>()?;
    let bare = Server::Bare.start(&setup.plan("bare", None)?)?;
    let mut connection = connect(bare.at)?;
    send_heartbeats(&mut subjects, &mut connection, WARM)?;
    let bare_before = Ran::of(bare.pid, "");
    let before: Vec<Ran> = subjects.iter().map(Subject::ran).collect();
    let begin = clock::now();
    send_heartbeats(&mut subjects, &mut connection, (seconds * SECOND as f64) as u64)?;
    let ran = subjects.iter().zip(before).map(|(subject, before)| subject.ran().since(before)).collect();
    let seconds = clock::seconds_since(begin);
    let bare = Ran::of(bare.pid, "").since(bare_before);
    // They were connected all the time.
    for connection in subjects.iter_mut().flat_map(|subject| &mut subject.silent) {
        connection.metadata(Some(&[])).map_err(io::Error::other)?;
    }
    Ok(Report { frame, seconds, ran, bare })
}

fn send_heartbeats(subjects: &mut [Subject], bare: &mut Connection, nanos: u64) -> io::Result<()> {
    let step = HEARTBEAT_INTERVAL as usize / GROUPS_COUNT / subjects.len();
    let begin = clock::now();
    for (number, due) in (begin..begin + nanos).step_by(step).enumerate() {
        std::thread::sleep(Duration::from_nanos(due.saturating_sub(clock::now())));
        let (subject, group) = (number % subjects.len(), number / subjects.len() % GROUPS_COUNT);
        subjects[subject].groups.get_mut(group).map_or(Ok(()), Members::heartbeat)?;
        if subject == 0 {
            bare.metadata(Some(&[])).map_err(io::Error::other)?;
        }
    }
    Ok(())
}

fn name_of(protocol: Option<Protocol>) -> &'static str {
    match protocol {
        None => "none",
        Some(Protocol::Classic) => "classic",
        Some(Protocol::Consumer) => "consumer",
    }
}

impl Subject {
    fn start(setup: &Setup, protocol: Option<Protocol>, shards: usize) -> io::Result<Self> {
        let mut plan = setup.plan(&format!("{}-{shards}", name_of(protocol)), None)?;
        plan.settings.push(("corelog.shards", shards.to_string()));
        plan.settings.push(("group.initial.rebalance.delay.ms", "0".to_owned()));
        let running = Server::Corelog.start(&plan)?;
        let at = running.at;
        let mut connection = connect(at)?;
        let topic = create_topic(&mut connection, "idle", 1)?;
        let mut subject = Self { groups: Vec::new(), silent: Vec::new(), running };
        let Some(protocol) = protocol else { return Ok(subject) };
        offsets::find_coordinator(&mut connection)?;
        for _ in 0..SILENT_COUNT {
            let mut connection = connect(at)?;
            connection.versions().map_err(io::Error::other)?;
            subject.silent.push(connection);
        }
        for group in (0..GROUPS_COUNT).map(|number| format!("idle-{number}")) {
            offsets::wait_for_offsets(at, &group, 0)?;
            let mut members = Members::connect(at, protocol, &topic, 1)?;
            members.join(&group)?;
            subject.groups.push(members);
        }
        Ok(subject)
    }

    fn ran(&self) -> Ran {
        Ran::of(self.running.pid, "")
    }
}

impl report::Report for Report {
    const TITLE: &'static str = "Idle clients";
    const FILE_PREFIX: &'static str = "idle-";

    fn frame(&self) -> &Frame {
        &self.frame
    }

    fn put_tables(&self, out: &mut String) -> std::fmt::Result {
        writeln!(
            out,
            "{SILENT_COUNT} silent connections and {GROUPS_COUNT} groups of one member with a heartbeat every {} s, evenly spread, \
             beside a node without clients. Processor time of all threads over the same {:.0} s; each node has all CPUs.\n\n\
             | shards | groups | threads run a second | % of one CPU | above the idle node, at most {PERCENT_MAX} | met? |\n|---|---|---|---|---|---|",
            HEARTBEAT_INTERVAL / SECOND,
            self.seconds,
        )?;
        let mut idle = 0.0;
        for ((protocol, shards), ran) in CASES.into_iter().zip(&self.ran) {
            let percent = ran.percent_of(self.seconds);
            write!(
                out,
                "| {shards} | {} | {:.0} | {percent:.3} |",
                name_of(protocol),
                ran.count as f64 / self.seconds
            )?;
            let above = percent - idle;
            match protocol {
                Some(_) => writeln!(out, " {above:.3} | {} |", report::met(above <= PERCENT_MAX))?,
                None => {
                    idle = percent;
                    writeln!(out, " | |")?;
                }
            }
        }
        let bare = self.bare.percent_of(self.seconds);
        writeln!(
            out,
            "\nThe bare server, one thread that answers as many empty Metadata requests: {bare:.3} %."
        )
    }
}
