//! A secured node, and the requests of its users and of its administrator, who is `User:ANONYMOUS` on the
//! plaintext listener.

use metadata::access::Acl;
use protocol::client::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialUpsertion,
};
use protocol::client::create_acls::{AclCreation, CreateAclsRequest};
use protocol::client::create_topics::{CreatableTopic, CreateTopicsRequest};
use protocol::client::delete_acls::DeleteAclsFilter;
use protocol::client::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::client::sasl_authenticate::SaslAuthenticateRequest;
use protocol::client::sasl_handshake::SaslHandshakeRequest;
use protocol::enums::{AclOperation, ResourceType};
use protocol::records::BatchBuilder;
use protocol::{Offset, Request, Timestamp};
use security::sasl::Mechanism;
use security::sasl::client::{Exchange, Login, Step};
use security::sasl::scram::Hash;
use security::secret::{Secret, SecretRng};
use sim::assemble::Shape;
use sim::rig::Rig;
use sim::rig::clients::ConnRef;

pub const SCRAM: Mechanism = Mechanism::Scram(Hash::Sha256);
pub const SCRAM_ENTRY: (&str, &str) = (
    "listener.name.other.scram-sha-256.sasl.jaas.config",
    "org.apache.kafka.common.security.scram.ScramLoginModule required;",
);
pub const TOPICS: [&str; 3] = ["a", "ab", "c"];
/// With PLAIN, each user's password is the user name.
pub const USERS: [&str; 3] = ["alice", "bob", "carol"];
pub const SESSION_MS: i64 = 5_000;
pub const TOKEN_MS: i64 = 8_000;
pub const SWEEP_MS: i64 = 3_000;

/// The listener `OTHER` has SASL.
pub fn node(shards: u16) -> Rig {
    let shape = Shape::with(&[
        ("listener.security.protocol.map", "PLAIN:PLAINTEXT,CONTROLLER:PLAINTEXT,OTHER:SASL_PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        (
            "listener.name.other.plain.sasl.jaas.config",
            "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=alice user_bob=bob user_carol=carol;",
        ),
        SCRAM_ENTRY,
        ("connections.max.reauth.ms", &SESSION_MS.to_string()),
        ("authorizer.class.name", metadata::authorizer::CLASS),
        ("super.users", "User:ANONYMOUS"),
        ("delegation.token.secret.key", "key"),
        ("delegation.token.expiry.time.ms", &TOKEN_MS.to_string()),
        ("delegation.token.expiry.check.interval.ms", &SWEEP_MS.to_string()),
    ]);
    let mut rig = Rig::node(Shape { shards, ..shape });
    let topic = |name: &'static str| CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let request =
        CreateTopicsRequest { topics: TOPICS.map(topic).into(), timeout_ms: 1_000, ..Default::default() };
    assert!(rig.request_and_wait(7, &request).topics.iter().all(|topic| topic.error_code == 0));
    rig
}

/// Sends a request and returns its response, or `None` if the node closes the connection.
pub fn call<'m, Q: Request<'m>>(
    rig: &mut Rig,
    conn: ConnRef,
    version: i16,
    request: &Q,
) -> Option<Q::Response<'static>> {
    let sent = rig.send_over(conn, version, request);
    for _ in 0..1_000 {
        match rig.take_response(sent) {
            None if !rig.is_closed(sent) => rig.pass(1),
            response => return response,
        }
    }
    panic!("{:?} gets no response, and its connection stays open", Q::KEY)
}

pub fn credentials(mechanism: Mechanism, user: &str, password: &str) -> Login {
    Login { mechanism, user: user.into(), password: Secret::new(password), is_token: false }
}

pub fn token_credentials(id: &str, hmac: &[u8]) -> Login {
    Login { is_token: true, ..credentials(SCRAM, id, &security::token::password(hmac)) }
}

/// Authenticates and returns the session lifetime, or `None` on failure. A user's salted password is
/// [`cheaply_salted`].
pub fn log_in(rig: &mut Rig, conn: ConnRef, login: &Login) -> Option<i64> {
    let handshake = SaslHandshakeRequest { mechanism: login.mechanism.name().into() };
    assert_eq!(call(rig, conn, 1, &handshake)?.error_code, 0);
    let (mut exchange, mut message) = Exchange::start(login, &mut SecretRng::new(&Secret::default(), 0));
    loop {
        let request = SaslAuthenticateRequest { auth_bytes: message.into() };
        let response = call(rig, conn, 2, &request).filter(|response| response.error_code == 0)?;
        let Step::Challenged(challenge) = exchange.step(&response.auth_bytes).unwrap() else {
            return Some(response.session_lifetime_ms);
        };
        let salted = if login.is_token {
            challenge.salting.derive(&login.password)
        } else {
            cheaply_salted(&login.password)
        };
        (exchange, message) = challenge.respond(&salted);
    }
}

/// Has the length of a salted password, without the cost of its iterations.
fn cheaply_salted(password: &Secret) -> Secret {
    Hash::Sha256.hmac(password, b"salt")
}

pub fn set_password(user: &str, password: &str) -> AlterUserScramCredentialsRequest<'static> {
    let upsertion = ScramCredentialUpsertion {
        name: user.to_owned().into(),
        mechanism: Hash::Sha256 as i8,
        iterations: 4_096,
        salt: b"salt".to_vec().into(),
        salted_password: cheaply_salted(&Secret::new(password)).expose().to_vec().into(),
    };
    AlterUserScramCredentialsRequest { deletions: Vec::new(), upsertions: vec![upsertion] }
}

pub fn produce(topic: &str, size: usize) -> ProduceRequest<'_> {
    let mut batch = BatchBuilder::new(Offset(0));
    batch.append(Timestamp(1_700_000_000_000), None, Some(&vec![b'v'; size]), []);
    let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.finish().into()) }];
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
    ProduceRequest { acks: -1, timeout_ms: 1_000, topic_data, ..Default::default() }
}

pub fn allow(user: &str, operation: AclOperation, topic: &str) -> Acl {
    Acl {
        resource_type: ResourceType::Topic.code(),
        resource_name: topic.to_owned(),
        pattern_type: 3,
        principal: format!("User:{user}"),
        host: "*".to_owned(),
        operation: operation.code(),
        permission: 3,
    }
}

pub fn create_acls(rig: &mut Rig, acls: &[Acl]) {
    let creations = acls.iter().map(|acl| AclCreation {
        resource_type: acl.resource_type,
        resource_name: acl.resource_name.as_str().into(),
        resource_pattern_type: acl.pattern_type,
        principal: acl.principal.as_str().into(),
        host: acl.host.as_str().into(),
        operation: acl.operation,
        permission_type: acl.permission,
    });
    let response = rig.request_and_wait(3, &CreateAclsRequest { creations: creations.collect() });
    assert!(response.results.iter().all(|result| result.error_code == 0));
}

pub fn filter_of(acl: &Acl) -> DeleteAclsFilter<'_> {
    DeleteAclsFilter {
        resource_type_filter: acl.resource_type,
        resource_name_filter: Some(acl.resource_name.as_str().into()),
        pattern_type_filter: acl.pattern_type,
        principal_filter: Some(acl.principal.as_str().into()),
        host_filter: None,
        operation: acl.operation,
        permission_type: acl.permission,
    }
}
