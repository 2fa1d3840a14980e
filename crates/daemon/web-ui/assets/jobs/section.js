// The section of jobs.

import { pageHead } from "../components/page.js";
import { href } from "../core/router.js";
import { isJob } from "../services/service_state.js";
import { openService } from "../services/service_view.js";
import { jobTable } from "./job_table.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/app.js").Section} Section
 */

/** @type {Section} */
export const jobs = {
  path: "jobs",
  label: "Jobs",
  open: (app, route) => (route.name ? openService(app, route) : { render: () => [pageHead("Jobs"), jobTable(app, allJobs(app))] }),
  identity: ({ state }, { name }) => state.service(name)?.ID,
  names: (app) => allJobs(app).map(({ Name }) => ({ name: Name, href: href("jobs", Name) })),
};

/** @param {App} app */
function allJobs({ state }) {
  return [...state.services.values()].filter(isJob);
}
