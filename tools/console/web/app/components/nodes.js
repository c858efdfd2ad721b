// Says why the figures of a node are missing.

/** @import { Nodes } from "../../types/nodes.js" */
import { isPending } from "../lib/nodes.js";
import { div, strong } from "../lib/view.js";
import { manualLink } from "../pages/manual.js";
import { notice } from "./notice.js";

/**
 * @param {Nodes<unknown>} response
 * @param {string} things Such as "plots".
 * @param {number | null} [only] The node that has them, if not all do.
 */
export function missingNodes({ ids, unlisted, nodes }, things, only) {
  const wanted = only === undefined ? unlisted : [only];
  const absent = wanted.filter((id) => id !== null && !ids.includes(id));
  const shown = nodes.filter(({ id }) => only === undefined || id === only);
  const failed = shown.filter(({ error }) => error !== null);
  const pending = shown.filter(isPending).map(({ id }) => id);
  return [
    pending.length > 0 && div({ class: "loading" }, notice("info", `Waiting for the ${things} of ${named(pending)}.`)),
    failed.map(({ id, error }) => notice("warning", strong(`No ${things} from node ${id}. `), error)),
    absent.length > 0 &&
      notice(
        "info",
        `This console has no ${things} from ${named(absent)}, which corelog.console.peers does not list. `,
        manualLink("console.md#all-nodes-in-one-console", "Connect the nodes that run Corelog"),
      ),
  ];
}

/** @param {(number | null)[]} ids */
function named(ids) {
  return `${ids.length > 1 ? "nodes" : "node"} ${ids.join(", ")}`;
}
