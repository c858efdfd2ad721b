// Generated from src/api/groups.rs by src/api/tests.rs. Do not edit.
import type { Int64, Order, Page, TopicPartitions, Warning } from "./lists.js";
import type { Config } from "./topics.js";

export type ApplyReset = {
  group: string,
  /** Those of the preview. The change is rejected if an offset is no longer `current`. */
  rows: Array<ResetRow>,
  confirm: string,
};

export type ConfigureGroup = {
  group: string,
  /** A `null` value deletes the override. */
  configs: {
    [key in string]: string | null
  },
};

export type DeleteGroup = {
  group: string,
  confirm: string,
};

export type DeliveredRange = {
  topic: string,
  partition: number,
  firstOffset: Int64,
  lastOffset: Int64,
  /** The records before it are deleted, and are not delivered again. */
  logStartOffset: Int64 | null,
  deliveryCount: number,
  /** The records wait for their dead letters, and are not delivered again. */
  archiving: boolean,
};

/** The highest delivery count comes first. */
export type Deliveries = {
  /** Partitions with lag that were not read. Those with the most lag are. */
  skippedPartitions: number,
  warnings: Array<Warning>,
  rows: Array<DeliveredRange>,
  /** How many rows match, on all pages. */
  total: number,
};

export type DeliveriesQuery = {
  id: string,
  /** Rows to skip; 0 by default. */
  skip?: number,
  /** 100 by default, 1,000 at most. */
  limit?: number,
  /** Keeps the rows whose name contains this text, in any case. In double quotes, it is the whole name. */
  search?: string,
  order?: Order,
};

export type Group = {
  /** `null` for classic groups, which do not report their generation. */
  epoch: number | null,
  assignor: string,
  sampledMs: number,
  members: Array<Member>,
  topics: Array<GroupTopic>,
  partitions: Page<GroupPartition>,
  warnings: Array<Warning>,
  id: string,
  type: GroupType,
  /** `consumer`, `connect`, …; empty for a group that only commits offsets. */
  protocolType: string,
  state: string,
  coordinator: number,
  /** `null` if the members or the offsets could not be read. */
  memberCount: number | null,
  topicCount: number | null,
  /** The sum over the partitions whose lag is known; `null` if there is none. */
  lag: Int64 | null,
  /** The lag of some partition is unknown, such as one with records and no committed offset. */
  lagPartial: boolean,
  /** The part of `lag` whose records are deleted; `null` if none is known to be. */
  deletedLag: Int64 | null,
};

export type GroupConfigs = {
  /** Those of all group types. */
  configs: Array<Config>,
};

export type GroupConfigsQuery = {
  id: string,
};

export type GroupPartition = {
  topic: string,
  partition: number,
  /** The committed offset; for a share group, the start offset. */
  offset: Int64 | null,
  endOffset: Int64 | null,
  lag: Int64 | null,
  deletedLag: Int64 | null,
  /** Ids of the members that it is assigned to; several only in a share group. */
  members: Array<string>,
};

/** `skip` and `limit` page the partitions, and `search` filters them by topic. */
export type GroupQuery = {
  id: string,
  sort?: GroupSort,
  /** Rows to skip; 0 by default. */
  skip?: number,
  /** 100 by default, 1,000 at most. */
  limit?: number,
  /** Keeps the rows whose name contains this text, in any case. In double quotes, it is the whole name. */
  search?: string,
  order?: Order,
};

export type GroupRow = {
  error: Warning | null,
  id: string,
  type: GroupType,
  /** `consumer`, `connect`, …; empty for a group that only commits offsets. */
  protocolType: string,
  state: string,
  coordinator: number,
  /** `null` if the members or the offsets could not be read. */
  memberCount: number | null,
  topicCount: number | null,
  /** The sum over the partitions whose lag is known; `null` if there is none. */
  lag: Int64 | null,
  /** The lag of some partition is unknown, such as one with records and no committed offset. */
  lagPartial: boolean,
  /** The part of `lag` whose records are deleted; `null` if none is known to be. */
  deletedLag: Int64 | null,
};

export type GroupSort = "name" | "lag";

export type GroupTopic = {
  topic: string,
  partitionCount: number,
  lag: Int64 | null,
};

export type GroupType = "classic" | "consumer" | "share" | "streams";

export type Groups = {
  sampledMs: number,
  warnings: Array<Warning>,
  rows: Array<GroupRow>,
  /** How many rows match, on all pages. */
  total: number,
};

export type GroupsQuery = {
  sort?: GroupsSort,
  type?: GroupType,
  /** Keeps the groups that have offsets for this topic or hold its partitions, and counts only their lag on it. */
  topic?: string,
  /** Rows to skip; 0 by default. */
  skip?: number,
  /** 100 by default, 1,000 at most. */
  limit?: number,
  /** Keeps the rows whose name contains this text, in any case. In double quotes, it is the whole name. */
  search?: string,
  order?: Order,
};

export type GroupsSort = "name" | "lag" | "state";

export type Member = {
  id: string,
  instanceId: string | null,
  clientId: string,
  host: string,
  epoch: number | null,
  assignment: Array<TopicPartitions>,
  lag: Int64 | null,
};

export type PreviewReset = {
  group: string,
  /** By default, every partition that the group has an offset for. */
  topic?: string,
  /** Such as `0,2,5`; needs `topic`. */
  partitions?: string,
  to: ResetTarget,
  /** The offset, the time in milliseconds or the signed shift. */
  value?: Int64,
};

export type ResetPreview = {
  group: string,
  rows: Array<ResetRow>,
  /** Why it cannot be applied now, such as active members. */
  blocked: string | null,
};

export type ResetRow = {
  topic: string,
  partition: number,
  current: Int64 | null,
  target: Int64,
  endOffset: Int64 | null,
};

export type ResetTarget = "earliest" | "latest" | "offset" | "time" | "shift";
