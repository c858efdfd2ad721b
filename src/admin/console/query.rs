//! An authorized request for a node's figures. The node that serves the page checks the viewer's ACLs and
//! writes the result into the query, so that the viewer's credentials never reach a peer.
//!
//! Invariant: a missing field grants nothing.

use super::readings::image;
use console::call::{Call, Failure, Kind, Method};
use console::permissions::Permissions;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shards::Observer;
use shards::report::NAME_SIZE_MAX;
use std::collections::{BTreeMap, BTreeSet};

/// The query parameters that a peer gets. A new `nonce` bypasses the cache of the peers' responses.
const PARAMS: [&str; 11] =
    ["since", "until", "seconds", "limit", "shard", "topic", "client", "api", "cause", "sort", "nonce"];
/// The shards truncate a name between characters, which have up to four bytes.
const WHOLE_NAME_SIZE_MAX: usize = NAME_SIZE_MAX - 4;
/// Java's default client id is this prefix, followed by the transactional id or else by a number.
const PRODUCER_PREFIX: &str = "producer-";

pub struct Query {
    pub call: Call,
    /// The topics that the viewer may describe; `None` on a cluster without ACLs.
    topics: Option<BTreeSet<String>>,
    pub shows_sizes: bool,
    pub shows_all_clients: bool,
    shows_transactional_ids: bool,
    /// The viewer's own, unless it is unknown or makes no difference.
    principal: Option<String>,
    /// The requested group, which the viewer may describe. `None` before the cluster has any group.
    pub group: Option<String>,
    pub coordinator: Option<i32>,
}

/// A query as a peer gets it. The peer may run another release.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct PeerQuery {
    route: String,
    params: BTreeMap<String, String>,
    topics: Option<Topics>,
    shows_sizes: bool,
    shows_all_clients: bool,
    shows_transactional_ids: bool,
    principal: Option<String>,
    group: Option<String>,
    coordinator: Option<i32>,
}

#[derive(Serialize, Deserialize)]
enum Topics {
    #[serde(rename = "all")]
    All,
    #[serde(untagged)]
    Named(BTreeSet<String>),
}

impl Query {
    pub fn authorize(
        call: &Call,
        permissions: &mut Permissions<'_>,
        observer: &Observer,
    ) -> Result<Self, Failure> {
        let topics = permissions.has_acls().then(BTreeSet::new);
        let mut query = Self {
            call: call.clone(),
            topics,
            shows_sizes: false,
            shows_all_clients: false,
            shows_transactional_ids: false,
            principal: None,
            group: None,
            coordinator: None,
        };
        match query.route() {
            "overview" | "history" | "cores" | "links" | "balancer" => permissions.check_cluster()?,
            "problems" | "slow-requests" | "clients" => {
                query.shows_all_clients = permissions.sees_all_clients()?;
                query.shows_transactional_ids = permissions.sees_all_names()?;
                let sees_all = query.shows_all_clients && query.shows_transactional_ids;
                query.principal = permissions.principal().filter(|_| !sees_all);
            }
            // Sizes need Describe on the cluster, as in DescribeLogDirs.
            "topics" => match permissions.check_cluster() {
                Err(failure) if failure.kind != Kind::Denied => return Err(failure),
                checked => query.shows_sizes = checked.is_ok(),
            },
            "rebalances" | "lag" => {
                let group = call.required("group")?;
                if image(observer)?.topic_named("__consumer_offsets").is_some() {
                    query.coordinator = permissions.coordinator(group)?;
                    query.group = Some(group.to_owned());
                }
            }
            _ => return Err(no_route()),
        }
        if query.has_acls()
            && matches!(query.route(), "cores" | "balancer" | "topics" | "lag" | "slow-requests")
        {
            let visible = permissions.topics()?;
            let image = image(observer)?;
            let only = call.param("topic").filter(|_| query.route() == "topics");
            let names = image.topics().values().map(|topic| &*topic.name);
            let names = names.filter(|name| visible.contains(name) && only.is_none_or(|only| only == *name));
            query.topics = Some(names.map(str::to_owned).collect());
        }
        Ok(query)
    }

    /// The path after `node/`.
    pub fn route(&self) -> &str {
        if let [_, route] = &self.call.path[..] { route } else { "" }
    }

    pub fn has_acls(&self) -> bool {
        self.topics.is_some()
    }

    pub fn shows(&self, topic: &str) -> bool {
        self.topics.as_ref().is_none_or(|names| names.contains(topic))
    }

    /// Whether the viewer may see the client id, principal and address of this principal's clients.
    pub fn shows_client(&self, principal: &str) -> bool {
        self.shows_all_clients || self.is_own(principal)
    }

    /// The client id without a transactional id that it may contain. `principal` is the client's, if known.
    /// Group ids need no mask: ListGroups returns all of them to a user with Describe on the cluster.
    pub fn client_id<'a>(&self, id: &'a str, principal: Option<&str>) -> &'a str {
        // Anonymous clients have one principal, but not one owner.
        let is_own = principal.is_some_and(|it| it != "User:ANONYMOUS" && self.is_own(it));
        let has_name =
            id.strip_prefix(PRODUCER_PREFIX).is_some_and(|it| !it.bytes().all(|b| b.is_ascii_digit()));
        if has_name && !is_own && !self.shows_transactional_ids { "producer-(hidden)" } else { id }
    }

    /// A reported principal may be another's that was truncated, or whose control characters became `?`.
    fn is_own(&self, principal: &str) -> bool {
        self.principal.as_deref() == Some(principal)
            && principal.len() <= WHOLE_NAME_SIZE_MAX
            && !principal.contains('?')
    }

    pub fn to_json(&self) -> Value {
        let param = |name: &str| Some((name.to_owned(), self.call.param(name)?.to_owned()));
        console::api::to_json(&PeerQuery {
            route: self.route().to_owned(),
            params: PARAMS.into_iter().filter_map(param).collect(),
            topics: Some(self.topics.clone().map_or(Topics::All, Topics::Named)),
            shows_sizes: self.shows_sizes,
            shows_all_clients: self.shows_all_clients,
            shows_transactional_ids: self.shows_transactional_ids,
            principal: self.principal.clone(),
            group: self.group.clone(),
            coordinator: self.coordinator,
        })
    }

    /// A malformed query has no route, and grants nothing.
    pub fn from_json(json: &Value) -> Self {
        let query = PeerQuery::deserialize(json).unwrap_or_default();
        Self {
            call: Call { query: query.params.into_iter().collect(), ..call_of(&query.route) },
            topics: match query.topics {
                Some(Topics::All) => None,
                Some(Topics::Named(names)) => Some(names),
                None => Some(BTreeSet::new()),
            },
            shows_sizes: query.shows_sizes,
            shows_all_clients: query.shows_all_clients,
            shows_transactional_ids: query.shows_transactional_ids,
            principal: query.principal,
            group: query.group,
            coordinator: query.coordinator,
        }
    }
}

/// A GET of `node/ROUTE` without parameters.
pub fn call_of(route: &str) -> Call {
    Call {
        method: Method::Get,
        path: vec!["node".into(), route.into()],
        query: Vec::new(),
        body: Value::Null,
    }
}

pub fn no_route() -> Failure {
    Failure::not_found("There is no such route.")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn query_has_the_json_that_earlier_releases_write_and_read() {
        for topics in [json!("all"), json!(["all", "orders"]), json!([])] {
            let json = json!({
                "route": "lag", "params": {"limit": "5"}, "topics": topics, "showsSizes": true,
                "showsAllClients": false, "showsTransactionalIds": true, "principal": null, "group": "g",
                "coordinator": 2,
            });
            assert_eq!(Query::from_json(&json).to_json(), json);
            assert_eq!(Query::from_json(&json).shows("other"), topics == "all");
        }
    }

    #[test]
    fn malformed_query_grants_nothing() {
        for json in [json!(null), json!([1]), json!({"topics": null, "group": 1, "params": 2})] {
            let query = Query::from_json(&json);
            assert!(!query.shows("orders") && !query.shows_sizes && query.group.is_none());
            assert!(!query.shows_client(""));
        }
    }

    #[test]
    fn a_principal_that_may_have_been_altered_is_not_the_viewers_own() {
        let is_shown = |own: &str| Query::from_json(&json!({"principal": own})).shows_client(own);
        assert_eq!([124, 125, 128].map(|size| is_shown(&"a".repeat(size))), [true, false, false]);
        assert!(!is_shown("User:a?"));
    }

    #[test]
    fn a_transactional_id_in_a_client_id_is_shown_only_to_its_owner_and_to_administrators() {
        let is_shown = |grants: Value, id: &str, principal: &str| {
            Query::from_json(&Query::from_json(&grants).to_json()).client_id(id, Some(principal)) == id
        };
        assert!(!is_shown(json!({"showsAllClients": true}), "producer-pay", "User:a"));
        assert!(!is_shown(json!({"principal": "User:ANONYMOUS"}), "producer-pay", "User:ANONYMOUS"));
        assert!(is_shown(json!({"principal": "User:a"}), "producer-pay", "User:a"));
        assert!(is_shown(json!({"showsTransactionalIds": true}), "producer-pay", "User:a"));
        assert!(is_shown(json!({}), "producer-12", "User:a") && is_shown(json!({}), "app", "User:a"));
    }
}
