// Generated from src/api/broker.rs by src/api/tests.rs. Do not edit.
import type { Order, Page, Warning } from "./lists.js";
import type { BrokerState, LogDir, Software } from "./overview.js";
import type { Problem } from "./problems.js";
import type { Config } from "./topics.js";

export type BrokerConfigs = {
  rows: Array<Config>,
  error: Warning | null,
};

export type BrokerDetails = {
  logDirsError: Warning | null,
  problems: Array<Problem>,
  /** Both are `null` while no controller responds. */
  offlineCount: number | null,
  outOfSyncCount: number | null,
  warnings: Array<Warning>,
  /** Of the topics that the user may describe. */
  replicas: Page<Replica>,
  /** Unless the broker is up, only the dynamic defaults of the cluster. */
  configs: BrokerConfigs,
  id: number,
  /** `null` for a broker that only replica lists name. */
  host: string | null,
  port: number | null,
  rack: string | null,
  state: BrokerState,
  leaderCount: number,
  replicaCount: number,
  logDirs: Array<LogDir> | null,
  /** `null` if the node could not be asked. */
  software: Software | null,
  corelogVersion: string | null,
};

/** The page, the search and the order apply to the replicas. */
export type BrokerQuery = {
  id: string,
  sort?: BrokerSort,
  /** Rows to skip; 0 by default. */
  skip?: number,
  /** 100 by default, 1,000 at most. */
  limit?: number,
  /** Keeps the rows whose name contains this text, in any case. In double quotes, it is the whole name. */
  search?: string,
  order?: Order,
};

export type BrokerSort = "state" | "name" | "size";

export type Replica = {
  topic: string,
  partition: number,
  /** `offline`: the broker is fenced, or has an offline log directory and this replica in no other. */
  state: ReplicaState,
  leader: number | null,
  replicas: Array<number>,
  isr: Array<number>,
  logDir: string | null,
  sizeBytes: number | null,
};

/** The worst state sorts first. */
export type ReplicaState = "offline" | "out_of_sync" | "leader" | "follower";
