// A plot over time. Its legend shows the newest values, or those under the pointer.

import uPlot from "../../vendor/uplot.js";
import { clock } from "../lib/format.js";
import { div, header, h2, section, span, strong, useLayoutEffect, useRef, useState } from "../lib/view.js";

/** These have enough contrast in both themes. `.swatch` in data.css has the same. */
const COLORS = ["#4a7fe8", "#d98a1f", "#d6558c"];
const AXIS_COLOR = "#7c8594";
/** Equal lines show through each other's gaps. */
const DASHES = [[], [8, 4], [4, 8]];
const GRID_COLOR = "#7c859426";
const HEIGHT = 150;
const WINDOW_MS_MIN = 30_000;
const TICKS_MS = [5, 10, 15, 30, 60, 120, 300, 600].map((seconds) => seconds * 1000);

/**
 * @param {object} props
 * @param {string} props.title
 * @param {number[]} props.times
 * @param {{ name: string, values: (number | null)[] }[]} props.series A null leaves a gap.
 * @param {(value: number | null | undefined) => string} props.format
 */
export function Plot({ title, times, series, format }) {
  const element = useRef(/** @type {HTMLDivElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | null} */ (null));
  const [pointed, setPointed] = useState(/** @type {number | null} */ (null));

  useLayoutEffect(() => {
    const parent = element.current;
    if (!parent) return undefined;
    const created = new uPlot(options(series.length, format, parent.clientWidth, setPointed), [[], ...series.map(() => [])], parent);
    plot.current = created;
    const observer = new ResizeObserver(() => {
      if (parent.clientWidth !== created.width) created.setSize({ width: parent.clientWidth, height: HEIGHT });
    });
    observer.observe(parent);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, []);
  useLayoutEffect(() => plot.current?.setData([times, ...series.map(({ values }) => values)]), [times.length, times.at(-1)]);

  const index = Math.min(pointed ?? Infinity, times.length - 1);
  return section(
    { class: "card plot", "aria-label": title },
    header(
      h2(title),
      span({ class: "muted" }, pointed !== null && index >= 0 && clock(times[index])),
      div({ class: "legend" }, series.map(({ name, values }) => span({ class: "swatch" }, name, " ", strong(format(values[index]))))),
    ),
    div({ class: "canvas", ref: element, "aria-hidden": true }),
  );
}

/**
 * @param {number} seriesCount
 * @param {(value: number) => string} format
 * @param {number} width
 * @param {(index: number | null) => void} onPoint
 * @returns {uPlot.Options}
 */
function options(seriesCount, format, width, onPoint) {
  const axis = { stroke: AXIS_COLOR, font: `11px ${getComputedStyle(document.body).fontFamily}`, ticks: { show: false } };
  /** @type {uPlot.Axis.DynamicValues} A plot of zeros has no scale to label. */
  const valueLabels = ({ series }, ticks) => ticks.map((tick) => (tick === 0 || series.slice(1).some(({ max }) => (max ?? 0) > 0) ? format(tick) : ""));
  return {
    width,
    height: HEIGHT,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: {
      x: { time: false, range: ({ data: [times] }) => timeRange(times) },
      y: { range: (_, __, top) => [0, top > 0 ? top * 1.1 : 1] },
    },
    axes: [
      { ...axis, size: 26, space: 72, incrs: TICKS_MS, grid: { show: false }, values: (_, ticks) => ticks.map(clock) },
      { ...axis, size: 72, space: 34, grid: { stroke: GRID_COLOR, width: 1 }, values: valueLabels },
    ],
    series: [
      {},
      ...COLORS.slice(0, seriesCount).map((color, index) => ({
        stroke: color,
        width: 1.5,
        dash: DASHES[index].map((length) => length * devicePixelRatio),
        fill: index === 0 ? `${color}18` : undefined,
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
