// All sections, in the order of the navigation.

import { jobs } from "./jobs/section.js";
import { nodes } from "./nodes/section.js";
import { overview } from "./overview/section.js";
import { services, tasks } from "./services/section.js";
import { deploy, stacks } from "./stacks/section.js";

/** @type {import("./core/app.js").Section[]} */
export const SECTIONS = [
  overview,
  stacks,
  deploy,
  services,
  tasks,
  jobs,
  nodes,
];
