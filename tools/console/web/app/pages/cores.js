// The shards of the node that serves the page, and its hottest partitions.

/** @import { NodeCores, Shard } from "../../types/node.js" */
import { card, facts, page } from "../components/layout.js";
import { badge, bar, inline, muted, topicLink } from "../components/marks.js";
import { loaded } from "../components/notice.js";
import { dataTable, PAGE_ROWS } from "../components/table.js";
import { session } from "../lib/api.js";
import { byteRate, bytes, count, duration, percent, plural, rate } from "../lib/format.js";
import { hrefWith, numberParam } from "../lib/location.js";
import { useGet } from "../lib/poll.js";
import { a, div, header, strong } from "../lib/view.js";

export function Cores() {
  const selected = numberParam("shard");
  const cores = useGet("node/cores", { shard: selected, limit: PAGE_ROWS }, 2000);
  const { data } = cores;
  const summary = data ? ` · ${plural(data.shards.length, "shard")} · quorum thread ${percent(data.quorumLoad)} busy` : "";
  return page(
    { title: "Cores", beside: muted(`Node ${session?.nodeId}${summary}`) },
    loaded(cores, (node) => [
      div({ class: "tiles" }, node.shards.map((shard) => tile(shard, shard.id === selected))),
      hottest(node, selected),
    ]),
  );
}

/**
 * @param {Shard} shard
 * @param {boolean} isSelected
 */
function tile(shard, isSelected) {
  return a(
    { class: "card tile", href: hrefWith({ shard: isSelected ? null : shard.id }), "aria-current": isSelected ? "true" : undefined },
    header(`Shard ${shard.id}`, strong(percent(shard.load))),
    bar(shard.load),
    facts([
      ["Partitions", `${count(shard.partitions)} (leads ${count(shard.leaders)})`],
      ["Connections", count(shard.connections)],
      ["Requests", rate(shard.requests)],
      ["Received", byteRate(shard.received)],
      ["Sent", byteRate(shard.sent)],
      ["Produce p99", duration(shard.produce.p99)],
    ]),
  );
}

/**
 * @param {NodeCores} node
 * @param {number | undefined} shard
 */
function hottest({ partitions, partitionsCount }, shard) {
  const top = Math.max(1, ...partitions.map(({ bytesIn }) => bytesIn));
  return card(
    {
      title: shard === undefined ? "Hottest partitions" : `Hottest partitions of shard ${shard}`,
      note: partitionsCount > partitions.length && `${partitions.length} of ${count(partitionsCount)}`,
      actions: shard !== undefined && a({ href: hrefWith({ shard: null }) }, "All shards"),
    },
    dataTable({ rows: partitions }, { label: "Hottest partitions", none: "No partitions." }, [
      { title: "Topic", cell: (row) => topicLink(row.topic) },
      { title: "Partition", isNumber: true, cell: (row) => row.partition },
      { title: "Shard", isNumber: true, cell: (row) => row.shard },
      { title: "Role", isMinor: true, cell: (row) => (row.isOffline ? badge("Offline", "critical") : row.isLeader ? badge("Leader", "info") : badge("Follower")) },
      { title: "Bytes in", isNumber: true, cell: (row) => inline(byteRate(row.bytesIn), bar(row.bytesIn / top, "info")) },
      { title: "Records in", isMinor: true, isNumber: true, cell: (row) => rate(row.recordsIn) },
      { title: "Size", isMinor: true, isNumber: true, cell: (row) => bytes(row.sizeBytes) },
    ]),
  );
}
