// Generated from src/api/problems.rs by src/api/tests.rs. Do not edit.

export type Problem = {
  severity: Severity,
  /** Such as `broker_down`, or the name of a shipped alert in snake case. A peer may know others. */
  kind: string,
  title: string,
  cause: string,
  /** A page of the manual by its file name, without its folder, such as `storage.md#a-full-disk`. */
  manual: string | null,
  /** Selects the slow requests that it is about. */
  requests?: RequestsOf | null,
  /** This and the next rank the problems of slow requests: the delay of those that still wait, and of those that have ended. */
  waitingMs?: number,
  delayMs?: number,
  /** Slow requests are one problem, which has their lesser causes here. */
  others?: Array<Problem>,
};

export type Problems = {
  problems: Array<Problem>,
  /** `null` from an earlier release, and while a shard has not reported its counts. */
  produces: Produces | null,
};

/** A node's Produces of the last ten minutes, extended to the start of a minute. */
export type Produces = {
  /** `corelog.slow.request.ms`, as it is now. */
  budgetMs: number,
  count: number,
  /** Those that reached the budget, as it was when they ended. */
  lateCount: number,
};

export type RequestsOf = {
  node: number,
  cause: string,
};

export type Severity = "critical" | "warning";
