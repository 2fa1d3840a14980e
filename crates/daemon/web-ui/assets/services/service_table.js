// The table of services.

import { emptyState, link } from "../components/page.js";
import { table } from "../components/table.js";
import { count, image, latency, number } from "../core/format.js";
import { addresses } from "./addresses.js";
import { activeTasks, countReplicas, stateOf, stateTag } from "./service_state.js";
import { measuredColumn, usageColumns } from "./task_table.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 */

/**
 * @param {App} app
 * @param {Service[]} services
 */
export function serviceTable(app, services) {
  const { state } = app;
  const replicas = (/** @type {Service} */ service) => countReplicas([service], state);
  return table(app, {
    label: "Services",
    rows: services,
    key: ({ ID }) => ID,
    sort: "Service",
    empty: emptyState("There are no services.", "drover service create --name web --publish 8080:8080 drover/whoami"),
    columns: [
      { title: "Service", class: "wide", value: ({ Name }) => Name, cell: ({ Name }) => link("services", Name) },
      { title: "Replicas", class: "number", value: (service) => replicas(service).running, cell: (service) => replicas(service).text },
      { title: "State", value: stateOf, cell: (service) => stateTag(stateOf(service)) },
      { title: "Restarts", class: "number hide-small", value: ({ Restarts = 0 }) => Restarts, cell: ({ Restarts = 0 }) => count(Restarts) },
      { title: "Image", class: "wide hide-small", value: (service) => image(service.Image) },
      { title: "Addresses", class: "wide hide-small", cell: (service) => addresses(app, [service]) },
      measuredColumn("Requests/s", (/** @type {Service} */ { Name }) => app.usage.requests(Name)?.rate, number),
      measuredColumn("p99", (/** @type {Service} */ { Name }) => app.usage.requests(Name)?.p99, latency),
      ...usageColumns((/** @type {Service} */ service) => app.usage.sum(activeTasks(service, state))),
    ],
  });
}
