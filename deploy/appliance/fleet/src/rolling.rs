//! Takes nodes through an update, a rollback, a new config or a reboot, one at a time.
//!
//! Invariants:
//! - nothing changes until every node has responded and has accepted its config file;
//! - a broker that serves or may vote is stopped only while its cluster is healthy;
//! - the first failure ends the run, and a second run skips the nodes that have the update or config;
//! - a config is confirmed only over a connection that was made under it, and a cluster that was healthy
//!   must be so again.

use crate::client::Client;
use crate::id_of;
use crate::message::{Command, DOWN, STARTING, Status, Trial};
use crate::together::upload;
use std::fs::File;
use std::time::{Duration, Instant};

pub enum Change<'a> {
    Update {
        file: &'a File,
        id: &'a str,
        allows_downgrade: bool,
    },
    /// `id` is from [`previous_releases`].
    Rollback {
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
    /// Whether a Kafka client finds a leader of that cluster's quorum. `None` if it cannot tell.
    pub has_leader: &'a dyn Fn(&str) -> Option<bool>,
    /// Skips the checks of the cluster.
    pub is_forced: bool,
    pub report: &'a dyn Fn(&str),
    /// For each wait.
    pub timeout: Duration,
    pub poll_interval: Duration,
}

pub(crate) enum Progress {
    Done,
    Waiting(String),
    Failed(String),
}

/// The id of the release to which each node is to return. That is its running one if it has returned already,
/// or if another node returns to it: an update may have stopped halfway.
pub fn previous_releases(client: &Client, nodes: &[&str]) -> Result<Vec<String>, String> {
    fn target(status: &Status) -> Option<&String> {
        let id = if status.is_rolled_back { &status.update_id } else { &status.previous_id };
        Some(id).filter(|id| !id.is_empty())
    }
    let fail = |node: &str, cause: &str| format!("{node}: {cause}\nNo node was changed.");
    let statuses = nodes.iter().map(|node| client.status(node).map_err(|cause| fail(node, &cause)));
    let statuses: Vec<Status> = statuses.collect::<Result<_, _>>()?;
    let choose = |(node, status): (&&str, &Status)| {
        let update_id = &status.update_id;
        match (statuses.iter().find(|other| target(other) == Some(update_id)), target(status)) {
            (Some(other), Some(id)) if *id == other.update_id && id != update_id => Err(fail(
                node,
                "it would swap releases with another node; list only the nodes of one release",
            )),
            (Some(_), _) => Ok(update_id.clone()),
            (None, Some(id)) => Ok(id.clone()),
            (None, None) => Err(fail(node, "its other slot has no previous release")),
        }
    };
    nodes.iter().zip(&statuses).map(choose).collect()
}

impl Rollout<'_> {
    /// Changes nothing.
    pub fn check(&self, steps: &[(&str, Change<'_>)]) -> Result<(), String> {
        steps.iter().try_for_each(|(node, change)| {
            let checked = self.client.status(node).and_then(|status| match change {
                Change::Apply { text, .. } => self.client.call(node, Command::Check, text).map(drop),
                Change::Rollback { id, allows_downgrade } if status.update_id != *id => {
                    let command =
                        Command::Switch { allows_downgrade: *allows_downgrade, trial: Trial::DryRun };
                    self.client.call(node, command, id.as_bytes()).map(drop)
                }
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
            return self.wait(node, || self.poll(node, change, None, true)).map(|()| "done");
        }
        let (before, needs_broker) = self.wait_until_spare(node)?;
        let (response, address) = match *change {
            Change::Update { file, allows_downgrade, .. } => {
                (self.report)(&format!("{node}: sending the update"));
                (upload(self.client, node, Command::Update { allows_downgrade }, file)?, node)
            }
            Change::Rollback { id, allows_downgrade } => {
                let command = Command::Switch { allows_downgrade, trial: Trial::Alone };
                (self.client.call(node, command, id.as_bytes())?, node)
            }
            Change::Apply { ref text, new_address } => {
                (self.client.call(node, Command::Apply, text)?, new_address)
            }
            Change::Reboot => (self.client.call(node, Command::Reboot, &[])?, node),
        };
        (self.report)(&format!("{node}: {response}"));
        self.wait(node, || {
            let progress = self.poll(address, change, Some(&before), needs_broker);
            // A rollback returns the node to its old address.
            let is_moving = address != node && matches!(progress, Progress::Waiting(_));
            let old = is_moving.then(|| self.client.status(node).ok()).flatten();
            let old = old.filter(|status| has_restarted(&before, status));
            old.and_then(|status| change.failure(Some(&before), &status)).map_or(progress, Progress::Failed)
        })?;
        Ok(if needs_broker { "done" } else { "done; its broker did not serve before, so check its status" })
    }

    /// Returns the node's last status, and whether its broker has to serve after the change.
    fn wait_until_spare(&self, node: &str) -> Result<(Status, bool), String> {
        let mut last = (Status::default(), false);
        self.wait(node, || {
            let status = match self.client.status(node) {
                Ok(status) => status,
                Err(cause) => return Progress::Waiting(format!("the node: {cause}")),
            };
            let is_checked = !self.is_forced && !status.cluster_id.is_empty() && self.takes_part(&status);
            let progress = if is_checked { self.poll_cluster(&status) } else { Progress::Done };
            let needs_broker = is_checked || status.is_broker_ready;
            last = (status, needs_broker);
            progress
        })?;
        Ok(last)
    }

    /// Stopping any other broker takes nothing from the cluster, and may be the repair.
    fn takes_part(&self, status: &Status) -> bool {
        let has_leader = || (self.has_leader)(&status.cluster_id) == Some(true);
        match status.broker.as_str() {
            DOWN => false,
            // A controller votes while its broker still loads the logs.
            STARTING => status.has_quorum_leader.unwrap_or_else(has_leader),
            // Without a quorum, a broker still serves the partitions that it leads.
            _ => true,
        }
    }

    /// `before` is the status at which the change was sent.
    pub(crate) fn poll(
        &self,
        node: &str,
        change: &Change<'_>,
        before: Option<&Status>,
        needs_broker: bool,
    ) -> Progress {
        let status = match self.client.status(node) {
            Ok(status) if before.is_some_and(|before| !has_restarted(before, &status)) => {
                return Progress::Waiting("the shutdown".into());
            }
            Ok(status) => status,
            Err(cause) => return Progress::Waiting(format!("the node: {cause}")),
        };
        if let Some(cause) = change.failure(before, &status) {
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
        if self.is_forced || status.cluster_id.is_empty() {
            return Progress::Done;
        }
        match (self.check_cluster)(&status.cluster_id) {
            Ok(()) => Progress::Done,
            Err(cause) if !status.is_broker_ready => Progress::Waiting(format!(
                "a healthy cluster: {cause}; this broker is not ready, but may vote or serve (see --force)"
            )),
            Err(cause) => Progress::Waiting(format!("a healthy cluster: {cause}")),
        }
    }

    pub(crate) fn wait(&self, node: &str, mut poll: impl FnMut() -> Progress) -> Result<(), String> {
        let start = Instant::now();
        let mut reported = String::new();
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
    pub(crate) fn is_running(&self, status: &Status) -> Option<bool> {
        match self {
            Change::Update { id, .. } | Change::Rollback { id, .. } => Some(status.update_id == *id),
            Change::Apply { text, .. } => Some(status.config_id == id_of(text)),
            Change::Reboot => None,
        }
    }

    /// `status` is from after the restart.
    fn failure(&self, before: Option<&Status>, status: &Status) -> Option<String> {
        // Without a reboot, the list still has the causes of earlier failures.
        let earlier = before.filter(|it| it.boot_id == status.boot_id).map_or(0, |it| it.rollbacks.len());
        let causes = status.rollbacks.get(earlier..).unwrap_or_default();
        match (self.is_running(status), causes.is_empty()) {
            (Some(true), _) | (None, true) => None,
            (Some(false), true) => Some("the node has come back without the change".into()),
            (_, false) => Some(causes.join("; ")),
        }
    }
}

fn has_restarted(before: &Status, status: &Status) -> bool {
    (&status.boot_id, status.restarts_count) != (&before.boot_id, before.restarts_count)
}
