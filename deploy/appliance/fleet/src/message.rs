//! The management protocol. A connection carries one request and one response.
//!
//! A request is `CLA1`, a command byte, an argument and the body's size (both 64 bits, big-endian), and the
//! body. A response is a byte that is 0 for success, a size, and UTF-8 text. The server decodes a request and
//! encodes it again for init, which thus gets only valid commands of authenticated clients.

use crate::update;
use serde::{Deserialize, Serialize};
use std::io::{self, ErrorKind, Read, Write};

pub const CONFIG_SIZE_MAX: u64 = 1 << 20;
const RESPONSE_SIZE_MAX: u64 = 4 << 20;
const MAGIC: [u8; 4] = *b"CLA1";

// The values of `Status::broker`.
/// There is no broker process.
pub const DOWN: &str = "down";
/// The process has not been ready yet. It may be a live voter.
pub const STARTING: &str = "starting";
pub const READY: &str = "ready";
/// It has been ready, and has lost contact with the quorum's leader.
pub const NO_QUORUM: &str = "no-quorum";
/// It has been ready, and is fenced, unresponsive or stopping.
pub const NOT_SERVING: &str = "not-serving";

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Command {
    Status,
    /// The response's first line is the `since` of the next request and the boot's id.
    Logs {
        since: u64,
    },
    /// The end of the previous boot's log, and its kernel panic.
    PreviousLogs,
    /// Validates the config file in the body.
    Check,
    /// Tries the config file in the body. It reboots unless a restart of the broker is enough.
    Apply,
    /// Keeps the config file that is on trial. The body is its id.
    Confirm,
    /// Reboots to try the update in the body.
    Update {
        allows_downgrade: bool,
    },
    Reboot,
    /// Writes the update in the body to the other slot, for a `Switch` in this boot.
    Stage {
        allows_downgrade: bool,
    },
    /// Reboots to try the other slot: a staged update, or the previous release. The body is its id.
    Switch {
        allows_downgrade: bool,
        trial: Trial,
    },
    /// The response's first line is the exit code of `corelog doctor`.
    Doctor {
        is_json: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Trial {
    /// Only checks whether the node would begin one.
    DryRun,
    Alone,
    /// The other nodes reboot too.
    Shared,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Request {
    pub command: Command,
    pub body_size: u64,
}

/// The error is the cause of a rejection.
pub type Response = Result<String, String>;

/// Scripts read its keys. Those with a default are missing in the status of an earlier release.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Status {
    pub boot_id: String,
    pub version: String,
    pub update_id: String,
    /// The id of the release to which `rollback` returns, if the other slot has one.
    #[serde(default)]
    pub previous_id: String,
    /// `rollback` has brought the node to the running release.
    #[serde(rename = "rolled_back", default)]
    pub is_rolled_back: bool,
    pub config_id: String,
    /// How often this boot has restarted the broker for another config.
    #[serde(rename = "config_restarts", default)]
    pub restarts_count: u64,
    /// Empty for a single node.
    pub cluster_id: String,
    /// An update or a config would be rolled back by a reboot.
    #[serde(rename = "on_trial")]
    pub is_on_trial: bool,
    #[serde(rename = "broker_ready")]
    pub is_broker_ready: bool,
    /// [`READY`] or another of those values.
    #[serde(rename = "broker_state")]
    pub broker: String,
    /// Whether the broker is in contact with the quorum's leader. `None` if that is unknown.
    #[serde(rename = "quorum_leader")]
    pub has_quorum_leader: Option<bool>,
    /// Why the broker is not ready, if that is known.
    pub error: String,
    /// What else makes the node unhealthy.
    #[serde(default)]
    pub problems: Vec<String>,
    /// What this boot has rolled back or rejected.
    pub rollbacks: Vec<String>,
    /// Lines for people: slot, network, disks and memory.
    pub details: Vec<String>,
}

#[derive(Serialize)]
struct Report<'a> {
    #[serde(flatten)]
    status: &'a Status,
    healthy: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<&'a str>,
}

impl Command {
    /// Whether it may reboot the node.
    pub fn reboots(self) -> bool {
        matches!(self, Command::Apply | Command::Update { .. } | Command::Reboot)
            || matches!(self, Command::Switch { trial: Trial::Alone | Trial::Shared, .. })
    }
}

impl Request {
    pub fn new(command: Command, body_size: u64) -> io::Result<Request> {
        let (size_max, error) = match command {
            Command::Check | Command::Apply => (CONFIG_SIZE_MAX, "the config file is larger than 1 MiB"),
            Command::Update { .. } | Command::Stage { .. } => {
                (update::SIZE_MAX, "the update is larger than a slot of 128 MiB")
            }
            Command::Confirm | Command::Switch { .. } => (64, "the id is too long"),
            Command::Doctor { .. }
            | Command::Status
            | Command::Logs { .. }
            | Command::PreviousLogs
            | Command::Reboot => (0, "the command takes no body"),
        };
        if body_size > size_max { Err(io::Error::other(error)) } else { Ok(Request { command, body_size }) }
    }

    pub fn read(from: &mut impl Read) -> io::Result<Request> {
        if array(from)? != MAGIC {
            return Err(io::Error::other("this port serves only `corelog appliance`"));
        }
        let [code] = array(from)?;
        let argument = number(from)?;
        let body_size = number(from)?;
        let command = match code {
            1 => Command::Status,
            2 => Command::Logs { since: argument },
            3 => Command::Check,
            4 => Command::Apply,
            5 => Command::Confirm,
            6 => Command::Update { allows_downgrade: argument == 1 },
            7 => Command::Reboot,
            16 => Command::Stage { allows_downgrade: argument == 1 },
            17 => Command::Switch { allows_downgrade: argument == 1, trial: Trial::DryRun },
            18 => Command::Switch { allows_downgrade: argument == 1, trial: Trial::Alone },
            19 => Command::Switch { allows_downgrade: argument == 1, trial: Trial::Shared },
            20 => Command::Doctor { is_json: argument == 1 },
            32 => Command::PreviousLogs,
            _ => return Err(io::Error::other("this version does not know the command")),
        };
        Request::new(command, body_size)
    }

    pub fn write(&self, body: &mut impl Read, to: &mut impl Write) -> io::Result<()> {
        let (code, argument) = match self.command {
            Command::Status => (1, 0),
            Command::Logs { since } => (2, since),
            Command::Check => (3, 0),
            Command::Apply => (4, 1),
            Command::Confirm => (5, 0),
            Command::Update { allows_downgrade } => (6, allows_downgrade.into()),
            Command::Reboot => (7, 0),
            Command::Stage { allows_downgrade } => (16, allows_downgrade.into()),
            Command::Switch { allows_downgrade, trial: Trial::DryRun } => (17, allows_downgrade.into()),
            Command::Switch { allows_downgrade, trial: Trial::Alone } => (18, allows_downgrade.into()),
            Command::Switch { allows_downgrade, trial: Trial::Shared } => (19, allows_downgrade.into()),
            Command::Doctor { is_json } => (20, is_json.into()),
            Command::PreviousLogs => (32, 0),
        };
        to.write_all(
            &[&MAGIC[..], &[code], &argument.to_be_bytes(), &self.body_size.to_be_bytes()].concat(),
        )?;
        copy_exactly(body, to, self.body_size)
    }
}

pub fn write_response(response: &Response, to: &mut impl Write) -> io::Result<()> {
    let (Ok(text) | Err(text)) = response;
    to.write_all(&[&[u8::from(response.is_err())][..], &(text.len() as u64).to_be_bytes()].concat())?;
    to.write_all(text.as_bytes())
}

pub fn read_response(from: &mut impl Read) -> io::Result<Response> {
    let [code] = array(from)?;
    let size = number(from)?;
    if size > RESPONSE_SIZE_MAX {
        return Err(io::Error::other("the response is too large"));
    }
    let mut bytes = Vec::new();
    copy_exactly(from, &mut bytes, size)?;
    let text = String::from_utf8_lossy(&bytes).into_owned();
    Ok(if code == 0 { Ok(text) } else { Err(text) })
}

pub fn copy_exactly(from: &mut impl Read, to: &mut impl Write, size: u64) -> io::Result<()> {
    match io::copy(&mut from.take(size), to)? {
        0 if size > 0 => Err(io::Error::new(ErrorKind::UnexpectedEof, "the connection was closed")),
        copied if copied < size => Err(io::Error::other(format!("truncated at {copied} of {size} bytes"))),
        _ => Ok(()),
    }
}

impl Status {
    pub fn is_healthy(&self) -> bool {
        self.is_broker_ready && self.problems.is_empty()
    }

    /// One line, with the keys in alphabetical order. `node` is the name by which a command has reached it.
    pub fn to_json(&self, node: Option<&str>) -> String {
        let report = Report { status: self, healthy: self.is_healthy(), node };
        serde_json::to_value(report).expect("a status has no map").to_string()
    }

    pub fn parse(json: &str) -> Option<Status> {
        serde_json::from_str(json).ok()
    }
}

fn array<const SIZE: usize>(from: &mut impl Read) -> io::Result<[u8; SIZE]> {
    let mut bytes = [0; SIZE];
    copy_exactly(from, &mut &mut bytes[..], SIZE as u64).map(|()| bytes)
}

fn number(from: &mut impl Read) -> io::Result<u64> {
    array(from).map(u64::from_be_bytes)
}
