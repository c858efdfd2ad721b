// Makes control, bidirectional and zero-width characters visible, so that no name or record can pose as another.

/** Joiners are left alone, because emoji and several scripts need them. */
export const HIDDEN = /([\p{Cc}\p{Bidi_Control}\u00ad\u115f\u1160\u180e\u200b\u2028\u2029\u2060-\u206f\u3164\ufeff\uffa0]+)/u;
/** @type {Record<string, string>} */
const SHORT_ESCAPES = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/**
 * Splits text into runs. Those at odd indexes are the escapes of hidden characters.
 * @param {string} text
 */
export function runs(text) {
  return text.split(HIDDEN).map((run, index) => (index % 2 === 0 ? run : Array.from(run, (it) => SHORT_ESCAPES[it] ?? unicodeEscape(it)).join("")));
}

/** @param {string} text */
export function escaped(text) {
  return runs(text).join("");
}

/** @param {string} name Loses the spaces and invisible characters that a paste leaves around it. */
export function trimmed(name) {
  return name.replace(/^[\s\p{Cc}\p{Bidi_Control}\u200b\u2060]+|[\s\p{Cc}\p{Bidi_Control}\u200b\u2060]+$/gu, "");
}

/** @param {string} character */
export function unicodeEscape(character) {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}
