//! The routes of the JMX exporter's and Jolokia's ports, and the snapshot of the beans that the exporter's
//! rules and the JMX port share.

use super::{Endpoint, HttpResponse, Server, respond, text, unresponsive_error};
use crate::admin::access::{Access, Denial};
use crate::admin::connections::Certified;
use crate::admin::java::{Certificates, Http, Routes};
use crate::admin::jmx;
use crate::metrics::exporter::{Exporter, scrape_timeout};
use crate::metrics::mbeans::Snapshot;
use crate::metrics::prometheus;
use crate::view::{Parts, Unresponsive, View};
use console::Peer;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HeaderMap, HeaderValue};
use hyper::{Method, Request, StatusCode};
use std::rc::Rc;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// JMX clients read one bean per call, so their calls share a snapshot for this long.
const SNAPSHOT_LIFETIME: Duration = Duration::from_millis(1500);

/// The newest snapshot. A timer owns it, so that an idle node does not keep its memory.
pub struct Latest {
    snapshot: Weak<Snapshot>,
    timer: tokio::task::JoinHandle<()>,
    began_at: Instant,
    expires_at: Instant,
}

impl Http {
    pub(super) fn rules(&self) -> Option<&Exporter> {
        match &self.routes {
            Routes::Exporter(exporter) => Some(exporter),
            Routes::Jolokia { .. } => None,
        }
    }

    /// Whether the agent has this path on a port that it shares.
    fn serves(&self, path: &str) -> bool {
        match &self.routes {
            Routes::Exporter(_) => path.trim_end_matches('/') == "/metrics",
            Routes::Jolokia { context, .. } => !context.is_empty() && super::below(context, path).is_some(),
        }
    }

    async fn check(&self, request: &Request<Incoming>, peer: &Peer) -> Result<(), Denial> {
        if self.certificates == Certificates::InPlaceOfPassword
            && request.extensions().get::<Certified>().is_some()
        {
            return Ok(());
        }
        let authorization = request.headers().get(AUTHORIZATION).map(HeaderValue::as_bytes);
        Access::Monitoring.check(&self.users, self.tls.is_some() && !peer.has_tls, authorization)?;
        match &self.routes {
            Routes::Exporter(exporter) if exporter.has_users() => {
                let is_accepted = exporter.accepts(authorization.ok_or(Denial::NoCredentials)?).await;
                if is_accepted { Ok(()) } else { Err(Denial::WrongCredentials) }
            }
            _ => Ok(()),
        }
    }
}

impl Endpoint {
    /// The response to a client that one of our own listeners admits, but not an agent that names its port.
    /// The listener's users take the place of the agent's.
    pub(super) async fn rejection_for_agents(
        &self,
        request: &Request<Incoming>,
        peer: &Peer,
    ) -> Option<HttpResponse> {
        if Access::of(request.uri().path()) == Access::Probe {
            return None;
        }
        if self.is_locked {
            return Some(text(
                StatusCode::FORBIDDEN,
                "a Java agent restricts this port; see `corelog config check`",
            ));
        }
        let exporter = self.exporter.as_ref()?;
        let denial = if self.config.users.is_empty() {
            exporter.check(request, peer).await.err()?
        } else {
            (exporter.tls.is_some() && !peer.has_tls).then_some(Denial::NeedsTls)?
        };
        Some(self.deny(&denial, peer.address, ""))
    }
}

impl Server {
    /// Serves a request on an agent's port. On a port that it shares, a local client gets the admin
    /// listener's routes, unless the agent has the path and admits the client.
    pub(super) async fn serve_agent(
        &self,
        endpoint: &Endpoint,
        agent: &Http,
        request: Request<Incoming>,
        peer: Peer,
    ) -> HttpResponse {
        let path = request.uri().path().to_owned();
        let is_shared = endpoint.local.is_some();
        let is_local = endpoint.for_client(peer.address).agent.is_none();
        if is_local && !agent.serves(&path) {
            return self.serve(endpoint, request, peer).await;
        }
        let admission = agent.check(&request, &peer).await;
        let is_probe = Access::of(&path) == Access::Probe;
        let is_get = matches!(*request.method(), Method::GET | Method::HEAD);
        match (admission, &agent.routes) {
            (admission, _) if is_probe && (is_shared || admission.is_ok()) => {
                self.response(endpoint, request).await
            }
            (Err(_), _) if is_local => self.serve(endpoint, request, peer).await,
            (Err(denial), _) => endpoint.deny(&denial, peer.address, ""),
            (Ok(()), Routes::Jolokia { context, defaults, .. }) => match super::below(context, &path) {
                Some(rest) => self.jolokia_response(endpoint, rest, *defaults, request).await,
                None => text(StatusCode::NOT_FOUND, &format!("there is {context}/")),
            },
            (Ok(()), Routes::Exporter(_)) if !is_get => text(StatusCode::METHOD_NOT_ALLOWED, "use GET"),
            (Ok(()), Routes::Exporter(_)) if path == "/-/healthy" => {
                text(StatusCode::OK, "Exporter is healthy.")
            }
            (Ok(()), Routes::Exporter(_)) if path.starts_with("/console") || path.starts_with("/jolokia") => {
                text(StatusCode::NOT_FOUND, "there are /metrics, /live and /ready")
            }
            // Before version 1, the exporter served its metrics on every path.
            (Ok(()), Routes::Exporter(exporter)) => {
                self.export(endpoint, exporter, is_shared, request.headers()).await
            }
        }
    }

    /// Serves the series of the exporter's rules, on a port of our own together with those of `/metrics`.
    pub(super) async fn export(
        &self,
        endpoint: &Endpoint,
        exporter: &Exporter,
        adds_own: bool,
        headers: &HeaderMap,
    ) -> HttpResponse {
        let began_at = Instant::now();
        let mut own = None;
        // Slow rules must not cost the client our own series.
        let client_timeout = headers.get("x-prometheus-scrape-timeout-seconds").filter(|_| adds_own);
        let deadline = began_at + scrape_timeout(client_timeout.and_then(|it| it.to_str().ok()));
        if adds_own {
            let response = self.metrics(endpoint).await;
            if response.status() != StatusCode::OK {
                return response;
            }
            let Ok(body) = response.into_body().collect().await;
            own = Some(String::from_utf8_lossy(&body.to_bytes()).into_owned());
        }
        let capacity = endpoint.capacity().await;
        match self.beans(began_at).await {
            Ok(beans) => {
                let body = exporter.text(beans, own, deadline).await;
                respond(StatusCode::OK, prometheus::CONTENT_TYPE, body, capacity)
            }
            Err(silent) => unresponsive_error(&silent),
        }
    }

    async fn beans(&self, since: Instant) -> Result<Arc<Snapshot>, Unresponsive> {
        let mut latest = self.latest_beans.lock().await;
        let began_at = Instant::now();
        let current = latest.as_ref().filter(|it| it.began_at >= since && it.expires_at > began_at);
        if let Some(snapshot) = current.and_then(|it| it.snapshot.upgrade()) {
            return Ok(snapshot);
        }
        let parts = Parts::ALL;
        let lag = self.lag(parts).await;
        let mut history = self.history.lock().await;
        let view = View { lag, ..self.take_view(&history, parts).await? };
        let filter = self.filter.borrow_mut().filter(&view);
        let snapshot = Arc::new(Snapshot::take(&view, &history, &filter).await);
        history.keep(view);
        let owned = Arc::clone(&snapshot);
        let expires_at = Instant::now() + SNAPSHOT_LIFETIME;
        let timer = tokio::task::spawn_local(async move {
            tokio::time::sleep(SNAPSHOT_LIFETIME).await;
            drop(owned);
        });
        let new = Latest { snapshot: Arc::downgrade(&snapshot), timer, began_at, expires_at };
        if let Some(old) = latest.replace(new) {
            old.timer.abort();
        }
        Ok(snapshot)
    }
}

impl jmx::Beans for Rc<Server> {
    async fn snapshot(&self, since: Instant) -> Result<Arc<Snapshot>, Unresponsive> {
        self.beans(since).await
    }
}
