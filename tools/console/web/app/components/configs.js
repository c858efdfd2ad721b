// A searchable table of configs with the source of each value, and the dialog that edits one.

/** @import { Config } from "../../types/topics.js" */
/** @import { Column } from "./table.js" */
import { bytes, duration } from "../lib/format.js";
import { param } from "../lib/location.js";
import { useGet } from "../lib/poll.js";
import { trimmed } from "../lib/text.js";
import { code, div, h, useState } from "../lib/view.js";
import { Dialog } from "./dialog.js";
import { Search, checkbox, field, textInput, useFields } from "./fields.js";
import { toolbar } from "./layout.js";
import { badge, inline, muted } from "./marks.js";
import { notice } from "./notice.js";
import { dataTable } from "./table.js";

const SOURCES = {
  topic: "This topic",
  group: "This group",
  broker: "Dynamic, this broker",
  cluster: "Dynamic, all brokers",
  static: "server.properties",
  default: "Default",
  unknown: "Unknown",
};

/**
 * @param {Config[]} configs
 * @param {{ own: Config["source"], none: string }} options `own` is the source to highlight.
 * @param {Column<Config> | false} [action]
 */
export function configTable(configs, { own, none }, action = false) {
  const search = param("search")?.trim().toLowerCase() ?? "";
  /** @param {Config} config */
  const rank = ({ source }) => Object.keys(SOURCES).indexOf(source);
  const rows = configs.filter(({ name }) => name.includes(search)).sort((left, right) => rank(left) - rank(right) || left.name.localeCompare(right.name));
  return [
    toolbar(h(Search, { label: "Search configs" })),
    div(
      { class: "card" },
      dataTable({ rows }, { label: "Configs", none: configs.length > 0 ? "No config matches the search." : none, key: (row) => row.name }, [
        { title: "Name", cell: (row) => row.name },
        { title: "Value", wraps: true, cell: value },
        { title: "Source", cell: ({ source }) => (source === "default" ? muted(SOURCES[source]) : badge(SOURCES[source], source === own ? "info" : "neutral")) },
        action,
      ]),
    ),
  ];
}

/**
 * @param {object} props
 * @param {Config} props.config
 * @param {{ topic: string } | { group: string }} props.owner
 * @param {string} [props.confirm] The name to type, for a config that can delete records.
 * @param {(configs: Record<string, string | null>, confirm: string) => Promise<unknown>} props.save
 * @param {() => void} props.onClose
 */
export function EditConfig({ config, owner, confirm, save, onClose }) {
  const [values, bind] = useFields({ value: config.value ?? "" });
  const [isRemoved, setRemoved] = useState(false);
  /** @param {string} typed */
  const onSubmit = async (typed) => {
    const next = isRemoved ? null : trimmed(values.value);
    // Saving an inherited value would make it an override.
    if (next !== (config.value ?? "")) await save({ [config.name]: next }, typed);
    onClose();
  };
  const body = [
    inline("Now:", value(config), muted(SOURCES[config.source])),
    isRemoved ? h(Inherited, { config, owner }) : field("Value", textInput(bind("value"))),
    config.source === "topic" || config.source === "group"
      ? checkbox("Remove the override, and use the broker's value", isRemoved, setRemoved)
      : muted("Only another value is saved as an override."),
    confirm !== undefined && notice("warning", "A change of this config can delete records."),
  ];
  return h(Dialog, { title: `Edit ${config.name}`, body, submit: "Save", confirm, onSubmit, onClose });
}

/** @param {{ config: Config, owner: { topic: string } | { group: string } }} props */
function Inherited({ config, owner }) {
  const { data, error } = useGet("configs/inherited", { ...owner, name: config.name });
  const unknown = muted(data || error ? "Unknown. It may need DescribeConfigs on the cluster." : "Loading…");
  return inline("Afterwards:", typeof data?.value === "string" ? value({ ...config, value: data.value }) : unknown);
}

/** @param {Config} config */
function value({ name, value: text, sensitive }) {
  if (!text) return muted(sensitive ? "Hidden" : text === null ? "Not set" : "Empty");
  const number = Number(text);
  const format = name.endsWith(".ms") ? duration : name.endsWith(".bytes") ? bytes : null;
  return inline(code(text), format && number >= 1000 && number <= Number.MAX_SAFE_INTEGER && muted(format(number)));
}
