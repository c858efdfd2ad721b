// Generated from src/api/balancer.rs by src/api/tests.rs. Do not edit.

export type Balancer = {
  /** On this node. `docs/run/balancing.md` explains each. */
  state: BalancerState,
  /** The broker that runs it. Only that broker has the moves and figures. Always null on a controller-only node. */
  activeBroker: number | null,
  /** Why it waits or is stalled, beside each move's `stall`. Null if ACLs hide a topic from the user. */
  problems: Array<string> | null,
  /** In flight. */
  moves: Array<MoveInFlight>,
  /** This and the next four are of the current run. */
  completedCount: number,
  pendingCount: number,
  copiedBytes: number,
  remainingBytes: number,
  remainingMs: number | null,
  /** The last 100 on this node, newest first. */
  events: Array<MoveEvent>,
};

export type BalancerMove = {
  topic: string,
  partition: number,
  from: Array<number>,
  /** Equal to `from` if only a log directory changes. */
  to: Array<number>,
  /** Such as `full_disk`. */
  reason: string,
  /** Such as `relieve a full disk of broker 2`. */
  reasonText: string,
};

export type BalancerState = "off" | "standby" | "balanced" | "moving" | "waiting" | "stalled";

export type MoveEvent = {
  time: number,
  kind: MoveEventKind,
  cause: string | null,
  topic: string,
  partition: number,
  from: Array<number>,
  /** Equal to `from` if only a log directory changes. */
  to: Array<number>,
  /** Such as `full_disk`. */
  reason: string,
  /** Such as `relieve a full disk of broker 2`. */
  reasonText: string,
};

export type MoveEventKind = "started" | "completed" | "stalled" | "cancelled";

export type MoveInFlight = {
  copiedBytes: number,
  remainingBytes: number,
  stall: string | null,
  topic: string,
  partition: number,
  from: Array<number>,
  /** Equal to `from` if only a log directory changes. */
  to: Array<number>,
  /** Such as `full_disk`. */
  reason: string,
  /** Such as `relieve a full disk of broker 2`. */
  reasonText: string,
};
