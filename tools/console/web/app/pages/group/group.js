// One group: its lag over time, and tabs for partitions, members, rebalances, deliveries and configs.

/** @import { Group as GroupData, GroupPartition } from "../../../types/groups.js" */
import { Search, changeButton } from "../../components/fields.js";
import { page, stats, switcher, toolbar } from "../../components/layout.js";
import { clipped, clipping, inline, muted, partitionsByTopic, sparkline, topicLink } from "../../components/marks.js";
import { loaded, noneKnown, notice, scopeNote, warnings } from "../../components/notice.js";
import { dataTable, pageOf, pageQuery, sortQuery } from "../../components/table.js";
import { UNKNOWN, count, figure, plural, sentence } from "../../lib/format.js";
import { observe } from "../../lib/history.js";
import { href, param } from "../../lib/location.js";
import { afterPermissions, mayOnCluster, usePermissions } from "../../lib/permissions.js";
import { useGet } from "../../lib/poll.js";
import { a, div, h, span, useState } from "../../lib/view.js";
import { deletedLag, groupName, stateBadge, totalLag, typeName } from "../groups.js";
import { Configs } from "./configs.js";
import { DeleteGroup } from "./delete.js";
import { Deliveries } from "./deliveries.js";
import { LagPlot } from "./lag.js";
import { Rebalances } from "./rebalances.js";
import { ResetOffsets } from "./reset.js";

const TABS = ["partitions", "members", "rebalances"];
const NOT_READY =
  "No task is assigned. A source topic is missing, an internal topic is not created yet, or partition counts do not fit the topology. " +
  "The coordinator sends the cause to the members, so see the application's log.";

/** @param {{ id: string, tab?: string }} props */
export function Group({ id, tab: requested }) {
  const sorted = sortQuery(/** @type {const} */ (["name", "lag"]));
  const may = usePermissions({ group: id });
  const group = afterPermissions(may, useGet("group", { id, ...pageQuery(), ...sorted }));
  const [isResetting, setResetting] = useState(false);
  const [isDeleting, setDeleting] = useState(false);
  const { data } = group;
  const hasConfigs = data?.type !== "classic" && may("DESCRIBE_CONFIGS");
  const hasDeliveries = data?.type === "share" && (hasConfigs || mayOnCluster("CLUSTER_ACTION"));
  const tabs = [...TABS, hasDeliveries && "deliveries", hasConfigs && "configs"].filter((known) => typeof known === "string");
  const tab = tabs.find((known) => known === requested) ?? tabs[0];
  return page(
    {
      title: groupName(id),
      parent: ["Groups", href(["groups"])],
      beside: data && stateBadge(data.state),
      actions: data && [
        may("DELETE") && changeButton("Delete", () => setDeleting(true)),
        may("READ") && changeButton("Reset offsets", () => setResetting(true)),
      ],
    },
    loaded(group, (shown) => [
      warnings(shown.warnings),
      shown.state === "NotReady" && notice("warning", NOT_READY),
      shown.deletedLag !== null && notice("warning", `Of its lag, ${count(shown.deletedLag)} records are deleted, so the group cannot read them.`),
      figures(shown),
      scopeNote(),
      h(LagPlot, { group: shown }),
      switcher("tabs", "Group", tabs.map((to) => [sentence(to), href(["groups", id, to]), to === tab])),
      tab === "partitions" && [toolbar(h(Search, { label: "Search topics" })), div({ class: "card" }, partitions(shown, sorted))],
      tab === "members" && div({ class: "card" }, members(shown)),
      tab === "rebalances" && h(Rebalances, { group: id }),
      tab === "deliveries" && h(Deliveries, { group: id, hasConfigs }),
      tab === "configs" && h(Configs, { group: id, type: shown.type, mayEdit: may("ALTER_CONFIGS") }),
    ]),
    isDeleting && data && h(DeleteGroup, { group: data, onClose: () => setDeleting(false) }),
    isResetting && h(ResetOffsets, { group: id, topics: data?.topics.map(({ topic }) => topic) ?? [], onClose: () => setResetting(false) }),
  );
}

/** @param {GroupData} group */
function figures(group) {
  return stats([
    ["Lag", totalLag(group)],
    ["Members", figure(group.memberCount)],
    ["Topics", figure(group.topicCount)],
    ["Type", typeName(group)],
    group.assignor !== "" && ["Assignor", clipped(group.assignor)],
    group.epoch !== null && ["Epoch", group.epoch],
    ["Coordinator", `Broker ${group.coordinator}`],
  ]);
}

/**
 * @param {GroupData} group
 * @param {{ sort: string, order: string }} sorted
 */
function partitions(group, sorted) {
  const clientIds = new Map(group.members.map(({ id, clientId }) => [id, clientId]));
  /** @param {GroupPartition} row */
  const owner = ({ members: ids }) => {
    if (ids.length !== 1) return ids.length === 0 ? muted(group.memberCount === null ? "Unknown" : "Unassigned") : plural(ids.length, "member");
    const name = clientIds.get(ids[0]) || ids[0];
    return span({ ...clipping(name), title: ids[0] }, name);
  };
  /** @param {GroupPartition} row */
  const position = ({ topic, partition, offset }) =>
    offset === null ? UNKNOWN : a({ href: href(["topics", topic, "records"], { from: "offset", partition, offset }) }, count(offset));
  const none = param("search") ? "No topic matches the search." : noneKnown("The group has no offsets and no assignment.", group.warnings);
  return dataTable(group.partitions, { label: "Partitions", none: group.topicCount === null ? "The offsets are unknown." : none, key: (row) => `${row.topic} ${row.partition}`, sorted }, [
    { title: "Topic", sort: "name", cell: (row) => topicLink(row.topic) },
    { title: "Partition", isNumber: true, cell: (row) => row.partition },
    { title: "Member", isMinor: true, cell: owner },
    { title: group.type === "share" ? "Start offset" : "Committed offset", isNumber: true, cell: position },
    { title: "End offset", isMinor: true, isNumber: true, cell: (row) => count(row.endOffset) },
    { title: "Lag", sort: "lag", isNumber: true, cell: (row) => inline(lagCell(group, [row.topic, row.partition], row.lag), deletedLag(row)) },
  ]);
}

/** @param {GroupData} group */
function members(group) {
  return dataTable(pageOf(group.members), { label: "Members", none: group.memberCount === null ? "The members are unknown." : "The group has no members.", key: (row) => row.id }, [
    { title: "Client id", cell: (row) => clipped(row.clientId) },
    { title: "Member id", isMinor: true, cell: (row) => muted(clipped(row.id)) },
    group.members.some(({ instanceId }) => instanceId !== null) && { title: "Instance id", cell: (row) => clipped(row.instanceId ?? UNKNOWN) },
    { title: "Host", isMinor: true, cell: (row) => row.host },
    group.epoch !== null && { title: "Epoch", isNumber: true, cell: (row) => row.epoch ?? UNKNOWN },
    { title: "Assignment", cell: (row) => partitionsByTopic(row.assignment) },
    { title: "Lag", isNumber: true, cell: (row) => lagCell(group, [row.id], row.lag, group.lagPartial) },
  ]);
}

/**
 * @param {GroupData} group
 * @param {(string | number)[]} name
 * @param {string | null} lag
 */
function lagCell({ id, sampledMs, warnings: missing }, name, lag, lagPartial = false) {
  return inline(sparkline(observe(["lag", id, ...name], sampledMs, lagPartial && missing.length > 0 ? null : lag)), totalLag({ lag, lagPartial }));
}
