// A plot over time. Its legend shows the newest values, or those under the pointer.

import uPlot from "../../vendor/uplot.js";
import { clock } from "../lib/format.js";
import { overlapCounts, separated } from "../lib/lines.js";
import { div, header, h2, section, span, strong, useLayoutEffect, useRef, useState } from "../lib/view.js";

/** These have enough contrast in both themes. */
const COLORS = ["#4a7fe8", "#d98a1f", "#d6558c", "#22a07a", "#9569e0", "#8a8f3a"];
export const SERIES_MAX = COLORS.length;
const AXIS_COLOR = "#7c8594";
/** The least distance between two lines, as a part of the largest value. It is about two pixels. */
const LINE_GAP = 0.022;
const DASH_PERIOD = 10;
const GRID_COLOR = "#7c859426";
const HEIGHT = 150;
/** A click may miss a spike by this part of the plot's width. */
const CLICK_MARGIN = 0.01;
const WINDOW_MS_MIN = 30_000;
/** A step of 2.5 would get rounded labels. */
const VALUE_STEPS = Array.from({ length: 24 }, (_, index) => [1, 2, 5].map((digit) => Number(`${digit}e${index - 4}`))).flat();
const TICKS_MS = [5, 10, 15, 30, 60, 120, 300, 600, 1800, 3600, 10_800, 43_200, 172_800, 864_000].map((seconds) => seconds * 1000);

/**
 * @param {object} props
 * @param {string} props.title
 * @param {string} [props.note]
 * @param {number[]} props.times
 * @param {{ name: string, values: (number | null)[] }[]} props.series At most `SERIES_MAX`. A null leaves a gap.
 * @param {(value: number | null | undefined) => string} props.format
 * @param {(since: number, until: number) => string} [props.linkOf] The address of the requests of a period, to which a click leads.
 */
export function Plot({ title, note, times, series, format, linkOf }) {
  const element = useRef(/** @type {HTMLDivElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | null} */ (null));
  const [pointed, setPointed] = useState(/** @type {number | null} */ (null));
  const top = useRef(0);

  useLayoutEffect(() => {
    const parent = element.current;
    if (!parent) return undefined;
    /** @param {number} tick A plot of zeros has no scale to label. */
    const label = (tick) => (tick === 0 || top.current > 0 ? format(tick) : "");
    const created = new uPlot(options(series.length, label, () => top.current, parent.clientWidth, setPointed), [[], ...series.map(() => [])], parent);
    plot.current = created;
    const observer = new ResizeObserver(() => {
      if (parent.clientWidth !== created.width) created.setSize({ width: parent.clientWidth, height: HEIGHT });
    });
    observer.observe(parent);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [series.length, format]);
  useLayoutEffect(() => {
    const lines = series.map(({ values }) => values);
    top.current = Math.max(0, ...lines.flat().map(Number));
    const gap = LINE_GAP * (top.current || 1);
    // A vertical distance does not separate steep lines, so a line that follows others is also dashed.
    overlapCounts(lines, gap).forEach((count, at) => {
      const length = (DASH_PERIOD * devicePixelRatio) / (count + 1);
      if (plot.current) plot.current.series[at + 1].dash = count === 0 ? [] : [length, length * count];
    });
    plot.current?.setData([times, ...separated(lines, gap)]);
  }, [times, series]);

  const index = Math.min(pointed ?? Infinity, times.length - 1);
  const open = () => {
    const time = times[plot.current?.cursor.idx ?? -1];
    if (!linkOf || time === undefined) return;
    const margin = CLICK_MARGIN * (times[times.length - 1] - times[0]);
    location.assign(linkOf(time - margin, time + margin));
  };
  const hint = note ?? (linkOf && "Click a spike for its requests");
  return section(
    { class: "card plot", "aria-label": title },
    header(
      h2(title),
      span({ class: "muted" }, pointed !== null && index >= 0 ? clock(times[index]) : hint),
      div(
        { class: "legend" },
        series.map(({ name, values }, at) => span({ class: "swatch", style: { "--swatch": COLORS[at] } }, name, " ", strong(format(values[index])))),
      ),
    ),
    div({ class: linkOf ? "canvas linked" : "canvas", onClick: open, ref: element, "aria-hidden": true }),
  );
}

/**
 * @param {number} seriesCount
 * @param {(value: number) => string} label
 * @param {() => number} top The largest value.
 * @param {number} width
 * @param {(index: number | null) => void} onPoint
 * @returns {uPlot.Options}
 */
function options(seriesCount, label, top, width, onPoint) {
  const axis = { stroke: AXIS_COLOR, font: `11px ${getComputedStyle(document.body).fontFamily}`, ticks: { show: false } };
  return {
    width,
    height: HEIGHT,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: {
      x: { time: false, range: ({ data: [times] }) => timeRange(times) },
      y: { range: () => [0, (top() || 1) * (1.05 + LINE_GAP * seriesCount)] },
    },
    axes: [
      { ...axis, size: 26, space: 72, incrs: TICKS_MS, grid: { show: false }, values: (_, ticks) => ticks.map(clock) },
      { ...axis, size: 72, space: 28, incrs: VALUE_STEPS, grid: { stroke: GRID_COLOR, width: 1 }, values: (_, ticks) => ticks.map(label) },
    ],
    series: [
      {},
      ...COLORS.slice(0, seriesCount).map((color) => ({
        stroke: color,
        width: 1.5,
        fill: seriesCount === 1 ? `${color}18` : undefined,
        points: { show: true, size: 4, fill: color, filter: isolatedPoints },
      })),
    ],
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? null)] },
  };
}

/**
 * @param {ArrayLike<number>} times
 * @returns {[number, number]}
 */
function timeRange(times) {
  const last = times[times.length - 1] ?? Date.now();
  return [Math.min(times[0] ?? last, last - WINDOW_MS_MIN), last];
}

/**
 * A value between two gaps is on no line, and needs a dot.
 * @param {uPlot} plot
 * @param {number} series
 */
function isolatedPoints(plot, series) {
  const isKnown = Array.from(plot.data[series], (value) => typeof value === "number");
  return isKnown.flatMap((known, index) => (known && !isKnown[index - 1] && !isKnown[index + 1] ? [index] : []));
}
