// The routes of all services, with their certificates.

import { emptyState, link, loaded, pageHead, relativeTime, tag } from "../components/page.js";
import { problemList } from "../components/problems.js";
import { table } from "../components/table.js";
import { element } from "../core/dom.js";
import { href } from "../core/router.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {{ URL: string, ServiceID: string, ServiceName: string, TargetPort: number, Weight?: number,
 *   CertificateExpiresAt?: string, Problems: string[] }} Route
 */

/** @type {(app: App) => import("../core/resources.js").Resource<Route[]>} */
const list = (app) => app.resource("/drover/routes");

/** @type {import("../core/app.js").Section} */
export const routes = {
  path: "routes",
  label: "Routes",
  open: (app) => ({
    render: () => [pageHead("Routes", { summary: "The host names and paths that lead to services" }), loaded(list(app), (rows) => content(app, rows))],
  }),
  names: (app) => [...new Set(list(app).value?.map(({ URL }) => URL))].map((name) => ({ name, href: href("routes", "", "", { q: name }) })),
};

/**
 * @param {App} app
 * @param {Route[]} rows
 */
function content(app, rows) {
  const services = new Set(rows.map(({ ServiceID }) => ServiceID));
  const causes = new Set(rows.flatMap(({ Problems }) => Problems));
  const problems = app.state.problems.filter(
    ({ Kind, Severity, Cause, Object: object }) =>
      object.Kind === "route" || Kind.startsWith("route-") || causes.has(Cause) || (Severity === "critical" && services.has(object.ID)),
  );
  /** @type {import("../components/table.js").Column<Route>[]} */
  const columns = [
    { title: "URL", class: "wide", value: ({ URL }) => URL, cell: ({ URL }) => externalLink(URL) },
    { title: "Status", class: "wide", value: (route) => status(app, route).text, cell: (route) => statusCell(app, route) },
    { title: "Service", value: ({ ServiceName }) => ServiceName, cell: ({ ServiceName }) => link("services", ServiceName) },
    { title: "Port", class: "number hide-small", value: ({ TargetPort }) => TargetPort },
    { title: "Weight", class: "number hide-small", value: ({ Weight }) => Weight },
    { title: "Certificate expires", value: ({ CertificateExpiresAt }) => CertificateExpiresAt, cell: (route) => certificate(app, route) },
  ];
  const empty = emptyState("No service has a route.", "drover service create --name web --route http://example.com nginx");
  return [problemList(app, problems), table(app, { label: "Routes", rows, key: ({ URL, ServiceID }) => `${URL} ${ServiceID}`, columns, empty })];
}

/**
 * A route is ready only if nothing is known against it or its service, and that knowledge is current.
 *
 * @param {Pick<App, "state" | "isLive">} app
 * @param {Route} route
 * @returns {{ text: string, meaning: import("../components/page.js").Meaning }}
 */
export function status({ state, isLive }, { Problems, ServiceID }) {
  if (Problems.length > 0) return { text: "problem", meaning: "bad" };
  const isFailing = state.problems.some(({ Severity, Object: object }) => Severity === "critical" && object.ID === ServiceID);
  if (isFailing) return { text: "service fails", meaning: "bad" };
  const isKnown = isLive && state.problemList && !state.problemList.Incomplete && !state.problemList.Omitted;
  return isKnown ? { text: "ready", meaning: "good" } : { text: "unknown", meaning: "idle" };
}

/**
 * @param {App} app
 * @param {Route} route
 */
function statusCell(app, route) {
  const { text, meaning } = status(app, route);
  return [tag(text, meaning), ...route.Problems.map((problem) => element("div", { class: "muted" }, problem))];
}

/**
 * @param {App} app
 * @param {Route} route
 */
function certificate({ state }, { URL, CertificateExpiresAt }) {
  if (CertificateExpiresAt) return relativeTime(Date.parse(CertificateExpiresAt), state.now);
  return element("span", { class: "muted" }, URL.startsWith("https:") ? "not issued" : URL.startsWith("tls:") ? "passthrough" : "no TLS");
}

/** @param {string} url */
function externalLink(url) {
  return /^https?:\/\/[^*]+$/.test(url) ? element("a", { href: url, target: "_blank", rel: "noreferrer" }, url) : url;
}
