// Generated from src/api/topics.rs by src/api/tests.rs. Do not edit.
import type { Int64, Order, Page, Warning } from "./lists.js";

export type Config = {
  name: string,
  /** `null` if unset or sensitive. */
  value: string | null,
  source: ConfigSource,
  sensitive: boolean,
};

export type ConfigSource = "topic" | "group" | "broker" | "cluster" | "static" | "default" | "unknown";

export type ConfigureTopic = {
  name: string,
  /** The request fails with `conflict` if the topic has another id. */
  topicId: string,
  /** A `null` value deletes the override. */
  configs?: {
    [key in string]: string | null
  },
  partitions?: number,
  /** Needed to add partitions, and for configs that can delete records: `cleanup.policy` and those with `retention`, `remote`, `compaction` or `unclean` in their name. */
  confirm?: string,
};

/** `confirm` is the name as the user typed it. */
export type ConfirmedTopic = {
  name: string,
  /** The request fails with `conflict` if the topic has another id. */
  topicId: string,
  confirm: string,
};

/** What is left out takes the broker's default. */
export type CreateTopic = {
  name: string,
  partitions?: number,
  replicationFactor?: number,
  configs?: {
    [key in string]: string
  },
};

export type InheritedConfig = {
  /** What applies without the override. `null` if it is unknown. */
  value: string | null,
};

/** The config `name` of a topic or of a group. */
export type InheritedQuery = {
  topic?: string,
  group?: string,
  name: string,
};

export type Partition = {
  partition: number,
  leader: number | null,
  leaderEpoch: number,
  replicas: Array<number>,
  isr: Array<number>,
  startOffset: Int64 | null,
  /** Records before it are only in remote storage. */
  localStartOffset: Int64 | null,
  endOffset: Int64 | null,
  sizeBytes: number | null,
};

/** The response comes when the reassignments have started. */
export type Replicate = {
  name: string,
  /** The request fails with `conflict` if the topic has another id. */
  topicId: string,
  confirm: string,
  replicationFactor: number,
};

export type Topic = {
  id: string,
  sampledMs: number,
  partitions: Page<Partition>,
  configs: Array<Config> | null,
  warnings: Array<Warning>,
  name: string,
  internal: boolean,
  partitionCount: number,
  replicationFactor: number,
  /** Both are `null` while no controller responds. */
  underReplicated: number | null,
  offline: number | null,
  /** Local bytes of one replica of each partition. */
  sizeBytes: number | null,
  /** Local bytes of all replicas; `null` unless each is known. */
  replicatedBytes: number | null,
  /** `null` unless every partition's offset is known. */
  endOffsetSum: Int64 | null,
  /** End minus start offsets, which counts markers and compacted records too. */
  recordCount: Int64 | null,
};

/** The numbers are `null` if this node has not seen the topic yet. */
export type TopicCreated = {
  name: string,
  partitions: number | null,
  replicationFactor: number | null,
};

/** `skip` and `limit` page the partitions. */
export type TopicQuery = {
  name: string,
  skip?: number,
  limit?: number,
};

export type TopicRow = {
  name: string,
  internal: boolean,
  partitionCount: number,
  replicationFactor: number,
  /** Both are `null` while no controller responds. */
  underReplicated: number | null,
  offline: number | null,
  /** Local bytes of one replica of each partition. */
  sizeBytes: number | null,
  /** Local bytes of all replicas; `null` unless each is known. */
  replicatedBytes: number | null,
  /** `null` unless every partition's offset is known. */
  endOffsetSum: Int64 | null,
  /** End minus start offsets, which counts markers and compacted records too. */
  recordCount: Int64 | null,
};

export type Topics = {
  /** When the offsets were read: a rate is the difference of two `endOffsetSum` over the difference of two of these. */
  sampledMs: number,
  warnings: Array<Warning>,
  rows: Array<TopicRow>,
  /** How many rows match, on all pages. */
  total: number,
};

export type TopicsQuery = {
  sort?: TopicsSort,
  /** Includes internal topics. */
  internal?: boolean,
  /** Rows to skip; 0 by default. */
  skip?: number,
  /** 100 by default, 1,000 at most. */
  limit?: number,
  /** Keeps the rows whose name contains this text, in any case. In double quotes, it is the whole name. */
  search?: string,
  order?: Order,
};

export type TopicsSort = "name" | "partitions" | "size";
