// A group's lag over time: what its coordinators have recorded, and what this tab has seen. An outage leaves a gap, not a drop.

/** @import { Group } from "../../../types/groups.js" */
import { missingNodes } from "../../components/nodes.js";
import { failure } from "../../components/notice.js";
import { Plot } from "../../components/plot.js";
import { short } from "../../lib/format.js";
import { observe } from "../../lib/history.js";
import { withGaps } from "../../lib/lines.js";
import { figuresOf, isPending, useNodes } from "../../lib/nodes.js";
import { div, h } from "../../lib/view.js";

const INTERVAL_MS = 10_000;

/** @param {{ group: Group }} props */
export function LagPlot({ group: { id, sampledMs, lag, lagPartial, warnings, coordinator } }) {
  const { data, error } = useNodes("node/lag", { group: id }, "all", INTERVAL_MS);
  const histories = figuresOf(data);
  const recorded = histories.flatMap(({ points }) => points).filter(([time]) => time < sampledMs);
  const spacingMax = 3 * Math.max(INTERVAL_MS, ...histories.map(({ intervalMs }) => intervalMs));
  const points = withGaps([...recorded, ...observe(["lag", id], sampledMs, lagPartial && warnings.length > 0 ? null : lag)], spacingMax);
  const known = points.flatMap(([, value]) => value ?? []);
  return div(
    { class: "stack tight", "aria-busy": !error && (data?.nodes.some((node) => node.id === coordinator && isPending(node)) ?? true) },
    h(Plot, {
      title: "Lag over time",
      note: known.length > 0 ? `Peak ${short(Math.max(...known))}` : undefined,
      times: points.map(([time]) => time),
      series: [{ name: "Records", values: points.map(([, value]) => value) }],
      format: short,
    }),
    error ? failure(error, " The earlier lag may be missing.") : data && missingNodes(data, "lag history", coordinator),
  );
}
