// Icons: lines on a grid of 18 by 18.

import { element } from "../core/dom.js";

const CIRCLE = "M2 9a7 7 0 1 0 14 0A7 7 0 1 0 2 9";

/** @type {Record<string, string>} */
const PATHS = {
  overview: "M2.5 2.5h5v7h-5zM10.5 2.5h5v3h-5zM10.5 8.5h5v7h-5zM2.5 12.5h5v3h-5z",
  stacks: "M2 6l7-3.5L16 6 9 9.5zM2 9.5L9 13l7-3.5M2 13l7 3.5 7-3.5",
  services: "M9 2l6 3.5v7L9 16l-6-3.5v-7zM3 5.5L9 9l6-3.5M9 9v7",
  jobs: `${CIRCLE}M9 5v4l3 2`,
  routes: `${CIRCLE}h14M9 2c-4 4-4 10 0 14 4-4 4-10 0-14`,
  nodes: "M2.5 3h13v5h-13zM2.5 10.5h13v5h-13zM5 5.5h1M5 13h1",
  backups: "M2 3h14v4H2zM3.5 7v8h11V7M7 10h4",
  volumes: "M3 4.5c0-3 12-3 12 0s-12 3-12 0v9c0 3 12 3 12 0v-9M3 9c0 3 12 3 12 0",
  networks: "M7 2h4v4H7zM2 12h4v4H2zM12 12h4v4h-4zM9 6v3M4 12V9h10v3",
  secrets: "M3.5 8h11v8h-11zM6 8V5a3 3 0 0 1 6 0v3M9 11v2",
  configs: "M4 2h7l3 3v11H4zM7 9h4M7 12h4",
  images: "M2 3h14v4H2zM3 7v8h12V7M7 10h4",
  activity: "M2 9h3l2-6 4 12 2-6h3",
  search: "M3 8a5 5 0 1 0 10 0A5 5 0 1 0 3 8M12 12l4 4",
  good: `${CIRCLE}M6 9l2 2.5L12 7`,
  progress: `${CIRCLE}M9 5.5v4M9 12.5v0`,
  bad: "M9 2l7.5 13.5h-15zM9 7v3.5M9 13v0",
  idle: `${CIRCLE}M7 7a2 2 0 1 1 2 2v1M9 12.5v0`,
};

/** @param {string} name the path of a section, a meaning, or `search` */
export function icon(name) {
  return element("svg", { class: "icon", viewBox: "0 0 18 18", "aria-hidden": "true" }, element("path", { d: PATHS[name] }));
}
