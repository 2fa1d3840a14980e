// Pages with a head and tabs.

import { notFound, tabs } from "../components/page.js";
import { element } from "../core/dom.js";
import { href } from "../core/router.js";

/**
 * @typedef {import("../core/app.js").Page} Page
 * @typedef {import("../core/dom.js").Child} Child
 */

/**
 * Opens the tab that the address names.
 *
 * @param {import("../core/router.js").Route} route
 * @param {() => Child[]} head
 * @param {[path: string, label: string, open: () => Page][]} parts
 * @returns {Page}
 */
export function tabbedPage({ section, name, tab }, head, parts) {
  const content = parts.find(([path]) => path === tab)?.[2]();
  if (!content) return missingPage("page", `${name}/${tab}`);
  return {
    render: () => [
      ...head(),
      tabs(`Pages of ${name}`, parts.map(([path, label]) => [label, href(section, name, path), path === tab])),
      element("div", { class: "column", key: `${name}/${tab}` }, content.render()),
    ],
    afterRender: () => content.afterRender?.(),
    close: () => content.close?.(),
  };
}

/**
 * @param {string} kind
 * @param {string} name
 * @returns {Page}
 */
export function missingPage(kind, name) {
  return { render: () => [notFound(kind, name)] };
}
