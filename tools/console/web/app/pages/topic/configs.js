// A topic's configs, with the source of each value.

/** @import { Config } from "../../../types/cluster.js" */
import { Dialog } from "../../components/dialog.js";
import { Search, changeButton, checkbox, field, textInput, useFields } from "../../components/fields.js";
import { toolbar } from "../../components/layout.js";
import { badge, inline, muted } from "../../components/marks.js";
import { notice } from "../../components/notice.js";
import { dataTable } from "../../components/table.js";
import { post, session } from "../../lib/api.js";
import { bytes, duration } from "../../lib/format.js";
import { param } from "../../lib/location.js";
import { code, div, h, useState } from "../../lib/view.js";

const SOURCES = {
  topic: "This topic",
  broker: "Dynamic, this broker",
  cluster: "Dynamic, all brokers",
  static: "server.properties",
  default: "Default",
  unknown: "Unknown",
};

/** The server requires the topic's name for these. */
const DELETES_RECORDS = /cleanup\.policy|retention|remote|compaction|unclean/;

/** @param {{ topic: string, configs: Config[] | null }} props */
export function Configs({ topic, configs }) {
  const [edited, setEdited] = useState(/** @type {Config | null} */ (null));
  const search = param("search")?.toLowerCase() ?? "";
  /** @param {Config} config */
  const rank = ({ source }) => Object.keys(SOURCES).indexOf(source);
  const rows = (configs ?? [])
    .filter(({ name }) => name.includes(search))
    .sort((left, right) => rank(left) - rank(right) || left.name.localeCompare(right.name));
  const none = configs ? "No config matches the search." : "The configs of this topic could not be read.";
  return div(
    { class: "stack" },
    toolbar(h(Search, { label: "Search configs" })),
    div(
      { class: "card" },
      dataTable({ rows }, { label: "Configs", none, key: (row) => row.name }, [
        { title: "Name", cell: (row) => row.name },
        { title: "Value", wraps: true, cell: value },
        { title: "Source", cell: ({ source }) => (source === "default" ? muted(SOURCES[source]) : badge(SOURCES[source], source === "topic" ? "info" : "neutral")) },
        session?.changesAllowed === true && { title: "Change", isNumber: true, cell: (row) => changeButton("Edit", () => setEdited(row), "small") },
      ]),
    ),
    edited && h(EditConfig, { topic, config: edited, onClose: () => setEdited(null) }),
  );
}

/** @param {Config} config */
function value({ name, value: text, sensitive }) {
  if (!text) return muted(sensitive ? "Hidden" : text === null ? "Not set" : "Empty");
  const number = Number(text);
  const format = name.endsWith(".ms") ? duration : name.endsWith(".bytes") ? bytes : null;
  return inline(code(text), format && number >= 1000 && number <= Number.MAX_SAFE_INTEGER && muted(format(number)));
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
