// Tables with a filter, sorting and pages.

import { element } from "../core/dom.js";
import { compareText } from "../core/format.js";
import { emptyState } from "./page.js";
import { filterField, matching, pageOf, pager } from "./paging.js";

/**
 * @template T
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: T) => string | number | undefined} [value] What is sorted, and filtered if it is text.
 * @property {(row: T) => import("./page.js").Content} [cell] What is shown; by default the value.
 * @property {string} [class] Any of `number`, `wide`, `hide-small` and `sentence`, which gets its own line on a phone.
 * @property {boolean} [isTitleHidden] Only screen readers get the title.
 */

/**
 * @template T
 * @typedef {object} Table
 * @property {string} label
 * @property {T[]} rows
 * @property {(row: T) => string | number} key
 * @property {Column<T>[]} columns
 * @property {string | import("../core/dom.js").VirtualElement} empty What is shown without rows.
 * @property {string} [sort] The title of the column that sorts at first, after `-` for descending order.
 * @property {string} [id] Distinguishes the parameters of several tables in one address.
 * @property {boolean} [hasFilter]
 */

/**
 * @template T
 * @param {import("../core/app.js").App} app
 * @param {Table<T>} description
 */
export function table(app, { label, rows, key, columns, empty, sort = "", id, hasFilter = true }) {
  if (rows.length === 0) return typeof empty === "string" ? emptyState(empty) : empty;
  const prefix = id ? `${id}-` : "";
  const filter = hasFilter ? app.query(`${prefix}q`) : "";
  const order = app.query(`${prefix}sort`) || sort;
  const page = pageOf(selectRows(rows, columns, filter, order), app.query(`${prefix}page`));
  const onSort = (/** @type {string} */ next) => app.setQuery({ [`${prefix}sort`]: next, [`${prefix}page`]: "" });
  const cells = (/** @type {T} */ row) => columns.map((column) => element("td", { class: column.class }, (column.cell ?? column.value)?.(row)));
  const content = element(
    "table",
    {},
    element("thead", {}, element("tr", {}, columns.map((column) => heading(column, order, onSort)))),
    element("tbody", {}, page.items.map((row) => element("tr", { key: key(row) }, cells(row)))),
  );
  return element(
    "div",
    { class: "list", key: `table ${label}` },
    hasFilter && filterField(app, label, prefix),
    page.total === 0
      ? emptyState(`Nothing matches “${filter}”.`)
      : element("div", { class: "table-frame", key: "rows", role: "group", "aria-label": label, tabindex: 0 }, content),
    pager(app, page, prefix),
  );
}

/**
 * Filters and sorts rows. Those without a value come last in both directions.
 *
 * @template T
 * @param {T[]} rows
 * @param {Column<T>[]} columns
 * @param {string} filter
 * @param {string} order
 */
export function selectRows(rows, columns, filter, order) {
  const text = (/** @type {T} */ row) => columns.map(({ value }) => value?.(row)).filter((value) => typeof value === "string").join(" ");
  const found = matching(rows, filter, text);
  const value = columns.find(({ title }) => title === order.replace(/^-/, ""))?.value;
  if (!value) return found;
  const direction = order.startsWith("-") ? -1 : 1;
  const entries = found.map((row) => ({ row, value: value(row) }));
  entries.sort(({ value: a }, { value: b }) => {
    if (a === undefined || b === undefined) return Number(a === undefined) - Number(b === undefined);
    return direction * (typeof a === "number" && typeof b === "number" ? a - b : compareText(String(a), String(b)));
  });
  return entries.map(({ row }) => row);
}

/**
 * @template T
 * @param {Column<T>} column
 * @param {string} order
 * @param {(order: string) => void} onSort
 */
function heading({ title, value, class: className, isTitleHidden }, order, onSort) {
  const direction = order === title ? "ascending" : order === `-${title}` && "descending";
  const onclick = () => onSort(order === title ? `-${title}` : title);
  const content =
    value && !isTitleHidden
      ? element("button", { type: "button", class: "sort", onclick }, title)
      : element("span", { class: isTitleHidden && "visually-hidden" }, title);
  return element("th", { scope: "col", class: className, "aria-sort": direction }, content);
}
