//! Serves the routes under `node/` from this node, and with the parameter `nodes` also from its peers.
//!
//! Invariant: a controller-only node queries no peer, because it cannot check a viewer's ACLs.

use super::config::Config;
use super::figures::Figures;
use super::peers::Peers;
use super::query::{Query, call_of};
use crate::admin::listener::{ADMIN, METRICS};
use crate::log;
use crate::view::Facts;
use crate::view::inter_broker::InterBroker;
use console::NodeProblems;
use console::api::nodes::{self, NodeResult};
use console::api::problems::Problems;
use console::call::{Call, Failure, Kind};
use console::permissions::Permissions;
use serde::Deserialize;
use serde_json::Value;
use shards::Observer;
use std::collections::BTreeSet;
use std::sync::Arc;

pub struct Nodes {
    own_id: i32,
    own: Arc<Figures>,
    /// `None` on a controller-only node.
    peers: Option<Peers>,
    observer: Observer,
}

impl console::Node for Nodes {
    fn figures(&self, call: &Call, permissions: &mut Permissions<'_>) -> Result<Value, Failure> {
        let query = Query::authorize(call, permissions, &self.observer)?;
        match call.param("nodes") {
            None => self.own.read(&query),
            Some("all") => self.combine(&query, None),
            Some(_) => self.combine(&query, call.parsed("nodes")?),
        }
    }

    fn problems(&self, permissions: &mut Permissions<'_>) -> Result<Vec<NodeProblems>, Failure> {
        let query = Query::authorize(&call_of("problems"), permissions, &self.observer)?;
        let mut nodes = vec![(self.own_id, Some(self.own.problems(&query)))];
        if let Some(peers) = &self.peers {
            let body = query.to_json().to_string().into();
            let problems_of = |figures: Value| {
                let read = Problems::deserialize(&figures);
                read.map_err(|error| format!("Its response cannot be read: {error}."))
            };
            for id in peers.ids(&self.observer) {
                let outcome = peers.get(id, &body);
                nodes.push((id, outcome.map(|it| it.and_then(problems_of).map_err(Failure::unavailable))));
            }
        }
        Ok(nodes)
    }

    fn release(&self) {
        self.own.release();
        self.peers.iter().for_each(Peers::release);
    }

    fn trusted_certificates(&self, listener: &str) -> Option<String> {
        trusted_certificates(&self.observer, listener)
    }

    fn certificate_user(&self, listener: &str, key: &str, chain: &str) -> Result<String, String> {
        let tls = self.observer.listener_tls(listener).ok_or("the listener is not open")?;
        super::certificate::user(&tls.context(), key, chain)
    }

    fn log(&self, message: &str, fields: &[log::Field]) {
        log::info(message, fields);
    }
}

impl Nodes {
    pub fn new(config: &Config, own: Arc<Figures>, observer: Observer, facts: &Facts) -> Self {
        let source = observer.clone();
        let trust = Box::new(move || {
            [ADMIN.name, METRICS.name].iter().filter_map(|name| trusted_certificates(&source, name)).collect()
        });
        let peers = facts.is_broker.then(|| Peers::new(config, &facts.cluster, facts.node_id, trust));
        Self { own_id: facts.node_id, own, peers, observer }
    }

    fn combine(&self, query: &Query, only: Option<i32>) -> Result<Value, Failure> {
        let ids: BTreeSet<i32> =
            self.peers.iter().flat_map(|it| it.ids(&self.observer)).chain([self.own_id]).collect();
        let body = query.to_json().to_string().into();
        let mut nodes = Vec::new();
        for &id in ids.iter().filter(|id| only.is_none_or(|only| only == **id)) {
            let outcome = match &self.peers {
                Some(peers) if id != self.own_id => peers.get(id, &body),
                _ => match self.own.read(query) {
                    Err(failure) if failure.kind == Kind::Invalid => return Err(failure),
                    read => Some(read.map_err(|failure| failure.message)),
                },
            };
            nodes.push(match outcome.transpose() {
                Ok(figures) => NodeResult { id, figures, error: None },
                Err(why) => NodeResult { id, figures: None, error: Some(why) },
            });
        }
        let cluster = self.peers.as_ref().and_then(|_| InterBroker::read(&self.observer));
        let brokers = cluster.iter().flat_map(|it| it.image.alive_brokers()).map(|broker| broker.id.0);
        let unlisted = brokers.filter(|id| !ids.contains(id)).collect();
        Ok(console::api::to_json(&nodes::Nodes { ids: ids.into_iter().collect(), unlisted, nodes }))
    }
}

fn trusted_certificates(observer: &Observer, listener: &str) -> Option<String> {
    observer.listener_tls(listener).map(|tls| tls.context().server_trust_pem())
}
