// The slowest requests of a period, with the causes that their nodes gave them.

/** @import { CauseSummary, SlowRequest, SlowRequests as Figures, WaitingRequest } from "../../types/latency.js" */
import { card, page, switcher, toolbar } from "../components/layout.js";
import { badge, clipped, inline, muted, topicLink } from "../components/marks.js";
import { missingNodes } from "../components/nodes.js";
import { empty, loaded, notice } from "../components/notice.js";
import { dataTable, pageOf } from "../components/table.js";
import { UNKNOWN, clock, count, dateTime, duration, plural } from "../lib/format.js";
import { choiceParam, href, hrefWith, numberParam, param } from "../lib/location.js";
import { figuresOf, isPending, useNodes } from "../lib/nodes.js";
import { a, span, strong } from "../lib/view.js";
import { manualLink } from "./manual.js";

const PERIODS = { "10m": 600, "1h": 3600, "24h": 86_400 };
const MINUTE_MS = 60_000;
const REQUESTS_MAX = 500;
const WAITING_MAX = 10;
const STAGES = /** @type {const} */ ([
  ["queueMs", "queue"],
  ["localMs", "local"],
  ["remoteMs", "remote"],
  ["throttleMs", "throttle"],
  ["responseQueueMs", "response queue"],
  ["sendMs", "send"],
]);

export function SlowRequests() {
  const [since, until, node, cause] = [numberParam("since"), numberParam("until"), numberParam("node"), param("cause")];
  const periods = /** @type {(keyof typeof PERIODS)[]} */ (Object.keys(PERIODS));
  const period = since === undefined ? choiceParam("last", periods) : undefined;
  const query = { since, until, seconds: period && PERIODS[period], cause, limit: REQUESTS_MAX };
  const slow = useNodes("node/slow-requests", query, node ?? "all");
  const filters = [node !== undefined && `node ${node}`, cause !== undefined && `cause ${cause}`].filter(Boolean);
  return page(
    {
      title: "Slow requests",
      beside: since !== undefined && muted(minutes(since, until)),
      actions: switcher("segments", "Period", periods.map((last) => [last, hrefWith({ last, since: null, until: null, skip: null }), last === period])),
    },
    filters.length > 0 && toolbar(muted(`Only ${filters.join(" and ")}`), a({ href: hrefWith({ node: null, cause: null, skip: null }) }, "Show all")),
    loaded(slow, (response) => {
      const nodes = figuresOf(response);
      const causes = nodes.flatMap(({ nodeId, causes }) => causes.map((row) => ({ ...row, nodeId })));
      const requests = nodes.flatMap(({ nodeId, requests }) => requests.map((row) => ({ ...row, nodeId })));
      const current = [...nodes.flatMap(stalls), ...waiting(nodes)];
      const none = !response.nodes.some(isPending) && nodes.length > 0 && current.length === 0 && empty(`No slow requests in this period on ${nodes.map(({ nodeId }) => `node ${nodeId}`).join(", ")}.`);
      return [missingNodes(response, "slow requests", node), current, causes.length === 0 ? none : [summary(causes), slowest(requests)]];
    }),
  );
}

/**
 * The address of the requests around a point of a plot.
 * @param {number} since
 * @param {number} until
 * @param {number} [node]
 */
export function slowRequestsHref(since, until, node) {
  return href(["slow-requests"], { since: Math.round(since), until: Math.round(until), node });
}

/**
 * The nodes keep whole minutes.
 * @param {number} since
 * @param {number | undefined} until
 */
function minutes(since, until) {
  const end = until === undefined ? "now" : clock(until - (until % MINUTE_MS) + MINUTE_MS).slice(0, 5);
  return `${dateTime(since).slice(0, 16)} to ${end}`;
}

/** @param {Figures} figures */
function stalls({ nodeId, stuck, silent }) {
  return [
    ...stuck.map(({ name }) => notice("critical", strong(`Node ${nodeId}: ${name} is stuck. `), manualLink("sick-nodes.md#what-to-do", "What to do"))),
    ...silent.map(({ core, cause, culprit, blockedMs }) =>
      blockedMs === null
        ? notice("warning", strong(`Node ${nodeId}: core ${core} did not respond. `), "Its requests may be waiting, and cannot be listed.")
        : notice("warning", strong(`Node ${nodeId}: shard ${core} has been blocked for ${duration(blockedMs)} (${cause}: ${culprit}). `), "Its requests are waiting, and cannot be listed."),
    ),
  ];
}

/**
 * A card, unless no request is waiting.
 * @param {Figures[]} nodes
 */
function waiting(nodes) {
  const all = nodes.flatMap(({ nodeId, waiting: rows }) => rows.map((row) => ({ ...row, nodeId })));
  const rows = all.toSorted((one, other) => other.delayMs - one.delayMs).slice(0, WAITING_MAX);
  const total = nodes.reduce((sum, { waitingCount }) => sum + waitingCount, 0);
  if (rows.length === 0) return [];
  const table = dataTable({ rows }, { label: "Waiting requests", none: "" }, [
    { title: "Node", isMinor: true, isNumber: true, cell: (row) => row.nodeId },
    { title: "Request", cell: request },
    { title: "Client", isMinor: true, cell: client },
    { title: "Waiting", isNumber: true, cell: (row) => duration(row.delayMs) },
    { title: "Cause", fills: true, cell: explanation },
  ]);
  return [card({ title: "Still waiting", note: total > rows.length ? `The longest ${rows.length} of ${count(total)}` : plural(total, "request") }, table)];
}

/** @param {(CauseSummary & { nodeId: number })[]} causes */
function summary(causes) {
  const rows = causes.toSorted((one, other) => other.count - one.count);
  return card(
    {
      title: "Causes",
      note: plural(rows.reduce((sum, row) => sum + row.count, 0), "slow request"),
      actions: manualLink("slow-requests.md#causes", "What to do"),
    },
    dataTable({ rows }, { label: "Causes", none: "" }, [
      { title: "Node", cell: (row) => row.nodeId },
      { title: "Cause", cell: (row) => a({ href: hrefWith({ node: row.nodeId, cause: row.cause, skip: null }) }, row.cause) },
      { title: "Culprit", wraps: true, cell: (row) => row.culprit ?? UNKNOWN },
      { title: "Requests", isNumber: true, cell: (row) => count(row.count) },
      { title: "Worst", isNumber: true, cell: (row) => duration(row.worstMs) },
    ]),
  );
}

/** @param {(SlowRequest & { nodeId: number })[]} requests */
function slowest(requests) {
  const rows = requests.toSorted((one, other) => other.delayMs - one.delayMs);
  return card(
    { title: "Slowest requests" },
    dataTable(pageOf(rows), { label: "Slowest requests", none: "None of them was among the worst of its minute." }, [
      { title: "Ended", cell: (row) => span({ title: dateTime(row.time) }, clock(row.time)) },
      { title: "Node", isMinor: true, isNumber: true, cell: (row) => row.nodeId },
      { title: "Request", cell: request },
      { title: "Client", isMinor: true, cell: client },
      { title: "Time", isNumber: true, cell: times },
      { title: "Cause", fills: true, cell: explanation },
    ]),
  );
}

/** @param {WaitingRequest} row */
function explanation({ cause, culprit }) {
  return span({ class: "lines" }, span(badge(cause, "warning")), clipped(culprit));
}

/** @param {WaitingRequest} row */
function request({ api, topic, partition }) {
  return span({ class: "lines narrow" }, api, topic !== null && inline(topicLink(topic), muted(String(partition))));
}

/** @param {WaitingRequest} row */
function client({ clientId, principal, address }) {
  if (clientId === null) return muted("Hidden");
  return span({ class: "lines narrow" }, clipped(clientId || UNKNOWN), muted(clipped(`${principal} · ${address}`)));
}

/**
 * The total, and the stages that make up a tenth of it or more.
 * @param {SlowRequest} row
 */
function times(row) {
  /** @param {typeof STAGES[number][]} stages */
  const text = (stages) => stages.map(([key, name]) => `${name} ${duration(row[key])}`).join(", ");
  return span({ class: "lines", title: text([...STAGES]) }, duration(row.totalMs), muted(text(STAGES.filter(([key]) => row[key] >= row.totalMs / 10))));
}
