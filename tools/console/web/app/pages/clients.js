// Who is connected to each node, and who is loud.

/** @import { Client, Clients as NodeClients, QuotaUse } from "../../types/latency.js" */
/** @typedef {Client & { nodeIds: number[] }} Row */
import { Search, checkbox } from "../components/fields.js";
import { card, page } from "../components/layout.js";
import { badge, bar, clipped, inline, muted } from "../components/marks.js";
import { missingNodes } from "../components/nodes.js";
import { loaded } from "../components/notice.js";
import { dataTable, pageOf, sortQuery } from "../components/table.js";
import { UNKNOWN, byteRate, bytes, count, percent, plural, rate } from "../lib/format.js";
import { filter, param } from "../lib/location.js";
import { figuresOf, useNodes } from "../lib/nodes.js";
import { mayOnCluster } from "../lib/permissions.js";
import { h, span } from "../lib/view.js";

const SORTS = /** @type {const} */ (["bytes", "in", "out", "requests", "slow", "quota", "name", "software"]);
const SUMS = /** @type {const} */ (["connections", "requests", "bytesIn", "bytesOut", "slowRequests", "requestRate", "bytesInRate", "bytesOutRate"]);
/** @type {Record<typeof SORTS[number], (row: Row) => number | string>} */
const SORT_KEYS = {
  bytes: (row) => row.bytesInRate + row.bytesOutRate,
  in: (row) => row.bytesInRate,
  out: (row) => row.bytesOutRate,
  requests: (row) => row.requestRate,
  slow: (row) => row.slowRequests,
  quota: (row) => Math.max(-1, ...row.quotas.map(used)),
  name: (row) => row.clientId ?? "",
  software: (row) => softwareOf(row),
};

export function Clients() {
  return page(
    { title: "Clients" },
    loaded(useNodes("node/clients", {}, "all", 3000), (response) => {
      const nodes = figuresOf(response);
      const isPartial = nodes.length < response.ids.length + response.unlisted.length || nodes.some((node) => node.count > node.clients.length);
      return [missingNodes(response, "clients"), connected(totals(nodes), isPartial)];
    }),
  );
}

/** @param {Client} client A node's own connections have these client ids, whatever they are used for. */
export function isBroker({ isFollower, software, clientId }) {
  return isFollower || (software === "corelog" && /^(node-\d+|corelog-(balancer|group-lag))$/.test(clientId ?? ""));
}

/**
 * Sums each client over the nodes. A quota applies to each broker, so the client keeps its highest use.
 * @param {NodeClients[]} nodes
 */
function totals(nodes) {
  /** @type {Map<string, Row>} */
  const rows = new Map();
  for (const { nodeId, clients } of nodes) {
    for (const client of clients) {
      const id = JSON.stringify([client.clientId, client.principal, client.host, softwareOf(client), isBroker(client)]);
      const earlier = rows.get(id);
      const uses = [...client.quotas, ...(earlier?.quotas ?? [])].sort((one, other) => used(one) - used(other));
      const row = { ...client, nodeIds: [...new Set(earlier?.nodeIds).add(nodeId)], quotas: [...new Map(uses.map((use) => [use.key, use])).values()] };
      for (const name of SUMS) row[name] += earlier?.[name] ?? 0;
      rows.set(id, row);
    }
  }
  return [...rows.values()];
}

/**
 * @param {Row[]} everyone
 * @param {boolean} isPartial A node is missing, or has listed only its loudest clients.
 */
function connected(everyone, isPartial) {
  const withBrokers = param("brokers") === "true";
  const all = everyone.filter((row) => withBrokers || !isBroker(row));
  const sorted = sortQuery(SORTS);
  const search = (param("search") ?? "").trim().toLowerCase();
  const rows = all.filter((row) => [row.clientId, row.principal, row.host, softwareOf(row)].some((text) => text?.toLowerCase().includes(search)));
  rows.sort((one, other) => {
    const [left, right] = [one, other].map(SORT_KEYS[sorted.sort]);
    const order = typeof left === "number" ? left - Number(right) : left.localeCompare(String(right), "en", { numeric: true });
    return sorted.order === "asc" ? order : -order;
  });
  const connections = plural(all.reduce((sum, row) => sum + row.connections, 0), "connection");
  return card(
    {
      title: "Connected",
      note: isPartial ? `At least ${connections}; the totals are partial` : connections,
      actions: [checkbox("Brokers", withBrokers, (isOn) => filter({ brokers: isOn ? "true" : null })), h(Search, { label: "Search clients" })],
    },
    dataTable(pageOf(rows), { label: "Clients", none: search ? "No client matches the search." : isPartial ? "No client is known." : "No client is connected.", sorted }, [
      { title: "Client", sort: "name", fills: true, cell: names },
      { title: "Software", sort: "software", isMinor: true, cell: (row) => span({ class: "narrow" }, clipped(softwareOf(row) || UNKNOWN)) },
      { title: "Nodes", isNumber: true, cell: (row) => span({ title: plural(row.connections, "connection") }, row.nodeIds.join(", ")) },
      { title: "In", sort: "in", isNumber: true, cell: (row) => withTotal(byteRate(row.bytesInRate), bytes(row.bytesIn)) },
      { title: "Out", sort: "out", isNumber: true, cell: (row) => withTotal(byteRate(row.bytesOutRate), bytes(row.bytesOut)) },
      { title: "Requests", sort: "requests", isMinor: true, isNumber: true, cell: (row) => withTotal(rate(row.requestRate), count(row.requests)) },
      { title: "Slow", sort: "slow", isMinor: true, isNumber: true, cell: (row) => count(row.slowRequests) },
      { title: "Quota", sort: "quota", cell: (row) => (row.quotas.length === 0 ? muted(mayOnCluster("DESCRIBE_CONFIGS") ? UNKNOWN : "Hidden") : span({ class: "lines" }, row.quotas.map(quota))) },
    ]),
  );
}

/** @param {Client} row */
function names(row) {
  const { clientId, principal, host } = row;
  const name = clientId === null ? muted("Hidden clients") : clipped(clientId || UNKNOWN);
  return span({ class: "lines" }, inline(name, isBroker(row) && badge("Broker")), clientId !== null && muted(clipped(`${principal} · ${host}`)));
}

/** @param {Client} row */
function softwareOf({ software, version }) {
  return `${software} ${version}`.trim();
}

/**
 * @param {string} current
 * @param {string} total
 */
function withTotal(current, total) {
  return span({ class: "lines" }, current, span({ class: "muted", title: "Since its connections were opened" }, total));
}

/** @param {QuotaUse} use */
function quota(use) {
  const label = inline(bar(used(use)), percent(used(use)), use.throttleMs > 0 && badge("Throttled", "warning"));
  return [label, span({ class: "muted", title: `${count(use.rate)} of ${count(use.limit)}` }, use.key)];
}

/** @param {QuotaUse} use */
function used({ rate: current, limit }) {
  return limit > 0 ? current / limit : 0;
}
