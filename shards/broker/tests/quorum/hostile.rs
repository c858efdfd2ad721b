//! Extreme requests to every API of the controller listener.

use bodies::Tables;
use bodies::limits::{self, Known};
use broker::api;
use broker::node::ListenerKind;
use protocol::client::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::client::list_partition_reassignments::ListPartitionReassignmentsRequest;
use protocol::{ApiKey, LeaderEpoch, Rng};

use crate::files::{directory_id, epoch};
use crate::log::{create, created};
use crate::replicas::register;
use sim::assemble::{CLUSTER, Shape};
use sim::rig::Rig;
use sim::rig::clients::{CONTROLLER, encode};

#[test]
fn no_extreme_request_stops_the_quorum_or_gets_an_oversized_response() {
    let tables = Tables::read();
    let mut rng = Rng::new(5);
    for dynamic in [false, true] {
        // The minimum segment size fits the largest batch.
        let mut rig =
            Rig::quorum(Shape { dynamic, metadata_segment_bytes: Some(8 << 20), ..Shape::default() });
        register(&mut rig);
        let words = [CLUSTER, "__cluster_metadata", "t", "CONTROLLER", "1", "127.0.0.1"];
        let known = Known {
            words: &words.map(|word| ("", word)),
            numbers: &[],
            bytes: &[],
            ids: &[[0; 16], [1; 16], directory_id(&rig).0],
        };
        for info in
            ApiKey::all().iter().filter(|info| api::table::is_implemented(info.key, ListenerKind::Controller))
        {
            let Some((min, max)) = api::range(info.key, ListenerKind::Controller, false) else { continue };
            for version in min..=max {
                for _ in 0..20 {
                    let table = tables.request(info.key);
                    let body = limits::body(table, version, limits::Shape::ANY, 1 << 20, known, &mut rng);
                    let conn = rig.connect(0, CONTROLLER);
                    let sent = rig.send_body(conn, info.key, version, &body);
                    let response = rig.body(sent).map_or(0, |body| body.len());
                    assert!(
                        response <= 16 * body.len() + (1 << 20),
                        "{:?} version {version}: {response} bytes for {}",
                        info.key,
                        body.len()
                    );
                }
            }
        }
        register(&mut rig);
        assert!(created(&mut rig, "after-all"));
        assert_eq!(epoch(&rig), LeaderEpoch(1), "it never gave up");
    }
}

#[test]
fn queued_controller_requests_run_in_turn_without_starving_others() {
    let mut rig = Rig::quorum(Shape::default());
    register(&mut rig);
    rig.hold().syncs = true;
    let conn = rig.connect(0, CONTROLLER);
    let change = rig.send_over(conn, 7, &create("t"));
    let list = ListPartitionReassignmentsRequest { timeout_ms: 1000, ..Default::default() };
    let key = ApiKey::ListPartitionReassignments;
    let behind = rig.send_together(conn, key, 0, &encode(0, &list), 20_000);
    assert!(rig.take_response(change).is_none());
    rig.release();
    assert!(rig.take_response(change).is_some());
    let count_responses = |rig: &mut Rig| behind.iter().filter(|sent| rig.body(**sent).is_some()).count();
    let first = count_responses(&mut rig);
    assert!((1..behind.len()).contains(&first), "{first}");
    let _ = rig.request(0, &list);
    rig.pass(1_000);
    assert_eq!(first + count_responses(&mut rig), behind.len());
}

/// Applies the operation to the key of each resource. Returns the first resource's error code.
fn alter(rig: &mut Rig, kind: i8, names: &[String], (key, op): (&str, i8), value: &str) -> i16 {
    let resource = |name: &String| AlterConfigsResource {
        resource_type: kind,
        resource_name: name.clone().into(),
        configs: vec![AlterableConfig {
            name: key.to_owned().into(),
            config_operation: op,
            value: Some(value.to_owned().into()),
        }],
    };
    let request = IncrementalAlterConfigsRequest {
        resources: names.iter().map(resource).collect(),
        validate_only: false,
    };
    rig.request_controller(1, &request).responses[0].error_code
}

#[test]
fn the_controller_rejects_an_oversized_change_and_continues() {
    let mut rig = Rig::quorum(Shape { metadata_segment_bytes: Some(8 << 20), ..Shape::default() });
    register(&mut rig);
    assert!(created(&mut rig, "t"));
    // The list outgrows the maximum string length.
    let key = ("leader.replication.throttled.replicas", 2);
    let codes: Vec<i16> = (0..4)
        .map(|part| {
            let replicas: Vec<String> =
                (0..1_500).map(|n| format!("{}:1", 100_000 + part * 1_500 + n)).collect();
            alter(&mut rig, 2, &["t".to_owned()], key, &replicas.join(","))
        })
        .collect();
    assert_eq!(codes, [0, 0, 40, 40]);
    // The change exceeds the maximum batch size.
    let names: Vec<String> = (0..300).map(|n| format!("m{n}")).collect();
    let value = "x".repeat(32_000);
    assert_eq!(alter(&mut rig, 16, &names, ("metrics", 0), &value), -1);
    assert_eq!(alter(&mut rig, 16, &names[..200], ("metrics", 0), &value), 0);
    assert!(created(&mut rig, "after"));
    assert_eq!(epoch(&rig), LeaderEpoch(1), "it never gave up");
}
