// The dialogs that empty a topic and change its replication factor.

/** @import { Topic } from "../../../types/topics.js" */
import { Dialog } from "../../components/dialog.js";
import { field, numberInput, useFields } from "../../components/fields.js";
import { notice } from "../../components/notice.js";
import { post } from "../../lib/api.js";
import { bytes, plural } from "../../lib/format.js";
import { href } from "../../lib/location.js";
import { h, p } from "../../lib/view.js";

/** @param {{ topic: string, topicId: string, onClose: () => void }} props */
export function EmptyTopic({ topic, topicId, onClose }) {
  /** @param {string} confirm */
  const empty = async (confirm) => {
    await post("topics/empty", { name: topic, topicId, confirm });
    onClose();
    location.assign(href(["topics", topic, "partitions"]));
  };
  const body = p("Deletes all records, also those that no group has read. The topic keeps its partitions and configs, and its offsets continue.");
  return h(Dialog, { title: "Empty topic", body, submit: "Delete all records", confirm: topic, onSubmit: empty, onClose });
}

/** @param {{ topic: Topic, topicId: string, onClose: () => void }} props */
export function ChangeReplication({ topic: { name, replicationFactor, sizeBytes }, topicId, onClose }) {
  const [{ factor }, bind] = useFields({ factor: String(replicationFactor) });
  const added = factor === "" ? 0 : Number(factor) - replicationFactor;
  return h(Dialog, {
    title: "Change replication factor",
    body: [
      field("Replication factor", numberInput(bind("factor"), { min: 1, max: 32767, required: true }), `It is ${replicationFactor} now.`),
      added > 0 && notice("info", `The brokers copy ${sizeBytes === null ? "the topic" : bytes(sizeBytes * added)} in the background. Check that their disks have room.`),
      added < 0 && notice("warning", `Each partition loses ${plural(-added, "replica")}, and survives fewer broker failures.`),
    ],
    submit: "Change",
    confirm: name,
    onSubmit: (confirm) => post("topics/replicate", { name, topicId, replicationFactor: Number(factor), confirm }).then(onClose),
    onClose,
  });
}
