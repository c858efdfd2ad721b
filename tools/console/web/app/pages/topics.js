/** @import { TopicRow, Topics as TopicList } from "../../types/topics.js" */
import { Search, changeButton, checkbox } from "../components/fields.js";
import { page, toolbar } from "../components/layout.js";
import { badge, inline, muted, topicLink } from "../components/marks.js";
import { exceptDenied, loaded, noneKnown, warnings } from "../components/notice.js";
import { dataTable, pageQuery, sortQuery } from "../components/table.js";
import { session } from "../lib/api.js";
import { bytes, count, plural, rate } from "../lib/format.js";
import { growth, observe } from "../lib/history.js";
import { filter, param } from "../lib/location.js";
import { mayOnCluster, usePermissions } from "../lib/permissions.js";
import { useGet } from "../lib/poll.js";
import { div, h, useState } from "../lib/view.js";
import { CreateTopic } from "./topic/changes.js";

export function Topics() {
  const sorted = sortQuery(/** @type {const} */ (["name", "partitions", "size"]));
  const internal = param("internal") === "true";
  const topics = useGet("topics", { ...pageQuery(), ...sorted, internal });
  const [isCreating, setCreating] = useState(false);
  const newTopic = topics.data?.total === 0 ? (param("search") ?? "") : "";
  return page(
    {
      title: "Topics",
      beside: topics.data && muted(plural(topics.data.total, "topic")),
      actions: session?.changesAllowed && h(CreateButton, { newTopic, onClick: () => setCreating(true) }),
    },
    toolbar(
      h(Search, { label: "Search topics" }),
      checkbox("Internal topics", internal, (checked) => filter({ internal: checked ? "true" : null })),
    ),
    loaded(topics, (data) => [warnings(exceptDenied(data.warnings)), div({ class: "card" }, topicTable(data, sorted))]),
    isCreating && h(CreateTopic, { onClose: () => setCreating(false) }),
  );
}

/** @param {{ newTopic: string, onClick: () => void }} props */
function CreateButton({ newTopic, onClick }) {
  const may = usePermissions({ newTopic });
  if (mayOnCluster("CREATE") || may("CREATE")) return changeButton("Create topic", onClick, "primary");
  return div({ "aria-busy": may.isPending });
}

/**
 * @param {TopicList} topics
 * @param {{ sort: string, order: string }} sorted
 */
function topicTable(topics, sorted) {
  const hint = session?.changesAllowed && !mayOnCluster("CREATE") ? " To see whether you may create one, search for its name." : "";
  const none = param("search") ? "No topic matches the search." : noneKnown("There are no topics.") + hint;
  const hasSizes = mayOnCluster("DESCRIBE");
  return dataTable(topics, { label: "Topics", none, key: (row) => row.name, sorted }, [
    { title: "Name", sort: "name", cell: (row) => inline(topicLink(row.name), row.internal && badge("Internal")) },
    { title: "Health", cell: health },
    { title: "Partitions", sort: "partitions", isNumber: true, cell: (row) => count(row.partitionCount) },
    { title: "Replication factor", isMinor: true, isNumber: true, cell: (row) => row.replicationFactor },
    { title: "Records", isMinor: true, isNumber: true, hint: "End offsets minus start offsets", cell: (row) => count(row.recordCount) },
    { title: "Records in", isMinor: true, isNumber: true, cell: (row) => rate(growth(observe(["topic", row.name], topics.sampledMs, row.endOffsetSum))) },
    hasSizes && { title: "Size", sort: "size", isNumber: true, hint: "Local bytes of one replica of each partition", cell: (row) => bytes(row.sizeBytes) },
    hasSizes && { title: "All replicas", isMinor: true, isNumber: true, cell: (row) => bytes(row.replicatedBytes) },
  ]);
}

/** @param {TopicRow} topic */
function health({ offline, underReplicated }) {
  if (offline === null || underReplicated === null) return badge("Unknown", "warning");
  if (offline > 0) return badge(`${count(offline)} offline`, "critical");
  return underReplicated > 0 ? badge(`${count(underReplicated)} under-replicated`, "warning") : badge("In sync", "good");
}
