// A node with its usage and its tasks, in little space.

import { link, tag } from "../components/page.js";
import { bar, mark, squares } from "../components/task_marks.js";
import { element } from "../core/dom.js";
import { bytes, compareText, count, number, plural } from "../core/format.js";
import { groupBy } from "../core/state.js";

/**
 * @typedef {import("../core/state.js").ClusterState} ClusterState
 * @typedef {import("../core/state.js").ClusterNode} ClusterNode
 * @typedef {import("../core/state.js").Task} Task
 * @typedef {import("../core/usage.js").CurrentUsage} CurrentUsage
 */

/** Up to this many tasks of a service on a node are drawn one by one. */
const SQUARES_MAX = 16;
const SERVICES_MAX = 8;

/**
 * @param {ClusterNode} node
 * @param {Task[]} tasks
 * @param {ClusterState} state
 * @param {CurrentUsage | undefined} usage absent for past states
 */
export function nodeCard(node, tasks, state, usage) {
  return element(
    "section",
    { class: `card node${node.State === "ready" ? "" : " down"}`, key: node.ID, "data-node": node.Name },
    element("div", { class: "node-head" }, element("h2", {}, link("nodes", state.nodeReference(node), node.Name)), nodeTags(node, state)),
    usage && meters(node, usage),
    groups(tasks, state),
    tasks.length === 0 && element("div", { class: "muted" }, "no tasks"),
  );
}

/**
 * @param {ClusterNode} node
 * @param {ClusterState} state
 */
export function nodeTags(node, state) {
  const problems = state.problems.filter((problem) => problem.Object.ID === node.ID);
  // Without a quorum, nobody records that a manager is down.
  const isUnreachable = state.problemList?.Managers.some(({ ID, IsReachable }) => ID === node.ID && !IsReachable);
  const failure = node.State === "ready" ? isUnreachable && "unreachable" : node.State;
  return [
    failure && tag(failure, "bad"),
    !failure && problems.length > 0 && tag(plural(problems.length, "problem"), problems[0].Severity === "critical" ? "bad" : "progress"),
    node.Availability !== "active" && tag(node.Availability, "progress"),
    tag(node.ID === state.leader ? "leader" : node.Role),
  ];
}

/**
 * @param {Task[]} tasks
 * @param {ClusterState} state
 */
export function waitingCard(tasks, state) {
  const head = element("div", { class: "node-head" }, element("h2", {}, "Waiting for a node"));
  return element("section", { class: "card node", key: "waiting" }, head, groups(tasks, state));
}

/**
 * @param {ClusterNode} node
 * @param {CurrentUsage} usage
 */
function meters(node, usage) {
  const [current, disk] = [usage.byId.get(node.ID), usage.report?.Disks?.[node.ID]];
  const diskShare = disk && 1 - disk.FreeBytes / disk.TotalBytes;
  return element(
    "div",
    { class: "meters" },
    // A measured rate can slightly exceed the capacity.
    meter("CPU", current && current.CPU / node.CPUs, current && `${number(Math.min(current.CPU, node.CPUs))} of ${node.CPUs}`),
    meter("Memory", current && current.MemoryBytes / node.MemoryBytes, current && bytes(current.MemoryBytes)),
    meter("Disk", diskShare, diskShare === undefined ? undefined : `${Math.round(diskShare * 100)} %`),
  );
}

/** @param {string} name */
function meter(name, share = 0, text = "–") {
  return element(
    "div",
    { class: "meter" },
    name,
    element("span", { class: "value" }, text),
    element("span", { class: "track" }, element("i", { style: `width: ${Math.min(100, Math.round(share * 100))}%` })),
  );
}

/**
 * Draws tasks by service, the failing ones first.
 *
 * @param {Task[]} tasks
 * @param {ClusterState} state
 */
function groups(tasks, state) {
  const services = [...groupBy(tasks, (task) => task.Service)].map(([id, members]) => ({
    name: state.services.get(id)?.Name ?? id,
    isFailing: members.some((task) => mark(task, state).meaning === "bad"),
    members,
  }));
  services.sort((a, b) => Number(b.isFailing) - Number(a.isFailing) || compareText(a.name, b.name));
  const rest = services.splice(SERVICES_MAX);
  const marks = (/** @type {Task[]} */ members) =>
    members.length > SQUARES_MAX ? element("span", { class: "count" }, count(members.length), bar(members, state)) : squares(members, state);
  return [
    ...services.map(({ name, members }) => element("div", { class: "group", key: name, title: name }, link("services", name), marks(members))),
    rest.length > 0 && element("div", { class: "group muted" }, `${count(rest.length)} more`, marks(rest.flatMap(({ members }) => members))),
  ];
}
