// Generated from src/api/overview.rs by src/api/tests.rs. Do not edit.
import type { Int64, Page, Warning } from "./lists.js";
import type { Problem } from "./problems.js";

export type Broker = {
  /** Why its log directories are unknown. */
  error: Warning | null,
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

export type BrokerState = "up" | "fenced" | "unreachable";

/** The sum of the brokers' Produces of the last ten minutes. */
export type LatencyBudget = {
  /** `corelog.slow.request.ms`; `null` if the brokers differ in it. */
  budgetMs: number | null,
  count: number,
  /** Those that reached their broker's budget. */
  lateCount: number,
  /** The brokers whose Produces are not counted, such as those that are down or run Kafka. */
  missingBrokers: Array<number>,
};

export type LogDir = {
  path: string,
  /** Why it is offline. */
  error: string | null,
  cordoned: boolean,
  totalBytes: number | null,
  usableBytes: number | null,
  /** The size of the replicas in it. */
  sizeBytes: number,
  replicaCount: number,
};

export type NodeSoftware = {
  /** `null` if the node could not be asked. */
  software: Software | null,
  corelogVersion: string | null,
};

export type Overview = {
  clusterId: string,
  /** Critical ones first. */
  problems: Array<Problem>,
  /** A peer's problems have not arrived yet. */
  hasPendingNodes?: boolean,
  brokers: Array<Broker>,
  quorum: Quorum | null,
  topicCount: number,
  partitionCount: number,
  offline: PartitionSample,
  underMinIsr: PartitionSample,
  underReplicated: PartitionSample,
  /** The partitions of those three, with internal topics last. `skip` and `limit` page them. */
  unhealthy: Page<UnhealthyPartition>,
  /** `null` without Describe on the cluster, and if no broker has reported its counts. */
  latencyBudget: LatencyBudget | null,
  warnings: Array<Warning>,
};

export type PartitionReplicas = {
  topic: string,
  partition: number,
  leader: number | null,
  replicas: Array<number>,
  isr: Array<number>,
};

export type PartitionSample = {
  /** `null` while no controller responds; for `underMinIsr` also if a topic's minimum is hidden. */
  count: number | null,
  /** The first 50. */
  partitions: Array<PartitionReplicas>,
};

export type PartitionState = "offline" | "under_min_isr" | "under_replicated";

export type Quorum = {
  leaderId: number | null,
  leaderEpoch: number,
  highWatermark: Int64,
  /** The voters first. */
  replicas: Array<QuorumReplica>,
};

export type QuorumReplica = {
  id: number,
  role: QuorumRole,
  logEndOffset: Int64,
  lag: number,
  lastFetchMs: number | null,
  lastCaughtUpMs: number | null,
  /** `null` if the node could not be asked. */
  software: Software | null,
  corelogVersion: string | null,
};

export type QuorumRole = "leader" | "follower" | "observer";

export type Software = "corelog" | "kafka";

export type UnhealthyPartition = {
  state: PartitionState,
  topic: string,
  partition: number,
  leader: number | null,
  replicas: Array<number>,
  isr: Array<number>,
};
