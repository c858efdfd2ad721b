// Records as CSV (RFC 4180) that a spreadsheet reads as text. Replacing each `\uXXXX` of a cell by its character restores the data.

/** @import { Payload, RecordEntry } from "../../types/records.js" */
import { HIDDEN, unicodeEscape } from "./text.js";

/** The sign of a formula: at the start of a cell, or after `;`, which separates cells in some locales. */
const FORMULA = /[=+\-@＝＋－＠](?<=(?:^|;)[\s"]*.)/u;
/** Those, hidden characters, and a backslash that would start an escape. */
const ESCAPED = new RegExp(`${FORMULA.source}|${HIDDEN.source}|\\\\(?=u)`, "gu");
const COLUMNS = ["partition", "offset", "timestamp", "key", "key_encoding", "value", "value_encoding", "headers", "truncated"];
/** Added if any record has them. */
const DECODED_COLUMNS = ["key", "value"].flatMap((part) => ["decoded", "format", "schema_id", "error"].map((name) => `${part}_${name}`));

/** @param {RecordEntry[]} records */
export function recordsCsv(records) {
  const hasDecoded = records.some(({ key, value }) => key?.decoded ?? value?.decoded);
  const columns = [...COLUMNS, ...(hasDecoded ? DECODED_COLUMNS : []), "transaction"];
  const rows = records.map((record) => {
    const payloads = [record.key, record.value, ...record.headers.map(({ value }) => value)];
    const headers = record.headers.map(({ name, value }) => ({ name, value: value?.data ?? null, encoding: value?.encoding }));
    return [
      String(record.partition),
      record.offset,
      record.timestamp === null ? "" : (new Date(record.timestamp).toJSON() ?? String(record.timestamp)),
      ...payloadCells(record.key),
      ...payloadCells(record.value),
      JSON.stringify(headers),
      String(payloads.some((payload) => payload?.truncated || payload?.decoded?.truncated) || record.headerCount > headers.length),
      ...(hasDecoded ? [record.key, record.value].flatMap(decodedCells) : []),
      record.transaction ?? "",
    ];
  });
  // The byte order mark makes Excel read UTF-8.
  return `\ufeff${[columns, ...rows].map((row) => `${row.map(cell).join(",")}\r\n`).join("")}`;
}

/** @param {Payload | null} payload */
function payloadCells(payload) {
  return payload ? [payload.data, payload.encoding] : ["", "null"];
}

/** @param {Payload | null} payload */
function decodedCells(payload) {
  const { json, format, schemaId, error } = payload?.decoded ?? {};
  return [json, format, schemaId, error].map((value) => String(value ?? ""));
}

/** @param {string} text */
function cell(text) {
  return `"${text.replace(ESCAPED, (run) => Array.from(run, unicodeEscape).join("")).replaceAll('"', '""')}"`;
}
