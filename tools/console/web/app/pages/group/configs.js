// The configs that apply to a group's type.

/** @import { GroupType } from "../../../types/groups.js" */
/** @import { Config } from "../../../types/topics.js" */
import { EditConfig, configTable } from "../../components/configs.js";
import { actionButton } from "../../components/fields.js";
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
    edited && h(EditConfig, { config: edited, owner: { group }, save: (changed) => post("groups/configure", { group, configs: changed }), onClose: () => setEdited(null) }),
  ]);
}
