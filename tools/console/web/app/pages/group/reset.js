// Resets a group's offsets in two steps: a preview, and then exactly the previewed change.

/** @import { PreviewReset, ResetPreview, ResetRow } from "../../../types/groups.js" */
import { Dialog } from "../../components/dialog.js";
import { choice, field, textInput, timeInput, useFields } from "../../components/fields.js";
import { clipped } from "../../components/marks.js";
import { notice } from "../../components/notice.js";
import { dataTable } from "../../components/table.js";
import { get, post } from "../../lib/api.js";
import { UNKNOWN, count, plural } from "../../lib/format.js";
import { div, h, p, strong, useState } from "../../lib/view.js";

/** @type {[PreviewReset["to"], string][]} */
const TARGETS = [["earliest", "Earliest"], ["latest", "Latest"], ["time", "Time"], ["offset", "Offset"], ["shift", "Shift by"]];
const ROWS_SHOWN_MAX = 500;

/** @param {{ group: string, topics: string[], onClose: () => void }} props */
export function ResetOffsets({ group, topics, onClose }) {
  const [values, bind] = useFields({ topic: "", partitions: "", to: "earliest", offset: "", shift: "", time: "" });
  const [previewed, setPreviewed] = useState(/** @type {{ request: string, preview: ResetPreview } | null} */ (null));
  const [to] = TARGETS.find(([name]) => name === values.to) ?? TARGETS[0];
  /** @type {PreviewReset} */
  const request = {
    group,
    to,
    topic: values.topic || undefined,
    partitions: (values.topic && values.partitions.trim()) || undefined,
    value: to === "time" ? String(new Date(values.time).getTime()) : to === "offset" || to === "shift" ? values[to] : undefined,
  };
  // Any edit of the form outdates the preview.
  const preview = previewed?.request === JSON.stringify(request) ? previewed.preview : null;
  const isReady = preview !== null && preview.blocked === null && preview.rows.length > 0;
  /** @param {string} confirm */
  const submit = async (confirm) => {
    if (isReady) await post("groups/reset", { group, rows: preview.rows, confirm }).then(onClose, discardPreview);
    else setPreviewed({ request: JSON.stringify(request), preview: await get("groups/reset/preview", request) });
  };
  /** @param {unknown} error */
  const discardPreview = (error) => {
    setPreviewed(null);
    throw error;
  };
  /** @type {[string, string][]} */
  const topicOptions = topics.map((name) => [name, name]);
  const body = [
    div(
      { class: "row" },
      field("Topic", choice(bind("topic"), [["", "All topics"], ...topicOptions])),
      values.topic !== "" && field("Partitions", textInput(bind("partitions"), { placeholder: "All, or 0,2,5" })),
    ),
    div(
      { class: "row" },
      field("Reset to", choice(bind("to"), TARGETS)),
      to === "time" && field("Local time", timeInput(bind("time"))),
      to === "offset" && field("Offset", textInput(bind("offset"), { required: true, pattern: "\\d+" })),
      to === "shift" && field("Records", textInput(bind("shift"), { required: true, pattern: "-?\\d+", placeholder: "-100" })),
    ),
    preview && previewTable(preview.rows),
    preview?.blocked && notice("warning", preview.blocked),
  ];
  return h(Dialog, {
    title: "Reset offsets",
    body,
    submit: isReady ? "Reset offsets" : "Preview",
    confirm: isReady ? group : undefined,
    onSubmit: submit,
    onClose,
  });
}

/** @param {ResetRow[]} rows */
function previewTable(rows) {
  /** @param {ResetRow} row */
  const change = ({ current, target }) => {
    if (current === null) return UNKNOWN;
    const difference = BigInt(target) - BigInt(current);
    return (difference > 0n ? "+" : "") + count(String(difference));
  };
  return [
    div(
      { class: "card short" },
      dataTable({ rows: rows.slice(0, ROWS_SHOWN_MAX) }, { label: "Preview", none: "There is no offset to reset." }, [
        { title: "Topic", fills: true, cell: (row) => clipped(row.topic) },
        { title: "Partition", isNumber: true, cell: (row) => row.partition },
        { title: "Current", isNumber: true, cell: (row) => count(row.current) },
        { title: "New", isNumber: true, cell: (row) => strong(count(row.target)) },
        { title: "Change", isNumber: true, cell: change },
      ]),
    ),
    rows.length > ROWS_SHOWN_MAX && p({ class: "muted" }, `The first ${ROWS_SHOWN_MAX} of ${plural(rows.length, "partition")}. All will be reset.`),
  ];
}
