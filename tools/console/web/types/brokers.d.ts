// One broker, and the running reassignments. The conventions are those of `cluster.d.ts`.

import type { Broker, Config, Page, PageQuery, Problem, Warning } from "./cluster.js";

// GET broker

/** The page, the search and the order apply to the replicas. */
export interface BrokerQuery extends PageQuery {
  id: string;
  sort?: "state" | "name" | "size";
}

export interface BrokerDetails extends Omit<Broker, "error"> {
  logDirsError: Warning | null;
  problems: Problem[];
  /** Both are `null` while no controller responds. */
  offlineCount: number | null;
  outOfSyncCount: number | null;
  warnings: Warning[];
  /** Of the topics that the user may describe. */
  replicas: Page<Replica>;
  /** Unless the broker is up, only the dynamic defaults of the cluster. */
  configs: { rows: Config[]; error: Warning | null };
}

export interface Replica {
  topic: string;
  partition: number;
  /** `offline`: the broker is fenced, or has an offline log directory and this replica in no other. */
  state: "offline" | "out_of_sync" | "leader" | "follower";
  leader: number | null;
  replicas: number[];
  isr: number[];
  logDir: string | null;
  sizeBytes: number | null;
}

// GET reassignments

export interface ReassignmentsQuery extends PageQuery {
  /** Keeps the moves of this broker's replicas, and of the partitions that they belong to. */
  broker?: number;
}

/** Of the topics that the user may describe; stalled ones first. */
export interface Reassignments extends Page<Reassignment> {
  /** On all pages; `null` unless the progress of each is known. */
  remainingBytes: number | null;
  warnings: Warning[];
}

export type Reassignment = {
  topic: string;
  partition: number;
  /** Over all new replicas. */
  copiedBytes: number | null;
  totalBytes: number | null;
  /** Why it cannot complete. */
  stall: string | null;
} & ({ kind: "brokers"; from: number[]; to: number[] } | { kind: "log_dirs"; broker: number; from: string; to: string });
