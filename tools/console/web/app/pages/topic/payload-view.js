// Shows a key, a value or a header: decoded, as text or as hex.

/** @import { Payload } from "../../../types/records.js" */
/** @import { DecodedFormat } from "../../../types/schemas.js" */
/** @import { Child } from "../../../types/view.js" */
import { actionButton } from "../../components/fields.js";
import { toolbar } from "../../components/layout.js";
import { badge, inline, muted } from "../../components/marks.js";
import { notice } from "../../components/notice.js";
import { bytes } from "../../lib/format.js";
import { bytesOf, hex, hexDump, jsonTokens } from "../../lib/payload.js";
import { code, div, h3, multiline, pre, span, useState } from "../../lib/view.js";
import { manualLink } from "../manual.js";

/** @typedef {"json" | "text" | "hex"} Format Only `json` decodes. Bytes that are not text are shown as hex, and text that is not JSON as text. */

const PREVIEW_LENGTH = 240;
const COLORED_TOKENS_MAX = 10_000;
/** @type {Record<DecodedFormat, string>} */
export const DECODED_NAMES = {
  avro: "Avro",
  protobuf: "Protobuf",
  "json-schema": "JSON Schema",
  internal: "Kafka's internal format",
  json: "JSON",
  "protobuf-fields": "read as Protobuf fields by number",
  int32: "read as a 32-bit integer",
  int64: "read as a 64-bit integer",
  uuid: "read as a UUID",
};

/**
 * The start of a payload on one line.
 * @param {Payload | null} payload
 * @param {Format} format
 */
export function preview(payload, format) {
  if (!payload?.data) return muted(!payload ? "null" : payload.truncated ? "…" : "empty");
  const text = textOf(payload, format);
  const all = text ?? payload.data;
  const start = all.slice(0, PREVIEW_LENGTH);
  return code({ class: "clipped" }, text === null ? hex(bytesOf({ ...payload, data: start })) : start, start !== all && "…");
}

/**
 * @param {Payload | null} payload
 * @param {Format} format
 */
export function inFull(payload, format) {
  if (!payload?.data) return preview(payload, format);
  return code(plainText(payload, format), payload.truncated && "…");
}

/**
 * @param {Payload} payload
 * @param {Format} format
 */
export function plainText(payload, format) {
  return textOf(payload, format) ?? hex(bytesOf(payload));
}

/**
 * The schema's format and id with the record's type, or that it was not applied.
 * @param {Payload | null} payload
 */
export function schemaMark(payload) {
  if (!payload?.decoded) return null;
  const { schemaId, format, type, error } = payload.decoded;
  const id = schemaId === null ? "" : ` #${schemaId}`;
  if (error && isPrimitive(format)) return span({ title: error }, muted(`or schema${id}`));
  if (error) return span({ title: error }, badge(`${format ? "Guessed" : "Not decoded"}${id}`, "warning"));
  if (format !== "avro" && format !== "protobuf" && format !== "json-schema") return null;
  const name = format === "json-schema" ? type : type?.split(".").at(-1);
  return inline(badge(DECODED_NAMES[format] + id), name && span({ title: type ?? undefined }, name));
}

/**
 * Most longs, timestamps included, also read as a schema id, so a failure of that schema is no cause for a warning.
 * @param {DecodedFormat | null} format
 */
function isPrimitive(format) {
  return format === "int64" || format === "uuid";
}

/** @param {string | null | undefined} error Why a search could not decode a record. */
export function undecodedNotice(error) {
  return error && notice("warning", "Some records could not be decoded, so matches may be missing. ", error);
}

/** @param {{ title: string, payload: Payload | null, format: Format, actions?: (format: Format) => Child }} props */
export function PayloadBlock({ title, payload, format: chosen, actions }) {
  const [showsBytes, setShowsBytes] = useState(false);
  if (!payload?.data) return h3(title, " ", preview(payload, chosen));
  const { decoded } = payload;
  const canDecode = chosen === "json" && Boolean(decoded?.json);
  const format = canDecode && showsBytes ? "hex" : chosen;
  const shown = canDecode && !showsBytes ? decoded : undefined;
  const text = textOf(payload, format);
  const notes = [
    bytes(payload.sizeBytes),
    shown?.format ? DECODED_NAMES[shown.format] : payload.encoding === "base64" && "not UTF-8",
    decoded?.type,
    decoded?.schemaId && `${isPrimitive(decoded.format) ? "or " : ""}schema id ${decoded.schemaId}`,
    (shown ?? payload).truncated && "truncated",
  ];
  const toggle = canDecode && actionButton(showsBytes ? "Show decoded" : "Show bytes", () => setShowsBytes(!showsBytes), "small");
  return div(
    { class: "stack tight" },
    toolbar(h3(title, " ", muted(notes.filter(Boolean).join(" · "))), div({ class: "actions" }, toggle, actions?.(format))),
    decoded?.error &&
      notice(
        isPrimitive(decoded.format) ? "info" : "warning",
        isPrimitive(decoded.format) && "These bytes could also start with a schema id. ",
        span(decoded.error),
        " ",
        manualLink("schemas.md", "About decoding"),
      ),
    pre(
      { class: text === null ? "hex" : undefined, role: "group", "aria-label": title },
      text !== null && format === "json" ? indented(text) : multiline(text ?? hexDump(bytesOf(payload))),
    ),
  );
}

/** @param {string} text */
function indented(text) {
  const tokens = jsonTokens(text);
  if (!tokens) return multiline(text);
  if (tokens.length > COLORED_TOKENS_MAX) return multiline(tokens.map((token) => token.text).join(""));
  return tokens.map((token) => (token.kind === "syntax" ? multiline(token.text) : span({ class: `json-${token.kind}` }, token.text)));
}

/**
 * Null if the payload is shown as hex.
 * @param {Payload} payload
 * @param {Format} format
 */
function textOf({ encoding, data, decoded }, format) {
  if (format === "json" && decoded) return decoded.typedJson ?? decoded.json;
  return format === "hex" || encoding === "base64" ? null : data;
}
