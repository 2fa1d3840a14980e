// The table of tasks.

import { actionButton, link, tag } from "../components/page.js";
import { table } from "../components/table.js";
import { mark } from "../components/task_marks.js";
import { element } from "../core/dom.js";
import { bytes, duration, number } from "../core/format.js";
import { isActive, taskName } from "../core/state.js";
import { openTerminal } from "../terminal/terminal_view.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").ClusterState} ClusterState
 * @typedef {import("../core/state.js").Task} Task
 */

/**
 * @param {Task[]} tasks
 * @param {App} app
 * @param {{ label?: string, id?: string, sort?: string, hasFilter?: boolean }} [options]
 */
export function taskTable(tasks, app, options = {}) {
  const { state, usage } = app;
  const nameCell = (/** @type {Task} */ task) => [
    link("tasks", task.ID, taskName(task, state)),
    task.Error && element("div", { class: state.phase(task) === "failed" ? "error-text" : "muted" }, task.Error),
  ];
  return table(app, {
    label: "Tasks",
    rows: tasks,
    key: ({ ID }) => ID,
    sort: "Task",
    empty: "No task is running.",
    columns: [
      { title: "Task", class: "wide", value: (task) => taskName(task, state), cell: nameCell },
      { title: "State", value: (task) => taskMark(task, state).text, cell: (task) => taskTag(task, state) },
      { title: "For", class: "number", value: ({ Since }) => -Since, cell: ({ Since }) => duration(state.now - Since) },
      { title: "Node", value: (task) => state.nodes.get(task.Node ?? "")?.Name, cell: (task) => nodeLink(task, state) ?? "–" },
      { title: "Restarts", class: "number hide-small", value: ({ Restarts = 0 }) => Restarts },
      ...usageColumns((/** @type {Task} */ task) => usage.byId.get(task.ID)),
      { title: "Actions", isTitleHidden: true, class: "number hide-small", cell: (task) => terminalButton(task, app, "small") },
    ],
    ...options,
  });
}

/**
 * @template T
 * @param {(row: T) => import("../core/usage.js").Usage | undefined} usageOf
 */
export function usageColumns(usageOf) {
  return [
    measuredColumn("CPU", (/** @type {T} */ row) => usageOf(row)?.CPU, number),
    measuredColumn("Memory", (/** @type {T} */ row) => usageOf(row)?.MemoryBytes, bytes),
  ];
}

/**
 * Returns a column of numbers that may be unknown.
 *
 * @template T
 * @param {string} title
 * @param {(row: T) => number | undefined} value
 * @param {(value: number) => string} format
 * @returns {import("../components/table.js").Column<T>}
 */
export function measuredColumn(title, value, format) {
  const text = (/** @type {number | undefined} */ known) => (known === undefined ? "–" : format(known));
  return { title, class: "number hide-small", value, cell: (row) => text(value(row)) };
}

/**
 * A task that has ended keeps its result, whatever happens to its service or node.
 *
 * @param {Task} task
 * @param {ClusterState} state
 */
function taskMark(task, state) {
  if (isActive(task, undefined)) return mark(task, state);
  if (state.phase(task) === "failed") return { text: task.State, meaning: "bad" };
  return { text: task.State === "complete" ? "completed" : "stopped", meaning: "idle" };
}

/**
 * @param {Task} task
 * @param {ClusterState} state
 */
export function taskTag(task, state) {
  const { text, meaning } = taskMark(task, state);
  return tag(text, /** @type {import("../components/page.js").Meaning} */ (meaning));
}

/**
 * @param {Task} task
 * @param {ClusterState} state
 */
export function nodeLink(task, state) {
  const node = state.nodes.get(task.Node ?? "");
  return node && link("nodes", state.nodeReference(node), node.Name);
}

/**
 * Returns a button that opens a terminal, if the task runs and the user may do that.
 *
 * @param {Task} task
 * @param {App} app
 * @param {string} [className]
 */
export function terminalButton(task, app, className) {
  const { state } = app;
  const isRunning = task.State === "running" && state.nodes.get(task.Node ?? "")?.State !== "down";
  if (!isRunning || !app.canChange(state.services.get(task.Service)?.Stack)) return null;
  const name = taskName(task, state);
  return actionButton(app, "Terminal", () => openTerminal(task.ID, name), { class: className, "aria-label": `Terminal in ${name}` });
}
