// One task: its log and its usage in the last hour.

import { ChartsView } from "../charts/charts_view.js";
import { notice, pageHead, tag } from "../components/page.js";
import { duration } from "../core/format.js";
import { href } from "../core/router.js";
import { taskName } from "../core/state.js";
import { LogsView } from "../logs/logs_view.js";
import { sectionOf } from "./service_state.js";
import { missingPage, tabbedPage } from "./tabbed_page.js";
import { nodeLink, taskTag, terminalButton } from "./task_table.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/router.js").Route} Route
 * @typedef {import("../core/state.js").Task} Task
 */

/**
 * The page stays when its task leaves the history, which takes seconds in a crash loop.
 *
 * @param {App} app
 * @param {Route} route
 */
export function openTask(app, route) {
  /** @type {import("../core/app.js").Page | undefined} */
  let page;
  const render = () => {
    const task = app.state.tasks.get(route.name);
    page ??= task && taskPage(app, route, task);
    return (page ?? missingPage("task", route.name)).render();
  };
  return { render, afterRender: () => page?.afterRender?.(), close: () => page?.close?.() };
}

/**
 * @param {App} app
 * @param {Route} route
 * @param {Task} task
 */
function taskPage(app, route, task) {
  const openCharts = () => {
    const charts = new ChartsView("task", task.ID, app.refresh);
    return { render: () => [charts.render()], close: charts.close };
  };
  return tabbedPage(route, () => head(app, app.state.tasks.get(task.ID) ?? task), [
    ["", "Log", () => new LogsView(app, { task: task.ID })],
    ["charts", "Charts", openCharts],
  ]);
}

/**
 * @param {App} app
 * @param {Task} task
 */
function head(app, task) {
  const { state } = app;
  const [service, node] = [state.services.get(task.Service), nodeLink(task, state)];
  const exists = state.tasks.has(task.ID);
  return [
    pageHead(taskName(task, state), {
      parent: service && [service.Name, href(sectionOf(service), service.Name)],
      tags: exists ? taskTag(task, state) : tag("removed"),
      summary: [exists && `for ${duration(state.now - task.Since)}`, node && " on ", node, ` · ${task.ID}`],
      actions: exists && terminalButton(task, app),
    }),
    task.Error && notice(task.Error, state.phase(task) === "failed" ? "bad" : "progress"),
  ];
}
