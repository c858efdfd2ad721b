//! GSSAPI (RFC 4752) with Kerberos and without a security layer, from the options of Java's
//! `Krb5LoginModule`.
//!
//! The client sends its ticket, the server its reply, the client an empty token, the server a wrapped offer
//! of security layers, and the client its wrapped choice of layer. Without mutual authentication the offer
//! follows the ticket. Keytabs are read for each exchange.

mod gss;
pub mod rules;

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use security::sasl::Mechanism;
use security::sasl::external::{Client, Progress, Rejection, Server};

use crate::options::Options;
use crate::{Environment, lock};
use gss::{Context, Credential, Library, Usage};
use rules::Rules;

/// The "no security layer" bit in the first byte of the server's offer and of the client's choice (RFC 4752).
const NO_SECURITY_LAYER: u8 = 1;

/// Makes the library read the file that `-Djava.security.krb5.conf` names in `KAFKA_OPTS`.
///
/// # Safety
/// It sets an environment variable, so the process must have one thread.
pub unsafe fn export_config() {
    if let Some(path) = Environment::of_process().properties.get("java.security.krb5.conf") {
        // SAFETY: the caller has no other thread.
        unsafe { std::env::set_var("KRB5_CONFIG", path) };
    }
}

pub(crate) struct Acceptor {
    library: &'static Library,
    /// `None` for any principal of the keytab.
    principal: Option<String>,
    keytab: Option<String>,
    rules: Rules,
}

struct ServerExchange {
    acceptor: Arc<Acceptor>,
    /// The accepted GSS context, the user name, and whether the security layer offer was sent.
    accepted: Option<(Context, String, bool)>,
}

pub(crate) struct Initiator {
    library: &'static Library,
    service: String,
    principal: Option<String>,
    /// With `useTicketCache`: the cache, or `None` for the default one.
    ticket_cache: Option<Option<String>>,
    /// The keytab, if the JAAS option `useKeyTab` is set.
    keytab: Option<String>,
    /// The cache for the keytab's tickets, which the library renews. One thread fills it at a time.
    memory_cache: Mutex<String>,
}

struct ClientExchange {
    context: Context,
    stage: Stage,
}

enum Stage {
    Establishing,
    Established,
    Chosen,
}

impl Acceptor {
    pub fn new(options: Options<'_>) -> Result<Self, String> {
        const RULES: &str = "sasl.kerberos.principal.to.local.rules";
        if !options.flag("useKeyTab", false)? {
            return Err("a GSSAPI listener needs useKeyTab=true in its JAAS entry".into());
        }
        let library = gss::library()?;
        let rules = Rules::parse(options.get(RULES).unwrap_or("DEFAULT"), library.default_realm());
        let acceptor = Self {
            library,
            principal: Some(options.required("principal")?.to_owned()).filter(|principal| principal != "*"),
            keytab: keytab(options)?,
            rules: rules.map_err(|cause| format!("{RULES}: {cause}"))?,
        };
        acceptor.credential().map(|_| acceptor)
    }

    pub fn exchange(self: Arc<Self>) -> Box<dyn Server> {
        Box::new(ServerExchange { acceptor: self, accepted: None })
    }

    fn credential(&self) -> Result<Credential, String> {
        let store = self.keytab.as_deref().map(|path| (c"keytab", path));
        let credential = self.library.credential(self.principal.as_deref(), Usage::Accept, store.as_slice());
        credential.map_err(|cause| format!("keyTab: {cause}"))
    }
}

impl ServerExchange {
    fn advance(&mut self, token: &[u8]) -> Result<Progress, String> {
        let (mut context, user) = match self.accepted.take() {
            None => {
                let (context, principal, reply) =
                    self.acceptor.library.accept(self.acceptor.credential()?, token)?;
                let user = self.acceptor.rules.apply(&principal)?;
                if !reply.is_empty() {
                    self.accepted = Some((context, user, false));
                    return Ok(Progress::Continue(reply));
                }
                (context, user)
            }
            Some((context, user, false)) => (context, user),
            // As in Kafka, the authorization id after the first four bytes is ignored.
            Some((mut context, user, true)) => {
                return match context.unwrap(token)?[..] {
                    [NO_SECURITY_LAYER, _, _, _, ..] => {
                        Ok(Progress::Authenticated { user, expires_at_ms: None })
                    }
                    _ => Err("the client asks for a SASL security layer".into()),
                };
            }
        };
        let offer = context.wrap(&[NO_SECURITY_LAYER, 1, 0, 0])?;
        self.accepted = Some((context, user, true));
        Ok(Progress::Continue(offer))
    }
}

impl Server for ServerExchange {
    fn step(&mut self, token: &[u8]) -> Result<Progress, Rejection> {
        self.advance(token).map_err(|cause| Rejection::new(Mechanism::Gssapi, cause))
    }
}

impl Initiator {
    pub fn new(options: Options<'_>) -> Result<Self, String> {
        static CACHES_COUNT: AtomicU32 = AtomicU32::new(0);
        let service = match (options.get("serviceName"), options.get("sasl.kerberos.service.name")) {
            (Some(one), Some(other)) if one != other => {
                return Err("the JAAS option serviceName and sasl.kerberos.service.name differ".into());
            }
            (one, other) => one.or(other).ok_or("sasl.kerberos.service.name is not set")?.to_owned(),
        };
        let ticket_cache = options.flag("useTicketCache", false)?.then(|| options.owned("ticketCache"));
        let keytab = if options.flag("useKeyTab", false)? { keytab(options)? } else { None };
        if ticket_cache.is_none() && keytab.is_none() {
            return Err("the JAAS entry needs useKeyTab=true with keyTab, or useTicketCache=true".into());
        }
        let memory_cache =
            Mutex::new(format!("MEMORY:corelog-{}", CACHES_COUNT.fetch_add(1, Ordering::Relaxed)));
        Ok(Self {
            library: gss::library()?,
            service,
            principal: options.owned("principal"),
            ticket_cache,
            keytab,
            memory_cache,
        })
    }

    pub fn exchange(&self, host: &str) -> Result<Box<dyn Client>, String> {
        let acquire =
            |store: &[_]| self.library.credential(self.principal.as_deref(), Usage::Initiate, store);
        let mut credential = Err(String::new());
        if let Some(cache) = &self.ticket_cache {
            credential = acquire(cache.as_deref().map(|path| (c"ccache", path)).as_slice());
        }
        if let (Err(_), Some(keytab)) = (&credential, &self.keytab) {
            let cache = lock(&self.memory_cache);
            let store = [(c"client_keytab", keytab.as_str()), (c"ccache", cache.as_str())];
            credential = self.library.credential(self.principal.as_deref(), Usage::Initiate, &store);
        }
        let principal = self.principal.as_deref().unwrap_or("the default principal");
        let credential = credential.map_err(|cause| format!("no ticket or key for {principal}: {cause}"));
        let context = self
            .library
            .initiate(credential?, &format!("{}@{}", self.service, host.trim_matches(['[', ']'])))?;
        Ok(Box::new(ClientExchange { context, stage: Stage::Establishing }))
    }
}

impl Client for ClientExchange {
    fn step(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, String> {
        match self.stage {
            Stage::Establishing => {
                let (token, is_established) = self.context.step(token)?;
                if is_established {
                    self.stage = Stage::Established;
                }
                Ok(Some(token))
            }
            Stage::Established => {
                if !matches!(self.context.unwrap(token)?[..], [layers, _, _, _] if layers & NO_SECURITY_LAYER != 0)
                {
                    return Err("the server requires a SASL security layer".into());
                }
                self.stage = Stage::Chosen;
                self.context.wrap(&[NO_SECURITY_LAYER, 0, 0, 0]).map(Some)
            }
            Stage::Chosen => Ok(None),
        }
    }
}

/// Returns the keytab's path. The file is checked here, because the library's errors do not say that a keytab
/// is missing or unreadable.
fn keytab(options: Options<'_>) -> Result<Option<String>, String> {
    let Some(location) = options.get("keyTab") else { return Ok(None) };
    let path = location.strip_prefix("file:").or(location.strip_prefix("FILE:")).unwrap_or(location);
    std::fs::File::open(path).map_err(|error| format!("keyTab: {path}: {error}"))?;
    Ok(Some(format!("FILE:{path}")))
}
