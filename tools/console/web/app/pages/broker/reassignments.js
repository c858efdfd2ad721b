// The running reassignments with their progress, whichever tool started them.

/** @import { Reassignment, Reassignments as Running } from "../../../types/reassignments.js" */
import { card } from "../../components/layout.js";
import { badge, bar, inline, topicLink } from "../../components/marks.js";
import { loaded, noneKnown, warnings } from "../../components/notice.js";
import { PAGE_ROWS, dataTable, pageQuery } from "../../components/table.js";
import { UNKNOWN, bytes, count, percent } from "../../lib/format.js";
import { href } from "../../lib/location.js";
import { useGet } from "../../lib/poll.js";
import { a } from "../../lib/view.js";

const SUMMARY_ROWS = 5;

/** @param {{ broker: number | undefined }} props Without a broker, those of the whole cluster. */
export function Reassignments({ broker }) {
  return loaded(useGet("reassignments", { ...pageQuery(), broker }, 2000), (data) => [
    warnings(data.warnings),
    (data.total > 0 || data.warnings.length === 0) && card({ title: "Reassignments", note: totals(data) }, moves(data)),
  ]);
}

/**
 * The first few, and nothing if none is running.
 * @param {{ except: { topic: string, partition: number }[] }} props The moves that the page lists elsewhere.
 */
export function ReassignmentSummary({ except }) {
  const { data } = useGet("reassignments", { limit: PAGE_ROWS });
  if (!data) return null;
  const others = data.rows.filter((row) => !except.some(({ topic, partition }) => topic === row.topic && partition === row.partition));
  const rows = others.slice(0, SUMMARY_ROWS);
  if (rows.length === 0) return null;
  const actions = data.total > rows.length && a({ href: href(["brokers"]) }, "Show all");
  return card({ title: "Reassignments", note: totals(data), actions }, moves({ rows }));
}

/** @param {Running} running */
function totals({ total, remainingBytes }) {
  return total > 0 && `${count(total)} running${remainingBytes === null ? "" : ` · ${bytes(remainingBytes)} left to copy`}`;
}

/** @param {{ rows: Reassignment[], total?: number }} rows */
function moves(rows) {
  return dataTable(rows, { label: "Reassignments", none: noneKnown("No reassignment is running.") }, [
    { title: "Topic", cell: (row) => topicLink(row.topic) },
    { title: "Partition", isNumber: true, cell: (row) => row.partition },
    { title: "Replicas", wraps: true, cell: change },
    { title: "Progress", cell: progress },
    { title: "Copied", isMinor: true, isNumber: true, cell: (row) => (row.totalBytes === null ? UNKNOWN : `${bytes(row.copiedBytes)} of ${bytes(row.totalBytes)}`) },
  ]);
}

/** @param {Reassignment} row */
function change(row) {
  return row.kind === "brokers" ? `${row.from.join(", ")} → ${row.to.join(", ")}` : `${row.broker}: ${row.from} → ${row.to}`;
}

/** @param {Reassignment} row */
function progress({ stall, copiedBytes, totalBytes }) {
  if (stall) return badge(stall, "critical");
  if (copiedBytes === null || totalBytes === null) return UNKNOWN;
  const fraction = totalBytes === 0 ? 1 : copiedBytes / totalBytes;
  return inline(bar(fraction, "info"), percent(fraction));
}
