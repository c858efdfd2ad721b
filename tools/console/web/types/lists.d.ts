// Generated from src/api/lists.rs by src/api/tests.rs. Do not edit.

/** `confirm` is the name as the user typed it. The change is rejected if it differs. */
export type ConfirmedName = {
  name: string,
  confirm: string,
};

/** A response that says only that the change was made, or a request without parameters. */
export type Empty = Record<symbol, never>;

/** A 64-bit integer in decimal. It is a string, because a JavaScript number cannot hold every one. */
export type Int64 = string;

export type Order = "asc" | "desc";

export type Page<Row> = {
  rows: Array<Row>,
  /** How many rows match, on all pages. */
  total: number,
};

export type PageQuery = {
  /** Rows to skip; 0 by default. */
  skip?: number,
  /** 100 by default, 1,000 at most. */
  limit?: number,
  /** Keeps the rows whose name contains this text, in any case. In double quotes, it is the whole name. */
  search?: string,
  order?: Order,
};

export type TopicPartitions = {
  topic: string,
  partitions: Array<number>,
};

/** Why a part of a response is missing. */
export type Warning = {
  kind: WarningKind,
  /** A whole sentence. */
  message: string,
};

export type WarningKind = "denied" | "unavailable" | "unsupported" | "not_found" | "invalid";
