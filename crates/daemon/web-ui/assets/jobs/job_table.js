// The table of jobs.

import { emptyState, link, relativeTime } from "../components/page.js";
import { table } from "../components/table.js";
import { image } from "../core/format.js";
import { stateOf, stateTag } from "../services/service_state.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 * @typedef {import("../services/service_api.js").ApiService} ApiService
 */

const JOBS_PATH = `/services?filters=${encodeURIComponent(JSON.stringify({ mode: ["replicated-job", "global-job"] }))}`;

/**
 * @param {App} app
 * @param {Service[]} jobs
 * @param {{ id?: string, hasFilter?: boolean }} [options]
 */
export function jobTable(app, jobs, options = {}) {
  /** @type {import("../core/resources.js").Resource<ApiService[]>} */
  const { value = [], error } = jobs.some((job) => job.ScheduleState) ? app.resource(JOBS_PATH) : {};
  const schedules = new Map(error ? [] : value.map(({ ID, ScheduleStatus }) => [ID, ScheduleStatus]));
  const next = (/** @type {Service} */ job) => Date.parse(schedules.get(job.ID)?.NextRunAt ?? "") || undefined;
  const time = (/** @type {number | undefined} */ at) => (at ? relativeTime(at, app.state.now) : "–");
  return table(app, {
    label: "Jobs",
    rows: jobs,
    key: ({ ID }) => ID,
    sort: "Job",
    empty: emptyState("There are no jobs.", "drover service create --name report --mode replicated-job --schedule @daily busybox date"),
    columns: [
      { title: "Job", class: "wide", value: ({ Name }) => Name, cell: ({ Name }) => link("jobs", Name) },
      { title: "State", value: stateOf, cell: (job) => stateTag(stateOf(job)) },
      { title: "Finished", value: (job) => job.FinishedAt, cell: (job) => time(job.FinishedAt) },
      { title: "Schedule", class: "hide-small", value: (job) => (job.ScheduleState ? schedules.get(job.ID)?.Expression ?? "unknown" : "once") },
      { title: "Next run", class: "hide-small", value: next, cell: (job) => time(next(job)) },
      { title: "Image", class: "wide hide-small", value: (job) => image(job.Image) },
    ],
    ...options,
  });
}
