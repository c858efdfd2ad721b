// One broker: its problems, figures and disks, and tabs for replicas, load, links, reassignments and configs.

/** @import { BrokerDetails } from "../../../types/broker.js" */
/** @import { Link } from "../../../types/node.js" */
import { configTable } from "../../components/configs.js";
import { Search } from "../../components/fields.js";
import { card, page, stats, switcher, toolbar } from "../../components/layout.js";
import { badge, clipped, inline, muted, replicaList, topicLink } from "../../components/marks.js";
import { missingNodes } from "../../components/nodes.js";
import { failure, loaded, noneKnown, notice, scopeNote, warnings } from "../../components/notice.js";
import { dataTable, pageQuery, sortQuery } from "../../components/table.js";
import { UNKNOWN, bytes, count, duration, figure, percent, sentence } from "../../lib/format.js";
import { href, param } from "../../lib/location.js";
import { figuresOf, useNodes } from "../../lib/nodes.js";
import { mayOnCluster } from "../../lib/permissions.js";
import { useGet } from "../../lib/poll.js";
import { div, h } from "../../lib/view.js";
import { brokerSize, diskUsage, softwareName, stateBadge } from "../overview/brokers.js";
import { useCheckedProblems } from "../overview/late-transactions.js";
import { problemNotice } from "../overview/overview.js";
import { Plots } from "../overview/traffic.js";
import { Reassignments } from "./reassignments.js";

const TONES = /** @type {const} */ ({ offline: "critical", out_of_sync: "warning", leader: "info", follower: "neutral" });

/** @param {{ id: string, tab?: string }} props */
export function Broker({ id, tab: requested }) {
  const tabs = ["replicas", ...(mayOnCluster("DESCRIBE") ? ["load", "links", "reassignments"] : []), mayOnCluster("DESCRIBE_CONFIGS") && "configs"].filter((name) => name !== false);
  const tab = tabs.find((known) => known === requested) ?? tabs[0];
  const sorted = sortQuery(/** @type {const} */ (["state", "name", "size"]));
  const broker = useGet("broker", { id, ...pageQuery(), ...sorted });
  const { data } = broker;
  return page(
    {
      title: `Broker ${id}`,
      parent: ["Brokers", href(["brokers"])],
      beside: data && [stateBadge({ ...data, error: data.logDirsError }), data.host !== null && muted(`${data.host}:${data.port}`), data.software !== null && muted(softwareName(data))],
    },
    loaded(broker, (shown) => [
      shown.problems.map(problemNotice),
      mayOnCluster("DESCRIBE") && h(Alerts, { id: shown.id, key: shown.id }),
      warnings(shown.warnings),
      figures(shown),
      scopeNote(),
      mayOnCluster("DESCRIBE") && disks(shown),
      switcher("tabs", "Broker", tabs.map((to) => [sentence(to), href(["brokers", id, to]), to === tab])),
      tab === "replicas" && [toolbar(h(Search, { label: "Search topics" })), div({ class: "card" }, replicas(shown, sorted))],
      tab === "load" && h(Plots, { only: shown.id }),
      tab === "links" && h(Links, { id: shown.id, key: shown.id }),
      tab === "reassignments" && h(Reassignments, { broker: shown.id }),
      tab === "configs" && configs(shown),
    ]),
  );
}

/**
 * The problems that only the node's own metrics show.
 * @param {{ id: number }} props
 */
function Alerts({ id }) {
  const { data, error } = useNodes("node/problems", {}, id);
  const { problems } = useCheckedProblems(figuresOf(data).flatMap((node) => node.problems));
  return [problems.map(problemNotice), error ? failure(error, " Alerts may be missing.") : data && missingNodes(data, "alerts", id)];
}

/** @param {{ id: number }} props */
function Links({ id }) {
  return loaded(useNodes("node/links", {}, id), (response) => [
    missingNodes(response, "links", id),
    figuresOf(response).map(({ links }) =>
      div(
        { class: "card" },
        dataTable({ rows: links }, { label: "Links", none: "This node has no connection to another node." }, [
          { title: "Peer", fills: true, cell: (row) => clipped(`${sentence(row.role)} ${row.peer}`) },
          { title: "Round trip", isNumber: true, cell: (row) => duration(row["round-trip-ms"]) },
          { title: "Retransmissions", isNumber: true, hint: "Of the TCP segments sent since the start, without those that the peer already had", cell: retransmissions },
          { title: "Pipelined", hint: "Whether several replica fetches may be in flight", cell: (row) => (row.role === "controller" ? UNKNOWN : row["fetch-window"] ? "Yes" : "No") },
        ]),
      ),
    ),
  ]);
}

/** @param {Link} link */
function retransmissions({ "retransmissions-total": again, "duplicates-total": duplicates = 0, "segments-total": all }) {
  if (again === undefined || !all) return UNKNOWN;
  const lost = Math.max(0, again - duplicates);
  return `${count(lost)} (${percent(lost / all)})`;
}

/** @param {BrokerDetails} broker */
function figures({ leaderCount, replicaCount, outOfSyncCount, offlineCount, logDirs, rack }) {
  return stats([
    ["Leaders", count(leaderCount)],
    ["Replicas", count(replicaCount)],
    ["Out of sync", figure(outOfSyncCount), outOfSyncCount !== 0 && "warning"],
    ["Offline", figure(offlineCount), offlineCount !== 0 && "critical"],
    mayOnCluster("DESCRIBE") && ["Size", brokerSize(logDirs)],
    rack !== null && ["Rack", clipped(rack)],
  ]);
}

/** @param {BrokerDetails} broker */
function disks({ logDirs, logDirsError }) {
  const none = logDirsError?.message ?? "A broker reports its log directories only while it is up.";
  return card(
    { title: "Disks" },
    dataTable({ rows: logDirs ?? [] }, { label: "Disks", none, key: (row) => row.path }, [
      { title: "Log directory", fills: true, cell: (row) => clipped(row.path) },
      { title: "Used", cell: (row) => inline(diskUsage(row), row.cordoned && badge("Cordoned", "warning")) },
      { title: "Replicas", isMinor: true, isNumber: true, cell: (row) => (row.error ? UNKNOWN : count(row.replicaCount)) },
      { title: "Size", isMinor: true, isNumber: true, hint: "The size of its replicas", cell: (row) => (row.error ? UNKNOWN : bytes(row.sizeBytes)) },
      { title: "Free", isNumber: true, cell: (row) => bytes(row.usableBytes) },
      { title: "Capacity", isMinor: true, isNumber: true, cell: (row) => bytes(row.totalBytes) },
    ]),
  );
}

/**
 * @param {BrokerDetails} broker
 * @param {{ sort: string, order: string }} sorted
 */
function replicas({ replicas: rows, logDirs }, sorted) {
  const none = param("search") ? "No topic matches the search." : noneKnown("There are no replicas on this broker.");
  return dataTable(rows, { label: "Replicas", none, key: (row) => `${row.topic} ${row.partition}`, sorted }, [
    { title: "Topic", sort: "name", cell: (row) => topicLink(row.topic) },
    { title: "Partition", isNumber: true, cell: (row) => row.partition },
    { title: "State", sort: "state", cell: (row) => inline(badge(sentence(row.state), TONES[row.state]), row.leader === null && badge("No leader", "critical")) },
    { title: "Replicas", isMinor: true, cell: replicaList },
    logDirs !== null && logDirs.length > 1 && { title: "Log directory", isMinor: true, cell: (row) => clipped(row.logDir ?? UNKNOWN) },
    mayOnCluster("DESCRIBE") && { title: "Size", sort: "size", isNumber: true, cell: (row) => bytes(row.sizeBytes) },
  ]);
}

/** @param {BrokerDetails} broker */
function configs({ state, configs: { rows, error } }) {
  if (error) return failure(error);
  return [
    state !== "up" && notice("info", "A broker reports its own configs only while it is up. These are the dynamic configs of all brokers."),
    configTable(rows, { own: "broker", none: "No dynamic config is set for all brokers." }),
  ];
}
