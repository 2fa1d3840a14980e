// Tasks as marks, one by one or as shares of a bar.

import { element } from "../core/dom.js";
import { groupBy, meaning, taskName } from "../core/state.js";

/**
 * @typedef {import("../core/state.js").ClusterState} ClusterState
 * @typedef {import("../core/state.js").Task} Task
 */

const MEANINGS = [
  ["good", "running"],
  ["progress", "starting, waiting or stopping"],
  ["bad", "failing"],
];

/**
 * Returns the meaning and the text of a mark. A task of a crash loop is not good between two crashes.
 *
 * @param {Task} task
 * @param {ClusterState} state
 */
export function mark(task, state) {
  const serviceState = state.services.get(task.Service)?.State;
  if (state.nodes.get(task.Node ?? "")?.State === "down") return { meaning: "bad", text: "node down" };
  if (serviceState === "unreachable" || (serviceState === "crashing" && task.Restarts)) return { meaning: "bad", text: serviceState };
  const phase = state.phase(task);
  return { meaning: meaning(phase), text: phase };
}

/**
 * @param {Task[]} tasks
 * @param {ClusterState} state
 */
export function squares(tasks, state) {
  const sorted = [...tasks].sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0));
  const label = (/** @type {Task} */ task) => `${taskName(task, state)}: ${mark(task, state).text}`;
  return element(
    "span",
    { class: "squares", role: "img", "aria-label": sorted.map(label).join(", ") },
    sorted.map((task) => element("i", { class: `square ${mark(task, state).meaning}`, key: task.ID, title: label(task) })),
  );
}

/**
 * @param {Task[]} tasks
 * @param {ClusterState} state
 */
export function bar(tasks, state) {
  const groups = groupBy(tasks, (task) => mark(task, state).meaning);
  const parts = MEANINGS.map(([name, text]) => ({ name, text, count: groups.get(name)?.length ?? 0 })).filter(({ count }) => count > 0);
  const label = parts.map(({ count, text }) => `${count} ${text}`).join("; ") || "no tasks";
  return element(
    "span",
    { class: "bar", role: "img", "aria-label": label, title: label },
    parts.map(({ name, count }) => element("i", { class: name, style: `flex: ${count} 0 3px` })),
  );
}

export function legend() {
  return element("div", { class: "legend" }, MEANINGS.map(([name, text]) => element("span", {}, element("i", { class: `square ${name}` }), text)));
}
