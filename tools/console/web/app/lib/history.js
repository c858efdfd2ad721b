// Values over time that the cluster does not keep, such as a partition's lag. They last as long as the tab.

/** @typedef {[time: number, value: number | null]} Point */

const SERIES_MAX = 5000;
const AGE_MS_MAX = 15 * 60_000;
const RATE_WINDOW_MS = 15_000;

/** @type {Map<string, Point[]>} Least recently used first. */
const series = new Map();

/**
 * Adds a point unless the series has it, and returns the series.
 * @param {(string | number)[]} name
 * @param {number} time
 * @param {string | null} value
 */
export function observe(name, time, value) {
  const key = JSON.stringify(name);
  const points = series.get(key) ?? [];
  if (time > (points.at(-1)?.[0] ?? 0)) points.push([time, value === null ? null : Number(value)]);
  while (points[0][0] < time - AGE_MS_MAX) points.shift();
  series.delete(key);
  series.set(key, points);
  if (series.size > SERIES_MAX) series.delete(series.keys().next().value ?? "");
  return points;
}

/**
 * The recent growth per second of a counter; null if it is unknown, or the counter was reset.
 * @param {Point[]} points
 */
export function growth(points) {
  const [end, last] = points[points.length - 1];
  const [start, first] = points.find(([time]) => time >= end - RATE_WINDOW_MS) ?? [end, null];
  return start === end || first === null || last === null || last < first ? null : ((last - first) * 1000) / (end - start);
}

export function forgetHistory() {
  series.clear();
}
