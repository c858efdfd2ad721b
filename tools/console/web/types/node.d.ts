// The console's routes for sessions and for the figures of the node that serves the page.
//
// The page is /console/ (hash routing), its assets lie under it, and JSON is under /console/api/. Use relative URLs (`api/session`).
// The content security policy is `default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self';
// base-uri 'none'; form-action 'none'; frame-ancestors 'none'`: no inline script, import map, <style> or style attribute in markup.
// Setting `element.style.x` is allowed.
//
// Every request other than GET needs `Content-Type: application/json` and `X-CSRF-Token: <Session.csrfToken>`.
// Times are milliseconds since 1970. Offsets are decimal strings. Sizes, counts and rates are numbers.

export type ErrorCode =
  | "invalid" // 400
  | "unauthenticated" // 401: not signed in, the session has ended, or the credentials are wrong
  | "denied" // 403: by the cluster's ACLs
  | "read_only" // 403: changes are off
  | "records_off" // 403: no one has signed in, and no setting turns records on
  | "forbidden" // 403: by the Host, Origin, peer or CSRF check; a restart of the node changes the token, so get the session again
  | "not_found" // 404
  | "conflict" // 409
  | "busy" // 429
  | "unavailable" // 503
  | "in_doubt"; // 503: a change was sent, and may have taken effect or may still

export interface ApiError {
  code: ErrorCode;
  /** For the user. It may quote names, so it is text. */
  message: string;
  /** Kafka's exception, such as `TopicAuthorizationException`. */
  kafka?: string;
}

/** The body of every response with a status of 400 or more. */
export interface ErrorResponse {
  error: ApiError;
}

/** `SSL` is a client certificate. */
export type Mechanism = "PLAIN" | "SCRAM-SHA-256" | "SCRAM-SHA-512" | "OAUTHBEARER" | "SSL";

/** `GET session` (200 whether signed in or not), `POST session` with a `SignIn`, and `DELETE session`. */
export interface Session {
  /**
   * `open`: the cluster has no sign-in. `signed_out`: other routes return 401. `unsupported`: the console cannot reach the cluster as
   * a user, and `notice` says why. `controller`: a controller-only node, where only the `node/` routes work, and `notice` says so.
   */
  state: "open" | "signed_out" | "signed_in" | "unsupported" | "controller";
  notice: string | null;
  user: string | null;
  /** What the listener offers; the first is the default. Empty without sign-in. */
  mechanisms: Mechanism[];
  /** It changes with every sign-in and sign-out. */
  csrfToken: string;
  /** False unless `corelog.console.changes` is true. */
  changesAllowed: boolean;
  /** Whether ACLs may restrict the user. If not, `GET permissions` is not needed. */
  hasAcls: boolean;
  nodeId: number;
  clusterId: string;
  version: string;
}

export type SignIn =
  | { mechanism: Exclude<Mechanism, "OAUTHBEARER" | "SSL">; username: string; password: string }
  | { mechanism: "SSL"; pem: string }
  | { mechanism: "OAUTHBEARER"; token: string };

/** Milliseconds; null if no request completed in the interval. */
export interface Latency {
  p50: number | null;
  p99: number | null;
  p999: number | null;
  max: number | null;
}

/** Rates per second since the previous sample. */
export interface Point {
  time: number;
  /** The length of the interval. The node takes live samples only while a console polls: after a pause, `time - intervalMs` is later than the previous `time`. */
  intervalMs: number;
  bytesIn: number;
  bytesOut: number;
  recordsIn: number;
  produces: number;
  fetches: number;
  produce: Latency;
  /** Of consumers. It includes the time that a fetch waits for records (`fetch.max.wait.ms`). */
  fetch: Latency;
  /** Over the shards, from 0 to 1. */
  load: { mean: number; busiest: number };
}

export interface Sample extends Point {
  /** The busy part of each shard's time, from 0 to 1. */
  shardLoads: number[];
}

export interface Disk {
  path: string;
  state: "online" | "cordoned" | "offline";
  totalBytes: number | null;
  usableBytes: number | null;
}

/**
 * `GET node/overview?since=TIME`: poll every 1 to 2 s. Needs Describe on the cluster, or fails with `denied`.
 * `seconds=N` in place of `since` returns the samples of the last N seconds.
 * Without either, it returns all samples that are kept (10 minutes). The first request after a pause takes 250 ms and returns one sample.
 */
export interface NodeOverview {
  nodeId: number;
  state: "starting" | "ready" | "stopping";
  roles: ("broker" | "controller")[];
  startedAt: number;
  memoryBytes: number;
  connections: number;
  disks: Disk[];
  /** Oldest first; only those after `since`. */
  samples: Sample[];
}

export interface Shard {
  id: number;
  /** The busy part of its time, from 0 to 1. */
  load: number;
  connections: number;
  partitions: number;
  leaders: number;
  /** Network bytes per second. */
  received: number;
  sent: number;
  /** Requests per second. */
  requests: number;
  produce: Latency;
}

/** One replica on this node. Its rates are those of appends, as leader or follower. */
export interface PartitionLoad {
  topic: string;
  partition: number;
  shard: number;
  isLeader: boolean;
  isOffline: boolean;
  recordsIn: number;
  /** Estimated from the growth of the log. */
  bytesIn: number;
  sizeBytes: number;
  /** Null unless the topic is tiered and this node leads the partition. */
  remoteBytes: number | null;
  logEndOffset: string;
}

/** `GET node/cores?limit=50&shard=ID` (both optional; `limit` is at most 1000): poll every 2 s. Needs Describe on the cluster. */
export interface NodeCores {
  nodeId: number;
  time: number;
  shards: Shard[];
  /** The load of the thread that runs the KRaft quorum. */
  quorumLoad: number;
  /** Hottest first, of all shards or of `shard`; only of topics that the user may describe. */
  partitions: PartitionLoad[];
  /** How many there are without the limit. */
  partitionsCount: number;
}

/** A row of `GET node/links`: all connections with one peer, a broker's id or a controller's address. Needs Describe on the cluster. */
export interface Link {
  role: "broker" | "controller";
  peer: string;
  /** Absent after 10 s without traffic. */
  "round-trip-ms"?: number;
  "segments-total"?: number;
  "retransmissions-total"?: number;
  "duplicates-total"?: number;
  /** 0 while replication with this broker is not pipelined. */
  "fetch-window"?: number;
}

/** Of the partitions that this node leads, per second. */
export interface TopicLoad {
  name: string;
  bytesIn: number;
  bytesOut: number;
  recordsIn: number;
  leaders: number;
  /** This and `remoteBytes` are null, and `partitions` is empty, without Describe on the cluster. */
  localBytes: number | null;
  /** Null unless the topic is tiered. */
  remoteBytes: number | null;
}

/** `GET node/topics`: the topics with a replica on this node that the user may describe. With `?topic=NAME`, that one and its `partitions`. */
export interface NodeTopics {
  nodeId: number;
  time: number;
  topics: TopicLoad[];
  partitions: PartitionLoad[];
}

/** A line of the group coordinator's log. */
export interface GroupEvent {
  time: number;
  kind: "rebalance_started" | "rebalance_completed" | "other";
  /** Such as `group rebalance started` or `group member expired; removing it`. */
  message: string;
  /** Such as `member joined` or `no heartbeat within the session timeout`. */
  reason: string | null;
  /** The other fields: `type`, `epoch`, `member`, `instance.id`, `client.id`, `client.host`, `client.reason`, `members`, `ms` and more. */
  fields: Record<string, string>;
}

/** `GET node/rebalances?group=ID`. Needs Describe on the group. */
export interface Rebalances {
  nodeId: number;
  /** The broker that coordinates the group now, if any. */
  coordinator: number | null;
  /** Set unless this node coordinates the group: a sentence that says so. `events` then has only what this node saw earlier. */
  notice: string | null;
  /** Newest first. */
  events: GroupEvent[];
}

export interface BalancerMove {
  topic: string;
  partition: number;
  from: number[];
  /** Equal to `from` if only a log directory changes. */
  to: number[];
  reason:
    | "decommission" | "dead_broker" | "failed_disk" | "full_disk" | "racks" | "replicas" | "leaders"
    | "bytes" | "traffic" | "log_dirs" | "leader_traffic";
  /** Such as `relieve a full disk of broker 2`. */
  reasonText: string;
}

/** `GET node/balancer`: the automatic balancer. Needs Describe on the cluster, and omits topics that ACLs hide. */
export interface Balancer {
  /** On this node. `docs/balancing.md` explains each. */
  state: "off" | "standby" | "balanced" | "moving" | "waiting" | "stalled";
  /** The broker that runs it. Only that broker has the moves and figures. Always null on a controller-only node. */
  activeBroker: number | null;
  /** Why it waits or is stalled, beside each move's `stall`. Null if ACLs hide a topic from the user. */
  problems: string[] | null;
  /** In flight. */
  moves: (BalancerMove & { copiedBytes: number; remainingBytes: number; stall: string | null })[];
  /** This and the next four are of the current run. */
  completedCount: number;
  pendingCount: number;
  copiedBytes: number;
  remainingBytes: number;
  remainingMs: number | null;
  /** The last 100 on this node, newest first. */
  events: (BalancerMove & { time: number; kind: "started" | "completed" | "stalled" | "cancelled"; cause: string | null })[];
}
