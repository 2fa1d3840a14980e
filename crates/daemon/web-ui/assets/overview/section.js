// The start page: whether anything is wrong, the stacks, and what has changed.

import { recentChanges } from "../activity/recent.js";
import { icon } from "../components/icon.js";
import { actionButton, emptyState, pageHead, section } from "../components/page.js";
import { filterField, matching, pageOf, pager } from "../components/paging.js";
import { problemList, silencedList } from "../components/problems.js";
import { element } from "../core/dom.js";
import { href } from "../core/router.js";
import { stackTable } from "../stacks/stack_table.js";
import { figures } from "./figures.js";
import { openNameDialog } from "./name_dialog.js";
import { verdict } from "./verdict.js";

/** @typedef {import("../core/app.js").App} App */

const CHANGES_SHOWN = 8;
/** More problems than this get a filter. */
const UNFILTERED_MAX = 5;

/** @type {import("../core/app.js").Section} */
export const overview = { path: "", label: "Overview", open: (app) => ({ render: () => render(app) }) };

/** @param {App} app */
function render(app) {
  const { problemList: list, status } = app.connection;
  const { meaning, title, detail } = verdict(list, status);
  const actions = [
    app.role === "admin" && actionButton(app, app.cluster.name ? "Rename the cluster" : "Set the cluster name", () => openNameDialog(app)),
    app.role !== "view" && actionButton(app, "Deploy a compose file", () => location.assign(href("deploy"))),
  ];
  return [
    pageHead("Overview", { actions }),
    element("div", { class: `verdict ${meaning}`, role: "status" }, icon(meaning), element("div", {}, element("strong", {}, title), element("p", {}, detail))),
    figures(app),
    list && list.Problems.length > 0 && problems(app, list.Problems),
    list?.Silenced?.length ? section("Silenced", silencedList(app, list.Silenced)) : null,
    section("Stacks", stackTable(app, { hasFilter: false })),
    section("Recent changes", recentChanges(app, CHANGES_SHOWN)),
  ];
}

/**
 * @param {App} app
 * @param {import("../core/state.js").Problem[]} all
 */
function problems(app, all) {
  const filter = app.query("problems-q");
  const found = matching(all, filter, ({ Severity, Kind, Object: object, Cause }) => [Severity, Kind, object.Kind, object.Name, Cause].join(" "));
  const page = pageOf(found, app.query("problems-page"));
  return section(
    "Problems",
    (filter !== "" || all.length > UNFILTERED_MAX) && filterField(app, "Problems", "problems-"),
    found.length > 0 ? problemList(app, page.items, Infinity) : emptyState(`Nothing matches “${filter}”.`),
    pager(app, page, "problems-"),
  );
}
