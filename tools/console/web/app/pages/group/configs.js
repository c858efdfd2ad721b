// The configs that apply to a group's type.

/** @import { Config, GroupType } from "../../../types/cluster.js" */
import { configTable } from "../../components/configs.js";
import { Dialog } from "../../components/dialog.js";
import { actionButton, checkbox, field, textInput, useFields } from "../../components/fields.js";
import { loaded } from "../../components/notice.js";
import { post, session } from "../../lib/api.js";
import { useGet } from "../../lib/poll.js";
import { h, useState } from "../../lib/view.js";

/** @param {{ group: string, type: GroupType, mayEdit: boolean }} props */
export function Configs({ group, type, mayEdit }) {
  const [edited, setEdited] = useState(/** @type {Config | null} */ (null));
  /** @param {Config} config */
  const applies = ({ name }) => name.startsWith(`${type}.`) || (type === "share" && name.startsWith("errors."));
  return loaded(useGet("group/configs", { id: group }), ({ configs }) => [
    configTable(
      configs.filter(applies),
      { own: "group", none: "The group has no configs." },
      mayEdit && session?.changesAllowed === true && { title: "Change", isNumber: true, cell: (row) => actionButton("Edit", () => setEdited(row), "small") },
    ),
    edited && h(EditConfig, { group, config: edited, onClose: () => setEdited(null) }),
  ]);
}

/** @param {{ group: string, config: Config, onClose: () => void }} props */
function EditConfig({ group, config: { name, value, source }, onClose }) {
  const [values, bind] = useFields({ value: value ?? "" });
  const [isRemoved, setRemoved] = useState(false);
  return h(Dialog, {
    title: `Edit ${name}`,
    body: [!isRemoved && field("Value", textInput(bind("value"))), source === "group" && checkbox("Remove the override, and use the default", isRemoved, setRemoved)],
    submit: "Save",
    onSubmit: () => post("groups/configure", { group, configs: { [name]: isRemoved ? null : values.value } }).then(onClose),
    onClose,
  });
}
