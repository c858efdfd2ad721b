// The dialog that produces a record: as text, as bytes, or as JSON that the node encodes with the topic's schema.

/** @import { PayloadInput, Produced } from "../../../types/records.js" */
/** @import { PartSchemas } from "../../../types/schemas.js" */
import { Dialog } from "../../components/dialog.js";
import { choice, field, numberInput, optionalNumber, parsePairs, textArea, textInput, useFields } from "../../components/fields.js";
import { notice } from "../../components/notice.js";
import { post } from "../../lib/api.js";
import { href, params, segments } from "../../lib/location.js";
import { useGet } from "../../lib/poll.js";
import { div, h } from "../../lib/view.js";
import { DECODED_NAMES } from "./payload-view.js";

const SCHEMA = "schema:";
const SCHEMAS_INTERVAL_MS = 60_000;

/** @param {{ topic: string, topicId: string, partitionCount: number, onClose: () => void }} props */
export function Produce({ topic, topicId, partitionCount, onClose }) {
  const [values, bind] = useFields({ key: "", keyAs: "utf8", value: "", valueAs: "utf8", headers: "", partition: "" });
  const schemas = useGet("records/schemas", { topic }, SCHEMAS_INTERVAL_MS).data;
  const produce = async () => {
    const produced = await post("records/produce", {
      topic,
      topicId,
      partition: optionalNumber(values.partition),
      key: values.key === "" ? null : payload(values.key, values.keyAs),
      value: payload(values.value, values.valueAs),
      headers: parsePairs(values.headers).map(([name, value]) => ({ name, value: payload(value, "utf8") })),
    });
    onClose();
    showProduced(topic, produced);
  };
  const texts = [values.valueAs === "utf8" ? schemas?.value : undefined, values.keyAs === "utf8" && values.key ? schemas?.key : undefined];
  const warning = texts.find((part) => part?.obstacle)?.obstacle ?? texts.find((part) => part?.warning)?.warning;
  const body = [
    div(
      { class: "row" },
      field("Key", textInput(bind("key"), { placeholder: "Null" })),
      field("Key format", choice(bind("keyAs"), formats(schemas?.key))),
    ),
    values.valueAs !== "null" && field("Value", textArea(bind("value"), { rows: 6 })),
    div(
      { class: "row" },
      field("Partition", numberInput(bind("partition"), { min: 0, max: partitionCount - 1, placeholder: "By key" })),
      field("Value format", choice(bind("valueAs"), [...formats(schemas?.value), ["null", "Null (tombstone)"]])),
    ),
    field("Headers", textArea(bind("headers"), { rows: 2 }), "One name=value on each line."),
    warning ? notice("warning", warning) : null,
  ];
  return h(Dialog, { title: "Produce record", body, submit: "Produce", onSubmit: produce, onClose });
}

/**
 * Opens a new record, and keeps the search of its topic in the address.
 * @param {string} topic
 * @param {Produced} record
 */
export function showProduced(topic, { topicId, partition, offset }) {
  const position = `${partition}:${offset}`;
  location.assign(href(["topics", topic, "records"], { ...(segments()[1] === topic && params()), produced: position, open: position, topicId }));
}

/**
 * @param {PartSchemas | undefined} part Undefined until the node has responded.
 * @returns {[value: string, label: string][]}
 */
function formats(part) {
  /** @type {[string, string][]} */
  const named = (part?.schemas ?? []).map(({ id, format, type }) => [SCHEMA + id, `${DECODED_NAMES[format]} #${id} ${type ?? ""}`.trim()]);
  return [["utf8", named.length > 0 ? "JSON, with the topic's schema" : "Text"], ...named, ["raw", "Raw text"], ["base64", "Base64"]];
}

/**
 * @param {string} data
 * @param {string} format
 * @returns {PayloadInput | null}
 */
function payload(data, format) {
  if (format === "null") return null;
  if (format === "base64") return { encoding: "base64", data: data.replace(/\s/g, "") };
  if (format.startsWith(SCHEMA)) return { encoding: "utf8", schema: format.slice(SCHEMA.length), data };
  return { encoding: format === "raw" ? "raw" : "utf8", data };
}
