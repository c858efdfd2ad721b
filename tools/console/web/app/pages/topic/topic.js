// One topic: its figures, and tabs for records, partitions, groups and configs.

/** @import { TopicLoad } from "../../../types/node.js" */
/** @import { Topic as TopicData } from "../../../types/topics.js" */
import { changeButton } from "../../components/fields.js";
import { page, stats, switcher } from "../../components/layout.js";
import { badge, muted, replicaList } from "../../components/marks.js";
import { exceptDenied, loaded, notice, warnings } from "../../components/notice.js";
import { PAGE_ROWS, dataTable } from "../../components/table.js";
import { session } from "../../lib/api.js";
import { bytes, count, rate, sentence } from "../../lib/format.js";
import { growth, observe } from "../../lib/history.js";
import { href, numberParam } from "../../lib/location.js";
import { afterPermissions, mayOnCluster, usePermissions } from "../../lib/permissions.js";
import { useGet } from "../../lib/poll.js";
import { a, div, h, useRef, useState } from "../../lib/view.js";
import { GroupList } from "../groups.js";
import { AddPartitions, DeleteTopic } from "./changes.js";
import { Configs } from "./configs.js";
import { Produce } from "./produce.js";
import { Records } from "./records.js";
import { ChangeReplication, EmptyTopic } from "./storage.js";

/** @param {{ name: string, tab?: string }} props */
export function Topic({ name, tab: requested }) {
  const may = usePermissions({ topic: name });
  const tabs = [may("READ") && "records", "partitions", "groups", may("DESCRIBE_CONFIGS") && "configs"].filter((known) => known !== false);
  const tab = tabs.find((known) => known === requested) ?? tabs[0];
  const topic = afterPermissions(may, useGet("topic", { name, skip: tab === "partitions" ? numberParam("skip") : undefined, limit: PAGE_ROWS }));
  const load = useGet("node/topics", { topic: name }).data?.topics[0];
  const [dialog, setDialog] = useState(/** @type {"produce" | "grow" | "replicate" | "empty" | "delete" | null} */ (null));
  const onClose = () => setDialog(null);
  const { data } = topic;
  // A dialog changes only the topic for which it was opened.
  const openedId = useRef("");
  if (dialog === null) openedId.current = data?.id ?? "";
  const topicId = openedId.current;
  const firstId = useRef(data?.id);
  firstId.current ??= data?.id;
  const isRecreated = data !== undefined && data.id !== firstId.current;
  const partitionCount = data?.partitions.total ?? 0;
  const isOnlyCompacted = data?.configs?.some((config) => config.name === "cleanup.policy" && /^(?!.*delete).*compact/.test(config.value ?? ""));
  /** @param {Parameters<typeof may>[0]} operation */
  const mayEdit = (operation) => !data?.internal && may(operation);
  return page(
    {
      title: name,
      parent: ["Topics", href(["topics"])],
      beside: data && [data.internal && badge("Internal"), !may("READ") && muted("You may not read its records")],
      actions: data && [
        mayEdit("DELETE") && [changeButton("Delete", () => setDialog("delete")), !isOnlyCompacted && changeButton("Empty", () => setDialog("empty"))],
        mayOnCluster("ALTER") && changeButton("Change replication", () => setDialog("replicate")),
        mayEdit("ALTER") && changeButton("Add partitions", () => setDialog("grow")),
        mayEdit("WRITE") && changeButton("Produce record", () => setDialog("produce"), "primary"),
      ],
    },
    isRecreated && notice("warning", "This topic was deleted and created again since you opened the page. Oldest shows all its records."),
    loaded(topic, (shown) => [warnings(exceptDenied(shown.warnings)), figures(shown, load)]),
    data && [
      switcher("tabs", "Topic", tabs.map((to) => [sentence(to), href(["topics", name, to]), to === tab])),
      tab === "records" && h(Records, { details: data }),
      tab === "partitions" && partitions(data, may("READ")),
      tab === "groups" && h(GroupList, { topic: name }),
      tab === "configs" && h(Configs, { topic: name, topicId: data.id, configs: data.configs, mayEdit: may("ALTER_CONFIGS") }),
    ],
    dialog === "produce" && h(Produce, { topic: name, topicId, partitionCount, onClose }),
    dialog === "grow" && h(AddPartitions, { topic: name, topicId, partitionCount, onClose }),
    dialog === "replicate" && data && h(ChangeReplication, { topic: data, topicId, onClose }),
    dialog === "empty" && h(EmptyTopic, { topic: name, topicId, onClose }),
    dialog === "delete" && h(DeleteTopic, { topic: name, topicId, onClose }),
  );
}

/**
 * @param {TopicData} topic
 * @param {TopicLoad | undefined} load
 */
function figures(topic, load) {
  const remoteBytes = load?.remoteBytes ?? null;
  return stats([
    ["Partitions", count(topic.partitions.total)],
    ["Replication factor", topic.replicationFactor],
    ["Records", count(topic.recordCount)],
    ["Records in", rate(growth(observe(["topic", topic.name], topic.sampledMs, topic.endOffsetSum)))],
    mayOnCluster("DESCRIBE") && [remoteBytes === null ? "Size" : "Local size", bytes(topic.sizeBytes)],
    mayOnCluster("DESCRIBE") && ["All replicas", bytes(topic.replicatedBytes)],
    remoteBytes !== null && [`Remote, led by node ${session?.nodeId}`, bytes(remoteBytes)],
  ]);
}

/**
 * @param {TopicData} topic
 * @param {boolean} mayRead
 */
function partitions({ name, partitions: rows, sampledMs }, mayRead) {
  const isTiered = rows.rows.some(({ startOffset, localStartOffset }) => localStartOffset !== null && localStartOffset !== startOffset);
  return div(
    { class: "card" },
    dataTable(rows, { label: "Partitions", none: "No partitions.", key: (row) => row.partition }, [
      { title: "Partition", cell: ({ partition }) => (mayRead ? a({ href: href(["topics", name, "records"], { partition }) }, partition) : partition) },
      { title: "Leader", cell: (row) => row.leader ?? badge("Offline", "critical") },
      { title: "Replicas", cell: replicaList },
      { title: "Leader epoch", isMinor: true, isNumber: true, cell: (row) => row.leaderEpoch },
      { title: "Start offset", isMinor: true, isNumber: true, cell: (row) => count(row.startOffset) },
      isTiered && {
        title: "Local start offset",
        isNumber: true,
        hint: "Earlier records are only in remote storage",
        cell: (row) => count(row.localStartOffset),
      },
      { title: "End offset", isNumber: true, cell: (row) => count(row.endOffset) },
      { title: "Records in", isMinor: true, isNumber: true, cell: (row) => rate(growth(observe(["topic", name, row.partition], sampledMs, row.endOffset))) },
      mayOnCluster("DESCRIBE") && { title: isTiered ? "Local size" : "Size", isNumber: true, cell: (row) => bytes(row.sizeBytes) },
    ]),
  );
}
