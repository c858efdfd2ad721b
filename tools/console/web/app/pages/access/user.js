// The dialogs that add a SCRAM user, change its password and delete it.

/** @import { Access } from "../../../types/access.js" */
/** @typedef {Access["users"]["rows"][number]} User */
import { Dialog } from "../../components/dialog.js";
import { choice, field, numberInput, optionalNumber, textInput, useFields } from "../../components/fields.js";
import { notice } from "../../components/notice.js";
import { Failure, post, session } from "../../lib/api.js";
import { figuresOf, useNodes } from "../../lib/nodes.js";
import { trimmed } from "../../lib/text.js";
import { div, h, input, p } from "../../lib/view.js";
import { isBroker } from "../clients.js";

const MECHANISMS = ["SCRAM-SHA-512", "SCRAM-SHA-256"];

/** @param {{ user?: User, offered: string[], onClose: () => void }} props */
export function EditUser({ user, offered, onClose }) {
  const stored = user?.credentials.map(({ mechanism }) => mechanism) ?? [];
  const preferred = stored[0] ?? offered.find((name) => MECHANISMS.includes(name)) ?? MECHANISMS[0];
  const [values, bind] = useFields({ name: user?.name ?? "", password: "", repeated: "", mechanism: preferred, iterations: "" });
  const { password, mechanism } = values;
  const name = user?.name ?? trimmed(values.name);
  const others = stored.filter((other) => other !== mechanism);
  /** @param {string} confirm */
  const save = async (confirm) => {
    if (password !== values.repeated) throw new Failure("invalid", "The passwords differ.");
    await post("users/set", { name, password, mechanism, iterations: optionalNumber(values.iterations), confirm });
    onClose();
  };
  /** @param {"password" | "repeated"} key */
  const secret = (key) => input({ type: "password", autocomplete: "new-password", required: true, ...bind(key) });
  const body = [
    !user && field("Name", textInput(bind("name"), { required: true })),
    div({ class: "row" }, field("Password", secret("password")), field("Repeat password", secret("repeated"))),
    div(
      { class: "row" },
      field("Mechanism", choice(bind("mechanism"), MECHANISMS.map((known) => [known, known])), others.length > 0 && `${others[0]} gets this password too.`),
      field("Iterations", numberInput(bind("iterations"), { min: 4096, max: 16384, placeholder: user ? "Unchanged" : "4096" })),
    ),
    !offered.includes(mechanism) && notice("warning", `No listener of node ${session?.nodeId} offers ${mechanism}, so no one can sign in with it there.`),
    user ? h(Lockout, { user }) : name.startsWith("User:") && notice("warning", "A user's name is written without User:, which only ACLs have."),
  ];
  return h(Dialog, { title: user ? "Change password" : "Add user", body, submit: "Save", confirm: user?.name, onSubmit: save, onClose });
}

/** @param {{ user: User, onClose: () => void }} props */
export function DeleteUser({ user, onClose }) {
  const { name } = user;
  return h(Dialog, {
    title: "Delete user",
    body: [p("Deletes the user's SCRAM credentials. Its ACLs and quotas stay."), h(Lockout, { user })],
    submit: "Delete",
    confirm: name,
    onSubmit: (confirm) => post("users/delete", { name, confirm }).then(onClose),
    onClose,
  });
}

/** @param {{ user: User }} props */
function Lockout({ user: { name, isBrokers } }) {
  // Each broker may have a user of its own.
  const clients = figuresOf(useNodes("node/clients", {}).data).flatMap((node) => node.clients);
  return [
    (isBrokers || clients.some((client) => isBroker(client) && client.principal === `User:${name}`)) &&
      notice("critical", "Brokers sign in to each other as this user. Without its current password, replication stops when they reconnect."),
    notice("warning", "Clients that use the current password will fail to reconnect.", name === session?.user && " You will be signed out."),
  ];
}
