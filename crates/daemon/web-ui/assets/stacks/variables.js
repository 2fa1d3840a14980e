// The variables that the cluster keeps for a stack, in place of its `.env`.

import { openChangeDialog } from "../components/dialog.js";
import { bind, field } from "../components/fields.js";
import { actionButton, emptyState, loaded, notice } from "../components/page.js";
import { table } from "../components/table.js";
import { request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";
import { NoInput } from "../services/update_dialog.js";
import { hasClient, importVariables } from "./stack_actions.js";

/** @typedef {import("../core/app.js").App} App */

const HIDDEN = "••••••••";
/** Each read is a record of the audit log. Dialogs reload the page after their own changes. */
const POLL_INTERVAL_MS = 60 * 60 * 1000;
const NEXT_DEPLOYMENT = "Services change with the next deployment of the compose files.";

/** @param {string} stack */
const envPath = (stack) => `/drover/stacks/${encodeURIComponent(stack)}/env`;

export class VariablesView {
  areValuesShown = false;

  /**
   * @param {App} app
   * @param {string} stack
   */
  constructor(app, stack) {
    this.app = app;
    this.stack = stack;
  }

  render() {
    const { app, stack } = this;
    if (!app.canChange(stack)) return [emptyState("Only those who may deploy this stack can read its variables.")];
    return [
      loaded(app.resource(envPath(stack), POLL_INTERVAL_MS), (/** @type {{ Variables: Record<string, string> }} */ { Variables }) => [
        notice(`Stored variables replace the .env of the project. ${NEXT_DEPLOYMENT}`),
        this.renderActions(Variables),
        this.renderTable(Variables),
      ]),
    ];
  }

  /** @param {Record<string, string>} variables */
  renderActions(variables) {
    const { app, stack } = this;
    const onclick = () => {
      this.areValuesShown = !this.areValuesShown;
      app.refresh();
    };
    return element(
      "div",
      { class: "actions", key: "actions" },
      app.role === "admin" && actionButton(app, "Set a variable", () => openSetDialog(app, stack, variables, "")),
      app.role === "admin" && hasClient() && actionButton(app, "Import a .env", () => openImportDialog(app, stack)),
      Object.keys(variables).length > 0 && element("button", { onclick }, this.areValuesShown ? "Hide values" : "Show values"),
    );
  }

  /** @param {Record<string, string>} variables */
  renderTable(variables) {
    const { app, stack } = this;
    const actions = (/** @type {string} */ name) =>
      element(
        "div",
        { class: "actions" },
        actionButton(app, "Change", () => openSetDialog(app, stack, variables, name), { "aria-label": `Change ${name}` }),
        actionButton(app, "Unset", () => openUnsetDialog(app, stack, variables, name), { "aria-label": `Unset ${name}` }),
      );
    return table(app, {
      label: "Variables",
      rows: Object.keys(variables),
      key: (name) => name,
      columns: [
        { title: "Name", value: (name) => name },
        { title: "Value", class: "wide", cell: (name) => (this.areValuesShown ? element("code", {}, variables[name]) : HIDDEN) },
        ...(app.role === "admin" ? [{ title: "Actions", isTitleHidden: true, cell: actions }] : []),
      ],
      empty: emptyState("There are no stored variables.", commandLine("stack", "env", "import", stack)),
      sort: "Name",
    });
  }
}

/**
 * Describes a change of variables, without their values. A value of `undefined` removes the variable. Pure.
 *
 * @param {Record<string, string>} variables
 * @param {string} name
 * @param {string | undefined} value
 */
export function variableEffects(variables, name, value) {
  const [exists, count] = [Object.hasOwn(variables, name), Object.keys(variables).length];
  if (name === "" || (exists && variables[name] === value)) throw new NoInput();
  if (value === undefined) {
    return [`${name} would be removed.`, ...(count === 1 ? ["Warning: without variables, deployments read .env again."] : []), NEXT_DEPLOYMENT];
  }
  const effect = `${name} would be ${exists ? "changed" : "added"}${value === "" ? ", with an empty value" : ""}.`;
  return [effect, ...(count === 0 ? ["Deployments would no longer read .env."] : []), NEXT_DEPLOYMENT];
}

/**
 * @param {App} app
 * @param {string} stack
 * @param {Record<string, string>} variables
 * @param {string} name Empty for a new variable.
 */
function openSetDialog(app, stack, variables, name) {
  const values = { name, value: name ? variables[name] : "" };
  const command = (/** @type {string} */ value) => values.name.trim() && commandLine("stack", "env", "set", stack, `${values.name.trim()}=${value}`);
  openChangeDialog(app, {
    title: name ? `Change ${name}` : "Set a variable",
    confirm: "Store",
    fields: () => [
      !name && field("Name", { ...bind(values, "name"), autofocus: true }),
      field("Value, without quotes", { ...bind(values, "value"), rows: 3, class: "confidential" }, "textarea"),
    ],
    preview: async () => variableEffects(variables, values.name.trim(), values.value),
    command: () => command(values.value),
    shownCommand: () => command(HIDDEN),
    apply: () => request("POST", envPath(stack), { Set: { [values.name.trim()]: values.value } }),
  });
}

/**
 * @param {App} app
 * @param {string} stack
 * @param {Record<string, string>} variables
 * @param {string} name
 */
function openUnsetDialog(app, stack, variables, name) {
  openChangeDialog(app, {
    title: `Unset ${name}`,
    confirm: "Unset",
    isDangerous: true,
    preview: async () => variableEffects(variables, name, undefined),
    command: () => commandLine("stack", "env", "unset", stack, name),
    apply: () => request("POST", envPath(stack), { Unset: [name] }),
  });
}

/**
 * @param {App} app
 * @param {string} stack
 */
function openImportDialog(app, stack) {
  const values = { text: "" };
  openChangeDialog(app, {
    title: "Import a .env",
    confirm: "Store",
    fields: () => [field("The content of the file", { ...bind(values, "text"), rows: 10, class: "confidential", autofocus: true }, "textarea")],
    preview: async () => {
      if (!values.text.trim()) throw new NoInput();
      return ["Its variables would replace stored ones with the same names. The others stay.", NEXT_DEPLOYMENT];
    },
    command: () => commandLine("stack", "env", "import", stack),
    apply: async () => {
      const { Warnings } = await importVariables(stack, values.text);
      const omitted = Warnings.split("\n").filter((line) => line.startsWith("COMPOSE_"));
      if (omitted.length > 0) app.showWarning(omitted.join("\n"));
    },
  });
}
