// The sections of services and of their tasks.

import { actionButton, pageHead } from "../components/page.js";
import { href } from "../core/router.js";
import { openDeployDialog } from "./deploy_dialog.js";
import { isJob } from "./service_state.js";
import { serviceTable } from "./service_table.js";
import { openService } from "./service_view.js";
import { openTask } from "./task_view.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/app.js").Section} Section
 */

/** @type {Section} */
export const services = {
  path: "services",
  label: "Services",
  open: (app, route) => (route.name ? openService(app, route) : { render: () => list(app) }),
  identity: ({ state }, { name }) => state.service(name)?.ID,
  names: (app) => allServices(app).map(({ Name }) => ({ name: Name, href: href("services", Name) })),
};

/** @type {Section} */
export const tasks = {
  path: "tasks",
  label: "Tasks",
  parent: "services",
  open: openTask,
};

/** @param {App} app */
function allServices({ state }) {
  return [...state.services.values()].filter((service) => !isJob(service));
}

/** @param {App} app */
function list(app) {
  const actions = app.canChange() && actionButton(app, "Deploy a service", () => openDeployDialog(app), { class: "primary" });
  return [pageHead("Services", { actions }), serviceTable(app, allServices(app))];
}
