// Collects the nodes' samples for the plots. A node takes samples only while a console polls it.

/** @import { NodeOverview, Sample } from "../../../types/node.js" */
/** @import { Nodes } from "../../../types/nodes.js" */
/** @typedef {Nodes<NodeOverview> & { recentUntil: number }} Collected Until then, the recent samples are enough to continue it. */
import { Failure, session } from "../../lib/api.js";
import { getNodes, isPending } from "../../lib/nodes.js";
import { poll, usePoll } from "../../lib/poll.js";

export const INTERVAL_MS = 1000;
const BACKGROUND_INTERVAL_MS = 5000;
const REFRESH_MS = 200;
const WINDOW_MS = 10 * 60_000;
/** Longer than a peer's response is cached. */
const RECENT_SECONDS = 25;
/** A node whose last sample is older no longer holds back the end of the plots. */
const DELAY_MS_MAX = 4000;

/** Keeps the nodes sampling while another page is open, so that the plots have no gap. Returns the function that ends it. */
export function keepSampling() {
  const stop = poll(async (signal) => {
    try {
      await getNodes("node/overview", { seconds: 0 }, "all", signal);
    } catch (thrown) {
      if (Failure.from(thrown).code === "denied") stop();
    }
  }, BACKGROUND_INTERVAL_MS);
  return stop;
}

/**
 * A node that fails keeps its samples beside its error.
 * @param {number | "all"} wanted
 */
export function useSamples(wanted) {
  let isComplete = true;
  /**
   * @param {AbortSignal} signal
   * @param {Collected | undefined} previous
   * @returns {Promise<Collected>}
   */
  const load = async (signal, previous) => {
    isComplete = true;
    const isContinued = performance.now() < (previous?.recentUntil ?? 0);
    const request = () => getNodes("node/overview", { seconds: isContinued ? RECENT_SECONDS : undefined }, wanted, signal);
    let next = await request();
    // A peer's cached samples can end seconds ago, which looks like an outage. The first request has started their refresh.
    if (!previous && next.nodes.some(({ id }) => id !== session?.nodeId)) {
      await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
      next = await request();
    }
    const nodes = next.nodes.map((node) => {
      const before = previous?.nodes.find(({ id }) => id === node.id);
      if (!node.figures) return { ...node, figures: before?.figures ?? null, error: node.error ?? before?.error ?? null };
      return { ...node, figures: { ...node.figures, samples: appended(before?.figures?.samples ?? [], node.figures.samples) } };
    });
    isComplete = isContinued || !next.nodes.some(isPending);
    return { ...next, nodes, recentUntil: isComplete ? performance.now() + BACKGROUND_INTERVAL_MS : 0 };
  };
  return usePoll(`samples ${wanted}`, load, () => (isComplete ? INTERVAL_MS : REFRESH_MS));
}

/**
 * Puts the samples of several nodes on one time axis, with a null where a node took none.
 * @param {Sample[][]} byNode
 */
export function aligned(byNode) {
  const lasts = byNode.flatMap((samples) => samples.at(-1)?.time ?? []);
  const end = Math.min(...lasts.filter((time) => time >= Math.max(...lasts) - DELAY_MS_MAX));
  const start = Math.max(end - WINDOW_MS, Math.min(...byNode.flatMap((samples) => samples[0]?.time ?? [])));
  /** @type {number[]} */
  const times = [];
  for (let time = start - (start % INTERVAL_MS); time <= end; time += INTERVAL_MS) times.push(time);
  const rows = byNode.map((samples) => {
    let next = 0;
    return times.map((time) => {
      while (next < samples.length && samples[next].time < time) next++;
      const sample = samples.at(next);
      return sample && sample.time - sample.intervalMs - INTERVAL_MS <= time ? sample : null;
    });
  });
  return { times, rows };
}

/**
 * @param {Sample[]} older
 * @param {Sample[]} newer
 */
function appended(older, newer) {
  // A cached response can end before the previous one.
  if (older.length >= newer.length && older.some(({ time }) => time === newer.at(-1)?.time)) return older;
  const samples = [...older.filter(({ time }) => time < (newer[0]?.time ?? Infinity)), ...newer];
  const start = (samples.at(-1)?.time ?? 0) - WINDOW_MS;
  return samples.filter(({ time }) => time >= start);
}
