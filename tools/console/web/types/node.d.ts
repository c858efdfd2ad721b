// Generated from src/api/node.rs by src/api/tests.rs. Do not edit.
import type { Int64 } from "./lists.js";

export type CoresQuery = {
  /** Of the partitions: 50 by default, and at most 1000. */
  limit?: number,
  shard?: number,
};

export type Disk = {
  path: string,
  state: DiskState,
  totalBytes: number | null,
  usableBytes: number | null,
};

export type DiskState = "online" | "cordoned" | "offline";

/** A line of the group coordinator's log. */
export type GroupEvent = {
  time: number,
  kind: GroupEventKind,
  /** Such as `group rebalance started` or `group member expired; removing it`. */
  message: string,
  /** Such as `member joined` or `no heartbeat within the session timeout`. */
  reason: string | null,
  /** The other fields: `type`, `epoch`, `member`, `instance.id`, `client.id`, `client.host`, `client.reason`, `members`, `ms` and more. */
  fields: {
    [key in string]: string
  },
};

export type GroupEventKind = "rebalance_started" | "rebalance_completed" | "other";

export type History = {
  nodeId: number,
  /** One for each minute of the last day, oldest first. */
  samples: Array<Minute>,
};

export type HistoryQuery = {
  seconds?: number,
};

/** The lag while the node coordinated the group, over the topics that the user may describe. */
export type LagHistory = {
  /** Zero if the node records none. */
  intervalMs: number,
  /** Times and lags, oldest first. The lag is `null` where a partition was unavailable. */
  points: Array<[number, number | null]>,
};

/** Milliseconds; `null` if no request completed in the interval. */
export type Latency = {
  p50: number | null,
  p99: number | null,
  p999: number | null,
  max: number | null,
};

/** All connections with one peer: a broker's id or a controller's address. */
export type Link = {
  /** `broker` or `controller`. */
  role: string,
  peer: string,
  /** This and the next are absent after 10 s without traffic. */
  "round-trip-ms"?: number,
  "round-trip-min-ms"?: number,
  "segments-total"?: number,
  "retransmissions-total"?: number,
  "duplicates-total"?: number,
  /** 0 while replication with this broker is not pipelined. */
  "fetch-window"?: number,
};

export type Links = {
  links: Array<Link>,
};

export type Load = {
  mean: number,
  busiest: number,
};

export type Minute = {
  slowRequests: number,
  time: number,
  /** The length of the interval. The node takes live samples only while a console polls: after a pause, `time - intervalMs` is later than the previous `time`. */
  intervalMs: number,
  bytesIn: number,
  bytesOut: number,
  recordsIn: number,
  produces: number,
  fetches: number,
  produce: Latency,
  /** Of consumers. It includes the time that a fetch waits for records (`fetch.max.wait.ms`). */
  fetch: Latency,
  /** Over the shards, from 0 to 1. */
  load: Load,
};

export type NodeCores = {
  nodeId: number,
  time: number,
  shards: Array<Shard>,
  /** The load of the thread that runs the KRaft quorum. */
  quorumLoad: number,
  /** Hottest first, of all shards or of `shard`; only of topics that the user may describe. */
  partitions: Array<PartitionLoad>,
  /** How many there are without the limit. */
  partitionsCount: number,
};

/** Poll it every 1 to 2 s. The first request after a pause takes 250 ms and returns one sample. */
export type NodeOverview = {
  nodeId: number,
  state: NodeState,
  roles: Array<Role>,
  startedAt: number,
  memoryBytes: number,
  connections: number,
  disks: Array<Disk>,
  /** Oldest first; only those after `since`. */
  samples: Array<Sample>,
};

export type NodeOverviewQuery = {
  /** Returns only later samples. Without this and the next, all that are kept: 10 minutes. */
  since?: number,
  /** Returns the samples of this many last seconds. */
  seconds?: number,
};

export type NodeState = "starting" | "ready" | "stopping";

/** The topics with a replica on this node that the user may describe. */
export type NodeTopics = {
  nodeId: number,
  time: number,
  topics: Array<TopicLoad>,
  partitions: Array<PartitionLoad>,
};

export type NodeTopicsQuery = {
  /** Returns only this one, and its `partitions`. */
  topic?: string,
};

/** It needs Describe on the group, and not on the cluster. */
export type OfGroup = {
  group: string,
};

/** One replica on this node. Its rates are those of appends, as leader or follower. */
export type PartitionLoad = {
  topic: string,
  partition: number,
  shard: number,
  isLeader: boolean,
  isOffline: boolean,
  recordsIn: number,
  /** Estimated from the growth of the log. */
  bytesIn: number,
  sizeBytes: number,
  /** Null unless the topic is tiered and this node leads the partition. */
  remoteBytes: number | null,
  logEndOffset: Int64,
};

export type Rebalances = {
  nodeId: number,
  /** The broker that coordinates the group now, if any. */
  coordinator: number | null,
  /** Set unless this node coordinates the group: a sentence that says so. `events` then has only what this node saw earlier. */
  notice: string | null,
  /** Newest first. */
  events: Array<GroupEvent>,
};

export type Role = "broker" | "controller";

export type Sample = {
  /** The busy part of each shard's time, from 0 to 1. */
  shardLoads: Array<number>,
  time: number,
  /** The length of the interval. The node takes live samples only while a console polls: after a pause, `time - intervalMs` is later than the previous `time`. */
  intervalMs: number,
  bytesIn: number,
  bytesOut: number,
  recordsIn: number,
  produces: number,
  fetches: number,
  produce: Latency,
  /** Of consumers. It includes the time that a fetch waits for records (`fetch.max.wait.ms`). */
  fetch: Latency,
  /** Over the shards, from 0 to 1. */
  load: Load,
};

export type Shard = {
  id: number,
  /** The busy part of its time, from 0 to 1. */
  load: number,
  connections: number,
  partitions: number,
  leaders: number,
  /** Network bytes per second. */
  received: number,
  sent: number,
  /** Requests per second. */
  requests: number,
  produce: Latency,
};

/** Of the partitions that this node leads, per second. */
export type TopicLoad = {
  name: string,
  bytesIn: number,
  bytesOut: number,
  recordsIn: number,
  leaders: number,
  /** This and `remoteBytes` are null, and `partitions` is empty, without Describe on the cluster. */
  localBytes: number | null,
  /** Null unless the topic is tiered. */
  remoteBytes: number | null,
};
