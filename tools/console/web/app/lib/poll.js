// Polling. A poll has one request in flight at most, pauses in a hidden tab, and drops a response that is outdated.

/** @import { Reads } from "../../types/routes.js" */
import { Failure, events, get } from "./api.js";
import { useLayoutEffect, useState } from "./view.js";

/**
 * @template Data
 * @typedef {object} Resource
 * @property {Data} [data] The last response. It stays while the node is unavailable.
 * @property {Failure} [error]
 * @property {boolean} [isOutdated] The data is for an earlier query.
 */

/**
 * Runs `task` now and then repeatedly, until the returned function is called.
 * @param {(signal: AbortSignal) => Promise<void>} task Must ignore its result once `signal` is aborted.
 * @param {number | (() => number)} intervalMs
 */
export function poll(task, intervalMs) {
  const stop = new AbortController();
  let timer = 0;
  let isInFlight = false;
  const run = async () => {
    if (isInFlight || document.hidden) return;
    clearTimeout(timer);
    isInFlight = true;
    const start = performance.now();
    await task(stop.signal);
    isInFlight = false;
    const pauseMs = typeof intervalMs === "number" ? intervalMs : intervalMs();
    // A slow node gets as long a pause as it took.
    if (!stop.signal.aborted) timer = setTimeout(run, Math.max(pauseMs, performance.now() - start));
  };
  document.addEventListener("visibilitychange", run, { signal: stop.signal });
  run();
  return () => {
    stop.abort();
    clearTimeout(timer);
  };
}

/**
 * Polls `load`, and starts again when `key` changes or this page changes the cluster.
 * @template Data
 * @param {string} key
 * @param {(signal: AbortSignal, previous: Data | undefined) => Promise<Data>} load
 * @param {number | (() => number)} intervalMs
 * @returns {Resource<Data>}
 */
export function usePoll(key, load, intervalMs) {
  const [state, setState] = useState(/** @type {Resource<Data> & { key?: string }} */ ({}));
  useLayoutEffect(() => {
    /** @type {Data | undefined} */
    let data;
    /** @param {AbortSignal} signal */
    const task = async (signal) => {
      try {
        const next = await load(signal, data);
        if (signal.aborted) return;
        data = next;
        setState({ key, data });
      } catch (thrown) {
        if (signal.aborted) return;
        const error = Failure.from(thrown);
        if (error.code !== "unavailable" && error.code !== "busy") data = undefined;
        setState({ key, data, error });
      }
    };
    let stop = poll(task, intervalMs);
    const restart = () => {
      stop();
      stop = poll(task, intervalMs);
    };
    events.addEventListener("change", restart);
    return () => {
      events.removeEventListener("change", restart);
      stop();
    };
  }, [key]);
  return state.key === key ? state : { data: state.data, isOutdated: true };
}

/**
 * @template {keyof Reads} Route
 * @param {Route} route
 * @param {Reads[Route][0]} query
 * @param {number} [intervalMs]
 * @returns {Resource<Reads[Route][1]>}
 */
export function useGet(route, query, intervalMs = 5000) {
  return usePoll(route + JSON.stringify(query), (signal) => get(route, query, signal), intervalMs);
}
