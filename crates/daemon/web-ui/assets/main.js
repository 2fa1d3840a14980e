// The entry point: follows the cluster state, and renders the page that the address names.

import { refreshDialogs } from "./components/dialog.js";
import { notFound, notice } from "./components/page.js";
import { variableValues } from "./components/values.js";
import { message } from "./core/api.js";
import { App } from "./core/app.js";
import { render, visible } from "./core/dom.js";
import { href } from "./core/router.js";
import { alerts } from "./frame/alerts.js";
import { Navigation } from "./frame/navigation.js";
import { openSearch } from "./frame/search.js";
import { SECTIONS } from "./sections.js";

const [header, alertArea, content] = ["header", "alerts", "content"].map((id) => /** @type {HTMLElement} */ (document.getElementById(id)));
const app = new App(refresh);
const navigation = new Navigation(app, SECTIONS);

/** @type {{ path: string, identity?: string, page: import("./core/app.js").Page } | undefined} */
let current;
let isScheduled = false;

/** Renders the page before the next frame. */
function refresh() {
  if (isScheduled) return;
  isScheduled = true;
  const run = () => {
    cancelAnimationFrame(frame);
    clearTimeout(timer);
    isScheduled = false;
    draw();
  };
  // Frames pause in the background, where the title still has to change.
  const [frame, timer] = [requestAnimationFrame(run), setTimeout(run, 200)];
}

function draw() {
  render(header, navigation.render());
  render(alertArea, visible(alerts(app)));
  document.title = navigation.title();
  content.classList.toggle("stale", !app.isLive);
  try {
    if (app.state.time !== 0) drawPage();
  } catch (reason) {
    // What was rendered before must not stay as if it were current.
    console.error(reason);
    render(content, [notice(`This page cannot be shown: ${message(reason)}`, "bad")]);
  }
  refreshDialogs();
  app.resources.releaseUnused();
}

function drawPage() {
  const { route } = app;
  const section = SECTIONS.find(({ path }) => path === route.section);
  const [path, identity] = [href(route.section, route.name, route.tab), section?.identity?.(app, route)];
  if (current?.path !== path || current.identity !== identity) {
    current?.page.close?.();
    current = undefined;
    variableValues.areShown = false;
    current = { path, identity, page: section?.open(app, route) ?? { render: () => [notFound("page", route.section)] } };
    scrollTo(0, 0);
  }
  render(content, visible(current.page.render()));
  current.page.afterRender?.();
}

/** @param {KeyboardEvent} event */
function handleShortcut(event) {
  if (document.querySelector("dialog[open]")) return;
  const isTyping = event.target instanceof Element && event.target.closest("input, textarea, select");
  if (event.key === "k" && (event.ctrlKey || event.metaKey)) {
    event.preventDefault();
    openSearch(app, SECTIONS);
  } else if (event.key === "/" && !isTyping) {
    event.preventDefault();
    /** @type {HTMLElement | null} */ (content.querySelector("input[type=search]"))?.focus();
  }
}

variableValues.onChange = refresh;
addEventListener("hashchange", refresh);
addEventListener("keydown", handleShortcut);
addEventListener("unhandledrejection", ({ reason }) => reason?.name !== "AbortError" && app.showError(reason));
// Responses are not polled in the background.
document.addEventListener("visibilitychange", () => !document.hidden && app.resources.reload());
// The age of an old state grows without any message.
setInterval(() => !app.isLive && refresh(), 1000);
refresh();
void app.connection.follow();
