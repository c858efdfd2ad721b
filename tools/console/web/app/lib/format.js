// Numbers, sizes and times as text. An unknown value is a dash.

export const UNKNOWN = "–";

const whole = new Intl.NumberFormat("en-US", { maximumFractionDigits: 0 });
const rounded = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3 });
const compact = new Intl.NumberFormat("en-US", { maximumSignificantDigits: 3, notation: "compact" });

/** @param {number | string | null | undefined} value A string is a 64-bit integer, and keeps all its digits. */
export function count(value) {
  if (value === null || value === undefined) return UNKNOWN;
  return whole.format(typeof value === "string" ? BigInt(value) : value);
}

/** @param {number | null} value A headline figure, where a dash could be read as none. */
export function figure(value) {
  return value === null ? "Unknown" : count(value);
}

/**
 * @param {number} value
 * @param {string} noun
 */
export function plural(value, noun) {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** @param {number | null | undefined} value */
export function short(value) {
  return value === null || value === undefined ? UNKNOWN : compact.format(value);
}

/** @param {number | null | undefined} value */
export function rate(value) {
  return value === null || value === undefined ? UNKNOWN : `${compact.format(value)}/s`;
}

/** @param {number | null | undefined} value */
export function bytes(value) {
  if (value === null || value === undefined) return UNKNOWN;
  const units = ["B", "kB", "MB", "GB", "TB", "PB"];
  let unit = 0;
  for (; value >= 999.5 && unit < units.length - 1; unit++) value /= 1000;
  return `${rounded.format(value)} ${units[unit]}`;
}

/** @param {number | null | undefined} value */
export function byteRate(value) {
  return value === null || value === undefined ? UNKNOWN : `${bytes(value)}/s`;
}

/** @param {number | null | undefined} fraction */
export function percent(fraction) {
  if (fraction === null || fraction === undefined) return UNKNOWN;
  return `${Number((fraction * 100).toFixed(fraction < 0.1 ? 1 : 0))}%`;
}

/** @param {number | null | undefined} ms */
export function duration(ms) {
  if (ms === null || ms === undefined) return UNKNOWN;
  if (ms < 999.5) return `${rounded.format(Math.max(ms, 0))} ms`;
  if (ms < 60_000) return `${rounded.format(ms / 1000)} s`;
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours >= 48) return `${count(Math.floor(hours / 24))} days`;
  return minutes % 60 === 0 ? `${hours} h` : `${hours} h ${minutes % 60} min`;
}

/**
 * Local time with milliseconds. A producer may set a timestamp that no calendar has: it is shown as a number.
 * @param {number | null} ms
 */
export function dateTime(ms) {
  if (ms === null) return UNKNOWN;
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return Number.isNaN(local.getTime()) ? String(ms) : local.toISOString().replace("T", " ").slice(0, -1);
}

/** @param {number} ms */
export function clock(ms) {
  return dateTime(ms).slice(11, 19);
}

/**
 * `0–3, 7` for `[0, 1, 2, 3, 7]`.
 * @param {number[]} numbers
 */
export function ranges(numbers) {
  /** @type {[number, number][]} */
  const spans = [];
  for (const number of numbers.toSorted((left, right) => left - right)) {
    const last = spans.at(-1);
    if (last && last[1] + 1 === number) last[1] = number;
    else spans.push([number, number]);
  }
  return spans.map(([first, last]) => (first === last ? first : `${first}–${last}`)).join(", ");
}

/** @param {string} name `Under min isr` for `under_min_isr`. */
export function sentence(name) {
  return name.charAt(0).toUpperCase() + name.slice(1).replaceAll("_", " ");
}
