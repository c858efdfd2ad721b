// The dialogs that add a SCRAM user, change its password and delete it.

/** @import { Access } from "../../../types/cluster.js" */
import { Dialog } from "../../components/dialog.js";
import { choice, field, numberInput, optionalNumber, textInput, useFields } from "../../components/fields.js";
import { notice } from "../../components/notice.js";
import { Failure, post, session } from "../../lib/api.js";
import { div, h, input, p } from "../../lib/view.js";

const MECHANISMS = ["SCRAM-SHA-512", "SCRAM-SHA-256"];

/** @param {{ user?: Access["users"]["rows"][number], onClose: () => void }} props */
export function EditUser({ user, onClose }) {
  const stored = user?.credentials.map(({ mechanism }) => mechanism) ?? [];
  const preferred = stored[0] ?? session?.mechanisms.find((name) => MECHANISMS.includes(name)) ?? MECHANISMS[0];
  const [values, bind] = useFields({ name: user?.name ?? "", password: "", repeated: "", mechanism: preferred, iterations: "" });
  const { name, password, mechanism } = values;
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
    user && lockout(name),
  ];
  return h(Dialog, { title: user ? "Change password" : "Add user", body, submit: "Save", confirm: user?.name, onSubmit: save, onClose });
}

/** @param {{ name: string, onClose: () => void }} props */
export function DeleteUser({ name, onClose }) {
  return h(Dialog, {
    title: "Delete user",
    body: [p("Deletes the user's SCRAM credentials. Its ACLs and quotas stay."), lockout(name)],
    submit: "Delete",
    confirm: name,
    onSubmit: (confirm) => post("users/delete", { name, confirm }).then(onClose),
    onClose,
  });
}

/** @param {string} name */
function lockout(name) {
  return notice("warning", "Clients and brokers that use the current password will fail to reconnect.", name === session?.user && " You will be signed out.");
}
