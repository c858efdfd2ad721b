//! The steps of OAUTHBEARER and GSSAPI, which run as jobs. The client's request is requeued, and is processed
//! again with the job's result.
//!
//! Invariants:
//! - a connection has one job at most, and a listener `JOBS_COUNT_MAX` on each core, each with at most
//!   `TOKEN_SIZE_MAX` bytes;
//! - a job that starts after its connection was closed does no work.

use std::sync::Arc;

use security::sasl::external::{Progress, Rejection, Server, Spec};

use super::Connections;
use crate::messages::effect::Effects;
use crate::messages::ids::{ConnId, ListenerId};
use crate::messages::job::{AuthenticationStep, JobQueue, JobResult};
use crate::node::Node;

pub(super) const JOBS_COUNT_MAX: u32 = 256;
/// Active Directory's tickets have at most 48,000 bytes.
pub(super) const TOKEN_SIZE_MAX: usize = 64 << 10;

#[derive(Default)]
pub(super) struct External {
    exchange: Option<Box<dyn Server>>,
    /// The job's result, for the deferred request.
    pub result: Option<Result<Progress, Rejection>>,
    /// The job holds a weak reference to this, and skips its work if the connection has closed.
    is_wanted: Arc<()>,
}

impl External {
    pub fn start_job(
        &mut self,
        node: &Node,
        (conn, listener): (ConnId, ListenerId),
        spec: Arc<Spec>,
        token: Vec<u8>,
        effects: &mut Effects,
    ) {
        let exchange = self.exchange.take();
        let is_wanted = Arc::downgrade(&self.is_wanted);
        let mechanisms = node.identity.config.mechanisms.clone();
        let step = move || {
            let rejection = |cause| Rejection::new(spec.mechanism, cause);
            is_wanted.upgrade().ok_or_else(|| rejection("the connection was closed".to_owned()))?;
            let exchange = exchange.map_or_else(|| mechanisms.provider()?.server(&spec), Ok);
            let mut exchange = exchange.map_err(rejection)?;
            exchange.step(&token).map(|progress| (exchange, progress))
        };
        effects.job(JobQueue::Sasl(Some(listener)), move |_| {
            JobResult::AuthenticationStep(Box::new(AuthenticationStep { conn, listener, result: step() }))
        });
    }
}

impl Connections {
    /// Keeps a job's result. The caller resumes the connection that this returns.
    pub fn on_authentication_step(&mut self, step: AuthenticationStep) -> ConnId {
        let AuthenticationStep { conn, listener, result } = step;
        self.sasl_jobs_counts.entry(listener).and_modify(|count| *count -= 1);
        if let Some(auth) = self.connections.get_mut(&conn).and_then(|connection| connection.auth.as_mut()) {
            auth.external.result = Some(result.map(|(exchange, progress)| {
                auth.external.exchange = matches!(progress, Progress::Continue(_)).then_some(exchange);
                progress
            }));
        }
        conn
    }
}
