// Generated from src/api/latency.rs by src/api/tests.rs. Do not edit.

export type CauseSummary = {
  cause: string,
  count: number,
  /** Up to three culprits. This and the next are null if no request was kept. */
  culprit: string | null,
  worstMs: number | null,
};

/** The open connections with one client id, principal, host and software. */
export type Client = {
  clientId: string | null,
  principal: string | null,
  host: string | null,
  /** This and the version are empty if the client sent none. */
  software: string,
  version: string,
  isFollower: boolean,
  connections: number,
  /** This and the next four are totals since the connections were opened. */
  requests: number,
  bytesIn: number,
  bytesOut: number,
  slowRequests: number,
  throttledMs: number,
  /** Per second, over the last 11 to 22 seconds. */
  requestRate: number,
  bytesInRate: number,
  bytesOutRate: number,
  /** Empty without DescribeConfigs on the cluster. */
  quotas: Array<QuotaUse>,
};

export type Clients = {
  nodeId: number,
  count: number,
  /** The 1000 with the most bytes per second, or the first by `sort`: `requests`, `quota` or `software`. */
  clients: Array<Client>,
};

export type QuotaUse = {
  /** Such as `producer_byte_rate`. */
  key: string,
  limit: number,
  /** In the unit of the limit, of all clients that share the quota. */
  rate: number,
  throttleMs: number,
};

/** A core that has not listed its waiting requests. */
export type SilentCore = {
  core: number,
  cause: string,
  culprit: string,
  /** For how long its turn has lasted; null if it is only late. */
  blockedMs: number | null,
};

export type SlowRequest = {
  /** When it ended. */
  time: number,
  /** The sum of the next six. */
  totalMs: number,
  queueMs: number,
  localMs: number,
  remoteMs: number,
  throttleMs: number,
  responseQueueMs: number,
  sendMs: number,
  shard: number,
  api: string,
  version: number,
  clientId: string | null,
  principal: string | null,
  address: string | null,
  listener: string,
  topic: string | null,
  partition: number | null,
  /** The total without the waits that the client asked for, such as a fetch's wait for records. */
  delayMs: number,
  /** Such as `disk`. `docs/failures/slow-requests.md` has them all. */
  cause: string,
  culprit: string,
};

export type SlowRequests = {
  nodeId: number,
  /** Of all slow requests, also those that were not kept. */
  count: number,
  causes: Array<CauseSummary>,
  /** Slowest first. */
  requests: Array<SlowRequest>,
  /** The oldest request of each connection, if it is slow already; longest first. This and the rest are empty for a period that is over. */
  waiting: Array<WaitingRequest>,
  /** Includes those that are not listed. */
  waitingCount: number,
  silent: Array<SilentCore>,
  /** The log dirs and shards that the watchdog has found stuck. */
  stuck: Array<Stuck>,
  /** Set if `topic`, `client` or `api` was applied, which an earlier release ignores. The counts are then of the requests that were kept. */
  isFiltered?: boolean,
};

/** The period is extended to whole minutes. Without one, it is the last day. `seconds` stands for `since`. */
export type SlowRequestsQuery = {
  since?: number,
  until?: number,
  seconds?: number,
  cause?: string,
  /** This and the next two match whole names, among the requests that were kept and that the user may see. */
  topic?: string,
  /** A client id. */
  client?: string,
  /** Such as `Produce`, in any case. */
  api?: string,
  /** 100 by default, and at most 1000. */
  limit?: number,
};

export type Stuck = {
  name: string,
};

export type WaitingRequest = {
  shard: number,
  api: string,
  version: number,
  clientId: string | null,
  principal: string | null,
  address: string | null,
  listener: string,
  topic: string | null,
  partition: number | null,
  /** The total without the waits that the client asked for, such as a fetch's wait for records. */
  delayMs: number,
  /** Such as `disk`. `docs/failures/slow-requests.md` has them all. */
  cause: string,
  culprit: string,
};
