// Changes of topics, groups, ACLs, users and quotas, and a group's configs and deliveries. `cluster.d.ts` has the conventions.
// Every POST here responds with `{}`.

import type { Acl, Config, Int64, Page, PageQuery, Quota, Warning } from "./cluster.js";

/** POST topics/empty and POST users/delete. */
export interface ConfirmedName { name: string; confirm: string }

/** POST topics/replicate. It responds when the reassignments have started. */
export interface Replicate extends ConfirmedName { replicationFactor: number }

/** POST groups/delete. */
export interface DeleteGroup { group: string; confirm: string }

/** POST groups/configure. A `null` value deletes the override. */
export interface ConfigureGroup { group: string; configs: Record<string, string | null> }

/** POST acls/create: one ACL for each operation. `replaces` is deleted afterwards, and `confirm` is its principal. */
export interface CreateAcls extends Omit<Acl, "operation"> { operations: string[]; replaces?: Acl; confirm?: string }

/** POST acls/delete. `confirm` is the principal. */
export interface DeleteAcl extends Acl { confirm: string }

/** POST users/set. An existing user needs `confirm`, and gets the password for its other mechanism too. */
export interface SetUser { name: string; password: string; mechanism: string; iterations?: number; confirm?: string }

/** POST quotas/set. A `null` value removes the limit. */
export interface SetQuotas { entity: Quota["entity"]; values: Record<string, number | null> }

/** GET group/configs: the configs of all group types. */
export interface GroupConfigs { configs: Config[] }

// GET group/deliveries

export interface DeliveriesQuery extends PageQuery { id: string }

/** The highest delivery count comes first. */
export interface Deliveries extends Page<DeliveredRange> {
  /** Partitions with lag that were not read. Those with the most lag are. */
  skippedPartitions: number;
  warnings: Warning[];
}

export interface DeliveredRange {
  topic: string;
  partition: number;
  firstOffset: Int64;
  lastOffset: Int64;
  /** The records before it are deleted, and are not delivered again. */
  logStartOffset: Int64 | null;
  deliveryCount: number;
  /** The records wait for their dead letters, and are not delivered again. */
  archiving: boolean;
}
