// Changes of services and jobs, each with its effect and its command line.

import { openChangeDialog } from "../components/dialog.js";
import { changes, diffBlock } from "../components/diff.js";
import { bind, checkbox, field } from "../components/fields.js";
import { actionButton } from "../components/page.js";
import { shownValue, shownVariable, valuesButton, variableValues } from "../components/values.js";
import { request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";
import { image, plural } from "../core/format.js";
import { href } from "../core/router.js";
import { openRunDialog, openScheduleDialog } from "../jobs/job_actions.js";
import { stepEffects } from "./revisions.js";
import { forecast, inspect, readService, withDigest } from "./service_api.js";
import { activeTasks, isJob, sectionOf } from "./service_state.js";
import { changeEnvironment, environmentChange, parseVariable, withTag } from "./spec_edits.js";
import { NoInput, openUpdateDialog } from "./update_dialog.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 * @typedef {import("./service_api.js").ApiService} ApiService
 */

/** @typedef {(app: App, service: Service) => unknown} Action */

/**
 * @param {App} app
 * @param {Service} service
 */
export function serviceActions(app, service) {
  if (!app.canChange(service.Stack)) return [];
  const button = (/** @type {string} */ label, /** @type {Action} */ action, className = "") =>
    actionButton(app, label, () => action(app, service), { key: label, class: className });
  const schedule = inspect(app, service).value?.ScheduleStatus;
  const verb = schedule?.Paused ? "Resume" : "Pause";
  return [
    service.Mode === "replicated" && !isJob(service) && button("Scale", scale),
    service.ScheduleState ? button("Run now", openRunDialog) : button(isJob(service) ? "Run again" : "Restart", restart),
    schedule && button(verb, () => openScheduleDialog(app, service, verb)),
    button("Change image", changeImage),
    button("Change environment", editEnvironment),
    service.HasPrevious && button("Roll back", rollBack),
    button("Remove", remove, "danger"),
  ];
}

/**
 * Returns what a new task template causes.
 *
 * @param {Service} service
 */
function replacement(service) {
  if (service.ScheduleState) return "Running tasks continue; later ones have the change.";
  return isJob(service) ? "Warning: the job runs again." : "All tasks are replaced, as in the update policy.";
}

/** @param {Service} service */
function editEffect(service) {
  return replacement(service) + (service.Stack ? ` The next deployment of ${service.Stack} restores what its files say.` : "");
}

/**
 * @param {App} app
 * @param {Service} service
 */
function scale(app, service) {
  const values = { replicas: String(service.Replicas ?? 0) };
  openUpdateDialog(app, service, {
    title: `Scale ${service.Name}`,
    confirm: "Scale",
    fields: () => [field(`Replicas (now ${service.Replicas ?? 0})`, { ...bind(values, "replicas"), type: "number", min: 0 })],
    edit: (spec) => {
      if (!/^\d+$/.test(values.replicas)) throw new Error("Enter a whole number of replicas.");
      spec.Mode = { Replicated: { Replicas: Number(values.replicas) } };
    },
    command: () => commandLine("service", "scale", `${service.Name}=${values.replicas}`),
  });
}

/**
 * @param {App} app
 * @param {Service} service
 */
function restart(app, service) {
  const verb = isJob(service) ? "Run" : "Restart";
  openUpdateDialog(app, service, {
    title: `${verb} ${service.Name}`,
    confirm: verb,
    effect: replacement(service),
    edit: ({ TaskTemplate: task }) => (task.ForceUpdate = (task.ForceUpdate ?? 0) + 1),
    command: () => commandLine("service", "update", "--force", service.Name),
  });
}

/**
 * @param {App} app
 * @param {Service} service
 */
async function changeImage(app, service) {
  const values = { image: image((await readService(service.ID)).Spec.TaskTemplate.ContainerSpec.Image) };
  const options = { pin: true };
  openUpdateDialog(app, service, {
    title: `Change the image of ${service.Name}`,
    confirm: "Update",
    effect: editEffect(service),
    fields: () => [field("Image", bind(values, "image")), checkbox("Pin to a digest", options, "pin")],
    edit: (spec) => {
      if (!values.image.trim()) throw new NoInput();
      spec.TaskTemplate.ContainerSpec.Image = withTag(values.image.trim());
    },
    // Not in the preview, which would ask registries for each half-typed name.
    finish: async (spec) => (options.pin ? withDigest(spec) : spec),
    command: () => commandLine("service", "update", "--image", values.image.trim(), ...(options.pin ? [] : ["--no-resolve-image"]), service.Name),
  });
}

/**
 * @param {App} app
 * @param {Service} service
 */
async function editEnvironment(app, service) {
  const before = ((await readService(service.ID)).Spec.TaskTemplate.ContainerSpec.Env ?? []).map(parseVariable);
  const variables = before.map((variable) => ({ ...variable }));
  const stored = new Set(variables);
  const flags = () => {
    const { added, removed } = environmentChange(before, variables);
    return [...removed.flatMap((name) => ["--env-rm", name]), ...added.flatMap((entry) => ["--env-add", entry])];
  };
  openUpdateDialog(app, service, {
    title: `Change the environment of ${service.Name}`,
    confirm: "Update",
    className: "large",
    effect: editEffect(service),
    fields: (update) => variableFields(variables, stored, update),
    edit: ({ TaskTemplate: { ContainerSpec: container } }) => {
      if (variables.some(({ name, value }) => name.includes("=") || (value && !name))) throw new Error("Each variable needs a name without “=”.");
      if (flags().length > 0) container.Env = changeEnvironment(container.Env ?? [], environmentChange(before, variables));
    },
    command: () => (flags().length > 0 ? commandLine("service", "update", ...flags(), service.Name) : ""),
    shownCommand: () => commandLine("service", "update", ...flags().map(shownVariable), service.Name),
  });
}

/**
 * @param {import("./spec_edits.js").Variable[]} variables
 * @param {Set<import("./spec_edits.js").Variable>} stored those whose value the user has not typed
 * @param {() => void} update
 */
function variableFields(variables, stored, update) {
  const valueField = (/** @type {import("./spec_edits.js").Variable} */ variable) => {
    const bound = { ...bind(variable, "value"), placeholder: "value" };
    if (variableValues.areShown || !stored.has(variable)) return bound;
    const oninput = (/** @type {{ target: HTMLInputElement }} */ event) => {
      stored.delete(variable);
      bound.oninput(event);
    };
    return { ...bound, value: "", placeholder: `${shownValue(variable.value)} (type to replace)`, oninput };
  };
  const button = (/** @type {string} */ text, /** @type {() => unknown} */ edit) => {
    const onclick = () => {
      edit();
      update();
    };
    return element("button", { type: "button", onclick }, text);
  };
  const rows = variables.map((variable, index) =>
    element(
      "div",
      { class: "variable" },
      element("input", { ...bind(variable, "name"), "aria-label": `Name ${index + 1}`, placeholder: "NAME" }),
      // An `input` would drop the line breaks of a value.
      element("textarea", { ...valueField(variable), "aria-label": `Value ${index + 1}`, rows: 1 }),
      button("Unset", () => variables.splice(index, 1)),
    ),
  );
  return [element("div", { class: "list" }, stored.size > 0 && valuesButton(), rows, element("div", { key: "add" }, button("Add a variable", () => variables.push({ name: "", value: "" }))))];
}

/**
 * @param {App} app
 * @param {Service} service
 */
function rollBack(app, service) {
  /** @type {ApiService} */
  let current;
  /** @type {{ To: number, Latest: number, Steps: import("./revisions.js").Step[] } | undefined} */
  let plan;
  const path = `/drover/services/${service.ID}`;
  openChangeDialog(app, {
    title: `Roll back ${service.Name}`,
    confirm: "Roll back",
    acceptsRisks: true,
    preview: async (accepted) => {
      current = await readService(service.ID);
      /** @type {import("./revision_rows.js").Revision[]} */
      const revisions = await request("GET", `${path}/revisions`);
      plan = revisions.some((revision) => revision.IsRollbackTarget) ? await request("GET", `${path}/rollback?acceptRisks=${accepted}`) : undefined;
      if (plan) return [`Revision ${plan.To} is restored. The scaling stays.`, ...plan.Steps.flatMap(stepEffects)];
      if (!current.PreviousSpec) throw new Error("There is no previous specification: restore a revision instead.");
      const effects = isJob(service) ? [replacement(service)] : await forecast(current.PreviousSpec, accepted);
      return [diffBlock(changes(current.Spec, current.PreviousSpec)), ...effects];
    },
    command: () => commandLine("service", "rollback", service.Name),
    apply: (accepted) =>
      plan
        ? request("POST", `${path}/rollback?latest=${plan.Latest}&acceptRisks=${accepted}`)
        : request("POST", `/services/${service.ID}/update?version=${current.Version.Index}&rollback=previous&acceptRisks=${accepted}`, {}),
  });
}

/**
 * @param {App} app
 * @param {Service} service
 */
function remove(app, service) {
  openChangeDialog(app, {
    title: `Remove ${service.Name}`,
    confirm: "Remove",
    isDangerous: true,
    acceptsRisks: true,
    preview: async () => {
      await request("POST", "/drover/forecast", { Removed: [service.ID] });
      const tasks = plural(activeTasks(service, app.state).length, "task");
      return [`Warning: this stops ${tasks}, closes the ports and routes of the service, and deletes its logs.`, "Named volumes stay."];
    },
    command: () => commandLine("service", "rm", service.Name),
    apply: (accepted) => app.navigateAfter(request("DELETE", `/services/${service.ID}?acceptRisks=${accepted}`), href(sectionOf(service))),
  });
}
