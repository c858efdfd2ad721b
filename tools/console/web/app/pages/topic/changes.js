// The dialogs that create, grow and delete a topic.

import { Dialog } from "../../components/dialog.js";
import { field, numberInput, optionalNumber, parsePairs, textArea, textInput, useFields } from "../../components/fields.js";
import { notice } from "../../components/notice.js";
import { Failure, post } from "../../lib/api.js";
import { plural } from "../../lib/format.js";
import { href } from "../../lib/location.js";
import { trimmed } from "../../lib/text.js";
import { div, h, p } from "../../lib/view.js";

/** @param {{ onClose: () => void }} props */
export function CreateTopic({ onClose }) {
  const [values, bind] = useFields({ name: "", partitions: "", replicationFactor: "", configs: "" });
  const create = async () => {
    const configs = parsePairs(values.configs).map(([key, value]) => [key, trimmed(value)]);
    const repeated = configs.find(([key], index) => configs.findIndex(([other]) => other === key) < index);
    if (repeated) throw new Failure("invalid", `${repeated[0]} is set twice.`);
    const { name } = await post("topics/create", {
      name: trimmed(values.name),
      partitions: optionalNumber(values.partitions),
      replicationFactor: optionalNumber(values.replicationFactor),
      configs: Object.fromEntries(configs),
    });
    location.assign(href(["topics", name]));
  };
  const body = [
    field("Name", textInput(bind("name"), { required: true })),
    div(
      { class: "row" },
      field("Partitions", numberInput(bind("partitions"), { min: 1, placeholder: "Broker's default" })),
      field("Replication factor", numberInput(bind("replicationFactor"), { min: 1, max: 32767, placeholder: "Broker's default" })),
    ),
    field("Configs", textArea(bind("configs"), { rows: 3, placeholder: "cleanup.policy=compact" }), "One name=value on each line."),
  ];
  return h(Dialog, { title: "Create topic", body, submit: "Create", onSubmit: create, onClose });
}

/** @param {{ topic: string, topicId: string, partitionCount: number, onClose: () => void }} props */
export function AddPartitions({ topic, topicId, partitionCount, onClose }) {
  const [values, bind] = useFields({ partitions: String(partitionCount + 1) });
  return h(Dialog, {
    title: "Add partitions",
    body: [
      field("New total", numberInput(bind("partitions"), { min: partitionCount + 1, required: true }), `It has ${plural(partitionCount, "partition")}.`),
      notice("warning", "Partitions cannot be removed, and keys will map to other partitions than before."),
    ],
    submit: "Add partitions",
    confirm: topic,
    onSubmit: (confirm) => post("topics/configure", { name: topic, topicId, partitions: Number(values.partitions), confirm }).then(onClose),
    onClose,
  });
}

/** @param {{ topic: string, topicId: string, onClose: () => void }} props */
export function DeleteTopic({ topic, topicId, onClose }) {
  return h(Dialog, {
    title: "Delete topic",
    body: p("Deletes the topic with all its records, and the offsets that groups have committed for it."),
    submit: "Delete",
    confirm: topic,
    onSubmit: (confirm) => post("topics/delete", { name: topic, topicId, confirm }).then(() => location.assign(href(["topics"]))),
    onClose,
  });
}
