// Renders the Markdown that the manual uses: headings, paragraphs, flat lists, tables, code, bold and links. Images are left out.

/** @import { Child } from "../../types/view.js" */
import { code, div, h1, h2, h3, li, multiline, ol, p, pre, strong, table, tbody, td, th, thead, tr, ul } from "./view.js";

/** @typedef {(target: string, text: string) => Child} Link */

const LIST_ITEM = /^(?:-|\d+\.) /m;

/**
 * @param {string} source
 * @param {Link} link
 * @returns {Child}
 */
export function markdown(source, link) {
  return source.split(/^ *```.*\n?/m).map((part, index) => {
    if (index % 2 === 1) return pre(multiline(part.trimEnd()));
    return part.split(/\n{2,}/).filter((text) => text.trim() !== "").map((text) => block(text.replace(/^\n|\n$/g, ""), link));
  });
}

/**
 * @param {string} text
 * @param {Link} link
 */
function block(text, link) {
  const heading = /^(#+) (.*)/.exec(text);
  if (heading) {
    const anchor = heading[2].toLowerCase().replaceAll(" ", "-").replace(/[^\w-]/g, "");
    return ([h1, h2][heading[1].length - 1] ?? h3)({ id: `manual-${anchor}` }, spans(heading[2], link));
  }
  if (text.startsWith("![") || text.startsWith("<!--")) return null;
  if (text.startsWith("    ")) return pre(multiline(text.replace(/^ {4}/gm, "")));
  if (text.startsWith("|")) {
    const [head, , ...rows] = text.split("\n").map((line) => line.split(/(?<!\\)\|/).slice(1, -1).map((cell) => spans(cell.trim(), link)));
    const body = rows.map((cells) => tr(cells.map((cell) => td(cell))));
    return div({ class: "card scrolls" }, table(thead(tr(head.map((cell) => th(cell)))), tbody(body)));
  }
  const [lead, ...items] = text.split(LIST_ITEM);
  const list = /^1\. /m.test(text) ? ol : ul;
  return [lead !== "" && p(spans(lead, link)), items.length > 0 && list(items.map((item) => li(spans(item, link))))];
}

/**
 * @param {string} text
 * @param {Link} link
 * @returns {Child}
 */
function spans(text, link) {
  const parts = text.replace(/\s*\n\s*/g, " ").split(/(``.+?``|`[^`]+`|\*\*.+?\*\*|\[[^\]]+\]\([^)]+\)|<https?:[^>]+>)/);
  return parts.map((part, index) => {
    if (index % 2 === 0) return part;
    if (part.startsWith("`")) return code(part.replace(/^``? ?| ?``?$/g, ""));
    if (part.startsWith("**")) return strong(spans(part.slice(2, -2), link));
    if (part.startsWith("<")) return code(part.slice(1, -1));
    const [label, target] = part.slice(1, -1).split("](");
    return link(target, label.replaceAll("`", ""));
  });
}
