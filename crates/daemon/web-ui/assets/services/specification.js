// The specification of a service, as far as the user may read it.

import { facts, link, loaded, section } from "../components/page.js";
import { shownValue, shownVariable, valuesButton } from "../components/values.js";
import { quote } from "../core/command.js";
import { element } from "../core/dom.js";
import { bytes, plural } from "../core/format.js";
import { href } from "../core/router.js";
import { addresses } from "./addresses.js";
import { inspect } from "./service_api.js";
import { parseVariable } from "./spec_edits.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Service} Service
 * @typedef {import("./service_api.js").Spec} Spec
 */

/** @typedef {[string, import("../components/page.js").Content][]} Facts */

const NETWORKS_INTERVAL_MS = 30000;
const ADDRESSES_MAX = 100;

/**
 * @param {App} app
 * @param {Service} service
 */
export function specification(app, service) {
  return loaded(inspect(app, service), ({ Spec: spec }) => {
    const container = spec.TaskTemplate.ContainerSpec;
    /** @type {[string, Facts][]} */
    const groups = [
      ["Container", containerFacts(container)],
      ["Scheduling", [["Mode", service.Mode], ...schedulingFacts(spec)]],
      ["Network", [["Addresses", addresses(app, [service], ADDRESSES_MAX) || "none"], ["Networks", networks(app, spec)]]],
      ["Mounts", mountFacts(container)],
      ["Environment", (container.Env ?? []).map(parseVariable).map(({ name, value }) => [name, code(shownValue(value))])],
      ["Labels", Object.entries(spec.Labels ?? {}).map(([name, value]) => [name, code(value)])],
    ];
    const json = JSON.stringify(spec, (key, value) => (key === "Env" && Array.isArray(value) ? value.map(shownVariable) : value), 2);
    return [
      element("div", { class: "specification" }, groups.map(([title, entries]) => entries.length > 0 && section(title, facts(entries), title === "Environment" && valuesButton()))),
      element("details", {}, element("summary", {}, "All fields as JSON"), element("pre", { class: "card json" }, json)),
    ];
  });
}

/** @param {string} text */
function code(text) {
  return element("code", {}, text);
}

/** @param {unknown[]} parts those that are not text are left out */
function phrase(...parts) {
  return parts.filter((part) => part && typeof part === "string").join(", ");
}

/**
 * @param {import("./service_api.js").ContainerSpec} container
 * @returns {Facts}
 */
function containerFacts({ Image, Command, Args, User, Dir, Healthcheck = {} }) {
  const words = (/** @type {string[] | undefined} */ list) => list && code(list.map(quote).join(" "));
  const { Test: [kind, ...test] = [], Interval, Retries } = Healthcheck;
  const check = { NONE: "disabled", CMD: words(test), "CMD-SHELL": code(test.join(" ")) }[kind] ?? "as in the image";
  const timing = phrase(Interval && `every ${Interval / 1e9} s`, Retries && plural(Retries, "attempt"));
  return [
    ["Image", code(Image)],
    ["Entrypoint", words(Command)],
    ["Command", words(Args)],
    ["User", User],
    ["Directory", Dir],
    ["Health check", [check, timing && ` (${timing})`]],
  ];
}

/**
 * @param {Spec} spec
 * @returns {Facts}
 */
function schedulingFacts({ TaskTemplate: { Resources, Placement, RestartPolicy: restart }, UpdateConfig: update }) {
  const amounts = (/** @type {import("./service_api.js").Resources} */ { NanoCPUs, MemoryBytes, Pids } = {}) =>
    phrase(NanoCPUs && plural(NanoCPUs / 1e9, "CPU"), MemoryBytes && bytes(MemoryBytes), Pids && `${Pids} processes`) || "none";
  const pace = update?.DefaultParallelism && !update.Delay ? "growing batches" : `${update?.Parallelism || "all"} at a time`;
  return [
    ["Limits", amounts(Resources?.Limits)],
    ["Reservations", amounts(Resources?.Reservations)],
    ["Constraints", Placement?.Constraints?.map((constraint) => element("div", {}, code(constraint)))],
    ["Restart policy", phrase(restart?.Condition, restart?.MaxAttempts && plural(restart.MaxAttempts, "attempt"))],
    ["Update policy", update && phrase(pace, update.Order, update.FailureAction && `${update.FailureAction} on failure`)],
  ];
}

/**
 * @param {App} app
 * @param {Spec} spec
 */
function networks(app, spec) {
  return spec.TaskTemplate.Networks?.map(({ Target }) => {
    /** @type {{ Id: string, Name: string }[]} */
    const all = app.resource("/networks", NETWORKS_INTERVAL_MS).value ?? [];
    return element("div", {}, link("networks", all.find(({ Id }) => Id === Target)?.Name ?? Target));
  });
}

/** @param {import("./service_api.js").ContainerSpec} container */
function mountFacts({ Mounts = [], Secrets = [], Configs = [] }) {
  /** @type {Facts} */
  const entries = Mounts.map(({ Type, Source, Target, ReadOnly }) => {
    const source = Type === "volume" && Source ? element("a", { href: href("volumes", "", "", { q: Source.split("{{")[0] }) }, Source) : Source;
    return [Target, [`${Type} `, source, ReadOnly && " (read-only)"]];
  });
  for (const { SecretName, File } of Secrets) entries.push([File?.Name ?? SecretName, ["secret ", link("secrets", SecretName)]]);
  for (const { ConfigName, File } of Configs) entries.push([File?.Name ?? ConfigName, ["config ", link("configs", ConfigName)]]);
  return entries;
}
