//! A member of a KIP-848 group that joins again under its member id.

use crate::script::Host;

const ASSIGNED: &str = "partitions=[0, 1, 2, 3]";

fn after(script: &str) -> Host {
    let mut host = Host::new(1);
    host.run_all(script);
    host
}

#[test]
fn static_member_that_repeats_its_join_keeps_its_epoch_and_partitions() {
    // Its response was lost, perhaps with the coordinator; it was fenced; it left for a restart.
    for between in ["wait 1", "restart", "a beat g as=x epoch=7", "a beat g as=x epoch=-2"] {
        let mut host = after(&format!("a beat g as=x\n{between}"));
        let response = host.last_line("a beat g as=x epoch=0");
        assert!(response.contains("member_epoch=2") && response.contains(ASSIGNED), "{between}: {response}");
        assert!(host.last_line("b beat g as=x").contains("UNRELEASED_INSTANCE_ID"), "{between}");
    }
}

#[test]
fn static_member_that_repeats_its_join_releases_what_it_had_to_revoke() {
    let mut host = after("a beat g as=x\nwait 1000\nb beat g\na beat g as=x");
    assert!(host.last_line("a beat g as=x epoch=0").contains("member_epoch=3"));
    assert!(host.last_line("b beat g").contains("partitions=[2, 3]"));
}

#[test]
fn join_cannot_give_a_member_another_instance_id() {
    for (before, join) in [
        ("a beat g", "a beat g epoch=0 as=y"),
        ("a beat g as=x", "a beat g epoch=0 as=y"),
        ("a beat g as=x\na beat g as=x epoch=-2", "a beat g epoch=0 as=y"),
        ("a beat g as=x\nb beat g as=y\nb beat g as=y epoch=-2", "a beat g epoch=0 as=y"),
    ] {
        let mut host = after(before);
        let records_count = host.log.len();
        assert!(host.last_line(join).contains("INVALID_REQUEST"), "{before}");
        assert_eq!(host.log.len(), records_count, "{before}");
    }
}

#[test]
fn upgrade_cannot_give_a_classic_member_another_instance_id() {
    let mut host = after("a join g as=x topics=t\nwait 10000");
    let Some(coordinator::Response::Join(joined)) = host.responses.last().cloned() else { panic!("no join") };
    let records_count = host.log.len();
    let response = host.last_line(&format!("b beat g as=y id={}", joined.member_id));
    assert!(response.contains("INVALID_REQUEST"), "{response}");
    assert_eq!(host.log.len(), records_count);
}

#[test]
fn only_a_join_drops_the_rack_of_a_consumer() {
    for join in ["b beat g as=x", "b join g as=x topics=t"] {
        let mut host = after("c beat g\na beat g as=x rack=east\na beat g as=x");
        assert!(host.last_line("admin show g").contains("rack_id=east"));
        host.run_all(&format!("a beat g as=x epoch=-2\n{join}"));
        let described = host.last_line("admin show g");
        assert!(described.contains("client_id=b") && !described.contains("rack_id"), "{described}");
    }
}
