// A page of the manual, which the node serves as Markdown.

import { loaded } from "../components/notice.js";
import { Failure } from "../lib/api.js";
import { href } from "../lib/location.js";
import { markdown } from "../lib/markdown.js";
import { usePoll } from "../lib/poll.js";
import { a, div, span, useLayoutEffect } from "../lib/view.js";

/** The binary holds the pages that are named here. A page is named without its folder, as in a problem that a peer reports. */
const PAGES = [
  "acls.md", "balancing.md", "cluster.md", "console.md", "deploy.md", "logging.md", "monitoring.md", "queues.md", "recovery.md", "schemas.md",
  "scrubbing.md", "security.md", "sick-nodes.md", "sizing.md", "slow-requests.md", "storage.md",
];

/**
 * @param {string} target Such as `recovery.md#corrupt-records`.
 * @param {string} text
 */
export function manualLink(target, text) {
  const [file, ...anchor] = target.split("#");
  return PAGES.includes(file) ? a({ href: href(["manual", file, ...anchor]) }, text) : span({ title: `In the manual: ${target}` }, text);
}

/**
 * The target for `manualLink` of a link in a page. A page of the reference or the internals keeps its folder, because its name is not unique.
 * @param {string} file
 * @param {string} link Such as `../run/storage.md#a-full-disk`.
 */
export function linkTarget(file, link) {
  return link.startsWith("#") ? file + link : link.replace(/^\.\.\/(?!reference\/|internals\/)[a-z]+\//, "");
}

/** @param {{ file: string, anchor?: string }} props */
export function Manual({ file, anchor }) {
  const text = usePoll(file, (signal) => load(file, signal), 60_000);
  useLayoutEffect(() => {
    if (anchor) document.getElementById(`manual-${anchor}`)?.scrollIntoView();
  }, [text.data, anchor]);
  /** @type {typeof manualLink} */
  const link = (target, label) => manualLink(linkTarget(file, target), label);
  return loaded(text, (source) => div({ class: "manual" }, markdown(source, link)));
}

/**
 * @param {string} file
 * @param {AbortSignal} signal
 */
async function load(file, signal) {
  if (!PAGES.includes(file)) throw new Failure("not_found", "The console does not have this page of the manual.");
  try {
    const response = await fetch(`manual/${file}`, { signal });
    if (response.ok) return await response.text();
  } catch {
    // Reported below, like an error status.
  }
  throw new Failure("unavailable", `The node did not send the manual's ${file}.`);
}
