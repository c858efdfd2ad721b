// Messages in place of data: loading, empty, denied and broken.

/** @import { Warning } from "../../types/lists.js" */
/** @import { Child } from "../../types/view.js" */
/** @import { Resource } from "../lib/poll.js" */
import { session } from "../lib/api.js";
import { div, strong } from "../lib/view.js";
import { icon } from "./icon.js";

/** @type {Record<string, ["info" | "warning" | "critical", string]>} */
const FAILURES = {
  denied: ["info", "Not authorized."],
  unsupported: ["info", ""],
  records_off: ["info", ""],
  not_found: ["info", "Not found."],
  unavailable: ["warning", "Unavailable."],
  in_doubt: ["warning", "Outcome unknown."],
  busy: ["warning", "Busy."],
};

/**
 * @param {"good" | "info" | "warning" | "critical"} tone
 * @param {Child[]} children
 */
export function notice(tone, ...children) {
  const name = tone === "good" ? "check" : tone === "info" ? "info" : "warning";
  return div({ class: `notice ${tone}`, role: tone === "critical" ? "alert" : "status" }, icon(name), div(...children));
}

/**
 * @param {{ code: string, message: string } | Warning} error
 * @param {string} [suffix]
 */
export function failure(error, suffix = "") {
  const [tone, title] = FAILURES["code" in error ? error.code : error.kind] ?? ["critical", ""];
  return notice(tone, title && strong(title, " "), error.message, suffix);
}

/** @param {Warning[]} list */
export function warnings(list) {
  return list.map((warning) => failure(warning));
}

/**
 * For a page that leaves out the parts that the user may not see.
 * @param {Warning[]} list
 */
export function exceptDenied(list) {
  return list.filter(({ kind }) => kind !== "denied");
}

/** @param {Child[]} children */
export function empty(...children) {
  return div({ class: "empty" }, ...children);
}

/**
 * The text of an empty list, which claims no more than is known.
 * @param {string} text
 * @param {Warning[]} [missing] Why the list may be incomplete.
 */
export function noneKnown(text, missing = []) {
  if (exceptDenied(missing).length > 0) return "Unknown, because a part of the cluster does not respond.";
  return session?.hasAcls ? `${text} ACLs may hide some from you.` : text;
}

/** For figures that count or sum over topics. */
export function scopeNote() {
  return session?.hasAcls === true && div({ class: "muted" }, "The figures cover only the topics that you may describe.");
}

export function loading() {
  return div({ class: "empty loading", role: "status" }, "Loading…");
}

/**
 * Shows a resource's data, or why there is none.
 * @template Data
 * @param {Resource<Data>} resource
 * @param {(data: Data) => Child} render
 */
export function loaded({ data, error, isOutdated }, render) {
  return div(
    { class: "stack", "aria-busy": isOutdated === true || (!data && !error) },
    error && failure(error, data ? " Showing the last response; retrying." : ""),
    data ? render(data) : !error && loading(),
  );
}
