//! Routes the console's requests: assets, the session, the node's figures and the cluster.
//!
//! [`Console::route`] never blocks, and rejects all that it can before a body is read. The rest is a [`Job`].
//!
//! Invariant: a request other than GET needs the CSRF token and, unless it signs in or out,
//! `corelog.console.changes`.

use crate::access::{Access, User, lock};
use crate::api::problems::Problems;
use crate::api::session::{self, SessionState};
use crate::api::{routes, to_json};
use crate::call::{Call, Failure, Kind, Method};
use crate::config::{CHANGES, Config, ENABLE, Listener, Mode};
use crate::guard::{self, Peer, forbidden};
use crate::kafka::Reply;
use crate::permissions::Permissions;
use crate::response::{self, Response};
use crate::sessions::{Account, Attempts, RELEASE_AFTER, Session, Sessions};
use crate::{assets, change_log, kafka, login};
use http::header::{COOKIE, SET_COOKIE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue};
use metadata::config::Props;
use percent_encoding::percent_decode_str;
use security::sasl::Mechanism;
use security::secret::{Secret, SecretRng};
use serde_json::Value;
use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Instant;

const CONTROLLER_NOTICE: &str =
    "This node is only a controller. Topics, groups and the other nodes are in the console of any broker.";

/// A node's id, and the problems that its own metrics show; `None` while its response is pending.
pub type NodeProblems = (i32, Option<Result<Problems, Failure>>);

/// The console's interface to the node that serves it.
pub trait Node: Send + Sync {
    /// Serves a GET under `node/`. It may block.
    fn figures(&self, call: &Call, permissions: &mut Permissions<'_>) -> Result<Value, Failure>;
    /// The problems of this node and its peers. It may block.
    fn problems(&self, permissions: &mut Permissions<'_>) -> Result<Vec<NodeProblems>, Failure>;
    /// Frees the data kept for `figures`.
    fn release(&self);
    /// The certificates, in PEM, by which a client recognises the brokers on a listener with TLS.
    fn trusted_certificates(&self, listener: &str) -> Option<String>;
    /// The user name that a listener gives a client with this private key and certificate chain in PEM,
    /// or the reason why it rejects the client.
    fn certificate_user(&self, listener: &str, key: &str, chain: &str) -> Result<String, String>;
    fn log(&self, message: &str, fields: &[(&str, &dyn Display)]);
}

pub struct Console {
    config: Config,
    cluster_id: String,
    node: Box<dyn Node>,
    /// Browsers share cookies among all ports of a host, so each node has a name of its own.
    cookie_name: String,
    /// The token for requests without a session.
    csrf_token: String,
    rng: Mutex<SecretRng>,
    sessions: Mutex<Sessions>,
    attempts: Mutex<Attempts>,
    /// The user in [`Mode::Open`]. Only jobs lock it.
    anonymous: Mutex<Option<Arc<User>>>,
    last_job_at: Mutex<Option<Instant>>,
}

pub enum Route {
    Done(Response),
    /// Read the body, and call [`Console::run`] on a thread that may block.
    Job(Job),
}

pub struct Job {
    call: Call,
    peer: Peer,
    session: Option<Session>,
    /// The user of `corelog.admin.users` that the caller has authenticated, for the log.
    pub admin_user: Option<String>,
}

impl Job {
    /// Whether the job reads this node's own statistics. Such a job never waits for a broker that is down, so
    /// the caller should queue it separately.
    #[must_use]
    pub fn is_for_node(&self) -> bool {
        self.call.path.first().is_some_and(|first| first == "node")
    }
}

impl Console {
    pub fn new(config: Config, cluster_id: &str, node: Box<dyn Node>) -> std::io::Result<Self> {
        let mut rng = SecretRng::new(&client::random_secret()?, 0);
        let cluster: String = cluster_id.chars().filter(char::is_ascii_alphanumeric).take(8).collect();
        Ok(Self {
            cookie_name: format!("corelog-{cluster}-{}", config.home.node_id),
            config,
            cluster_id: cluster_id.to_owned(),
            node,
            csrf_token: rng.nonce(),
            rng: Mutex::new(rng),
            sessions: Mutex::default(),
            attempts: Mutex::default(),
            anonymous: Mutex::default(),
            last_job_at: Mutex::default(),
        })
    }

    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Whether a path of the admin listener is the console's.
    #[must_use]
    pub fn serves(path: &str) -> bool {
        matches!(path, "/" | "/console") || path.starts_with("/console/")
    }

    #[must_use]
    pub fn route(&self, request: &Parts, peer: Peer) -> Route {
        let admitted = guard::check_client(&self.config, peer, &request.headers);
        let path = request.uri.path().strip_prefix("/console/");
        if let Some(path) = path.and_then(|path| path.strip_prefix("api/")) {
            let route = admitted.and_then(|()| self.route_call(request, path, peer));
            return route.unwrap_or_else(|failure| Route::Done(response::failure(&failure)));
        }
        let page = admitted.and_then(|()| {
            let found = match path {
                _ if !matches!(request.method, http::Method::GET | http::Method::HEAD) => None,
                // Relative, so that it also holds behind a proxy that adds a prefix.
                None => Some(response::redirect("console/")),
                Some(path) => assets::get(path, &request.headers),
            };
            found.ok_or_else(|| Failure::not_found("There is no such page. The console is at /console/."))
        });
        Route::Done(page.unwrap_or_else(|failure| response::failure_as_text(&failure)))
    }

    /// Blocks for up to several request timeouts.
    #[must_use]
    pub fn run(&self, mut job: Job, body: &[u8]) -> Response {
        self.mark_in_use();
        if !body.is_empty() {
            // The JSON parser's error has a position but no input text, so it cannot leak a password.
            match serde_json::from_slice(body) {
                Ok(value) => job.call.body = value,
                Err(error) => {
                    return response::failure(&Failure::invalid(format!("The body is not JSON: {error}.")));
                }
            }
        }
        let result = if job.call.segments() == ["session"] { self.sign_in(&job) } else { self.call(&job) };
        result.unwrap_or_else(|failure| response::failure(&failure))
    }

    /// Postpones the release of the node's figures.
    pub fn mark_in_use(&self) {
        *lock(&self.last_job_at) = Some(Instant::now());
    }

    /// Ends expired sessions and frees what idle users hold. Returns whether it has to be called again. It
    /// may block.
    pub fn expire(&self) -> bool {
        let now = Instant::now();
        let has_sessions = lock(&self.sessions).expire(now);
        let is_in_use = lock(&self.last_job_at).is_some_and(|at| now - at < RELEASE_AFTER);
        if !is_in_use {
            *lock(&self.anonymous) = None;
            self.node.release();
        }
        has_sessions || is_in_use
    }

    fn route_call(&self, request: &Parts, path: &str, peer: Peer) -> Result<Route, Failure> {
        guard::check_origin(&self.config, &request.headers)?;
        let call = parse(request, path)?;
        let session = self.session_of(&request.headers);
        let is_get = call.method == Method::Get;
        let is_for_session = call.segments() == ["session"];
        if self.config.has_sign_in() && session.is_none() && !is_for_session {
            return Err(Failure::new(Kind::Unauthenticated, "Sign in first. Your session may have ended."));
        }
        let token = Secret::new(guard::text(&request.headers, "x-csrf-token").unwrap_or_default());
        if !is_get && token != Secret::new(self.csrf_token_of(session.as_ref())) {
            return Err(forbidden("The CSRF token is missing or out of date. Reload the page."));
        }
        match call.method {
            Method::Get if is_for_session => Ok(Route::Done(self.describe(session.as_ref()))),
            Method::Delete if is_for_session => {
                if let Some(session) = session {
                    lock(&self.sessions).remove(&session.id);
                }
                Ok(Route::Done(self.with_cookie(self.describe(None), "; Max-Age=0", peer)))
            }
            _ if !is_get && !is_for_session && !self.config.allows_changes => Err(Failure::new(
                Kind::ReadOnly,
                format!("Changes are off. Set {CHANGES}=true to allow them."),
            )),
            _ => Ok(Route::Job(Job { call, peer, session, admin_user: None })),
        }
    }

    fn call(&self, job: &Job) -> Result<Response, Failure> {
        let mut access = match (&self.config.mode, &job.session) {
            (Mode::Unsupported(why), _) => return Err(Failure::unavailable(why)),
            (Mode::Open(listener), _) => Some(Access::new(self.anonymous(listener)?)),
            (_, session) => session.as_ref().map(|session| Access::new(Arc::clone(&session.user))),
        };
        let verified = job.session.as_ref().map_or(Ok(()), |session| session.user.verify(job.call.method));
        let mut result = verified.and_then(|()| self.dispatch(job, access.as_mut()));
        if let (Err(Failure { kind: Kind::Unavailable, .. }), Some(session)) = (&result, &job.session) {
            // The token may have expired during the call.
            result = session.user.check_expiry().and(result);
        }
        if job.call.method != Method::Get {
            self.log_change(job, &result);
        }
        match (&result, &job.session) {
            (Err(failure), Some(session)) if failure.kind == Kind::Unauthenticated => {
                lock(&self.sessions).remove(&session.id);
            }
            // Drops the cached client after a TLS failure, because the listener's certificate may have been
            // renewed.
            (Err(Failure { kafka: Some(class), .. }), None) if class == "SslAuthenticationException" => {
                *lock(&self.anonymous) = None;
            }
            _ => {}
        }
        result.map(|reply| response::json(&reply.body))
    }

    fn dispatch(&self, job: &Job, access: Option<&mut Access>) -> Result<Reply, Failure> {
        let mut permissions = Permissions { access, has_authorizer: self.config.has_authorizer };
        if job.is_for_node() && job.call.method == Method::Get {
            return self.node.figures(&job.call, &mut permissions).map(Reply::from);
        }
        let access = permissions.access.as_mut().ok_or_else(|| Failure::unavailable(CONTROLLER_NOTICE))?;
        let has_user = job.session.is_some() || job.admin_user.is_some();
        if kafka::reads_records(&job.call) && !has_user && !self.config.allows_records {
            let why = format!("Records are off without a sign-in. Set {ENABLE}=true and restart the node.");
            return Err(Failure::new(Kind::RecordsOff, why));
        }
        if !routes::OVERVIEW.matches(&job.call) {
            return kafka::handle(&job.call, access);
        }
        let mut overview = kafka::overview(&job.call, access)?;
        kafka::add_node_problems(&mut overview, self.node.problems(&mut permissions));
        Ok(to_json(&overview).into())
    }

    fn sign_in(&self, job: &Job) -> Result<Response, Failure> {
        let Mode::SignIn(listener, mechanisms) = &self.config.mode else {
            return Err(Failure::invalid("This console has no sign-in."));
        };
        let (name, credentials) = if listener.protocol.has_sasl() {
            login::credentials(&job.call.body, mechanisms).map(|(name, props)| (Some(name), props))?
        } else {
            (None, login::key_store(&job.call.body)?)
        };
        let client = job.peer.address;
        let claimed = match &name {
            None => &credentials[login::CHAIN],
            // A token's subject is not verified yet, and an opaque token has none.
            Some(_) if credentials["sasl.mechanism"] == Mechanism::OAuthBearer.name() => {
                &credentials["sasl.jaas.config"]
            }
            Some(name) => name,
        };
        let account = Account::new(client.ip(), claimed);
        if !lock(&self.attempts).begin(Instant::now(), account) {
            return Err(Failure::new(Kind::Busy, "Too many failed sign-ins. Try again in a minute."));
        }
        let has_token =
            credentials.get("sasl.mechanism").is_some_and(|it| it == Mechanism::OAuthBearer.name());
        let user = self.authenticate(name, listener, credentials).map_err(|failure| {
            // The name is left out: it may be a password that was typed into the wrong field.
            self.node.log("console sign-in failed", &[("client", &client), ("reason", &failure.message)]);
            login::shortened(failure, has_token)
        })?;
        lock(&self.attempts).succeed(account);
        let name = user.name.as_deref().unwrap_or_default();
        self.node.log("console sign-in", &[("user", &format!("{name:.200}")), ("client", &client)]);
        let [id, csrf_token] = [(); 2].map(|()| lock(&self.rng).nonce());
        let session = Session::new(Instant::now(), Secret::new(id.as_str()), csrf_token, user);
        let response = self.with_cookie(self.describe(Some(&session)), &id, job.peer);
        let mut sessions = lock(&self.sessions);
        if let Some(previous) = &job.session {
            sessions.remove(&previous.id);
        }
        sessions.insert(session);
        Ok(response)
    }

    /// Connects with the credentials. Without a `name`, their certificate names the user.
    fn authenticate(
        &self,
        name: Option<String>,
        listener: &Listener,
        credentials: Props,
    ) -> Result<Arc<User>, Failure> {
        let of_certificate = || {
            self.node.certificate_user(&listener.name, &credentials[login::KEY], &credentials[login::CHAIN])
        };
        let name = name.map_or_else(of_certificate, Ok).map_err(|cause| {
            let message = format!("Listener {} rejects the certificate: {cause}.", listener.name);
            Failure::new(Kind::Unauthenticated, message)
        })?;
        let user = self.user(Some(name), listener, credentials)?;
        user.check_expiry()?;
        Access::new(Arc::clone(&user)).cluster().id()?;
        Ok(user)
    }

    fn anonymous(&self, listener: &Listener) -> Result<Arc<User>, Failure> {
        match &mut *lock(&self.anonymous) {
            Some(user) => Ok(Arc::clone(user)),
            none => Ok(Arc::clone(none.insert(self.user(None, listener, Props::new())?))),
        }
    }

    fn user(
        &self,
        name: Option<String>,
        listener: &Listener,
        mut props: Props,
    ) -> Result<Arc<User>, Failure> {
        props.extend(login::transport(listener, self.node.trusted_certificates(&listener.name)));
        User::new(name, &self.config.home, props).map(Arc::new)
    }

    fn session_of(&self, headers: &HeaderMap) -> Option<Session> {
        // Other programs on this host may have set cookies that are not ASCII.
        let mut cookies =
            headers.get_all(COOKIE).iter().flat_map(|header| header.as_bytes().split(|byte| *byte == b';'));
        let prefix = format!("{}=", self.cookie_name);
        let id = cookies.find_map(|cookie| cookie.trim_ascii().strip_prefix(prefix.as_bytes()))?;
        lock(&self.sessions).touch(Instant::now(), &Secret::new(id))
    }

    fn csrf_token_of<'a>(&'a self, session: Option<&'a Session>) -> &'a str {
        session.map_or(&self.csrf_token, |session| &session.csrf_token)
    }

    /// Without a `Path`, a browser sends the cookie only to the folder of the API, also behind a proxy that
    /// adds a prefix.
    fn with_cookie(&self, mut response: Response, value: &str, peer: Peer) -> Response {
        let secure = if peer.has_tls { "; Secure" } else { "" };
        let cookie = format!("{}={value}; HttpOnly; SameSite=Strict{secure}", self.cookie_name);
        response.headers_mut().insert(SET_COOKIE, HeaderValue::try_from(cookie).expect("it is plain ASCII"));
        response
    }

    fn describe(&self, session: Option<&Session>) -> Response {
        let (state, notice) = match &self.config.mode {
            Mode::Open(_) => (SessionState::Open, None),
            Mode::SignIn(..) if session.is_some() => (SessionState::SignedIn, None),
            Mode::SignIn(..) => (SessionState::SignedOut, None),
            Mode::Unsupported(why) => (SessionState::Unsupported, Some(why.as_str())),
            Mode::Controller => (SessionState::Controller, Some(CONTROLLER_NOTICE)),
        };
        let mechanisms = match &self.config.mode {
            Mode::SignIn(listener, _) if !listener.protocol.has_sasl() => vec![login::CERTIFICATE],
            Mode::SignIn(_, offered) => offered.iter().map(|mechanism| mechanism.name()).collect(),
            _ => Vec::new(),
        };
        response::json(&to_json(&session::Session {
            state,
            notice: notice.map(str::to_owned),
            user: session.and_then(|session| session.user.name.clone()),
            mechanisms: mechanisms.into_iter().map(str::to_owned).collect(),
            csrf_token: self.csrf_token_of(session).to_owned(),
            changes_allowed: self.config.allows_changes,
            has_acls: self.config.has_authorizer
                && matches!(state, SessionState::Open | SessionState::SignedIn),
            node_id: self.config.home.node_id,
            cluster_id: self.cluster_id.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
        }))
    }

    /// Logs a change request, since the broker's own log shows only this host as the client.
    fn log_change(&self, job: &Job, result: &Result<Reply, Failure>) {
        let user = job.session.as_ref().and_then(|it| it.user.name.as_deref());
        let user = user.or(job.admin_user.as_deref()).unwrap_or("ANONYMOUS");
        let request = format!("{:?}", job.call.method).to_uppercase() + " " + &job.call.path.join("/");
        let (target, detail) = change_log::describe(&job.call);
        let result = result.as_ref().map(|reply| &reply.outcome);
        let detail = detail + &result.map_or_default(change_log::moved);
        let [user, request, target] = [user, &request, &target].map(|text| format!("{text:.300}"));
        self.node.log(
            "console change",
            &[
                ("user", &user),
                ("client", &job.peer.address),
                ("request", &request),
                ("target", &target),
                ("result", &change_log::result(result)),
                ("detail", &detail),
            ],
        );
    }
}

fn parse(request: &Parts, path: &str) -> Result<Call, Failure> {
    let method = match request.method {
        http::Method::GET => Method::Get,
        http::Method::POST => Method::Post,
        http::Method::PUT => Method::Put,
        http::Method::DELETE => Method::Delete,
        _ => return Err(Failure::invalid("The methods are GET, POST, PUT and DELETE.")),
    };
    let path = path.split('/').map(|segment| percent_decode_str(segment).decode_utf8_lossy().into_owned());
    let query = form_urlencoded::parse(request.uri.query().unwrap_or_default().as_bytes());
    Ok(Call { method, path: path.collect(), query: query.into_owned().collect(), body: Value::Null })
}
