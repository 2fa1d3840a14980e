// Silences a problem for a time, and ends that.

import { request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";
import { openChangeDialog } from "./dialog.js";
import { bind, field } from "./fields.js";
import { actionButton } from "./page.js";

/**
 * @typedef {import("../core/app.js").App} App
 * @typedef {import("../core/state.js").Problem} Problem
 */

const PATH = "/drover/problems/silences";
/** Managers do not silence these kinds. */
const REFUSED_KINDS = ["risk", "quorum-lost", "node-unreported"];

/**
 * @param {App} app
 * @param {Problem} problem
 * @param {import("../core/state.js").Silenced} [silence]
 */
export function silenceButton(app, problem, silence) {
  if (app.role !== "admin" || REFUSED_KINDS.includes(problem.Kind) || (silence && !silence.Until)) return null;
  const open = silence ? openEndDialog : openSilenceDialog;
  return element("div", { key: "silence" }, actionButton(app, silence ? "End the silence" : "Silence", () => open(app, problem), { class: "small" }));
}

/** @type {(app: App, problem: Problem) => void} */
function openSilenceDialog(app, { ID, Cause }) {
  const values = { for: "1d", comment: "" };
  openChangeDialog(app, {
    title: "Silence a problem",
    confirm: "Silence",
    fields: () => [field("Duration, such as 2h or 7d", { ...bind(values, "for"), required: true }), field("Comment", { ...bind(values, "comment"), maxlength: 200 })],
    preview: async () => [`“${Cause}” would be listed apart, and would not count as a problem.`],
    command: () => commandLine("why", "silence", ID, "--for", values.for, ...(values.comment ? [`--comment=${values.comment}`] : [])),
    apply: () => request("POST", `${PATH}?${new URLSearchParams({ id: ID, ...values })}`),
  });
}

/** @type {(app: App, problem: Problem) => void} */
function openEndDialog(app, { ID, Cause }) {
  openChangeDialog(app, {
    title: "End a silence",
    confirm: "End the silence",
    preview: async () => [`“${Cause}” would count as a problem again.`],
    command: () => commandLine("why", "silence", "rm", ID),
    apply: () => request("DELETE", `${PATH}?${new URLSearchParams({ id: ID })}`),
  });
}
