// Tables whose order and page are in the address.

/** @import { Child } from "../../types/view.js" */
import { count } from "../lib/format.js";
import { choiceParam, hrefWith, numberParam, param } from "../lib/location.js";
import { a, div, nav, span, table, tbody, td, th, thead, tr } from "../lib/view.js";
import { empty } from "./notice.js";

export const PAGE_ROWS = 50;

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Child} cell
 * @property {boolean} [isNumber]
 * @property {boolean} [isMinor] Left out on a narrow screen.
 * @property {boolean} [wraps]
 * @property {boolean} [fills] Takes the width that the other columns leave, and clips its content to it.
 * @property {string} [sort] The value of the `sort` parameter that orders by this column.
 * @property {string} [hint]
 */

/** The page and search text of the address. */
export function pageQuery() {
  return { skip: numberParam("skip"), limit: PAGE_ROWS, search: param("search") };
}

/**
 * @template {string} Sort
 * @param {readonly Sort[]} sorts The first is the default.
 */
export function sortQuery(sorts) {
  const sort = choiceParam("sort", sorts);
  return { sort, order: choiceParam("order", ordersOf(sort)) };
}

/**
 * The current page of rows that all came in one response.
 * @template Row
 * @param {Row[]} all
 */
export function pageOf(all) {
  const skip = numberParam("skip") ?? 0;
  return { rows: all.slice(skip, skip + PAGE_ROWS), total: all.length };
}

/**
 * @template Row
 * @param {{ rows: Row[], total?: number }} data With `total`, the table has a pager.
 * @param {{ label: string, none: Child, key?: (row: Row) => string | number, sorted?: { sort: string, order: string } }} options
 * @param {(Column<Row> | false)[]} allColumns
 */
export function dataTable({ rows, total }, { label, none, key, sorted }, allColumns) {
  const columns = allColumns.filter((column) => column !== false);
  if (rows.length === 0) return total ? empty("This page is past the end. ", a({ href: hrefWith({ skip: null }) }, "First page")) : empty(none);
  /** @param {Column<Row>} column */
  const classOf = ({ isNumber, isMinor, wraps, fills }) =>
    [isNumber && "number", isMinor && "minor", wraps && "wraps", fills && "fills"].filter(Boolean).join(" ");
  /** @param {Column<Row>} column */
  const heading = (column) => {
    const { title, sort, hint } = column;
    const attributes = { scope: "col", class: classOf(column), title: hint };
    if (!sort || !sorted) return th(attributes, title);
    const current = sorted.sort === sort ? sorted.order : undefined;
    const order = ordersOf(sort).find((other) => other !== current);
    return th(
      { ...attributes, "aria-sort": current === undefined ? "none" : current === "asc" ? "ascending" : "descending" },
      a({ href: hrefWith({ sort, order, skip: null }) }, title),
    );
  };
  return div(
    div(
      { class: "scrolls" },
      table(
        { "aria-label": label },
        thead(tr(columns.map(heading))),
        tbody(rows.map((row) => tr({ key: key?.(row) }, columns.map((column) => td({ class: classOf(column) }, column.cell(row)))))),
      ),
    ),
    total !== undefined && total > rows.length && pager(total),
  );
}

/**
 * Names start from A, figures from the largest.
 * @param {string} sort
 * @returns {("asc" | "desc")[]}
 */
function ordersOf(sort) {
  return ["name", "state", "software"].includes(sort) ? ["asc", "desc"] : ["desc", "asc"];
}

/** @param {number} total */
function pager(total) {
  const skip = numberParam("skip") ?? 0;
  const last = Math.floor((total - 1) / PAGE_ROWS) * PAGE_ROWS;
  /** @type {(text: string, to: number, isEnabled: boolean) => Child} */
  const step = (text, to, isEnabled) =>
    a({ class: "button small", href: isEnabled ? hrefWith({ skip: to || null }) : undefined, "aria-disabled": !isEnabled }, text);
  return nav(
    { class: "table-footer", "aria-label": "Pages" },
    span(`${count(skip + 1)}–${count(Math.min(skip + PAGE_ROWS, total))} of ${count(total)}`),
    div(
      { class: "actions" },
      step("First", 0, skip > 0),
      step("Previous", Math.max(skip - PAGE_ROWS, 0), skip > 0),
      step("Next", skip + PAGE_ROWS, skip < last),
      step("Last", last, skip < last),
    ),
  );
}
