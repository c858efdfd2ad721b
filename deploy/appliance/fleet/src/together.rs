//! Takes all nodes through an update or a rollback at once. A trial needs a quorum, so a release that has
//! taken the quorum down cannot be replaced one node at a time.
//!
//! Invariants:
//! - unless forced, no node reboots while the quorum has a leader, or may have one;
//! - no node reboots until all have staged the update.

use crate::client::Client;
use crate::message::{Command, Response, Status, Trial};
use crate::rolling::{Change, Progress, Rollout};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

struct Step<'a> {
    node: &'a str,
    change: &'a Change<'a>,
    before: Status,
}

/// Lets several threads read one file.
struct Upload<'a>(&'a File, u64);

impl Rollout<'_> {
    /// Each change is an update or a rollback.
    pub fn run_together(&self, changes: &[(&str, Change<'_>)]) -> Result<(), String> {
        self.check(changes)?;
        let mut steps = Vec::new();
        for (node, change) in changes {
            let before = self.client.status(node).map_err(|cause| format!("{node}: {cause}"))?;
            if change.is_running(&before) == Some(true) && !before.is_on_trial {
                (self.report)(&format!("{node}: unchanged"));
            } else {
                steps.push(Step { node, change, before });
            }
        }
        let pending: Vec<&Step> = steps.iter().filter(|step| step.is_pending()).collect();
        let mut failures = Vec::new();
        if !pending.is_empty() {
            let unchanged = |cause: String| format!("{cause}\nNo node was rebooted.");
            self.check_leaderless(changes).map_err(unchanged)?;
            for Step { node, change, .. } in &pending {
                if let Change::Update { file, allows_downgrade, .. } = **change {
                    (self.report)(&format!("{node}: sending the update"));
                    let staged = upload(self.client, node, Command::Stage { allows_downgrade }, file);
                    staged.map_err(|cause| unchanged(format!("{node}: {cause}")))?;
                }
            }
            // The uploads may have taken minutes.
            self.check_leaderless(changes).map_err(unchanged)?;
            failures = self.reboot(&pending);
        }
        let started =
            steps.iter().filter(|step| failures.iter().all(|(node, _)| *node != step.node)).collect();
        let mut causes: Vec<String> = failures.into_iter().map(|(_, cause)| cause).collect();
        causes.extend(self.wait_for_all(started));
        if causes.is_empty() { Ok(()) } else { Err(causes.join("\n")) }
    }

    fn check_leaderless(&self, changes: &[(&str, Change<'_>)]) -> Result<(), String> {
        const ADVICE: &str = "leave out --together, or pass --force to stop all nodes at once";
        if self.is_forced {
            return Ok(());
        }
        let mut statuses = Vec::new();
        for (node, _) in changes {
            let status = self.client.status(node).map_err(|cause| format!("{node}: {cause}"))?;
            if status.has_quorum_leader.unwrap_or(status.is_broker_ready && status.cluster_id.is_empty()) {
                return Err(format!("{node}: the quorum has a leader; {ADVICE}"));
            }
            statuses.push(status);
        }
        let clusters: BTreeSet<&str> = statuses.iter().map(|status| status.cluster_id.as_str()).collect();
        for id in clusters.into_iter().filter(|id| !id.is_empty()) {
            match (self.has_leader)(id) {
                Some(true) => return Err(format!("the quorum has a leader; {ADVICE}")),
                None if statuses.iter().any(|status| status.cluster_id == id && status.is_broker_ready) => {
                    return Err(format!("the quorum may have a leader (see --bootstrap-server); {ADVICE}"));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns the nodes that have refused, each with its message.
    fn reboot<'a>(&self, steps: &[&Step<'a>]) -> Vec<(&'a str, String)> {
        let client = self.client;
        let request = |Step { node, change, .. }: &Step| match **change {
            Change::Update { id, allows_downgrade, .. } | Change::Rollback { id, allows_downgrade } => {
                client.call(node, Command::Switch { allows_downgrade, trial: Trial::Shared }, id.as_bytes())
            }
            _ => Err("only updates and rollbacks are made together".into()),
        };
        let responses: Vec<Response> = std::thread::scope(|scope| {
            let threads: Vec<_> = steps.iter().map(|step| scope.spawn(move || request(step))).collect();
            threads.into_iter().map(|thread| thread.join().expect("a request does not panic")).collect()
        });
        let mut failures = Vec::new();
        for (Step { node, .. }, response) in steps.iter().zip(responses) {
            match response {
                Ok(text) => (self.report)(&format!("{node}: {text}")),
                Err(cause) => failures.push((*node, format!("{node}: {cause}"))),
            }
        }
        failures
    }

    /// Polls every node in each round, since a trial also needs a request. Returns the failures.
    fn wait_for_all(&self, mut steps: Vec<&Step<'_>>) -> Vec<String> {
        let mut failures = Vec::new();
        let waited = self.wait("all nodes", || {
            let mut subjects = Vec::new();
            steps.retain(|step| {
                let Step { node, change, before } = step;
                match self.poll(node, change, step.is_pending().then_some(before), true) {
                    Progress::Done => (self.report)(&format!("{node}: done")),
                    Progress::Failed(cause) => failures.push(format!("{node}: {cause}")),
                    Progress::Waiting(subject) => {
                        subjects.push(format!("{node} ({subject})"));
                        return true;
                    }
                }
                false
            });
            if subjects.is_empty() { Progress::Done } else { Progress::Waiting(subjects.join(", ")) }
        });
        failures.extend(waited.err());
        failures
    }
}

impl Step<'_> {
    /// Otherwise an interrupted run has left its trial.
    fn is_pending(&self) -> bool {
        self.change.is_running(&self.before) != Some(true)
    }
}

impl Read for Upload<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(buffer, self.1).inspect(|size| self.1 += *size as u64)
    }
}

pub(crate) fn upload(client: &Client, node: &str, command: Command, file: &File) -> Response {
    let size = file.metadata().map_err(|error| error.to_string())?.len();
    client.send(node, command, size, &mut Upload(file, 0))
}
