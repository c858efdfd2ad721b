// The dialogs that add, edit and delete an ACL.

/** @import { Acl } from "../../../types/access.js" */
import { Dialog } from "../../components/dialog.js";
import { checkbox, choice, field, textInput, useFields } from "../../components/fields.js";
import { facts } from "../../components/layout.js";
import { notice } from "../../components/notice.js";
import { post } from "../../lib/api.js";
import { sentence } from "../../lib/format.js";
import { trimmed } from "../../lib/text.js";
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
/** The brokers compare an address as text, in Java's spelling. The controller validates a CIDR range. */
const HOST = /^(\*|.+\/\d+|((25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(\.(?!$)|$)){4}|((0|[1-9a-f][\da-f]{0,3})(:(?!$)|$)){8})$/;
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
  const typed = (key) => (values[key] === initial[key] ? values[key] : trimmed(values[key]));
  const names = { principal: typed("principal"), host: typed("host"), resourceName: typed("resourceName") };
  const body = [
    acl && notice("info", "Saving replaces this ACL:", aclFacts(acl)),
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
    mismatches({ ...values, ...names, ...(isCluster && CLUSTER) }).map((why) => notice("warning", "This ACL may never match. ", why)),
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
    body: aclFacts(acl),
    submit: "Delete",
    confirm: acl.principal,
    onSubmit: (confirm) => post("acls/delete", { ...acl, confirm }).then(onClose),
    onClose,
  });
}

/** @param {Acl} acl */
function aclFacts(acl) {
  return facts([
    ["Principal", acl.principal],
    [word(acl.permission), word(acl.operation)],
    [word(acl.resourceType) + (acl.patternType === "PREFIXED" ? " prefix" : ""), acl.resourceName],
    ["Host", acl.host],
  ]);
}

/**
 * Why no request would match an ACL that the cluster accepts.
 * @param {Omit<Acl, "operation">} acl
 */
function mismatches({ principal, host, resourceType, patternType, resourceName }) {
  const name = patternType === "LITERAL" && resourceName === "*" ? "" : resourceName;
  return [
    principal.includes(":") && !/^User:(\*|[^\s*][^*]*)?$/.test(principal) && "A principal is User:NAME without a space or a pattern, or User:* for all.",
    host !== "" && !HOST.test(host) && "A host is *, a CIDR range or an IP address, which for IPv6 has all eight groups. A host name matches no client.",
    name.includes("*") ? "* matches every name only alone, and as Literal. For the start of a name, choose Prefixed and leave * out."
      : resourceType === "TOPIC" && /[^\w.-]/.test(name) && "A topic's name has only letters, digits, dots, underscores and hyphens.",
  ].filter(Boolean);
}

/**
 * @param {string[]} names
 * @returns {[string, string][]}
 */
function options(names) {
  return names.map((name) => [name, word(name)]);
}
