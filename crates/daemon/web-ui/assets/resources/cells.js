// What the pages of resources share.

import { link, loaded } from "../components/page.js";
import { element } from "../core/dom.js";
import { compareText, count } from "../core/format.js";
import { indexReferences } from "./references.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("./references.js").Service} Service
 */

const STACK_LABEL = "com.docker.stack.namespace";
/** The specifications of all services are a large response. */
const SERVICES_INTERVAL_MS = 15000;
const NAMES_SHOWN = 5;

/**
 * Shows a list once the services are known too, so that nothing appears to be unused meanwhile.
 *
 * @template T
 * @param {App} app
 * @param {import("./references.js").Kind} kind
 * @param {import("../core/resources.js").Resource<T>} list
 * @param {(list: T, servicesOf: (key: string) => Service[]) => import("../components/page.js").Content} content
 */
export function withServices(app, kind, list, content) {
  const services = app.resource("/services", SERVICES_INTERVAL_MS);
  const both = { value: services.value ? list.value : undefined, error: list.error ?? services.error };
  return loaded(both, (value) => content(value, indexReferences(services.value, kind)));
}

/** @param {Service[]} services */
export function namesOf(services) {
  return services.map(({ Spec }) => Spec.Name);
}

/**
 * @template T
 * @param {(row: T) => string[]} names
 * @param {(name: string) => import("../core/dom.js").Child} [show]
 * @returns {import("../components/table.js").Column<T>}
 */
export function usedByColumn(names, show = (name) => link("services", name)) {
  const cell = (/** @type {T} */ row) => {
    const all = [...names(row)].sort(compareText);
    const rest = all.length === 0 ? "no service" : all.length > NAMES_SHOWN && `and ${count(all.length - NAMES_SHOWN)} more`;
    const links = all.slice(0, NAMES_SHOWN).map(show);
    return element("div", { class: "names" }, links, rest && element("span", { class: "muted" }, rest));
  };
  return { title: "Used by", value: (row) => names(row).join(" "), cell };
}

/** @type {import("../components/table.js").Column<Service>} */
export const SERVICE_COLUMN = { title: "Service", value: ({ Spec }) => Spec.Name, cell: ({ Spec }) => link("services", Spec.Name) };

/** @param {Record<string, string> | undefined} labels */
export function stackLink(labels) {
  return labels?.[STACK_LABEL] && link("stacks", labels[STACK_LABEL]);
}

/** @param {Record<string, string> | undefined} values */
export function assignments(values) {
  return Object.entries(values ?? {}).map(([name, value]) => element("div", {}, element("code", {}, `${name}=${value}`)));
}
