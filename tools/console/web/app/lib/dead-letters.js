// Finds dead letters, previews their move and sends it, in requests of bounded size.
// A letter is noted as in flight before its request is sent, so that no later dialog offers it as unsent.

/** @import { MovePreview, RecordEntry, RecordsQuery } from "../../types/records.js" */
/** @import { Fate } from "./sent-letters.js" */
import { Failure, get, post } from "./api.js";
import { plural } from "./format.js";
import { byTime } from "./record-order.js";
import { noteLetters, sentLetters } from "./sent-letters.js";

/** @typedef {Pick<RecordEntry, "partition" | "offset" | "timestamp"> & { topicId: string }} Letter */
/** @typedef {Letter & MovePreview["letters"][number] & { outcome?: "moved" | "in_doubt", fate?: Fate }} Planned `fate` is what the user was shown. */

export const LETTERS_MAX = 10_000;
const REQUEST_LETTERS_MAX = 100;
const DOUBTS = {
  in_doubt: "An earlier request may have moved it.",
  in_flight: "Its request is still in flight, or its page was closed before the response.",
};

/** @param {RecordEntry} record */
export function isDeadLetter({ hasOriginHeader, transaction }) {
  return hasOriginHeader && (transaction === null || transaction === "committed");
}

/** @param {Pick<Letter, "partition" | "offset">} letter */
export function positionOf({ partition, offset }) {
  return `${partition}:${offset}`;
}

/** @param {Letter[]} letters */
export function withoutMoved(letters) {
  const sent = sentLetters();
  return letters.filter((letter) => sent.get(keyOf(letter)) !== "moved");
}

/**
 * The first `LETTERS_MAX` dead letters of a query that `select` keeps, how many it has dropped, and why the filters may have missed some.
 * @param {RecordsQuery} query
 * @param {(letters: Letter[]) => Letter[]} select
 * @param {AbortSignal} signal
 */
export async function findLetters(query, select, signal) {
  /** @type {Letter[]} */
  const letters = [];
  const from = query.from === "newest" || query.from === "live" ? "oldest" : query.from;
  /** @type {string | undefined} */
  let cursor;
  /** @type {string | null} */
  let decodeError = null;
  let droppedCount = 0;
  do {
    const page = await get("records", { ...query, from, cursor, limit: 500, maxBytes: 0 }, signal);
    if (page.warnings.length > 0) throw new Failure("unavailable", page.warnings[0].message);
    // The preview reports why a batch is unreadable.
    const found = page.entries.filter((entry) => entry.type === "error" || isDeadLetter(entry)).map((entry) => {
      const { partition, offset } = entry;
      return { topicId: page.topicId, partition, offset, timestamp: entry.type === "error" ? null : entry.timestamp };
    });
    const kept = select(found);
    letters.push(...kept);
    droppedCount += found.length - kept.length;
    decodeError ??= page.decodeError;
    cursor = page.cursor ?? undefined;
  } while (cursor && letters.length < LETTERS_MAX);
  return { letters: letters.slice(0, LETTERS_MAX), droppedCount, decodeError };
}

/**
 * Returns the letters with their topics, oldest first. Those of one partition stay in offset order, whatever their timestamps.
 * @param {string} from
 * @param {Letter[]} letters
 * @param {AbortSignal} signal
 */
export async function planMove(from, letters, signal) {
  const sent = sentLetters();
  const sorted = byTime(letters.toSorted((a, b) => a.partition - b.partition || Number(BigInt(a.offset) - BigInt(b.offset))), "oldest");
  /** @type {Planned[]} */
  const plan = [];
  while (plan.length < sorted.length) {
    const next = sorted.slice(plan.length, plan.length + REQUEST_LETTERS_MAX);
    const preview = await get("records/move-back/preview", { from, ...named(next) }, signal);
    plan.push(...preview.letters.map((row, index) => ({ ...next[index], ...row, fate: sent.get(keyOf(next[index])) })));
  }
  for (const letter of plan) {
    if (letter.fate && letter.fate !== "moved") Object.assign(letter, { outcome: "in_doubt", message: letter.topic ? DOUBTS[letter.fate] : letter.message });
  }
  return plan;
}

/**
 * Sends the first letters in one request, and notes the outcome in each. A letter that failed loses its topic, so it is not retried.
 * @param {string} from
 * @param {Planned[]} letters Loses those that were sent.
 * @param {string} topic As the user confirmed it.
 * @returns {Promise<boolean>} False after a failure.
 */
export async function moveNext(from, letters, topic) {
  const sent = sentLetters();
  /** @type {Planned[]} */
  const next = [];
  for (const letter of letters.splice(0, REQUEST_LETTERS_MAX)) {
    if ([undefined, letter.fate].includes(sent.get(keyOf(letter)))) next.push(letter);
    else Object.assign(letter, { topic: null, outcome: undefined, message: "Another move has sent it since this preview." });
  }
  if (next.length === 0) return true;
  letters.unshift(...next);
  /** @type {(letter: Planned, outcome: "moved" | "in_doubt", message: string | null) => void} */
  const settle = (letter, outcome, message) => void Object.assign(letter, { outcome, fate: outcome, message });
  noteLetters(next.map((letter) => [keyOf(letter), "in_flight"]));
  try {
    const { moved, failure, inDoubt } = await post("records/move-back", { from, ...named(next), topic, confirm: topic });
    letters.splice(0, moved.length).forEach((letter) => settle(letter, "moved", null));
    if (failure && inDoubt) settle(next[moved.length], "in_doubt", failure.message);
    else if (failure) Object.assign(next[moved.length], { topic: null, message: failure.message });
    return failure === null;
  } catch (thrown) {
    const message = `The request for ${plural(next.length, "letter")} got no response.`;
    if (thrown instanceof Failure && thrown.code === "in_doubt") next.forEach((letter) => settle(letter, "in_doubt", message));
    throw thrown;
  } finally {
    noteLetters(next.map((letter) => [keyOf(letter), letter.fate]));
  }
}

/** @param {Letter[]} letters At least one, and all of one topic. */
function named(letters) {
  return { fromId: letters[0].topicId, records: letters.map(positionOf).join(",") };
}

/** @param {Letter} letter */
function keyOf(letter) {
  return `${letter.topicId} ${positionOf(letter)}`;
}
