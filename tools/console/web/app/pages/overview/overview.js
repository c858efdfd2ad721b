// The cluster at a glance, with its problems on top.

/** @import { Overview as Cluster, Quorum } from "../../../types/overview.js" */
/** @import { Problem } from "../../../types/problems.js" */
import { card, page, stats } from "../../components/layout.js";
import { badge, muted, replicaList, topicLink } from "../../components/marks.js";
import { exceptDenied, loaded, notice, scopeNote, warnings } from "../../components/notice.js";
import { dataTable, pageQuery } from "../../components/table.js";
import { get, session } from "../../lib/api.js";
import { UNKNOWN, count, duration, figure, plural, sentence } from "../../lib/format.js";
import { href } from "../../lib/location.js";
import { mayOnCluster } from "../../lib/permissions.js";
import { useGet, usePoll } from "../../lib/poll.js";
import { a, details, div, h, strong, summary } from "../../lib/view.js";
import { manualLink } from "../manual.js";
import { Moves } from "./balancer.js";
import { Brokers, disks, softwareName } from "./brokers.js";
import { useCheckedProblems } from "./late-transactions.js";
import { Traffic } from "./traffic.js";

const INTERVAL_MS = 5000;
const PENDING_INTERVAL_MS = 500;
/** As in the alert LatencyBudgetBurning. */
const LATE_SHARE_MAX = 0.005;
const STATES = { offline: "Offline", under_min_isr: "Under min ISR", under_replicated: "Under-replicated" };

export function Overview() {
  const heading = { title: "Overview", beside: muted(`Cluster ${session?.clusterId}`) };
  return page(heading, session?.state === "controller" ? h(ControllerOverview, {}) : h(ClusterOverview, {}));
}

function ControllerOverview() {
  return div({ class: "stack" }, loaded(useGet("node/problems", {}), (node) => node.problems.map(problemNotice)), h(Traffic, {}));
}

/** @param {Problem} problem */
export function problemNotice(problem) {
  const { severity, others = [] } = problem;
  const rest = others.length > 0 && details(summary(plural(others.length, "more cause")), others.map((other) => div(problemText(other))));
  return notice(severity, problemText(problem), rest);
}

/** @param {Problem} problem */
function problemText({ kind, title, cause, manual, requests }) {
  const link = requests && [a({ href: href(["slow-requests"], requests) }, "Show the requests"), " · "];
  const transactions = kind === "hanging_transaction" && [a({ href: href(["transactions"]) }, "Show the transactions"), " · "];
  return [strong(title), div(cause, " ", link, transactions, manual && manualLink(manual, "What to do"))];
}

function ClusterOverview() {
  let isPending = false;
  /** @param {AbortSignal} signal */
  const load = async (signal) => {
    isPending = false;
    const cluster = await get("overview", pageQuery(), signal);
    isPending = cluster.hasPendingNodes === true;
    return cluster;
  };
  const overview = usePoll(JSON.stringify(pageQuery()), load, () => (isPending ? PENDING_INTERVAL_MS : INTERVAL_MS));
  const { data } = overview;
  const checked = useCheckedProblems(data?.problems ?? []);
  const mayDescribe = mayOnCluster("DESCRIBE");
  return div(
    { class: "stack" },
    loaded(overview, (cluster) => [problems({ ...cluster, problems: checked.problems }, !overview.error && !checked.isPending), figures(cluster), scopeNote()]),
    mayDescribe && h(Traffic, {}),
    data && [
      h(Brokers, { brokers: data.brokers }),
      unhealthyPartitions(data),
      mayDescribe && h(Moves, { hasQuorum: data.quorum !== null }),
      mayDescribe && div({ class: "columns" }, data.quorum && quorum(data.quorum), disks(data.brokers)),
    ],
  );
}

/**
 * @param {Cluster} cluster
 * @param {boolean} isCurrent
 */
function problems(cluster, isCurrent) {
  const missing = exceptDenied(cluster.warnings);
  const scope = session?.hasAcls ? "the topics that you may describe are in sync." : "all replicas are in sync. This node has no alert.";
  const isHealthy = isCurrent && !cluster.hasPendingNodes && cluster.problems.length === 0 && missing.length === 0;
  return div(
    { class: "stack tight", role: "region", "aria-label": "Problems" },
    cluster.problems.map(problemNotice),
    warnings(missing),
    isHealthy && notice("good", strong("No problems. "), `All brokers are up and ${scope}`),
  );
}

/** @param {Cluster} cluster */
function figures({ brokers, topicCount, partitionCount, underReplicated, underMinIsr, offline, latencyBudget }) {
  const upCount = brokers.filter(({ state }) => state === "up").length;
  return stats([
    ["Brokers up", `${upCount} of ${brokers.length}`, upCount < brokers.length && "critical"],
    ["Topics", count(topicCount)],
    ["Partitions", count(partitionCount)],
    ["Under-replicated", figure(underReplicated.count), underReplicated.count !== 0 && "warning"],
    ["Under min ISR", figure(underMinIsr.count), Boolean(underMinIsr.count) && "critical"],
    ["Offline", figure(offline.count), offline.count !== 0 && "critical"],
    latencyBudget ? withinBudget(latencyBudget) : false,
  ]);
}

/**
 * @param {NonNullable<Cluster["latencyBudget"]>} budget
 * @returns {[string, ReturnType<typeof div>, string | false]}
 */
function withinBudget({ budgetMs, count: total, lateCount, missingBrokers }) {
  // It is rounded down, so that a late Produce never shows as 100%.
  const share = total === 0 ? UNKNOWN : `${Math.floor(((total - lateCount) * 100_000) / total) / 1000}%`;
  const missing = missingBrokers.length > 0 && `without ${missingBrokers.length > 1 ? "brokers" : "broker"} ${missingBrokers.join(", ")}`;
  const late = `${count(lateCount)} of ${plural(total, "Produce")} in the last 10 minutes took longer${missing ? `, ${missing}` : ""}.`;
  const title = `${late} Each Produce counts against the threshold of its own time, also after corelog.slow.request.ms has changed.`;
  const label = `Produces within ${budgetMs === null ? "budget" : `${budgetMs} ms`}${missing ? " (partial)" : ""}`;
  return [label, div({ title }, share), lateCount > total * LATE_SHARE_MAX && "warning"];
}

/** @param {Cluster} cluster */
function unhealthyPartitions({ unhealthy }) {
  if (unhealthy.total === 0) return null;
  return card(
    { title: "Unhealthy partitions" },
    div(
      { class: "short" },
      dataTable(unhealthy, { label: "Unhealthy partitions", none: "" }, [
        { title: "Topic", cell: (row) => topicLink(row.topic) },
        { title: "Partition", isNumber: true, cell: (row) => row.partition },
        { title: "State", cell: ({ state }) => badge(STATES[state], state === "under_replicated" ? "warning" : "critical") },
        { title: "Replicas", cell: replicaList },
      ]),
    ),
  );
}

/** @param {Quorum} state */
function quorum({ leaderEpoch, highWatermark, replicas }) {
  // The browser's clock may differ from the leader's.
  const now = Math.max(...replicas.map(({ lastFetchMs }) => lastFetchMs ?? 0));
  return card(
    { title: "Quorum", note: `Epoch ${leaderEpoch} · high watermark ${count(highWatermark)}` },
    dataTable({ rows: replicas }, { label: "Quorum", none: "No replicas." }, [
      { title: "Node", cell: (row) => row.id },
      { title: "Role", cell: (row) => badge(sentence(row.role), row.role === "leader" ? "info" : "neutral") },
      { title: "Software", isMinor: true, cell: softwareName },
      { title: "Log end offset", isMinor: true, isNumber: true, cell: (row) => (row.logEndOffset === "-1" ? UNKNOWN : count(row.logEndOffset)) },
      { title: "Lag", isNumber: true, cell: (row) => (row.logEndOffset === "-1" ? UNKNOWN : count(row.lag)) },
      {
        title: "Last fetch",
        isNumber: true,
        cell: (row) => (row.role === "leader" || row.lastFetchMs === null ? UNKNOWN : `${duration(now - row.lastFetchMs)} ago`),
      },
    ]),
  );
}
