// Finds dead letters, previews their move and sends it, in requests of bounded size. It remembers what this tab has sent.

/** @import { MovePreview, RecordEntry, RecordsQuery } from "../../types/records.js" */
import { Failure, get, identity, post } from "./api.js";
import { plural } from "./format.js";

/** @typedef {Pick<RecordEntry, "partition" | "offset" | "timestamp">} Letter */
/** @typedef {Letter & MovePreview["letters"][number] & { outcome?: "moved" | "in_doubt" }} Planned */

export const LETTERS_MAX = 10_000;
const REQUEST_LETTERS_MAX = 100;
/** The node reads the values, in `src/kafka/changes/dead_letter.rs`. */
const ORIGIN_HEADER = /^(__(dlq|connect|streams)\.errors\.|(kafka_dlt-|kafka_|x-)original-)topic$/;

/** @type {Map<string, "moved" | "in_doubt">} The letters that this tab has sent. */
const sent = new Map();

/** @param {RecordEntry} record */
export function isDeadLetter({ headers, transaction }) {
  return (transaction === null || transaction === "committed") && headers.some(({ name }) => ORIGIN_HEADER.test(name));
}

/** @param {Letter} letter */
export function positionOf({ partition, offset }) {
  return `${partition}:${offset}`;
}

/**
 * @param {string} from
 * @param {Letter} letter
 */
export function wasMoved(from, letter) {
  return sent.get(keyOf(from, letter)) === "moved";
}

/**
 * The first `LETTERS_MAX` dead letters of a query that this tab has not moved, and why its filters may have missed some.
 * @param {RecordsQuery} query
 * @param {AbortSignal} signal
 */
export async function findLetters(query, signal) {
  /** @type {Letter[]} */
  const letters = [];
  const from = query.from === "newest" || query.from === "live" ? "oldest" : query.from;
  /** @type {string | undefined} */
  let cursor;
  /** @type {string | null} */
  let decodeError = null;
  do {
    const page = await get("records", { ...query, from, cursor, limit: 500, maxBytes: 0 }, signal);
    if (page.warnings.length > 0) throw new Failure("unavailable", page.warnings[0].message);
    for (const entry of page.entries) {
      const { partition, offset } = entry;
      // The preview reports why a batch is unreadable.
      if (entry.type === "error") letters.push({ partition, offset, timestamp: null });
      else if (isDeadLetter(entry) && !wasMoved(query.topic, entry)) letters.push({ partition, offset, timestamp: entry.timestamp });
    }
    decodeError ??= page.decodeError;
    cursor = page.cursor ?? undefined;
  } while (cursor && letters.length < LETTERS_MAX);
  return { letters: letters.slice(0, LETTERS_MAX), decodeError };
}

/**
 * Returns the letters with their topics, oldest first. Those of one partition stay in offset order, whatever their timestamps.
 * @param {string} from
 * @param {Letter[]} letters
 * @param {AbortSignal} signal
 */
export async function planMove(from, letters, signal) {
  const sorted = letters.map((letter) => ({ ...letter, time: letter.timestamp ?? 0 }));
  sorted.sort((a, b) => a.partition - b.partition || Number(BigInt(a.offset) - BigInt(b.offset)));
  for (const [index, letter] of sorted.entries()) {
    if (sorted[index - 1]?.partition === letter.partition) letter.time = Math.max(letter.time, sorted[index - 1].time);
  }
  sorted.sort((a, b) => a.time - b.time);
  /** @type {Planned[]} */
  const plan = [];
  while (plan.length < sorted.length) {
    const next = sorted.slice(plan.length, plan.length + REQUEST_LETTERS_MAX);
    const preview = await get("records/move-back/preview", { from, records: next.map(positionOf).join(",") }, signal);
    plan.push(...preview.letters.map((row, index) => ({ ...next[index], ...row })));
  }
  return plan.map((letter) => (sent.get(keyOf(from, letter)) === "in_doubt" ? { ...letter, outcome: /** @type {const} */ ("in_doubt") } : letter));
}

/**
 * Sends the first letters in one request, and notes the outcome in each. A letter that failed loses its topic, so it is not retried.
 * @param {string} from
 * @param {Planned[]} letters Loses those that were sent.
 * @param {string} topic As the user confirmed it.
 * @returns {Promise<boolean>} False after a failure.
 */
export async function moveNext(from, letters, topic) {
  const next = letters.slice(0, REQUEST_LETTERS_MAX);
  // The user may have signed out when the response arrives.
  const keys = next.map((letter) => keyOf(from, letter));
  /** @type {(index: number, outcome: "moved" | "in_doubt", message: string | null) => void} */
  const settle = (index, outcome, message) => void sent.set(keys[index], Object.assign(next[index], { outcome, message }).outcome);
  const request = { from, records: next.map(positionOf).join(","), topic, confirm: topic };
  const { moved, failure, inDoubt } = await post("records/move-back", request).catch((thrown) => {
    const message = `The request for ${plural(next.length, "letter")} got no response.`;
    if (thrown instanceof Failure && thrown.code === "in_doubt") next.forEach((_, index) => settle(index, "in_doubt", message));
    throw thrown;
  });
  letters.splice(0, moved.length).forEach((_, index) => settle(index, "moved", null));
  if (failure && inDoubt) settle(moved.length, "in_doubt", failure.message);
  else if (failure) Object.assign(next[moved.length], { topic: null, message: failure.message });
  return failure === null;
}

/**
 * The timestamp tells a record from one at the same offset of a recreated topic.
 * @param {string} from
 * @param {Letter} letter
 */
function keyOf(from, letter) {
  return `${identity()} ${from} ${positionOf(letter)} ${letter.timestamp}`;
}
