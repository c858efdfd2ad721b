//! Scripted tests for paths that the seeds do not reach: offloaded or sliced work, the removal of expired
//! delegation tokens, and user quotas.

use protocol::client::alter_client_quotas::{AlterClientQuotasRequest, EntityData, OpData, RequestEntryData};
use protocol::client::create_delegation_token::CreateDelegationTokenRequest;
use protocol::client::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use protocol::client::describe_acls::DescribeAclsRequest;
use protocol::client::describe_delegation_token::DescribeDelegationTokenRequest;
use protocol::client::sasl_authenticate::SaslAuthenticateRequest;
use protocol::client::sasl_handshake::SaslHandshakeRequest;
use protocol::enums::AclOperation::Write;
use security::sasl::Mechanism::Plain;
use security::sasl::client::Login;
use sim::rig::Rig;
use sim::rig::clients::{CONTROLLER, ConnRef, OTHER, PLAIN};

use super::requests::{
    SCRAM, SWEEP_MS, TOKEN_MS, allow, call, create_acls, credentials, filter_of, log_in, node, produce,
    token_credentials,
};

fn session(rig: &mut Rig, login: &Login) -> ConnRef {
    let conn = rig.connect(0, OTHER);
    log_in(rig, conn, login).expect("the login is valid");
    conn
}

fn token_of_alice(rig: &mut Rig) -> Login {
    let conn = session(rig, &credentials(Plain, "alice", "alice"));
    let created = call(rig, conn, 3, &CreateDelegationTokenRequest::default()).unwrap();
    token_credentials(&created.token_id, &created.hmac)
}

#[test]
fn token_authentications_share_one_derivation_job_and_block_later_requests() {
    let mut rig = node(1);
    create_acls(&mut rig, &[allow("*", Write, "a")]);
    let token = token_of_alice(&mut rig);
    rig.hold().jobs = true;
    let first = format!("n,,n={},r=nonce,tokenauth=true", token.user);
    let [staying, leaving] = [(); 2].map(|()| {
        let conn = rig.connect(0, OTHER);
        call(&mut rig, conn, 1, &SaslHandshakeRequest { mechanism: SCRAM.name().into() });
        let login = rig.send_over(conn, 2, &SaslAuthenticateRequest { auth_bytes: first.as_bytes().into() });
        (login, rig.send_over(conn, 9, &produce("a", 1)))
    });
    assert_eq!((rig.running().held_jobs(), rig.take_response(staying.0)), (1, None));
    rig.hang_up(leaving.0);
    rig.run_jobs();
    assert_eq!(rig.take_response(staying.0).map(|response| response.error_code), Some(0));
    rig.pass(100);
    assert!(rig.is_closed(staying.1) && rig.take_response(staying.1).is_none());
    rig.hold().jobs = true;
    let conn = session(&mut rig, &token);
    rig.run_jobs();
    assert_eq!(
        call(&mut rig, conn, 9, &produce("a", 1)).unwrap().responses[0].partition_responses[0].base_offset,
        0
    );
}

#[test]
fn the_controller_removes_expired_delegation_tokens_unless_tokens_are_disabled() {
    let mut rig = node(1);
    let count = |rig: &mut Rig| {
        let conn = session(rig, &credentials(Plain, "alice", "alice"));
        call(rig, conn, 3, &DescribeDelegationTokenRequest { owners: None }).unwrap().tokens.len()
    };
    token_of_alice(&mut rig);
    rig.pass(TOKEN_MS as u64);
    token_of_alice(&mut rig);
    assert_eq!(count(&mut rig), 2);
    rig.pass(SWEEP_MS as u64 + 1);
    assert_eq!(count(&mut rig), 1);

    rig.shape.props.push(("delegation.token.secret.key", String::new()));
    rig.restart();
    rig.pass((TOKEN_MS + SWEEP_MS) as u64);
    rig.shape.props.pop();
    rig.restart();
    assert_eq!(count(&mut rig), 1);
}

#[test]
fn a_user_quota_covers_the_user_and_its_delegation_tokens() {
    let mut rig = node(1);
    create_acls(&mut rig, &[allow("*", Write, "a")]);
    let entry = RequestEntryData {
        entity: vec![EntityData { entity_type: "user".into(), entity_name: Some("alice".into()) }],
        ops: vec![OpData { key: "producer_byte_rate".into(), value: 1_000.0, remove: false }],
    };
    rig.request_and_wait(1, &AlterClientQuotasRequest { entries: vec![entry], validate_only: false });
    let token = token_of_alice(&mut rig);
    // The quota allows 10 kB at once, so only the owner's and the token's bytes together exceed it.
    let logins = [credentials(Plain, "alice", "alice"), credentials(Plain, "bob", "bob"), token];
    let are_throttled = logins.map(|login| {
        let conn = session(&mut rig, &login);
        call(&mut rig, conn, 9, &produce("a", 7_000)).unwrap().throttle_time_ms > 0
    });
    assert_eq!(are_throttled, [false, false, true]);
}

#[test]
fn many_acls_are_described_by_a_job_and_deleted_in_slices() {
    let mut rig = node(1);
    let acls: Vec<_> = (0..1_000).map(|number| allow("alice", Write, &format!("t{number}"))).collect();
    create_acls(&mut rig, &acls);
    let all = DescribeAclsRequest {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: None,
        operation: 1,
        permission_type: 1,
    };
    for listener in [PLAIN, CONTROLLER] {
        rig.hold().jobs = true;
        let conn = rig.connect(0, listener);
        let sent = rig.send_over(conn, 3, &all);
        assert!(rig.take_response(sent).is_none());
        rig.run_jobs();
        assert_eq!(rig.take_response(sent).unwrap().resources.len(), 1_000);
    }
    let stranger = session(&mut rig, &credentials(Plain, "bob", "bob"));
    assert_eq!(call(&mut rig, stranger, 3, &all).unwrap().error_code, 31);

    let filters = acls[..400].iter().map(filter_of).collect();
    let deleted = rig.request_and_wait(3, &DeleteAclsRequest { filters }).filter_results;
    let names = deleted.iter().flat_map(|result| &result.matching_acls).map(|acl| &*acl.resource_name);
    assert!(names.eq(acls[..400].iter().map(|acl| &*acl.resource_name)));

    // The response would list 120,000 ACLs.
    let filters = vec![DeleteAclsFilter { resource_name_filter: None, ..filter_of(&acls[0]) }; 200];
    let turns = rig.running().turns;
    assert_eq!(rig.request_and_wait(3, &DeleteAclsRequest { filters }).filter_results[0].error_code, 44);
    assert!(rig.running().turns - turns > 3, "25 slices, at most eight in a turn");
    assert_eq!(rig.request_and_wait(3, &all).resources.len(), 600);
}
