// A topic's configs, with the source of each value.

/** @import { Config } from "../../../types/topics.js" */
import { EditConfig, configTable } from "../../components/configs.js";
import { changeButton } from "../../components/fields.js";
import { post, session } from "../../lib/api.js";
import { div, h, useState } from "../../lib/view.js";

/** The server requires the topic's name for these. */
const DELETES_RECORDS = /cleanup\.policy|retention|remote|compaction|unclean/;

/** @param {{ topic: string, topicId: string, configs: Config[] | null, mayEdit: boolean }} props */
export function Configs({ topic, topicId, configs, mayEdit }) {
  const [edited, setEdited] = useState(/** @type {(Config & { topicId: string }) | null} */ (null));
  return div(
    { class: "stack" },
    configTable(
      configs ?? [],
      { own: "topic", none: "The configs of this topic could not be read." },
      mayEdit && session?.changesAllowed === true && { title: "Change", isNumber: true, cell: (row) => changeButton("Edit", () => setEdited({ ...row, topicId }), "small") },
    ),
    edited && h(EditConfig, {
      config: edited,
      owner: { topic },
      confirm: DELETES_RECORDS.test(edited.name) ? topic : undefined,
      save: (changed, confirm) => post("topics/configure", { name: topic, topicId: edited.topicId, configs: changed, confirm }),
      onClose: () => setEdited(null),
    }),
  );
}
