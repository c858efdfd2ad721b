// The shards of a node, and its hottest partitions.

/** @import { NodeCores, Shard } from "../../types/node.js" */
import { card, facts, page, switcher } from "../components/layout.js";
import { badge, bar, inline, muted, topicLink } from "../components/marks.js";
import { missingNodes } from "../components/nodes.js";
import { loaded, loading } from "../components/notice.js";
import { dataTable, PAGE_ROWS } from "../components/table.js";
import { session } from "../lib/api.js";
import { byteRate, bytes, count, duration, percent, plural, rate } from "../lib/format.js";
import { hrefWith, numberParam } from "../lib/location.js";
import { figuresOf, isPending, useNodes } from "../lib/nodes.js";
import { a, div, header, strong } from "../lib/view.js";

export function Cores() {
  const selected = numberParam("shard");
  const id = numberParam("node") ?? session?.nodeId;
  const cores = useNodes("node/cores", { shard: selected, limit: PAGE_ROWS }, id, 2000);
  const data = figuresOf(cores.data).at(0);
  const ids = [...(cores.data?.ids ?? []), ...(cores.data?.unlisted ?? [])].sort((one, other) => one - other);
  const summary = data ? ` · ${plural(data.shards.length, "shard")} · quorum thread ${percent(data.quorumLoad)} busy` : "";
  return page(
    {
      title: "Cores",
      beside: muted(`Node ${data?.nodeId ?? id}${summary}`),
      actions: ids.length > 1 && switcher("segments", "Node", ids.map((node) => [`Node ${node}`, hrefWith({ node, shard: null }), node === id])),
    },
    loaded(cores, (response) => [
      missingNodes(response, "figures", id),
      response.nodes.some(isPending) && loading(),
      data && [div({ class: "tiles" }, data.shards.map((shard) => tile(shard, shard.id === selected))), hottest(data, selected)],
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
