//! Takes nodes through an update, a new config or a reboot, one at a time.
//!
//! Invariants:
//! - nothing changes until every node has responded and has accepted its config file;
//! - a node whose broker serves is rebooted only while its cluster is healthy;
//! - the first failure ends the run, and a second run skips the nodes that have the update or config;
//! - a config is confirmed only over a connection that was made under it, and a cluster that was healthy
//!   must be so again.

use crate::client::Client;
use crate::id_of;
use crate::message::{Command, Status};
use std::fs::File;
use std::io::Seek;
use std::time::{Duration, Instant};

pub enum Change<'a> {
    Update {
        file: &'a File,
        id: &'a str,
        allows_downgrade: bool,
    },
    /// `new_address` is where the node listens under this config.
    Apply {
        text: Vec<u8>,
        new_address: &'a str,
    },
    Reboot,
}

pub struct Rollout<'a> {
    pub client: &'a Client,
    /// Returns why the cluster with this id cannot spare a node.
    pub check_cluster: &'a dyn Fn(&str) -> Result<(), String>,
    pub report: &'a dyn Fn(&str),
    /// For each wait.
    pub timeout: Duration,
    pub poll_interval: Duration,
}

enum Progress {
    Done,
    Waiting(String),
    Failed(String),
}

impl Rollout<'_> {
    /// Changes nothing.
    pub fn check(&self, steps: &[(&str, Change<'_>)]) -> Result<(), String> {
        steps.iter().try_for_each(|(node, change)| {
            let checked = self.client.status(node).and_then(|_| match change {
                Change::Apply { text, .. } => self.client.call(node, Command::Check, text).map(drop),
                _ => Ok(()),
            });
            checked.map_err(|cause| format!("{node}: {cause}\nNo node was changed."))
        })
    }

    pub fn run(&self, steps: &[(&str, Change<'_>)]) -> Result<(), String> {
        self.check(steps)?;
        for (index, (node, change)) in steps.iter().enumerate() {
            let outcome = self.step(node, change).map_err(|cause| {
                match steps[index + 1..].iter().map(|(node, _)| *node).collect::<Vec<_>>().join(", ") {
                    rest if rest.is_empty() => format!("{node}: {cause}"),
                    rest => format!("{node}: {cause}\nStopped before {rest}."),
                }
            })?;
            (self.report)(&format!("{node}: {outcome}"));
        }
        Ok(())
    }

    fn step(&self, node: &str, change: &Change<'_>) -> Result<&'static str, String> {
        let before = self.client.status(node)?;
        if change.is_running(&before) == Some(true) {
            if !before.is_on_trial {
                return Ok("unchanged");
            }
            // An interrupted run has left the trial. Whether the broker served before it is unknown.
            return self.wait(node, || self.poll(node, change, "", true)).map(|()| "done");
        }
        // Rebooting a node whose broker is down takes nothing from the cluster, and may be the repair.
        if before.is_broker_ready {
            self.wait(node, || self.poll_cluster(&before))?;
        }
        let (response, address) = match *change {
            Change::Update { mut file, allows_downgrade, .. } => {
                let size = file.rewind().and_then(|()| file.metadata()).map_err(|it| it.to_string())?.len();
                (self.report)(&format!("{node}: sending the update"));
                (self.client.send(node, Command::Update { allows_downgrade }, size, &mut file)?, node)
            }
            Change::Apply { ref text, new_address } => {
                (self.client.call(node, Command::Apply, text)?, new_address)
            }
            Change::Reboot => (self.client.call(node, Command::Reboot, &[])?, node),
        };
        (self.report)(&format!("{node}: {response}"));
        self.wait(node, || {
            let progress = self.poll(address, change, &before.boot_id, before.is_broker_ready);
            // A rollback returns the node to its old address.
            let is_moving = address != node && matches!(progress, Progress::Waiting(_));
            let old = is_moving.then(|| self.client.status(node).ok()).flatten();
            let old = old.filter(|status| status.boot_id != before.boot_id);
            old.and_then(|status| change.failure(&status)).map_or(progress, Progress::Failed)
        })?;
        Ok(if before.is_broker_ready {
            "done"
        } else {
            "done; its broker was down before, so check its status"
        })
    }

    fn poll(&self, node: &str, change: &Change<'_>, old_boot_id: &str, needs_broker: bool) -> Progress {
        let status = match self.client.status(node) {
            Ok(status) if status.boot_id == old_boot_id => return Progress::Waiting("the shutdown".into()),
            Ok(status) => status,
            Err(cause) => return Progress::Waiting(format!("the node: {cause}")),
        };
        if let Some(cause) = change.failure(&status) {
            return Progress::Failed(cause);
        }
        if needs_broker && !status.is_broker_ready {
            let cause = if status.error.is_empty() { "it is starting" } else { &status.error };
            return Progress::Waiting(format!("the broker: {cause}"));
        }
        match change {
            Change::Apply { .. } => {
                if needs_broker && let waiting @ Progress::Waiting(_) = self.poll_cluster(&status) {
                    return waiting;
                }
                match self.client.call(node, Command::Confirm, status.config_id.as_bytes()) {
                    Ok(_) => Progress::Done,
                    Err(cause) => Progress::Waiting(format!("the confirmation: {cause}")),
                }
            }
            Change::Reboot if !needs_broker => Progress::Done,
            _ if status.is_on_trial => Progress::Waiting("the end of the trial".into()),
            _ => Progress::Done,
        }
    }

    fn poll_cluster(&self, status: &Status) -> Progress {
        if status.cluster_id.is_empty() {
            return Progress::Done;
        }
        match (self.check_cluster)(&status.cluster_id) {
            Ok(()) => Progress::Done,
            Err(cause) => Progress::Waiting(format!("a healthy cluster: {cause}")),
        }
    }

    fn wait(&self, node: &str, poll: impl Fn() -> Progress) -> Result<(), String> {
        let (start, mut reported) = (Instant::now(), String::new());
        loop {
            match poll() {
                Progress::Done => return Ok(()),
                Progress::Failed(cause) => return Err(cause),
                Progress::Waiting(subject) if start.elapsed() >= self.timeout => {
                    return Err(format!(
                        "timed out after {} s waiting for {subject}",
                        self.timeout.as_secs()
                    ));
                }
                Progress::Waiting(subject) if subject != reported => {
                    (self.report)(&format!("{node}: waiting for {subject}"));
                    reported = subject;
                }
                Progress::Waiting(_) => {}
            }
            std::thread::sleep(self.poll_interval);
        }
    }
}

impl Change<'_> {
    fn is_running(&self, status: &Status) -> Option<bool> {
        match self {
            Change::Update { id, .. } => Some(status.update_id == *id),
            Change::Apply { text, .. } => Some(status.config_id == id_of(text)),
            Change::Reboot => None,
        }
    }

    /// `status` is from after the reboot.
    fn failure(&self, status: &Status) -> Option<String> {
        match (self.is_running(status), status.rollbacks.is_empty()) {
            (Some(true), _) | (None, true) => None,
            (Some(false), true) => Some("the node has come back without the change".into()),
            (_, false) => Some(status.rollbacks.join("; ")),
        }
    }
}
