// Finds dead letters, previews their move and sends it, in requests of bounded size. It remembers what this tab has sent.

/** @import { RecordEntry, RecordsQuery } from "../../types/cluster.js" */
/** @import { MovePreview } from "../../types/resend.js" */
import { Failure, get, identity, post } from "./api.js";
import { plural } from "./format.js";

/** @typedef {Pick<RecordEntry, "partition" | "offset" | "timestamp">} Letter */
/** @typedef {Letter & MovePreview["letters"][number] & { isMoved?: boolean }} Planned */

export const LETTERS_MAX = 10_000;
const REQUEST_LETTERS_MAX = 100;
/** The node reads the values, in `src/kafka/changes/dead_letter.rs`. */
const ORIGIN_HEADER = /^(__(dlq|connect|streams)\.errors\.|(kafka_dlt-|kafka_|x-)original-)topic$/;

/** @type {Set<string>} The letters that were moved, or may have been. */
const sent = new Set();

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
export function wasSent(from, letter) {
  return sent.has(keyOf(from, letter));
}

/**
 * The first `LETTERS_MAX` dead letters of a query that this tab has not sent, and why its filters may have missed some.
 * @param {RecordsQuery} query
 * @param {AbortSignal} signal
 */
export async function findLetters(query, signal) {
  /** @type {Letter[]} */
  const letters = [];
  const from = query.from === "newest" ? "oldest" : query.from;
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
      else if (isDeadLetter(entry) && !wasSent(query.topic, entry)) letters.push({ partition, offset, timestamp: entry.timestamp });
    }
    decodeError ??= page.decodeError;
    cursor = page.cursor ?? undefined;
  } while (cursor && letters.length < LETTERS_MAX);
  return { letters: letters.slice(0, LETTERS_MAX), decodeError };
}

/**
 * Returns the letters in offset order, each with its topic.
 * @param {string} from
 * @param {Letter[]} letters
 * @param {AbortSignal} signal
 */
export async function planMove(from, letters, signal) {
  const sorted = letters.toSorted((a, b) => a.partition - b.partition || Number(BigInt(a.offset) - BigInt(b.offset)));
  /** @type {Planned[]} */
  const plan = [];
  while (plan.length < sorted.length) {
    const next = sorted.slice(plan.length, plan.length + REQUEST_LETTERS_MAX);
    const preview = await get("records/move-back/preview", { from, records: next.map(positionOf).join(",") }, signal);
    plan.push(...preview.letters.map((row, index) => ({ ...next[index], ...row })));
  }
  return plan;
}

/**
 * @param {Planned[]} plan
 * @param {string} topic
 */
export function pendingOf(plan, topic) {
  return plan.filter((letter) => letter.topic === topic && !letter.isMoved);
}

/**
 * Sends one request and updates the plan. Letters that failed or are in doubt lose their topic, so they are not retried.
 * @param {string} from
 * @param {Planned[]} plan
 * @param {string} topic As the user confirmed it.
 * @returns {Promise<boolean>} False after a failure.
 */
export async function moveNext(from, plan, topic) {
  const next = pendingOf(plan, topic).slice(0, REQUEST_LETTERS_MAX);
  /** @type {(letters: Planned[], outcome: Partial<Planned>) => void} */
  const settle = (letters, outcome) => letters.forEach((letter) => sent.add(keyOf(from, Object.assign(letter, outcome))));
  const request = { from, records: next.map(positionOf).join(","), topic, confirm: topic };
  const { moved, failure, inDoubt } = await post("records/move-back", request).catch((thrown) => {
    const message = `The request for ${plural(next.length, "letter")} got no response. Look for them in ${topic}.`;
    if (thrown instanceof Failure && thrown.isInDoubt) settle(next, { topic: null, message });
    throw thrown;
  });
  settle(next.slice(0, moved.length), { isMoved: true });
  if (failure) Object.assign(next[moved.length], { topic: null, message: failure.message });
  if (inDoubt) sent.add(keyOf(from, next[moved.length]));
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
