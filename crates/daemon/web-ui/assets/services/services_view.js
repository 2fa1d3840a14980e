// The list of services.

import { bar, byName } from "../nodes/cluster_view.js";
import { element } from "../core/dom.js";
import { bytes, image, number } from "../core/format.js";
import { desiredReplicas, meaning } from "../core/state.js";

/**
 * @typedef {import("../core/state.js").ClusterState} ClusterState
 * @typedef {import("../core/state.js").Service} Service
 * @typedef {import("../core/usage.js").CurrentUsage} CurrentUsage
 * @typedef {import("../core/dom.js").VirtualElement} VirtualElement
 */

/**
 * @param {ClusterState} state
 * @param {CurrentUsage} usage
 * @param {string} filter
 * @param {(() => void) | undefined} onDeploy absent if the user may not deploy
 * @returns {VirtualElement[]}
 */
export function servicesView(state, usage, filter, onDeploy) {
  const active = state.activeTasksByService();
  const matches = (/** @type {Service} */ service) =>
    [service.Name, service.Image].some((text) => text.toLowerCase().includes(filter));
  const services = [...state.services.values()].filter(matches).sort(byName);
  return [
    element(
      "div",
      { class: "page-head", key: "head" },
      element("h1", {}, "Services"),
      element("div", { class: "actions" }, onDeploy && element("button", { onclick: onDeploy }, "Deploy a service")),
    ),
    services.length === 0
      ? element("p", { class: "notice", key: "none" }, filter ? `Nothing matches “${filter}”.` : "There are no services.")
      : element(
          "div",
          { class: "table-frame", key: "list" },
          element(
            "table",
            {},
            element(
              "thead",
              {},
              element(
                "tr",
                {},
                element("th", {}, "Service"),
                element("th", { class: "number" }, "Replicas"),
                element("th", {}, "State"),
                element("th", { class: "hide-small" }, "Image"),
                element("th", { class: "hide-small" }, "Ports"),
                element("th", { class: "number hide-small" }, "CPU"),
                element("th", { class: "number hide-small" }, "Memory"),
              ),
            ),
            element(
              "tbody",
              {},
              services.map((service) => row(service, active.get(service.ID) ?? [], state, usage)),
            ),
          ),
        ),
  ];
}

/**
 * @param {Service} service
 * @param {import("../core/state.js").Task[]} tasks
 * @param {ClusterState} state
 * @param {CurrentUsage} usage
 */
function row(service, tasks, state, usage) {
  const running = tasks.filter((task) => meaning(state.phase(task)) === "good").length;
  const total = usage.sum(tasks);
  return element(
    "tr",
    { key: service.ID },
    element("td", { class: "wide" }, element("a", { href: `#/services/${service.ID}` }, service.Name)),
    element("td", { class: "number" }, `${running}/${desiredReplicas(service, tasks)}`),
    element("td", {}, serviceTag(service, running, desiredReplicas(service, tasks)) ?? bar(tasks, state)),
    element("td", { class: "wide hide-small" }, image(service.Image)),
    element("td", { class: "hide-small" }, ports(service)),
    element("td", { class: "number hide-small" }, total ? number(total.CPU) : "–"),
    element("td", { class: "number hide-small" }, total ? bytes(total.MemoryBytes) : "–"),
  );
}

/** @param {Service} service */
export function ports(service) {
  return (service.Ports ?? [])
    .flatMap((port) => {
      const hosts = port.HostIPs?.map((address) => (address.includes(":") ? `[${address}]:` : `${address}:`)) ?? [""];
      return hosts.map((host) => `${host}${port.Published}→${port.Target}/${port.Protocol}`);
    })
    .join(", ");
}

/**
 * Returns a tag for what is not as it should be.
 *
 * @param {Service} service
 * @param {number} running
 * @param {number} desired
 */
export function serviceTag(service, running, desired) {
  const update = service.UpdateState ?? "";
  if (update.endsWith("paused")) return element("span", { class: "tag bad" }, update.replace("_", " "));
  if (update === "updating" || update === "rollback_started") {
    return element("span", { class: "tag progress" }, update === "updating" ? "updating" : "rolling back");
  }
  if (service.ScheduleState === "last_run_failed") return element("span", { class: "tag bad" }, "last run failed");
  if (service.ScheduleState) return element("span", { class: "tag" }, service.ScheduleState.replace("_", " "));
  if (service.Mode.endsWith("job")) return element("span", { class: "tag" }, "job");
  return running < desired ? element("span", { class: "tag progress" }, "incomplete") : undefined;
}
