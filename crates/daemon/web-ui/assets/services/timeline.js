// What has happened to a service: deployments, scaling decisions and failures.

import { facts, loaded, notice, tag } from "../components/page.js";
import { table } from "../components/table.js";
import { dateTime, plural } from "../core/format.js";
import { taskName } from "../core/state.js";
import { readRevisions } from "./revisions.js";
import { inspect } from "./service_api.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 */

/** @typedef {{ time: number, kind: "deployment" | "scaling" | "failure", text: string }} Entry */

const AUTOSCALE_LABEL = "drover.autoscale";

/**
 * @param {App} app
 * @param {Service} service
 */
export function readTimeline(app, service) {
  const { state } = app;
  const bounds = inspect(app, service).value?.Spec.Labels?.[AUTOSCALE_LABEL];
  const revisions = readRevisions(app, "service", service.ID);
  /** @type {import("../core/resources.js").Resource<{ At: string, From: number, To: number, Reason: string }[]>} */
  const decisions = bounds ? app.resource(`/drover/services/${service.ID}/scaling-decisions`) : {};
  /** @type {Entry[]} */
  const entries = [];
  for (const { CreatedAt, Number: number, Action, User, Outcome } of revisions.value ?? []) {
    entries.push({ time: Date.parse(CreatedAt), kind: "deployment", text: `revision ${number}: ${Action}${User ? ` by ${User}` : ""}, ${Outcome}` });
  }
  for (const { At, From, To, Reason } of decisions.value ?? []) {
    entries.push({ time: Date.parse(At), kind: "scaling", text: `from ${From} to ${plural(To, "replica")}: ${Reason}` });
  }
  for (const task of state.tasksOf(service.ID).filter((task) => state.phase(task) === "failed")) {
    entries.push({ time: task.Since, kind: "failure", text: `${taskName(task, state)}: ${task.Error || task.State}` });
  }
  return { entries, bounds, error: revisions.error ?? decisions.error };
}

/**
 * @param {App} app
 * @param {Service} service
 */
export function timeline(app, service) {
  const { entries, bounds, error } = readTimeline(app, service);
  return [
    error && notice(`This list is incomplete: ${error}`, "progress"),
    bounds && loaded(app.resource(`/drover/services/${service.ID}/why`), (why) => facts([["Autoscaling", bounds], ["Load", why.Autoscaling]])),
    table(app, {
      label: "Timeline",
      rows: entries,
      key: ({ time, text }) => `${time} ${text}`,
      sort: "-Time",
      empty: "Nothing is recorded.",
      columns: [
        { title: "Time", value: ({ time }) => time, cell: ({ time }) => dateTime(time) },
        { title: "Event", value: ({ kind }) => kind, cell: ({ kind }) => tag(kind, kind === "failure" ? "bad" : "idle") },
        { title: "Details", class: "wide sentence", value: ({ text }) => text },
      ],
    }),
  ];
}
