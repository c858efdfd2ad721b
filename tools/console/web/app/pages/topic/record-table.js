// Records as rows that open to show the whole record.

/** @import { BatchError } from "../../../types/records.js" */
/** @import { Format } from "./payload-view.js" */
/** @import { RecordRow } from "./scan.js" */
import { actionButton, useAction } from "../../components/fields.js";
import { icon } from "../../components/icon.js";
import { facts } from "../../components/layout.js";
import { badge, inline, muted } from "../../components/marks.js";
import { failure, notice } from "../../components/notice.js";
import { Failure, get } from "../../lib/api.js";
import { bytes, count, dateTime, sentence } from "../../lib/format.js";
import { href, param } from "../../lib/location.js";
import { Fragment, a, button, code, div, h, h3, table, tbody, td, th, thead, tr, useState } from "../../lib/view.js";
import { PayloadBlock, inFull, preview, schemaMark } from "./payload-view.js";
import { RecordActions, payloadActions } from "./record-actions.js";

/** Each title with its classes. */
const COLUMNS = [["Time"], ["Partition", "number minor"], ["Offset", "number minor"], ["Key", "minor"], ["Value"], ["Schema", "minor"], ["Size", "number minor"]];
const PAYLOAD_BYTES_MAX = 1024 * 1024;

/**
 * @param {string} topic
 * @param {(RecordRow | BatchError)[]} entries
 * @param {Format} format
 */
export function recordTable(topic, entries, format) {
  const hasSchemas = entries.some((entry) => entry.type === "record" && schemaMark(entry.value));
  const columns = columnsOf(hasSchemas);
  const rows = entries.map((entry) => {
    const key = `${entry.partition}:${entry.offset}`;
    if (entry.type === "record") return h(Row, { key: `${entry.topicId} ${key}`, topic, record: entry, format, hasSchemas, isLinked: key === param("open") });
    const place = `Partition ${entry.partition}, offsets ${entry.offset} to ${entry.lastOffset}: `;
    return tr({ key }, td({ colSpan: columns.length, class: "wraps" }, notice("critical", place, entry.message)));
  });
  const headings = columns.map(([title, classes]) => th({ scope: "col", class: classes }, title));
  return div({ class: "scrolls" }, table({ class: "records", "aria-label": "Records" }, thead(tr(headings)), tbody(rows)));
}

/** @param {boolean} hasSchemas */
function columnsOf(hasSchemas) {
  return COLUMNS.filter(([title]) => hasSchemas || title !== "Schema");
}

/** @param {{ topic: string, record: RecordRow, format: Format, hasSchemas: boolean, isLinked: boolean }} props */
function Row({ topic, record, format, hasSchemas, isLinked }) {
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
      td({ class: "key minor" }, !isMarker && inline(preview(record.key, format), record.key?.decoded?.error && schemaMark(record.key))),
      td(
        { class: "fills" },
        inline(
          transaction && transaction !== "committed" && badge(sentence(transaction), isMarker ? "neutral" : "warning"),
          !isMarker && preview(record.value, format),
        ),
      ),
      hasSchemas && td({ class: "minor" }, schemaMark(record.value)),
      td({ class: "number minor" }, bytes((record.key?.sizeBytes ?? 0) + (record.value?.sizeBytes ?? 0))),
    ),
    isOpen && tr({ class: "details" }, td({ colSpan: columnsOf(hasSchemas).length }, h(Details, { topic, listed: record, format }))),
  );
}

/** @param {{ topic: string, listed: RecordRow, format: Format }} props */
function Details({ topic, listed, format }) {
  const [record, setRecord] = useState(listed);
  const { error, run } = useAction();
  const { topicId, partition, offset, headers, headerCount, transaction } = record;
  const isCut = [record.key, record.value, ...headers.map(({ value }) => value)].some((payload) => payload?.truncated || payload?.decoded?.truncated);
  const loadWhole = async () => {
    const { entries } = await get("records", { topic, topicId, partition, from: "offset", offset, limit: 1, uncommitted: true, maxBytes: PAYLOAD_BYTES_MAX });
    const [found] = entries;
    if (found?.type !== "record" || found.offset !== offset) throw new Failure("not_found", "The record can no longer be read.");
    setRecord({ ...found, topicId });
  };
  const link = href(["topics", topic, "records"], {
    from: "offset",
    partition,
    offset,
    uncommitted: transaction === null || transaction === "committed" ? null : "true",
    format: param("format"),
    open: `${partition}:${offset}`,
    topicId,
  });
  return div(
    { class: "record" },
    div(
      { class: "stack tight" },
      h(PayloadBlock, { title: "Key", payload: record.key, format, actions: (shown) => payloadActions(topic, record, "key", shown) }),
      h(PayloadBlock, { title: "Value", payload: record.value, format, actions: (shown) => payloadActions(topic, record, "value", shown) }),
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
      !transaction?.endsWith("_marker") && h(RecordActions, { topic, record }),
    ),
  );
}
