// Filters and pages of long lists. Both are parameters of the address.

import { element } from "../core/dom.js";
import { count } from "../core/format.js";

/** @typedef {import("../core/app.js").App} App */

const PAGE_SIZE = 50;

/**
 * Returns the items whose text has all words of a filter, in any case.
 *
 * @template T
 * @param {T[]} items
 * @param {string} filter
 * @param {(item: T) => string} text
 */
export function matching(items, filter, text) {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  if (words.length === 0) return items;
  return items.filter((item) => {
    const found = text(item).toLowerCase();
    return words.every((word) => found.includes(word));
  });
}

/**
 * Returns the page that is nearest to the requested one. The first has the number 1.
 *
 * @template T
 * @param {T[]} all
 * @param {string} requested
 */
export function pageOf(all, requested) {
  const last = Math.max(1, Math.ceil(all.length / PAGE_SIZE));
  const number = Math.min(last, Math.max(1, parseInt(requested, 10) || 1));
  const start = (number - 1) * PAGE_SIZE;
  return { number, last, start, total: all.length, items: all.slice(start, start + PAGE_SIZE) };
}

/**
 * @param {App} app
 * @param {string} label
 */
export function filterField(app, label, prefix = "") {
  return element("input", {
    key: "filter",
    class: "filter",
    type: "search",
    name: "filter",
    placeholder: "Filter ( / )",
    "aria-label": `Filter: ${label}`,
    value: app.query(`${prefix}q`),
    oninput: (/** @type {{ target: HTMLInputElement }} */ { target }) => app.setQuery({ [`${prefix}q`]: target.value, [`${prefix}page`]: "" }),
  });
}

/**
 * Returns the buttons that lead to other pages, if there are any.
 *
 * @param {App} app
 * @param {ReturnType<typeof pageOf>} page
 */
export function pager(app, { number, last, start, total, items }, prefix = "") {
  if (last === 1) return null;
  const button = (/** @type {string} */ text, /** @type {number} */ target) =>
    element("button", { type: "button", class: "small", disabled: target === number, onclick: () => app.setQuery({ [`${prefix}page`]: String(target) }) }, text);
  return element(
    "div",
    { class: "pager", key: "pager" },
    element("span", { class: "muted" }, `${count(start + 1)}–${count(start + items.length)} of ${count(total)}`),
    button("First", 1),
    button("Previous", Math.max(1, number - 1)),
    button("Next", Math.min(last, number + 1)),
    button("Last", last),
  );
}
