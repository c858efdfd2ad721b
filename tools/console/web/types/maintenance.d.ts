// Generated from src/api/maintenance.rs by src/api/tests.rs. Do not edit.

export type DrainBroker = {
  broker: number,
  /** The broker's id. */
  confirm: string,
};

export type Maintenance = {
  broker: number,
  state: MaintenanceState,
  /** Partitions to move, and how many of them are left. */
  total: number,
  remaining: number,
  /** What stays and why, or why it failed. */
  messages: Array<string>,
  /** Further messages, which name a topic that is deleted or that the user may not describe. */
  hiddenMessages: number,
  /** `null` for a drain that this node did not run. */
  startedMs: number | null,
  /** The original replica order is saved, so `brokers/restore` has something to do. */
  restorable: boolean,
  /** What the broker leads now, in the topics that the user may describe. */
  leaderCount: number,
};

/** The drained brokers, and this node's drains and restores. It needs Describe on the cluster. */
export type MaintenanceList = {
  brokers: Array<Maintenance>,
};

export type MaintenanceState = "draining" | "drained" | "leading" | "unconfirmed" | "restoring" | "restored" | "drain_failed" | "restore_failed";

export type RestoreBroker = {
  broker: number,
};
