// The dialogs that add, edit and delete an ACL.

/** @import { Acl } from "../../../types/cluster.js" */
import { Dialog } from "../../components/dialog.js";
import { checkbox, choice, field, textInput, useFields } from "../../components/fields.js";
import { facts } from "../../components/layout.js";
import { notice } from "../../components/notice.js";
import { post } from "../../lib/api.js";
import { sentence } from "../../lib/format.js";
import { div, h, useState } from "../../lib/view.js";

/** @type {Record<string, string[]>} */
const OPERATIONS = {
  TOPIC: ["READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"],
  GROUP: ["READ", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"],
  CLUSTER: ["CREATE", "ALTER", "DESCRIBE", "CLUSTER_ACTION", "DESCRIBE_CONFIGS", "ALTER_CONFIGS", "IDEMPOTENT_WRITE"],
  TRANSACTIONAL_ID: ["WRITE", "DESCRIBE", "TWO_PHASE_COMMIT"],
  DELEGATION_TOKEN: ["DESCRIBE"],
  USER: ["CREATE_TOKENS", "DESCRIBE_TOKENS"],
};
const NEW = { principal: "", host: "*", permission: "ALLOW", operation: "", resourceType: "TOPIC", patternType: "LITERAL", resourceName: "" };
const CLUSTER = { patternType: "LITERAL", resourceName: "kafka-cluster" };

/** @param {string} name In Kafka's spelling, such as `DESCRIBE_CONFIGS`. */
export function word(name) {
  return sentence(name.toLowerCase());
}

/** @param {{ acl?: Acl, onClose: () => void }} props */
export function EditAcl({ acl, onClose }) {
  const { operation, ...initial } = acl ?? NEW;
  const [values, bind] = useFields(initial);
  const [checked, setChecked] = useState([operation]);
  const offered = [...(OPERATIONS[values.resourceType] ?? []), "ALL"];
  const operations = offered.filter((name) => checked.includes(name));
  const isCluster = values.resourceType === "CLUSTER";
  /** @param {string} name */
  const box = (name) => checkbox(word(name), checked.includes(name), (isOn) => setChecked(isOn ? [...checked, name] : checked.filter((other) => other !== name)));
  // A pasted space would make the ACL match nothing. A stored name stays as it is.
  /** @param {"principal" | "host" | "resourceName"} key */
  const typed = (key) => (values[key] === initial[key] ? values[key] : values[key].trim());
  const names = { principal: typed("principal"), host: typed("host"), resourceName: typed("resourceName") };
  const body = [
    field("Principal", textInput(bind("principal"), { required: true, placeholder: "User:alice" }), "User:* matches every user."),
    div(
      { class: "row" },
      field("Permission", choice(bind("permission"), options(["ALLOW", "DENY"]))),
      field("Host", textInput(bind("host"), { required: true })),
    ),
    div(
      { class: "row" },
      field("Resource type", choice(bind("resourceType"), options(Object.keys(OPERATIONS)))),
      !isCluster && field("Pattern", choice(bind("patternType"), options(["LITERAL", "PREFIXED"]))),
    ),
    !isCluster && field("Resource name", textInput(bind("resourceName"), { required: true }), values.patternType === "LITERAL" && "* matches every name."),
    div({ class: "pairs", role: "group", "aria-label": "Operations" }, offered.map(box)),
    values.permission === "DENY" && notice("warning", "Deny takes precedence over every Allow. Only super users are exempt."),
  ];
  return h(Dialog, {
    title: acl ? "Edit ACL" : "Add ACL",
    body,
    submit: "Save",
    confirm: acl?.principal,
    onSubmit: (confirm) => post("acls/create", { ...values, ...names, ...(isCluster && CLUSTER), operations, replaces: acl, confirm }).then(onClose),
    onClose,
  });
}

/** @param {{ acl: Acl, onClose: () => void }} props */
export function DeleteAcl({ acl, onClose }) {
  return h(Dialog, {
    title: "Delete ACL",
    body: facts([
      ["Principal", acl.principal],
      [word(acl.permission), word(acl.operation)],
      [word(acl.resourceType) + (acl.patternType === "PREFIXED" ? " prefix" : ""), acl.resourceName],
      ["Host", acl.host],
    ]),
    submit: "Delete",
    confirm: acl.principal,
    onSubmit: (confirm) => post("acls/delete", { ...acl, confirm }).then(onClose),
    onClose,
  });
}

/**
 * @param {string[]} names
 * @returns {[string, string][]}
 */
function options(names) {
  return names.map((name) => [name, word(name)]);
}
