//! Decides what a JMX call may do, and answers it.
//!
//! A client looks up the connector in the registry, logs in, and gets a session. A session belongs to no TCP
//! connection: as in Java, its random object id is the proof of the login.
//!
//! Invariants:
//! - beans are read only in a session, and only with TLS if the connector has it;
//! - no call changes anything but the table of sessions, which is bounded.

use super::reply;
use crate::admin::java::connector::Connector;
use crate::log;
use crate::metrics::bean::Pattern;
use crate::metrics::mbeans::{Datum, MBean, Snapshot};
use crate::view::Unresponsive;
use rmi::call::{Call, LEASES, ObjectId, REGISTRY, Read};
use rmi::query::{Candidate, Scalar};
use security::secret::{Secret, SecretRng};
use shards::ListenerTls;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, HashMap};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

pub const READ_ONLY: &str = "Access denied! This JMX port is read-only";
const CONNECTOR_NAME: &str = "jmxrmi";
/// Beyond this, the session that was unused for the longest time ends. Its client logs in again.
pub const SESSIONS_MAX: usize = 1024;
/// A Java client makes a call every minute.
const SESSION_TIMEOUT: Duration = Duration::from_mins(10);
const NOTIFICATION_WAIT_MAX: Duration = Duration::from_secs(30);
/// At most one failed authentication is logged in this time.
const FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(1);
const BEANS_PER_YIELD: usize = 64;

/// The source of the beans.
pub trait Beans {
    /// A recent snapshot that was begun at `since` or later.
    async fn snapshot(&self, since: Instant) -> Result<Arc<Snapshot>, Unresponsive>;
}

pub struct Service<B> {
    beans: B,
    config: Connector,
    /// The port that stubs name, which may be the registry's.
    port: u16,
    connector_id: ObjectId,
    rng: RefCell<SecretRng>,
    sessions: RefCell<HashMap<ObjectId, Session>>,
    sessions_count: Cell<u64>,
    /// One login at a time reads the password file.
    login: Arc<Semaphore>,
    failure_logged_at: Cell<Option<Instant>>,
}

pub struct Peer {
    pub address: SocketAddr,
    /// Our end of the connection.
    pub local: SocketAddr,
    pub has_tls: bool,
}

struct Session {
    /// JMX's connection id.
    name: String,
    opened_at: Instant,
    used_at: Instant,
    listeners_count: u16,
}

impl<B: Beans> Service<B> {
    pub fn new(beans: B, config: Connector, port: u16, seed: &Secret) -> Self {
        let mut rng = SecretRng::new(seed, 0);
        Self {
            beans,
            config,
            port,
            connector_id: new_id(&mut rng),
            rng: RefCell::new(rng),
            sessions: RefCell::default(),
            sessions_count: Cell::new(0),
            login: Arc::new(Semaphore::new(1)),
            failure_logged_at: Cell::new(None),
        }
    }

    pub fn tls(&self) -> Option<&ListenerTls> {
        self.config.tls.as_deref()
    }

    pub fn has_session(&self, id: &ObjectId) -> bool {
        self.sessions.borrow().get(id).is_some_and(|session| session.used_at.elapsed() < SESSION_TIMEOUT)
    }

    pub async fn respond(&self, peer: &Peer, target: &ObjectId, call: Call) -> Vec<u8> {
        let needs_tls = match *target {
            REGISTRY => self.config.registry_needs_tls,
            LEASES => false,
            _ => self.config.needs_tls,
        };
        if needs_tls && !peer.has_tls {
            return reply::exception(&reply::SECURITY, "Access denied! This JMX port requires TLS");
        }
        match call {
            Call::Lookup(name) if &*name == CONNECTOR_NAME => {
                self.stub(&reply::SERVER_STUB, peer, &self.connector_id)
            }
            Call::Lookup(name) => reply::exception(&reply::NOT_BOUND, &name),
            Call::ListBindings => reply::result(|out| out.texts(&[CONNECTOR_NAME])),
            Call::RenewLease => reply::lease(),
            Call::EndLease => reply::void(),
            // A firewall may open the registry's port to more hosts than `rmi.port`.
            _ if peer.local.port() != self.port => no_such_object(),
            Call::Version if *target == self.connector_id => reply::result(|out| out.text("1.0 Corelog")),
            Call::NewClient(credentials) if *target == self.connector_id => {
                self.open_session(peer, credentials).await
            }
            call if self.has_session(target) => self.respond_in_session(target, call).await,
            _ => no_such_object(),
        }
    }

    /// Without `java.rmi.server.hostname`, a stub names the address at which the client has reached us.
    fn stub(&self, class: &rmi::writer::Class, peer: &Peer, id: &ObjectId) -> Vec<u8> {
        let host =
            self.config.host_name.clone().unwrap_or_else(|| peer.local.ip().to_canonical().to_string());
        reply::stub(class, (&host, self.port), self.config.needs_tls, id)
    }

    async fn open_session(&self, peer: &Peer, credentials: Option<[Rc<str>; 2]>) -> Vec<u8> {
        let user = match self.authenticate(peer, credentials).await {
            Ok(user) => user,
            Err(reason) => {
                return reply::exception(&reply::SECURITY, &format!("Authentication failed! {reason}"));
            }
        };
        let id = new_id(&mut self.rng.borrow_mut());
        let now = Instant::now();
        let mut sessions = self.sessions.borrow_mut();
        if sessions.len() >= SESSIONS_MAX
            && let Some(oldest) = sessions.iter().min_by_key(|(_, it)| it.used_at).map(|(id, _)| *id)
        {
            sessions.remove(&oldest);
        }
        self.sessions_count.update(|count| count + 1);
        let name = format!("rmi://{} {user} {}", peer.address.ip().to_canonical(), self.sessions_count.get());
        sessions.insert(id, Session { name, opened_at: now, used_at: now, listeners_count: 0 });
        self.stub(&reply::CONNECTION_STUB, peer, &id)
    }

    /// Returns the user, who is empty if the port has no passwords. The error is for the client.
    async fn authenticate(
        &self,
        peer: &Peer,
        credentials: Option<[Rc<str>; 2]>,
    ) -> Result<String, &'static str> {
        let Some(passwords) = self.config.passwords.clone() else { return Ok(String::new()) };
        let [user, password] = credentials.ok_or("Credentials required")?.map(|text| text.to_string());
        let permit = Arc::clone(&self.login).acquire_owned().await;
        let checked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            passwords.check(&user, &password).map(|()| user)
        });
        checked.await.unwrap_or_else(|error| Err(error.to_string())).map_err(|reason| {
            if self.failure_logged_at.get().is_none_or(|at| at.elapsed() > FAILURE_LOG_INTERVAL) {
                self.failure_logged_at.set(Some(Instant::now()));
                log::info("JMX authentication failed", &[("client", &peer.address), ("reason", &reason)]);
            }
            "Invalid username or password"
        })
    }

    async fn respond_in_session(&self, id: &ObjectId, call: Call) -> Vec<u8> {
        let opened_at = {
            let mut sessions = self.sessions.borrow_mut();
            let Some(session) = sessions.get_mut(id) else { return no_such_object() };
            session.used_at = Instant::now();
            match call {
                Call::ConnectionId => return reply::result(|out| out.text(&session.name)),
                Call::Close => {
                    sessions.remove(id);
                    return reply::void();
                }
                // Listeners are accepted, since some collectors fail without them. None is ever notified.
                Call::AddListeners { count } => {
                    let first = session.listeners_count;
                    session.listeners_count = first.wrapping_add(count as u16);
                    return reply::listener_ids(first.into()..i32::from(first) + count as i32);
                }
                _ => session.opened_at,
            }
        };
        match call {
            Call::DefaultDomain => reply::result(|out| out.text("DefaultDomain")),
            Call::RemoveListeners => reply::void(),
            Call::FetchNotifications { timeout_ms } => {
                let wait = Duration::from_millis(timeout_ms.try_into().unwrap_or(0));
                tokio::time::sleep(wait.min(NOTIFICATION_WAIT_MAX)).await;
                reply::no_notifications()
            }
            Call::Read(read) => match self.beans.snapshot(opened_at).await {
                Ok(snapshot) => respond_from(&snapshot, &read).await,
                Err(Unresponsive(core)) => {
                    reply::exception(&reply::IO, &format!("core {core} does not answer"))
                }
            },
            Call::Unsupported(reason) => reply::exception(&reply::UNSUPPORTED, reason),
            _ => reply::exception(&reply::SECURITY, READ_ONLY),
        }
    }
}

async fn respond_from(snapshot: &Snapshot, read: &Read) -> Vec<u8> {
    match read {
        Read::Count => reply::value(&Datum::Int(snapshot.beans.len().try_into().unwrap_or(i32::MAX))),
        Read::Domains => {
            let domains: BTreeSet<&str> = snapshot.beans.iter().map(MBean::domain).collect();
            reply::result(|out| out.texts(&Vec::from_iter(domains)))
        }
        Read::IsRegistered(name) => reply::boolean(snapshot.find(name).is_some()),
        Read::Bean(name, aspect) => match snapshot.find(name) {
            Some(bean) => reply::aspect(bean, aspect),
            None => reply::exception(&reply::INSTANCE_NOT_FOUND, name),
        },
        Read::Query { pattern: name, query, has_classes } => {
            let pattern = Pattern::of(name);
            let candidates = match snapshot.find(name) {
                _ if pattern.has_wildcard() => &snapshot.beans[..],
                found => found.map_or_default(std::slice::from_ref),
            };
            let is_selected = |bean: &&MBean| {
                pattern.matches(bean.domain(), &bean.keys())
                    && query.as_ref().is_none_or(|query| query.apply(*bean) == Some(true))
            };
            let mut selected = Vec::new();
            for beans in candidates.chunks(BEANS_PER_YIELD) {
                selected.extend(beans.iter().filter(is_selected));
                tokio::task::yield_now().await;
            }
            reply::beans(&selected, *has_classes)
        }
    }
}

impl Candidate for MBean {
    fn has_name(&self, pattern: &str) -> bool {
        Pattern::of(pattern).matches(self.domain(), &self.keys())
    }

    fn scalar(&self, attribute: &str) -> Option<Scalar> {
        Some(match self.attribute(attribute)? {
            Datum::Byte(number) => Scalar::Double((*number).into()),
            Datum::Short(number) => Scalar::Double((*number).into()),
            Datum::Int(number) => Scalar::Double((*number).into()),
            Datum::Long(number) => Scalar::Long(*number),
            Datum::Double(number) => Scalar::Double(*number),
            Datum::Text(text) => Scalar::Text(text.as_ref().into()),
            Datum::TimeUnit(_) | Datum::Usage(_) => return None,
        })
    }
}

fn new_id(rng: &mut SecretRng) -> ObjectId {
    let bytes = rng.bytes();
    std::array::from_fn(|index| bytes[index])
}

fn no_such_object() -> Vec<u8> {
    reply::exception(&reply::NO_SUCH_OBJECT, "no such object in table")
}
