// Deployment and removal of stacks, which `drover ui` performs as the command line does.

import { openChangeDialog } from "../components/dialog.js";
import { changes, diffBlock } from "../components/diff.js";
import { checkbox } from "../components/fields.js";
import { serviceEffects } from "../components/forecast.js";
import { notice, tag } from "../components/page.js";
import { apiUrl, request } from "../core/api.js";
import { commandLine } from "../core/command.js";
import { element } from "../core/dom.js";
import { plural } from "../core/format.js";
import { href } from "../core/router.js";

/** @typedef {import("../core/app.js").App} App */

/**
 * @typedef {{ Files: Record<string, string>, Prune: boolean, ResolveImage: "always" | "never" }} Project
 * @typedef {{ Action: string, Kind: string, Name: string, Fields?: { Field: string, From: unknown, To: unknown }[],
 *   Restarts?: string[], Nodes?: Record<string, number>, Waiting?: Record<string, number>, Warnings?: string[] }} Step
 */

export const COMPOSE_FILE = "compose.yaml";
export const NEEDS_CLIENT = "Stacks are edited, deployed and removed by the client: open the link of “drover ui”, or use the command line.";

const STACK_LABEL = "com.docker.stack.namespace";
/** @type {Record<string, import("../components/page.js").Meaning>} */
const MEANINGS = { create: "good", update: "progress", remove: "bad" };

/** Returns `true` if the page comes through `drover ui`, which puts its secret before each path. */
export function hasClient() {
  return apiUrl("/").pathname !== "/";
}

/**
 * @param {object} command
 * @returns {Promise<{ Output: string, Warnings: string }>}
 */
function run(command) {
  return request("POST", "/client/stack", command);
}

/**
 * @param {string} Stack
 * @returns {Promise<{ File: string, Index: string, IsPinned: boolean }>}
 */
export async function exportStack(Stack) {
  if (!hasClient()) throw new Error(NEEDS_CLIENT);
  const { Output } = await run({ Command: "export", Stack });
  return JSON.parse(Output);
}

/**
 * Stores the variables of an env file, which the client reads as `stack deploy` would.
 *
 * @param {string} Stack
 * @param {string} Text
 */
export function importVariables(Stack, Text) {
  return run({ Command: "import", Stack, Text });
}

/**
 * Shows the plan of a deployment, and executes it unless the stack has changed since.
 *
 * @param {App} app
 * @param {{ Stack: string, Project: Project, WithRegistryAuth: boolean, exportIndex: string }} deployment
 */
export function openPlanDialog(app, { Stack, Project, WithRegistryAuth, exportIndex }) {
  const options = { overwrite: false };
  const isOutdated = () => exportIndex !== "" && Index !== "" && Index !== exportIndex;
  let [Index, shownWarnings] = ["", ""];
  const flags = () => [
    Project.Prune && "--prune",
    Project.ResolveImage === "never" && "--resolve-image=never",
    WithRegistryAuth && "--with-registry-auth",
    Index && `--check-index=${Index}`,
  ];
  openChangeDialog(app, {
    title: `Deploy ${Stack}`,
    confirm: "Deploy",
    className: "large",
    acceptsRisks: true,
    fields: () => [isOutdated() && checkbox("Plan anyway, which may undo the other change", options, "overwrite")],
    preview: async (accepted) => {
      const { Output, Warnings } = await run({ Command: "plan", Stack, Project: { ...Project, AcceptRisks: accepted } });
      /** @type {{ Index: string, Steps: Step[] }} */
      const plan = JSON.parse(Output);
      [Index, shownWarnings] = [plan.Index, Warnings];
      if (isOutdated() && !options.overwrite) throw new Error(`${Stack} has changed since you began to edit it. Reload the page to edit its current state.`);
      return [...(Warnings ? [notice(Warnings.trim(), "progress")] : []), ...plan.Steps.map(stepBlock)];
    },
    command: () => commandLine("stack", "deploy", "-c", COMPOSE_FILE, ...flags().flatMap((flag) => flag || []), Stack),
    apply: async (accepted) => {
      const command = { Command: "deploy", Stack, Project: { ...Project, AcceptRisks: accepted }, Index, WithRegistryAuth };
      const { Warnings } = await app.navigateAfter(run(command), href("stacks", Stack));
      const unseen = Warnings.split("\n").filter((line) => !shownWarnings.includes(line));
      if (unseen.length > 0) app.showWarning(`Warnings of the release of ${Stack}:\n${unseen.join("\n")}`);
    },
  });
}

/** @param {Step} step */
function stepBlock({ Action, Kind, Name, Fields = [], Restarts = [], Nodes, Waiting = {}, Warnings }) {
  const changed = Fields.flatMap(({ Field, From, To }) => changes({ [Field]: From }, { [Field]: To }));
  const effects = Nodes ? serviceEffects({ Name, Nodes, Waiting, Warnings }) : [];
  const isWarning = (/** @type {string} */ text) => /^Warning: | would wait: /.test(text);
  return element(
    "div",
    { class: "step" },
    tag(Action, MEANINGS[Action]),
    element(
      "div",
      {},
      element("p", {}, `${Kind} `, element("strong", {}, Name), Restarts.length > 0 && `, restarts ${plural(Restarts.length, "task")}`),
      element("p", { class: "muted" }, effects.filter((text) => !isWarning(text)).join(", ")),
      effects.filter(isWarning).map((text) => element("p", { class: "warning" }, text)),
      changed.length > 0 && diffBlock(changed),
    ),
  );
}

/**
 * @param {App} app
 * @param {string} name
 */
export function openRemoveDialog(app, name) {
  const filters = encodeURIComponent(JSON.stringify({ label: [`${STACK_LABEL}=${name}`] }));
  const steps = async (/** @type {string} */ Kind) => {
    /** @type {{ Name: string, Spec?: { Name: string } }[]} */
    const objects = await request("GET", `/${Kind}s?filters=${filters}`);
    return objects.map((object) => stepBlock({ Action: "remove", Kind, Name: (object.Spec ?? object).Name }));
  };
  openChangeDialog(app, {
    title: `Remove ${name}`,
    confirm: "Remove",
    isDangerous: true,
    acceptsRisks: true,
    preview: async () => {
      if (!hasClient()) throw new Error(NEEDS_CLIENT);
      const removed = await Promise.all(["service", "network"].map(steps));
      const warning = "Warning: this cannot be undone without the files of the stack.";
      return [warning, "Named volumes stay, and so do secrets and configs that may have no other copy.", ...removed.flat()];
    },
    command: () => commandLine("stack", "rm", name),
    apply: (accepted) => app.navigateAfter(run({ Command: "rm", Stack: name, AcceptRisks: accepted }), href("stacks")),
  });
}
