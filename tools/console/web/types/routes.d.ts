// Generated from src/api/routes.rs by src/api/tests.rs. Do not edit.
import type { Access, CreateAcls, DeleteAcl, SetQuotas, SetUser } from "./access.js";
import type { Balancer } from "./balancer.js";
import type { BrokerDetails, BrokerQuery } from "./broker.js";
import type { ApplyReset, ConfigureGroup, DeleteGroup, Deliveries, DeliveriesQuery, Group, GroupConfigs, GroupConfigsQuery, GroupQuery, Groups, GroupsQuery, PreviewReset, ResetPreview } from "./groups.js";
import type { Clients, SlowRequests, SlowRequestsQuery } from "./latency.js";
import type { ConfirmedName, Empty, PageQuery } from "./lists.js";
import type { DrainBroker, Maintenance, MaintenanceList, RestoreBroker } from "./maintenance.js";
import type { CoresQuery, History, HistoryQuery, LagHistory, Links, NodeCores, NodeOverview, NodeOverviewQuery, NodeTopics, NodeTopicsQuery, OfGroup, Rebalances } from "./node.js";
import type { Overview } from "./overview.js";
import type { Permissions, PermissionsQuery } from "./permissions.js";
import type { Problems } from "./problems.js";
import type { Reassignments, ReassignmentsQuery } from "./reassignments.js";
import type { MoveBack, MovePreview, Moved, PreviewMove, Produce, Produced, RecordQuery, Records, RecordsQuery, Resend, WholeRecord } from "./records.js";
import type { SchemasQuery, TopicSchemas } from "./schemas.js";
import type { Session, SignIn } from "./session.js";
import type { ConfigureTopic, ConfirmedTopic, CreateTopic, InheritedConfig, InheritedQuery, Replicate, Topic, TopicCreated, TopicQuery, Topics, TopicsQuery } from "./topics.js";
import type { Transactions } from "./transactions.js";

export type Changes = {
  "session": [SignIn, Session],
  "topics/create": [CreateTopic, TopicCreated],
  "topics/configure": [ConfigureTopic, Empty],
  "topics/replicate": [Replicate, Empty],
  "topics/empty": [ConfirmedTopic, Empty],
  "topics/delete": [ConfirmedTopic, Empty],
  "records/produce": [Produce, Produced],
  "records/resend": [Resend, Produced],
  "records/move-back": [MoveBack, Moved],
  "groups/reset": [ApplyReset, Empty],
  "groups/configure": [ConfigureGroup, Empty],
  "groups/delete": [DeleteGroup, Empty],
  "acls/create": [CreateAcls, Empty],
  "acls/delete": [DeleteAcl, Empty],
  "users/set": [SetUser, Empty],
  "users/delete": [ConfirmedName, Empty],
  "quotas/set": [SetQuotas, Empty],
  "brokers/drain": [DrainBroker, Maintenance],
  "brokers/restore": [RestoreBroker, Maintenance],
};

export type Reads = {
  "session": [Empty, Session],
  "permissions": [PermissionsQuery, Permissions],
  "node/overview": [NodeOverviewQuery, NodeOverview],
  "node/problems": [Empty, Problems],
  "node/history": [HistoryQuery, History],
  "node/slow-requests": [SlowRequestsQuery, SlowRequests],
  "node/clients": [Empty, Clients],
  "node/cores": [CoresQuery, NodeCores],
  "node/links": [Empty, Links],
  "node/topics": [NodeTopicsQuery, NodeTopics],
  "node/rebalances": [OfGroup, Rebalances],
  "node/lag": [OfGroup, LagHistory],
  "node/balancer": [Empty, Balancer],
  "overview": [PageQuery, Overview],
  "broker": [BrokerQuery, BrokerDetails],
  "reassignments": [ReassignmentsQuery, Reassignments],
  "maintenance": [Empty, MaintenanceList],
  "topics": [TopicsQuery, Topics],
  "topic": [TopicQuery, Topic],
  "configs/inherited": [InheritedQuery, InheritedConfig],
  "records": [RecordsQuery, Records],
  "records/schemas": [SchemasQuery, TopicSchemas],
  "record": [RecordQuery, WholeRecord],
  "records/move-back/preview": [PreviewMove, MovePreview],
  "groups": [GroupsQuery, Groups],
  "group": [GroupQuery, Group],
  "group/configs": [GroupConfigsQuery, GroupConfigs],
  "group/deliveries": [DeliveriesQuery, Deliveries],
  "groups/reset/preview": [PreviewReset, ResetPreview],
  "transactions": [PageQuery, Transactions],
  "access": [PageQuery, Access],
};
