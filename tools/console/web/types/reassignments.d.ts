// Generated from src/api/reassignments.rs by src/api/tests.rs. Do not edit.
import type { Order, Warning } from "./lists.js";

export type Reassignment = {
  topic: string,
  partition: number,
  /** Over all new replicas. */
  copiedBytes: number | null,
  totalBytes: number | null,
  /** Why it cannot complete. */
  stall: string | null,
} & ({
  "kind": "brokers",
  from: Array<number>,
  to: Array<number>,
} | {
  "kind": "log_dirs",
  broker: number,
  from: string | null,
  to: string | null,
});

/** Of the topics that the user may describe; stalled ones first. */
export type Reassignments = {
  /** On all pages; `null` unless the progress of each is known. */
  remainingBytes: number | null,
  warnings: Array<Warning>,
  rows: Array<Reassignment>,
  /** How many rows match, on all pages. */
  total: number,
};

export type ReassignmentsQuery = {
  /** Keeps the moves of this broker's replicas, and of the partitions that they belong to. */
  broker?: number,
  /** Rows to skip; 0 by default. */
  skip?: number,
  /** 100 by default, 1,000 at most. */
  limit?: number,
  /** Keeps the rows whose name contains this text, in any case. In double quotes, it is the whole name. */
  search?: string,
  order?: Order,
};
