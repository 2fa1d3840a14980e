// What all pages share: the cluster state, the access of the user, and the address.

import { canChange } from "./access.js";
import { message } from "./api.js";
import { Connection } from "./connection.js";
import { Resources } from "./resources.js";
import { href, parseRoute } from "./router.js";
import { ClusterState } from "./state.js";
import { CurrentUsage } from "./usage.js";

/**
 * @typedef {import("./router.js").Route} Route
 * @typedef {{ render: () => import("./dom.js").Child[], afterRender?: () => void, close?: () => void }} Page
 */

/**
 * The pages below one path.
 *
 * @typedef {object} Section
 * @property {string} path
 * @property {string} label
 * @property {(app: App, route: Route) => Page} open
 * @property {(app: App, route: Route) => string | undefined} [identity] The id behind a name. If it changes, the page is opened again.
 * @property {(app: App) => { name: string, href: string }[]} [names] The objects that the search finds.
 * @property {string} [parent] The section that stands for this one in the navigation.
 */

const USAGE_INTERVAL_MS = 3000;
const INFO_INTERVAL_MS = 60000;
const ALERTS_MAX = 3;

export class App {
  #usage = new CurrentUsage(undefined);

  /** @param {() => void} refresh Renders the page soon. */
  constructor(refresh) {
    this.refresh = refresh;
    this.state = new ClusterState();
    this.resources = new Resources(refresh);
    this.connection = new Connection(this.state, refresh, () => this.resources.reload());
    /** @type {{ text: string, isWarning: boolean }[]} */
    this.alerts = [];
  }

  /** `true` if the state is current, and changes are possible. */
  get isLive() {
    return this.connection.status === "live";
  }

  /** @returns {{ id: string, name: string }} Each is empty if it is unknown. */
  get cluster() {
    const cluster = this.resource("/info", INFO_INTERVAL_MS).value?.Swarm.Cluster;
    return { id: cluster?.ID ?? "", name: cluster?.Spec?.Labels?.["drover.name"] ?? "" };
  }

  get role() {
    return this.connection.access.Role;
  }

  /** @param {string} [stack] */
  canChange(stack) {
    return canChange(this.connection.access, stack);
  }

  /** The current usage. Nodes are asked only while a page shows it. */
  get usage() {
    const { value, error } = this.resource("/drover/usage", USAGE_INTERVAL_MS + 10 * this.state.nodes.size);
    const report = error ? undefined : value;
    if (report !== this.#usage.report) this.#usage = new CurrentUsage(report);
    return this.#usage;
  }

  /**
   * Returns the latest response for a path, which is polled for as long as each rendering asks for it.
   *
   * @param {string} path
   */
  resource(path, intervalMs = 5000) {
    return this.resources.get(path, intervalMs);
  }

  get route() {
    return parseRoute(location.hash);
  }

  /**
   * Returns a parameter of the address; empty if it is absent.
   *
   * @param {string} name
   */
  query(name) {
    return this.route.query[name] ?? "";
  }

  /**
   * Changes parameters of the address, without a new entry in the history.
   *
   * @param {Record<string, string>} values
   */
  setQuery(values) {
    const { section, name, tab, query } = this.route;
    history.replaceState(null, "", href(section, name, tab, { ...query, ...values }));
    this.refresh();
  }

  /**
   * Waits for a change, and then opens an address, unless the user has gone to another page meanwhile.
   *
   * @template T
   * @param {Promise<T>} change
   * @param {string} address
   */
  async navigateAfter(change, address) {
    const page = location.hash;
    const result = await change;
    if (location.hash === page) location.hash = address;
    return result;
  }

  /**
   * Shows an error until the user dismisses it.
   *
   * @param {unknown} reason
   */
  showError(reason) {
    this.#showAlert(message(reason), false);
  }

  /**
   * Shows the warning of a change that has succeeded.
   *
   * @param {string} text
   */
  showWarning(text) {
    this.#showAlert(text, true);
  }

  /**
   * @param {string} text
   * @param {boolean} isWarning
   */
  #showAlert(text, isWarning) {
    this.alerts = [...this.alerts.filter((other) => other.text !== text), { text, isWarning }].slice(-ALERTS_MAX);
    this.refresh();
  }

  /** @param {string} text */
  dismissAlert(text) {
    this.alerts = this.alerts.filter((other) => other.text !== text);
    this.refresh();
  }
}
