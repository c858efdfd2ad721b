// Small pieces that stand in a table's cell.

/** @import { Child } from "../../types/view.js" */
/** @import { Point } from "../lib/history.js" */
import { percent, plural, ranges } from "../lib/format.js";
import { href } from "../lib/location.js";
import { a, path, span, svg } from "../lib/view.js";

const TOPICS_SHOWN_MAX = 8;
/** About what fits the least width of `.shrinks`. */
const SHORT_LENGTH_MAX = 16;

/**
 * @param {Child} text
 * @param {"neutral" | "good" | "info" | "warning" | "critical"} [tone]
 */
export function badge(text, tone = "neutral") {
  return span({ class: `badge ${tone}` }, text);
}

/** @param {Child[]} children */
export function muted(...children) {
  return span({ class: "muted" }, ...children);
}

/** @param {Child[]} children */
export function inline(...children) {
  return span({ class: "inline" }, ...children);
}

/**
 * One line, cut off if it is long.
 * @param {string} text
 */
export function clipped(text) {
  return span(clipping(text), text);
}

/**
 * The attributes of an element that shows a name on one line. A long name gives up width before its table overflows.
 * @param {string} text
 */
export function clipping(text) {
  return { class: text.length > SHORT_LENGTH_MAX ? "clipped shrinks" : "clipped", title: text };
}

/**
 * @param {number} fraction
 * @param {string} [tone] By default a warning when it is nearly full.
 */
export function bar(fraction, tone = fraction >= 0.9 ? "critical" : fraction >= 0.75 ? "warning" : "info") {
  return span({ class: `bar ${tone}`, "aria-hidden": true }, span({ style: { width: percent(Math.min(fraction, 1)) } }));
}

/** @param {Point[]} points */
export function sparkline(points) {
  const known = points.slice(-60).flatMap(([time, value]) => (value === null ? [] : [[time, value]]));
  const top = Math.max(1, ...known.map(([, value]) => value));
  const x = (/** @type {number} */ time) => ((time - known[0][0]) / (known[known.length - 1][0] - known[0][0])) * 72;
  const line = known.length < 2 ? [] : known.map(([time, value]) => `${x(time).toFixed(1)} ${(15 - (value / top) * 14).toFixed(1)}`);
  return svg({ class: "sparkline", viewBox: "0 0 72 16", "aria-hidden": true }, line.length > 0 && path({ d: `M${line.join("L")}` }));
}

/** @param {string} name */
export function topicLink(name) {
  return a({ ...clipping(name), href: href(["topics", name]) }, name);
}

/** @param {number} id */
export function brokerLink(id) {
  return a({ href: href(["brokers", String(id)]) }, `Broker ${id}`);
}

/** @param {{ replicas: number[], isr: number[], leader: number | null }} partition */
export function replicaList({ replicas, isr, leader }) {
  return inline(
    replicas.map((id) => {
      if (!isr.includes(id)) return span({ class: "badge critical struck", title: "Not in the ISR" }, id);
      return span({ class: `badge ${id === leader ? "info" : "neutral"}`, title: id === leader ? "Leader" : "In the ISR" }, id);
    }),
  );
}

/** @param {{ topic: string, partitions: number[] }[]} list */
export function partitionsByTopic(list) {
  if (list.length === 0) return muted("None");
  const shown = list.slice(0, TOPICS_SHOWN_MAX);
  return span(
    { class: "lines" },
    shown.map(({ topic, partitions }) => inline(topicLink(topic), muted(clipped(ranges(partitions))))),
    list.length > shown.length && muted(`and ${plural(list.length - shown.length, "more topic")}`),
  );
}
