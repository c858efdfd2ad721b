// The dialog that deletes a group.

/** @import { Group } from "../../../types/groups.js" */
import { Dialog } from "../../components/dialog.js";
import { notice } from "../../components/notice.js";
import { post } from "../../lib/api.js";
import { plural } from "../../lib/format.js";
import { href } from "../../lib/location.js";
import { h, p } from "../../lib/view.js";

/** @param {{ group: Group, onClose: () => void }} props */
export function DeleteGroup({ group: { id, type, members }, onClose }) {
  return h(Dialog, {
    title: "Delete group",
    body: [
      p(`Deletes the group with its ${type === "share" ? "start offsets and delivery counts" : "committed offsets"}.`, type === "streams" && " Its internal topics stay."),
      members.length > 0 && notice("warning", `It has ${plural(members.length, "member")}. Only an empty group can be deleted.`),
    ],
    submit: "Delete",
    confirm: id,
    onSubmit: (confirm) => post("groups/delete", { group: id, confirm }).then(() => location.assign(href(["groups"]))),
    onClose,
  });
}
