// One task: its log and its usage in the last hour.

import { ChartsView } from "../charts/charts_view.js";
import { notice, pageHead } from "../components/page.js";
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
 * @param {App} app
 * @param {Route} route
 */
export function openTask(app, route) {
  const task = app.state.tasks.get(route.name);
  if (!task) return missingPage("task", route.name);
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
  return [
    pageHead(taskName(task, state), {
      parent: service && [service.Name, href(sectionOf(service), service.Name)],
      tags: taskTag(task, state),
      summary: [`for ${duration(state.now - task.Since)}`, node && " on ", node, ` · ${task.ID}`],
      actions: terminalButton(task, app),
    }),
    task.Error && notice(task.Error, state.phase(task) === "failed" ? "bad" : "progress"),
  ];
}
