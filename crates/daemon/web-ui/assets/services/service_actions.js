// Changes of services, each with a preview of its effect.

import { request } from "../core/api.js";
import { openChangeDialog } from "../components/dialog.js";
import { diff, lines } from "../components/diff.js";
import { element } from "../core/dom.js";
import { serviceEffects } from "../components/forecast.js";

/**
 * A service of the Engine API.
 *
 * @typedef {{ ID: string, Version: { Index: number }, Spec: any, PreviousSpec?: any }} ApiService
 */

/**
 * Returns what would happen with a specification: on which nodes its tasks would run, and why some would wait.
 *
 * @param {any} spec
 * @returns {Promise<string[]>}
 */
export async function forecast(spec) {
  const [result] = await request("POST", "/drover/forecast", { Services: [spec], Names: [spec.Name] });
  return serviceEffects(result);
}

/**
 * Scales a service.
 *
 * @param {string} id
 */
export async function openScaleDialog(id) {
  /** @type {ApiService} */
  const service = await request("GET", `/services/${id}`);
  const mode = service.Spec.Mode.Replicated;
  const before = mode.Replicas ?? 1;
  let replicas = before;
  const spec = () => ({ ...service.Spec, Mode: { Replicated: { ...mode, Replicas: replicas } } });
  openChangeDialog({
    title: `Scale ${service.Spec.Name}`,
    confirm: "Scale",
    fields: () => [
      element(
        "label",
        {},
        `Replicas (now ${before})`,
        element("input", {
          name: "replicas",
          type: "number",
          min: 0,
          required: true,
          value: String(before),
          oninput: (/** @type {{ target: HTMLInputElement }} */ event) => {
            replicas = Math.max(0, event.target.valueAsNumber || 0);
          },
        }),
      ),
    ],
    preview: () => forecast(spec()),
    apply: () => request("POST", `/services/${id}/update?version=${service.Version.Index}`, spec()),
  });
}

/**
 * Returns to the previous specification of a service.
 *
 * @param {string} id
 */
export async function openRollbackDialog(id) {
  /** @type {ApiService} */
  const service = await request("GET", `/services/${id}`);
  const previous = service.PreviousSpec;
  const changes = diff(lines(service.Spec), lines(previous)).filter((line) => line.kind !== "same");
  openChangeDialog({
    title: `Roll back ${service.Spec.Name}`,
    confirm: "Roll back",
    fields: () => [
      element(
        "pre",
        { class: "diff" },
        changes.map((line) => element("span", { class: line.kind }, `${line.kind === "added" ? "+" : "−"} ${line.text}`)),
      ),
    ],
    preview: () => forecast(previous),
    apply: () =>
      request("POST", `/services/${id}/update?version=${service.Version.Index}&rollback=previous`, service.Spec),
  });
}
