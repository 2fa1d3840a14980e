// The URLs and published ports of services.

import { element } from "../core/dom.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 */

const ROUTES_INTERVAL_MS = 10000;
const ADDRESSES_MAX = 4;

/** @param {Service} service */
export function ports(service) {
  return (service.Ports ?? []).flatMap((port) => {
    const hosts = port.HostIPs?.map((address) => (address.includes(":") ? `[${address}]:` : `${address}:`)) ?? [""];
    return hosts.map((host) => `${host}${port.Published}→${port.Target}/${port.Protocol}`);
  });
}

/**
 * Lists the first URLs and ports of some services.
 *
 * @param {App} app
 * @param {Service[]} services
 */
export function addresses(app, services, limit = ADDRESSES_MAX) {
  /** @type {{ URL: string, ServiceID: string }[]} */
  const routes = app.resource("/drover/routes", ROUTES_INTERVAL_MS).value ?? [];
  const ids = new Set(services.map(({ ID }) => ID));
  const all = [...new Set(routes.filter((route) => ids.has(route.ServiceID)).map((route) => route.URL)), ...services.flatMap(ports)];
  const rest = all.length > limit && element("span", { class: "muted" }, `and ${all.length - limit} more`);
  return all.length > 0 && element("span", { class: "addresses" }, all.slice(0, limit).map(address), rest);
}

/** @param {string} text */
function address(text) {
  const isLink = /^https?:\/\/[^*]+$/.test(text);
  return isLink ? element("a", { href: text, target: "_blank", rel: "noreferrer" }, text) : element("span", {}, text);
}
