// What the ACLs allow the user. It decides only what a page offers: the brokers authorize every request.
//
//   mayOnCluster("ALTER") && changeButton("Drain", ...)
//   const may = usePermissions({ topic });
//   may("DELETE") && changeButton("Delete", ...)

/** @import { Operation, Permissions, PermissionsQuery } from "../../types/permissions.js" */
/** @import { Resource } from "./poll.js" */
import { get, session } from "./api.js";
import { usePoll } from "./poll.js";

/** @typedef {((operation: Operation) => boolean) & { isPending: boolean }} May Allows nothing while it is pending. */

const INTERVAL_MS = 10_000;

/** @type {May | undefined} */
let cluster;

/**
 * The shell shows no page before the result is known, and renders again when it changes.
 * @param {Operation} operation
 */
export function mayOnCluster(operation) {
  return cluster?.(operation) ?? false;
}

/**
 * Keeps a resource loading until the permissions that its page depends on are known.
 * @template Data
 * @param {May} may
 * @param {Resource<Data>} resource
 * @returns {Resource<Data>}
 */
export function afterPermissions(may, resource) {
  return may.isPending ? {} : resource;
}

/** For the shell: keeps `mayOnCluster` current. */
export function useClusterPermissions() {
  cluster = usePermissions({});
  return cluster;
}

/**
 * If the permissions cannot be read, everything is offered, so that an outage takes no page or button away.
 * @param {PermissionsQuery} resource
 * @returns {May}
 */
export function usePermissions(resource) {
  const hasAcls = session?.hasAcls === true;
  /** @type {(signal: AbortSignal) => Promise<Permissions | undefined>} */
  const load = async (signal) => (hasAcls ? get("permissions", resource, signal) : undefined);
  const { data, isOutdated } = usePoll(JSON.stringify([hasAcls, resource]), load, INTERVAL_MS);
  const isPending = hasAcls && isOutdated === true;
  /** @param {Operation} operation */
  const may = (operation) => !isPending && (data?.operations.includes(operation) ?? true);
  return Object.assign(may, { isPending });
}
