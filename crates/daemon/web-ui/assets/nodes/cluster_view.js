// All nodes with their tasks.

import { element } from "../core/dom.js";
import { bytes, number, plural } from "../core/format.js";
import { desiredReplicas, groupBy, meaning, taskName } from "../core/state.js";

/**
 * @typedef {import("../core/state.js").ClusterState} ClusterState
 * @typedef {import("../core/state.js").Task} Task
 * @typedef {import("../core/state.js").ClusterNode} ClusterNode
 * @typedef {import("../core/usage.js").CurrentUsage} CurrentUsage
 * @typedef {import("../core/dom.js").VirtualElement} VirtualElement
 */

/** Up to this many tasks of a service on a node are drawn one by one. */
const SQUARES_MAX = 24;

/**
 * @param {ClusterState} state
 * @param {CurrentUsage | undefined} usage absent for past states
 * @param {string} filter
 * @param {VirtualElement | false} action
 * @returns {VirtualElement[]}
 */
export function clusterView(state, usage, filter, action) {
  const tasks = state.activeTasks();
  const matches = (/** @type {string | undefined} */ text) => (text ?? "").toLowerCase().includes(filter);
  const isShown = (/** @type {Task} */ task) =>
    !filter || matches(state.services.get(task.Service)?.Name) || matches(state.nodes.get(task.Node ?? "")?.Name);
  const byNode = groupBy(tasks.filter(isShown), (task) => task.Node ?? "");
  const nodes = [...state.nodes.values()].sort(byName);
  const shownNodes = nodes.filter((node) => !filter || matches(node.Name) || byNode.has(node.ID));
  const unassigned = byNode.get("") ?? [];
  return [
    element(
      "div",
      { class: "page-head", key: "head" },
      element("h1", {}, "Cluster"),
      element("span", { class: "muted" }, summary(state, tasks)),
      legend(),
      element("div", { class: "actions" }, action),
    ),
    element(
      "div",
      { class: "nodes", key: "nodes" },
      unassigned.length > 0 && waitingCard(unassigned, state),
      ...shownNodes.map((node) => nodeCard(node, byNode.get(node.ID) ?? [], state, usage)),
    ),
    shownNodes.length === 0 && unassigned.length === 0
      ? element("p", { class: "notice", key: "none" }, filter ? `Nothing matches “${filter}”.` : "There are no nodes.")
      : element("span", { key: "none" }),
  ];
}

/**
 * @param {ClusterState} state
 * @param {Task[]} active
 */
function summary(state, active) {
  const byService = groupBy(active, (task) => task.Service);
  let [running, desired] = [0, 0];
  for (const service of state.services.values()) {
    const tasks = byService.get(service.ID) ?? [];
    running += tasks.filter((task) => meaning(state.phase(task)) === "good").length;
    desired += service.Mode.endsWith("job") ? 0 : desiredReplicas(service, tasks);
  }
  const parts = [plural(state.nodes.size, "node"), plural(state.services.size, "service")];
  return `${parts.join(" · ")} · ${running.toLocaleString("en")} of ${plural(desired, "task")} running`;
}

function legend() {
  const entries = [
    ["good", "running"],
    ["progress", "starting, waiting or stopping"],
    ["bad", "failed"],
  ];
  return element(
    "div",
    { class: "legend hide-small" },
    entries.map(([color, text]) => element("span", {}, element("i", { class: `square ${color}` }), text)),
  );
}

/**
 * @param {ClusterNode} node
 * @param {Task[]} tasks
 * @param {ClusterState} state
 * @param {CurrentUsage | undefined} usage
 */
function nodeCard(node, tasks, state, usage) {
  const isReady = node.State === "ready";
  const role = node.ID === state.leader ? "leader" : node.Role;
  const current = usage?.byId.get(node.ID);
  return element(
    "section",
    { class: `card node${isReady ? "" : " down"}`, key: node.ID, "data-node": node.Name },
    element(
      "div",
      { class: "node-head" },
      element("h2", {}, element("a", { href: `#/nodes/${node.ID}` }, node.Name)),
      !isReady && element("span", { class: "tag bad" }, node.State),
      node.Availability !== "active" && element("span", { class: "tag progress" }, node.Availability),
      role !== "worker" && element("span", { class: "tag" }, role),
    ),
    usage &&
      element(
        "div",
        { class: "meters" },
        meter("CPU", current && current.CPU / Math.max(1, node.CPUs), current && `${number(current.CPU)} of ${node.CPUs}`),
        meter("Memory", current && current.MemoryBytes / node.MemoryBytes, current && bytes(current.MemoryBytes)),
      ),
    groups(tasks, state),
    tasks.length === 0 && element("div", { class: "muted" }, "no tasks"),
  );
}

/**
 * @param {string} name
 * @param {number | undefined} share
 * @param {string | undefined} text
 */
export function meter(name, share, text) {
  const width = `width: ${Math.min(100, Math.round((share ?? 0) * 100))}%`;
  return element(
    "div",
    { class: "meter" },
    element("span", {}, `${name} ${text ?? "–"}`),
    element("span", { class: "track" }, element("i", { style: width })),
  );
}

/**
 * @param {Task[]} tasks
 * @param {ClusterState} state
 */
function waitingCard(tasks, state) {
  const reasons = new Set(tasks.map((task) => task.Error).filter(Boolean));
  return element(
    "section",
    { class: "card node", key: "waiting" },
    element("div", { class: "node-head" }, element("h2", {}, "Waiting for a node")),
    [...reasons].slice(0, 3).map((reason) => element("p", { class: "muted" }, reason)),
    groups(tasks, state),
  );
}

/**
 * Draws tasks by service.
 *
 * @param {Task[]} tasks
 * @param {ClusterState} state
 */
function groups(tasks, state) {
  const name = (/** @type {string} */ id) => state.services.get(id)?.Name ?? id;
  const groups = [...groupBy(tasks, (task) => task.Service)].sort(([a], [b]) => name(a).localeCompare(name(b)));
  return groups.map(([service, members]) =>
    element(
      "div",
      { class: "group", key: service },
      element("a", { href: `#/services/${service}`, title: name(service) }, name(service)),
      members.length > SQUARES_MAX
        ? element("span", { class: "count" }, members.length.toLocaleString("en"), bar(members, state))
        : squares(members, state),
    ),
  );
}

/**
 * @param {Task[]} tasks
 * @param {ClusterState} state
 */
function squares(tasks, state) {
  const sorted = [...tasks].sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0));
  const label = (/** @type {Task} */ task) => `${taskName(task, state)}: ${state.phase(task)}`;
  return element(
    "span",
    { class: "squares", role: "img", "aria-label": sorted.map(label).join(", ") },
    sorted.map((task) =>
      element("i", { class: `square ${meaning(state.phase(task))}`, key: task.ID, title: label(task) }),
    ),
  );
}

/**
 * Draws the shares of states.
 *
 * @param {Task[]} tasks
 * @param {ClusterState} state
 */
export function bar(tasks, state) {
  const counts = groupBy(tasks, (task) => meaning(state.phase(task)));
  const parts = ["good", "progress", "bad"].map((color) => [color, counts.get(color)?.length ?? 0]);
  const text = parts.filter(([, count]) => count).map(([color, count]) => `${count} ${color}`);
  return element(
    "span",
    { class: "bar", role: "img", "aria-label": text.join(", ") },
    parts.map(([color, count]) =>
      element("i", { class: color, style: `width: ${(Number(count) / Math.max(1, tasks.length)) * 100}%` }),
    ),
  );
}

/**
 * @param {{ Name: string }} a
 * @param {{ Name: string }} b
 */
export function byName(a, b) {
  return a.Name.localeCompare(b.Name, "en", { numeric: true });
}
