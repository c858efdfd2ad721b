// A share group's retries: its delivery limit, its dead-letter topic, and the delivery counts of unfinished records.

/** @import { DeliveredRange, Deliveries as DeliveriesData } from "../../../types/groups.js" */
/** @import { Config, Topic } from "../../../types/topics.js" */
/** @import { Resource } from "../../lib/poll.js" */
import { card, stats } from "../../components/layout.js";
import { badge, muted, topicLink } from "../../components/marks.js";
import { failure, loaded, noneKnown, notice, warnings } from "../../components/notice.js";
import { dataTable, pageQuery } from "../../components/table.js";
import { get } from "../../lib/api.js";
import { UNKNOWN, count, duration, plural } from "../../lib/format.js";
import { href } from "../../lib/location.js";
import { mayOnCluster } from "../../lib/permissions.js";
import { useGet, usePoll } from "../../lib/poll.js";
import { a, div, h } from "../../lib/view.js";

const ACCEPTS_LETTERS = "errors.deadletterqueue.group.enable";

/** @param {{ group: string, hasConfigs: boolean }} props */
export function Deliveries({ group, hasConfigs }) {
  return div(
    { class: "stack" },
    hasConfigs && h(Settings, { group }),
    mayOnCluster("CLUSTER_ACTION") ? h(Counts, { group }) : muted("Delivery counts need Describe and ClusterAction on the cluster."),
  );
}

/** @param {{ group: string }} props */
function Settings({ group }) {
  return loaded(useGet("group/configs", { id: group }), ({ configs }) => h(Policy, { configs }));
}

/** @param {{ group: string }} props */
function Counts({ group }) {
  return loaded(useGet("group/deliveries", { id: group, ...pageQuery() }), counts);
}

/** @param {{ configs: Config[] }} props */
function Policy({ configs }) {
  const name = valueOf(configs, "errors.deadletterqueue.topic.name");
  const topic = usePoll(name, async (signal) => (name ? get("topic", { name, limit: 0 }, signal) : undefined), 5000);
  return [
    stats([
      ["Delivery limit", valueOf(configs, "share.delivery.count.limit") || UNKNOWN],
      ["Lock duration", duration(Number(valueOf(configs, "share.record.lock.duration.ms")))],
      ["Dead-letter topic", name ? topicLink(name) : muted("None")],
      name !== "" && ["Dead letters", count(topic.data?.recordCount ?? null)],
      name !== "" && ["Key and value", valueOf(configs, "errors.deadletterqueue.copy.record.enable") === "true" ? "Copied" : "Not copied"],
    ]),
    problem(topic),
  ];
}

/** @param {Resource<Topic | undefined>} topic */
function problem({ data, error }) {
  if (error?.code === "not_found") return notice("warning", "The dead-letter topic does not exist. Unless the brokers create it, failed records get no letter.");
  if (error) return error.code !== "denied" && failure(error);
  const isClosed = valueOf(data?.configs ?? [], ACCEPTS_LETTERS) === "false";
  return isClosed && notice("warning", `Failed records get no letter, because the dead-letter topic lacks ${ACCEPTS_LETTERS}=true.`);
}

/** @param {DeliveriesData} data */
function counts(data) {
  /** @param {DeliveredRange} row */
  const offsets = ({ topic, partition, firstOffset: offset, lastOffset }) =>
    a({ href: href(["topics", topic, "records"], { from: "offset", partition, offset }) }, count(offset), lastOffset !== offset && `–${count(lastOffset)}`);
  return [
    warnings(data.warnings),
    data.skippedPartitions > 0 && notice("info", `This leaves out the ${plural(data.skippedPartitions, "partition")} with the least lag.`),
    card(
      { title: "Delivery counts", note: "Unfinished records that were delivered before" },
      dataTable(data, { label: "Delivery counts", none: noneKnown("No record waits for a retry.", data.warnings) }, [
        { title: "Topic", cell: (row) => topicLink(row.topic) },
        { title: "State", cell: state },
        { title: "Partition", isNumber: true, cell: (row) => row.partition },
        { title: "Offsets", isNumber: true, cell: offsets },
        { title: "Deliveries", isNumber: true, hint: "Without one that is in flight", cell: (row) => row.deliveryCount },
      ]),
    ),
  ];
}

/** @param {DeliveredRange} row */
function state({ firstOffset, lastOffset, logStartOffset, archiving }) {
  const start = BigInt(logStartOffset ?? 0);
  if (BigInt(lastOffset) < start) return badge("Deleted", "warning");
  return [archiving ? badge("Dead letter pending", "warning") : badge("Retrying"), BigInt(firstOffset) < start && badge(`Deleted before ${count(logStartOffset)}`, "warning")];
}

/**
 * @param {Config[]} configs
 * @param {string} key
 */
function valueOf(configs, key) {
  return configs.find(({ name }) => name === key)?.value ?? "";
}
