// Changes of scheduled jobs.

import { openChangeDialog } from "../components/dialog.js";
import { request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { readService } from "../services/service_api.js";
import { openUpdateDialog } from "../services/update_dialog.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 */

const PAUSED_LABEL = "drover.schedule.paused";
/** Makes deployments keep the pause. */
const ORIGIN_LABEL = "drover-paused-by";
const SOURCE_LABEL = "drover.schedule.source";

/**
 * @param {App} app
 * @param {Service} job
 */
export function openRunDialog(app, { ID, Name }) {
  openChangeDialog(app, {
    title: `Run ${Name}`,
    confirm: "Run",
    preview: async () => {
      const overlap = (await readService(ID)).ScheduleStatus?.Overlap;
      return ["A run is due now, in addition to the schedule.", `If another one is active, the overlap policy “${overlap}” applies.`];
    },
    command: () => commandLine("service", "run", Name),
    apply: () => request("POST", `/drover/services/${ID}/run`),
  });
}

/**
 * @param {App} app
 * @param {Service} job
 * @param {"Pause" | "Resume"} verb
 */
export function openScheduleDialog(app, job, verb) {
  const isPaused = verb === "Pause";
  openUpdateDialog(app, job, {
    title: `${verb} the schedule of ${job.Name}`,
    confirm: verb,
    effect: "Runs that are due during a pause are not made up.",
    edit: (spec) => {
      spec.Labels = { ...spec.Labels, [PAUSED_LABEL]: String(isPaused), [ORIGIN_LABEL]: "schedule-paused" };
      if (!isPaused) delete spec.Labels[ORIGIN_LABEL];
      // Without the label, `swarm.cronjob.enable=false` would keep a converted job paused.
      if (!isPaused && !spec.Labels[SOURCE_LABEL]) delete spec.Labels[PAUSED_LABEL];
    },
    command: () => commandLine("service", "update", `--schedule-paused=${isPaused}`, job.Name),
  });
}
