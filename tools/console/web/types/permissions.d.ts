// `GET permissions`: what the ACLs allow the user on the cluster, or on one topic or group.

/** Kafka's `AclOperation`. */
export type Operation = "READ" | "WRITE" | "CREATE" | "DELETE" | "ALTER" | "DESCRIBE" | "DESCRIBE_CONFIGS" | "ALTER_CONFIGS";

/** The cluster if it has neither. */
export interface PermissionsQuery {
  topic?: string;
  group?: string;
}

export interface Permissions {
  operations: Operation[];
}
