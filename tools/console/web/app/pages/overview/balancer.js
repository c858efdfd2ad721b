// The automatic balancer's state and moves, and the other reassignments.

/** @import { Balancer as Report, BalancerMove } from "../../../types/balancer.js" */
/** @import { Nodes } from "../../../types/nodes.js" */
/** @import { Column } from "../../components/table.js" */
import { card } from "../../components/layout.js";
import { badge, topicLink } from "../../components/marks.js";
import { missingNodes } from "../../components/nodes.js";
import { empty, notice } from "../../components/notice.js";
import { dataTable } from "../../components/table.js";
import { bytes, clock, count, duration, sentence } from "../../lib/format.js";
import { figuresOf, useNodes } from "../../lib/nodes.js";
import { div, h } from "../../lib/view.js";
import { ReassignmentSummary } from "../broker/reassignments.js";

const TONES = /** @type {const} */ ({ off: "neutral", standby: "neutral", balanced: "good", moving: "info", waiting: "warning", stalled: "critical" });

/** @type {Column<BalancerMove>[]} */
const MOVE_COLUMNS = [
  { title: "Topic", cell: (row) => topicLink(row.topic) },
  { title: "Partition", isNumber: true, cell: (row) => row.partition },
  { title: "Replicas", cell: (row) => `${row.from.join(", ")} → ${row.to.join(", ")}` },
  { title: "Reason", wraps: true, cell: (row) => row.reasonText },
];

/** @param {{ hasQuorum: boolean }} props */
export function Moves({ hasQuorum }) {
  const response = useNodes("node/balancer", {}).data;
  const reports = figuresOf(response);
  const data =
    reports.find(({ state }) => state !== "off" && state !== "standby") ??
    reports.find(({ activeBroker }) => activeBroker !== null) ??
    reports.find(({ state }) => state === "standby");
  return [hasQuorum && h(ReassignmentSummary, { except: data?.moves ?? [] }), response && data && balancer(response, data)];
}

/**
 * @param {Nodes<Report>} response
 * @param {Report} data The active broker's report, if this console has it.
 */
function balancer(response, data) {
  if (data.state === "off" || data.state === "standby") {
    const text = data.activeBroker === null ? "No broker runs it yet." : `Broker ${data.activeBroker} runs it.`;
    return card({ title: "Balancer" }, empty(text), missingNodes(response, "moves", data.activeBroker));
  }
  return card(
    { title: "Balancer", note: `On broker ${data.activeBroker}${data.state === "moving" ? ` · ${progress(data)}` : ""}`, actions: badge(sentence(data.state), TONES[data.state]) },
    data.problems?.map((problem) => notice("warning", problem)),
    dataTable({ rows: data.moves }, { label: "Moves in flight", none: "No move is in flight." }, [
      ...MOVE_COLUMNS,
      { title: "Progress", wraps: true, cell: (row) => row.stall ?? `${bytes(row.copiedBytes)} of ${bytes(row.copiedBytes + row.remainingBytes)}` },
    ]),
    recentMoves(figuresOf(response)),
  );
}

/** @param {Report} report */
function progress({ completedCount, pendingCount, remainingMs }) {
  const timeLeft = remainingMs === null ? "" : ` · ${duration(remainingMs)} left`;
  return `${count(completedCount)} completed · ${count(pendingCount)} pending${timeLeft}`;
}

/** @param {Report[]} reports Brokers that ran the balancer earlier have moves too. */
function recentMoves(reports) {
  const rows = reports.flatMap(({ events }) => events).filter(({ kind }) => kind !== "started").sort((a, b) => b.time - a.time);
  if (rows.length === 0) return null;
  return div(
    { class: "short" },
    dataTable({ rows }, { label: "Recent moves", none: "" }, [
      { title: "Time", isMinor: true, cell: (row) => clock(row.time) },
      ...MOVE_COLUMNS,
      { title: "Outcome", wraps: true, cell: (row) => sentence(row.kind) + (row.cause ? `: ${row.cause}` : "") },
    ]),
  );
}
