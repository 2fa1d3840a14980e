// One stack.

import { actionButton, pageHead, section } from "../components/page.js";
import { selectedProblems } from "../components/problems.js";
import { count, plural } from "../core/format.js";
import { href } from "../core/router.js";
import { jobTable } from "../jobs/job_table.js";
import { LogsView } from "../logs/logs_view.js";
import { addresses } from "../services/addresses.js";
import { openRestoreDialog, revisions } from "../services/revisions.js";
import { countReplicas, isJob, stateTag, worstState } from "../services/service_state.js";
import { serviceTable } from "../services/service_table.js";
import { missingPage, tabbedPage } from "../services/tabbed_page.js";
import { openRemoveDialog } from "./stack_actions.js";
import { servicesByStack } from "./stack_table.js";
import { VariablesView } from "./variables.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/router.js").Route} Route
 * @typedef {import("../core/state.js").Service} Service
 */

/**
 * @param {App} app
 * @param {Route} route
 */
export function openStack(app, route) {
  const { name } = route;
  const services = () => servicesByStack(app).get(name) ?? [];
  if (services().length === 0 && route.tab === "variables") {
    // Variables precede the first deployment, and outlast the stack.
    const view = new VariablesView(app, name);
    return { render: () => [pageHead(`Variables of ${name}`, { parent: ["Stacks", href("stacks")] }), ...view.render()] };
  }
  if (services().length === 0) return missingPage("stack", name);
  return tabbedPage(route, () => head(app, name, services()), [
    ["", "Services", () => ({ render: () => members(app, services()) })],
    ["logs", "Log", () => new LogsView(app, { stack: name })],
    ["variables", "Variables", () => new VariablesView(app, name)],
    ["revisions", "Revisions", () => ({ render: () => [revisions(app, "stack", name, name)] })],
  ]);
}

/**
 * @param {App} app
 * @param {string} name
 * @param {Service[]} services
 */
function head(app, name, services) {
  const { running, desired } = countReplicas(services, app.state);
  return [
    pageHead(name, {
      parent: ["Stacks", href("stacks")],
      tags: stateTag(worstState(services)),
      summary: [`${plural(services.length, "service")} · ${count(running)} of ${plural(desired, "replica")}`, addresses(app, services)],
      actions: app.canChange(name) && [
        actionButton(app, "Edit", () => location.assign(href("deploy", name, "edit"))),
        actionButton(app, "Deploy a compose file", () => location.assign(href("deploy", name))),
        actionButton(app, "Roll back", () => openRestoreDialog(app, "stack", name)),
        actionButton(app, "Remove", () => openRemoveDialog(app, name), { class: "danger" }),
      ],
    }),
    selectedProblems(app, (problem) => [problem.Object, ...problem.Related].some(({ Stack }) => Stack === name)),
  ];
}

/**
 * @param {App} app
 * @param {Service[]} all
 */
function members(app, all) {
  const [jobs, services] = [all.filter(isJob), all.filter((service) => !isJob(service))];
  return [services.length > 0 && serviceTable(app, services), jobs.length > 0 && section("Jobs", jobTable(app, jobs, { id: "jobs", hasFilter: false }))];
}
