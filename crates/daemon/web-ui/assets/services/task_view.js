// One task: its usage in the last hour.

import { ChartsView } from "../charts/charts_view.js";
import { element } from "../core/dom.js";
import { duration } from "../core/format.js";
import { meaning, taskName } from "../core/state.js";
import { openTerminal } from "../terminal/terminal_view.js";

/**
 * @typedef {import("../main.js").App} App
 * @typedef {import("../core/state.js").Task} Task
 */

export class TaskView {
  /**
   * @param {string} id
   * @param {App} app
   */
  constructor(id, app) {
    this.id = id;
    this.app = app;
    this.charts = new ChartsView("task", id, app.refresh);
  }

  close() {
    this.charts.close();
  }

  render() {
    const { state } = this.app;
    const task = state.tasks.get(this.id);
    if (!task) return [element("p", { class: "notice" }, "This task does not exist any more.")];
    const phase = state.phase(task);
    const node = state.nodes.get(task.Node ?? "");
    return [
      element(
        "div",
        { class: "page-head", key: "head" },
        element("h1", {}, taskName(task, state)),
        element("span", { class: `tag ${meaning(phase)}` }, phase),
        element("span", { class: "muted" }, `for ${duration(state.now - task.Since)}`),
        element("a", { href: `#/services/${task.Service}` }, "Service"),
        node && element("a", { href: `#/nodes/${node.ID}` }, `Node ${node.Name}`),
        element("div", { class: "actions" }, terminalButton(task, this.app)),
      ),
      element("div", { class: "notices", key: "notices" }, task.Error && element("p", { class: "notice" }, task.Error)),
      this.charts.render(),
    ];
  }
}

/**
 * Returns a button that opens a terminal, if the task runs and the user may do that.
 *
 * @param {Task} task
 * @param {App} app
 * @param {string} [className]
 */
export function terminalButton(task, app, className) {
  const { state, role } = app;
  if (role === "view" || task.State !== "running") return null;
  const name = taskName(task, state);
  const open = () => openTerminal(task.ID, name);
  return element("button", { class: className, onclick: open, "aria-label": `Terminal in ${name}` }, "Terminal");
}
