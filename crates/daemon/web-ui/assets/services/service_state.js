// The state of services and stacks, as the managers have computed it. Pure.

import { tag } from "../components/page.js";
import { desiredReplicas, meaning } from "../core/state.js";

/**
 * @typedef {import("../core/state.js").ClusterState} ClusterState
 * @typedef {import("../core/state.js").Service} Service
 */

/**
 * All states, the most urgent first.
 *
 * @type {Record<string, import("../components/page.js").Meaning>}
 */
const MEANINGS = {
  crashing: "bad",
  unreachable: "bad",
  failed: "bad",
  degraded: "progress",
  pending: "progress",
  unknown: "idle",
  deploying: "progress",
  healthy: "good",
  running: "progress",
  scheduled: "idle",
  paused: "idle",
  stopped: "idle",
  completed: "good",
};
const ORDER = Object.keys(MEANINGS);

/** @param {Service} service */
export function stateOf(service) {
  return service.State || "unknown";
}

/**
 * Returns the most urgent state of a stack's services.
 *
 * @param {Service[]} services
 */
export function worstState(services) {
  return services.map(stateOf).reduce((a, b) => (ORDER.indexOf(b) < ORDER.indexOf(a) ? b : a));
}

/** @param {string} state */
export function stateTag(state) {
  return tag(state, MEANINGS[state]);
}

/** @param {Service} service */
export function isJob(service) {
  return service.Mode.endsWith("job") || !!service.ScheduleState;
}

/**
 * Returns the path of the section that has a service.
 *
 * @param {Service} service
 */
export function sectionOf(service) {
  return isJob(service) ? "jobs" : "services";
}

/**
 * Counts the running and the desired replicas of services, without jobs.
 *
 * @param {Service[]} services
 * @param {ClusterState} state
 */
export function countReplicas(services, state) {
  let [running, desired] = [0, 0];
  for (const service of services.filter((service) => !isJob(service))) {
    const tasks = activeTasks(service, state);
    running += tasks.filter((task) => meaning(state.phase(task)) === "good" && state.nodes.get(task.Node ?? "")?.State !== "down").length;
    desired += desiredReplicas(service, tasks);
  }
  return { running, desired, text: `${running}/${desired}` };
}

/**
 * @param {Service} service
 * @param {ClusterState} state
 */
export function activeTasks(service, state) {
  return state.activeTasksByService().get(service.ID) ?? [];
}
