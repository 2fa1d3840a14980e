// The dialog that finds any page or object by its name.

import { openDialog } from "../components/dialog.js";
import { matching } from "../components/paging.js";
import { element } from "../core/dom.js";
import { href } from "../core/router.js";

/** @typedef {{ name: string, kind: string, href: string }} Entry */

const RESULTS_MAX = 12;

/**
 * Returns the best matches: names that begin with the text, and then the shortest.
 *
 * @param {Entry[]} entries
 * @param {string} text
 */
export function bestMatches(entries, text) {
  const found = matching(entries, text, ({ name, kind }) => `${name} ${kind}`);
  const start = text.trim().toLowerCase();
  const begins = (/** @type {Entry} */ entry) => Number(entry.name.toLowerCase().startsWith(start));
  if (start) found.sort((a, b) => begins(b) - begins(a) || a.name.length - b.name.length);
  return found.slice(0, RESULTS_MAX);
}

/**
 * @param {import("../core/app.js").App} app
 * @param {import("../core/app.js").Section[]} sections
 */
export function openSearch(app, sections) {
  let [text, selected] = ["", 0];
  const pages = sections.filter(({ parent }) => parent === undefined).map(({ path, label }) => ({ name: label, kind: "", href: href(path) }));
  const content = (/** @type {import("../components/dialog.js").Dialog} */ { refresh, close }) => {
    const objects = sections.flatMap((section) => section.names?.(app).map((entry) => ({ ...entry, kind: section.label })) ?? []);
    const results = bestMatches([...pages, ...objects], text);
    selected = Math.max(0, Math.min(selected, results.length - 1));
    const open = (/** @type {Entry} */ entry) => {
      location.hash = entry.href;
      close();
    };
    const onkeydown = (/** @type {KeyboardEvent} */ event) => {
      if (event.isComposing) return;
      if (event.key === "ArrowDown") selected += 1;
      else if (event.key === "ArrowUp") selected -= 1;
      else if (event.key === "Enter" && results[selected]) open(results[selected]);
      else return;
      event.preventDefault();
      refresh();
    };
    const oninput = (/** @type {{ target: HTMLInputElement }} */ event) => {
      [text, selected] = [event.target.value, 0];
      refresh();
    };
    const options = results.map((entry, index) =>
      element(
        "div",
        { role: "option", id: `result-${index}`, "aria-selected": String(index === selected), onclick: () => open(entry) },
        element("span", {}, entry.name),
        element("span", { class: "muted" }, entry.kind),
      ),
    );
    const hasResults = results.length > 0;
    return [
      element("input", {
        name: "find",
        role: "combobox",
        autocomplete: "off",
        placeholder: "Find a service, a node, a volume…",
        "aria-label": "Name",
        "aria-controls": "results",
        "aria-expanded": String(hasResults),
        "aria-activedescendant": hasResults && `result-${selected}`,
        oninput,
        onkeydown,
      }),
      element("div", { role: "listbox", id: "results", "aria-label": "Results", hidden: !hasResults }, options),
      !hasResults && element("p", { class: "muted" }, `Nothing matches “${text}”.`),
      element("div", { class: "buttons" }, element("button", { class: "small", onclick: close }, "Close")),
    ];
  };
  openDialog("Find", content, { className: "search-dialog" });
}
