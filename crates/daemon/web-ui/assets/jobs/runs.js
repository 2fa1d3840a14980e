// The schedule and the runs of a scheduled job.

import { facts, link, loaded, tag } from "../components/page.js";
import { table } from "../components/table.js";
import { ago, dateTime, duration } from "../core/format.js";
import { inspect } from "../services/service_api.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 */

/**
 * @typedef {{ Number: number, DueAt: string, Count: number, Manual?: boolean, State: string, StartedAt?: string,
 *   FinishedAt?: string, ExitCode?: number, Message?: string, Tasks?: string[] }} Run
 */

/** @type {Record<string, import("../components/page.js").Meaning>} */
const MEANINGS = { completed: "good", failed: "bad", timed_out: "bad", queued: "progress", running: "progress", stopping: "progress" };
const RUNS_INTERVAL_MS = 2000;

/**
 * @param {App} app
 * @param {Service} job
 */
export function runs(app, job) {
  return [
    loaded(inspect(app, job), ({ ScheduleStatus }) => ScheduleStatus && schedule(ScheduleStatus, app.state.now)),
    loaded(app.resource(`/drover/services/${job.ID}/runs`, RUNS_INTERVAL_MS), (rows) => runTable(app, rows)),
  ];
}

/**
 * @param {import("../services/service_api.js").Schedule} status
 * @param {number} now
 */
function schedule({ Expression, TimeZone, Overlap, Timeout, Paused, NextRunAt, LastSuccessAt }, now) {
  const time = (/** @type {string | undefined} */ at) => (at ? `${dateTime(Date.parse(at))} (${ago(Date.parse(at), now)})` : "never");
  return facts([
    ["Schedule", `${Expression} (${TimeZone})`],
    ["Next run", Paused ? "paused" : time(NextRunAt)],
    ["Last success", time(LastSuccessAt)],
    ["Overlap", Overlap],
    ["Time limit", !!Timeout && `${Timeout / 1e9} s`],
  ]);
}

/**
 * @param {App} app
 * @param {Run[]} rows
 */
function runTable(app, rows) {
  const { state } = app;
  const elapsed = (/** @type {Run} */ { StartedAt, FinishedAt }) =>
    StartedAt ? duration((FinishedAt ? Date.parse(FinishedAt) : state.now) - Date.parse(StartedAt)) : "–";
  const log = (/** @type {Run} */ run) => {
    const task = run.Tasks?.find((id) => state.tasks.has(id));
    return task && link("tasks", task, "Output");
  };
  return table(app, {
    label: "Runs",
    id: "runs",
    rows,
    key: (run) => run.Number,
    hasFilter: false,
    empty: "The job has not run yet.",
    columns: [
      { title: "Run", value: (run) => run.Number },
      { title: "Due", value: (run) => dateTime(Date.parse(run.DueAt)) + (run.Manual ? " (manual)" : "") },
      { title: "State", value: ({ State }) => State, cell: ({ State }) => tag(State.replace("_", " "), MEANINGS[State]) },
      { title: "Exit status", class: "number hide-small", value: (run) => run.ExitCode },
      { title: "Duration", class: "number hide-small", cell: elapsed },
      { title: "Message", class: "wide hide-small", cell: (run) => [run.Message, run.Count > 1 && ` (${run.Count} times)`] },
      { title: "Output", isTitleHidden: true, cell: log },
    ],
  });
}
