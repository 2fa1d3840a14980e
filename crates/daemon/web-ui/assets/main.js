// The entry point: reads the cluster state, and shows the page that the address names.

import { readLines, request } from "./core/api.js";
import { clusterView } from "./nodes/cluster_view.js";
import { openDeployDialog } from "./services/deploy_dialog.js";
import { element, render } from "./core/dom.js";
import { NodeView } from "./nodes/node_view.js";
import { Replay } from "./nodes/replay.js";
import { ServiceView } from "./services/service_view.js";
import { servicesView } from "./services/services_view.js";
import { ClusterState } from "./core/state.js";
import { TaskView } from "./services/task_view.js";
import { CurrentUsage } from "./core/usage.js";

/**
 * @typedef {"admin" | "deploy" | "view"} Role
 * @typedef {{ state: ClusterState, usage: CurrentUsage, role: Role, refresh: () => void }} App
 */

const RECONNECT_MS = 1000;
/** The time without any message after which the connection counts as broken. The server sends one each 15 s. */
const SILENCE_MS = 40000;

const header = /** @type {HTMLElement} */ (document.getElementById("header"));
const content = /** @type {HTMLElement} */ (document.getElementById("content"));

let filter = "";
let isConnected = false;
let isScheduled = false;
/** @type {Replay | undefined} */
let replay;
/** @type {{ path: string, view?: NodeView | ServiceView | TaskView }} */
let page = { path: "" };

/** @type {App} */
const app = { state: new ClusterState(), usage: new CurrentUsage(refresh), role: "view", refresh };

/** Renders the page before the next frame. */
function refresh() {
  if (isScheduled) return;
  isScheduled = true;
  // Frames pause in the background, where a timer suffices.
  const schedule = document.hidden ? (/** @type {() => void} */ draw) => setTimeout(draw, 200) : requestAnimationFrame;
  schedule(() => {
    isScheduled = false;
    draw();
  });
}

function draw() {
  const path = location.hash.replace(/^#\/?/, "");
  if (path !== page.path) {
    page.view?.close();
    page = { path, view: open(path) };
    window.scrollTo(0, 0);
  }
  const [kind] = path.split("/");
  render(header, headerContent(kind));
  if (app.state.time === 0) return;
  if (page.view) {
    render(content, page.view.render().filter(Boolean));
    if (page.view instanceof ServiceView) page.view.afterRender();
  } else if (kind === "services") {
    const onDeploy = app.role === "view" ? undefined : openDeployDialog;
    render(content, servicesView(app.state, app.usage, filter, onDeploy));
  } else {
    const shown = replay?.state ?? app.state;
    const start = !replay && element("button", { onclick: startReplay }, "Replay the last hour");
    const view = clusterView(shown, replay ? undefined : app.usage, filter, start);
    render(content, replay ? [replay.render(), ...view] : view);
  }
}

/** @param {string} path */
function open(path) {
  const [kind, id, tab = ""] = path.split("/");
  if (kind === "services" && id) return new ServiceView(id, tab, app);
  if (kind === "nodes" && id) return new NodeView(id, app);
  if (kind === "tasks" && id) return new TaskView(id, app);
  return undefined;
}

/** @param {string} kind */
function headerContent(kind) {
  const link = (/** @type {string} */ path, /** @type {string} */ label, /** @type {boolean} */ isCurrent) =>
    element("a", { href: `#/${path}`, "aria-current": isCurrent ? "page" : null }, label);
  return [
    element("a", { class: "brand", href: "#/" }, element("img", { src: "icon.svg", alt: "" }), "Drover"),
    element(
      "nav",
      { "aria-label": "Pages" },
      link("", "Cluster", !["services", "tasks"].includes(kind)),
      link("services", "Services", ["services", "tasks"].includes(kind)),
    ),
    element("input", {
      class: "filter",
      type: "search",
      name: "filter",
      placeholder: "Filter ( / )",
      "aria-label": "Filter nodes and services",
      oninput: (/** @type {any} */ event) => {
        filter = event.target.value.trim().toLowerCase();
        refresh();
      },
    }),
    element(
      "span",
      { class: `connection${isConnected ? "" : " lost"}`, role: "status" },
      isConnected ? "live" : "connecting…",
    ),
  ];
}

function startReplay() {
  replay = new Replay(refresh, () => {
    replay?.close();
    replay = undefined;
    refresh();
  });
  refresh();
}

/** Follows the cluster state, and connects again after an interruption. */
async function follow() {
  for (;;) {
    const abort = new AbortController();
    let timer = setTimeout(() => abort.abort(), SILENCE_MS);
    try {
      app.role = (await request("GET", "/drover/access", undefined, abort.signal)).Role;
      await readLines(
        "/drover/watch",
        (event) => {
          clearTimeout(timer);
          timer = setTimeout(() => abort.abort(), SILENCE_MS);
          isConnected = true;
          app.state.apply(event);
          refresh();
        },
        abort.signal,
      );
    } catch (error) {
      if (app.state.time === 0) render(content, [element("p", { class: "notice bad" }, String(error))]);
    }
    clearTimeout(timer);
    isConnected = false;
    refresh();
    await new Promise((resolve) => setTimeout(resolve, RECONNECT_MS));
  }
}

addEventListener("hashchange", refresh);
addEventListener("keydown", (event) => {
  const isTyping = event.target instanceof HTMLElement && event.target.closest("input, textarea, select, .terminal");
  if (event.key === "/" && !isTyping) {
    event.preventDefault();
    /** @type {HTMLInputElement | null} */ (header.querySelector(".filter"))?.focus();
  }
});
// Durations grow without any event.
setInterval(refresh, 5000);
refresh();
void follow();
