// The figures of several nodes, through the node that serves the page.

/** @import { NodeResult, Nodes } from "../../types/nodes.js" */
/** @import { Reads } from "../../types/routes.js" */
/** @import { Resource } from "./poll.js" */
/** @typedef {Extract<keyof Reads, `node/${string}`>} NodeRoute */
import { get } from "./api.js";
import { usePoll } from "./poll.js";

const RETRY_MS = 300;

/**
 * @template {NodeRoute} Route
 * @param {Route} route
 * @param {Reads[Route][0]} query
 * @param {number | "all"} nodes
 * @param {AbortSignal} signal
 */
export function getNodes(route, query, nodes, signal) {
  return /** @type {Promise<Nodes<Reads[Route][1]>>} */ (/** @type {unknown} */ (get(route, { ...query, nodes }, signal)));
}

/**
 * Polls a route of the nodes. A node whose response is pending keeps its previous result.
 * @template {NodeRoute} Route
 * @param {Route} route
 * @param {Reads[Route][0]} query
 * @param {number | "all"} [nodes]
 * @param {number} [intervalMs]
 * @returns {Resource<Nodes<Reads[Route][1]>>}
 */
export function useNodes(route, query, nodes = "all", intervalMs = 5000) {
  /** @type {Nodes<Reads[Route][1]> | undefined} */
  let last;
  /** @param {AbortSignal} signal */
  const load = async (signal) => {
    const previous = last?.nodes ?? [];
    last = undefined;
    const next = await getNodes(route, query, nodes, signal);
    last = { ...next, nodes: next.nodes.map((node) => (isPending(node) && previous.find(({ id }) => id === node.id)) || node) };
    return last;
  };
  return usePoll(JSON.stringify([route, query, nodes]), load, () => (last?.nodes.some(isPending) ? RETRY_MS : intervalMs));
}

/** @param {NodeResult<unknown>} node */
export function isPending({ figures, error }) {
  return figures === null && error === null;
}

/**
 * @template Figures
 * @param {Nodes<Figures> | undefined} response
 */
export function figuresOf(response) {
  return response?.nodes.flatMap(({ figures }) => (figures === null ? [] : [figures])) ?? [];
}
