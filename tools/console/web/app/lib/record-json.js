// A record as one line of JSON. Decoded JSON is inserted as text, because parsing it would round 64-bit numbers.

/** @import { Payload, RecordEntry } from "../../types/records.js" */
import { escaped } from "./text.js";

/**
 * @param {string} topic
 * @param {RecordEntry} record
 */
export function recordJson(topic, { partition, offset, timestamp, key, value, headers, headerCount, transaction }) {
  const list = headers.map((header) => object({ name: header.name }, { value: payloadJson(header.value) }));
  const fields = { topic, partition, offset, timestamp, transaction: transaction ?? undefined, headersTruncated: headerCount > headers.length || undefined };
  // Hidden characters occur only inside strings, where their escapes are also JSON's.
  return `${escaped(object(fields, { key: payloadJson(key), value: payloadJson(value), headers: `[${list.join(",")}]` }))}\n`;
}

/** @param {Payload | null} payload */
function payloadJson(payload) {
  if (!payload) return "null";
  const { encoding, data, decoded } = payload;
  const notes = { schemaId: decoded?.schemaId, format: decoded?.format, type: decoded?.type, error: decoded?.error, truncated: payload.truncated || decoded?.truncated };
  const present = Object.fromEntries(Object.entries(notes).filter(([, note]) => note));
  const texts = decoded?.json && !decoded.truncated ? { decoded: decoded.json, ...(decoded.typedJson && { typed: decoded.typedJson }) } : {};
  return object({ encoding, data, ...present }, texts);
}

/**
 * @param {object} fields At least one.
 * @param {Record<string, string>} encoded More fields, whose values are JSON already.
 */
function object(fields, encoded) {
  return `${JSON.stringify(fields).slice(0, -1)}${Object.entries(encoded).map(([name, json]) => `,"${name}":${json}`).join("")}}`;
}
