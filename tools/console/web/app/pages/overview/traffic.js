// Live plots of the node that serves the page.

/** @import { NodeOverview, Sample } from "../../../types/node.js" */
import { muted } from "../../components/marks.js";
import { loaded } from "../../components/notice.js";
import { Plot } from "../../components/plot.js";
import { Failure, get, session } from "../../lib/api.js";
import { byteRate, bytes, duration, percent, plural, rate } from "../../lib/format.js";
import { poll, usePoll } from "../../lib/poll.js";
import { div, h, h2, header, section } from "../../lib/view.js";

const INTERVAL_MS = 1000;
const BACKGROUND_INTERVAL_MS = 5000;
const WINDOW_MS = 10 * 60_000;

/** Keeps the node sampling while another page is open, so that the plots have no gap. Returns the function that ends it. */
export function keepSampling() {
  /** @type {number | undefined} */
  let since;
  const stop = poll(async (signal) => {
    try {
      since = (await get("node/overview", { since }, signal)).samples.at(-1)?.time ?? since;
    } catch (thrown) {
      if (Failure.from(thrown).code === "denied") stop();
    }
  }, BACKGROUND_INTERVAL_MS);
  return stop;
}

export function Traffic() {
  const node = usePoll("node/overview", loadSamples, INTERVAL_MS);
  const { data } = node;
  const summary =
    data && `Up ${duration(Date.now() - data.startedAt)} · ${plural(data.connections, "connection")} · ${bytes(data.memoryBytes)} of memory`;
  return section(
    { class: "stack tight", "aria-label": "This node" },
    header({ class: "section-header" }, h2(`Node ${session?.nodeId}`), muted(summary)),
    loaded(node, ({ samples }) => plots(samples)),
  );
}

/**
 * Gets the new samples, and appends them to the previous ones.
 * @param {AbortSignal} signal
 * @param {NodeOverview | undefined} previous
 */
async function loadSamples(signal, previous) {
  const next = await get("node/overview", { since: previous?.samples.at(-1)?.time }, signal);
  const samples = [...(previous?.samples ?? []), ...next.samples];
  const start = (samples.at(-1)?.time ?? 0) - WINDOW_MS;
  return { ...next, samples: samples.filter(({ time }) => time >= start) };
}

/** @param {Sample[]} samples */
function plots(samples) {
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
   */
  const plot = (title, format, series) =>
    h(Plot, {
      title,
      format,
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
    }),
    plot("Requests", rate, { Produce: (sample) => sample.produces, Fetch: (sample) => sample.fetches }),
    plot("Core load", percent, {
      Mean: ({ shardLoads }) => shardLoads.reduce((sum, load) => sum + load, 0) / Math.max(shardLoads.length, 1),
      Busiest: ({ shardLoads }) => Math.max(0, ...shardLoads),
    }),
  );
}
