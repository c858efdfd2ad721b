//! One seeded run: clients authenticate with valid or invalid credentials or not at all, while ACLs,
//! passwords and tokens change, time passes and the node is killed. A model with its own authorizer predicts
//! every outcome.
//!
//! Invariants:
//! - S1: a request is served if and only if its connection has an unexpired session;
//! - S2: a request succeeds if and only if the current ACLs authorize the session's principal;
//! - S3: authentication succeeds if and only if the credential is current, and grants the longest allowed
//!   session lifetime;
//! - S4: the logs hold exactly the acknowledged records.

use std::collections::{BTreeMap, BTreeSet};

use metadata::access::Acl;
use protocol::Rng;
use protocol::client::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion,
};
use protocol::client::create_delegation_token::{
    CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use protocol::client::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use protocol::client::delete_acls::DeleteAclsRequest;
use protocol::client::expire_delegation_token::ExpireDelegationTokenRequest;
use protocol::client::fetch::{FetchPartition, FetchRequest, FetchTopic};
use protocol::enums::AclOperation::{self, All, Alter, Read, Write};
use security::sasl::Mechanism;
use security::secret::Secret;
use sim::rig::Rig;
use sim::rig::clients::{ConnRef, OTHER};

use super::requests::{self, SCRAM, SESSION_MS, TOPICS, USERS, call, credentials, log_in};

const STEPS_COUNT: usize = 400;
const CLIENTS_COUNT: usize = 3;

#[derive(Clone, Copy)]
struct Session {
    user: &'static str,
    mechanism: Mechanism,
    is_token: bool,
    began_ms: i64,
    end_ms: i64,
}

struct Token {
    owner: &'static str,
    created: CreateDelegationTokenResponse<'static>,
    is_removed: bool,
}

struct Simulation {
    rig: Rig,
    rng: Rng,
    clients: [Option<(ConnRef, Option<Session>)>; CLIENTS_COUNT],
    acls: Vec<Acl>,
    passwords: BTreeMap<&'static str, String>,
    /// Only the newest delegation token is used, since each costs a key derivation.
    token: Option<Token>,
    records_counts: BTreeMap<&'static str, i64>,
    marks: BTreeSet<&'static str>,
}

/// Returns the coverage events that occurred.
pub fn run(seed: u64) -> BTreeSet<&'static str> {
    let mut simulation = Simulation {
        rig: requests::node(1 + (seed % 3) as u16),
        rng: Rng::new(seed),
        clients: [None; CLIENTS_COUNT],
        acls: Vec::new(),
        passwords: BTreeMap::new(),
        token: None,
        records_counts: BTreeMap::new(),
        marks: BTreeSet::new(),
    };
    for _ in 0..STEPS_COUNT {
        simulation.step();
    }
    for topic in TOPICS {
        let response = simulation.rig.request_and_wait(12, &fetch(topic));
        let count = simulation.records_counts.get(topic).copied().unwrap_or(0);
        assert_eq!(response.responses[0].partitions[0].high_watermark, count, "S4 {topic}");
    }
    simulation.marks
}

impl Simulation {
    fn pick<T: Copy>(&mut self, among: &[T]) -> T {
        among[self.rng.below(among.len() as u64) as usize]
    }

    fn now_ms(&self) -> i64 {
        self.rig.now().wall.0
    }

    fn step(&mut self) {
        let number = self.rng.below(CLIENTS_COUNT as u64) as usize;
        let shard = self.rng.below(self.rig.running().shards().into()) as u16;
        let (conn, session) =
            *self.clients[number].get_or_insert_with(|| (self.rig.connect(shard, OTHER), None));
        let is_open = match self.rng.below(100) {
            0..3 => self.authenticate(number, conn, session),
            3..55 if session.is_none() => self.authenticate(number, conn, session),
            3..65 => self.request(conn, session),
            65..69 => self.change_token(conn, session),
            other => return self.change_cluster(other),
        };
        if !is_open {
            self.clients[number] = None;
        }
    }

    fn change_cluster(&mut self, choice: u64) {
        let user = self.pick(&USERS);
        match choice {
            ..79 => {
                let user = self.pick(&[user, user, "*"]);
                let operation = self.pick(&[Write, Write, Read, Alter, All]);
                let (name, pattern_type) = self.pick(&[("a", 3), ("ab", 3), ("c", 3), ("*", 3), ("a", 4)]);
                let permission = self.pick(&[3, 3, 3, 2]);
                let acl = Acl { pattern_type, permission, ..requests::allow(user, operation, name) };
                requests::create_acls(&mut self.rig, std::slice::from_ref(&acl));
                self.acls.push(acl);
            }
            79..87 if !self.acls.is_empty() => {
                let acl = self.acls[self.rng.below(self.acls.len() as u64) as usize].clone();
                let response = self
                    .rig
                    .request_and_wait(3, &DeleteAclsRequest { filters: vec![requests::filter_of(&acl)] });
                assert_eq!(response.filter_results[0].matching_acls.len(), 1);
                self.acls.retain(|known| *known != acl);
            }
            87..91 => {
                let password = self.pick(&["one", "two"]);
                assert_eq!(
                    self.rig.request_and_wait(0, &requests::set_password(user, password)).results[0]
                        .error_code,
                    0
                );
                self.passwords.insert(user, password.to_owned());
            }
            91 => {
                let deletions = vec![ScramCredentialDeletion { name: user.into(), mechanism: 1 }];
                self.rig.request_and_wait(
                    0,
                    &AlterUserScramCredentialsRequest { deletions, upsertions: Vec::new() },
                );
                self.passwords.remove(user);
            }
            92 if self.rng.one_in(2) => {
                self.rig.restart_with(1 + self.rng.below(3) as u16);
                self.clients = [None; CLIENTS_COUNT];
            }
            _ => {
                let ms = self.pick(&[100, 700, 2_500]);
                self.rig.pass(ms);
                // A connection that has not authenticated times out.
                for client in &mut self.clients {
                    client.take_if(|(_, session)| session.is_none());
                }
            }
        }
    }

    /// Returns whether the connection stays open, as do `request` and `change_token`.
    fn authenticate(&mut self, number: usize, conn: ConnRef, before: Option<Session>) -> bool {
        if before.is_some_and(|session| self.now_ms() < session.began_ms + 1_000) {
            return true;
        }
        let mut user = self.pick(&USERS);
        let mechanism = self.pick(&[Mechanism::Plain, SCRAM]);
        if let Some(session) = before.filter(|_| !self.rng.one_in(4)) {
            user = session.user;
        }
        let mechanism = before.map_or(mechanism, |session| session.mechanism);
        let now_ms = self.now_ms();
        let mut lifetime_ms = SESSION_MS;
        let (mut login, mut is_valid) =
            match self.token.as_ref().filter(|_| mechanism == SCRAM && self.rng.one_in(3)) {
                Some(Token { owner, created, is_removed }) => {
                    user = owner;
                    lifetime_ms = (created.expiry_timestamp_ms - now_ms).clamp(0, SESSION_MS);
                    self.marks.insert(if *is_removed { "removed token" } else { "token login" });
                    (requests::token_credentials(&created.token_id, &created.hmac), !is_removed)
                }
                None if mechanism == SCRAM => {
                    let password = self.pick(&["one", "two"]);
                    (
                        credentials(SCRAM, user, password),
                        self.passwords.get(user).is_some_and(|it| it == password),
                    )
                }
                None => (credentials(mechanism, user, user), true),
            };
        if self.rng.one_in(8) {
            login.password = Secret::new("wrong");
            is_valid = false;
        }
        is_valid &= before.is_none_or(|session| session.user == user);
        let Some(granted_ms) = log_in(&mut self.rig, conn, &login) else {
            // Until it is removed, an expired token still authenticates, with a session lifetime of 0.
            assert!(!is_valid || lifetime_ms == 0, "S3 {login:?} is rejected");
            self.marks.insert("login rejected");
            return self.request(conn, None);
        };
        assert!(is_valid, "S3 {login:?} is accepted");
        assert_eq!(granted_ms, lifetime_ms, "S3 {login:?}");
        self.marks.insert(if before.is_some() { "re-authentication" } else { "login" });
        let session = Session {
            user,
            mechanism,
            is_token: login.is_token,
            began_ms: now_ms,
            end_ms: now_ms + granted_ms,
        };
        self.clients[number] = Some((conn, Some(session)));
        true
    }

    /// A Produce, a Fetch, or a request that the controller authorizes.
    fn request(&mut self, conn: ConnRef, session: Option<Session>) -> bool {
        let topic = self.pick(&TOPICS);
        let operation = self.pick(&[Write, Write, Read, Alter]);
        let live = session.filter(|session| self.now_ms() < session.end_ms);
        let rig = &mut self.rig;
        let code = match operation {
            Write => call(rig, conn, 9, &requests::produce(topic, 1))
                .map(|it| it.responses[0].partition_responses[0].error_code),
            Read => call(rig, conn, 12, &fetch(topic)).map(|response| {
                let row = &response.responses[0].partitions[0];
                assert!(
                    row.error_code == 0 || row.records.as_ref().is_none_or(|it| it.is_empty()),
                    "S2 records beside an error"
                );
                row.error_code
            }),
            _ => {
                let topics = vec![CreatePartitionsTopic { name: topic.into(), count: 2, assignments: None }];
                let request = CreatePartitionsRequest { topics, timeout_ms: 1_000, validate_only: true };
                call(rig, conn, 3, &request).map(|response| response.results[0].error_code)
            }
        };
        assert_eq!(code.is_some(), live.is_some(), "S1 {operation:?}");
        let Some(Session { user, .. }) = live else {
            self.marks.insert(if session.is_some() { "session expired" } else { "unauthenticated" });
            return false;
        };
        let is_allowed = self.allows(user, operation, topic);
        assert_eq!(
            code,
            Some(if is_allowed { 0 } else { 29 }),
            "S2 {user} {operation:?} {topic} under {:?}",
            self.acls
        );
        *self.records_counts.entry(topic).or_default() += i64::from(is_allowed && operation == Write);
        self.marks.insert(if is_allowed { "served" } else { "denied" });
        true
    }

    fn change_token(&mut self, conn: ConnRef, session: Option<Session>) -> bool {
        let now_ms = self.now_ms();
        let Some(Session { user, is_token, .. }) = session.filter(|session| now_ms < session.end_ms) else {
            return self.request(conn, session);
        };
        match &mut self.token {
            Some(token) if !token.is_removed && now_ms < token.created.expiry_timestamp_ms => {
                let request = ExpireDelegationTokenRequest {
                    hmac: token.created.hmac.clone(),
                    expiry_time_period_ms: -1,
                };
                let expected = if is_token {
                    64
                } else if user == token.owner {
                    0
                } else {
                    63
                };
                assert_eq!(
                    call(&mut self.rig, conn, 2, &request).map(|it| it.error_code),
                    Some(expected),
                    "S2 expiry"
                );
                token.is_removed = expected == 0;
            }
            _ => {
                let created =
                    call(&mut self.rig, conn, 3, &CreateDelegationTokenRequest::default()).expect("S1");
                assert_eq!(created.error_code, if is_token { 64 } else { 0 }, "S2 creation");
                if !is_token {
                    self.token = Some(Token { owner: user, created, is_removed: false });
                }
            }
        }
        true
    }

    fn allows(&self, user: &str, operation: AclOperation, topic: &str) -> bool {
        let matching = self.acls.iter().filter(|acl| {
            let name = acl.resource_name.as_str();
            [user, "*"].contains(&&acl.principal["User:".len()..])
                && [operation.code(), All.code()].contains(&acl.operation)
                && if acl.pattern_type == 4 { topic.starts_with(name) } else { [topic, "*"].contains(&name) }
        });
        // DENY is 2 and ALLOW is 3.
        matching.map(|acl| acl.permission).min() == Some(3)
    }
}

fn fetch(topic: &str) -> FetchRequest<'_> {
    let partitions = vec![FetchPartition { partition_max_bytes: 1_000, ..Default::default() }];
    let topics = vec![FetchTopic { topic: topic.into(), partitions, ..Default::default() }];
    FetchRequest { max_bytes: 1_000, topics, ..Default::default() }
}
