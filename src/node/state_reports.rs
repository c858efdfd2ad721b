//! Reports the node's present state to the appliance's init process, once a second.
//!
//! Each report is a datagram to the socket that `CORELOG_STATE_SOCKET` names. It has a line for each fact
//! that holds: `quorum-leader`, `fenced`, `stopping`, `stuck-shard N`, `offline-dir PATH`, `stuck-dir PATH`.
//! The first means that this node leads the quorum, or has fetched from its leader since the last report.
//!
//! Invariant: only the quorum's loop is queried. While that does not respond, no report is sent.

use crate::log;
use crate::view::{Facts, Lifecycle, State};
use protocol::BrokerId;
use shards::Observer;
use shards::report::{CoreReport, Report, ReportRequest};
use std::os::unix::net::UnixDatagram;
use std::sync::mpsc::channel;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);

pub fn start(observer: &Observer, lifecycle: &Lifecycle, facts: Facts) {
    let Some(path) = std::env::var_os("CORELOG_STATE_SOCKET") else { return };
    let observer = observer.clone();
    let lifecycle = lifecycle.clone();
    let mut contact = None;
    let mut report = move |socket: UnixDatagram| loop {
        // The state comes first, so that the metadata is at least as new.
        let state = lifecycle.state();
        let (sender, receiver) = channel();
        let quorum = observer.cores_count() - 1;
        observer.request_report(quorum, ReportRequest::Core, move |seen| drop(sender.send(seen.report)));
        if let Ok(Report::Core(report)) = receiver.recv() {
            let has_leader = report.quorum.as_ref().is_some_and(|quorum| {
                let previous = std::mem::replace(&mut contact, quorum.leader_contact);
                contact > previous || quorum.state == "leader"
            });
            // The receiver notices the silence.
            let _ = socket.send_to(text(&report, has_leader, state, &facts).as_bytes(), &path);
        }
        std::thread::sleep(INTERVAL);
    };
    let thread = std::thread::Builder::new().name("state-reports".into());
    if let Err(error) = UnixDatagram::unbound().and_then(|socket| thread.spawn(move || report(socket))) {
        log::warn("failed to start the state reports", &[("error", &error)]);
    }
}

fn text(report: &CoreReport, has_leader: bool, state: State, facts: &Facts) -> String {
    let is_listed = report.image.brokers.get(&BrokerId(facts.node_id)).is_some_and(|broker| !broker.fenced);
    let flags = [
        ("quorum-leader", has_leader),
        ("fenced", state == State::Ready && facts.is_broker && !is_listed),
        ("stopping", state == State::Stopping),
    ];
    let mut lines: Vec<String> =
        flags.iter().filter(|(_, holds)| *holds).map(|(it, _)| (*it).into()).collect();
    let failed = report.failed_dirs.iter().filter_map(|dir| facts.log_dirs.get(usize::from(*dir)));
    lines.extend(failed.map(|dir| format!("offline-dir {dir}")));
    if let Some(watchdog) = &report.watchdog {
        let shards = watchdog.shards.iter().enumerate().filter(|(_, shard)| shard.is_stuck);
        lines.extend(shards.map(|(index, _)| format!("stuck-shard {index}")));
        let dirs = facts.log_dirs.iter().zip(&watchdog.dirs).filter(|(_, dir)| dir.is_stuck);
        lines.extend(dirs.map(|(dir, _)| format!("stuck-dir {dir}")));
    }
    lines.into_iter().map(|line| line + "\n").collect()
}
