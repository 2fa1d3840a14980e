// One service or job.

import { ChartsView } from "../charts/charts_view.js";
import { notice, pageHead, section } from "../components/page.js";
import { concerns, problemsOf } from "../components/problems.js";
import { element } from "../core/dom.js";
import { ago, count, image, latency, number, plural } from "../core/format.js";
import { href } from "../core/router.js";
import { ROLLOUT_PHASES, groupBy, meaning } from "../core/state.js";
import { runs } from "../jobs/runs.js";
import { LogsView } from "../logs/logs_view.js";
import { addresses } from "./addresses.js";
import { exposure } from "./exposure.js";
import { revisions } from "./revisions.js";
import { serviceActions } from "./service_actions.js";
import { inspect } from "./service_api.js";
import { activeTasks, countReplicas, isJob, sectionOf, stateOf, stateTag } from "./service_state.js";
import { specification } from "./specification.js";
import { missingPage, tabbedPage } from "./tabbed_page.js";
import { taskTable } from "./task_table.js";
import { readTimeline, timeline } from "./timeline.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/app.js").Page} Page
 * @typedef {import("../core/router.js").Route} Route
 * @typedef {import("../core/state.js").Service} Service
 */

const REASONS_MAX = 3;

/**
 * @param {App} app
 * @param {Route} route
 */
export function openService(app, route) {
  const opened = app.state.service(route.name);
  if (!opened) return missingPage(route.section === "jobs" ? "job" : "service", route.name);
  const current = () => app.state.services.get(opened.ID) ?? opened;
  return tabbedPage(route, () => head(app, current()), [
    ["", isJob(opened) ? "Runs" : "Replicas", () => ({ render: () => tasks(app, current()) })],
    ["logs", "Log", () => new LogsView(app, { service: opened.Name })],
    ["charts", "Charts", () => openCharts(app, opened)],
    ["specification", "Specification", () => ({ render: () => [specification(app, current())] })],
    ["exposure", "Exposure", () => ({ render: () => exposure(app, current()) })],
    ["revisions", "Revisions", () => ({ render: () => [revisions(app, "service", opened.Name, current().Stack)] })],
    ["timeline", "Timeline", () => ({ render: () => timeline(app, current()) })],
  ]);
}

/**
 * @param {App} app
 * @param {Service} service
 */
function head(app, service) {
  const { Name, Stack, Restarts, FinishedAt } = service;
  const { running, desired } = countReplicas([service], app.state);
  const summary = [
    isJob(service) ? FinishedAt && `finished ${ago(FinishedAt, app.state.now)}` : `${count(running)} of ${plural(desired, "replica")}`,
    Restarts && plural(Restarts, "restart"),
    image(service.Image),
  ];
  return [
    pageHead(Name, {
      parent: Stack ? [`Stack ${Stack}`, href("stacks", Stack)] : [isJob(service) ? "Jobs" : "Services", href(sectionOf(service))],
      tags: stateTag(stateOf(service)),
      summary: [summary.filter(Boolean).join(" · "), addresses(app, [service])],
      actions: serviceActions(app, service),
    }),
    recentRequests(app, Name),
    problemsOf(app, "service", service.ID),
    unobservedNote(app, service.ID),
    rollout(app, service),
    element("div", { class: "notices", key: "waiting" }, waitReasons(app, service)),
  ];
}

/**
 * @param {App} app
 * @param {string} name
 */
function recentRequests(app, name) {
  const requests = app.usage.requests(name);
  if (!requests) return null;
  const { rate, median, p99, statuses } = requests;
  const text = `Last two minutes: ${number(rate)} requests/s · median ${latency(median)} · p99 ${latency(p99)} · statuses ${statuses}`;
  return element("p", { class: "muted", key: "requests" }, text);
}

/**
 * Says what replicas wait for, as long as that is no problem.
 *
 * @param {App} app
 * @param {Service} service
 */
function waitReasons(app, service) {
  const { running, desired } = countReplicas([service], app.state);
  if (running >= desired || app.state.problems.some((problem) => concerns(problem, "service", service.ID))) return [];
  /** @type {{ Reason: string }[]} */
  const findings = app.resource(`/drover/services/${service.ID}/why`).value?.Findings ?? [];
  return [...new Set(findings.map(({ Reason }) => Reason))].slice(0, REASONS_MAX).map((reason) => notice(`Not ready: ${reason}`));
}

/**
 * Shows how far the replicas of the newest version are, while they are deployed.
 *
 * @param {App} app
 * @param {Service} service
 */
function rollout(app, service) {
  const awaited = inspect(app, service).value?.PendingUpdate?.WaitsFor ?? [];
  if (awaited.length > 0) return notice(`The update waits for ${awaited.join(", ")}.`, "progress");
  if (service.UpdateState === "rollback_completed") return notice("The last update was rolled back.");
  if (service.State !== "deploying") return null;
  const current = activeTasks(service, app.state).filter((task) => task.SpecVersion === service.SpecVersion);
  const byPhase = groupBy(current, (task) => app.state.phase(task));
  const counters = ROLLOUT_PHASES.map((phase) => {
    const size = byPhase.get(phase)?.length ?? 0;
    return element("li", { class: size > 0 && meaning(phase), "data-phase": phase }, element("strong", {}, count(size)), phase);
  });
  return element("ol", { class: "phases", key: "phases", "aria-label": "Replicas of the new version" }, counters);
}

/**
 * @param {App} app
 * @param {Service} service
 */
function tasks(app, service) {
  const all = app.state.tasksOf(service.ID);
  if (service.ScheduleState) return [...runs(app, service), all.length > 0 && section("Tasks", taskTable(all, app, { sort: "For" }))];
  if (isJob(service)) return [taskTable(all, app, { sort: "For" })];
  const active = new Set(activeTasks(service, app.state));
  const ended = all.filter((task) => !active.has(task));
  const options = { label: "Earlier tasks", id: "earlier", sort: "For", hasFilter: false };
  return [taskTable([...active], app), ended.length > 0 && section(options.label, taskTable(ended, app, options))];
}

/**
 * @param {App} app
 * @param {Service} service
 * @returns {Page}
 */
function openCharts(app, service) {
  const charts = new ChartsView("service", service.ID, app.refresh);
  const render = () => {
    const { NanoCPUs = 0, MemoryBytes = 0 } = inspect(app, service).value?.Spec.TaskTemplate.Resources?.Limits ?? {};
    // The charts show the sum over all tasks.
    const running = activeTasks(service, app.state).filter((task) => task.State === "running").length;
    charts.limits = { cpus: (running * NanoCPUs) / 1e9, memoryBytes: running * MemoryBytes };
    return [charts.render(readTimeline(app, service).entries)];
  };
  return { render, close: charts.close };
}

/**
 * @param {import("../core/app.js").App} app
 * @param {string} id
 */
function unobservedNote(app, id) {
  const note = app.resource(`/drover/services/${id}/why`).value?.Unobserved;
  return note ? element("p", { class: "muted", key: "unobserved" }, note) : null;
}
