// The automatic balancer's state and moves.

/** @import { Balancer as Report, BalancerMove } from "../../../types/node.js" */
/** @import { Column } from "../../components/table.js" */
import { card } from "../../components/layout.js";
import { badge, topicLink } from "../../components/marks.js";
import { missingNodes } from "../../components/nodes.js";
import { empty, notice } from "../../components/notice.js";
import { dataTable } from "../../components/table.js";
import { bytes, clock, count, duration, sentence } from "../../lib/format.js";
import { figuresOf, useNodes } from "../../lib/nodes.js";
import { div } from "../../lib/view.js";

const TONES = /** @type {const} */ ({ off: "neutral", standby: "neutral", balanced: "good", moving: "info", waiting: "warning", stalled: "critical" });

/** @type {Column<BalancerMove>[]} */
const MOVE_COLUMNS = [
  { title: "Topic", cell: (row) => topicLink(row.topic) },
  { title: "Partition", isNumber: true, cell: (row) => row.partition },
  { title: "Replicas", cell: (row) => `${row.from.join(", ")} → ${row.to.join(", ")}` },
  { title: "Reason", wraps: true, cell: (row) => row.reasonText },
];

/** Shows nothing if no broker runs the balancer, or the user may not describe the cluster. */
export function Balancer() {
  const response = useNodes("node/balancer", {}).data;
  const reports = figuresOf(response);
  const data =
    reports.find(({ state }) => state !== "off" && state !== "standby") ??
    reports.find(({ activeBroker }) => activeBroker !== null) ??
    reports.find(({ state }) => state === "standby");
  if (!response || !data) return null;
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
    recentMoves(reports),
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
