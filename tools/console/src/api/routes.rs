//! The routes under `/console/api/`, each with its request and its response. The code that serves a route
//! and the page's `Reads` and `Changes` both get the type of the response from here.

use super::{access, balancer, broker, groups, latency, lists, maintenance, node, overview, permissions};
use super::{problems, reassignments, records, schemas, session, topics, transactions};
use crate::call::{Call, Failure, Method};
use serde::Serialize;
use serde_json::Value;
use std::marker::PhantomData;

pub struct Route<Response> {
    method: Method,
    pub path: &'static str,
    response: PhantomData<Response>,
}

impl<Response: Serialize> Route<Response> {
    #[must_use]
    pub fn matches(&self, call: &Call) -> bool {
        call.method == self.method && self.path.split('/').eq(&call.path)
    }

    /// `None` if the call is for another route.
    pub fn serve(
        &self,
        call: &Call,
        handler: impl FnOnce() -> Result<Response, Failure>,
    ) -> Option<Result<Value, Failure>> {
        self.matches(call).then(|| handler().map(|response| super::to_json(&response)))
    }
}

macro_rules! routes {
    ($($name:ident: $method:ident $path:literal, $request:ty => $response:ty;)*) => {
        $(pub const $name: Route<$response> =
            Route { method: Method::$method, path: $path, response: PhantomData };)*

        #[cfg(test)]
        pub(super) fn declare(types: &mut super::tests::Types) {
            $(types.add_route::<$request, $response>(Method::$method, $path);)*
        }
    };
}

routes! {
    SESSION: Get "session", lists::Empty => session::Session;
    PERMISSIONS: Get "permissions", permissions::PermissionsQuery => permissions::Permissions;

    NODE_OVERVIEW: Get "node/overview", node::NodeOverviewQuery => node::NodeOverview;
    NODE_PROBLEMS: Get "node/problems", lists::Empty => problems::Problems;
    NODE_HISTORY: Get "node/history", node::HistoryQuery => node::History;
    NODE_SLOW_REQUESTS: Get "node/slow-requests", latency::SlowRequestsQuery => latency::SlowRequests;
    NODE_CLIENTS: Get "node/clients", lists::Empty => latency::Clients;
    NODE_CORES: Get "node/cores", node::CoresQuery => node::NodeCores;
    NODE_LINKS: Get "node/links", lists::Empty => node::Links;
    NODE_TOPICS: Get "node/topics", node::NodeTopicsQuery => node::NodeTopics;
    NODE_REBALANCES: Get "node/rebalances", node::OfGroup => node::Rebalances;
    NODE_LAG: Get "node/lag", node::OfGroup => node::LagHistory;
    NODE_BALANCER: Get "node/balancer", lists::Empty => balancer::Balancer;

    OVERVIEW: Get "overview", lists::PageQuery => overview::Overview;
    BROKER: Get "broker", broker::BrokerQuery => broker::BrokerDetails;
    REASSIGNMENTS: Get "reassignments", reassignments::ReassignmentsQuery => reassignments::Reassignments;
    MAINTENANCE: Get "maintenance", lists::Empty => maintenance::MaintenanceList;
    TOPICS: Get "topics", topics::TopicsQuery => topics::Topics;
    TOPIC: Get "topic", topics::TopicQuery => topics::Topic;
    INHERITED_CONFIG: Get "configs/inherited", topics::InheritedQuery => topics::InheritedConfig;
    RECORDS: Get "records", records::RecordsQuery => records::Records;
    SCHEMAS: Get "records/schemas", schemas::SchemasQuery => schemas::TopicSchemas;
    RECORD: Get "record", records::RecordQuery => records::WholeRecord;
    PREVIEW_MOVE: Get "records/move-back/preview", records::PreviewMove => records::MovePreview;
    GROUPS: Get "groups", groups::GroupsQuery => groups::Groups;
    GROUP: Get "group", groups::GroupQuery => groups::Group;
    GROUP_CONFIGS: Get "group/configs", groups::GroupConfigsQuery => groups::GroupConfigs;
    DELIVERIES: Get "group/deliveries", groups::DeliveriesQuery => groups::Deliveries;
    PREVIEW_RESET: Get "groups/reset/preview", groups::PreviewReset => groups::ResetPreview;
    TRANSACTIONS: Get "transactions", lists::PageQuery => transactions::Transactions;
    ACCESS: Get "access", lists::PageQuery => access::Access;

    SIGN_IN: Post "session", session::SignIn => session::Session;
    CREATE_TOPIC: Post "topics/create", topics::CreateTopic => topics::TopicCreated;
    CONFIGURE_TOPIC: Post "topics/configure", topics::ConfigureTopic => lists::Empty;
    REPLICATE_TOPIC: Post "topics/replicate", topics::Replicate => lists::Empty;
    EMPTY_TOPIC: Post "topics/empty", topics::ConfirmedTopic => lists::Empty;
    DELETE_TOPIC: Post "topics/delete", topics::ConfirmedTopic => lists::Empty;
    PRODUCE: Post "records/produce", records::Produce => records::Produced;
    RESEND: Post "records/resend", records::Resend => records::Produced;
    MOVE_BACK: Post "records/move-back", records::MoveBack => records::Moved;
    RESET_GROUP: Post "groups/reset", groups::ApplyReset => lists::Empty;
    CONFIGURE_GROUP: Post "groups/configure", groups::ConfigureGroup => lists::Empty;
    DELETE_GROUP: Post "groups/delete", groups::DeleteGroup => lists::Empty;
    CREATE_ACLS: Post "acls/create", access::CreateAcls => lists::Empty;
    DELETE_ACL: Post "acls/delete", access::DeleteAcl => lists::Empty;
    SET_USER: Post "users/set", access::SetUser => lists::Empty;
    DELETE_USER: Post "users/delete", lists::ConfirmedName => lists::Empty;
    SET_QUOTAS: Post "quotas/set", access::SetQuotas => lists::Empty;
    DRAIN: Post "brokers/drain", maintenance::DrainBroker => maintenance::Maintenance;
    RESTORE: Post "brokers/restore", maintenance::RestoreBroker => maintenance::Maintenance;
}
