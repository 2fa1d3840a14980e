// The sections of stacks and of their deployment.

import { actionButton, pageHead } from "../components/page.js";
import { href } from "../core/router.js";
import { DeployView } from "./deploy_view.js";
import { EditView } from "./edit_view.js";
import { servicesByStack, stackTable } from "./stack_table.js";
import { openStack } from "./stack_view.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/app.js").Section} Section
 */

/** @type {Section} */
export const stacks = {
  path: "stacks",
  label: "Stacks",
  open: (app, route) => (route.name ? openStack(app, route) : { render: () => list(app) }),
  identity: (app, { name }) => (servicesByStack(app).has(name) ? name : undefined),
  names: (app) => [...servicesByStack(app).keys()].map((name) => ({ name, href: href("stacks", name) })),
};

/** @type {Section} */
export const deploy = {
  path: "deploy",
  label: "Deploy",
  parent: "stacks",
  open: (app, { name, tab }) => (tab === "edit" ? new EditView(app, name) : new DeployView(app, name)),
};

/** @param {App} app */
function list(app) {
  const actions = app.role !== "view" && actionButton(app, "Deploy a compose file", () => location.assign(href("deploy")), { class: "primary" });
  return [pageHead("Stacks", { actions }), stackTable(app)];
}
