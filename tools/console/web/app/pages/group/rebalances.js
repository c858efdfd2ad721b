// A group's recent rebalances with their reasons, from the logs of its present and earlier coordinators.

/** @import { GroupEvent, Rebalances as Report } from "../../../types/node.js" */
/** @import { Nodes } from "../../../types/nodes.js" */
import { badge, muted } from "../../components/marks.js";
import { missingNodes } from "../../components/nodes.js";
import { loaded, loading, notice } from "../../components/notice.js";
import { dataTable, pageOf } from "../../components/table.js";
import { UNKNOWN, dateTime, sentence } from "../../lib/format.js";
import { figuresOf, isPending, useNodes } from "../../lib/nodes.js";
import { div, p, span } from "../../lib/view.js";
import { manualLink } from "../manual.js";

/** @param {{ group: string }} props */
export function Rebalances({ group }) {
  return loaded(useNodes("node/rebalances", { group }), events);
}

/** @param {Nodes<Report>} response */
function events(response) {
  const reports = figuresOf(response);
  const coordinator = reports.at(0)?.coordinator;
  const rows = reports.flatMap((report) => report.events.map((row) => ({ ...row, node: report.nodeId }))).sort((a, b) => b.time - a.time);
  if (rows.length === 0 && response.nodes.some(isPending)) return loading();
  const none = "No rebalance is known. A broker keeps them until it restarts.";
  return [
    coordinator === null && notice("info", "This group has no coordinator at the moment."),
    missingNodes(response, "rebalances", coordinator),
    div(
      { class: "card" },
      dataTable(pageOf(rows), { label: "Rebalances", none }, [
        { title: "Time", cell: (row) => dateTime(row.time) },
        { title: "Broker", isMinor: true, cell: (row) => row.node },
        { title: "Event", cell: event },
        { title: "Reason", cell: (row) => (row.reason === null ? UNKNOWN : sentence(row.reason)) },
        { title: "Details", wraps: true, cell: details },
      ]),
    ),
    p(manualLink("logging.md#why-did-a-group-rebalance", "What the reasons mean")),
  ];
}

/** @param {GroupEvent} row */
function event({ kind, message }) {
  return kind === "other" ? sentence(message) : badge(sentence(kind), kind === "rebalance_started" ? "warning" : "good");
}

/** @param {GroupEvent} row */
function details({ fields }) {
  return span({ class: "pairs" }, Object.entries(fields).map(([name, value]) => span(muted(name), " ", value)));
}
