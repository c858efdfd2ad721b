// A group's recent rebalances with their reasons, from the log of its coordinator.

/** @import { GroupEvent } from "../../../types/node.js" */
import { badge, muted } from "../../components/marks.js";
import { loaded, notice } from "../../components/notice.js";
import { dataTable, pageOf } from "../../components/table.js";
import { UNKNOWN, dateTime, sentence } from "../../lib/format.js";
import { useGet } from "../../lib/poll.js";
import { div, p, span } from "../../lib/view.js";
import { manualLink } from "../manual.js";

/** @param {{ group: string }} props */
export function Rebalances({ group }) {
  return loaded(useGet("node/rebalances", { group }), (data) => [
    data.notice && notice("info", data.notice),
    div(
      { class: "card" },
      dataTable(pageOf(data.events), { label: "Rebalances", none: "This node has seen no rebalance of the group since it started." }, [
        { title: "Time", cell: (row) => dateTime(row.time) },
        { title: "Event", cell: event },
        { title: "Reason", cell: (row) => (row.reason === null ? UNKNOWN : sentence(row.reason)) },
        { title: "Details", wraps: true, cell: details },
      ]),
    ),
    p(manualLink("logging.md#why-did-a-group-rebalance", "What the reasons mean")),
  ]);
}

/** @param {GroupEvent} row */
function event({ kind, message }) {
  return kind === "other" ? sentence(message) : badge(sentence(kind), kind === "rebalance_started" ? "warning" : "good");
}

/** @param {GroupEvent} row */
function details({ fields }) {
  return span({ class: "pairs" }, Object.entries(fields).map(([name, value]) => span(muted(name), " ", value)));
}
