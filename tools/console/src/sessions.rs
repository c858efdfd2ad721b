//! The sessions of signed-in users, and the limit on failed sign-ins. Both live in memory and end with the
//! process.

use crate::access::User;
use security::secret::Secret;
use std::collections::VecDeque;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SESSIONS_COUNT_MAX: usize = 128;
/// Keeps one user from displacing all others.
const USER_SESSIONS_COUNT_MAX: usize = 8;
const SESSION_IDLE_MAX: Duration = Duration::from_hours(1);
const SESSION_AGE_MAX: Duration = Duration::from_hours(12);
/// After this time without a request, connections and cached data are released.
pub const RELEASE_AFTER: Duration = Duration::from_mins(5);

const ATTEMPTS_WINDOW: Duration = Duration::from_mins(1);
const ACCOUNT_ATTEMPTS_COUNT_MAX: usize = 10;
/// All users of a tunnel or a proxy share one address.
const ADDRESS_ATTEMPTS_COUNT_MAX: usize = 200;
const ATTEMPTS_COUNT_MAX: usize = 600;

#[derive(Clone)]
pub struct Session {
    /// The cookie's value.
    pub id: Secret,
    pub csrf_token: String,
    pub user: Arc<User>,
    created_at: Instant,
    used_at: Instant,
}

/// The least recently used comes first.
#[derive(Default)]
pub struct Sessions(Vec<Session>);

/// The sign-ins of the last minute that have failed or are in flight, oldest first.
#[derive(Default)]
pub struct Attempts(VecDeque<(Instant, Account)>);

/// A user name as tried from one address.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Account {
    address: IpAddr,
    /// A hash of the user name, because the name may be long, or a password that was typed into the wrong
    /// field.
    name_hash: u64,
}

impl Account {
    pub fn new(address: IpAddr, name: &str) -> Self {
        Self { address, name_hash: BuildHasherDefault::<DefaultHasher>::default().hash_one(name) }
    }
}

impl Session {
    pub fn new(now: Instant, id: Secret, csrf_token: String, user: Arc<User>) -> Self {
        Self { id, csrf_token, user, created_at: now, used_at: now }
    }

    fn is_valid(&self, now: Instant) -> bool {
        now - self.used_at < SESSION_IDLE_MAX && now - self.created_at < SESSION_AGE_MAX
    }
}

impl Sessions {
    /// At a limit, the least recently used session ends.
    pub fn insert(&mut self, session: Session) {
        let own: Vec<usize> =
            (0..self.0.len()).filter(|at| self.0[*at].user.name == session.user.name).collect();
        if own.len() >= USER_SESSIONS_COUNT_MAX {
            self.0.remove(own[0]);
        } else if self.0.len() >= SESSIONS_COUNT_MAX {
            self.0.remove(0);
        }
        self.0.push(session);
    }

    /// Finds a session and marks it as used.
    pub fn touch(&mut self, now: Instant, id: &Secret) -> Option<Session> {
        let session = self.0.remove(self.0.iter().position(|session| session.id == *id)?);
        if !session.is_valid(now) {
            return None;
        }
        self.0.push(Session { used_at: now, ..session });
        self.0.last().cloned()
    }

    pub fn remove(&mut self, id: &Secret) {
        self.0.retain(|session| session.id != *id);
    }

    /// Returns whether any session is left.
    pub fn expire(&mut self, now: Instant) -> bool {
        self.0.retain(|session| session.is_valid(now));
        self.0
            .iter()
            .filter(|session| now - session.used_at >= RELEASE_AFTER)
            .for_each(|it| it.user.release());
        !self.0.is_empty()
    }
}

impl Attempts {
    /// Counts a sign-in as failed until [`Self::succeed`], so that concurrent guesses count too. Returns
    /// false if a limit on failed attempts is reached.
    pub fn begin(&mut self, now: Instant, account: Account) -> bool {
        self.0.retain(|(at, _)| now - *at < ATTEMPTS_WINDOW);
        let own_count = self.0.iter().filter(|(_, other)| *other == account).count();
        let address_count = self.0.iter().filter(|(_, other)| other.address == account.address).count();
        let is_allowed = own_count < ACCOUNT_ATTEMPTS_COUNT_MAX
            && address_count < ADDRESS_ATTEMPTS_COUNT_MAX
            && self.0.len() < ATTEMPTS_COUNT_MAX;
        if is_allowed {
            self.0.push_back((now, account));
        }
        is_allowed
    }

    pub fn succeed(&mut self, account: Account) {
        if let Some(at) = self.0.iter().rposition(|(_, other)| *other == account) {
            self.0.remove(at);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::Home;

    fn id(number: usize) -> Secret {
        Secret::new(number.to_string())
    }

    fn session(now: Instant, number: usize, name: &str) -> Session {
        let home = Home { bootstrap: "127.0.0.1:9092".into(), ..Home::default() };
        let user = User::new(Some(name.into()), &home, Default::default()).unwrap();
        Session::new(now, id(number), String::new(), Arc::new(user))
    }

    #[test]
    fn a_session_ends_when_it_is_idle_or_old() {
        let start = Instant::now();
        let mut sessions = Sessions::default();
        (0..2).for_each(|number| sessions.insert(session(start, number, "a")));
        assert!(sessions.touch(start + SESSION_IDLE_MAX, &id(0)).is_none());
        let half_hours = (1..100).map(|count| start + Duration::from_mins(30) * count);
        assert_eq!(half_hours.take_while(|now| sessions.touch(*now, &id(1)).is_some()).count(), 23);
        assert!(!sessions.expire(start));
    }

    #[test]
    fn a_user_over_the_session_limit_evicts_no_other_users_session() {
        let now = Instant::now();
        let mut sessions = Sessions::default();
        sessions.insert(session(now, 0, "other"));
        (1..200).for_each(|number| sessions.insert(session(now, number, "busy")));
        assert!(sessions.0.len() == 1 + USER_SESSIONS_COUNT_MAX && sessions.touch(now, &id(0)).is_some());
        (200..400).for_each(|number| sessions.insert(session(now, number, &number.to_string())));
        assert_eq!(sessions.0.len(), SESSIONS_COUNT_MAX);
    }

    #[test]
    fn ten_failed_sign_ins_block_a_user_for_a_minute_despite_successes_between_them() {
        let now = Instant::now();
        let mut attempts = Attempts::default();
        let [one, other] = ["a", "b"].map(|name| Account::new([192, 0, 2, 1].into(), name));
        for _ in 0..ACCOUNT_ATTEMPTS_COUNT_MAX {
            assert!(attempts.begin(now, one));
            attempts.succeed(one);
            assert!(attempts.begin(now, one));
        }
        assert!(!attempts.begin(now, one) && attempts.begin(now, other));
        assert!(attempts.begin(now + ATTEMPTS_WINDOW, one));
    }

    #[test]
    fn failed_sign_ins_with_many_user_names_block_only_their_client_address() {
        let now = Instant::now();
        let mut attempts = Attempts::default();
        let mut begin =
            |last, name: u32| attempts.begin(now, Account::new([192, 0, 2, last].into(), &name.to_string()));
        assert_eq!((0..1000).filter(|name| begin(1, *name)).count(), ADDRESS_ATTEMPTS_COUNT_MAX);
        assert!(begin(2, 0));
    }
}
