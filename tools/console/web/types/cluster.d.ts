// The console's endpoints that read and change the cluster through the Kafka protocol, as the signed-in user.
//
// - Routes are under `/console/api/`. A GET takes its `…Query` as query parameters; a POST takes a JSON body.
// - A request that fails as a whole has the error body of `node.d.ts`. A part that fails leaves `null` in its place
//   and an entry in `warnings`, or an `error` in its row.
// - Responses to GET may be a second old, and up to five on a large cluster. Records, previews and
//   `maintenance` are never cached, and a change drops what is.

import type { Decoded } from "./records.js";

/** A 64-bit integer in decimal. */
export type Int64 = string;
/** Milliseconds since the epoch. */
export type Millis = number;

/** Why a part of a response is missing. */
export interface Warning {
  kind: "denied" | "unavailable" | "unsupported" | "not_found" | "invalid";
  /** A whole sentence. */
  message: string;
}

export interface PageQuery {
  /** Rows to skip; 0 by default. */
  skip?: number;
  /** 100 by default, 1,000 at most. */
  limit?: number;
  /** Keeps the rows whose name contains this text, in any case. In double quotes, it is the whole name. */
  search?: string;
  order?: "asc" | "desc";
}

export interface Page<Row> {
  rows: Row[];
  /** How many rows match, on all pages. */
  total: number;
}

// GET overview

export interface Overview {
  clusterId: string | null;
  /** Critical ones first. */
  problems: Problem[];
  /** A peer's problems have not arrived yet. */
  hasPendingNodes?: true;
  brokers: Broker[];
  quorum: Quorum | null;
  topicCount: number;
  partitionCount: number;
  offline: PartitionSample;
  underMinIsr: PartitionSample;
  underReplicated: PartitionSample;
  /** The partitions of those three, with internal topics last. `skip` and `limit` page them. */
  unhealthy: Page<PartitionSample["partitions"][number] & { state: "offline" | "under_min_isr" | "under_replicated" }>;
  warnings: Warning[];
}

export interface Problem {
  severity: "critical" | "warning";
  kind: "broker_down" | "broker_unreachable" | "offline_partitions" | "under_min_isr" | "under_replicated"
    | "log_dir_offline" | "replica_unreadable" | "disk_full" | "quorum_no_leader" | "quorum_voter_behind"
    | "certificate_invalid"
    | "min_isr_overridden"
    // From the metrics of the node that serves the page, or of a peer.
    | "log_directory_stuck" | "shard_stuck"
    | "writes_rejected" | "corrupt_log" | "remote_object_bad" | "remote_store_failing" | "hanging_transaction"
    | "disk_corruption" | "scrub_failing" | "balancer_stalled" | "slow_requests" | "alerts_unknown"
    | "shard_saturated" | "file_descriptors_low" | "queue_full" | "logins_failing" | "certificate_expiring" | "crl_expiring";
  title: string;
  cause: string;
  /** A page of the manual, relative to `docs/`, such as `recovery.md#a-disk-is-full`. */
  manual: string;
  /** Selects the slow requests that it is about. */
  requests?: { node: number; cause: string } | null;
  /** This and the next rank the problems of slow requests: the delay of those that still wait, and of those that have ended. */
  waitingMs?: number;
  delayMs?: number;
  /** Slow requests are one problem, which has their lesser causes here. */
  others?: Problem[];
}

export interface NodeSoftware {
  /** `null` if the node could not be asked. */
  software: "corelog" | "kafka" | null;
  corelogVersion: string | null;
}

export interface Broker extends NodeSoftware {
  id: number;
  /** `null` for a broker that only replica lists name. */
  host: string | null;
  port: number | null;
  rack: string | null;
  /** `fenced`: the controller has taken it out. `unreachable`: it is registered but does not respond to the console. */
  state: "up" | "fenced" | "unreachable";
  leaderCount: number;
  replicaCount: number;
  logDirs: LogDir[] | null;
  error: Warning | null;
}

export interface LogDir {
  path: string;
  /** Why it is offline. */
  error: string | null;
  cordoned: boolean;
  totalBytes: number | null;
  usableBytes: number | null;
  /** The size of the replicas in it. */
  sizeBytes: number;
  replicaCount: number;
}

export interface Quorum {
  leaderId: number | null;
  leaderEpoch: number;
  highWatermark: Int64;
  replicas: (NodeSoftware & { id: number; role: "leader" | "follower" | "observer"; logEndOffset: Int64; lag: number; lastFetchMs: Millis | null; lastCaughtUpMs: Millis | null })[];
}

export interface PartitionSample {
  /** `null` while no controller responds; for `underMinIsr` also if a topic's minimum is hidden. */
  count: number | null;
  /** The first 50. */
  partitions: { topic: string; partition: number; leader: number | null; replicas: number[]; isr: number[] }[];
}

// GET topics

export interface TopicsQuery extends PageQuery {
  sort?: "name" | "partitions" | "size";
  /** Includes internal topics. */
  internal?: boolean;
}

export interface Topics extends Page<TopicRow> {
  /** When the offsets were read: a rate is the difference of two `endOffsetSum` over the difference of two of these. */
  sampledMs: Millis;
  warnings: Warning[];
}

export interface TopicRow {
  name: string;
  internal: boolean;
  partitionCount: number;
  replicationFactor: number;
  /** Both are `null` while no controller responds. */
  underReplicated: number | null;
  offline: number | null;
  /** Local bytes of one replica of each partition. */
  sizeBytes: number | null;
  /** Local bytes of all replicas; `null` unless each is known. */
  replicatedBytes: number | null;
  /** `null` unless every partition's offset is known. */
  endOffsetSum: Int64 | null;
  /** End minus start offsets, which counts markers and compacted records too. */
  recordCount: Int64 | null;
}

// GET topic

/** `skip` and `limit` page the partitions. */
export interface TopicQuery { name: string; skip?: number; limit?: number }

export interface Topic extends TopicRow {
  id: string;
  sampledMs: Millis;
  partitions: Page<Partition>;
  configs: Config[] | null;
  warnings: Warning[];
}

export interface Partition {
  partition: number;
  leader: number | null;
  leaderEpoch: number;
  replicas: number[];
  isr: number[];
  startOffset: Int64 | null;
  /** Records before it are only in remote storage. */
  localStartOffset: Int64 | null;
  endOffset: Int64 | null;
  sizeBytes: number | null;
}

export interface Config {
  name: string;
  /** `null` if unset or sensitive. */
  value: string | null;
  source: "topic" | "group" | "broker" | "cluster" | "static" | "default" | "unknown";
  sensitive: boolean;
}

// GET records

export interface RecordsQuery {
  topic: string;
  /** All by default. */
  partition?: number;
  /**
   * `newest` (the default) reads backwards from the end, newest first. The others read forwards, oldest first.
   * `live` starts at the end: poll with the cursor, about once a second.
   */
  from?: "newest" | "oldest" | "offset" | "time" | "live";
  offset?: Int64;
  time?: Millis;
  /** Continues where a response stopped. Send the other parameters unchanged. */
  cursor?: string;
  /** 50 by default, 500 at most. */
  limit?: number;
  /** The key contains this text, in its bytes or decoded. All filters must match. */
  key?: string;
  /** `name` or `name=text`: a header has this name, and its value contains the text. */
  header?: string;
  /** The key, the value or a header contains this text. */
  text?: string;
  /** `path=value`, `path~text` or `path`: a field of the value or the key equals the value, contains the text or exists. */
  field?: string;
  /** For all filters, but not for the path of `field`. */
  ignoreCase?: boolean;
  /** Also returns aborted records, records of open transactions and transaction markers. */
  uncommitted?: boolean;
  /** Keys, values and headers are cut after this many bytes: 16,384 by default, 1,048,576 at most. */
  maxBytes?: number;
}

export interface Records {
  entries: (RecordEntry | BatchError)[];
  /** `null` when there is nothing more to read; never for `live`. */
  cursor: string | null;
  /** `limit`: the page is full. `budget`: the scan reached its bound of bytes or time, and the cursor continues it. */
  stopped: "end" | "limit" | "budget";
  scannedRecords: number;
  scannedBytes: number;
  /** How far this response has moved the cursor, and how far it has left to go, over the partitions whose offsets are known. */
  passedOffsets: number;
  remainingOffsets: number;
  /** The partitions that could not be read. The cursor tries them again. */
  unreadPartitions: number[];
  /** `live` has continued at the start of a new topic of this name. Any other scan fails with `conflict` then. */
  isRecreated: boolean;
  /** Why a filter could not decode a record, which therefore might have matched. */
  decodeError: string | null;
  /** Set if a filter looks like another syntax. It is taken literally, and a search that finds nothing in a single response fails with this. */
  filterDoubt: string | null;
  /** Offsets that `live` jumped over, because records arrive faster than they are shown. */
  skippedRecords: number;
  /** Offsets from the first open transaction on, which only `uncommitted` returns. */
  unstableRecords: number;
  warnings: Warning[];
}

export interface RecordEntry {
  type: "record";
  partition: number;
  offset: Int64;
  /** As the producer set it, so it may be outside the range of `Date`. */
  timestamp: Millis | null;
  timestampType: "create" | "append";
  key: Payload | null;
  value: Payload | null;
  /** The first 100. */
  headers: { name: string; value: Payload | null }[];
  headerCount: number;
  compression: "none" | "gzip" | "snappy" | "lz4" | "zstd";
  producerId: Int64 | null;
  /** `null` outside transactions. `commit_marker` and `abort_marker` are control records. `open` is at or
   * after the last stable offset, where the outcome is not known. */
  transaction: "committed" | "aborted" | "open" | "commit_marker" | "abort_marker" | null;
}

export interface Payload {
  /** `utf8` if the bytes are valid UTF-8, which may still hold control characters. */
  encoding: "utf8" | "base64";
  data: string;
  /** Of the whole, before any cut. */
  sizeBytes: number;
  truncated: boolean;
  /** Absent for headers, for text (plain JSON included) and for bytes of no known format. */
  decoded?: Decoded;
}

export interface BatchError { type: "error"; partition: number; offset: Int64; lastOffset: Int64; message: string }

// GET groups

export type GroupType = "classic" | "consumer" | "share" | "streams";

export interface GroupsQuery extends PageQuery {
  sort?: "name" | "lag" | "state";
  type?: GroupType;
  /** Keeps the groups that have offsets for this topic or hold its partitions, and counts only their lag on it. */
  topic?: string;
}

export interface Groups extends Page<GroupRow> { sampledMs: Millis; warnings: Warning[] }

export interface GroupRow {
  id: string;
  type: GroupType;
  /** `consumer`, `connect`, …; empty for a group that only commits offsets. */
  protocolType: string;
  state: string;
  coordinator: number;
  /** `null` if the members or the offsets could not be read. */
  memberCount: number | null;
  topicCount: number | null;
  /** The sum over the partitions whose lag is known; `null` if there is none. */
  lag: Int64 | null;
  /** The lag of some partition is unknown, such as one with records and no committed offset. */
  lagPartial: boolean;
  /** The part of `lag` whose records are deleted; `null` if none is known to be. */
  deletedLag: Int64 | null;
  error: Warning | null;
}

// GET group

/** `skip` and `limit` page the partitions, `search` filters them by topic. */
export interface GroupQuery extends PageQuery { id: string; sort?: "name" | "lag" }

export interface Group extends Omit<GroupRow, "error"> {
  /** `null` for classic groups, which do not report their generation. */
  epoch: number | null;
  assignor: string;
  sampledMs: Millis;
  members: Member[];
  topics: { topic: string; partitionCount: number; lag: Int64 | null }[];
  partitions: Page<GroupPartition>;
  warnings: Warning[];
}

export interface Member {
  id: string;
  instanceId: string | null;
  clientId: string;
  host: string;
  epoch: number | null;
  assignment: { topic: string; partitions: number[] }[];
  lag: Int64 | null;
}

export interface GroupPartition {
  topic: string;
  partition: number;
  /** The committed offset; for a share group, the start offset. */
  offset: Int64 | null;
  endOffset: Int64 | null;
  lag: Int64 | null;
  deletedLag: Int64 | null;
  /** Ids of the members that it is assigned to; several only in a share group. */
  members: string[];
}

// GET transactions

/** The page is of `open`, oldest first; `search` filters by transactional id. */
export type TransactionsQuery = PageQuery;

export interface Transactions {
  open: Page<OpenTransaction>;
  /** Open in a partition, and unknown there to their coordinator. The first 1,000. May be ten seconds old. */
  hanging: HangingTransaction[];
  sampledMs: Millis;
  warnings: Warning[];
}

export interface OpenTransaction {
  id: string;
  state: string;
  coordinator: number;
  producerId: Int64;
  producerEpoch: number;
  startMs: Millis | null;
  timeoutMs: number;
  topics: { topic: string; partitions: number[] }[];
}

export interface HangingTransaction {
  topic: string;
  partition: number;
  producerId: Int64;
  producerEpoch: number;
  coordinatorEpoch: number;
  startOffset: Int64;
  lastWriteMs: Millis;
}

// GET access

/** `skip`, `limit` and `search` apply to each of the three lists. */
export type AccessQuery = PageQuery;

export interface Access {
  /** `isBrokers`: this node signs in to other nodes as the user. It is `null` without Alter on the cluster. */
  users: Section<{ name: string; isBrokers: boolean | null; credentials: { mechanism: string; iterations: number }[] }>;
  /** The SASL mechanisms that this node's listeners offer. */
  mechanisms: string[];
  acls: Section<Acl>;
  quotas: Section<Quota>;
}

/** Empty if there is an error. */
export interface Section<Row> extends Page<Row> { error: Warning | null }

export interface Acl {
  principal: string;
  host: string;
  /** These four in Kafka's spelling: `ALLOW`, `READ`, `TOPIC`, `PREFIXED`. */
  permission: string;
  operation: string;
  resourceType: string;
  patternType: string;
  resourceName: string;
}

export interface Quota {
  /** `type` is `user`, `client-id` or `ip`; a `null` name is the default entity. */
  entity: { type: string; name: string | null }[];
  values: { name: string; value: number }[];
}

// Changes. `confirm` is the name as the user typed it; the server rejects the change if it differs.

/** POST topics/create. What is left out takes the broker's default. */
export interface CreateTopic { name: string; partitions?: number; replicationFactor?: number; configs?: Record<string, string> }
/** The numbers are `null` if this node has not seen the topic yet. */
export interface TopicCreated { name: string; partitions: number | null; replicationFactor: number | null }

/**
 * POST topics/configure; responds with `{}`. A `null` value deletes the override.
 * `confirm` is needed to add partitions, and for configs that can delete records: `cleanup.policy` and those with
 * `retention`, `remote`, `compaction` or `unclean` in their name.
 */
export interface ConfigureTopic { name: string; configs?: Record<string, string | null>; partitions?: number; confirm?: string }

/** POST topics/delete; responds with `{}`. */
export interface DeleteTopic { name: string; confirm: string }

/** POST records/produce. Without a partition, the key chooses one as in the Java client. */
export interface Produce {
  topic: string;
  partition?: number;
  key: PayloadInput | null;
  value: PayloadInput | null;
  headers?: { name: string; value: PayloadInput | null }[];
}
/** If the topic's keys or values have a schema, `utf8` is JSON that is encoded with it, or with the `schema` of this id. `raw` is always text. */
export interface PayloadInput { encoding: "utf8" | "raw" | "base64"; schema?: string; data: string }
export interface Produced { partition: number; offset: Int64 }

/** GET groups/reset/preview, as query parameters. */
export interface PreviewReset {
  group: string;
  /** By default, every partition that the group has an offset for. */
  topic?: string;
  /** Such as `0,2,5`; needs `topic`. */
  partitions?: string;
  to: "earliest" | "latest" | "offset" | "time" | "shift";
  /** The offset, the time in milliseconds or the signed shift. */
  value?: Int64;
}
export interface ResetPreview {
  group: string;
  rows: ResetRow[];
  /** Why it cannot be applied now, such as active members. */
  blocked: string | null;
}
export interface ResetRow { topic: string; partition: number; current: Int64 | null; target: Int64; endOffset?: Int64 }

/** POST groups/reset, with the rows of the preview; responds with `{}`. It is rejected if an offset is no longer `current`. */
export interface ApplyReset { group: string; rows: ResetRow[]; confirm: string }

/** POST brokers/drain (`confirm` is the broker's id) and POST brokers/restore; both respond with `Maintenance`. */
export interface DrainBroker { broker: number; confirm: string }
export interface RestoreBroker { broker: number }

/** GET maintenance: the drained brokers, and this node's drains and restores. It needs the Describe operation on the cluster. */
export interface MaintenanceList { brokers: Maintenance[] }
export interface Maintenance {
  broker: number;
  state: "draining" | "drained" | "restoring" | "restored" | "drain_failed" | "restore_failed";
  /** Partitions to move, and how many of them are left. */
  total: number;
  remaining: number;
  /** What stays and why, or why it failed. */
  messages: string[];
  /** Further messages, which name a topic that is deleted or that the user may not describe. */
  hiddenMessages: number;
  /** `null` for a drain that this node did not run. */
  startedMs: Millis | null;
  /** The original replica order is saved, so `brokers/restore` has something to do. */
  restorable: boolean;
}
