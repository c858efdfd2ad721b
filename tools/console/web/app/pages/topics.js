/** @import { TopicRow, Topics as TopicList } from "../../types/cluster.js" */
import { Search, changeButton, checkbox } from "../components/fields.js";
import { page, toolbar } from "../components/layout.js";
import { badge, inline, muted, topicLink } from "../components/marks.js";
import { loaded, noneVisible, warnings } from "../components/notice.js";
import { dataTable, pageQuery, sortQuery } from "../components/table.js";
import { bytes, count, plural, rate } from "../lib/format.js";
import { growth, observe } from "../lib/history.js";
import { filter, param } from "../lib/location.js";
import { useGet } from "../lib/poll.js";
import { div, h, useState } from "../lib/view.js";
import { CreateTopic } from "./topic/changes.js";

export function Topics() {
  const sorted = sortQuery(/** @type {const} */ (["name", "partitions", "size"]));
  const internal = param("internal") === "true";
  const topics = useGet("topics", { ...pageQuery(), ...sorted, internal });
  const [isCreating, setCreating] = useState(false);
  return page(
    {
      title: "Topics",
      beside: topics.data && muted(plural(topics.data.total, "topic")),
      actions: changeButton("Create topic", () => setCreating(true), "primary"),
    },
    toolbar(
      h(Search, { label: "Search topics" }),
      checkbox("Internal topics", internal, (checked) => filter({ internal: checked ? "true" : null })),
    ),
    loaded(topics, (data) => [warnings(data.warnings), div({ class: "card" }, topicTable(data, sorted))]),
    isCreating && h(CreateTopic, { onClose: () => setCreating(false) }),
  );
}

/**
 * @param {TopicList} topics
 * @param {{ sort: string, order: string }} sorted
 */
function topicTable(topics, sorted) {
  const none = param("search") ? "No topic matches the search." : noneVisible("topics");
  return dataTable(topics, { label: "Topics", none, key: (row) => row.name, sorted }, [
    { title: "Name", sort: "name", cell: (row) => inline(topicLink(row.name), row.internal && badge("Internal")) },
    { title: "Health", cell: health },
    { title: "Partitions", sort: "partitions", isNumber: true, cell: (row) => count(row.partitionCount) },
    { title: "Replication factor", isMinor: true, isNumber: true, cell: (row) => row.replicationFactor },
    { title: "Records", isMinor: true, isNumber: true, hint: "End offsets minus start offsets", cell: (row) => count(row.recordCount) },
    { title: "Records in", isMinor: true, isNumber: true, cell: (row) => rate(growth(observe(["topic", row.name], topics.sampledMs, row.endOffsetSum))) },
    { title: "Size", sort: "size", isNumber: true, hint: "Local bytes of one replica of each partition", cell: (row) => bytes(row.sizeBytes) },
    { title: "All replicas", isMinor: true, isNumber: true, cell: (row) => bytes(row.replicatedBytes) },
  ]);
}

/** @param {TopicRow} topic */
function health({ offline, underReplicated }) {
  if (offline > 0) return badge(`${count(offline)} offline`, "critical");
  return underReplicated > 0 ? badge(`${count(underReplicated)} under-replicated`, "warning") : badge("In sync", "good");
}
