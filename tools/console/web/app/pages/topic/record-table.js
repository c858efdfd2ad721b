// Records as rows that open to show the whole record.

/** @import { BatchError, Payload, RecordEntry } from "../../../types/cluster.js" */
import { actionButton, useAction } from "../../components/fields.js";
import { icon } from "../../components/icon.js";
import { facts } from "../../components/layout.js";
import { badge, inline, muted } from "../../components/marks.js";
import { failure, notice } from "../../components/notice.js";
import { Failure, get } from "../../lib/api.js";
import { bytes, count, dateTime, sentence } from "../../lib/format.js";
import { href, param } from "../../lib/location.js";
import { bytesOf, hex, hexDump, jsonTokens } from "../../lib/payload.js";
import { Fragment, a, button, code, div, h, h3, multiline, pre, span, table, tbody, td, th, thead, tr, useState } from "../../lib/view.js";

/** @typedef {"json" | "text" | "hex"} Format Bytes that are not UTF-8 are always shown as hex, and text that is not JSON as text. */

/** Each title with its classes. */
const COLUMNS = [["Time"], ["Partition", "number minor"], ["Offset", "number minor"], ["Key", "minor"], ["Value"], ["Size", "number minor"]];
const PREVIEW_LENGTH = 240;
const COLORED_TOKENS_MAX = 10_000;
const PAYLOAD_BYTES_MAX = 1024 * 1024;

/**
 * @param {string} topic
 * @param {(RecordEntry | BatchError)[]} entries
 * @param {Format} format
 */
export function recordTable(topic, entries, format) {
  const rows = entries.map((entry) => {
    const key = `${entry.partition}:${entry.offset}`;
    if (entry.type === "record") return h(Row, { key, topic, record: entry, format, isLinked: key === param("open") });
    const place = `Partition ${entry.partition}, offsets ${entry.offset} to ${entry.lastOffset}: `;
    return tr({ key }, td({ colSpan: COLUMNS.length, class: "wraps" }, notice("critical", place, entry.message)));
  });
  const headings = COLUMNS.map(([title, classes]) => th({ scope: "col", class: classes }, title));
  return div({ class: "scrolls" }, table({ class: "records", "aria-label": "Records" }, thead(tr(headings)), tbody(rows)));
}

/** @param {{ topic: string, record: RecordEntry, format: Format, isLinked: boolean }} props */
function Row({ topic, record, format, isLinked }) {
  const [isOpen, setOpen] = useState(isLinked);
  const { transaction } = record;
  const isMarker = transaction?.endsWith("_marker");
  return h(
    Fragment,
    null,
    tr(
      // The button's click bubbles here. A click that ends a selection of text does not toggle.
      { class: "opens", onClick: (event) => (event.detail === 0 || getSelection()?.isCollapsed) && setOpen(!isOpen) },
      td(button({ type: "button", class: "expander", "aria-expanded": isOpen }, icon("expand"), dateTime(record.timestamp))),
      td({ class: "number minor" }, record.partition),
      td({ class: "number minor" }, record.offset),
      td({ class: "key minor" }, !isMarker && preview(record.key, format)),
      td(
        { class: "fills" },
        inline(
          transaction && transaction !== "committed" && badge(sentence(transaction), isMarker ? "neutral" : "warning"),
          !isMarker && preview(record.value, format),
        ),
      ),
      td({ class: "number minor" }, bytes((record.key?.sizeBytes ?? 0) + (record.value?.sizeBytes ?? 0))),
    ),
    isOpen && tr({ class: "details" }, td({ colSpan: COLUMNS.length }, h(Details, { topic, listed: record, format }))),
  );
}

/** @param {{ topic: string, listed: RecordEntry, format: Format }} props */
function Details({ topic, listed, format }) {
  const [record, setRecord] = useState(listed);
  const { error, run } = useAction();
  const { partition, offset, headers, headerCount, transaction } = record;
  const isCut = [record.key, record.value, ...headers.map(({ value }) => value)].some((payload) => payload?.truncated);
  const loadWhole = async () => {
    const { entries } = await get("records", { topic, partition, from: "offset", offset, limit: 1, uncommitted: true, maxBytes: PAYLOAD_BYTES_MAX });
    const [found] = entries;
    if (found?.type !== "record" || found.offset !== offset) throw new Failure("not_found", "The record can no longer be read.");
    setRecord(found);
  };
  const link = href(["topics", topic, "records"], {
    from: "offset",
    partition,
    offset,
    uncommitted: transaction === null || transaction === "committed" ? null : "true",
    format: param("format"),
    open: `${partition}:${offset}`,
  });
  return div(
    { class: "record" },
    div(
      { class: "stack tight" },
      block("Key", record.key, format),
      block("Value", record.value, format),
      isCut && record === listed && div(actionButton("Load up to 1 MiB", () => run(loadWhole), "small")),
      error && failure(error),
    ),
    div(
      { class: "stack tight" },
      h3("Headers ", headerCount > headers.length && muted(`the first ${headers.length} of ${count(headerCount)}`)),
      headers.length === 0
        ? muted("None")
        : div({ class: "headers" }, headers.map(({ name, value }) => div(code({ class: "json-key" }, name), " ", inFull(value, format)))),
      h3("Details"),
      facts([
        ["Position", `Partition ${partition}, offset ${offset}`],
        ["Timestamp", `${record.timestamp ?? "None"} (${record.timestampType === "create" ? "CreateTime" : "LogAppendTime"})`],
        ["Compression", record.compression],
        record.producerId !== null && ["Producer id", record.producerId],
        transaction !== null && ["Transaction", sentence(transaction)],
      ]),
      div(a({ href: link }, "Link to this record")),
    ),
  );
}

/**
 * @param {Payload | null} payload
 * @param {Format} format
 */
function preview(payload, format) {
  if (!payload?.data) return muted(payload ? "empty" : "null");
  const start = { ...payload, data: payload.data.slice(0, PREVIEW_LENGTH) };
  return code({ class: "clipped" }, isShownAsHex(payload, format) ? hex(bytesOf(start)) : start.data, start.data !== payload.data && "…");
}

/**
 * @param {Payload | null} payload
 * @param {Format} format
 */
function inFull(payload, format) {
  if (!payload?.data) return preview(payload, format);
  return code(isShownAsHex(payload, format) ? hex(bytesOf(payload)) : payload.data, payload.truncated && "…");
}

/**
 * @param {string} title
 * @param {Payload | null} payload
 * @param {Format} format
 */
function block(title, payload, format) {
  if (!payload?.data) return h3(title, " ", preview(payload, format));
  const notes = [bytes(payload.sizeBytes), payload.encoding === "base64" && "not UTF-8", payload.truncated && "truncated"];
  return [
    h3(title, " ", muted(notes.filter(Boolean).join(" · "))),
    pre({ class: isShownAsHex(payload, format) ? "hex" : undefined, role: "group", "aria-label": title }, content(payload, format)),
  ];
}

/**
 * @param {Payload} payload
 * @param {Format} format
 */
function content(payload, format) {
  if (isShownAsHex(payload, format)) return multiline(hexDump(bytesOf(payload)));
  const tokens = format === "json" ? jsonTokens(payload.data) : null;
  if (!tokens) return multiline(payload.data);
  if (tokens.length > COLORED_TOKENS_MAX) return multiline(tokens.map(({ text }) => text).join(""));
  return tokens.map(({ kind, text }) => (kind === "syntax" ? multiline(text) : span({ class: `json-${kind}` }, text)));
}

/**
 * @param {Payload} payload
 * @param {Format} format
 */
function isShownAsHex({ encoding }, format) {
  return format === "hex" || encoding === "base64";
}
