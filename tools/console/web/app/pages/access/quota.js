// The dialogs that set and delete the quotas of one entity.

/** @import { Quota } from "../../../types/access.js" */
import { Dialog } from "../../components/dialog.js";
import { checkbox, choice, field, textInput, useFields } from "../../components/fields.js";
import { badge, clipped, inline, muted } from "../../components/marks.js";
import { notice } from "../../components/notice.js";
import { Failure, get, post } from "../../lib/api.js";
import { byteRate } from "../../lib/format.js";
import { usePoll } from "../../lib/poll.js";
import { trimmed } from "../../lib/text.js";
import { div, h, input, p, span, useState } from "../../lib/view.js";

/** @type {Record<string, string>} */
const TYPES = { user: "User", "client-id": "Client id", "user client-id": "User and client id", ip: "IP address" };
/** @type {Record<string, string>} */
const UNITS = {
  producer_byte_rate: "Bytes a second, per broker",
  consumer_byte_rate: "Bytes a second, per broker",
  request_percentage: "Percent of one thread, per broker",
  controller_mutation_rate: "Partitions created or deleted a second",
  connection_creation_rate: "Connections a second, per broker",
};
const CLIENT_ROWS = [["producer_byte_rate", "consumer_byte_rate"], ["request_percentage", "controller_mutation_rate"]];
const IP_ROWS = [["connection_creation_rate"]];

/** @param {Quota} quota */
export function entityName({ entity }) {
  return inline(entity.map(({ type, name }) => [muted(type), name === null ? badge("Default") : clipped(name)]));
}

/** @param {Quota} quota */
export function limitList({ values }) {
  return span({ class: "pairs" }, values.map(({ name, value }) => span(muted(name), " ", name.endsWith("byte_rate") ? byteRate(value) : String(value))));
}

/** @param {{ quota?: Quota, onClose: () => void }} props */
export function EditQuota({ quota, onClose }) {
  const initial = Object.fromEntries(Object.keys(UNITS).map((key) => [key, String(quota?.values.find(({ name }) => name === key)?.value ?? "")]));
  const [limits, bind] = useFields(initial);
  const chosen = useEntity();
  const { entity } = quota ?? chosen;
  const rows = entity[0].type === "ip" ? IP_ROWS : CLIENT_ROWS;
  const stored = usePoll(JSON.stringify(entity), async (signal) => (quota ? undefined : quotaOf(entity, signal)), 5000);
  const old = stored.isOutdated ? undefined : stored.data;
  const save = async () => {
    if (!quota && !old && (await quotaOf(entity))) throw new Failure("conflict", "This entity has a quota. Check its limits, and save again.");
    const changed = rows.flat().filter((key) => limits[key] !== initial[key]);
    const values = Object.fromEntries(changed.map((key) => [key, limits[key] === "" ? null : Number(limits[key])]));
    if (!quota || changed.length > 0) await post("quotas/set", { entity, values });
    onClose();
  };
  /** @param {string} key */
  const limit = (key) => field(key, input({ type: "number", min: 0, step: "any", placeholder: "Not set", ...bind(key) }), UNITS[key]);
  const notices = [
    old && notice("warning", "This entity has a quota already. Each limit that you set replaces its old value: ", limitList(old)),
    entity.some(({ name }) => /^(User:.*|\*|<default>)$/.test(name ?? "")) && notice("warning", "A name is taken literally. Write a user without User:, and select Default to limit all."),
  ];
  const body = [quota ? entityName(quota) : chosen.fields, rows.map((keys) => div({ class: "row" }, keys.map(limit))), ...notices];
  return h(Dialog, { title: quota ? "Edit quota" : "Add quota", body, submit: "Save", onSubmit: save, onClose });
}

/** @param {{ quota: Quota, onClose: () => void }} props */
export function DeleteQuota({ quota, onClose }) {
  const values = Object.fromEntries(quota.values.map(({ name }) => [name, null]));
  return h(Dialog, {
    title: "Delete quota",
    body: [entityName(quota), limitList(quota), p("Removes all limits of this entity. Its clients fall back to the next quota that matches them.")],
    submit: "Delete",
    onSubmit: () => post("quotas/set", { entity: quota.entity, values }).then(onClose),
    onClose,
  });
}

/**
 * @param {Quota["entity"]} entity
 * @param {AbortSignal} [signal]
 */
async function quotaOf(entity, signal) {
  const { quotas } = await get("access", { search: `"${entity.find(({ name }) => name !== null)?.name ?? ""}"`, limit: 1000 }, signal);
  if (quotas.error) throw new Failure(quotas.error.kind, quotas.error.message);
  const keyOf = (/** @type {Quota["entity"]} */ parts) => JSON.stringify(parts.map(({ type, name }) => [type, name]));
  return quotas.rows.find((row) => keyOf(row.entity) === keyOf(entity));
}

/** The entity of a new quota, and the fields that choose it. */
function useEntity() {
  const [values, bind] = useFields(/** @type {Record<string, string>} */ ({ types: "user", user: "", "client-id": "", ip: "" }));
  const [isDefault, setDefault] = useState(/** @type {Record<string, boolean>} */ ({}));
  const types = values.types.split(" ");
  /** @param {string} type */
  const name = (type) =>
    div(
      !isDefault[type] && field(TYPES[type], textInput(bind(type), { required: true })),
      checkbox(`Default for every ${type}`, isDefault[type] === true, (isOn) => setDefault({ ...isDefault, [type]: isOn })),
    );
  return {
    entity: types.map((type) => ({ type, name: isDefault[type] ? null : trimmed(values[type]) })),
    fields: [field("Applies to", choice(bind("types"), Object.entries(TYPES))), div({ class: "row" }, types.map(name))],
  };
}
