// Says why the figures of a node are missing.

/** @import { Nodes } from "../../types/nodes.js" */
import { strong } from "../lib/view.js";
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
  const failed = nodes.filter(({ id, error }) => error !== null && (only === undefined || id === only));
  return [
    failed.map(({ id, error }) => notice("warning", strong(`No ${things} from node ${id}. `), error)),
    absent.length > 0 &&
      notice(
        "info",
        `This console has no ${things} from ${absent.length > 1 ? "nodes" : "node"} ${absent.join(", ")}, which corelog.console.peers does not list. `,
        manualLink("console.md#all-nodes-in-one-console", "Connect the nodes that run Corelog"),
      ),
  ];
}
