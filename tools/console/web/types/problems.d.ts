// Generated from src/api/problems.rs by src/api/tests.rs. Do not edit.

export type Problem = {
  severity: Severity,
  /** Such as `broker_down`, or the name of a shipped alert in snake case. A peer may know others. */
  kind: string,
  title: string,
  cause: string,
  /** A page of the manual, relative to `docs/`, such as `recovery.md#a-disk-is-full`. */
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
};

export type RequestsOf = {
  node: number,
  cause: string,
};

export type Severity = "critical" | "warning";
