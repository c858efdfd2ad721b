// Generated from src/api/permissions.rs by src/api/tests.rs. Do not edit.

/** Those of Kafka's `AclOperation` that the page asks about. */
export type Operation = "READ" | "WRITE" | "CREATE" | "DELETE" | "ALTER" | "DESCRIBE" | "DESCRIBE_CONFIGS" | "ALTER_CONFIGS" | "CLUSTER_ACTION";

export type Permissions = {
  operations: Array<Operation>,
};

/** At most one field. Without any: the cluster, where Kafka reports no operation to a user who lacks Describe. */
export type PermissionsQuery = {
  /** `*` returns the operations that are allowed on at least one topic. */
  topic?: string,
  group?: string,
  /** Returns `CREATE` if the user is known to be allowed to create some topic, or one of this name. It may be empty. */
  newTopic?: string,
};
