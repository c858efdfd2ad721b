// Live plots: a line for each node, or the details of one. `history.js` has the longer periods.

/** @import { NodeOverview, Sample } from "../../../types/node.js" */
/** @import { NodeResult } from "../../../types/nodes.js" */
import { switcher } from "../../components/layout.js";
import { muted } from "../../components/marks.js";
import { missingNodes } from "../../components/nodes.js";
import { loaded, loading } from "../../components/notice.js";
import { Plot, SERIES_MAX } from "../../components/plot.js";
import { session } from "../../lib/api.js";
import { byteRate, bytes, duration, percent, plural, rate } from "../../lib/format.js";
import { choiceParam, href, hrefWith, param } from "../../lib/location.js";
import { isPending } from "../../lib/nodes.js";
import { a, div, h, h2, header, section } from "../../lib/view.js";
import { slowRequestsHref } from "../slow-requests.js";
import { HistoryPlots } from "./history.js";
import { INTERVAL_MS, aligned, useSamples } from "./samples.js";

const PERIODS = { Live: 0, "1h": 3600, "24h": 86_400 };
/** A request is in a sample that was taken up to this long after it ended, or that is drawn up to this long before. */
const SAMPLE_MARGIN_MS = 5000;

export function Traffic() {
  return h(Plots, { only: null });
}

/** @param {{ only: number | null }} props Without a node, the user chooses among all. */
export function Plots({ only }) {
  const samples = useSamples(only ?? "all");
  const choices = choicesOf(samples.data?.nodes ?? []);
  const chosen = choices.find(({ key }) => key === param("node")) ?? choices.at(0);
  const shown = chosen?.nodes ?? [];
  const periods = /** @type {(keyof typeof PERIODS)[]} */ (Object.keys(PERIODS));
  const period = choiceParam("period", periods);
  return section(
    { class: "stack tight", "aria-label": only === null && choices.length < 2 ? "This node" : "Plots" },
    header(
      { class: "section-header" },
      h2(chosen?.title ?? `Node ${only ?? session?.nodeId}`),
      muted(summary(shown)),
      shown.length === 1 && a({ href: href(["cores"], { node: shown[0].id }) }, "Load per core"),
      choices.length > 1 && switcher("segments", "Node", choices.map((it) => [it.title, hrefWith({ node: it.key }), it === chosen])),
      switcher("segments", "Period", periods.map((it) => [it, hrefWith({ period: it }), it === period])),
    ),
    period !== "Live" && shown.length > 0
      ? h(HistoryPlots, { ids: shown.map(({ id }) => id), seconds: PERIODS[period] })
      : loaded(samples, (response) => [
          shown.length > 1 ? comparison(shown) : shown.map((it) => (it.figures ? plots(it.id, it.figures.samples) : isPending(it) && loading())),
          missingNodes(response, "plots", only ?? undefined),
        ]),
  );
}

/**
 * @param {number} [node]
 * @returns {(since: number, until: number) => string}
 */
function requestsOf(node) {
  return (since, until) => slowRequestsHref(since - SAMPLE_MARGIN_MS, until + SAMPLE_MARGIN_MS, node);
}

/**
 * As many nodes together as a plot has colors, and then each node alone.
 * @param {NodeResult<NodeOverview>[]} all
 */
function choicesOf(all) {
  const sets = all.flatMap((_, index) => (index % SERIES_MAX === 0 ? [all.slice(index, index + SERIES_MAX)] : []));
  const together = sets.filter(({ length }) => length > 1).map((nodes) => {
    const [first, last] = [nodes[0].id, nodes.at(-1)?.id];
    return { key: `${first}-${last}`, title: sets.length === 1 ? "All nodes" : `Nodes ${first} to ${last}`, nodes };
  });
  return [...together, ...all.map((node) => ({ key: String(node.id), title: `Node ${node.id}`, nodes: [node] }))];
}

/** @param {NodeResult<NodeOverview>[]} nodes */
function summary(nodes) {
  const live = nodes.flatMap(({ figures, error }) => (figures && error === null ? [figures] : []));
  if (live.length === 0) return "";
  /** @param {"connections" | "memoryBytes"} name */
  const total = (name) => live.reduce((sum, figures) => sum + figures[name], 0);
  const uptime = nodes.length === 1 ? `Up ${duration(Date.now() - live[0].startedAt)} · ` : "";
  return `${uptime}${plural(total("connections"), "connection")} · ${bytes(total("memoryBytes"))} of memory`;
}

/** @param {NodeResult<NodeOverview>[]} nodes */
function comparison(nodes) {
  const { times, rows } = aligned(nodes.map(({ figures }) => figures?.samples ?? []));
  /**
   * @param {string} title
   * @param {(value: number | null | undefined) => string} format
   * @param {(sample: Sample) => number | null} read
   * @param {ReturnType<typeof requestsOf>} [linkOf]
   */
  const plot = (title, format, read, linkOf) => {
    const series = nodes.map(({ id }, index) => ({ name: `Node ${id}`, values: rows[index].map((sample) => sample && read(sample)) }));
    return h(Plot, { title, format, times, series, linkOf });
  };
  return div(
    { class: "columns comparison", "aria-busy": nodes.some(isPending) },
    plot("Bytes in", byteRate, (sample) => sample.bytesIn),
    plot("Bytes out", byteRate, (sample) => sample.bytesOut),
    plot("Produce p99", duration, (sample) => sample.produce.p99, requestsOf()),
    plot("Busiest core", percent, ({ shardLoads }) => Math.max(0, ...shardLoads)),
  );
}

/**
 * @param {number} node
 * @param {Sample[]} samples
 */
function plots(node, samples) {
  // The node takes samples only while a console is open. A null breaks the line where none was.
  const points = samples.flatMap((sample, index) => {
    const start = sample.time - sample.intervalMs;
    const isAfterPause = index > 0 && start - samples[index - 1].time > INTERVAL_MS;
    return isAfterPause ? [{ time: start, sample: null }, { time: sample.time, sample }] : [{ time: sample.time, sample }];
  });
  /**
   * @param {string} title
   * @param {(value: number | null | undefined) => string} format
   * @param {Record<string, (sample: Sample) => number | null>} series
   * @param {ReturnType<typeof requestsOf>} [linkOf]
   */
  const plot = (title, format, series, linkOf) =>
    h(Plot, {
      title,
      format,
      linkOf,
      times: points.map(({ time }) => time),
      series: Object.entries(series).map(([name, read]) => ({ name, values: points.map(({ sample }) => sample && read(sample)) })),
    });
  return div(
    { class: "columns" },
    plot("Throughput", byteRate, { In: (sample) => sample.bytesIn, Out: (sample) => sample.bytesOut }),
    plot("Produce latency", duration, {
      p50: (sample) => sample.produce.p50,
      p99: (sample) => sample.produce.p99,
      "p99.9": (sample) => sample.produce.p999,
    }, requestsOf(node)),
    plot("Requests", rate, { Produce: (sample) => sample.produces, Fetch: (sample) => sample.fetches }),
    plot("Core load", percent, {
      Mean: ({ shardLoads }) => shardLoads.reduce((sum, load) => sum + load, 0) / Math.max(shardLoads.length, 1),
      Busiest: ({ shardLoads }) => Math.max(0, ...shardLoads),
    }),
  );
}
