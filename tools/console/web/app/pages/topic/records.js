// A topic's records: the query, which is in the address, and its results.

/** @import { RecordsQuery } from "../../../types/records.js" */
/** @import { Topic } from "../../../types/topics.js" */
/** @import { Scan } from "./scan.js" */
import { actionButton, checkbox, choice, field, numberInput, textInput, timeInput, useFields } from "../../components/fields.js";
import { card, switcher } from "../../components/layout.js";
import { badge, bar, inline } from "../../components/marks.js";
import { empty, failure, loading, notice, warnings } from "../../components/notice.js";
import { bytes, count, dateTime, plural, ranges } from "../../lib/format.js";
import { choiceParam, hrefWith, numberParam, param } from "../../lib/location.js";
import { trimmed } from "../../lib/text.js";
import { a, button, div, form, h, span, useLayoutEffect, useState } from "../../lib/view.js";
import { useRemaining } from "./deleted-rows.js";
import { undecodedNotice } from "./payload-view.js";
import { ListActions } from "./record-actions.js";
import { recordTable } from "./record-table.js";
import { useScan } from "./scan.js";

const STARTS = /** @type {const} */ (["newest", "oldest", "offset", "time", "live"]);
const FORMATS = /** @type {const} */ (["json", "text", "hex"]);
const FORMAT_NAMES = { json: "JSON", text: "Text", hex: "Hex" };
const FILTER_NAMES = { key: "Key contains", header: "Header", field: "Field", text: "Anything contains" };
/** The parameters that point to one record. */
const NO_RECORD = { open: null, produced: null, topicId: null };

/** @param {{ details: Topic }} props */
export function Records({ details }) {
  const topic = details.name;
  const from = choiceParam("from", STARTS);
  /** @type {RecordsQuery} */
  const query = {
    topic,
    from,
    partition: numberParam("partition"),
    offset: from === "offset" ? param("offset") : undefined,
    time: from === "time" ? numberParam("time") : undefined,
    key: param("key"),
    header: param("header"),
    text: param("text"),
    field: param("field"),
    ignoreCase: param("ignoreCase") === "true",
    uncommitted: param("uncommitted") === "true",
  };
  // A produced record is shown in place of the results, and the form keeps its query.
  const produced = /^(\d+):(\d+)$/.exec(param("produced") ?? "");
  /** @type {RecordsQuery} */
  const shown = produced ? { topic, from: "offset", partition: Number(produced[1]), offset: produced[2] } : query;
  // Submitting an unchanged query reads the records again.
  const [repeats, setRepeats] = useState(0);
  const onRepeat = () => setRepeats(repeats + 1);
  return div(
    { class: "stack" },
    h(QueryForm, { query, partitionCount: details.partitions.total, onRepeat }),
    paddingHint(shown),
    h(Results, { key: `${repeats} ${param("topicId")} ${JSON.stringify(shown)}`, details, query: shown, isProduced: produced !== null, onRepeat }),
  );
}

/**
 * Keys and values may begin or end with a space, so a filter is taken as it is typed.
 * @param {RecordsQuery} query
 */
function paddingHint(query) {
  /** @type {(text: string | undefined, trim: (part: string) => string) => string | undefined} Trims a name and its value. */
  const aroundOperator = (text, trim) => text?.replace(/^([^=~]*)([=~]?)(.*)$/s, (_, name, sign, value) => trim(name) + sign + trim(value));
  const { key, text, header, field: condition } = query;
  // The node ignores plain spaces in a condition.
  const typed = { key, text, header, field: aroundOperator(condition, (part) => part.trim()) };
  const bare = { key: key && trimmed(key), text: text && trimmed(text), header: aroundOperator(header, trimmed), field: aroundOperator(condition, trimmed) };
  const padded = /** @type {(keyof typeof bare)[]} */ (Object.keys(bare)).filter((name) => bare[name] !== typed[name]);
  const without = hrefWith(Object.fromEntries(padded.map((name) => [name, bare[name]])));
  return padded.length > 0 && notice(
    "info",
    `The text in ${padded.map((name) => FILTER_NAMES[name]).join(" and ")} starts or ends with a space or an invisible character, which must match too. `,
    a({ href: without }, "Search without it"),
  );
}

/** @param {RecordsQuery} query */
function fieldsOf(query) {
  return {
    from: String(query.from),
    partition: String(query.partition ?? ""),
    offset: query.offset ?? "",
    time: dateTime(query.time ?? Math.floor(Date.now() / 60_000 - 60) * 60_000).replace(" ", "T"),
    key: query.key ?? "",
    header: query.header ?? "",
    text: query.text ?? "",
    field: query.field ?? "",
  };
}

/** @param {{ query: RecordsQuery, partitionCount: number, onRepeat: () => void }} props */
function QueryForm({ query, partitionCount, onRepeat }) {
  const [values, bind, setValues] = useFields(fieldsOf(query));
  const [isUncommitted, setUncommitted] = useState(query.uncommitted === true);
  const [ignoresCase, setIgnoresCase] = useState(query.ignoreCase === true);
  // The form follows the address in place, which keeps the focus.
  useLayoutEffect(() => {
    setValues(fieldsOf(query));
    setIgnoresCase(query.ignoreCase === true);
    setUncommitted(query.uncommitted === true);
  }, [JSON.stringify(query)]);
  const submit = () => {
    const next = hrefWith({
      ...values,
      from: values.from === STARTS[0] ? null : values.from,
      offset: values.from === "offset" ? values.offset : null,
      time: values.from === "time" ? Math.max(0, new Date(values.time).getTime()) : null,
      ignoreCase: ignoresCase ? "true" : null,
      uncommitted: isUncommitted ? "true" : null,
      ...NO_RECORD,
    });
    if (next === hrefWith({ open: null })) onRepeat();
    location.assign(next);
  };
  return form(
    {
      class: "query",
      "aria-label": "Find records",
      onSubmit: (event) => {
        event.preventDefault();
        submit();
      },
    },
    field("Start at", choice(bind("from"), [["newest", "Newest"], ["oldest", "Oldest"], ["offset", "Offset"], ["time", "Time"], ["live", "Live"]])),
    values.from === "offset" && field("Offset", textInput(bind("offset"), { required: true, pattern: "\\d+", title: "A whole number" })),
    values.from === "time" && field("Local time", timeInput(bind("time"))),
    field("Partition", numberInput(bind("partition"), { min: 0, max: partitionCount - 1, placeholder: "All" })),
    field("Key contains", textInput(bind("key"))),
    field("Header", textInput(bind("header"), { placeholder: "name=text", title: "name=text or name" })),
    field("Field", textInput(bind("field"), { class: "wide", placeholder: "user.id=7", title: "path=value, path!=value, path~text, path>number or path" })),
    field("Anything contains", textInput(bind("text"))),
    div({ class: "lines" }, checkbox("Ignore case", ignoresCase, setIgnoresCase), checkbox("Uncommitted", isUncommitted, setUncommitted)),
    button({ class: "button" }, "Find"),
  );
}

/** @param {{ details: Topic, query: RecordsQuery, isProduced: boolean, onRepeat: () => void }} props */
function Results({ details, query, isProduced, onRepeat }) {
  const isLive = query.from === "live";
  const { scan, error, isRunning, toggle } = useScan(query);
  const isSearching = isRunning && !isLive && isSearch(query) && Boolean(scan?.cursor);
  const format = choiceParam("format", FORMATS);
  const entries = useRemaining(details, scan);
  const deletedCount = (scan?.entries.length ?? 0) - entries.length;
  const records = entries.filter((entry) => entry.type === "record");
  const isRecreated = scan !== undefined && scan.topicId !== (param("topicId") ?? scan.topicId);
  const back = a({ href: hrefWith(NO_RECORD) }, isProduced ? "Back to the search" : "Show the new topic's records");
  const isMissing = scan !== undefined && !isSearch(query) && lacksRecord(query, scan, entries);
  if (isRecreated || (isProduced && isMissing)) {
    const cause = isRecreated ? "The topic was deleted and created again." : "It has been deleted since.";
    return notice("warning", `The record that you ${isProduced ? "produced" : "are looking for"} is gone. ${cause} `, back);
  }
  const unread = scan?.unreadPartitions ?? [];
  const actions = [
    isLive && actionButton(isRunning ? "Pause" : "Resume", toggle, "small"),
    isSearching && actionButton("Stop", toggle, "small"),
    switcher("segments", "Format", FORMATS.map((to) => [FORMAT_NAMES[to], hrefWith({ format: to }), to === format])),
    records.length > 0 && h(ListActions, { query, records, hasMore: Boolean(scan?.cursor ?? scan?.isTrimmed) }),
  ];
  const note = isLive ? badge(isRunning ? "Live" : "Paused", isRunning ? "good" : "neutral") : scan?.cursor && isSearch(query) && progress(scan, isRunning);
  const none = isLive ? "Waiting for new records…" : scan?.cursor ? `No ${isSearch(query) ? "match" : "record"} so far.` : "No records found.";
  return div(
    { class: "stack", "aria-busy": !scan && !error },
    isProduced && scan && notice("info", "Showing the record that you produced. ", back),
    error && failure(error),
    deletedCount > 0 &&
      notice("warning", `Not shown: ${plural(deletedCount, "record")} that the topic no longer has. `, actionButton("Load again", onRepeat, "small")),
    scan && !scan.isOrderFinal && entries.length > 0 &&
      notice("warning", `The order is not final. What has not been ${isSearch(query) ? "searched" : "read"} yet may have ${query.from === "newest" ? "newer" : "older"} records than these.`),
    unread.length > 0 && notice("warning", `${unread.length > 1 ? "Partitions" : "Partition"} ${ranges(unread)} could not be ${isSearch(query) ? "searched" : "read"}.`),
    scan && warnings(scan.warnings),
    scan?.filterDoubt && records.length === 0 && notice("warning", scan.filterDoubt),
    undecodedNotice(scan?.decodeError),
    isMissing && param("open") === `${query.partition}:${query.offset}` &&
      notice("warning", `Partition ${query.partition} has no record to show at offset ${query.offset}. Retention or compaction may have deleted it.`),
    scan && scan.unstableRecords > 0 &&
      notice("info", `An open transaction holds back ${plural(scan.unstableRecords, "offset")}. Select Uncommitted to read them.`),
    (scan || !error) && card(
      { title: "Records", note, actions },
      !scan ? loading() : entries.length === 0 ? empty(none) : recordTable(query.topic, entries, format),
      scan && div(
        { class: "table-footer" },
        span(
          `${count(records.length)} shown · ${count(scan.scannedRecords)} scanned`,
          isSearch(query) && ` (${bytes(scan.scannedBytes)})`,
          scan.skippedRecords > 0 && ` · ${count(scan.skippedRecords)} skipped to keep up`,
          scan.isTrimmed && " · earlier rows dropped",
        ),
        !isLive && scan.cursor !== null && button(
          { type: "button", class: "button small", "aria-busy": isRunning, onClick: () => isRunning || toggle() },
          !isSearch(query) ? "Load more" : isRunning ? "Searching…" : "Keep searching",
        ),
      ),
    ),
  );
}

/** @param {RecordsQuery} query */
function isSearch(query) {
  return Boolean(query.key || query.header || query.field || query.text);
}

/**
 * @param {Scan} scan
 * @param {boolean} isRunning
 */
function progress({ passedOffsets, remainingOffsets, unreadPartitions }, isRunning) {
  if (unreadPartitions.length > 0) return badge("Incomplete", "warning");
  const done = Math.floor((100 * passedOffsets) / Math.max(1, passedOffsets + remainingOffsets));
  const state = inline(bar(done / 100, isRunning ? "info" : "neutral"), span(`${done}% searched`), !isRunning && badge("Paused"));
  return span({ role: "progressbar", "aria-label": "Search", "aria-valuenow": done }, state);
}

/**
 * Whether the scan has passed the offset at which it started without finding a record there.
 * @param {RecordsQuery} query
 * @param {Scan} scan
 * @param {Scan["entries"]} entries Those that still exist.
 */
function lacksRecord({ offset }, scan, [first]) {
  if (scan.isTrimmed) return false;
  if (first) return first.type === "record" && first.offset !== offset;
  return scan.entries.length > 0 || (scan.cursor === null && scan.unstableRecords === 0 && scan.warnings.length === 0);
}
