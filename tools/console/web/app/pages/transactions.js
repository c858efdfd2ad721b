/** @import { Transactions as TransactionData } from "../../types/transactions.js" */
import { Search } from "../components/fields.js";
import { card, page } from "../components/layout.js";
import { badge, clipped, muted, partitionsByTopic, topicLink } from "../components/marks.js";
import { exceptDenied, loaded, noneKnown, notice, warnings } from "../components/notice.js";
import { dataTable, pageQuery } from "../components/table.js";
import { UNKNOWN, count, dateTime, duration } from "../lib/format.js";
import { href, param } from "../lib/location.js";
import { useGet } from "../lib/poll.js";
import { a, code, div, h, strong } from "../lib/view.js";
import { manualLink } from "./manual.js";

export function Transactions() {
  return page(
    { title: "Transactions" },
    loaded(useGet("transactions", pageQuery()), (data) => [warnings(exceptDenied(data.warnings)), hanging(data), open(data)]),
  );
}

/** @param {TransactionData} data */
function hanging({ hanging: rows, warnings: missing }) {
  const none = missing.length > 0 ? "None in the partitions that could be checked." : noneKnown("No hanging transactions.");
  const limits = missing.filter(({ kind }) => kind === "denied");
  return [
    rows.length > 0 && notice(
      "critical",
      strong("Hanging transactions block read_committed consumers"),
      div(
        "No coordinator will end them. Abort them with ", code("corelog transactions abort"), ". ",
        manualLink("recovery.md#the-node-runs-but-something-is-wrong", "What to do"),
      ),
    ),
    card(
      { title: "Hanging", note: "Open in a partition, but unknown to their coordinator" },
      div(
        { class: "short" },
        dataTable({ rows }, { label: "Hanging transactions", none }, [
          { title: "Topic", cell: (row) => topicLink(row.topic) },
          { title: "Partition", isNumber: true, cell: (row) => row.partition },
          {
            title: "Start offset",
            isNumber: true,
            cell: ({ topic, partition, startOffset: offset }) =>
              a({ href: href(["topics", topic, "records"], { from: "offset", partition, offset, uncommitted: "true" }) }, offset),
          },
          { title: "Producer id", isNumber: true, cell: (row) => row.producerId },
          { title: "Producer epoch", isNumber: true, cell: (row) => row.producerEpoch },
          { title: "Coordinator epoch", isNumber: true, cell: (row) => row.coordinatorEpoch },
          { title: "Last write", isNumber: true, cell: (row) => dateTime(row.lastWriteMs) },
        ]),
      ),
    ),
    limits.map(({ message }) => muted(message)),
  ];
}

/** @param {TransactionData} data */
function open({ open: rows, sampledMs, warnings: missing }) {
  const none = noneKnown(param("search") ? "No open transaction matches the search." : "No open transactions.", missing);
  return card(
    { title: "Open", note: rows.total > 0 && `${count(rows.total)}, oldest first`, actions: h(Search, { label: "Search transactional ids" }) },
    dataTable(rows, { label: "Open transactions", none, key: (row) => row.id }, [
      { title: "Transactional id", cell: (row) => clipped(row.id) },
      { title: "State", cell: (row) => badge(row.state, row.state === "Ongoing" ? "info" : "warning") },
      { title: "Partitions", cell: (row) => partitionsByTopic(row.topics) },
      { title: "Open for", isNumber: true, cell: (row) => (row.startMs === null ? UNKNOWN : duration(sampledMs - row.startMs)) },
      { title: "Timeout", isMinor: true, isNumber: true, cell: (row) => duration(row.timeoutMs) },
      { title: "Producer id", isNumber: true, cell: (row) => row.producerId },
      { title: "Epoch", isMinor: true, isNumber: true, cell: (row) => row.producerEpoch },
      { title: "Coordinator", isMinor: true, isNumber: true, cell: (row) => row.coordinator },
    ]),
  );
}
