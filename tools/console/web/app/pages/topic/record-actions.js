// The buttons that copy, download, export and produce again: for a key or value, for a record, and for a list.

/** @import { RecordsQuery } from "../../../types/records.js" */
/** @import { Format } from "./payload-view.js" */
/** @import { RecordRow } from "./scan.js" */
import { Dialog } from "../../components/dialog.js";
import { actionButton, changeButton, field, numberInput, optionalNumber, textInput, useAction, useFields } from "../../components/fields.js";
import { toolbar } from "../../components/layout.js";
import { failure, notice } from "../../components/notice.js";
import { get, post } from "../../lib/api.js";
import { recordsCsv } from "../../lib/csv.js";
import { isDeadLetter, positionOf } from "../../lib/dead-letters.js";
import { bytesOf, preferText } from "../../lib/payload.js";
import { usePermissions } from "../../lib/permissions.js";
import { recordJson } from "../../lib/record-json.js";
import { copy, download } from "../../lib/save.js";
import { trimmed } from "../../lib/text.js";
import { Fragment, button, div, h, p, useState } from "../../lib/view.js";
import { MoveBack } from "./move-back.js";
import { plainText } from "./payload-view.js";
import { showProduced } from "./produce.js";

const COPIED_MS = 2000;

/** @param {{ query: RecordsQuery, records: RecordRow[], hasMore: boolean }} props */
export function ListActions({ query, records, hasMore }) {
  const { topic } = query;
  // The list may grow while the dialog is open.
  const [moving, setMoving] = useState(/** @type {{ letters: RecordRow[], query?: RecordsQuery } | null} */ (null));
  const letters = records.filter(isDeadLetter);
  const lines = () => records.map((record) => recordJson(topic, record)).join("");
  return h(
    Fragment,
    null,
    actionButton("Export CSV", () => download(`${topic}.csv`, recordsCsv(records), "text/csv"), "small"),
    actionButton("Export JSON", () => download(`${topic}.jsonl`, lines(), "application/jsonl"), "small"),
    letters.length > 0 && h(MoveButton, { label: "Move dead letters back", onClick: () => setMoving({ letters, query: hasMore ? query : undefined }) }),
    moving && h(MoveBack, { from: topic, ...moving, onClose: () => setMoving(null) }),
  );
}

/** @param {{ topic: string, record: RecordRow }} props */
export function RecordActions({ topic, record }) {
  const [dialog, setDialog] = useState(/** @type {"again" | "back" | null} */ (null));
  const onClose = () => setDialog(null);
  const may = usePermissions({ topic });
  const text = async () => recordJson(topic, { ...record, ...(await readWhole(topic, record)) });
  const save = async () => download(`${fileName(topic, record)}.json`, await text(), "application/json");
  return toolbar(
    h(SaveButtons, { what: "record", text, save }),
    may("WRITE") && changeButton("Produce again", () => setDialog("again"), "small"),
    isDeadLetter(record) && h(MoveButton, { label: "Move back", onClick: () => setDialog("back") }),
    dialog === "again" && h(ProduceAgain, { from: topic, record, onClose }),
    dialog === "back" && h(MoveBack, { from: topic, letters: [record], onClose }),
  );
}

/**
 * Needs Write on some topic. The dialog finds the original topic, and checks that one.
 * @param {{ label: string, onClick: () => void }} props
 */
function MoveButton({ label, onClick }) {
  const may = usePermissions({ topic: "*" });
  return may("WRITE") && changeButton(label, onClick, "small");
}

/**
 * Copies a key or value in the format that is shown, and downloads its bytes.
 * @param {string} topic
 * @param {RecordRow} record
 * @param {"key" | "value"} part
 * @param {Format} format
 */
export function payloadActions(topic, record, part, format) {
  const listed = record[part];
  if (!listed) return null;
  const whole = async () => (listed.truncated || listed.decoded?.truncated ? ((await readWhole(topic, record))[part] ?? listed) : listed);
  const save = async () => download(`${fileName(topic, record)}-${part}.bin`, bytesOf(await whole()), "application/octet-stream");
  return h(SaveButtons, { what: part, text: async () => plainText(preferText(await whole()), format), save });
}

/** @param {{ what: string, text: () => Promise<string>, save: () => Promise<void> }} props */
function SaveButtons({ what, text, save }) {
  const { isPending, error, run } = useAction();
  const [isCopied, setCopied] = useState(false);
  const copyText = async () => {
    await copy(await text());
    setCopied(true);
    setTimeout(() => setCopied(false), COPIED_MS);
  };
  /** @type {(label: string, action: () => Promise<void>) => ReturnType<typeof button>} */
  const control = (label, action) => button({ type: "button", class: "button small", "aria-busy": isPending, onClick: () => run(action) }, label);
  return h(Fragment, null, control(`${isCopied ? "Copied" : "Copy"} ${what}`, copyText), control(`Download ${what}`, save), error && failure(error));
}

/** @param {{ from: string, record: RecordRow, onClose: () => void }} props */
function ProduceAgain({ from, record, onClose }) {
  const [values, bind] = useFields({ topic: from, partition: "" });
  const topic = trimmed(values.topic);
  const fallback = topic === from ? record.partition : undefined;
  const produce = async () => {
    const partition = optionalNumber(values.partition) ?? fallback;
    const produced = await post("records/resend", { from, fromId: record.topicId, record: positionOf(record), topic, partition });
    onClose();
    showProduced(topic, produced);
  };
  const body = [
    p(`Produces the exact key, value and headers of partition ${record.partition}, offset ${record.offset}, with the current time.`),
    div(
      { class: "row" },
      field("Topic", textInput(bind("topic"), { required: true })),
      field("Partition", numberInput(bind("partition"), { min: 0, placeholder: String(fallback ?? "By key") })),
    ),
    record.transaction !== null && record.transaction !== "committed" &&
      notice("warning", "This record is not committed. All consumers will see its copy."),
    record.key && !record.value && notice("warning", "This is a tombstone. In a compacted topic it deletes its key."),
  ];
  return h(Dialog, { title: "Produce again", body, submit: "Produce", onSubmit: produce, onClose });
}

/**
 * @param {string} topic
 * @param {RecordRow} record
 */
function readWhole(topic, record) {
  return get("record", { topic, topicId: record.topicId, record: positionOf(record) });
}

/**
 * @param {string} topic
 * @param {RecordRow} record
 */
function fileName(topic, { partition, offset }) {
  return `${topic}-${partition}-${offset}`;
}
