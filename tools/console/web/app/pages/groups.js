/** @import { GroupRow, GroupType } from "../../types/groups.js" */
import { Search } from "../components/fields.js";
import { page, switcher, toolbar } from "../components/layout.js";
import { badge, clipped, clipping, inline, muted, sparkline } from "../components/marks.js";
import { loaded, noneKnown, scopeNote, warnings } from "../components/notice.js";
import { dataTable, pageQuery, sortQuery } from "../components/table.js";
import { count, sentence } from "../lib/format.js";
import { observe } from "../lib/history.js";
import { href, hrefWith, param } from "../lib/location.js";
import { useGet } from "../lib/poll.js";
import { a, div, h, span } from "../lib/view.js";

/** @type {GroupType[]} */
const TYPES = ["classic", "consumer", "share", "streams"];

export function Groups() {
  return page({ title: "Groups" }, h(GroupList, { topic: undefined }));
}

/** @param {{ topic?: string }} props With `topic`, the groups that have offsets for it or hold its partitions. */
export function GroupList({ topic }) {
  const type = TYPES.find((known) => known === param("type"));
  const sorted = sortQuery(/** @type {const} */ (["name", "lag", "state"]));
  const groups = useGet("groups", { ...pageQuery(), ...sorted, type, topic });
  const isFiltered = type !== undefined || param("search") !== undefined;
  const none = isFiltered ? "No group matches." : topic ? "No group reads this topic." : "There are no groups.";
  /** @type {(row: GroupRow, list: NonNullable<typeof groups.data>) => ReturnType<typeof sparkline>} */
  const trend = ({ id, lag, lagPartial }, { sampledMs, warnings: missing }) =>
    sparkline(observe(topic ? ["lag of topic", id, topic] : ["lag", id], sampledMs, lagPartial && missing.length > 0 ? null : lag));
  return div(
    { class: "stack" },
    toolbar(
      h(Search, { label: "Search groups" }),
      switcher("segments", "Type", [undefined, ...TYPES].map((to) => [sentence(to ?? "all"), hrefWith({ type: to, skip: null }), to === type])),
    ),
    loaded(groups, (data) => [
      warnings(data.warnings),
      div(
        { class: "card" },
        dataTable(data, { label: "Groups", none: noneKnown(none, data.warnings), key: (row) => row.id, sorted }, [
          { title: "Group", sort: "name", cell: ({ id }) => a({ ...clipping(id), href: href(["groups", id]) }, groupName(id)) },
          { title: "State", sort: "state", cell: (row) => inline(stateBadge(row.state), row.error && muted(clipped(row.error.message))) },
          { title: "Type", isMinor: true, cell: (row) => clipped(typeName(row)) },
          { title: "Members", isMinor: true, isNumber: true, cell: (row) => count(row.memberCount) },
          { title: "Topics", isMinor: true, isNumber: true, cell: (row) => count(row.topicCount) },
          { title: "Coordinator", isMinor: true, isNumber: true, cell: (row) => row.coordinator },
          { title: "Lag", sort: "lag", isNumber: true, cell: (row) => inline(trend(row, data), totalLag(row), deletedLag(row)) },
        ]),
      ),
      scopeNote(),
    ]),
  );
}

/** @param {string} id */
export function groupName(id) {
  return id === "" ? muted("(empty id)") : id;
}

/** @param {Pick<GroupRow, "type" | "protocolType">} group */
export function typeName({ type, protocolType }) {
  return sentence(type) + (type === "classic" && protocolType !== "" && protocolType !== "consumer" ? ` (${protocolType})` : "");
}

/** @param {string} state */
export function stateBadge(state) {
  return badge(state, state === "Stable" ? "good" : state === "Empty" || state === "Dead" ? "neutral" : "warning");
}

/** @param {Pick<GroupRow, "lag" | "lagPartial">} group */
export function totalLag({ lag, lagPartial }) {
  const isLowerBound = lagPartial && lag !== null;
  return span({ class: "lag", title: isLowerBound ? "The lag of some partitions is unknown" : undefined }, isLowerBound && "≥ ", count(lag));
}

/** @param {Pick<GroupRow, "deletedLag">} row */
export function deletedLag({ deletedLag: deleted }) {
  return deleted !== null && badge(`${count(deleted)} deleted`, "warning");
}
