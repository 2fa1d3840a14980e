// The table of stacks.

import { emptyState, link } from "../components/page.js";
import { table } from "../components/table.js";
import { number } from "../core/format.js";
import { groupBy } from "../core/state.js";
import { addresses } from "../services/addresses.js";
import { countReplicas, stateTag, worstState } from "../services/service_state.js";
import { measuredColumn } from "../services/task_table.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 */

/** @typedef {{ name: string, services: Service[] }} Stack */

/**
 * Returns the services of each stack.
 *
 * @param {App} app
 */
export function servicesByStack({ state }) {
  return groupBy([...state.services.values()].filter(({ Stack }) => Stack), ({ Stack = "" }) => Stack);
}

/**
 * @param {App} app
 * @param {{ hasFilter?: boolean }} [options]
 */
export function stackTable(app, options = {}) {
  const replicas = (/** @type {Stack} */ { services }) => countReplicas(services, app.state);
  const traffic = (/** @type {Stack} */ { services }) => app.usage.traffic(services.map(({ Name }) => Name));
  return table(app, {
    label: "Stacks",
    rows: [...servicesByStack(app)].map(([name, services]) => ({ name, services })),
    key: ({ name }) => name,
    sort: "Stack",
    empty: emptyState("There are no stacks.", "drover stack deploy -c compose.yaml shop"),
    columns: [
      { title: "Stack", class: "wide", value: ({ name }) => name, cell: ({ name }) => link("stacks", name) },
      { title: "State", value: ({ services }) => worstState(services), cell: ({ services }) => stateTag(worstState(services)) },
      { title: "Services", class: "number hide-small", value: ({ services }) => services.length },
      { title: "Replicas", class: "number", value: (stack) => replicas(stack).running, cell: (stack) => replicas(stack).text },
      { title: "Addresses", class: "wide hide-small", cell: ({ services }) => addresses(app, services) },
      measuredColumn("Requests/s", (/** @type {Stack} */ stack) => traffic(stack)?.requests, number),
      measuredColumn("Errors/s", (/** @type {Stack} */ stack) => traffic(stack)?.errors, number),
    ],
    ...options,
  });
}
