// The parts that pages are laid out with.

/** @import { Child } from "../../types/view.js" */
import { a, dd, div, dl, dt, h1, h2, header, nav, section, span } from "../lib/view.js";

/**
 * @param {{ title: Child, parent?: [label: string, href: string], beside?: Child, actions?: Child }} heading
 * @param {Child[]} children
 */
export function page({ title, parent, beside, actions }, ...children) {
  return div(
    { class: "stack" },
    header(
      { class: "page-header" },
      parent && a({ class: "parent", href: parent[1] }, parent[0]),
      h1(title),
      beside,
      div({ class: "actions" }, actions),
    ),
    ...children,
  );
}

/**
 * @param {{ title: string, note?: Child, actions?: Child }} heading
 * @param {Child[]} children
 */
export function card({ title, note, actions }, ...children) {
  return section(
    { class: "card", "aria-label": title },
    header(h2(title), note && span({ class: "muted" }, note), actions && div({ class: "actions" }, actions)),
    ...children,
  );
}

/** @param {([label: string, value: Child, tone?: string | false] | false)[]} figures */
export function stats(figures) {
  const shown = figures.filter((figure) => figure !== false);
  return dl({ class: "stats" }, shown.map(([name, value, tone]) => div(dt(name), dd({ class: tone || undefined }, value))));
}

/** @param {([label: string, value: Child] | false)[]} pairs */
export function facts(pairs) {
  return dl({ class: "facts" }, pairs.filter((pair) => pair !== false).map(([name, value]) => [dt(name), dd(value)]));
}

/**
 * @param {"tabs" | "segments"} look
 * @param {string} label
 * @param {[label: Child, href: string, isCurrent: boolean][]} links
 */
export function switcher(look, label, links) {
  return nav(
    { class: look, "aria-label": label },
    links.map(([text, href, isCurrent]) => a({ href, "aria-current": isCurrent ? "true" : undefined }, text)),
  );
}

/** @param {Child[]} children */
export function toolbar(...children) {
  return div({ class: "toolbar" }, ...children);
}
