// The routes under `/console/api/` that the page uses, each with its request and its response.

import type * as B from "./brokers.js";
import type * as Edit from "./changes.js";
import type * as C from "./cluster.js";
import type * as L from "./latency.js";
import type * as N from "./node.js";
import type { LagHistory } from "./nodes.js";
import type { Permissions, PermissionsQuery } from "./permissions.js";
import type { TopicSchemas } from "./records.js";
import type * as R from "./resend.js";

type None = Record<string, never>;

/** GET; the request is sent as query parameters. */
export interface Reads {
  session: [None, N.Session];
  permissions: [PermissionsQuery, Permissions];
  "node/overview": [{ since?: number; seconds?: number }, N.NodeOverview];
  "node/problems": [None, { problems: C.Problem[] }];
  "node/history": [{ seconds?: number }, L.History];
  "node/slow-requests": [L.SlowRequestsQuery, L.SlowRequests];
  "node/clients": [None, L.Clients];
  "node/cores": [{ limit?: number; shard?: number }, N.NodeCores];
  "node/links": [None, { links: N.Link[] }];
  "node/topics": [{ topic?: string }, N.NodeTopics];
  "node/rebalances": [{ group: string }, N.Rebalances];
  "node/lag": [{ group: string }, LagHistory];
  "node/balancer": [None, N.Balancer];
  overview: [C.PageQuery, C.Overview];
  broker: [B.BrokerQuery, B.BrokerDetails];
  reassignments: [B.ReassignmentsQuery, B.Reassignments];
  maintenance: [None, C.MaintenanceList];
  topics: [C.TopicsQuery, C.Topics];
  topic: [C.TopicQuery, C.Topic];
  records: [C.RecordsQuery, C.Records];
  "records/schemas": [{ topic: string }, TopicSchemas];
  record: [R.RecordQuery, R.WholeRecord];
  "records/move-back/preview": [R.PreviewMove, R.MovePreview];
  groups: [C.GroupsQuery, C.Groups];
  group: [C.GroupQuery, C.Group];
  "group/configs": [{ id: string }, Edit.GroupConfigs];
  "group/deliveries": [Edit.DeliveriesQuery, Edit.Deliveries];
  "groups/reset/preview": [C.PreviewReset, C.ResetPreview];
  transactions: [C.TransactionsQuery, C.Transactions];
  access: [C.AccessQuery, C.Access];
}

/** POST; the request is sent as JSON. */
export interface Changes {
  session: [N.SignIn, N.Session];
  "topics/create": [C.CreateTopic, C.TopicCreated];
  "topics/configure": [C.ConfigureTopic, None];
  "topics/replicate": [Edit.Replicate, None];
  "topics/empty": [Edit.ConfirmedName, None];
  "topics/delete": [C.DeleteTopic, None];
  "records/produce": [C.Produce, C.Produced];
  "records/resend": [R.Resend, C.Produced];
  "records/move-back": [R.MoveBack, R.Moved];
  "groups/reset": [C.ApplyReset, None];
  "groups/configure": [Edit.ConfigureGroup, None];
  "groups/delete": [Edit.DeleteGroup, None];
  "acls/create": [Edit.CreateAcls, None];
  "acls/delete": [Edit.DeleteAcl, None];
  "users/set": [Edit.SetUser, None];
  "users/delete": [Edit.ConfirmedName, None];
  "quotas/set": [Edit.SetQuotas, None];
  "brokers/drain": [C.DrainBroker, C.Maintenance];
  "brokers/restore": [C.RestoreBroker, C.Maintenance];
}
