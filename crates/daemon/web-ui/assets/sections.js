// All sections, in the order of the navigation.

import { activity } from "./activity/section.js";
import { jobs } from "./jobs/section.js";
import { nodes } from "./nodes/section.js";
import { overview } from "./overview/section.js";
import { backups } from "./resources/backups.js";
import { images } from "./resources/images.js";
import { networks } from "./resources/networks.js";
import { routes } from "./resources/routes.js";
import { configs, secrets } from "./resources/secrets.js";
import { volumes } from "./resources/volumes.js";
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
  routes,
  nodes,
  volumes,
  backups,
  networks,
  secrets,
  configs,
  images,
  activity,
];
