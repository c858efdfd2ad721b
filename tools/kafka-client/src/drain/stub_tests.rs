//! Drains against stub brokers that fail single requests.

use std::sync::atomic::{AtomicBool, Ordering};

use protocol::client::alter_partition_reassignments::AlterPartitionReassignmentsResponse;
use protocol::client::api_versions::{ApiVersion, ApiVersionsResponse};
use protocol::client::describe_log_dirs::DescribeLogDirsResponse;
use protocol::client::elect_leaders::ElectLeadersResponse;
use protocol::client::list_partition_reassignments::ListPartitionReassignmentsResponse;
use protocol::{ApiKey, ErrorCode};

use super::*;
use crate::stub::{Reply, StubRequest, TempFile, brokers};

/// A client that bootstraps from broker 0 of two. Broker 1 leads the only partition.
fn cluster(script: impl Fn(&StubRequest<'_>) -> Option<Reply> + Send + Sync + 'static) -> Cluster {
    let servers = brokers(2, &[1], move |request| script(request).unwrap_or_else(|| default_reply(request)));
    let mut cluster = Cluster::new(&servers[0], false, Default::default()).unwrap();
    cluster.set_timeout(Duration::from_secs(20));
    cluster
}

fn default_reply(request: &StubRequest<'_>) -> Reply {
    match request.key {
        ApiKey::ApiVersions => {
            let served = [
                ApiKey::Metadata,
                ApiKey::ListPartitionReassignments,
                ApiKey::AlterPartitionReassignments,
                ApiKey::ElectLeaders,
                ApiKey::DescribeLogDirs,
            ];
            let version = |key: ApiKey| ApiVersion {
                api_key: key.code(),
                min_version: key.info().min,
                max_version: key.info().max,
            };
            request.reply(&ApiVersionsResponse { api_keys: served.map(version).into(), ..Default::default() })
        }
        ApiKey::ListPartitionReassignments => request.reply(&ListPartitionReassignmentsResponse::default()),
        ApiKey::AlterPartitionReassignments => request.reply(&AlterPartitionReassignmentsResponse::default()),
        ApiKey::ElectLeaders => request.reply(&ElectLeadersResponse::default()),
        ApiKey::DescribeLogDirs => request.reply(&DescribeLogDirsResponse::default()),
        _ => Reply::Default,
    }
}

/// Drains broker 0, and returns the report and the file.
fn drain_first(cluster: &mut Cluster) -> (Report, TempFile) {
    let file = TempFile::new("");
    std::fs::remove_file(&file.path).unwrap();
    (drain(cluster, 0, &file.path, Instant::now(), &mut drop).unwrap(), file)
}

#[test]
fn drain_and_restore_leave_a_bootstrap_broker_that_cannot_reach_the_controller() {
    for is_silent in [false, true] {
        let cut_off = move |request: &StubRequest<'_>| match (request.node, request.key) {
            (0, ApiKey::ListPartitionReassignments) if !is_silent => {
                let error_code = ErrorCode::RequestTimedOut.code();
                Some(request.reply(&ListPartitionReassignmentsResponse { error_code, ..Default::default() }))
            }
            (0, ApiKey::ListPartitionReassignments) => Some(Reply::NoResponse),
            _ => None,
        };
        let (report, file) = drain_first(&mut cluster(cut_off));
        assert!(report.is_complete, "{report:?}");
        if !is_silent {
            assert!(
                restore(&mut cluster(cut_off), 0, &file.path, Instant::now(), &mut drop).unwrap().is_complete
            );
        }
    }
}

#[test]
fn a_reorder_is_sent_to_the_broker_that_has_reached_the_controller() {
    static IS_MISROUTED: AtomicBool = AtomicBool::new(false);
    let mut cluster = cluster(|request| match (request.node, request.key) {
        (0, ApiKey::ListPartitionReassignments) => {
            let error_code = ErrorCode::NotController.code();
            Some(request.reply(&ListPartitionReassignmentsResponse { error_code, ..Default::default() }))
        }
        (0, ApiKey::AlterPartitionReassignments | ApiKey::ElectLeaders) => {
            IS_MISROUTED.store(true, Ordering::SeqCst);
            None
        }
        _ => None,
    });
    reassignments(&mut cluster).unwrap();
    reorder(&mut cluster, &[(("t".to_owned(), 0), vec![1, 0])].into()).unwrap();
    assert!(!IS_MISROUTED.load(Ordering::SeqCst));
}

#[test]
fn drain_is_incomplete_if_the_check_for_hidden_topics_fails() {
    let (report, _) = drain_first(&mut cluster(|request| {
        let error_code = ErrorCode::ClusterAuthorizationFailed.code();
        (request.key == ApiKey::DescribeLogDirs)
            .then(|| request.reply(&DescribeLogDirsResponse { error_code, ..Default::default() }))
    }));
    assert!(!report.is_complete && report.lines.last().unwrap().contains("were not checked"), "{report:?}");
}
