// Plots of each minute of the last hour or day, which the nodes record whether or not a console is open.

/** @import { Minute } from "../../../types/node.js" */
import { missingNodes } from "../../components/nodes.js";
import { empty, loaded, loading } from "../../components/notice.js";
import { Plot } from "../../components/plot.js";
import { byteRate, count, duration, percent } from "../../lib/format.js";
import { figuresOf, isPending, useNodes } from "../../lib/nodes.js";
import { div, h } from "../../lib/view.js";
import { slowRequestsHref } from "../slow-requests.js";

const MINUTE_MS = 60_000;

/** @param {{ ids: number[], seconds: number }} props At most as many nodes as a plot has colors. */
export function HistoryPlots({ ids, seconds }) {
  const only = ids.length === 1 ? ids[0] : undefined;
  return loaded(useNodes("node/history", { seconds }, only ?? "all", 30_000), (response) => {
    const byNode = ids.map((id) => figuresOf(response).find(({ nodeId }) => nodeId === id)?.samples ?? []);
    const none = response.nodes.some(isPending) ? loading() : empty("No minute has been recorded yet.");
    return [byNode.some(({ length }) => length > 0) ? plots(ids, byNode, seconds) : none, missingNodes(response, "plots", only)];
  });
}

/**
 * @param {number[]} ids
 * @param {Minute[][]} byNode
 * @param {number} seconds
 */
function plots(ids, byNode, seconds) {
  // A sample is taken as its minute ends, and is drawn at the start of that minute.
  const startOf = (/** @type {Minute} */ { time }) => (Math.round(time / MINUTE_MS) - 1) * MINUTE_MS;
  const rows = byNode.map((samples) => new Map(samples.map((sample) => [startOf(sample), sample])));
  const starts = rows.flatMap((row) => [...row.keys()]);
  const end = Math.max(...starts);
  /** @type {number[]} */
  const times = [];
  for (let time = Math.max(Math.min(...starts), end - seconds * 1000); time <= end; time += MINUTE_MS) times.push(time);
  /** @type {(since: number, until: number) => string} */
  const link = (since, until) => slowRequestsHref(since, until, ids.length === 1 ? ids[0] : undefined);
  /**
   * @param {string} title
   * @param {(value: number | null | undefined) => string} format
   * @param {(sample: Minute) => number | null | undefined} read
   * @param {typeof link} [linkOf]
   */
  const plot = (title, format, read, linkOf) => {
    const values = (/** @type {Map<number, Minute>} */ row) => times.map((time) => row.get(time)).map((sample) => (sample && read(sample)) ?? null);
    return h(Plot, { title, format, times, linkOf, series: ids.map((id, index) => ({ name: `Node ${id}`, values: values(rows[index]) })) });
  };
  return div(
    { class: "columns comparison" },
    plot("Slowest produce", duration, (sample) => sample.produce.max, link),
    plot("Slow requests", count, (sample) => sample.slowRequests, link),
    plot("Produce p99", duration, (sample) => sample.produce.p99, link),
    plot("Busiest core", percent, (sample) => sample.load.busiest),
    plot("Bytes in", byteRate, (sample) => sample.bytesIn),
    plot("Bytes out", byteRate, (sample) => sample.bytesOut),
  );
}
