// `GET permissions`: what the ACLs allow the user on the cluster, or on one topic or group.

/** Kafka's `AclOperation`. */
export type Operation = "READ" | "WRITE" | "CREATE" | "DELETE" | "ALTER" | "DESCRIBE" | "DESCRIBE_CONFIGS" | "ALTER_CONFIGS" | "CLUSTER_ACTION";

/** At most one field. Without any: the cluster, where Kafka reports no operation to a user who lacks Describe. */
export interface PermissionsQuery {
  /** `*` returns the operations that are allowed on at least one topic. */
  topic?: string;
  group?: string;
  /** Returns `CREATE` if the user is known to be allowed to create some topic, or one of this name. It may be empty. */
  newTopic?: string;
}

export interface Permissions {
  operations: Operation[];
}
