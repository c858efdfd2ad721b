// Generated from src/api/transactions.rs by src/api/tests.rs. Do not edit.
import type { Int64, Page, TopicPartitions, Warning } from "./lists.js";

export type HangingTransaction = {
  topic: string,
  partition: number,
  producerId: Int64,
  producerEpoch: number,
  coordinatorEpoch: number,
  startOffset: Int64,
  lastWriteMs: number,
};

export type OpenTransaction = {
  id: string,
  state: string,
  coordinator: number,
  producerId: Int64,
  producerEpoch: number,
  startMs: number | null,
  timeoutMs: number,
  topics: Array<TopicPartitions>,
};

export type Transactions = {
  /** Oldest first. `search` filters them by transactional id. */
  open: Page<OpenTransaction>,
  /** Open in a partition, and unknown there to their coordinator. The first 1,000. May be ten seconds old. */
  hanging: Array<HangingTransaction>,
  sampledMs: number,
  warnings: Array<Warning>,
};
