// Generated from src/api/access.rs by src/api/tests.rs. Do not edit.
import type { Warning } from "./lists.js";

/** `skip`, `limit` and `search` apply to each of the three lists. */
export type Access = {
  users: Section<User>,
  /** The SASL mechanisms that this node's listeners offer. */
  mechanisms: Array<string>,
  acls: Section<Acl>,
  quotas: Section<Quota>,
};

export type Acl = {
  principal: string,
  host: string,
  /** These four in Kafka's spelling: `ALLOW`, `READ`, `TOPIC`, `PREFIXED`. */
  permission: string,
  operation: string,
  resourceType: string,
  patternType: string,
  resourceName: string,
};

export type CreateAcls = {
  principal: string,
  host: string,
  permission: string,
  /** An ACL is created for each. */
  operations: Array<string>,
  resourceType: string,
  patternType: string,
  resourceName: string,
  /** It is deleted afterwards. */
  replaces?: Acl,
  /** The principal of `replaces`. */
  confirm?: string,
};

export type Credential = {
  mechanism: string,
  iterations: number,
};

export type DeleteAcl = {
  /** The principal. */
  confirm: string,
  principal: string,
  host: string,
  /** These four in Kafka's spelling: `ALLOW`, `READ`, `TOPIC`, `PREFIXED`. */
  permission: string,
  operation: string,
  resourceType: string,
  patternType: string,
  resourceName: string,
};

export type EntityPart = {
  /** `user`, `client-id` or `ip`. */
  type: string,
  /** `null` for the default entity. */
  name: string | null,
};

export type Quota = {
  entity: Array<EntityPart>,
  values: Array<QuotaValue>,
};

export type QuotaValue = {
  name: string,
  value: number,
};

/** Empty if there is an error. */
export type Section<Row> = {
  error: Warning | null,
  rows: Array<Row>,
  /** How many rows match, on all pages. */
  total: number,
};

export type SetQuotas = {
  entity: Array<EntityPart>,
  /** A `null` value removes the limit. */
  values: {
    [key in string]: number | null
  },
};

/** An existing user needs `confirm`, and gets the password for its other mechanism too. */
export type SetUser = {
  name: string,
  password: string,
  mechanism: string,
  iterations?: number,
  confirm?: string,
};

export type User = {
  name: string,
  /** This node signs in to other nodes as the user. It is `null` without Alter on the cluster. */
  isBrokers: boolean | null,
  credentials: Array<Credential>,
};
