// What stays above every page: that its state is old, and the errors and warnings of actions.

import { element } from "../core/dom.js";
import { dateTime, duration } from "../core/format.js";
import { href } from "../core/router.js";

/** @typedef {import("../core/app.js").App} App */

/** @param {App} app */
export function alerts(app) {
  const banners = app.alerts.map(({ text, isWarning }) =>
    element(
      "div",
      { class: isWarning ? "banner progress" : "banner error", key: `alert ${text}` },
      element("span", { role: "alert" }, text),
      element("button", { class: "small", onclick: () => app.dismissAlert(text) }, "Dismiss"),
    ),
  );
  return [!app.isLive && app.connection.status !== "connecting" && staleBanner(app), ...banners];
}

/** @param {App} app */
function staleBanner(app) {
  return element(
    "div",
    { class: "banner outdated", key: "outdated" },
    element("strong", { role: "alert" }, reason(app.connection)),
    app.state.time !== 0 && element("span", {}, `${stateAge(app.connection)} Actions are disabled.`),
    app.connection.status === "no quorum" && app.route.section !== "" && element("a", { href: href("") }, "What to do"),
    otherManagers(app),
  );
}

/** @param {import("../core/connection.js").Connection} connection */
export function stateAge({ liveAt, problemList, state }) {
  if (liveAt) return `This is the state of ${dateTime(liveAt)}, ${duration(Date.now() - liveAt)} ago.`;
  // A lower bound, since the manager may have started after the loss.
  const lostAt = problemList?.Problems.find(({ Kind }) => Kind === "quorum-lost")?.Since;
  return lostAt ? `The state is at least ${duration(state.now - lostAt)} old.` : "The state may be outdated.";
}

/** @param {import("../core/connection.js").Connection} connection */
function reason({ status, error, problemList }) {
  if (status === "disconnected") return `Disconnected: ${error || "the manager does not answer"}.`;
  if (status === "no leader") return "The managers have no leader.";
  const unreachable = problemList?.Managers.filter(({ IsReachable }) => !IsReachable).map(({ Name }) => Name) ?? [];
  return unreachable.length > 0 ? `No quorum: ${unreachable.join(", ")} cannot be reached.` : "No quorum.";
}

/**
 * Links to this page on the other managers. Without `drover ui`, nothing changes the manager for the browser.
 *
 * @param {App} app
 */
function otherManagers({ state }) {
  if (location.protocol !== "https:" || location.pathname !== "/ui/") return [];
  return [...state.nodes.values()].map(({ Role, Name, Address }) => {
    if (Role !== "manager" || !Address || Name === state.problemList?.Manager) return null;
    const url = new URL(location.href);
    url.hostname = Address.includes(":") ? `[${Address}]` : Address;
    return element("a", { href: url.href }, `Continue on ${Name}`);
  });
}
