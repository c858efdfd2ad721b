// What has become of the dead letters that this browser has sent. It is saved, so that a reload and other tabs know it too.
// It holds only topic ids and positions, so it shows the browser's next user nothing.

import { save, saved } from "./preferences.js";

/** @typedef {"moved" | "in_doubt" | "in_flight"} Fate A letter stays `in_flight` if its page is closed before the response. */

const NAME = "sent-letters";
/** About a quarter of what a browser stores for one site. */
const COUNT_MAX = 30_000;

/** @type {Map<string, Fate>} Oldest first. If the browser denies storage, this is the only copy. */
let fates = new Map();
/** @type {string | null} */
let lastSaved = null;

/** @returns {ReadonlyMap<string, Fate>} */
export function sentLetters() {
  const text = saved(NAME);
  if (text === lastSaved) return fates;
  lastSaved = text;
  try {
    fates = new Map(JSON.parse(text ?? "[]"));
  } catch {
    // The next change replaces what cannot be read.
  }
  return fates;
}

/** @param {[key: string, fate: Fate | undefined][]} changes Undefined for a letter that was not sent. */
export function noteLetters(changes) {
  const next = new Map(sentLetters());
  for (const [key, fate] of changes) {
    next.delete(key);
    if (fate) next.set(key, fate);
  }
  const kept = [...next].slice(-COUNT_MAX);
  fates = new Map(kept);
  save(NAME, JSON.stringify(kept));
  lastSaved = saved(NAME);
}
