// Slow requests, clients, and the plots of the last day. These routes need Describe on the cluster.
//
// A name that the ACLs hide is null: a topic without Describe on it, and another principal's client without DescribeConfigs on the
// cluster.

import type { Point } from "./node.js";

export type Cause = "disk" | "follower" | "busy-shard" | "host" | "quota" | "client" | "coordinator" | "remote-store" | "network" | "unknown";

/** The period is extended to whole minutes. Without one, it is the last day. `seconds` stands for `since`. */
export interface SlowRequestsQuery {
  since?: number;
  until?: number;
  seconds?: number;
  cause?: string;
  /** 100 by default, and at most 1000. */
  limit?: number;
}

/** `GET node/slow-requests`. */
export interface SlowRequests {
  nodeId: number;
  /** Of all slow requests, also those that were not kept. */
  count: number;
  causes: CauseSummary[];
  /** Slowest first. */
  requests: SlowRequest[];
  /**
   * The oldest request of each connection, if it is slow already; longest first. This and the rest are empty for a period that is
   * over.
   */
  waiting: WaitingRequest[];
  /** Includes those that are not listed. */
  waitingCount: number;
  silent: SilentCore[];
  /** The log dirs and shards that the watchdog has found stuck. */
  stuck: { name: string }[];
}

/** A core that has not listed its waiting requests. */
export interface SilentCore {
  core: number;
  cause: Cause;
  culprit: string;
  /** For how long its turn has lasted; null if it is only late. */
  blockedMs: number | null;
}

export interface CauseSummary {
  cause: Cause;
  count: number;
  /** Up to three culprits. This and the next are null if no request was kept. */
  culprit: string | null;
  worstMs: number | null;
}

export interface WaitingRequest {
  shard: number;
  api: string;
  version: number;
  clientId: string | null;
  principal: string | null;
  address: string | null;
  listener: string;
  topic: string | null;
  partition: number | null;
  /** The total without the waits that the client asked for, such as a fetch's wait for records. */
  delayMs: number;
  cause: Cause;
  culprit: string;
}

export interface SlowRequest extends WaitingRequest {
  /** When it ended. */
  time: number;
  /** The sum of the next six. */
  totalMs: number;
  queueMs: number;
  localMs: number;
  remoteMs: number;
  throttleMs: number;
  responseQueueMs: number;
  sendMs: number;
}

/** `GET node/clients`. */
export interface Clients {
  nodeId: number;
  count: number;
  /** The 1000 with the most bytes per second, or the first by `sort`: `requests`, `quota` or `software`. */
  clients: Client[];
}

/** The open connections with one client id, principal, host and software. */
export interface Client {
  clientId: string | null;
  principal: string | null;
  host: string | null;
  /** This and the version are empty if the client sent none. */
  software: string;
  version: string;
  isFollower: boolean;
  connections: number;
  /** This and the next four are totals since the connections were opened. */
  requests: number;
  bytesIn: number;
  bytesOut: number;
  slowRequests: number;
  throttledMs: number;
  /** Per second, over the last 11 to 22 seconds. */
  requestRate: number;
  bytesInRate: number;
  bytesOutRate: number;
  /** Empty without DescribeConfigs on the cluster. */
  quotas: QuotaUse[];
}

export interface QuotaUse {
  /** Such as `producer_byte_rate`. */
  key: string;
  limit: number;
  /** In the unit of the limit, of all clients that share the quota. */
  rate: number;
  throttleMs: number;
}

export interface Minute extends Point {
  slowRequests: number;
}

/** `GET node/history?seconds=N`: a sample for each minute of the last day, oldest first. */
export interface History {
  nodeId: number;
  samples: Minute[];
}
