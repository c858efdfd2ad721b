//! Malformed requests: a random or truncated body gets a response, or closes the connection.

use broker::api;
use broker::messages::peer::PeerError;
use broker::node::ListenerKind;
use protocol::client::api_versions::ApiVersionsRequest;
use protocol::{ApiKey, Rng};

use sim::rig::Rig;
use sim::rig::clients::PLAIN;

#[test]
fn random_bodies_get_a_response_or_close_the_connection() {
    let mut rng = Rng::new(11);
    let mut rig = Rig::shards(&[]);
    rig.topic("t", 1, 2);
    for info in ApiKey::all().iter().filter(|info| api::table::is_implemented(info.key, ListenerKind::Broker))
    {
        let Some((min, max)) = api::range(info.key, ListenerKind::Broker, false) else { continue };
        for version in min..=max {
            let mut pending = Vec::new();
            for _ in 0..30 {
                let mut body = vec![0; rng.below(64) as usize];
                rng.fill(&mut body);
                // Small values are more likely to be valid length prefixes.
                for byte in &mut body {
                    *byte = if rng.one_in(2) { *byte % 4 } else { *byte };
                }
                let conn = rig.connect(0, PLAIN);
                pending.push((rig.send_body(conn, info.key, version, &body), body));
            }
            // A request may wait for the controller, which is away, or for a timeout that it names.
            for _ in 0..120 {
                pending.retain(|(sent, _)| rig.body(*sent).is_none() && !rig.is_closed(*sent));
                if pending.is_empty() {
                    break;
                }
                for (request, _) in rig.take_controller_requests() {
                    rig.controller_fails(request, PeerError::Disconnected);
                }
                rig.pass(1_000);
            }
            let bodies: Vec<_> = pending.iter().map(|(_, body)| body).collect();
            assert!(bodies.is_empty(), "{:?} v{version} is still pending: {bodies:?}", info.key);
        }
    }
}

#[test]
fn a_truncated_request_is_logged_with_its_client_id() {
    let mut rig = Rig::shards(&[]);
    let conn = rig.connect(0, PLAIN);
    let request = ApiVersionsRequest {
        client_software_name: "rig-client".into(),
        client_software_version: "1.2".into(),
        ..Default::default()
    };
    rig.send_over(conn, 3, &request);
    let half = rig.send_body(conn, ApiKey::Metadata, 12, &[9]);
    assert!(rig.is_closed(half));
    let line = "closing the connection client=127.0.0.9:1024 id=rig software=rig-client 1.2 \
                principal=User:ANONYMOUS listener=PLAIN api=Metadata version=12";
    assert_eq!(rig.lines(line), 1);
}

#[test]
fn flood_of_malformed_requests_is_counted_and_hides_no_other_reason() {
    let mut rig = Rig::shards(&[]);
    let close = |rig: &mut Rig, version| {
        let conn = rig.connect(0, PLAIN);
        let sent = rig.send_body(conn, ApiKey::Metadata, version, &[9]);
        assert!(rig.is_closed(sent));
        rig.lines("closing the connection client=")
    };
    assert_eq!((0..50).map(|_| close(&mut rig, 12)).max(), Some(20));
    assert_eq!([close(&mut rig, 99), close(&mut rig, 99)], [21, 22]);
    rig.pass(10_000);
    assert_eq!(close(&mut rig, 12), 23);
    assert_eq!(rig.lines("suppressed repeated log messages event=closing the connection count=30"), 1);
}
