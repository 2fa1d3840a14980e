// The line of figures that describe the whole cluster.

import { relativeTime } from "../components/page.js";
import { element } from "../core/dom.js";
import { count } from "../core/format.js";
import { desiredReplicas, meaning } from "../core/state.js";

/** @typedef {import("../core/app.js").App} App */

const ROUTES_INTERVAL_MS = 30000;

/** @param {App} app */
export function figures(app) {
  const { state } = app;
  const list = app.connection.problemList;
  const managers = list?.Managers ?? [];
  const ready = [...state.nodes.values()].filter(({ State }) => State === "ready");
  const { running, desired } = replicas(state);
  const share = (/** @type {number} */ part, /** @type {number} */ all) => `${count(part)} of ${count(all)}`;
  const hasManagers = managers.length > 0 && (app.isLive || app.connection.status === "no quorum");
  const entries = [
    ["Managers reachable", hasManagers && share(managers.filter(({ IsReachable }) => IsReachable).length, managers.length)],
    ["Nodes ready", app.isLive && share(ready.length, state.nodes.size)],
    ["Services", count(state.services.size)],
    ["Replicas running", app.isLive && share(running, desired)],
    ["Last scheduled backup", list?.LastBackup ? relativeTime(list.LastBackup, state.now) : list && !list.Incomplete && "none"],
    ["Next certificate expiry", nextExpiry(app)],
  ];
  return element(
    "dl",
    { class: "figures card", key: "figures" },
    entries.map(([term, value]) => element("div", {}, element("dt", {}, term), element("dd", {}, value || "unknown"))),
  );
}

/**
 * Counts the replicas of all services but jobs. The surplus of one service does not make up for another.
 *
 * @param {import("../core/state.js").ClusterState} state
 */
function replicas(state) {
  let [running, desired] = [0, 0];
  for (const service of state.services.values()) {
    if (service.Mode.endsWith("job")) continue;
    const tasks = state.activeTasksByService().get(service.ID) ?? [];
    const wanted = desiredReplicas(service, tasks);
    running += Math.min(wanted, tasks.filter((task) => meaning(state.phase(task)) === "good").length);
    desired += wanted;
  }
  return { running, desired };
}

/** @param {App} app */
function nextExpiry(app) {
  /** @type {import("../core/resources.js").Resource<{ CertificateExpiresAt?: string }[]>} */
  const { value: routes, error } = app.resource("/drover/routes", ROUTES_INTERVAL_MS);
  if (!routes || error) return undefined;
  const times = routes.flatMap(({ CertificateExpiresAt: time }) => (time ? Date.parse(time) : []));
  return times.length > 0 ? relativeTime(Math.min(...times), app.state.now) : "none";
}
