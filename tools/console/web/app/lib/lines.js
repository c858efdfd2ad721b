// Prepares the lines of a plot.

/** @import { Point } from "./history.js" */

/**
 * Raises values until those at the same time are at least `gap` apart, so that no line covers another. Their order stays.
 * @param {(number | null)[][]} lines Of equal length.
 * @param {number} gap
 */
export function separated(lines, gap) {
  const moved = lines.map((values) => [...values]);
  for (const index of moved[0]?.keys() ?? []) {
    const known = moved.filter((values) => values[index] !== null).sort((a, b) => Number(a[index]) - Number(b[index]));
    let previous = -Infinity;
    for (const values of known) values[index] = previous = Math.max(Number(values[index]), previous + gap);
  }
  return moved;
}

/**
 * For each line, how many earlier lines are within `gap` of most of its values. Zeros do not count, since they have no slope.
 * @param {(number | null)[][]} lines
 * @param {number} gap
 */
export function overlapCounts(lines, gap) {
  return lines.map((values, at) => {
    /** @param {(number | null)[]} other */
    const closeCount = (other) => values.filter((value, index) => value && Math.abs(value - (other[index] ?? Infinity)) < gap).length;
    return lines.slice(0, at).filter((other) => 2 * closeCount(other) > values.filter(Boolean).length).length;
  });
}

/**
 * Sorts points by time, and breaks the line where two are further apart than `spacingMax`.
 * @param {Point[]} points
 * @param {number} spacingMax
 */
export function withGaps(points, spacingMax) {
  const sorted = [...new Map(points)].sort(([a], [b]) => a - b);
  return sorted.flatMap(/** @returns {Point[]} */ (point, index) =>
    index > 0 && point[0] - sorted[index - 1][0] > spacingMax ? [[point[0] - 1, null], point] : [point]);
}
