// A topic's configs, with the source of each value.

/** @import { Config } from "../../../types/cluster.js" */
import { configTable } from "../../components/configs.js";
import { Dialog } from "../../components/dialog.js";
import { changeButton, checkbox, field, textInput, useFields } from "../../components/fields.js";
import { notice } from "../../components/notice.js";
import { post, session } from "../../lib/api.js";
import { div, h, useState } from "../../lib/view.js";

/** The server requires the topic's name for these. */
const DELETES_RECORDS = /cleanup\.policy|retention|remote|compaction|unclean/;

/** @param {{ topic: string, configs: Config[] | null, mayEdit: boolean }} props */
export function Configs({ topic, configs, mayEdit }) {
  const [edited, setEdited] = useState(/** @type {Config | null} */ (null));
  return div(
    { class: "stack" },
    configTable(
      configs ?? [],
      { own: "topic", none: "The configs of this topic could not be read." },
      mayEdit && session?.changesAllowed === true && { title: "Change", isNumber: true, cell: (row) => changeButton("Edit", () => setEdited(row), "small") },
    ),
    edited && h(EditConfig, { topic, config: edited, onClose: () => setEdited(null) }),
  );
}

/** @param {{ topic: string, config: Config, onClose: () => void }} props */
function EditConfig({ topic, config, onClose }) {
  const [values, bind] = useFields({ value: config.value ?? "" });
  const [isRemoved, setRemoved] = useState(false);
  const isDestructive = DELETES_RECORDS.test(config.name);
  return h(Dialog, {
    title: `Edit ${config.name}`,
    body: [
      !isRemoved && field("Value", textInput(bind("value"))),
      config.source === "topic" && checkbox("Remove the override, and use the broker's value", isRemoved, setRemoved),
      isDestructive && notice("warning", "A change of this config can delete records."),
    ],
    submit: "Save",
    confirm: isDestructive ? topic : undefined,
    onSubmit: (confirm) => {
      const configs = { [config.name]: isRemoved ? null : values.value };
      return post("topics/configure", { name: topic, configs, confirm: confirm || undefined }).then(onClose);
    },
    onClose,
  });
}
