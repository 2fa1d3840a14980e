// The latest changes of the cluster.

import { link, loaded, relativeTime } from "../components/page.js";
import { table } from "../components/table.js";
import { element } from "../core/dom.js";
import { dateTime } from "../core/format.js";
import { author, describe } from "./change.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("./change.js").ClusterEvent} ClusterEvent
 */

/** The number of events among which the overview looks for changes. */
const RECENT_EVENTS = 200;
const AUDIT_PATH = "/drover/audit?managers=1&limit=1000";
/** Each request reads all files of the audit log. */
export const AUDIT_INTERVAL_MS = 30000;

/**
 * Lists the last changes, without problems and the runs of scheduled jobs.
 *
 * @param {App} app
 * @param {number} count
 */
export function recentChanges(app, count) {
  const isChange = (/** @type {ClusterEvent} */ event) => event.Type !== "problem" && event.Action !== "run" && describe(event) !== "";
  return loaded(app.resource(`/drover/activity?limit=${RECENT_EVENTS}`), (events) =>
    changeTable(app, events.filter(isChange).slice(-count), { id: "changes", hasFilter: false }),
  );
}

/**
 * @param {App} app
 * @param {ClusterEvent[]} events oldest first
 * @param {{ id?: string, hasFilter?: boolean }} [options]
 */
export function changeTable(app, events, options) {
  const kind = (/** @type {ClusterEvent} */ { Type, Actor }) => Actor.Attributes.object ?? Type;
  const text = (/** @type {ClusterEvent} */ event) => describe(event) || "updated";
  return table(app, {
    label: "Changes",
    rows: [...events].reverse(),
    key: ({ timeNano, Action, Actor }) => `${timeNano} ${Action} ${Actor.ID}`,
    columns: [
      { title: "Time", value: ({ timeNano }) => timeNano, cell: ({ timeNano }) => timeCell(app, timeNano / 1e6) },
      { title: "Object", value: (event) => `${kind(event)} ${event.Actor.Attributes.name}`, cell: (event) => objectCell(app, kind(event), event) },
      { title: "Change", class: "wide sentence", value: text, cell: (event) => element("span", { class: event.Action === "open" && "error-text" }, text(event)) },
      { title: "By", value: (event) => event.Actor.Attributes.user ?? removedServiceAuthor(app, event) },
    ],
    empty: "No recent changes are known.",
    ...options,
  });
}

/**
 * A service outside of a stack is removed with its revisions, so only the audit log knows who has changed it.
 *
 * @param {App} app
 * @param {ClusterEvent} event
 */
function removedServiceAuthor(app, event) {
  if (app.role !== "admin" || event.Type !== "service" || app.state.services.has(event.Actor.ID)) return undefined;
  // Updates may also be automatic.
  if (event.Action !== "create" && event.Action !== "remove") return undefined;
  return author(event, app.resource(AUDIT_PATH, AUDIT_INTERVAL_MS).value ?? []);
}

/**
 * @param {App} app
 * @param {number} milliseconds
 */
export function timeCell({ state }, milliseconds) {
  return [element("time", { class: "muted hide-small" }, `${dateTime(milliseconds)} · `), relativeTime(milliseconds, state.now)];
}

/**
 * Links only services and nodes that still exist: another one may have the name by now.
 *
 * @param {App} app
 * @param {string} kind
 * @param {ClusterEvent} event
 */
function objectCell({ state }, kind, { Type, Actor }) {
  const id = Type === "problem" ? Actor.ID.split("/")[1] : Actor.ID;
  const [service, node] = [state.services.get(id), state.nodes.get(id)];
  const name = service ? link("services", service.Name) : node ? link("nodes", state.nodeReference(node), node.Name) : Actor.Attributes.name || id;
  return element("div", { class: "names" }, element("span", { class: "muted" }, kind), name);
}
